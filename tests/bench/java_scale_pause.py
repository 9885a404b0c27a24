#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the longest pause of a key through the Java writer while a stream scales automatically.

The load rises eightfold and falls again; each run takes 40 s. MILLRACE names the server. Needs Java and Maven.
"""

import json
import os
import subprocess
import tempfile
from contextlib import closing

from figures import BenchParser, Figures

from lib import java_cases, maven
from lib.harness import Server

GOAL_MS = 250


def measure(classpath, parent, rate):
    """Returns the phases after the warm-up."""
    with tempfile.TemporaryDirectory(dir=parent) as directory, closing(Server(f"{directory}/data")) as server:
        server.start()
        java = ["java", "-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classpath]
        case = ["millrace.cases.Main", f"tcp://{server.controller}", os.devnull, "scale_pause", str(rate)]
        output = subprocess.check_output(java + case, timeout=java_cases.CASE_S)
    return [json.loads(line) for line in output.splitlines()[1:]]


def main():
    parser = BenchParser(__doc__, rounds=None)
    parser.add_argument("--rates", type=int, nargs="+", default=[250, 1000], help="low loads; 250 events/s per segment")
    arguments = parser.parse()
    classpath = maven.build(java_cases.PROJECT, java_cases.BUILD)
    figures = Figures(arguments.json)
    for rate in arguments.rates:
        for phase in measure(classpath, arguments.directory, rate):
            print("{phase}: from {before} to {after} segments".format_map(phase))
            if phase["phase"] != "steady" and phase["before"] == phase["after"]:
                raise SystemExit("the stream did not scale, so the run measured no pause")
            what = f"longest pause, ms, Java client, {rate} e/s, {phase['phase']}"
            figures.add("scaling", what, phase["longest_ms"], at_most=GOAL_MS)
    figures.summary()


if __name__ == "__main__":
    main()
