#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Transactions of 1 and 10 events of 100 bytes over 10 segments, 32 in flight, against the peers. Needs root.

kafka       our C++ and Java clients against 32 producers on a Kafka that does not sync
pravega     Pravega's client on Millrace against the same client on durable Pravega
postgresql  our C++ and Java clients against pgbench, as in transaction_bench.py

The servers are those of peers_bench.py. A rate includes the wait until the last commits are visible.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any

import transaction_bench
from bench_server import measured
from figures import BenchParser, Figures, rotated
from java_client_bench import OUR_BUILD, OUR_CLASSPATH
from lib import ROOT, maven, namespaces
from peers_bench import CLASSPATH, JavaClient, obstacle, settle
from peers_servers import BUILD, PROJECTS, JavaProcesses, Kafka, Millrace, Pravega, jars
from transaction_bench import IN_FLIGHT, SCENARIO, Postgres

SEGMENTS = 10
OURS = ("our C++ client", "our Java client")
ON_MILLRACE = "Pravega's client on Millrace"
# For each peer: its name, the contenders that it is compared with, and the least ratio for each number of events.
TARGETS = {
    "kafka": ("Kafka", OURS, {1: 2, 10: 2}),
    "pravega": ("Pravega", (ON_MILLRACE,), {1: 5, 10: 5}),
    "postgresql": ("PostgreSQL", OURS, {10: 1}),
}
NOT_JAVA = (OURS[0], "PostgreSQL")
ONE_BROKER = {"transaction.state.log.replication.factor": 1, "transaction.state.log.min.isr": 1}

# Takes the events of each transaction and the seconds. Returns the commits per second.
Contender = Callable[[int, int], float]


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
        return transaction_bench.rate(self.ask(events, seconds))


def start(peers: list[str], directory: str, stack: contextlib.ExitStack) -> dict[str, Contender]:
    def make(kind: Any, name: str, *options: object) -> Any:
        return stack.enter_context(contextlib.closing(kind(os.path.join(directory, name), *options)))

    def peer_client(name: str, *arguments: object) -> Contender:
        return make(Loops, name, os.environ[CLASSPATH], "PeerTransactions", *arguments).rate

    ours = make(Millrace, "millrace").start()
    contenders: dict[str, Contender] = {}
    if peers != ["pravega"]:
        stream = ours.stream("cpp", SEGMENTS)
        contenders[OURS[0]] = lambda events, seconds: transaction_bench.rate(
            transaction_bench.load(ours, stream, events, IN_FLIGHT, seconds)
        )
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
        contenders["PostgreSQL"] = make(Postgres, "postgresql").commits_per_second
    return contenders


def compare(contenders: dict[str, Contender], arguments: argparse.Namespace) -> None:
    figures = Figures(arguments.json)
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
            for peer, ours, least in (TARGETS[scenario] for scenario in arguments.scenarios):
                target = {"at_least": least[events]} if events in least else {}
                for name in ours:
                    figures.add(SCENARIO, f"{events} events: {name} / {peer}", rates[name] / rates[peer], **target)
    figures.summary()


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
    parser = BenchParser(__doc__, TARGETS)
    parser.add_argument("--seconds", type=int, default=3, help="length of one measurement; default: 3")
    parser.add_argument("--warm-ups", type=int, default=5, help="of the Java programs; default: 5")
    arguments = parser.parse()
    if not namespaces.is_isolated():
        needs_postgres = "postgresql" in arguments.scenarios
        if reason := obstacle() or (needs_postgres and transaction_bench.obstacle(arguments.directory)):
            parser.error(reason)
        build(arguments.scenarios)
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        compare(start(arguments.scenarios, directory, stack), arguments)
    return 0


if __name__ == "__main__":
    sys.exit(main())
