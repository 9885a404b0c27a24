# SPDX-License-Identifier: Apache-2.0
"""docs/operate/backup.md: a cluster's backup, the steps of its recovery, and what the recovered cluster has."""

import contextlib
import os
import shutil
import subprocess
import time
import unittest
from datetime import datetime, timedelta
from pathlib import Path

from lib.erasure import files_with
from lib.harness import store_plain, wait_for
from lib.kafka import KAFKA_PORT, kcat
from lib.loads import STREAM
from lib.nodes import ClusterCase
from lib.pages import blocks_of, commands_of, run_commands
from lib.raw_calls import OK, Http2, field
from lib.raw_frames import Connection, Ended, Refused
from lib.remedies import RemedyCase

RECOVER = ("backup.md", "Recover a cluster")
KEEP_S = 15


class RecoveryTest(RemedyCase, ClusterCase):
    def start(self, *options, containers=2):
        self.options = ("--containers", str(containers), *options)
        self.lost = self.nodes = self.cluster(*self.options, name="lost", count=2, log="built-in").start()
        self.storage = self.lost.storage.removeprefix("file:")
        return self.lost

    def back_up(self):
        places = {"storage": self.lost.storage, "backup": self.path("backup")}
        run_commands(commands_of("backup.md", "Back up"), places, {"MILLRACE_CONTROLLER": self.controller})

    def stop(self):
        for number in self.lost.nodes:
            self.lost.kill(number)

    def object_with(self, line):
        (path,) = (path for path in Path(self.storage).glob("0*/*/*") if line in path.read_bytes())
        return path

    def report(self, *options):
        return self.json("admin", "recover", "--storage", self.lost.storage, "--dry-run", *options)

    def recover(self, *node_options, recover_options="", name="new"):
        """Takes the page's steps up to the start of the nodes, and returns the report."""
        settings = {"count": 2, "log": "built-in", "storage": self.lost.storage, "ensemble": self.lost.ensemble}
        nodes = self.nodes = self.cluster(*self.options, *node_options, name=name, **settings)
        commands = commands_of(*RECOVER).replace("admin recover", f"admin recover {recover_options}")
        report = run_commands(commands, {"zookeeper": nodes.zookeeper, "storage": nodes.storage})
        self.controller = nodes.start().controllers
        return report

    def test_a_backup_under_load_replaces_a_lost_storage(self):
        lost = self.start("--tiering-age-max-seconds", "1")
        self.begin(lost.controllers)
        self.cli("stream", "create", "s/busy")
        busy = self.spawn("bench", "write", "s/busy", "--events", "1000000", "--rate", "200", stdout=subprocess.DEVNULL)
        self.write()
        self.back_up()
        self.cli("write", STREAM, stdin=b"after the backup\n")
        self.assertIsNone(busy.poll())

        def is_deleted():
            # A node may add an object to a folder that the deletion has just emptied.
            shutil.rmtree(self.storage, ignore_errors=True)
            return not os.path.exists(self.storage)

        wait_for(is_deleted, "the deletion of the storage")
        self.wait_for_reason(lost[1], "long-term storage")
        busy.kill()
        self.stop()

        nodes = self.nodes = self.cluster(*self.options, name="new", count=2, log="built-in", ensemble=lost.ensemble)
        places = {"backup": self.path("backup"), "zookeeper": nodes.zookeeper, "storage": nodes.storage}
        occupied = self.attempt("restore", places["backup"], "--zookeeper", lost.zookeeper, "--storage", nodes.storage)
        self.refused(occupied, 1, "has a cluster already")
        run_commands(blocks_of("backup.md", "Restore")[1], places)
        self.controller = nodes.start().controllers
        self.write()
        self.count()

    def test_a_group_that_is_reset_skips_no_event(self):
        lost = self.start(containers=3)
        first = self.begin(lost.controllers, segments=1)[0]
        self.cli("storage", "flush")
        container = self.object_with(first).parents[1]
        shutil.copytree(container, self.path("earlier"))
        self.cli("write", STREAM, stdin=b"\n".join(self.new_lines()))
        # The names decide the containers of the groups, and only those in another container get ahead of the stream.
        groups = [f"g{number}" for number in range(3)]
        for group in groups:
            self.cli("read", STREAM, "--group", group)
        self.cli("storage", "flush")
        self.stop()
        # Containers tier at different times. The stream's container is the one that was behind at the loss.
        shutil.rmtree(container)
        os.rename(self.path("earlier"), container)

        (stream,) = (one for one in self.report()["streams"] if one["stream"] == STREAM)
        before = datetime.fromisoformat(stream["complete_until"]) - timedelta(milliseconds=1)
        report = self.recover()
        ahead = [group for group in groups if f"group s/{group}: its position may lie beyond" in report]
        self.assertTrue(ahead, report)
        new = self.write(400)
        refusals = [self.attempt("read", STREAM, "--group", group).err for group in ahead]
        self.assertTrue(any("Reset the group" in error for error in refusals), refusals)
        for group in ahead:
            self.type(*RECOVER, "millrace group reset", {"SCOPE/GROUP": f"s/{group}", "TIME": before.isoformat()})
        self.count()
        for group in ahead:
            # A group may get older events twice.
            got = self.cli("read", STREAM, "--group", group)
            self.expect(b"\n".join(got.splitlines()[-len(new) :]), new)

    def lose_a_topic(self):
        """Leaves 200 events in the storage, and 200 more in the logs. Returns the former."""
        self.controller = self.start().controllers
        self.cli("scope", "create", "s")
        self.cli("stream", "create", STREAM, "--partitions", "2")
        tiered = self.write()
        self.cli("storage", "flush")
        self.write()
        self.stop()
        return tiered

    def old_disks(self):
        return " ".join(f"--node-dir {node.directory}" for node in self.lost.nodes.values())

    def test_a_topic_skips_the_offsets_of_lost_records(self):
        self.acknowledged[STREAM] = self.lose_a_topic()
        self.assertIn("4294967296 higher", self.recover())
        self.write()
        self.count()
        self.expect_gaps(STREAM, 200)

    def test_each_recovery_from_the_same_old_disks_skips_offsets(self):
        def ends():
            return [int(one["end_offset"]) for one in self.json("stream", "describe", STREAM)["topic"]["partitions"]]

        self.lose_a_topic()
        backup = shutil.copytree(self.storage, self.path("backup"), ignore=shutil.ignore_patterns("reserve"))
        self.assertIn("whole logs go on at least 4294967296 higher", self.recover(recover_options=self.old_disks()))
        self.write()
        self.count()
        self.expect_gaps(STREAM, 200)
        given_out = ends()

        for number in self.nodes.nodes:
            self.nodes.kill(number)
        shutil.rmtree(self.storage)
        shutil.copytree(backup, self.storage)
        self.recover(recover_options=self.old_disks(), name="newer")
        self.assertGreater(min(ends()), max(given_out))

    def test_a_cut_inside_a_batch_that_only_the_metadata_has_is_erased(self):
        lost = self.start("--kafka-port", str(KAFKA_PORT), "--kafka-scope", "s")
        self.controller = lost.controllers
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/cut", "--partitions", "1")
        kcat(f"{lost.hosts[1]}:{KAFKA_PORT}", "-P", "-t", "cut", "-X", "linger.ms=500", stdin=b"a secret\nkept\n")
        self.cli("storage", "flush")
        self.cli("read", "s/cut", "--count", "1", "--save-position", self.path("position"))
        self.cli("stream", "truncate", "s/cut", "--at", "@" + self.path("position"))
        self.cli("cluster", "save-metadata", "--zookeeper", lost.zookeeper, "--storage", lost.storage)
        self.stop()
        self.recover()
        self.cli("storage", "erase")
        self.assertEqual(files_with([b"a secret"], self.storage), set())
        self.assertEqual(kcat(f"{self.nodes.hosts[1]}:{KAFKA_PORT}", "-C", "-t", "cut", "-e"), b"kept\n")

    def note_time(self, stream):
        connection = Http2(self.controller.split(",")[0])
        self.addCleanup(connection.close)
        scope, name = stream.split("/")
        position = field(1, field(1, scope) + field(2, name)) + field(2, field(1, 0) + field(2, 0))
        reply = connection.call("noteTimestampFromWriter", field(1, "w") + field(2, position) + field(3, 1000))
        self.assertEqual(reply.status, OK)

    def watermark_bytes(self, stream):
        for node in self.nodes.nodes.values():
            # A node that does not serve the segment refuses.
            with contextlib.suppress(Refused, Ended), contextlib.closing(Connection(node.segmentstore)) as connection:
                _, length, start = connection.info(stream.replace("/", "/_MARK") + "/0.#epoch.0") or (False, 0, 0)
                return length - start
        return None

    def test_changes_after_the_copy_of_the_metadata(self):
        lost = self.start("--tiering-age-max-seconds", "1", "--watermark-period-seconds", "1")
        self.begin(lost.controllers)
        self.cli("stream", "create", "s/deleted")
        self.cli("stream", "create", "s/timed")
        self.cli("stream", "create", "s/aging", "--retention", "time", "--keep-at-least", f"{KEEP_S}s")
        deleted = self.write(stream="s/deleted")
        self.write(stream="s/aging")
        self.cli("table", "create", "s/old")
        self.cli("table", "put", "s/old", "key", "value")
        self.note_time("s/timed")
        wait_for(lambda: self.watermark_bytes("s/timed"), "a watermark", pause_s=0.5)
        atomic, transaction = self.begin_transaction()
        atomic.stdin.write(b"never committed\n")
        atomic.stdin.flush()
        self.cli("storage", "flush")

        self.cli("stream", "seal", "s/deleted")
        self.cli("stream", "delete", "s/deleted")
        self.cli("table", "create", "s/new")
        self.cli("stream", "create", "s/typed")
        self.cli("schema", "register", "s/typed", "-", stdin=b'"string"')
        self.cli("write", "s/typed", "--schema", stdin=b'"an event"\n')
        decoded = self.cli("read", "s/typed", "--decode")
        wait_for(
            lambda: any(one["stream"] == "s/typed" and one["bytes"] for one in self.report()["streams"]),
            "the last event to be tiered",
            pause_s=0.5,
        )
        atomic.kill()
        self.stop()

        began = time.monotonic()
        self.recover("--retention-period-seconds", "1")
        with self.subTest("transactions"):
            self.count()
            self.refused(self.attempt("transaction", "status", STREAM, transaction), 1, transaction)
        with self.subTest("a deleted stream"):
            self.assertLessEqual(set(self.cli("read", "s/deleted").splitlines()), set(deleted))
        with self.subTest("tables"):
            self.assertEqual(self.cli("table", "get", "s/old", "key"), b"value\n")
            self.assertEqual(self.cli("table", "list", "s").split(), [b"old"])
        with self.subTest("schemas"):
            self.assertEqual(self.attempt("schema", "show", "s/typed").code, 1)
            self.cli("schema", "register", "s/typed", "-", stdin=b'"string"')
            self.assertEqual(self.cli("read", "s/typed", "--decode"), decoded)
        with self.subTest("watermarks"):
            self.assertEqual(self.watermark_bytes("s/timed"), 0)
        with self.subTest("retention by age"):
            self.wait_for_reason(self.nodes[2], "resume-retention")
            self.type(*RECOVER, "millrace cluster resume-retention")
            wait_for(lambda: not self.cli("read", "s/aging"), "retention", pause_s=0.5)
            self.assertGreaterEqual(time.monotonic() - began, KEEP_S)

    def test_a_segment_keeps_its_events_around_missing_and_damaged_objects(self):
        lost = self.start(containers=1)
        self.begin(lost.controllers, segments=1)
        self.cli("storage", "flush")
        windows = [self.acknowledged[STREAM].copy()]
        # Compaction would join small objects.
        for count in (400, 1200, 400):
            windows.append(self.write(count, size=4000))
            self.cli("storage", "flush")
        self.stop()

        missing, damaged = self.object_with(windows[1][0]), self.object_with(windows[3][0])
        intact = {path: path.read_bytes() for path in (missing, damaged)}
        missing.unlink()
        damaged.write_bytes(intact[damaged].replace(windows[3][0], windows[3][0].upper()))
        check = self.attempt("admin", "recover", "--storage", lost.storage, "--dry-run", "--verify")
        self.refused(check, 1, "damage")
        self.assertEqual(check.out.count(b"has lost bytes") + check.out.count(b"partition 0 has lost"), 2)
        self.assertIn("millrace storage accept-loss", self.recover())
        self.refused(self.attempt("read", STREAM), 1, "cannot be read")
        for path, contents in intact.items():
            path.write_bytes(contents)
        self.write()
        self.count()


if __name__ == "__main__":
    store_plain()
    unittest.main()
