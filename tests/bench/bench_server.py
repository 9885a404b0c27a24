# SPDX-License-Identifier: Apache-2.0
"""Starts servers for the Python benchmarks, and runs commands against them."""

import contextlib
import json
import os
import platform
import subprocess
import tempfile
from types import SimpleNamespace

from lib import ROOT, maven
from lib.harness import MILLRACE, Server, reserve_port, run, wait_for

COMMAND_S = 1800


def load_program(name):
    """The path of a C++ load generator, in the build of MILLRACE."""
    build = os.path.dirname(os.path.dirname(os.path.abspath(MILLRACE)))
    return os.path.join(build, "tests", "bench", f"millrace_{name}_bench")


def pravega_classpath():
    """Builds the programs that use Pravega's Java client, and returns their class path."""
    build = os.path.dirname(os.path.dirname(os.path.abspath(MILLRACE)))
    return maven.build(ROOT / "tests/bench/java", os.environ.get("JAVA_BENCH_BUILD", f"{build}/java-bench"))


def measured(*arguments, controller=None, executable=MILLRACE):
    """Runs `millrace ... --output json` and returns its last JSON object."""
    result = run(*arguments, "--output", "json", controller=controller, timeout=COMMAND_S, executable=executable)
    if result.code != 0:
        raise SystemExit(f"millrace {' '.join(arguments)}: {result}")
    return json.loads(result.out.splitlines()[-1])


def new_stream(controller, name, segments, *options):
    """Creates a new stream for this round, and deletes the stream of the previous round."""
    for arguments in (["seal", f"bench/{name}"], ["delete", f"bench/{name}"]):
        run("stream", *arguments, controller=controller)
    measured("stream", "create", f"bench/{name}", "--segments", str(segments), *options, controller=controller)
    return f"bench/{name}"


class BenchServer(Server):
    """A standalone server with a scope `bench`."""

    def start(self):
        new = not os.path.exists(self.directory)
        super().start()
        if new:
            measured("scope", "create", "bench", controller=self.controller)
        return self

    def stream(self, name, segments, *options):
        return new_stream(self.controller, name, segments, *options)


class NullServer:
    """A server that acknowledges writes and stores nothing. Every stream exists, with one segment."""

    def __init__(self):
        command = [MILLRACE, "bench", "null-server", "--controller-port", "0"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.controller = dict(word.split("=") for word in self.process.stdout.readline().split()[1:])["controller"]

    def stream(self, name, _segments):
        return f"bench/{name}"

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.process.stdout.close()


@contextlib.contextmanager
def running(command, is_ready):
    """Runs the server of another product."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for(lambda: server.poll() is not None or is_ready(), command[0], pause_s=0.05)
            if server.poll() is not None:
                raise SystemExit(f"{' '.join(command)} ended with {server.returncode}")
            yield server
        finally:
            server.kill()


@contextlib.contextmanager
def redis_server(parent):
    """An empty Redis that syncs before it replies. Its address has the name `segmentstore`, as on our servers."""
    port = str(reserve_port())

    def is_ready():
        ping = ["redis-cli", "-h", "127.0.0.1", "-p", port, "ping"]
        return b"PONG" in subprocess.run(ping, capture_output=True, check=False).stdout

    with tempfile.TemporaryDirectory(dir=parent) as directory:
        command = ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", directory, "--save", ""]
        command += ["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"]
        with running(command, is_ready) as server:
            yield SimpleNamespace(process=server, segmentstore=f"127.0.0.1:{port}")


def limits(directory):
    return measured("bench", "limits", "--dir", directory)


def version(executable=MILLRACE):
    return subprocess.run([executable, "version"], capture_output=True, text=True, check=True).stdout.splitlines()[0]


def machine(directory):
    """Describes this machine, and measures the limits of the directory's disk."""
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        models = [line.split(":", 1)[1].strip() for line in file if line.startswith("model name")]
    with open("/proc/meminfo", encoding="utf-8") as file:
        memory_kib = int(file.readline().split()[1])
    return {
        "processors": os.cpu_count(),
        "model": models[0] if models else platform.machine(),
        "memory_gib": round(memory_kib / 1024**2, 1),
        "kernel": platform.release(),
        "limits": limits(directory),
    }
