# SPDX-License-Identifier: Apache-2.0
"""Our connector (connectors/flink) in a real Flink, against real servers. Building it also runs its unit tests.

FLINK_VERSION chooses 2.3 or 1.20. FLINK_LONG=1 adds what only scripts/nightly.sh runs.
"""

import contextlib
import glob
import json
import os
import random
import re
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path
from unittest import mock

from lib import ROOT, flink
from lib.flink import KEYS, Flink, Lines, Refused
from lib.harness import MILLRACE, PATIENCE_S, Server, SystemTest, reserve_port, run, spawn, succeed, wait_for
from lib.nodes import NUMBERS, needs_zookeeper
from lib.releases import files_of_releases, java_breaks, java_surface, unpack
from lib.secure import Secrets, SecureTest, secure_server, write_private

only_long = unittest.skipUnless(os.environ.get("FLINK_LONG"), "takes long, so only scripts/nightly.sh runs it")
RESTARTS = {
    "restart-strategy.type": "fixed-delay",
    "restart-strategy.fixed-delay.attempts": 3,
    "restart-strategy.fixed-delay.delay": "0s",
}
RESTORE = "execution.state-recovery.path"
INTERVAL = "execution.checkpointing.interval"
shared = {}


def setUpModule():
    """A virtual machine and a cluster take long to start, so the cases share them."""
    shared["jar"] = flink.build()
    directory = tempfile.mkdtemp(prefix="millrace-test-")
    unittest.addModuleCleanup(shutil.rmtree, directory, ignore_errors=True)
    shared["flink"] = Flink(f"{directory}/flink")
    unittest.addModuleCleanup(shared["flink"].close)
    # Small buffers fill with few events.
    shared["cluster"] = shared["flink"].cluster(**{"taskmanager.memory.segment-size": "4kb"})
    shared["server"] = Server(f"{directory}/data").start()
    unittest.addModuleCleanup(shared["server"].close)


def with_clause(options):
    return ", ".join(f"'{name}' = '{value}'" for name, value in options.items())


class FlinkCase(SystemTest):
    def setUp(self):
        super().setUp()
        self.cluster = shared["cluster"]
        self.controller = shared["server"].controller

    def lines(self, segments=1):
        return Lines(self.controller, self._testMethodName.replace("_", "-"), segments)

    def start(self, lines, options=None):
        job = self.cluster.start(lines.options | (options or {}))
        self.addCleanup(job.cancel)
        return job

    def write_through_scales(self, lines, *counts):
        for count in counts:
            lines.write(200)
            lines.scale(count)
        lines.write(200)

    def transactions(self, lines, status):
        return re.findall(rf"^(\S{{36}})\s+{status}\b", lines.cli("transaction", "list", lines.output), re.MULTILINE)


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
            # The successor that stays runs far ahead of those that wait for a checkpoint.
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

    @only_long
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
        job = self.start(lines, {INTERVAL: "1d", "execution.checkpointing.min-pause": "1d"} | options)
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

    def test_an_unknown_transaction_fails_the_job(self):
        lines = self.lines()
        job, restore = self.prepare(lines, {})
        job.cancel()
        lines.cli("stream", "delete", lines.output, "--seal")
        lines.cli("stream", "create", lines.output)
        self.assertRegex(self.start(lines, restore).failure(), r"cannot commit \d+ events.* has no transaction")
        lines.write(1)
        self.start(lines, restore | {"sink.lost-transaction": "skip-unknown"}).wait_for(lines.read, "the next line")

    @only_long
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
        for path in files_of_releases("flink-options.txt"):
            released = set(Path(path).read_text().splitlines())
            # An option may become optional, but not required.
            self.assertEqual({fact for fact in released - now if not fact.endswith(" is required")}, set(), path)
            self.assertEqual({fact for fact in now - released if fact.endswith(" is required")}, set(), path)

    def test_the_public_classes_stay(self):
        now = java_surface(shared["jar"].parent / "classes/io/millrace/flink")
        for path in files_of_releases("flink-classes.txt"):
            self.assertEqual(java_breaks(Path(path).read_text(), now), [], path)

    def test_a_savepoint_commits_its_transactions_and_goes_on(self):
        for savepoint in map(Path, files_of_releases("savepoint")):
            data = unpack(savepoint.with_name("clients.tar.xz"), self.directory)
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


class SqlTest(FlinkCase):
    def table(self, stream, columns, **options):
        options = {"connector": "millrace", "controller": self.controller, "stream": stream, "format": "json"} | options
        self.cluster.sql(f"CREATE TABLE t ({columns}) WITH ({with_clause(options)})")

    def test_one_table_serves_batch_and_streaming(self):
        lines = self.lines(4)
        columns = """k STRING, n INT, segment STRING METADATA VIRTUAL, `offset` BIGINT METADATA VIRTUAL,
            at_time AS TO_TIMESTAMP_LTZ(n, 0), WATERMARK FOR at_time AS at_time"""
        options = {"sink.routing-key": "k", "sink.delivery-guarantee": "exactly-once"}
        self.cluster.session({"execution.runtime-mode": "batch", INTERVAL: None})
        self.table(lines.input, columns, **options)
        self.cluster.sql("INSERT INTO t VALUES ('ä', 1), ('ä', 2), ('b', 3)")
        run("write", lines.input, "--key", "ä", controller=self.controller, stdin='{"k":"ä","n":4}'.encode())
        lines.scale(1)
        run("write", lines.input, controller=self.controller, stdin=b'{"k":"b","n":70}')
        rows = self.cluster.sql("SELECT k, SUM(n), COUNT(DISTINCT segment), MIN(`offset`) FROM t GROUP BY k")
        self.assertEqual(sorted(row[:3] for row in rows), [["b", "73", "2"], ["ä", "7", "1"]])
        self.assertIn("0", [row[3] for row in rows])

        self.cluster.session({})
        self.table(lines.input, columns, **options)
        windows = "TABLE(TUMBLE(TABLE t, DESCRIPTOR(at_time), INTERVAL '1' MINUTE))"
        # The source does not end, so only a watermark can close the window.
        query = f"SELECT SUM(n) FROM {windows} GROUP BY window_start, window_end"
        self.assertEqual(self.cluster.sql(query, rows=1), [["10"]])
        for hint, rows in (("'scan.end' = '2200-01-01T00:00Z'", 5), ("'scan.end' = '2001-01-01T00:00Z'", 0)):
            self.assertEqual(len(self.cluster.sql(f"SELECT n FROM t /*+ OPTIONS({hint}) */")), rows)

    def test_a_bad_option_names_itself(self):
        for name, value in (("scan.strat", "latest"), ("scan.start", "soon"), ("sink.routing-key", "other")):
            self.cluster.session({})
            self.table("s/t", "k STRING", **{name: value})
            with self.assertRaisesRegex(Refused, f"invalid option '{name}'|Unsupported options:\\s+{name}"):
                self.cluster.sql("INSERT INTO t SELECT * FROM t")

    def test_a_bad_event_names_its_position(self):
        lines = self.lines()
        lines.write(1)
        self.cluster.session({})
        self.table(lines.input, "k STRING")
        with self.assertRaisesRegex(Refused, f"cannot decode the event at {lines.input}:0.0@0"):
            self.cluster.sql("SELECT * FROM t")


class CatalogTest(FlinkCase):
    def use_catalog(self, server, mode, **options):
        self.cluster.session({"execution.runtime-mode": mode} | ({INTERVAL: None} if mode == "batch" else {}))
        options = {"type": "millrace", "controller": server.controller, "registry": f"http://{server.http}"} | options
        self.cluster.sql(f"CREATE CATALOG m WITH ({with_clause(options)})")
        self.cluster.sql("USE CATALOG m")

    def registry(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        url = f"http://{shared['server'].http}/registry/{path}"
        with urllib.request.urlopen(urllib.request.Request(url, data, {"Content-Type": "application/json"})) as reply:
            return json.load(reply)

    def test_streams_with_schemas_are_tables(self):
        sql = self.cluster.sql
        self.use_catalog(shared["server"], "batch")
        sql("CREATE DATABASE `my-shop`")
        sql("USE `my-shop`")
        columns = "`select` STRING NOT NULL, n BIGINT, price DECIMAL(6, 2), tags ARRAY<STRING>"
        sql(f"CREATE TABLE `orders.v-1` ({columns}) DISTRIBUTED BY (`select`) INTO 4 BUCKETS")
        values = "('it''s; --', 9007199254740993, 1.5, ARRAY['ä']), ('b', CAST(NULL AS BIGINT), 2, ARRAY['x'])"
        sql(f"INSERT INTO `orders.v-1` VALUES {values}")
        described = succeed("stream", "describe", "my-shop/orders.v-1", controller=self.controller)
        self.assertIn(b"4 segments", described)
        self.assertIn("'sink.routing-key' = 'select'", sql("SHOW CREATE TABLE `orders.v-1`")[0][0])
        subject = "my-shop/subjects/orders.v-1-value/versions"
        self.assertEqual(self.registry(subject), [1])

        schema = json.loads(self.registry(f"{subject}/1")["schema"])
        schema["fields"].append({"name": "shop", "type": "string", "default": "web"})
        # A schema must not be able to send the job, and its password, to another address.
        schema["flinkOptions"]["controller"] = "not an address"
        self.registry(subject, {"schema": json.dumps(schema)})
        rows = [["b", None, "2.00", "x", "web"], ["it's; --", "9007199254740993", "1.50", "ä", "web"]]
        query = "SELECT `select`, n, price, tags[1], shop FROM `my-shop`.`orders.v-1`"
        self.assertCountEqual(sql(query), rows)
        self.use_catalog(shared["server"], "streaming", **{"default-database": "my-shop"})
        self.assertCountEqual(sql(query, rows=2), rows)

        for stream in ("plain", "json"):
            succeed("stream", "create", f"my-shop/{stream}", controller=self.controller)
        self.registry("my-shop/subjects/json-value/versions", {"schemaType": "JSON", "schema": "{}"})
        for statement, reason in (
            ("SELECT * FROM plain", "'plain' not found"),
            ("SELECT * FROM `../x?y`", "not found"),
            ("SELECT * FROM `json`", "its schema is JSON"),
            ('CREATE TABLE t (`a"b` INT)', 'Illegal character in: a"b'),
            ("CREATE TABLE t (a INT, b AS a + 1)", "only plain columns"),
            ("CREATE TABLE t (a INT) WITH ('format' = 'csv')", "cannot have the option 'format'"),
            ("CREATE TABLE t (a INT) WITH ('scan.start' = 'soon')", "invalid option 'scan.start'"),
            ("CREATE TABLE `orders.v-1` (a INT)", "already exists"),
            ("DROP DATABASE `my-shop` CASCADE", "not empty|currently in use"),
        ):
            with self.assertRaisesRegex(Refused, reason):
                sql(statement)
        self.assertEqual(sql("SHOW TABLES"), [["json"], ["orders.v-1"]])
        sql("DROP TABLE `orders.v-1`")
        self.assertEqual(succeed("stream", "list", "my-shop", controller=self.controller).split(), [b"json", b"plain"])
        self.assertEqual(self.registry("my-shop/subjects"), ["json-value"])

    def test_the_format_avro_confluent_registers_evolves_writes_and_reads(self):
        lines = self.lines()
        options = {"connector": "millrace", "controller": self.controller, "stream": lines.input}
        options |= {"format": "avro-confluent", "avro-confluent.subject": "in-value"}
        options["avro-confluent.url"] = f"http://{shared['server'].http}/registry/{lines.scope}"
        self.cluster.session({"execution.runtime-mode": "batch", INTERVAL: None})
        for name, columns in (("v1", "n INT"), ("v2", "n BIGINT, note STRING"), ("v3", "n STRING")):
            self.cluster.sql(f"CREATE TABLE {name} ({columns}) WITH ({with_clause(options)})")
        self.cluster.sql("INSERT INTO v1 VALUES (1)")
        self.cluster.sql("INSERT INTO v2 VALUES (2, 'new')")
        with self.assertRaisesRegex(Refused, "error code: 409"):
            self.cluster.sql("INSERT INTO v3 VALUES ('three')")
        self.assertEqual(self.registry(f"{lines.scope}/subjects/in-value/versions"), [1, 2])
        self.assertEqual(self.cluster.sql("SELECT * FROM v2"), [["1", None], ["2", "new"]])
        decoded = lines.cli("read", lines.input, "--decode").splitlines()
        self.assertEqual([json.loads(line)["n"] for line in decoded], [1, 2])

    @only_long
    def test_a_secure_server(self):
        secrets = Secrets(self.path("secrets"))
        server = self.enterContext(contextlib.closing(secure_server(self.path("data"), secrets))).start()
        options = {"registry": f"https://{server.http}", "tls-ca": secrets.pem}
        self.use_catalog(server, "batch", **options, user="admin", password=secrets.passwords["admin"])
        for statement in ("CREATE DATABASE s", "CREATE TABLE s.t (n INT)", "INSERT INTO s.t VALUES (7)"):
            self.cluster.sql(statement)
        token = write_private(self.path("token"), secrets.bearer("admin"))
        self.use_catalog(server, "batch", **options, **{"token-file": token})
        self.assertEqual(self.cluster.sql("SELECT * FROM s.t"), [["7"]])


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

    def test_the_job_follows_its_stream(self):
        prefix = "jobmanager.adaptive-scheduler."
        quick = ("scaling-interval.min", "executing.cooldown-after-rescaling", "resource-stabilization-timeout")
        quick += ("executing.resource-stabilization-timeout", "submission.resource-stabilization-timeout")
        settings = {"jobmanager.scheduler": "adaptive", **{prefix + name: "100ms" for name in quick}}
        self.cluster = shared["flink"].cluster(3, **settings)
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


@only_long
class KillTest(FlinkCase):
    def test_the_server_and_the_job_manager(self):
        server = self.server()
        self.controller = server.controller
        lines = self.lines(2)
        retain = {"execution.checkpointing.externalized-checkpoint-retention": "RETAIN_ON_CANCELLATION"}
        restore = {}
        chance = random.Random(int(os.environ.get("MILLRACE_SEED", "1")))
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


@only_long
@needs_zookeeper
class SecureClusterTest(FlinkCase, SecureTest):
    def test_a_killed_node_does_not_restart_the_job(self):
        scope = self._testMethodName.replace("_", "-")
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

    @only_long
    def test_the_catalog(self):
        self.assertRegex(self.run_section("The catalog", self.server()), r"\|\s+1234 \|")

    @only_long
    def test_the_elastic_job(self):
        self.assertIn("4 segments: the job runs with parallelism 4", self.run_section("An elastic job", self.server()))


if __name__ == "__main__":
    unittest.main()
