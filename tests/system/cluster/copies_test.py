# SPDX-License-Identifier: Apache-2.0
"""Copies of servers, clusters and storages, and recoveries at the wrong moment, as docs/operate/copies.md has them.

OLDER_MILLRACE names the last release.
"""

import contextlib
import os
import shutil
import unittest
from pathlib import Path

from lib.bookies import Ensemble
from lib.harness import Server, SystemTest, run, wait_for
from lib.nodes import ClusterCase
from lib.pages import commands_of, run_commands
from lib.remedies import DIVISION
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws


def copy_files(source, target):
    """Copies a directory whose files may come and go meanwhile, without the large reserves."""
    with contextlib.suppress(shutil.Error):
        shutil.copytree(source, target, symlinks=True, ignore=shutil.ignore_patterns("reserve"))


def stored_files(storage):
    """The objects and the copies of the metadata."""
    return sorted(str(path) for pattern in ("0*/*/*", "meta/metadata/*") for path in Path(storage).glob(pattern))


class Events(SystemTest):
    """Writes to the stream s/t of `self.at`, and counts its events."""

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.at, stdin=stdin)).out

    def begin(self, controller):
        self.at, self.events = controller, []
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/t", DIVISION, "8")
        self.write()

    def write(self, flush=False):
        new = [b"%d" % (len(self.events) + number) for number in range(100)]
        self.cli("write", "s/t", "--key-field", "1", stdin=b"\n".join(new) + b"\n")
        self.events += new
        if flush:
            self.cli("storage", "flush")

    def expect_events(self):
        self.assertEqual(sorted(self.cli("read", "s/t").splitlines()), sorted(self.events))

    def expect_end(self, server, *parts):
        self.assertEqual(server.wait(), 1)
        for part in parts:
            self.assertIn(part, server.log_tail())

    def expect_refusal(self, server, *parts):
        server.launch()
        self.assertEqual(server.process.stdout.readline(), "", "it serves")
        self.expect_end(server, *parts)

    def use_s3(self):
        isolate_from_aws()
        s3 = S3Server("swift", self.directory)
        self.addCleanup(s3.close)
        os.environ.update(KEYS, AWS_ENDPOINT_URL=f"http://127.0.0.1:{s3.wait_until_ready().port}")
        return f"s3://{BUCKET}/copies"


class StandaloneCopies(Events):
    def start(self, storage):
        self.options = ("--storage", storage, "--containers", "2", "--journal-file-bytes", "4MiB")
        server = self.server(*self.options)
        self.begin(server.controller)
        return server

    def copy_of(self, server):
        server.freeze()
        copy_files(server.directory, self.path("copy"))
        server.thaw()
        copy = Server(self.path("copy"), *self.options)
        self.addCleanup(copy.close)
        return copy

    def test_a_copy_on_another_machine_refuses(self):
        storage = self.path("storage")
        original = self.start(f"file:{storage}")
        copy = self.copy_of(original)
        # OWNER protects only against a server on the same machine.
        os.remove(f"{storage}/OWNER")
        self.expect_refusal(copy, f"the server with '{original.directory}' on ", "docs/operate/copies.md")
        self.write(flush=True)
        self.assertEqual(original.terminate(), 0)
        before = stored_files(storage)
        self.expect_refusal(copy, "has moved on without this data directory")
        self.assertEqual(stored_files(storage), before)
        original.start()
        self.expect_events()

    def test_a_copy_refuses_a_named_storage_inside_the_original(self):
        directory = self.path("original")
        self.options = ("--storage-dir", f"{directory}/storage", "--containers", "2", "--journal-file-bytes", "4MiB")
        original = Server(directory, *self.options)
        self.addCleanup(original.close)
        self.begin(original.start().controller)
        copy = self.copy_of(original)
        self.assertEqual(original.terminate(), 0)
        self.expect_refusal(copy, "has moved on without this data directory")
        original.start()
        self.expect_events()

    def test_a_copy_replaces_a_dead_original_which_then_refuses(self):
        storage = self.path("storage")
        original = self.start(f"file:{storage}")
        copy = self.copy_of(original)
        original.kill()
        self.at = copy.start().controller
        self.expect_events()
        copy.kill()
        self.expect_refusal(original, f"the server with '{copy.directory}' on ")
        run_commands(commands_of("copies.md", "Accept the storage for a server"), {"storage": storage})
        self.at = original.start().controller
        self.expect_events()

    def test_an_old_copy_refuses_a_bucket_whose_server_has_stopped(self):
        original = self.start(self.use_s3())
        copy = self.copy_of(original)
        self.write(flush=True)
        self.assertEqual(original.terminate(), 0)
        self.expect_refusal(copy, "has moved on without this data directory")
        original.start()
        self.expect_events()


class ClusterCopies(Events, ClusterCase):
    OPTIONS = ("--containers", "4", "--journal-file-bytes", "8MiB")

    def start(self, **settings):
        nodes = self.nodes = self.cluster(*self.OPTIONS, name="original/cluster", log="built-in", **settings).start()
        self.storage = nodes.storage.removeprefix("file:")
        self.begin(nodes.controllers)
        return nodes

    def stop(self):
        for number in self.nodes.running():
            self.assertEqual(self.nodes[number].terminate(), 0)

    def snapshot(self):
        """Copies the disks of ZooKeeper and the nodes, and returns the cluster on these copies, not started."""
        nodes = self.nodes
        running = nodes.running()
        for number in running:
            nodes[number].freeze()
        copy_files(f"{nodes.ensemble.directory}/zookeeper", self.path("copy/ensemble/zookeeper"))
        for number in nodes.nodes:
            copy_files(nodes[number].directory, self.path(f"copy/cluster/node{number}"))
        for number in running:
            nodes[number].thaw()
        ensemble = Ensemble(self.path("copy/ensemble"), count=0)
        self.addCleanup(ensemble.close)
        settings = {
            "count": len(nodes.nodes),
            "log": "built-in",
            "storage": nodes.storage,
            "ensemble": ensemble.start(),
        }
        return self.cluster(*self.OPTIONS, name="copy/cluster", session_s=nodes.session_s, **settings)

    def recover(self, storage, *options):
        """Returns the result, and the new cluster, not started."""
        new = self.cluster(*self.OPTIONS, name="new", count=2, storage=storage, ensemble=self.nodes.ensemble)
        return run("admin", "recover", "--storage", storage, "--zookeeper", new.zookeeper, *options), new

    def check_recovery_beside_living_nodes(self, nodes):
        self.write(flush=True)
        self.refused(self.recover(nodes.storage)[0], 1, "still runs", "node 1 at", "node 2 at", "--force")
        self.done(run("admin", "recover", "--storage", nodes.storage, "--dry-run"))
        self.write(flush=True)
        recovered, new = self.recover(nodes.storage, "--force")
        self.done(recovered)
        for number in nodes.nodes:
            self.expect_end(nodes[number], "a recovery or an import has given the long-term storage")
        return new

    def test_a_recovery_refuses_beside_living_nodes_and_force_ends_them(self):
        self.check_recovery_beside_living_nodes(self.start(count=2))

    def test_a_recovery_finds_living_nodes_through_a_bucket(self):
        new = self.check_recovery_beside_living_nodes(self.start(count=2, storage=self.use_s3()))
        self.at = new.start().controllers
        self.expect_events()

    def test_a_recovery_finds_nodes_that_have_lost_zookeeper(self):
        nodes = self.start(count=2)
        self.write(flush=True)
        nodes.ensemble.zookeeper.stop()
        nodes.ensemble = Ensemble(self.path("other"), count=0)
        self.addCleanup(nodes.ensemble.close)
        nodes.ensemble.start()
        self.refused(self.recover(nodes.storage)[0], 1, "node 1 at", "node 2 at")

    def test_a_drill_on_a_copy_and_a_missing_mount_stop_no_node(self):
        nodes = self.start(count=2)
        self.write(flush=True)
        copy_files(self.storage, self.path("drill"))
        os.rename(self.storage, self.path("unmounted"))
        recovered, drill = self.recover(f"file:{self.path('drill')}")
        self.done(recovered)
        self.assertEqual(len(self.done(drill.start().run("read", "s/t")).out.splitlines()), len(self.events))
        wait_for(lambda: "is it mounted?" in str(nodes[1].health()), "/health to name the mount")
        self.write()
        os.rename(self.path("unmounted"), self.storage)
        self.write(flush=True)
        self.expect_events()
        nodes.check_exits()

    def test_a_rolled_back_cluster_refuses_and_spoils_no_recovery(self):
        nodes = self.start(count=2)
        self.stop()
        rolled_back = self.snapshot()
        nodes.start()
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "key", "value")
        self.write(flush=True)
        nodes.kill(1)
        nodes.kill(2)
        before = stored_files(self.storage)
        for number in (1, 2):
            self.expect_refusal(rolled_back[number], "has moved on without this cluster", "'millrace admin recover'")
        save = ("cluster", "save-metadata", "--zookeeper", rolled_back.zookeeper, "--storage", nodes.storage)
        self.refused(run(*save), 1, "has moved on without this cluster")
        self.assertEqual(stored_files(self.storage), before)
        recovered, new = self.recover(nodes.storage)
        self.done(recovered)
        self.at = new.start().controllers
        self.expect_events()
        self.assertEqual(self.cli("table", "get", "s/table", "key"), b"value\n")

    def test_a_clone_of_a_running_cluster_refuses(self):
        nodes = self.start(session_s=6)
        self.write(flush=True)
        clone = self.snapshot()
        before = stored_files(self.storage)
        for number in clone.nodes:
            clone[number].launch()
        for number in clone.nodes:
            self.expect_end(clone[number], "has moved on without this cluster", "/original/cluster/node")
        self.assertLessEqual(set(before), set(stored_files(self.storage)))
        trust = ("cluster", "trust-storage", "--zookeeper", clone.zookeeper, "--storage", nodes.storage)
        self.refused(run(*trust), 1, "/original/cluster/node")
        self.write(flush=True)
        self.stop()
        nodes.start()
        self.expect_events()

    def test_a_node_on_a_copy_of_the_storage_refuses(self):
        nodes = self.start()
        self.write(flush=True)
        self.stop()
        moved = f"file:{self.path('moved')}"
        copy_files(self.storage, self.path("moved"))
        for number in (1, 2):
            nodes.add(number, storage=moved)
        nodes.start(1, 2)
        self.expect_refusal(nodes[3], f"'{self.storage}' is not the cluster's present", self.path("moved"))
        # A copy of this very moment is no better.
        copy_files(self.path("moved"), self.path("fresh"))
        self.expect_refusal(nodes.add(3, storage=f"file:{self.path('fresh')}"), "is not the cluster's present")
        nodes.add(3, storage=moved)
        nodes.start(3)
        self.write(flush=True)
        self.expect_events()

    def test_the_operator_accepts_a_storage_that_went_back(self):
        nodes = self.start(count=2)
        self.write(flush=True)
        # The replica lags by the links of the stop alone, so that no events are missing.
        copy_files(f"{self.storage}/meta", self.path("replica"))
        self.stop()
        shutil.rmtree(f"{self.storage}/meta")
        os.rename(self.path("replica"), f"{self.storage}/meta")
        self.expect_refusal(nodes[1], "'millrace cluster trust-storage'")
        places = {"zookeeper": nodes.zookeeper, "storage": nodes.storage}
        run_commands(commands_of("copies.md", "Accept the storage for a cluster"), places)
        nodes.start()
        self.expect_events()

    def test_an_import_refuses_the_storage_of_a_running_copy(self):
        storage = self.path("storage")
        original = self.server("--storage-dir", storage)
        original.freeze()
        copy_files(original.directory, self.path("copy"))
        original.thaw()
        os.remove(f"{storage}/OWNER")
        place = ("--zookeeper", self.cluster(count=0).zookeeper, "--storage", f"file:{storage}")
        self.refused(run("cluster", "import", self.path("copy"), *place), 1, f"the server with '{original.directory}'")
        self.begin(original.controller)
        self.write(flush=True)

    def test_running_nodes_name_a_restored_zookeeper(self):
        nodes = self.start(count=2)
        data = f"{nodes.ensemble.directory}/zookeeper"
        copy_files(data, self.path("old"))
        for number in range(50):
            self.cli("stream", "create", f"s/later{number}")
        self.write(flush=True)
        nodes.ensemble.zookeeper.stop()
        os.rename(data, self.path("newest"))
        os.rename(self.path("old"), data)
        nodes.ensemble.start_zookeeper()
        for number in nodes.nodes:
            self.expect_end(nodes[number], "ZooKeeper has lost data")
        nodes.ensemble.zookeeper.stop()
        shutil.rmtree(data)
        os.rename(self.path("newest"), data)
        nodes.ensemble.start_zookeeper()
        nodes.start()
        self.expect_events()

    @unittest.skipUnless(os.environ.get("OLDER_MILLRACE"), "needs OLDER_MILLRACE")
    def test_released_nodes_cause_no_refusal(self):
        older = os.environ["OLDER_MILLRACE"]
        nodes = self.nodes = self.cluster(*self.OPTIONS, log="built-in")
        for number in nodes.nodes:
            nodes[number].executable = older
        self.begin(nodes.start().controllers)
        ours = nodes.add(4).executable
        del nodes.nodes[4]
        # Node 1 goes back after a crash, so its entry in the record stays without anybody to answer for it.
        for number, executable in ((1, ours), (1, older), (2, ours), (1, ours), (3, ours)):
            nodes.kill(number)
            nodes[number].executable = executable
            nodes.start(number)
            self.write(flush=True)
        self.expect_events()


if __name__ == "__main__":
    unittest.main()
