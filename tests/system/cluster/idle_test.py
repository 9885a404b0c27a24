# SPDX-License-Identifier: Apache-2.0
"""The cost of idle streams and of transactions, measured at a real ZooKeeper.

OLDER_MILLRACE names the last release, whose open transactions must go on.
"""

import glob
import json
import os
import re
import socket
import struct
import unittest

from lib import SCALE
from lib.harness import MILLRACE, SystemTest, connect, run, succeed, wait_for
from lib.nodes import ClusterCase
from lib.raw_calls import OK, Http2, field, fields

OPEN, COMMITTED, ABORTED = 1, 3, 5
BY_TIME, BY_SIZE = 1, 2


class Calls:
    def __init__(self, test, controller, scope="orders", stream="payments"):
        self.connection = Http2(controller)
        self.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        test.addCleanup(self.connection.close)
        self.scope = scope
        self.stream = field(1, field(1, scope) + field(2, stream))

    def call(self, method, request):
        reply = self.connection.call(method, request)
        assert reply.status == OK, reply
        return fields(reply.message)

    def create_stream(self, name, retention_type, amount):
        stream = field(1, field(1, self.scope) + field(2, name))
        retention = field(1, retention_type) + field(2, amount)
        assert not self.call("createStream", stream + field(2, field(4, 1)) + field(3, retention))[1]

    def begin(self):
        return self.call("createTransaction", self.stream + field(2, 600_000))[1][0]

    def state(self, transaction):
        return self.call("checkTransactionState", self.stream + field(2, transaction))[1][0]

    def finish(self, transaction, commit=True):
        method = "commitTransaction" if commit else "abortTransaction"
        assert not self.call(method, self.stream + field(2, transaction))[1]
        wanted = COMMITTED if commit else ABORTED
        wait_for(lambda: self.state(transaction) == wanted, "the transaction's end", pause_s=0.002)


def requests_of(ensemble):
    with connect(ensemble.zookeeper_at) as server, server.makefile() as answer:
        server.sendall(b"srvr")
        return int(re.search(r"Received: (\d+)", answer.read())[1])


def log_bytes_of(ensemble):
    """ZooKeeper pads its logs with zeros, so this follows the entries: a checksum, a length, the data, one byte."""
    total = 0
    for path in glob.glob(f"{ensemble.directory}/zookeeper/version-2/log.*"):
        with open(path, "rb") as log:
            log.seek(16)
            while length := struct.unpack(">qi", log.read(12).ljust(12, b"\0"))[1]:
                log.seek(length + 1, os.SEEK_CUR)
                total += 13 + length
    return total


class ZooKeeperCostTest(ClusterCase):
    def test_idle_streams_and_transactions(self):
        periods = ("--retention-period-seconds", "1s", "--metadata-copy-seconds", "1s", "--sample-period-seconds", "1s")
        self.nodes = self.cluster(*periods, name="millrace", count=2, session_s=20).start()
        succeed("scope", "create", "orders", controller=self.nodes.controllers)
        self.calls = Calls(self, self.nodes[2].controller)
        with self.subTest("idle streams"):
            self.check_idle_streams()
        with self.subTest("transactions"):
            self.check_transactions()

    def total(self, name):
        return sum(self.nodes.metric(node, f"millrace_controller_retention_{name}") for node in self.nodes.running())

    def requests_in_a_quiet_round(self):
        """The fewest requests in three rounds of retention and of the copy. A busy machine can lose a load report."""

        def rounds():
            before = requests_of(self.nodes.ensemble)
            durations = set()
            gauge = "millrace_controller_retention_round_seconds"
            wait_for(lambda: durations.add(self.nodes.metric(1, gauge)) or len(durations) > 2, "rounds", pause_s=0.1)
            return requests_of(self.nodes.ensemble) - before

        def without_checks():
            checks = self.total("checks_total")
            requests = rounds()
            return self.total("checks_total") == checks and requests

        return min(wait_for(without_checks, "rounds that check no stream", seconds=300) for _ in range(2))

    def check_idle_streams(self):
        requests, streams = [], 0
        for size in (200, 600 * SCALE):
            for number in range(streams, size):
                self.calls.create_stream(f"idle-{number}", *((BY_TIME, 60_000) if number % 2 else (BY_SIZE, 1000)))
            streams = size
            wait_for(lambda size=size: self.total("cuts_total") >= size, "the first cut of each stream")
            requests.append(self.requests_in_a_quiet_round())
            print(f"{size} idle streams: {requests[-1]} requests in two rounds")
        self.assertLess(max(requests), 100)

        # A stream wakes when it grows, and the copy follows its truncation.
        copies = lambda: sorted(glob.glob(self.path("millrace/storage/meta/metadata/*[0-9]")))  # noqa: E731
        newest = copies()[-1]
        self.done(self.nodes.run("write", "orders/idle-0", stdin=b"x\n" * 1000))
        wait_for(lambda: self.total("truncations_total") > 0 and copies()[-1] > newest, "a truncation and a copy")
        save = ("cluster", "save-metadata", "--zookeeper", self.nodes.zookeeper, "--storage", self.nodes.storage)
        wait_for(lambda: b"has not changed" in self.done(run(*save)).out, "a full reading to find the same metadata")

    def check_transactions(self):
        self.done(self.nodes.run("stream", "create", "orders/payments"))
        self.calls.finish(self.calls.begin())
        for count in (100, 300 * SCALE):
            before = log_bytes_of(self.nodes.ensemble)
            for number in range(count):
                self.calls.finish(self.calls.begin(), commit=number % 10 != 0)
            each = (log_bytes_of(self.nodes.ensemble) - before) / count
            print(f"{count} transactions, one at a time: {each:.0f} bytes of ZooKeeper's log each")
            self.assertLessEqual(each, 1000)
            self.assertGreater(each, 300)


class RollTest(SystemTest):
    def scale_with_open_transactions(self, server, count):
        for command in (("scope", "create", "orders"), ("stream", "create", "orders/payments")):
            succeed(*command, controller=server.controller)
        calls = Calls(self, server.controller)
        transactions = [calls.begin() for _ in range(count)]
        scale = ("stream", "scale", "orders/payments", "--seal", "0", "--ranges", "0-0.5,0.5-1")
        succeed(*scale, controller=server.controller)
        return calls, transactions

    def assert_few_epochs(self, server):
        def scaled_back():
            text = succeed("stream", "describe", "orders/payments", "--output", "json", controller=server.controller)
            return len(json.loads(text)["segments"]) == 2 and json.loads(text)

        self.assertLessEqual(wait_for(scaled_back, "the roll's end")["epoch"], 5)

    def test_commits_one_by_one_share_a_roll(self):
        for count in (30, 100 * SCALE):
            server = self.server(name=f"data{count}")
            calls, transactions = self.scale_with_open_transactions(server, count)
            for transaction in transactions:
                calls.finish(transaction)
            self.assert_few_epochs(server)

    @unittest.skipUnless(os.environ.get("OLDER_MILLRACE"), "OLDER_MILLRACE names no executable")
    def test_the_transactions_of_the_last_release_go_on(self):
        server = self.server()
        server.kill()
        server.directory = self.path("older")
        server.executable = os.environ["OLDER_MILLRACE"]
        server.start()
        calls, transactions = self.scale_with_open_transactions(server, 30)
        committed, aborted = calls.begin(), calls.begin()
        calls.finish(committed)
        calls.finish(aborted, commit=False)
        for some in (transactions[:15], transactions[15:]):
            server.kill()
            server.executable = MILLRACE
            server.start()
            calls = Calls(self, server.controller)
            self.assertEqual([calls.state(one) for one in (committed, aborted, some[0])], [COMMITTED, ABORTED, OPEN])
            for transaction in some:
                calls.finish(transaction)
        self.assert_few_epochs(server)


if __name__ == "__main__":
    unittest.main()
