# SPDX-License-Identifier: Apache-2.0
"""The tables and the catalog. flink_connector_test.py runs these cases."""

import contextlib
import json
import os
import time
import urllib.request
from pathlib import Path
from unittest import mock

from lib.flink import Job, Refused
from lib.flink_case import INTERVAL, FlinkCase, shared, with_clause
from lib.harness import run, succeed, wait_for
from lib.secure import Secrets, secure_server, write_private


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

    def test_all_changes_of_a_row_go_to_one_segment(self):
        lines = self.lines(4)
        values = ", ".join(f"({number % 20})" for number in range(60))
        insert = f"INSERT INTO t SELECT k, COUNT(*) FROM (VALUES {values}) AS clicks (k) GROUP BY k"
        keyed = "k INT, n BIGINT, PRIMARY KEY (k) NOT ENFORCED"
        for stream, columns, identity in ((lines.input, keyed, "k"), (lines.output, "k INT, n BIGINT", "kn")):
            self.cluster.session({})
            self.table(stream, columns, format="debezium-json")
            self.cluster.sql(insert)
            segments = {}
            for event in map(json.loads, lines.cli("read", stream, "--output", "json").splitlines()):
                change = json.loads(event["payload"])
                row = change["after"] or change["before"]
                segments.setdefault(tuple(row[name] for name in identity), set()).add(event["segment"])
            self.assertEqual({len(used) for used in segments.values()}, {1})
            self.assertGreater(len(set.union(*segments.values())), 1)
        self.cluster.session({})
        self.table(lines.input, keyed, format="debezium-json", **{"sink.routing-key": "k;n"})
        with self.assertRaisesRegex(Refused, "'sink.routing-key': an update of a column outside the primary key"):
            self.cluster.sql(insert)

    def test_a_null_of_the_format_raw_names_its_cause(self):
        self.cluster.session({})
        self.table(self.lines().input, "k STRING", format="raw")
        with self.assertRaisesRegex(Refused, "the serializer has made no bytes of a record"):
            self.cluster.sql("INSERT INTO t VALUES (CAST(NULL AS STRING))")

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

    def test_a_stream_without_a_schema_is_neither_adopted_nor_dropped(self):
        lines = self.lines()
        lines.write(10)
        self.use_catalog(shared["server"], "batch", **{"default-database": lines.scope})
        for statement in ("CREATE TABLE `in` (n INT)", "CREATE TABLE `in` AS SELECT 1 AS n"):
            with self.assertRaisesRegex(Refused, "exists, but has no schema.*millrace schema register"):
                self.cluster.sql(statement)
        self.cluster.sql("CREATE TABLE IF NOT EXISTS `in` (n INT)")
        self.cluster.sql("DROP TABLE IF EXISTS `in`")
        self.assertEqual(self.registry(f"{lines.scope}/subjects"), [])
        self.assertEqual(lines.cli("read", lines.input).splitlines(), lines.written)

        self.registry(f"{lines.scope}/subjects/refused-value/versions", {"schema": '"string"'})
        with self.assertRaisesRegex(Refused, "with 409"):
            self.cluster.sql("CREATE TABLE refused (n INT)")
        self.assertEqual(lines.cli("stream", "list", lines.scope).split(), ["in", "out"])

    def test_timestamps_scaling_and_retention(self):
        lines = self.lines()
        sql = self.cluster.sql
        self.use_catalog(shared["server"], "batch", **{"default-database": lines.scope, "timeout": "1 min"})
        columns = "a TIMESTAMP_LTZ(3) NOT NULL, b TIMESTAMP_LTZ, c TIMESTAMP, d TIMESTAMP(3), e TIMESTAMP"
        sql(f"CREATE TABLE t ({columns}) WITH ('stream.target-rate' = '1000 events/s', 'stream.retention' = '7 d')")
        lines.cli("stream", "create", f"{lines.scope}/u", "--target-rate", "1000events/s", "--retention", "7d")
        made, wanted = (
            json.loads(lines.cli("stream", "describe", f"{lines.scope}/{name}", "--output", "json")) for name in "tu"
        )
        self.assertEqual((made["scaling"], made["retention"]), (wanted["scaling"], wanted["retention"]))
        early = "TIMESTAMP '1969-12-31 23:59:59.999998'"
        instants = "TO_TIMESTAMP_LTZ(1001, 3), TO_TIMESTAMP_LTZ(2002, 3)"
        sql(f"INSERT INTO t VALUES ({instants}, {early}, {early}, CAST(NULL AS TIMESTAMP))")
        row = ["1970-01-01T00:00:01.001Z", "1970-01-01T00:00:02.002Z", "1969-12-31T23:59:59.999998"]
        self.assertEqual(sql("SELECT * FROM t"), [[*row, "1969-12-31T23:59:59.999", None]])
        # Avro writes a union's branch, and then a zigzag number: 1001, 2,002,000, -2, -1 and null.
        stored = succeed("read", f"{lines.scope}/t", controller=self.controller)
        self.assertEqual(stored[5:-1].hex(" "), "d2 0f 02 a0 b1 f4 01 02 03 02 01 00")
        sql("CREATE TEMPORARY TABLE timed (WATERMARK FOR a AS a) LIKE t")
        self.assertEqual(sql("SELECT c FROM timed"), [row[2:]])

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

    def test_a_secure_server(self):
        secrets = Secrets(self.path("secrets"))
        server = self.enterContext(contextlib.closing(secure_server(self.path("data"), secrets))).start()
        options = {"registry": f"https://{server.http}", "tls-ca": secrets.pem}
        self.use_catalog(server, "batch", **options, user="admin", password=secrets.passwords["admin"])
        for statement in ("CREATE DATABASE s", "CREATE TABLE s.t (n INT)", "INSERT INTO s.t VALUES (7)"):
            self.cluster.sql(statement)
        password = write_private(self.path("password"), secrets.passwords["admin"])
        token = write_private(self.path("token"), secrets.bearer("admin"))
        for number, login in enumerate(({"user": "admin", "password-file": password}, {"token-file": token})):
            self.use_catalog(server, "streaming", **options, **login)
            plan = self.path(f"plan{number}.json")
            self.cluster.sql(f"COMPILE PLAN '{plan}' FOR INSERT INTO s.t SELECT * FROM s.t")
            kept = Path(plan).read_text() + self.cluster.sql("SHOW CREATE TABLE s.t")[0][0]
            for secret in (password, token):
                self.assertNotIn(Path(secret).read_text().strip(), kept)
            self.assertEqual(self.cluster.sql("SELECT * FROM s.t", rows=1), [["7"]])

        # A running job meets a new schema after its first token has expired.
        self.cluster.sql("CREATE TABLE s.`copy` (n INT)")
        life_s = 20
        write_private(token, secrets.bearer("admin", life_s))
        self.enterContext(mock.patch.dict(os.environ, MILLRACE_PROFILE=secrets.profile()))

        def copied():
            write_private(token, secrets.bearer("admin", life_s))
            return len(succeed("read", "s/copy", "--output", "json", controller=server.controller).splitlines())

        job = Job(self.cluster, self.cluster.flink.ask("submit", {"sql": "INSERT INTO s.`copy` SELECT * FROM s.t"}))
        self.addCleanup(job.cancel)
        job.wait_for(copied, "the first row", pause_s=0.5)
        expired = time.time() + life_s
        write_private(token, secrets.bearer("admin"))
        wait_for(lambda: time.time() > expired, "the first token to expire", pause_s=1)
        table = {"connector": "millrace", "controller": server.controller, "stream": "s/t", "format": "avro-confluent"}
        table |= {"tls-ca": secrets.pem, "token-file": token, "avro-confluent.subject": "t-value"}
        table["avro-confluent.url"] = f"https://{server.http}/registry/s"
        table |= {"avro-confluent.bearer-auth.credentials-source": "STATIC_TOKEN"}
        table |= {"avro-confluent.bearer-auth.token": secrets.bearer("admin")}
        table |= {"avro-confluent.ssl.truststore.location": secrets.pem}
        table |= {"avro-confluent.properties.schema.registry.ssl.truststore.type": "PEM"}
        self.cluster.sql(f"CREATE TEMPORARY TABLE s.wider (n INT, note STRING) WITH ({with_clause(table)})")
        self.cluster.sql("INSERT INTO s.wider VALUES (8, 'new')")
        job.wait_for(lambda: copied() == 2, "the second row", pause_s=0.5)
        write_private(token, secrets.bearer("admin"))
        self.assertEqual(self.cluster.sql("SELECT * FROM s.`copy`", rows=2), [["7"], ["8"]])
