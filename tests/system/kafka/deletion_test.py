# SPDX-License-Identifier: Apache-2.0
"""A truncation of a topic takes the same records from Kafka's consumers and from stream clients."""

import json
import subprocess
import unittest
import urllib.request

from lib.erasure import files_with
from lib.harness import PATIENCE_S, run, spawn
from lib.raw_frames import Connection, Refused
from lib.topic_retention import LIMIT, RetentionCase, abort, begin, consumed, overlap, send, shrunk, values, write


class DeletionTest(RetentionCase):
    def test_the_tail_takes_cleaned_and_aborted_records(self) -> None:
        for topic in ("cli", "rest"):
            self.side.create(topic, 1, {"cleanup.policy": "compact,delete"})
            write(self.side, topic, [b"secret-cleaned"])
        self.cli("storage", "erase")
        abort(self.side, "cli", [b"secret-aborted"])
        self.cli("stream", "truncate", "shop/cli", "--at", "tail")
        url = f"http://{self.running.http}/api/v1/streams/shop/rest/truncate"
        request = urllib.request.Request(url, json.dumps({"at": "tail"}).encode(), {"Content-Type": "application/json"})
        urllib.request.urlopen(request, timeout=PATIENCE_S).close()
        for topic in ("cli", "rest"):
            self.assert_holds(topic, [])
        self.cli("storage", "erase")
        self.assertEqual(files_with([b"secret-"], self.running.directory), set())

    def test_a_deletion_reaches_the_records_that_retention_leaves_to_pravegas_readers(self) -> None:
        self.side.create("t", 1)
        overlap(self.side, "t")
        self.side.change("t", "retention.bytes", str(LIMIT))
        start = 240 - len(shrunk(self.side, "t", 215))
        port = Connection(self.running.segmentstore)
        self.addCleanup(port.close)
        segment = "shop/t/0.#epoch.0"
        _, end, head = port.info(segment)
        self.assertIn(b"<10>", port.read_all(segment, end - head, head))
        self.side.truncate("t", 0, start)
        with self.assertRaisesRegex(Refused, "are deleted"):
            port.read_all(segment, end - head, head)
        self.assert_holds("t", values(range(start, 240)))

    def test_a_cut_inside_a_transaction_is_exact_for_all_readers(self) -> None:
        self.side.create("t", 1)
        producer = begin(self.side, "t")
        send(producer, "t", values(range(100)))
        producer.commit_transaction(PATIENCE_S)
        self.events("t", "--count", 15, "--save-position", self.path("here"))
        self.cli("stream", "truncate", "shop/t", "--at", "@" + self.path("here"))
        self.assert_holds("t", values(range(15, 100)))
        for offset in (55, 100):
            self.side.truncate("t", 0, offset)
            self.assert_holds("t", values(range(offset, 100)))
            self.cli("storage", "erase")
            self.assertEqual(self.side.bounds("t"), [(offset, 101)])
            self.assertEqual(files_with(values([offset - 1], 8), self.running.directory), set())
        self.running.kill()
        self.done(run("admin", "verify", self.running.directory))

    def test_a_reader_from_the_head_reports_only_later_deletions(self) -> None:
        # These exceed the read-ahead of 16 MiB, so a full pipe holds the reader in the first segment.
        old, new = values(range(40), 500_000), values(range(40, 50))
        self.side.create("t", 1)
        write(self.side, "t", old, batch=1)
        self.cli("stream", "update", "shop/t", "--partitions", 2)
        self.assertEqual(self.side.partitions("t"), 2)  # refreshes the admin client's metadata
        write(self.side, "t", new, 1)
        self.side.truncate("t", 1, 3)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "bufsize": 0}
        early = self.enterContext(spawn("read", "shop/t", controller=self.controller, **pipes))
        self.addCleanup(early.kill)
        first = early.stdout.read(1)
        self.side.truncate("t", 1, 6)
        rest, warnings = early.communicate(timeout=PATIENCE_S)
        self.assertEqual((early.returncode, warnings.count(b"truncated away")), (1, 1), warnings)
        late = self.done(run("read", "shop/t", controller=self.controller))
        self.assertEqual(late.err, "")
        for out in (first + rest, late.out):
            self.assertEqual([line[:8] for line in out.splitlines()], [value[:8] for value in old + new[6:]])

    def test_groups_and_http_report_only_the_deletions_since_their_start(self) -> None:
        def page(topic: str, start: str) -> dict:
            url = f"http://{self.running.http}/api/v1/streams/shop/{topic}/page?from={start}&limit=1"
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as reply:
                return json.load(reply)

        def pages_are_truncated(topic: str, start: str) -> bool:
            one = page(topic, start)
            return one["truncated"] or (not one["at_tail"] and pages_are_truncated(topic, one["position"]))

        starts = {}
        for topic in ("grown", "late", "cleaned"):
            self.side.create(topic, 1)
            self.cli("group", "create", f"shop/early-{topic}", topic)
            starts[topic] = page(topic, "head")["position"]
        write(self.side, "grown", values(range(1)))
        self.cli("stream", "update", "shop/grown", "--partitions", 2)
        self.assertEqual(self.side.partitions("grown"), 2)
        write(self.side, "grown", values(range(1, 6)), 1)
        for topic in ("late", "cleaned"):
            producer = begin(self.side, topic)
            send(producer, topic, values(range(5)))
            write(self.side, topic, values(range(5, 6)))
            producer.commit_transaction(PATIENCE_S)
        self.side.change("cleaned", "cleanup.policy", "compact,delete")
        self.cli("storage", "erase")
        for topic, start in starts.items():
            with self.subTest(topic):
                self.side.truncate(topic, int(topic == "grown"), 3)
                self.cli("group", "create", f"shop/new-{topic}", topic)
                early = run("read", f"shop/{topic}", "--group", f"early-{topic}", controller=self.controller)
                self.refused(early, 1, "truncat")
                kept = self.events(topic, "--group", f"new-{topic}")
                self.assertEqual((len(kept), early.out.splitlines()), (3, kept))
                self.cli("group", "reset", f"shop/early-{topic}", "--to", "head")
                self.assertEqual(self.events(topic, "--group", f"early-{topic}"), kept)
                self.assertEqual([pages_are_truncated(topic, one) for one in (start, "head")], [True, False])

    def test_the_command_prints_the_head_that_a_position_leaves(self) -> None:
        self.side.create("t", 1)
        self.cli("stream", "scale", "shop/t", "--segments", 4)
        write(self.side, "t", values(range(1000), 10))
        read = self.events("t", "--count", 900, "--save-position", self.path("here"))
        first = next(number for number, value in enumerate(values(range(1000), 10)) if value not in read)
        truncate = ("stream", "truncate", "shop/t", "--at", "@" + self.path("here"), "--yes", "--output", "json")
        done = self.done(run(*truncate, controller=self.controller))
        self.assertIn("earlier records may remain", done.err)
        self.assert_holds("t", values(range(first, 1000), 10))
        self.assertCountEqual(self.events("t", "--from", json.loads(done.out)["head"]), self.events("t"))

    def test_a_time_takes_cleaned_records_only_if_all_are_older(self) -> None:
        self.side.create("t", 1, {"cleanup.policy": "compact,delete"})
        times = []
        for value in (b"old", b"new"):
            write(self.side, "t", [value])
            times.append(self.time_after_all("t"))
        self.cli("storage", "erase")
        write(self.side, "t", [b"newest"])
        for _ in range(2):
            done = self.done(run("stream", "truncate", "shop/t", "--at", times[0], controller=self.controller))
            self.assertIn("remain", done.err)
        self.assertEqual(consumed(self.side, "t"), [b"old", b"new", b"newest"])
        self.cli("stream", "truncate", "shop/t", "--at", times[1])
        self.assert_holds("t", [b"newest"])

    def test_a_cut_keeps_a_later_commit_for_all_readers_also_after_a_cleaning(self) -> None:
        self.side.create("t", 1, {"cleanup.policy": "compact,delete"})
        producer = begin(self.side, "late")
        send(producer, "t", values([0]))
        write(self.side, "t", values([1, 2]))
        producer.commit_transaction(PATIENCE_S)
        self.events("t", "--count", 1, "--save-position", self.path("here"))
        self.cli("stream", "truncate", "shop/t", "--at", "@" + self.path("here"))
        self.cli("storage", "erase")
        self.assert_holds("t", values(range(3)))

    def test_delete_records_is_exact_in_a_prelude_that_has_scaled(self) -> None:
        self.cli("stream", "create", "shop/t", "--segments", 2)
        scales = (
            ("0.0", "0-0.25,0.25-0.5"),
            ("0.1", "0.5-0.75,0.75-1"),
            ("1.3,2.4", "0.25-0.75"),
            ("1.2,3.6", "0-0.1,0.1-0.75"),
        )
        for step, (seal, ranges) in enumerate(scales):
            self.cli("stream", "scale", "shop/t", "--seal", seal, "--ranges", ranges)
            lines = b"\n".join(values(range(30 * step, 30 * step + 30), 8))
            self.cli("write", "shop/t", "--key-field", 1, stdin=lines)
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        (records,) = self.side.read("t")
        for first in range(10, 120, 25):
            self.side.truncate("t", 0, records[first].offset)
            self.assert_holds("t", [one.value for one in records[first:]])


if __name__ == "__main__":
    unittest.main()
