# SPDX-License-Identifier: Apache-2.0
"""A registered Avro schema is found as each library prints it."""

import json
import subprocess
import unittest
from pathlib import Path

import avro.schema
import fastavro

from lib import ROOT, SCALE
from lib.avro_maker import LOGICAL, Maker
from lib.schemas import SchemaTest, body_of

JARS = ROOT / "build/avro-java/lib"


class Author(Maker):
    """Spells a schema in the ways that people do."""

    def spelled(self, schema, space=""):
        if isinstance(schema, list):
            return [self.spelled(branch, space) for branch in schema]
        if isinstance(schema, str):
            return self.choice((schema, {"type": schema}, {"type": schema, "unit": [1.50, {"b": None, "a": "x"}]}))
        schema = dict(schema)
        if "name" in schema:
            if schema["namespace"] == space and self.random() < 0.5:
                del schema["namespace"]
            else:
                space = schema["namespace"]
                if self.random() < 0.5:
                    schema["name"] = f"{schema.pop('namespace')}.{schema['name']}"
            schema |= self.choice(({}, {"aliases": []}, {"aliases": ["Old", "x.Older"]}, {"doc": "/* a */ // b"}))
        if "size" in schema:
            # Apache's Python library drops the doc of a fixed, and so prints another schema.
            schema.pop("doc", None)
        for key in {"items", "values"} & schema.keys():
            schema[key] = self.spelled(schema[key], space)
        if "fields" in schema:
            notes = ({}, {"order": "ascending"}, {"order": "ignore"}, {"aliases": []}, {"doc": "a", "pii": True})
            fields = [one | {"type": self.spelled(one["type"], space)} | self.choice(notes) for one in schema["fields"]]
            itself = self.choice((schema["name"].split(".")[-1], f"{space}.{schema['name'].split('.')[-1]}"))
            last = {"name": "last", "type": self.choice(LOGICAL)}, {"name": "last", "type": ["null", itself]}
            schema["fields"] = [*fields, self.choice((*last, {"name": "last", "type": "double", "default": 1e-7}))]
        return schema


def printed_by_java(texts):
    source = Path(__file__).with_name("avro_java") / "PrintSchemas.java"
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{JARS}/*", source]
    return subprocess.run(
        command, input="\n".join(texts), capture_output=True, text=True, check=True
    ).stdout.splitlines()


class SpellingsTest(SchemaTest):
    @unittest.skipUnless(JARS.is_dir(), "needs Apache's Java library; run scripts/install-tests.sh")
    def test_every_library_finds_the_schema(self):
        authors = map(Author, range(60 * SCALE))
        schemas = [author.spelled(author.schema(3)) for author in authors]
        texts = ["/* A licence. */ " + json.dumps(schema) for schema in schemas]
        for seed, (schema, text, java) in enumerate(zip(schemas, texts, printed_by_java(texts), strict=True)):
            with self.subTest(seed=seed, schema=schema):
                subject = {"scope": "s", "subject": seed}
                registered = self.rest("registerSchema", body_of(text), **subject)["id"]
                parsed = fastavro.parse_schema(schema)
                if isinstance(parsed, dict):
                    parsed.pop("__named_schemas", None)
                spellings = [java, str(avro.schema.parse(json.dumps(schema)))]
                for spelling in spellings if isinstance(parsed, list) else [*spellings, json.dumps(parsed)]:
                    self.assertEqual(self.rest("lookUpSchema", body_of(spelling), **subject)["id"], registered)
                self.rest("lookUpSchema", body_of({"type": "array", "items": schema}), 404, **subject)


if __name__ == "__main__":
    unittest.main()
