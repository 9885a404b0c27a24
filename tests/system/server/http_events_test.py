# SPDX-License-Identifier: Apache-2.0
"""Events over HTTP, one rule at a time. http_faults_test.py has the crashes, the browser and the history checker."""

import base64
import hmac
import http.client
import json
import shutil
import struct
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from lib.harness import SystemTest, run, wait_for
from lib.http_events import Stream, json_lines
from lib.nodes import ClusterCase, needs_zookeeper
from lib.pages import commands_of, run_commands
from lib.raw_frames import NONE, Connection
from lib.rest_client import Rest
from lib.sample_events import avro_value
from lib.schemas import body_of, record
from lib.secure import SecureTest, owner_of

KEYED = {"format": "json-lines"}
FOLLOWERS = "millrace_telemetry_http_followers_count"
MIB = 1 << 20


def batch(name, keys=30):
    return json_lines((f"k{key}", f"{name} {key}") for key in range(keys))


def texts_of(*names, keys=30):
    return [f"{name} {key}" for name in names for key in range(keys)]


def by_key(text):
    return int(text.split()[1])


def name_of(stream, segment):
    return f"shop/{stream.names['stream']}/{segment & 0xFFFFFFFF}.#epoch.{segment >> 32}"


class EventsCase(SystemTest):
    def start(self, *options, segments=1):
        self.running = self.server("--scaling", "off", *options)
        self.rest = Rest(self.running.http)
        return Stream(self.rest, "orders", segments)

    def tearDown(self):
        self.assertEqual(self.running.terminate(), 0)

    def follow(self, stream, headers=None, **query):
        follower = stream.follow(headers, **query)
        self.addCleanup(follower.close)
        return follower

    def says(self, words, reply):
        self.assertIn(words, reply["message"])


class AppendTest(EventsCase):
    def test_the_commands_of_the_page(self):
        stream = self.start(segments=2)

        def typed(heading):
            url = f"http://{self.running.http}{stream.path}"
            return run_commands(commands_of("../use/http.md", heading), {"U": url}).splitlines()

        self.assertEqual([json.loads(line)["events"] for line in typed("Append")], [1, 2, 3])
        self.assertEqual([json.loads(line)["duplicate"] for line in typed("Retry safely")], [False, True])
        *first, rest = map(json.loads, typed("Read"))
        self.assertEqual((len(first), len(rest["events"]), rest["at_tail"]), (2, 5, True))
        stream.seal()
        messages = typed("Follow")
        followed = [json.loads(line[6:]) for line in messages if line.startswith('data: {"')]
        self.assertCountEqual(
            [event.get("text") or event["data"] for event in followed],
            ["one event", "first", "second", '{"total":12.50}', "hello", "AP8=", "paid"],
        )
        self.assertIn("event: end", messages)

    def test_bad_input_stores_nothing(self):
        stream = self.start()
        for body, query, cause in (
            (b'{"text": "a"}\n{"txt": "b"}', KEYED, "line 2"),
            (b'{"key": 1, "text": "a"}', KEYED, "key must be a string"),
            (b'{"data": "?"}', KEYED, "Base64"),
            (b"a", {"format": "csv"}, "raw, lines, json-lines"),
            (b"a", {"atomic": "yes"}, "false, true"),
            (b"a", {"sequnce": 1}, "no parameter 'sequnce'"),
            (b"a", {"sequence": 1}, "lacks the parameter writer"),
            (b"a", {"writer": "mine", "sequence": 1}, "/writers"),
            (b"a", {"writer": stream.writer()}, "lacks the parameter sequence"),
            (b"a", {"writer": stream.writer(), "sequence": 1 << 34}, "from 1 to"),
            (b"a", {"writer": Stream(self.rest, "other", 1).writer(), "sequence": 1}, "for this stream"),
        ):
            self.says(cause, stream.append(body, 400, **query))
        self.says("8388608", stream.append(bytes(8 * MIB + 1), 413))
        self.says("100,000", stream.append(b"\n" * 100_001, 413, format="lines"))
        Stream(self.rest, "none").append(b"a", 404)
        Stream(self.rest, "_MARKorders").append(b"a", 400)
        self.says("not a position", stream.page(Stream(self.rest, "other").page()["position"], 400))
        self.says("not a position", stream.page("A" * 120_000, 400))
        self.assertEqual(self.rest.send("GET", f"{stream.path}/page?from={'A' * 300_000}").status, 431)
        self.assertEqual(stream.events(), [])

    def test_a_restored_copy(self):
        stream = self.start()
        writer = stream.writer()
        stream.append(b"one", writer=writer, sequence=1)
        self.assertEqual(self.running.terminate(), 0)
        shutil.copytree(self.path("data"), self.path("copy"))
        self.running.start()
        stream.append(b"two", writer=writer, sequence=2)
        position = stream.page()["position"]
        stream.scale(2)
        later = stream.writer()
        self.assertEqual(self.running.terminate(), 0)
        self.running = self.server(name="copy", ports=self.running.ports)
        self.says("events that were lost", stream.page(position, 412))
        self.says("older copy", stream.append(b"one", 412, writer=later, sequence=1))
        self.assertEqual(stream.append(b"three", 409, writer=writer, sequence=3)["next_sequence"], 2)

    def test_schemas(self):
        stream = self.start()
        self.says("orders-value", stream.append(b"{}", 404, schema="latest"))
        schema = self.rest("registerSchema", body_of(record(("cents", "long"))), scope="shop", subject="orders-value")
        self.says("line 2", stream.append(b'{"cents": 1}\n{"cents": "x"}', 400, format="lines", schema="latest"))
        stream.append(b'{"key": "k", "json": {"cents": 9007199254740993}}', schema=1, **KEYED)
        stream.append(b"\0\0\0\0\x09?")
        good, bad = stream.events(format="json", decode="true")
        self.assertEqual((good["schema_id"], good["decoded"]), (schema["id"], {"cents": 9007199254740993}))
        self.assertIn("decode_error", bad)
        (found,) = stream.events(format="base64", decode="true", contains="cents", max_bytes=5)
        self.assertEqual(base64.b64decode(found["data"]), struct.pack(">BI", 0, schema["id"]))
        self.assertEqual(found["decoded"], '{"cents":9007199254740993}')
        self.assertEqual(self.follow(stream, format="json", decode="true", **{"from": "head"}).event(), good)

    def test_a_page_and_a_follower_decode_each_event_of_a_mixed_run(self):
        stream, expected = self.start(), []
        ids = [
            self.rest("registerSchema", body_of(record(("n", kind))), scope="shop", subject=kind)["id"]
            for kind in ("long", "string")
        ]
        lines = []
        for n in range(1500):
            text = "x" * (300_000 if n == 700 else n % 200)
            plain, faulty, other = n % 7 == 3, n % 400 == 399, n >= 600 and n % 2 == 0
            event = struct.pack(">BI", 0, ids[other]) + avro_value(text if other else n)
            lines.append(json.dumps({"data": base64.b64encode(b"plain" if plain else event + b"?" * faulty).decode()}))
            expected.append(None if plain or faulty else {"n": text if other else n})
        stream.append("\n".join(lines).encode(), **KEYED)
        query = {"format": "json", "decode": "true"}
        events = stream.events(limit=1000, **query)
        self.assertTrue([event.get("decoded") for event in events] == expected)
        follower = self.follow(stream, **query, **{"from": "head"})
        self.assertTrue([follower.event() for _ in events] == events)

    def test_many_kept_connections_append_at_once(self):
        stream = self.start("--http-connections-max", "4")

        def append(number):
            with closing(http.client.HTTPConnection(self.running.http)) as connection:
                for turn in range(5):
                    connection.request("POST", f"{stream.path}/events", f"{turn} {number}")
                    reply = connection.getresponse()
                    self.assertEqual((reply.status, reply.will_close), (200, False), reply.read())

        with ThreadPoolExecutor(30) as pool:
            list(pool.map(append, range(30)))
        self.assertCountEqual(stream.texts(), texts_of(*range(5)))

    def test_a_stream_that_is_made_again(self):
        stream = self.start()
        writer = stream.writer()
        stream.append(b"old")
        stream.append(b"old", writer=writer, sequence=1)
        position = stream.page()["position"]
        stream.seal()
        self.assertTrue(stream.append(b"old", writer=writer, sequence=1)["duplicate"])
        self.says("sealed", stream.append(b"late", 412, writer=writer, sequence=2))
        stream("deleteStream")
        stream.page(position, 404)
        Stream(self.rest, "orders", 1).append(b"new")
        self.says("deleted stream", stream.append(b"old", 412, writer=writer, sequence=1))
        page = stream.page(position)
        self.assertEqual(([event["text"] for event in page["events"]], page["truncated"]), (["new"], True))

    def test_a_throttled_scope_delays_no_other(self):
        Path(self.path("limits")).write_text("slow write=1KB/s\nfull stored=0\n")
        stream = self.start("--limits-file", self.path("limits"), "--http-request-timeout-seconds", "3")
        slow, full = (Stream(self.rest, "orders", 1, scope) for scope in ("slow", "full"))
        slow.append(bytes(100_000))
        self.says("may write 1KB per second; this attempt has stored nothing", slow.append(bytes(2 * MIB), 429))
        stream.append(b"fine")
        for query in ({}, {"writer": full.writer(), "sequence": 1}):
            self.assertRegex(full.append(b"a", 429, **query)["message"], "^(?!.*may be stored).*limit exceeded")


class RetryTest(EventsCase):
    def test_overtaking_and_repeats_across_scales_and_a_restart(self):
        stream = self.start(segments=2)
        writer = stream.writer()
        kinds = [KEYED, {"format": "lines"}, KEYED | {"atomic": "true"}, {"format": "lines", "atomic": "true"}]

        def send(number, status=200):
            kind = kinds[number % 4]
            body = batch(number) if kind["format"] == "json-lines" else "\n".join(texts_of(number)).encode()
            return stream.append(body, status, writer=writer, sequence=number, **kind)

        for number in range(1, 9):
            self.assertEqual(send(number + 1, 409)["next_sequence"], number)
            self.assertEqual(send(number), {"events": 30, "duplicate": False, "next_sequence": number + 1})
            stream.scale(1 + number % 3)
            if number == 4:
                self.running.kill()
                self.running.start()
            self.assertTrue(send(number)["duplicate"])
            self.says("other events", stream.append(b"else", 409, writer=writer, sequence=number))
            self.assertTrue(send(1)["duplicate"])
        texts = stream.texts()
        self.assertCountEqual(texts, texts_of(*range(1, 9)))
        self.assertEqual([text for text in texts if int(text[0]) % 2], texts_of(1, 3, 5, 7))

    def test_a_request_that_is_stored_in_part(self):
        self.start()
        streams = [Stream(self.rest, f"s{number}", 3) for number in range(4)]
        requests = [{"writer": stream.writer(), "sequence": 1} | KEYED for stream in streams]
        # A segment that is sealed without a scale holds the request up. It may or may not be the home.
        with ThreadPoolExecutor(4) as pool, closing(Connection(self.running.segmentstore)) as store:
            for number, stream in enumerate(streams):
                store.seal(name_of(stream, number % 3))
                pool.submit(stream.append, batch("a"), **requests[number])
                wait_for(lambda: any(store.info(name_of(stream, segment))[1] for segment in range(3)), "a part")
            self.running.kill()
        self.running.start()
        for stream, request in zip(streams, requests, strict=True):
            stream.scale(2)
            stream.scale(5)
            self.assertEqual(stream.append(batch("b"), 409, **request | {"sequence": 2})["next_sequence"], 1)
        for stream, request in zip(streams[:3], requests, strict=False):
            self.assertFalse(stream.append(batch("a"), **request)["duplicate"])
            self.assertCountEqual(stream.texts(), texts_of("a"))
        streams[3]("truncateStream", {"at": "tail"})
        self.says("cannot decide", streams[3].append(batch("a"), 412, **requests[3]))
        self.assertEqual(streams[3].events(), [])

    def test_a_transaction_whose_request_did_not_complete(self):
        stream = self.start()
        request = {"writer": stream.writer(), "sequence": 1, "atomic": "true"} | KEYED
        name = base64.urlsafe_b64decode(request["writer"] + "==")[1:13]
        mark = hmac.digest(name, b"m0 ", "sha512")[:16]
        stream.append(batch("a"), **request)
        with closing(Connection(self.running.segmentstore)) as store:
            value = store.attribute(name_of(stream, 0), mark)
            self.assertEqual(value >> 29, 1)
            self.assertTrue(store.set_attribute(name_of(stream, 0), mark, NONE, value))
        stream.scale(3)
        self.says("other events", stream.append(batch("b"), 409, **request))
        self.assertFalse(stream.append(batch("a"), **request)["duplicate"])
        self.assertCountEqual(stream.texts(), texts_of("a"))

    def test_a_split_and_then_a_truncation(self):
        stream = self.start()
        busy, quiet = stream.writer(), stream.writer()
        for writer in (busy, quiet):
            stream.append(batch("a"), writer=writer, sequence=1, **KEYED)
        stream.scale(2)
        stream.append(b"", writer=busy, sequence=2, format="lines")
        stream("truncateStream", {"at": "tail"})
        for sequence in (1, 2):
            self.says("a truncation has removed", stream.append(batch("a"), 412, writer=quiet, sequence=sequence))
        self.assertTrue(stream.append(batch("a"), writer=busy, sequence=1, **KEYED)["duplicate"])
        stream.append(batch("b"), writer=busy, sequence=3, **KEYED)
        stream.append(batch("c"), writer=stream.writer(), sequence=1, **KEYED)
        self.assertCountEqual(stream.texts(), texts_of("b", "c"))


class ReadTest(EventsCase):
    def test_pages(self):
        stream = self.start(segments=3)
        empty = stream.page("tail")
        self.assertEqual((empty["events"], empty["at_tail"], empty["ended"]), ([], True, False))
        for number, count in enumerate((5, 2, 4)):
            stream.append(batch(number), **KEYED)
            stream.scale(count)
        self.assertEqual(len({event["segment"] for event in stream.page(limit=3)["events"]}), 3)
        texts = stream.texts(empty["position"], limit=7)
        self.assertEqual(sorted(texts, key=by_key), sorted(texts_of(0, 1, 2), key=by_key))
        self.assertEqual(stream.texts(contains=" 29", limit=1), ["0 29", "1 29", "2 29"])
        self.assertEqual(stream.texts(int(time.time() * 1000) + 3_600_000), [])
        self.assertCountEqual(stream.texts(1), texts)
        head = stream("truncateStream", {"at": "tail"})["head"]
        stream.append(b"last")
        self.assertEqual(stream.texts(head), ["last"])
        stream.seal()
        page = stream.page(empty["position"])
        self.assertEqual((len(page["events"]), page["truncated"], page["ended"]), (1, True, True))

    def test_large_events(self):
        stream = self.start()
        stream.append(b"\xff" * (8 * MIB))
        self.done(
            run("write", "shop/orders", controller=self.running.controller, stdin=b"x" * (9 * MIB) + b"\nsmall\n")
        )
        follower = self.follow(stream, **{"from": "head"})
        events = stream.events()
        self.assertTrue([follower.event() for _ in events] == events)
        self.assertTrue(base64.b64decode(events[0]["data"]) == b"\xff" * (8 * MIB))
        self.assertEqual((events[1]["size"], len(events[1]["text"]), events[1]["cut"]), (9 * MIB, 8 * MIB, True))
        self.assertEqual([event.get("text") for event in stream.events(max_bytes=2)][1:], ["xx", "sm"])

    def test_a_follower_resumes_after_any_message(self):
        stream = self.start(segments=2)
        follower = self.follow(stream)
        self.assertEqual(follower.next()[0], "position")
        for number, count in enumerate((3, 1, 2)):
            stream.append(batch(number, 8), **KEYED)
            stream.scale(count)
        seen = []
        for _ in range(24):
            seen.append(follower.event()["text"])
            self.assertCountEqual(seen + stream.texts(follower.id), texts_of(0, 1, 2, keys=8))
        stream.append(b"a\nb", format="lines")
        resumed = self.follow(stream, {"Last-Event-ID": follower.id}, batch="true", **{"from": "head"})
        self.assertEqual([event["text"] for event in resumed.event()], ["a", "b"])
        stream.seal()
        self.assertEqual(list(iter(resumed.next, None))[-1], ("end", "end", {}))
        self.assertEqual(self.follow(stream, {"Last-Event-ID": "end"}).status, 204)
        self.assertEqual(self.follow(stream, {"Last-Event-ID": "damaged"}).status, 400)

    def test_followers_are_limited_and_stalled_ones_block_nobody(self):
        stream = self.start("--http-followers-max", "21", "--http-connections-max", "4")
        # A position counts by its width before the server looks for its segments.
        invented = "/".join(stream.path.split("/")[-2:]) + ":" + ",".join(f"0.{number}@0" for number in range(4400))
        self.says("counts as 23", stream("followStream", status=429, **{"from": invented}))
        stalled = [self.follow(stream) for _ in range(20)]
        eager = self.follow(stream)
        self.says("http-followers-max", stream("followStream", status=429))
        refused = self.follow(stream, {"Last-Event-ID": "kept"})
        self.assertEqual((refused.status, refused.next()[:2]), (200, ("failure", "kept")))
        for follower in stalled[3:]:
            follower.close()
        wait_for(lambda: self.running.metrics()[FOLLOWERS] == 4, "the server to notice")
        # Two such events take all the shared memory, and one overfills a socket.
        for _ in range(2):
            stream.append(b"\xff" * (8 * MIB))
            self.assertEqual(eager.event()["size"], 8 * MIB)
        wait_for(lambda: self.running.metrics()[FOLLOWERS] < 4, "a stalled follower to go")

    def test_a_follower_that_takes_nothing_is_dropped(self):
        stream = self.start()
        stream.append(b"\xff" * (8 * MIB))
        self.assertEqual(self.running.terminate(), 0)
        self.running = self.server("--http-request-timeout-seconds", "300ms", ports=self.running.ports)
        wait_for(lambda: self.follow(stream, **{"from": "head"}).status == 200, "a follower")
        wait_for(lambda: self.running.metrics()[FOLLOWERS] == 0, "the follower to go", pause_s=0.1)

    def test_other_origins(self):
        self.refused(run("standalone", "--data-dir", self.path("no"), "--http-origins", "*"), 2, "no origin")
        stream = self.start("--http-origins", "https://Shop.example:443/, http://localhost:3000")
        asks = {"Access-Control-Request-Method": "POST", "Sec-Fetch-Site": "cross-site"}
        for origin, method, path, status in (
            ("https://shop.example", "OPTIONS", f"{stream.path}/events", 204),
            ("https://shop.example", "POST", f"{stream.path}/events", 200),
            ("http://localhost:3000", "GET", f"{stream.path}/page?limit=0", 400),
            ("http://localhost:3001", "OPTIONS", f"{stream.path}/events", 403),
            ("http://localhost:3001", "POST", f"{stream.path}/events", 403),
            ("https://shop.example", "OPTIONS", f"{stream.path}/truncate", 403),
            ("https://shop.example", "GET", "/v1/scopes", 403),
        ):
            reply = self.rest.send(method, path, None, asks | {"Origin": origin})
            allowed = None if status == 403 else origin
            self.assertEqual((reply.status, reply.headers["Access-Control-Allow-Origin"]), (status, allowed), path)
        self.assertEqual(len(stream.events()), 1)


class UsersTest(SecureTest):
    def test_a_writer_id_belongs_to_its_user(self):
        secrets = self.secrets
        for user in ("ann", "bob"):
            secrets.add_user(user, owner_of("shop"))
        server = self.secure_server("--scaling", "off")

        def stream_of(authorization, segments=None):
            return Stream(Rest(server.http, secrets.tls(), authorization), "orders", segments)

        stream_of(secrets.basic("admin"), 3)
        ann, bob = stream_of(secrets.basic("ann")), stream_of(secrets.basic("bob"))
        writer = ann.writer()
        self.assertIn("to this user", bob.append(b"a", 400, writer=writer, sequence=1)["message"])

        racers = [ann, stream_of(f"Bearer {secrets.bearer('ann')}")]
        with closing(stream_of(None).follow(access_token=secrets.bearer("bob"))) as follower:
            for number in range(1, 5):
                request = {"writer": writer, "sequence": number, "atomic": json.dumps(number % 2 == 0)} | KEYED
                with ThreadPoolExecutor(2) as pool:
                    list(pool.map(lambda racer: racer.append(batch(number), **request), racers))
            self.assertCountEqual([follower.event()["text"] for _ in range(120)], texts_of(1, 2, 3, 4))
        self.assertEqual(len(bob.events()), 120)

        # The server refuses ann, although her session still has a valid token for the store.
        secrets.remove_user("ann")
        secrets.wait_for_login(server.controller, "ann", works=False)
        ann.append(b"a", 401)
        self.assertEqual(server.terminate(), 0)


@needs_zookeeper
class ClusterTest(ClusterCase):
    def test_two_nodes_race_for_the_same_requests(self):
        nodes = self.cluster("--copies", "2", "--scaling", "off", count=2).start()
        racers = [Stream(Rest(nodes[1].http), "orders", 3), Stream(Rest(nodes[2].http), "orders")]
        writer = racers[0].writer()
        for number in range(1, 5):
            request = {"writer": writer, "sequence": number, "atomic": json.dumps(number % 2 == 0)} | KEYED
            with ThreadPoolExecutor(2) as pool:
                list(pool.map(lambda racer: racer.append(batch(number), **request), racers))
        self.assertCountEqual(racers[1].texts(), texts_of(1, 2, 3, 4))


if __name__ == "__main__":
    unittest.main()
