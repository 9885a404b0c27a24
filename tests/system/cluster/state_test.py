# SPDX-License-Identifier: Apache-2.0
"""The states and the output of the workers of ../state_worker.cc stay exact on three nodes."""

import collections
import itertools
import os
import signal
import struct
import subprocess
import unittest

from lib import ROOT, SCALE
from lib.harness import PATIENCE_S, run, spawn, wait_for
from lib.kafka import KafkaCase, java, kcat
from lib.nodes import needs_zookeeper
from lib.state_workers import APPLIED, APPLYING, DECIDED, RECOVERING, STAGED, STAGING, WORKER, line_of, wrong_keys

from demo_parts import Load

STEPS = (STAGING, STAGED, DECIDED, APPLYING, APPLIED)


@needs_zookeeper
class WorkersCase(KafkaCase):
    JOB = ()

    def setUp(self):
        super().setUp()
        self.nodes = self.kafka_cluster("--containers", "6")
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/results", "--segments", "2")
        self.workers, self.started = [], 0

    def cli(self, *arguments):
        return super().cli(*arguments, "--timeout", PATIENCE_S).decode()

    def owners(self):
        """Returns the process ids of the workers that have a key range."""
        workers = self.cli_json("group", "describe", "s/g")["workers"] or {"key_ranges": []}
        return {int(one["worker"]) for one in workers["key_ranges"] if one["worker"]}

    def wait_for(self, condition, what):
        def look():
            for worker in self.workers:
                worker.check_running()
            return condition()

        return wait_for(look, what, pause_s=0.3)

    def fill_group(self, count=2):
        """Returns when the first worker has a key range. Every second one has the smallest cache."""
        while len(self.workers) < count:
            self.started += 1
            memory = 64 * 1024 * (1024 if self.started % 2 else 1)
            command = [WORKER, self.controller, str(memory), *self.JOB]
            self.workers.append(self.program(f"worker{self.started}", command))
        pids = {worker.process.pid for worker in self.workers}
        owners = self.wait_for(lambda: pids & self.owners(), "a busy worker")
        self.workers.sort(key=lambda worker: worker.process.pid not in owners)

    def arm(self, worker, number, step):
        """Returns a function that waits until the worker has sent itself the signal."""
        self.workers.remove(worker)
        earlier = len(worker.events())
        worker.process.stdin.write(f"{int(number)} {step}\n".encode())
        worker.process.stdin.flush()

        def wait():
            worker.wait_for(lambda: len(worker.events()) > earlier, step)
            os.waitid(os.P_PID, worker.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            return worker

        return wait

    def strike(self, number, step):
        self.fill_group()
        return self.arm(self.workers[0], number, step)()

    def thaw(self, worker):
        worker.process.send_signal(signal.SIGCONT)
        self.workers.append(worker)

    def wait_for_takeover(self, worker):
        self.wait_for(lambda: worker.process.pid not in self.owners(), "the takeover")

    def finish(self):
        self.wait_for(lambda: self.cli_json("group", "describe", "s/g")["unread_bytes"] == 0, "all events")
        for worker in self.workers:
            worker.finish()
        self.cli("stream", "seal", "s/results")


class ProducersTest(WorkersCase):
    JOB = ("sums",)

    def test_every_record_of_ordinary_producers_counts_once(self):
        self.create_topic("events", 2)
        self.cli("group", "create", "s/g", "kafka/events")
        producer = self.program("java", java(ROOT / "tests/system/kafka/java/LongKeys.java", self.brokers, "events"))
        numbers, sums = itertools.count(1), collections.Counter()

        def produce():
            """Java's producer keeps the first number of partitions, and kcat has another hash."""
            for key, number in zip(range(600), numbers, strict=False):
                sums[struct.pack(">q", key)] += number
                producer.process.stdin.write(b"%d %d\n" % (key, number))
            producer.process.stdin.flush()
            keys = [b"", b"k" * 1024, b"\xff\xfe", b"#millrace+", *(b"key%d" % n for n in range(100))]
            records = list(zip(keys * 5, numbers, strict=False))
            for key, number in records:
                sums[key] += number
            # A line without the delimiter has no key.
            lines = [b"%s:%d\n" % (key, number) if key else b"%d\n" % number for key, number in records]
            kcat(self.brokers, "-P", "-t", "events", "-K", ":", stdin=b"".join(lines))

        for partitions, fault, step in ((3, signal.SIGKILL, DECIDED), (5, signal.SIGSTOP, STAGED)):
            produce()
            produce()
            self.fill_group(3)
            self.wait_for(lambda: len(self.owners()) > 1, "a shared backlog")
            self.cli("stream", "update", "kafka/events", "--partitions", partitions)
            produce()
            struck = self.strike(fault, step)
            self.wait_for_takeover(struck)
        self.thaw(struck)
        produce()
        producer.finish()
        self.finish()
        rows = (line.split("\t") for line in self.cli("table", "list", "s/states", "--hex").splitlines())
        self.assertEqual({bytes.fromhex(key): int(bytes.fromhex(state)) for key, state in rows}, sums)
        self.assertEqual(sorted(map(int, self.cli("read", "s/results").split())), list(range(1, next(numbers))))


class LoadedCase(WorkersCase):
    def setUp(self):
        super().setUp()
        self.cli("stream", "create", "s/events", "--segments", "3")
        self.cli("table", "create", "s/states", "--partitions", "16")
        self.cli("group", "create", "s/g", "events")
        words = ("write", "s/events", "--key-field", "1", "--retry-timeout", "2m")
        self.writer = spawn(*words, controller=self.controller, stdin=subprocess.PIPE, text=True)
        self.addCleanup(self.writer.wait)
        self.addCleanup(self.writer.kill)
        self.feeder = Load(self.writer.stdin, 500, line_of)
        self.feeder.start()
        self.shapes = itertools.cycle((4, 2, 5, 3))

    def wait_for_progress(self):
        """Waits until the table has most keys whose first event is still to be written."""
        first = self.feeder.written // 5 + 401
        self.wait_for(
            lambda: sum(self.nodes.run("table", "get", "s/states", f"key{first + n}").code == 0 for n in range(4)) > 1,
            "new states",
        )

    def take_over(self, worker):
        self.wait_for_takeover(worker)
        self.wait_for_progress()

    def scale(self):
        segments = next(self.shapes)
        self.cli("stream", "scale", "s/results" if segments == 5 else "s/events", "--segments", str(segments))

    def check(self):
        self.feeder.rate = 0
        self.feeder.join()
        self.assertEqual(self.writer.wait(PATIENCE_S), 0)
        self.finish()
        self.assertEqual(wrong_keys(self.cli, self.feeder.written), [])
        print(f"{self.feeder.written} events, {self.started} workers")


class CommitsTest(LoadedCase):
    """Aims a fault at each step of a commit, and splits or merges the stream after each fault."""

    def test_states_and_output_are_exact(self):
        for step in STEPS:
            self.take_over(self.strike(signal.SIGKILL, step))
            self.scale()
            frozen = self.strike(signal.SIGSTOP, step)
            self.take_over(frozen)
            self.thaw(frozen)
            self.scale()

        # A recovery is interrupted too.
        self.fill_group()
        recovering = self.arm(self.workers[1], signal.SIGKILL, RECOVERING)
        self.arm(self.workers[0], signal.SIGKILL, DECIDED)()
        recovering()

        # A node dies in a commit. Each has some partitions of the table, and one of them leads.
        for node, step in enumerate((STAGED, DECIDED, APPLYING), 1):
            frozen = self.strike(signal.SIGSTOP, step)
            self.nodes.kill(node)
            self.thaw(frozen)
            self.wait_for_progress()
            self.nodes.start(node)

        # A worker closes, and hands its keys over.
        self.fill_group()
        self.workers.pop(0).finish()
        self.wait_for_progress()
        self.check()


class RestoresTest(LoadedCase):
    def test_workers_continue_from_each_backup(self):
        backup, old = self.path("backup"), self.nodes
        numbers = range(1, 2 * SCALE + 1)
        self.fill_group()
        for number in numbers:
            self.wait_for_progress()
            self.scale()
            # Every second backup begins in a failover.
            victim = number % 3 + 1 if number % 2 == 0 else None
            if victim:
                old.kill(victim)
            self.done(old.run("backup", backup, "--storage", old.storage, timeout=3 * PATIENCE_S))
            if victim:
                old.start(victim)
        self.check()
        for node in old.nodes:
            old.kill(node)

        for number in numbers:
            name = f"restored{number}"
            target = ("--zookeeper", old.zookeeper.replace("/cluster", f"/{name}"))
            target += ("--storage", f"file:{self.path(name)}/storage")
            self.done(run("restore", backup, "--number", str(number), *target))
            self.nodes = self.kafka_cluster("--containers", "6", name=name, count=2, ensemble=old.ensemble)
            # Each key has its first events, so the others continue it.
            kept = {int(line.split()[1]) for line in self.cli("read", "s/events").splitlines()}
            self.assertTrue(kept)
            events = max(kept) + 200
            missing = "\n".join(line_of(n) for n in range(events) if n not in kept)
            self.done(self.nodes.run("write", "s/events", "--key-field", "1", stdin=missing.encode()))
            self.workers = []
            self.fill_group(1)
            self.finish()
            self.assertEqual(wrong_keys(self.cli, events), [], name)
            self.nodes.close()


if __name__ == "__main__":
    unittest.main()
