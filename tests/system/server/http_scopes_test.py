# SPDX-License-Identifier: Apache-2.0
"""While one scope saturates each limit of HTTP in turn, all requests of another scope succeed."""

import http.client
import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from lib.harness import connect, wait_for
from lib.http_events import Stream, json_lines
from lib.rest_client import Rest
from lib.secure import SecureTest, owner_of, pravega_hash, write_private

MIB = 1 << 20
KIB_LINE = b"x" * 1023 + b"\n"
FOLLOWERS = "millrace_telemetry_http_followers_count"


class ScopesTest(SecureTest):
    """The users t1 and t2 own the scope `trial`, and bob owns `bank`."""

    def start(self, limits="", *options):
        for user, scope in (("t1", "trial"), ("t2", "trial"), ("bob", "bank")):
            self.secrets.add_user(user, owner_of(scope))
        Path(self.path("limits")).write_text(f"trial {limits}\n" if limits else "")
        self.running = self.secure_server("--limits-file", self.path("limits"), *options)
        self.tls = self.secrets.tls()
        for scope in ("trial", "bank"):
            self.stream_of(self.secrets.basic("admin"), scope, 1)
        self.trial = [self.stream_of(self.secrets.basic(user)) for user in ("t1", "t2")]
        self.bank = self.stream_of(self.secrets.basic("bob"), "bank")

    def tearDown(self):
        self.assertEqual(self.running.terminate(), 0)

    def stream_of(self, authorization, scope="trial", segments=None):
        return Stream(Rest(self.running.http, self.tls, authorization), "s", segments, scope)

    def with_token(self, user, **claims):
        return self.stream_of(f"Bearer {self.secrets.bearer(user, **claims)}")

    def send(self, stream, method, target, *headers):
        """Sends only the head of a request."""
        connection = connect(self.running.http, self.tls)
        self.addCleanup(connection.close)
        lines = (f"{method} {stream.path}/{target} HTTP/1.1", f"Authorization: {stream.rest.headers['Authorization']}")
        connection.sendall("\r\n".join((*lines, *headers, "", "")).encode())
        return connection

    def reply_on(self, connection):
        with closing(http.client.HTTPResponse(connection)) as reply:
            reply.begin()
            return reply.status, json.loads(reply.read())

    def the_other_scope_works(self):
        with closing(self.bank.follow()) as follower:
            self.bank.append(KIB_LINE * 4000, format="lines")
            self.assertEqual(follower.event()["size"], 1023)
        self.assertEqual(len(self.bank.page(limit=2)["events"]), 2)
        self.bank("describeStream")
        self.bank.rest("listSubjects", scope="bank")
        self.bank.rest("whoAmI")

    def test_reads(self):
        self.start("read=100KB/s")
        self.trial[0].append((b"x" * 9999 + b"\n") * 100, format="lines")
        pages = [self.send(self.trial[number % 2], "GET", "page") for number in range(26)]
        self.the_other_scope_works()
        replies = [self.reply_on(page) for page in pages]
        for status, body in replies:
            if status == 200:
                self.assertIn(len(body["events"]), range(1, 100))
            else:
                self.assertEqual((status, "may read 100KB per second" in body["message"]), (429, True), body)
        self.assertIn(200, [status for status, _ in replies])
        tail = self.trial[0].page("tail")["position"]
        self.trial[0].append(bytes(2 * MIB))

        def answer():
            reply = self.trial[0].rest.ask("readPage", **self.trial[0].names, **{"from": tail})
            return reply.status != 429 and reply

        refusal = wait_for(answer, "a turn")
        self.assertEqual(refusal.status, 400)
        self.assertRegex(refusal.body["message"], "may read 100KB per second.*max_bytes")

    def test_requests(self):
        self.start("requests=5/s", "--http-request-timeout-seconds", "4")
        pages = [self.send(self.trial[number % 2], "GET", "page") for number in range(40)]
        self.the_other_scope_works()
        refusals = [body["message"] for status, body in map(self.reply_on, pages) if status != 200]
        self.assertIn(len(refusals), range(1, 40))
        for refusal in refusals:
            self.assertIn("may make 5 requests per second", refusal)

    def test_writes(self):
        self.start("write=100KB/s")
        stream = self.trial[0]
        # The last block of 1,020 lines has a few events, and would wait 9.5 seconds.
        for lines, atomic in ((3000, "false"), (1020, "false"), (1020, "true"), (3000, "true")):
            refusal = stream.append(KIB_LINE * lines, 413, format="lines", atomic=atomic)["message"]
            self.assertRegex(refusal, "may write 100KB per second.*send at most")
        self.assertEqual(stream.events(), [])
        # One append passes, and is paid for afterwards.
        stream.append(KIB_LINE * 3000, format="lines", atomic="true", writer=stream.writer(), sequence=1)
        with ThreadPoolExecutor(8) as pool:
            body = json_lines([("k", "x" * 1000)] * 500)
            replies = [pool.submit(stream.rest.ask, "appendEvents", body, **stream.names) for _ in range(8)]
            self.the_other_scope_works()
        for reply in (future.result() for future in replies):
            self.assertEqual((reply.status, "may write 100KB per second" in reply.body["message"]), (429, True))
            self.assertGreater(int(reply.headers["Retry-After"]), 1)

    def test_a_batch_within_the_advised_size_succeeds(self):
        self.start("write=100KB/s", "--http-request-timeout-seconds", "20")
        stream = self.stream_of(self.secrets.basic("admin"))
        stream.scale(4)

        def append(size, status):
            body = json_lines((f"k{key}", "x" * 9992) for key in range(size // 10_000))
            return stream.append(body, status, format="json-lines", atomic="true")

        advised = re.search(r"at most ([\d,]+) bytes", append(3_000_000, 413)["message"])[1]
        # The whole size would leave a busy machine no time to spare.
        append(int(advised.replace(",", "")) // 2, 200)

    def test_stored_bytes(self):
        self.start("stored=0")
        stream = self.trial[0]
        for atomic in ("false", "true"):
            query = {"format": "json-lines", "atomic": atomic, "writer": stream.writer(), "sequence": 1}
            self.assertIn("may store 0", stream.append(json_lines([("a", "1"), ("b", "2")]), 429, **query)["message"])
        self.the_other_scope_works()

    def test_bodies(self):
        self.start("", "--http-request-timeout-seconds", "100", "--http-memory-bytes", "128MiB")
        heads = (f"Content-Length: {8 * MIB}", "Expect: 100-continue")
        go_on = b"HTTP/1.1 100 Continue\r\n\r\n"
        # Two thirds of 32 MiB hold two such bodies.
        senders = [self.send(stream, "POST", "events", *heads) for stream in (self.trial[0], self.trial[0])]
        self.assertEqual([sender.recv(100) for sender in senders], [go_on] * 2)
        waiting = [self.send(self.trial[number % 2], "POST", "events", *heads) for number in range(6)]
        self.the_other_scope_works()
        self.trial[1].append(b"small")
        chunked = self.trial[1].rest.send("POST", f"{self.trial[1].path}/events", iter([bytes(7 * MIB)]))
        self.assertEqual((chunked.status, b"http-memory-bytes" in chunked.body), (429, True))
        with ThreadPoolExecutor(8) as pool:

            def finish(connection):
                if connection in waiting:
                    self.assertEqual(connection.recv(100), go_on)
                connection.sendall(bytes(8 * MIB))
                return self.reply_on(connection)[0]

            self.assertEqual(list(pool.map(finish, senders + waiting)), [200] * 8)

    def test_followers(self):
        self.start("", "--http-followers-max", "6")
        followers = [self.trial[number % 2].follow() for number in range(6)]
        self.trial[0]("followStream", status=429)
        self.the_other_scope_works()
        wait_for(lambda: self.running.metrics()[FOLLOWERS] == 5, "the follower to go")
        followers += [self.bank.follow() for _ in range(4)]
        self.assertEqual([follower.status for follower in followers], [200] * 9 + [429])
        wait_for(lambda: self.running.metrics()[FOLLOWERS] == 6, "the displaced followers to go")
        for follower in followers:
            follower.close()

    def test_connections(self):
        for number in range(10):
            self.secrets.add_user(f"visitor{number}", owner_of("trial"))
        self.start("connections=8")
        followers = [self.with_token("t1", jti=number).follow() for number in range(12)]
        for number in range(10):
            self.with_token(f"visitor{number}").page()
        self.done(self.secrets.run(self.running.controller, "write", "trial/s", stdin=b"native\n"))
        for follower in followers:
            self.assertEqual(follower.event()["text"], "native")
            follower.close()

    def test_failed_logins_do_not_keep_a_follower_alive(self):
        self.start()
        brief, lasting = self.with_token("t1", life_s=6).follow(), self.trial[0].follow()
        # New keys make the server forget the tokens that it has verified.
        keys = self.secrets.directory / "issuer.pem"
        keys.write_text(keys.read_text() * 2)
        with closing(brief), closing(lasting), ThreadPoolExecutor(1) as pool:
            self.assertEqual(brief.next()[0], "position")
            message = pool.submit(brief.next)
            for number in range(100_000):
                if message.done():
                    break
                self.stream_of(f"Bearer a.b.{number}").rest.send("GET", f"{self.trial[0].path}/page")
            self.assertEqual(message.result()[0], "failure")

    def test_each_follower_ends_with_its_own_credentials(self):
        self.start()
        lasting = self.with_token("t1").follow()
        token = self.secrets.bearer("t1", life_s=5)
        brief = self.stream_of(None).follow(access_token=token)
        self.assertEqual(brief.next()[0], "position")
        kind, _, data = brief.next()
        self.assertEqual(kind, "failure")
        self.assertRegex(data["message"], "expired.*fresh credentials")
        refusal = self.stream_of(None).rest.send("GET", f"{self.trial[0].path}/follow?access_token={token}")
        self.assertEqual(
            (refusal.status, refusal.headers.get_all("WWW-Authenticate")), (401, ['Bearer realm="millrace"'])
        )
        self.trial[1].append(b"later")
        self.assertEqual(lasting.event()["text"], "later")
        # The user's tokens stay valid, and do not keep a follower with the old password alive.
        by_password = self.trial[0].follow()
        users = self.secrets.users.read_text()
        line = next(line for line in users.splitlines() if line.startswith("t1:"))
        write_private(self.secrets.users, users.replace(line.split(":")[1], pravega_hash("changed")))

        def has_ended():
            self.trial[1].append(b"more")
            self.assertEqual(lasting.event()["text"], "more")
            return by_password.next()[0] == "failure"

        wait_for(has_ended, "the follower with the old password to end", pause_s=0.3)
        for follower in (lasting, brief, by_password):
            follower.close()


if __name__ == "__main__":
    unittest.main()
