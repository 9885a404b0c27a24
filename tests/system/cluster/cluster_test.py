# SPDX-License-Identifier: Apache-2.0
"""Runs a cluster on a real ZooKeeper, and kills each of its parts in turn.

CLUSTER_LOG=bookkeeper runs all tests on Apache's bookies.
"""

import json
import os
import pathlib
import re
import socket
import subprocess
import unittest

from lib import SCALE
from lib.bookies import CAN_RUN
from lib.harness import ControllerNode, Node, StoreNode, run, spawn, wait_for
from lib.java_cases import JavaCases
from lib.loads import STREAM
from lib.nodes import NUMBERS, ClusterCase, cluster_status, needs_apache_bookies

ROUNDS = 3 * SCALE


class ClusterTest(ClusterCase):
    def make_stream(self, node):
        self.done(run("scope", "create", "s", controller=node.controller))
        self.done(run("stream", "create", STREAM, "--segments", "3", controller=node.controller))

    def write(self, node, first, last):
        lines = "".join(f"k{i % 7} {i}\n" for i in range(first, last)).encode()
        self.done(run("write", STREAM, "--key-field", "1", controller=node.controller, stdin=lines))

    def expect_events(self, node, last):
        """Checks that each event appears once, and that each key's events are in order."""
        events = [line.split() for line in self.done(run("read", STREAM, controller=node.controller)).out.splitlines()]
        numbers = [int(number) for _, number in events]
        self.assertEqual(sorted(numbers), list(range(last)))
        for key in {key for key, _ in events}:
            of_key = [int(number) for one, number in events if one == key]
            self.assertEqual(of_key, sorted(of_key))

    def waits_for(self, node, *parts):
        """Waits until a reason in the node's /health contains all of `parts`."""

        def told():
            try:
                reasons = node.health().get("reasons", [])
            except OSError:  # the node has only just started
                return False
            return any(all(part in reason for part in parts) for reason in reasons)

        wait_for(told, f"health with {parts}")

    def test_each_node_is_killed_in_turn(self):
        nodes = self.cluster().start()
        # The clients know only the first victim.
        load = self.load(nodes[1].controller)
        for turn in range(ROUNDS):
            victim = NUMBERS[turn % 3]
            others = set(NUMBERS) - {victim}
            nodes.kill(victim)
            # A command that starts during the failover waits for it.
            self.done(run("stream", "create", f"s/during{turn}", "--segments", "16", controller=nodes.controllers))
            status = nodes.wait_until_shared_by(*others)
            gone = {"id": victim, "state": "gone", "containers": 0, "address": nodes[victim].controller}
            self.assertEqual({name: status["nodes"][victim - 1][name] for name in gone}, gone)
            self.assertIn(status["leader"], others)
            self.assertGreater(status["under_replicated"], 0)
            load.wait_for_every_key()
            nodes.restart(victim)
            nodes.wait_until_shared_by(*NUMBERS)
            load.wait_for_every_key()
        print(load.finish(nodes.controllers))
        nodes.wait_for_status(lambda status: status["under_replicated"] == 0, "all copies")

        def all_agree():
            first, *others = (cluster_status(nodes[number].controller) for number in NUMBERS)
            return all(other == first for other in others)

        # The counts of ledgers still change while the bookies collect garbage.
        wait_for(all_agree, "all nodes to give the same status", pause_s=0.2)

    def test_a_stream_follows_its_load_with_a_dead_machine(self):
        nodes = self.cluster().start()
        load = self.load(nodes.controllers)

        def stream(command, *options, controller=nodes.controllers):
            return self.done(run("stream", command, STREAM, *options, "--output", "json", controller=controller)).out

        def segments():
            return len(json.loads(stream("describe"))["segments"])

        stream("update", "--scaling", "events", "--target-rate", "1000000", "--min-segments", "1")
        wait_for(lambda: segments() == 1, "merges")
        # One controller has the heatmap, and each can show it.
        for number in NUMBERS:
            self.assertTrue(json.loads(stream("heatmap", controller=nodes[number].controller))["columns"])
        nodes.kill(cluster_status(nodes.controllers)["leader"])
        stream("update", "--scaling", "events", "--target-rate", "10")
        wait_for(lambda: segments() > 1, "a split")
        load.wait_for_every_key()
        load.finish(nodes.controllers)

    def test_two_dead_machines_give_no_wrong_answer(self):
        nodes = self.cluster().start()
        load = self.load(nodes.controllers)
        self.done(run("stream", "create", "s/other", "--segments", "16", controller=nodes.controllers))
        self.done(
            run(
                "write",
                "s/other",
                "--key-field",
                "1",
                controller=nodes.controllers,
                stdin=b"".join(b"%d\n" % i for i in range(100)),
            )
        )
        nodes.kill(1)
        nodes.kill(2)
        reader = spawn("read", "s/other", controller=nodes.controllers, stdout=subprocess.PIPE)
        writer = spawn(
            "write", "s/other", controller=nodes.controllers, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        for process in (reader, writer):
            self.addCleanup(process.kill)
        writer.stdin.write(b"100\n")
        writer.stdin.close()
        nodes.wait_for_status(
            lambda status: [node["state"] for node in status["nodes"]] == ["gone", "gone", "serving"],
            "two nodes to be gone",
        )
        self.waits_for(nodes[3], "a log needs 2 bookies")
        self.assertNotEqual(writer.poll(), 0, "one copy is no acknowledgement")
        self.assertNotEqual(reader.poll(), 0, "a part of the stream is not all of it")
        nodes.restart(2)
        load.wait_for_every_key()
        read = sorted(int(line) for line in reader.communicate(timeout=120)[0].split())
        if reader.returncode == 0:
            self.assertIn(read, (list(range(100)), list(range(101))))
        writer.wait(timeout=120)
        load.finish(nodes.controllers)

    def test_a_frozen_node_and_a_rolling_restart(self):
        nodes = self.cluster().start()
        load = self.load(nodes.controllers)
        nodes[1].freeze()
        nodes.wait_until_shared_by(2, 3)
        load.wait_for_every_key()
        nodes[1].thaw()
        for number in NUMBERS:
            nodes.wait_until_shared_by(*NUMBERS)
            self.assertEqual(nodes[number].terminate(), 0)
            status = cluster_status(nodes.controllers)
            self.assertEqual(
                sum(node["containers"] for node in status["nodes"]), 16, "it passed its containers on before it ended"
            )
            nodes[number].start()
            load.wait_for_every_key()
        load.finish(nodes.controllers)

    def test_controllers_and_stores_apart(self):
        nodes = self.cluster(count=0)
        first, second = (nodes.add(number, kind=ControllerNode) for number in (101, 102))
        stores = [nodes.add(number, kind=StoreNode) for number in NUMBERS]
        first.launch()
        self.waits_for(first, "waits for the first segment store")
        nodes.restart(*NUMBERS)
        first.wait_until_ready()
        nodes.start(102)
        self.assertEqual(cluster_status(second.controller)["leader"], 101)
        self.make_stream(first)
        self.write(second, 0, 100)
        first.kill()
        stores[0].kill()
        self.write(second, 100, 200)
        self.expect_events(second, 200)
        wait_for(lambda: cluster_status(second.controller)["leader"] == 102, "the next leader")
        self.assertEqual([node.terminate() for node in (second, *stores[1:])], [0, 0, 0])

    def test_nodes_that_only_lost_their_sessions_go_on(self):
        nodes = self.cluster(count=2).start()
        node = nodes[1]
        self.make_stream(node)
        self.write(node, 0, 100)
        logs = [pathlib.Path(nodes[number].log_path) for number in (1, 2)]
        for number in (1, 2):
            nodes[number].freeze()
        expiries = [
            f"Expiring session {re.findall(r'session began .*session=(0x[0-9a-f]+)', log.read_text())[-1]}"
            for log in logs
        ]
        wait_for(lambda: all(line in nodes.ensemble.zookeeper.log() for line in expiries), "the sessions to expire")
        for number in (1, 2):
            nodes[number].thaw()
        wait_for(lambda: all("session expired" in log.read_text() for log in logs), "the nodes to notice")
        wait_for(
            lambda: run("stream", "create", "s/later", controller=node.controller).code == 0,
            "a controller on the next session",
        )
        self.write(node, 100, 200)
        self.expect_events(node, 200)
        self.assertEqual(node.terminate(), 0)

    def test_writing_goes_on_without_zookeeper(self):
        nodes = self.cluster().start()
        node = nodes[1]
        self.make_stream(node)
        self.write(node, 0, 100)
        writer = spawn(
            "write",
            STREAM,
            "--key-field",
            "1",
            controller=node.controller,
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        reader = spawn("read", STREAM, "--follow", controller=node.controller, stdout=subprocess.PIPE)
        self.addCleanup(reader.stdout.close)
        self.addCleanup(reader.wait)
        self.addCleanup(reader.kill)

        def pass_on(first, last):
            """Passes events through the long-lived writer and reader."""
            writer.stdin.write("".join(f"k{i % 7} {i}\n" for i in range(first, last)).encode())
            writer.stdin.flush()
            self.assertEqual(
                {int(reader.stdout.readline().split()[1]) for _ in range(first, last)}, set(range(first, last))
            )

        for _ in range(100):
            reader.stdout.readline()
        pass_on(100, 200)
        nodes.ensemble.zookeeper.stop()
        self.waits_for(node, "ZooKeeper", "has not answered")
        pass_on(200, 300)
        nodes.ensemble.start_zookeeper()
        wait_for(lambda: node.health() == {"status": "serving"}, "the node to be well again")
        self.done(run("stream", "create", "s/later", controller=node.controller))
        pass_on(300, 400)
        writer.communicate(timeout=120)
        self.expect_events(node, 400)

    @needs_apache_bookies
    def test_writers_wait_for_two_of_apaches_bookies(self):
        nodes = self.cluster(count=1, log="bookkeeper").start()
        node = nodes[1]
        self.make_stream(node)
        self.write(node, 0, 100)
        names = list(nodes.ensemble.bookies)
        nodes.ensemble.bookies[names[0]].stop()
        self.write(node, 100, 200)
        nodes.ensemble.bookies[names[1]].stop()
        writer = spawn(
            "write",
            STREAM,
            "--key-field",
            "1",
            controller=node.controller,
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        writer.stdin.write("".join(f"k{i % 7} {i}\n" for i in range(200, 300)).encode())
        writer.stdin.flush()
        self.waits_for(node, "bookies", names[0])
        nodes.ensemble.start_bookie(names[0])
        nodes.ensemble.start_bookie(names[1])
        _, said = writer.communicate(timeout=120)
        self.assertIn("acknowledged 100 events", said.decode())
        self.expect_events(node, 300)

    def test_a_takeover_waits_for_the_storage(self):
        nodes = self.cluster().start()
        self.make_stream(nodes[1])
        self.write(nodes[1], 0, 100)
        os.rename(self.path("cluster/storage"), self.path("unmounted"))
        nodes.kill(1)
        self.waits_for(nodes[2], "does not open", "is it mounted")
        os.rename(self.path("unmounted"), self.path("cluster/storage"))
        self.expect_events(nodes[2], 100)

    def test_refuses_what_belongs_to_something_else(self):
        nodes = self.cluster(count=2).start()

        def refused(
            directory, *parts, command="node", zookeeper=nodes.zookeeper, storage="cluster/storage", options=()
        ):
            cluster = ("--zookeeper", zookeeper, "--storage", f"file:{self.path(storage)}") if command == "node" else ()
            ports = ("--controller-port", "0", "--segmentstore-port", "0", "--http-port", "0")
            ports += ("--ledger-port", "0") if command == "node" else ()
            self.refused(run(command, "--data-dir", self.path(directory), *ports, *cluster, *options), 1, *parts)

        refused("cluster/node1", "in use by")
        refused("other", "--containers 16", "--containers 8", options=("--containers", "8"))
        refused("other", "Is it mounted", storage="nothing")
        nodes[1].terminate()
        refused("cluster/node1", "--node-id 7", "belongs to node 1", options=("--node-id", "7"))
        refused("cluster/node1", "Check the path in --zookeeper", zookeeper=nodes.zookeeper + "x")
        refused("cluster/node1", "start it with 'millrace node'", command="standalone")
        refused("other", "is the long-term storage of another cluster", zookeeper=nodes.zookeeper + "y")
        self.server(name="alone").terminate()
        refused("alone", "belongs to 'millrace standalone'")
        refused("new", "long-term storage", zookeeper=nodes.zookeeper + "z", storage="alone/storage")
        # A standalone server must not be mistaken for a node.
        with open(self.path("node.conf"), "w") as config:
            config.write(f"data-dir = {self.path('alone')}\nzookeeper = {nodes.zookeeper}\n")
        self.refused(run("standalone", "--config", self.path("node.conf")), 2, "unknown setting 'zookeeper'")

    def test_says_that_it_waits_for_zookeeper(self):
        # This port is in use, but never answers.
        with socket.socket() as deaf:
            deaf.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{deaf.getsockname()[1]}"
            cluster = ("--zookeeper", f"{address}/nowhere", "--storage", f"file:{self.path('storage')}")
            node = Node(self.path("node"), *cluster, "--ledger-port", "0")
            node.http = f"127.0.0.1:{node.ports[2]}"
            self.addCleanup(node.close)
            node.launch()
            wait_for(lambda: f"waiting for ZooKeeper servers={address}" in node.log_tail(), "a line in the log")
            self.assertIn(f"ZooKeeper at {address}/nowhere has not answered", node.health()["reasons"][0])
            self.assertEqual(node.terminate(), 0)


@unittest.skipUnless(CAN_RUN, "needs Java and Maven")
class JavaClientTest(ClusterCase, JavaCases):
    def controller_uri(self):
        return f"tcp://{self.nodes.controllers}"

    def test_the_java_client_writes_and_reads_through_a_failover(self):
        nodes = self.nodes = self.cluster().start()
        # These cases spread their calls over all controllers and stores.
        for case in ("scales", "checkpoints"):
            self.assert_done(self.launch(case, events=1000, stdin=subprocess.DEVNULL), case)
            self.assert_history_is_right(case)

        def appended(number):
            return nodes.metric(number, "millrace_segmentstore_appended_events_total")

        before = {number: appended(number) for number in NUMBERS}
        client = self.launch("survivors", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(client.stdout.close)
        self.assert_says(client, "running")
        victim = max(NUMBERS, key=lambda number: appended(number) - before[number])
        nodes.kill(victim)
        nodes.wait_until_shared_by(*set(NUMBERS) - {victim})
        # The client ends when all that it wrote meanwhile is acknowledged and read. The victim stays dead.
        client.stdin.close()
        self.assert_done(client, "survivors")
        self.assert_history_is_right("survivors")


if __name__ == "__main__":
    unittest.main()
