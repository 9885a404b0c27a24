# SPDX-License-Identifier: Apache-2.0
"""The command line and HTTP exchange whole records with Kafka's clients."""

import base64
import json
import random
import time
import unittest
from contextlib import closing

from confluent_kafka import Producer

from lib.harness import MILLRACE, PATIENCE_S, run, wait_for
from lib.http_events import Stream
from lib.kafka import KafkaCase, kcat
from lib.kafka_clients import COMPRESSIONS, read_log
from lib.rest_client import Rest

MIB = 1024 * 1024


def samples(count):
    """Returns tuples of key, value, headers and timestamp."""
    numbers = random.Random(count)
    parts = [None, b"", b"text", "é\n😀".encode(), b"\xff\x00\x80"]

    def headers():
        return [(numbers.choice(["a", "b", "ü"]), numbers.choice(parts)) for _ in range(numbers.randrange(3))]

    return [(numbers.choice(parts), numbers.choice([*parts, b"v" * 900]), headers(), 1 + n) for n in range(count)]


def bytes_in(fields, name, binary_name=None):
    if (binary_name := binary_name or f"{name}_base64") in fields:
        return base64.b64decode(fields[binary_name])
    return None if fields.get(name) is None else fields[name].encode()


def from_ours(event):
    value = bytes_in(event, "text", "data") if "size" in event else bytes_in(event, "payload")
    headers = [(one["name"], bytes_in(one, "value")) for one in event.get("headers", [])]
    return bytes_in(event, "key"), None if event.get("null") else value, headers, event["timestamp"]


def from_kafkas(record):
    def unhex(text):
        return None if text is None else bytes.fromhex(text)

    headers = [(name, unhex(value)) for name, value in record["headers"]]
    return unhex(record["key"]), unhex(record["value"]), headers, record["timestamp"]


def as_lines(records, value_field):
    def encoded(data):
        return None if data is None else base64.b64encode(data).decode()

    def line(key, value, headers, timestamp):
        headers = [{"name": name, "value_base64": encoded(data)} for name, data in headers]
        rest = {"null": True} if value is None else {value_field: encoded(value)}
        return json.dumps({"key_base64": encoded(key), "headers": headers, "timestamp": timestamp, **rest}) + "\n"

    return "".join(line(*record) for record in records).encode()


class OurRecordsTest(KafkaCase):
    def setUp(self):
        super().setUp()
        self.server = self.kafka_server()
        self.rest = Rest(self.server.http)

    def topic(self, name, partitions=1, *options):
        self.create_topic(name, partitions, *options)
        return Stream(self.rest, name, scope="kafka")

    def read(self, name, *options):
        return [json.loads(line) for line in self.cli("read", f"kafka/{name}", "--framing=json", *options).splitlines()]

    def log(self, name):
        return [from_kafkas(record) for _, record in sorted(read_log(self.brokers, name).items())]

    def backwards(self, topic, **query):
        events, before = [], ""
        while before is not None:
            page = topic("getOlderEvents", before=before, limit=100, **query)
            self.assertEqual(page["skipped_segments"], 0)
            events, before = events + page["events"], page["before"]
        return events[::-1]

    def test_our_readers_see_what_kafkas_producers_wrote(self):
        topic, records = self.topic("orders"), samples(500)
        follower = topic.follow()
        self.addCleanup(follower.close)
        for part, compression in enumerate(("none", *COMPRESSIONS)):
            producer = Producer({"bootstrap.servers": self.brokers, "compression.type": compression})
            for key, value, headers, timestamp in records[part * 100 : part * 100 + 100]:
                producer.produce("orders", key=key, value=value, headers=headers, timestamp=timestamp)
            self.assertEqual(producer.flush(PATIENCE_S), 0)
        self.assertEqual(list(map(from_ours, self.read("orders"))), records)
        self.assertEqual(list(map(from_ours, self.read("orders", "--group", "g"))), records)
        self.assertEqual(list(map(from_ours, topic.events(limit=37))), records)
        self.assertEqual([from_ours(follower.event()) for _ in records], records)
        self.assertEqual(list(map(from_ours, self.backwards(topic))), records)
        for key, query in ((b"text", {"key": "text"}), (b"\xff\x00\x80", {"key_base64": "/wCA"})):
            wanted = [record for record in records if record[0] == key]
            self.assertEqual(list(map(from_ours, topic.events(**query))), wanted)
            self.assertEqual(list(map(from_ours, self.backwards(topic, **query))), wanted)

        self.cli("read", "kafka/orders", "-n", 123, "--save-position", self.path("here"))
        self.assertEqual(list(map(from_ours, self.read("orders", "--from", f"@{self.path('here')}"))), records[123:])
        kcat(self.brokers, "-P", "-t", "orders", "-z", "lz4", "-K:", "-H", "from=kcat", stdin=b"ann:paid\n")
        self.assertEqual(from_ours(self.read("orders", "--last", 1)[0])[:3], (b"ann", b"paid", [("from", b"kcat")]))

    def test_kafkas_consumers_see_what_our_writers_wrote(self):
        topic, records = self.topic("orders"), samples(60)
        for options in ((), ("--atomic", "-")):
            self.cli("write", "kafka/orders", "--framing", "json", *options, stdin=as_lines(records, "payload_base64"))
        numbered = {"writer": topic.writer(), "sequence": 1}
        for query in ({}, {"atomic": "true"}, numbered, numbered):
            topic.append(as_lines(records, "data"), format="json-lines", **query)
        self.assertEqual(self.log("orders"), records * 5)

        self.topic("copy")
        self.cli("write", "kafka/copy", "--framing=json", stdin=self.cli("read", "kafka/orders", "--output", "json"))
        self.assertEqual(self.log("copy"), records * 5)

        topic, before = self.topic("plain"), int(time.time() * 1000)
        self.cli("write", "--header", "a=b=c", "kafka/plain", "--header=d=", "-H", "e", "-k", "ann", stdin=b"one\n")
        self.cli("write", "--header", "kafka/plain", "--key-column", "2", "-H", "f=g", stdin=b"x,y\ntwo,bob\n")
        self.cli("write", "kafka/plain", stdin=b"three\n")
        topic.append(b"four", key="cy")
        topic.append(b"five", key="di", writer=topic.writer(), sequence=1)
        listed = kcat(self.brokers, "-C", "-t", "plain", "-e", "-f", "%k|%h|%s\n").decode().splitlines()
        self.assertEqual(listed, ["ann|a=b=c,d=,e=NULL|one", "bob|f=g|two,bob", "||three", "cy||four", "di||five"])
        self.assertEqual(list(map(from_ours, self.read("plain"))), self.log("plain"))
        self.assertTrue(all(before <= record[3] <= time.time() * 1000 for record in self.log("plain")))

    def test_a_search_passes_large_headers_in_several_pages(self):
        topic = self.topic("large")
        records = [(b"%d" % (n % 6), b"v%d" % n, [("h", b"x" * 3 * MIB)], n) for n in range(7)]
        self.cli("write", "kafka/large", "--framing=json", stdin=as_lines(records, "payload_base64"))
        self.assertFalse(topic.page(contains="none")["at_tail"])
        self.assertIsNotNone(topic("getOlderEvents", contains="none")["before"])
        self.assertEqual(list(map(from_ours, topic.events(key="0"))), [records[0], records[6]])
        for events in (topic.events(key="0", max_bytes=10), self.backwards(topic, key="0")):
            self.assertEqual([(one["timestamp"], one["fields_cut"]) for one in events], [(0, True), (6, True)])
        follower = topic.follow(key="1", **{"from": "head"})
        self.addCleanup(follower.close)
        self.assertEqual(from_ours(follower.event()), records[1])
        self.assertIn("15 MiB", topic.append(b"\n" * 20_000, 413, format="lines", key="k" * 1000)["message"])

    def test_the_bytes_of_a_search_by_key_follow_its_result(self):
        topic = self.topic("orders")
        records = [(b"%d" % (n % 1000), b"%d" % n * 100, [], n + 1) for n in range(20_000)]
        producer = Producer({"bootstrap.servers": self.brokers, "compression.type": "zstd"})
        for key, value, _, timestamp in records:
            producer.produce("orders", key=key, value=value, timestamp=timestamp)
        self.assertEqual(producer.flush(PATIENCE_S), 0)

        def followed():
            with closing(topic.follow(key="7", **{"from": "head"})) as follower:
                return [follower.event() for _ in range(20)]

        def sent():
            """The metric follows with a delay, so this waits until it shows a later reply."""
            name = "millrace_segmentstore_sent_bytes_total"
            earlier = self.server.metrics()[name]
            topic.segments()
            wait_for(lambda: self.server.metrics()[name] > earlier, name, pause_s=0.1)
            return self.server.metrics()[name]

        totals = [sent()]
        for search in (
            lambda: self.read("orders", "--key", "7"),
            lambda: topic.events(key="7", limit=3),
            lambda: self.backwards(topic, key="7"),
            followed,
        ):
            self.assertEqual(list(map(from_ours, search())), records[7::1000])
            totals.append(sent())
            self.assertGreater(totals[-1] - totals[-2], sum(len(record[1]) for record in records[7::1000]))
            self.assertLess(totals[-1] - totals[-2], sum(len(record[1]) for record in records) / 100)

    def test_a_topic_refuses_an_event_that_leaves_no_room_for_its_key(self):
        topic = self.topic("full")
        events = b"".join(size.to_bytes(4, "big") + bytes(size) for size in (8 * MIB - 22, 8 * MIB - 21))
        for options in (("--atomic", "-"), ()):
            write = ("write", "kafka/full", "--framing=length", "--key=k", *options)
            self.refused(run(*write, controller=self.controller, stdin=events), 1, "event 2", "at most 8388608")
        for query in ({}, {"writer": topic.writer(), "sequence": 1}):
            self.assertIn("at most 8388608", topic.append(bytes(8 * MIB - 21), 413, key="k", **query)["message"])
        self.assertEqual(kcat(self.brokers, "-C", "-e", "-t", "full", "-f", "%K "), b"1 ")

    def test_another_stream_refuses_headers_and_stores_no_key(self):
        stream = Stream(self.rest, "plain", 1, "kafka")
        remedy = "millrace stream update kafka/plain --partitions 1"
        for field in ({"headers": [{"name": "a"}]}, {"timestamp": 1}, {"null": True}):
            lines = json.dumps({"text": "before"}) + "\n" + json.dumps({"text": "", **field})
            self.assertIn(remedy, stream.append(lines.encode(), 412, format="json-lines")["message"])
        for options in ((), ("--atomic", "-")):
            refused = run("write", "kafka/plain", "-H", "a=b", *options, controller=self.controller, stdin=b"no\n")
            self.assertEqual(refused.code, 1)
            self.assertIn(remedy, refused.err)
        self.cli("write", "kafka/plain", "--framing=json", stdin=b'{"key": "k", "payload": "yes"}\n')
        self.assertEqual(self.read("plain"), [{"segment": 0, "offset": 0, "payload": "yes"}])
        self.assertIn("stores no keys", stream.page(status=400, key="k")["message"])
        self.assertIn("stores no keys", stream("getOlderEvents", None, 400, key="k")["message"])

    def test_a_compacted_topic_takes_only_keyed_records(self):
        topic = self.topic("state", 1, "--set", "cleanup.policy=compact")
        self.cli("write", "kafka/state", "--key", "a", stdin=b"1\n")
        self.cli("write", "kafka/state", "--key", "b", "--atomic", "-", stdin=b"2\n")
        topic.append(b'{"key": "a", "null": true}', format="json-lines")
        for options in ((), ("--atomic", "-")):
            refused = run("write", "kafka/state", *options, controller=self.controller, stdin=b"keyless\n")
            self.assertEqual(refused.code, 1)
            self.assertIn("compacted", refused.err)
        self.assertEqual([one[:2] for one in self.log("state")], [(b"a", b"1"), (b"b", b"2"), (b"a", None)])

    def test_running_writers_and_readers_follow_a_stream_that_becomes_a_topic(self):
        stream, sent = Stream(self.rest, "web", 2, "kafka"), []
        options = ("kafka/web", "--framing=json", "--controller", self.controller)
        readers = [
            self.program(f"reader{len(group)}", [MILLRACE, "read", *options, "--follow", *group])
            for group in ((), ("--group", "g"))
        ]
        writers = {name: self.program(name, [MILLRACE, "write", *options]) for name in ("keys", "headers")}

        def send(name, **fields):
            """Writes one event, and returns it as the readers see it."""
            sent.append(f"{name} {len(sent)}")
            if name == "http":
                stream.append(json.dumps({"key": name, "text": sent[-1], **fields}).encode(), format="json-lines")
            else:
                writers[name].process.stdin.write(json.dumps({"key": name, "payload": sent[-1], **fields}).encode())
                writers[name].process.stdin.write(b"\n")
                writers[name].process.stdin.flush()
            for reader in readers:
                reader.wait_for(lambda: len(reader.events()) >= len(sent), sent[-1])
                self.assertEqual([one["payload"] for one in reader.events()], sent)
            return readers[1].events()[-1]

        for name in (*writers, "http"):
            self.assertNotIn("key", send(name))
        self.cli("stream", "update", "kafka/web", "--partitions", 1, "--yes")
        headers = [{"name": "a", "value": "b"}]
        for name in ("headers", "http"):
            self.assertEqual(send(name, headers=headers)["headers"], headers)
        self.assertEqual(send("keys").get("key"), "keys")
        self.assertEqual([from_ours(one)[1].decode() for one in self.backwards(stream, key="http")], [sent[4]])
        self.assertCountEqual(stream.texts(), sent)
        self.assertCountEqual([record[1].decode() for record in self.log("web")], sent)

    def test_a_key_has_one_segment_through_every_port(self):
        topic = self.topic("wide")
        self.cli("stream", "scale", "kafka/wide", "--segments", 8)
        keys = [*(bytes([255, n]) for n in range(30)), *(f"é{n}".encode() for n in range(30)), b""]
        records = [(key, b"value", [("h", key)], 5) for key in keys]
        producer = Producer({"bootstrap.servers": self.brokers, "compression.type": "zstd"})
        for key, value, headers, timestamp in records:
            producer.produce("wide", key=key, value=value, headers=headers, timestamp=timestamp)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        self.cli("write", "kafka/wide", "--framing=json", stdin=as_lines(records, "payload_base64"))
        topic.append(as_lines(records, "data"), format="json-lines")
        events = self.read("wide")
        self.assertCountEqual(map(from_ours, events), records * 3)
        places = {(bytes_in(event, "key"), event["segment"]) for event in events}
        self.assertEqual(len(places), len(keys))
        self.assertGreater(len({segment for key, segment in places if key[:1] == b"\xff"}), 4)

    def test_our_readers_see_the_committed_records_of_kafkas_transactions(self):
        topic, records = self.topic("orders"), samples(90)
        producer = Producer({"bootstrap.servers": self.brokers, "transactional.id": "t", "compression.type": "lz4"})
        producer.init_transactions(PATIENCE_S)
        for first, commits in ((0, True), (30, False), (60, True)):
            producer.begin_transaction()
            for number, (key, value, headers, timestamp) in enumerate(records[first : first + 30]):
                producer.produce("orders", key=key, value=value, headers=headers, timestamp=timestamp)
                if number % 10 == 9:
                    producer.flush(PATIENCE_S)
            (producer.commit_transaction if commits else producer.abort_transaction)(PATIENCE_S)
        committed = records[:30] + records[60:]
        wait_for(lambda: len(topic.events()) >= len(committed), "the last commit")
        for events in (self.read("orders"), topic.events(limit=7), self.backwards(topic)):
            self.assertEqual(list(map(from_ours, events)), committed)
        for events in (self.read("orders", "--key=text"), topic.events(key="text"), self.backwards(topic, key="text")):
            self.assertEqual(list(map(from_ours, events)), [record for record in committed if record[0] == b"text"])


if __name__ == "__main__":
    unittest.main()
