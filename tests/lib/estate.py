# SPDX-License-Identifier: Apache-2.0
"""Three nodes with many topics of ten partitions, five idle groups for two topics, and the teams that use them."""

import collections
import contextlib
import itertools
import os
import resource
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from lib.control_group import ControlGroup
from lib.harness import PATIENCE_S
from lib.kafka import KAFKA_PORT, NO_DELAY
from lib.kafka_clients import ClientCase, topics_of
from lib.nodes import Nodes

PARTITIONS = 10
# librdkafka looks at all its partitions for each request, so one client of 20,000 writes 100 records a second.
TOPICS_OF_TEAM = 20
WRITING_TEAMS = 8
Place = tuple[str, int]


def finish(futures: Iterable[Any]) -> None:
    for future in list(futures):
        future.result(PATIENCE_S)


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


class Team:
    """A producer and a consumer of some topics. Each record names its own place and offset."""

    def __init__(self, brokers: str, topics: list[str]) -> None:
        self.places = list(itertools.product(topics, range(PARTITIONS)))
        self.written: collections.Counter[Place] = collections.Counter()
        self.read: collections.Counter[Place] = collections.Counter()
        self.longest_wait_s = 0.0
        settings: dict[str, Any] = {"bootstrap.servers": brokers, "log_level": 2}
        self.producer = Producer({**settings, "enable.idempotence": True})
        self.consumer: Any = Consumer({**settings, "group.id": topics[0], "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(topic, index, 0) for topic, index in self.places])

    def write(self, place: Place) -> None:
        def note(error: Any, record: Any) -> None:
            assert error is None, (place, error)
            self.longest_wait_s = max(self.longest_wait_s, record.latency())

        self.producer.produce(place[0], f"{place} {self.written[place]}", partition=place[1], on_delivery=note)
        self.written[place] += 1

    def flush(self) -> None:
        assert self.producer.flush(5 * PATIENCE_S) == 0

    def check_records(self, wait_s: float) -> None:
        for record in self.consumer.consume(10_000, wait_s):
            assert record.error() is None, record.error()
            place = record.topic(), record.partition()
            found, offset = (record.offset(), record.value().decode()), self.read[place]
            assert found == (offset, f"{place} {offset}"), (place, offset, found)
            self.read[place] += 1


class EstateCase(ClientCase):
    def start_nodes(self, *options: str, memory_mib: int = 0) -> None:
        """With `memory_mib`, each node runs in a control group with that limit."""
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        groups = self.enterContext(contextlib.ExitStack())
        options = ("--kafka-port", str(KAFKA_PORT), "--rebalance-after-seconds", "1", *NO_DELAY, *options)
        self.nodes = self.enterContext(contextlib.closing(Nodes(self.path("cluster"), *options, session_s=20)))
        for number, node in self.nodes.nodes.items() if memory_mib else ():
            group = ControlGroup(f"{os.path.basename(self.directory)}-{number}", memory_mib << 20)
            node.prefix = groups.enter_context(contextlib.closing(group)).prefix
        self.brokers = ",".join(f"{host}:{KAFKA_PORT}" for host in self.nodes.hosts.values())
        self.nodes.start()

    def create_estate(self, size: int) -> None:
        topics = [f"topic-{number}" for number in range(size)]
        self.groups = size * 5 // 2
        self.rounds = 0
        # A connection has one such request at a time.
        admins = [self.admin() for _ in range(min(12, size // 5))]
        for first in range(0, size, 120):
            pairs = zip(itertools.cycle(admins), topics[first : first + 120])
            finish(admin.create_topics([NewTopic(name, PARTITIONS)])[name] for admin, name in pairs)
        for name, topic in topics_of(self.admin()).items():
            shares = collections.Counter(one.leader for one in topic.partitions.values())
            self.assertEqual(sorted(shares.values()), [3, 3, 4], name)

        def commit(number: int) -> Any:
            offsets = [TopicPartition(topics[number % size], index, 0) for index in range(PARTITIONS)]
            group, admin = f"job-{number}", admins[number % len(admins)]
            return admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, offsets)])[group]

        for first in range(0, self.groups, 240):
            finish(map(commit, range(first, min(first + 240, self.groups))))
        # The clients' thousand threads inherit a low priority, or they would leave the nodes' few threads no core.
        with ThreadPoolExecutor(1, initializer=os.nice, initargs=(10,)) as pool:
            firsts = range(0, size, TOPICS_OF_TEAM)
            self.teams = list(pool.map(lambda at: Team(self.brokers, topics[at : at + TOPICS_OF_TEAM]), firsts))
        for team in self.teams:
            self.addCleanup(team.consumer.close)

    def write_round(self) -> None:
        """Writes one record to each partition. If all teams wrote at once, a restart on two cores took minutes."""
        for number, team in enumerate(self.teams):
            self.teams[(number - WRITING_TEAMS) % len(self.teams)].flush()
            for place in team.places:
                team.write(place)
        for team in self.teams:
            team.flush()
        self.rounds += 1

    def check_records(self) -> None:
        for team in self.teams:
            team.check_records(0.2 if team is self.teams[0] else 0)
