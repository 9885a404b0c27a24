#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""loops_bench.py DIRECTORY [SCENARIO...]: how three nodes with 8 event loops spread the work of writes.

Each loop stays on its own thread. A thread's share of its node's CPU time limits the cores that the node can use, and
shows even on a machine with few of them. Eight clients write to 48 partitions or segments. Scenarios, by default all:

    plain    the busiest thread's share for Produce and for appends, on the node where it is largest
    tls      the same with security
    request  the nodes' CPU time for a Produce of one record, with 8 loops and with one
"""

import collections
import contextlib
import itertools
import os
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from figures import BenchParser, Figures, rotated

from lib.bookies import Ensemble
from lib.kafka import KAFKA_PORT, kcat
from lib.nodes import Nodes, ensemble_for
from lib.sample_events import short_clicks
from lib.secure import Secrets, SecureNodes

LOOPS = 8
CLIENTS = 8
ONE_RECORD = "Produce of one record"
# The number of events, their size, and how many fit into a batch of Kafka's protocol; 0 means appends.
# In shorter loads, the handshakes and logins of the clients would show.
LOADS = {
    "Produce of 16 KB": (200_000, 1000, 16),
    ONE_RECORD: (96_000, 100, 1),
    "appends of 10 KB": (48_000, 10_000, 0),
    "appends of 100 B": (3_200_000, 100, 0),
}


def thread_nanoseconds(pid: int) -> collections.Counter[str]:
    """The CPU time of each thread, by its name and id."""
    times: collections.Counter[str] = collections.Counter()
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name = "main" if task.name == str(pid) else (task / "comm").read_text().strip()
            times[f"{name}/{task.name}"] = int((task / "schedstat").read_text().split()[0])
    return times


def succeed(nodes: Nodes, *command: object) -> None:
    if (result := nodes.run(*map(str, command))).code != 0:
        raise SystemExit(f"millrace {command}: {result}")


def produce(nodes: Nodes, events: int, size: int, batch: int) -> None:
    settings = ["acks=all", f"batch.num.messages={batch}", "linger.ms=100", "sticky.partitioning.linger.ms=0"]
    if isinstance(nodes, SecureNodes):
        settings += ["security.protocol=sasl_ssl", f"ssl.ca.location={nodes.secrets.pem}", "sasl.mechanism=PLAIN"]
        settings += ["sasl.username=admin", f"sasl.password={nodes.secrets.passwords['admin']}"]
    with tempfile.NamedTemporaryFile(dir=nodes.directory, buffering=0) as lines:
        clicks = itertools.cycle(short_clicks())
        lines.write(b"".join(b"".join(itertools.islice(clicks, size // 100)) + b"\n" for _ in range(events // CLIENTS)))
        words = (f"{nodes.hosts[1]}:{KAFKA_PORT}", "-P", "-t", "topic", *(f"-X{one}" for one in settings))
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda _: kcat(*words, "-l", lines.name), range(CLIENTS)))


def append(nodes: Nodes, events: int, size: int) -> None:
    command = ("bench", "write", "kafka/stream", "--events", events // CLIENTS, "--size", size)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(lambda _: succeed(nodes, *command), range(CLIENTS)))


def measure(nodes: Nodes, load: str) -> list[collections.Counter[str]]:
    """Returns the CPU time that the load takes from each thread of each node."""
    events, size, batch = LOADS[load]
    before = {node.process.pid: thread_nanoseconds(node.process.pid) for node in nodes.nodes.values()}
    if batch:
        produce(nodes, events, size, batch)
    else:
        append(nodes, events, size)
    return [thread_nanoseconds(pid) - times for pid, times in before.items()]


@contextlib.contextmanager
def cluster(parent: str, ensemble: Ensemble, loops: int, is_secure: bool = False) -> Iterator[Nodes]:
    options = ["--event-loops", str(loops), "--main-loop-load-percent", "0", "--main-loop-connections", "0"]
    # A small cache is soon full, as that of a node that has run for long. Filling it would count as well spread work.
    options += ["--kafka-port", str(KAFKA_PORT), "--cache-bytes", "128MiB"]
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        nodes = (
            SecureNodes(directory, Secrets(f"{directory}/secrets"), *options, ensemble=ensemble)
            if is_secure
            else Nodes(directory, *options, ensemble=ensemble)
        )
        with contextlib.closing(nodes):
            nodes.start().wait_for_status(lambda status: status["under_replicated"] == 0, "three copies")
            succeed(nodes, "scope", "create", "kafka")
            succeed(nodes, "stream", "create", "kafka/topic", "--partitions", 48)
            succeed(nodes, "stream", "create", "kafka/stream", "--segments", 48)
            yield nodes


def shares(figures: Figures, scenario: str, nodes: Nodes, rounds: int) -> Iterator[float]:
    """Yields the largest share of each round."""
    measure(nodes, "Produce of 16 KB")
    append(nodes, 16_000, 10_000)
    for _ in range(rounds):
        largest = []
        for load in LOADS:
            times = max(measure(nodes, load), key=lambda one: max(one.values()) / one.total())
            percents = [(name.split("/")[0], 100 * time / times.total()) for name, time in times.most_common(LOOPS + 2)]
            figures.add(scenario, f"percent in the busiest thread, {load}", percents[0][1])
            print("   ", ", ".join(f"{name} {percent:.0f}" for name, percent in percents))
            largest.append(percents[0][1])
        yield max(largest)


def request(figures: Figures, clusters: dict[int, Nodes], rounds: int) -> None:
    for nodes in clusters.values():
        produce(nodes, 16_000, 100, 1)
    for number in range(rounds):
        cost = {}
        for loops in rotated(list(clusters), number):
            cost[loops] = sum(one.total() for one in measure(clusters[loops], ONE_RECORD)) / LOADS[ONE_RECORD][0]
            figures.add("request", f"us of CPU, event-loops {loops}", cost[loops] / 1000)
        figures.add("request", f"CPU for a {ONE_RECORD}: {LOOPS} loops / one", cost[LOOPS] / cost[1], at_most=1.4)


def main() -> None:
    arguments = BenchParser(__doc__, ("plain", "tls", "request"), rounds=1).parse()
    figures = Figures(arguments.json)
    largest = []
    with (
        tempfile.TemporaryDirectory(dir=os.path.abspath(arguments.directory)) as directory,
        contextlib.closing(ensemble_for("built-in", directory)) as ensemble,
    ):
        ensemble.start()
        for scenario in arguments.scenarios:
            with cluster(directory, ensemble, LOOPS, scenario == "tls") as nodes:
                if scenario != "request":
                    largest.append(list(shares(figures, scenario, nodes, arguments.rounds)))
                    continue
                with cluster(directory, ensemble, 1) as single:
                    request(figures, {1: single, LOOPS: nodes}, arguments.rounds)
    for of_round in zip(*largest, strict=True):
        figures.add("all", "percent in the busiest thread, worst load", max(of_round), at_most=20)
    figures.summary()


if __name__ == "__main__":
    main()
