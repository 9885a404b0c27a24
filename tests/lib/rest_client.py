# SPDX-License-Identifier: Apache-2.0
"""Calls the HTTP port by the names of server/rest/openapi.yaml, and holds each reply against that file."""

import collections
import http.client
import json
import urllib.parse

import jsonschema
import yaml

from lib import ROOT
from lib.harness import PATIENCE_S

OPENAPI = ROOT / "server/rest/openapi.yaml"
Reply = collections.namedtuple("Reply", "status headers body")
Operation = collections.namedtuple("Operation", "method path definition")


def resolved(node, document, strict):
    """Replaces references. `strict` forbids unlisted fields, so that a field that the file omits fails a test."""
    if isinstance(node, list):
        return [resolved(item, document, strict) for item in node]
    if not isinstance(node, dict):
        return node
    # A condition lists only the fields that it concerns.
    copy = {key: resolved(node[key], document, strict and key not in ("if", "else")) for key in node if key != "$ref"}
    if "$ref" in node:
        _, _, kind, name = node["$ref"].split("/")
        return resolved(document["components"][kind][name], document, strict) | copy
    return {"additionalProperties": False} | copy if strict and "properties" in copy else copy


def operations(text, strict=True):
    document = yaml.safe_load(text)
    return {
        definition["operationId"]: Operation(method.upper(), path, resolved(definition, document, strict))
        for path, methods in document["paths"].items()
        for method, definition in methods.items()
        if method != "parameters"
    }


OPERATIONS = operations(OPENAPI.read_text())
# These need topics, so tests/system/kafka covers them and their permissions.
KAFKA_OPERATIONS = {name for name, each in OPERATIONS.items() if "kafka-groups" in each.path}
# Likewise tests/system/kafka/transactions_test.py.
KAFKA_TRANSACTION_OPERATIONS = {name for name, each in OPERATIONS.items() if "kafka-transactions" in each.path}
# Likewise tests/system/kafka/queues_test.py.
QUEUE_OPERATIONS = {name for name, each in OPERATIONS.items() if "/queues/" in each.path}
# These need security.
USER_OPERATIONS = {name for name, each in OPERATIONS.items() if "/v1/users" in each.path}
KAFKA_PORT_OPERATIONS = KAFKA_OPERATIONS | KAFKA_TRANSACTION_OPERATIONS | QUEUE_OPERATIONS


class Rest:
    def __init__(self, address, tls=None, authorization=None, described=OPERATIONS):
        self.address, self.tls, self.described = address, tls, described
        self.headers = {"Authorization": authorization} if authorization else {}
        self.succeeded = set()

    def send(self, method, target, body=None, headers=None):
        """Returns a Reply with the body as bytes. Checks nothing."""
        if self.tls:
            connection = http.client.HTTPSConnection(self.address, timeout=PATIENCE_S, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=PATIENCE_S)
        typed = {} if body is None else {"Content-Type": "application/json"}
        try:
            connection.request(method, target, body, typed | self.headers | (headers or {}))
            reply = connection.getresponse()
            return Reply(reply.status, reply.headers, reply.read())
        finally:
            connection.close()

    def ask(self, name, body=None, headers=None, **values):
        """`values` fill the path, and the rest go into the query. Bytes in `body` go out as they are."""
        method, path, definition = self.described[name]
        query = {key: value for key, value in values.items() if f"{{{key}}}" not in path}
        target = path.format(**{key: urllib.parse.quote(str(value), safe="") for key, value in values.items()})
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        reply = self.send(method, target + (f"?{urllib.parse.urlencode(query)}" if query else ""), data, headers)

        responses = definition["responses"]
        content = (responses.get(str(reply.status)) or responses["default"]).get("content")
        if reply.status < 300:
            self.succeeded.add(name)
            assert set(query) <= {each["name"] for each in definition.get("parameters", ())}, (name, query)
            if isinstance(body, dict):
                jsonschema.validate(body, definition["requestBody"]["content"]["application/json"]["schema"])
        if not content:
            assert reply.body == b"", (name, reply)
            return reply
        kind = reply.headers.get_content_type()
        parsed = json.loads(reply.body) if kind == "application/json" else reply.body.decode()
        jsonschema.Draft202012Validator(content[kind]["schema"]).validate(parsed)
        return reply._replace(body=parsed)

    def __call__(self, name, body=None, status=None, **values):
        """Returns the body of a reply that has this status, or else any status of success."""
        reply = self.ask(name, body, **values)
        assert reply.status == status if status else reply.status < 300, (name, values, reply.status, reply.body)
        return reply.body
