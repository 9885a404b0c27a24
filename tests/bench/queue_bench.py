#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""queue_bench.py DIRECTORY: share groups on one partition, with Kafka's Java client and its defaults.

  order     32 workers of 10 ms keep 200 keys in order, compared with one ordinary consumer.
  rate      Four workers without order and without work drain records of 100 bytes, from Millrace and from Kafka.
  failover  Four such workers run at full speed on three nodes, and then the partition's node is killed.
  story     On three nodes the load rises, workers join, and the partition's node is killed. It gives the manual's plot.
  join      A second member joins a consumer group on 12 partitions, and waits for its own, on Millrace and on Kafka.
  cost      The CPU time of server and worker for a record of 100 bytes: the C++ client, and confluent-kafka's consumer.
  idle      The CPU time of the server and of `millrace work --parallel 64` on an empty queue.

The story and the failover, which follows ten minutes of load, run only in the first round.
Rates leave out the first half of the records, in which Java compiles. MILLRACE names the executable.
Run it with build/venv/bin/python.
"""

import argparse
import itertools
import os
import statistics
import subprocess
import tempfile
import time
from unittest import mock

from bench_server import load_program
from figures import BenchParser, Figures, positive
from process import cpu_seconds

from lib import ROOT, kafka
from lib.harness import MILLRACE, spawn
from lib.kafka import NO_DELAY, Program, leaders
from lib.queues import QueueCase, disorders, keyed_lines

KEYS = 200
LONE_BROKER = {
    f"share.coordinator.state.topic.{name}": 1 for name in ("replication.factor", "min.isr", "num.partitions")
}
SHARE_CONSUMER = """
import sys
from confluent_kafka import ShareConsumer
with ShareConsumer({"bootstrap.servers": sys.argv[1], "group.id": sys.argv[2]}) as consumer:
    consumer.subscribe(["jobs"])
    left = int(sys.argv[3])
    while left > 0:
        left -= len(consumer.poll(1))
    consumer.commit_sync()
"""


def total_of(workers: Program) -> int:
    workers.check_running()
    return (workers.events() or [{"total": 0}])[-1]["total"]


class Run(QueueCase):
    # The tests' options would keep Java from optimizing.
    java = ("java",)

    def __init__(self, arguments: argparse.Namespace, figures: Figures) -> None:
        super().__init__()
        self.arguments, self.figures = arguments, figures
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=arguments.directory))

    def work_rate(self, workers: Program, records: int) -> float:
        workers.wait_for(lambda: len(workers.events()) >= records, "its records")
        workers.close()
        self.assertEqual(disorders(workers.events()), [])
        times = sorted(one["ended"] for one in workers.events())[records // 2 : records]
        return (len(times) - 1) * 1e6 / (times[-1] - times[0])

    def order(self) -> None:
        self.kafka_server(*NO_DELAY)
        self.create_topic("jobs", 1)
        self.produce(50_000, KEYS, size=100)
        self.create_queue("shared", "--order", "key")
        alone = self.work_rate(self.workers("java", "alone", 1, 10, 10, "ordinary"), 300)
        shared = self.work_rate(self.workers("java", "shared", 32, 10, 10), 40_000)
        self.figures.add("order", "records/s of one ordinary consumer", alone)
        self.figures.add("order", "records/s of 32 workers", shared)
        self.figures.add("order", "32 workers in key order / one ordinary consumer", shared / alone)

    def drain(self, system: str) -> float:
        records = self.arguments.millions * 1_000_000
        lines = keyed_lines(1_000_000, KEYS, size=100)
        for _ in range(self.arguments.millions):
            # Kafka's Java producer makes batches of this size.
            kafka.kcat(self.brokers, "-P", "-t", "jobs", "-K", " ", "-X", "batch.size=16384", stdin=lines)
        workers = self.workers("java", "fast", 4, 0, 0, "count")
        workers.wait_for(lambda: total_of(workers) >= records, "all records", seconds=900)
        workers.close()
        first, *_, last = (one for one in workers.events() if records / 2 <= one["total"] < records * 0.99)
        rate = (last["total"] - first["total"]) * 1e6 / (last["at"] - first["at"])
        self.figures.add("rate", f"records/s, {system}", rate)
        return rate

    def rate(self) -> None:
        server = self.kafka_server()
        ours = self.drain("Millrace")
        server.kill()
        with mock.patch.object(kafka, "JAVA", self.java):
            self.brokers = self.real_broker(LONE_BROKER)
        self.figures.add("rate", "rate without order / that of Kafka's share groups", ours / self.drain("Kafka"))

    def cost(self) -> None:
        server, records = self.kafka_server(), 1_000_000
        self.create_topic("jobs", 1)
        self.produce(records, KEYS, size=100)
        # Otherwise the first worker would pay for the tiering.
        self.cli("storage", "flush")
        costs = {}
        for name, command in (
            ("C++", [load_program("queue_drain"), self.controller]),
            ("Kafka", [kafka.installed("venv/bin/python"), "-c", SHARE_CONSUMER, self.brokers]),
        ):
            self.create_queue(name.strip("+"), "--order", "none")
            before = cpu_seconds(server.process.pid) + sum(os.times()[2:4])
            subprocess.run([*command, name.strip("+"), str(records)], check=True)
            costs[name] = (cpu_seconds(server.process.pid) + sum(os.times()[2:4]) - before) * 1e6 / records
            self.figures.add("cost", f"us of CPU for a record, {name}", costs[name])
        self.figures.add("cost", "C++ worker / Kafka's share consumer", costs["C++"] / costs["Kafka"], at_most=1.2)

    def idle(self) -> None:
        server, seconds = self.kafka_server(), 30
        self.create_topic("jobs", 1)
        self.create_queue("g")
        self.produce(1, 1)
        words = ("work", "kafka/g", "--controller", self.controller, "--parallel", "64", "--", "echo", "{}")
        workers = self.program("idle", [MILLRACE, *words])
        workers.wait_for(workers.events, "its first record")
        before = cpu_seconds(server.process.pid) + cpu_seconds(workers.process.pid)
        time.sleep(seconds)
        used = cpu_seconds(server.process.pid) + cpu_seconds(workers.process.pid) - before
        self.figures.add("idle", "% of a core for 64 idle workers and their server", 100 * used / seconds, at_most=1)

    def join_time(self, system: str) -> float:
        kafka.kcat(self.brokers, "-P", "-t", "jobs", stdin=b"first\n")
        source = ROOT / "tests/system/kafka/java/JoinTimes.java"
        members = self.program("joins", kafka.java(source, self.brokers, "jobs"))
        members.wait_for(lambda: len(members.events()) == 8, "all joins")
        members.close()
        seconds = statistics.mean(one["seconds"] for one in members.events())
        self.figures.add("join", f"s until a new member has its partitions, {system}", seconds)
        return seconds

    def join(self) -> None:
        server = self.kafka_server("--kafka-partitions", "12")
        ours = self.join_time("Millrace")
        server.kill()
        self.brokers = self.real_broker({"num.partitions": 12})
        self.figures.add("join", "a new member's wait / that with Kafka", ours / self.join_time("Kafka"))

    def writer(self) -> subprocess.Popen:
        words = ("write", "kafka/jobs", "--key-field", "1")
        writer = self.enterContext(spawn(*words, controller=self.controller, stdin=subprocess.PIPE, bufsize=0))
        self.addCleanup(writer.kill)
        return writer

    def failover(self) -> None:
        nodes = self.kafka_cluster()
        self.create_topic("jobs", 1)
        writer, lines, written = self.writer(), keyed_lines(10_000, KEYS), 0
        owner = leaders(self.brokers, "jobs")[0]
        workers = self.workers("java", "fast", 4, 0, 0, "count")
        writer.stdin.write(lines)
        written += 10_000
        workers.wait_for(lambda: total_of(workers), "its first records")
        until = time.monotonic() + self.arguments.seconds
        # The backlog must outlast the kill, or the writer's pause would count.
        while (is_short := written < total_of(workers) + 1_000_000) or time.monotonic() < until:
            if is_short:
                writer.stdin.write(lines)
                written += 10_000
            else:
                time.sleep(0.01)
            if time.monotonic() > until + 5:
                break
        before = total_of(workers)
        nodes.kill(owner)
        workers.wait_for(lambda: total_of(workers) >= written, "all records")
        moves = {
            one["total"]: one["at"] for one in reversed(workers.events()) if before <= one["total"] < written - 5000
        }
        pause = max(b - a for a, b in itertools.pairwise(sorted(moves.values()))) / 1e6
        self.figures.add("failover", "s at full speed before the kill", self.arguments.seconds)
        self.figures.add("failover", "records before the kill", before)
        self.figures.add("failover", "s of the workers' pause after kill -9", pause)

    def story(self) -> None:
        nodes = self.kafka_cluster()
        self.create_topic("jobs", 1)
        self.create_queue("g", "--order", "key")
        writer, owner, programs = (
            self.writer(),
            leaders(self.brokers, "jobs")[0],
            [self.workers("java", "g", 4, 50, 50)],
        )
        writer.stdin.write(keyed_lines(100, KEYS))
        programs[0].wait_for(lambda: len(programs[0].events()) >= 100, "its first records")
        began, written, joins_at, kill_at = time.time(), [100], 9, 26
        for tick in range(400):
            time.sleep(max(0, began + tick / 10 - time.time()))
            count = 5 if tick < 50 else 30
            writer.stdin.write(keyed_lines(count, KEYS, first=written[-1]))
            written.append(written[-1] + count)
            if tick == 10 * joins_at:
                programs.append(self.workers("java", "g", 28, 50, 50))
            if tick == 10 * kill_at:
                nodes.kill(owner)
        work = self.check_work("g", written[-1], *programs)
        ends = {one["offset"]: one["ended"] / 1e6 - began for one in work}.values()
        starts = {(n, one["worker"]): one["began"] / 1e6 - began for n in (0, 1) for one in programs[n].events()[::-1]}
        points = [
            (
                second,
                written[10 * second] - written[10 * second - 10],
                sum(second - 1 < end <= second for end in ends),
                max(0, written[10 * second] - sum(end <= second for end in ends)),
                sum(start <= second for start in starts.values()),
                3 if second < kill_at else 2,
            )
            for second in range(1, 41)
        ]
        self.figures.add("story", "records that came twice", len(work) - written[-1])
        self.figures.add_curve("story", "seconds, load, finished, backlog, workers and nodes", points)


def main() -> None:
    parser = BenchParser(__doc__, ("order", "rate", "failover", "story", "join", "cost", "idle"))
    parser.add_argument("--millions", type=positive, default=5, help="of records for the rate; default: 5")
    parser.add_argument("--seconds", type=positive, default=600, help="before the failover; default: 600")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number, name in itertools.product(range(arguments.rounds), arguments.scenarios):
        if number > 0 and name in ("failover", "story"):
            continue
        run = Run(arguments, figures)
        try:
            getattr(run, name)()
        finally:
            run.doCleanups()
    figures.summary()


if __name__ == "__main__":
    main()
