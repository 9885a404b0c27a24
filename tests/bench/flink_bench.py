#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""flink_bench.py DIRECTORY: the Flink connector against its targets, on Flink 2.3. Needs root.

follow    the run of `quickstart.sh --flink`
history   a keyed job replays 1,000 epochs of random splits and merges
copy      a job copies 16 segments exactly once, in turns with the same job on a Kafka that does not sync
failover  the leader of three nodes is killed under a running job
"""

import contextlib
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from bench_server import MILLRACE, measured
from figures import BenchParser, Figures, positive, rotated
from lib import ROOT, flink, namespaces
from lib.flink import KEYS, Flink, Lines
from lib.harness import spawn
from lib.nodes import NUMBERS, Nodes
from local_cluster.maven import libraries
from peers_bench import obstacle
from peers_servers import BUILD, Kafka, Millrace, jars

PROJECT = ROOT / "tests/bench/flink"
PARTS = ("follow", "history", "copy", "failover")
CHECKPOINT_S = 1
CHECKPOINTS = {"execution.checkpointing.interval": f"{CHECKPOINT_S}s"}


def kafka_connector():
    return f"{libraries(PROJECT, BUILD / 'flink-kafka')}/*"


class Bench:
    def __init__(self, arguments, directory, stack, figures):
        self.arguments, self.directory, self.stack = arguments, Path(directory), stack
        self.figures, self.add = figures, figures.adder("flink")
        # The namespace has no name server, and Flink looks up its own host name.
        (self.directory / "hosts").write_text(f"127.0.0.1 localhost {socket.gethostname()}\n")
        self.java = f"-Djdk.net.hosts.file={directory}/hosts"

    def make(self, kind, name, *options, **settings):
        return self.stack.enter_context(contextlib.closing(kind(f"{self.directory}/{name}", *options, **settings)))

    def program(self):
        environment = {"CLASSPATH": kafka_connector(), "JDK_JAVA_OPTIONS": f"{self.java} -Xmx2g -XX:+UseParallelGC"}
        return self.make(Flink, "program", environment, PROJECT / "FlinkBench.java")

    def cluster(self):
        return self.make(Flink, "flink", {"JDK_JAVA_OPTIONS": f"{self.java} -Xmx2g"}).cluster()

    def follow(self):
        environment = {"MILLRACE": MILLRACE, "JDK_JAVA_OPTIONS": self.java}
        demo = [sys.executable, "-B", ROOT / "scripts/flink_demo.py", self.directory, self.directory / "plot.svg"]
        subprocess.run(demo, env=os.environ | environment, check=True)
        samples = json.loads((self.directory / "run.json").read_text())
        peak = [sample for sample in samples if sample["load"] > samples[0]["load"]]
        after = [sample for sample in samples if sample["seconds"] > peak[-1]["seconds"]]
        rise = next(one for one in peak if one["parallelism"] > peak[0]["parallelism"])
        fall = next(one for one in after if one["parallelism"] < peak[-1]["parallelism"])
        split = next(one for one in peak if one["segments"] > peak[0]["segments"])
        self.add("seconds until the stream splits", split["seconds"] - peak[0]["seconds"])
        self.add("seconds until the parallelism rises", rise["seconds"] - peak[0]["seconds"])
        self.add("seconds until it falls, with a wait of 20 s", fall["seconds"] - after[0]["seconds"])
        points = [[one[key] for key in ("seconds", "load", "segments", "parallelism", "nodes")] for one in samples]
        changes = [next(same) for _, same in itertools.groupby(points, lambda point: point[1:])]
        self.figures.add_curve("flink", "seconds, load, segments and parallelism", [*changes, points[-1]])

    def history(self):
        server = self.make(Millrace, "millrace").start()
        lines, epochs = Lines(server.controller, "history", 8), self.arguments.epochs
        count = self.program().ask("history", {"address": server.controller, "to": lines.input, "count": epochs})
        lines.written = [f"{KEYS[number % len(KEYS)]} {number}" for number in range(count)]
        cluster = self.cluster()
        for round_ in range(self.arguments.rounds):
            lines.output = server.stream(f"out{round_}", 2)
            options = {"to": lines.output, "scan.end": "latest", "parallelism.default": 4}
            job = cluster.start(lines.options | CHECKPOINTS | options)
            job.wait_for(job.has_ended, "the replay", pause_s=1)
            # A writer reorders the times of different keys when it follows a merge, so some lines are late.
            lines.check(job, in_time=False)
            self.add("seconds to replay 1,000 epochs", job.rest()["duration"] / epochs)

    def copy(self):
        server, kafka = self.make(Millrace, "millrace").start(), self.make(Kafka, "kafka")
        alone = ("offsets.topic.replication.factor", "transaction.state.log.replication.factor")
        kafka.start(**dict.fromkeys((*alone, "transaction.state.log.min.isr"), 1))
        program, events = self.program(), self.arguments.events
        ours = {"address": server.controller, "from": server.stream("in", 16), "count": events}
        theirs = {"address": kafka.address, "from": "in", "count": events}
        program.ask("fill Millrace", ours | {"to": ours["from"]})
        program.ask("fill Kafka", theirs | {"to": theirs["from"]})
        for round_ in range(-1, self.arguments.rounds):
            output = server.stream("out", 16)
            jobs = [("Millrace", ours | {"to": output}), ("Kafka", theirs | {"to": f"out{round_}"})]
            seconds = {name: program.ask(f"copy {name}", options) for name, options in rotated(jobs, round_)}
            if (copied := measured("bench", "read", output, controller=server.controller)["events"]) != events:
                raise SystemExit(f"the copy has {copied} of {events} events")
            # The first round warms Java's compiler up.
            if round_ >= 0:
                for name in ("Millrace", "Kafka"):
                    self.add(f"events copied a second, {name}", events / seconds[name])
                self.add("rate of a copy job / Kafka's", seconds["Kafka"] / seconds["Millrace"])

    def failover(self):
        session = self.arguments.session
        nodes = self.make(Nodes, "cluster", "--rebalance-after-seconds", "1", session_s=session).start()
        lines = Lines(nodes.controllers, "failover", 16)
        lines.scale(16, lines.output)
        job = self.cluster().start(lines.options | CHECKPOINTS)
        traffic = Traffic(lines, self.stack)
        for _ in range(self.arguments.rounds):
            # The first events wait for the job's start, or for the containers that move back to a node.
            traffic.longest_delay(job)
            usual = traffic.longest_delay(job)
            leader = nodes.status()["leader"]
            nodes.kill(leader)
            delay = traffic.longest_delay(job) - CHECKPOINT_S
            self.add(f"seconds of delay beyond a checkpoint, after kill -9, session of {session} s", delay)
            self.add("the same without a fault", usual - CHECKPOINT_S)
            nodes.restart(leader)
            nodes.wait_until_shared_by(*NUMBERS)
        lines.check(job, in_time=False)
        self.add("restarts of the job", job.checkpoints()["counts"]["restored"])


class Traffic:
    """Measures the time from the write of a line until a reader gets it from the job's output."""

    def __init__(self, lines, stack):
        self.lines = lines
        self.sent, self.delays = [], []
        options = {"controller": lines.controller, "text": True}
        self.writer = spawn("write", lines.input, "--key-field", "1", stdin=subprocess.PIPE, **options)
        self.reader = spawn("read", lines.output, "--follow", stdout=subprocess.PIPE, **options)
        for process in (self.writer, self.reader):
            stack.callback(process.wait)
            stack.callback(process.kill)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.reader.stdout:
            self.delays.append(time.monotonic() - self.sent[int(line.split()[1])])

    def longest_delay(self, job):
        """Writes about 200 lines a second for three seconds."""
        first = len(self.sent)
        for number in range(first, first + 600):
            self.sent.append(time.monotonic())
            self.lines.written.append(f"{KEYS[number % len(KEYS)]} {number}")
            print(self.lines.written[-1], file=self.writer.stdin, flush=True)
            time.sleep(0.005)
        job.wait_for(lambda: len(self.delays) >= len(self.sent), "the output", pause_s=0.3)
        return max(self.delays[first:])


def main():
    parser = BenchParser(__doc__, PARTS, rounds=3)
    parser.add_argument("--events", type=positive, default=5_000_000, help="of a copy; default: 5000000")
    parser.add_argument("--epochs", type=positive, default=1000, help="default: 1000")
    parser.add_argument("--session", type=positive, default=4, help="ZooKeeper's timeout in seconds; default: 4")
    arguments = parser.parse()
    if not os.path.isdir(arguments.directory):
        parser.error(f"'{arguments.directory}' is not a directory")
    os.environ["FLINK_VERSION"] = "2.3"
    if not namespaces.is_isolated():
        if reason := obstacle():
            parser.error(reason)
        # Downloads must come before the namespace.
        flink.build()
        kafka_connector()
        jars("kafka")
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    figures = Figures(arguments.json)
    parent = os.path.abspath(arguments.directory)
    for part in arguments.scenarios:
        # The other parts keep their servers between the rounds.
        for _ in range(arguments.rounds if part == "follow" else 1):
            with tempfile.TemporaryDirectory(dir=parent) as directory, contextlib.ExitStack() as stack:
                getattr(Bench(arguments, directory, stack, figures), part)()
    figures.summary()
    return 0


if __name__ == "__main__":
    sys.exit(main())
