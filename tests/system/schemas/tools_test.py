# SPDX-License-Identifier: Apache-2.0
"""Confluent's serializers and DuckDB on the registry."""

import json
import os
import random
import re
import subprocess
import sys
import unittest
from pathlib import Path

import jsonschema
from confluent_kafka.schema_registry import ConfigCompatibilityLevel, SchemaRegistryClient, ServerConfig
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, message_factory

from lib import ROOT, SCALE
from lib.harness import MILLRACE, PATIENCE_S
from lib.schemas import SchemaTest, record

CONTEXT = SerializationContext("t", MessageField.VALUE)
MONEY = 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }'
ORDER = """syntax = "proto3"; package shop; import "money.proto"; import "google/protobuf/timestamp.proto";
message Batch { map<string, string> tags = 1;
message Order { %s Money price = 2; google.protobuf.Timestamp at = 3; } }"""


class SerializersTest(SchemaTest):
    def client(self):
        """A new one has nothing cached."""
        return self.enterContext(SchemaRegistryClient({"url": f"http://{self.running.http}/registry/s"}))

    def check_conflict(self, serializer, value):
        with self.assertRaises(SchemaRegistryError) as raised:
            serializer(value, CONTEXT)
        self.assertEqual((raised.exception.http_status_code, raised.exception.error_code), (409, 409))
        self.assertEqual(self.client().get_versions("t-value"), [1, 2])

    def test_avro(self):
        def serializer(*fields):
            return AvroSerializer(self.client(), json.dumps(record(*fields)))

        values = [{"id": 1}, {"id": 2**60, "note": "é"}, {"id": 3, "note": None}]
        newer = serializer(("id", "long"), ("note", ["null", "string"], None))
        self.write_events([serializer(("id", "int"))(values[0], CONTEXT), newer(values[1], CONTEXT)])
        self.check_conflict(serializer(("id", "string")), {"id": "1"})
        self.write_values(values[2:])
        self.assertEqual(self.decoded(), values)
        self.assertEqual([AvroDeserializer(self.client())(event, CONTEXT) for event in self.events()], values)

    def test_a_serializer_that_may_not_register_finds_its_schema(self):
        spelled = {"type": "record", "name": "shop.Order", "fields": [{"name": "id", "type": {"type": "long"}}]}
        for number, (file, program, value) in enumerate(
            (('"string"', '"string"', "a"), (spelled, json.dumps(record(("id", "long"), name="shop.Order")), {"id": 1}))
        ):
            schema_id = self.register(file, "--subject", f"x{number}-value", target="s")["id"]
            for normalizes in (False, True):
                settings = {"auto.register.schemas": False, "normalize.schemas": normalizes}
                serializer = AvroSerializer(self.client(), program, conf=settings)
                event = serializer(value, SerializationContext(f"x{number}", MessageField.VALUE))
                self.assertEqual(int.from_bytes(event[:5], "big"), schema_id)

    def test_the_clients_other_calls(self):
        self.register(record())
        client = self.client()
        self.assertEqual((client.get_subjects(), client.get_subjects(deleted_only=True)), (["t-value"], []))
        self.assertEqual((client.get_contexts(), client.get_mode("t-value")), (["."], "READWRITE"))
        client.set_config("t-value", ServerConfig(compatibility=ConfigCompatibilityLevel.FULL))
        self.assertEqual(client.get_compatibility("t-value"), "FULL")
        with self.assertRaisesRegex(SchemaRegistryError, "compatibilityGroup"):
            client.set_config("t-value", ServerConfig(compatibility_group="major"))
        self.assertEqual(client.delete_subject("t-value"), [1])
        self.assertEqual(client.get_versions("t-value", deleted_only=True), [1])

    def order_class(self, fields):
        Path(self.path("money.proto")).write_text(MONEY)
        Path(self.path("order.proto")).write_text(ORDER % fields)
        subprocess.run(["protoc", "--include_imports", "-o", "set", "order.proto"], cwd=self.directory, check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(Path(self.path("set")).read_bytes())
        return message_factory.GetMessages(list(files.file))["shop.Batch"].Order

    def test_protobuf(self):
        older, newer, broken = map(
            self.order_class, ("int32 id = 1;", "int64 id = 1; string note = 4;", "string id = 1;")
        )
        orders = [older(id=1, price={"cents": 5}), newer(id=2**60, note="é", at={"seconds": 86400})]
        self.write_events([ProtobufSerializer(type(order), self.client())(order, CONTEXT) for order in orders])
        self.check_conflict(ProtobufSerializer(broken, self.client()), broken(id="1"))
        self.write_values([{"id": 3, "price": {"cents": 7}}], "--message", "Batch.Order")
        self.assertEqual(
            self.decoded()[:2],
            [
                {"id": 1, "price": {"cents": 5}, "at": None},
                {"id": 2**60, "note": "é", "price": None, "at": "1970-01-02T00:00:00.000000Z"},
            ],
        )
        deserializer = ProtobufDeserializer(newer, schema_registry_client=self.client())
        read = [deserializer(event, CONTEXT) for event in self.events()]
        self.assertEqual([(order.id, order.price.cents) for order in read], [(1, 5), (2**60, 0), (3, 7)])
        self.assertIn("message Money {", self.lines("schema", "show", "s", "--subject", "money.proto"))

    def test_json_schema(self):
        def serializer(**kinds):
            properties = {name: {"type": kind} for name, kind in kinds.items()}
            schema = {"title": "Order", "type": "object", "properties": properties, "additionalProperties": False}
            return JSONSerializer(json.dumps(schema), self.client())

        values = [{"id": 1}, {"id": 2**60, "note": "é"}, {"id": 3}]
        self.write_events([serializer(id="integer")(values[0], CONTEXT)])
        self.write_events([serializer(id="number", note="string")(values[1], CONTEXT)])
        self.check_conflict(serializer(id="number"), values[0])
        self.write_values(values[2:])
        self.refused(
            self.cli("write", "s/t", "--schema", stdin=b'{"note":1}'), 1, "line 1: field note: expected string"
        )
        self.assertEqual(self.decoded(), values)
        deserializer = JSONDeserializer(None, schema_registry_client=self.client())
        self.assertEqual([deserializer(event, CONTEXT) for event in self.events()], values)


class ValidationTest(SchemaTest):
    def value(self, dice, depth=2):
        size = range(dice.randint(0, 3))
        if depth > 0 and dice.random() < 0.5:
            items = [self.value(dice, depth - 1) for _ in size]
            return dice.choice((items, dict(zip(dice.sample("abc", 3), items, strict=False))))
        return dice.choice((None, True, 0, 1, 1.0, 2.5, -3, "", "a", "éé"))

    def schema(self, dice, depth=2):
        def inner():
            return self.schema(dice, depth - 1) if depth > 0 else dice.random() < 0.7

        keywords = {
            "type": lambda: dice.sample(("null", "boolean", "integer", "number", "string", "array", "object"), 4),
            "enum": lambda: [self.value(dice, 1) for _ in range(6)],
            "pattern": lambda: dice.choice(("a", "^.$")),
            "required": lambda: dice.sample("abc", 1),
            "uniqueItems": lambda: True,
            "dependentRequired": lambda: {"a": ["b"]},
        }
        counts = "minimum exclusiveMaximum multipleOf minLength maxLength minItems maxItems maxProperties minContains"
        keywords |= dict.fromkeys(counts.split(), lambda: dice.randint(1, 2))
        nested = ("items", "contains", "additionalProperties", "propertyNames", "not", "if", "then", "else")
        nested += ("unevaluatedProperties", "unevaluatedItems")
        keywords |= dict.fromkeys(nested, inner)
        keywords |= dict.fromkeys(("allOf", "anyOf", "oneOf", "prefixItems"), lambda: [inner(), inner()])
        keywords |= dict.fromkeys(("properties", "patternProperties", "dependentSchemas"), lambda: {"a": inner()})
        return {key: keywords[key]() for key in dice.sample(sorted(keywords), 4)}

    def test_we_agree_with_the_library_jsonschema(self):
        """A row has a field for each case, whose schema is negated if the library refuses the value."""
        self.lines("schema", "compatibility", "s", "NONE")
        for seed in range(3 * SCALE):
            dice, properties, row = random.Random(seed), {}, {}
            for name in map(str, range(100)):
                schema, row[name] = self.schema(dice), self.value(dice)
                properties[name] = (
                    schema if jsonschema.Draft202012Validator(schema).is_valid(row[name]) else {"not": schema}
                )
            with self.subTest(seed=seed):
                self.register({"properties": properties})
                self.write_values([row])


class SqlPageTest(SchemaTest):
    def test_each_block_prints_what_the_page_shows(self):
        page = (ROOT / "docs/use/sql.md").read_text()
        blocks = re.findall(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", page, re.MULTILINE | re.DOTALL)
        self.assertGreaterEqual(sum(bool(shown) for _, shown in blocks), 3)
        path = ":".join(
            (os.path.dirname(os.path.abspath(MILLRACE)), os.path.dirname(sys.executable), os.environ["PATH"])
        )
        environment = dict(
            os.environ, PATH=path, MILLRACE_CONTROLLER=self.running.controller, HOME=self.directory, TZ="UTC"
        )
        for commands, shown in blocks:
            done = subprocess.run(
                ["bash", "-e", "-o", "pipefail", "-c", commands],
                cwd=self.directory,
                env=environment,
                capture_output=True,
                text=True,
                timeout=PATIENCE_S,
            )
            self.assertEqual(done.returncode, 0, done)
            if shown:
                self.assertEqual(done.stdout, shown)

    def test_two_times_bound_a_query(self):
        self.register(record(("id", "long")))
        times = []
        for number in (1, 10, 100):
            self.write_values([{"id": number}] * 2)
            if number < 100:
                times.append(self.time_after_all_events().isoformat())
        rows = self.done(self.cli("read", "s/t", "--decode", "--since", times[0], "--until", times[1])).out
        query = "SELECT sum(id) FROM read_json('/dev/stdin')"
        duckdb = [Path(sys.executable).with_name("duckdb"), "-csv", "-noheader", "-c", query]
        self.assertEqual(subprocess.check_output(duckdb, input=rows), b"20\n")


if __name__ == "__main__":
    unittest.main()
