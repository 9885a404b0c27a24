# SPDX-License-Identifier: Apache-2.0
"""The HTTP port with other people's clients: packed bodies, slow and many senders, and followers in Python."""

import base64
import gzip
import hashlib
import http.client
import json
import select
import subprocess
import sys
import time
import unittest
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import requests
from lib.harness import PATIENCE_S, SystemTest, connect, run
from lib.http_events import Stream
from lib.pages import blocks_of
from lib.rest_client import Rest
from lib.sample_events import short_clicks
from lib.schemas import body_of, record

MIB = 1 << 20
LINES = "".join(f"{number}\n" for number in range(2000)).encode()


def zstd(data, *options):
    return subprocess.run(["zstd", "-q", *options], input=data, capture_output=True, check=True).stdout


def digest(name, data):
    return base64.b64encode(hashlib.new(name, data).digest()).decode()


def reply_on(connection):
    with closing(http.client.HTTPResponse(connection)) as reply:
        reply.begin()
        return reply.status, reply.read().decode()


class ClientsCase(SystemTest):
    def start(self, *options):
        self.running = self.server(*options)
        self.rest = Rest(self.running.http)
        self.stream = Stream(self.rest, "orders", 1)
        self.url = f"http://{self.running.http}{self.stream.path}"

    def tearDown(self):
        self.assertEqual(self.running.terminate(), 0)

    def post(self, body, headers=None, query="format=lines"):
        reply = self.rest.send("POST", f"{self.stream.path}/events?{query}", body, headers)
        return reply.status, reply.body.decode()

    def begin(self, *headers, query=""):
        """Returns a connection that has sent the head of an append."""
        connection = connect(self.running.http)
        self.addCleanup(connection.close)
        connection.sendall("\r\n".join((f"POST {self.stream.path}/events?{query} HTTP/1.1", *headers, "", "")).encode())
        return connection

    def answers(self, reply, status, words=""):
        self.assertEqual(reply[0], status, reply)
        self.assertIn(words, reply[1])


class CompressedReplyTest(ClientsCase):
    def test_replies_heed_accept_encoding(self):
        self.start()
        self.answers(self.post(b"\n".join(short_clicks(3000))), 200)
        for path in (
            f"{self.stream.path}/page?limit=3000",
            f"{self.stream.path}/page?limit=20",
            "/api/v1/openapi.yaml",
        ):
            plain, url = self.rest.send("GET", path), f"http://{self.running.http}{path}"
            self.assertEqual((plain.headers["Content-Encoding"], plain.headers["Vary"]), (None, "Accept-Encoding"))
            for accepted, coding, expand in (
                ("gzip, zstd", "zstd", lambda body: zstd(body, "-d")),
                ("zstd;q=0.5, gzip", "gzip", gzip.decompress),
            ):
                reply = self.rest.send("GET", path, headers={"Accept-Encoding": accepted})
                self.assertEqual((reply.headers["Content-Encoding"], expand(reply.body)), (coding, plain.body))
                self.assertLess(len(reply.body), len(plain.body) / 3)
            self.assertEqual(subprocess.check_output(["curl", "-sf", "--compressed", url]), plain.body)
            # The second reply comes on a kept connection.
            with requests.Session() as session:
                for reply in (session.get(url, timeout=PATIENCE_S) for _ in range(2)):
                    self.assertEqual((bool(reply.headers["Content-Encoding"]), reply.content), (True, plain.body))
        metrics = requests.get(f"http://{self.running.http}/metrics", timeout=PATIENCE_S)
        self.assertEqual((bool(metrics.headers["Content-Encoding"]), metrics.text[:6]), (True, "# HELP"))
        for method, route in (("POST", "writers"), ("GET", "page?limit=1"), ("GET", "follow?from=head")):
            with requests.request(method, f"{self.url}/{route}", stream=True, timeout=PATIENCE_S) as reply:
                self.assertEqual((reply.ok, reply.headers.get("Content-Encoding")), (True, None), route)


class FormTest(ClientsCase):
    def test_bodies_are_unpacked_and_checked(self):
        self.start()
        packed = gzip.compress(LINES)
        for body, headers in (
            (packed, {"Content-Encoding": "gzip", "Content-Digest": f"x=:AA==:, sha-256=:{digest('sha256', packed)}:"}),
            (gzip.compress(LINES[:999]) + gzip.compress(LINES[999:]), {"Content-Encoding": "X-GZIP"}),
            (zlib.compress(LINES), {"Content-Encoding": "deflate"}),
            (zstd(LINES, "--long=27"), {"Content-Encoding": "zstd"}),
            (zstd(packed), {"Content-Encoding": "gzip, zstd"}),
            (b"%x\r\n%s\r\n0\r\n\r\n" % (len(packed), packed), {"Transfer-Encoding": "gzip, chunked"}),
            (LINES, {"Content-Encoding": "identity", "Content-MD5": digest("md5", LINES)}),
            (LINES, {"Content-Type": "text/plain; charset=ISO-8859-1", "Digest": f"SHA={digest('sha1', LINES)}"}),
        ):
            tail = self.stream.page("tail")["position"]
            self.answers(self.post(body, headers), 200)
            page = self.rest.send("GET", f"{self.stream.path}/page?limit=10000&from={tail}")
            self.assertEqual([event["text"] for event in json.loads(page.body)["events"]], LINES.decode().split())
        # A retry may be packed in another way.
        numbered = f"format=lines&writer={self.stream.writer()}&sequence=1"
        self.answers(self.post(packed, {"Content-Encoding": "gzip"}, numbered), 200, '"duplicate":false')
        self.answers(self.post(LINES, None, numbered), 200, '"duplicate":true')
        self.rest("createScope", gzip.compress(b'{"scopeName": "packed"}'), 201, headers={"Content-Encoding": "gzip"})

    def test_a_request_is_never_taken_for_another(self):
        self.start()
        packed, as_gzip, as_json = gzip.compress(LINES), {"Content-Encoding": "gzip"}, "format=json-lines"
        latin = '{"text": "Ã©"}'.encode("latin-1")
        for body, headers, query, status, words in (
            (packed[:-1], as_gzip, "", 400, "ends too early"),
            (LINES, as_gzip, "", 400, "not valid gzip"),
            (gzip.compress(bytes(8 * MIB + 1), 1), as_gzip, "", 413, "unpacked body is limited to 8388608"),
            (zstd(bytes(9 * MIB)), {"Content-Encoding": "zstd"}, "", 413, "unpacked"),
            (LINES, {"Content-Encoding": "br"}, "", 415, "gzip, deflate or zstd"),
            (packed, {}, "format=lines", 415, "Content-Encoding: gzip"),
            (LINES, {"Transfer-Encoding": "gzip"}, "", 411, "chunked"),
            (LINES, {"Content-Transfer-Encoding": "base64"}, "", 415, "Content-Transfer-Encoding"),
            (LINES, {"Content-Range": "bytes 0-9/20"}, "", 400, "Content-Range"),
            (LINES, {"Content-MD5": digest("md5", b"other")}, "", 400, "does not match"),
            (LINES, {"Content-Digest": "crc32c=:AAAAAA==:"}, "", 400, "sha-256"),
            (LINES, {"Content-Type": "multipart/form-data; boundary=x"}, "", 415, "--data-binary"),
            ("a\nb\n".encode("utf-16"), {}, "format=lines", 415, "UTF-16"),
            (latin, {"Content-Type": 'text/plain; charset="ISO-8859-1"'}, as_json, 415, "UTF-8"),
            (LINES, {"Trailer": "Content-Digest"}, "", 400, "trailer"),
            (b"\xfd7zXZ\0\0", {}, "format=lines", 415, "xz"),
            ("\ufeffa\n".encode("utf-32-be"), {}, "format=lines", 415, "UTF-8"),
            (b"a", {}, "key=a&key=b", 400, "two values"),
            (b"a", {}, "message=M", 400, "without schema"),
            (b"a", {}, "dialect=native", 400, "without schema"),
            (b"a", {}, "schema=latest&dialect=avro", 400, "plain, native"),
        ):
            with self.subTest(headers=headers, query=query):
                self.answers(self.post(body, headers, query), status, words)
        self.assertIn("decode=true", self.stream.page(status=400, dialect="native")["message"])
        refusal = self.rest.send("POST", "/registry/shop/subjects/a/versions", b"{}", {"Content-Encoding": "br"})
        self.assertEqual((refusal.status, json.loads(refusal.body)["error_code"]), (415, 415))
        # The body follows the head in a packet of its own, or in the same.
        for separate in (True, False):
            with connect(self.running.http) as connection:
                head = f"POST {self.stream.path}/events HTTP/1.1\r\n\r\n".encode()
                for part in (head, b"lost") if separate else (head + b"lost",):
                    connection.sendall(part)
                self.answers(reply_on(connection), 411, "Content-Length")
        self.assertEqual(self.stream.events(), [])
        self.answers(reply_on(self.begin()), 200)
        self.answers(self.post(packed, {"Content-Type": "application/gzip"}, "key=a&key=a&"), 200)
        self.assertEqual([event["size"] for event in self.stream.events()], [0, len(packed)])

    def test_schemas(self):
        self.start()
        self.rest("registerSchema", body_of(record(("v", "long"))), scope="shop", subject="orders-value")
        self.answers(self.post(b'{"v": 1}', None, "schema=latest&message=M"), 400, "Protobuf")
        self.answers(self.post(b'{"v": 1}', None, "schema=latest&dialect=native"), 200)
        for dialect in ("native", "plain"):
            (event,) = self.stream.events(format="json", decode=True, dialect=dialect)
            self.assertEqual(event["decoded"], {"v": 1})
        schema = {"schemaType": "JSON", "schema": json.dumps({"type": "string", "pattern": r"^(a+)\1$"})}
        self.rest("registerSchema", schema, scope="shop", subject="texts-value")
        Stream(self.rest, "texts", 1).append(b'"aa"', 422, schema="latest")

    def test_the_times_of_the_command_line(self):
        self.start()
        self.stream.append(b"a")
        for start in ("2020-02-02T10:00:00Z", "2020-02-02 10:00+01:00", "1900-01-01Z", "2h", "1 week ago", "yesterday"):
            self.assertEqual(self.stream.texts(start), ["a"], start)
        self.assertEqual(self.stream.texts("2199-01-01T00:00Z"), [])
        self.assertIn("time zone", self.stream.page("2020-02-02")["remark"])
        self.assertIn("no month 13", self.stream.page("2020-13-02", 400)["message"])
        self.assertIn("%2B", self.stream.page("2020-02-02T10:00 01:00", 400)["message"])
        with closing(self.stream.follow(**{"from": "2020-02-02"})) as follower:
            self.assertIn("time zone", follower.next()[2]["remark"])
            self.assertEqual(follower.event()["text"], "a")

    def test_host_names(self):
        self.refused(run("standalone", "--data-dir", self.path("no"), "--http-hosts", "a.example:80"), 2, "port")
        self.start("--http-hosts", "Streams.example.com, b.example.com")

        def ask(headers):
            reply = self.rest.send("GET", "/v1/scopes", None, headers)
            return reply.status, reply.body.decode()

        self.answers(ask({"Host": "streams.example.com:8080", "Accept-Language": "en"}), 200)
        self.answers(ask({"Host": "other.example.com", "Accept-Language": "*"}), 403, "http-hosts")
        self.answers(ask({"Host": "node:1", "Origin": "http://proxy:8"}), 403, "'http://proxy:8' and Host 'node:1'")
        # Node's own headers, under a public name that resolves to loopback only in this program.
        program = """const dns = require("dns"), lookup = dns.lookup;
            dns.lookup = (name, ...rest) => lookup("127.0.0.1", ...rest);
            fetch(process.argv[1]).then((reply) => console.log(reply.status));"""
        for host, status in (("b.example.com", b"200\n"), ("millrace.test", b"403\n")):
            url = f"http://{host}:{self.running.ports[2]}/v1/scopes"
            fetched = subprocess.run(["node", "-e", program, url], capture_output=True)
            self.assertEqual(fetched.stdout, status, fetched.stderr)
        # Older versions of Node send a header that no page can set.
        self.answers(ask({"Host": "other.example.com", "Accept-Language": "*", "Sec-Fetch-Mode": "cors"}), 200)


class SendersTest(ClientsCase):
    def test_a_body_gets_time_while_it_makes_progress(self):
        self.start("--http-request-timeout-seconds", "2", "--http-idle-seconds", "100ms")
        steady, trickling, stalled = (self.begin(f"Content-Length: {MIB}") for _ in range(3))
        stalled.sendall(bytes(MIB // 2))
        sent = 0
        while len(answered := select.select([trickling, stalled], [], [], 0)[0]) < 2:
            steady.sendall(bytes(1000))
            sent += 1000
            if trickling not in answered:
                trickling.sendall(b"x")
            time.sleep(0.1)  # the senders' speed
        for connection in (trickling, stalled):
            self.answers(reply_on(connection), 408, "http-request-timeout-seconds")
        steady.sendall(bytes(MIB - sent))
        self.answers(reply_on(steady), 200)
        self.assertEqual(steady.recv(1), b"")
        self.assertEqual([event["size"] for event in self.stream.events(max_bytes=0)], [MIB])

    def test_slow_senders_keep_their_connections(self):
        self.start("--http-connections-max", "4", "--http-request-timeout-seconds", "100")
        senders = [self.begin("Content-Length: 20000") for _ in range(200)]
        for sender in senders:
            sender.sendall(bytes(10_000))
        self.assertEqual(self.rest("getHealth"), {"status": "serving"})
        for sender in senders:
            sender.sendall(bytes(10_000))
        self.assertEqual([reply_on(sender)[0] for sender in senders], [200] * 200)
        # This client reads only after it has sent everything.
        self.answers(self.post(bytes(40 * MIB)), 413, "8388608")

    def test_a_burst_of_packed_bodies_waits(self):
        self.start("--http-request-timeout-seconds", "100")
        packed = gzip.compress(b"some line of a log file\n" * 5000)
        heads = (f"Content-Length: {len(packed)}", "Content-Encoding: gzip")
        senders = [self.begin(*heads, query="format=lines") for _ in range(200)]
        for sender in senders:
            sender.sendall(packed)
        self.assertEqual({reply_on(sender)[0] for sender in senders}, {200})

    def test_a_slow_reader_keeps_its_connection(self):
        self.start("--http-connections-max", "2")
        self.stream.append(b"x" * (8 * MIB))
        with ExitStack() as stack:
            reader = stack.enter_context(connect(self.running.http))
            reader.sendall(f"GET {self.stream.path}/page HTTP/1.1\r\n\r\n".encode())
            select.select([reader], [], [], PATIENCE_S)
            # These younger connections must yield to the probe.
            for _ in range(2):
                stack.enter_context(connect(self.running.http))
            self.assertEqual(self.rest("getHealth"), {"status": "serving"})
            self.assertEqual(len(json.loads(reply_on(reader)[1])["events"][0]["text"]), 8 * MIB)

    def test_a_burst_waits_and_the_registry_keeps_connections(self):
        self.start("--http-connections-max", "8", "--http-request-timeout-seconds", "100")
        schema = self.rest("registerSchema", body_of(record(("v", "long"))), scope="shop", subject="a")
        with ExitStack() as stack:
            connections = [stack.enter_context(connect(self.running.http)) for _ in range(8)]
            for _ in range(3):
                for connection in connections:
                    connection.sendall(f"GET /registry/shop/schemas/ids/{schema['id']} HTTP/1.1\r\n\r\n".encode())
                self.assertEqual([reply_on(connection)[0] for connection in connections], [200] * 8)
        with ThreadPoolExecutor(64) as pool:
            replies = pool.map(
                lambda _: self.rest.send("GET", f"/registry/shop/schemas/ids/{schema['id']}"), range(128)
            )
        self.assertEqual({reply.status for reply in replies}, {200})


class FollowersTest(ClientsCase):
    """A client that waited for a full buffer would first see the heartbeats that fill it."""

    def test_requests_gets_a_lone_event_and_the_end(self):
        self.start()
        with requests.get(f"{self.url}/follow", stream=True, timeout=PATIENCE_S) as reply:
            self.assertEqual(reply.headers["Transfer-Encoding"], "chunked")
            lines = reply.iter_lines(decode_unicode=True)
            self.stream.append("Zoë".encode())
            self.assertIn('"text":"Zoë"', next(line for line in lines if line.startswith('data: {"')))
            self.stream.seal()
            self.assertIn("event: end", list(lines))
        with connect(self.running.http) as connection, connection.makefile("rb") as reply:
            connection.sendall(f"GET {self.stream.path}/follow HTTP/1.0\r\n\r\n".encode())
            self.assertIn(b"\r\n\r\nretry: 1000\n", reply.read())

    def test_slow_followers_do_not_end_each_other(self):
        self.start()
        self.stream.append(b"x" * 7_000_000)
        with ExitStack() as stack:
            followers = [stack.enter_context(closing(self.stream.follow(**{"from": "head"}))) for _ in range(3)]
            # Each follower has the start of the event before any of them reads it, so all three hold memory at once.
            for follower in followers:
                self.assertEqual(follower.next()[0], "position")
                self.assertTrue(follower.file.peek(1).startswith((b"id:", b"data:")))
            self.assertEqual([follower.event()["size"] for follower in followers], [7_000_000] * 3)

    def test_the_example_of_the_page(self):
        self.start()
        example = next(block for block in blocks_of("../use/http.md", "Follow") if "sseclient" in block)
        program = f"import json, requests, sseclient\nurl = {self.url!r}\n{example}"
        with subprocess.Popen([sys.executable, "-X", "utf8", "-c", program], stdout=subprocess.PIPE) as follower:
            try:
                for text in ("Zoë", "next"):
                    self.stream.append(text.encode())
                    self.assertEqual(follower.stdout.readline().decode(), f"{text}\n")
            finally:
                self.stream.seal()
        self.assertEqual(follower.returncode, 0)


if __name__ == "__main__":
    unittest.main()
