# SPDX-License-Identifier: Apache-2.0
"""A cluster of real nodes.

The nodes use their built-in bookies unless a test asks for Apache's. CLUSTER_LOG=bookkeeper changes that default.
"""

import json
import os
import signal
import unittest

from lib.bookies import CAN_RUN, HAS_ZOOKEEPER, Ensemble, new_address
from lib.harness import MILLRACE, Node, SystemTest, run, succeed, wait_for
from lib.loads import Load

NUMBERS = (1, 2, 3)
PORTS = (9090, 12345, 10080)
LEDGER_PORT = 3181
DEFAULT_LOG = os.environ.get("CLUSTER_LOG", "built-in")

needs_zookeeper = unittest.skipUnless(HAS_ZOOKEEPER, "needs Debian's package zookeeper")
needs_apache_bookies = unittest.skipUnless(CAN_RUN, "needs Java and Maven")


def cluster_status(controller):
    return json.loads(succeed("cluster", "status", "--output", "json", controller=controller))


def ensemble_for(log, directory):
    """ZooKeeper, and three of Apache's bookies if the log needs them. Not started."""
    return Ensemble(os.path.join(directory, "ensemble"), count=0 if log == "built-in" else 3)


class Nodes:
    """Nodes 1 to `count`, each with the default ports on a loopback address of its own.

    The constructor starts ZooKeeper, and Apache's bookies if `log` needs them, unless the caller lends a running
    `ensemble`. It starts no node. Machine N has node N, and Apache's bookie N if there is one.
    """

    def __init__(self, directory, *options, count=3, log=DEFAULT_LOG, storage=None, session_s=4, ensemble=None):
        os.makedirs(directory, exist_ok=True)
        self.directory = directory
        self.options = options
        self.log = log
        self.session_s = session_s
        self.storage = storage or f"file:{directory}/storage"
        self.owns_ensemble = ensemble is None
        self.ensemble = ensemble or ensemble_for(log, directory)
        self.zookeeper = f"{self.ensemble.zookeeper_at}/{os.path.basename(directory)}"
        self.bookies = dict(enumerate(self.ensemble.bookies, 1)) if log != "built-in" else {}
        self.hosts = {}
        self.nodes = {}
        try:
            for number in range(1, count + 1):
                self.add(number)
            if self.owns_ensemble:
                self.ensemble.start()
        except BaseException:
            self.close()
            raise

    def add(self, number, *options, executable=MILLRACE, environment=None, storage=None, host=None, kind=Node):
        """Returns a new node, not started. It takes the address and directory of an earlier one of that number."""
        if number in self.nodes:
            self.nodes[number].close()
        host = self.hosts[number] = host or self.hosts.get(number) or new_address()
        settings = {"--node-id": number, "--bind": host, "--zookeeper": self.zookeeper}
        settings["--zookeeper-session-seconds"] = self.session_s
        if not host.startswith("127.") and "--security" not in (*self.options, *options):
            settings["--security"] = "off"
        if kind.COMMAND != ("controller",):
            settings["--storage"] = storage or self.storage
            if self.log != "built-in":
                settings["--log"] = self.log
        words = [str(word) for setting in settings.items() for word in setting]
        node = kind(os.path.join(self.directory, f"node{number}"), *words, *self.options, *options, ports=PORTS)
        node.executable = executable
        node.environment = dict(environment or {})
        # Tests ask a node that is not ready for its health.
        node.controller, node.segmentstore, node.http = (f"{host}:{port}" for port in PORTS)
        self.nodes[number] = node
        return node

    def __getitem__(self, number):
        return self.nodes[number]

    @property
    def controllers(self):
        numbers = [number for number, node in self.nodes.items() if node.COMMAND != ("segmentstore",)]
        return ",".join(f"{self.hosts[number]}:{PORTS[0]}" for number in numbers)

    def start(self, *numbers):
        """Starts these nodes together, by default all, and waits until all running nodes share the containers."""
        starting = [self.nodes[number] for number in numbers or self.nodes]
        for node in starting:
            node.launch()
        for node in starting:
            node.wait_until_ready()
        self.wait_until_shared_by(*self.running())
        return self

    def running(self):
        return [number for number, node in self.nodes.items() if node.process and node.process.poll() is None]

    def kill(self, number):
        """Kills the whole machine."""
        self.nodes[number].kill()
        if number in self.bookies:
            self.ensemble.bookies[self.bookies[number]].stop()

    def launch(self, number):
        """Starts a killed machine, and does not wait for its node."""
        if number in self.bookies and self.ensemble.bookies[self.bookies[number]].stopped:
            self.ensemble.start_bookie(self.bookies[number])
        self.nodes[number].launch()

    def restart(self, *numbers):
        """Starts killed machines together, and waits until their nodes are ready."""
        for number in numbers:
            self.launch(number)
        for number in numbers:
            self.nodes[number].wait_until_ready()

    def run(self, *command, **options):
        return run(*command, controller=self.controllers, **options)

    def status(self):
        return cluster_status(self.controllers)

    def metric(self, number, name):
        """Returns a node's metric, summed over its labels."""
        return sum(self.series(number, name).values())

    def series(self, number, name):
        """Returns the values of a node's metric, by their labels."""
        found = self.nodes[number].metrics()
        return {series: value for series, value in found.items() if series.partition("{")[0] == name}

    def check_exits(self):
        """Fails if a node has ended by itself."""
        for node in self.nodes.values():
            if node.process and node.process.poll() not in (None, 0, -signal.SIGKILL):
                raise AssertionError(f"{node.directory} ended with {node.process.returncode}: {node.log_tail()}")

    def wait_for_status(self, condition, what):
        """Returns the first status that meets the condition."""
        answer = None

        def look():
            nonlocal answer
            self.check_exits()
            answer = self.run("cluster", "status", "--output", "json")
            status = answer.code == 0 and json.loads(answer.out)
            return status and condition(status) and status

        try:
            return wait_for(look, what, pause_s=0.2)
        except AssertionError as error:
            error.add_note(f"the last status: {answer and (answer.out.decode() or answer.err)}")
            raise

    def wait_until_shared_by(self, *numbers):
        """Waits until exactly these nodes serve, and the stores among them share all containers equally."""

        def is_shared(status):
            counts = {node["id"]: node["containers"] for node in status["nodes"] if node["state"] == "serving"}
            if set(counts) != set(numbers):
                return False
            shares = [counts[number] for number in numbers if self.nodes[number].COMMAND != ("controller",)]
            return sum(shares) == status["containers"] and max(shares) - min(shares) <= 1

        return self.wait_for_status(is_shared, f"nodes {numbers} to share the containers")

    def close(self):
        for node in self.nodes.values():
            node.close()
        if self.owns_ensemble:
            self.ensemble.close()


@needs_zookeeper
class ClusterCase(SystemTest):
    """A test whose clusters and loads end with it."""

    def cluster(self, *options, name="cluster", **settings):
        """Returns Nodes, not started. A node that returns gets its share after a second."""
        if "--rebalance-after-seconds" not in options:
            options = ("--rebalance-after-seconds", "1", *options)
        nodes = Nodes(self.path(name), *options, **settings)
        self.addCleanup(nodes.close)
        return nodes

    def load(self, controller):
        """Returns a Load whose events flow."""
        load = Load(controller, self.directory)
        self.addCleanup(load.close)
        load.wait_for_every_key()
        return load
