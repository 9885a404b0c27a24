# SPDX-License-Identifier: Apache-2.0
"""Streams that have scaled many times: dropped epochs, and clients that were idle meanwhile."""

import itertools
import json
import socket
import subprocess
import time
import unittest

from lib import SCALE
from lib.harness import PATIENCE_S, SystemTest, run, spawn, wait_for
from lib.nodes import ClusterCase
from lib.raw_calls import OK, Http2, field, fields

EPOCHS = 70 * SCALE
STREAM = field(1, "s") + field(2, "old")
FORGETFUL = ("--epochs-before-head", "1")
LATE = {b"%d late" % key for key in range(40)}


class HistoryCase(SystemTest):
    def cli(self, *arguments, stdin=b"", **options):
        return run(*arguments, controller=self.at.controller, stdin=stdin, **options)

    def create(self):
        """Creates a stream whose first segment, of epoch 1, outlives all later epochs."""
        self.done(self.cli("scope", "create", "s"))
        self.done(self.cli("stream", "create", "s/old"))
        self.done(self.cli("stream", "scale", "s/old", "--seal", "0", "--ranges", "0-0.25,0.25-1"))
        self.age(1)

    def age(self, epochs):
        """Splits and merges the keys from 0.25 on."""
        calls = Http2(self.at.controller)
        self.addCleanup(calls.close)
        calls.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(epochs):
            ranges = [fields(one) for one in fields(calls.call("getCurrentSegments", STREAM).message)[1]][1:]
            borders = (0.25, 1.0) if len(ranges) > 1 else (0.25, 0.5, 1.0)
            request = field(1, STREAM) + b"".join(field(2, fields(one[1][0])[2][0]) for one in ranges)
            request += b"".join(field(3, field(1, low) + field(2, high)) for low, high in itertools.pairwise(borders))
            reply = calls.call("scale", request)
            self.assertEqual((reply.status, fields(reply.message)[1]), (OK, []), reply)
            check = field(1, STREAM) + field(2, fields(reply.message)[3][0])
            wait_for(lambda check=check: fields(calls.call("checkScale", check).message)[1], "the scale", pause_s=0.001)

    def kept_epochs(self):
        shown = json.loads(self.done(self.cli("stream", "epochs", "s/old", "--output", "json")).out)
        return [epoch["epoch"] for epoch in shown["epochs"]]

    def assert_history_is_short(self):
        kept = self.kept_epochs()
        self.assertEqual(kept, list(range((EPOCHS + 1) // 64 * 64, EPOCHS + 3)))

    def events(self, *options, **more):
        return self.done(self.cli("read", "s/old", *options, **more)).out.splitlines()

    def idle_writer(self):
        writer = spawn("write", "s/old", "--key-field", "1", controller=self.at.controller, stdin=subprocess.PIPE)
        self.addCleanup(writer.wait)
        self.addCleanup(writer.kill)
        writer.stdin.write(b"".join(b"%d early\n" % key for key in range(40)))
        writer.stdin.flush()
        wait_for(lambda: len(self.events()) == 40, "the first events")
        return writer

    def finish(self, writer):
        writer.communicate(b"\n".join(LATE) + b"\n", timeout=60)
        self.assertEqual(writer.returncode, 0)
        self.assertCountEqual(self.events(), LATE)


class HistoryTest(HistoryCase):
    def test_idle_clients_across_dropped_epochs(self):
        self.at = self.server(*FORGETFUL)
        self.create()
        writer = self.idle_writer()
        self.events("--save-position", self.path("early"))
        self.done(self.cli("group", "create", "s/idle", "old", "--from", "tail"))
        self.age(EPOCHS)
        self.done(self.cli("stream", "truncate", "s/old", "--at", "tail"))
        self.assert_history_is_short()
        self.finish(writer)
        self.at.kill()
        self.at.start()

        self.refused(self.cli("read", "s/old", "--from", "@" + self.path("early")), 1, "truncated so long ago")
        self.refused(self.cli("read", "s/old", "--group", "idle"), 1, "truncated so long ago")
        self.done(self.cli("group", "reset", "s/idle", "--to", "head"))
        self.assertEqual(set(self.events("--group", "idle")), LATE)
        self.assertCountEqual(self.events("--from", "2001-01-01T00:00:00Z"), LATE)
        history = json.loads(self.at.get("/api/v1/streams/s/old/history")[1])
        self.assertIn(1 << 32 | 1, [int(segment["id"]) for segment in history["segments"]])

        self.done(self.cli("stream", "delete", "s/old", "--seal"))
        self.done(self.cli("stream", "create", "s/old"))
        self.assertIn("earlier stream", self.cli("read", "s/old", "--from", "@" + self.path("early")).err)

    def test_a_refused_scale_names_its_reason(self):
        self.at = self.server()
        self.done(self.cli("scope", "create", "s"))
        self.done(self.cli("stream", "create", "s/old", "--segments", "2"))
        calls = Http2(self.at.controller)
        self.addCleanup(calls.close)
        reply = calls.call("scale", field(1, STREAM) + field(2, 0) + field(2, 1) + field(3, field(2, 1.0)))
        self.assertIn(b"the stream's minimum is 2", fields(reply.message)[1000][0])


class LongHistoryTest(HistoryCase):
    def cpu_seconds(self):
        """Reads Linux's clock of the process, because the server samples its metric too rarely for a short read."""
        return time.clock_gettime(~self.at.process.pid << 3 | 2)

    def test_a_stream_keeps_all_its_epochs_and_then_drops_them(self):
        # A read or a truncation of the whole stream visits every segment.
        patience = PATIENCE_S + EPOCHS // 100
        self.at = self.server(*FORGETFUL)
        self.create()
        written = []
        for part in range(10):
            lines = [b"%d %d" % (key, part) for key in range(40)]
            self.done(self.cli("write", "s/old", "--key-field", "1", stdin=b"\n".join(lines)))
            written += lines
            before, scales = self.cpu_seconds(), (EPOCHS + part) // 10
            self.age(scales)
            each_ms = 1000 * (self.cpu_seconds() - before) / scales
            mib = self.at.metrics()["process_resident_memory_bytes"] / 2**20
            print(f"part {part}: {each_ms:.2f} ms of CPU for each of {scales} scales, {mib:.0f} MiB", flush=True)
        self.at.kill()
        self.at.start()

        def by_key(lines):
            return sorted(lines, key=lambda line: line.split()[0])

        self.assertEqual(by_key(self.events(timeout=patience)), by_key(written))

        def is_truncated():
            # The command waits for two minutes, and the controller then goes on without it.
            outcome = self.cli("stream", "truncate", "s/old", "--at", "tail", timeout=patience)
            return "is still in progress" not in outcome.err and self.done(outcome)

        wait_for(is_truncated, "the truncation", patience)
        self.assert_history_is_short()
        self.age(1)
        self.done(self.cli("write", "s/old", "--key-field", "1", stdin=b"\n".join(LATE)))
        self.assertCountEqual(self.events(), LATE)

    def test_a_wide_stream_costs_as_much_as_its_segments(self):
        costs = []
        for width in (300, 3000):
            self.at = self.server(name=f"data{width}")
            self.done(self.cli("scope", "create", "s"))
            self.done(self.cli("stream", "create", "s/old", "--segments", str(width), "--timeout", str(PATIENCE_S)))
            lines = [b"%d" % key for key in range(2 * width)]
            self.done(self.cli("write", "s/old", "--key-field", "1", stdin=b"\n".join(lines[:width])))
            self.done(self.cli("stream", "scale", "s/old", "--segments", str(width + 1)))
            self.done(self.cli("write", "s/old", "--key-field", "1", stdin=b"\n".join(lines[width:])))
            before = self.cpu_seconds()
            self.assertCountEqual(self.events(), lines)
            costs.append((self.cpu_seconds() - before) / width)
            print(f"{width} replaced segments: {1000 * costs[-1]:.2f} ms of CPU to read each")
        # A cost that follows the width would be ten times as high.
        self.assertLess(costs[1], 3 * costs[0])


class ClusterHistoryTest(HistoryCase, ClusterCase):
    def test_znodes_follow_neither_scales_nor_deletions(self):
        nodes = self.cluster(*FORGETFUL, "--containers", "4", count=2).start()
        self.at = nodes[1]
        self.create()
        before = nodes.ensemble.count_znodes()
        self.age(EPOCHS)
        self.assertGreater(nodes.ensemble.count_znodes(), before + EPOCHS)
        self.done(self.cli("stream", "truncate", "s/old", "--at", "tail"))
        self.assert_history_is_short()
        self.assertLess(nodes.ensemble.count_znodes(), before + 80)

        self.done(self.cli("write", "s/old", stdin=b"kept\n"))
        self.done(self.cli("storage", "flush"))
        self.done(run("cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage))
        plan = self.done(run("admin", "recover", "--storage", nodes.storage, "--dry-run", "--output", "json")).out
        self.assertNotIn(b"unusable", plan)
        self.assertEqual([(one["stream"], one["bytes"]) for one in json.loads(plan)["streams"]], [("s/old", 12)])

        calls = Http2(self.at.controller)
        self.addCleanup(calls.close)
        before = nodes.ensemble.count_znodes()
        for number in range(max(EPOCHS // 4, 400)):
            name = field(1, "s") + field(2, f"brief-{number}")
            config = field(1, name) + field(2, field(4, 1))
            for method, request in (("createStream", config), ("sealStream", name), ("deleteStream", name)):
                self.assertEqual(calls.call(method, request), (OK, "", b""), method)
        self.assertLessEqual(nodes.ensemble.count_znodes(), before + 256, "only the buckets of retired names stay")


if __name__ == "__main__":
    unittest.main()
