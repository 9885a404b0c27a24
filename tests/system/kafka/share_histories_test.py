# SPDX-License-Identifier: Apache-2.0
"""A real Kafka broker and Millrace live through the same histories, and each share consumer must see the same in both.

MILLRACE_SEED replays one history. SHARE_CLIENTS names clients.
"""

import collections
import contextlib
import os
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import SCALE
from lib.harness import THREE_LOOPS, reserve_port
from lib.queues import QueueCase
from lib.relay import Relay
from lib.share_histories import DELIVERY_LIMIT, HEARTBEAT_MS, LOCK_S, ShareHistory
from lib.share_pollers import CLIENTS, Poller

CHOSEN = os.environ.get("SHARE_CLIENTS", "").split() or CLIENTS
DEFAULTS = {
    "share.record.lock.duration.ms": LOCK_S * 1000,
    "share.delivery.count.limit": DELIVERY_LIMIT,
    "share.heartbeat.interval.ms": HEARTBEAT_MS,
}
LONE_BROKER = {
    "group.share.min.record.lock.duration.ms": 1000,
    "group.share.min.heartbeat.interval.ms": 1000,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "share.coordinator.state.topic.num.partitions": 1,
}


class ShareHistoriesTest(QueueCase):
    def relay(self) -> Relay:
        return self.enterContext(contextlib.closing(Relay(reserve_port())))

    def poller(self, client: str, brokers: str) -> contextlib.closing[Poller]:
        return contextlib.closing(Poller(client, brokers, Path(self.path(f"{client}-{next(self.names)}.log"))))

    def start_both(self) -> list[tuple[str, Relay]]:
        """Returns each server's own address, and the relay that a further listener advertises."""
        theirs, ours, inside = self.relay(), self.relay(), f"127.0.0.1:{reserve_port()}"
        settings = {f"group.{name}": value for name, value in DEFAULTS.items()} | {
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INSIDE:PLAINTEXT,OUT:PLAINTEXT",
            "advertised.listeners": f"INSIDE://{inside},OUT://{theirs.address}",
            "inter.broker.listener.name": "INSIDE",
        }
        self.real_broker(LONE_BROKER | settings, f"INSIDE://{inside}", f"OUT://127.0.0.1:{theirs.port}")
        defaults = " ".join(f"{name}={value}" for name, value in DEFAULTS.items())
        listener = f"out:{ours.port}={ours.address}"
        self.kafka_server(*THREE_LOOPS, "--kafka-group-defaults", defaults, "--kafka-listeners", listener)
        return [(inside, theirs), (self.brokers, ours)]

    def test_each_client_sees_the_same(self) -> None:
        sides = self.start_both()
        first = int(os.environ.get("MILLRACE_SEED", "1"))
        count = 1 if "MILLRACE_SEED" in os.environ else 2 * SCALE
        self.maxDiff = None
        for client in CHOSEN:
            for seed in range(first, first + count):

                def live(side: tuple[str, Relay], client: str = client, seed: int = seed) -> list[str]:
                    with self.poller(client, side[1].address) as poller:
                        return ShareHistory(seed, f"{client}-{seed}", side[0], poller, side[1]).run()

                with self.subTest(SHARE_CLIENTS=client, MILLRACE_SEED=seed), ThreadPoolExecutor(2) as pool:
                    kafka, ours = pool.map(live, sides)
                    print(f"{client}, seed {seed}:", *kafka, sep="\n  ", flush=True)
                    self.assertEqual(kafka, ours)
                    self.assertNotRegex("\n".join(kafka), r"unfinished \[\d")

    def test_each_client_gets_each_record_once_in_key_order(self) -> None:
        self.kafka_server(*THREE_LOOPS)
        self.create_topic("jobs", 1)
        self.produce(200, keys=20)
        for client in CHOSEN:
            with self.subTest(SHARE_CLIENTS=client), self.poller(client, self.brokers) as poller:
                self.create_queue(client, "--order", "key")
                poller.ask("open", client, "jobs", 500, "batch_optimized")
                by_key = collections.defaultdict(list)
                for _ in range(200):
                    records = poller.ask("poll", 1000)["records"]
                    for offset, count in records:
                        by_key[offset % 20].append((offset, count))
                    if records:
                        self.assertEqual(poller.ask("settle", "a" * len(records))["error"], "")
                    if sum(map(len, by_key.values())) >= 200:
                        break
                self.assertEqual(by_key, {key: [(offset, 1) for offset in range(key, 200, 20)] for key in range(20)})
                self.wait_for_queue(client, waiting=0, locked=0, dead=0)


if __name__ == "__main__":
    unittest.main()
