# SPDX-License-Identifier: Apache-2.0
"""Runs the unmodified Java client (io.pravega:pravega-client) against Millrace.

Each case in java/ records a history, which the history checker judges.
"""

import functools
import glob
import json
import os
import re
import shutil
import subprocess
import tarfile
import time
import unittest

from lib import ROOT, SCALE, raw_frames
from lib.frame_proxy import FrameProxy
from lib.harness import Server, run, wait_for
from lib.java_cases import CASE_S, EVENTS, JavaCases

RELEASED = os.path.join(ROOT, "tests", "released")
KILLS = 2 * SCALE
STOP_S = min(5 * SCALE, 40)


class Behind(Server):
    """A server behind a proxy. It advertises the proxy's address, where the data port has the same number."""

    OWN, TOLD = "127.0.0.1", "127.0.0.2"

    def __init__(self, directory):
        self.proxy = FrameProxy(self.TOLD)
        periods = (
            "--retention-period-seconds",
            "1s",
            "--watermark-period-seconds",
            "1s",
            "--scaling-window-seconds",
            "1s",
        )
        super().__init__(directory, "--advertise", self.TOLD, *periods, ports=(0, self.proxy.port, 0))

    def start(self):
        super().start()
        self.controller, self.http = f"{self.OWN}:{self.ports[0]}", f"{self.OWN}:{self.ports[2]}"
        return self

    def close(self):
        super().close()
        self.proxy.close()


@unittest.skipUnless(shutil.which("mvn") and shutil.which("java"), "needs Java and Maven")
class JavaTest(JavaCases):
    def setUp(self):
        super().setUp()
        self.store = Behind(self.path("data"))
        self.addCleanup(self.store.close)

    def controller_uri(self):
        return f"tcp://{self.store.controller}"

    def assert_nothing_went_wrong_here(self):
        """Also checks that the client used no call that the server lacks."""
        with open(self.store.log_path, encoding="utf-8", errors="replace") as log:
            loud = [line for line in log if re.search(r"^\S+ error |UNIMPLEMENTED", line)]
        self.assertEqual(loud, [])
        self.assert_calls_are_offered()
        self.assertIn(raw_frames.HELLO, self.store.proxy.replies.kinds)
        self.assertNotIn(raw_frames.OPERATION_UNSUPPORTED, self.store.proxy.replies.kinds)

    def assert_calls_are_offered(self):
        """Calls that are answered UNIMPLEMENTED are counted, and not logged."""
        others = re.findall(
            r'^millrace_rpc_calls_total{method="other"} (\S+)$', self.store.get("/metrics")[1], re.MULTILINE
        )
        self.assertEqual(others, ["0"])

    def case(self, *names, histories=True):
        """Runs the cases side by side, which saves time when they mostly wait."""
        self.store.start()
        for name, process in [(name, self.launch(name, stdin=subprocess.DEVNULL)) for name in names]:
            with self.subTest(case=name):
                self.assert_done(process, name)
                if histories:
                    self.assert_history_is_right(name)
        self.assert_nothing_went_wrong_here()
        self.assertEqual(self.store.terminate(), 0)

    def crash(self):
        self.assert_calls_are_offered()
        self.store.kill()
        self.store.start()

    def case_with_crash(self, name):
        self.store.start()
        self.assert_survives(name, self.crash)
        self.assert_nothing_went_wrong_here()

    def test_transactions(self):
        self.case_with_crash("transactions")

    def test_tables(self):
        self.case_with_crash("tables")

    def test_large_events(self):
        self.case_with_crash("large_events")

    def test_recursive_deletion(self):
        self.case_with_crash("recursive_deletion")

    def test_scopes_and_streams(self):
        self.case("lives")

    def test_writers(self):
        self.case("writes")

    def test_reader_groups(self):
        self.case("groups")

    def test_checkpoints_and_cuts(self):
        self.case("checkpoints")

    def test_ends_of_streams(self):
        self.case("ends")

    def test_scaling(self):
        self.case("scales", "automatic_scales")

    def test_truncation(self):
        self.case("truncations")

    def test_readers_across_dropped_epochs(self):
        self.store.options += ("--epochs-before-head", "1")
        self.case("short_history", histories=False)

    def test_idle_clients_across_dropped_epochs(self):
        self.store.options += ("--epochs-before-head", "1")
        self.case("dropped_epochs", histories=False)

    def test_retention(self):
        self.case("retentions", "subscribers")

    def test_revisioned_streams(self):
        self.case("revisions")

    def test_byte_streams(self):
        self.case("byte_streams")

    def test_batches(self):
        self.case("batches")

    def test_groups_and_formats_shared_with_cpp(self):
        self.case("mixed_groups", "formats", histories=False)  # they compare the events themselves

    def test_watermarks_and_seeking_by_time(self):
        self.store.start()
        windows = self.launch("time_windows", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(windows.stdout.close)
        self.assert_done(self.launch("times", stdin=subprocess.DEVNULL), "times")
        with windows.stdin:
            self.assert_says(windows, "crash")
            self.crash()
            print(file=windows.stdin)
        self.assert_done(windows, "time_windows")
        self.assert_history_is_right("times", "time_windows")
        self.assert_nothing_went_wrong_here()

    def survive(self, harm):
        """Checks that two writers and a reader survive `harm`, and that every event is stored once."""
        process = self.launch("survivors", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(process.stdout.close)
        self.assert_says(process, "running")
        harm(lambda: self.assertIsNone(process.poll(), "the client lives"))
        process.stdin.close()
        self.assert_done(process, "survivors")
        self.assert_history_is_right("survivors")
        self.assert_nothing_went_wrong_here()
        return int(process.stdout.readline().split()[1])

    def test_a_reader_that_is_killed(self):
        self.store.start()
        heir = self.launch("inherits", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(heir.stdout.close)
        self.assert_says(heir, "running")
        dead = self.launch("dies", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(dead.stdin.close)
        self.addCleanup(dead.stdout.close)
        self.assert_says(dead, "read")
        dead.kill()
        dead.wait()
        heir.stdin.close()
        self.assert_done(heir, "inherits")
        self.assert_history_is_right("dies", "inherits", options=("--cut-off-ok",))
        self.assert_nothing_went_wrong_here()

    def acknowledged_later(self, alive):
        """Waits until more events are acknowledged than now."""

        def appended():
            alive()
            text = self.store.get("/metrics")[1]
            return sum(
                float(line.split()[1])
                for line in text.splitlines()
                if line.startswith("millrace_segmentstore_appended_events_total")
            )

        now = appended()
        wait_for(lambda: appended() > now + 100, "events are acknowledged again")

    def test_a_server_that_is_killed(self):
        self.store.start()

        def harm(alive):
            for _ in range(KILLS):
                self.crash()
                self.acknowledged_later(alive)

        self.assertGreater(self.survive(harm), 100)

    def test_a_server_that_stands_still(self):
        self.store.start()

        def harm(alive):
            self.store.freeze()
            time.sleep(STOP_S)  # the fault itself
            self.store.thaw()
            self.acknowledged_later(alive)

        # Only a standstill beyond the client's own time-out excuses an exception of the reader.
        if STOP_S >= 30:
            self.variables = {"SERVER_STANDS_STILL": "1"}
        self.survive(harm)

    def test_connections_that_are_cut_in_the_middle_of_a_frame(self):
        self.store.start()

        def harm(alive):
            for _ in range(2 * KILLS):
                for direction in (self.store.proxy.requests, self.store.proxy.replies):
                    before = direction.cuts
                    direction.cut()
                    wait_for(lambda: direction.cuts > before, "a frame on its way")
                    self.acknowledged_later(alive)

        self.survive(harm)

    def run_source(self, source, *arguments):
        """A program of one file, given the controller's address."""
        done = subprocess.run(
            [
                "java",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
                "-cp",
                self.classpath,
                source,
                self.store.controller,
                *arguments,
            ],
            capture_output=True,
            text=True,
            timeout=CASE_S,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stderr[-4000:])
        return done

    def test_the_program_of_the_page(self):
        self.store.start()
        with open(os.path.join(ROOT, "docs", "use", "pravega-clients.md"), encoding="utf-8") as page:
            programs = re.findall(r"^```java\n(.*?)^```$", page.read(), re.MULTILINE | re.DOTALL)
        (program,) = (text for text in programs if "import io.pravega." in text)
        with open(self.path("Orders.java"), "w", encoding="utf-8") as source:
            source.write(program)
        self.assertEqual(self.run_source(self.path("Orders.java")).stdout, "order 1\norder 2\n")

    def test_a_reader_group_of_a_released_server_goes_on(self):
        for archive in glob.glob(os.path.join(RELEASED, "*", "java.tar.xz")):
            with self.subTest(archive=archive):
                shutil.rmtree(self.path("data"), ignore_errors=True)
                with tarfile.open(archive) as packed:
                    packed.extractall(self.directory)
                self.store.start()
                done = self.run_source(os.path.join(os.path.dirname(archive), "Readers.java"), "go-on")
                with open(archive.replace(".tar.xz", ".json"), encoding="utf-8") as expected:
                    before = json.load(expected)["read_by_the_group"]
                self.assertEqual(
                    sorted(before + done.stdout.splitlines()), sorted(f"event {number}" for number in range(300))
                )
                self.assertEqual(self.store.terminate(), 0)

    def test_our_client_and_theirs_share_streams(self):
        self.store.start()
        command = functools.partial(run, controller=self.store.controller)
        lines = [f"key-{i % 37} line {i} with an ö" for i in range(EVENTS)]
        text = "".join(line + "\n" for line in lines)
        self.assertEqual(command("scope", "create", "interop").code, 0)
        for stream in ("from-java", "to-java"):
            self.assertEqual(command("stream", "create", "interop/" + stream, "--segments", "4").code, 0)

        process = self.launch("writes_for_others", stdin=subprocess.PIPE)
        process.stdin.write(text)
        process.stdin.close()
        self.assert_done(process, "writes_for_others")
        with open(self.path("lines"), "w", encoding="utf-8") as file:
            file.write(text)
        self.assertEqual(command("write", "interop/to-java", self.path("lines"), "--key-field", "1").code, 0)
        process = self.launch("reads_of_others", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        theirs = process.stdout.read().splitlines()
        self.assert_done(process, "reads_of_others")
        process.stdout.close()

        def by_key(events):
            keys = {}
            for segment, event in events:
                keys.setdefault(event.split()[0], []).append((segment, event))
            return keys

        ours = [json.loads(line) for line in command("read", "interop/from-java", "--output", "json").out.splitlines()]
        from_java = by_key((event["segment"], event["payload"]) for event in ours)
        to_java = by_key((int(line.split(" ", 1)[0]), line.split(" ", 1)[1]) for line in theirs)
        self.assertEqual(sum(map(len, from_java.values())), EVENTS)
        # The same events of a key, in the same order, in the same segment: both sides hash keys alike.
        self.assertEqual(from_java, to_java)
        self.assert_nothing_went_wrong_here()


if __name__ == "__main__":
    unittest.main()
