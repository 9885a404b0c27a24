# SPDX-License-Identifier: Apache-2.0
"""The Java and Python cases against three nodes. A crash kills a machine, which stays down."""

import contextlib
import tempfile
import unittest

from lib.bookies import CAN_RUN
from lib.java_cases import JavaCases
from lib.nodes import NUMBERS, Nodes
from lib.python_client import SERVER_OPTIONS, needs_python_client, run_python_case
from lib.raw_calls import Http2, field, fields


@unittest.skipUnless(CAN_RUN, "needs Java and Maven")
class ClusterClientsTest(JavaCases):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="millrace-clients-"))
        cls.nodes = Nodes(directory, *SERVER_OPTIONS, "--rebalance-after-seconds", "1")
        cls.addClassCleanup(cls.nodes.close)
        cls.nodes.start()

    def controller_uri(self):
        return f"tcp://{self.nodes.controllers}"

    def kill(self, number):
        self.nodes.kill(number)
        self.addCleanup(self.nodes.wait_until_shared_by, *NUMBERS)
        self.addCleanup(self.nodes.restart, number)
        self.nodes.wait_until_shared_by(*set(NUMBERS) - {number})

    def store_of(self, scope, stream):
        """Returns the address of the node that serves the stream's first segment."""
        with contextlib.closing(Http2(self.nodes[1].controller)) as calls:
            found = fields(calls.call("getURI", field(1, field(1, scope) + field(2, stream))).message)
        return f"{bytes(found[1][0]).decode()}:{found[2][0]}"

    def python_case(self, name, victim):
        # The Python client takes one controller address, so node 1 must survive.
        run_python_case(self, name, self.nodes[1].controller, lambda: self.kill(victim))

    def test_java_transactions(self):
        self.assert_survives("transactions", lambda: self.kill(1))

    def test_java_tables(self):
        self.assert_survives("tables", lambda: self.kill(2))

    def test_java_large_events(self):
        self.assert_survives("large_events", lambda: self.kill(3))

    def test_java_recursive_deletion(self):
        self.assert_survives("recursive_deletion", lambda: self.kill(1))

    @needs_python_client
    def test_python_positions(self):
        # A reader never looks for the table of its group again (docs/use/pravega-clients.md),
        # so that node must survive too.
        def kill_another_node():
            holder = self.store_of("python-positions", "group_kvtable")
            self.kill(next(number for number in (2, 3) if self.nodes[number].segmentstore != holder))

        run_python_case(self, "positions", self.nodes[1].controller, kill_another_node)

    @needs_python_client
    def test_python_transactions(self):
        self.python_case("transactions", victim=3)

    @needs_python_client
    def test_python_large_event(self):
        self.python_case("large_event", victim=2)

    @needs_python_client
    def test_python_byte_stream_and_then_two_nodes(self):
        self.python_case("byte_stream", victim=3)
        self.python_case("streams", victim=None)
        self.python_case("two_readers", victim=None)


if __name__ == "__main__":
    unittest.main()
