# SPDX-License-Identifier: Apache-2.0
"""Servers with default settings survive heavy and slow clients in a control group of 512 MiB.

The test makes its groups below its own, and skips where it may not. Its loads run on a standalone server and on
three nodes. It prints the highest resident memory of each case.
"""

import contextlib
import http.client
import json
import os
import re
import select
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.control_group import ControlGroup
from lib.harness import PATIENCE_S, Server, SystemTest, connect, reserve_port, succeed, wait_for
from lib.nodes import ClusterCase
from lib.raw_frames import Connection

MIB = 1 << 20
LIMIT = 512 * MIB
EVENT = 8_000_000
SEGMENTS = 16
# How long slow clients read nothing, if no other load runs.
STALL_S = 10


class Loads:
    """The cases. A subclass starts `servers`, of which the first gets all HTTP requests, and sets `controller`."""

    def group(self, number):
        group = ControlGroup(f"{os.path.basename(self.directory)}-{number}", LIMIT)
        self.addCleanup(group.close)
        return group

    def command(self, *words):
        return succeed(*map(str, words), controller=self.controller)

    def prepare(self):
        self.command("scope", "create", "m")
        self.command("stream", "create", "m/wide", "--segments", SEGMENTS)
        self.command("stream", "create", "m/zeros")
        # JSON spells each of these bytes in six.
        self.append("zeros", bytes(EVENT))
        self.clients = self.enterContext(contextlib.ExitStack())

    def ask(self, method, target, body=None, kind="streams"):
        """Returns the body of the first answer that is no refusal of a busy server."""

        def attempt():
            with contextlib.closing(http.client.HTTPConnection(self.servers[0].http, timeout=PATIENCE_S)) as client:
                try:
                    client.request(method, f"/api/v1/{kind}/m/{target}", body)
                    reply = client.getresponse()
                    answer = reply.read()
                except ConnectionError:  # a refusal can arrive before the body has left
                    self.check_alive()
                    return None
            self.assertIn(reply.status, (200, 429, 503, 504), answer[:200])
            return reply.status == 200 and answer

        return wait_for(attempt, f"an answer to {method} {target}", pause_s=0.2)

    def append(self, stream, body):
        self.ask("POST", f"{stream}/events", body)

    def stall(self, target):
        """Sends a request, and never reads the reply."""
        client = self.clients.enter_context(connect(self.servers[0].http))
        client.sendall(f"GET /api/v1/streams/m/{target} HTTP/1.1\r\nHost: {self.servers[0].http}\r\n\r\n".encode())
        return client

    def bulk_write(self, events=1_000_000):
        self.command("bench", "write", "m/wide", "--events", events, "--size", 1000, "--writers", 4)

    def large_events(self):
        self.command("bench", "write", "m/wide", "--events", 96, "--size", EVENT, "--writers", 16)

    def http_appends(self):
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(self.append, ["wide"] * 48, [os.urandom(EVENT)] * 48))

    def slow_readers(self):
        self.bulk_write(100_000)
        for server in self.servers:
            for _ in range(100):
                reader = self.clients.enter_context(contextlib.closing(Connection(server.segmentstore)))
                for number in range(4 * SEGMENTS):
                    reader.ask_read(f"m/wide/{number % SEGMENTS}.#epoch.0", 0, 2 * MIB)

    def slow_followers(self):
        for number in range(100):
            self.stall(f"{'wide' if number % 2 else 'zeros'}/follow?from=head")

    def slow_pages(self):
        return [self.stall("zeros/page") for _ in range(24)]

    def fill_queue(self, partitions, records, size):
        self.command("stream", "create", "m/jobs", "--partitions", partitions)
        locks = "share.record.lock.duration.ms=3600000"
        options = ("--share", "--order", "none", "--dead-letters", "failed", "--set", locks)
        self.command("group", "create", "m/work", "jobs", *options)
        self.command("bench", "write", "m/jobs", "--events", records, "--size", size)

    def take(self, count):
        receipts = []
        while len(receipts) < count:
            taken = json.loads(self.ask("POST", "work/take?wait=5s&format=base64", kind="queues"))["records"]
            receipts += [one["receipt"] for one in taken]
        return receipts

    def settle(self, verdict, receipts):
        while receipts:
            receipts = json.loads(self.ask("POST", "work/settle", json.dumps({verdict: receipts}), "queues"))["unknown"]

    def wait_for_empty_queue(self, dead):
        def is_empty():
            self.check_alive()
            group = json.loads(self.command("group", "describe", "m/work", "-o", "json"))
            counts = [group["queue"][f"{name}_records"] for name in ("waiting", "locked", "dying", "dead")]
            return not group["lag_unknown"] and counts == [0, 0, 0, dead]

        wait_for(is_empty, "the end of the queue", pause_s=0.5)

    def check_alive(self):
        for server in self.servers:
            self.assertIsNone(server.process.poll(), f"{server.directory} has ended: {server.log_tail()}")

    def check_survival(self):
        self.check_alive()
        self.clients.close()
        self.assertEqual(json.loads(self.ask("GET", "zeros/page"))["events"][0]["text"], "\0" * EVENT)
        self.append("wide", b"the server still works")

    def tearDown(self):
        """Also runs after a load has failed, which a killed server would explain."""
        self.check_alive()
        peaks = []
        for server in self.servers:
            self.assertIn("budget_mib=512", server.logged("the pools follow a memory budget.*")[0])
            status = Path(f"/proc/{server.process.pid}/status").read_text()
            peaks.append(int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]) // 1024)
        print(f"{self.id()}: at most {peaks} MiB resident", flush=True)

    def check_slow_pages(self):
        waiting = self.slow_pages()
        wait_for(lambda: len(select.select(waiting, [], [], 0)[0]) == len(waiting), "all answers", pause_s=0.2)
        self.check_alive()
        statuses = {client.recv(12) for client in waiting}
        self.assertIn(b"HTTP/1.1 200", statuses)
        self.assertLessEqual(statuses, {b"HTTP/1.1 200", b"HTTP/1.1 429"})
        self.check_survival()

    def test_slow_readers(self):
        self.slow_readers()
        time.sleep(STALL_S)
        self.check_survival()

    def test_slow_followers(self):
        self.slow_followers()
        self.bulk_write(100_000)
        time.sleep(STALL_S)
        self.check_survival()

    def test_all_together(self):
        self.slow_readers()
        self.slow_followers()
        self.slow_pages()
        with ThreadPoolExecutor(3) as pool:
            for load in [pool.submit(load) for load in (self.bulk_write, self.large_events, self.http_appends)]:
                load.result()
        self.check_survival()


class StandaloneTest(Loads, SystemTest):
    def setUp(self):
        super().setUp()
        server = Server(self.path("data"))
        server.prefix = self.group(0).prefix
        self.addCleanup(server.close)
        self.servers, self.controller = [server.start()], server.controller
        self.prepare()

    def test_slow_pages(self):
        self.check_slow_pages()

    def test_a_queue_of_many_partitions(self):
        # Without that port, the memory of the groups holds only about 600 queues.
        self.servers[0].kill()
        self.servers[0].options = ("--kafka-port", str(reserve_port()))
        self.servers[0].start()
        self.fill_queue(800, 1000, 1_000_000)
        self.settle("accept", self.take(1000))
        self.wait_for_empty_queue(dead=0)
        self.check_survival()

    def test_dead_letters_after_a_restart(self):
        self.fill_queue(40, 40, 7_000_000)
        self.settle("reject", self.take(40))
        self.check_alive()
        self.servers[0].kill()
        self.servers[0].start()
        self.wait_for_empty_queue(dead=40)
        self.check_survival()

    def test_many_failing_records(self):
        count = 60_000
        self.fill_queue(1, count, 10)
        self.command("group", "update", "m/work", "--set", "millrace.share.retry.ms=3600000")

        def judge_all(verdict):
            offsets = []
            while len(offsets) < count:
                taken = json.loads(self.ask("POST", "work/take?wait=20s&limit=500&format=base64", kind="queues"))
                self.assertTrue(taken["records"], f"nothing comes after {len(offsets)} records")
                offsets += [one["offset"] for one in taken["records"]]
                self.settle(verdict, [one["receipt"] for one in taken["records"]])
            self.assertEqual(sorted(map(int, offsets)), list(range(count)))

        judge_all("release")
        # The next owner begins the pauses afresh, and so with their new length.
        self.command("group", "update", "m/work", "--set", "millrace.share.retry.ms=1")
        self.servers[0].kill()
        self.servers[0].start()
        judge_all("accept")
        self.wait_for_empty_queue(dead=0)
        self.check_survival()

    def test_slow_samples(self):
        self.command("stream", "create", "m/narrow")
        self.command("bench", "write", "m/narrow", "--events", 100, "--size", 65_000)
        targets = [f"narrow/{route}?limit=100&max_bytes=65536" for route in ("events", "older-events")]
        waiting = [self.stall(target) for target in targets * 4]
        wait_for(lambda: len(select.select(waiting, [], [], 0)[0]) == len(waiting), "all answers", pause_s=0.2)
        statuses = [client.recv(12) for client in waiting]
        # The pool for replies has room for one of them.
        self.assertGreater(statuses.count(b"HTTP/1.1 429"), len(waiting) // 2, statuses)
        self.clients.close()
        self.assertGreater(len(self.ask("GET", targets[0])), 6 * MIB)


class NodesTest(Loads, ClusterCase):
    def setUp(self):
        super().setUp()
        groups = [self.group(number) for number in range(3)]
        nodes = self.cluster(session_s=10)
        self.servers, self.controller = list(nodes.nodes.values()), nodes.controllers
        for node, group in zip(self.servers, groups, strict=True):
            node.prefix = group.prefix
        nodes.start()
        self.prepare()

    def test_slow_pages(self):
        self.check_slow_pages()


if __name__ == "__main__":
    unittest.main()
