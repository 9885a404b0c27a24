#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Transactions of 1 and 10 events of 100 bytes over 10 segments, 32 in flight. The peers need root.

kafka       our C++ and Java clients against 32 producers on a Kafka that does not sync
pravega     Pravega's client on Millrace against the same client on durable Pravega
postgresql  our C++ and Java clients against pgbench
costs       the C++ client alone: the latency of one transaction, and its CPU time on 1,000 segments and on one

The servers are those of peers_bench.py. A rate includes the wait until the last commits are visible.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any

import postgres
from bench_server import BenchServer, load_program, measured
from figures import BenchParser, Figures, rotated
from java_client_bench import OUR_BUILD, OUR_CLASSPATH
from lib import ROOT, maven, namespaces
from peers_bench import CLASSPATH, JavaClient, obstacle, settle
from peers_servers import BUILD, PROJECTS, JavaProcesses, Kafka, Millrace, Pravega, jars
from process import cpu_seconds

LOAD = load_program("transaction")
SCENARIO = "B11"
IN_FLIGHT = 32
SEGMENTS = 10
OURS = ("our C++ client", "our Java client")
ON_MILLRACE = "Pravega's client on Millrace"
# For each peer: its name and the contenders that it is compared with.
COMPARISONS = {
    "kafka": ("Kafka", OURS),
    "pravega": ("Pravega", (ON_MILLRACE,)),
    "postgresql": ("PostgreSQL", OURS),
}
NOT_JAVA = (OURS[0], "PostgreSQL")
ONE_BROKER = {"transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1}

# Takes the events of each transaction and the seconds. Returns the commits per second.
Contender = Callable[[int, int], float]


def load(server: BenchServer, stream: str, events: int, in_flight: int, seconds: float) -> dict[str, float]:
    command = [LOAD, server.controller, stream, str(events), str(in_flight), str(seconds)]
    return json.loads(subprocess.check_output(command))


def rate(result: dict[str, float]) -> float:
    return result["commits"] / result["seconds"]


def costs(server: BenchServer, figures: Figures, seconds: int) -> None:
    """Each transaction has one event. The CPU time is that of the server and the client together."""

    def cpu_us(stream: str, in_flight: int) -> float:
        def used() -> float:
            times = os.times()
            return cpu_seconds(server.process.pid) + times.children_user + times.children_system

        before = used()
        commits = load(server, stream, 1, in_flight, seconds)["commits"]
        return (used() - before) / commits * 1e6

    lone = load(server, server.stream("lone", SEGMENTS), 1, 1, seconds / 3)
    figures.add(SCENARIO, "1 events: begin to commit p50 in ms, 1 in flight", lone["whole_p50_us"] / 1000)
    streams = [server.stream(f"width-{segments}", segments) for segments in (1, 1000)]
    for in_flight in (IN_FLIGHT, 1):
        narrow, wide = (cpu_us(stream, in_flight) for stream in streams)
        figures.add(SCENARIO, f"CPU in us on 1 segment, {in_flight} in flight", narrow)
        figures.add(SCENARIO, f"CPU on 1,000 segments / on 1, {in_flight} in flight", wide / narrow)


class Loops(JavaProcesses):
    """A running TransactionLoops.java."""

    ask = JavaClient.ask

    def __init__(self, directory: str, classpath: str, program: str, *arguments: object) -> None:
        options = ("-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error")
        super().__init__(directory, classpath, *options)
        self.process = self.launch(
            "client", f"millrace.bench.{program}", *map(str, (IN_FLIGHT, *arguments)), talks=True
        )

    def rate(self, events: int, seconds: int) -> float:
        return rate(self.ask(events, seconds))


def start(peers: list[str], directory: str, stack: contextlib.ExitStack) -> dict[str, Contender]:
    def make(kind: Any, name: str, *options: object) -> Any:
        return stack.enter_context(contextlib.closing(kind(os.path.join(directory, name), *options)))

    def peer_client(name: str, *arguments: object) -> Contender:
        return make(Loops, name, os.environ[CLASSPATH], "PeerTransactions", *arguments).rate

    ours = make(Millrace, "millrace").start()
    contenders: dict[str, Contender] = {}
    if peers != ["pravega"]:
        stream = ours.stream("cpp", SEGMENTS)
        contenders[OURS[0]] = lambda events, seconds: rate(load(ours, stream, events, IN_FLIGHT, seconds))
        java = make(Loops, "java", OUR_CLASSPATH, "OurTransactions", ours.controller, ours.stream("java", SEGMENTS))
        contenders[OURS[1]] = java.rate
    if "kafka" in peers:
        make(Kafka, "kafka").start(**ONE_BROKER)
        contenders["Kafka"] = peer_client("producers", "topic", Kafka.address, SEGMENTS)
    if "pravega" in peers:
        pravega = make(Pravega, "pravega")
        pravega.start()
        for number, (name, server) in enumerate(((ON_MILLRACE, ours), ("Pravega", pravega))):
            options = ("--segments", str(SEGMENTS), "--timeout", "120s")
            measured("stream", "create", "bench/peer", *options, controller=server.controller)
            contenders[name] = peer_client(f"client{number}", "stream", server.controller, "bench", "peer")
    if "postgresql" in peers:
        os.chmod(directory, 0o711)
        os.mkdir(os.path.join(directory, "postgresql"))
        contenders["PostgreSQL"] = make(postgres.Postgres, "postgresql", IN_FLIGHT).commits_per_second
    return contenders


def compare(
    contenders: dict[str, Contender], peers: list[str], arguments: argparse.Namespace, figures: Figures
) -> None:
    for number in range(-arguments.warm_ups, arguments.rounds):
        for events in (1, 10):
            rates = {}
            for name in rotated(list(contenders), number):
                if number >= 0 or name not in NOT_JAVA:
                    rates[name] = contenders[name](events, arguments.seconds)
                    settle(2)
            if number < 0:
                continue
            for name in contenders:
                figures.add(SCENARIO, f"{events} events: commits/s, {name}", rates[name])
            for peer, ours in (COMPARISONS[scenario] for scenario in peers):
                for name in ours:
                    figures.add(SCENARIO, f"{events} events: {name} / {peer}", rates[name] / rates[peer])


def build(peers: list[str]) -> None:
    """Runs outside the namespace, because it downloads."""
    for product in sorted({"kafka", "pravega"} & set(peers)):
        jars(product)
    if peers != ["postgresql"]:
        os.environ[CLASSPATH] = maven.build(PROJECTS.parent / "java", BUILD / "client")
    maven.build(ROOT / "client/java", OUR_BUILD)
    sources = ("java_client/OurTransactions.java", "java/src/main/java/millrace/bench/TransactionLoops.java")
    javac = ["javac", "-cp", OUR_CLASSPATH, "-d", OUR_BUILD / "bench"]
    subprocess.run([*javac, *(PROJECTS.parent / source for source in sources)], check=True)


def main() -> int:
    parser = BenchParser(__doc__, (*COMPARISONS, "costs"))
    parser.add_argument("--seconds", type=int, default=3, help="length of one measurement; default: 3")
    parser.add_argument("--warm-ups", type=int, default=5, help="of the Java programs; default: 5")
    arguments = parser.parse()
    peers = [name for name in arguments.scenarios if name in COMPARISONS]
    if peers and not namespaces.is_isolated():
        if reason := obstacle() or ("postgresql" in peers and postgres.obstacle(arguments.directory)):
            parser.error(reason)
        build(peers)
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        if peers:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            with contextlib.ExitStack() as stack:
                compare(start(peers, directory, stack), peers, arguments, figures)
        if "costs" in arguments.scenarios:
            with contextlib.closing(BenchServer(os.path.join(directory, "costs"))) as server:
                server.start()
                for _ in range(arguments.rounds):
                    costs(server, figures, arguments.seconds)
    figures.summary()
    return 0


if __name__ == "__main__":
    sys.exit(main())
