# SPDX-License-Identifier: Apache-2.0
"""Damaged, missing, full, read-only and hanging directories (docs/operate/health.md).

Each test checks which requests fail, with which message, and which still work.
"""

import fcntl
import json
import os
import re
import shutil
import struct
import subprocess
import threading
import unittest
import urllib.error

from lib.harness import SegmentStore, SystemTest, bytes_below, run, wait_for
from lib.raw_frames import (
    DATA_APPENDED,
    ERROR_MESSAGE,
    NONE,
    WRONG_HOST,
    Connection,
    Ended,
    Refused,
    append_block,
    event,
)

KIB, MIB = 1 << 10, 1 << 20
SEGMENTS = ("a/b/0.#epoch.0", "a/b/1.#epoch.0")
WRITER = bytes(range(16))
PAYLOAD = b"x" * (100 * KIB)
WHOLE = event(PAYLOAD)
# Settings that keep all data in the journal, or move all of it to long-term storage.
KEPT = ("--containers", "2", "--journal-file-bytes", "4MiB", "--cache-bytes", "8MiB")
# The cache is large enough that tiering never starts, so every journal file stays.
ALL_KEPT = (*KEPT[:-1], "64MiB")
MOVED = (
    *KEPT,
    "--journal-total-bytes-max",
    "32MiB",
    "--tiering-window-bytes",
    "256KiB",
    "--tiering-age-max-seconds",
    "1s",
)


def copy_store(source, destination):
    """Copies the store without its reserve files."""
    shutil.copytree(source, destination, ignore=shutil.ignore_patterns("reserve"))


def contents_below(directory):
    found = {}
    for at, _, names in os.walk(directory):
        for name in set(names) - {"reserve"}:
            with open(os.path.join(at, name), "rb") as file:
                found[os.path.join(at, name)] = file.read()
    return found


def change(path, offset, make):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([make(byte)]))


class FaultTest(SystemTest):
    def store(self, *options, directory=None):
        store = SegmentStore(directory or self.path("data"), *options)
        store.log_path = self.path("log")
        self.addCleanup(store.close)
        return store

    def connect(self, store):
        connection = Connection(store.segmentstore)
        self.addCleanup(connection.close)
        return connection

    def fill(self, store, events):
        """Appends `events` acknowledged events to each segment."""
        connection = self.connect(store)
        for segment in SEGMENTS:
            connection.create(segment)
            last = connection.set_up(segment, WRITER)
            first = 1 if last == NONE else last + 1
            for number in range(first, first + events):
                connection.append(WRITER, number, PAYLOAD)

    def assert_has(self, store, events):
        connection = self.connect(store)
        for segment in SEGMENTS:
            self.assertEqual(connection.set_up(segment, WRITER), events)
            self.assertTrue(connection.read_all(segment, events * len(WHOLE)) == WHOLE * events)

    def assert_refuses_to_start(self, store, *parts, journal_is_whole=False):
        """Checks that the start exits with 1, prints `parts`, and changes no file. An intact journal may have gained a
        new file."""
        before = contents_below(store.directory)
        with open(store.log_path, "w", encoding="utf-8"):
            pass
        with self.assertRaises(AssertionError):
            store.start()
        self.assertEqual(store.process.returncode, 1)
        said = store.log_tail().splitlines()[-1]
        for part in parts:
            self.assertIn(part, said)
        after = contents_below(store.directory)
        for contents in (before, after):
            del contents[os.path.join(store.directory, "LOCK")]  # records the last process
            for path in [path for path in contents if journal_is_whole and "/journal/" in path]:
                del contents[path]
        self.assertEqual([path for path in before if after.get(path) != before[path]], [])
        self.assertEqual(set(after), set(before))

    def health(self, store):
        try:
            return json.loads(store.get("/health")[1])
        except urllib.error.HTTPError as refused:
            with refused:
                return json.loads(refused.read())


class DamagedDirectoryTest(FaultTest):
    """Files of a stopped server are damaged or lost."""

    def stopped(self, *options, events=80):
        store = self.store(*options)
        store.start()
        self.fill(store, events)
        if options == MOVED:
            wait_for(lambda: self.has_snapshots(store), "each container has moved something")
        self.assertEqual(store.terminate(), 0)
        copy_store(store.directory, store.directory + ".whole")
        return store

    def has_snapshots(self, store):
        looked = run("admin", "containers", store.directory, "--output", "json")
        # The server creates and removes files while the command runs.
        return looked.code == 0 and all(row["snapshot"] for row in json.loads(looked.out))

    def make_whole(self, store):
        shutil.rmtree(store.directory)
        copy_store(store.directory + ".whole", store.directory)

    def test_the_journal(self):
        store = self.stopped(*ALL_KEPT)
        batches = json.loads(self.done(run("admin", "journal", store.directory, "--batches", "--output", "json")).out)
        files = sorted({batch["file"] for batch in batches})
        self.assertGreaterEqual(len(files), 3)
        paths = [os.path.join(store.directory, "journal", name) for name in files]

        def lose():
            os.remove(paths[1])

        def shorten():
            os.truncate(paths[1], 2 * MIB)

        def swap():
            os.rename(paths[0], paths[0] + ".old")
            os.rename(paths[1], paths[0])
            os.rename(paths[0] + ".old", paths[1])

        def take_over_by_a_newer_version():
            change(paths[1], 8, lambda _: 99)

        # The middle of a one-block batch may be padding, where damage is harmless.
        # The last batch proves that the one before it was complete.
        long = [batch for batch in batches[:-1] if batch["bytes"] > 4096]
        in_the_middle = next(batch for batch in long if batch["file"] == files[1] and batch["offset"] > MIB)
        at_the_end = long[-1]

        for damage, parts in (
            (lose, (paths[1], "missing")),
            (shorten, (paths[1], "offset", "ends")),
            (swap, (paths[0], files[1])),
            (take_over_by_a_newer_version, (paths[1],)),
        ):
            with self.subTest(damage.__name__):
                damage()
                self.assert_refuses_to_start(store, *parts)
                self.assertEqual(run("admin", "verify", store.directory).code, 1)
                self.make_whole(store)
        for batch in (in_the_middle, at_the_end):
            path = os.path.join(store.directory, "journal", batch["file"])
            with self.subTest("a flipped bit in a header", **batch):
                change(path, batch["offset"] + 30, lambda byte: byte ^ 8)
                self.assert_refuses_to_start(store, path, f"offset {batch['offset']}")
                self.make_whole(store)
            with self.subTest("a flipped bit in an entry", **batch):
                change(path, batch["offset"] + batch["bytes"] // 2, lambda byte: byte ^ 8)
                self.assert_halts_one_container(store, path, "offset ")
                self.make_whole(store)
        store.start()
        self.assert_has(store, 80)

    def test_a_write_that_was_cut_off_is_dropped(self):
        store = self.store(*KEPT)
        store.start()
        self.fill(store, 20)
        store.kill()
        last = json.loads(self.done(run("admin", "journal", store.directory, "--batches", "--output", "json")).out)[-1]
        with open(os.path.join(store.directory, "journal", last["file"]), "r+b") as file:
            file.seek(last["offset"] + last["bytes"])
            file.write(os.urandom(64 * KIB))
        store.start()
        self.assert_has(store, 20)

    def test_files_of_a_newer_version(self):
        store = self.stopped(*KEPT, events=1)
        for name in ("segmentstore.format", "storage/STORAGE"):
            with self.subTest(name):
                path = os.path.join(store.directory, name)
                change(path, 8, lambda version: version + 100)
                # With the old checksum, the version would count as damaged.
                change(path, os.path.getsize(path) - 1, lambda byte: byte ^ 1)
                self.assert_refuses_to_start(store, path, "newer version")
                self.assertIn(b"upgrade Millrace", run("admin", "verify", store.directory).out)
                self.make_whole(store)
        store.start()
        self.assert_has(store, 1)

    def test_a_damaged_mark_of_the_storage_is_restored(self):
        store = self.stopped(*KEPT, events=1)
        path = os.path.join(store.directory, "storage/STORAGE")
        change(path, os.path.getsize(path) - 1, lambda byte: byte ^ 1)
        self.assert_refuses_to_start(store, path)
        self.make_whole(store)
        store.start()
        self.assert_has(store, 1)

    def test_parts_that_are_gone(self):
        store = self.stopped(*MOVED)
        for part in ("journal", "storage", "segmentstore.format"):
            with self.subTest(part):
                path = os.path.join(store.directory, part)
                (os.remove if os.path.isfile(path) else shutil.rmtree)(path)
                # A refused start may create an empty directory, but nothing else.
                self.assert_refuses_to_start(store, part)
                self.make_whole(store)
        store.start()
        self.assert_has(store, 80)

    def test_damaged_old_bytes_fail_their_reads_only(self):
        store = self.stopped(*MOVED)
        extents = json.loads(self.done(run("admin", "extents", store.directory, SEGMENTS[0], "--output", "json")).out)
        first = extents[0]
        path = os.path.join(store.directory, "storage", first["in"].removeprefix("object "))

        def flip():
            change(path, first["position"] + 12, lambda byte: byte ^ 1)

        def lose():
            os.remove(path)

        for damage in (flip, lose):
            with self.subTest(damage.__name__):
                damage()
                store.start()
                connection = self.connect(store)
                connection.ask_read(SEGMENTS[0], 0)
                kind, answer = connection.next()
                self.assertEqual(kind, ERROR_MESSAGE)
                self.assertIn(path.encode() if damage is lose else os.path.basename(path).encode(), answer)
                # The connection, the rest of this segment and the other segment still work.
                self.assertTrue(connection.read_all(SEGMENTS[1], 80 * len(WHOLE)) == WHOLE * 80)
                self.assertEqual(connection.set_up(SEGMENTS[0], WRITER), 80)
                connection.append(WRITER, 81, PAYLOAD)
                # Compaction may have joined several extents in the object.
                hit = [one for one in extents if one["in"] == first["in"]] if damage is lose else [first]
                end = sum(one["length"] for one in hit)
                self.assertTrue(
                    connection.read_all(SEGMENTS[0], len(WHOLE), -(-end // len(WHOLE)) * len(WHOLE)) == WHOLE
                )
                self.assertEqual(store.terminate(), 0)
                self.make_whole(store)
        store.start()
        self.assert_has(store, 80)

    def assert_halts_one_container(self, store, *parts):
        """Checks that the damaged container's segment is not served, and that the other segment is intact."""
        rows = json.loads(self.done(run("admin", "segments", store.directory + ".whole", "--output", "json")).out)
        store.start()
        health = self.health(store)
        self.assertEqual(health["status"], "degraded")
        (reason,) = health["reasons"]
        for part in parts:
            self.assertIn(part, reason)
        container = int(re.match(r"damage: container (\d+) is halted: ", reason)[1])
        (halted,) = (row["segment"] for row in rows if row["container"] == container)
        (other,) = (row["segment"] for row in rows if row["container"] != container)
        self.assertIn("millrace_segmentstore_containers_halted_count 1", store.get("/metrics")[1])
        connection = self.connect(store)
        with self.assertRaises(Ended):
            connection.set_up(halted, WRITER)
        # A shared connection stays open, and the store drops the appends that follow a refused set-up.
        connection = self.connect(store)
        other_writer = bytes(reversed(WRITER))
        connection.set_up(other, other_writer)
        with self.assertRaises(Refused) as refused:
            connection.set_up(halted, WRITER)
        self.assertEqual(refused.exception.kind, WRONG_HOST)
        connection.socket.sendall(append_block(WRITER, WHOLE, 1, 81))
        connection.ask_read(halted, 0)
        connection.receive(WRONG_HOST)
        self.assertTrue(connection.read_all(other, 80 * len(WHOLE)) == WHOLE * 80)
        self.assertEqual(connection.set_up(other, WRITER), 80)
        connection.append(WRITER, 81, PAYLOAD)
        self.assertEqual(run("admin", "verify", store.directory).code, 1)
        self.assertEqual(store.terminate(), 0)

    def test_a_damaged_snapshot_halts_its_container(self):
        store = self.stopped(*MOVED)
        snapshots = [
            row["object"]
            for row in json.loads(self.done(run("admin", "objects", store.directory, "--output", "json")).out)
            if row["kind"] == "snapshot" and row["state"] == "in use"
        ]
        self.assertTrue(snapshots, run("admin", "objects", store.directory).out.decode())
        paths = [os.path.join(store.directory, "storage", name) for name in snapshots[-2:]]

        def flip():
            for path in paths:
                change(path, 100, lambda byte: byte ^ 1)

        def lose():
            for path in paths:
                os.remove(path)

        for damage in (flip, lose):
            with self.subTest(damage.__name__):
                damage()
                self.assert_halts_one_container(store, snapshots[-1])
                self.make_whole(store)
        store.start()
        self.assert_has(store, 80)

    def test_a_directory_in_use(self):
        store = self.store(*KEPT)
        store.start()
        second = self.store(*KEPT)
        with self.assertRaises(AssertionError) as refused:
            second.start()
        self.assertIn(f"process {store.process.pid}", str(refused.exception))
        self.fill(store, 1)


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("mount"), "needs root to mount file systems of its own")
class FileSystemTest(FaultTest):
    """A file system that is full, read-only or hangs, while the server runs and when it starts."""

    def mounted(self, name, size):
        path = self.path(name)
        os.mkdir(path)
        done = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path], capture_output=True, text=True
        )
        if done.returncode != 0:
            self.skipTest(f"no file system can be mounted here: {done.stderr.strip()}")
        self.addCleanup(subprocess.run, ["umount", "-l", path], check=True)
        return path

    def remount(self, path, how):
        # The file system is busy while any of its files is open for writing.
        wait_for(
            lambda: subprocess.run(["mount", "-o", f"remount,{how}", path], capture_output=True).returncode == 0,
            "a remount",
        )

    def fill_up(self, path):
        with open(os.path.join(path, "ballast"), "wb", buffering=0) as ballast:
            try:
                while True:
                    ballast.write(bytes(64 * KIB))
            except OSError:
                pass
        return ballast.name

    def test_a_full_data_directory(self):
        place = self.mounted("small", "64m")
        store = self.store(*KEPT, "--journal-keep-free-bytes", "4MiB", directory=os.path.join(place, "data"))
        store.start()
        self.fill(store, 1)
        ballast = self.fill_up(place)
        connection = self.connect(store)
        connection.set_up(SEGMENTS[0], WRITER)

        def send():
            try:
                for number in range(2, 1000):
                    connection.socket.sendall(append_block(WRITER, WHOLE, 1, number))
            except OSError:
                pass  # the server is killed below

        sender = threading.Thread(target=send)
        sender.start()
        self.addCleanup(sender.join)
        self.addCleanup(store.close)
        # Long-term storage is on the same disk, and may report the problem first.
        wait_for(
            lambda: re.search(
                "segment store: .*(no room|disk is full)", "; ".join(self.health(store).get("reasons", []))
            ),
            "health says that the disk is full",
        )
        full = re.compile(r"^millrace_segmentstore_(log|container)_full_state\S* 1$", re.MULTILINE)
        wait_for(lambda: full.search(store.get("/metrics")[1]), "a metric to say so too", pause_s=0.2)
        # The store still serves existing data.
        acknowledged = 1
        while connection.readable():
            acknowledged = struct.unpack_from(">q", connection.receive(DATA_APPENDED), 16)[0]
        length = acknowledged * len(WHOLE)
        self.assertTrue(self.connect(store).read_all(SEGMENTS[0], length) == WHOLE * acknowledged)
        # A start may have to rewrite the last batch. The reserve provides the space for that.
        store.kill()
        store.start()
        self.assertTrue(self.connect(store).read_all(SEGMENTS[0], length) == WHOLE * acknowledged)
        os.remove(ballast)
        wait_for(lambda: self.health(store)["status"] == "serving", "health says that there is space")
        connection = self.connect(store)
        last = connection.set_up(SEGMENTS[0], WRITER)
        self.assertGreaterEqual(last, acknowledged)
        connection.append(WRITER, last + 1, PAYLOAD)
        self.assertTrue(connection.read_all(SEGMENTS[0], (last + 1) * len(WHOLE)) == WHOLE * (last + 1))

    def test_a_data_directory_that_cannot_be_written(self):
        place = self.mounted("small", "64m")
        store = self.store(*KEPT, directory=os.path.join(place, "data"))
        store.start()
        self.fill(store, 1)
        store.terminate()
        self.remount(place, "ro")
        self.assert_refuses_to_start(store, store.directory, "Read-only file system")
        self.remount(place, "rw")
        store.start()
        self.assert_has(store, 1)

    def storage_store(self):
        place = self.mounted("lts", "24m")
        # This disk has no room for the objects that compaction has replaced.
        store = self.store(*MOVED, "--storage-dir", os.path.join(place, "storage"), "--compaction-grace-seconds", "0")
        store.start()
        self.fill(store, 20)
        return store, place

    def still_serves(self, store, events):
        """Checks that appends continue, and that all events are readable."""
        self.fill(store, 10)
        self.assert_has(store, events + 10)
        return events + 10

    def degraded(self, store, place, reason):
        health = wait_for(
            lambda: (lambda now: now if now["status"] == "degraded" else None)(self.health(store)), "degraded health"
        )
        for part in ("long-term storage: ", re.escape(place), reason):
            self.assertRegex(health["reasons"][0], part)

    def test_long_term_storage_that_is_read_only_or_full(self):
        store, place = self.storage_store()
        events = 20

        def read_only():
            self.remount(place, "ro")
            return lambda: self.remount(place, "rw")

        def full():
            ballast = self.fill_up(place)
            return lambda: os.remove(ballast)

        # A failed write reports a full disk, unless the store's poll for free space comes first.
        for fault, reason in ((read_only, "Read-only file system"), (full, "no space|is full: it has")):
            with self.subTest(fault.__name__):
                mend = fault()
                events = self.still_serves(store, events)
                self.degraded(store, place, reason)
                store.kill()
                store.start()
                events = self.still_serves(store, events)
                self.degraded(store, place, reason)
                mend()
                try:
                    wait_for(lambda: self.health(store)["status"] == "serving", "health says that all is well")
                except AssertionError as error:
                    error.add_note(f"health says {self.health(store)}, and the log ends with: {store.log_tail()}")
                    raise
                events = self.still_serves(store, events)
        self.assertEqual(store.terminate(), 0)
        self.assertEqual(
            run("admin", "verify", store.directory, "--storage-dir", os.path.join(place, "storage")).code, 0
        )


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("mkfs.ext4"), "needs root and mkfs.ext4 for disks of its own")
class FailingDiskTest(FaultTest):
    """A disk that fails suddenly, and works again after a remount."""

    SHUT_DOWN, WITHOUT_FLUSH = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN

    def disk(self, name):
        image, path = self.path(name + ".image"), self.path(name)
        os.mkdir(path)
        with open(image, "wb") as file:
            file.truncate(256 * MIB)
        subprocess.run(["mkfs.ext4", "-q", image], check=True)
        done = self.mount(image, path)
        if done.returncode != 0:
            self.skipTest(f"no file system can be mounted here: {done.stderr.strip()}")
        self.addCleanup(subprocess.run, ["umount", "-l", path], check=True)
        return image, path

    @staticmethod
    def mount(image, path):
        return subprocess.run(["mount", "-o", "loop", image, path], capture_output=True, text=True)

    def break_down(self, path):
        handle = os.open(path, os.O_RDONLY)
        try:
            fcntl.ioctl(handle, self.SHUT_DOWN, struct.pack("I", self.WITHOUT_FLUSH))
        finally:
            os.close(handle)

    def mend(self, image, path):
        subprocess.run(["umount", "-l", path], check=True)
        wait_for(lambda: self.mount(image, path).returncode == 0, "the disk is mounted again")

    def test_a_frozen_file_system_delays_only_the_writers(self):
        _, path = self.disk("disk")
        store = self.store(*KEPT, directory=os.path.join(path, "data"))
        store.start()
        connection, others = self.connect(store), self.connect(store)
        connection.create(SEGMENTS[0])
        connection.set_up(SEGMENTS[0], WRITER)
        acknowledged = []
        is_over = threading.Event()

        # The commits of a lone writer start on the event loop.
        def write():
            while not is_over.is_set():
                connection.append(WRITER, len(acknowledged) + 1, b"x")
                acknowledged.append(True)

        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(is_over.set)
        for is_long in (False, False, True):
            wanted = len(acknowledged) + 100
            wait_for(lambda wanted=wanted: len(acknowledged) >= wanted, "acknowledgements")
            subprocess.run(["fsfreeze", "--freeze", path], check=True)
            try:
                frozen_at = len(acknowledged)
                for _ in range(20):
                    self.assertEqual(others.read_all(SEGMENTS[0], len(event(b"x"))), event(b"x"))
                if is_long:
                    wait_for(lambda: "the disk has stalled" in str(self.health(store)), "health reports the stall")
                    self.assertEqual(self.health(store)["status"], "degraded")
                self.assertLessEqual(len(acknowledged), frozen_at + 1)
            finally:
                subprocess.run(["fsfreeze", "--unfreeze", path], check=True)
        wait_for(lambda: self.health(store)["status"] == "serving", "health says that all is well")

    def test_under_the_journal(self):
        image, path = self.disk("disk")
        store = self.store(*KEPT, directory=os.path.join(path, "data"))
        store.start()
        acknowledged = 0
        for _ in range(3):
            connection = self.connect(store)
            connection.create(SEGMENTS[0])
            last = max(connection.set_up(SEGMENTS[0], WRITER), 0)
            self.assertGreaterEqual(last, acknowledged)
            connection.append(WRITER, last + 1, PAYLOAD)
            for number in range(last + 2, last + 100):
                connection.socket.sendall(append_block(WRITER, WHOLE, 1, number))
            self.break_down(path)
            acknowledged = last + 1
            for kind, payload in connection.ends():
                self.assertEqual(kind, DATA_APPENDED)
                acknowledged = struct.unpack_from(">q", payload, 16)[0]
            self.assertEqual(store.wait(), 74)
            self.assertIn("fix the disk, then restart the server", store.log_tail())
            self.mend(image, path)
            store.start()
        connection = self.connect(store)
        last = connection.set_up(SEGMENTS[0], WRITER)
        self.assertGreaterEqual(last, acknowledged)
        self.assertTrue(connection.read_all(SEGMENTS[0], last * len(WHOLE)) == WHOLE * last)
        self.assertEqual(store.terminate(), 0)

    def test_under_long_term_storage(self):
        image, path = self.disk("lts")
        store = self.store(*MOVED, "--storage-dir", os.path.join(path, "storage"), "--storage-compression", "off")
        store.start()
        self.fill(store, 20)
        wait_for(lambda: bytes_below(path) > 1 * MIB, "bytes are moved")
        self.break_down(path)
        self.fill(store, 10)
        health = wait_for(
            lambda: (lambda now: now if now["status"] == "degraded" else None)(self.health(store)), "degraded health"
        )
        self.assertIn("Input/output error", health["reasons"][0])
        self.mend(image, path)
        wait_for(lambda: self.health(store)["status"] == "serving", "health says that all is well")
        self.assert_has(store, 30)
        store.kill()
        store.start()
        self.assert_has(store, 30)
        self.assertEqual(
            run("admin", "verify", store.directory, "--storage-dir", os.path.join(path, "storage")).code, 0
        )


class HangingStorageTest(FaultTest):
    """Opening a FIFO without a writer hangs, like an unreachable file system."""

    def test_while_it_runs_and_at_a_start(self):
        store = self.store(*MOVED)
        store.start()
        self.fill(store, 20)
        mark = os.path.join(store.directory, "storage", "STORAGE")
        shutil.move(mark, mark + ".kept")
        os.mkfifo(mark)
        self.fill(store, 10)
        self.assert_has(store, 30)  # earlier objects are in other files
        store.kill()
        http = f"127.0.0.1:{store.ports[2]}"
        store.launch()
        store.http = http

        def starting():
            try:
                return self.health(store)["status"] == "starting"
            except OSError:
                return False  # not listening yet

        wait_for(starting, "health says that it starts")
        # The readiness probe fails, but the liveness probe passes, so no supervisor kills the server.
        self.assertEqual(store.get("/v1/health/liveness"), (200, "true"))
        with self.assertRaises(urllib.error.HTTPError) as refused:
            store.get("/v1/health/readiness")
        with refused.exception as answer:
            self.assertEqual((answer.code, answer.read()), (503, b"false"))
        self.assertEqual(store.terminate(), 0)
        os.remove(mark)
        shutil.move(mark + ".kept", mark)
        store.start()
        self.assertEqual(self.health(store)["status"], "serving")
        self.assert_has(store, 30)


@unittest.skipUnless(os.environ.get("SLOW_DISK"), "SLOW_DISK names no library that makes disks slow")
class SlowStorageTest(FaultTest):
    """Long-term storage works, but accepts only a tenth of the incoming data rate."""

    EVENTS = 800

    def test_writers_are_held_back_and_nobody_else(self):
        store = self.store(*MOVED, "--journal-keep-free-bytes", "0")
        store.environment = {
            "LD_PRELOAD": os.environ["SLOW_DISK"],
            "SLOW_BYTES_PER_SECOND": str(16 * MIB),
            "SLOW_BELOW": os.path.join(store.directory, "storage"),
        }
        store.start()
        self.fill(store, 1)
        connection = self.connect(store)
        connection.set_up(SEGMENTS[0], WRITER)

        def send():
            for number in range(2, self.EVENTS + 1):
                connection.socket.sendall(append_block(WRITER, WHOLE, 1, number))

        sender = threading.Thread(target=send)
        sender.start()
        self.addCleanup(sender.join)
        others = self.connect(store)
        acknowledged = looks = 0
        while acknowledged < self.EVENTS:
            acknowledged = struct.unpack_from(">q", connection.receive(DATA_APPENDED), 16)[0]
            # Requests that need no new data are answered at once.
            others.info(SEGMENTS[1])
            looks += 1
        self.assertGreater(looks, 10)
        braked = re.search(
            r"^millrace_segmentstore_appends_braked_total (\d+)$", store.get("/metrics")[1], re.MULTILINE
        )
        self.assertGreater(int(braked.group(1)), 0)
        length = self.EVENTS * len(WHOLE)
        self.assertTrue(others.read_all(SEGMENTS[0], length) == WHOLE * self.EVENTS)
        wait_for(lambda: self.health(store)["status"] == "serving", "health says that all is well")
        self.assertLess(bytes_below(os.path.join(store.directory, "journal")), 40 * MIB)
        store.kill()
        store.environment = {}
        store.start()
        self.assertTrue(self.connect(store).read_all(SEGMENTS[0], length) == WHOLE * self.EVENTS)
        self.assertEqual(store.terminate(), 0)
        self.assertEqual(run("admin", "verify", store.directory).code, 0)


if __name__ == "__main__":
    unittest.main()
