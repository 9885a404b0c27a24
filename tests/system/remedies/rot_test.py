# SPDX-License-Identifier: Apache-2.0
"""docs/operate/damage.md: objects of long-term storage rot or vanish below streams, topics and Kafka's groups."""

import json
import re
import shutil
import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, Server, run, spawn, store_plain, wait_for
from lib.kafka import NO_DELAY, KafkaCase, kcat
from lib.nodes import needs_zookeeper
from lib.pages import words_of
from lib.remedies import reasons

SMALL = ("--containers", "1", "--journal-file-bytes", "4MiB", *NO_DELAY)
DATA = 1


def lines_of(name: str, window: int) -> list[bytes]:
    return [f"{name}-{window}-{number}".encode() for number in range(20)]


def flip(path: Path, at: bytes | int) -> None:
    content = bytearray(path.read_bytes())
    content[content.index(at) if isinstance(at, bytes) else at] ^= 1
    path.write_bytes(content)


class RotCase(KafkaCase):
    def fill(self, directory: str) -> None:
        """Writes three windows to a stream and to a topic."""
        self.storage = Path(directory, "storage")
        self.create_topic("topic", 1)
        self.cli("stream", "create", "kafka/stream", "--segments", 1)
        for window in range(3):
            self.write(window)
            self.cli("storage", "flush")

    def write(self, window: int) -> None:
        self.cli("write", "kafka/stream", stdin=b"\n".join(lines_of("stream", window)))
        kcat(self.brokers, "-P", "-t", "topic", stdin=b"\n".join(lines_of("topic", window)))

    def objects(self, text: bytes = b"") -> list[Path]:
        found = ((path, path.read_bytes()) for path in sorted(self.storage.glob(f"0*/*/{'?' * 16}")))
        return [path for path, content in found if content[12] == DATA and text in content]

    def fails(self, command: str, *parts: str) -> None:
        self.refused(run(*command.split(), controller=self.controller), 1, *parts)

    def accept(self) -> bytes:
        """Follows the manual, and returns the list of losses."""
        section = ("damage.md", "Accept a loss")
        verify = words_of(*section, "millrace storage verify")[1:]
        listed = run(*verify, controller=self.controller)
        code = re.search(r"--confirm (\w+)", listed.err)
        self.assertEqual(listed.code, 1 if code else 0, listed)
        if code:
            self.fails("storage accept-loss --confirm 00000000", "nothing was accepted")
            accept = words_of(*section, "millrace storage accept-loss", {"CODE": code[1]})[1:]
            self.assertEqual(self.cli(*accept), listed.out)
        self.cli(*verify)
        return listed.out

    def expect_all_but(self, lost: bytes, server: Server) -> None:
        """Checks each kind of reader. `lost` has the first line of each lost part."""
        for name in ("stream", "topic"):
            parts = [lines_of(name, window) for window in range(4)]
            kept = [line for part in parts if part[0] not in lost for line in part]
            code = int(len(kept) < 80)
            read = run("read", f"kafka/{name}", controller=self.controller)
            self.assertEqual((read.out.split(), "accepted the loss" in read.err), (kept, len(kept) < 80))
            of_group = run("read", f"kafka/{name}", "--group", f"of-{name}", controller=self.controller)
            self.assertEqual((of_group.out.split(), of_group.code, read.code), (kept, code, code))
            route = f"/api/v1/streams/kafka/{name}/page?from="
            pages = [json.loads(server.get(route + "head")[1])]
            while not pages[-1]["at_tail"] and len(pages) < 100:
                pages.append(json.loads(server.get(route + pages[-1]["position"])[1]))
            self.assertEqual([event["text"].encode() for page in pages for event in page["events"]], kept)
            self.assertEqual(any(page["truncated"] for page in pages), len(kept) < 80)
        records = enumerate(line for part in parts for line in part)
        consumed = kcat(self.brokers, "-C", "-t", "topic", "-e", "-f", "%o:%s\n").split()
        self.assertEqual(consumed, [b"%d:%s" % record for record in records if record[1] in kept])


class StandaloneTest(RotCase):
    def setUp(self) -> None:
        super().setUp()
        options = ("--scrub-period-seconds", "1") if "scrub" in self.id() else ()
        if "each_object" in self.id():
            # A storage that a setting names also has a history and copies of the metadata.
            options = ("--storage-dir", self.path("data/storage"))
        self.running = self.kafka_server(*SMALL, *options)
        self.fill(self.running.directory)

    def restore_mark(self, *options: str) -> None:
        place = {"file:/mnt/millrace": f"file:{self.storage}"}
        self.cli(*words_of("damage.md", "Restore the storage's id", "millrace admin", place)[1:], *options)

    def test_a_running_server_goes_on_with_its_restored_mark(self) -> None:
        mark, own = self.storage / "STORAGE", ("--node-dir", self.running.directory)
        sound = mark.read_bytes()
        mark.unlink()
        self.write(3)
        self.fails(f"admin recover --dry-run --storage file:{self.storage}", "millrace admin restore-mark")
        self.restore_mark()
        self.assertEqual(mark.read_bytes(), sound)
        # Without the copy of the metadata that a flush has stored, only the data directory has the id.
        mark.unlink()
        (self.storage / "meta").rename(self.path("meta"))
        self.fails(f"admin restore-mark --storage file:{self.storage}", "--node-dir")
        Path(self.path("unmounted")).mkdir()
        self.fails(f"admin restore-mark --storage file:{self.path('unmounted')} {' '.join(own)}", "is empty")
        self.restore_mark(*own)
        self.assertEqual(mark.read_bytes(), sound)
        self.cli("storage", "flush")

    def test_the_loss_of_an_open_transaction_is_accepted_after_its_commit(self) -> None:
        for name in ("stream", "topic"):
            command = ("write", f"kafka/{name}", "--atomic", "-", "--lease", "10m")
            pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.DEVNULL}
            writer = self.enterContext(spawn(*command, controller=self.controller, **pipes))
            self.addCleanup(writer.kill)
            for line in (b"lost-" + name.encode(), b"kept-" + name.encode()):
                writer.stdin.write(line + b"\n")
                writer.stdin.flush()
                wait_for(lambda text=line: (self.cli("storage", "flush"), self.objects(text))[1], "a tiered event")
            self.running.kill()
            flip(self.objects(b"lost-" + name.encode())[0], b"lost-")
            self.running.start()
            self.fails("storage verify", "end the transaction first")
            writer.communicate(timeout=PATIENCE_S)
            self.assertEqual(writer.returncode, 0)
            self.assertIn(f"kafka/{name}/".encode(), self.accept())
            read = run("read", f"kafka/{name}", controller=self.controller)
            self.assertEqual((read.out.split()[60:], read.code), ([line], 1))

    def test_a_mirror_names_its_way_past_an_accepted_loss(self) -> None:
        self.running.kill()
        flip(self.objects(b"stream-1-0")[0], b"stream-1-0")
        self.running.start()
        self.accept()
        target = self.server(*SMALL, name="target").controller
        mirror = ("mirror", "--from", self.controller, "--streams", "kafka/stream", "--finish")
        log = Path(self.path("mirror.log"))
        with log.open("w") as out, spawn(*mirror, controller=target, stdout=out, stderr=out) as first:
            try:
                said = wait_for(lambda: re.search(r"goes on at offset (\d+).*copy it anew", log.read_text()), "advice")
            finally:
                first.kill()
        self.cli("stream", "truncate", "kafka/stream", "--at", f"kafka/stream:0.0@{said[1]}")
        self.done(run("stream", "delete", "kafka/stream", "--seal", controller=target))
        self.done(run(*mirror, controller=target))
        self.assertEqual(self.done(run("read", "kafka/stream", controller=target)).out.split(), lines_of("stream", 2))

    def test_each_object_in_turn(self) -> None:
        server = self.running
        server.terminate()
        sound = shutil.copytree(server.directory, self.path("sound"), ignore=shutil.ignore_patterns("origin-*"))
        cases: list[tuple[Path, bytes | int | None]] = []
        for path in self.objects():
            extents = re.findall(rb"(?:stream|topic)-\d-0", path.read_bytes())
            cases += [(path, at) for at in (None, 20, -70, -40, *extents)]
        with_events, mark = self.objects(), self.storage / "STORAGE"
        for path in sorted(self.storage.rglob("*")):
            if path.is_file() and path not in with_events:
                cases += [(path, at) for at in (None, 8, path.stat().st_size // 2)]
        for path, at in cases:
            with self.subTest(object=path.name, at=at):
                shutil.rmtree(server.directory)
                shutil.copytree(sound, server.directory)
                if at is None:
                    lost = path.read_bytes()
                    path.unlink()
                else:
                    lost = at if isinstance(at, bytes) else b""
                    flip(path, at)
                if path == mark:
                    self.restore_mark()
                server.start()
                self.write(3)
                self.accept()
                server.kill()
                self.done(run("admin", "verify", server.directory))
                server.start()
                self.expect_all_but(lost, server)
                self.cli("storage", "erase")
                self.assertEqual((reasons(server), path in with_events and path.exists()), ("", False))
            server.kill()

    def test_the_scrub_names_damage_and_later_records_stay_readable(self) -> None:
        server = self.running
        server.kill()
        (path,) = self.objects(b"topic-1-0")
        sound = path.read_bytes()
        flip(path, b"topic-1-0")
        server.start()
        wait_for(lambda: re.search(rf"segment kafka/topic/.*{path.name}", reasons(server)), "damage")
        self.assertEqual(server.metrics()['millrace_segmentstore_damaged_objects_count{container="0"}'], 1)
        self.write(3)
        later = kcat(self.brokers, "-C", "-t", "topic", "-e", "-o", 40).split()
        self.assertEqual(later, lines_of("topic", 2) + lines_of("topic", 3))
        self.fails("storage flush", path.name)
        path.write_bytes(sound)
        self.cli("storage", "flush")
        wait_for(lambda: not reasons(server), "a sound storage")

    def damage_the_topic(self) -> None:
        self.running.kill()
        flip(self.objects(b"topic-1-0")[0], b"topic-1-0")

    def test_the_sum_of_admin_verify_does_not_call_intact_objects_damaged(self) -> None:
        self.damage_the_topic()
        said = run("admin", "verify", self.running.directory).out.decode().splitlines()[-1]
        self.assertRegex(said, r"^1 container, 2 segments, .* \d+ intact objects \([\d,]+ bytes\); result: damaged$")

    def test_only_the_list_of_losses_gives_a_range(self) -> None:
        """The bytes of a topic's extent differ from the positions that its readers lose."""
        self.damage_the_topic()
        self.running.start()
        read = run("read", "kafka/topic", controller=self.controller)
        self.refused(read, 1, "data is lost")
        health = wait_for(lambda: reasons(self.running), "damage")
        self.assertNotRegex(read.err + health, r"\d+ (to|and) \d+")
        self.assertRegex(health, "segment kafka/topic/.*'millrace storage accept-loss', which lists the lost events")
        self.assertIn(b"offsets 20 to 40", run("storage", "accept-loss", controller=self.controller).out)

    def test_every_read_fails_after_a_loss_at_the_head(self) -> None:
        self.running.kill()
        for text in (b"stream-0-0", b"topic-0-0"):
            flip(self.objects(text)[0], text)
        self.running.start()
        self.accept()
        for name in ("stream", "topic"):
            kept = lines_of(name, 1) + lines_of(name, 2)
            modes = ("", "--since 1d", "--group of-{}", "--bookmark in-{}", "--last 50", "--segment 0", "-f -n 40")
            for options in (*modes, "--key k"):
                with self.subTest(name=name, options=options):
                    read = run("read", f"kafka/{name}", *options.format(name).split(), controller=self.controller)
                    self.refused(read, 1, "an operator has accepted the loss", "no read can return them")
                    self.assertNotRegex(read.err, "truncated|oldest|keep events longer")
                    self.assertEqual(read.out.split(), [] if (name, options) == ("topic", "--key k") else kept)
            self.assertEqual(self.cli("read", f"kafka/{name}", "--last", 30).split(), kept[-30:])
            self.assertEqual(self.cli("read", f"kafka/{name}", "--bookmark", f"in-{name}"), b"")

    def test_a_flush_finds_an_emptied_object_and_an_outage_is_no_loss(self) -> None:
        self.running.kill()
        (path,) = self.objects(b"stream-1-0")
        sound = path.read_bytes()
        path.write_bytes(b"")
        self.running.start()
        self.fails("storage flush", path.name, "kafka/stream")
        listed = json.loads(run("storage", "accept-loss", "--output", "json", controller=self.controller).out)
        path.write_bytes(sound)
        away = self.storage.rename(self.path("away"))
        self.fails(f"storage accept-loss --confirm {listed['code']} --timeout-seconds 1", "the time is up")
        away.rename(self.storage)
        self.assertEqual(self.accept(), b"")
        self.assertEqual(len(self.cli("read", "kafka/stream").split()), 60)

    def test_consumers_pass_a_loss_in_a_stream_that_has_become_a_topic(self) -> None:
        self.cli("stream", "update", "kafka/stream", "--partitions", 1, "--yes")
        self.running.kill()
        flip(self.objects(b"stream-1-0")[0], b"stream-1-0")
        self.running.start()
        self.accept()
        consumed = kcat(self.brokers, "-C", "-t", "stream", "-e").split()
        self.assertEqual(consumed, lines_of("stream", 0) + lines_of("stream", 2))

    def test_a_queue_logs_the_lost_records_that_it_passes(self) -> None:
        self.cli("group", "create", "kafka/jobs", "--stream", "kafka/topic", "--share")
        self.running.kill()
        flip(self.objects(b"topic-1-0")[0], b"topic-1-0")
        self.running.start()
        self.accept()
        words = ("work", "kafka/jobs", "--until-idle", "100ms", "--", "sh", "-c", "cat; echo")
        worked = run(*words, controller=self.controller)
        self.assertEqual((worked.code, worked.out.split()), (1, lines_of("topic", 0) + lines_of("topic", 2)))
        self.running.terminate()
        self.assertRegex(Path(self.running.log_path).read_text(), "dropped unfinished records .* deleted=20 ")

    def consume(self) -> bytes:
        line = kcat(self.brokers, "-G", "billing", "-X", "auto.offset.reset=earliest", "-c", 1, "topic").strip()
        self.cli("storage", "flush")
        return line

    def test_groups_outlive_damage_in_an_old_commit(self) -> None:
        self.assertEqual([self.consume(), self.consume()], [b"topic-0-0", b"topic-0-1"])
        self.running.kill()
        flip(self.objects(b"billing")[0], b"billing")
        self.running.start()
        self.assertIn(b"kafka-groups", self.accept())
        self.assertEqual(self.consume(), b"topic-0-2")


@needs_zookeeper
class ClusterTest(RotCase):
    def test_a_loss_is_accepted_and_outlasts_a_takeover(self) -> None:
        nodes = self.kafka_cluster("--containers", "2", "--journal-file-bytes", "8MiB")
        self.fill(nodes.directory)

        def move_to(node: int) -> None:
            for container in range(2):
                self.cli("cluster", "move", container, node)

        # A container leaves its cache behind.
        move_to(1)
        move_to(2)
        for first in (b"stream-1-0", b"topic-1-0"):
            flip(self.objects(first)[0], first)
        self.write(3)
        self.assertIn(b"offsets 20 to 40", self.accept())
        move_to(3)
        self.expect_all_but(b"stream-1-0 topic-1-0", nodes.nodes[3])
        self.cli("cluster", "wait-healthy")


if __name__ == "__main__":
    store_plain()
    unittest.main()
