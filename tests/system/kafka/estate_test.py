# SPDX-License-Identifier: Apache-2.0
"""Three nodes serve a large estate, while topics come and go and the nodes restart in turn.

ESTATE_TOPICS sets the size: 2,000 topics of ten partitions come with 1,000 clients and 5,000 groups.
ESTATE_MEMORY_MIB gives each node a budget, which its resident memory must keep.
"""

import collections
import contextlib
import itertools
import os
import re
import resource
import socket
import struct
import threading
import unittest
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from lib.harness import PATIENCE_S, connect, wait_for
from lib.kafka import NO_DELAY
from lib.kafka_clients import ClientCase, topics_of
from lib.nodes import NUMBERS, needs_zookeeper

SIZE = int(os.environ.get("ESTATE_TOPICS", "20"))
MEMORY_MIB = int(os.environ.get("ESTATE_MEMORY_MIB", "0"))
TOPICS = [f"topic-{number}" for number in range(SIZE)]
PARTITIONS = 10
PLACES = list(itertools.product(TOPICS, range(PARTITIONS)))
CLIENTS = SIZE // 2
GROUPS = SIZE * 5 // 2
# Metadata of version 1, for all topics.
LIST_TOPICS = struct.pack(">ihhihi", 14, 3, 1, 0, -1, -1)


def finish(futures: Iterable[Any]) -> None:
    for future in list(futures):
        future.result(PATIENCE_S)


def reply_of(client: socket.socket) -> bytes:
    with client.makefile("rb") as replies:
        return replies.read(struct.unpack(">i", replies.read(4))[0])


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[Callable[[], None]]:
    """Repeats the step in the background. Yields a function that raises its failure."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.is_set():
            step()

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield lambda: running.result() if running.done() else None
        finally:
            stop.set()
        running.result()


@needs_zookeeper
class EstateTest(ClientCase):
    def setUp(self) -> None:
        super().setUp()
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        budget = ("--memory-bytes", f"{MEMORY_MIB}MiB") if MEMORY_MIB else ()
        self.nodes = self.kafka_cluster(*NO_DELAY, *budget, session_s=20)
        self.nodes.wait_until_shared_by(*NUMBERS)
        self.rounds = 0
        self.read: collections.Counter[tuple[str, int]] = collections.Counter()

    def create_estate(self) -> None:
        admins = [self.admin() for _ in NUMBERS]
        for first in range(0, SIZE, 30):
            pairs = zip(itertools.cycle(admins), TOPICS[first : first + 30])
            finish(admin.create_topics([NewTopic(name, PARTITIONS)])[name] for admin, name in pairs)
        for name, topic in topics_of(admins[0]).items():
            shares = collections.Counter(one.leader for one in topic.partitions.values())
            self.assertEqual(sorted(shares.values()), [3, 3, 4], name)

        def commit(number: int) -> Any:
            offsets = [TopicPartition(TOPICS[number % SIZE], index, 0) for index in range(PARTITIONS)]
            group = f"job-{number}"
            return admins[0].alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, offsets)])[group]

        for first in range(0, GROUPS, 100):
            finish(map(commit, range(first, min(first + 100, GROUPS))))

    def write_round(self, producer: Producer) -> None:
        """Writes one record to each partition."""
        errors: list[Any] = []
        for topic, index in PLACES:
            value = f"{topic} {index} {self.rounds}"
            producer.produce(topic, value, partition=index, on_delivery=lambda error, _: errors.append(error))
        producer.flush(5 * PATIENCE_S)
        self.assertEqual(collections.Counter(errors), {None: len(PLACES)})
        self.rounds += 1

    def check_records_of(self, consumer: Any) -> None:
        for record in consumer.consume(10_000, 0.2):
            self.assertIsNone(record.error())
            topic, index = place = record.topic(), record.partition()
            expected = self.read[place]
            self.assertEqual((record.offset(), record.value().decode()), (expected, f"{topic} {index} {expected}"))
            self.read[place] += 1

    def change_topics(self, number: int) -> None:
        """All clients ask one node at once, and must see each change."""
        name, address = f"guest-{number}", self.brokers.split(",")[number - 1]
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(connect(address)) for _ in range(CLIENTS)]
            pool = stack.enter_context(ThreadPoolExecutor(CLIENTS))

            def look(client: socket.socket) -> tuple[int, int]:
                client.sendall(LIST_TOPICS)
                reply = reply_of(client)
                return reply.count(b"topic-"), reply.count(name.encode())

            admin = self.admin()
            self.assertEqual(set(pool.map(look, clients)), {(SIZE, 0)})
            finish(admin.create_topics([NewTopic(name, PARTITIONS)]).values())
            self.assertEqual(set(pool.map(look, clients)), {(SIZE, 1)})
            finish(admin.delete_topics([name]).values())
            self.assertEqual(set(pool.map(look, clients)), {(SIZE, 0)})

    def check_node(self, number: int) -> None:
        node = self.nodes[number]
        self.assertEqual(re.findall("evicted a node.*", Path(node.log_path).read_text()), [])
        peak_mib = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]) // 1024
        print(f"node {number}: at most {peak_mib} MiB resident", flush=True)
        if MEMORY_MIB:
            self.assertLess(peak_mib, MEMORY_MIB)

    def total_lag(self) -> float:
        return float(sum(self.nodes.metric(number, "millrace_groups_lag_records") for number in NUMBERS))

    def test_no_record_is_lost_and_no_node_is_evicted(self) -> None:
        self.create_estate()
        settings: dict[str, Any] = {"bootstrap.servers": self.brokers, "log_level": 2}
        producer = Producer({**settings, "enable.idempotence": True})
        consumer = Consumer({**settings, "group.id": "checker", "enable.auto.commit": False})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition(topic, index, 0) for topic, index in PLACES])

        with repeating(lambda: self.check_records_of(consumer)) as check_reader:

            def wait_for_rounds(count: int, check_writer: Callable[[], None] = lambda: None) -> None:
                def is_read() -> bool:
                    check_reader()
                    check_writer()
                    return all(self.read[place] >= count for place in PLACES)

                wait_for(is_read, f"{count} records of each partition", 5 * PATIENCE_S, pause_s=0.2)

            with repeating(lambda: self.write_round(producer)) as check_writer:
                for number in NUMBERS:
                    wait_for_rounds(self.rounds + 1, check_writer)
                    self.check_node(number)
                    self.nodes[number].terminate()
                    self.nodes.restart(number)
                    self.nodes.wait_until_shared_by(*NUMBERS)
                    self.change_topics(number)
            wait_for_rounds(self.rounds)

        lag = GROUPS * PARTITIONS * self.rounds
        wait_for(lambda: self.total_lag() == lag, f"a lag of {lag}", 5 * PATIENCE_S, pause_s=1)
        for number in NUMBERS:
            self.check_node(number)


if __name__ == "__main__":
    unittest.main()
