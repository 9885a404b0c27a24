#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""failover_bench.py DIRECTORY [SCENARIO...]: the longest wait of clients when one of three machines fails.

Each machine is a network namespace with a node and a ZooKeeper server, so this needs root. The history checker judges
what two writers wrote and two readers got through all faults. The scenarios:

  kill             kill -9 of a node that does not lead
  kill-leader      kill -9 of the leader
  silent           a machine goes silent; its ZooKeeper server is a follower
  silent-quorum    a machine goes silent; its ZooKeeper server is the leader

A reader's figure is the longest time without an event of one key, and includes the 0.2 s between two such events.
The figures for tables and transactions are those of whole commands.
"""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

from figures import BenchParser, Figures

from lib import namespaces
from lib.harness import PATIENCE_S, spawn, wait_for
from lib.loads import Reader, SteadyLoad
from lib.machines import Machines, install_zookeeper
from lib.nodes import NUMBERS

TARGETS_S = {"kill": None, "kill-leader": None, "silent": 4, "silent-quorum": 10}
KEYED_LINES = b"".join(b"%d\n" % number for number in range(64))


class Repeater(threading.Thread):
    """Runs a command again and again, and times it."""

    def __init__(self, command: Callable[[int], object]) -> None:
        super().__init__(daemon=True)
        self.command = command
        self.seconds: list[float] = []
        self.stopping = threading.Event()
        self.has_ended_well = False
        self.start()

    def run(self) -> None:
        while not self.stopping.wait(0.2):
            begin = time.monotonic()
            self.command(len(self.seconds))
            self.seconds.append(time.monotonic() - begin)
        self.has_ended_well = True

    def finish(self) -> float:
        self.stopping.set()
        self.join(PATIENCE_S)
        if not self.has_ended_well:
            raise AssertionError("a command failed during the failover")
        return max(self.seconds)


class Bench:
    def __init__(self, stack: contextlib.ExitStack, directory: str) -> None:
        self.stack = stack
        self.machines = Machines(stack, directory, "--rebalance-after-seconds", "1")
        self.nodes = self.machines.nodes.start()
        self.load = stack.enter_context(contextlib.closing(SteadyLoad(self.nodes.controllers, directory)))
        self.run("stream", "create", "s/timed", "--segments", "16")
        self.run("stream", "create", "s/atomic", "--segments", "16")
        self.run("table", "create", "s/table")
        self.member = Reader("member", self.nodes.controllers, directory, "--group", "g", "--follow")
        self.load.threads.append(self.member)
        stack.callback(self.member.history.close)
        self.member.start()
        self.faults = 0

    def run(self, *command: str, stdin: bytes = b"") -> bytes:
        done = self.nodes.run(*command, stdin=stdin)
        if done.code != 0:
            raise AssertionError(f"{command}: {done}")
        return done.out

    def choose_victim(self, scenario: str) -> int:
        def has_recovered(status: dict) -> bool:
            return status["under_replicated"] == 0 and all(node["containers"] > 0 for node in status["nodes"])

        self.nodes.wait_for_status(has_recovered, "all copies to return")
        leader = self.nodes.wait_until_shared_by(*NUMBERS)["leader"]
        quorum_leader = self.machines.quorum.leader()
        self.faults += 1
        self.load.history.add("fault", fault=scenario)
        if scenario == "silent-quorum":
            return quorum_leader
        if scenario not in ("kill", "silent"):
            return leader
        others = [number for number in NUMBERS if number != (leader if scenario == "kill" else quorum_leader)]
        return others[self.faults % len(others)]

    def take_readers_pauses(self) -> dict[str, float]:
        pause_s = self.load.take_longest_pause()
        newest = dict(self.load.follower.newest)
        wait_for(lambda: all(self.member.newest.get(key, 0) >= line for key, line in newest.items()), "the group")
        group_s, self.member.longest_s = self.member.longest_s, 0.0
        return {"tailing reader": pause_s, "reader of a group": group_s}

    def start_writer(self) -> subprocess.Popen:
        """Returns a writer that has begun its four seconds of events."""

        def segments() -> list:
            return json.loads(self.run("stream", "describe", "s/timed", "--output", "json"))["segments"]

        before = segments()
        command = ("bench", "write", "s/timed", "--events", "1600", "--rate", "400", "--keys", "64", "--output", "json")
        writer = spawn(*command, controller=self.nodes.controllers, stdout=subprocess.PIPE, text=True)
        self.stack.callback(writer.kill)
        wait_for(lambda: segments() != before, "the writer's first events", pause_s=0.2)
        return writer

    def waits(self, scenario: str) -> dict[str, float]:
        victim = self.choose_victim(scenario)
        self.take_readers_pauses()
        repeaters = {
            "table put": Repeater(lambda number: self.run("table", "put", "s/table", f"key{number}", "value")),
            "transaction": Repeater(
                lambda _: self.run("write", "s/atomic", "--atomic", "-", "--key-field", "1", stdin=KEYED_LINES)
            ),
        }
        writer = self.start_writer()
        if scenario.startswith("silent"):
            self.machines.unplug(victim)
        self.nodes.kill(victim)
        report = json.loads(writer.communicate(timeout=PATIENCE_S)[0])
        seconds = {"C++ writer": report["latency_us"]["max"] / 1e6} | self.take_readers_pauses()
        seconds |= {name: repeater.finish() for name, repeater in repeaters.items()}
        self.machines.plug_in(victim)
        self.nodes.restart(victim)
        return seconds


def main() -> int:
    arguments = BenchParser(__doc__, TARGETS_S).parse()
    if not namespaces.is_isolated():
        if reason := namespaces.obstacle():
            print(f"failover_bench: skipped: {reason}")
            return 0
        # The namespaces cannot reach Maven's repository.
        with tempfile.TemporaryDirectory() as prefix:
            install_zookeeper(prefix)
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        bench = Bench(stack, directory)
        for scenario in arguments.scenarios:
            for _ in range(arguments.rounds):
                for name, value in bench.waits(scenario).items():
                    target = TARGETS_S.get(scenario) if name == "C++ writer" else None
                    figures.add(scenario, f"s, {name}", value, **({"at_most": target} if target else {}))
        bench.nodes.check_exits()
        print(bench.load.finish(faults=bench.faults))
    figures.summary()
    return 0


if __name__ == "__main__":
    sys.exit(main())
