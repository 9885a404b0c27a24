# SPDX-License-Identifier: Apache-2.0
"""docs/operate/faults.md: a standalone server whose files are damaged or lost, or whose disks are full or slow."""

import os
import signal
import subprocess
import unittest
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from lib.harness import PATIENCE_S, Server, bytes_below, store_plain, wait_for, with_enough_time
from lib.loads import STREAM
from lib.pages import words_of
from lib.remedies import RemedyCase, health

MIB = 1 << 20
SMALL = ("--containers", "1", "--journal-file-bytes", "4MiB")


class DamagedFilesTest(RemedyCase):
    def objects(self, server, kind):
        rows = self.json("admin", "objects", server.directory)
        used = (row["object"] for row in rows if (row["kind"], row["state"]) == (kind, "in use"))
        return [Path(server.directory, "storage", name) for name in used]

    def time_after_all_events(self):
        def probe():
            now = datetime.now(UTC).isoformat()
            return not self.cli("read", STREAM, "--since", now) and now

        return wait_for(probe, "a time after the last event", pause_s=0.3)

    def test_an_object_with_events_is_restored_or_skipped(self):
        server = self.server(*SMALL, "--retention-period-seconds", "1")
        too_early = datetime.now(UTC).isoformat()
        self.begin(server.controller, segments=2)
        self.cli("storage", "flush")
        (damaged,) = (path for path in self.objects(server, "data") if b"k0 0 " in path.read_bytes())
        self.cli("read", STREAM, "--group", "indexer", "--count", "1")
        self.cli("backup", self.path("backup"), "--data-dir", server.directory)
        after_the_loss = self.time_after_all_events()
        newer = self.write()

        def damage():
            server.terminate()
            damaged.write_bytes(damaged.read_bytes().replace(b"k0 0 ", b"k0 1 "))
            server.start()
            failed = with_enough_time(partial(self.attempt, "read", STREAM), "cannot be read")
            self.refused(failed, 1, "at offset 0 cannot be read")
            self.assertLessEqual(set(failed.out.splitlines()), set(self.acknowledged[STREAM]))
            server.logged(rf" error .*{damaged.name}")
            verified = self.attempt("admin", "verify", server.directory)
            self.assertEqual((verified.code, damaged.name.encode() in verified.out), (1, True), verified)

        damage()
        damaged.write_bytes(Path(self.path("backup"), *damaged.parts[-3:]).read_bytes())
        self.count()

        damage()
        section, example = ("faults.md", "Damaged files"), "2026-12-18T10:00Z"
        early = words_of(*section, "millrace read", {"logs/web": STREAM, example: too_early})
        self.refused(with_enough_time(partial(self.attempt, *early[1:]), "cannot be read"), 1, "cannot be read")
        self.expect(self.type(*section, "millrace read", {"logs/web": STREAM, example: after_the_loss}), newer)
        self.type(*section, "millrace group reset", {"logs/indexer": "s/indexer", example: after_the_loss})
        self.expect(self.cli("read", STREAM, "--group", "indexer"), newer)
        self.type(*section, "millrace stream truncate", {"logs/web": STREAM, example: after_the_loss})
        self.acknowledged[STREAM] = newer
        self.write()
        self.count()

    def test_a_scale_gets_new_writers_past_a_lost_object_of_past_writers(self):
        server = self.server(*SMALL, "--tiering-age-max-seconds", "1")
        self.begin(server.controller, segments=1)
        for _ in range(50):
            self.write(1)

        def has_past_writers():
            self.write(1)
            self.cli("storage", "flush")
            return self.objects(server, "past")

        wait_for(has_past_writers, "an object of past writers", pause_s=0.2)
        server.terminate()
        lost = max(self.objects(server, "past"))
        lost.unlink()
        server.start()
        self.count()
        waiting = self.spawn("write", STREAM, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)
        waiting.stdin.write(b"never acknowledged\n")
        waiting.stdin.close()
        server.logged(rf" error .*{lost.name}")
        waiting.kill()
        self.assertNotEqual(waiting.wait(), 0)

        self.cli("stream", "scale", STREAM, "--segments", "2")
        self.write()
        self.count()
        server.kill()
        server.start()
        self.write()
        self.count()

        # The sealed segment still lists the object, until a truncation removes that segment.
        self.refused(self.attempt("storage", "flush"), 1, lost.name)
        self.refused(self.attempt("storage", "accept-loss"), 1, lost.name, "scale the streams")
        self.cli("stream", "truncate", STREAM, "--at", "tail")
        self.acknowledged[STREAM] = []
        self.write()
        wait_for(lambda: self.attempt("storage", "flush").code == 0, "a complete flush", pause_s=0.5)
        self.count()


class BadDisksTest(RemedyCase):
    def leave_free(self, free_bytes):
        """Fills the disk with another file."""
        disk = os.statvfs(self.path("disk"))
        with open(self.path("disk/others"), "ab") as others:
            os.posix_fallocate(others.fileno(), others.tell(), disk.f_bavail * disk.f_frsize - free_bytes)

    def start_large_write(self, mib):
        """Returns the process. Its lines count as acknowledged, so the test must see it succeed."""
        lines = self.new_lines(mib * 16, MIB // 16)
        Path(self.path("lines")).write_bytes(b"\n".join(lines))
        self.acknowledged[STREAM] += lines
        return self.spawn("write", STREAM, self.path("lines"), "--key-field", "1", stderr=subprocess.DEVNULL)

    def test_all_continues_after_a_disk_has_filled(self):
        # The page's limits hold for disks of 1 GiB and more.
        self.mount("disk", "-t", "tmpfs", "-o", "size=1100m", "tmpfs")
        server = self.server(*SMALL, "--tiering-age-max-seconds", "1", name="disk/data")
        self.begin(server.controller)
        self.expect(self.cli("read", STREAM, "--group", "g"), self.acknowledged[STREAM])
        read_by_group = len(self.acknowledged[STREAM])

        def reaches(free_bytes, start):
            self.leave_free(free_bytes)
            return " ".join(words_of("faults.md", "A full disk", start)).replace("DIR", "{}")

        reason = reaches(68 * MIB, "the journal has")
        writer = self.start_large_write(40)
        self.wait_for_reason(server, reason)
        reason = reaches(32 * MIB, "long-term storage:")
        self.wait_for_reason(server, reason.format(f"'{server.directory}/storage'"))
        reason = reaches(8 * MIB, "metadata store:")
        self.refused(self.attempt("stream", "create", "s/new"), 1, "the disk is full")
        self.wait_for_reason(server, reason)
        self.leave_free(0)
        reader = self.spawn("read", STREAM, "--group", "g", "--count", str(40 * 16), "--follow", stdout=subprocess.PIPE)
        self.assertLessEqual(set(self.acknowledged[STREAM][:read_by_group]), set(self.cli("read", STREAM).split(b"\n")))
        self.assertEqual((writer.poll(), reader.poll()), (None, None))

        os.remove(self.path("disk/others"))
        self.assertEqual(writer.wait(PATIENCE_S), 0)
        self.expect(reader.communicate(timeout=PATIENCE_S)[0], self.acknowledged[STREAM][read_by_group:])
        self.wait_until_well(server)
        self.cli("stream", "create", "s/new")
        self.count()

    @unittest.skipUnless(os.environ.get("SLOW_DISK"), "SLOW_DISK names no library that makes disks slow")
    def test_the_journal_grows_while_a_storage_on_its_own_disk_is_slow(self):
        storage = os.path.join(self.mount("disk", "-t", "tmpfs", "tmpfs"), "storage")
        options = ("--storage-dir", storage, "--cache-bytes", "8MiB", "--journal-total-bytes-max", "64MiB")
        server = Server(self.path("data"), *SMALL, *options)
        self.addCleanup(server.close)
        slow = {"SLOW_BYTES_PER_SECOND": str(2 * MIB), "SLOW_BELOW": storage}
        server.environment = {"LD_PRELOAD": os.environ["SLOW_DISK"], **slow}
        self.begin(server.start().controller)
        writer = self.start_large_write(72)
        sizes = []

        def has_ended():
            sizes.append(bytes_below(os.path.join(server.directory, "journal")))
            return writer.poll() is not None

        wait_for(has_ended, "the writer to finish", pause_s=0.1)
        self.assertEqual(writer.returncode, 0)
        self.assertTrue(32 * MIB < max(sizes) <= 64 * MIB, max(sizes))
        server.kill()
        server.environment = {}
        server.start()
        self.count()

    def test_a_second_signal_ends_a_server_whose_storage_hangs(self):
        server = self.server(*SMALL, "--tiering-age-max-seconds", "1")
        self.begin(server.controller)
        # Opening a FIFO without a writer hangs, like an unreachable file system.
        mark = Path(server.directory, "storage", "STORAGE")
        mark.rename(self.path("mark"))
        os.mkfifo(mark)
        self.write()
        self.wait_for_reason(server, "long-term storage:")
        self.write()
        server.process.send_signal(signal.SIGTERM)
        wait_for(lambda: health(server)["status"] == "stopping", "the server to begin its stop")
        server.terminate()
        os.replace(self.path("mark"), mark)
        server.start()
        self.count()


if __name__ == "__main__":
    store_plain()
    unittest.main()
