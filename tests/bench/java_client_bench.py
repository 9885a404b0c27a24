#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""java_client_bench.py DIRECTORY: Millrace's Java client against other clients, in one run. Needs root.

Its writer takes turns with Kafka's producer on a Kafka that does not sync, and with Pravega's writer on Millrace.
The peers have the settings of peers_bench.py. Each line gives the median of the rounds.
"""

import contextlib
import itertools
import os
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable

from bench_server import measured
from figures import BenchParser, Figures, spread
from lib import ROOT, maven, namespaces
from peers_bench import CLASSPATH, CLIENT_OPTIONS, KEYS, JavaClient, kafka_producer, obstacle, settle
from peers_loads import JAVA, Load
from peers_servers import BUILD, PROJECTS, JavaProcesses, Kafka, Millrace, jars, properties
from warming import WARM_EVENTS, warm_up

OUR_BUILD = BUILD / "java-client"
OUR_CLASSPATH = f"{OUR_BUILD}/bench:{OUR_BUILD}/classes:{OUR_BUILD}/lib/*"


class OurClient(JavaProcesses):
    """A running OurClient.java, with the heap and the collector of the other Java clients."""

    ask = JavaClient.ask

    def __init__(self, directory):
        super().__init__(directory, OUR_CLASSPATH, *CLIENT_OPTIONS)
        self.process = self.launch("client", "millrace.bench.OurClient", talks=True)


class Bench:
    def __init__(self, arguments, directory, stack):
        self.arguments, self.directory, self.stack = arguments, directory, stack
        self.server = self.make(Millrace, "millrace").start()
        self.ours = self.make(OurClient, "ours")
        self.figures = Figures(arguments.json)

    def make(self, kind, name, *options, **settings):
        return self.stack.enter_context(contextlib.closing(kind(f"{self.directory}/{name}", *options, **settings)))

    def stream(self, name, segments):
        stream = self.server.stream(name, segments)
        self.ours.ask("stream", stream, self.server.controller)
        return stream

    def report(self, what, values, detail):
        for value in values:
            self.figures.add("java-client", what, value)
        print(f"{what}: {spread(values)}; {detail}", flush=True)

    def take_turns(self, events_min, **runs):
        """Each run takes a number of events. Returns each one's results, without those of the warm-ups."""
        events = dict.fromkeys(runs, events_min)
        results = {name: [] for name in runs}
        for round_ in range(-self.arguments.warm_ups, self.arguments.rounds):
            for name, run in runs.items():
                done = run(events[name])
                done["rate"] = done["events"] / done["seconds"]
                events[name] = max(events_min, int(done["rate"] * self.arguments.seconds))
                results[name] += [done] if round_ >= 0 else []
                settle(self.arguments.seconds)
        return results

    def warm(self, name: str, run: Callable[[int], dict], events: int, events_min: int) -> None:
        """In its first million records, Kafka's producer spends more CPU time on Java's compiler than on sending."""

        def turn() -> tuple[int, tuple[float, ...]]:
            nonlocal events
            done = run(events)
            events = max(events, int(done["events"] / done["seconds"] * self.arguments.seconds))
            return done["events"], (done["client_cpu_seconds"] / done["events"], done["seconds"] / done["events"])

        if self.arguments.warm_ups:
            warm_up(name, turn, events_min)

    def write(self):
        kafka = self.make(Kafka, "kafka")
        kafka.start()
        producer, pravega = self.make(JavaClient, "producer"), self.make(JavaClient, "pravega")
        for segments in self.arguments.segments:
            load, keys = Load(f"write-{segments}", JAVA, segments), KEYS if segments > 1 else 0
            stream = self.stream(load.name, segments)
            producer.ask("topic", load.name, segments, False, *properties(kafka_producer(load)))
            runs = {
                "callbacks": lambda events: self.ours.ask("write", stream, events, keys),
                "futures": lambda events: self.ours.ask("futures", stream, events, keys),
                "Kafka": lambda events: producer.ask("write", load.name, events, keys),
            }
            if segments == 100:
                pravega.ask("stream", load.name, self.server.controller, *stream.split("/"), True)
                runs["Pravega"] = lambda events: pravega.ask("write", load.name, events, keys)
            for name, run in runs.items():
                is_first = name == "Kafka" and segments == self.arguments.segments[0]
                self.warm(name, run, load.events_min, WARM_EVENTS if is_first else 0)
            results = self.take_turns(load.events_min, **runs)
            for name in ("callbacks", "Kafka"):
                for done in results[name]:
                    figure = f"us of client CPU, {load.title.partition(', ')[0]}: {name}"
                    self.figures.add("java-client", figure, done["client_cpu_seconds"] / done["events"] * 1e6)
            for peer, form in itertools.product(list(runs)[2:], ("callbacks", "futures")):
                ratios = [a["rate"] / b["rate"] for a, b in zip(results[form], results[peer], strict=True)]
                detail = f"ours {summary(results[form])}, {peer} {summary(results[peer])}"
                what = f"rate with {form} / {peer}'s, {load.title.partition(', ')[0]}"
                self.report(what, ratios, detail)
            # Each stream takes gigabytes.
            for step in ("seal", "delete"):
                measured("stream", step, stream, controller=self.server.controller)
        for processes in (kafka, producer, pravega):
            processes.close()


def summary(results):
    rate = statistics.median(done["rate"] for done in results)
    cpu = statistics.median(done["client_cpu_seconds"] / done["events"] for done in results)
    return f"{rate:,.0f}/s at {cpu * 1e9:,.0f} ns of client CPU"


def parse():
    parser = BenchParser(__doc__)
    parser.add_argument("--segments", nargs="+", type=int, default=(1, 100, 1000), help="default: 1 100 1000")
    parser.add_argument("--seconds", type=float, default=1.0, help="length of one measurement; default: 1")
    parser.add_argument(
        "--warm-ups", type=int, default=2, help="rounds that do not count; default: 2; 0 also leaves Java cold"
    )
    arguments = parser.parse()
    if min(arguments.seconds, *arguments.segments) <= 0 or arguments.warm_ups < 0:
        parser.error("the numbers must be above 0; --warm-ups may be 0")
    if not os.path.isdir(arguments.directory):
        parser.error(f"'{arguments.directory}' is not a directory")
    if not namespaces.is_isolated() and (reason := obstacle()):
        parser.error(reason)
    return arguments


def build():
    """Runs outside the namespace, because it downloads."""
    jars("kafka")
    os.environ[CLASSPATH] = maven.build(PROJECTS.parent / "java", BUILD / "client")
    maven.build(ROOT / "client/java", OUR_BUILD)
    source = PROJECTS.parent / "java_client" / "OurClient.java"
    shared = ("-sourcepath", PROJECTS.parent / "java/src/main/java")
    subprocess.run(["javac", "-cp", OUR_CLASSPATH, *shared, "-d", OUR_BUILD / "bench", source], check=True)


def main():
    arguments = parse()
    if not namespaces.is_isolated():
        build()
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        Bench(arguments, directory, stack).write()
    return 0


if __name__ == "__main__":
    sys.exit(main())
