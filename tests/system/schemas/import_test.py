# SPDX-License-Identifier: Apache-2.0
"""The registry's modes, and the import of ids with Confluent's client."""

import json
import unittest

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

from lib.rest_client import Rest
from lib.schemas import SchemaTest, body_of, header_of, record

CONTEXT = SerializationContext("t", MessageField.VALUE)
FIRST, SECOND = record(("id", "long")), record(("id", "long"), ("note", "string", ""))
MONEY = record(("cents", "long"), name="Money")


class ImportTest(SchemaTest):
    def client(self):
        """A new one has nothing cached."""
        return self.enterContext(SchemaRegistryClient({"url": f"http://{self.running.http}/registry/s"}))

    def add(self, schema, subject="t-value", **fields):
        """Returns the id and the version, or the code and the message of the refusal."""
        reply = self.rest.ask("registerSchema", body_of(schema, **fields), scope="s", subject=subject).body
        return (reply["id"], reply["version"]) if "id" in reply else (reply["error_code"], reply["message"])

    def assert_refused(self, outcome, code, words):
        self.assertEqual(outcome[0], code, outcome)
        self.assertIn(words, outcome[1])

    def test_events_decode_with_their_old_ids_and_new_schemas_follow(self):
        self.assert_refused(self.add(FIRST, id=7), 42205, "set the mode IMPORT")
        self.assertEqual(self.client().update_global_mode("IMPORT"), "IMPORT")
        # Any order will do, and the versions need not be compatible.
        self.assertEqual(self.add(SECOND, id=9, version=5), (9, 5))
        self.assertEqual(self.add(record(("id", "string")), id=2**31 - 1, version=2), (2**31 - 1, 2))
        for _ in range(2):
            self.assertEqual(self.add(FIRST, id=7, version=4), (7, 4))
        self.assertEqual(self.add(FIRST, "twin", id=8), (8, 1))
        self.assertEqual(self.add(FIRST, "shares", id=7), (7, 1))
        self.assert_refused(self.add(MONEY, "money"), 42205, "needs an id")
        self.crash_server()
        self.rest = Rest(self.running.http)
        client = self.client()
        self.assertEqual((client.get_global_mode(), client.get_versions("t-value")), ("IMPORT", [2, 4, 5]))
        self.write_events([header_of(7) + b"\x02", AvroSerializer(client, json.dumps(FIRST))({"id": 2}, CONTEXT)])
        self.assertEqual(self.events()[1], header_of(7) + b"\x04")
        self.assertEqual(self.decoded(), [{"id": 1}, {"id": 2}])
        self.assertEqual(AvroDeserializer(self.client())(header_of(9) + b"\x02\x02a", CONTEXT), {"id": 1, "note": "a"})

        client.update_global_mode("READWRITE")
        self.assertEqual(self.add(record(("id", "long"), ("paid", "boolean", False)))[1], 6)
        self.assertEqual(self.add(SECOND, "later"), (9, 1))

    def test_a_clash_is_refused_by_name_and_later_ids_avoid_imported_ones(self):
        hashed, _ = self.add(MONEY, "money")
        with self.assertRaisesRegex(SchemaRegistryError, "force=true"):
            self.client().update_global_mode("IMPORT")
        self.rest("setRegistryMode", {"mode": "IMPORT"}, scope="s", force="true")
        self.assert_refused(self.add(FIRST, id=hashed), 42205, "another schema, version 1 of 'money'")
        self.assert_refused(self.add(FIRST, "money", id=5, version=1), 42205, f"that version has the id {hashed}")
        self.client().delete_subject("money")
        self.rest("deleteSubject", scope="s", subject="money", permanent="true")
        self.assertEqual(self.add(FIRST, id=hashed), (hashed, 1))
        self.rest("resetRegistryMode", scope="s")
        self.assertEqual(self.add(MONEY, "money"), (hashed + 1, 1))
        self.assertEqual(self.add(FIRST | {"name": ".Order"}), (hashed, 1))

    def test_an_import_may_refer_to_a_version_that_is_deleted_softly(self):
        self.client().update_global_mode("IMPORT")
        self.add(MONEY, "money", id=1, version=3)
        self.client().delete_version("money", 3)
        references = [{"name": "Money", "subject": "money", "version": 3}]
        self.assertEqual(self.add(record(("price", "Money")), id=2, references=references), (2, 1))
        self.write_events([header_of(2) + b"\x0a"])
        self.assertEqual(self.decoded(), [{"price": {"cents": 5}}])
        self.assertEqual(self.client().get_subjects(), ["t-value"])

    def test_older_avro_schemas_come_only_by_import_and_can_evolve(self):
        flawed = {
            "default": json.dumps(record(("id", "long", None))),
            "hyphen": json.dumps(FIRST | {"namespace": "my-shop.1st"}),
            "twice": '{"type": "int", "name": "Order", "fields": [{"name": "id", "type": "long"}], "type": "record"}',
        }
        for schema in flawed.values():
            self.assertEqual(self.add(schema)[0], 42201)
        self.client().update_global_mode("IMPORT")
        self.assertEqual(self.add(record(("id", "nothing")), id=50)[0], 42201)
        for number, (subject, schema) in enumerate(flawed.items(), 1):
            self.assertEqual(self.add(schema, subject, id=number), (number, 1))
            self.write_events([header_of(number) + b"\x02"])
        self.assertEqual(self.decoded(), [{"id": 1}] * 3)
        self.client().update_global_mode("READWRITE")
        for number, (subject, schema) in enumerate(flawed.items(), 1):
            self.assertEqual(self.add(schema, subject), (number, 1))
        self.assertEqual(self.add(SECOND | {"namespace": "my-shop.1st"}, "hyphen")[1], 2)
        self.assertEqual(self.add(flawed["hyphen"], "new")[0], 42201)

    def test_read_only(self):
        known = self.add(FIRST)
        client = self.client()
        client.update_global_mode("READONLY")
        self.assertEqual(self.add(FIRST), known)
        self.assert_refused(self.add(SECOND), 42205, "READONLY")
        for change in (lambda: client.delete_subject("t-value"), lambda: client.set_compatibility(level="NONE")):
            self.assertRaisesRegex(SchemaRegistryError, "READONLY", change)
        client.update_mode("t-value", "READWRITE")
        self.assertEqual((self.add(SECOND)[1], self.add(SECOND, "other")[0]), (2, 42205))
        client.update_global_mode("READONLY_OVERRIDE")
        self.assert_refused(self.add(FIRST | {"doc": "x"}), 42205, "READONLY_OVERRIDE")
        self.assertRaisesRegex(SchemaRegistryError, "42204", client.update_global_mode, "FORWARD")


if __name__ == "__main__":
    unittest.main()
