# SPDX-License-Identifier: Apache-2.0
"""Runs the cases of tests/system/clients/java, which use the unmodified Java client, and judges their histories."""

import os
import select
import subprocess

from lib import ROOT, SCALE, maven
from lib.crashes import serve_crashes
from lib.harness import MILLRACE, SystemTest
from lib.history import judge

PROJECT = ROOT / "tests/system/clients/java"
BUILD = os.path.join(ROOT, "build", "java")
FORMAT_PEER = os.environ.get(
    "FORMAT_PEER", os.path.join(os.path.dirname(MILLRACE), "..", "tests", "system", "millrace_format_peer")
)
EVENTS = 5000 * SCALE
CASE_S = 600


class JavaCases(SystemTest):
    """A subclass names its servers in controller_uri(), and may give the JVM more `variables`."""

    variables = ()

    @classmethod
    def setUpClass(cls):
        cls.classpath = maven.build_once(PROJECT, BUILD)

    def launch(self, case, events=EVENTS, **pipes):
        errors = open(self.path(case + ".err"), "wb")  # noqa: SIM115 (the cleanup closes it)
        self.addCleanup(errors.close)
        process = subprocess.Popen(
            [
                "java",
                "-Xmx1g",
                "-XX:TieredStopAtLevel=1",  # the optimizing compiler costs short runs more than it saves
                f"-Djava.io.tmpdir={self.directory}",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
                "-cp",
                self.classpath,
                "millrace.cases.Main",
                self.controller_uri(),
                self.path(case + ".history"),
                case,
                str(events),
            ],
            env=dict(os.environ, MILLRACE=MILLRACE, FORMAT_PEER=FORMAT_PEER) | dict(self.variables),
            stderr=errors,
            text=True,
            **pipes,
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def assert_done(self, process, case):
        try:
            code = process.wait(timeout=CASE_S)
        except subprocess.TimeoutExpired:
            subprocess.run(["jstack", str(process.pid)], check=False)
            raise
        with open(self.path(case + ".err"), encoding="utf-8", errors="replace") as errors:
            self.assertEqual(code, 0, errors.read()[-4000:])

    def assert_says(self, process, line):
        ready, _, _ = select.select([process.stdout], [], [], 120)
        self.assertEqual(process.stdout.readline() if ready else None, line + "\n")

    def assert_history_is_right(self, *cases, options=()):
        judge(*options, *(self.path(case + ".history") for case in cases))

    def assert_survives(self, case, crash):
        """Runs a case that asks for one crash and checks the outcome itself."""
        process = self.launch(case, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        crashes = serve_crashes(process, crash)
        self.assert_done(process, case)
        self.assertEqual(crashes, 1)
