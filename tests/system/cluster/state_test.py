# SPDX-License-Identifier: Apache-2.0
"""States and output stay exact on three nodes, with a fault aimed at each step of a worker's commit.

The workers are those of ../state_worker.cc. The stream splits or merges after each fault. The test compares the table
and the output with one plain pass over the input.
"""

import itertools
import json
import os
import signal
import subprocess
import unittest

from lib.harness import PATIENCE_S, spawn, succeed, wait_for
from lib.kafka import Program
from lib.nodes import ClusterCase
from lib.state_workers import APPLIED, APPLYING, DECIDED, RECOVERING, STAGED, STAGING, WORKER, line_of, wrong_keys

from demo_parts import Load

STEPS = (STAGING, STAGED, DECIDED, APPLYING, APPLIED)


class StateTest(ClusterCase):
    def setUp(self):
        super().setUp()
        self.nodes = self.cluster("--containers", "6").start()
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/events", "--segments", "3")
        self.cli("stream", "create", "s/results", "--segments", "2")
        self.cli("table", "create", "s/states", "--partitions", "16")
        self.cli("group", "create", "s/g", "events")
        words = ("write", "s/events", "--key-field", "1", "--retry-timeout", "2m")
        self.writer = spawn(*words, controller=self.nodes.controllers, stdin=subprocess.PIPE, text=True)
        self.addCleanup(self.writer.wait)
        self.addCleanup(self.writer.kill)
        self.feeder = Load(self.writer.stdin, 500, line_of)
        self.feeder.start()
        self.workers, self.started = [], 0
        self.shapes = itertools.cycle((4, 2, 5, 3))

    def cli(self, *arguments):
        return succeed(*arguments, "--timeout", str(PATIENCE_S), controller=self.nodes.controllers).decode()

    def readers(self):
        """Returns the segments of each worker in the group, by its process id."""
        described = json.loads(self.cli("group", "describe", "s/g", "--output", "json"))
        return {int(reader["name"]): reader["segments"] for reader in described["readers"]}

    def wait_for(self, condition, what):
        def look():
            for worker in self.workers:
                worker.check_running()
            return condition()

        return wait_for(look, what, pause_s=0.3)

    def fill_group(self):
        """Returns when two workers have segments. Every second one has the smallest cache."""
        while len(self.workers) < 2:
            self.started += 1
            memory = 64 * 1024 * (1024 if self.started % 2 else 1)
            worker = Program(self.path(f"worker{self.started}"), [WORKER, self.nodes.controllers, str(memory)])
            self.addCleanup(worker.close)
            self.workers.append(worker)
        pids = {worker.process.pid for worker in self.workers}
        self.wait_for(lambda: {pid for pid, held in self.readers().items() if held} == pids, "two busy workers")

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

    def wait_for_progress(self):
        """Waits until the table has most keys whose first event is still to be written."""
        first = self.feeder.written // 5 + 401
        self.wait_for(
            lambda: sum(self.nodes.run("table", "get", "s/states", f"key{first + n}").code == 0 for n in range(4)) > 1,
            "new states",
        )

    def take_over(self, worker):
        self.wait_for(lambda: worker.process.pid not in self.readers(), "the takeover")
        self.wait_for_progress()

    def scale(self):
        segments = next(self.shapes)
        self.cli("stream", "scale", "s/results" if segments == 5 else "s/events", "--segments", str(segments))

    def check(self):
        self.feeder.rate = 0
        self.feeder.join()
        self.assertEqual(self.writer.wait(PATIENCE_S), 0)
        self.wait_for(
            lambda: json.loads(self.cli("group", "describe", "s/g", "-o", "json"))["unread_bytes"] == 0, "all"
        )
        for worker in self.workers:
            worker.finish()
        self.cli("stream", "seal", "s/results")
        self.assertEqual(wrong_keys(self.cli, self.feeder.written), [])
        print(f"{self.feeder.written} events, {self.started} workers")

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
        self.workers.pop().finish()
        self.wait_for_progress()
        self.check()


if __name__ == "__main__":
    unittest.main()
