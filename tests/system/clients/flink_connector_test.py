# SPDX-License-Identifier: Apache-2.0
"""Our connector (connectors/flink): its unit tests, and jobs in a real Flink against real servers.

FLINK_VERSION chooses 2.3 or 1.20.
"""

import base64
import contextlib
import glob
import http.server
import json
import os
import random
import re
import subprocess
import threading
import time
import unittest
from pathlib import Path
from unittest import mock

from flink_connector.flow_cases import FlowTest, HybridTest  # noqa: F401
from flink_connector.record_cases import BookmarkTest, RecordTest  # noqa: F401
from flink_connector.table_cases import CatalogTest, SqlTest  # noqa: F401
from lib import ROOT, SCALE, flink
from lib.flink import KEYS, Flink, Lines
from lib.flink_case import AT_LEAST_ONCE, INTERVAL, NO_PERIODIC, RESTARTS, RESTORE, FlinkCase, shared
from lib.harness import MILLRACE, PATIENCE_S, Server, reserve_port, run, spawn, wait_for
from lib.nodes import NUMBERS, needs_zookeeper
from lib.releases import files_of_releases, interface, java_breaks, java_surface, unpack
from lib.secure import SecureTest, write_private

SEED = int(os.environ.get("MILLRACE_SEED", "1"))


class UnitTest(unittest.TestCase):
    def test_the_planner_the_settings_and_the_formats(self):
        built = flink.build().parent
        classes = [
            f"io.millrace.flink.{path.stem}" for path in built.glob("test-classes/io/millrace/flink/*Test.class")
        ]
        self.assertGreaterEqual(len(classes), 3)
        path = f"{built}/test-classes:{built}/classes:{built}/lib/*"
        java = ["java", f"-Dseed={SEED}", f"-Dseeds={400 * SCALE}", "-cp", path, "org.junit.runner.JUnitCore"]
        done = subprocess.run(
            [*java, *classes],
            env=os.environ | flink.SHORT_RUN,
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class SourceTest(FlinkCase):
    def test_a_failure_in_a_merge_under_back_pressure_and_a_rescale(self):
        lines = self.lines(2)
        lines.write(100)
        # One predecessor ends at once. The other is still being read at the failure, some checkpoints later.
        lines.write(12_000, KEYS[:1])
        lines.scale(1)
        lines.write(200)
        job = self.start(lines, RESTARTS | {"pause-us": 100, "fail-at": 9000, INTERVAL: "100ms"})
        lines.check(job)
        self.assertEqual(job.checkpoints()["counts"]["restored"], 1)
        self.write_through_scales(lines, 4, 3)
        savepoint = job.savepoint(stop=True)
        self.write_through_scales(lines, 5)
        job = self.start(lines, {RESTORE: savepoint, "parallelism.default": 3})
        lines.scale(3, lines.output)
        self.write_through_scales(lines, 2, 3)
        lines.check(job)
        job.wait_for(lambda: job.metric("in.numRecordsIn", "min"), "every subtask to read")
        lines.cli("stream", "seal", lines.input)
        job.finish()

    def test_the_watermark_waits_for_successors_but_not_for_idle_subtasks(self):
        lines = self.lines()
        job = self.start(lines, {"parallelism.default": 3, INTERVAL: "1s"})

        def watermark_passes(number):
            lines.write(len(KEYS))
            return int(lines.check(job)[-1][3]) >= number

        for segments in (1, 3, 1):
            if segments != len(lines.segments()):
                lines.scale(segments)
            # The successor that stays runs far ahead of those that move.
            lines.write(1000)
            newest = len(lines.written)
            wait_for(lambda: watermark_passes(newest), "the watermark")

    def split_off_a_quiet_segment(self, options=None):
        """The quiet half of the keys moves to an idle subtask. Returns the lines, the job and the other half."""
        lines = self.lines()
        job = self.start(lines, options)
        lines.write(len(KEYS))
        lines.check(job)
        # The output has the key ranges that the input is about to get.
        events = map(json.loads, lines.cli("read", lines.output, "--output", "json").splitlines())
        staying = [event["payload"].split()[0] for event in events if int(event["segment"]) == 0]
        self.assertTrue(0 < len(staying) < len(KEYS), staying)
        lines.scale(2)
        return lines, job, staying

    def test_a_quiet_successor_holds_the_watermark_until_it_has_events(self):
        lines, job, staying = self.split_off_a_quiet_segment()
        # A hold that ends too soon lasts a second and three checkpoints.
        enough = job.checkpoints()["counts"]["completed"] + 15
        while job.checkpoints()["counts"]["completed"] < enough:
            lines.write(len(staying), staying)
            self.assertLess(lines.watermark(job), len(KEYS))
        lines.wait_for_watermark(job)

    def test_idleness_applies_to_a_quiet_successor(self):
        lines, job, staying = self.split_off_a_quiet_segment({"idle-ms": 2000})
        lines.wait_for_watermark(job, staying)

    def test_watermark_alignment_does_not_stall_a_scale(self):
        lines = self.lines(2)
        self.write_through_scales(lines, 1, 4, 2, 3)
        job = self.start(lines, {"drift": 100, "parallelism.default": 3, "pause-us": 2000})
        lines.check(job)
        self.write_through_scales(lines, 1, 3)
        lines.cli("stream", "seal", lines.input)
        job.finish()
        self.assertEqual(len(lines.read()), len(lines.written))

    def test_one_subtask_fails_alone(self):
        lines = self.lines(2)
        self.write_through_scales(lines, 4, 2, 1, 3)
        options = {"no-shuffle": True, "fail-at": 300, "scan.end": "latest"}
        job = self.start(lines, RESTARTS | options)
        job.finish()
        lines.check(job, counted=False)
        self.assertEqual(len(job.failures()), 1)

    def test_the_backlog_includes_segments_that_no_subtask_has(self):
        lines = self.lines()
        lines.write(10_000)
        self.write_through_scales(lines, 2, 1)
        later = sum(len(line) + 8 for line in lines.write(20_000))
        job = self.start(lines, {"pause-us": 5000, INTERVAL: None, "parallelism.default": 1})
        stored = sum(len(line) + 8 for line in lines.written)
        job.wait_for(lambda: later < (job.metric(".pendingBytes") or 0) < stored, "the backlog")
        job.wait_for(lambda: job.metric("backPressuredTimeMsPerSecond"), "back pressure")
        self.assertAlmostEqual(job.metric(".pendingRecords"), len(lines.written), delta=10_000)

    def test_a_truncation_and_another_stream_fail_a_restore(self):
        lines = self.lines()
        kept = lines.write(100)
        job = self.start(lines)
        lines.check(job)
        restore = {RESTORE: job.savepoint(stop=True)}
        lines.write(100)
        lines.cli("stream", "truncate", lines.input, "--at", "tail")
        kept += lines.write(100)
        self.assertRegex(self.start(lines, restore).failure(), "a truncation of stream .* 'scan.skip-truncated'")
        job = self.start(lines, restore | {"scan.skip-truncated": True})
        lines.check(job, kept)
        job.cancel()
        self.assertIn("state belongs to stream", self.start(lines, restore | {"from": lines.output}).failure())
        lines.cli("stream", "delete", lines.input, "--seal")
        lines.cli("stream", "create", lines.input)
        lines.write(1000)
        self.assertRegex(self.start(lines, restore).failure(), "stream was deleted|which was deleted")

    def test_checkpoint_settings(self):
        lines = self.lines(2)
        self.write_through_scales(lines, 1, 3)
        unaligned = {"execution.checkpointing.unaligned.enabled": True}
        self.assertIn("'scan.key-order': unaligned checkpoints", self.start(lines, unaligned).failure())
        job = self.start(lines, {INTERVAL: None, "scan.end": "latest", "sink.delivery-guarantee": "at-least-once"})
        job.finish()
        lines.check(job)
        self.start(lines, unaligned | {"scan.key-order": False, "scan.end": "latest"}).finish()

    def test_a_job_takes_over_at_the_position_of_a_reader_group(self):
        lines = self.lines(2)
        lines.write(100)
        group = f"{lines.scope}/old"
        lines.cli("group", "create", group, lines.input, "--from", "tail")
        position = lines.cli("group", "checkpoint", group).splitlines()[-1]
        self.write_through_scales(lines, 1)
        job = self.start(lines, {"scan.start": position, "scan.end": "latest"})
        job.finish()
        lines.check(job, lines.written[100:])


class SinkTest(FlinkCase):
    def prepare(self, lines, options):
        """Returns a job, and a savepoint with a transaction that is not committed."""
        lines.write(100)
        job = self.start(lines, NO_PERIODIC | options)
        job.wait_for(lambda: job.metric("in.numRecordsIn") == 100, "the events")
        return job, {RESTORE: job.savepoint()} | options

    def test_a_restore_commits_and_a_cancellation_aborts(self):
        lines = self.lines()
        job, restore = self.prepare(lines, {"parallelism.default": 1, "no-shuffle": True})
        lines.write(50)
        job.wait_for(lambda: job.metric("in.numRecordsIn") == 150, "the events")
        job.cancel()
        wait_for(lambda: self.transactions(lines, "aborted"), "the abort of the unprepared transaction")
        self.assertEqual(lines.read(), [])
        lines.check(self.start(lines, restore), counted=False)

    def test_a_restore_aborts_the_transactions_after_its_savepoint(self):
        lines = self.lines()
        job, restore = self.prepare(lines, {"parallelism.default": 1, "no-shuffle": True})
        lines.write(50)
        job.wait_for(lambda: job.metric("in.numRecordsIn") == 150, "the events")
        # This one hands a second transaction to Flink, so the cancellation must leave it open.
        job.savepoint()
        job.cancel()
        copy = f"{lines.scope}/copy"
        lines.cli("stream", "create", copy)
        self.start(lines, restore | {"to": copy}).wait_for(lambda: lines.cli("read", copy), "the copy's output")
        self.assertEqual(self.transactions(lines, "aborted"), [])
        lines.check(self.start(lines, restore | {"parallelism.default": 2}), counted=False)
        wait_for(lambda: len(self.transactions(lines, "aborted")) == 1, "the abort of the second transaction")

    def test_a_restart_before_the_first_checkpoint_aborts_the_prepared_transactions(self):
        lines = self.lines()
        # A restart does not use a savepoint, so its transaction belongs to no checkpoint.
        failure = RESTARTS | {"fail-at": 100, "fail-after-checkpoints": 0}
        job, _ = self.prepare(lines, failure | {"parallelism.default": 1, "no-shuffle": True})
        lines.write(1)
        job.wait_for(lambda: job.failures() and job.metric("in.numRecordsIn") == 101, "the restart")
        job.checkpoint()
        lines.check(job, counted=False)
        # An id ends with the transaction's number.
        wait_for(lambda: any(one.endswith("00000000") for one in self.transactions(lines, "aborted")), "the abort")

    def test_the_default_lease_gives_way_to_the_limit_of_the_server(self):
        self.controller = self.server("--transaction-lease-max-seconds", "10m").controller
        lines = self.lines()
        lines.write(100)
        lines.check(self.start(lines))

    def test_a_job_without_checkpoints_says_that_it_commits_only_at_its_end(self):
        lines = self.lines()
        lines.write(10)
        job = self.start(lines, {INTERVAL: None})
        job.wait_for(lambda: f"nothing visible to {lines.output}" in shared["flink"].log.read_text(), "the warning")
        lines.cli("stream", "seal", lines.input)
        job.finish()
        lines.check(job)

    def test_eight_subtasks_outlast_an_outage_in_the_default_heap(self):
        server = self.server()
        self.controller = server.controller
        lines = self.lines()
        options = flink.SHORT_RUN["JDK_JAVA_OPTIONS"] + " -Xmx512m -XX:+ExitOnOutOfMemoryError"
        with contextlib.closing(Flink(self.path("flink"), {"JDK_JAVA_OPTIONS": options})) as process:
            self.cluster = process.cluster()
            job = self.start(lines, AT_LEAST_ONCE | {"flood": 1000, "parallelism.default": 8, INTERVAL: None})
            job.wait_for(lambda: job.metric("Writer.numRecordsIn"), "the first events")
            server.freeze()
            counts = []

            def is_blocked():
                counts.append(job.metric("Writer.numRecordsIn"))
                return counts[-4:] == [counts[-1]] * 4

            job.wait_for(is_blocked, "the writers to fill their memory", pause_s=1)
            server.thaw()
            job.wait_for(lambda: job.metric("Writer.numRecordsIn") > counts[-1], "the writers to go on")
            self.assertEqual(job.failures(), [])

    def test_an_unknown_transaction_fails_the_job(self):
        lines = self.lines()
        job, restore = self.prepare(lines, {})
        job.cancel()
        lines.cli("stream", "delete", lines.output, "--seal")
        lines.cli("stream", "create", lines.output)
        self.assertRegex(self.start(lines, restore).failure(), r"cannot commit \d+ events.* has no transaction")
        lines.write(1)
        self.start(lines, restore | {"sink.lost-transaction": "skip-unknown"}).wait_for(lines.read, "the next line")

    def test_a_transaction_lives_while_its_job_runs_and_then_expires(self):
        lines = self.lines()
        job, restore = self.prepare(lines, {"parallelism.default": 1, "sink.transaction-lease": "10s"})
        time.sleep(15)  # longer than the lease
        self.assertEqual(self.transactions(lines, "aborted"), [])
        job.cancel()
        wait_for(lambda: self.transactions(lines, "aborted"), "the lease to expire", pause_s=0.5)
        for choice in ("fail", "skip-unknown"):
            failure = self.start(lines, restore | {"sink.lost-transaction": choice}).failure()
            self.assertRegex(failure, "cannot commit 100 events.* its lease expired.* The lease is 10 s")
        lines.write(1)
        self.start(lines, restore | {"sink.lost-transaction": "skip"}).wait_for(lines.read, "the next line")


@unittest.skipIf(os.environ.get("FLINK_VERSION") == "1.20", "the released files are those of Flink 2.3")
class ReleasedTest(FlinkCase):
    """tests/released/README.md describes the files."""

    def test_the_options_stay(self):
        now = set(shared["flink"].ask("options", {}))
        corrected = {one["released"]: one["now"] for one in json.loads(interface("corrected.json")).values()}
        released = {corrected.get(fact, fact) for fact in interface("flink-options.txt").splitlines()}
        # An option may become optional, but not required.
        self.assertEqual({fact for fact in released - now if not fact.endswith(" is required")}, set())
        self.assertEqual({fact for fact in now - released if fact.endswith(" is required")}, set())

    def test_the_public_classes_stay(self):
        now = java_surface(shared["jar"].parent / "classes/io/millrace/flink")
        self.assertEqual(java_breaks(interface("flink-classes.txt"), now), [])

    def test_a_savepoint_commits_its_transactions_and_goes_on(self):
        for savepoint in map(Path, files_of_releases("savepoint")):
            data = unpack(savepoint.with_name("clients.tar.xz"), self.directory)
            # The server has moved. After a restore, it would commit no transaction of the savepoint.
            for origin in Path(data).glob("origin-*"):
                origin.unlink()
            server = Server(data, "--config", savepoint.with_name("clients.conf"))
            self.addCleanup(server.close)
            lines = Lines(server.start().controller, "flink", segments=None)
            lines.written = lines.cli("read", lines.input).splitlines()
            self.assertEqual(lines.read(), [])
            # Flink claims no savepoint by default, so it leaves these files alone.
            job = self.start(lines, {RESTORE: savepoint.as_uri(), "parallelism.default": 3})
            lines.write(100)
            lines.check(job)
            job.cancel()
            state = (savepoint / "_metadata").read_bytes().hex()
            self.assertEqual(sum(one.replace("-", "") in state for one in self.transactions(lines, "committed")), 2)


class FollowTest(FlinkCase):
    def follow(self, lines, *options):
        return run("flink", "follow", lines.input, *options, controller=self.controller)

    def test_refusals(self):
        lines = self.lines()
        job = self.start(lines)
        flink_at = ("--flink", self.cluster.url)
        self.refused(self.follow(lines, *flink_at, "--job", job.id), 1, "'jobmanager.scheduler: adaptive'")
        self.refused(self.follow(lines, *flink_at, "--job", "0" * 32), 1, "Flink has no job 000")
        self.refused(self.follow(lines, "--flink", f"http://{shared['server'].http}"), 1, "Flink's REST API")
        nobody = f"http://127.0.0.1:{reserve_port()}"
        self.refused(self.follow(lines, "--flink", nobody, "--timeout", "1"), 1, "cannot use Flink")
        for bad in (("--job", "../x"), ("--job", ""), ("--flink", "ftp://x"), ("--min", "3", "--max", "2")):
            self.refused(self.follow(lines, *bad), 2, bad[0])
        for bad in (("--pin", ""), ("--flink-user", "alone")):
            self.refused(self.follow(lines, *bad), 2, bad[0])

    def test_a_proxy_gets_the_current_login(self):
        lines = self.lines()
        secret = write_private(self.path("secret"), "first\n")
        seen = []

        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                seen.append(self.headers["Authorization"])
                write_private(secret, "second\n")
                self.send_error(503 if len(seen) == 1 else 401)

            def log_message(self, *_):
                pass

        proxy = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Proxy))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.shutdown)
        address = ("--flink", f"http://127.0.0.1:{proxy.server_port}", "--timeout", "60")
        for login in (("--flink-token-file", secret), ("--flink-user", "ada", "--flink-password-file", secret)):
            self.refused(self.follow(lines, *address, *login), 1, "401. Give a valid login")
        self.assertEqual(seen, ["Bearer first", "Bearer second", f"Basic {base64.b64encode(b'ada:second').decode()}"])

    def use_the_adaptive_scheduler(self):
        prefix = "jobmanager.adaptive-scheduler."
        quick = ("scaling-interval.min", "executing.cooldown-after-rescaling", "resource-stabilization-timeout")
        quick += ("executing.resource-stabilization-timeout", "submission.resource-stabilization-timeout")
        settings = {"jobmanager.scheduler": "adaptive", **{prefix + name: "100ms" for name in quick}}
        self.cluster = shared["flink"].cluster(3, **settings)

    def test_a_slow_job_grows_beyond_its_segments_and_its_pinned_sink_stays(self):
        self.use_the_adaptive_scheduler()
        lines = self.lines()
        # Two subtasks count 40 lines a second.
        job = self.start(lines, RESTARTS | {"pause-us": 50_000, "pin-sink": True, INTERVAL: "1h"})
        follower = spawn(
            "flink",
            "follow",
            lines.input,
            "--flink",
            self.cluster.url,
            "--max",
            "3",
            controller=self.controller,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.enterContext(follower)
        self.addCleanup(follower.kill)

        def bounds():
            return sorted(one["parallelism"]["upperBound"] for one in job.rest("/resource-requirements").values())

        job.wait_for(lambda: job.state() == "RUNNING", "the start")
        wait_for(lambda: lines.write(2000) and bounds() == [1, 3, 3], "a step up", seconds=2 * PATIENCE_S, pause_s=2)
        follower.terminate()
        said = follower.communicate(timeout=PATIENCE_S)[0]
        self.assertRegex(said, r"(?s)Writer.* keeps its own parallelism 1.*scaling up from 2 to 3: 'Source: in")

    def test_the_job_follows_its_stream(self):
        self.use_the_adaptive_scheduler()
        lines = self.lines()
        job = self.start(lines, RESTARTS | {"parallelism.default": 1})
        command = ("flink", "follow", lines.input, "--flink", self.cluster.url)
        waits = ("--up-after-seconds", "0", "--down-after-seconds", "0")
        follower = spawn(*command, *waits, controller=self.controller, stdout=subprocess.PIPE, text=True)
        self.enterContext(follower)
        self.addCleanup(follower.kill)
        for segments, parallelism in ((4, 3), (1, 1)):
            self.write_through_scales(lines, segments)
            job.wait_for(lambda: job.parallelism() == parallelism, f"parallelism {parallelism}")
            lines.write(200)
            lines.check(job)
        lines.cli("stream", "seal", lines.input)
        said = follower.communicate(timeout=PATIENCE_S)[0]
        self.assertRegex(said, "(?s)4 segments: scaling up from 1 to 4.*1 segment: scaling down.*the job has finished")
        self.assertEqual(follower.returncode, 0)


class KillTest(FlinkCase):
    def test_the_server_and_the_job_manager(self):
        server = self.server()
        self.controller = server.controller
        lines = self.lines(2)
        retain = {"execution.checkpointing.externalized-checkpoint-retention": "RETAIN_ON_CANCELLATION"}
        restore = {}
        chance = random.Random(SEED)
        for life, parallelism in enumerate((2, 3)):
            with contextlib.closing(Flink(self.path(f"flink{life}"))) as process:
                self.cluster = process.cluster()
                job = self.start(lines, retain | restore | {"parallelism.default": parallelism, "pause-us": 1000})
                lines.write(100)
                lines.check(job)
                self.write_through_scales(lines, 5, 4)
                server.kill()
                server.start()
                self.write_through_scales(lines, 1, 3)
                lines.check(job)
                self.assertEqual(job.failures(), [])
                lines.write(3000)
                lines.scale(2)
                enough = len(lines.read()) + chance.randrange(1, 1000)
                job.wait_for(lambda: len(lines.read()) >= enough, "a part of the output")
            complete = glob.glob(f"{process.directory}/checkpoints/*/chk-*/_metadata")
            restore = {RESTORE: max(complete, key=lambda path: int(re.search(r"chk-(\d+)", path)[1]))}
        self.cluster = shared["cluster"]
        lines.check(self.start(lines, restore))


@needs_zookeeper
class SecureClusterTest(FlinkCase, SecureTest):
    def test_a_killed_node_does_not_restart_the_job(self):
        scope = self.own_scope
        self.secrets.add_user("job", f"prn::/scope:{scope}/stream:in,READ;prn::/scope:{scope}/stream:out,READ_UPDATE")
        self.enterContext(mock.patch.dict(os.environ, MILLRACE_PROFILE=self.secrets.profile()))
        nodes = self.secure_cluster("--token-life-seconds", "6")
        self.controller = nodes.controllers
        lines = self.lines(4)
        login = {"tls-ca": str(self.secrets.pem), "user": "job", "password": self.secrets.passwords["job"]}
        self.assertIn("password", self.start(lines, login | {"password": "wrong"}).failure())
        job = self.start(lines, login)
        for number, segments in zip(NUMBERS, (6, 2, 5), strict=True):
            self.write_through_scales(lines, segments)
            nodes.kill(number)
            lines.write(200)
            lines.check(job)
            nodes.restart(number)
            nodes.wait_until_shared_by(*NUMBERS)
        savepoint = job.savepoint(stop=True)
        lines.write(200)
        lines.check(self.start(lines, {"profile": self.secrets.profile("job"), RESTORE: savepoint}))


class PageTest(FlinkCase):
    """Runs the lines of docs/use/flink.md, with free ports in place of the default ones."""

    def run_section(self, heading, server):
        section = (ROOT / "docs/use/flink.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        script = "".join(re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL))
        script = script.replace("127.0.0.1:9090", server.controller).replace("127.0.0.1:10090", server.http)
        script = script.replace("8081", str(reserve_port()))
        for name in ("scripts", "connectors"):
            Path(self.path(name)).symlink_to(ROOT / name)
        script = script.replace("scripts/flink.sh", str(flink.SCRIPT))
        environment = {"MILLRACE_CONTROLLER": server.controller, "HOME": self.directory} | flink.SHORT_RUN
        environment["PATH"] = f"{Path(MILLRACE).parent}:{os.environ['PATH']}"
        environment["JAVA_TOOL_OPTIONS"] = f"-Djava.io.tmpdir={self.directory} -Duser.home={self.directory}"
        done = subprocess.run(
            [
                "timeout",
                str(2 * PATIENCE_S),
                "bash",
                "-e",
                "-c",
                f"trap 'kill $(jobs -p) 2>/dev/null || :' EXIT\n{script}",
            ],
            cwd=self.directory,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done)
        return done.stdout + done.stderr

    def test_sql(self):
        self.assertRegex(self.run_section("SQL in five minutes", self.server()), r"\|\s+ada \|\s+42 \|")

    def test_the_catalog(self):
        self.assertRegex(self.run_section("The catalog", self.server()), r"\|\s+1234 \|")

    def test_the_elastic_job(self):
        self.assertIn("4 segments: the job runs with parallelism 4", self.run_section("An elastic job", self.server()))


if __name__ == "__main__":
    unittest.main()
