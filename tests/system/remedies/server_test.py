# SPDX-License-Identifier: Apache-2.0
"""docs/operate/backup.md: the recovery of a standalone server, with a stream and a topic."""

import itertools
import json
import shutil
import unittest
from pathlib import Path

from lib import tiers
from lib.harness import Server, reserve_port, wait_for
from lib.kafka import kcat
from lib.loads import STREAM
from lib.nodes import ClusterCase
from lib.pages import commands_of, run_commands
from lib.remedies import RemedyCase, reasons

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
        report: str = run_commands(commands, {"data": server.directory, "storage": self.storage})
        server.start()
        return report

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

    @tiers.night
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
        self.cli("stream", "update", "s/raised", "--retention", "none")
        self.type("backup.md", "Recover a cluster", "millrace cluster resume-retention")
        self.wait_until_well(server)
        wait_for(lambda: len(self.cli("read", "s/limited").splitlines()) < 400, "retention", pause_s=0.2)
        self.count("s/raised")


@tiers.night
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
                        self.expect(self.cli("read", stream), kept)
                    self.cli("storage", "verify", "--timeout-seconds", "20")
                finally:
                    server.kill()


@tiers.night
class ImportTest(ServerCase, ClusterCase):
    def test_a_recovered_server_grows_into_a_cluster(self) -> None:
        server = self.start(inside=True)
        self.write_both()
        server.kill()
        self.recover(server)
        self.write_both()
        server.terminate()
        nodes = self.cluster("--containers", "1", count=2, log="built-in")
        self.cli("cluster", "import", server.directory, "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        self.controller = nodes.start().controllers
        self.write_both()
        self.cli("storage", "flush")
        self.count_both()


if __name__ == "__main__":
    unittest.main()
