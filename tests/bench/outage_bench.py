#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""outage_bench.py DIRECTORY [SCENARIO...]: what writers notice of maintenance on a cluster of three nodes.

Scenarios, by default both:

    zookeeper  ZooKeeper is away for a minute. Sixteen writers each send their next event when the last one is
               acknowledged, so any delay lowers their rate. Reports that rate against the rate before and after.
    restart    Each node in turn gets SIGTERM and starts again, so each container moves away and back. Reports the
               longest wait for an acknowledgement, of a steady C++ writer and of a Java writer.

CLUSTER_LOG=bookkeeper measures the same on Apache's bookies.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import threading
import time

from bench_server import pravega_classpath
from failover_bench import JAVA_KEEPS_ADDRESSES_S
from figures import BenchParser, Figures, positive

from lib.harness import spawn, succeed, wait_for
from lib.nodes import NUMBERS, Nodes

STREAM = "s/t"
# More than any run reaches; the benchmark ends the writer.
ENDLESS = str(10**9)


def start_writer(nodes, stack, command, *options):
    writer = spawn(
        *("bench", command, STREAM, "--events", ENDLESS, "--output", "json", *options),
        controller=nodes.controllers,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
    )
    stack.callback(writer.wait)
    stack.callback(writer.kill)
    return writer


def check_runs(writer):
    if writer.poll() is not None:
        raise SystemExit(f"the writer ended with exit code {writer.returncode}")


def zookeeper(nodes, stack, figures, arguments):
    writer = start_writer(nodes, stack, "latency", "--writers", "16", "--size", "1000")

    def appended():
        check_runs(writer)
        return sum(nodes.metric(number, "millrace_segmentstore_appended_events_total") for number in NUMBERS)

    def rate(seconds):
        begin, before = time.monotonic(), appended()
        time.sleep(seconds)
        return (appended() - before) / (time.monotonic() - begin)

    wait_for(appended, "the first append")
    after = rate(arguments.outage_seconds / 4)
    for _ in range(arguments.rounds):
        nodes.ensemble.zookeeper.stop()
        seconds = [rate(1) for _ in range(arguments.outage_seconds)]
        nodes.ensemble.start_zookeeper()
        back = time.monotonic()
        wait_for(lambda: nodes.run("stream", "create", f"s/t{time.monotonic_ns()}").code == 0, "a new stream")
        figures.add("zookeeper", "s from its return until a stream is created", time.monotonic() - back)
        nodes.wait_until_shared_by(*NUMBERS)
        before, after = after, rate(arguments.outage_seconds / 4)
        usual = (before + after) / 2
        figures.add("zookeeper", "thousand e/s with ZooKeeper", usual / 1e3)
        figures.add("zookeeper", "e/s without it, of the usual", sum(seconds) / len(seconds) / usual)
        figures.add("zookeeper", "the slowest second without it, of the usual", min(seconds) / usual)


class SteadyWriter(threading.Thread):
    """A C++ writer that reports its latencies five times a second."""

    def __init__(self, nodes, stack):
        super().__init__(daemon=True)
        self.process = start_writer(nodes, stack, "write", "--rate", "400", "--keys", "64", "--every", "200ms")
        self.waits_s = []
        self.start()

    def run(self):
        for interval in map(json.loads, self.process.stdout):
            self.waits_s.append(interval["latency_us"]["max"] / 1e6 if interval["events"] else 0)

    def take_longest_wait(self):
        """Returns the longest wait since the last call. Only an acknowledgement reports a wait, so this watches two
        more seconds."""
        enough = len(self.waits_s) + 10
        wait_for(lambda: check_runs(self.process) or len(self.waits_s) >= enough, "acknowledgements")
        waits_s, self.waits_s = self.waits_s, []
        return max(waits_s)


def java_writer(nodes: Nodes, classpath: str, stack: contextlib.ExitStack) -> subprocess.Popen:
    """Writes until it gets a line, and then prints its longest wait."""
    java = ("java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", classpath, "millrace.bench.Main")
    command = [*java, f"tcp://{nodes.controllers}", "pause", *STREAM.split("/")]
    writer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    stack.callback(writer.kill)
    if writer.stdout.readline() != "running\n":
        raise SystemExit("the Java writer did not start")
    return writer


def restart(nodes, stack, figures, arguments):
    classpath = pravega_classpath()
    writer = SteadyWriter(nodes, stack)
    for _ in range(arguments.rounds):
        java = java_writer(nodes, classpath, stack)
        time.sleep(JAVA_KEEPS_ADDRESSES_S)  # a writer that has run for long
        figures.add("restart", "longest wait in s without a move, C++ client", writer.take_longest_wait())
        for number in NUMBERS:
            begin = time.monotonic()
            if nodes[number].terminate() != 0:
                raise SystemExit(f"node {number} did not stop cleanly: {nodes[number].log_tail()}")
            figures.add("restart", "s from SIGTERM to the node's end", time.monotonic() - begin)
            wait_s = writer.take_longest_wait()
            figures.add("restart", "longest wait in s as a node leaves, C++ client", wait_s)
            begin = time.monotonic()
            nodes.start(number)
            succeed("cluster", "wait-healthy", controller=nodes.controllers)
            figures.add("restart", "s from its start until the cluster is healthy", time.monotonic() - begin)
            wait_s = writer.take_longest_wait()
            figures.add("restart", "longest wait in s as it returns, C++ client", wait_s)
        report = java.communicate("\n", timeout=180)[0]
        if java.returncode != 0:
            raise SystemExit(f"the Java writer ended with exit code {java.returncode}")
        wait_s = json.loads(report)["latency_us"]["max"] / 1e6
        figures.add("restart", "longest wait in s in all moves, Java client", wait_s)


def main():
    scenarios = {"zookeeper": zookeeper, "restart": restart}
    parser = BenchParser(__doc__, scenarios, rounds=3)
    parser.add_argument("--outage-seconds", type=positive, default=60, help="of zookeeper")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for name in arguments.scenarios:
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
            nodes = Nodes(os.path.abspath(directory), "--rebalance-after-seconds", "1", session_s=10)
            stack.enter_context(contextlib.closing(nodes)).start()
            succeed("scope", "create", "s", controller=nodes.controllers)
            succeed("stream", "create", STREAM, "--segments", "32", controller=nodes.controllers)
            succeed("cluster", "wait-healthy", controller=nodes.controllers)
            scenarios[name](nodes, stack, figures, arguments)
    figures.summary()


if __name__ == "__main__":
    main()
