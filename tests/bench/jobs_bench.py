#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the CPU time of everyday jobs beside their plainest forms, with JSON clicks of two sizes. Scenarios:

commands  write and read with JSON and with schemas, and the bytes of read --last
pages     HTTP pages as text, as JSON, filtered and decoded
tables    table load
start     a command's start, and stream list -l

Times are those of the command and a standalone server together, without the command's start.
"""

import argparse
import contextlib
import itertools
import json
import resource
import statistics
import tempfile
import time
import urllib.parse
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bench_server import COMMAND_S, BenchServer
from figures import BenchParser, Figures

from lib.harness import connect, run, wait_for
from lib.sample_events import click_fields

Add = Callable[..., None]
# The number of a click's fields in each size.
SIZES = {"100 B": 3, "410 B": 11}
FORMATS = ("Avro", "JSON Schema", "Protobuf")
# For each scenario with a target: the target's name, the job with a schema, and its plainest form.
TARGETS = {
    "commands": ("times a plain write", "write --schema", "write"),
    "pages": ("times a page of text", "decode=true", "text"),
}


class Jobs:
    def __init__(self, server: BenchServer, directory: str) -> None:
        self.server, self.directory = server, Path(directory)
        self.start_s = statistics.median(self.seconds(lambda: self.cli("scope", "list")) for _ in range(9))

    def cli(self, *arguments: str) -> None:
        done = run(*arguments, controller=self.server.controller, timeout=COMMAND_S, redirections=">/dev/null")
        if done.code != 0:
            raise SystemExit(f"millrace {' '.join(arguments)}: {done}")

    def seconds(self, work: Callable[[], None]) -> float:
        def used() -> float:
            children = resource.getrusage(resource.RUSAGE_CHILDREN)
            # This is the id that clock_getcpuclockid() gives. Its clock is finer than the ticks in /proc.
            return children.ru_utime + children.ru_stime + time.clock_gettime(~self.server.process.pid << 3 | 2)

        before = used()
        work()
        return used() - before

    def microseconds(self, count: int, *arguments: str) -> float:
        return (self.seconds(lambda: self.cli(*arguments)) - self.start_s) * 1e6 / count

    def sent_bytes(self) -> float:
        """The server samples its connections, so this waits for a sample that shows the end of a new one."""

        def total(name: str) -> float:
            return sum(value for series, value in self.server.metrics().items() if f"store_{name}_total" in series)

        ended = total("connections_ended")
        connect(self.server.segmentstore).close()
        wait_for(lambda: total("connections_ended") > ended, "a new sample", pause_s=0.2)
        return total("sent_bytes")

    def file(self, name: str, lines: list[str]) -> str:
        (self.directory / name).write_text("\n".join([*lines, ""]), encoding="utf-8")
        return str(self.directory / name)

    def stream(self, name: str, schema: str = "") -> str:
        stream = self.server.stream(name, 4)
        if schema:
            self.cli("schema", "register", stream, schema)
        return stream

    def schemas(self, click: dict[str, Any]) -> dict[str, str]:
        def types(number: str) -> list[tuple[str, str]]:
            return [(name, number if isinstance(value, int) else "string") for name, value in click.items()]

        avro = {"type": "record", "name": "Click", "fields": [{"name": n, "type": t} for n, t in types("long")]}
        described = {"type": "object", "properties": {n: {"type": t} for n, t in types("integer")}}
        fields = [f"{t} {n} = {number};" for number, (n, t) in enumerate(types("int64"), 1)]
        files = (
            self.file("click.avsc", [json.dumps(avro)]),
            self.file("click.json", [json.dumps(described)]),
            self.file("click.proto", ['syntax = "proto3"; message Click {', *fields, "}"]),
        )
        return dict(zip(FORMATS, files, strict=True))


def clicks_of(fields: int, count: int) -> list[dict[str, Any]]:
    return [dict(itertools.islice(click.items(), fields)) for click in itertools.islice(click_fields(), count)]


def commands(jobs: Jobs, add: Add, arguments: argparse.Namespace, clicks: list[dict[str, Any]]) -> None:
    count, lines = arguments.events, [json.dumps(click) for click in clicks]
    plain, stream = jobs.file("clicks", lines), jobs.stream("plain")
    # The first run pays for the server's fresh memory and journal files.
    jobs.cli("write", jobs.stream("warm"), plain)
    add("us, write", jobs.microseconds(count, "write", stream, plain))
    before = jobs.sent_bytes()
    jobs.cli("read", stream, "--last", "10")
    add("KB, read --last 10", (jobs.sent_bytes() - before) / 1e3)
    add("us, read", jobs.microseconds(count, "read", stream))
    add("us, read --framing json", jobs.microseconds(count, "read", stream, "--framing", "json"))
    framed = jobs.file("framed", [json.dumps({"payload": line}) for line in lines])
    add("us, write --framing json", jobs.microseconds(count, "write", jobs.stream("f"), framed, "--framing", "json"))
    for number, (name, schema) in enumerate(jobs.schemas(clicks[0]).items()):
        command = ("write", jobs.stream(f"typed{number}", schema), plain, "--schema")
        add(f"us, write --schema, {name}", jobs.microseconds(count, *command))
        add(f"us, write --schema --key-name, {name}", jobs.microseconds(count, *command, "--key-name", "id"))


def pages(jobs: Jobs, add: Add, arguments: argparse.Namespace, clicks: list[dict[str, Any]]) -> None:
    def microseconds(stream: str, **query: str) -> float:
        def read() -> None:
            page = {"position": "head", "at_tail": False}
            while not page["at_tail"]:
                words = urllib.parse.urlencode({"from": page["position"], "limit": 10_000, **query})
                page = json.loads(jobs.server.get(f"/api/v1/streams/{stream}/page?{words}")[1])

        return jobs.seconds(read) * 1e6 / arguments.events

    plain, stream = jobs.file("clicks", [json.dumps(click) for click in clicks]), jobs.stream("plain")
    jobs.cli("write", stream, plain)
    add("us, text", microseconds(stream))
    add("us, format=json", microseconds(stream, format="json"))
    add("us, where", microseconds(stream, where="type=none"))
    for number, (name, schema) in enumerate(jobs.schemas(clicks[0]).items()):
        typed = jobs.stream(f"typed{number}", schema)
        jobs.cli("write", typed, plain, "--schema")
        add(f"us, decode=true, {name}", microseconds(typed, format="json", decode="true"))


def tables(jobs: Jobs, add: Add, arguments: argparse.Namespace, clicks: list[dict[str, Any]]) -> None:
    rows = jobs.file("rows", [f"{click['id']}\t{json.dumps(click)}" for click in clicks])
    jobs.cli("table", "create", "bench/rows", "--key-bytes", "36")
    add("us, table load", jobs.microseconds(arguments.events, "table", "load", "bench/rows", rows))


def start(jobs: Jobs, add: Add, arguments: argparse.Namespace, _clicks: list[dict[str, Any]]) -> None:
    add("ms, scope list", jobs.start_s * 1e3)
    for number in range(arguments.streams):
        jobs.cli("stream", "create", f"bench/s{number}")
    add("us a stream, stream list -l", jobs.microseconds(arguments.streams, "stream", "list", "bench", "-l"))


def add_worst(figures: Figures, scenario: str) -> None:
    """Judges the round that has just ended."""

    def microseconds(job: str) -> float:
        return float(figures.samples[scenario, f"us, {job}"][-1])

    name, typed, plain = TARGETS[scenario]
    ratios = (
        microseconds(f"{typed}, {kind}, {size}") / microseconds(f"{plain}, {size}")
        for kind, size in itertools.product(FORMATS, SIZES)
    )
    figures.add(scenario, f"{name}, the worst format and size", max(ratios), at_most=3)


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in (commands, pages, tables, start)}
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--events", type=int, default=200_000)
    parser.add_argument("--streams", type=int, default=300)
    arguments = parser.parse()
    figures = Figures(arguments.json)
    clicks = {f", {size}": clicks_of(fields, arguments.events) for size, fields in SIZES.items()}
    for _, name in itertools.product(range(arguments.rounds), arguments.scenarios):
        for suffix, events in ({"": []} if name == "start" else clicks).items():
            with (
                tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
                contextlib.closing(BenchServer(f"{directory}/data")) as server,
            ):
                scenarios[name](Jobs(server.start(), directory), figures.adder(name, suffix), arguments, events)
        if name in TARGETS:
            add_worst(figures, name)
    figures.summary()


if __name__ == "__main__":
    main()
