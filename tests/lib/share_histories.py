# SPDX-License-Identifier: Apache-2.0
"""Seeded histories of one share consumer: its polls, verdicts, pauses and reconnects.

Clients fetch ahead, so the timing decides what a poll has if records come back meanwhile. Each step therefore ends with
all records finished, and reports only what the protocol fixes: each record's deliveries, and in some steps the polls.
"""

import collections
import itertools
import random
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

from lib.harness import PATIENCE_S, wait_for
from lib.relay import Relay
from lib.share_pollers import Poller

LOCK_S = 8
DELIVERY_LIMIT = 5
HEARTBEAT_MS = 1000
VALUE = b"job"
Records = list[list[int]]  # each has its offset and its count of deliveries
Judge = Callable[[int, int], str]  # likewise


def accept(_offset: int, _count: int) -> str:
    return "a"


def runs_of(pairs: list[tuple[int, Any]]) -> str:
    """Shortens offsets with equal values to a text such as "0-4: 1, 7-7: 2"."""
    runs = itertools.groupby(enumerate(pairs), key=lambda one: (one[1][0] - one[0], one[1][1]))
    spans = [([offset for _, (offset, _) in run], value) for (_, value), run in runs]
    return ", ".join(f"{offsets[0]}-{offsets[-1]}: {value}" for offsets, value in spans)


class ShareHistory:
    """Two objects with the same seed take the same steps, whatever their servers answer."""

    def __init__(self, seed: int, name: str, brokers: str, poller: Poller, relay: Relay) -> None:
        self.random, self.name, self.poller, self.relay = random.Random(seed), name, poller, relay
        self.admin = AdminClient({"bootstrap.servers": brokers})
        self.producer = Producer({"bootstrap.servers": brokers, "linger.ms": 60_000})
        self.end = 0
        self.unfinished: set[int] = set()
        self.polls: list[Records] = []
        self.errors: list[str] = []
        self.facts: list[str] = []
        # By chance, Java's consumer fetches on after a poll, and so can hold its records again when their locks end.
        self.may_fetch_on = name.startswith("java")
        self.copies = self.heartbeats = 0  # the replies with records since the last poll, and those to heartbeats
        relay.loses = self.count_reply

    def count_reply(self, reply: bytes) -> bool:
        self.copies += VALUE in reply
        self.heartbeats += HEARTBEAT_MS.to_bytes(4, "big") in reply
        return False

    def run(self) -> list[str]:
        """Returns what the consumer has seen."""
        self.admin.create_topics([NewTopic(self.name, 1, 1)])[self.name].result(PATIENCE_S)
        start = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
        group = ConfigResource(ResourceType.GROUP, self.name, incremental_configs=[start])
        self.admin.incremental_alter_configs([group])[group].result(PATIENCE_S)
        self.producer.list_topics(self.name, PATIENCE_S)
        others = [self.verdicts, self.outage, self.expiry, self.reconnect, self.restart]
        self.random.shuffle(others)
        for step in (self.backlog, *others):
            self.polls, self.errors = [], []
            self.facts.append(f"step {step.__name__}")
            step()
            # franz-go may have fetched the second copy of a record that it has finished since.
            while records := self.poller.ask("poll", 700)["records"]:
                self.polls.append(records)
                self.settle(accept)
            if step == self.reconnect and self.may_fetch_on:
                # Kafka does not notice the loss of a connection whose fetch waits, so its own result varies.
                self.facts.append(f"unfinished {sorted(self.unfinished)}")
                continue
            counts = collections.defaultdict(list)
            for offset, count in itertools.chain(*self.polls):
                counts[offset].append(count)
            self.facts.append(f"deliveries {runs_of(sorted(counts.items()))}")
            self.facts.append(f"unfinished {sorted(self.unfinished)}, refused verdicts {len(self.errors)}")
        self.poller.ask("close")
        return self.facts

    def write(self, size: int) -> None:
        """Writes one batch."""
        for _ in range(size):
            self.producer.produce(self.name, VALUE, partition=0)
        assert self.producer.flush(PATIENCE_S) == 0
        self.unfinished |= set(range(self.end, self.end + size))
        self.end += size

    def open(self, records: int = 500, mode: str = "batch_optimized") -> None:
        self.poller.ask("open", self.name, self.name, records, mode)

    def poll(self) -> Records:
        """Returns nothing only if no record comes for a long time."""
        until = time.monotonic() + 4 * LOCK_S
        while not (records := self.poller.ask("poll", 500)["records"]) and time.monotonic() < until:
            pass
        self.polls.append(records)
        self.copies = 0
        return records

    def settle(self, judge: Judge) -> None:
        verdicts = [judge(*record) for record in self.polls[-1]]
        if error := self.poller.ask("settle", "".join(verdicts))["error"]:
            self.errors.append(error)
            return
        for (offset, count), verdict in zip(self.polls[-1], verdicts, strict=True):
            if verdict != "r" or count >= DELIVERY_LIMIT:
                self.unfinished.discard(offset)

    def drain(self, judge: Judge = accept, work_s: float = 0) -> None:
        while self.unfinished and self.poll():
            time.sleep(work_s)
            self.settle(judge)

    def report_polls(self) -> None:
        self.facts += [f"poll {runs_of([(offset, count) for offset, count in poll])}" for poll in self.polls]

    def backlog(self) -> None:
        """A slow worker meets old records."""
        for _ in range(self.random.randint(3, 6)):
            self.write(self.random.choice((1, 5, 40, 130)))
        self.open(self.random.choice((30, 100, 500)), self.random.choice(("batch_optimized", "record_limit")))
        self.drain(work_s=0.6)
        self.report_polls()
        self.poller.ask("close")
        self.open()

    def verdicts(self) -> None:
        """Some records are rejected, and some are released up to the limit."""
        size = self.random.randint(10, 40)
        scripts = {self.end + index: "r" * self.random.choice((0, 0, 0, 1, 2, 5)) for index in range(size)}
        scripts = {offset: script + self.random.choice("aaj") for offset, script in scripts.items()}
        self.write(size)
        self.drain(lambda offset, count: scripts.get(offset, "a")[count - 1 : count] or "a")

    def outage(self) -> None:
        """The worker's database is away for two deliveries. Millrace then splits the polls, and Kafka does not."""
        self.write(self.random.randint(50, 400))
        self.drain(lambda _, count: "r" if count <= 2 else "a")

    def expiry(self) -> None:
        """The worker outlasts its lock."""
        self.write(self.random.randint(1, 20))
        self.poll()
        time.sleep(1.4 * LOCK_S)
        self.settle(accept)
        if self.may_fetch_on and self.copies and not self.errors:
            self.errors.append("the verdict was for the second copies")
        self.drain()

    def reconnect(self) -> None:
        """The worker's connections break while it has records."""
        self.write(self.random.randint(1, 20))
        self.poll()
        self.relay.cut()
        # A verdict would race with the reconnection, during which Java 4.1.0 drops it without an error.
        before = self.heartbeats
        wait_for(lambda: self.heartbeats >= before + 2, "heartbeats on a new connection")
        self.settle(accept)
        self.drain()

    def restart(self) -> None:
        """The worker is closed before it has given its verdicts."""
        self.write(self.random.randint(1, 20))
        self.poll()
        self.poller.ask("close")
        self.open()
        self.drain()
