# SPDX-License-Identifier: Apache-2.0
"""Helpers for the tests of the schema registry."""

import json
import struct
from pathlib import Path

from lib.rest_client import Rest
from lib.shell_user import ShellTest


def record(*fields, name="Order"):
    """An Avro record. A field is (name, type) or (name, type, default)."""
    keys = ("name", "type", "default")
    return {"type": "record", "name": name, "fields": [dict(zip(keys, one, strict=False)) for one in fields]}


def body_of(schema, **others):
    return {"schema": schema if isinstance(schema, str) else json.dumps(schema), **others}


def header_of(schema_id):
    return struct.pack(">BI", 0, schema_id)


def use_every_route(rest, scope):
    """Calls each route of the registry with success, and leaves it without schemas."""
    money, orders = {"scope": scope, "subject": "types/money"}, {"scope": scope, "subject": "orders-value"}
    reference = {"name": "Money", "subject": "types/money", "version": 1}
    order = body_of(record(("price", "Money")), references=[reference])
    wider = body_of(record(("price", "Money"), ("note", "string")), references=[reference])

    def expect(wanted, name, body=None, **values):
        found = rest(name, body, **values)
        assert found == wanted, (name, found, wanted)

    def refused(code, name, body=None, **values):
        found = rest(name, body, int(str(code)[:3]), **values)
        assert found["error_code"] == code, (name, found, code)

    expect(["AVRO", "JSON", "PROTOBUF"], "listSchemaTypes", scope=scope)
    expect({"mode": "READWRITE"}, "getRegistryMode", scope=scope)
    refused(42201, "registerSchema", order, **orders)
    rest("registerSchema", body_of(record(("cents", "long"), name="Money")), **money)
    first = rest("registerSchema", order, **orders)
    by_id = {"scope": scope, "id": first["id"]}
    expect(
        first, "registerSchema", order | {"schema": json.dumps(json.loads(order["schema"]), sort_keys=True)}, **orders
    )
    shown = {"schemaType": "AVRO", "references": [reference], "schema": order["schema"].replace(" ", "")}
    expect(shown, "getSchema", **by_id)
    expect(shown | first | {"subject": "orders-value"}, "getVersion", version="latest", **orders)
    expect(shown | first | {"subject": "orders-value"}, "lookUpSchema", order, **orders)
    expect(json.loads(order["schema"]), "getSchemaText", **by_id)
    expect(json.loads(order["schema"]), "getVersionText", version=1, **orders)
    expect(["orders-value"], "listSchemaSubjects", **by_id)
    expect([{"subject": "orders-value", "version": 1}], "listSchemaVersions", **by_id)
    expect(["orders-value", "types/money"], "listSubjects", scope=scope)
    expect(["types/money"], "listSubjects", scope=scope, offset=1, limit=5)
    expect([first["id"]], "listReferrers", version=1, **money)
    # The file of an earlier release lacks these.
    if "listSchemas" in rest.described:
        expect([shown | first | {"subject": "orders-value"}], "listSchemas", scope=scope, limit=1)
        expect({}, "getRegistry", scope=scope)
        expect(["."], "listContexts", scope=scope)
        assert rest("getRegistryId", scope=scope)["scope"]["clusters"] == {"schema-registry-cluster": scope}
        assert rest("getRegistryVersion", scope=scope)["version"] == rest("whoAmI")["version"]
        refused(40409, "getSubjectMode", **orders)
        for name, values in (("RegistryMode", {"scope": scope}), ("SubjectMode", orders)):
            expect({"mode": "READWRITE"}, f"set{name}", {"mode": "READWRITE"}, **values)
            expect({"mode": "READWRITE"}, f"get{name}", **values)
            refused(42205, f"set{name}", {"mode": "IMPORT"}, **values)
            expect({"mode": "READWRITE"}, f"reset{name}", **values)
    refused(40401, "listVersions", scope=scope, subject="none")
    refused(40402, "getVersion", version=2, **orders)
    refused(42202, "getVersion", version="first", **orders)
    refused(40403, "getSchema", scope=scope, id=1)
    refused(40403, "lookUpSchema", wider, **orders)
    refused(42208, "listVersions", scope=scope, subject="a\nb")
    refused(404, "listSubjects", scope="none")

    refused(409, "registerSchema", wider, **orders)
    expect({"is_compatible": False}, "checkSchema", wider, **orders)
    refused(40408, "getSubjectCompatibility", **orders)
    refused(42203, "setScopeCompatibility", {"compatibility": "SIDEWAYS"}, scope=scope)
    rest("setScopeCompatibility", {"compatibility": "FULL"}, scope=scope)
    expect({"compatibilityLevel": "FULL"}, "getSubjectCompatibility", defaultToGlobal="true", **orders)
    rest("setSubjectCompatibility", {"compatibility": "FORWARD"}, **orders)
    expect(
        {"is_compatible": True, "messages": []}, "checkSchemaWithVersion", wider, version=1, verbose="true", **orders
    )
    rest("registerSchema", wider, **orders)
    expect({"compatibilityLevel": "FORWARD"}, "resetSubjectCompatibility", **orders)
    rest("resetScopeCompatibility", scope=scope)
    expect({"compatibilityLevel": "BACKWARD"}, "getScopeCompatibility", scope=scope)

    refused(42206, "deleteSubject", **money)
    refused(40407, "deleteVersion", version=1, permanent="true", **orders)
    expect(1, "deleteVersion", version=1, **orders)
    expect([2], "listVersions", **orders)
    expect(shown, "getSchema", **by_id)
    refused(40405, "deleteSubject", permanent="true", **orders)
    for subject, live, numbers in ((orders, [2], [1, 2]), (money, [1], [1])):
        expect(live, "deleteSubject", **subject)
        refused(40404, "deleteSubject", **subject)
        expect(numbers, "deleteSubject", permanent="true", **subject)
    refused(40403, "getSchema", **by_id)
    expect([], "listSubjects", scope=scope, deleted="true")


class SchemaTest(ShellTest):
    """Starts a server with the stream s/t, which has one segment."""

    SEGMENTS = 1

    def setUp(self):
        super().setUp()
        self.rest = Rest(self.running.http)

    def file_of(self, schema):
        path = self.path("schema")
        Path(path).write_text(schema if isinstance(schema, str) else json.dumps(schema), encoding="utf-8")
        return path

    def register(self, schema, *options, target="s/t"):
        return self.json("schema", "register", target, self.file_of(schema), *options)

    def write_events(self, events, stream="s/t"):
        framed = b"".join(struct.pack(">I", len(event)) + event for event in events)
        self.lines("write", stream, "--framing", "length", stdin=framed)

    def write_values(self, values, *options, stream="s/t"):
        self.lines("write", stream, "--schema", *options, stdin="\n".join(map(json.dumps, values)).encode())

    def events(self, stream="s/t"):
        rest, events = self.done(self.cli("read", stream, "--framing", "length")).out, []
        while rest:
            end = 4 + int.from_bytes(rest[:4], "big")
            events.append(rest[4:end])
            rest = rest[end:]
        return events

    def decoded(self, *options, stream="s/t", **parsing):
        text = self.done(self.cli("read", stream, "--decode", *options)).out
        return [json.loads(line, **parsing) for line in text.splitlines()]
