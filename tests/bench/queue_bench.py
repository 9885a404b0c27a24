#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""queue_bench.py DIRECTORY: share groups on one partition, with Kafka's Java client and its defaults.

  order  32 workers of 10 ms keep 200 keys in order, compared with one ordinary consumer.
  rate   Four workers without order and without work drain records of 100 bytes, from Millrace and from Kafka.
  story  On three nodes the load rises, workers join, and the partition's node is killed. It gives the manual's plot.

The story runs only in the first round.
Rates leave out the first half of the records, in which Java compiles. MILLRACE names the executable.
Run it with build/venv/bin/python.
"""

import argparse
import itertools
import subprocess
import tempfile
import time
from unittest import mock

from figures import BenchParser, Figures, positive

from lib import kafka
from lib.harness import spawn
from lib.kafka import NO_DELAY, Program, leaders
from lib.queues import QueueCase, disorders, keyed_lines

KEYS = 200
LONE_BROKER = {
    f"share.coordinator.state.topic.{name}": 1 for name in ("replication.factor", "min.isr", "num.partitions")
}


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

    def writer(self) -> subprocess.Popen:
        words = ("write", "kafka/jobs", "--key-field", "1")
        writer = self.enterContext(spawn(*words, controller=self.controller, stdin=subprocess.PIPE, bufsize=0))
        self.addCleanup(writer.kill)
        return writer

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
    parser = BenchParser(__doc__, ("order", "rate", "story"))
    parser.add_argument("--millions", type=positive, default=3, help="of records for the rate; default: 3")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number, name in itertools.product(range(arguments.rounds), arguments.scenarios):
        if number > 0 and name == "story":
            continue
        run = Run(arguments, figures)
        try:
            getattr(run, name)()
        finally:
            run.doCleanups()
    figures.summary()


if __name__ == "__main__":
    main()
