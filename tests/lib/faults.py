# SPDX-License-Identifier: Apache-2.0
"""The faults of kills.kill_loop(). Each owns its servers.

start() returns the address for the load. strike() kills and restarts servers, and returns a description. finish()
makes the last checks, after the load has made its own.
"""

import contextlib
import os
import statistics
import time

from lib.harness import SegmentStore, Server, run, wait_for
from lib.nodes import NUMBERS, Nodes

FIRST_APPEND_GOAL_S = 15


class ServerKills:
    """Kills one server at a random moment after events have flowed. `millrace admin verify` must find no damage."""

    KIND = Server

    def __init__(self, directory, chance, *options):
        self.server = self.KIND(os.path.join(directory, "data"), *options)
        self.chance = chance
        self.ready_s = []

    def start(self):
        begin = time.monotonic()
        self.server.start()
        self.ready_s.append(time.monotonic() - begin)
        return self.server.controller or self.server.segmentstore

    def strike(self, number, load):
        moment = self.kill_at_a_moment(load)
        self.verify()
        self.start()
        load.server_is_up()
        return f"killed {moment}, verified, ready again after {self.ready_s[-1]:.2f} s"

    def kill_at_a_moment(self, load):
        """Returns a description of the moment."""
        load.wait_for_an_event()
        return self.under_load(load, 0.8)

    def under_load(self, load, within_s):
        time.sleep(self.chance.uniform(0, within_s))  # the random moment
        self.kill(load)
        return "under load"

    def kill(self, load):
        load.server_goes_down()
        self.server.kill()

    def verify(self):
        verified = run("admin", "verify", self.server.directory)
        if verified.code != 0:
            raise AssertionError(f"verify: {verified}")

    def finish(self):
        print(f"start to ready: median {statistics.median(self.ready_s):.2f} s, worst {max(self.ready_s):.2f} s")
        if self.server.terminate() != 0:
            raise AssertionError("the server did not stop cleanly")
        self.verify()

    def close(self):
        self.server.close()


def names_below(directory):
    return {name for _, _, names in os.walk(directory) for name in names}


class StoreKills(ServerKills):
    """Kills a segment store under load, while it starts, or when it creates an object or a journal file."""

    KIND = SegmentStore

    def kill_at_a_moment(self, load):
        moments = (
            lambda: self.under_load(load, 3),
            lambda: self.during_a_start(load),
            lambda: self.at_a_new_file(load, "storage"),
            lambda: self.at_a_new_file(load, "journal"),
        )
        return self.chance.choices(moments, (6, 2, 3, 2))[0]()

    def during_a_start(self, load):
        self.kill(load)
        self.server.launch()
        time.sleep(self.chance.uniform(0, 1.2 * statistics.median(self.ready_s)))
        self.server.kill()
        return "during a start"

    def at_a_new_file(self, load, folder):
        directory = os.path.join(self.server.directory, folder)
        before = names_below(directory)
        wait_for(lambda: load.check() and names_below(directory) - before, f"a new file below {directory}")
        self.kill(load)
        return f"at a new file in {folder}/"


class MachineKills:
    """Kills the machines of a cluster of three, and its ZooKeeper. The round's number decides which."""

    def __init__(self, directory, chance):
        self.nodes = Nodes(directory, "--rebalance-after-seconds", "1")
        self.chance = chance

    def start(self):
        return self.nodes.start().controllers

    def strike(self, number, load):
        time.sleep(self.chance.uniform(0, 0.3))
        killed = self.kill_all() if number % 4 == 2 else self.kill_some(number, load)
        # Otherwise the next kill may strike in the middle of a move.
        if self.chance.random() < 0.5:
            self.nodes.wait_until_shared_by(*NUMBERS)
        load.wait_for_every_key()
        return f"killed {killed}"

    def kill_some(self, number, load):
        """Returns a description of the killed servers."""
        nodes, chance = self.nodes, self.chance
        victims = [NUMBERS[(number + more - 1) % 3] for more in range(2 if number % 5 == 0 else 1)]
        with_zookeeper = number % 3 == 0
        # These pauses choose the moments of the faults. A machine may return before or after its failover.
        for victim in victims:
            nodes.kill(victim)
            time.sleep(chance.uniform(0, 6))
        if with_zookeeper:
            nodes.ensemble.zookeeper.stop()
            time.sleep(chance.uniform(0, 6))
            nodes.ensemble.start_zookeeper()
        if len(victims) == 1 and chance.random() < 0.7:
            load.wait_for_every_key()
        nodes.restart(*victims)
        return " and ".join([f"machine {victim}" for victim in victims] + ["ZooKeeper"] * with_zookeeper)

    def kill_all(self):
        """Returns a description of the killed servers."""
        nodes, chance = self.nodes, self.chance
        for victim in NUMBERS:
            nodes[victim].process.kill()
        for victim in NUMBERS:
            nodes.kill(victim)
        first, second, third = chance.sample(NUMBERS, len(NUMBERS))
        for number in (first, second):
            time.sleep(chance.uniform(0, 3))
            nodes.launch(number)
        begin = time.monotonic()

        def appends(number):
            with contextlib.suppress(OSError):  # its port is not open yet
                return nodes.metric(number, "millrace_segmentstore_appended_events_total") > 0

        # Two machines must suffice.
        wait_for(
            lambda: nodes.check_exits() or appends(first) or appends(second), "an append on two nodes", pause_s=0.1
        )
        seconds = time.monotonic() - begin
        nodes.launch(third)
        for number in NUMBERS:
            nodes[number].wait_until_ready()
        return f"all machines; first append {seconds:.1f} s after the second start (goal {FIRST_APPEND_GOAL_S} s)"

    def finish(self):
        self.nodes.check_exits()

    def close(self):
        self.nodes.close()
