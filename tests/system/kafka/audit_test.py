# SPDX-License-Identifier: Apache-2.0
"""Two teams on the Kafka port: what the audit log records of them, and what they learn of each other."""

import json
import struct
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.harness import connect, wait_for
from lib.kafka import KafkaCase
from lib.raw_calls import OK, PERMISSION_DENIED, field, fields, varint
from lib.rest_client import Rest
from lib.secure import Secrets, owner_of

LIST_OFFSETS, METADATA, OFFSET_COMMIT, HANDSHAKE, CREATE_TOPICS, DELETE_TOPICS = 2, 3, 8, 17, 19, 20
DELETE_RECORDS, ALTER_CONFIGS, AUTHENTICATE, DELETE_GROUPS, OFFSET_DELETE = 21, 33, 36, 42, 47
JOIN_GROUP, NO_COORDINATOR, GROUP_DENIED, NO_GROUP = 11, 15, 30, 69
FETCH, OFFSET_FETCH, DESCRIBE_GROUPS, INIT_PRODUCER, ADD_PARTITIONS, ADD_OFFSETS, ID_DENIED = 1, 9, 15, 22, 24, 25, 53
SYNC_GROUP, MINUTE = 14, struct.pack(">i", 60_000)


def text(value):
    value = value.encode() if isinstance(value, str) else value
    return struct.pack(">h", len(value)) + value


def array(*items):
    return struct.pack(">i", len(items)) + b"".join(items)


def indexes(count):
    return struct.pack(f">{count + 1}i", count, *range(count))


def last_code(reply):
    return struct.unpack(">h", reply[-2:])[0]


class Peer:
    """One connection, which speaks the versions without tagged fields."""

    def __init__(self, address, tls):
        self.socket = connect(address, tls)
        self.replies = self.socket.makefile("rb")

    def close(self):
        self.replies.close()
        self.socket.close()

    def send(self, key, version, body):
        frame = struct.pack(">hhih", key, version, 0, -1) + body
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def call(self, key, version, body):
        self.send(key, version, body)
        return self.replies.read(struct.unpack(">i", self.replies.read(4))[0])[4:]

    def log_in(self, login, password):
        self.call(HANDSHAKE, 1, text("PLAIN"))
        token = f"\0{login}\0{password}".encode()
        return last_code(self.call(AUTHENTICATE, 0, struct.pack(">i", len(token)) + token)[:2])

    def show_token(self, bearer):
        self.call(HANDSHAKE, 1, text("OAUTHBEARER"))
        token = f"n,,\1auth=Bearer {bearer}\1scope=shop\1\1".encode()
        assert self.call(AUTHENTICATE, 0, struct.pack(">i", len(token)) + token)[:2] == bytes(2)

    def create(self, topic, only_check=False):
        one = text(topic) + struct.pack(">ih", 1, 1) + array() + array()
        self.call(CREATE_TOPICS, 2, array(one) + struct.pack(">i?", 30_000, only_check))

    def alter(self, topic, name, value, only_check=False):
        self.call(ALTER_CONFIGS, 1, array(b"\2" + text(topic) + array(text(name) + text(value))) + bytes([only_check]))

    def commit(self, group, topic, metadata=""):
        offsets = array(text(topic) + array(struct.pack(">iq", 0, 0) + text(metadata)))
        head = text(group) + struct.pack(">i", -1) + text("") + struct.pack(">q", -1)
        return last_code(self.call(OFFSET_COMMIT, 2, head + offsets))

    def delete_groups(self, *groups):
        return last_code(self.call(DELETE_GROUPS, 1, array(*map(text, groups))))


class TeamsTest(KafkaCase):
    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", owner_of("shop"))
        self.secrets.add_user("bob", owner_of("bank"))
        self.secrets.add_user("guest", "prn::/scope:shop*/reader-group:*,READ")
        self.secrets.add_user("keeper", "prn::/scope:shop/reader-group:*,READ_UPDATE")
        self.secrets.add_user("mover", "prn::/scope:shop/reader-group:*,READ;prn::/scope:shop/stream:moved,READ_UPDATE")
        self.secrets.add_user("maker", "prn::/scope:shop,READ_UPDATE")
        self.secrets.add_user("tester", "prn::/scope:*-dev/*,READ_UPDATE")
        self.secrets.add_user("barred", "prn::/scope:shop*,NONE;prn::/scope:*,READ_UPDATE")
        self.secrets.add_user("payer", "prn::/scope:shop/stream:pay.roll,NONE;prn::/scope:*/stream:pay*,READ_UPDATE")
        self.limits = Path(self.path("limits"))
        self.limits.write_text("bank connections=1 write=1KB/s\n")
        self.server = self.kafka_server(
            "--audit-dir", self.path("audit"), "--limits-file", str(self.limits), "--kafka-group-delay-seconds", "0"
        )
        for scope in ("shop", "bank"):
            self.rest("admin")("createScope", {"scopeName": scope})
        self.ann = self.peer("shop:ann")
        self.ann.create("pay_roll")
        self.seen = len(self.lines("changes"))

    def rest(self, user):
        return Rest(self.server.http, self.secrets.tls(), self.secrets.basic(user))

    def peer(self, login=None):
        peer = Peer(self.brokers, self.secrets.tls())
        self.addCleanup(peer.close)
        if login:
            self.assertEqual(peer.log_in(login, self.secrets.passwords[login.split(":")[-1]]), 0)
        return peer

    def lines(self, name):
        whole = Path(self.path(f"audit/{name}.jsonl")).read_text().split("\n")[:-1]
        return [json.loads(line) for line in whole]

    def changes(self, *fields):
        return [tuple(line[field] for field in fields) for line in self.lines("changes")[self.seen :]]

    def test_a_connection_whose_token_has_ended_takes_only_a_new_login_and_is_no_refusal(self):
        idle, busy, waiting = self.peer(), self.peer(), self.peer()
        brief = self.secrets.bearer("ann", life_s=6)
        for peer in (idle, busy, waiting):
            peer.show_token(brief)
        # This Fetch would wait for a minute, and so get records that are written after the token's end.
        began = time.monotonic()
        partitions = array(text("pay_roll") + array(struct.pack(">iqi", 0, 0, 1000)))
        waiting.call(FETCH, 4, struct.pack(">iiiib", -1, 60_000, 1, 1000, 0) + partitions)
        self.assertLess(time.monotonic() - began, 30)
        busy.send(METADATA, 1, array())
        self.assertEqual(busy.replies.read(), b"")
        idle.show_token(self.secrets.bearer("ann"))
        self.assertIn(b"pay_roll", idle.call(METADATA, 1, struct.pack(">i", -1)))
        self.server.terminate()
        self.assertEqual(self.lines("refusals"), [])
        self.assertEqual(
            {line["detail"] for line in self.lines("logins") if line["user"] == "ann"}, {"password", "bearer"}
        )

    def test_each_change_has_a_line_with_its_detail(self):
        ann, forged = self.ann, b'g"}\n{"user":"admin\xff'
        self.cli("write", "shop/pay.roll", stdin=b"private event\n" * 3)
        ann.create("trial", only_check=True)
        ann.alter("pay_roll", "retention.ms", "1234000", only_check=True)
        ann.alter("pay_roll", "retention.ms", "4321000")
        cut = array(text("pay_roll") + array(struct.pack(">iq", 0, 2))) + struct.pack(">i", 30_000)
        self.assertEqual(last_code(ann.call(DELETE_RECORDS, 1, cut)), 0)
        for group in ("g", forged):
            self.assertEqual(ann.commit(group, "pay_roll"), 0)
        self.assertEqual(self.rest("admin").send("GET", "/api/v1/kafka-groups").status, 200)
        self.cli("group", "reset", "shop/g", "--to", "tail")
        for topic in ("missing", "pay_roll"):
            ann.call(OFFSET_DELETE, 0, text("g") + array(text(topic) + array(struct.pack(">i", 0))))
        self.assertEqual(ann.delete_groups(forged), 0)
        ann.call(DELETE_TOPICS, 1, array(text("pay_roll")) + struct.pack(">i", 30_000))
        self.assertEqual(
            self.changes("user", "action", "object", "result"),
            [
                ("ann", "changeTopic", "shop/pay.roll", "done"),
                ("ann", "truncateTopic", "shop/pay.roll", "done"),
                ("ann", "DeleteRecords", "shop/pay.roll", "done"),
                ("admin", "resetKafkaGroup", "shop/g", "done"),
                ("ann", "OffsetDelete", "shop/g", "done"),
                ("ann", "DeleteGroups", 'shop/g"%7d%0a%7b"user"%3a"admin%ff', "done"),
                ("ann", "deleteTopic", "shop/pay.roll", "done"),
            ],
        )
        details = dict(self.changes("action", "detail"))
        self.assertIn("4321000", details["changeTopic"])
        self.assertEqual((details["DeleteRecords"], details["resetKafkaGroup"]), ("0:2", "TAIL pay_roll"))
        peers = {peer for user, peer in self.changes("user", "peer") if user == "ann"}
        self.assertEqual(peers, {f"127.0.0.1:{ann.socket.getsockname()[1]}"})
        written = Path(self.path("audit/changes.jsonl")).read_text()
        self.assertEqual(self.secrets.leaks_in(written), [])
        self.assertNotIn("private", written)

    def test_refusals_have_lines_but_take_no_room_from_changes(self):
        self.assertEqual(self.ann.commit("g", "pay_roll"), 0)
        bob, guest = self.peer("shop:bob"), self.peer("shop:guest")
        bob.call(METADATA, 1, array(text("pay_roll")))
        bob.create("mine")
        self.assertEqual(bob.commit("g", "pay_roll"), GROUP_DENIED)
        self.assertEqual(guest.delete_groups("g"), GROUP_DENIED)
        self.assertEqual(guest.delete_groups(*(f"missing{number}" for number in range(50))), NO_GROUP)
        self.assertNotEqual(bob.log_in("bank:bob", self.secrets.passwords["bob"]), 0)
        self.assertNotEqual(self.peer().log_in("shop:ann", "private guess"), 0)
        self.peer().call(HANDSHAKE, 1, text("GSSAPI"))
        self.assertEqual(self.changes("user", "action", "result"), [])
        wanted = [
            ("bob", "Metadata", "shop/pay.roll"),
            ("bob", "createTopic", "shop/mine"),
            ("bob", "OffsetCommit", "shop/g"),
            ("guest", "DeleteGroups", "shop/g"),
            ("bob", "SaslAuthenticate", None),
            ("ann", "login", None),
            (None, "SaslHandshake", None),
        ]
        wait_for(lambda: len(self.lines("refusals")) >= len(wanted), "the refusals", pause_s=0.2)
        self.assertEqual([(line["user"], line["action"], line["object"]) for line in self.lines("refusals")], wanted)
        self.assertNotIn("private", Path(self.path("audit/refusals.jsonl")).read_text())

    def test_a_user_learns_no_name_that_it_may_not_read(self):
        self.assertEqual(self.ann.commit("billing", "pay_roll"), 0)
        self.assertEqual(json.loads(self.rest("bob").send("GET", "/api/v1/kafka-groups").body)["groups"], [])
        as_json = {"Content-Type": "application/json"}
        reply = self.rest("keeper").send(
            "POST", "/api/v1/kafka-groups/shop/reset?group=billing", b'{"to":"tail"}', as_json
        )
        self.assertEqual(reply.status, 403)
        self.assertNotIn(b"pay", reply.body)

    def test_only_a_writer_of_the_scope_claims_a_transactional_id(self):
        codes = {}
        for user in ("tester", "barred", "guest", "keeper", "payer", "mover", "ann"):
            codes[user] = last_code(self.peer(f"shop:{user}").call(INIT_PRODUCER, 1, text(user) + MINUTE)[4:6])
        self.assertEqual([user for user, code in codes.items() if code == 0], ["payer", "mover", "ann"])
        self.assertEqual(set(codes.values()), {0, ID_DENIED})

    def test_a_list_of_transactions_has_only_readable_parts(self):
        producer = text("id") + self.ann.call(INIT_PRODUCER, 1, text("id") + MINUTE)[6:]
        self.assertEqual(
            last_code(self.ann.call(ADD_PARTITIONS, 1, producer + array(text("pay_roll") + indexes(1)))), 0
        )
        self.assertEqual(last_code(self.ann.call(ADD_OFFSETS, 1, producer + text("billing"))), 0)
        for user, parts in (("ann", ["pay_roll-0", "billing"]), ("maker", [])):
            (one,) = json.loads(self.rest(user).send("GET", "/api/v1/kafka-transactions").body)["transactions"]
            self.assertEqual(one["partitions"] + one["groups"], parts)

    def test_a_large_fetch_does_not_keep_the_memory_of_other_teams(self):
        def fetch(wait_ms, topics):
            return struct.pack(">iiiib", -1, wait_ms, 1, 1000, 0) + topics

        # The padding makes this request take all the memory for large ones.
        bob = self.peer("bank:bob")
        bob.send(FETCH, 4, fetch(60_000, array()) + bytes(12 << 20))
        many = array(text("pay_roll") + struct.pack(">i", 4000) + bytes(16 * 4000))
        # Ann asks until Bob has his answer, so one of her requests comes while he waits.
        with ThreadPoolExecutor() as pool:
            answered = pool.submit(bob.replies.read, 4)
            while not answered.done():
                self.assertIn(b"pay_roll", self.ann.call(FETCH, 4, fetch(0, many)))
            self.assertEqual(len(answered.result()), 4)

    def test_a_request_does_not_wait_for_its_own_memory(self):
        head = text("id") + struct.pack(">qh", 1, 0)
        reply = self.peer("shop:bob").call(ADD_PARTITIONS, 1, head + array(text("pay_roll") + indexes(100_000)))
        self.assertEqual(last_code(reply), ID_DENIED)

    def test_a_request_names_a_bounded_number_of_partitions(self):
        with self.assertRaises((struct.error, OSError)):
            self.peer("shop:bob").call(OFFSET_FETCH, 1, text("g") + array(text("pay_roll") + indexes(300_000)))

    def test_large_answers_about_groups_are_whole(self):
        member = b"m" * (1 << 20)
        protocols = array(text("p") + struct.pack(">i", len(member)) + member)
        joined = self.ann.call(JOIN_GROUP, 2, text("large") + MINUTE + MINUTE + text("") + text("x") + protocols)
        leader = joined[13 : 15 + struct.unpack_from(">h", joined, 13)[0]]
        self.ann.call(SYNC_GROUP, 1, text("large") + struct.pack(">i", 1) + leader + array())
        described = self.ann.call(DESCRIBE_GROUPS, 1, array(text("none"), text("large"), text("neither")))
        self.assertEqual((described.count(member), described.count(b"Dead")), (1, 2))

        self.create_topic("wide", 40, scope="shop")
        note = b"n" * 4000
        offsets = array(*(struct.pack(">iq", index, 0) + text(note) for index in range(40)))
        head = text("g") + struct.pack(">i", -1) + text("") + struct.pack(">q", -1)
        self.assertEqual(last_code(self.ann.call(OFFSET_COMMIT, 2, head + array(text("wide") + offsets))), 0)
        for topics in (array(text("wide") + indexes(40)), struct.pack(">i", -1)):
            self.assertEqual(self.ann.call(OFFSET_FETCH, 2, text("g") + topics).count(note), 40)

    def call(self, user, name, request):
        return self.secrets.call(self.controller, f"/millrace.Cluster/{name}", request, user)

    def test_copied_offsets_enter_no_group_that_reads_other_topics(self):
        moved = field(1, "shop") + field(2, "moved")
        self.assertEqual(self.call("ann", "createTopic", moved + field(6, 1) + field(40, "moved")).status, OK)
        topic_id = fields(self.call("mover", "describeCopy", moved).message)[4][0]
        offsets = field(1, "moved") + varint(2 << 3 | 1) + topic_id + field(3, field(2, 5))
        self.assertEqual(self.ann.commit("billing", "pay_roll"), 0)
        for group, status in (("billing", PERMISSION_DENIED), ("new", OK), ("new", OK)):
            copy = field(1, 7) + field(2, "shop") + field(3, group) + field(4, offsets)
            self.assertEqual(self.call("mover", "kafkaGroups", copy).status, status, group)
            shown = self.rest("ann").send("GET", f"/api/v1/kafka-groups/shop?group={group}")
            self.assertEqual(b"moved" in shown.body, status == OK, shown)

    def test_the_creation_of_a_copy_describes_no_unreadable_stream(self):
        segment = field(2, 0.0) + field(3, 1.0)
        request = field(1, "shop") + field(2, "pay.roll") + field(5, "shop/old") + field(6, field(2, field(4, 1)))
        request += field(8, segment) + field(9, segment)
        self.assertIn(b"pay_roll", self.call("ann", "createCopy", request).message)
        self.assertEqual(self.call("maker", "createCopy", request), (OK, "", b""))

    def test_a_search_for_offsets_counts_against_the_limits(self):
        first, second = self.peer("bank:bob"), self.peer("bank:bob")
        first.create("t")
        search = struct.pack(">i", -1) + array(text("t") + array(struct.pack(">iq", 0, 0)))
        first.call(LIST_OFFSETS, 1, search)
        with self.assertRaises((struct.error, OSError)):
            second.call(LIST_OFFSETS, 1, search)

    def test_groups_stay_within_the_limits_of_real_scopes(self):
        join = text("g") + struct.pack(">ii", 60_000, 1000) + text("") + text("x") + array(text("p") + bytes(4))
        self.assertEqual(last_code(self.peer("shop-invented:guest").call(JOIN_GROUP, 2, join)[4:6]), NO_COORDINATOR)
        self.assertEqual(last_code(self.peer("shop:guest").call(JOIN_GROUP, 2, join)[4:6]), 0)
        bob = self.peer("bank:bob")
        bob.create("t")
        for metadata in ("x" * 4000, "y"):
            self.assertEqual(bob.commit("g", "t", metadata), 0)
        delays = [value for name, value in self.server.metrics().items() if "limits_delayed_total" in name]
        self.assertGreater(sum(delays), 0)


if __name__ == "__main__":
    unittest.main()
