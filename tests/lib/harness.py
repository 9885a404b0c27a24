# SPDX-License-Identifier: Apache-2.0
"""Runs the real executable: servers on free ports and directories of their own, and the command line."""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

from lib import ROOT

MILLRACE = os.environ.get("MILLRACE", os.path.join(ROOT, "build", "release", "bin", "millrace"))

# A developer's own profile must not reach the commands of a test.
os.environ.pop("MILLRACE_PROFILE", None)
os.environ["XDG_CONFIG_HOME"] = os.devnull

# A script's background job ignores SIGINT. The programs that a test interrupts would inherit that, and never end.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# The limit is generous, so that a loaded machine does not fail a test. A wait ends as soon as its condition holds.
PATIENCE_S = 120

# Even the first connection goes to another loop than the main one, and each loop always uses its own thread.
THREE_LOOPS = ("--event-loops", "3", "--main-loop-connections", "0", "--main-loop-load-percent", "0")


def wait_for(condition, what, seconds=PATIENCE_S, pause_s=0.01):
    """Polls until condition() is true and returns its value."""
    until = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > until:
            raise AssertionError(f"waited {seconds} s in vain for {what}")
        time.sleep(pause_s)


def reserve_port(port=0):
    """Reserves a port of 127.0.0.1 until this process ends, and returns it. Raises OSError if `port` is in use.

    The kernel gives a bound port neither to bind(0) nor to an outgoing connection. A server that names the port can
    still listen on it, because both sockets have SO_REUSEADDR and this one never listens.
    """
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", port))
        # Set after the bind, so that two reservations exclude each other.
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port = holder.getsockname()[1]
        holder.detach()
    return port


def connect(address, tls=None, name=None):
    """Returns a socket. With the SSLContext `tls`, the server's certificate must have `name`, or else the host."""
    host, port = address.rsplit(":", 1)
    plain = socket.create_connection((host, int(port)), timeout=PATIENCE_S)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return tls.wrap_socket(plain, server_hostname=name or host) if tls else plain


def store_plain() -> None:
    """Turns compression off for all servers of a program that fills, measures or edits long-term storage."""
    os.environ["MILLRACE_STORAGE_COMPRESSION"] = "off"


def bytes_below(directory):
    """Returns the size of the directory's files, except reserves and files that are renamed or removed during the
    call."""
    total = 0
    for at, _, names in os.walk(directory):
        for name in names:
            if name != "reserve":
                with contextlib.suppress(FileNotFoundError):
                    total += os.path.getsize(os.path.join(at, name))
    return total


class Server:
    """A standalone server. Stopped and forgotten by close(). With --bind, an HTTP port of None means the default."""

    COMMAND = ("standalone",)

    READY = re.compile(r"^ready controller=(\S+) segmentstore=(\S+) http=(\S+)(?: kafka=\S+)?\n$")

    def __init__(self, directory, *options, ports=(0, 0, 0)):
        self.directory = directory
        self.log_path = directory.rstrip("/") + ".log"
        self.options = options
        # Another test could take an unreserved port between a kill and the restart.
        self.ports = ports if "--bind" in options else tuple(port or reserve_port() for port in ports)
        self.environment = {}
        self.executable = MILLRACE
        # A command that becomes the server, such as nsenter.
        self.prefix = ()
        # A secure.Secrets, if the server runs with them.
        self.secrets = None
        self.process = None

    def store_options(self):
        return "--data-dir", self.directory, "--segmentstore-port", str(self.ports[1])

    def launch(self):
        """Starts the process and does not wait until it is ready."""
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [
                    *self.prefix,
                    self.executable,
                    *self.COMMAND,
                    *self.store_options(),
                    "--controller-port",
                    str(self.ports[0]),
                    *(() if self.ports[2] is None else ("--http-port", str(self.ports[2]))),
                    *self.options,
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                env={**os.environ, **self.environment},
            )

    def start(self):
        self.launch()
        return self.wait_until_ready()

    def wait_until_ready(self):
        """Waits until the server has printed its ready line."""
        line = self.process.stdout.readline()
        match = self.READY.match(line)
        if not match:
            self.kill()
            raise AssertionError(f"no ready line but {line!r}; the log ends with: {self.log_tail()}")
        self.controller, self.segmentstore, self.http = match.groups()
        # A restart reuses the ports, so that clients find the server again.
        self.ports = tuple(int(address.rsplit(":", 1)[1]) if address else 0 for address in match.groups())
        return self

    def log_tail(self):
        with open(self.log_path, errors="replace") as log:
            return log.read()[-2000:]

    def logged(self, pattern):
        """Waits until the log matches, and returns the match."""
        return wait_for(lambda: re.search(pattern, Path(self.log_path).read_text(errors="replace")), pattern)

    def console(self):
        """Returns the console's address, as the server has logged it."""
        return self.logged(r"the console is ready +url=(\S+)\s")[1]

    def freeze(self):
        """Stops the process until thaw(). Its threads may run on for a moment after SIGSTOP, so this waits for all."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def take_snapshot(self, path):
        """Copies the data directory and its storage at one moment, as a snapshot of the file system does."""
        self.freeze()
        try:
            shutil.copytree(self.directory, path)
        finally:
            self.thaw()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()

    def terminate(self, signal_number=signal.SIGTERM):
        """Asks it to stop; returns the exit code."""
        self.process.send_signal(signal_number)
        return self.wait()

    def wait(self):
        """Waits until the process ends, and returns its exit code."""
        code = self.process.wait(timeout=PATIENCE_S)
        self.process.stdout.close()
        return code

    def close(self):
        if self.process and self.process.poll() is None:
            self.kill()

    def get(self, path):
        if self.secrets:
            return self.secrets.get(self.http, path, self.secrets.basic("admin"))
        with urllib.request.urlopen(f"http://{self.http}{path}", timeout=30) as reply:
            return reply.status, reply.read().decode()

    def wait_until_tiered(self):
        """Waits until long-term storage has some events."""

        def is_tiered():
            return any(value for name, value in self.metrics().items() if "segmentstore_tiered_bytes_total" in name)

        wait_for(is_tiered, "an object", pause_s=0.1)

    def lose_first_object(self, segment):
        """Restarts the server without the object that holds the segment's first bytes."""
        self.terminate()
        extents = json.loads(succeed("admin", "extents", self.directory, segment, "--output", "json", controller=None))
        os.remove(Path(self.directory, "storage", extents[0]["in"].removeprefix("object ")))
        self.start()

    def metrics(self):
        """Returns the value of each series, by its name with its labels."""
        rows = (line.rpartition(" ") for line in self.get("/metrics")[1].splitlines() if line and line[0] != "#")
        return {series: float(value) for series, _, value in rows}


class SegmentStore(Server):
    """The segment store alone: segments by name, without streams."""

    COMMAND = ("segmentstore", "--standalone")
    READY = re.compile(r"^ready ()segmentstore=(\S+) http=(\S+)\n$")


class Node(Server):
    """A node of a cluster."""

    COMMAND = ("node",)
    READY = re.compile(r"^ready controller=(\S+) segmentstore=(\S+) http=(\S+)(?: bookie=\S+)?(?: kafka=\S+)?\n$")

    def health(self):
        if self.secrets:
            return json.loads(self.get("/health")[1])
        return json.loads(self.get_page(f"http://{self.http}/health"))

    @staticmethod
    def get_page(url):
        try:
            with urllib.request.urlopen(url, timeout=30) as reply:
                return reply.read().decode()
        except urllib.error.HTTPError as refused:  # such as 503 while it waits
            return refused.read().decode()


class ControllerNode(Node):
    COMMAND = ("controller",)
    READY = re.compile(r"^ready controller=(\S+) ()http=(\S+)\n$")

    def store_options(self):
        return ()


class StoreNode(Node):
    COMMAND = ("segmentstore",)
    READY = re.compile(r"^ready ()segmentstore=(\S+) http=(\S+)(?: bookie=\S+)?\n$")


class Result:
    def __init__(self, code, out, err):
        self.code, self.out, self.err = code, out, err

    def __repr__(self):
        return f"exit {self.code}\nstdout: {self.out[:500]!r}\nstderr: {self.err[:2000]}"


def with_shell(redirections, *command):
    """Wraps the command in a shell that applies redirections such as ">&-"."""
    return ["sh", "-c", f'exec "$0" "$@" {redirections}', *command]


def run(
    *arguments, controller=None, stdin=b"", timeout=PATIENCE_S, environment=None, redirections="", executable=MILLRACE
):
    """Runs millrace to its end. stdout is bytes, stderr is text."""
    env = dict(os.environ)
    env.pop("MILLRACE_CONTROLLER", None)
    if controller:
        env["MILLRACE_CONTROLLER"] = controller
    env.update(environment or {})
    done = subprocess.run(
        with_shell(redirections, executable, *arguments), input=stdin, capture_output=True, timeout=timeout, env=env
    )
    return Result(done.returncode, done.stdout, done.stderr.decode(errors="replace"))


def with_enough_time(attempt, *parts):
    """Returns `attempt("--timeout", seconds)`, a command that retries until then and names the last error.

    On a busy machine, a short timeout can end before the first error arrives. So it grows until stderr has all `parts`.
    """
    for seconds in ("0.5", "3", "20"):
        result = attempt("--timeout", seconds)
        if result.code != 1 or all(part in result.err for part in parts):
            break
    return result


def succeed(*command, controller):
    done = run(*command, controller=controller)
    if done.code != 0:
        raise AssertionError(f"{command}: {done}")
    return done.out


def spawn(*arguments, controller, **options):
    """Starts millrace and returns the process."""
    return subprocess.Popen([MILLRACE, *arguments], env=dict(os.environ, MILLRACE_CONTROLLER=controller), **options)


class SystemTest(unittest.TestCase):
    """A test with a temporary directory; servers it makes are ended with it."""

    def setUp(self):
        self.directory = tempfile.mkdtemp(prefix="millrace-test-")
        self.addCleanup(shutil.rmtree, self.directory, ignore_errors=True)

    def path(self, name):
        return os.path.join(self.directory, name)

    def server(self, *options, name="data", ports=(0, 0, 0)):
        server = Server(self.path(name), *options, ports=ports)
        self.addCleanup(server.close)
        return server.start()

    def refused(self, result, code, *parts):
        """Checks that the command failed with `code`, and that stderr contains all of `parts`."""
        self.assertEqual(result.code, code, result)
        for part in parts:
            self.assertIn(part, result.err, result)

    def done(self, result):
        self.assertEqual(result.code, 0, result)
        return result
