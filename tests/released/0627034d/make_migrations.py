# SPDX-License-Identifier: Apache-2.0
"""Made the archives of 0627034d whose meaning later versions must keep. See ../README.md. No test runs it."""

import collections
import json
import os
import subprocess
import unittest
from pathlib import Path

from confluent_kafka import ShareConsumer

from lib.harness import PATIENCE_S, Server, spawn, wait_for
from lib.released_case import ArchiveCase
from lib.releases import unpack
from lib.rest_client import Rest
from lib.topic_mirror import numbered
from lib.topic_retention import values, write

RELEASES = Path(__file__).parent.parent
OUT = Path(__file__).parent / "unfinished"
CENTURY_MS = 36_500 * 86_400_000
SIZE = ("--set", "retention.bytes=100000")
# By topic: the options of `stream update` that set its limits.
LIMITS = {
    "short-age": ("--set", "retention.ms=1000"),
    "long-age": ("--set", f"retention.ms={CENTURY_MS}"),
    "age-policy": ("--keep-at-least", "36000d", "--keep-at-most", "36500d"),
    "partition-size": SIZE,
    "large-keys": SIZE,
    "size-and-age": (*SIZE, "--set", f"retention.ms={CENTURY_MS}"),
    "whole-size": ("--retention", "100KB"),
    "at-most": ("--keep-at-most", "100KB"),
    "subscribed": ("--keep-at-least", "100KB", "--keep-at-most", "200KB"),
    "cleaned-size": SIZE,
    "cleaned-whole-size": ("--retention", "100KB"),
    "cleaned-long-age": ("--set", f"retention.ms={CENTURY_MS}"),
}
# By topic: the policy that it had as a stream.
CONVERTED = {"converted-size": "100KB", "converted-long-age": "36500d"}


def save(name: str, expected: dict[str, object]) -> None:
    """Writes one line for each key."""
    lines = (f" {json.dumps(key)}: {json.dumps(value)}" for key, value in expected.items())
    (OUT / f"{name}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def pack(directory: str, name: str) -> Path:
    archive, path = OUT / f"{name}.tar.xz", Path(directory)
    # With its origin file, an unpacked directory would count as restored, and its topics would skip offsets.
    left_out = ("--exclude=reserve", "--exclude=origin-*")
    subprocess.run(["tar", *left_out, "-cJf", archive, "-C", path.parent, path.name], check=True)
    return archive


class Samples(ArchiveCase):
    def begin(self) -> Server:
        server = self.start_server("data", retention_period="24h")
        self.cli("scope", "create", "shop")
        return server

    def write_keyed(self, stream: str, lines: list[str]) -> None:
        self.cli("write", stream, "--key-field", 1, stdin="\n".join(lines).encode())

    def test_groups(self) -> None:
        server = self.begin()
        rest = Rest(server.http)
        self.side.create("jobs", 1)
        self.write_keyed(
            "shop/jobs", [f"{key} {step}" for step in (1, 2) for key in ("held", "failing", "done", "dead")]
        )
        receipts = {}
        for group, *options in (
            ("lettered", "--dead-letters", "shop/failed"),
            ("bare",),
            ("limited", "--set", "share.delivery.count.limit=3"),
        ):
            times = ("--set", "share.record.lock.duration.ms=3600000", "--set", "millrace.share.retry.ms=1")
            self.cli("group", "create", f"shop/{group}", "jobs", "--share", "--order", "key", *times, *options)
            queue = {"scope": "shop", "id": group}

            def take() -> str:
                return rest("takeRecords", b"", wait="60s", **queue)["records"][0]["receipt"]

            held, failing, done, dead = take(), take(), take(), take()
            rest("settleRecords", {"release": [failing]}, **queue)
            rest("settleRecords", {"release": [take()], "accept": [done], "reject": [dead]}, **queue)
            self.wait_for_dead(group)
            receipts[group] = held

        # The consumer creates its group, which begins at the tail.
        self.side.create("news", 1)
        self.side.write("news", [{"value": "before the group"}])
        with ShareConsumer({"bootstrap.servers": self.brokers, "group.id": "implicit"}) as consumer:
            consumer.subscribe(["news"])
            wait_for(lambda: self.side.write("news", [{"value": "probe"}]) or consumer.poll(1), "the first record")
            self.side.write("news", [{"value": "last accepted"}])
            wait_for(lambda: b"last accepted" in [one.value() for one in consumer.poll(1)], "the last record")
            consumer.commit_sync()
        self.side.write("news", [{"key": "same", "value": f"waiting {number}"} for number in range(3)])

        self.side.create("orders", 2)
        self.side.write("orders", numbered(range(20), 2))
        modern = {"group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.partition.eof": False}
        with self.side.consumer("left", **modern) as left, self.side.consumer("running", **modern) as running:
            for consumer in (left, running):
                consumer.subscribe(["orders"])
                self.assertEqual(len(consumer.consume(20, PATIENCE_S)), 20)
                consumer.commit(asynchronous=False)
            left.close()
            self.side.write("orders", numbered(range(20, 24), 2))
            groups = (*receipts, "implicit", "left", "running")
            described = {name: self.cli_json("group", "describe", f"shop/{name}") for name in groups}
            server.kill()
            pack(server.directory, "groups")
            server.start()
        stable = ("type", "state", "member_count", "topics", "settings")
        save(
            "groups",
            {"receipts": receipts}
            | {name: {key: one[key] for key in stable if key in one} for name, one in described.items()},
        )

    def wait_for_dead(self, group: str) -> None:
        wait_for(lambda: self.cli_json("group", "describe", f"shop/{group}")["queue"]["dead_records"], "a dead record")

    def test_positions(self) -> None:
        server = self.begin()
        self.cli("stream", "create", "shop/merged", "--segments", 2)
        # A reader finishes the short segment 0, and stops inside segment 1. Their successor must wait for that one.
        self.write_keyed("shop/merged", [f"k1 {number}" for number in range(10)])
        self.write_keyed("shop/merged", [f"k2 {number:010000}" for number in range(1000)])
        lengths = [one["length"] for one in self.cli_json("stream", "describe", "shop/merged")["segments"]]
        self.assertTrue(0 < lengths[0] < lengths[1], lengths)
        self.cli("stream", "scale", "shop/merged", "--segments", 1)
        self.write_keyed("shop/merged", [f"{key} merged" for key in ("k1", "k2")])
        read = collections.defaultdict(collections.Counter)

        def advance(name: str, *options: object) -> None:
            lines = self.cli("read", "shop/merged", "--count", 100, *options).splitlines()
            read[name].update(line.split()[0].decode() for line in lines)

        advance("position", "--save-position", OUT / "position.txt")
        # A group completes a segment only after a while, so its reader must be slow.
        with spawn(
            "read", "shop/merged", "--group", "indexer", controller=self.controller, stdout=subprocess.PIPE, bufsize=0
        ) as reader:
            printed = bytearray()

            def has_finished_one() -> bool:
                printed.extend(reader.stdout.read(65_536))
                return "0.0@" not in self.cli_json("group", "describe", "shop/indexer")["streams"][0]["position"]

            wait_for(has_finished_one, "the end of segment 0", pause_s=0.05)
            reader.terminate()
            printed.extend(reader.stdout.read())
        read["group"].update(line.split()[0].decode() for line in printed.splitlines())
        (partial,) = self.cli_json("group", "checkpoint", "shop/indexer", "--save", OUT / "checkpoint")["positions"]
        self.assertRegex(partial, r"^shop/merged:0\.1@\d+$")
        advance("bookmark", "--bookmark", "whole")
        # A bookmark gets such a position from Flink, or from a program that takes over from a group.
        read["partial"].update(read["group"])
        advance("partial", "--bookmark", "partial", "--from", partial)
        stored = {
            one["bookmark"]: one["streams"][0]["position"]
            for one in self.cli_json("bookmark", "list", "shop")["bookmarks"]
        }
        self.assertNotIn("0.0@", stored["partial"])
        save("positions", {"read": read, "checkpoint": partial, "bookmarks": stored})
        server.kill()
        pack(server.directory, "positions")

    def test_large(self) -> None:
        server = self.begin()
        self.side.create("large", 1)
        self.cli("write", "shop/large", "--key", "k", stdin=b"before\n" + b"x" * 9_000_000 + b"\nafter\n")
        self.cli("storage", "flush")
        server.kill()
        pack(server.directory, "large")

    def exceed_limits(self) -> dict[str, dict[str, object]]:
        """No round of retention may run meanwhile. Returns each topic's limits, and its records by partition."""
        for topic in LIMITS:
            self.side.create(topic, 2, {"cleanup.policy": "compact,delete"} if topic.startswith("cleaned") else None)
            if topic == "subscribed":
                self.cli("group", "create", "shop/slow", topic, "--subscriber")
            if topic == "large-keys":
                records = [{"partition": 0, "key": key, "value": key[:8]} for key in values(range(300))]
                self.side.write(topic, records, **{"batch.num.messages": 10})
            else:
                write(self.side, topic, values(range(300)))
            write(self.side, topic, values(range(10)), 1)
        self.cli("storage", "erase")
        for topic, options in LIMITS.items():
            self.cli("stream", "update", f"shop/{topic}", *options)
        for topic, amount in CONVERTED.items():
            self.cli("stream", "create", f"shop/{topic}", "--retention", amount)
            self.cli("write", f"shop/{topic}", stdin=b"\n".join(values(range(250))))
            self.cli("stream", "update", f"shop/{topic}", "--partitions", 1, "--yes")
            write(self.side, topic, values(range(250, 300)))
        return {
            topic: {"limits": self.limits_of(topic), "written": self.counts_of(topic)} for topic in LIMITS | CONVERTED
        }

    def counts_of(self, topic: str) -> list[int]:
        return list(map(len, self.numbers_of(topic)))

    def save_kept(self, name: str, topics: dict[str, dict[str, object]]) -> None:
        """Adds what this release keeps once its retention runs."""
        for _ in range(4):
            self.pass_rounds()
        save(name, {topic: one | {"kept": self.counts_of(topic)} for topic, one in topics.items()})

    def test_limits(self) -> None:
        server = self.begin()
        topics = self.exceed_limits()
        server.kill()
        self.serve(pack(server.directory, "limits"))
        self.save_kept("limits", topics)

    def continue_cluster(self, release: str, level: int) -> str:
        """Starts an earlier release's cluster, which keeps its level, and replaces its content by an empty scope."""
        directory = unpack(RELEASES / release / "cluster.tar.xz", self.directory)
        self.start_cluster(directory, retention_period="24h")
        self.assertEqual(self.cli_json("cluster", "status")["level"], level)
        for scope in self.cli("scope", "list").decode().split():
            if not scope.startswith("_"):
                self.cli("scope", "delete", scope, "--recursive")
        self.cli("scope", "create", "shop")
        return directory

    def pack_cluster(self, directory: str, name: str) -> Path:
        self.cluster_script("stop", directory)
        for log in Path(directory).glob("*.log"):
            log.unlink()
        return pack(directory, name)

    def test_level_4(self) -> None:
        directory = self.continue_cluster("65bf9c0", 4)
        topics = self.exceed_limits()
        self.pack_cluster(directory, "level-4")
        # A start runs a round of retention at once, still at level 4. So a second cluster shows the rules of level 5.
        directory = self.continue_cluster("65bf9c0", 4)
        self.assertEqual(self.exceed_limits(), topics)
        self.cli("cluster", "finish-upgrade")
        self.cluster_script("stop", directory)
        self.start_cluster(directory)
        self.save_kept("level-4", topics)

    def test_level_2(self) -> None:
        directory = self.continue_cluster("a318d55", 2)
        self.cli("stream", "create", "shop/payments", "--segments", 2)
        self.write_keyed("shop/payments", [f"k{key} before" for key in range(10)])

        def begin(name: str) -> tuple[subprocess.Popen[bytes], str]:
            arguments = ("write", "shop/payments", "--key-field", "1", "--atomic", "--lease", "600s")
            writer = spawn(*arguments, controller=self.controller, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
            self.enterContext(writer)
            self.addCleanup(writer.kill)
            writer.stdin.write("".join(f"k{key} {name}\n" for key in range(10)).encode())
            writer.stdin.flush()
            wait_for(lambda: self.is_logged(directory, [f"k{key} {name}" for key in range(10)]), "the events")
            return writer, writer.stderr.readline().split()[1].decode()

        ids = {}
        for name in ("committed", "aborted", "unwanted", "older-epoch", "current-epoch"):
            if name == "current-epoch":
                self.cli("stream", "scale", "shop/payments", "--segments", 3)
            writer, ids[name] = begin(name)
            if name == "committed":
                writer.communicate()
            writer.kill()
        self.cli("transaction", "abort", "shop/payments", ids["aborted"])
        self.write_keyed("shop/payments", [f"k{key} after" for key in range(10)])

        # Level 2 keeps all epochs before a stream's head.
        self.cli("stream", "create", "shop/scaled")
        for epoch in range(1, 71):
            self.cli("stream", "scale", "shop/scaled", "--segments", 1 + epoch % 2)
        self.cli("stream", "truncate", "shop/scaled", "--at", "tail")
        self.write_keyed("shop/scaled", ["kept"])
        save(
            "level-2", {"transactions": ids, "epochs": len(self.cli_json("stream", "epochs", "shop/scaled")["epochs"])}
        )
        self.pack_cluster(directory, "level-2")

    def is_logged(self, directory: str, events: list[str]) -> bool:
        """No command reads an open transaction, so this looks into the files of all three nodes."""
        return all(
            subprocess.run(
                ["grep", "-rqF", "--exclude=reserve", event, os.path.join(directory, f"node{number}")]
            ).returncode
            == 0
            for event in events
            for number in (1, 2, 3)
        )


if __name__ == "__main__":
    unittest.main()
