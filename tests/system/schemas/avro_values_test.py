# SPDX-License-Identifier: Apache-2.0
"""Values and keys in `write --schema` and `read --decode`, as other programs spell them."""

import base64
import contextlib
import decimal
import io
import json
import math
import subprocess
import sys
import unittest
from pathlib import Path

import fastavro
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from lib import SCALE
from lib.avro_maker import LOGICAL, PRIMITIVES, Maker, kind_of, row_of
from lib.http_events import Stream
from lib.schemas import SchemaTest, header_of, record

NATIVE = ("--json-dialect", "native")
# Each of these also reads as the value or the name of another type.
WORDS = ("A", "a", "b", "7", "1234", "YQ==", "NaN", "1.500", "string", "map", "long", "null", "value", "1970-01-02")


class ClashMaker(Maker):
    """Makes unions whose branches take each other's values, and values that name their branch for fastavro."""

    def schema(self, depth, kind=None):
        kind = kind or self.choice(("union", "union", "record", "array", "map", "leaf") if depth > 0 else ("leaf",))
        if kind != "union":
            return super().schema(depth, kind)
        kinds = self.sample((*PRIMITIVES, "array", "map", *["enum", "fixed"] * 2, *["record"] * 6), self.randint(2, 5))
        branches = [self.schema(depth - 1, one) for one in kinds]
        extra = self.choice(LOGICAL)
        if extra["type"] not in kinds:
            branches.insert(self.randint(0, len(branches)), extra)
        return branches

    def field(self, depth):
        return {"name": self.choice(("a", "a", "b", "string", "long")), "type": self.schema(depth)}

    def pruned(self, schema):
        """Drops the fields whose names repeat."""
        if isinstance(schema, list):
            return [self.pruned(branch) for branch in schema]
        if isinstance(schema, str):
            return schema
        inner = {key: self.pruned(schema[key]) for key in ("items", "values") if key in schema}
        if "fields" in schema:
            types = {one["name"]: one["type"] for one in schema["fields"]}
            inner["fields"] = [{"name": name, "type": self.pruned(kind)} for name, kind in types.items()]
        return schema | inner

    def value(self, schema):
        if isinstance(schema, list):
            branch = self.choice(schema)
            name = f"{branch['namespace']}.{branch['name']}" if "namespace" in branch else kind_of(branch)
            return name, self.value(branch)
        if "precision" in schema:
            # fastavro gives -128 and its like a needless byte, so the number is odd.
            return decimal.Decimal(self.integer(80) | 1).scaleb(-3)
        if schema == "double" and self.random() < 0.5:
            return self.choice((7.0, 1.5, -0.0, 2.0**60, math.inf))
        return super().value(schema)

    def text(self):
        return self.choice(WORDS) if self.random() < 0.8 else super().text()


class OracleTest(SchemaTest):
    def test_both_dialects_keep_every_byte_that_fastavro_writes(self):
        for seed in range(1, 8 * SCALE + 1):
            with self.subTest(seed=seed):
                maker, stream = ClashMaker(seed), f"s/seed{seed}"
                row = row_of([maker.pruned(maker.schema(3)) for _ in range(25)])
                self.lines("stream", "create", stream)
                header, parsed = header_of(self.register(row, target=stream)["id"]), fastavro.parse_schema(row)
                events, theirs = [], []
                for value in (maker.value(row) for _ in range(20)):
                    body, text = io.BytesIO(), io.StringIO()
                    fastavro.schemaless_writer(body, parsed, value)
                    fastavro.json_writer(text, parsed, [value])
                    events.append(header + body.getvalue())
                    theirs.append(text.getvalue())
                self.write_events(events, stream)
                plain, native = (self.done(self.cli("read", stream, "--decode", *how)).out for how in ((), NATIVE))
                for ours, wanted in zip(native.splitlines(), theirs, strict=True):
                    self.assertEqual(json.loads(ours), json.loads(wanted))
                self.lines("write", stream, "--schema", stdin=plain)
                self.lines("write", stream, "--schema", *NATIVE, stdin=native + "\n".join(theirs).encode())
                self.assertEqual(self.events(stream), 4 * events)

    def test_confluents_serializer_writes_bytes_without_a_length(self):
        client = self.enterContext(SchemaRegistryClient({"url": f"http://{self.running.http}/registry/s"}))
        context, values = SerializationContext("t", MessageField.VALUE), [b"hello", b"\x04ab"]
        self.write_events([AvroSerializer(client, '"bytes"')(value, context) for value in values])
        self.assertEqual(self.decoded(), [{"value": "aGVsbG8="}, {"value": "BGFi"}])
        self.write_values(self.decoded())
        self.assertEqual([AvroDeserializer(client)(event, context) for event in self.events()], 2 * values)

    def test_an_option_reads_bytes_that_have_their_length(self):
        """0.4.0 wrote Avro's own encoding. The last two events are newer, and do not begin with their length."""
        older, newer = [b"", b"hello", b"\x04ab", b"x" * 63, b"y" * 64, b"z" * 300], [b"", b"\x04abc"]
        bodies = [io.BytesIO() for _ in older]
        for body, value in zip(bodies, older, strict=True):
            fastavro.schemaless_writer(body, "bytes", value)
        stored = [body.getvalue() for body in bodies] + newer
        header = header_of(self.register({"type": "bytes"})["id"])
        self.write_events([header + body for body in stored])
        stream = Stream(self.rest, "t", scope="s")
        for strips, values in ((False, stored), (True, older + newer)):
            wanted = [base64.b64encode(value).decode() for value in values]
            for how in ((), ("--schema-version", "1"), ("--group", str(strips))):
                done = self.done(self.cli("read", "s/t", "--decode", *how, *["--strip-length"] * strips))
                self.assertEqual([json.loads(line)["value"] for line in done.out.splitlines()], wanted)
                self.assertEqual("its own length in 6 events" in done.err, not strips, done.err)
            query = {"decode": "true", "strip_length": strips}
            lists = [stream.events(**query)]
            lists += [stream(name, **query)["events"][::-1] for name in ("getOlderEvents", "getNewestEvents")]
            with contextlib.closing(stream.follow(**query, **{"from": "head"})) as follower:
                lists.append([follower.event() for _ in wanted])
            for events in lists:
                self.assertEqual([json.loads(event["decoded"]) for event in events], wanted)
            (found,) = stream("getOlderEvents", contains=wanted[1], **query)["events"]
            self.assertEqual(stream("getEvent", segment=found["segment"], offset=found["offset"], **query), wanted[1])
        self.refused(self.cli("read", "s/t", "--strip-length"), 2, "--decode")
        stream.page(status=400, strip_length="true")

    def test_that_option_leaves_the_length_of_other_schemas(self):
        self.register({"type": "string"})
        self.write_values(["hello"])
        self.assertEqual(self.decoded("--strip-length"), [{"value": "hello"}])


def logical(base, name, **others):
    return {"type": base, "logicalType": name, **others}


EXPORT = record(
    ("id", "long"),
    ("ratio", ["null", "double"]),
    ("at", logical("long", "timestamp-millis")),
    ("local", logical("long", "local-timestamp-millis")),
    ("day", logical("int", "date")),
    ("clock", logical("long", "time-micros")),
    ("total", logical("bytes", "decimal", precision=10, scale=2)),
    ("raw", "bytes"),
)
STORED = {"id": 9007199254740993, "ratio": "NaN", "at": "2026-12-18T10:00:00.500Z", "local": "2026-12-18T10:00:00.000"}
STORED |= {"day": "2026-12-18", "clock": "10:00:00.250000", "total": "19.90", "raw": "AP9h"}
# The values of row_to_json() in PostgreSQL 15: of typed columns, and of the same as text.
POSTGRESQL = (
    '{"id":9007199254740993,"ratio":"NaN","at":"2026-12-18T15:30:00.5+05:30","local":"2026-12-18T10:00:00",'
    '"day":"2026-12-18","clock":"10:00:00.25","total":19.90,"raw":"\\\\x00ff61"}\n'
    '{"id":"9007199254740993","ratio":"NaN","at":"2026-12-18 15:30:00.5+05:30","local":"2026-12-18 10:00:00",'
    '"day":"2026-12-18","clock":"10:00:00.25","total":"19.90","raw":"AP9h"}\n'
)
# The values of to_json(orient="records", lines=True) in pandas 3.1: by default, and with date_format="iso".
PANDAS = (
    '{"id":9007199254740993,"ratio":null,"at":1797588000500,"local":1797588000000,"day":1797552000000,'
    '"clock":"10:00:00.250000","total":"19.90","raw":"AP9h"}\n'
    '{"id":9007199254740993,"ratio":null,"at":"2026-12-18T10:00:00.500Z","local":"2026-12-18T10:00:00.000",'
    '"day":"2026-12-18T00:00:00.000","clock":"10:00:00.250000","total":"19.90","raw":"AP9h"}\n'
)
DUCKDB = """COPY (SELECT 9007199254740993 AS id, 'nan'::DOUBLE AS ratio, TIMESTAMPTZ '2026-12-18 10:00:00.5+00' AS "at",
TIMESTAMP '2026-12-18 10:00' AS "local", DATE '2026-12-18' AS "day", TIME '10:00:00.25' AS clock,
19.90::DECIMAL(10, 2) AS total, base64('\\x00\\xFFa'::BLOB) AS raw) TO 'export.json'"""


class InputTest(SchemaTest):
    def test_exports_of_other_programs(self):
        self.register(EXPORT)
        subprocess.run([Path(sys.executable).with_name("duckdb"), "-c", DUCKDB], cwd=self.directory, check=True)
        python = json.dumps(STORED | {"ratio": math.nan, "at": "2026-12-18T10:00:00.500000+00:00"})
        text = Path(self.path("export.json")).read_text() + python + "\n" + POSTGRESQL + PANDAS
        self.lines("write", "s/t", "--schema", stdin=text.encode())
        self.assertEqual(self.decoded(parse_float=str), 4 * [STORED] + 2 * [STORED | {"ratio": None}])
        reply = self.rest.send("POST", "/api/v1/streams/s/t/events?schema=latest", python)
        self.assertEqual((reply.status, self.decoded(parse_float=str)[6:]), (200, [STORED]))

    def test_files_that_are_nearly_right_get_advice(self):
        self.register(record(("id", "long")))
        rows = [{"id": 1}, {"id": 2}]
        for text, advice in (
            (json.dumps(rows[0], indent=2), "jq -c . makes"),
            ("\r".join(map(json.dumps, rows)), "jq -c . makes"),
            (json.dumps(rows, indent=2), "jq -c '.[]' makes"),
            (json.dumps(rows), "jq -c '.[]' makes"),
            ('{"_undecoded":{"segment":0,"offset":0,"error":""}}', "an event that did not decode"),
        ):
            self.refused(self.cli("write", "s/t", "--schema", stdin=text.encode()), 1, "line 1: ", advice)
        self.refused(self.cli("write", "s/t", "/dev/zero", "--schema"), 1, "line 1 is longer than 33554432 bytes")
        self.assertEqual(self.events(), [])

    def test_a_second_reading_gets_one_remark(self):
        self.register(record(("v", ["null", "string", {"type": "map", "values": "string"}])))
        lines = b'{"v": null}\n' + 2 * b'{"v": {"string": "a"}}\n'
        said = self.done(self.cli("write", "s/t", "--schema", stdin=lines)).err
        self.assertRegex(said, r"\A[^\n]*line 2, [^\n]*stored as string, but also fits map[^\n]*\nacknowledged 3")
        self.assertEqual(self.done(self.cli("write", "s/t", "--schema", *NATIVE, stdin=lines)).err.count("\n"), 1)
        self.assertEqual(self.decoded(), 2 * [{"v": None}, {"v": "a"}, {"v": "a"}])


class KeysTest(SchemaTest):
    SEGMENTS = 64

    def check(self, schema, field, keyed):
        """Each line of `keyed` must land in the segment that --key gives to its key."""
        self.lines("schema", "compatibility", "s", "NONE")
        self.register(schema)
        before = {(one["segment"], one["offset"]) for one in self.placed()}
        for key, lines in keyed.items():
            self.lines("write", "s/t", "--schema", "--key-name", field, stdin="\n".join(lines).encode())
            self.lines("write", "s/t", "--key", key, stdin=b"probe")
        new = [one for one in self.placed() if (one["segment"], one["offset"]) not in before]
        probes = [one["segment"] for one in new if "error" in one]
        self.assertEqual({one["segment"] for one in new}, set(probes), (field, new))
        self.assertEqual(len(new), len(keyed) + sum(map(len, keyed.values())))

    def placed(self):
        return self.decoded("--output", "json")

    def test_all_spellings_of_a_value_share_its_segment(self):
        for kind, key, spellings in (
            (["null", "bytes", "string"], 'a"é', ('"a\\"é"', '{"string": "a\\u0022\\u00e9"}')),
            (["int", "long"], "7", ("7", "7.0", '"7"', '{"long": 7}')),
            (logical("bytes", "decimal", precision=9, scale=2), "19.90", ("19.9", '"19.90"')),
            (logical("long", "timestamp-millis"), "1970-01-01T00:00:01.000Z", ("1000", '"1970-01-01 01:00:01+01"')),
        ):
            schema = record(("before", "string", '{"k":[1,"}'), ("k", kind))
            self.check(schema, "k", {key: [f'{{"k": {one}}}' for one in spellings]})
        self.check(record(("k", "string", "none")), "k", {"none": ["{}", '{"k": "none"}']})
        self.check('"string"', "value", {"ann": ['"ann"', '{"value": "ann"}']})
        message = 'syntax = "proto3"; message M { int64 user_id = 1; }'
        self.check(message, "userId", {"7": ['{"userId": "7"}', '{"user_id": 7.0}']})
        self.check({"type": "object"}, "k", {"1.5": ['{"k": 1.5}', '{"k": 1.50}', '{"k": 15e-1}']})
        self.check({"type": "object"}, "a.b", {"1": ['{"a.b": 1, "a": {"b": 2}}', '{"a": {"b": 1.0}}']})
        renamed = 'syntax = "proto3"; message M { int64 c = 1 [json_name = "k"]; }'
        self.check(renamed, "k", {"7": ['{"k": "7"}', '{"k": 7.0}']})

    def test_an_envelope_is_keyed_by_its_row(self):
        kinds = [record(("id", "long"), name=name) for name in ("Created", "Deleted")]
        self.check(kinds, "id", {"5": ['{"Created": {"id": 5}}', '{"Deleted": {"id": 5}}']})
        envelope = record(("before", ["null", record(("id", "long"), name="Row")]), ("after", ["null", "Row"]))
        changes = [
            '{"after": {"id": 3}}',
            '{"before": {"id": 4}, "after": {"Row": {"id": 3}}}',
            '{"before": {"id": 3}}',
        ]
        self.check(envelope, "after.id,before.id", {"3": changes})
        failed = self.cli("write", "s/t", "--schema", "--key-name", "after.id", stdin=changes[2].encode())
        self.refused(failed, 1, "line 1: it lacks the field 'after.id'")


if __name__ == "__main__":
    unittest.main()
