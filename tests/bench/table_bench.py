#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures key-value tables: conditional puts against etcd and Redis on the same disk, and a table of a million keys.

Each put stores 100 bytes under a new random key of 16 bytes if the key is absent, and is synced before its reply.
64 puts are in flight. Needs Debian's etcd-server and redis-server, and the target millrace_table_puts_bench.
"""

import base64
import contextlib
import os
import random
import shutil
import subprocess
import tempfile
import time
import urllib.request

import process
from bench_server import BenchServer, load_program, measured, redis_server, running
from figures import BenchParser, Figures

from lib.harness import reserve_port

GENERATOR = load_program("table_puts")
IN_FLIGHT = 64
MIB = 1024 * 1024


def output_of(*command):
    return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, text=True, check=True).stdout


@contextlib.contextmanager
def millrace_with_table(directory):
    with contextlib.closing(BenchServer(os.path.join(directory, "millrace"))) as server:
        server.start()
        measured("table", "create", "bench/puts", "--key-bytes", "16", controller=server.controller)
        yield server


def millrace_rate(directory, seconds):
    with millrace_with_table(directory) as server:
        return float(output_of(GENERATOR, "millrace", server.controller, seconds))


def etcd_rate(directory, seconds):
    clients, peers = (f"http://127.0.0.1:{reserve_port()}" for _ in range(2))

    def is_ready():
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{clients}/health", timeout=5):
            return True
        return False

    command = ["etcd", f"--data-dir={directory}/etcd", f"--initial-cluster=default={peers}"]
    command += [f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}"]
    command += [f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}"]
    with running(command, is_ready):
        return float(output_of(GENERATOR, "etcd", clients.removeprefix("http://"), seconds))


def redis_rates(directory, seconds):
    """Returns the rate of Redis's own load generator by the number of connections that share the 64 puts."""

    def rate(connections, puts):
        host, port = redis.segmentstore.split(":")
        load = [
            "-h",
            host,
            "-p",
            port,
            "-c",
            connections,
            "-P",
            IN_FLIGHT // connections,
            "-n",
            puts,
            "-r",
            2_000_000_000,
        ]
        text = output_of("redis-benchmark", *load, "--csv", "SET", "key:__rand_int__", "v" * 100, "NX")
        return float(text.splitlines()[-1].split(",")[1].strip('"'))

    with redis_server(directory) as redis:
        return {connections: rate(connections, int(rate(connections, 6400) * seconds)) for connections in (64, 4, 1)}


def compare_puts(figures, directory, seconds):
    ours, etcd = millrace_rate(directory, seconds), etcd_rate(directory, seconds)
    redis = redis_rates(directory, seconds / 2)
    figures.add("tables", "conditional puts/s, Millrace", ours)
    figures.add("tables", "conditional puts/s, etcd", etcd)
    for connections, rate in redis.items():
        figures.add("tables", f"conditional puts/s, Redis, {connections} x {IN_FLIGHT // connections} in flight", rate)
    figures.add("tables", "Millrace / etcd", ours / etcd)
    figures.add("tables", "Millrace / Redis without pipelining", ours / redis[64])
    figures.add("tables", "Millrace / the best of Redis", ours / max(redis.values()))


def many_keys(figures, directory, keys):
    lines, chance = os.path.join(directory, "lines"), random.Random(1)
    with open(lines, "w", encoding="ascii") as file:
        for _ in range(keys):
            key, value = chance.randbytes(8).hex(), base64.b64encode(chance.randbytes(75)).decode()
            file.write(f"{key}\t{value}\n")
    with millrace_with_table(directory) as server:

        def table(command, *arguments):
            return measured("table", command, "bench/puts", *arguments, controller=server.controller)

        def note_memory(when):
            figures.add("tables", f"resident MiB, {when}", process.status(server.process.pid)["resident_bytes"] / MIB)

        note_memory("empty")
        began = time.monotonic()
        table("load", lines)
        figures.add("tables", f"seconds to load {keys:,} keys", time.monotonic() - began)
        note_memory("loaded")
        for how, stop in (("kill -9", server.kill), ("a clean stop", server.terminate)):
            stop()
            began = time.monotonic()
            server.start()
            if table("describe")["entries"] != keys or table("get", key)["value"] != value:
                raise SystemExit(f"entries are missing after {how}")
            figures.add("tables", f"seconds until every partition answers after {how}", time.monotonic() - began)
            note_memory(f"after {how}")


def main():
    parser = BenchParser(__doc__, rounds=None)
    parser.add_argument("--seconds", type=float, default=2, help="of each system's load")
    parser.add_argument("--rounds", type=int, default=3, help="of the comparison; 0 skips it")
    parser.add_argument("--keys", type=int, default=1_000_000, help="of the large table; 0 skips it")
    arguments = parser.parse()
    for program in (GENERATOR, "etcd", "redis-server", "redis-benchmark"):
        if arguments.rounds and not shutil.which(program):
            parser.error(f"{program} is missing; see --help")
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
            compare_puts(figures, directory, arguments.seconds)
    if arguments.keys:
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
            many_keys(figures, directory, arguments.keys)
    figures.summary()


if __name__ == "__main__":
    main()
