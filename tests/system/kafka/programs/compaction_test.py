# SPDX-License-Identifier: Apache-2.0
"""Kafka's LogCompactionTester compares the newest value of each key with what it wrote, while nodes die."""

import os
import re
import signal
import unittest

from lib.harness import PATIENCE_S, wait_for
from lib.kafka import TOOLS, java
from lib.kafka_programs import ProgramCase

RECORDS, COPIES, TOPICS = 300_000, 60, 3


class CompactionTest(ProgramCase):
    def leader(self, topic):
        return self.topics()[topic].partitions[0].leader

    def cleaned(self, topic):
        """Returns the topic's records if no key has two."""
        records = self.read(topic)
        return len({record.key for record in records}) == len(records) and records

    def test_the_newest_value_of_each_key_stays(self):
        # The tool gives its topics no compaction lag, so rounds of erasure make the cleaner run.
        self.start_cluster("--erase-after-seconds", "16")
        arguments = ["--bootstrap-server", self.brokers, "--messages", RECORDS, "--duplicates", COPIES]
        arguments += ["--topics", TOPICS, "--percent-deletes", 10, "--compression-type", "zstd", "--sleep", 10]
        command = java(f"{TOOLS}.LogCompactionTester", *arguments, options=[f"-Djava.io.tmpdir={self.directory}"])
        tester = self.program("tester", command, env={**os.environ, "LC_ALL": "C"})

        def said(pattern):
            return re.search(pattern, tester.out.read_text())

        topics = tester.wait_for(lambda: said(r"to topics (\S+)\n"), "its topics")[1].split(",")
        lost = self.leader(topics[0])
        first = self.tail(topics[0])
        wait_for(lambda: first.consumer.poll(PATIENCE_S).error() is None, "the first record")
        self.nodes.kill(lost)
        first.consumer.unassign()
        self.assertFalse(said("Sleeping"), "the tool had written everything before the node died")

        # The tool only sleeps for the cleaner. A signal holds it until the cleaner has really finished.
        tester.wait_for(lambda: said("Sleeping"), "its last write")
        tester.process.send_signal(signal.SIGSTOP)
        self.nodes.start(lost)
        kept = sum(len(wait_for(lambda: self.cleaned(topic), f"a clean {topic}", pause_s=2)) for topic in topics)
        # The tool reads from a node that has recovered the cleaned topic.
        lost = self.leader(topics[0])
        self.nodes.kill(lost)
        self.nodes.wait_until_shared_by(*self.nodes.running())
        tester.process.send_signal(signal.SIGCONT)
        tester.finish()

        self.assertTrue(said(f"{RECORDS * TOPICS} rows of data produced, {kept} rows"), tester.out.read_text())
        self.assertGreater(int(said(r"Validated (\d+) values, 0 mismatches")[1]), TOPICS * RECORDS / COPIES * 0.8)
        self.assertTrue(said("Data verification is completed"))


if __name__ == "__main__":
    unittest.main()
