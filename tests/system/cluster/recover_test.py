# SPDX-License-Identifier: Apache-2.0
"""The copies of a cluster's metadata, and `millrace admin recover` by the commands of docs/operate/backup.md."""

import glob
import itertools
import json
import shutil
import unittest

from lib.harness import run, wait_for
from lib.loads import by_key, lines
from lib.nodes import ClusterCase
from lib.pages import blocks_of, run_commands

TIER_SOON = ("--containers", "4", "--tiering-age-max-seconds", "1")


class RecoverTest(ClusterCase):
    def cli(self, *arguments, stdin=b""):
        return self.done(self.nodes.run(*arguments, stdin=stdin)).out

    def write(self, stream, text):
        self.cli("write", stream, "--key-field", "1", stdin=text)
        self.written[stream] = self.written.get(stream, b"") + text

    def dry_run(self, storage):
        return json.loads(self.done(run("admin", "recover", "--storage", storage, "--dry-run", "--output", "json")).out)

    def wait_until_tiered(self):
        # An event has a header of 8 bytes in place of the newline.
        expected = {stream: len(text) + 7 * text.count(b"\n") for stream, text in self.written.items()}

        def is_tiered():
            found = {one["stream"]: one["bytes"] for one in self.dry_run(self.nodes.storage)["streams"]}
            return all(found.get(stream) == size for stream, size in expected.items())

        wait_for(is_tiered, "all events to be tiered", pause_s=0.2)

    def check_streams(self, first_new):
        """Every listed stream takes events, and then has exactly what was written."""
        listed = {f"s/{name}" for name in self.cli("stream", "list", "s").decode().split()}
        self.assertEqual(listed, set(self.written))
        for stream in list(self.written):
            self.write(stream, lines(first_new, first_new + 20))
            self.assertTrue(by_key(self.cli("read", stream)) == by_key(self.written[stream]), stream)

    def test_a_lost_cluster_comes_back_twice(self):
        self.written = {}
        lost = self.nodes = self.cluster(*TIER_SOON, count=2, name="lost").start()
        wait_for(lambda: glob.glob(self.path("lost/storage/meta/metadata/*[0-9]")), "the first copy of the metadata")
        self.cli("scope", "create", "s")
        for stream in ("s/plain", "s/scaled", "s/again", "s/truncated"):
            self.cli("stream", "create", stream, "--segments", "2")
            self.write(stream, lines(0, 200))
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "key", "value")
        self.cli("read", "s/plain", "--group", "g", "--count", "50")
        self.cli("schema", "register", "s/plain", "-", stdin=b'"string"')
        save = ("cluster", "save-metadata", "--zookeeper", lost.zookeeper, "--storage", lost.storage)
        self.assertIn(b"saved", self.done(run(*save)).out)
        self.assertIn(b"has not changed", self.done(run(*save)).out)

        # The copy of the metadata knows nothing of these changes.
        self.cli("stream", "scale", "s/scaled", "--seal", "0", "--ranges", "0-0.2,0.2-0.5")
        self.cli("stream", "seal", "s/again")
        self.cli("stream", "delete", "s/again")
        self.cli("stream", "truncate", "s/truncated", "--at", "tail")
        for stream in ("s/again", "s/new"):
            self.cli("stream", "create", stream, "--segments", "3")
        self.written.update({"s/again": b"", "s/truncated": b""})
        for stream in ("s/plain", "s/scaled", "s/again", "s/truncated", "s/new"):
            self.write(stream, lines(200, 400))
        self.cli("stream", "create", "s/everywhere", "--segments", "32")
        self.write("s/everywhere", b"".join(b"%d\n" % number for number in range(500)))
        self.wait_until_tiered()
        lost.kill(1)
        lost.kill(2)

        # ZooKeeper keeps the old path, as if the old cluster were to come back.
        nodes = self.nodes = self.cluster(
            *TIER_SOON, count=2, name="second", storage=lost.storage, ensemble=lost.ensemble
        )
        recover = ("admin", "recover", "--storage", lost.storage, "--zookeeper")
        self.refused(run(*recover, lost.zookeeper), 1, "has a cluster already")
        self.refused(run(*recover, nodes.zookeeper, redirections=">/dev/full"), 1, "report of losses cannot be printed")
        nodes[1].launch()
        self.assertEqual(nodes[1].wait(), 1)
        self.assertIn("'millrace admin recover' has not finished", nodes[1].log_tail())
        report = self.done(run(*recover, nodes.zookeeper)).out.decode()
        for part in (
            "stream s/scaled: it was scaled after",
            "stream s/again: it was deleted and created again",
            "stream s/new: it was created after",
            "group s/g: its position may lie beyond",
        ):
            self.assertIn(part, report)
        (kept,) = glob.glob(self.path("lost/storage/meta/recoveries/*"))
        with open(kept, encoding="utf-8") as file:
            self.assertEqual(file.read(), report)
        lost[1].launch()
        self.assertEqual(lost[1].wait(), 1)
        self.assertIn("long-term storage of another cluster", lost[1].log_tail())
        nodes.start()
        self.check_streams(400)
        self.cli("group", "reset", "s/g", "--to", "head")
        self.assertTrue(by_key(self.cli("read", "s/plain", "--group", "g", "--count", "420")) == by_key(lines(0, 420)))
        self.cli("write", "s/scaled", "--atomic", "-", "--key-field", "1", stdin=lines(420, 440))
        self.written["s/scaled"] += lines(420, 440)

        # Now a backup, and then everything is lost: nodes, ZooKeeper and storage.
        self.cli("backup", self.path("backup"), "--storage", nodes.storage)
        self.cli("write", "s/plain", stdin=b"after the backup\n")
        nodes.close()
        lost.close()
        shutil.rmtree(self.path("lost"))
        nodes = self.nodes = self.cluster(*TIER_SOON, count=2, name="third")
        places = {"backup": self.path("backup"), "zookeeper": nodes.zookeeper, "storage": nodes.storage}
        report = run_commands(blocks_of("backup.md", "Restore")[1], places)
        self.assertIn("s/everywhere", report)
        self.assertNotIn("after the copy of the metadata", report)
        nodes.start()
        self.check_streams(440)
        self.assertEqual(self.cli("table", "get", "s/table", "key"), b"value\n")
        self.cli("table", "delete", "s/table")
        self.assertEqual(self.cli("schema", "show", "s/plain"), b'"string"\n')
        self.cli("schema", "register", "s/plain", "-", stdin=b'"bytes"')

    def test_a_segment_with_past_writers_comes_back_beside_a_topic(self):
        self.written = {}
        options = ("--containers", "1", "--tiering-age-max-seconds", "1")
        lost = self.nodes = self.cluster(*options, count=2, name="lost").start()
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/topic", "--partitions", "1")
        self.cli("stream", "create", "s/jobs")
        self.write("s/topic", lines(0, 1))
        # About 43 writers that have left move into a run.
        for number in range(70):
            self.write("s/jobs", lines(number, number + 1))
        for _ in range(2):
            self.cli("storage", "flush")
        lost.kill(1)
        lost.kill(2)
        nodes = self.nodes = self.cluster(*options, count=2, name="new", storage=lost.storage, ensemble=lost.ensemble)
        self.done(run("admin", "recover", "--storage", lost.storage, "--zookeeper", nodes.zookeeper))
        nodes.start()
        self.check_streams(70)

    def test_every_snapshot_has_a_whole_table_checkpoint(self):
        lost = self.nodes = self.cluster("--containers", "1", "--tiering-age-max-seconds", "1", count=2, name="lost")
        lost.start()
        self.cli("scope", "create", "s")
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "first", "value")
        self.done(run("cluster", "save-metadata", "--zookeeper", lost.zookeeper, "--storage", lost.storage))
        numbers = itertools.count()

        def put_and_count_checkpoints():
            self.cli("table", "put", "s/table", f"key{next(numbers)}", "value")
            self.assertNotIn("keys are lost", json.dumps(self.dry_run(lost.storage)))
            return (
                sum(lost.metric(number, "millrace_segmentstore_table_checkpoints_total") for number in lost.nodes) >= 6
            )

        wait_for(put_and_count_checkpoints, "six checkpoints")

    def test_a_storage_without_metadata_is_refused(self):
        self.server().terminate()
        storage = f"file:{self.path('data/storage')}"
        self.refused(run("admin", "recover", "--storage", storage, "--dry-run"), 1, "no copy of a cluster's metadata")
        self.refused(run("admin", "recover", "--storage", storage), 2, "--zookeeper")
        self.refused(run("admin", "recover", "--dry-run"), 2, "--storage")


if __name__ == "__main__":
    unittest.main()
