# SPDX-License-Identifier: Apache-2.0
"""Compares our Avro with Apache's Python library, by seed. Run it with build/schemas/bin/python.

AVRO_SEEDS=FIRST-LAST chooses the seeds. Each makes 40 schemas, a changed copy of each, and 400 values.
"""

import base64
import copy
import datetime
import decimal
import io
import itertools
import json
import math
import os
import random
import unittest

import avro.compatibility
import avro.errors
import avro.io
import avro.schema

from lib.schemas import SchemaTest, body_of, header_of, record

FIRST_SEED, LAST_SEED = map(int, os.environ.get("AVRO_SEEDS", "1-3").split("-"))
SCHEMAS, ROWS = 40, 10
PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
# Plain JSON cannot tell the types of one group apart, so a union gets at most one of each.
GROUPS = (("null",), ("boolean", "int", "long", "float", "double"), ("bytes", "string", "enum", "fixed"))
GROUPS += (("array",), ("map", "record"))
LOGICAL = (
    {"type": "int", "logicalType": "date"},
    {"type": "long", "logicalType": "time-micros"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "bytes", "logicalType": "decimal", "precision": 25, "scale": 3},
)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


def kind_of(schema):
    return "union" if isinstance(schema, list) else schema if isinstance(schema, str) else schema["type"]


class Maker(random.Random):
    def __init__(self, seed):
        super().__init__(seed)
        self.names = (f"n{number}" for number in itertools.count())

    def schema(self, depth, kind=None):
        kind = kind or self.choice(("record", "record", "union", "array", "map", "leaf") if depth > 0 else ("leaf",))
        if kind == "leaf":
            kind = self.choice((*PRIMITIVES, "enum", "fixed"))
        if kind == "union":
            return [self.schema(depth - 1, self.choice(group)) for group in self.sample(GROUPS, self.randint(1, 3))]
        if kind in ("array", "map"):
            return {"type": kind, "items" if kind == "array" else "values": self.schema(depth - 1)}
        if kind in PRIMITIVES:
            return kind
        named = {"type": kind, "name": next(self.names), "namespace": self.choice(("a", "a.b"))}
        if kind == "record":
            return named | {"fields": [self.field(depth - 1) for _ in range(self.randint(1, 3))]}
        return named | ({"size": self.randint(1, 5)} if kind == "fixed" else {"symbols": ["A", "B", "C"]})

    def field(self, depth):
        if self.random() < 0.3:
            kind, default = self.choice((("long", -7), ("string", "é"), (["null", "int"], None), ("boolean", True)))
            return {"name": next(self.names), "type": kind, "default": default}
        return {"name": next(self.names), "type": self.schema(depth)}

    def changed(self, schema):
        """Returns a copy with one change at some depth."""
        schema, kind, deeper = copy.deepcopy(schema), kind_of(schema), self.random() < 0.6
        if kind == "union":
            rest = [group for group in GROUPS if not any(kind_of(branch) in group for branch in schema)]
            at = self.randrange(len(schema))
            if deeper and kind_of(schema[at]) in ("record", "array", "map"):
                inner = self.changed(schema[at])
                schema[at] = inner if kind_of(inner) == kind_of(schema[at]) else schema[at]
            elif rest and self.random() < 0.6:
                schema.insert(at, self.schema(0, self.choice(self.choice(rest))))
            else:
                return schema[at] if len(schema) == 1 else schema[:at] + schema[at + 1 :]
        elif self.random() < 0.1:
            return ["null", schema] if kind != "null" else "int"
        elif kind in PRIMITIVES:
            return self.choice(
                self.choice((PRIMITIVES, *(group for group in (GROUPS[1], PRIMITIVES[6:]) if kind in group)))
            )
        elif kind in ("array", "map"):
            key = "items" if kind == "array" else "values"
            schema[key] = self.changed(schema[key])
        elif kind == "record" and deeper and schema["fields"]:
            field = self.choice(schema["fields"])
            field.pop("default", None)
            field["type"] = self.changed(field["type"])
        elif self.random() < 0.2:
            aliases = self.choice(([], [f"{schema['namespace']}.{schema['name']}"]))
            schema |= {"name": next(self.names), "aliases": aliases}
        elif kind == "record":
            self.shuffle(schema["fields"])
            dropped = [schema["fields"].pop()] if schema["fields"] and self.random() < 0.6 else []
            renamed = [one | {"name": next(self.names), "aliases": [one["name"]]} for one in dropped]
            schema["fields"] += self.choice(([], [self.field(0)], renamed))
        elif kind == "enum":
            schema["symbols"] = self.sample("ABCD", self.randint(2, 4))
            schema.pop("default", None)
            if self.random() < 0.4:
                schema["default"] = schema["symbols"][0]
        else:
            schema["size"] += 1
        return schema

    def value(self, schema):
        kind, count = kind_of(schema), self.choice((0, 1, 1, 3))
        if kind == "union":
            return self.value(self.choice(schema))
        if isinstance(schema, dict) and "logicalType" in schema:
            time = EPOCH + datetime.timedelta(microseconds=self.randint(-(6 * 10**16), 25 * 10**16))
            number = decimal.Decimal(self.integer(80)).scaleb(-3)
            return {"date": time.date(), "time-micros": time.time(), "decimal": number}.get(schema["logicalType"], time)
        return {
            "null": lambda: None,
            "boolean": lambda: self.random() < 0.5,
            "int": lambda: self.integer(31),
            "long": lambda: self.integer(63),
            "float": lambda: self.randint(-999, 999) / 8,
            "double": lambda: math.ldexp(self.uniform(-1, 1), self.randint(-1000, 1000)),
            "bytes": lambda: self.randbytes(count * 25),
            "string": self.text,
            "fixed": lambda: self.randbytes(schema["size"]),
            "enum": lambda: self.choice(schema["symbols"]),
            "array": lambda: [self.value(schema["items"]) for _ in range(count)],
            "map": lambda: {self.text(): self.value(schema["values"]) for _ in range(count)},
            "record": lambda: {field["name"]: self.value(field["type"]) for field in schema["fields"]},
        }[kind]()

    def integer(self, bits):
        limit = 1 << self.choice((bits, self.randint(0, bits)))
        return self.choice((-limit, limit - 1, self.randrange(-limit, limit)))

    def text(self):
        return "".join(self.choices('a "\\\n\0\x1f\x7fé€\U0001f600', k=self.randint(0, 4)))


def plain(value):
    """Returns a value of Apache's library in the form that docs/use/schemas.md gives it in JSON."""
    if isinstance(value, dict):
        return {key: plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [plain(item) for item in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, datetime.datetime | datetime.time):
        return value.isoformat(timespec="microseconds").replace("+00:00", "Z")
    if isinstance(value, datetime.date):
        return value.isoformat()
    return decimal.Decimal(repr(value)) if isinstance(value, float) else value


def number_in(text):
    """A large double has several spellings. A decimal, which has three places here, keeps all its digits."""
    return decimal.Decimal(text if text[-4:-3] == "." and "e" not in text else repr(float(text)))


def is_close(ours, theirs):
    """Apache's library leaves a promoted number as it is."""
    if isinstance(ours, dict):
        return ours.keys() == theirs.keys() and all(is_close(ours[key], theirs[key]) for key in ours)
    if isinstance(ours, list):
        return len(ours) == len(theirs) and all(map(is_close, ours, theirs))
    return math.isclose(ours, theirs, rel_tol=1e-6) if isinstance(ours, decimal.Decimal) else ours == theirs


def parsed(schema):
    return avro.schema.parse(json.dumps(schema))


def encode(schema, value):
    output = io.BytesIO()
    avro.io.DatumWriter(schema).write(value, avro.io.BinaryEncoder(output))
    return output.getvalue()


def decode(writer, reader, body):
    return avro.io.DatumReader(writer, reader).read(avro.io.BinaryDecoder(io.BytesIO(body)))


def row_of(schemas):
    return record(*((f"f{number}", schema) for number, schema in enumerate(schemas)), name="Row")


class ApacheTest(SchemaTest):
    maxDiff = None

    def test_we_agree(self):
        self.counts = dict.fromkeys(("compatible", "incompatible", "resolved"), 0)
        for seed in range(FIRST_SEED, LAST_SEED + 1):
            with self.subTest(seed=seed):
                maker, scope = Maker(seed), f"seed{seed}"
                self.lines("scope", "create", scope)
                writers = [maker.schema(3) for _ in range(SCHEMAS)]
                self.check_codec(maker, scope, row_of([*writers, *LOGICAL]))
                readers = [maker.changed(maker.changed(one) if maker.random() < 0.3 else one) for one in writers]
                pairs = [pair for pair in enumerate(zip(writers, readers, strict=True)) if self.agree(scope, *pair)]
                self.check_resolution(maker, scope, [pair for _, pair in pairs])
        print(self.counts)
        for count in self.counts.values():
            self.assertGreater(count, (LAST_SEED + 1 - FIRST_SEED) * SCHEMAS / 5, self.counts)

    def check_codec(self, maker, scope, row):
        stream, apache = f"{scope}/codec", parsed(row)
        self.lines("stream", "create", stream)
        header = header_of(self.register(row, target=stream)["id"])
        values = [maker.value(row) for _ in range(ROWS)]
        self.write_events([header + encode(apache, value) for value in values], stream)
        self.assertEqual(self.decoded(stream=stream, parse_float=number_in), plain(values))
        self.lines("write", stream, "--schema", stdin=self.cli("read", stream, "--decode").out)
        self.assertEqual([decode(apache, apache, event[5:]) for event in self.events(stream)[ROWS:]], values)

    def agree(self, scope, number, pair):
        """Returns whether the second schema can read the first."""
        writer, reader = pair
        subject = {"scope": scope, "subject": number}
        self.rest("registerSchema", body_of(json.dumps(writer)), **subject)
        ours = self.rest("checkSchema", body_of(json.dumps(reader)), verbose="true", **subject)
        theirs = avro.compatibility.ReaderWriterCompatibilityChecker().get_compatibility(parsed(reader), parsed(writer))
        is_compatible = theirs.compatibility == avro.compatibility.SchemaCompatibilityType.compatible
        self.assertEqual(ours["is_compatible"], is_compatible, (pair, ours, theirs.messages))
        self.counts["compatible" if is_compatible else "incompatible"] += 1
        return is_compatible

    def check_resolution(self, maker, scope, pairs):
        cases = []
        for writer, reader in pairs:
            values = [maker.value(writer) for _ in range(ROWS)]
            # Apache's reader lacks aliases, the defaults of enums, and the change between strings and bytes.
            if "aliases" in json.dumps(reader):
                continue
            try:
                read = [decode(parsed(writer), parsed(reader), encode(parsed(writer), value)) for value in values]
            except avro.errors.SchemaResolutionException:
                continue
            cases.append((writer, reader, values, read))
        writers, readers, values, read = zip(*cases, strict=True)
        stream, apache = f"{scope}/resolved", parsed(row_of(writers))
        self.lines("stream", "create", stream)
        header = header_of(self.register(row_of(writers), target=stream)["id"])
        self.register(row_of(readers), target=stream)
        rows = [{f"f{at}": value for at, value in enumerate(row)} for row in zip(*values, strict=True)]
        self.write_events([header + encode(apache, row) for row in rows], stream)
        ours = self.decoded("--schema-version", "latest", stream=stream, parse_float=decimal.Decimal)
        for at, column in enumerate(read):
            found = [row[f"f{at}"] for row in ours]
            self.assertTrue(is_close(found, plain(column)), (writers[at], readers[at], found, column))
        self.counts["resolved"] += len(cases)


if __name__ == "__main__":
    unittest.main()
