# SPDX-License-Identifier: Apache-2.0
"""Starts servers for the Python benchmarks, and runs commands against them."""

import json
import os
import platform
import signal
import subprocess
import sys
from collections.abc import Callable

from lib import namespaces
from lib.harness import MILLRACE, Server, run

COMMAND_S = 1800


def load_program(name):
    """The path of a C++ load generator, in the build of MILLRACE."""
    build = os.path.dirname(os.path.dirname(os.path.abspath(MILLRACE)))
    return os.path.join(build, "tests", "bench", f"millrace_{name}_bench")


def isolate(download: Callable[[], object]) -> None:
    """Runs the program again in a network that has only loopback, and returns only there.

    `download` runs before, because that network cannot reach Maven's repository.
    """
    if not namespaces.is_isolated():
        if reason := namespaces.obstacle():
            sys.exit(reason)
        download()
        sys.exit(namespaces.run_isolated())
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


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
