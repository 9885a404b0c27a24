# SPDX-License-Identifier: Apache-2.0
"""A disk filled by events or by other files: operations that free space work, and the rest resume afterwards."""

import json
import os
import shutil
import subprocess
import tarfile
import time
import unittest

from lib import ROOT
from lib.harness import PATIENCE_S, SystemTest, bytes_below, run, spawn, store_plain, wait_for
from lib.kafka import KafkaCase, kcat
from lib.nodes import NUMBERS, ClusterCase
from lib.raw_frames import DATA_APPENDED, Connection, append_block, event

KIB, MIB = 1 << 10, 1 << 20
RELEASED = os.path.join(ROOT, "tests", "released", "06a9192", "streams.tar.xz")
SMALL = ("--journal-file-bytes", "4MiB", "--journal-keep-free-bytes", "8MiB", "--retention-period-seconds", "1s")


def metric(server, name):
    return sum(value for series, value in server.metrics().items() if series.startswith(name))


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("mount"), "needs root to mount file systems of its own")
class OnSmallDisk(SystemTest):
    def disk(self, size):
        path = self.path("disk")
        os.mkdir(path)
        done = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path], capture_output=True, text=True
        )
        if done.returncode != 0:
            self.skipTest(f"no file system can be mounted here: {done.stderr.strip()}")
        self.addCleanup(subprocess.run, ["umount", "-l", path], check=True)
        return path

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.at.controller, stdin=stdin))

    def quickly_refused(self, *arguments):
        """Checks that the command fails quickly, and names the cause and the remedy."""
        # A busy machine can delay one attempt, but a command that retries is slow each time.
        for _ in range(5):
            began = time.monotonic()
            self.refused(run(*arguments, controller=self.at.controller), 1, "the disk is full", "free some space")
            if time.monotonic() - began < 3:
                return
        self.fail(f"{arguments} never failed within 3 s")

    def fill_up(self, leave=0):
        """Fills the disk with other files, leaving `leave` bytes free."""
        with open(self.path("disk/others"), "ab", buffering=0) as others:
            free = os.statvfs(self.path("disk")).f_bavail * 4096
            try:
                while free > leave:
                    free -= others.write(bytes(min(MIB, free - leave)))
            except OSError:
                pass

    def health(self):
        return json.loads(self.at.get("/health")[1])

    def degraded(self, part):
        return wait_for(
            lambda: any(reason.startswith(part) for reason in self.health().get("reasons", [])), f"trouble of {part}"
        )

    def serving_again(self):
        wait_for(lambda: self.health()["status"] == "serving", "health says that all is well")

    def fill_with_three_streams(self, servers, bytes_max=1 << 40):
        """The streams s/a, s/b and s/c share all objects. Returns when the writers wait, or have ended."""
        with open(self.path("lines"), "wb") as out:
            out.writelines(b"%06d %s\n" % (number, b"x" * 9992) for number in range(3000))
        self.cli("scope", "create", "s")
        for stream in "abc":
            self.cli("stream", "create", f"s/{stream}", "--segments", "64")
        writers = []
        for stream in "abc":
            command = ("write", f"s/{stream}", "--key-field", "1")
            writers.append(spawn(*command, controller=self.at.controller, stdin=subprocess.PIPE, bufsize=0))
            self.enterContext(writers[-1])
            self.addCleanup(writers[-1].kill)
        sent, last_progress = 0, time.monotonic()

        # The writers take turns. Otherwise each would send whole windows of its own once it is throttled.
        def is_stuck():
            nonlocal sent, last_progress
            appended = sum(metric(server, "millrace_segmentstore_appended_bytes_total") for server in servers)
            if sent <= appended < bytes_max:
                piece = b"".join(b"%012d %s\n" % (sent + number, b"x" * 4987) for number in range(64))
                for writer in writers:
                    writer.stdin.write(piece)
                    sent += len(piece) + 64 * 7  # an event has a header of 8 bytes, and no newline
                last_progress = time.monotonic()
            # On a shared disk, the journal may run out first, and leave no window that could fail.
            signs = ("long-term storage: no space", "the next journal file needs")
            return time.monotonic() > last_progress + 3 and any(sign in str(self.health()) for sign in signs)

        wait_for(is_stuck, "the storage to fill", seconds=5 * PATIENCE_S, pause_s=0.002)
        for writer in writers:
            writer.kill()

    def delete(self, streams):
        for stream in streams:
            self.cli("stream", "seal", f"s/{stream}")
            self.cli("stream", "delete", f"s/{stream}")

    def check_writers_go_on(self):
        self.cli("write", "s/c", self.path("lines"), "--key-field", "1")
        self.cli("storage", "flush")
        self.serving_again()


class CompactedTopicTest(KafkaCase, OnSmallDisk):
    def fill(self, keys):
        """Writes to so many keys in turn, until the disk is full."""
        self.disk("128m")
        self.at = self.kafka_server(*SMALL, name="disk/data")
        self.create_topic("state", 1, "--set", "cleanup.policy=compact")
        with open(self.path("updates"), "wb") as out:
            out.write(b"cold:written once\n")
            out.writelines(b"%d:%09999d\n" % (number % keys, number) for number in range(15_000))
        with subprocess.Popen(["kcat", "-b", self.brokers, "-P", "-t", "state", "-K:", "-l", out.name]) as producer:
            try:
                wait_for(lambda: "the journal has no room" in str(self.health()), "a full disk")
            finally:
                producer.kill()
        self.fill_up()

    def records(self):
        lines = kcat(self.brokers, "-C", "-t", "state", "-e", "-K:").splitlines()
        return [line.split(b":") for line in lines]

    def test_an_erasure_cleans_it(self):
        self.fill(keys=50)
        self.at.kill()
        self.at.start()
        newest = dict(self.records())
        self.cli("storage", "erase")
        self.serving_again()
        kcat(self.brokers, "-P", "-t", "state", "-K:", stdin=b"later:fits\n")
        self.at.kill()
        self.at.start()
        self.assertEqual(dict(self.records()), newest | {b"later": b"fits"})
        self.assertEqual(len(self.records()), 52)

    def test_it_can_become_one_that_deletes(self):
        self.fill(keys=15_000)
        self.cli("stream", "update", "kafka/state", "--set", "cleanup.policy=compact,delete")
        truncated = dict(self.records()).keys()
        self.cli("stream", "truncate", "kafka/state", "--at", "tail")
        kcat(self.brokers, "-P", "-t", "state", "-K:", stdin=b"later:fits\n")
        # Batches of the killed producer have waited for room, and may land before or after this record.
        kept = dict(self.records())
        self.assertEqual(kept.get(b"later"), b"fits")
        self.assertEqual(kept.keys() & truncated, set())


class FullDiskTest(OnSmallDisk):
    def test_a_deletion_frees_a_storage_whose_objects_are_shared(self):
        storage = ("--storage-dir", self.disk("128m"))
        self.at = self.server(*storage, *SMALL, "--journal-total-bytes-max", "32MiB", "--containers", "2")
        self.fill_with_three_streams([self.at])
        self.delete("ab")
        self.check_writers_go_on()

    def test_a_transaction_from_before_a_scale_still_commits(self):
        self.disk("96m")
        self.at = self.server(*SMALL, name="disk/data")
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/t")
        writer = self.enterContext(
            spawn(
                "write",
                "s/t",
                "--atomic",
                "-",
                controller=self.at.controller,
                stdin=subprocess.PIPE,
                stderr=subprocess.PIPE,
            )
        )
        self.addCleanup(writer.kill)
        self.assertIn(b"transaction", writer.stderr.readline())
        self.cli("stream", "scale", "s/t", "--seal", "0", "--ranges", "0-0.5,0.5-1")
        self.fill_up()
        self.degraded("metadata store: ")
        said = writer.communicate(timeout=PATIENCE_S)[1]
        self.assertEqual(writer.returncode, 0, said)

    def test_of_others_files(self):
        self.disk("96m")
        self.at = self.server(*SMALL, name="disk/data")
        self.cli("scope", "create", "s")
        for stream in "abcde":
            self.cli("stream", "create", f"s/{stream}")
            self.cli("write", f"s/{stream}", stdin=b"x\n")
        self.cli("stream", "seal", "s/b")
        self.fill_up(leave=10_000_000)
        self.cli("stream", "truncate", "s/a", "--at", "tail")
        self.assertEqual(self.health()["status"], "degraded", "known at once")
        self.cli("stream", "seal", "s/a")
        self.cli("stream", "delete", "s/b")
        self.quickly_refused("stream", "create", "s/f")
        # Not a byte is left.
        self.fill_up()
        self.cli("stream", "truncate", "s/c", "--at", "tail")
        self.cli("stream", "seal", "s/c")
        self.cli("stream", "delete", "s/c")
        self.quickly_refused("scope", "create", "t")
        self.degraded("metadata store: ")
        self.degraded("long-term storage: ")
        # The server dies, and comes back to the same disk.
        for end in (self.at.kill, self.at.terminate, self.at.kill):
            end()
            self.at.start()
            self.assertEqual(self.cli("read", "s/d").out, b"x\n")
            self.cli("stream", "update", "s/e", "--retention", "time", "--keep-at-least", "1s")
        wait_for(lambda: self.cli("read", "s/e").out == b"", "retention to go on")
        for stream in "ade":
            self.cli("stream", "seal", f"s/{stream}")
            self.cli("stream", "delete", f"s/{stream}")
        self.cli("scope", "delete", "s")
        os.remove(self.path("disk/others"))
        self.serving_again()
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/a")
        self.cli("write", "s/a", stdin=b"y\n")
        self.assertEqual(self.cli("read", "s/a").out, b"y\n")
        for part, size in (("journal", 6), ("metadata", 16), ("storage", 6)):
            reserve = os.path.join(self.at.directory, part, "reserve")
            wait_for(
                lambda reserve=reserve, size=size: os.path.getsize(reserve) == size * MIB,
                f"{reserve} to be whole again",
            )
        self.assertEqual(self.at.terminate(), 0)

    def test_without_reserves(self):
        """An older version without reserves left a nearly full disk. Later the other files are removed."""
        self.disk("96m")
        with tarfile.open(RELEASED) as packed:
            packed.extractall(self.path("disk"))
        self.fill_up(leave=10_000_000)
        self.at = self.server(*SMALL, name="disk/data")
        self.cli("stream", "delete", "old/sealed")
        self.at.kill()
        for part in ("journal", "metadata", "storage"):
            os.remove(os.path.join(self.at.directory, part, "reserve"))
        self.fill_up(leave=10_000_000)
        self.at.start()
        for stream in ("old/cut", "old/late"):
            self.cli("stream", "truncate", stream, "--at", "tail")
            self.cli("stream", "seal", stream)
            self.cli("stream", "delete", stream)
        os.remove(self.path("disk/others"))
        self.serving_again()
        self.assertEqual(self.at.terminate(), 0)

    def test_truncations_without_end(self):
        """Each truncation uses a little journal space. Together they use several times the size of the disk."""
        self.disk("96m")
        self.at = self.server(*SMALL, "--cache-bytes", "8MiB", name="disk/data")
        connection = Connection(self.at.segmentstore)
        self.addCleanup(connection.close)
        segments = [f"a/b/{number}.#epoch.0" for number in range(8)]
        whole, count = event(b"x" * 92), 1250
        for number, segment in enumerate(segments):
            writer = bytes([number]) * 16
            connection.create(segment)
            connection.set_up(segment, writer)
            connection.socket.sendall(append_block(writer, whole * count, count, count))
            connection.receive(DATA_APPENDED)
        self.fill_up()
        for number in range(1, count + 1):
            for segment in segments:
                connection.truncate(segment, number * len(whole))
        os.remove(self.path("disk/others"))
        self.serving_again()
        self.assertEqual(self.at.terminate(), 0)
        self.done(run("admin", "verify", self.at.directory))

    def test_of_events(self):
        """One stream, default settings, a disk of 400 MB: writers wait, and resume after a truncation."""
        self.disk("400m")
        self.at = self.server(name="disk/data")
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/t")
        lines = self.path("lines")
        with open(lines, "wb") as out:
            for number in range(1000):
                out.write(b"%06d %s\n" % (number, b"x" * 500_000))
        writer = spawn("write", "s/t", lines, "--key", "k", controller=self.at.controller, stderr=subprocess.DEVNULL)
        self.addCleanup(writer.wait)
        self.addCleanup(writer.kill)
        wait_for(lambda: self.health()["status"] == "degraded", "the disk is full")

        def make_room():
            # Health recovers about a second after a truncation, so the number of these calls says nothing.
            if self.health()["status"] == "degraded":
                self.cli("stream", "truncate", "s/t", "--at", "tail")
            return writer.poll() is not None

        wait_for(make_room, "the writer to finish")
        self.assertEqual(writer.wait(timeout=PATIENCE_S), 0)
        self.cli("stream", "truncate", "s/t", "--at", "tail")
        self.serving_again()
        self.cli("stream", "seal", "s/t")
        self.cli("stream", "delete", "s/t")
        self.assertEqual(self.at.terminate(), 0)


class SharedObjectsTest(OnSmallDisk):
    """More ways to fill and to free a storage."""

    def fill_data_directory(self):
        self.disk("1600m")
        self.at = self.server(name="disk/data")
        self.fill_with_three_streams([self.at])

    def test_one_of_three_streams_is_deleted(self):
        self.fill_data_directory()
        self.delete("a")
        self.check_writers_go_on()

    def test_two_of_three_streams_are_truncated(self):
        self.fill_data_directory()
        for stream in "ab":
            self.cli("stream", "truncate", f"s/{stream}", "--at", "tail")
        self.check_writers_go_on()


class SharedDirectoryTest(OnSmallDisk, ClusterCase):
    def test_a_deletion_frees_the_storage_of_a_cluster(self):
        options = ("--containers", "4", "--tiering-window-bytes", "4MiB")
        nodes = self.cluster(*options, storage=f"file:{self.disk('256m')}").start()
        self.at = nodes[1]
        self.fill_with_three_streams([nodes[number] for number in (1, 2, 3)], bytes_max=290 * MIB)
        # The bookies have room, so it takes a flush to use up all that a window may take.
        self.refused(nodes.run("storage", "flush", "--timeout-seconds", "10"), 1, "no space")
        self.delete("ab")
        self.check_writers_go_on()


class FullClusterTest(OnSmallDisk, ClusterCase):
    def test_a_cluster_on_one_disk(self) -> None:
        """ZooKeeper, the nodes and their storage share a disk, as in Compose. Events fill it, and then other files."""
        self.disk("512m")
        options = ("--containers", "4", "--retention-period-seconds", "1s")
        nodes = self.cluster(*options, name="disk/cluster", log="built-in").start()
        self.at = nodes[1]
        self.cli("scope", "create", "s")
        for stream in ("large", "kept", "old", "gone"):
            self.cli("stream", "create", f"s/{stream}", "--segments", "4")
            self.cli("write", f"s/{stream}", stdin=b"x\n")
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "k", "v")

        def is_full() -> bool:
            return "too many bookies are nearly full" in str(self.health())

        def read(stream: str) -> set[bytes]:
            return {line[:6] for line in self.done(nodes.run("read", stream)).out.splitlines()}

        with open(self.path("lines"), "wb") as out:
            out.writelines(b"%06d %s\n" % (number, b"x" * 999_984) for number in range(320))
        writer = self.enterContext(
            spawn("write", "s/large", out.name, "--key-field", "1", controller=nodes.controllers)
        )
        self.addCleanup(writer.kill)
        wait_for(
            lambda: bytes_below(self.path("disk/cluster/storage")) > 128 * MIB and is_full(),
            "the events to fill the disk",
            seconds=5 * PATIENCE_S,
            pause_s=0.5,
        )
        self.assertIsNone(nodes.ensemble.zookeeper.process.poll(), "the nodes have left ZooKeeper no space")

        stored = read("s/large")
        for _ in range(2):
            for number in NUMBERS:
                nodes.kill(number)
            nodes.ensemble.zookeeper.stop()
            self.fill_up()
            for number in NUMBERS:
                nodes.launch(number)
            wait_for(lambda: shutil.disk_usage(self.path("disk")).free > 0, "the nodes to release space")
            nodes.ensemble.start_zookeeper()
            nodes.wait_until_shared_by(*NUMBERS)
            self.assertLessEqual(stored, read("s/large"))
        self.assertIn(b"large", self.cli("stream", "list", "s", "-l").out)
        self.delete(["gone"])
        self.cli("table", "delete", "s/table")
        self.cli("stream", "update", "s/old", "--retention", "time", "--keep-at-least", "1s")
        wait_for(lambda: not read("s/old"), "retention to go on", pause_s=0.5)
        wait_for(is_full, "the writer to wait", pause_s=0.5)

        def make_room() -> bool:
            if is_full():
                self.cli("stream", "truncate", "s/large", "--at", "tail")
            return writer.poll() is not None

        wait_for(make_room, "the writer to finish", seconds=5 * PATIENCE_S, pause_s=1)
        self.assertEqual(writer.wait(), 0)
        self.cli("stream", "truncate", "s/large", "--at", "tail")
        self.cli("storage", "erase")
        self.serving_again()
        self.assertEqual(read("s/kept"), {b"x"})


if __name__ == "__main__":
    store_plain()
    unittest.main()
