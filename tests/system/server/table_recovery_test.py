# SPDX-License-Identifier: Apache-2.0
"""Table segments through kill -9, lost or stale local state and a full disk, and the space that they take."""

import glob
import os
import random
import shutil
import subprocess
import unittest

from lib import SCALE
from lib.erasure import files_with
from lib.harness import SegmentStore, SystemTest, bytes_below, run, wait_for
from lib.raw_frames import ERROR_MESSAGE, Connection, Refused
from lib.table_frames import ANY, Table

MIB = 1 << 20
SMALL = {
    "containers": "1",
    "journal-file-bytes": "4MiB",
    "journal-keep-free-bytes": "8MiB",
    "table-memory-bytes": "4MiB",
}


class TableRecoveryTest(SystemTest):
    def begin(self, window="1MiB", age="300s", name="data", more=()):
        settings = {
            **SMALL,
            "tiering-window-bytes": window,
            "tiering-age-max-seconds": age,
        }
        self.store = SegmentStore(
            self.path(name),
            *(f"--{key}={value}" for key, value in settings.items()),
            *more,
        )
        self.addCleanup(self.store.close)
        self.local = os.path.join(self.store.directory, "tables")
        self.random = random.Random(1)
        self.expected = {}
        self.start().create()

    def start(self):
        connection = Connection(self.store.start().segmentstore)
        self.addCleanup(connection.close)
        self.table = Table(connection, "s/t")
        return self.table

    def metric(self, name):
        return self.store.metrics()[f"millrace_segmentstore_table_{name}"]

    def batch(self, numbers, size):
        return [(b"%06d" % number, self.random.randbytes(size), ANY) for number in numbers]

    def note(self, batch, versions):
        self.expected.update(
            {key: (key, value, version) for (key, value, _), version in zip(batch, versions, strict=True)}
        )

    def write(self, numbers, size=1000):
        batch = self.batch(numbers, size)
        self.note(batch, self.table.update(batch))

    def write_checkpoint(self, numbers, size=1000):
        before = self.metric("checkpoints_total")
        self.write(numbers, size)
        wait_for(lambda: self.metric("checkpoints_total") > before, "a checkpoint")

    def check(self):
        self.assertTrue(
            self.table.entries() == sorted(self.expected.values()),
            "the table has other entries",
        )
        self.assertEqual(self.table.info()[2], len(self.expected))

    def test_kills_keep_acknowledged_batches_and_split_none(self):
        self.begin(window="128KiB")
        for _ in range(6 * SCALE):
            length = self.table.info()[1]
            sizes = self.random.choices((10, 1000, 5000), k=100)
            batches = [self.batch(self.random.sample(range(1000), 5), size) for size in sizes]
            acknowledged = self.random.randrange(80)
            for batch in batches[:acknowledged]:
                self.table.update(batch)
            self.table.connection.socket.sendall(b"".join(map(self.table.update_frame, batches[acknowledged:])))
            self.store.kill()
            if self.random.random() < 0.3:
                shutil.rmtree(self.local)
            survived, split = divmod(self.start().info()[1] - length, 5)
            self.assertEqual(split, 0)
            self.assertGreaterEqual(survived, acknowledged)
            self.note(
                [row for batch in batches[:survived] for row in batch],
                range(length, length + 5 * survived),
            )
            self.check()
        self.assertEqual(self.store.terminate(), 0)
        self.done(run("admin", "verify", self.store.directory))
        self.assertRegex(
            self.done(run("admin", "segments", self.store.directory)).out,
            rb"s/t .* table",
        )

    def test_recovery_replays_only_the_tail_and_repairs_local_files(self):
        self.begin()
        self.assertFalse(os.path.exists(self.local), "no store opens before a table is used")
        self.write_checkpoint(range(3000))
        self.assertLessEqual(self.metric("hot_bytes"), MIB)
        self.write(range(10))
        token = self.table.page(5)[1]
        self.store.kill()
        self.assertEqual(self.start().page(1, token)[0], [self.expected[b"000005"]])
        self.assertEqual(self.metric("restored_bytes_total"), 0)
        self.assertLess(self.metric("replayed_bytes_total"), 20_000)

        def damage():
            with open(max(glob.glob(f"{self.local}/0/db/*.sst"), key=os.path.getsize), "r+b") as file:
                file.seek(MIB)
                file.write(b"damage")

        for harm in (
            damage,
            lambda: shutil.rmtree(self.local),
            lambda: os.remove(f"{self.local}/0/db/CURRENT"),
        ):
            self.store.kill()
            harm()
            self.start()
            self.check()
            self.assertGreater(self.metric("restored_bytes_total"), 0)

    def test_a_damaged_local_manifest_never_enters_a_checkpoint(self):
        self.begin()
        self.write_checkpoint(range(600))
        with open(max(glob.glob(f"{self.local}/0/db/MANIFEST-*")), "r+b") as file:
            file.seek(20)
            file.write(b"damage")
        self.write_checkpoint(range(600, 1400))
        self.store.kill()
        shutil.rmtree(self.local)
        self.start()
        self.check()

    def test_local_state_of_another_history_is_not_used(self):
        self.begin()
        self.write(range(10))
        self.store.terminate()
        shutil.copytree(self.store.directory, self.path("backup"))
        self.start().update(self.batch(range(10), 1000))
        self.table.entries()
        self.store.terminate()
        os.rename(self.store.directory, self.path("abandoned"))
        os.rename(self.path("backup"), self.store.directory)
        # The foreign state is first ahead of the changelog, then exactly at its end, and then behind it.
        for _ in range(3):
            shutil.rmtree(self.local)
            shutil.copytree(self.path("abandoned/tables"), self.local)
            self.start()
            self.check()
            self.write(range(10))
            self.store.terminate()

    def test_checkpoints_are_incremental_and_space_comes_back(self):
        # On a slow machine, compaction replaces objects before the deletion, and these would stay for their grace.
        self.begin(age="1s", more=("--compaction-grace-seconds=0",))
        self.write_checkpoint(range(2000))
        whole = self.metric("checkpoint_bytes_total")
        self.write_checkpoint([5000])
        self.assertLess(self.metric("checkpoint_bytes_total") - whole, whole / 10)
        for _ in range(100):
            self.write(range(10), 50_000)
        self.check()
        places = (self.local, os.path.join(self.store.directory, "storage"))
        wait_for(
            lambda: max(map(bytes_below, places)) < 20 * MIB,
            "the space of 50 MB of overwritten values",
        )
        self.table.delete()
        wait_for(
            lambda: max(map(bytes_below, places)) < MIB,
            "the space of the deleted table",
        )

    def lose_object_of(self, marker):
        """Stops the server, and moves the objects that hold the text out of long-term storage."""
        storage = os.path.join(self.store.directory, "storage")
        wait_for(lambda: files_with([marker], storage), "the text in long-term storage")
        untiered = 'millrace_segmentstore_untiered_bytes{container="0"}'
        wait_for(lambda: self.store.metrics()[untiered] < 1000, "tiering")
        wait_for(
            lambda: not files_with([marker], f"{self.store.directory}/journal"),
            "the journal to be erased",
        )
        self.assertEqual(self.store.terminate(), 0)
        self.store.options = self.store.options[:-1]
        moved = {path: self.path(f"lost-{number}") for number, path in enumerate(files_with([marker], storage))}
        for path, aside in moved.items():
            os.rename(path, aside)
        return moved

    def begin_and_lose_the_checkpoint(self):
        self.begin(age="1s", more=("--erase-after-seconds=4",))
        self.write_checkpoint(range(10))
        return self.lose_object_of(b"CURRENT")

    def test_the_local_store_replaces_a_lost_checkpoint(self):
        self.begin_and_lose_the_checkpoint()
        self.start()
        self.check()
        wait_for(lambda: self.metric("checkpoints_total") > 0, "a new checkpoint")
        self.store.kill()
        shutil.rmtree(self.local)
        self.start()
        self.check()

    def test_a_lost_checkpoint_fails_only_its_tables_until_they_are_restored_or_deleted(
        self,
    ):
        moved = self.begin_and_lose_the_checkpoint()
        shutil.rmtree(self.local)

        def restart():
            self.store.kill()
            return Table(self.start().connection, "s/new")

        new = Table(self.start().connection, "s/new").create()
        version = new.put(b"k", b"v")
        for _ in range(2):
            self.assertEqual(new.entries(), [(b"k", b"v", version)])
            with self.assertRaisesRegex(Refused, "lost the rows of 's/t'. Restore the object, or delete"):
                self.table.entries()
            self.assertIn("'s/t'", self.store.get("/health")[1])
            new = restart()

        for path, aside in moved.items():
            shutil.copy(aside, path)
        # Without a checkpoint in between, the objects can be lost once more.
        self.store.options += ("--tiering-age-max-seconds=300",)
        self.store.options = tuple(option for option in self.store.options if not option.endswith("seconds=1s"))
        new = restart()
        self.check()
        self.assertEqual(new.entries(), [(b"k", b"v", version)])
        self.store.kill()
        for path in moved:
            os.remove(path)
        shutil.rmtree(self.local)
        self.assertRaises(Refused, self.start().entries)
        self.table.delete()
        wait_for(lambda: self.metric("checkpoints_total") > 0, "a new checkpoint")
        self.assertNotIn("tables", self.store.get("/health")[1])
        shutil.rmtree(self.local)
        self.assertEqual(restart().entries(), [(b"k", b"v", version)])

    def fill(self, disk):
        with (
            self.assertRaises(OSError),
            open(f"{disk}/others", "ab", buffering=0) as others,
        ):
            while True:
                others.write(bytes(MIB))

    def rebuild_until_refused(self, disk):
        """A start frees old files, which can be enough for a rebuild. But it frees them only once."""
        for _ in range(5):
            self.store.kill()
            shutil.rmtree(self.local)
            self.fill(disk)
            try:
                self.start().info()
            except Refused as refusal:
                return refusal
        raise AssertionError("each rebuild found room on the full disk")

    def test_a_full_disk_refuses_with_a_reason_and_loses_nothing(self):
        disk = self.path("disk")
        os.mkdir(disk)
        if os.geteuid() != 0 or subprocess.run(["mount", "-t", "tmpfs", "-o", "size=160m", "tmpfs", disk]).returncode:
            self.skipTest("needs to mount a file system")
        self.addCleanup(subprocess.run, ["umount", "-l", disk], check=True)
        self.begin(name="disk/data")
        self.write_checkpoint(range(100), 140_000)
        Table(self.table.connection, "s/other").create().put(b"k", b"v")
        # Otherwise the journal could give back space later.
        wait_for(
            lambda: bytes_below(f"{self.store.directory}/journal") <= 20 * MIB,
            "the log to be truncated",
        )
        self.fill(disk)
        self.check()
        refusal = self.rebuild_until_refused(disk)
        self.assertEqual(refusal.kind, ERROR_MESSAGE)
        self.assertIn(b"disk is full", refusal.payload)
        Table(self.table.connection, "s/other").delete()
        wait_for(
            lambda: "tables of container 0" in self.store.get("/health")[1],
            "health to name the tables",
        )
        os.remove(f"{disk}/others")
        wait_for(
            lambda: "tables of container 0" not in self.store.get("/health")[1],
            "the tables to open",
        )
        self.write(range(50, 150))
        self.check()


if __name__ == "__main__":
    unittest.main()
