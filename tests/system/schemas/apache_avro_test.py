# SPDX-License-Identifier: Apache-2.0
"""Compares our Avro with Apache's Python library, by seed.

Each seed makes 40 schemas, a changed copy of each, and 400 values.
"""

import base64
import datetime
import decimal
import io
import json
import math
import unittest

import avro.compatibility
import avro.errors
import avro.io
import avro.schema

from lib import SCALE
from lib.avro_maker import LOGICAL, Maker, row_of
from lib.schemas import SchemaTest, body_of, header_of

SEEDS = 3 * SCALE
SCHEMAS, ROWS = 40, 10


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
        return len(ours) == len(theirs) and all(map(is_close, ours, theirs, strict=True))
    return math.isclose(ours, theirs, rel_tol=1e-6) if isinstance(ours, decimal.Decimal) else ours == theirs


def parsed(schema):
    return avro.schema.parse(json.dumps(schema))


def encode(schema, value):
    output = io.BytesIO()
    avro.io.DatumWriter(schema).write(value, avro.io.BinaryEncoder(output))
    return output.getvalue()


def decode(writer, reader, body):
    return avro.io.DatumReader(writer, reader).read(avro.io.BinaryDecoder(io.BytesIO(body)))


class ApacheTest(SchemaTest):
    maxDiff = None

    def test_we_agree(self):
        self.counts = dict.fromkeys(("compatible", "incompatible", "resolved"), 0)
        for seed in range(1, SEEDS + 1):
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
            self.assertGreater(count, SEEDS * SCHEMAS / 5, self.counts)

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
