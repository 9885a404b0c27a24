# SPDX-License-Identifier: Apache-2.0
"""Counts the system calls of three nodes for events that arrive alone."""

import collections
import os
import struct
import subprocess
import unittest
from pathlib import Path

from lib.harness import wait_for
from lib.nodes import ClusterCase

# In the order of counted_calls.cc. A disk thread wakes the loop with epoll_ctl.
Calls = collections.namedtuple("Calls", "polls wakes receives sends writes syncs submits reaps")
COUNTERS = struct.Struct(f"{len(Calls._fields)}Q")
EVENTS = 300


@unittest.skipUnless(os.environ.get("COUNTED_CALLS"), "COUNTED_CALLS names no library that counts system calls")
class LoneEventTest(ClusterCase):
    def start(self, **environment):
        self.counters = Path(self.path("counters"))
        self.counters.write_bytes(bytes(COUNTERS.size))
        self.nodes = self.cluster("--containers", "3", "--event-loops", "1", log="built-in")
        for node in self.nodes.nodes.values():
            node.environment = {
                "LD_PRELOAD": os.environ["COUNTED_CALLS"],
                "COUNTERS": str(self.counters),
                **environment,
            }
        self.nodes.start()
        self.done(self.nodes.run("scope", "create", "s"))
        self.done(self.nodes.run("stream", "create", "s/t"))

    def calls_for_each_event(self):
        before = COUNTERS.unpack(self.counters.read_bytes())
        self.done(self.nodes.run("bench", "latency", "s/t", "--events", str(EVENTS), "--size", "100"))
        after = COUNTERS.unpack(self.counters.read_bytes())
        calls = Calls(*((now - then) / EVENTS for now, then in zip(after, before, strict=True)))
        print(calls)
        self.assertGreaterEqual(calls.syncs + calls.submits, 2, "an acknowledgement needs two durable copies")
        return calls

    def test_a_lone_event_needs_no_disk_thread_and_few_polls(self):
        if subprocess.check_output(["stat", "-f", "-c", "%T", self.directory]) not in (b"ext2/ext3\n", b"xfs\n"):
            self.skipTest("on other file systems, all commits go to threads")
        self.start()

        # A node that other programs displace polls more often, and rests from asynchronous writes.
        def is_frugal():
            calls = self.calls_for_each_event()
            return calls.polls <= 12 and calls.syncs <= 1 and sum(calls) <= 38

        wait_for(is_frugal, "a round with few system calls")

    def test_threads_commit_if_the_system_refuses_asynchronous_io(self):
        self.start(REFUSE_AIO="1")
        self.assertEqual(self.calls_for_each_event().submits, 0)


if __name__ == "__main__":
    unittest.main()
