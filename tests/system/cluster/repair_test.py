# SPDX-License-Identifier: Apache-2.0
"""Disks of a cluster's nodes that are lost, copied, rolled back, full or slow (docs/operate/repair.md)."""

import contextlib
import os
import shutil
import subprocess
import time
import unittest
from pathlib import Path

from lib import SCALE
from lib.harness import run, wait_for
from lib.nodes import ClusterCase
from lib.remedies import DIVISION

MIB = 1 << 20
STREAM = "s/repair"
TABLE = "s/values"


def troubles(status, number):
    """Returns a node's troubles by part."""
    node = next(node for node in status["nodes"] if node["id"] == number)
    return {trouble["part"]: trouble["sentence"] for trouble in node.get("troubles", [])}


def copy_directory(source, target):
    """Like `cp -a`, for a directory whose files may come and go meanwhile."""
    shutil.rmtree(target, ignore_errors=True)
    with contextlib.suppress(shutil.Error):
        shutil.copytree(source, target)


class RepairTest(ClusterCase):
    def prepare(self, *options, containers=4, **settings):
        self.nodes = self.cluster("--containers", str(containers), *options, log="built-in", **settings)
        self.events = []
        return self.nodes

    def start(self):
        self.nodes.start()
        self.done(self.nodes.run("scope", "create", "s"))
        self.done(self.nodes.run("stream", "create", STREAM, DIVISION, "8"))
        self.wait_for_copies()
        self.write()
        return self.nodes

    def write(self, count=200, size=20):
        new = [(b"%d " % (len(self.events) + number)).ljust(size, b".") for number in range(count)]
        self.done(self.nodes.run("write", STREAM, stdin=b"\n".join(new) + b"\n"))
        self.events += new

    def expect_events(self):
        found = self.done(self.nodes.run("read", STREAM)).out.splitlines()
        self.assertEqual(len(found), len(self.events))
        self.assertTrue(sorted(found) == sorted(self.events), "other events came back")

    def wait_for_copies(self):
        def is_whole(status):
            served = sum(node["containers"] for node in status["nodes"] if node["state"] == "serving")
            is_calm = not any(node.get("troubles") for node in status["nodes"])
            return is_calm and served == status["containers"] and status["under_replicated"] == 0

        self.nodes.wait_for_status(is_whole, "all copies")

    def wait_for_trouble(self, number, part, words):
        """Waits until both the cluster status and the node's /health report the trouble."""
        self.nodes.wait_for_status(lambda status: words in troubles(status, number).get(part, ""), f"'{words}'")
        reasons = self.nodes[number].health().get("reasons", [])
        self.assertTrue(any(reason.startswith(part + ":") and words in reason for reason in reasons), reasons)

    def expect_refusal(self, node, *parts):
        node.launch()
        self.expect_end(node, *parts)

    def expect_end(self, node, *parts):
        self.assertEqual(node.wait(), 1, node.log_tail())
        node.process = None
        for part in parts:
            self.assertIn(part, node.log_tail())

    def copy_of(self, number):
        """Returns a node with a copy of that node's directory, at another address. The cluster does not manage it."""
        original = self.nodes[number]
        node = self.nodes.add(9)
        del self.nodes.nodes[9]
        self.addCleanup(node.close)
        node.options = tuple(str(number) if word == "9" else word for word in node.options)
        copy_directory(original.directory, node.directory)
        return node

    def test_an_empty_disk_is_refused_until_the_operator_replaces_it(self):
        self.prepare()
        nodes = self.start()
        nodes.kill(2)
        journal = Path(nodes[2].directory, "journal")
        for file in journal.glob("*.wal"):
            file.write_bytes(b"x" * file.stat().st_size)
        self.expect_refusal(nodes[2], "Move the journal aside", "--replace-node 2")
        shutil.rmtree(journal)
        self.expect_refusal(nodes[2], "has no journal", "--replace-node 2")
        shutil.rmtree(nodes[2].directory)
        self.expect_refusal(nodes[2], "Mount the node's disk", "--replace-node 2")
        self.assertEqual(os.listdir(nodes[2].directory), ["LOCK"])
        nodes[2].options = nodes[2].options[2:]  # without --node-id
        self.expect_refusal(nodes[2], "node 2 has stored events at this address")
        self.expect_refusal(nodes.add(4, "--replace-node", "4"), "has no disk of node 4")
        del nodes.nodes[4]

        nodes[2].options += ("--replace-node", "2")
        nodes.restart(2)
        self.write()
        self.expect_events()
        self.wait_for_copies()
        nodes.kill(1)
        self.expect_events()

    def test_a_rolled_back_disk_does_not_cut_the_log(self):
        self.prepare(containers=1)
        nodes = self.start()
        owner = next(node["id"] for node in nodes.status()["nodes"] if node["containers"])
        behind, complete = (number for number in (1, 2, 3) if number != owner)
        copy_directory(nodes[owner].directory, self.path("copy"))
        nodes.kill(behind)
        self.write()
        nodes.kill(owner)
        nodes.kill(complete)
        copy_directory(self.path("copy"), nodes[owner].directory)

        # Two of three members now lack acknowledged events.
        nodes.launch(owner)
        nodes.launch(behind)
        self.wait_for_trouble(owner, "disk", "cannot vouch")
        nodes.wait_for_status(
            lambda status: any(f"mr-{complete}" in troubles(status, one).get("logs", "") for one in (owner, behind)),
            "the takeover to wait for the third member",
        )
        nodes.launch(complete)
        self.expect_events()
        self.write()
        nodes.wait_for_status(lambda status: "disk" not in troubles(status, owner), "the doubtful ledgers to go")
        self.expect_events()

    def copy_all_disks_after_a_crash(self):
        self.prepare(containers=1)
        nodes = self.start()
        for number in (1, 2, 3):
            nodes.kill(number)
        for number in (1, 2, 3):
            copy_directory(nodes[number].directory, self.path("copy"))
            copy_directory(self.path("copy"), nodes[number].directory)
            nodes.launch(number)
        for number in (1, 2, 3):
            self.wait_for_trouble(number, "disk", "(doubt ")
        status = nodes.status()
        self.assertEqual(sum(node["containers"] for node in status["nodes"]), 0)
        return status

    def test_one_command_accepts_the_risk_when_all_disks_are_copied(self):
        self.copy_all_disks_after_a_crash()
        self.nodes.wait_for_status(
            lambda status: any("cluster trust-disks" in troubles(status, one).get("doubt", "") for one in (1, 2, 3)),
            "the way out",
        )
        self.done(self.nodes.run("cluster", "trust-disks"))
        self.expect_events()
        self.nodes.wait_for_status(
            lambda status: not any({"disk", "doubt"} & set(troubles(status, one)) for one in (1, 2, 3)), "no doubt"
        )

    def lose_two_disks(self):
        """Half of the events and the newest value of a table are then on node 3's disk alone."""
        nodes = self.prepare()
        nodes.start()
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", STREAM, "--segments", "8"))
        self.done(nodes.run("table", "create", TABLE))
        self.wait_for_copies()
        self.write(100)
        self.done(nodes.run("table", "put", TABLE, "key", "old"))
        self.done(nodes.run("storage", "flush"))
        self.done(nodes.run("table", "put", TABLE, "key", "new"))
        self.write(100)
        # An acknowledgement needs only two copies. Reading gives the third its time.
        self.expect_events()
        self.wait_for_copies()
        for number in (1, 2, 3):
            nodes.kill(number)
        for number in (1, 2):
            shutil.rmtree(nodes[number].directory)
        return nodes

    def replace(self, number):
        self.nodes[number].options += ("--replace-node", str(number))
        self.nodes.launch(number)

    def accept_the_loss(self, running):
        nodes = self.nodes

        def names_the_command(status):
            up = [node["id"] for node in status["nodes"] if node["state"] != "gone"]
            waits = any("millrace cluster trust-disks" in troubles(status, one).get("logs", "") for one in up)
            return sorted(up) == running and waits and not any(node["containers"] for node in status["nodes"])

        nodes.wait_for_status(names_the_command, "the way out")
        trusted = self.done(nodes.run("cluster", "trust-disks"))
        self.assertIn("loss: events that only the lost disks had, if any, are missing from container", trusted.err)
        self.expect_events()
        self.assertEqual(self.done(nodes.run("table", "get", TABLE, "key")).out.strip(), b"new")
        self.write()
        self.done(nodes.run("cluster", "wait-healthy"))
        nodes.kill(3)
        self.expect_events()

    def remove(self, *numbers):
        def are_gone(status):
            return all(node["state"] == "gone" for node in status["nodes"] if node["id"] in numbers)

        self.nodes.wait_for_status(are_gone, "the lost nodes' sessions to end")
        for number in numbers:
            self.done(self.nodes.run("cluster", "remove", str(number)))

    def test_the_third_disk_brings_all_events_back_after_two_are_replaced(self):
        nodes = self.lose_two_disks()
        self.replace(1)
        self.replace(2)
        nodes.launch(3)
        self.accept_the_loss([1, 2, 3])

    def test_the_third_disk_brings_all_events_back_after_two_nodes_are_removed(self):
        nodes = self.lose_two_disks()
        for number in (4, 5):
            nodes.add(number)
        for number in (3, 4, 5):
            nodes.launch(number)
        self.remove(1, 2)
        self.accept_the_loss([3, 4, 5])

    def test_the_third_disk_brings_all_events_back_after_one_is_replaced_and_one_removed(self):
        nodes = self.lose_two_disks()
        self.replace(1)
        nodes.add(4)
        for number in (3, 4):
            nodes.launch(number)
        self.remove(2)
        self.accept_the_loss([1, 3, 4])

    def test_the_operator_accepts_the_loss_when_all_disks_are_rolled_back(self):
        status = self.copy_all_disks_after_a_crash()
        nodes = self.nodes
        for number in (1, 2):
            nodes.kill(number)
            nodes[number].options += ("--trust-disk", troubles(status, number)["disk"].split()[-1].rstrip(")"))
            nodes.launch(number)
        self.expect_events()

    def test_only_one_of_a_directory_and_its_copy_runs(self):
        self.prepare()
        nodes = self.start()
        copy = self.copy_of(2)
        self.expect_refusal(copy, "another process is registered as node 2")
        self.write()

        self.assertEqual(nodes[2].terminate(), 0)
        copy_directory(nodes[2].directory, copy.directory)
        copy.start()
        self.assertNotIn("cannot vouch", Path(copy.log_path).read_text())
        self.write()
        self.expect_refusal(nodes[2], "another process is registered as node 2")

        copy.kill()
        nodes.restart(2)
        self.assertIn("is an older copy", Path(nodes[2].log_path).read_text())
        self.write()
        self.wait_for_copies()
        self.expect_events()

    def test_copies_return_after_a_node_is_gone_but_not_while_storage_is_away(self):
        self.prepare(count=4, containers=8)
        nodes = self.start()
        storage = nodes.storage.removeprefix("file:")
        os.rename(storage, storage + ".away")
        self.write(8 * SCALE * 16, MIB // 16)
        nodes.kill(4)
        nodes.wait_for_status(
            lambda status: any("long-term storage" in troubles(status, one).get("copies", "") for one in (1, 2, 3)),
            "the reason why copies do not return",
        )
        os.rename(storage + ".away", storage)
        began = time.monotonic()
        self.wait_for_copies()
        print(f"all copies after {time.monotonic() - began:.1f} s")
        nodes.kill(3)
        self.write()
        self.expect_events()

    def test_a_restored_zookeeper_is_refused(self):
        self.prepare()
        nodes = self.start()
        zookeeper = nodes.ensemble.zookeeper
        data = os.path.join(nodes.ensemble.directory, "zookeeper")
        copy_directory(data, self.path("copy"))
        self.write()
        for number in (1, 2, 3):
            self.assertEqual(nodes[number].terminate(), 0)
        zookeeper.stop()
        os.rename(data, self.path("newest"))
        os.rename(self.path("copy"), data)
        nodes.ensemble.start_zookeeper()
        for number in (1, 2, 3):
            self.expect_refusal(nodes[number], "ZooKeeper has lost data", "millrace admin recover")

        zookeeper.stop()
        copy_directory(self.path("newest"), data)
        nodes.ensemble.start_zookeeper()
        nodes.start()
        self.expect_events()

    @unittest.skipUnless(os.geteuid() == 0, "needs root to mount a file system")
    def test_a_node_with_a_full_disk_steps_aside_and_returns(self):
        nodes = self.prepare("--journal-file-bytes", "8MiB")
        disk = nodes[2].directory
        os.makedirs(disk)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", disk], check=False).returncode != 0:
            self.skipTest("no file system can be mounted here")
        self.addCleanup(subprocess.run, ["umount", "-l", disk], check=True)
        self.start()
        with open(os.path.join(disk, "others"), "wb", buffering=0) as others, contextlib.suppress(OSError):
            while True:
                others.write(bytes(MIB))
        self.write(24 * 16, MIB // 16)
        self.wait_for_trouble(2, "disk space", "the disk is full")
        # The node must also start on a full disk.
        nodes.kill(2)
        nodes.restart(2)
        self.write()
        self.expect_events()

        os.remove(os.path.join(disk, "others"))
        began = time.monotonic()
        self.wait_for_copies()
        print(f"all copies {time.monotonic() - began:.1f} s after space returned")
        self.write()
        self.expect_events()

    @unittest.skipUnless(os.environ.get("SLOW_DISK"), "SLOW_DISK names no library that makes disks slow")
    def test_appends_do_not_wait_for_a_slow_disk(self):
        nodes = self.prepare()
        switch = Path(self.path("slow"))
        nodes[2].environment = {
            "LD_PRELOAD": os.environ["SLOW_DISK"],
            "SLOW_BELOW": nodes[2].directory,
            "SLOW_SYNCS_WHILE": str(switch),
        }
        self.start()
        switch.touch()

        def append_times():
            names = ("millrace_segmentstore_append_seconds_sum", "millrace_segmentstore_append_seconds_count")
            return [sum(nodes.metric(number, name) for number in (1, 2, 3)) for name in names]

        def write_and_look():
            self.write(8)
            return "disk speed" in troubles(nodes.status(), 2)

        wait_for(write_and_look, "the slow disk to be reported")
        self.wait_for_trouble(2, "disk speed", "the disk is slow")
        before = append_times()
        for _ in range(20):
            self.write(8)
        seconds, appends = (now - then for now, then in zip(append_times(), before, strict=True))
        self.assertLess(seconds / appends, 0.25, "each sync of the slow disk takes 0.5 s")
        self.write(96 * 16, MIB // 16)
        self.expect_events()
        switch.unlink()
        self.wait_for_copies()

    def test_contradicting_numbers_are_refused(self):
        command = ("node", "--zookeeper", "127.0.0.1:1/x", "--storage", "file:x", "--data-dir", self.path("data"))
        self.refused(run(*command, "--node-id", "4", "--replace-node", "2"), 2, "--replace-node", "--node-id")


if __name__ == "__main__":
    unittest.main()
