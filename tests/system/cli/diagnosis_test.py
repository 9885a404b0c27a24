# SPDX-License-Identifier: Apache-2.0
"""The commands of docs/use/diagnosis.md: lag by segment, hot segments and keys, one key's events, and group skip."""

import json
import struct
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from lib import raw_frames
from lib.harness import PATIENCE_S, wait_for
from lib.kafka import KafkaCase, kcat
from lib.raw_frames import utf
from lib.shell_user import ShellTest


class StreamCase(ShellTest):
    SEGMENTS = 2

    def server(self, *_):
        return super().server("--sample-period-seconds", "1s", "--scaling-window-seconds", "1s")

    def events(self, *options):
        return [json.loads(line) for line in self.lines("read", "s/t", "--output", "json", *options)]

    def act_as_pravega(self, *updates):
        """Appends updates, each a type and its fields, to the state of s/g. Pravega's readers add no lease."""
        record = struct.pack(">i", 2)
        for kind, fields in updates:
            update = struct.pack(">BBBBBi", 0, kind, 0, 1, 0, len(fields)) + fields
            record += struct.pack(">i", len(update)) + update
        with closing(raw_frames.Connection(f"127.0.0.1:{self.running.ports[1]}")) as connection:
            writer = b"pravega's reader"
            connection.append(writer, max(0, connection.set_up("s/_RGg/0.#epoch.0", writer)) + 1, record)

    def join_as_pravega(self):
        self.act_as_pravega((2, utf("old")), (5, utf("old") + utf("s/t/0.#epoch.0")))


class LagTest(StreamCase):
    def test_each_segment_has_its_reader_its_lag_and_its_age(self):
        self.lines("group", "create", "s/g", "t")
        began_ms = int(time.time()) * 1000
        self.write(100)
        self.rescale("0-0.2,0.2-0.4,0.4-1")
        self.write(100)
        self.join_as_pravega()
        sizes = {}
        for event in self.events():
            sizes[event["segment"]] = sizes.get(event["segment"], 0) + 8 + len(event["payload"])

        group = self.json("group", "describe", "s/g")
        unread = [one for one in group["segments"] if one["unread_bytes"]]
        self.assertEqual({one["id"]: one["unread_bytes"] for one in unread}, sizes)
        for one in unread:
            self.assertTrue(began_ms - 1000 <= one["oldest_unread_ms"] <= time.time() * 1000, one)
        text = "\n".join(self.lines("group", "describe", "s/g"))
        self.assertRegex(text, rf"s/t +0\.0 +old +0 +{sizes[0]} +\d+ s\ns/t +0\.1 +\(unassigned\) .*\n.* \(waiting\) ")
        # The stream has three segments, but the group is still in the first two.
        self.assertEqual(group["usable_readers"], 2)
        series = 'millrace_groups_usable_readers_count{group="s/g",kind="reader"}'
        wait_for(lambda: self.running.metrics().get(series) == 2, "the metric", pause_s=0.1)

    def test_merges_wait_for_a_reader_of_pravega_that_is_epochs_behind(self):
        self.lines("stream", "create", "s/twin", "--segments", "2")
        self.lines("group", "create", "s/g", "t")
        self.lines("group", "create", "s/twins", "twin")
        self.join_as_pravega()
        for stream in ("s/t", "s/twin"):
            for count in "345":
                self.lines("stream", "scale", stream, "--segments", count)
        # A round that has seen this group has also seen the scales.
        self.lines("group", "create", "s/last", "t")
        wait_for(lambda: any('"s/last"' in name for name in self.running.metrics()), "a sample", pause_s=0.1)
        for stream in ("s/t", "s/twin"):
            self.lines("stream", "update", stream, "--min-segments", "1", "--target-rate", "1000events/s")
            self.write(1, stream)

        def width(stream):
            return len(self.json("stream", "describe", stream)["segments"])

        wait_for(lambda: width("s/twin") == 1, "a merge of the stream without such a reader", pause_s=0.2)
        self.assertEqual(width("s/t"), 5)
        self.lines("group", "remove-reader", "s/g", "old")
        wait_for(lambda: width("s/t") == 1, "the merge", pause_s=0.2)


class KeyTest(StreamCase):
    def test_a_key_is_read_from_its_segments_alone(self):
        written = self.write(500)
        for ranges in ("0-0.1,0.1-0.4,0.4-0.7,0.7-1", "0-0.3,0.3-1"):
            self.rescale(ranges)
            written += self.write(500)
        everything = self.events()
        segments = {one["segment"] for one in everything if one["payload"].startswith("key7 ")}
        self.assertEqual(len(segments), 3)
        result = self.done(self.cli("read", "s/t", "--key", "key7", "--output", "json"))
        self.assertIn("includes other keys", result.err)
        found = [json.loads(line) for line in result.out.splitlines()]
        self.assertCountEqual(found, [one for one in everything if one["segment"] in segments])
        own = [line for line in written if line.startswith("key7 ")]
        self.assertEqual([one["payload"] for one in found if one["payload"] in own], own)

        self.assertEqual(
            self.json("stream", "locate", "s/t", "key7")["keys"], [{"key": "key7", "segment": max(segments)}]
        )
        self.assertEqual(self.events("--segment", "0.1"), [one for one in everything if one["segment"] == 1])
        self.refused(self.cli("read", "s/t", "--segment", "0.9"), 1, "no segment 0.9 of s/t")
        self.refused(self.cli("read", "s/t", "--segment", "x"), 2, "not a segment id")
        self.refused(self.cli("read", "s/t", "--key", "k", "--group", "g"), 2, "--group")
        self.refused(self.cli("stream", "keys", "s/t"), 1, "no topic")

    def test_the_hot_segment_is_marked(self):
        hot = self.json("stream", "locate", "s/t", "hot")["keys"][0]["segment"]

        def marked():
            self.lines("write", "s/t", "--key", "hot", stdin=b"x\n" * 500)
            segments = self.json("stream", "describe", "s/t", "--rates")["segments"]
            return [one["id"] for one in segments if one["hot"] and one["events_per_second"] > 0]

        self.assertEqual(wait_for(marked, "a hot segment", pause_s=0.1), [hot])
        for command in (("top", "--count", "1"), ("stream", "describe", "s/t", "--rates")):

            def row():
                marked()
                return [line for line in self.lines(*command) if line.endswith(" hot")]

            self.assertIn(f"0.{hot} ", wait_for(row, f"the mark in {command}", pause_s=0.1)[0])

    def test_messages_name_segments_as_the_tables_do(self):
        self.write(100)
        result = self.cli("read", "s/t", "--from", "s/t:0.0@0,0.1@3")
        self.refused(result, 1, "offset 3 of segment 0.1 of s/t. Check the offset")
        self.lines("stream", "create", "s/c", "--partitions", "1", "--set", "cleanup.policy=compact")
        result = self.cli("write", "s/c", stdin=b"keyless")
        self.refused(result, 1, "segment 0.0 of s/c", "compacted")
        self.assertNotIn("#epoch", result.err)
        self.lines("group", "create", "s/g", "t")
        self.refused(self.cli("group", "update", "s/g", "--order", "key"), 1, "s/g is a reader group")


class TopicTest(KafkaCase):
    def test_a_key_is_found_whoever_chose_its_partition(self):
        server = self.kafka_server()
        self.create_topic("t", 3)
        written = []

        def write_all_ways():
            for options in ((), *(("-p", partition) for partition in range(3))):
                lines = [f"k{n % 30}:k{n % 30} {len(written) + n}" for n in range(90)]
                kcat(self.brokers, "-P", "-t", "t", "-K:", *options, stdin="\n".join(lines).encode())
                written.extend(line.partition(":")[2] for line in lines)
            own = [f"k7 {len(written) + n}" for n in range(5)]
            self.cli("write", "kafka/t", "--key-field", "1", stdin="\n".join(own).encode())
            written.extend(own)

        write_all_ways()
        self.cli("stream", "update", "kafka/t", "--partitions", 4)
        self.cli("stream", "scale", "kafka/t", "--segments", 16)
        write_all_ways()
        for key in ("k7", "k8", "absent"):
            found = self.cli("read", "kafka/t", "--key", key).decode().splitlines()
            self.assertCountEqual(found, [line for line in written if line.startswith(key + " ")])

        newest = json.loads(self.cli("read", "kafka/t", "--key", "k7", "-o", "json").splitlines()[-1])
        counts = self.cli_json("stream", "keys", "kafka/t", "--top", 2)
        self.assertEqual(counts["records"], len(written))
        self.assertEqual([(one["key"], one["records"]) for one in counts["keys"]], [("k7", 34), ("k0", 24)])
        in_segment = self.cli("read", "kafka/t", "--segment", newest["segment"]).splitlines()
        counts = self.cli_json("stream", "keys", "kafka/t", "--segment", newest["segment"])
        self.assertEqual(counts["records"], len(in_segment))

        self.cli("write", "kafka/t", "--key", "new", stdin=b"first")
        place = self.cli_json("stream", "locate", "kafka/t", "new")["keys"][0]
        self.assertEqual(self.cli_json("read", "kafka/t", "--key", "new")["segment"], place["segment"])
        self.assertIn(b"first", kcat(self.brokers, "-C", "-t", "t", "-p", place["partition"], "-e").split())

        command = [
            server.executable,
            "read",
            "kafka/t",
            "--key",
            "new",
            "-f",
            "-n",
            "2",
            "--controller",
            self.controller,
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as follower:
            self.addCleanup(follower.kill)
            self.assertEqual(follower.stdout.readline(), b"first\n")
            self.cli("write", "kafka/t", "--key-field", "1", stdin=b"k7 other\nnew second")
            self.assertEqual(follower.communicate(timeout=PATIENCE_S)[0], b"new second\n")

    def test_the_count_of_keys_forgets_large_rare_ones(self):
        self.kafka_server()
        self.create_topic("t", 1)
        lines = b"".join(b"%d%s v\nhot v\n" % (n, b"k" * 500_000) for n in range(70))
        self.cli("write", "kafka/t", "--key-field", "1", stdin=lines)
        keys = self.cli_json("stream", "keys", "kafka/t", "--top", 100)["keys"]
        self.assertEqual((keys[0]["key"], keys[0]["records"]), ("hot", 70))
        self.assertLess(len(keys), 10)


class SkipTest(StreamCase):
    SEGMENTS = 1

    def setUp(self):
        super().setUp()
        self.lines("group", "create", "s/g", "t")
        self.lines("write", "s/t", stdin=b"a\nsame\nsame\nsame\nz")
        self.places = [f"0.0@{one['offset']}" for one in self.events()]

    def skip(self, index):
        return self.cli("group", "skip", "s/g", self.places[index])

    def test_racing_and_repeated_commands_pass_one_event(self):
        for index, printed in ((0, b"a\n"), (2, b"same\n"), (4, b"z\n")):
            with ThreadPoolExecutor(4) as pool:
                self.assertEqual([self.done(one).out for one in pool.map(self.skip, [index] * 4)], [printed] * 4)
            got = [f"0.0@{one['offset']}" for one in self.events("--group", "g")]
            self.assertEqual(got, self.places[:index] + self.places[index + 1 :])
            self.assertEqual(self.json("group", "describe", "s/g")["unread_bytes"], 0)
            self.assertIn("already skips", self.done(self.skip(index)).err)
            self.refused(self.skip(1), 1, "no unread event")
            self.lines("group", "reset", "s/g", "--to", "head")

    def test_a_running_reader_passes_an_event_that_it_has_buffered(self):
        # The reader blocks in its output, long before the last events.
        self.lines("write", "s/t", stdin=(b"x" * 999 + b"\n") * 4000 + b"bad\nlast")
        bad = self.events("--last", "2")[0]
        reader = self.start("read", "s/t", "--group", "g", "--reader", "r", stdout=subprocess.PIPE)
        self.assertEqual(reader.stdout.readline(), b"a\n")
        self.assertEqual(self.lines("group", "skip", "s/g", f"{bad['segment']}@{bad['offset']}"), ["bad"])
        # The reader's next record shows that it has read the group's state.
        with closing(raw_frames.Connection(f"127.0.0.1:{self.running.ports[1]}")) as connection:
            before = connection.info("s/_RGg/0.#epoch.0")
            wait_for(lambda: connection.info("s/_RGg/0.#epoch.0") != before, "a heartbeat", pause_s=0.05)
        rest = reader.stdout.read().splitlines()
        self.assertEqual((len(rest), rest[-2:]), (4005, [b"x" * 999, b"last"]))

    def test_a_reader_of_pravega_must_have_left_at_the_event(self):
        self.join_as_pravega()
        self.refused(self.skip(0), 1, "readers of Pravega")
        self.lines("group", "remove-reader", "s/g", "old")
        self.act_as_pravega((2, utf("other")))
        self.refused(self.skip(1), 1, "readers of Pravega")
        for _ in range(2):
            self.assertEqual(self.done(self.skip(0)).out, b"a\n")
            self.assertEqual(self.json("group", "describe", "s/g")["unassigned"][0]["offset"], 9)

    def test_another_event_at_a_skipped_place_is_delivered(self):
        self.act_as_pravega((6, utf("#skip.s/t/0@9~12345") + struct.pack(">q", 30_000)))
        self.assertEqual(len(self.lines("read", "s/t", "--group", "g")), 5)

    def test_a_queue_has_another_remedy(self):
        self.lines("stream", "create", "s/jobs", "--partitions", "1")
        self.lines("group", "create", "s/q", "jobs", "--share")
        self.refused(self.cli("group", "skip", "s/q", "0.0@0"), 1, "is a queue", "group update s/q --dead-letters")
        self.refused(self.cli("group", "skip", "s/none", "0.0@0"), 1, "does not exist")

    def test_a_wrong_place_changes_nothing(self):
        before = self.json("group", "describe", "s/g")
        self.lines("stream", "create", "s/other")
        self.lines("write", "s/other", stdin=b"foreign")
        for words, code, message in (
            (("0.0@3",), 1, "no event begins at offset 3 of segment 0.0 of s/t"),
            (("0.0@9999",), 1, "no event begins"),
            (("0.7@0",), 1, "no event begins"),
            (("0.0@0", "--stream", "other"), 1, "no unread event"),
            (("0.0",), 2, "SEGMENT@OFFSET"),
            (("0.0@-1",), 2, "SEGMENT@OFFSET"),
        ):
            self.refused(self.cli("group", "skip", "s/g", *words), code, message)
        self.assertEqual(self.json("group", "describe", "s/g")["streams"], before["streams"])
        self.assertEqual(len(self.lines("read", "s/t", "--group", "g")), 5)


if __name__ == "__main__":
    unittest.main()
