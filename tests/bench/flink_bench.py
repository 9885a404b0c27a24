#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""flink_bench.py DIRECTORY: how fast a stream and its Flink job follow the load of `quickstart.sh --flink`.

It needs root, Java and Maven. MILLRACE names the executable.
"""

import itertools
import json
import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from bench_server import MILLRACE, isolate
from figures import BenchParser, Figures

from lib import ROOT, flink


def follow(directory: Path, figures: Figures) -> None:
    # The namespace has no name server, and Flink looks up its own host name.
    (directory / "hosts").write_text(f"127.0.0.1 localhost {socket.gethostname()}\n")
    environment = {"MILLRACE": MILLRACE, "JDK_JAVA_OPTIONS": f"-Djdk.net.hosts.file={directory}/hosts"}
    demo = [sys.executable, "-B", ROOT / "scripts/flink_demo.py", directory, directory / "plot.svg"]
    subprocess.run(demo, env=os.environ | environment, check=True)
    samples = json.loads((directory / "run.json").read_text())
    peak = [sample for sample in samples if sample["load"] > samples[0]["load"]]
    for name, key in (("the stream splits", "segments"), ("the parallelism rises", "parallelism")):
        risen = next(one for one in peak if one[key] > peak[0][key])
        figures.add("flink", f"seconds until {name}", risen["seconds"] - peak[0]["seconds"])
    points = [[one[key] for key in ("seconds", "load", "segments", "parallelism", "nodes")] for one in samples]
    changes = [next(same) for _, same in itertools.groupby(points, lambda point: point[1:])]
    figures.add_curve("flink", "seconds, load, segments and parallelism", [*changes, points[-1]])


def main() -> None:
    arguments = BenchParser(__doc__).parse()
    os.environ["FLINK_VERSION"] = "2.3"
    isolate(flink.build)
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        with tempfile.TemporaryDirectory(dir=os.path.abspath(arguments.directory)) as directory:
            follow(Path(directory), figures)
    figures.summary()


if __name__ == "__main__":
    main()
