# SPDX-License-Identifier: Apache-2.0
"""The metrics that operators alert on, and the routes with which the console looks and acts."""

import base64
import json
import os
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from lib.harness import run, wait_for
from lib.nodes import ClusterCase
from lib.rest_client import Rest
from lib.schemas import body_of, record
from lib.secure import SecureTest, owner_of
from lib.shell_user import ShellTest

STREAM, GROUP = {"scope": "s", "stream": "t"}, {"scope": "s", "group": "g"}
FIXED = {"type": "FIXED_NUM_SEGMENTS", "minSegments": 1}
OFTEN = ("--sample-period-seconds", "200ms")


def lag(server, unit, group="s/g"):
    return server.metrics().get(f'millrace_groups_lag_{unit}{{group="{group}",kind="reader"}}')


def highest(server, name):
    return max((value for series, value in server.metrics().items() if series.startswith(name)), default=None)


class StandaloneTest(ShellTest):
    SEGMENTS = 2

    def server(self, *_):
        return super().server(*OFTEN, "--containers", "2")

    def setUp(self):
        super().setUp()
        self.rest = Rest(self.running.http)

    def test_metrics_follow_a_group_through_its_resets(self):
        server, rest = self.running, self.rest
        self.lines("group", "create", "s/g", "t")
        wait_for(lambda: lag(server, "bytes") == 0, "a group without lag", pause_s=0.1)
        began = time.time()
        self.lines("write", "s/t", "--key", "k", stdin=b"x" * 92)
        wait_for(lambda: lag(server, "seconds") >= 2, "an old event", pause_s=0.1)
        border = datetime.now(UTC).isoformat()
        wait_for(lambda: lag(server, "seconds") >= 4, "the time index to move on", pause_s=0.1)
        self.lines("write", "s/t", stdin=b"y" * 12)
        wait_for(lambda: lag(server, "bytes") == 120, "both events", pause_s=0.1)
        self.assertTrue(4 <= lag(server, "seconds") <= time.time() - began + 1)
        for route, names in (("getGroupLag", GROUP), ("searchGroups", {"stream": "s/t", "search": "S/G"})):
            self.assertEqual(
                {each["unread_bytes"] for each in rest(route, recent="true", **names)["recent"]}, {0, 100, 120}
            )
        self.assertEqual(rest("searchGroups", search="other")["total"], 0)

        untiered = "millrace_segmentstore_untiered_age_seconds"
        self.assertGreaterEqual(highest(server, untiered), 3)
        self.lines("storage", "flush")
        wait_for(lambda: highest(server, untiered) == 0, "the storage to have everything", pause_s=0.1)

        for to, unread in (("tail", 0), (border, 20), ("head", 120), ("9999-01-01", 0), ("1970-01-01T00:00Z", 120)):
            rest("resetGroup", {"to": to}, **GROUP)
            self.assertEqual(self.json("group", "describe", "s/g")["unread_bytes"], unread, to)
        for body in ({}, {"to": "soon"}, {"to": 5}, {"to": "head", "stream": "t"}):
            rest("resetGroup", body, 400, **GROUP)
        rest("resetGroup", {"to": "tail", "until": {}}, 412, **GROUP)
        for route in ("readPage", "followStream", "getOlderEvents"):
            for key in ({"key": "k"}, {"key_base64": "aw=="}):
                self.assertIn("is no topic", rest(route, status=400, **STREAM, **key)["message"])
        self.assertFalse(rest("getStorage", **STREAM)["truncated"])
        rest("truncateStream", {"at": "tail"}, **STREAM)
        self.assertTrue(rest("getStorage", **STREAM)["truncated"])
        wait_for(lambda: lag(server, "seconds") == 0, "no age after the truncation", pause_s=0.1)

        self.lines("stream", "create", "s/gone")
        self.lines("group", "create", "s/both", "t", "gone")
        self.lines("stream", "seal", "s/gone")
        rest("deleteStream", scope="s", stream="gone")
        self.assertEqual(rest("resetGroup", {"to": "head"}, scope="s", group="both"), {"dropped_streams": ["s/gone"]})
        rest("deleteReaderGroup", **GROUP)
        wait_for(lambda: lag(server, "bytes") is None, "the series to end", pause_s=0.1)
        metrics = server.metrics()
        self.assertEqual(metrics["millrace_groups_unmeasured_count"], 0)
        self.assertEqual(metrics[f'millrace_build_info{{version="{rest("whoAmI")["version"]}"}}'], 1)
        disk = os.statvfs(server.directory)
        self.assertEqual(metrics['millrace_disk_size_bytes{use="data"}'], disk.f_blocks * disk.f_frsize)

    def test_groups_beyond_a_thousand_share_one_series(self):
        self.lines("write", "s/t", stdin=b"xx")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: self.lines("group", "create", f"s/a{n}", "t", "--from", "tail"), range(1004)))
        self.lines("group", "create", "s/z", "t")
        self.lines("write", "s/t", stdin=b"yy")
        wait_for(lambda: lag(self.running, "bytes", "other") == 50, "five other groups", seconds=300, pause_s=1)
        self.assertEqual(lag(self.running, "bytes", "s/z"), 20)
        self.assertEqual(sum(name.startswith("millrace_groups_lag_bytes") for name in self.running.metrics()), 1001)

    def test_policies_change_and_the_rest_stays(self):
        rest, names = self.rest, {"scope": "s", "stream": "tagged"}
        kept = {"timestampAggregationTimeout": 7000, "rolloverSizeBytes": 4096}
        rest("createStream", {"streamName": "tagged", "scalingPolicy": FIXED, "streamTags": ["a"]} | kept, scope="s")
        retention = {"type": "time", "keep_at_least_ms": 1500, "keep_at_most_ms": 90_001}
        scaling = {"type": "kib", "target_rate": 5, "scale_factor": 3}
        rest("updatePolicies", {"retention": retention}, **names)
        rest("updatePolicies", {"scaling": scaling | {"target_rate": 4}, "min_segments": 3}, **names)
        rest("updatePolicies", {"scaling": scaling}, **names)
        for body in (
            {"retention": {"type": "time", "keep_at_least_bytes": 5}},
            {"retention": {"type": "size"}},
            {"retention": {"type": "size", "keep_at_least_bytes": 5, "keep_at_most_bytes": 4}},
            {"retention": []},
            {"scaling": {"type": "events"}},
            {"min_segments": 0},
            {"retension": {"type": "none"}},
        ):
            rest("updatePolicies", body, 400, **names)
        now = rest("describeStream", **names)
        self.assertEqual((now["retention"], now["scaling"], len(now["segments"])), (retention, scaling, 3))
        self.assertLessEqual(kept.items(), rest("getStream", **names).items())
        self.assertEqual([each["tags"] for each in rest("searchStreams", tags="true")["streams"]], [[], ["a"]])

    def test_events_by_field_by_segment_and_whole(self):
        rest = self.rest
        events = [
            b'{"user": {"id": 9007199254740993, "name": "Ann Lee"}, "tags": ["a", "b"], "ok": true}',
            b'{"user": {"id": 9007199254740992, "name": "42"}, "http.status": 5e2, "ok": null}',
            b'{"user": {"id": 42}, "pad": "%s"}' % (b"p" * 100_000),
            b"user.id=42",
        ]
        for event in events:
            rest("appendEvents", event, key="k", **STREAM)
        rest("registerSchema", body_of(record(("id", "long"), ("note", "string"))), scope="s", subject="t-value")
        value = {"id": 7, "note": "n" * 70_000}
        rest("appendEvents", json.dumps(value).encode(), key="k", schema="latest", **STREAM)
        stored = rest("readPage", **STREAM, format="base64")["events"]
        offsets = [each["offset"] for each in stored]
        for where, wanted in {
            "user.id=42": [2],
            "user.id == 9007199254740993": [0],
            "user.id>42": [0, 1],
            "user.id!=42": [0, 1],
            'user.id="42"': [],
            "user.name=42": [1],
            "user.name~ann l": [0],
            "tags=b": [0],
            "http.status>=500": [1],
            "ok=null": [1],
            "user=42": [],
            "id<8": [4],
        }.items():
            for route, order in (("readPage", 1), ("getOlderEvents", -1)):
                found = rest(route, **STREAM, where=where, decode="true", max_bytes=10)["events"][::order]
                self.assertEqual([offsets.index(each["offset"]) for each in found], wanted, (route, where))
        for where in ("user", "=1", "a!b", "a=" + "x" * 2000):
            rest("readPage", status=400, where=where, **STREAM)

        for each in stored:
            target = f"/api/v1/streams/s/t/event?segment={each['segment']}&offset={each['offset']}"
            self.assertEqual(rest.send("GET", target).body, base64.b64decode(each["data"]))
        segment = stored[0]["segment"]
        self.assertEqual(rest("getEvent", **STREAM, segment=segment, offset=offsets[4], decode="true"), value)
        rest("getEvent", status=422, **STREAM, segment=segment, offset=0, decode="true")
        for place in ((segment, 9), (segment, 2**63 - 1), (77, 0)):
            rest("getEvent", status=404, **STREAM, segment=place[0], offset=place[1])

        self.write(30)
        self.rescale("0-1")
        self.write(5)
        everything = rest("readPage", **STREAM, max_bytes=0)["events"]
        for segment in {each["segment"] for each in everything}:
            wanted = [(segment, each["offset"]) for each in everything if each["segment"] == segment]
            for route, order in (("readPage", 1), ("getOlderEvents", -1)):
                found = rest(route, **STREAM, segment=segment, limit=100)["events"][::order]
                self.assertEqual([(each["segment"], each["offset"]) for each in found], wanted)


class TenantsTest(SecureTest):
    def test_a_user_gets_only_its_own_subjects_and_history(self):
        secrets = self.secrets
        secrets.add_user("ann", "prn::/scope:s/stream:t,READ")
        secrets.add_user("bob", owner_of("other"))
        server = self.secure_server(*OFTEN, "--containers", "1")
        admin, ann, bob = (Rest(server.http, secrets.tls(), secrets.basic(user)) for user in ("admin", "ann", "bob"))
        admin("createScope", {"scopeName": "s"})
        admin("createStream", {"streamName": "t", "scalingPolicy": FIXED}, scope="s")
        self.done(secrets.run(server.controller, "group", "create", "s/g", "t"))
        for subject in ("t-key", "types/money"):
            admin("registerSchema", body_of('"long"'), scope="s", subject=subject)
        admin("setSubjectCompatibility", {"compatibility": "NONE"}, scope="s", subject="t-key")
        admin("registerSchema", body_of('"string"'), scope="s", subject="t-key")
        key = {"scope": "s", "subject": "t-key", "versions": [1, 2], "compatibility": "NONE", "inherited": False}
        money = {
            "scope": "s",
            "subject": "types/money",
            "versions": [1],
            "compatibility": "BACKWARD",
            "inherited": True,
        }
        self.assertEqual(admin("searchSubjects"), {"total": 2, "subjects": [key, money]})
        self.assertEqual(admin("searchSubjects", offset=1), {"total": 2, "subjects": [money]})
        self.assertEqual(admin("searchSubjects", search="MON")["subjects"], [money])
        self.assertEqual((ann("searchSubjects")["subjects"], bob("searchSubjects")["subjects"]), ([key], []))

        def past_rate(rest):
            return sum(each["bytes_per_second"] for each in rest("searchStreams", recent="true")["recent"])

        wait_for(lambda: admin("appendEvents", b"x", **STREAM) and past_rate(ann) > 0, "a past rate", pause_s=0.2)
        wait_for(lambda: lag(server, "bytes"), "the lag", pause_s=0.1)
        self.assertEqual((past_rate(bob), bob("searchGroups", recent="true")["recent"]), (0, []))


class ClusterTest(ClusterCase):
    def test_nodes_report_zookeeper_and_the_copy_of_the_metadata(self):
        nodes = self.cluster("--containers", "3", "--metadata-copy-seconds", "1", *OFTEN).start()
        connected, copy = "millrace_cluster_zookeeper_connected_state", "millrace_cluster_metadata_copy_age_seconds"
        everyone = list(nodes.nodes.values())
        unmeasured = "millrace_groups_unmeasured_count"
        wait_for(lambda: all(highest(node, unmeasured) == 0 for node in everyone), "a first list", pause_s=0.2)
        for command in ("scope create s", "stream create s/t", "group create s/g t"):
            self.done(run(*command.split(), controller=nodes.controllers))
        self.done(run("write", "s/t", controller=nodes.controllers, stdin=b"xx"))
        wait_for(lambda: all(lag(node, "bytes") == 10 for node in everyone), "the lag on each node", pause_s=0.2)
        wait_for(lambda: all(highest(node, connected) == 1 for node in everyone), "connections", pause_s=0.2)

        def ages():
            return [age for node in everyone if (age := highest(node, copy)) is not None]

        wait_for(lambda: len(now := ages()) == 1 and now[0] < 4, "one young copy", pause_s=0.2)
        nodes.ensemble.zookeeper.stop()
        wait_for(lambda: all(highest(node, connected) == 0 for node in everyone), "no connection", pause_s=0.2)
        wait_for(lambda: max(ages()) > 5, "the copy to grow old", pause_s=0.2)
        wait_for(lambda: highest(nodes[3], unmeasured) == 1, "an unknown lag", pause_s=0.2)
        self.assertIsNone(lag(nodes[3], "bytes"))


if __name__ == "__main__":
    unittest.main()
