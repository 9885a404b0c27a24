# SPDX-License-Identifier: Apache-2.0
"""What people bring from Kafka works: names of topics, lines of kcat, defaults of brokers, and monitors."""

import json
import unittest
from pathlib import Path

from confluent_kafka.admin import NewTopic

from lib.harness import run, wait_for
from lib.kafka import KafkaCase, kcat
from lib.nodes import needs_zookeeper
from lib.rest_client import Rest
from lib.topic_mirror import Side


class HabitsTest(KafkaCase):
    def test_a_topics_own_name_and_the_lines_of_every_reader_work_everywhere(self) -> None:
        rest = Rest(self.kafka_server().http)
        kcat(self.brokers, "-P", "-t", "_schemas", "-K:", "-Z", "-H", "a=b", "-H", "c", stdin=b"k:v\ngone:\n")
        page = json.loads(rest.send("GET", "/api/v1/streams/kafka/_schemas/page?from=head").body)
        self.create_topic("web_orders", 1)
        ndjson = {"Content-Type": "application/x-ndjson"}
        for lines in (
            kcat(self.brokers, "-C", "-t", "_schemas", "-c", 2, "-J"),
            self.cli("read", "kafka/_schemas", "--framing=json"),
            "".join(json.dumps(event) + "\n" for event in page["events"]).encode(),
        ):
            self.cli("write", "kafka/web_orders", "--framing=json", stdin=lines)
            reply = rest.send("POST", "/api/v1/streams/kafka/web_orders/events?format=json-lines", lines, ndjson)
            self.assertEqual(reply.status, 200, reply.body)
        side = Side(self.brokers)
        self.assertEqual(
            [one[1:] for one in side.read("web_orders")[0]], [one[1:] for one in side.read("_schemas")[0]] * 6
        )

        self.cli("bench", "read", "kafka/web_orders")
        self.cli("stream", "create", "kafka/a.b")
        self.assertEqual(rest.send("GET", "/v1/scopes/kafka/streams/web_orders").status, 200)
        self.assertEqual(rest.send("GET", "/api/v1/kafka-groups?stream=kafka/web_orders").status, 200)
        self.assertIn(b"no topic has the name", rest.send("DELETE", "/v1/scopes/kafka/streams/a_b").body)

    def test_new_topics_get_the_servers_defaults(self) -> None:
        for words, *options in (
            ("no setting 'colour'", "--kafka-topic-defaults", "colour=red"),
            ("NAME=VALUE", "--kafka-topic-defaults", "retention.ms"),
            ("no setting 'group.share.x'", "--kafka-group-defaults", "group.share.x=1"),
            ("set it for each group", "--kafka-group-defaults", "millrace.share.order=key"),
            ("kafka-session-max-seconds", "--kafka-session-min-seconds", "1801"),
        ):
            self.refused(run("standalone", "--data-dir", self.path("unused"), *options), 2, words)
        server = self.kafka_server("--kafka-topic-defaults", "retention.ms=86400000 segment.ms=5")
        kcat(self.brokers, "-P", "-t", "used", stdin=b"v\n")
        self.assertIn(b"retention.ms=86400000, segment.ms=5 (no effect)", self.cli("stream", "describe", "kafka/used"))
        described = self.cli_json("stream", "describe", "kafka/used")
        self.assertEqual(described["retention"]["keep_at_least_ms"], 86400000)
        self.assertEqual(described["topic"]["without_effect"], ["segment.ms"])
        self.assertRegex(Path(server.log_path).read_text(), "does not apply in full.*segment.ms")

    def test_a_write_limit_doubles_and_reorders_nothing(self) -> None:
        """The producer sends all at once, and would give up on most requests. Its timeouts are a tenth of the usual."""
        Path(self.path("limits")).write_text("* write=300KB/s\n")
        self.kafka_server("--limits-file", self.path("limits"))
        side = Side(self.brokers)
        side.create("t", 1)
        settings = {
            "enable.idempotence": False,
            "request.timeout.ms": 3000,
            "socket.timeout.ms": 6000,
            "batch.size": 300_000,
        }
        self.assertEqual(side.write("t", [{"value": f"{n:1000}"} for n in range(6000)], **settings), [])
        self.assertEqual(side.bounds("t"), [(0, 6000)])
        self.assertTrue([int(one.value) for one in side.read("t")[0]] == list(range(6000)), "the order has changed")

    @needs_zookeeper
    def test_replicas_in_sync_follow_the_nodes(self) -> None:
        cluster = self.kafka_cluster()
        side = Side(self.brokers)
        for made in side.admin.create_topics([NewTopic("two", 4, 2), NewTopic("usual", 4)]).values():
            made.result()
        brokers = self.brokers.split(",")

        def counts(topic: str) -> set[tuple[int, int]]:
            (found,) = json.loads(kcat(brokers[0], "-L", "-J", "-t", topic))["topics"]
            return {(len(one["replicas"]), len(one["isrs"])) for one in found["partitions"]}

        wait_for(lambda: counts("two") == {(2, 2)} and counts("usual") == {(3, 3)}, "all replicas")
        self.assertEqual(len({json.loads(kcat(one, "-L", "-J"))["controllerid"] for one in brokers}), 1)
        *_, last = cluster.nodes.values()
        last.kill()
        wait_for(lambda: counts("usual") == {(3, 2)}, "a replica out of sync", pause_s=0.2)
        last.start()
        wait_for(lambda: counts("usual") == {(3, 3)}, "its return", pause_s=0.2)


if __name__ == "__main__":
    unittest.main()
