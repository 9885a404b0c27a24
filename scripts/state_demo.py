# SPDX-License-Identifier: Apache-2.0
"""state_demo.py WORK_DIRECTORY PLOT_FILE: the steps of `quickstart.sh --state` after the builds.

Sends readings to the gateway of WORK_DIRECTORY/telemetry, until its one slow counter has a backlog. It starts more
counters, and kills one while they drain the backlog. Then it checks every count and every alert, and plots the run.
MILLRACE names the executable, and MILLRACE_CONTROLLER a running server.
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
# A counter handles a little under 1,000 readings a second.
LOW, HIGH = 300, 5000
BACKLOG = 40_000
WORKERS = 6
PLATEAU_S = 6


class Sample(NamedTuple):
    seconds: float
    load: int
    workers: int
    uncounted: int


def machine_of(number: int) -> str:
    """The higher machines send more often."""
    return f"machine-{max(number % MACHINES, number % (MACHINES - 3))}"


def counts() -> dict[str, int]:
    return {name: int(count) for name, count in map(str.split, millrace("table", "list", "fleet/counts").splitlines())}


class Demo:
    def __init__(self, work: Path, stack: contextlib.ExitStack) -> None:
        self.work, self.stack = work, stack
        self.processes: dict[str, subprocess.Popen[str]] = {}
        self.samples: list[Sample] = []
        self.marks: list[tuple[float, str]] = []

    def start(self, name: str, program: str, *arguments: str) -> subprocess.Popen[str]:
        log = self.stack.enter_context((self.work / f"{name}.log").open("w"))
        command = [str(self.work / "telemetry" / program), os.environ["MILLRACE_CONTROLLER"], "fleet", *arguments]
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True))
        self.stack.callback(process.kill)
        self.processes[name] = process
        return process

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, self.work)

    def connect(self) -> socket.socket:
        """Creates the streams, starts the gateway and the first counter, and returns a connection to the gateway."""
        millrace("scope", "create", "fleet")
        millrace("stream", "create", "fleet/readings", "--segments", "1")
        millrace("stream", "create", "fleet/alerts")
        self.start("counter1", "counter", "--slow")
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
            workers = len({one["worker"] for one in (group["workers"] or {}).get("key_ranges", ())} - {None})
            counted = sum(counts().values())
            now = Sample(time.monotonic() - began, load.rate, workers, max(0, load.written - counted))
            if not self.samples or now[1:3] != self.samples[-1][1:3]:
                say(f"{now.seconds:7.0f} {now.load:11,} {now.workers:8} {now.uncounted:8,}")
            self.samples.append(now)
            return now

        def plateau() -> None:
            end = sample().seconds + PLATEAU_S
            self.wait_for("the end of the phase", lambda: sample().seconds > end)

        def mark(what: str) -> None:
            say(f"{'':40}{what}")
            self.marks.append((time.monotonic() - began, what))

        say("seconds  readings/s  workers  backlog")
        plateau()
        load.rate = HIGH
        self.wait_for("a backlog", lambda: sample().uncounted > BACKLOG)
        load.rate = LOW
        plateau()
        mark(f"{WORKERS - 1} more start")
        for number in range(2, WORKERS + 1):
            self.start(f"counter{number}", "counter", "--slow")
        self.wait_for("the backlog to shrink", lambda: sample().uncounted < BACKLOG / 2)
        mark("a worker is killed")
        self.processes.pop("counter1").kill()
        # A worker commits once a second.
        self.wait_for("the backlog to drain", lambda: sample().uncounted < 3 * LOW)
        plateau()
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
        seconds, load, workers, uncounted = zip(*self.samples, strict=True)
        panels = (
            ("Load of the gateway, in readings a second", "#555555", load),
            ("Workers that share the stream's one segment", "#c2570c", workers),
            ("Backlog: readings that the table does not count yet", "#15803d", uncounted),
        )
        return plot_steps(seconds, panels, self.marks)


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
