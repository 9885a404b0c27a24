# SPDX-License-Identifier: Apache-2.0
"""`millrace admin recover --node-dir` by the commands of docs/operate/backup.md, and the writers after a recovery.

LOST_MILLRACE names another executable for the lost cluster, such as that of a release.
"""

import glob
import json
import os
import shutil
import subprocess
import unittest

from lib.harness import MILLRACE, run, spawn, wait_for
from lib.http_events import Stream, json_lines
from lib.loads import by_key, lines
from lib.nodes import ClusterCase
from lib.pages import commands_of, run_commands
from lib.rest_client import Rest

CONTAINERS = ("--containers", "4")


def request(sequence):
    return json_lines((f"key{key}", f"{sequence} {key}") for key in range(20))


def files_below(directory):
    paths = glob.glob(f"{directory}/**", recursive=True)
    return {path: (os.stat(path).st_size, os.stat(path).st_mtime_ns) for path in paths}


class RecoverLogsTest(ClusterCase):
    def cli(self, *arguments, stdin=b""):
        return self.done(self.nodes.run(*arguments, stdin=stdin)).out

    def stream(self, name):
        return Stream(Rest(self.nodes[1].http), name, scope="s")

    def send(self, name, writer, sequence, status=200):
        return self.stream(name).append(
            request(sequence), status, writer=writer, sequence=sequence, format="json-lines"
        )

    def open_writer(self, *options):
        command = ("write", "s/plain", "--key-field", "1", *options)
        writer = spawn(*command, controller=self.nodes.controllers, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(writer)
        self.addCleanup(writer.kill)
        return writer

    def dry_run(self, storage, *directories):
        options = [word for directory in directories for word in ("--node-dir", directory)]
        return run("admin", "recover", "--storage", storage, "--dry-run", "--output", "json", *options)

    def recover(self, *options, **settings):
        """--force saves the wait for an answer of the old nodes."""
        places = ("--storage", self.nodes.storage, "--zookeeper", self.nodes.zookeeper)
        return run("admin", "recover", "--force", *places, *options, **settings)

    def sizes(self, storage, *directories):
        result = self.dry_run(storage, *directories)
        return result.code == 0 and {one["stream"]: one["bytes"] for one in json.loads(result.out)["streams"]}

    def write_before_the_flush(self):
        self.cli("scope", "create", "s")
        for stream, segments in (("s/plain", "4"), ("s/deleted", "2"), ("s/wide", "8"), ("s/narrow", "1")):
            self.cli("stream", "create", stream, "--segments", segments)
        self.cli("write", "s/plain", "--key-field", "1", stdin=lines(0, 1000))
        self.cli("write", "s/deleted", stdin=b"deleted\n")
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "key", "old")
        self.writers = {name: self.stream(name).writer() for name in ("wide", "narrow")}
        for name, writer in self.writers.items():
            self.send(name, writer, 1)

    def write_after_the_flush(self):
        """The storage and its copy of the metadata know nothing of this."""
        self.cli("write", "s/plain", "--key-field", "1", stdin=lines(1000, 2000))
        self.cli("write", "s/plain", "--key-field", "1", "--atomic", "-", stdin=lines(2000, 2100))
        aborted = self.open_writer("--atomic", "-")
        aborted.stdin.write(lines(9000, 9500))
        aborted.stdin.flush()
        self.cli("transaction", "abort", "s/plain", aborted.stderr.readline().split()[1].decode())
        self.cli("stream", "seal", "s/deleted")
        self.cli("stream", "delete", "s/deleted")
        self.cli("stream", "create", "s/late", "--segments", "3")
        self.cli("write", "s/late", "--key-field", "1", stdin=lines(0, 100))
        self.cli("table", "put", "s/table", "key", "new")
        self.cli("table", "create", "s/late-table")
        self.cli("table", "put", "s/late-table", "key", "late")
        self.group_read = self.cli("read", "s/late", "--group", "g", "--count", "40")
        for name, writer in self.writers.items():
            self.send(name, writer, 2)

    def lose_a_cluster(self):
        lost = self.nodes = self.cluster(*CONTAINERS, name="lost")
        for number in lost.nodes:
            lost[number].executable = os.environ.get("LOST_MILLRACE", MILLRACE)
        lost.start()
        self.write_before_the_flush()
        lost.wait_for_status(lambda status: status["under_replicated"] == 0, "three copies")
        self.cli("storage", "flush")
        self.write_after_the_flush()
        writer = self.open_writer()
        writer.stdin.write(lines(2100, 2200))
        writer.stdin.flush()
        wait_for(lambda: self.cli("read", "s/plain").count(b"\n") == 2200, "the writer to connect", pause_s=0.2)
        lost.ensemble.zookeeper.stop()
        self.assertIn(b"acknowledged 1000 events", writer.communicate(lines(2200, 3100))[1])
        self.refused(self.dry_run(lost.storage, lost[1].directory), 1, "a server is running on")

        # The third copy of an entry may follow its acknowledgement. The links show the journal without the lock.
        os.mkdir(self.path("view"))
        for name in ("identity", "journal"):
            os.symlink(f"{lost[3].directory}/{name}", self.path(f"view/{name}"))
        size = len(lines(0, 3100)) + 7 * 3100
        wait_for(lambda: (self.sizes(lost.storage, self.path("view")) or {}).get("s/plain") == size, "the third copy")
        for number in lost.nodes:
            lost.kill(number)
        return lost

    def new_cluster(self, name, ensemble=None):
        """Its storage is a copy of the lost one."""
        self.nodes = self.cluster(*CONTAINERS, count=2, name=name, ensemble=ensemble)
        shutil.copytree(self.path("lost/storage"), self.path(f"{name}/storage"))
        return self.nodes

    def check_everything_is_back(self):
        self.assertTrue(by_key(self.cli("read", "s/plain")) == by_key(lines(0, 3100)))
        self.assertEqual(self.cli("stream", "list", "s").split(), [b"late", b"narrow", b"plain", b"wide"])
        self.assertEqual(self.cli("table", "get", "s/table", "key"), b"new\n")
        self.assertEqual(self.cli("table", "get", "s/late-table", "key"), b"late\n")
        self.cli("write", "s/late", "--key-field", "1", stdin=lines(100, 120))
        self.assertTrue(by_key(self.cli("read", "s/late")) == by_key(lines(0, 120)))
        rest = self.cli("read", "s/late", "--group", "g", "--count", "80")
        self.assertTrue(by_key(self.group_read + rest) == by_key(lines(0, 120)))
        self.assertEqual([len(self.stream(name).events()) for name in self.writers], [40, 40])

    def test_the_disks_bring_back_all_that_was_acknowledged(self):
        lost = self.lose_a_cluster()
        before = [files_below(lost[number].directory) for number in lost.nodes]

        nodes = whole = self.new_cluster("whole")
        self.refused(self.dry_run(nodes.storage, self.path("lost")), 1, "is not the data directory of a node")
        self.refused(self.dry_run(nodes.storage, lost[3].directory, self.path("view")), 1, "both belong to node 3")
        # This attempt ends after it has written its objects.
        self.refused(self.recover("--node-dir", lost[1].directory, redirections=">/dev/full"), 1, "cannot be printed")
        places = {"zookeeper": nodes.zookeeper, "storage": nodes.storage, "old": self.path("lost")}
        report = run_commands(commands_of("backup.md", "Recover a cluster with its disks"), places)
        self.assertIn("The logs are read to their ends", report)
        self.assertIn("stream s/deleted: it was deleted after", report)
        self.assertNotIn("neither uses nor removes", report)
        self.refused(self.dry_run(nodes.storage, lost[1].directory), 1, "belongs to cluster")
        nodes.start()
        self.check_everything_is_back()
        for name, writer in self.writers.items():
            self.assertEqual([self.send(name, writer, number)["duplicate"] for number in (2, 3)], [True, False])
        self.cli("storage", "erase")  # fails if the storage has an unknown object
        for number in nodes.nodes:
            nodes.kill(number)

        nodes = self.new_cluster("single", whole.ensemble)
        self.assertIn(b"too few sound disks", self.done(self.recover("--node-dir", lost[3].directory)).out)
        nodes.start()
        self.check_everything_is_back()
        self.assertEqual([files_below(lost[number].directory) for number in lost.nodes], before)
        for number in nodes.nodes:
            nodes.kill(number)

        # Without the disks, a writer stores its lost request again, or learns that the server cannot decide.
        nodes = self.new_cluster("tiered", whole.ensemble)
        self.assertIn(b"disks could bring back more", self.done(self.recover()).out)
        nodes.start()
        self.assertTrue(by_key(self.cli("read", "s/plain")) == by_key(lines(0, 1000)))
        self.assertEqual([self.send("narrow", self.writers["narrow"], n)["duplicate"] for n in (1, 2)], [True, False])
        for sequence in (1, 2, 3):
            self.assertIn(
                "a recovery of the cluster", json.dumps(self.send("wide", self.writers["wide"], sequence, 412))
            )
        self.assertFalse(self.send("wide", self.stream("wide").writer(), 1)["duplicate"])


if __name__ == "__main__":
    unittest.main()
