# SPDX-License-Identifier: Apache-2.0
"""Records and bookmarks in jobs and tables. flink_connector_test.py runs these cases."""

import json

from lib.flink import Job, Refused
from lib.flink_case import INTERVAL, NO_PERIODIC, RESTORE, FlinkCase, shared, with_clause
from lib.harness import reserve_port, wait_for
from lib.kafka import kcat

COLUMNS = """n INT, k STRING METADATA FROM 'key', headers MAP<STRING, BYTES> METADATA,
    at_time TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'"""


class TableCase(FlinkCase):
    def table(self, name, stream, columns, **options):
        options = {"connector": "millrace", "controller": self.controller, "stream": stream, "format": "json"} | options
        self.cluster.sql(f"CREATE TABLE {name} ({columns}) WITH ({with_clause(options)})")


class RecordTest(TableCase):
    def topic(self, lines, suffix=""):
        """Returns the topic's name and that of its stream."""
        if "kafka" not in lines.cli("scope", "list").split():
            lines.cli("scope", "create", "kafka")
        lines.cli("stream", "create", f"kafka/{lines.scope}{suffix}", "--partitions", "1")
        return lines.scope + suffix, f"kafka/{lines.scope}{suffix}"

    def consume(self, topic):
        return (
            kcat(shared["brokers"], "-C", "-e", "-q", "-Z", "-t", topic, "-f", r"%k|%h|%T|%s\n").decode().splitlines()
        )

    def test_tables_share_keys_headers_and_timestamps_with_kafka(self):
        lines = self.lines()
        topic, stream = self.topic(lines)
        self.cluster.session({"parallelism.default": 1})
        self.table("t", stream, f"{COLUMNS}, WATERMARK FOR at_time AS at_time", **{"format": "csv"})
        # Flink plans several rows of expressions as a union, which has no order.
        self.cluster.sql("INSERT INTO t VALUES (1, 'ä', MAP['h', x'41'], TO_TIMESTAMP_LTZ(1000, 3))")
        self.cluster.sql("""INSERT INTO t VALUES
            (2, CAST(NULL AS STRING), CAST(NULL AS MAP<STRING, BYTES>), TO_TIMESTAMP_LTZ(2000, 3))""")
        self.assertEqual(self.consume(topic), ["ä|h=A|1000|1", "NULL||2000|2"])
        kcat(shared["brokers"], "-P", "-Z", "-K:", "-H", "h=B", "-z", "lz4", "-t", topic, stdin=b"gone:\nb:4\n")
        rows = self.cluster.sql("SELECT n, k, CAST(headers['h'] AS STRING), YEAR(at_time) > 2020 FROM t", rows=3)
        self.assertEqual(rows, [["1", "ä", "A", "false"], ["2", None, None, "false"], ["4", "b", "B", "true"]])
        # The source does not end, so only the time of the producer's record can close the window.
        windows = "TABLE(TUMBLE(TABLE t, DESCRIPTOR(at_time), INTERVAL '1' MINUTE))"
        query = f"SELECT SUM(n) FROM {windows} GROUP BY window_start, window_end"
        self.assertEqual(self.cluster.sql(query, rows=1), [["3"]])

        self.table("routed", stream, COLUMNS, **{"sink.routing-key": "n"})
        self.table("plain", lines.input, COLUMNS)
        for name, reason in (("routed", "Mark that column as VIRTUAL"), ("plain", "is not a topic.*--partitions 1")):
            with self.assertRaisesRegex(Refused, reason):
                self.cluster.sql(f"INSERT INTO {name} VALUES (1, 'k', MAP['h', x'41'], TO_TIMESTAMP_LTZ(1000, 3))")

    def test_an_underscore_names_only_a_topic(self):
        lines = self.lines()
        topic, stream = self.topic(lines, "_own")
        lines.cli("stream", "create", f"{lines.scope}/a.b")
        self.cluster.session({"parallelism.default": 1})
        self.table("own", stream, "n INT")
        self.cluster.sql("INSERT INTO own VALUES (1)")
        self.assertEqual(len(self.consume(topic)), 1)
        self.table("mistyped", f"{lines.scope}/a_b", "n INT")
        with self.assertRaisesRegex(Refused, "no topic has the name"):
            self.cluster.sql("INSERT INTO mistyped VALUES (1)")

    def test_a_table_has_all_live_records_of_a_compacted_topic(self):
        lines = self.lines()
        topic, stream = self.topic(lines)
        lines.cli("stream", "update", stream, "--set", "cleanup.policy=compact")
        records = b"".join(b"hot:1\nkey%d:1\n" % number for number in range(999))
        kcat(shared["brokers"], "-P", "-K:", "-t", topic, stdin=records)
        lines.cli("storage", "erase")
        kcat(shared["brokers"], "-P", "-K:", "-t", topic, stdin=b"last:1\n")
        self.cluster.session({"parallelism.default": 1, "execution.runtime-mode": "batch"})
        for name, start in (("whole", "earliest"), ("since", "2020-01-01T00:00:00Z")):
            self.table(name, stream, "n INT", **{"format": "csv", "scan.start": start, "scan.end": "latest"})
            self.assertEqual(self.cluster.sql(f"SELECT SUM(n) FROM {name}", rows=1), [["1001"]])

    def test_only_a_job_from_before_a_deletion_behind_a_growth_fails(self):
        port = reserve_port()
        self.controller = self.server("--kafka-port", str(port), "--retention-period-seconds", "1").controller
        lines = self.lines()
        topic, stream = self.topic(lines)
        produce = (f"127.0.0.1:{port}", "-P", "-t", topic, "-X", "batch.num.messages=10", "-p")
        kcat(*produce, "0", stdin=b"1000\n")
        lines.cli("stream", "update", stream, "--partitions", "2")
        kcat(*produce, "1", stdin=b"1\n" * 900)
        lines.cli("stream", "update", stream, "--set", "retention.bytes=500")
        # A read would fail if the deletion overtook it.
        first_offset = (f"127.0.0.1:{port}", "-Q", "-t", f"{topic}:1:-2")
        wait_for(lambda: int(kcat(*first_offset).split()[-1]) > 0, "retention", pause_s=0.2)
        total = sum(map(int, lines.cli("read", stream).split()))
        for mode in ("batch", "streaming"):
            self.cluster.session({"parallelism.default": 1, "execution.runtime-mode": mode})
            for name, start in (("fresh", "earliest"), ("early", f"{stream}:0.0@0")):
                self.table(name, stream, "n INT", **{"format": "csv", "scan.start": start, "scan.end": "latest"})
            self.assertEqual(sum(int(row[0]) for row in self.cluster.sql("SELECT n FROM fresh")), total)
            with self.assertRaisesRegex(Refused, "before the head|a truncation of stream"):
                self.cluster.sql("SELECT n FROM early")

    def test_a_job_copies_whole_records_with_their_event_time(self):
        lines = self.lines()
        (source, source_stream), (target, target_stream) = self.topic(lines), self.topic(lines, "-copy")
        records = b"".join(b"key%d:%s\n" % (number, b"value" * (number % 3)) for number in range(100))
        kcat(shared["brokers"], "-P", "-Z", "-K:", "-H", "h=1", "-H", "h=2", "-t", source, stdin=records)
        options = {"from": source_stream, "to": target_stream, "scan.end": "latest", "parallelism.default": 1}
        self.start(lines, options | {"records": "yes"}).finish()
        self.assertEqual(len(self.consume(source)), 100)
        self.assertEqual(self.consume(target), self.consume(source))

    def test_a_stream_becomes_a_topic_under_its_job_and_scales_on(self):
        lines = self.lines(2)
        job = self.start(lines)
        self.write_through_scales(lines, 3)
        lines.check(job)
        for stream in (lines.input, lines.output):
            lines.cli("stream", "update", stream, "--partitions", "1", "--yes")
        self.write_through_scales(lines, 4, 1)
        lines.check(job)
        last = json.loads(lines.cli("read", lines.output, "--output", "json").splitlines()[-1])
        self.assertEqual(last["key"], last["payload"].split()[0])


class BookmarkTest(TableCase):
    def run_query(self, lines, mark, hints, settings=None):
        self.cluster.session(settings or {})
        text = {"format": "csv", "csv.field-delimiter": " ", "csv.disable-quote-character": "true"}
        self.table("clicks", lines.input, "k STRING, n INT", **text)
        sink = {"sink.delivery-guarantee": "exactly-once", "sink.routing-key": "k"}
        self.table("marked", lines.output, "k STRING, n INT, mark STRING", **text, **sink)
        query = f"INSERT INTO marked SELECT k, n, {mark} FROM clicks /*+ OPTIONS({with_clause(hints)}) */"
        job = Job(self.cluster, self.cluster.flink.ask("submit", {"sql": query}))
        self.addCleanup(job.cancel)
        return job

    def test_a_changed_query_goes_on_where_the_old_one_stopped(self):
        lines = self.lines(2)
        hints = {"scan.bookmark": "query", "scan.start": "bookmark:query"}
        self.write_through_scales(lines, 3)
        job = self.run_query(lines, "'old'", hints)
        job.wait_for(lambda: len(lines.read()) == len(lines.written), "the output")
        job.cancel()
        self.assertIn("is marked by a Flink job", self.run_query(lines, "'early'", hints).failure())
        lines.cli("bookmark", "unmark", f"{lines.scope}/query")

        # Only the savepoint can move the bookmark now. The stream scales before and after it.
        job = self.run_query(lines, "'old'", hints, NO_PERIODIC | {"parallelism.default": 1})
        self.write_through_scales(lines, 1, 4)
        job.wait_for(lambda: job.metric("Writer.numRecordsIn"), "the first new event", pause_s=0.5)
        job.savepoint(stop=True)
        job.finish()
        old = wait_for(lambda: len(lines.read()) > 400 and len(lines.read()), "the savepoint's output")
        self.write_through_scales(lines, 2)

        job = self.run_query(lines, "UPPER('new')", hints, {"parallelism.default": 3})
        self.write_through_scales(lines, 5)
        lines.cli("stream", "seal", lines.input)
        job.finish()
        rows = [line.split() for line in lines.read()]
        self.assertCountEqual([f"{key} {number}" for key, number, _ in rows], lines.written)
        self.assertEqual([mark for *_, mark in rows].count("old"), old)
        self.assertGreaterEqual([mark for *_, mark in rows].count("NEW"), 800)

        # The bookmark now lies at the end of the sealed stream.
        self.run_query(lines, "'late'", {"scan.start": f"bookmark:{lines.scope}/query"}).finish()
        self.assertEqual(len(lines.read()), len(lines.written))

    def test_only_a_restored_job_gets_a_marked_bookmark(self):
        lines = self.lines()
        options = {"scan.bookmark": "shared", "scan.start": "bookmark:shared"}

        def is_marked():
            return json.loads(lines.cli("bookmark", "describe", f"{lines.scope}/shared", "--output", "json"))["marked"]

        same_id = options | {"$internal.pipeline.job-id": "1" * 32}
        first = self.start(lines, same_id)
        lines.write(100)
        lines.check(first)
        self.assertIn("is marked by a Flink job", self.start(lines, options).failure())
        savepoint = first.savepoint()
        first.cancel()
        self.assertTrue(is_marked())
        # One cluster takes a job id only once.
        self.cluster = shared["flink"].cluster()
        for other in (same_id, {"scan.start": "bookmark:shared"}):
            self.assertIn("is marked by a Flink job", self.start(lines, other).failure())
        restored = self.start(lines, options | {RESTORE: savepoint})
        lines.write(100)
        lines.check(restored)
        restored.savepoint(stop=True)
        wait_for(lambda: not is_marked(), "the end of the mark")

    def test_bounded_runs_read_each_event_once(self):
        lines = self.lines(2)
        options = {"scan.bookmark": "runs", "scan.start": "bookmark:runs", "scan.end": "latest", "no-shuffle": "yes"}
        for segments in (3, 1, 2):
            self.write_through_scales(lines, segments)
            job = self.start(lines, options)
            job.finish()
            self.assertCountEqual(lines.read(), lines.written)
        self.assertIn("does not exist", self.start(lines, {"scan.start": "bookmark:other"}).failure())
        batch = {"execution.runtime-mode": "batch", INTERVAL: None}
        self.assertIn("a batch job has no checkpoints", self.start(lines, options | batch).failure())
