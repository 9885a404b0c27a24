# SPDX-License-Identifier: Apache-2.0
"""A kept stream scales many times on a real server, whose sealed segments then leave memory and snapshots."""

import contextlib
import json
import struct
import unittest
import uuid
from pathlib import Path

from lib.harness import SystemTest, run, wait_for
from lib.raw_frames import WRONG_HOST, Connection, Refused, event, utf

QUICK = ("--containers", "1", "--tiering-age-max-seconds", "1", "--compaction-grace-seconds", "0")
MERGE_SEGMENTS, SEGMENTS_MERGED = 58, 59
WIDTH = 16
RANGES = ",".join(f"{i / WIDTH}-{(i + 1) / WIDTH}" for i in range(WIDTH))
WRITER = uuid.UUID(int=1).bytes


class ShelvesTest(SystemTest):
    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.at.controller, stdin=stdin)).out

    def admin(self, command):
        return json.loads(self.done(run("admin", command, self.at.directory, "--output", "json")).out)

    def objects(self, kind):
        return [row for row in self.admin("objects") if row["kind"] == kind and row["state"] == "in use"]

    def connect(self):
        port = Connection(self.at.segmentstore)
        self.addCleanup(port.close)
        return port

    def restart(self):
        self.at.kill()
        self.at.start()
        return self.connect()

    def wait_until_shelved(self):
        """Waits until the snapshot has little more than the 64 latest sealed segments and the open ones."""

        def is_small():
            # The commands fail now and then while the server replaces the snapshot.
            with contextlib.suppress(AssertionError):
                return any(row["bytes"] < 22_000 for row in self.objects("snapshot")) and self.objects("shelf")

        self.cli("storage", "flush")
        wait_for(is_small, "the sealed segments to leave the snapshot", pause_s=0.3)

    def add_raw_segments(self):
        port = self.connect()
        names = [f"s/raw/{number}.#epoch.0" for number in range(150)]
        for name in names:
            port.create(name)
            port.set_up(name, WRITER)
            port.append(WRITER, 7, name.encode())
            port.seal(name)
        self.wait_until_shelved()
        return names

    def test_a_stream_that_has_scaled_is_read_truncated_and_erased_after_a_restart(self):
        self.at = self.server(*QUICK)
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/kept", "--segments", str(WIDTH))
        written = []
        for epoch in range(20):
            lines = [b"key%d epoch-%02d" % (key, epoch) for key in range(40)]
            self.cli("write", "s/kept", "--key-field", "1", stdin=b"\n".join(lines) + b"\n")
            written += lines
            sealed = ",".join(f"{epoch}.{epoch * WIDTH + i}" for i in range(WIDTH))
            self.cli("stream", "scale", "s/kept", "--seal", sealed, "--ranges", RANGES)
        self.wait_until_shelved()
        self.restart()

        events = self.cli("read", "s/kept").splitlines()
        self.assertEqual(sorted(events, key=lambda line: line.split()[0]), sorted(written))
        self.restart()
        self.assertCountEqual(self.cli("read", "s/kept", "--from", "2001-01-01T00:00Z").splitlines(), written)
        self.assertEqual(sum("s/kept/" in row["segment"] for row in self.admin("segments")), 21 * WIDTH)
        self.done(run("admin", "verify", self.at.directory))
        self.assertNotIn(b"00000000/", self.cli("storage", "unknown"))

        self.restart()
        self.cli("stream", "truncate", "s/kept", "--at", "tail")
        self.restart()
        self.assertEqual(self.cli("read", "s/kept"), b"")
        self.cli("storage", "erase")
        for path in Path(self.at.directory, "storage").glob("0*/*/*"):
            with contextlib.suppress(FileNotFoundError):
                self.assertNotIn(b" epoch-0", path.read_bytes())

    def test_a_position_in_a_shelved_segment_fits_after_a_restore(self):
        self.at = self.server(*QUICK)
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/sealed")
        self.cli("write", "s/sealed", stdin=b"first\nsecond\n")
        self.cli("read", "s/sealed", "--count", "1", "--save-position", self.path("position"))
        self.cli("stream", "seal", "s/sealed")
        self.add_raw_segments()
        self.at.kill()
        Path(self.at.directory, "restored").touch()
        self.at.start()
        self.assertEqual(self.cli("read", "s/sealed", "--from", "@" + self.path("position")), b"second\n")

    def test_each_request_reaches_a_shelved_segment_and_its_bytes_count_for_the_scope(self):
        limits = self.path("limits")
        Path(limits).write_text("s stored=1GB\n")
        self.at = self.server(*QUICK, "--limits-file", limits)
        names = self.add_raw_segments()
        port = self.restart()
        sizes = [len(event(name.encode())) for name in names]

        def stored():
            return [
                value
                for series, value in self.at.metrics().items()
                if series.startswith("millrace_limits_stored_bytes")
            ]

        wait_for(lambda: sum(sizes) in stored(), "the scope's bytes to be measured", pause_s=0.1)
        self.assertEqual(port.info(names[0]), (True, sizes[0], 0))
        self.assertEqual(port.set_up(names[1], WRITER), 7)
        self.assertEqual(port.attribute(names[2], WRITER), 7)
        self.assertFalse(port.create(names[3]))
        self.assertFalse(port.seal(names[4]))
        port.truncate(names[5], 3)
        self.assertTrue(port.delete(names[6]))
        self.assertTrue(port.create(names[6]))
        port.send(MERGE_SEGMENTS, struct.pack(">q", 1) + utf(names[6]) + utf(names[7]) + utf("") + bytes(4))
        port.receive(SEGMENTS_MERGED)
        port = self.restart()
        self.assertEqual(port.info(names[5]), (True, sizes[5], 3))
        self.assertEqual(port.read_all(names[6], sizes[7]), event(names[7].encode()))
        self.assertIsNone(port.info(names[7]))

    def test_one_copy_of_a_shelf_is_enough(self):
        self.at = self.server(*QUICK)
        names = self.add_raw_segments()
        self.at.kill()
        paths = [Path(self.at.directory, "storage", row["object"]) for row in self.objects("shelf")]
        backup = paths[0].rename(self.path("backup"))
        verified = run("admin", "verify", self.at.directory)
        self.assertIn(b"list of sealed segments", verified.out)
        paths[1].unlink()
        self.at.start()
        with self.assertRaises(Refused) as refusal:
            self.connect().info(names[0])
        self.assertEqual(refusal.exception.kind, WRONG_HOST)
        self.assertIn(b"has lost a list of sealed segments", refusal.exception.payload)

        backup.rename(paths[0])
        self.assertTrue(self.connect().info(names[0]))
        self.cli("storage", "flush")
        self.at.kill()
        self.done(run("admin", "verify", self.at.directory))


if __name__ == "__main__":
    unittest.main()
