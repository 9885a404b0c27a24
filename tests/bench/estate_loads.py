# SPDX-License-Identifier: Apache-2.0
"""The loads of estate_bench.py. This module needs confluent-kafka."""

import argparse
import itertools
import os
import random
import selectors
import struct
import tempfile
import time
from pathlib import Path

from figures import Figures

from lib.estate import EstateCase, repeating
from lib.harness import connect, wait_for
from lib.nodes import NUMBERS

CONSUMERS = 400
WIDTH = 1000
WIDE_TOPIC = struct.pack(">ih4si", 1, 4, b"wide", WIDTH) + b"".join(
    struct.pack(">iiqqi", index, -1, 0, -1, 1 << 20) for index in range(WIDTH)
)


def fetch(session: int, epoch: int) -> bytes:
    """Version 11, with the default wait of 500 ms. 400 real consumers would need more cores than the server."""
    head = struct.pack(">hhihiiiibii", 1, 11, 0, -1, -1, 500, 1, 50 << 20, 0, session, epoch)
    body = head + (bytes(4) if session else WIDE_TOPIC) + bytes(6)
    return struct.pack(">i", len(body)) + body


def cpu_seconds(pid: int) -> float:
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


class Run(EstateCase):
    def __init__(self, arguments: argparse.Namespace, figures: Figures) -> None:
        super().__init__()
        self.arguments, self.figures = arguments, figures
        self.loops = ("--event-loops", str(arguments.loops)) if arguments.loops else ()
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=arguments.directory))

    def longest_wait(self) -> float:
        for team in self.teams:
            team.longest_wait_s = 0
        for _, team in zip(range(500 * self.arguments.seconds), itertools.cycle(self.teams)):
            team.write(random.choice(team.places))
            team.producer.poll(0)
            time.sleep(0.002)
        for team in self.teams:
            team.flush()
        return max(team.longest_wait_s for team in self.teams)

    def wait_for_consumers(self) -> None:
        wait_for(lambda: all(team.read == team.written for team in self.teams), "all records", pause_s=0.2)

    def failover(self) -> None:
        self.start_nodes(*self.loops)
        self.create_estate(self.arguments.topics)
        with repeating(self.check_records):
            self.write_round()
            for _ in range(self.arguments.rounds):
                self.wait_for_consumers()
                self.figures.add("failover", "s of the producers' longest wait before", self.longest_wait())
                victim = self.nodes.status()["leader"]
                self.nodes.kill(victim)
                self.figures.add("failover", "s of the producers' pause after kill -9", self.longest_wait(), at_most=3)
                self.nodes.restart(victim)
                self.nodes.wait_until_shared_by(*NUMBERS)
            self.wait_for_consumers()

    def idle_percent(self, pid: int, has_sessions: bool) -> float:
        """Counts the CPU time for each Fetch, so that a server which answers late gains nothing."""
        clients = [connect(self.brokers) for _ in range(CONSUMERS)]
        with selectors.DefaultSelector() as waiting:
            for client in clients:
                waiting.register(client, selectors.EVENT_READ, itertools.count(1))
                client.sendall(fetch(0, 0 if has_sessions else -1))
                time.sleep(0.5 / CONSUMERS)
            ready = (key for _ in itertools.count() for key, _ in waiting.select())
            for seconds in (1, self.arguments.seconds):
                before = cpu_seconds(pid)
                for key in itertools.islice(ready, 2 * CONSUMERS * seconds):
                    with key.fileobj.makefile("rb") as replies:
                        size, error, session = struct.unpack(">i8xhi", replies.read(18))
                        replies.read(size - 14)
                    self.assertEqual((error, session != 0), (0, has_sessions))
                    key.fileobj.sendall(fetch(session, next(key.data) if session else -1))
        used = cpu_seconds(pid) - before
        for client in clients:
            client.close()
        return 100 * used / self.arguments.seconds

    def idle(self) -> None:
        server = self.kafka_server(*self.loops)
        self.create_topic("wide", WIDTH)
        for _, word in itertools.product(range(self.arguments.rounds), ("with", "without")):
            percent = self.idle_percent(server.process.pid, word == "with")
            self.figures.add("idle", f"percent of a core, {word} sessions", percent)
