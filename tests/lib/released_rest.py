# SPDX-License-Identifier: Apache-2.0
"""Holds the REST API against the OpenAPI file of a release. released_test.py has the tests."""

import math

from lib.released_kafka import begin_transaction
from lib.rest_client import Rest, operations
from lib.schemas import use_every_route


def types_of(schema):
    named = schema.get("type", [])
    return {named} if isinstance(named, str) else set(named)


def values_of(schema):
    """Returns no values if the schema allows any."""
    return {schema["const"]} if "const" in schema else set(schema.get("enum", ()))


def schema_breaks(was, now, where, is_request):
    """A request may accept more than it did, and a reply may contain more than it did."""
    sent, understood = (was, now) if is_request else (now, was)
    if types_of(understood) and not (types_of(sent) and types_of(sent) <= types_of(understood)):
        yield f"{where}: another type"
    if not set(understood.get("required", ())) <= set(sent.get("required", ())):
        yield f"{where}: other required fields"
    if values_of(now) and not (values_of(was) and values_of(was) <= values_of(now)):
        yield f"{where}: fewer values"
    if was.get("default") != now.get("default"):
        yield f"{where}: another default"
    for low, high in (("minimum", "maximum"), ("minItems", "maxItems"), ("minLength", "maxLength")):
        is_higher = now.get(low, -math.inf) > was.get(low, -math.inf)
        if is_request and (is_higher or now.get(high, math.inf) < was.get(high, math.inf)):
            yield f"{where}: narrower limits"
    for name, field in was.get("properties", {}).items():
        if name in now.get("properties", {}):
            yield from schema_breaks(field, now["properties"][name], f"{where}.{name}", is_request)
        else:
            yield f"{where}.{name}: gone"
    for inner in ("items", "additionalProperties"):
        if isinstance(was.get(inner), dict):
            yield from schema_breaks(was[inner], now.get(inner) or {}, f"{where}[]", is_request)


def content_breaks(was, now, where, is_request):
    for kind, content in was.get("content", {}).items():
        if kind in now.get("content", {}):
            yield from schema_breaks(content["schema"], now["content"][kind]["schema"], where, is_request)
        else:
            yield f"{where}: no {kind}"


def operation_breaks(was, now, route):
    old, new = ({(each["in"], each["name"]): each for each in one.get("parameters", ())} for one in (was, now))
    for key, parameter in old.items():
        if key in new:
            yield from schema_breaks(parameter["schema"], new[key]["schema"], f"{route} {key[1]}", is_request=True)
        else:
            yield f"{route} {key[1]}: gone"
    for key, parameter in new.items():
        if parameter.get("required") and not old.get(key, {}).get("required"):
            yield f"{route} {key[1]}: now required"
    old_body, new_body = was.get("requestBody", {}), now.get("requestBody", {})
    if new_body.get("required") and not old_body.get("required"):
        yield f"{route} request: now required"
    yield from content_breaks(old_body, new_body, f"{route} request", is_request=True)
    for status, reply in was["responses"].items():
        if status in now["responses"]:
            yield from content_breaks(reply, now["responses"][status], f"{route} {status}", is_request=False)
        else:
            yield f"{route} {status}: gone"


def breaks_between(released, current):
    """Lists the changes between two OpenAPI files that could break a client of the first."""
    now = operations(current, strict=False)
    breaks = []
    for name, was in operations(released, strict=False).items():
        route = f"{was.method} {was.path}"
        # Generated clients name their functions after the operations.
        if name in now and (now[name].method, now[name].path) == (was.method, was.path):
            breaks += operation_breaks(was.definition, now[name].definition, route)
        else:
            breaks.append(f"{route}: gone or renamed")
    return breaks


def use_routes_of_events_and_groups(rest, broker):
    (event,) = rest("getNewestEvents", scope="old", stream="auto", limit=1)["events"]
    whole = rest("getEvent", status=200, scope="old", stream="auto", segment=event["segment"], offset=event["offset"])
    assert len(whole) == event["size"], whole
    rest("updatePolicies", {"retention": {"type": "none"}}, scope="old", stream="auto")
    rest("resetGroup", {"to": "tail"}, 200, scope="old", group="indexer")
    rest("deleteBookmark", status=204, scope="old", bookmark="archiver")
    group = {"scope": "kafka", "group": "billing"}
    assert rest("getKafkaGroup", status=200, **group)["lag_records"] > 0
    assert rest("resetKafkaGroup", {"to": "tail"}, 200, **group)["lag_records"] == 0
    rest("deleteKafkaGroup", status=204, **group)
    begin_transaction(broker, "stuck")
    assert "stuck" in [one["id"] for one in rest("listKafkaTransactions")["transactions"]]
    rest("abortKafkaTransaction", {}, 204, scope="kafka", id="stuck")


def use_routes_of_topics_and_queues(rest):
    rest("createTopic", {"name": "new", "partitions": 1}, 201, scope="kafka")
    rest("setPartitions", {"partitions": 2}, 204, scope="kafka", stream="new")
    rest("changeTopicSettings", {"settings": {"retention.ms": "86400000"}}, 204, scope="kafka", stream="new")
    assert len(rest("describeTopic", status=200, scope="kafka", stream="new")["nodes"]) == 2
    assert rest("findRecords", status=200, scope="kafka", stream="new", at="0:0")["records"] == [None]
    queue = {"scope": "kafka", "id": "packers"}
    (record,) = rest("takeRecords", b"", 200, wait="60s", **queue)["records"]
    assert rest("settleRecords", {"accept": [record["receipt"]]}, 200, **queue)["done"] == [record["receipt"]]
    assert rest("retryRecords", {}, 200, **queue)["retried_records"] > 0


def call_every_route(released, address, broker):
    """Checks each reply against the released file, and returns the operations that it did not call.

    The server must hold the release's standalone.tar.xz.
    """
    rest = Rest(address, described=operations(released, strict=False))
    names = {"scope": "old", "stream": "keyed", "group": "indexer", "table": "prices", "bookmark": "archiver"}
    special = ("followStream", "getEvent", "getKafkaGroup", "describeTopic", "findRecords")
    for name, (method, path, _) in rest.described.items():
        if method == "GET" and name not in special and not path.startswith("/registry/"):
            query = {"from": 0, "to": 2**42} if name == "getScalingEvents" else {}
            rest(name, status=200, **{key: value for key, value in names.items() if f"{{{key}}}" in path}, **query)
    use_routes_of_events_and_groups(rest, broker)
    use_routes_of_topics_and_queues(rest)
    rest("deleteReaderGroup", status=204, scope="old", group="indexer")

    stream = {"scope": "new", "stream": "s"}
    policy = {"scalingPolicy": {"type": "FIXED_NUM_SEGMENTS", "minSegments": 1}}
    rest("createScope", {"scopeName": "new"}, 201)
    rest("createStream", {"streamName": "s"} | policy, 201, scope="new")
    rest("updateStream", {"streamTags": ["tag"]} | policy, 200, **stream)
    rest("scaleStream", {"seal": [0], "ranges": [[0, 0.5], [0.5, 1]]}, 204, **stream)
    rest("truncateStream", {"at": "tail"}, 200, **stream)
    writer = rest("createWriter", b"", 201, **stream)["writer"]
    rest("appendEvents", b"the only event", 200, writer=writer, sequence=1, **stream)
    rest("updateStreamState", {"streamState": "SEALED"}, 200, **stream)
    # The response ends only for a sealed stream.
    assert "the only event" in rest("followStream", status=200, **stream, **{"from": "head"})
    use_every_route(rest, "new")
    rest("deleteStream", status=204, **stream)
    rest("deleteScope", status=204, scope="new")
    return set(rest.described) - rest.succeeded
