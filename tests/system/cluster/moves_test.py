# SPDX-License-Identifier: Apache-2.0
"""Planned changes of a cluster of real nodes under load: moves, drains, joins, restarts and upgrades.

The tests print how long clients waited, and assert no times. OLDER_MILLRACE names the executable of a release
for the upgrade tests, which are skipped without it.
"""

import json
import os
import subprocess
import sys
import unittest

from lib.bookies import CAN_RUN
from lib.harness import MILLRACE, SystemTest, run
from lib.java_cases import JavaCases
from lib.nodes import NUMBERS, ClusterCase, needs_apache_bookies

OLDER = os.environ.get("OLDER_MILLRACE")
# On a busy machine, a short session would end now and then and cause failovers.
SESSION_S = 20


class MovesCase(ClusterCase):
    def wait_healthy(self, nodes):
        self.done(nodes.run("cluster", "wait-healthy", "--timeout-seconds", "120", timeout=180))

    def stop(self, nodes, number):
        self.assertEqual(nodes[number].terminate(), 0)
        assigned = [place["assigned"] for place in nodes.status()["places"]]
        self.assertNotIn(number, assigned, "the node hands its containers over before it ends")

    def report(self, text):
        print(f"\n{self.id()}: {text}", file=sys.stderr)


class CommandsTest(MovesCase):
    def test_a_container_moves_and_a_fourth_node_replaces_the_first(self):
        nodes = self.cluster(session_s=SESSION_S).start()
        load = self.load(nodes.controllers)
        container = [place["node"] for place in nodes.status()["places"]].index(1)
        moved = json.loads(self.done(nodes.run("cluster", "move", str(container), "2", "--output", "json")).out)
        self.assertEqual(moved["places"][container], {"node": 2, "assigned": 2, "pinned": 2})
        self.assertIn(b"container %d is pinned to node 2" % container, self.done(nodes.run("cluster", "status")).out)
        self.refused(nodes.run("cluster", "move", "16", "2"), 1, "0 to 15")
        self.refused(nodes.run("cluster", "drain", "9"), 1, "has no node 9")
        self.refused(nodes.run("cluster", "remove", "1"), 1, "still registered")
        if nodes.log == "built-in":
            self.refused(nodes.run("cluster", "set", "log", "bookkeeper"), 1, "3 writable Apache bookies", "has 0")

        nodes.add(4, "--zone", "b")
        nodes.start(4)
        text = self.done(nodes.run("cluster", "status")).out.decode()
        self.assertRegex(text, r"(?s)SERVES +ZONE\n.*\nzone b: 1 node, 4 containers\n.*\nwarning: ")
        self.assertEqual(self.done(nodes.run("cluster", "drain", "1", timeout=180)).out, b"node 1 is drained\n")
        first = nodes.status()["nodes"][0]
        self.assertEqual((first["drained"], first["containers"]), (True, 0))
        self.refused(nodes.run("cluster", "move", "0", "1"), 1, "is drained")
        self.stop(nodes, 1)
        self.done(nodes.run("cluster", "undrain", "1"))
        self.refused(nodes.run("cluster", "wait-healthy", "--timeout-seconds", "1"), 1, "time is up", "node 1 is gone")
        self.done(nodes.run("cluster", "remove", "1"))
        self.wait_healthy(nodes)
        status = nodes.wait_until_shared_by(2, 3, 4)
        self.assertEqual([node["id"] for node in status["nodes"]], [2, 3, 4])
        self.assertEqual(status["places"][container]["node"], 2)
        self.done(nodes.run("cluster", "move", str(container), "any"))
        self.assertIsNone(nodes.status()["places"][container]["pinned"])
        load.wait_for_every_key()
        self.report(f"{load.finish(nodes.controllers)}; longest pause of a key: {load.follower.longest_s:.2f} s")


class StandaloneTest(SystemTest):
    def test_a_standalone_server_is_healthy_and_refuses_changes(self):
        controller = self.server().controller
        self.done(run("cluster", "wait-healthy", controller=controller))
        self.refused(run("cluster", "drain", "1", controller=controller), 1, "standalone server")

    def test_bad_arguments_are_usage_errors(self):
        self.refused(run("cluster", "move", "1", "two"), 2, "'two'")
        self.refused(run("cluster", "move", "1", "99999999999"), 2, "NODE")
        self.refused(run("cluster", "drain", "0"), 2, "NODE")
        self.refused(run("cluster", "set", "log", "paper"), 2, "paper")
        self.refused(run("cluster", "set", "copies", "both"), 2, "copies")


@unittest.skipUnless(CAN_RUN, "needs Java and Maven")
class RollingRestartTest(MovesCase, JavaCases):
    def controller_uri(self):
        return f"tcp://{self.nodes.controllers}"

    def test_writers_of_both_clients_go_on(self):
        nodes = self.nodes = self.cluster(session_s=SESSION_S).start()
        java = self.launch("moves", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(java.stdout.close)
        self.assert_says(java, "running")
        load = self.load(nodes.controllers)
        for number in NUMBERS:
            self.stop(nodes, number)
            # The idle writer must have dropped the address of the node that is down.
            print(file=java.stdin, flush=True)
            self.assert_says(java, "written")
            nodes[number].launch()
            self.wait_healthy(nodes)
            nodes[number].wait_until_ready()
        load.wait_for_every_key()
        java.stdin.close()
        waits = java.stdout.readline().strip()
        outcome = load.finish(nodes.controllers)
        self.assert_done(java, "moves")
        self.report(f"{outcome}; C++ writer to reader: {load.follower.longest_s:.2f} s; Java writers: {waits}")


@unittest.skipUnless(OLDER, "needs OLDER_MILLRACE")
class RollingUpgradeTest(MovesCase):
    def test_two_versions_serve_together_on_built_in_bookies(self):
        self.upgrade("built-in")

    @needs_apache_bookies
    def test_two_versions_serve_together_on_apache_bookies(self):
        self.upgrade("bookkeeper")

    def test_transactions_of_both_versions_stay_open_while_the_level_rises(self):
        nodes = self.cluster(log="built-in", session_s=SESSION_S)
        for number in NUMBERS:
            nodes.add(number, executable=OLDER)
        nodes.start()
        for command in (("scope", "create", "s"), ("stream", "create", "s/t", "--segments", "8")):
            self.done(nodes.run(*command))
        write = ("write", "s/t", "--atomic", "-", "--key-field", "1", "--controller", nodes.controllers)
        writers, committed = [], []

        def events(label, keys):
            return [f"key{key} {label}\n".encode() for key in keys]

        def transact(stage):
            """With each version's client, commits one transaction and leaves another open."""
            for client in (OLDER, MILLRACE):
                whole, part = (events(f"{stage}-{len(writers)}-{kind}", range(3)) for kind in ("whole", "part"))
                self.done(run(*write, stdin=b"".join(whole), executable=client))
                committed.extend(whole)
                writer = self.enterContext(
                    subprocess.Popen([client, *write], stdin=subprocess.PIPE, stderr=subprocess.PIPE)
                )
                self.addCleanup(writer.kill)
                self.assertIn(b"transaction", writer.stderr.readline())
                writer.stdin.write(b"".join(part))
                writer.stdin.flush()
                writers.append((writer, part))

        def read():
            return sorted(self.done(nodes.run("read", "s/t")).out.splitlines(keepends=True))

        transact("old")
        for number in NUMBERS:
            self.stop(nodes, number)
            nodes.add(number, executable=MILLRACE).launch()
            self.wait_healthy(nodes)
            transact(f"mixed{number}")
        self.done(nodes.run("cluster", "finish-upgrade"))
        transact("new")
        self.assertEqual(read(), sorted(committed))
        for number, (writer, part) in enumerate(writers):
            # These keys reach segments that the transaction has not used yet.
            rest = events(f"rest-{number}", range(40))
            said = writer.communicate(b"".join(rest), timeout=120)[1]
            self.assertEqual(writer.returncode, 0, said)
            committed += part + rest
        self.assertEqual(read(), sorted(committed))

    def upgrade(self, log):
        """The new version may have the feature level of the older one, or a higher one."""
        nodes = self.cluster(log=log, session_s=SESSION_S)
        for number in NUMBERS:
            nodes.add(number, executable=OLDER)
        nodes.start()
        load = self.load(nodes.controllers)

        def replace(number, executable):
            self.stop(nodes, number)
            nodes.add(number, executable=executable).launch()
            self.wait_healthy(nodes)
            nodes[number].wait_until_ready()
            nodes.wait_until_shared_by(*NUMBERS)
            load.wait_for_every_key()

        def ask(number, *command):
            return run("cluster", *command, controller=nodes[number].controller)

        old_level = nodes.status()["level"]
        replace(1, MILLRACE)
        levels = {node["id"]: node["level"] for node in nodes.status()["nodes"]}
        new_level = levels[1]
        self.assertEqual((levels[2], levels[3]), (old_level, old_level))
        self.assertGreaterEqual(new_level, old_level)
        if new_level > old_level:
            self.refused(ask(1, "finish-upgrade"), 1, "node 2 runs an older version")
        else:
            self.done(ask(1, "finish-upgrade"))
        # An older controller knows no higher level, so it has nothing to raise.
        if new_level > old_level:
            self.refused(ask(2, "finish-upgrade"), 1, "a node runs an older version")
        self.assertEqual(nodes.status()["level"], old_level)
        self.assertIn(b"3 ", subprocess.check_output([OLDER, "cluster", "status", "--controller", nodes[1].controller]))
        # Until the upgrade is finished, a node can go back.
        replace(1, OLDER)
        for number in NUMBERS:
            replace(number, MILLRACE)
        self.assertEqual(nodes.status()["level"], old_level)
        self.done(nodes.run("cluster", "finish-upgrade"))
        self.assertEqual(nodes.status()["level"], new_level)
        self.done(nodes.run("storage", "erase"))
        load.wait_for_every_key()

        if new_level > old_level:
            late = nodes.add(4, executable=OLDER)
            late.launch()
            self.assertEqual(late.wait(), 1)
            self.assertIn("belongs to a newer version of Millrace", late.log_tail())
            del nodes.nodes[4]
            late.close()
        else:
            # The level has not changed, so a node can still go back.
            replace(3, OLDER)

        if log != "built-in":
            self.done(nodes.run("cluster", "set", "log", "built-in"))
        self.wait_healthy(nodes)
        self.assertEqual([node["logs_on_bookkeeper"] for node in nodes.status()["nodes"]], [0, 0, 0])
        load.wait_for_every_key()
        self.report(f"{load.finish(nodes.controllers)}; longest pause of a key: {load.follower.longest_s:.2f} s")


if __name__ == "__main__":
    unittest.main()
