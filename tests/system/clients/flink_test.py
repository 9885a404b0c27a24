# SPDX-License-Identifier: Apache-2.0
"""flink_test.py CONNECTOR_JAR [TEST...]: runs Flink 1.16 with Pravega's unmodified connector against a server.

A job copies a stream under load. Both streams scale from 1 to 4 segments, Flink is killed and restored from its last
checkpoint, and the server is killed. ctest does not run this test, because the caller supplies the jar.
"""

import subprocess
import sys
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import SystemTest, run, wait_for
from lib.loads import KEYS, STREAM, Feeder

from local_cluster.maven import libraries

PROJECT = ROOT / "tests/system/clients/flink"
BUILD = ROOT / "build/flink"
COPY = "s/copy"
FLINK_SETTINGS = {
    "parallelism.default": "2",
    "pipeline.closure-cleaner-level": "NONE",
    "execution.checkpointing.interval": "2s",
    # A checkpoint that starts before the readers have joined their group never completes.
    "execution.checkpointing.timeout": "15s",
    "execution.checkpointing.tolerable-failed-checkpoints": "10",
    "execution.checkpointing.externalized-checkpoint-retention": "RETAIN_ON_CANCELLATION",
    "jobmanager.bind-host": "127.0.0.1",
    "taskmanager.bind-host": "127.0.0.1",
    "rest.bind-address": "127.0.0.1",
    "rest.bind-port": "0",
}


def check(events, written):
    """(lost, doubled, reordered) of lines as the feeders made them."""
    seen = set()
    last = {}
    doubled = reordered = 0
    for event in events:
        key, number = event.split(b" ", 2)[:2]
        writer = int(key[1:].split(b"-")[0])
        number = int(number)
        if (writer, number) in seen:
            doubled += 1
            continue
        seen.add((writer, number))
        if number < last.get(key, 0):
            reordered += 1
        last[key] = max(number, last.get(key, 0))
    lost = sum(1 for writer, lines in written.items() for number in range(1, lines + 1) if (writer, number) not in seen)
    return lost, doubled, reordered


class FlinkTest(SystemTest):
    connector = None

    @classmethod
    def setUpClass(cls):
        cls.classpath = f"{BUILD}/classes:{cls.connector}:{libraries(PROJECT, BUILD)}/*"
        subprocess.run(["javac", "-cp", cls.classpath, "-d", BUILD / "classes", PROJECT / "Copy.java"], check=True)

    def setUp(self):
        super().setUp()
        self.store = self.server()
        self.millrace("scope", "create", "s")
        for stream in (STREAM, COPY):
            self.millrace("stream", "create", stream, "--segments", "1")
        self.feeder = Feeder(0, self.store.controller, self.directory, pause_s=0.1)
        self.addCleanup(self.feeder.process.wait)
        self.addCleanup(self.feeder.process.kill)
        self.feeder.start()

    def millrace(self, *arguments):
        return self.done(run(*arguments, controller=self.store.controller)).out

    def start_flink(self, options):
        options = FLINK_SETTINGS | options
        options |= {"controller": f"tcp://{self.store.controller}", "scope": "s", "from": STREAM, "to": COPY}
        options["state.checkpoints.dir"] = f"file://{self.path('checkpoints')}"
        command = ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={self.directory}"]
        # Flink 1.16 predates Java 17.
        command += [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util", "net")]
        command += ["-cp", self.classpath, "Copy"]
        for name, value in options.items():
            command += [f"--{name}", value]
        with self.log().open("ab") as log:
            self.flink = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.addCleanup(self.flink.wait)
        self.addCleanup(self.flink.kill)

    def log(self):
        return BUILD / f"{self.id().split('.')[-1]}.log"

    def last_checkpoint(self):
        complete = Path(self.path("checkpoints")).glob("*/chk-*/_metadata")
        return max(complete, key=lambda path: int(path.parent.name.removeprefix("chk-")), default=None)

    def wait_for_copy(self, line):
        """Waits until the copy has, for every key, an event that follows this line."""

        def has_caught_up():
            self.assertIsNone(self.flink.poll(), f"Flink has ended: see {self.log()}")
            events = (event.split() for event in self.millrace("read", COPY).splitlines())
            return len({event[0] for event in events if int(event[1]) > line}) == KEYS

        wait_for(has_caught_up, f"the copy of line {line}: see {self.log()}", pause_s=1)

    def copy(self, **options):
        """Returns the numbers of lost, doubled and reordered events."""
        self.log().unlink(missing_ok=True)
        self.start_flink(options)
        self.wait_for_copy(self.feeder.lines)
        for stream in (STREAM, COPY):
            self.millrace("stream", "scale", stream, "--seal", "0", "--ranges", "0-0.25,0.25-0.5,0.5-0.75,0.75-1")
        self.wait_for_copy(self.feeder.lines)

        wait_for(self.last_checkpoint, "a checkpoint")
        self.flink.kill()
        self.flink.wait()
        self.start_flink(options | {"execution.savepoint.path": str(self.last_checkpoint())})
        self.wait_for_copy(self.feeder.lines)

        self.store.kill()
        self.store.start()
        self.wait_for_copy(self.feeder.lines)
        written = self.feeder.finish()
        self.wait_for_copy(written - KEYS)
        lost, doubled, reordered = check(self.millrace("read", COPY).splitlines(), {0: written})
        print(f"{options}: {written=} {lost=} {doubled=} {reordered=}", flush=True)
        return lost, doubled, reordered

    def test_exactly_once_with_reader_and_writer(self):
        self.assertEqual(self.copy(source="FlinkPravegaReader", sink="FlinkPravegaWriter"), (0, 0, 0))

    def test_exactly_once_with_source_and_sink(self):
        self.assertEqual(self.copy(source="PravegaSource", sink="PravegaSink"), (0, 0, 0))

    def test_at_least_once(self):
        lost, _, reordered = self.copy(mode="ATLEAST_ONCE")
        self.assertEqual((lost, reordered), (0, 0))


if __name__ == "__main__":
    if len(sys.argv) < 2 or not Path(sys.argv[1]).is_file():
        sys.exit(f"flink_test.py: the first argument must be the connector's jar.\n\n{__doc__}")
    FlinkTest.connector = Path(sys.argv.pop(1)).resolve()
    unittest.main()
