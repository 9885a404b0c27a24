#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures `millrace read --decode` and `write --schema` with small Avro events, beside a read without decoding.

Each command runs on one core. An event has five fields and about 35 bytes.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import time
from pathlib import Path

from bench_server import BenchServer, measured
from figures import BenchParser, Figures

from lib.harness import MILLRACE

FIELDS = {
    "id": "long",
    "customer": "string",
    "total": "double",
    "placed": {"type": "long", "logicalType": "timestamp-millis"},
    "note": ["null", "string"],
}


def line_of(number: int) -> str:
    placed = f"2026-12-18T10:00:{number % 60:02}.000Z"
    start = f'{{"id":{number},"customer":"user{number % 1000}","total":{number % 9999 / 100}'
    return f'{start},"placed":"{placed}","note":null}}\n'


def seconds_on_one_core(controller: str, output: Path, *arguments: str) -> float:
    command = ["taskset", "-c", str(max(os.sched_getaffinity(0))), MILLRACE, *arguments, "--controller", controller]
    with output.open("wb") as file:
        began = time.monotonic()
        subprocess.run(command, stdout=file, check=True)
        return time.monotonic() - began


def measure(figures: Figures, directory: Path, events: int, rounds: int) -> None:
    schema, lines, output = directory / "order.avsc", directory / "orders.json", directory / "output"
    fields = [{"name": name, "type": kind} for name, kind in FIELDS.items()]
    schema.write_text(json.dumps({"type": "record", "name": "Order", "fields": fields}))
    with lines.open("w") as file:
        file.writelines(map(line_of, range(events)))
    with contextlib.closing(BenchServer(str(directory / "data"))) as server:
        server.start()
        measured("schema", "register", "bench/orders", str(schema), controller=server.controller)
        for _ in range(rounds):
            stream = server.stream("orders", 1)
            written = seconds_on_one_core(server.controller, output, "write", stream, str(lines), "--schema")
            plain = seconds_on_one_core(server.controller, output, "read", stream)
            decoded = seconds_on_one_core(server.controller, output, "read", stream, "--decode")
            if subprocess.run(["cmp", lines, output], check=False).returncode != 0:
                raise SystemExit("the decoded events differ from the input")
            figures.add("schemas", "events/s of write --schema", events / written)
            figures.add("schemas", "events/s of read --decode", events / decoded, at_least=500_000)
            figures.add("schemas", "read --decode / read", plain / decoded)


def main() -> None:
    parser = BenchParser(__doc__, rounds=3)
    parser.add_argument("--events", type=int, default=2_000_000)
    arguments = parser.parse()
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        measure(figures, Path(directory), arguments.events, arguments.rounds)
    figures.summary()


if __name__ == "__main__":
    main()
