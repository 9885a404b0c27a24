#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""failover_bench.py DIRECTORY: the time from kill -9 of a machine to the next acknowledgement on its segments.

Three nodes run on this machine. Each round kills the leader, under three writers
that write steadily to 16 segments. A writer's longest wait for an acknowledgement is its failover time. The Java
client keeps addresses for 20 seconds, so one Java writer is older than that and the other has just started.
CLUSTER_LOG=bookkeeper adds three of Apache's bookies, and kills the leader's too.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import time

from figures import BenchParser, Figures
from java_bench import BUILD, HERE

from lib import maven
from lib.harness import spawn, succeed
from lib.nodes import NUMBERS, Nodes, cluster_status

JAVA_KEEPS_ADDRESSES_S = 20


def java_writer(nodes, classpath, stack):
    """Writes to s/t until it gets a line, and then prints its longest wait."""
    writer = subprocess.Popen(
        [
            "java",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
            "-cp",
            classpath,
            "millrace.bench.Main",
            f"tcp://{nodes.controllers}",
            "pause",
            "s",
            "t",
            "0",
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    stack.callback(writer.kill)
    if writer.stdout.readline() != "running\n":
        raise SystemExit("the Java writer did not start")
    return writer


def one_round(nodes, classpath, stack):
    """Returns the failover time of each writer, in seconds."""

    writers = {"Java client, running for long": java_writer(nodes, classpath, stack)}
    time.sleep(JAVA_KEEPS_ADDRESSES_S)  # the age that is measured
    writers["Java client, just started"] = java_writer(nodes, classpath, stack)
    writers["C++ client"] = spawn(
        "bench",
        "write",
        "s/t",
        "--events",
        "2000",
        "--rate",
        "400",
        "--keys",
        "64",
        "--output",
        "json",
        controller=nodes.controllers,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    stack.callback(writers["C++ client"].kill)
    time.sleep(2)  # the kill falls into the five seconds of its events
    leader = cluster_status(nodes.controllers)["leader"]
    nodes.kill(leader)
    writers["C++ client"].wait(timeout=180)
    seconds = {
        name: json.loads(writer.communicate("\n", timeout=180)[0])["latency_us"]["max"] / 1e6
        for name, writer in writers.items()
    }
    nodes.restart(leader)
    nodes.wait_until_shared_by(*NUMBERS)
    return seconds


def main():
    parser = BenchParser(__doc__)
    arguments = parser.parse()
    figures = Figures(arguments.json)
    classpath = maven.build(os.path.join(HERE, "java"), BUILD)
    for session_s in (10, 4):
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
            nodes = Nodes(directory, "--rebalance-after-seconds", "1", session_s=session_s)
            stack.enter_context(contextlib.closing(nodes)).start()
            succeed("scope", "create", "s", controller=nodes.controllers)
            succeed("stream", "create", "s/t", "--segments", "16", controller=nodes.controllers)
            for _ in range(arguments.rounds):
                for writer, seconds in one_round(nodes, classpath, stack).items():
                    figures.add("failover", f"s with sessions of {session_s} s, {writer}", seconds)
    figures.summary()


if __name__ == "__main__":
    main()
