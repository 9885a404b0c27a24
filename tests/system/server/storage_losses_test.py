# SPDX-License-Identifier: Apache-2.0
"""Long-term storage loses objects or holds unknown ones, below a real server and a real cluster."""

import glob
import json
import os
import re
import shutil
import unittest

from lib.erasure import files_with
from lib.harness import SystemTest, run, wait_for
from lib.nodes import ClusterCase

SNAPSHOT, INDEX = 2, 3
# A part of this size makes an object that needs no join, and 32 of these get an index.
PART = (b"a secret ".ljust(999, b".") + b"\n") * 300


class LossCase(SystemTest):
    def command(self, *arguments, **options):
        return run(*arguments, controller=self.controller, **options)

    def cli(self, *arguments, stdin=b""):
        return self.done(self.command(*arguments, stdin=stdin)).out

    def begin(self, controller, storage):
        self.controller, self.storage = controller, storage
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/a")
        self.cli("write", "s/a", stdin=b"old\n")
        self.cli("storage", "flush")

    def objects(self, kind):
        def kind_of(path):
            try:
                with open(path, "rb") as file:
                    return file.read(16)[12]
            except FileNotFoundError:
                return None

        return [path for path in sorted(glob.glob(f"{self.storage}/0*/*/{'?' * 16}")) if kind_of(path) == kind]

    def name_of(self, path):
        return os.path.relpath(path, self.storage)

    def write_until_indexed(self):
        written = b"old\n"
        while not self.objects(INDEX):
            self.assertLess(len(written), 100 * len(PART), "no index appears")
            self.cli("write", "s/a", stdin=PART)
            written += PART
        self.cli("storage", "flush")
        return written

    def check_unknown_objects(self, health):
        (known,) = files_with([b"old"], *glob.glob(f"{self.storage}/0*"))
        folder = f"{os.path.dirname(os.path.dirname(known))}/{0:016x}"
        os.makedirs(folder)
        strays = [shutil.copy(known, f"{folder}/{number:016x}") for number in range(1, 31)]

        def list_and_confirm():
            listed = self.done(self.command("storage", "unknown"))
            self.assertEqual(listed.out.decode().split(), [self.name_of(path) for path in strays])
            return re.search(r"'millrace (storage unknown --remove \w+)'", listed.err)[1].split()

        outdated = list_and_confirm()
        self.refused(self.command("storage", "erase"), 1, "unknown object", "29 more")
        wait_for(lambda: "30 unknown objects" in health(), "/health to warn")
        strays.append(shutil.copy(known, f"{folder}/{99:016x}"))
        self.refused(self.command(*outdated), 1, "nothing was removed")
        strays.append(shutil.copy(known, f"{os.path.dirname(known)}/{0x7777:016x}"))
        self.refused(self.command(*list_and_confirm()), 1, "32 unknown objects", "another server may be using")
        os.remove(strays.pop())
        self.assertIn(b"31 unknown objects removed", self.cli(*list_and_confirm()))
        self.assertEqual([path for path in strays if os.path.exists(path)], [])
        self.assertEqual(json.loads(self.cli("storage", "unknown", "--output", "json"))["objects"], [])
        wait_for(lambda: "unknown object" not in health(), "the warning to end")
        self.assertEqual(self.cli("read", "s/a"), b"old\n")


class StandaloneTest(LossCase):
    def start(self, *options):
        server = self.server("--containers", "1", *options)
        self.begin(server.controller, f"{server.directory}/storage")
        return server

    def test_a_flush_names_what_an_older_copy_of_the_storage_lacks(self):
        server = self.start()
        replica = shutil.copytree(f"{self.storage}/00000000", self.path("replica"))
        self.cli("write", "s/a", stdin=b"the newest event\n")
        self.cli("storage", "flush")
        # The server would mend the object from its cache.
        server.kill()
        server.start()
        (lost,) = files_with([b"the newest event"], self.storage)
        saved = shutil.copy(lost, self.path("saved"))
        shutil.rmtree(f"{self.storage}/00000000")
        os.rename(replica, f"{self.storage}/00000000")

        self.refused(self.command("storage", "flush"), 1, "has lost the object", self.name_of(lost))
        health = json.loads(server.get("/health")[1])
        self.assertEqual(health["status"], "degraded")
        self.assertIn(self.name_of(lost), health["reasons"][0])
        # Only a new snapshot lets the container open.
        server.kill()
        shutil.copy(saved, lost)
        server.start()
        self.assertIn(b"has all data", self.cli("storage", "flush"))
        self.assertEqual(self.cli("read", "s/a"), b"old\nthe newest event\n")

    def test_unknown_objects_are_listed_and_go_only_after_a_confirmation(self):
        server = self.start()
        self.check_unknown_objects(lambda: str(server.get("/health")[1]))

    def test_a_lost_index_is_rebuilt_for_readers_and_for_a_deletion(self):
        server = self.start("--tiering-window-bytes", "256KiB", "--compaction-grace-seconds", "1s")
        written = self.write_until_indexed()
        os.remove(self.objects(INDEX)[0])
        self.assertIn(b"has all data", self.cli("storage", "flush"))
        server.kill()
        self.done(run("admin", "verify", server.directory))
        server.start()
        self.assertTrue(self.cli("read", "s/a") == written)

        os.remove(wait_for(lambda: self.objects(INDEX), "a new index")[0])
        self.cli("stream", "seal", "s/a")
        self.cli("stream", "delete", "s/a")
        self.assertIn(b"erased", self.cli("storage", "erase", "--timeout-seconds", "30"))
        self.assertEqual(files_with([b"a secret"], server.directory), set())


class ClusterTest(LossCase, ClusterCase):
    def test_losses_and_unknown_objects_are_named_and_a_recovery_needs_no_index(self):
        options = ("--containers", "2", "--tiering-window-bytes", "256KiB", "--journal-file-bytes", "8MiB")
        nodes = self.cluster(*options).start()
        self.begin(nodes.controllers, f"{nodes.directory}/storage")
        self.check_unknown_objects(lambda: str([node.get("/health")[1] for node in nodes.nodes.values()]))

        (lost,) = files_with([b"old"], *glob.glob(f"{self.storage}/0*"))
        # A container would mend the object from its cache, which a move leaves behind.
        for node in ("1", "2", "any"):
            self.cli("cluster", "move", str(int(self.name_of(lost).split("/")[0])), node)
        os.rename(lost, self.path("saved"))
        self.refused(self.command("storage", "flush"), 1, "has lost the object", self.name_of(lost))
        self.refused(self.command("cluster", "wait-healthy", "--timeout-seconds", "1"), 1, self.name_of(lost))
        # The empty folder of a past epoch goes with its last snapshot.
        os.makedirs(os.path.dirname(lost), exist_ok=True)
        os.rename(self.path("saved"), lost)
        snapshots = self.objects(SNAPSHOT)
        for path in snapshots:
            os.remove(path)
        self.cli("cluster", "wait-healthy")
        self.assertEqual(len(self.objects(SNAPSHOT)), len(snapshots))

        written = self.write_until_indexed()
        for number in (1, 2, 3):
            nodes.kill(number)
        for path in self.objects(INDEX):
            os.remove(path)
        second = self.cluster(*options, count=2, name="second", storage=nodes.storage, ensemble=nodes.ensemble)
        self.done(run("admin", "recover", "--storage", nodes.storage, "--zookeeper", second.zookeeper))
        self.controller = second.start().controllers
        self.assertTrue(self.cli("read", "s/a") == written)


if __name__ == "__main__":
    unittest.main()
