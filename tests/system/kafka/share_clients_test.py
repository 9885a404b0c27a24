# SPDX-License-Identifier: Apache-2.0
"""Other people's share consumers and tools, unchanged, beside workers over HTTP: under faults, and at large sizes."""

import resource
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from lib.harness import THREE_LOOPS, wait_for
from lib.kafka import Program, leaders
from lib.nodes import needs_zookeeper
from lib.queues import QueueCase, disorders, keyed_lines, places_of
from lib.replays import ColdServer
from lib.rest_client import Rest

ORDERED = ("--order", "key")
SHARE_GROUPS = "consumer.group.ShareGroupCommand"


class OneServerTest(QueueCase):
    def test_the_check_notices_an_overlap_and_a_step_back(self) -> None:
        first = {"key": "a", "offset": 1, "began": 0, "ended": 2}
        for key, offset, began, faults in (("a", 2, 1, 1), ("a", 0, 3, 1), ("a", 1, 3, 0), ("b", 0, 1, 0)):
            self.assertEqual(len(disorders([first, {"key": key, "offset": offset, "began": began}])), faults)

    def test_share_consumers_keep_each_key_in_order_through_a_kill(self) -> None:
        server = self.kafka_server(*THREE_LOOPS)
        self.create_topic("jobs", 1)
        self.create_queue("g", *ORDERED)
        self.produce(200, keys=12)
        workers = self.workers("confluent", "g", 4, 5, 300)
        workers.wait_for(lambda: len(workers.events()) >= 100, "half of the records")
        server.kill()
        server.start()
        self.produce(50, keys=12)
        self.check_work("g", 250, workers)

    def test_kafkas_tools_consume_describe_reset_and_delete(self) -> None:
        self.kafka_server()
        self.create_topic("jobs", 1)
        self.create_queue("g", *ORDERED)
        self.produce(20, keys=1, size=1)
        group = ("--group", "g")
        printed = self.tool("consumer.ConsoleShareConsumer", *group, "--topic", "jobs", "--max-messages", 20)
        self.assertEqual(printed.split(), list(map(str, range(20))))
        self.produce(3, keys=1)
        self.assertEqual(self.tool(SHARE_GROUPS, "--list").split(), ["g"])
        self.assertRegex(self.tool(SHARE_GROUPS, *group, "--describe"), r"g +jobs +0 +20 +3\b")
        self.tool(SHARE_GROUPS, *group, "--reset-offsets", "--topic", "jobs", "--to-earliest", "--execute")
        self.wait_for_queue("g", waiting=23)
        self.assertIn("successful", self.tool(SHARE_GROUPS, *group, "--delete"))
        self.assertEqual(self.cli("group", "list", "kafka", "--kafka"), b"")


@needs_zookeeper
class FaultsTest(QueueCase):
    KINDS = ("java", "confluent", "franz", "http")

    def feed(self, producer: Program, enough: threading.Event) -> int:
        count = 0
        while not enough.wait(0.1):
            # kcat waits for a kilobyte of input.
            producer.process.stdin.write(keyed_lines(6, keys=16, size=200, first=count))
            producer.process.stdin.flush()
            count += 6
        producer.finish()
        return count

    def await_progress(self, programs: dict[str, Program]) -> None:
        for program, before in [(one, len(one.events())) for one in programs.values()]:
            for index in (0, 1):
                program.wait_for(
                    lambda: sum(one["partition"] == index for one in program.events()[before:]) >= 60, "more records"
                )

    def test_no_key_is_at_two_workers_through_kills_moves_and_scales(self) -> None:
        nodes = self.kafka_cluster("--containers", "6", "--event-loops", "2")
        self.http = ",".join(node.http for node in nodes.nodes.values())
        self.create_topic("jobs", 2)
        for kind in self.KINDS:
            self.create_queue(kind, *ORDERED)
        # With even work, locks that end too early would go unnoticed.
        programs = {kind: self.workers(kind, kind, 6, 10, 2500) for kind in self.KINDS}
        command = ["kcat", "-b", self.brokers, "-P", "-E", "-t", "jobs", "-K", " ", "-X", "enable.idempotence=true"]
        enough = threading.Event()
        feeder = self.enterContext(ThreadPoolExecutor(1)).submit(self.feed, self.program("producer", command), enough)
        self.addCleanup(enough.set)

        for index, stop in enumerate((nodes.kill, lambda number: self.assertEqual(nodes[number].terminate(), 0))):
            self.await_progress(programs)
            self.cli("stream", "scale", "kafka/jobs", "--segments", (6, 2)[index])
            owner = wait_for(lambda: max(0, leaders(self.brokers, "jobs")[index]), "a leader")
            stop(owner)
            self.await_progress(programs)
            nodes.start(owner)
        self.await_progress(programs)
        successors = {kind: self.workers(kind, kind, 6, 10, 10) for kind in self.KINDS}
        for program in programs.values():
            program.close()
        enough.set()
        for kind in self.KINDS:
            with self.subTest(kind):
                self.check_work(kind, feeder.result(), programs[kind], successors[kind])
        nodes.check_exits()


class SizeTest(QueueCase):
    def test_a_backlog_in_a_distant_s3_is_read_about_once(self) -> None:
        cold = ColdServer(self.directory)
        self.addCleanup(cold.close)
        cold.restart()
        cold.fill("jobs", "partitions", 4, 200)
        cold.restart(*THREE_LOOPS)
        self.brokers, self.controller = cold.brokers, cold.server.controller

        def drain(topic: str) -> int:
            self.create_queue("g", *ORDERED)
            return len(places_of(self.check_work("g", cold.events[topic], self.workers("franz", "g", 8, 0, 100))))

        costs = cold.measure(drain, "jobs")
        self.assertLess(costs.fetched_per_delivered, 1.5)
        self.assertLess(costs.gets_per_mb, 5)

    def test_a_thousand_workers_share_one_partition(self) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.http = self.kafka_server(*THREE_LOOPS).http
        self.create_topic("jobs", 1)
        for kind in ("franz", "http"):
            with self.subTest(kind):
                self.create_queue(kind, *ORDERED, "--from", "tail")
                workers = self.workers(kind, kind, 1000, 2000, 4000)
                if kind == "franz":
                    workers.wait_for(lambda: self.wait_for_queue(kind)["member_count"] == 1000, "all members")
                self.produce(6000, keys=2000)
                work = self.check_work(kind, 6000, workers)
                self.assertEqual(len(work), 6000)
                self.assertGreater(len({one["worker"] for one in work}), 900)

    def test_a_thousand_queues_keep_their_locks_and_their_progress_through_a_kill(self) -> None:
        server = self.kafka_server(*THREE_LOOPS)
        rest, groups = Rest(server.http), [f"g{number}" for number in range(20)]
        self.create_topic("jobs", 50)
        self.produce(2000, keys=1000)

        def take_each_key(group: str) -> list[dict]:
            taken = []
            while len(taken) < 1000:
                records = rest("takeRecords", scope="kafka", id=group, limit=100, wait=60)["records"]
                self.assertTrue(records, group)
                taken += records
            return taken

        for group in groups:
            self.create_queue(group, *ORDERED, "--set", "share.record.lock.duration.ms=3600000")
        for first in (0, 1000):
            held = {group: take_each_key(group) for group in groups}
            server.kill()
            server.start()
            for group, records in held.items():
                self.assertEqual(sorted(int(one["text"]) for one in records), list(range(first, first + 1000)))
                self.assertEqual(rest("takeRecords", scope="kafka", id=group)["records"], [])
                receipts = [one["receipt"] for one in records]
                self.assertEqual(rest("settleRecords", {"accept": receipts}, scope="kafka", id=group)["done"], receipts)
        self.assertEqual([one["lag_records"] for one in rest("searchKafkaGroups")["groups"]], [0] * len(groups))


if __name__ == "__main__":
    unittest.main()
