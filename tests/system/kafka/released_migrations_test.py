# SPDX-License-Identifier: Apache-2.0
"""The queues, groups, limits, positions and users that 0.6 stored keep their meaning. See tests/released/README.md."""

import json
import unittest
import uuid

from confluent_kafka import ShareConsumer

from lib import ROOT
from lib.harness import PATIENCE_S, run, wait_for
from lib.kafka import NO_DELAY, kcat
from lib.nodes import needs_zookeeper
from lib.raw_calls import OK, Http2, field, fields
from lib.released_case import ArchiveCase
from lib.releases import KEEP_OFFSETS, is_part_of, unpack
from lib.rest_client import Rest
from lib.secure import Secrets, write_private
from lib.topic_retention import shrunk, values, write

RELEASE = ROOT / "tests/released/0627034d"
SAMPLES = RELEASE / "unfinished"


def expected(name):
    return json.loads((SAMPLES / f"{name}.json").read_text())


class GroupsTest(ArchiveCase):
    def setUp(self):
        super().setUp()
        self.running = self.serve(SAMPLES / "groups.tar.xz")
        self.rest, self.groups = Rest(self.running.http), expected("groups")
        self.receipts = self.groups.pop("receipts")

    def take(self, group, count):
        """Returns the records by their values."""
        taken = {}

        def has_enough():
            records = self.rest("takeRecords", b"", limit=10, wait="1s", scope="shop", id=group)["records"]
            taken.update({one["text"]: one for one in records})
            return len(taken) >= count

        wait_for(has_enough, f"{count} records of {group}")
        return taken

    def settle(self, group, verdict, receipt):
        self.assertEqual(self.rest("settleRecords", {verdict: [receipt]}, scope="shop", id=group)["done"], [receipt])

    def test_a_queue_keeps_its_locks_its_deliveries_and_its_dead_records(self):
        for group, held in self.receipts.items():
            with self.subTest(group):
                taken = self.take(group, 3)
                deliveries = {text: one["deliveries"] for text, one in taken.items()}
                self.assertEqual(deliveries, {"failing 1": 3, "done 2": 1, "dead 2": 1})
                queue = self.cli_json("group", "describe", f"shop/{group}")["queue"]
                self.assertEqual((queue["locked_records"], queue["dead_records"]), (4, 1))
                self.settle(group, "accept", held)
                self.assertEqual(list(self.take(group, 1)), ["held 2"])
                self.settle(group, "release", taken["failing 1"]["receipt"])
                following = [(text, one["deliveries"]) for text, one in self.take(group, 1).items()]
                self.assertEqual(following, [("failing 2", 1) if group == "limited" else ("failing 1", 4)])
        self.assertEqual(self.events("failed"), [b"dead 1"])

    def test_only_a_queue_with_dead_letters_gives_up_after_five_deliveries(self):
        for group, after_five in (("bare", ("failing 1", 6)), ("lettered", ("failing 2", 1))):
            record = self.take(group, 3)["failing 1"]
            for _ in range(3):
                self.settle(group, "release", record["receipt"])
                (record,) = self.take(group, 1).values()
            self.assertEqual((record["text"], record["deliveries"]), after_five)

    def test_the_groups_of_kafkas_consumers_keep_their_settings_and_go_on(self):
        for name, released in self.groups.items():
            described = self.cli_json("group", "describe", f"shop/{name}")
            self.assertTrue(is_part_of(released, described), described)
        for name in ("left", "running"):
            self.assertEqual([offset for offset, _ in self.side.committed(name, "orders")], [10, 10])
        with self.side.consumer("left", **{"group.protocol": "consumer", "enable.partition.eof": False}) as consumer:
            consumer.subscribe(["orders"])
            unread = [one.value() for one in consumer.consume(4, PATIENCE_S)]
        self.assertCountEqual(unread, [b"value %d" % number for number in range(20, 24)])

        # The group has no order, so one worker gets all records of a key at once.
        taken = self.take("implicit", 3)
        self.assertEqual(list(taken), [f"waiting {number}" for number in range(3)])
        self.settle("implicit", "release", taken["waiting 1"]["receipt"])
        with ShareConsumer({"bootstrap.servers": self.brokers, "group.id": "implicit", "log_level": 0}) as consumer:
            consumer.subscribe(["news"])
            again = wait_for(lambda: consumer.poll(0.1), "the released record")
            self.assertEqual([one.value() for one in again], [b"waiting 1"])


class PositionsTest(ArchiveCase):
    def test_each_position_gives_exactly_the_unread_events_in_order(self):
        self.serve(SAMPLES / "positions.tar.xz")
        read = expected("positions")["read"]
        written = {"k1": [b"%d" % n for n in range(10)], "k2": [b"%010000d" % n for n in range(1000)]}

        def check(name, *options):
            lines = [line.split() for line in self.events("merged", *options)]
            for key, events in written.items():
                unread = [*events[read[name][key] :], b"merged"]
                self.assertTrue([event for one, event in lines if one == key.encode()] == unread, (options, key))

        check("position", "--from", f"@{SAMPLES / 'position.txt'}")
        self.refused(
            run("read", "shop/merged", "--from", expected("positions")["checkpoint"], controller=self.controller),
            1,
            "use shop/merged:0.0@120,0.1@80088",
        )
        # The group has finished segment 0, whose successor waits.
        complete = self.cli_json("group", "checkpoint", "shop/indexer")["positions"][0]
        self.assertRegex(complete, r"^shop/merged:0\.0@120,0\.1@80088~[0-9a-f]{12}$")
        check("group", "--from", complete)
        check("bookmark", "--bookmark", "whole")
        check("partial", "--bookmark", "partial")
        check("group", "--group", "indexer")
        self.cli("group", "reset", "shop/indexer", "--checkpoint", SAMPLES / "checkpoint")
        check("group", "--group", "indexer")


class LargeEventTest(ArchiveCase):
    def test_a_topics_large_event_reaches_stream_readers_and_stops_no_consumer(self):
        self.serve(SAMPLES / "large.tar.xz")
        self.assertTrue(self.events("large") == [b"before", b"x" * 9_000_000, b"after"])
        (records,) = self.side.read("large")
        self.assertEqual([one.value for one in records], [b"before", b"", b"after"])
        self.assertIn("millrace.omitted", dict(records[1].headers))


class UsersTest(ArchiveCase):
    def test_a_prefix_a_reader_and_scram_keys_grant_what_they_did(self):
        self.secrets = secrets = Secrets(self.path("secrets"))
        secrets.passwords = {name: f"sample-{name}" for name in ("web", "intern")}
        write_private(secrets.users, (RELEASE / "users").read_text())
        data = unpack(RELEASE / "standalone.tar.xz", self.directory)
        self.kafka_server("--config", RELEASE / "standalone.conf", *NO_DELAY, *KEEP_OFFSETS, name=data)

        def attempt(user, command):
            return secrets.run(self.controller, *command.split(), user=user, stdin=b"x")

        self.done(attempt("web", "write kafka/web.orders"))
        self.refused(attempt("web", "write kafka/clicks"), 1, "needs APPEND")
        self.refused(attempt("web", "read kafka/paid"), 1, "needs READ")
        # The group is older than the user, and --read has allowed all groups of the scope.
        self.assertEqual(self.done(attempt("intern", "read old/keyed --group indexer")).out.count(b"\n"), 20_000)
        self.done(attempt("intern", "read old/keyed --group mine --count 1"))
        self.refused(attempt("intern", "group delete old/indexer"), 1, "is not the owner")
        self.done(attempt("intern", "group delete old/mine"))
        self.refused(attempt("intern", "write old/keyed"), 1, "needs APPEND")
        self.refused(attempt("intern", "read old/auto"), 1, "needs READ")
        for bits in (256, 512):
            login = {"sasl.mechanism": f"SCRAM-SHA-{bits}", "sasl.username": "web", "sasl.password": "sample-web"}
            settings = self.properties(
                "kcat", login | {"security.protocol": "sasl_ssl", "ssl.ca.location": secrets.pem}
            )
            options = ("-F", settings, "-X", "fetch.wait.max.ms=10", "-G", f"web_{bits}", "-o", "beginning", "-e")
            self.assertEqual(len(kcat(self.brokers, *options, "-f", "%o ", "clicks").split()), 2000)


class LimitsCase(ArchiveCase):
    def assert_shows(self, released, shown):
        """A size for the whole topic has its own setting instead of a share."""
        policy, settings = released["retention"], dict(released["settings"])
        self.assertEqual({bound: shown["retention"][bound] for bound in policy}, policy)
        if any(name.startswith("millrace.retention.") and name.endswith(".bytes") for name in shown["settings"]):
            del settings["retention.bytes"]
            self.assertNotIn("retention.bytes", shown["settings"])
        self.assertTrue(is_part_of(settings, shown["settings"]), shown)

    def assert_keeps(self, topics):
        """Each partition has its newest records without a hole, and at least as many as 0.6 kept."""
        # numbers_of() fails if the start moves while it reads, so the records with a short life must go first.
        for partition in range(2):
            shrunk(self.side, "short-age", 0, partition)
        self.pass_rounds()
        for topic, released in topics.items():
            with self.subTest(topic):
                self.assert_shows(released["limits"], self.limits_of(topic))
                for numbers, written, kept in zip(
                    self.numbers_of(topic), released["written"], released["kept"], strict=True
                ):
                    self.assertEqual(numbers, list(range(written - max(kept, len(numbers)), written)))

    def assert_limits_apply(self, topics):
        self.assertEqual(self.numbers_of("short-age"), [[], []])
        sized = [topic for topic, one in topics.items() if "retention.bytes" in one["limits"]["settings"]]
        for topic in sized:
            write(self.side, topic, values(range(300, 900)))
        for topic in sized:
            shrunk(self.side, topic, 600)
        # That may have been a round in the midst of the writes, and then the next one moves the start again.
        self.pass_rounds()
        for topic in sized:
            numbers = self.numbers_of(topic)[0]
            self.assertGreaterEqual(numbers[0], 300, topic)
            self.assertEqual(numbers, list(range(900 - max(80, len(numbers)), 900)), topic)


class LimitsTest(LimitsCase):
    def test_each_kind_of_limit_keeps_what_it_kept_and_still_applies(self):
        self.serve(SAMPLES / "limits.tar.xz")
        self.assert_keeps(expected("limits"))
        self.assert_limits_apply(expected("limits"))


@needs_zookeeper
class OldLevelsTest(LimitsCase):
    def test_the_limits_of_level_4_keep_what_they_kept_and_still_apply(self):
        self.start_cluster(unpack(SAMPLES / "level-4.tar.xz", self.directory))
        self.assert_keeps(expected("level-4"))
        self.cli("cluster", "finish-upgrade")
        self.assert_keeps(expected("level-4"))
        # As in 0.6, such an old size reaches cleaned records only once it is set anew.
        for topic in ("cleaned-size", "cleaned-whole-size"):
            self.cli("stream", "update", f"shop/{topic}", "--set", "millrace.retention.topic.bytes=99999")
        self.assert_limits_apply(expected("level-4"))

    def status(self, transaction):
        return self.cli_json("transaction", "status", "shop/payments", transaction)["status"]

    def commit(self, transaction):
        calls = Http2(self.controller.split(",")[0])
        self.addCleanup(calls.close)
        high, low = divmod(uuid.UUID(transaction).int, 2**64)
        stream = field(1, "shop") + field(2, "payments")
        reply = calls.call("commitTransaction", field(1, stream) + field(2, field(1, high) + field(2, low)))
        self.assertEqual((reply.status, fields(reply.message)[1]), (OK, []), reply)
        wait_for(lambda: self.status(transaction) == "committed", "the commit", pause_s=0.1)

    def test_the_transactions_of_level_2_end_and_its_old_epochs_go(self):
        released = expected("level-2")
        ids = released["transactions"]
        self.start_cluster(unpack(SAMPLES / "level-2.tar.xz", self.directory), epochs_before_head="1")
        statuses = {name: self.status(one) for name, one in ids.items()}
        self.assertEqual(statuses, dict.fromkeys(ids, "open") | {"committed": "committed", "aborted": "aborted"})
        self.commit(ids["current-epoch"])
        self.cli("cluster", "finish-upgrade")
        self.commit(ids["older-epoch"])
        self.cli("transaction", "abort", "shop/payments", ids["unwanted"])
        wait_for(lambda: self.status(ids["unwanted"]) == "aborted", "the abort", pause_s=0.1)
        steps = ("before", "committed", "after", "current-epoch", "older-epoch")
        by_key = sorted(self.events("payments"), key=lambda event: event.split()[0])
        self.assertEqual(by_key, [f"k{key} {step}".encode() for key in range(10) for step in steps])

        def epochs():
            return [one["epoch"] for one in self.cli_json("stream", "epochs", "shop/scaled")["epochs"]]

        # Epochs go in chunks of 64.
        wait_for(lambda: epochs() == list(range(64, released["epochs"])), "the old epochs to go", pause_s=0.2)
        self.assertEqual(self.events("scaled"), [b"kept"])


if __name__ == "__main__":
    unittest.main()
