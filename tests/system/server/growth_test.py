# SPDX-License-Identifier: Apache-2.0
"""Long-term storage follows the live data, at a size N and at TEST_SCALE times N."""

import contextlib
import glob
import json
import os
import random
import shutil
import tarfile
import unittest

from lib import SCALE
from lib.harness import SystemTest, bytes_below, run, store_plain, wait_for
from lib.raw_frames import Connection, event
from lib.releases import RELEASES
from lib.table_frames import ANY, Table

MIB = 1 << 20
# The kind in the header of an object (docs/formats/object.md).
KIND_AT, DATA = 12, 1
SIZES = sorted({1, SCALE})
QUICK = ("--tiering-age-max-seconds", "1", "--compaction-grace-seconds", "0")
ONE_CONTAINER = (
    "--containers",
    "1",
    "--tiering-window-bytes",
    "1MiB",
    "--journal-file-bytes",
    "8MiB",
    *QUICK,
)


class GrowthCase(SystemTest):
    def start(self, *options, name="data"):
        self.server_ = self.server(*options, name=name)
        self.storage = os.path.join(self.server_.directory, "storage")
        return self.connect()

    def connect(self):
        self.port = Connection(self.server_.segmentstore)
        self.addCleanup(self.port.close)
        return self.port

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.server_.controller, stdin=stdin)).out

    def metric(self, name):
        found = self.server_.metrics().items()
        return sum(value for series, value in found if series.startswith(f"millrace_segmentstore_{name}"))

    def wait_until_settled(self, live, containers=1):
        self.cli("storage", "flush")
        bound = 1.3 * live + containers * MIB
        wait_for(
            lambda: bytes_below(self.storage) <= bound,
            f"the storage to settle below {bound} bytes",
            pause_s=0.1,
        )

    def sizes_of(self, kind):
        """The sizes of the objects of this kind, oldest first."""
        sizes = []
        for path in sorted(glob.glob(f"{self.storage}/[0-9]*/*/{'?' * 16}")):
            with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                if file.read(KIND_AT + 1)[KIND_AT] == kind:
                    sizes.append(os.fstat(file.fileno()).st_size)
        return sizes

    def interleave(self, mebibytes, kept):
        """Writes to two segments in runs large enough to share objects. Returns the length of the one not kept."""
        start = self.port.info("large")[1]
        large, small = os.urandom(16), os.urandom(16)
        self.port.set_up("large", large)
        self.port.set_up("kept", small)
        for number in range(1, 4 * mebibytes + 1):
            self.port.append(large, number, bytes(MIB // 4))
            kept.append(os.urandom(MIB // 4))
            self.port.append(small, number, kept[-1])
        self.cli("storage", "flush")
        return start + 4 * mebibytes * (MIB // 4 + 8)

    def check_kept(self, kept):
        expected = b"".join(map(event, kept))
        self.assertTrue(
            self.port.read_all("kept", len(expected)) == expected,
            "the kept segment has other bytes",
        )


class GrowthTest(GrowthCase):
    def test_a_table_with_one_key_stays_small_beside_a_slow_segment(self):
        for size in SIZES:
            with self.subTest(size=size):
                port, writer = (
                    self.start(*ONE_CONTAINER, name=f"data{size}"),
                    os.urandom(16),
                )
                port.create("slow")
                port.set_up("slow", writer)
                table = Table(port, "s/t").create()
                for number in range(1, 40 * size + 1):
                    value = os.urandom(1000)
                    port.socket.sendall(table.update_frame([(b"key", value, ANY)]) * 100)
                    for _ in range(100):
                        table.versions()
                    port.append(writer, number, b"slow")
                self.wait_until_settled(0)
                self.assertEqual(table.entries()[0][1], value)

    def test_a_quiet_table_sheds_its_old_values(self):
        table = Table(self.start(*ONE_CONTAINER), "s/t").create()
        for _ in range(2):
            checkpoints = self.metric("table_checkpoints_total")
            table.update([(b"%d" % number, os.urandom(4000), ANY) for number in range(1000)])
            wait_for(
                lambda before=checkpoints: self.metric("table_checkpoints_total") > before,
                "a checkpoint",
            )
        self.wait_until_settled(4000 * 1000)


class LongGrowthTest(GrowthCase):
    def test_kills_during_compaction_lose_nothing(self):
        self.start(*ONE_CONTAINER, "--compaction-bytes-per-second", "1MiB")
        self.port.create("large")
        self.port.create("kept")
        kept, draw = [], random.Random(1)
        for _ in range(5 * SCALE):
            self.port.truncate("large", self.interleave(2, kept))
            enough = draw.randrange(1, MIB)
            wait_for(
                lambda enough=enough: self.metric("compacted_bytes_total") >= enough,
                "compaction to begin",
            )
            self.server_.kill()
            self.done(run("admin", "verify", self.server_.directory))
            self.server_.start()
            self.connect()
            self.check_kept(kept)
        self.wait_until_settled(MIB // 4 * len(kept))
        self.cli("storage", "erase")
        self.assertEqual(self.metric("storage_dead_bytes"), 0)
        self.check_kept(kept)

    def test_the_directories_of_releases_shed_their_dead_bytes(self):
        archives = [
            path
            for release in RELEASES
            for path in glob.glob(release + "*.tar.xz")
            if "cluster" not in os.path.basename(path)
        ]
        self.assertGreaterEqual(len(archives), len(RELEASES))
        for archive in archives:
            with self.subTest(archive=archive):
                with tarfile.open(archive) as packed:
                    packed.extractall(self.path("unpacked"))
                (name,) = os.listdir(self.path("unpacked"))
                settings = archive.replace(".tar.xz", ".conf")
                config = ("--config", settings) if os.path.exists(settings) else ()
                self.start(
                    *config,
                    *QUICK,
                    "--erase-after-seconds",
                    "8",
                    name=f"unpacked/{name}",
                )
                self.cli("storage", "flush")
                streams = [
                    f"{scope}/{stream}"
                    for scope in self.cli("scope", "list").decode().split()
                    for stream in self.cli("stream", "list", scope).decode().split()
                ]
                # The first stream stays, and shares its objects with the others.
                kept = sorted(self.cli("read", streams[0]).splitlines())
                for stream in streams[1:]:
                    self.cli("stream", "delete", stream, "--seal")
                wait_for(
                    lambda: self.metric("storage_dead_bytes") == 0,
                    "compaction",
                    pause_s=0.2,
                )
                live = self.metric("storage_live_bytes")
                self.cli("storage", "erase")
                self.assertLess(sum(self.sizes_of(DATA)), 1.3 * live + 20_000)
                self.assertTrue(sorted(self.cli("read", streams[0]).splitlines()) == kept)
                self.assertEqual(self.server_.terminate(), 0)
                report = json.loads(
                    self.done(
                        run(
                            "admin",
                            "verify",
                            self.server_.directory,
                            "--output",
                            "json",
                        )
                    ).out
                )
                self.assertEqual(report["damage"], [])
                shutil.rmtree(self.path("unpacked"))


if __name__ == "__main__":
    store_plain()
    unittest.main()
