# SPDX-License-Identifier: Apache-2.0
"""Servers with several event loops. A machine with two cores has only one by default, so these tests ask for three."""

import os
import re
import struct
import unittest
from concurrent.futures import ThreadPoolExecutor

from lib.harness import THREE_LOOPS, SegmentStore, run, wait_for
from lib.nodes import needs_zookeeper
from lib.raw_frames import NONE, SEGMENT_READ, Connection, event
from lib.secure import SecureTest

SEGMENT = "a/b/0.#epoch.0"


def connections_by_loop(server):
    found = re.findall(
        r'^millrace_loop_connections_count\{loop="(\d+)"\} (\d+)$',
        server.get("/metrics")[1],
        re.M,
    )
    return [int(count) for _, count in sorted(found)]


class LoopsTest(SecureTest):
    def store(self, *options):
        store = SegmentStore(self.path("data"), *options)
        self.addCleanup(store.close)
        return store

    def check_writers_and_readers(self, store, connect):
        """Six connections write in turn, and all follow the tail. The server is killed once, and stopped once."""
        expected = b""
        for life, end in enumerate(
            (
                store.kill,
                lambda: self.assertEqual(store.terminate(), 0, store.log_tail()),
            )
        ):
            store.start()
            connections = [connect() for _ in range(6)]
            for connection in connections:
                self.addCleanup(connection.close)
            self.assertEqual(connections_by_loop(store), [1, 3, 2])
            connections[0].create(SEGMENT)
            for number, connection in enumerate(connections):
                writer = struct.pack(">QQ", 1, number)
                self.assertEqual(connection.set_up(SEGMENT, writer), life or NONE)
                others = [other for other in connections if other is not connection]
                for other in others:
                    other.ask_read(SEGMENT, len(expected))
                payload = os.urandom(7 ** (number + 1))
                connection.append(writer, life + 1, payload)
                expected += event(payload)
                for other in others:
                    data = other.read_answer(SEGMENT, other.receive(SEGMENT_READ))[0]
                    self.assertTrue(data and event(payload).startswith(data))
            for connection in connections:
                self.assertEqual(connection.read_all(SEGMENT, len(expected)), expected)
            connections.pop().close()
            wait_for(
                lambda: connections_by_loop(store) == [1, 2, 2],
                "the connection is gone",
            )
            # The server ends while one client waits at the tail, and another has not taken its reply.
            connections[0].ask_read(SEGMENT, len(expected))
            connections[1].ask_read(SEGMENT, 0)
            end()

    def test_plain(self):
        store = self.store(*THREE_LOOPS)
        self.check_writers_and_readers(store, lambda: Connection(store.segmentstore))

    def test_with_security(self):
        store = self.store(*THREE_LOOPS, *self.secrets.options)
        store.secrets = self.secrets
        # The store accepts a node's token only if it sees the certificate after the connection has moved.
        tls, token = (
            self.secrets.tls(self.secrets.issue("millrace-node")),
            self.secrets.node_token(),
        )
        self.check_writers_and_readers(store, lambda: Connection(store.segmentstore, tls=tls, token=token))

    def test_each_start_may_have_another_number_of_loops(self):
        """Events and rows lie in every container, partly in the journal and partly in long-term storage."""
        small = ("--cache-bytes", "8MiB", "--tiering-window-bytes", "128KiB")
        # With this load limit, the loops move between the threads while the client writes.
        moving = ("--event-loops", "5", "--main-loop-load-percent", "10")
        written = []
        for life, loops in enumerate((THREE_LOOPS, ("--event-loops", "1"), moving, THREE_LOOPS)):
            server = self.server(*small, *loops)

            def millrace(*arguments, **options):
                return self.done(run(*arguments, controller=server.controller, **options)).out

            if life == 0:
                millrace("scope", "create", "s")
                millrace("stream", "create", "s/t", "--segments", "40")
                millrace("table", "create", "s/rows")
            lines = [b"%d %d %s\n" % (life, number, b"x" * 500) for number in range(6000)]
            millrace("write", "s/t", stdin=b"".join(lines))
            written += lines
            self.assertTrue(sorted(millrace("read", "s/t").splitlines(keepends=True)) == sorted(written))
            millrace("table", "put", "s/rows", f"key{life}", f"value{life}")
            for earlier in range(life + 1):
                self.assertIn(b"value%d" % earlier, millrace("table", "get", "s/rows", f"key{earlier}"))
            if life < 3:
                server.kill()
        self.assertEqual(server.terminate(), 0, server.log_tail())
        self.done(run("admin", "verify", server.directory))

    def test_one_allowed_core_gives_one_loop(self):
        store = self.store()
        store.environment = {"MILLRACE_EVENT_LOOPS": "0"}
        store.prefix = ("taskset", "--cpu-list", str(min(os.sched_getaffinity(0))))
        self.assertEqual(connections_by_loop(store.start()), [])

    def test_too_many_loops_for_the_open_files(self):
        store = self.store("--event-loops", "256")
        store.prefix = ("prlimit", "--nofile=200:200")
        store.launch()
        self.assertEqual(store.wait(), 1)
        self.assertRegex(
            store.log_tail(),
            "cannot start 256 event loops: .*Too many open files.*--event-loops",
        )

    @needs_zookeeper
    def test_a_secure_cluster(self):
        nodes = self.secure_cluster(*THREE_LOOPS, count=2)
        lines = b"".join(b"line %d\n" % number for number in range(2000))
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", "s/t", "--segments", "8"))
        self.done(nodes.run("write", "s/t", "--key", "k", stdin=lines))
        self.assertEqual(len(connections_by_loop(nodes[1])), 3)
        self.assertEqual(self.done(nodes.run("read", "s/t")).out, lines)
        self.assertEqual(nodes[1].terminate(), 0, nodes[1].log_tail())

    @needs_zookeeper
    def test_a_cluster_writes_on_all_loops_while_nodes_end(self):
        """The thread sanitizer runs this. Rolls, the collector and health checks meet the loops that write."""
        small = ("--containers", "6", "--tiering-window-bytes", "256KiB")
        nodes = self.secure_cluster(*THREE_LOOPS, *small, session_s=8)
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", "s/t", "--segments", "24"))
        command = ("bench", "write", "s/t", "--events", "1000", "--size", "3000", "--rate", "500")
        batches = []

        def write(pool):
            nodes[1].get("/health")
            if not batches or batches[-1].done():
                batches.append(pool.submit(nodes.run, *command))
            # Two of the connections are trunks.
            return min(nodes.metric(number, "millrace_bookie_connections_count") for number in nodes.nodes) > 2

        with ThreadPoolExecutor(1) as pool:
            wait_for(lambda: write(pool), "lanes to each bookie", pause_s=0.2)
            nodes[2].kill()
            # With this load limit, the loops move between the threads.
            nodes.options = (*self.secrets.options, "--event-loops", "5", "--main-loop-load-percent", "10", *small)
            nodes.add(2)
            nodes.start(2)
            batches.append(pool.submit(nodes.run, *command))
            self.done(nodes.run("storage", "flush"))
            batches.append(pool.submit(nodes.run, *command))
            self.assertEqual(nodes[3].terminate(), 0, nodes[3].log_tail())
        for batch in batches:
            self.done(batch.result())
        events = self.done(nodes.run("read", "s/t", "--output", "json")).out.splitlines()
        self.assertEqual(len(events), 1000 * len(batches))
        nodes.check_exits()


if __name__ == "__main__":
    unittest.main()
