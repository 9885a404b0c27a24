# SPDX-License-Identifier: Apache-2.0
"""state_demo.py WORK_DIRECTORY PLOT_FILE: the steps of `quickstart.sh --state` after the builds.

Sends readings to the gateway of WORK_DIRECTORY/telemetry while their rate rises eightfold. It starts a counter for each
segment, and kills one at the peak. Then it checks every count and every alert, and plots the run. MILLRACE names the
executable, and MILLRACE_CONTROLLER a running server.
"""

import collections
import contextlib
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from demo_parts import PATIENCE_S, Load, exit_on_signals, millrace, plot_steps, say, wait_for

MACHINES = 100
LOW, HIGH = 1000, 8000
# A split aims at 80% of the target, so HIGH needs four segments.
TARGET = 2600
WORKERS = 4
PLATEAU_S = 8


class Sample(NamedTuple):
    seconds: float
    load: int
    segments: int
    workers: int
    uncounted: int


def machine_of(number: int) -> str:
    """The higher machines send more often."""
    return f"machine-{max(number % MACHINES, number % (MACHINES - 3))}"


def counts() -> dict[str, int]:
    rows = (line.split() for line in millrace("table", "list", "fleet/counts").splitlines())
    return {row[0]: int(row[1]) for row in rows if row[0].startswith("machine-")}


class Demo:
    def __init__(self, work: Path, stack: contextlib.ExitStack) -> None:
        self.work, self.stack = work, stack
        self.processes: dict[str, subprocess.Popen[str]] = {}
        self.counters = 0
        self.samples: list[Sample] = []
        self.killed_at = 0.0

    def start(self, name: str, program: str, *arguments: str) -> subprocess.Popen[str]:
        log = self.stack.enter_context((self.work / f"{name}.log").open("w"))
        command = [str(self.work / "telemetry" / program), os.environ["MILLRACE_CONTROLLER"], "fleet", *arguments]
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True))
        self.stack.callback(process.kill)
        self.processes[name] = process
        return process

    def add_counter(self) -> None:
        self.counters += 1
        self.start(f"counter{self.counters}", "counter")

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, self.work)

    def connect(self) -> socket.socket:
        """Creates the streams, starts the gateway and the first counter, and returns a connection to the gateway."""
        millrace("scope", "create", "fleet")
        create = ("stream", "create", "fleet/readings", "--target-rate", f"{TARGET}events/s")
        say(f"millrace {' '.join(create)}")
        millrace(*create)
        millrace("stream", "create", "fleet/alerts")
        self.add_counter()
        self.wait_for("the counter's table", lambda: "counts" in millrace("table", "list", "fleet"))
        gateway = self.start("gateway", "gateway", "0")
        assert gateway.stdout
        port = gateway.stdout.readline() or sys.exit(f"The gateway did not start; see {self.work}/gateway.log.")
        return self.stack.enter_context(socket.create_connection(("127.0.0.1", int(port)), PATIENCE_S))

    def run_load(self) -> int:
        """Returns the number of readings."""
        connection = self.connect()
        load = Load(connection.makefile("w"), LOW, lambda number: f"{machine_of(number)} {20 + number % 50 / 10}")
        began = time.monotonic()
        load.start()

        def sample() -> Sample:
            group = json.loads(millrace("group", "describe", "fleet/counter", "--output", "json"))
            held = [len(reader["segments"]) for reader in group["readers"]]
            segments, workers = sum(held) + len(group["unassigned"]), sum(count > 0 for count in held)
            while self.counters < min(segments, WORKERS):
                self.add_counter()
            counted = sum(counts().values())
            now = Sample(time.monotonic() - began, load.rate, segments, workers, max(0, load.written - counted))
            if not self.samples or now[1:4] != self.samples[-1][1:4]:
                say(f"{now.seconds:7.0f} {now.load:11,} {now.segments:9} {now.workers:8}")
            self.samples.append(now)
            return now

        def phase(what: str, is_reached: Callable[[Sample], bool]) -> None:
            self.wait_for(what, lambda: is_reached(sample()))
            end = self.samples[-1].seconds + PLATEAU_S
            self.wait_for("the end of the phase", lambda: sample().seconds > end)

        say("seconds  readings/s  segments  workers")
        phase("the first worker", lambda now: now.workers == 1)
        load.rate = HIGH
        phase("the stream to split", lambda now: now.workers == WORKERS)
        say(f"{'':40}kill -9 of the first worker")
        self.processes.pop("counter1").kill()
        self.killed_at = time.monotonic() - began
        phase("the takeover", lambda now: now.workers < WORKERS)
        load.rate = 0
        load.join()
        connection.shutdown(socket.SHUT_WR)
        if (answer := connection.makefile().read()) != f"stored {load.written}\n":
            sys.exit(f"The gateway answered {load.written} readings with '{answer.strip()}'.")
        connection.close()
        self.wait_for("the last counts", lambda: sum(counts().values()) >= load.written)
        return load.written

    def check(self, readings: int) -> None:
        for name, process in self.processes.items():
            process.terminate()
            if process.wait(PATIENCE_S) != 0:
                sys.exit(f"{name} did not stop cleanly; see {self.work}/{name}.log.")
        sent, counted = collections.Counter(map(machine_of, range(readings))), counts()
        for name in sorted(sent | collections.Counter(counted)):
            if counted.get(name) != sent[name]:
                sys.exit(f"{name} has sent {sent[name]} and is counted {counted.get(name)}: this is a bug in Millrace.")
        alerts = [f"{name} has sent {n} readings" for name in sent for n in range(1000, sent[name] + 1, 1000)]
        millrace("stream", "seal", "fleet/alerts")
        if sorted(millrace("read", "fleet/alerts").splitlines()) != sorted(alerts):
            sys.exit("An alert is lost or doubled: this is a bug in Millrace.")
        say(f"{readings:,} readings of {len(sent)} machines: every count is exact, and so are {len(alerts)} alerts")

    def plot(self) -> str:
        seconds, load, segments, workers, uncounted = zip(*self.samples, strict=True)
        panels = (
            ("Load of the gateway, in readings a second", "#555555", load),
            ("Segments of the stream", "#1f6fb2", segments),
            ("Workers that have a segment", "#c2570c", workers),
            ("Readings that the table does not count yet", "#15803d", uncounted),
        )
        return plot_steps(seconds, panels, [(self.killed_at, "a worker is killed")])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    work, picture = (Path(argument).resolve() for argument in sys.argv[1:])
    exit_on_signals()
    with contextlib.ExitStack() as stack:
        demo = Demo(work, stack)
        demo.check(demo.run_load())
    picture.write_text(demo.plot())


if __name__ == "__main__":
    main()
