# SPDX-License-Identifier: Apache-2.0
"""Kafka's own command lines for topics, groups, offsets, settings and deleting records."""

import json
import re
import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S
from lib.kafka import TOOLS, KafkaCase, java, kcat, output_of
from lib.nodes import needs_zookeeper

LINES = b"".join(b"order %d\n" % number for number in range(10))


class ToolsTest(KafkaCase):
    def topics(self, *arguments, **options):
        return self.tool("TopicCommand", *arguments, **options)

    def groups(self, *arguments, **options):
        return self.tool("consumer.group.ConsumerGroupCommand", *arguments, **options)

    def refusal(self, name, *arguments):
        command = java(f"{TOOLS}.{name}", "--bootstrap-server", self.brokers, *arguments)
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S)
        return done.stdout + done.stderr

    def manage_a_topic(self, version):
        topic = ("--topic", "web_orders")
        self.topics(
            "--create",
            *topic,
            "--partitions",
            2,
            "--replication-factor",
            3,
            "--config",
            "retention.ms=86400000",
            version=version,
        )
        described = self.topics("--describe", version=version)
        self.assertRegex(described, r"Topic: web_orders\s.*PartitionCount: 2\s.*Configs: retention.ms=86400000\n")
        others = r",\d" * self.brokers.count(",")
        self.assertRegex(described, rf"Partition: 1\s+Leader: (\d)\s+Replicas: (\1{others})\s+Isr: \2\s")

        kcat(self.brokers, "-P", "-t", "web_orders", "-p", 0, stdin=LINES)
        cut = Path(self.path("cut.json"))
        cut.write_text(json.dumps({"version": 1, "partitions": [{"topic": "web_orders", "partition": 0, "offset": 3}]}))
        self.assertIn("low_watermark: 3", self.tool("DeleteRecordsCommand", "--offset-json-file", cut, version=version))
        self.assertEqual(self.cli("read", "kafka/web.orders").splitlines(), LINES.splitlines()[3:])

        reset = ("--reset-offsets", "--group", "billing", *topic, "--to-earliest", "--execute")
        self.groups(*reset, version=version)
        lag = self.groups("--describe", "--group", "billing", version=version)
        self.assertRegex(lag, r"billing +web_orders +0 +3 +10 +7 ")

    def test_the_current_tools_manage_a_topic_and_a_group(self):
        self.kafka_server()
        self.manage_a_topic(4)

    def test_the_older_tools_do_too(self):
        self.kafka_server()
        self.manage_a_topic(3)

    @needs_zookeeper
    def test_the_other_tools_work_on_a_cluster(self):
        self.kafka_cluster()
        self.manage_a_topic(4)
        topic, group = ("--topic", "web_orders"), ("--group", "billing")
        self.tool("ConsoleProducer", *topic, "--reader-property", "parse.key=true", stdin=b"ann\tlast\n")
        read = self.tool("consumer.ConsoleConsumer", *topic, *group, "--max-messages", 8)
        self.assertCountEqual(read.splitlines(), [*LINES.decode().splitlines()[3:], "last"])
        ends = re.findall(r"web_orders:\d:(\d+)", self.tool("GetOffsetShell", *topic))
        self.assertEqual(sum(map(int, ends)), 11)
        self.assertIn("web_orders:0:3\n", self.tool("GetOffsetShell", *topic, "--time", 0))

        member = self.program("member", ["kcat", "-b", self.brokers, "-G", "billing", "web_orders"])
        member.wait_for(lambda: "assigned:" in member.err.read_text(), "its partitions")
        self.assertRegex(self.groups("--list", "--state"), r"billing +Stable")
        self.assertRegex(self.groups("--describe", *group, "--members", "--verbose"), r"rdkafka +2 .*web_orders")
        self.assertRegex(self.groups("--describe", *group, "--state"), r"range +Stable +1")
        self.assertRegex(self.tool("GroupsCommand", "--list"), r"billing .* consumer")
        self.assertIn("GroupNotEmpty", self.refusal("consumer.group.ConsumerGroupCommand", "--delete", *group))
        member.process.terminate()
        member.finish()
        self.assertEqual(self.groups("--delete-offsets", *group, *topic).count("Successful"), 2)
        self.groups("--reset-offsets", *group, *topic, "--to-datetime", "2001-01-01T00:00:00.000", "--execute")
        self.assertIn("was successful", self.groups("--delete", *group))
        self.assertEqual(self.groups("--list").split(), [])

        def configs(*arguments):
            return self.tool("ConfigCommand", *arguments)

        configs(*topic, "--alter", "--add-config", "max.message.bytes=5000", "--delete-config", "retention.ms")
        self.assertEqual(
            re.findall(r"^ +(\S+) sensitive", configs(*topic, "--describe"), re.MULTILINE), ["max.message.bytes=5000"]
        )
        self.assertEqual(self.cli_json("stream", "describe", "kafka/web.orders")["retention"], {"type": "none"})
        self.assertIn("num.partitions=1", configs("--broker", 2, "--describe", "--all"))

        self.assertEqual(self.tool("BrokerApiVersionsCommand").count("Produce(0): 0 to 11"), 3)
        self.assertRegex(output_of(java(f"{TOOLS}.ClusterTool", "cluster-id", "-b", self.brokers)), rb"Cluster ID: \S+")
        directories = self.tool("LogDirsCommand", "--describe")
        self.assertEqual(sorted(re.findall(r'"partition":"([^"]+)"', directories)), ["web_orders-0", "web_orders-1"])
        self.topics("--alter", *topic, "--partitions", 3)
        self.assertIn("PartitionCount: 3", self.topics("--describe", *topic))
        self.topics("--delete", *topic)
        self.assertEqual(self.topics("--list").split(), [])

    def test_the_tools_write_and_show_transactions(self):
        self.kafka_server()
        self.create_topic("t", 1)
        load = ("--num-records", 5, "--record-size", 1, "--throughput", 100, "--transaction-duration-ms", 1)
        self.tool("ProducerPerformance", "--topic", "t", "--command-property", "transactional.id=load", *load)
        self.assertRegex(self.tool("TransactionsCommand", "list"), r"load\s.*CompleteCommit")
        self.assertIn("CompleteCommit", self.tool("TransactionsCommand", "describe", "--transactional-id", "load"))
        producers = self.tool("TransactionsCommand", "describe-producers", "--topic", "t", "--partition", 0)
        self.assertRegex(producers, r"\s4\s+\d+\s+None")


if __name__ == "__main__":
    unittest.main()
