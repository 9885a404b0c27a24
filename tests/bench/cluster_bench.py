#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_bench.py DIRECTORY [SCENARIO...]: the built-in log against BookKeeper and a standalone server, in turns.

Each cluster has three nodes and keeps three copies. Bookies, ZooKeeper, servers and clients share the machine and its
disk. CPU is that of all nodes and bookies, until they are idle again. Prints each round, then median and spread.
Scenarios, by default all:

    rate      one writer with events of 100 B as fast as it goes: events a second, and CPU per event
    lone      one event of 100 B under way
    steady    2,000 events a second on 12 segments, with and without shared syncs: CPU per event, and latency
    idle      the CPU and the memory of an idle node, with 16 and with 1,024 containers
    takeover  a node is killed with much data that only its logs have; until the others serve its containers
"""

import contextlib
import os
import pathlib
import tempfile
import time

from bench_server import BenchServer, measured, new_stream
from figures import BenchParser, Figures, rotated
from process import cpu_seconds
from process import status as process_status

from lib.harness import wait_for
from lib.nodes import NUMBERS, Nodes, ensemble_for

LOGS = ("built-in", "bookkeeper")
# Keep all data in the logs: these limits are too high to start tiering.
UNTIERED = ("--tiering-window-bytes", "1GiB", "--tiering-age-max-seconds", "24h", "--cache-bytes", "4GiB")
CONTAINERS = 16
PROBE_S = 0.005
IDLE_SHARE = 0.15
STEADY_RATE = 2000


class Contender:
    """A standalone server or a cluster, with a scope `bench`."""

    def __init__(self, controller, processes):
        self.controller = controller
        self.processes = processes

    def cpu_seconds(self):
        return sum(cpu_seconds(server.process.pid) for server in self.processes)

    def wait_until_idle(self):
        """Work in the background must count for this contender, and not slow the next one."""

        def is_idle():
            before = self.cpu_seconds()
            time.sleep(0.25)
            return self.cpu_seconds() - before < 0.25 * IDLE_SHARE

        wait_for(is_idle, "the servers to become idle")

    def measure(self, command, events, *options, segments=1):
        stream = new_stream(self.controller, command, segments)
        self.wait_until_idle()
        before = self.cpu_seconds()
        options = ("--events", str(events), "--size", "100", *options)
        report = measured("bench", command, stream, *options, controller=self.controller)
        self.wait_until_idle()
        return {**report, "cpu_us": (self.cpu_seconds() - before) / events * 1e6}


def start_ensemble(stack, log, directory):
    ensemble = stack.enter_context(contextlib.closing(ensemble_for(log, directory)))
    # Tests save memory and start-up time. A fair race needs Java's optimizing compiler and more room.
    for bookie in ensemble.bookies.values():
        bookie.command = [word.replace("128m", "1g") for word in bookie.command if "TieredStopAtLevel" not in word]
    return ensemble.start()


def start_cluster(stack, log, ensemble, directory, *options):
    nodes = stack.enter_context(contextlib.closing(Nodes(directory, *options, log=log, ensemble=ensemble))).start()
    measured("scope", "create", "bench", controller=nodes.controllers)
    nodes.wait_for_status(lambda status: status["under_replicated"] == 0, "three copies")
    return nodes


class ClusterBench:
    def __init__(self, stack, arguments, directory, figures):
        self.arguments = arguments
        self.directory = directory
        self.figures = figures
        self.rounds = range(1, arguments.rounds + 1)
        self.ensembles = {log: start_ensemble(stack, log, os.path.join(directory, log)) for log in LOGS}
        standalone = stack.enter_context(contextlib.closing(BenchServer(os.path.join(directory, "standalone")))).start()
        self.contenders = {"standalone": Contender(standalone.controller, [standalone])}
        for log, ensemble in self.ensembles.items():
            nodes = start_cluster(stack, log, ensemble, os.path.join(directory, log))
            self.contenders[log] = Contender(nodes.controllers, [*nodes.nodes.values(), *ensemble.bookies.values()])
        # Java compiles its code, and the journals get their files.
        self.in_turns(0, "write", arguments.events // 2)
        self.in_turns(0, "latency", 5000)

    def in_turns(self, number, command, events):
        return {name: self.contenders[name].measure(command, events) for name in rotated(list(self.contenders), number)}

    def compare(self, scenario, figure, values):
        for name in self.contenders:
            self.figures.add(scenario, f"{figure}, {name}", values[name])
        for other in ("bookkeeper", "standalone"):
            self.figures.add(scenario, f"{figure}, built-in times {other}", values["built-in"] / values[other])

    def rate(self):
        for number in self.rounds:
            done = self.in_turns(number, "write", self.arguments.events).items()
            self.compare("rate", "million e/s", {name: report["events_per_second"] / 1e6 for name, report in done})
            self.compare("rate", "us of CPU per event", {name: report["cpu_us"] for name, report in done})

    def lone(self):
        for number in self.rounds:
            done = self.in_turns(number, "latency", 3000).items()
            for part in ("p50", "p99"):
                self.compare("lone", f"{part} in us", {name: report["latency_us"][part] for name, report in done})
            self.compare("lone", "us of CPU per event", {name: report["cpu_us"] for name, report in done})

    @contextlib.contextmanager
    def own_cluster(self, *options):
        with tempfile.TemporaryDirectory(dir=self.directory) as directory, contextlib.ExitStack() as stack:
            nodes = start_cluster(stack, "built-in", self.ensembles["built-in"], directory, *options)
            yield Contender(nodes.controllers, list(nodes.nodes.values()))

    def steady(self):
        variants = {"default": ()}
        if not self.arguments.published:
            variants["shared syncs"] = ("--bookie-gather-seconds", "2500us")
        events = STEADY_RATE * self.arguments.seconds
        with contextlib.ExitStack() as stack:
            clusters = [(name, stack.enter_context(self.own_cluster(*options))) for name, options in variants.items()]
            for number in self.rounds:
                for name, cluster in rotated(clusters, number):
                    report = cluster.measure("write", events, "--rate", str(STEADY_RATE), segments=12)
                    add = self.figures.adder("steady", f", {name}")
                    add("us of CPU per event", report["cpu_us"])
                    for part in ("p50", "p99"):
                        add(f"{part} in us", report["latency_us"][part])

    def idle(self):
        with contextlib.ExitStack() as stack:
            clusters = {n: stack.enter_context(self.own_cluster("--containers", str(n))) for n in (CONTAINERS, 1024)}
            for cluster in clusters.values():
                cluster.wait_until_idle()
            for _ in self.rounds:
                before = {containers: cluster.cpu_seconds() for containers, cluster in clusters.items()}
                time.sleep(self.arguments.seconds)
                for containers, cluster in clusters.items():
                    share = (cluster.cpu_seconds() - before[containers]) / self.arguments.seconds / len(NUMBERS)
                    resident = max(process_status(node.process.pid)["resident_bytes"] for node in cluster.processes)
                    add = self.figures.adder("idle", f", {containers} containers")
                    add("percent of a core for each node", 100 * share)
                    add("resident MiB", resident / 1024**2)

    def takeover(self):
        for number in self.rounds:
            # Apache's bookies keep the ledgers of every killed cluster, which adds over 2 GB in each round.
            for log in rotated(("built-in",) if self.arguments.published else LOGS, number):
                with tempfile.TemporaryDirectory(dir=self.directory) as directory, contextlib.ExitStack() as stack:
                    self.take_over(start_cluster(stack, log, self.ensembles[log], directory, *UNTIERED))

    def take_over(self, nodes):
        stream = new_stream(nodes.controllers, "untiered", 4 * CONTAINERS)
        events = str(len(NUMBERS) * self.arguments.untiered_mb * 1024)
        measured("bench", "write", stream, "--events", events, "--size", "1024", controller=nodes.controllers)
        victim, *others = NUMBERS
        mebibytes = nodes.metric(victim, "millrace_segmentstore_untiered_bytes") / 1024**2

        def assignments():
            return sum(pathlib.Path(nodes[other].log_path).read_text().count("containers assigned") for other in others)

        def served():
            return sum(nodes.metric(other, "millrace_cluster_served_containers_count") for other in others)

        before = assignments()
        # Apache's bookie stays, because the other cluster uses it too.
        nodes[victim].kill()
        killed = time.monotonic()
        wait_for(lambda: assignments() > before, "the leader to assign the containers", pause_s=PROBE_S)
        begun = time.monotonic()
        wait_for(lambda: served() == CONTAINERS, "the takeover", pause_s=4 * PROBE_S)
        ready = time.monotonic()
        add = self.figures.add
        add("takeover", f"MiB in the killed node's logs, {nodes.log}", mebibytes)
        add("takeover", f"s until these logs serve again, {nodes.log}", ready - begun)
        add("takeover", f"s from the kill, most of which is ZooKeeper's session, {nodes.log}", ready - killed)


def main():
    scenarios = ("rate", "lone", "steady", "idle", "takeover")
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--events", type=int, default=6_000_000, help="of rate")
    parser.add_argument("--seconds", type=int, default=15, help="of steady and idle")
    parser.add_argument("--untiered-mb", type=int, default=256, help="in the logs of each node at a takeover")
    parser.add_argument("--published", action="store_true", help="leave out the variants that no page shows")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        bench = ClusterBench(stack, arguments, os.path.abspath(directory), figures)
        for name in arguments.scenarios:
            getattr(bench, name)()
    figures.summary()


if __name__ == "__main__":
    main()
