#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_bench.py DIRECTORY [SCENARIO...]: a node of a cluster against a standalone server, in turns.

The node's logs lie on three bookies of Apache BookKeeper. Bookies, ZooKeeper, servers and clients share the machine and its
disk, so the node's figures include what the bookies take. Prints each round, then median and spread. Scenarios, default all:

    rate      one writer with events of 100 B as fast as it goes: events a second, and CPU per event
    lone      one event of 100 B under way
    takeover  a node is killed with so much data in its logs that no other place has; until the next one serves
"""
import argparse
import os
import shutil
import sys
import tempfile
import time

from bench_server import BenchServer, measured
from figures import Figures
from process import cpu_seconds

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "system"))
from bookies import Ensemble  # noqa: E402
from harness import Node  # noqa: E402

# All of it waits in the logs: neither size nor age moves it to long-term storage.
UNTIERED = ("--tiering-window-bytes", str(1024**3), "--tiering-age-max-seconds", "86400", "--cache-bytes", str(4 * 1024**3))
PROBE_S = 0.002


class BenchNode(BenchServer, Node):
    """The same as a standalone server, for `millrace bench`."""


class ClusterBench:
    def __init__(self, arguments, directory, figures):
        self.events = arguments.events
        self.untiered_mb = arguments.untiered_mb
        self.directory = directory
        self.figures = figures
        self.clusters = 0
        self.ensemble = Ensemble(os.path.join(directory, "ensemble")).start()
        self.standalone = BenchServer(os.path.join(directory, "standalone")).start()
        self.node = self.new_node("node", self.new_cluster())
        self.node.start()

    def close(self):
        self.node.close()
        self.standalone.close()
        self.ensemble.close()

    def new_cluster(self):
        self.clusters += 1
        name = f"cluster{self.clusters}"
        return ("--zookeeper", f"{self.ensemble.zookeeper_at}/{name}", "--storage", f"file:{self.directory}/{name}",
                "--zookeeper-session-seconds", "4")

    def new_node(self, name, cluster, *options):
        return BenchNode(os.path.join(self.directory, name), *cluster, *options)

    def bookies_cpu(self):
        return sum(cpu_seconds(bookie.process.pid) for bookie in self.ensemble.bookies.values())

    def in_turns(self, number, measure):
        """Who is first changes, so that nobody profits from the other's warm machine."""
        servers = {"node": self.node, "standalone": self.standalone}
        order = sorted(servers, reverse=number % 2 == 0)
        return {name: measure(servers[name]) for name in order}

    def rate(self, number):
        def write(server):
            stream = server.stream("rate", 1)
            before, bookies = cpu_seconds(server.process.pid), self.bookies_cpu()
            report = measured("bench", "write", stream, "--events", str(self.events), "--size", "100", controller=server.controller)
            report["server_us"] = (cpu_seconds(server.process.pid) - before) / self.events * 1e6
            report["bookies_us"] = (self.bookies_cpu() - bookies) / self.events * 1e6
            return report
        done = self.in_turns(number, write)
        add = self.figures.add
        for name, report in done.items():
            add("rate", f"million e/s, {name}", report["events_per_second"] / 1e6)
            add("rate", f"us of server CPU per event, {name}", report["server_us"])
        add("rate", "us of the bookies' CPU per event, node", done["node"]["bookies_us"])
        add("rate", "e/s of the standalone server's", done["node"]["events_per_second"] / done["standalone"]["events_per_second"])
        add("rate", "server CPU per event, times the standalone server's", done["node"]["server_us"] / done["standalone"]["server_us"])

    def lone(self, number):
        done = self.in_turns(number, lambda server: measured(
            "bench", "latency", server.stream("lone", 1), "--events", "3000", "--size", "100", controller=server.controller)["latency_us"])
        for part in ("p50", "p99"):
            for name, times in done.items():
                self.figures.add("lone", f"{part} in us, {name}", times[part])
            self.figures.add("lone", f"{part}, times the standalone server's", done["node"][part] / done["standalone"][part])

    def takeover(self, number):
        cluster = self.new_cluster()
        first = self.new_node(f"first{number}", cluster, *UNTIERED, "--rebalance-after-seconds", "0").start()
        second = self.new_node(f"second{number}", cluster, *UNTIERED)
        try:
            # A node that has been here before gets no containers until the first one dies.
            second.start().terminate()
            stream = first.stream("untiered", 16)
            measured("bench", "write", stream, "--events", str(self.untiered_mb * 1024), "--size", "1024", controller=first.controller)
            second.start()
            first.kill()
            killed = time.monotonic()
            while "containers assigned" not in second.log_tail():
                time.sleep(PROBE_S)
            begun = time.monotonic()
            while "millrace_cluster_served_containers_count 16" not in second.get("/metrics")[1]:
                time.sleep(10 * PROBE_S)
            ready = time.monotonic()
            self.figures.add("takeover", f"s until {self.untiered_mb} MiB of logs serve again", ready - begun, at_most=3)
            self.figures.add("takeover", "s from the kill, most of which is ZooKeeper's session", ready - killed)
        finally:
            first.close()
            second.close()
            for name in (first.directory, second.directory, os.path.join(self.directory, f"cluster{self.clusters}")):
                shutil.rmtree(name, ignore_errors=True)


def main():
    scenarios = ("rate", "lone", "takeover")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory")
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help=", ".join(scenarios))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--events", type=int, default=6_000_000, help="of rate")
    parser.add_argument("--untiered-mb", type=int, default=256, help="in the logs at a takeover")
    parser.add_argument("--json", metavar="FILE", help="each round's figures go to its end, a line of JSON each")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.scenarios) - set(scenarios):
        parser.error(f"no scenario '{unknown.pop()}'; there are {', '.join(scenarios)}")
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        bench = ClusterBench(arguments, directory, figures)
        try:
            for number in range(1, arguments.rounds + 1):
                print(f"round {number}", flush=True)
                for name in arguments.scenarios or scenarios:
                    getattr(bench, name)(number)
        finally:
            bench.close()
    figures.summary()


if __name__ == "__main__":
    main()
