# SPDX-License-Identifier: Apache-2.0
"""docs/operate/backup.md: the recovery of a standalone server, with a stream and a topic."""

import copy
import itertools
import json
import os
import shutil
import subprocess
import unittest
from collections.abc import Callable
from pathlib import Path

from lib.harness import PATIENCE_S, Server, reserve_port, store_plain, wait_for
from lib.kafka import kcat
from lib.loads import STREAM
from lib.nodes import ClusterCase
from lib.pages import commands_of, run_commands
from lib.remedies import RemedyCase, reasons
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws

TOPIC = "s/topic"
SMALL = ("--containers", "1", "--journal-file-bytes", "4MiB", "--retention-period-seconds", "1")


def flip(path: Path, position: int) -> None:
    with path.open("r+b") as file:
        file.seek(position)
        byte = file.read(1)[0]
        file.seek(position)
        file.write(bytes([byte ^ 2]))


class ServerCase(RemedyCase):
    def start(self, *options: str, inside: bool = False) -> Server:
        self.storage = Path(self.path("data/storage" if inside else "volume"))
        server: Server = self.server(*SMALL, *options, *(() if inside else ("--storage-dir", str(self.storage))))
        self.begin(server.controller, segments=1)
        self.cli("stream", "create", TOPIC, "--partitions", "1")
        self.write(stream=TOPIC)
        self.cli("storage", "flush")
        return server

    def write_both(self) -> None:
        self.write()
        self.write(stream=TOPIC)

    def count_both(self) -> None:
        self.count()
        self.count(TOPIC)

    def recover(self, server: Server, *, has_directory: bool = True) -> str:
        commands = commands_of("backup.md", "Recover a server")
        shutil.rmtree(f"{server.directory}.broken" if has_directory else server.directory, ignore_errors=True)
        if not has_directory:
            commands = "\n".join(commands.splitlines()[-2:]).replace('--node-dir "$data.broken"', "")
        self.report: str = run_commands(commands, {"data": server.directory, "storage": self.storage})
        self.assertIn("saved a position", self.report)
        server.start()
        return self.report

    def end_offset(self) -> int:
        return int(self.json("stream", "describe", TOPIC)["topic"]["partitions"][0]["end_offset"])


class ServerRecoveryTest(ServerCase):
    def test_a_bad_bit_in_the_journal_keeps_all_earlier_events(self) -> None:
        server = self.start(inside=True)
        for recoveries, is_in_header in enumerate((False, True), 1):
            self.write_both()
            self.cli("write", STREAM, stdin=b"the damaged event\n")
            self.cli("write", STREAM, stdin=b"a later event\n")
            server.kill()
            for file in Path(server.directory, "journal").glob("*.wal"):
                if (position := file.read_bytes().find(b"the damaged event")) >= 0:
                    flip(file, position - position % 4096 if is_in_header else position)
            self.assertIn("the journal lacks a part of its log", self.recover(server))
            self.count_both()
            self.expect_gaps(TOPIC, 0, gaps=(recoveries,))
        self.cli("storage", "erase")
        self.cli("admin", "verify", server.directory)

    def test_a_cleaning_is_not_taken_for_a_truncation(self) -> None:
        port = reserve_port()
        server = self.start("--kafka-port", str(port), "--kafka-scope", "s")
        for topic in ("s/cleaned", "s/grown"):
            self.cli("stream", "create", topic, "--partitions", "1")
            self.cli("write", topic, "--key-field", "1", stdin=b"k0 replaced")
            self.write(40, stream=topic)
        # The first segment is then sealed, and has records only in its front.
        self.cli("stream", "update", "s/grown", "--partitions", "2")
        for topic in ("s/cleaned", "s/grown"):
            self.cli("stream", "update", topic, "--set", "cleanup.policy=compact")
        later = [b"later%d" % number for number in range(20)]
        self.cli("write", "s/grown", "--key-field", "1", stdin=b"\n".join(later))
        self.acknowledged["s/grown"] += later
        self.cli("storage", "erase")
        self.cli("storage", "flush")
        server.terminate()
        self.assertNotIn("truncation", self.recover(server, has_directory=False))
        for topic in ("grown", "cleaned"):
            with self.subTest(topic):
                self.expect(kcat(f"127.0.0.1:{port}", "-C", "-t", topic, "-e"), self.acknowledged[f"s/{topic}"])
                self.count(f"s/{topic}")

    def test_a_directory_that_is_older_than_its_storage(self) -> None:
        server = self.start()
        server.terminate()
        shutil.copytree(server.directory, self.path("older"))
        server.start()
        self.cli("stream", "create", "s/empty")
        self.write_both()
        self.cli("storage", "flush")
        recover = ("admin", "recover", "--storage", f"file:{self.storage}", "--data-dir")
        self.refused(self.attempt(*recover, self.path("beside")), 1, server.directory)
        server.terminate()
        self.refused(self.attempt(*recover, server.directory), 1, "a server has used")
        Path(server.directory).rename(self.path("newer"))
        Path(self.path("older")).rename(server.directory)
        self.assertIn("it is older than the storage", self.recover(server))
        self.write_both()
        self.count_both()
        self.count("s/empty")
        server.terminate()
        self.expect_refusal(Server(self.path("newer"), *server.options), "another store")
        again = self.attempt(*recover, self.path("again"), "--node-dir", self.path("newer"))
        self.refused(again, 1, "is not the long-term storage of")

    def test_old_limits_wait_and_the_gap_is_no_lag(self) -> None:
        port = reserve_port()
        server = self.start("--kafka-port", str(port), "--kafka-scope", "s", "--tiering-age-max-seconds", "1")
        consume = (f"127.0.0.1:{port}", "-G", "g", "-X", "auto.offset.reset=earliest", "-e", "topic")
        kcat(*consume)
        limit = ("--retention", "size", "--keep-at-least", "1000")
        self.cli("stream", "create", "s/limited", *limit)
        self.cli("stream", "create", "s/raised", *limit)
        self.cli("stream", "create", "s/bounded", "--partitions", "1", *limit)
        expiring = ("--set", "cleanup.policy=compact,delete", "--set", "retention.ms=1")
        self.cli("stream", "create", "s/expiring", "--partitions", "1", *expiring)
        self.cli("storage", "flush")
        server.terminate()
        self.assertIn("resume-retention", self.recover(server, has_directory=False))
        streams = ("s/limited", "s/raised", "s/bounded")
        for stream in streams * 2:
            self.write(stream=stream)
        # A controller begins with a round of retention.
        server.terminate()
        server.start()
        self.assertIn("resume-retention", reasons(server))
        new = self.write(7, stream=TOPIC)
        self.assertEqual(self.json("group", "describe", "s/g")["lag_records"], 7)
        self.expect(kcat(*consume), new)
        for stream in streams:
            self.count(stream)
        self.assertIn("millrace_controller_retention_checks_total 0", server.get("/metrics")[1])

        def cleaned() -> bytes:
            self.cli("storage", "erase")
            return bytes(kcat(consume[0], "-C", "-t", "expiring", "-e"))

        kcat(consume[0], "-P", "-t", "expiring", "-K:", stdin=b"key:value")
        self.assertEqual([cleaned(), cleaned()], [b"value\n"] * 2)
        self.cli("stream", "update", "s/raised", "--retention", "none")
        self.type("backup.md", "Recover a cluster", "millrace cluster resume-retention")
        self.wait_until_well(server)
        wait_for(lambda: len(self.cli("read", "s/limited").splitlines()) < 400, "retention", pause_s=0.2)
        self.count("s/raised")
        wait_for(lambda: not cleaned(), "the record to expire")

    def test_a_second_recovery_has_new_offsets_and_a_lost_mark_keeps_its_owner(self) -> None:
        server = self.start()
        server.terminate()
        old = shutil.move(server.directory, self.path("old"))
        backup = shutil.copytree(self.storage, self.path("backup"), ignore=shutil.ignore_patterns("reserve"))
        end = 0
        for _ in range(2):
            shutil.rmtree(self.storage)
            shutil.copytree(backup, self.storage)
            self.recover(server, has_directory=False)
            self.assertGreater(self.end_offset(), end)
            self.write(stream=TOPIC)
            end = self.end_offset()
            server.terminate()
        mark, restore = self.storage / "STORAGE", ("admin", "restore-mark", "--storage", f"file:{self.storage}")
        sound = mark.read_bytes()
        for also_lost in ("nothing", "0001-*"):
            for path in (mark, *self.storage.glob(f"meta/metadata/{also_lost}")):
                path.unlink()
            self.refused(self.attempt(*restore, "--node-dir", old), 1, "is not the long-term storage of")
            self.cli(*restore)
            self.assertEqual(mark.read_bytes(), sound)


class InterruptedTest(ServerCase):
    def test_a_recovery_that_was_killed_is_repeated(self) -> None:
        server = self.start(inside=True)
        self.write_both()
        server.kill()
        sound, old = shutil.move(server.directory, self.path("sound")), self.path("old")
        recover = ("admin", "recover", "--storage", f"file:{self.storage}", "--node-dir", old)
        recover += ("--data-dir", server.directory)
        # Each step leaves one of these files.
        steps = ["metadata/*", "journal/*", "storage/meta/history/*/taken*", "storage/STORAGE.tmp"]
        steps += ["storage/0*/*/*.tmp", "storage/meta/recoveries/*", "storage/meta/metadata/*", "segmentstore.format*"]
        for step in steps:
            with self.subTest(step):
                for directory in (old, server.directory):
                    shutil.rmtree(directory, ignore_errors=True)
                shutil.copytree(sound, old, ignore=shutil.ignore_patterns("reserve"))
                os.renames(f"{old}/storage", self.storage)
                process = self.spawn(*recover, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                while process.poll() is None and not any(Path(server.directory).glob(step)):
                    os.sched_yield()
                process.kill()
                process.wait()
                if not Path(server.directory, "segmentstore.format").exists():
                    self.cli(*recover)
                server.start()
                self.count_both()
                self.expect_gaps(TOPIC, 0)
                self.cli("storage", "verify")
            server.close()

    def test_on_s3_without_the_mark(self) -> None:
        isolate_from_aws()
        s3 = S3Server("moto", self.directory)
        self.addCleanup(s3.close)
        url = f"http://127.0.0.1:{s3.wait_until_ready().port}"
        os.environ.update(KEYS, AWS_ENDPOINT_URL=url)
        place = ("--storage", f"s3://{BUCKET}/server")
        server = self.server(*SMALL, *place)
        self.begin(server.controller)
        self.cli("stream", "create", TOPIC, "--partitions", "1")
        self.write_both()
        self.cli("storage", "flush")
        server.kill()
        shutil.rmtree(server.directory)
        removal = f"boto3.client('s3', endpoint_url='{url}').delete_object(Bucket='{BUCKET}', Key='server/STORAGE')"
        subprocess.run([s3.process.args[0], "-c", f"import boto3; {removal}"], check=True, timeout=PATIENCE_S)
        recover = ("admin", "recover", *place, "--data-dir", server.directory)
        self.refused(self.attempt(*recover), 1, "restore-mark")
        self.cli("admin", "restore-mark", *place)
        self.cli(*recover)
        server.start()
        self.write_both()
        self.cli("storage", "verify")
        self.count_both()
        self.expect_gaps(TOPIC, 200)


class SweepTest(ServerCase):
    def test_no_object_costs_more_than_its_own_events(self) -> None:
        server = self.start()
        for _ in range(2):
            self.write_both()
            self.cli("storage", "flush")
        server.terminate()
        shutil.copytree(self.storage, self.path("intact"), ignore=shutil.ignore_patterns("reserve"))
        for path, place in itertools.product(sorted(self.storage.glob("0*/*/*")), ("all", "version", "body", "end")):
            with self.subTest(object=path.name, place=place):
                shutil.rmtree(self.storage)
                shutil.copytree(self.path("intact"), self.storage)
                intact = path.read_bytes()
                if place == "all":
                    path.unlink()
                else:
                    flip(path, {"version": 8, "body": len(intact) * 2 // 3, "end": len(intact) - 70}[place])
                check = self.attempt("admin", "recover", "--storage", f"file:{self.storage}", "--dry-run", "--verify")
                has_events = b"...." in intact
                self.assertEqual(check.code, int(has_events or place != "all"), check)
                losses = {"all": 2, "body": 1}.get(place, 0) if has_events else 0
                self.assertEqual(check.out.count(b" has lost "), losses, check)
                self.recover(server, has_directory=False)
                try:
                    lost = {"all": (STREAM, TOPIC), "body": (TOPIC,)}[place] if losses else ()
                    if lost:
                        self.refused(self.attempt("read", TOPIC), 1, "cannot be read")
                        self.wait_for_reason(server, path.name)
                        listed = json.loads(self.attempt("storage", "accept-loss", "--output", "json").out)
                        self.cli("storage", "accept-loss", "--confirm", listed["code"], "--timeout-seconds", "20")
                    for stream, lines in self.acknowledged.items():
                        kept = [line for line in lines if stream not in lost or line not in intact]
                        read = self.attempt("read", stream)
                        self.assertEqual(read.code, int("accepted the loss" in read.err), read.err)
                        self.expect(read.out, kept)
                    self.cli("storage", "verify", "--timeout-seconds", "20")
                finally:
                    server.kill()

    def test_no_other_file_costs_any_event(self) -> None:
        server = self.start()
        server.terminate()
        (self.storage / "reserve").unlink()
        shutil.copytree(self.storage, self.path("intact"))
        others = {path for path in self.storage.rglob("*") if path.is_file()} - set(self.storage.glob("0*/*/*"))
        place = ("--storage", f"file:{self.storage}")
        for path, is_lost in itertools.product(sorted(others), (False, True)):
            with self.subTest(file=path.name, is_lost=is_lost):
                shutil.rmtree(self.storage)
                shutil.rmtree(server.directory)
                shutil.copytree(self.path("intact"), self.storage)
                path.unlink() if is_lost else flip(path, 8)
                self.cli("admin", "restore-mark", *place)
                self.cli("admin", "recover", *place, "--data-dir", server.directory, "--force")
                server.start()
                self.count_both()
            server.close()


class OldStorageSweepTest(ServerCase):
    """The objects that only a longer life brings, below a server that starts again and below a recovery."""

    def objects(self, kind: str) -> list[Path]:
        listed = self.attempt("admin", "objects", self.path("data"), "--storage-dir", self.storage, "--output", "json")
        # The command can fail while the server replaces its snapshot.
        rows = json.loads(listed.out) if listed.code == 0 else []
        return [self.storage / row["object"] for row in rows if (row["kind"], row["state"]) == (kind, "in use")]

    def grow(self, kind: str, step: Callable[[str], object]) -> Server:
        options = ("--tiering-age-max-seconds", "1", "--compaction-grace-seconds", "0")
        server = self.start(*options, "--tiering-window-bytes", "1MiB")

        def has_grown() -> list[Path]:
            for stream in (STREAM, TOPIC):
                step(stream)
            self.cli("storage", "flush")
            return self.objects(kind)

        wait_for(has_grown, f"an object of the kind {kind}")
        self.cli("storage", "erase")
        server.terminate()
        return server

    def sweep(self, server: Server, paths: list[Path], remedy: Callable[[bool], None] = lambda _: None) -> None:
        self.assertTrue(paths)
        places, skipped = (server.directory, self.storage), shutil.ignore_patterns("reserve")
        for place in places:
            shutil.copytree(place, f"{place}.sound", ignore=skipped)
        sound = copy.deepcopy(self.acknowledged)
        for path, is_lost, recovers in itertools.product(paths, (False, True), (False, True)):
            with self.subTest(object=path.name, is_lost=is_lost, recovers=recovers):
                for place in places:
                    shutil.rmtree(place)
                    shutil.copytree(f"{place}.sound", place)
                self.acknowledged = copy.deepcopy(sound)
                path.unlink() if is_lost else flip(path, 70)
                self.recover(server, has_directory=False) if recovers else server.start()
                self.attempt("storage", "verify")
                self.count_both()
                remedy(recovers)
                self.write_both()
                for command in ("flush", "verify"):
                    self.cli("storage", command, "--timeout-seconds", "30")
                server.kill()
                server.start()
                self.count_both()
            server.close()

    def test_indexes(self) -> None:
        server = self.grow("index", lambda stream: self.write(5, 60_000, stream))
        self.sweep(server, self.objects("index"))

    def scale(self, stream: str, segments: int) -> None:
        self.cli("stream", "scale", stream, "--segments", str(segments))

    def test_shelves(self) -> None:
        def step(stream: str) -> None:
            for segments in (13, 11):
                self.scale(stream, segments)
                self.write(40, stream=stream)

        server = self.grow("shelf", step)
        self.sweep(server, self.objects("shelf"))

    def test_past_writers(self) -> None:
        def remedy(_: bool) -> None:
            for stream in (STREAM, TOPIC):
                self.scale(stream, 2)
                self.write(stream=stream)
                self.count(stream)
                self.cli("stream", "truncate", stream, "--at", "tail")
            self.acknowledged.clear()

        server = self.grow("past", lambda stream: [self.write(1, stream=stream) for _ in range(10)])
        self.sweep(server, self.objects("past"), remedy)

    def test_tables(self) -> None:
        server = self.start()
        earlier = self.objects("data")
        self.cli("table", "create", "s/table")
        for key in ("a", "b"):
            self.cli("table", "put", "s/table", key, "value")
            self.cli("storage", "flush")
        rows = self.cli("table", "list", "s/table")
        server.terminate()

        def remedy(recovers: bool) -> None:
            listed = self.attempt("table", "list", "s/table")
            if listed.out == rows:
                return
            self.assertTrue(recovers, listed)
            if listed.code == 0:
                self.assertIn("keys are lost", self.report)
            self.cli("table", "delete", "s/table")

        self.sweep(server, [path for path in self.objects("data") if path not in earlier], remedy)


class ImportTest(ServerCase, ClusterCase):
    def test_a_recovered_server_grows_into_a_cluster(self) -> None:
        server = self.start(inside=True)
        self.write_both()
        server.kill()
        self.recover(server)
        self.write_both()
        server.terminate()
        nodes = self.cluster("--containers", "1", count=2, log="built-in")
        command = ("cluster", "import", server.directory, "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        Path(server.directory, "restored").touch()
        self.refused(self.attempt(*command), 1, "Start its server once")
        server.start().terminate()
        self.cli(*command)
        self.controller = nodes.start().controllers
        self.write_both()
        self.cli("storage", "flush")
        self.count_both()


if __name__ == "__main__":
    store_plain()
    unittest.main()
