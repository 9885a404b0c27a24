# SPDX-License-Identifier: Apache-2.0
"""Two real S3 servers on loopback, and a proxy that puts faults in front of them."""

import contextlib
import http.client
import http.server
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.parse

from lib import ROOT
from lib.harness import PATIENCE_S

BUCKET = "millrace"
KEYS = {"AWS_ACCESS_KEY_ID": "millrace:test", "AWS_SECRET_ACCESS_KEY": "a-secret-for-tests"}

# Serves S3 alone; moto's own command would load all its services first.
MOTO = """
import logging
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server
logging.getLogger("werkzeug").setLevel(logging.ERROR)
server = make_server("127.0.0.1", 0, create_backend_app("s3"), threaded=True)
print("ready", server.port, flush=True)
server.serve_forever()
"""


def isolate_from_aws():
    """Keeps this process and its children away from the user's AWS account, and from the instance's role."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", no_proxy="*")
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)


class S3Server:
    """`kind` is "swift", which checks signatures, or "moto", which has conditional writes. It has the bucket BUCKET."""

    def __init__(self, kind, directory, swift_options=(), keys=KEYS):
        self.kind = kind
        if kind == "swift":
            command = ["/usr/bin/python3", "-B", f"{ROOT}/docker/swift_s3.py", f"{directory}/swift", "--bucket", BUCKET]
            command += swift_options
        else:
            command = [f"{ROOT}/build/venv/bin/python", "-c", MOTO]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, **keys})

    def wait_until_ready(self):
        line = self.process.stdout.readline()
        if not line.startswith("ready "):
            raise AssertionError(f"{self.kind} did not start; scripts/install-tests.sh installs it")
        self.port = int(line.split()[1])
        if self.kind == "moto":
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)) as client:
                client.request("PUT", f"/{BUCKET}")
                assert client.getresponse().status == 200
        return self

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    connection_state = "new"

    def log_message(self, *_):
        pass

    def answer(self, status, body=b"", headers=(), cut=False):
        self.send_response_only(status)
        headers = {name.lower(): value for name, value in headers}
        for name in ("connection", "transfer-encoding"):
            headers.pop(name, None)
        if self.command != "HEAD":
            headers["content-length"] = len(body)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body[: len(body) // 2] if cut else body)
        self.close_connection = cut

    def forward(self, body):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.behind, PATIENCE_S)) as client:
            client.request(self.command, self.path, body or None, dict(self.headers))
            reply = client.getresponse()
            return reply.status, reply.read(), reply.getheaders()

    def control(self):
        """POST /_fault?FIELDS calls add_fault(), GET /_seen lists the requests, and POST /_clear forgets both."""
        path, _, query = self.path.partition("?")
        if path == "/_fault":
            self.server.add_fault(**dict(urllib.parse.parse_qsl(query)))
        elif path == "/_clear":
            self.server.clear()
        self.answer(200, "".join(self.server.seen).encode())

    def respond(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.path.startswith("/_"):
            self.control()
            return
        fields = " ".join(f"{name.lower()}={value}" for name, value in self.headers.items())
        form = body.decode() if "urlencoded" in self.headers.get("content-type", "") else ""
        fault = self.server.note(f"{self.command} {self.path} {fields} connection={self.connection_state} {form}\n")
        self.connection_state = "reused"
        action = fault.get("action")
        time.sleep(float(fault.get("delay_s", 0)))
        if action == "slow-down" and not self.server.admits(fault):
            self.answer(503, b"<Error><Code>SlowDown</Code></Error>")
        elif action == "reply":
            headers = [fault["header"].split(": ")] if "header" in fault else []
            self.answer(int(fault["status"]), fault.get("body", "").encode(), headers)
        elif action == "hang":
            fault["ended"].wait()
            self.close_connection = True
        elif action == "lose-request":
            self.close_connection = True
        elif action == "late" or (action == "late-once" and not self.server.holds(self.command, self.path)):
            self.server.late.append((self.command, self.path, body or None, dict(self.headers)))
            self.answer(504)
        elif action == "lose-reply":
            self.forward(body)
            self.close_connection = True
        else:
            if action == "drop-header":
                del self.headers[fault["header"]]
            self.answer(*self.forward(body), cut=action == "cut-reply")

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests on to the server at port `behind`, unless a fault matches. `tls` is (certificate, key)."""

    HANDLER = Handler
    request_queue_size = socket.SOMAXCONN

    def __init__(self, behind, tls=None):
        super().__init__(("127.0.0.1", 0), self.HANDLER)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.behind = behind
        self.lock = threading.Lock()
        self.faults = []
        self.seen = []
        self.late = []  # the requests that got 504, and that deliver_late() still carries out
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def add_fault(self, action, match="", times=sys.maxsize, **details):
        """Applies `action` to the next `times` requests whose line in `seen` has every word of `match`."""
        with self.lock:
            fault = {"action": action, "words": match.split(), "times": int(times), "ended": threading.Event()}
            self.faults.append(fault | details)

    def note(self, line):
        """Returns the fault for this request, or an empty one."""
        with self.lock:
            self.seen.append(line)
            for fault in self.faults:
                if fault["times"] > 0 and all(word in line for word in fault["words"]):
                    fault["times"] -= 1
                    return fault
        return {}

    def admits(self, fault):
        """Whether this request is within the rate `per_s` of a fault "slow-down"."""
        with self.lock:
            now = time.monotonic()
            if now < fault.get("next_at", 0):
                return False
            fault["next_at"] = now + 1 / float(fault["per_s"])
            return True

    def holds(self, method, path):
        return any(request[:2] == (method, path) for request in self.late)

    def deliver_late(self):
        """Carries out the requests that the faults "late" and "late-once" have held, and returns their statuses."""
        statuses = []
        while self.late:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.behind, PATIENCE_S)) as client:
                client.request(*self.late.pop())
                statuses.append(client.getresponse().status)
        return statuses

    def clear(self):
        with self.lock:
            for fault in self.faults:
                fault["ended"].set()
            self.faults, self.seen = [], []

    def handle_error(self, request, client_address):
        # Clients give up and get killed.
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)

    def close(self):
        self.clear()
        self.shutdown()
        self.server_close()
