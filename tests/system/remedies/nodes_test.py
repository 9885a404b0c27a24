# SPDX-License-Identifier: Apache-2.0
"""docs/operate/faults.md and repair.md: a cluster that loses nodes, disks, names, or a mount."""

import contextlib
import os
import re
import shutil
import subprocess
import time
import unittest
from pathlib import Path

from lib import raw_zookeeper
from lib.harness import PATIENCE_S, wait_for
from lib.machines import Machines
from lib.namespaces import in_own_network
from lib.nodes import NUMBERS, ClusterCase
from lib.pages import words_of
from lib.raw_calls import field, fields
from lib.remedies import RemedyCase

EMPTY_DISK = ("repair.md", "An empty disk")
STORAGE_OUTAGE_MAX_S = 300


class NodesCase(RemedyCase, ClusterCase):
    def start(self, nodes):
        self.nodes = nodes.start()
        self.begin(nodes.controllers)
        self.wait_healthy()
        return nodes

    def wait_healthy(self):
        self.type(*EMPTY_DISK, "millrace cluster wait-healthy")

    def wait_for_trouble(self, part):
        self.nodes.wait_for_status(
            lambda status: any(one["part"] == part for node in status["nodes"] for one in node["troubles"]),
            f"the trouble '{part}'",
        )

    def count_without(self, number):
        """A repair is complete only if the cluster can then lose another node."""
        self.nodes.kill(number)
        self.write()
        self.count()


class RepairTest(NodesCase):
    def start_three(self, containers=4):
        return self.start(self.cluster("--containers", str(containers), log="built-in"))

    def replace(self, number, **settings):
        """Takes the page's three steps."""
        node = self.nodes.add(number, *words_of(*EMPTY_DISK, "--replace-node", {"2": number}), **settings)
        self.controller = self.nodes.controllers
        node.start()
        self.wait_healthy()
        self.assertEqual(node.terminate(), 0)
        self.nodes.add(number).start()
        self.wait_healthy()

    def test_a_node_that_is_gone_is_removed_and_another_joins(self):
        nodes = self.start_three()
        writer = self.start_writer()
        nodes.kill(3)
        shutil.rmtree(nodes[3].directory)
        nodes.wait_until_shared_by(1, 2)
        self.type("nodes.md", "Remove a node", "millrace cluster remove")
        self.wait_for_writer(writer)
        status = nodes.status()
        self.assertEqual([node["id"] for node in status["nodes"]], [1, 2])
        self.assertGreater(status["under_replicated"], 0)
        nodes.add(4).start()
        self.controller = nodes.controllers
        self.wait_healthy()
        nodes.kill(1)
        self.finish_writer(writer)
        self.count()

    def test_another_machine_replaces_a_node_whose_disk_is_lost(self):
        nodes = self.start_three()
        writer = self.start_writer()
        nodes.kill(2)
        shutil.rmtree(nodes[2].directory)
        self.expect_refusal(nodes[2], " ".join(words_of(*EMPTY_DISK, "has no journal")))
        del nodes.hosts[2]
        self.replace(2)
        self.finish_writer(writer)
        self.count_without(1)

    def test_a_damaged_journal_is_moved_aside_and_replaced(self):
        nodes = self.start_three()
        self.write()
        nodes.kill(2)
        journal = Path(nodes[2].directory, "journal")
        for file in journal.glob("*.wal"):
            file.unlink()
        self.expect_refusal(nodes[2], "--replace-node 2")
        journal.rename(self.path("aside"))
        self.replace(2)
        self.count_without(3)

    def test_a_topic_skips_the_offsets_that_two_lost_disks_had(self):
        nodes = self.start_three(containers=2)
        self.cli("stream", "create", "s/topic", "--partitions", "1")
        self.write(stream="s/topic")
        self.cli("storage", "flush")
        for number in NUMBERS:
            nodes[number].freeze()
        for number in NUMBERS:
            nodes.kill(number)
        for number in (1, 2):
            shutil.rmtree(nodes[number].directory)
            nodes.add(number, "--replace-node", str(number))
        for number in NUMBERS:
            nodes[number].start()
        self.wait_for_trouble("logs")
        self.type("repair.md", "Two lost disks", "millrace cluster trust-disks")
        self.write(stream="s/topic")
        self.cli("storage", "flush")
        for number in NUMBERS:
            self.wait_healthy()
            self.cli("cluster", "move", "0", str(number))
            self.cli("cluster", "move", "1", str(number))
        self.count("s/topic")
        # A container that moves before its next snapshot gets a second gap.
        self.expect_gaps("s/topic", 200, gaps=(1, 2))

    def test_a_topic_skips_the_offsets_that_trusted_disks_lack(self):
        nodes = self.start_three(containers=1)
        self.cli("stream", "create", "s/topic", "--partitions", "1")
        self.write(stream="s/topic")
        for number in NUMBERS:
            nodes[number].freeze()
        for number in NUMBERS:
            nodes.kill(number)
            shutil.copytree(shutil.move(nodes[number].directory, self.path(f"old{number}")), nodes[number].directory)
        for number in NUMBERS:
            nodes.launch(number)
        self.wait_for_trouble("logs")
        for number in (1, 2):
            doubt = wait_for(lambda node=nodes[number]: re.search(r"doubt (\d+)", str(node.health())), "a doubt")[1]
            nodes.kill(number)
            nodes[number].options += ("--trust-disk", doubt)
            nodes.launch(number)
        self.wait_healthy()
        self.write(stream="s/topic")
        self.count("s/topic")
        self.expect_gaps("s/topic", 200, gaps=(1, 2, 3))

    def test_an_old_disk_returns_with_the_last_copy(self):
        nodes = self.start_three(containers=1)
        # Only nodes 1 and 2 get the next events. Node 1 then loses its disk, and node 2 seems to.
        nodes.kill(3)
        self.write()
        for number in (1, 2):
            nodes.kill(number)
        shutil.rmtree(nodes[1].directory)
        os.rename(nodes[2].directory, self.path("old"))
        for number in (1, 2):
            nodes.add(number, *words_of(*EMPTY_DISK, "--replace-node", {"2": number}))
        for number in NUMBERS:
            nodes.launch(number)
        self.wait_for_trouble("logs")

        self.assertEqual(nodes[2].terminate(), 0)
        shutil.rmtree(nodes[2].directory)
        os.rename(self.path("old"), nodes[2].directory)
        nodes.restart(2)
        # The old disk cannot prove that it is complete, and no other disk has the newest ledger.
        self.wait_for_trouble("doubt")
        self.type(*EMPTY_DISK, "millrace cluster trust-disks")
        self.count()
        self.wait_healthy()
        self.count_without(2)

    def test_a_refused_copy_joins_with_an_empty_directory_and_another_id(self):
        nodes = self.start_three()
        copy = nodes.add(4)
        nodes[2].freeze()
        shutil.copytree(nodes[2].directory, copy.directory)
        nodes[2].thaw()
        copy.options = ("--node-id", "2", *copy.options[2:])
        self.expect_refusal(copy, "node 2")
        self.write()
        shutil.rmtree(copy.directory)
        nodes.add(4).start()
        self.wait_healthy()
        self.count_without(2)

    def test_a_node_that_resumes_from_memory_exits_and_starts_again(self):
        nodes = self.start_three()
        writer = self.start_writer()
        # No test can resume a process twice. So the node's record gets the updates that its first future would have
        # left. The last value of a protobuf field counts, and field 4 is the record's sequence number.
        zookeeper, root = nodes.zookeeper.split("/")
        path = f"/{root}/cluster/disks/2"
        nodes[2].freeze()
        record = raw_zookeeper.read(zookeeper, path)
        raw_zookeeper.write(zookeeper, path, record + field(4, fields(record)[4][0] + 100))
        nodes[2].thaw()
        self.assertEqual(nodes[2].wait(), 1)
        self.assertIn("has gone back in time", nodes[2].log_tail())
        nodes.restart(2)
        self.wait_healthy()
        self.finish_writer(writer)
        self.count_without(1)


class OutagesTest(NodesCase):
    def test_a_zone_and_then_most_nodes_start_again(self):
        nodes = self.cluster("--containers", "6", count=0)
        for number in range(1, 7):
            nodes.add(number, "--zone", "abc"[number % 3])
        self.start(nodes)
        writer = self.start_writer()
        for lost in ((1, 4), (2, 3, 5, 6)):
            for number in lost:
                nodes[number].process.kill()
            for number in lost:
                nodes.kill(number)
            nodes.wait_for_status(
                lambda status: {node["id"] for node in status["nodes"] if node["state"] == "gone"} == set(lost),
                f"nodes {lost} to be gone",
            )
            if len(lost) == 2:
                self.wait_for_writer(writer)
            nodes.restart(*lost)
            self.wait_healthy()
            self.wait_for_writer(writer)
        self.finish_writer(writer)
        self.count()

    def test_a_node_without_its_mount_gives_its_containers_up_and_gets_them_back(self):
        nodes = self.cluster("--containers", "6", log="built-in")
        storage, mount = Path(nodes.storage.removeprefix("file:")), Path(self.path("mount"))
        storage.mkdir()
        mount.symlink_to(storage)
        nodes.add(2, storage=f"file:{mount}")
        self.start(nodes)

        def share():
            return nodes.status()["nodes"][1]["containers"]

        began = time.monotonic()
        mount.unlink()
        mount.mkdir()
        self.write()
        self.wait_for_reason(nodes[2], "long-term storage")
        self.assertEqual(nodes[3].terminate(), 0)
        self.write()
        self.assertEqual(share(), 2)
        nodes.restart(3)
        wait_for(lambda: share() == 0, "node 2 to give up", seconds=STORAGE_OUTAGE_MAX_S + PATIENCE_S, pause_s=5)
        self.assertGreaterEqual(time.monotonic() - began, STORAGE_OUTAGE_MAX_S)
        self.write()
        self.count()

        mount.rmdir()
        mount.symlink_to(storage)
        nodes.wait_until_shared_by(*NUMBERS)
        self.wait_healthy()
        self.count_without(1)

    @in_own_network
    def test_each_zookeeper_server_starts_again_while_the_names_are_gone(self):
        machines = Machines(self.enterContext(contextlib.ExitStack()), self.path("cluster"), "--containers", "3")
        nodes, quorum = machines.nodes, machines.quorum
        # Machines has checked that this process has namespaces of its own. They have no other name service.
        hosts = Path(self.path("hosts"))
        names = "".join(f"{address} zk{number}\n" for number, address in quorum.addresses.items())
        hosts.write_text(names)
        subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
        nodes.zookeeper = "zk1:2181,zk2:2181,zk3:2181/millrace"
        for number in NUMBERS:
            nodes.add(number).prefix = machines.network.prefix(number)
        self.start(nodes)
        writer = self.start_writer()

        hosts.write_text("")
        # Each node loses its server at least once.
        for number, server in quorum.servers.items():
            server.stop()
            wait_for(
                lambda: self.attempt("stream", "create", f"s/without{number}", "--if-not-exists").code == 0,
                "a new stream",
                pause_s=0.5,
            )
            self.wait_healthy()
            self.write()
            server.launch()
            quorum.leader()
        hosts.write_text(names)
        nodes.kill(1)
        nodes.restart(1)
        self.finish_writer(writer)
        self.count()


if __name__ == "__main__":
    unittest.main()
