# SPDX-License-Identifier: Apache-2.0
"""The REST API against its OpenAPI file, against the command line, and with bad input. access_test.py has the users."""

import base64
import json
import random
import re
import shutil
import signal
import struct
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

from lib.harness import StoreNode, SystemTest, connect, run, wait_for
from lib.nodes import needs_zookeeper
from lib.raw_frames import Connection
from lib.rest_client import KAFKA_PORT_OPERATIONS, OPENAPI, OPERATIONS, USER_OPERATIONS, Rest
from lib.schemas import use_every_route
from lib.secure import SecureTest, owner_of

FIXED = {"type": "FIXED_NUM_SEGMENTS", "minSegments": 1}
ORDERS = {"scope": "shop", "stream": "orders"}
EPOCH = 1 << 32
WRITER = bytes(range(16))
BROWSER = {"User-Agent": "Mozilla/5.0", "Accept-Language": "en"}


def data_of(sample):
    return [base64.b64decode(event["data"]) for event in sample["events"]]


def update(kind, fields=b""):
    """An update in a reader group's log (docs/formats/reader-group.md)."""
    body = struct.pack(">BBBBBI", 0, kind, 0, 1, 0, len(fields)) + fields
    return struct.pack(">I", len(body)) + body


def named(kind, prefix, count, more=b""):
    names = (f"{prefix}{number}".encode() for number in range(count))
    return [update(kind, struct.pack(">H", len(name)) + name + more) for name in names]


def record(*updates):
    return struct.pack(">I", 2) + b"".join(updates)


class RestCase(SystemTest):
    def start(self, *options):
        self.running = self.server(*options)
        self.rest = Rest(self.running.http)
        self.assertEqual(self.rest("createScope", {"scopeName": "shop"}, 201), {"scopeName": "shop"})
        self.create("orders")

    def create(self, stream, scope="shop", **fields):
        return self.rest("createStream", {"streamName": stream, "scalingPolicy": FIXED} | fields, 201, scope=scope)

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.running.controller, stdin=stdin)).out

    def json(self, *arguments):
        return json.loads(self.cli(*arguments, "--output", "json"))

    def write(self, events, stream="orders"):
        self.cli("write", f"shop/{stream}", "--key", "k", stdin=b"\n".join(events) + b"\n")

    def refusal(self, status, name, body=None, **values):
        return self.rest(name, body, status, **values)["message"]


class OperationsTest(RestCase):
    def test_every_operation(self):
        self.start()
        self.check_the_file()
        self.check_configurations()
        self.check_history()
        self.check_load()
        self.check_groups()
        self.check_bookmarks()
        self.check_tables()
        self.check_topics()
        use_every_route(self.rest, "shop")
        self.check_the_end()
        self.assertEqual(self.rest.succeeded, set(OPERATIONS) - KAFKA_PORT_OPERATIONS - USER_OPERATIONS)
        self.assertEqual(self.running.terminate(), 0)

    def check_the_file(self):
        self.assertEqual(self.rest("getOpenApi"), OPENAPI.read_text())
        table = re.sub(r'"\s+"', "", Path(OPENAPI.parent, "routes.cc").read_text())
        rows = re.findall(r'\{"([A-Z]+)", "(/\S+)", \w+(?:,\s+"([^"]*)")?(?:,\s+"([^"]*)")?', table)
        routes = [row[:2] for row in rows]
        pages = self.rest.send("GET", "/nothing").body.decode().partition("served here:")[2].split()
        described = {(each.method, each.path): name for name, each in OPERATIONS.items()}
        self.assertCountEqual(routes + [("GET", page) for page in pages], described)
        for method, path, parameters, fields in rows:
            definition = OPERATIONS[described[method, path]].definition
            if not path.startswith("/registry/"):
                names = [each["name"] for each in definition.get("parameters", ()) if each["in"] == "query"]
                self.assertCountEqual(parameters.split(), names, path)
            if fields:
                schema = definition["requestBody"]["content"]["application/json"]["schema"]
                self.assertCountEqual(fields.split(), schema["properties"], path)
        for page in pages:
            self.rest(described["GET", page])
        self.assertLessEqual({"user": None, "security": False}.items(), self.rest("whoAmI").items())
        self.assertEqual(self.rest("getPermissions", scope="s", stream="t"), {"change": True, "append": True})
        self.assertEqual(self.rest("getCluster"), self.json("cluster", "status"))

    def check_topics(self):
        self.rest("createScope", {"scopeName": "k"}, 201)
        body = {"name": "a_b", "partitions": 2, "settings": {"retention.ms": 5000000, "segment.ms": "7"}}
        topic = self.rest("createTopic", body, 201, scope="k")
        self.assertEqual(topic, {"scope": "k", "stream": "a.b"})
        self.refusal(409, "createTopic", body, scope="k")
        self.assertIn("differs only", self.refusal(412, "createTopic", body | {"name": "a.b"}, scope="k"))
        self.assertIn("colour", self.refusal(400, "changeTopicSettings", {"settings": {"colour": 1}}, **topic))
        self.assertIn("no topic", self.refusal(412, "changeTopicSettings", {"settings": {}}, **ORDERS))
        self.assertIn("no topic", self.refusal(412, "setPartitions", {"partitions": 1}, **ORDERS))
        self.assertIn("never falls", self.refusal(400, "setPartitions", {"partitions": 1}, **topic))
        self.rest("setPartitions", {"partitions": 3}, 204, **topic)
        self.rest("changeTopicSettings", {"settings": {"segment.ms": None}}, 204, **topic)
        self.rest("registerSchema", {"schema": '"long"'}, scope="k", subject="a_b-value")
        self.rest("appendEvents", b"7", schema="latest", format="lines", **topic)
        described = self.rest("describeStream", **topic)
        self.assertEqual(described, self.json("stream", "describe", "k/a_b"))
        self.assertEqual(described["topic"]["settings"], {"retention.ms": "5000000"})
        self.assertCountEqual([one["end_offset"] for one in described["topic"]["partitions"]], [0, 0, 1])
        details = self.rest("describeTopic", **topic)
        self.assertEqual((len(details["nodes"]), details["defaults"]["cleanup.policy"]), (3, "delete"))
        filled = [one["end_offset"] for one in described["topic"]["partitions"]].index(1)
        (event,) = self.rest("readPage", partition=filled, **topic)["events"]
        for partition, first in ((filled, 1), ((filled + 1) % 3, 0)):
            self.assertEqual(self.rest("readPage", partition=partition, record=first, **topic)["events"], [])
        found = self.rest("findRecords", at=f"{event['segment']}:0,{event['segment']}:1,99:0", **topic)["records"]
        self.assertEqual(found, [{"partition": filled, "offset": 0}, None, None])
        self.assertIn("partition", self.refusal(400, "readPage", record=1, **topic))
        self.assertIn("only a topic", self.refusal(400, "readPage", partition=0, **ORDERS))
        self.rest("removeSubject", None, 204, scope="k", subject="a_b-value")
        self.refusal(404, "removeSubject", scope="k", subject="a_b-value")
        self.rest("deleteScope", None, 204, scope="k", recursive="true")

    def check_configurations(self):
        rest = self.rest
        self.refusal(409, "createScope", {"scopeName": "shop"})
        self.refusal(404, "getScope", scope="none")
        self.assertEqual(rest("getScope", scope="shop"), {"scopeName": "shop"})
        self.assertEqual(rest("listScopes"), {"scopes": [{"scopeName": "shop"}]})
        self.refusal(409, "createStream", {"streamName": "orders", "scalingPolicy": FIXED}, scope="shop")
        self.refusal(404, "createStream", {"streamName": "orders", "scalingPolicy": FIXED}, scope="none")

        by_rate = {"type": "BY_RATE_IN_EVENTS_PER_SEC", "targetRate": 500, "scaleFactor": 3, "minSegments": 2}
        period = {"type": "LIMITED_DAYS", "value": 0, "timeBasedRetention": {"days": 1, "hours": 2, "minutes": 3}}
        same = {"scalingPolicy": by_rate, "timestampAggregationTimeout": 7000, "rolloverSizeBytes": 4096}
        made = self.create("Clicks", retentionPolicy=period | {"maxValue": 2}, streamTags=["a b", "<é>"], **same)
        period |= {"maxValue": 2, "maxTimeBasedRetention": {"days": 2, "hours": 0, "minutes": 0}}
        shown = {"scopeName": "shop", "streamName": "Clicks", "retentionPolicy": period, "tags": ["a b", "<é>"]}
        self.assertEqual(made, shown | same)
        self.assertEqual(rest("getStream", scope="shop", stream="Clicks"), made)
        kept = {"type": "time", "keep_at_least_ms": (26 * 60 + 3) * 60_000, "keep_at_most_ms": 48 * 3_600_000}
        self.assertEqual(self.json("stream", "describe", "shop/Clicks")["retention"], kept)
        self.assertEqual(rest("listStreams", scope="shop")["streams"], [made, rest("getStream", **ORDERS)])
        self.assertEqual(rest("listStreams", scope="shop", filter_type="tag", filter_value="a b")["streams"], [made])

        update = {"scalingPolicy": FIXED, "retentionPolicy": {"type": "LIMITED_SIZE_MB", "value": 5}}
        updated = rest("updateStream", update, scope="shop", stream="Clicks")
        self.assertEqual(rest("getStream", scope="shop", stream="Clicks"), updated)
        self.assertEqual((updated["scalingPolicy"], updated["tags"]), (FIXED, []))
        self.assertEqual(self.json("stream", "describe", "shop/Clicks")["retention"]["keep_at_least_bytes"], 5 << 20)
        self.refusal(404, "updateStream", update, scope="shop", stream="none")
        self.refusal(404, "updatePolicies", {}, scope="shop", stream="none")
        rest("updatePolicies", {}, **ORDERS)
        self.assertEqual(rest("searchSubjects"), {"total": 0, "subjects": []})

    def check_history(self):
        rest = self.rest
        self.write([b"first"])
        self.refusal(400, "scaleStream", {"seal": [0], "ranges": [[0, 0.5]]}, **ORDERS)
        rest("scaleStream", {"seal": [0], "ranges": [[0, 0.25], [0.25, 0.5], [0.5, 1]]}, **ORDERS)
        self.write([b"second"])
        rest("scaleStream", {"seal": [EPOCH + 1, EPOCH + 2], "ranges": [[0, 0.5]]}, **ORDERS)
        self.refusal(412, "scaleStream", {"seal": [0], "ranges": [[0, 1]]}, **ORDERS)
        self.assertEqual(rest("describeStream", **ORDERS), self.json("stream", "describe", "shop/orders"))
        self.assertEqual(data_of(rest("getNewestEvents", **ORDERS)), [b"second", b"first"])

        def scales(start, end):
            return rest("getScalingEvents", **ORDERS, **{"from": start, "to": end})

        events = scales(0, 2**63 - 1)
        self.assertEqual([(each["splits"], each["merges"]) for each in events], [(0, 0), (1, 0), (0, 1)])
        made, split, merged = (each["timestamp"] for each in events)
        last = [(each["number"], each["epoch"], each["start"], each["keyEnd"]) for each in events[2]["segments"]]
        self.assertEqual(last, [(4, 2, merged, 0.5), (3, 1, split, 1)])
        self.assertEqual(scales(split, split), events[:2])
        self.assertEqual([each["timestamp"] for each in scales(merged + 1, merged + 2)], [merged])
        self.assertEqual(scales(0, made - 1), [])
        for query in ({"from": 1}, {"from": -1, "to": 1}, {"from": 2, "to": 1}):
            self.refusal(400, "getScalingEvents", **ORDERS, **query)

        history = rest("getHistory", **ORDERS)
        lives = [(each["created_ms"], each["sealed_ms"]) for each in history["segments"]]
        self.assertEqual(lives, [(made, split), (split, merged), (split, merged), (split, None), (merged, None)])
        newest = rest("getHistory", **ORDERS, epochs=1)
        self.assertEqual((history["complete"], newest["complete"]), (True, False))
        self.assertEqual(newest["segments"], history["segments"][3:])

        storage = rest("getStorage", **ORDERS)
        self.assertGreaterEqual(storage["containers"], 1)
        self.assertEqual(storage["live_bytes"], 8 + len(b"first") + 8 + len(b"second"))
        self.refusal(404, "getStorage", scope="shop", stream="none")

    def check_load(self):
        rest = self.rest
        rest("createScope", {"scopeName": "shop2"})
        self.create("clicks", scope="shop2")

        def found(**query):
            page = rest("searchStreams", **query)
            return page["total"], [f"{each['scope']}/{each['stream']}" for each in page["streams"]]

        self.assertEqual(found(), (3, ["shop/Clicks", "shop/orders", "shop2/clicks"]))
        self.assertEqual(found(search="CLI", offset=1, limit=5), (2, ["shop2/clicks"]))
        self.assertEqual(found(scope="shop", offset=9), (2, []))
        self.refusal(404, "searchStreams", scope="none")

        def busiest():
            self.write([b"event"] * 100)
            first = rest("searchStreams", sort="rate", limit=1)["streams"][0]
            return first["events_per_second"] > 0 and first

        first = wait_for(busiest, "a rate", pause_s=0.2)
        self.assertEqual((first["stream"], first["state"], first["segment_count"]), ("orders", "active", 2))
        self.assertTrue(rest("getHeatmap", **ORDERS)["columns"])
        self.assertEqual(rest("getHeatmap", **ORDERS, since_ms=2**62)["columns"], [])
        latency = rest("getNodeLatency")
        self.assertGreater(sum(latency["counts"]), sum(latency["recent"][0]["counts"]))
        (disk,) = rest("getNodeSpace")["disks"]
        self.assertEqual((disk["use"], disk["total_bytes"]), ("data", shutil.disk_usage(self.directory).total))
        sizes = [each["stored_bytes"] for each in rest("searchStreams", scope="shop", sizes="true")["streams"]]
        self.assertEqual(sizes, [0, rest("getStorage", **ORDERS)["live_bytes"]])

    def check_groups(self):
        rest = self.rest
        self.cli("group", "create", "shop/billing", "orders", "--from", "tail")
        self.cli("group", "create", "shop2/other", "clicks")
        self.write([b"unread"])
        self.assertEqual(rest("listReaderGroups", scope="shop"), {"readerGroups": [{"readerGroupName": "billing"}]})
        self.assertEqual(rest("getReaderGroup", scope="shop", group="billing")["streamList"], ["shop/orders"])
        internal = rest("listStreams", scope="shop", filter_type="showInternalStreams")["streams"]
        self.assertEqual([each["streamName"] for each in internal], ["_RGbilling"])
        self.assertEqual(rest("searchGroups", limit=0), {"total": 2, "groups": [], "failed": []})
        groups = rest("searchGroups", stream="shop/orders")["groups"]
        self.assertEqual(groups[0]["unread_bytes"], len(b"unread") + 8)
        lag = rest("getGroupLag", scope="shop", group="billing")
        described = self.json("group", "describe", "shop/billing")
        self.assertEqual((described.pop("segments"), [described]), (lag["segments"], groups))
        (newest,) = rest("getOlderEvents", **ORDERS, limit=1)["events"]
        place = f"{newest['segment']}:{newest['offset']}"
        self.assertEqual(rest("getEventTimes", **ORDERS, at=f"{place},99:0")["times_ms"], [newest["time_ms"], None])
        # The route also dates a byte inside an event.
        both = f"{place},{newest['segment']}:{newest['offset'] + 1}"
        self.assertEqual(rest("getEventTimes", **ORDERS, at=both)["times_ms"], [newest["time_ms"]] * 2)
        unread = {each["id"]: (each["unread_bytes"], each["oldest_unread_ms"]) for each in lag["segments"]}
        self.assertEqual(unread.pop(newest["segment"]), (len(b"unread") + 8, newest["time_ms"]))
        self.assertEqual((list(unread.values()), lag["group"]), ([(0, None)], groups[0]))
        self.assertEqual(rest("getEvent", **ORDERS, segment=newest["segment"], offset=newest["offset"]), "unread")
        self.assertEqual(rest("resetGroup", {"to": "tail"}, scope="shop", group="billing"), {"dropped_streams": []})
        rest("deleteReaderGroup", scope="shop", group="billing")
        for name in ("getGroupLag", "getReaderGroup", "deleteReaderGroup"):
            self.refusal(404, name, scope="shop", group="billing")

    def check_bookmarks(self):
        self.create("marked")
        self.write([b"one", b"two"], "marked")
        for name in ("a", "b"):
            self.cli("read", "shop/marked", "--bookmark", name, "-n", "1")
        shown = self.rest("getBookmark", scope="shop", bookmark="b")
        self.assertEqual((shown, shown["unread_bytes"]), (self.json("bookmark", "describe", "shop/b"), 11))
        self.assertEqual(
            self.rest("searchBookmarks", stream="shop/marked", offset=1), {"total": 2, "bookmarks": [shown]}
        )
        for query, total in (({"search": "P/B"}, 1), ({"stream": "shop/orders"}, 0), ({"scope": "shop"}, 2)):
            self.assertEqual(self.rest("searchBookmarks", **query)["total"], total)
        for name, status in (("a", 204), ("b", 204), ("b", 404), ("b#", 400)):
            self.rest("deleteBookmark", None, status, scope="shop", bookmark=name)
        self.cli("stream", "seal", "shop/marked")
        self.cli("stream", "delete", "shop/marked")

    def check_tables(self):
        rest, prices = self.rest, {"scope": "shop2", "table": "prices"}
        self.cli("table", "create", "shop2/prices", "--key-bytes", "8", "--secondary-key-bytes", "2")
        rows = [(f"k{number // 2:02}", str(number % 2), f"value {number}") for number in range(30)]
        self.cli("table", "load", "shop2/prices", stdin="\n".join(map("\t".join, rows)).encode())
        self.assertEqual(rest("searchTables", search="RIC"), {"total": 1, "tables": [prices]})
        self.assertEqual(rest("describeTable", **prices), self.json("table", "describe", "shop2/prices"))

        def listed(**query):
            page = {"next": ""}
            while page["next"] is not None:
                page = rest("listTableEntries", **prices, limit=7, **{"from": page["next"]}, **query)
                for each in page["entries"]:
                    yield tuple(base64.b64decode(each[name]).decode() for name in ("key", "secondary_key", "data"))

        self.assertEqual(list(listed()), rows)
        self.assertEqual(list(listed(prefix="k1", max_bytes=2)), [(*row[:2], "va") for row in rows[20:]])
        for query in ({"from": "!"}, {"from": "AA"}, {"prefix": "longer than a key"}):
            self.refusal(400, "listTableEntries", **prices, **query)
        self.refusal(404, "describeTable", scope="shop2", table="none")

    def check_the_end(self):
        rest = self.rest
        head = rest("truncateStream", {"at": "tail"}, **ORDERS)["head"]
        self.assertEqual(rest("getNewestEvents", **ORDERS), {"events": [], "skipped_segments": 0})
        self.assertEqual(rest("getOlderEvents", **ORDERS), {"events": [], "before": None, "skipped_segments": 0})
        # Unlike the command line, the server must not take this for a file.
        Path(self.path("position")).write_text(head)
        self.refusal(400, "truncateStream", {"at": "@" + self.path("position")}, **ORDERS)
        self.refusal(400, "truncateStream", {"at": head}, scope="shop", stream="Clicks")
        rest("appendEvents", b"last", writer=rest("createWriter", **ORDERS)["writer"], sequence=1, **ORDERS)
        rest("truncateStream", {"at": head}, **ORDERS)

        self.assertIn("not sealed", self.refusal(412, "deleteStream", **ORDERS))
        self.refusal(400, "updateStreamState", {"streamState": "ACTIVE"}, **ORDERS)
        rest("updateStreamState", {"streamState": "SEALED"}, **ORDERS)
        self.refusal(412, "updateStream", {"scalingPolicy": FIXED}, **ORDERS)
        self.assertEqual(rest("searchStreams", search="orders")["streams"][0]["state"], "sealed")
        self.assertEqual(data_of(rest("getNewestEvents", **ORDERS)), [b"last"])
        self.assertEqual(data_of(rest("readPage", format="base64", **ORDERS)), [b"last"])
        self.assertIn("event: end", rest("followStream", **ORDERS))
        rest("deleteStream", **ORDERS)
        for name in ("getStream", "deleteStream", "describeStream", "getHistory", "getHeatmap", "getNewestEvents"):
            self.refusal(404, name, **ORDERS)
        self.create("orders")
        self.assertEqual(rest("getNewestEvents", **ORDERS)["events"], [])
        self.assertEqual(len(rest("getHistory", **ORDERS)["segments"]), 1)

        self.refusal(412, "deleteScope", scope="shop")
        rest("createScope", {"scopeName": "empty"})
        rest("deleteScope", scope="empty")
        self.refusal(404, "deleteScope", scope="empty")

    def test_the_newest_events_of_long_segments(self):
        self.start()
        chance = random.Random(1)
        kinds = {
            "text": [b"line %d" % number for number in range(20_000)],
            # Zeros look like empty events, and small 64-bit numbers like headers.
            "zeros": [bytes(chance.randrange(1, 9000)) for _ in range(200)],
            "numbers": [struct.pack(">40q", *(chance.randrange(11, 256) for _ in range(40))) for _ in range(2000)],
            # Each payload looks like events, and is longer than the first window.
            "nested": [struct.pack(">ii4s", 0, 4, b"fake") * 10_000 for _ in range(8)],
            "large": [bytes([65 + number]) * 100_000 for number in range(8)],
        }
        for stream, events in kinds.items():
            with self.subTest(stream):
                self.create(stream)
                self.write(events, stream)
                sample = self.rest("getNewestEvents", scope="shop", stream=stream, limit=3, max_bytes=300)
                newest = events[:-4:-1]
                self.assertEqual(data_of(sample), [event[:300] for event in newest])
                shown = [(each["size"], each["inferred"]) for each in sample["events"]]
                self.assertEqual(shown, [(len(event), False) for event in newest])

    def test_a_walk_to_the_newest_events_may_pass_more_than_a_request_holds(self):
        self.start()
        self.create("bulk")
        # A transaction has one mark in the time index, before its 30 MB.
        events = [b"%d " % number + b"x" * 10_000 for number in range(3000)]
        self.cli("write", "shop/bulk", "--atomic", "-", stdin=b"\n".join(events))
        for route in ("getNewestEvents", "getOlderEvents"):
            page = self.rest(route, scope="shop", stream="bulk", limit=100, max_bytes=8)
            self.assertEqual(data_of(page), [event[:8] for event in events[:-101:-1]])


class ChangesTest(RestCase):
    def test_a_get_and_a_put_change_nothing(self):
        self.start()
        rest, scope = self.rest, {"scope": "shop"}
        streams = {
            "sized": "--keep-at-least 1500KiB --keep-at-most 2500KiB",
            "tiny": "--keep-at-most 5KiB --target-rate 5events/s --writer-timeout 1500ms",
            "aged": "--keep-at-least 90500ms --keep-at-most 9223372036854775807ms",
            "topic": "--partitions 2 --set retention.ms=30001 --set millrace.retention.max.bytes=77777",
            "shares": "--partitions 3 --set retention.bytes=1000001",
            "compact": "--partitions 2 --set cleanup.policy=compact",
        }
        for name, options in streams.items():
            self.cli("stream", "create", f"shop/{name}", *options.split())
        rest("scaleStream", {"seal": [0], "ranges": [[0, 0.5], [0.5, 1]]}, **ORDERS)
        subjects = {"plain": None, "level": {"compatibility": "NONE"}, "normal": {"normalize": True}}
        rest("setScopeCompatibility", {"normalize": False}, **scope)
        for subject, own in subjects.items():
            rest("registerSchema", {"schema": '"long"'}, subject=subject, **scope)
            if own:
                rest("setSubjectCompatibility", own, subject=subject, **scope)
        rest("setSubjectMode", {"mode": "READWRITE"}, subject="level", **scope)

        def state():
            described = [rest("describeStream", stream=name, **scope) for name in (*streams, "orders")]
            return described, [rest.ask(get, **names).body for get, _, names in pairs], rest("searchSubjects")

        gets = {each.path: name for name, each in OPERATIONS.items() if each.method == "GET"}
        objects = {"stream": (*streams, "orders"), "subject": subjects}
        pairs = []
        for put, (method, path, _) in OPERATIONS.items():
            if method == "PUT" and path in gets and put not in USER_OPERATIONS:
                kind = next((kind for kind in objects if f"{{{kind}}}" in path), None)
                pairs += [(gets[path], put, scope | ({kind: one} if kind else {})) for one in objects.get(kind, [0])]
        self.assertEqual(len({put for _, put, _ in pairs}), 5)
        before = state()
        for get, put, names in pairs:
            if (reply := rest.ask(get, **names)).status == 200:
                rest(put, reply.body, **names)
        self.assertEqual(state(), before)

        # Another field may change meanwhile.
        sized = rest("getStream", stream="sized", **scope)
        rest("updateStream", sized | {"tags": ["new"]}, stream="sized", **scope)
        self.assertEqual(state()[0], before[0])

    def test_a_dry_run_changes_nothing_and_its_token_binds_the_change(self):
        self.start()
        rest, group, topic = self.rest, {"scope": "shop", "group": "billing"}, {"scope": "shop", "stream": "topic"}
        rest("createTopic", {"name": "topic", "partitions": 1}, scope="shop")
        rest("registerSchema", {"schema": '"long"'}, scope="shop", subject="x")
        self.cli("group", "create", "shop/billing", "orders")
        self.cli("group", "create", "shop/mail", "topic", "--share")
        self.cli("read", "shop/orders", "--bookmark", "mark")
        for stream in ("orders", "topic"):
            self.write([b"old"], stream)
        brief = {"retention": {"type": "time", "keep_at_least_ms": 1}}
        queue = {"scope": "shop", "group": "mail"}
        requests = (
            ("createScope", {"scopeName": "new"}, {}, False),
            ("createStream", {"streamName": "new", "scalingPolicy": FIXED}, {"scope": "shop"}, False),
            ("createTopic", {"name": "new", "partitions": 1}, {"scope": "shop"}, False),
            ("scaleStream", {"seal": [0], "ranges": [[0, 0.5], [0.5, 1]]}, ORDERS, False),
            ("updateStream", {"scalingPolicy": FIXED, "tags": ["new"]}, ORDERS, False),
            ("retryRecords", {}, {"scope": "shop", "id": "mail"}, False),
            ("updatePolicies", brief, ORDERS, True),
            ("updatePolicies", brief, topic, True),
            ("changeTopicSettings", {"settings": {"retention.ms": 1}}, topic, True),
            ("setPartitions", {"partitions": 2}, topic, True),
            ("truncateStream", {"at": "tail"}, ORDERS, True),
            ("updateStreamState", {"streamState": "SEALED"}, ORDERS, True),
            ("resetGroup", {"to": "tail"}, group, True),
            ("resetKafkaGroup", {"to": "tail"}, queue, True),
            ("deleteKafkaGroup", None, queue, True),
            ("deleteReaderGroup", None, group, True),
            ("deleteBookmark", None, {"scope": "shop", "bookmark": "mark"}, True),
            ("removeSubject", None, {"scope": "shop", "subject": "x", "permanent": "true"}, True),
            ("deleteStream", None, ORDERS | {"seal": "true"}, True),
            ("deleteScope", None, {"scope": "shop", "recursive": "true"}, True),
        )

        def state():
            lists = ("listScopes", "searchGroups", "searchBookmarks", "searchSubjects")
            streams = [rest("describeStream", **one) for one in (ORDERS, topic)]
            return streams, rest("listStreams", scope="shop"), self.cli("export", "shop"), list(map(rest, lists))

        before = state()
        for name, body, values, has_loss in requests:
            with self.subTest(name):
                preview = rest(name, body, 202, dry_run="true", **values)
                self.assertEqual(preview["has_loss"], has_loss, preview)
        self.assertEqual(state(), before)
        self.assertEqual(rest("getKafkaGroup", **queue)["lag_records"], 1)
        self.assertIn("not sealed", self.refusal(412, "deleteStream", dry_run="true", **ORDERS))
        self.assertEqual(rest.send("DELETE", "/registry/shop/subjects/x?dry_run=true").status, 400)

        preview = rest("truncateStream", {"at": "tail"}, 202, dry_run="true", **ORDERS)
        self.assertIn("shop/billing", "".join(preview["effects"]))
        self.write([b"new"])
        self.refusal(400, "truncateStream", {"at": "tail"}, confirm="", **ORDERS)
        self.assertGreaterEqual(rest.ask("deleteStream", seal="true", confirm=preview["confirm"], **ORDERS).status, 400)
        rest("truncateStream", {"at": "tail", "confirm": preview["confirm"]}, 200, **ORDERS)
        self.assertEqual(self.cli("read", "shop/orders"), b"new\n")

        token = rest("deleteStream", None, 202, dry_run="true", seal="true", **ORDERS)["confirm"]
        rest("deleteStream", None, 204, seal="true", **ORDERS)
        self.create("orders")
        self.refusal(412, "deleteStream", seal="true", confirm=token, **ORDERS)
        self.assertEqual(rest("describeStream", **ORDERS)["state"], "active")

    def test_an_error_spells_a_group_as_its_user_does(self):
        self.start()
        self.assertIn("'shop/web app'", self.refusal(404, "deleteKafkaGroup", scope="shop", group="web app"))


class OlderEventsTest(RestCase):
    def pages(self, before="", **query):
        events = []
        while before is not None:
            page = self.rest("getOlderEvents", **ORDERS, before=before, **query)
            self.assertEqual(page["skipped_segments"], 0)
            events, before = events + page["events"], page["before"]
        return events

    def test_pages_have_each_event_once_and_the_newest_first(self):
        self.start()
        written, seconds = [], []
        for segments in (4, 2, 3):
            wait_for(lambda: not seconds or int(time.time()) > seconds[-1][1], "the next second")
            self.cli("stream", "scale", "shop/orders", "--segments", str(segments))
            # Each segment gets more than the first window that the server reads.
            batch = [b"key%d %d %s" % (n % 13, len(written) + n, b"x" * (n % 7 * 1500)) for n in range(120)]
            began = int(time.time())
            self.cli("write", "shop/orders", "--key-field", "1", stdin=b"\n".join(batch))
            written += batch
            seconds.append((began, int(time.time())))

        def numbers(events):
            return [int(data.split()[1]) for data in data_of({"events": events})]

        events = self.pages(limit=37, max_bytes=16)
        found = numbers(events)
        self.assertCountEqual(found, range(360))
        self.assertEqual([number // 120 for number in found], [2] * 120 + [1] * 120 + [0] * 120)
        for key in range(13):
            self.assertEqual(of_key := [n for n in found if n % 120 % 13 == key], sorted(of_key, reverse=True))
        for number, event in zip(found, events, strict=True):
            began, ended = seconds[number // 120]
            self.assertTrue(began <= event["time_ms"] / 1000 <= ended, (event, began, ended))

        matches = [number for number, data in enumerate(written) if b"key7 " in data]
        self.assertEqual(numbers(self.pages(limit=4, contains="key7 ")), matches[::-1])
        self.assertEqual(self.pages(contains="absent"), [])
        self.assertCountEqual(numbers(self.pages(str(seconds[1][1]), limit=100)), range(240))
        for before in ("soon", "-1", "5,0", "5,0:-1", str(2**62)):
            self.refusal(400, "getOlderEvents", **ORDERS, before=before)

        before = self.rest("getOlderEvents", **ORDERS, limit=5)["before"]
        self.cli("stream", "seal", "shop/orders")
        self.assertCountEqual(numbers(self.pages(before, limit=100)), found[5:])


class RefusalsTest(RestCase):
    def test_pages_of_other_origins_get_nothing(self):
        self.start()
        rest, own = self.rest, self.running.http
        rebound = {"Host": "rebound.example.org:10080"}
        for headers in (
            {"Origin": "http://other.example.org"},
            {"Origin": "null"},
            {"Origin": "http://127.0.0.1:1"},
            {"Sec-Fetch-Site": "cross-site"},
            {"Sec-Fetch-Site": "same-site", "Origin": f"http://{own}"},
            BROWSER | rebound,
            rebound | {"User-Agent": "curl/8", "Accept-Language": ""},
            rebound | {"Origin": "http://rebound.example.org:10080"},
        ):
            with self.subTest(headers):
                self.refusal(403, "getNewestEvents", headers=headers, **ORDERS)
                self.refusal(403, "createScope", {"scopeName": "planted"}, headers=headers)
        for headers in (
            BROWSER | {"Origin": f"http://{own}"},
            BROWSER | {"Sec-Fetch-Site": "none", "Host": "localhost:1"},
            BROWSER | {"Host": "[::1]:10080"},
            {"Host": "millrace.example.org", "User-Agent": "curl/8"},
        ):
            rest("listScopes", headers=headers)
        for kind in ("text/plain", "application/x-www-form-urlencoded", "text/plain; application/json"):
            self.refusal(415, "createScope", {"scopeName": "planted"}, headers={"Content-Type": kind})
        self.refusal(404, "getScope", scope="planted")

        preflight = rest.send("OPTIONS", "/v1/scopes", headers={"Access-Control-Request-Method": "POST"})
        self.assertEqual((preflight.status, preflight.headers["Allow"]), (405, "GET, HEAD, POST"))
        for reply in (preflight, rest.ask("listScopes"), rest.send("GET", "/console/")):
            self.assertEqual(reply.headers["X-Content-Type-Options"], "nosniff")
            self.assertNotIn("access-control", str(reply.headers).lower())

    def check_that_nothing_is_ignored(self):
        rest, days = self.rest, {"type": "LIMITED_DAYS"}
        for fields, cause in (
            ({"retentionpolicy": days | {"value": 1}}, "field 'retentionpolicy'"),
            ({"retentionPolicy": days | {"value": 1, "max": 2}}, "field 'max'"),
            ({"retentionPolicy": days | {"timeBasedRetention": {"day": 30, "hours": 1}}}, "field 'day'"),
            ({"scalingPolicy": FIXED | {"maxSegments": 2}}, "field 'maxSegments'"),
            ({"scopeName": "other"}, "scopeName differs"),
        ):
            self.assertIn(cause, self.refusal(400, "updateStream", {"scalingPolicy": FIXED} | fields, **ORDERS))
        self.assertIn("field 'dry_run'", self.refusal(400, "truncateStream", {"at": "tail", "dry_run": 1}, **ORDERS))
        for query, cause in (({"dryrun": "true"}, "no parameter 'dryrun'"), ({"dry_run": ""}, "dry_run must be")):
            self.assertIn(cause, self.refusal(400, "truncateStream", {"at": "tail"}, **query, **ORDERS))
        self.assertIn("field 'force'", self.refusal(400, "deleteStream", {"force": True}, **ORDERS))
        self.assertIn("'at' occurs twice", self.refusal(400, "truncateStream", b'{"at":"","at":"tail"}', **ORDERS))
        for query in ({"filter_type": "tags", "filter_value": "a"}, {"filter_type": "tag"}, {"filter_value": "a"}):
            self.assertIn("filter_type", self.refusal(400, "listStreams", scope="shop", **query))

        kept = {"type": "time", "keep_at_least_ms": 8.64e7, "keep_at_most_bytes": None}
        rest("updatePolicies", json.dumps({"retention": kept, "unused": None}).encode(), **ORDERS)
        copy = rest("getStream", **ORDERS) | {"tags": ["a:b"]}
        self.assertEqual((rest("updateStream", copy, **ORDERS), copy["retentionPolicy"]["value"]), (copy, 1))
        self.assertEqual(rest.send("GET", "/registry/shop/subjects?lookupDeletedSchema=false").status, 200)

    def test_bad_input(self):
        self.start()
        rest = self.rest
        for body, cause in (
            (b"", "not JSON"),
            (b'{"streamName": "\xff"}', "not JSON"),
            (b'{"streamName": 1e999}', "not JSON"),
            (b"[]", "must be a JSON object"),
            (b"[" * 100_000, "deeper than 16"),
            ({"streamName": 5}, "streamName"),
            ({"streamName": "_RGx", "scalingPolicy": FIXED}, "_RGx"),
            ({"streamName": "x"}, "scalingPolicy"),
            ({"streamName": "x", "scalingPolicy": FIXED | {"minSegments": 2**32 + 1}}, "minSegments"),
            ({"streamName": "x", "scalingPolicy": FIXED | {"type": "BY_RATE_IN_EVENTS_PER_SEC"}}, "targetRate"),
            ({"streamName": "x", "scalingPolicy": FIXED, "retentionPolicy": {"type": "LIMITED_SIZE_MB"}}, "value"),
            ({"streamName": "x", "scalingPolicy": FIXED, "streamTags": "one"}, "streamTags"),
            ({"streamName": "x", "scalingPolicy": FIXED, "streamTags": ["t" * 256]}, "at most 255"),
        ):
            self.assertIn(cause, self.refusal(400, "createStream", body, scope="shop"))
        self.check_that_nothing_is_ignored()
        self.assertIn("262144", self.refusal(413, "createScope", b" " * 262_145))
        self.assertIn("limit", self.refusal(400, "searchStreams", limit=501))
        self.refusal(400, "getScope", scope="../\xff\r\n")
        for target in ("/v1/scopes/%", "/v1/scopes/%-1", "/v1/scopes//streams", "/api/v1/streams?search=%f"):
            self.assertEqual(rest.send("GET", target).status, 400, target)
        for target in ("/v1/scopesx", "/api/", "/v1/scopes/shop/streams/orders/state/x"):
            self.assertEqual(rest.send("GET", target).status, 404, target)

        # Other ways to send the same request.
        self.assertEqual(rest.send("HEAD", "/v1/scopes/%73hop/")[::2], (200, b""))
        rest("createScope", b'\xef\xbb\xbf{\r\n"scopeName": "saved"}\r\n'.ljust(262_144))
        rest("createScope", '{"scopeName": "wide"}\r\n'.encode("utf-16"), 201)
        self.assertEqual(rest.send("POST", "/v1/scopes", iter([b'{"scopeName"', b':"chunks"}'])).status, 201)
        self.assertEqual(rest.send("POST", "/v1/scopes", iter([b" " * 1000] * 300)).status, 413)
        head = b"POST /v1/scopes HTTP/1.1\r\nContent-Type: application/json\r\n"
        with connect(self.running.http) as connection, connection.makefile("rb") as replies:
            connection.sendall(head + b"Expect: 100-continue\r\nContent-Length: 17\r\n\r\n")
            self.assertEqual(replies.read(25), b"HTTP/1.1 100 Continue\r\n\r\n")
            connection.sendall(b'{"scopeName":"c"}')
            self.assertEqual(replies.read(12), b"HTTP/1.1 201")
        with connect(self.running.http) as connection, connection.makefile("rb") as replies:
            connection.sendall(head + b"Transfer-Encoding: chunked\r\n\r\nno size\r\n")
            self.assertEqual(replies.read(12), b"HTTP/1.1 400")

        chance = random.Random(2)
        values = (None, True, -1, 0, 1, 0.5, 2**31, 2**63, 1e300, "", "1", "tail", "SEALED?", [], [[]], [0, 1], {})

        def mutated(node):
            if chance.random() < 0.15:
                return chance.choice(values)
            if isinstance(node, dict):
                return {key: mutated(value) for key, value in node.items()}
            return [mutated(item) for item in node] if isinstance(node, list) else node

        retention = {"type": "LIMITED_DAYS", "value": 0, "maxValue": 9, "timeBasedRetention": {"days": 1}}
        for _ in range(60):
            for name, body in (
                ("updateStream", {"scalingPolicy": FIXED, "retentionPolicy": retention, "streamTags": ["t"]}),
                ("scaleStream", {"seal": [0], "ranges": [[0, 0.5], [0.5, 1]]}),
            ):
                data = json.dumps(mutated(body)).encode()
                self.assertIn(rest.ask(name, data, **ORDERS).status, (200, 204, 400, 412), data)
        self.assertEqual(self.running.terminate(), 0)

    def test_a_costly_group_is_refused_and_hides_no_other(self):
        self.start()
        join, leave, begin, cancel = 2, 3, 9, 13
        logs = {
            "huge": [bytes(900_000)] * 24,
            "copies": [record(*named(join, "r", 2000), *named(begin, "c", 2000))],
            "cancels": [record(*named(begin, "c", 3000), *[update(cancel)] * 3000)],
            "leaves": [record(*named(join, "r", 1), *named(begin, "c", 3000), *named(leave, "r", 1, b"\0"))],
            "usual": [record(*named(join, "r", 3), *named(begin, "c", 2))],
        }
        for group, events in logs.items():
            self.cli("group", "create", f"shop/{group}", "orders")
            with closing(Connection(self.running.segmentstore)) as store:
                store.set_up(f"shop/_RG{group}/0.#epoch.0", WRITER)
                for number, event in enumerate(events, 1):
                    store.append(WRITER, number, event)
        page = self.rest("searchGroups")
        usual = self.json("group", "describe", "shop/usual")
        del usual["segments"]
        self.assertEqual(page["groups"], [usual])
        self.assertEqual(page["groups"][0]["pending_checkpoints"], ["c0", "c1"])
        self.assertCountEqual([each["group"] for each in page["failed"]], logs.keys() - {"usual"})
        for each in page["failed"]:
            self.assertIn("over 4 MiB" if each["group"] == "huge" else "more memory or work", each["message"])
            self.assertIn(each["message"], self.refusal(400, "getReaderGroup", scope="shop", group=each["group"]))
        self.assertEqual(self.running.terminate(), 0)

    def test_the_api_and_the_console_can_be_turned_off(self):
        rest = Rest(self.server("--http-api", "off").http)
        for path in ("/v1/scopes", "/api/v1/streams", "/console/"):
            self.assertEqual(rest.send("GET", path).status, 404, path)
        self.assertEqual(rest.send("DELETE", "/v1/scopes/shop").status, 405)
        for path in ("/health", "/v1/health/liveness", "/metrics"):
            self.assertEqual(rest.send("GET", path).status, 200, path)

    def test_a_throttled_tenant_gets_an_answer_and_blocks_nothing(self):
        Path(self.path("limits")).write_text("slow read=1KB/s\n")
        options = ("--http-connections-max", "8", "--http-request-timeout-seconds", "3")
        self.running = self.server("--limits-file", self.path("limits"), *options)
        self.cli("scope", "create", "slow")
        self.cli("stream", "create", "slow/big")
        self.cli("write", "slow/big", "--key", "k", stdin=(b"x" * 100_000 + b"\n") * 10)
        rest = Rest(self.running.http)
        with ThreadPoolExecutor(4) as pool:
            reads = [pool.submit(rest.ask, "getNewestEvents", scope="slow", stream="big") for _ in range(4)]
            self.assertEqual(rest("getHealth"), {"status": "serving"})
        # Two run out of time. The others wait for these places, and may just get them.
        self.assertIn(sorted(read.result().status for read in reads), ([429] * n + [504] * (4 - n) for n in range(3)))
        for read in reads:
            self.assertIn("may read 1KB per second", read.result().body["message"])
        wait_for(lambda: rest.ask("listScopes").status == 200, "a free place")

        # An idle connection yields to the probe, although the slow request is older.
        with ExitStack() as stack:
            slow = stack.enter_context(connect(self.running.http))
            slow.sendall(b"GET /api/v1/streams/slow/big/events HTTP/1.1\r\n\r\n")
            for _ in range(7):
                stack.enter_context(connect(self.running.http))
            self.assertEqual(rest("getHealth"), {"status": "serving"})
            self.assertEqual(stack.enter_context(slow.makefile("rb")).read(12), b"HTTP/1.1 504")
        wait_for(lambda: rest.ask("listScopes").status == 200, "a free place")

        with connect(self.running.http) as connection:
            connection.sendall(b"GET /api/v1/streams/slow/big/events HTTP/1.1\r\n\r\n")
            rest("listScopes")
            self.assertEqual(self.running.terminate(signal.SIGINT), 0)


@needs_zookeeper
class ClusterTest(SecureTest):
    def test_every_node_shows_the_whole_cluster(self):
        secrets = self.secrets
        secrets.add_user("owner", owner_of("shop"))
        nodes = self.secure_cluster(count=2)
        store = nodes.add(3, kind=StoreNode).start()
        first, second = (Rest(nodes[number].http, secrets.tls(), secrets.basic("owner")) for number in (1, 2))
        admin = Rest(nodes[1].http, secrets.tls(), secrets.basic("admin"))
        nodes.wait_until_shared_by(1, 2, 3)
        admin("createScope", {"scopeName": "shop"})
        self.assertEqual([node["id"] for node in admin("getCluster")["nodes"]], [1, 2, 3])
        refusal = Rest(store.http, secrets.tls(), secrets.basic("admin"))("listScopes", status=503)
        self.assertIn("ask a node that has a controller", refusal["message"])

        # A browser begins with six requests, which all wait for the first check of the password.
        with ThreadPoolExecutor(6) as pool:
            self.assertEqual(list(pool.map(lambda _: second.ask("whoAmI").status, range(6))), [200] * 6)

        first("createStream", {"streamName": "orders", "scalingPolicy": FIXED | {"minSegments": 6}}, scope="shop")
        # One controller gets the stream's load, and the other must ask it.
        for rest in (first, second):

            def has_rate(rest=rest):
                self.done(nodes.run("write", "shop/orders", "--key", "k", stdin=b"event\n"))
                page = rest("searchStreams")
                return page["rates_complete"] and page["bytes_per_second"] > 0

            wait_for(has_rate, "the stream's rate", pause_s=0.2)
            self.assertEqual(data_of(rest("getNewestEvents", **ORDERS, limit=1)), [b"event"])
            self.assertEqual(len(rest("describeStream", **ORDERS)["segments"]), 6)


if __name__ == "__main__":
    unittest.main()
