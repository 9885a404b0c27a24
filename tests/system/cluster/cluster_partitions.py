#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_partitions.py [FAULT...]: network faults, pauses and clock jumps for one of three nodes, under load.

Each node runs in a network namespace of its own, so this needs root. Long-term storage is a directory, which no fault
cuts off. The history checker judges what the writers wrote and the readers got. For each fault, the program reports
how soon the other two nodes append to all containers, and the longest time in which a key had no new event at the
reader. The goal for the first is 5 seconds, plus the session timeout for all faults but `bookies`. A slow machine may
miss it, which is no failure.
MILLRACE_SEED replays the choices, not the timing.

The faults, by default all:
"""

import argparse
import collections
import contextlib
import os
import signal
import sys
import time

from lib import namespaces
from lib.bookies import HAS_ZOOKEEPER, Ensemble
from lib.harness import MILLRACE, wait_for
from lib.kills import run_seeded
from lib.loads import SteadyLoad
from lib.namespaces import CLIENTS, ZOOKEEPER, Network
from lib.nodes import LEDGER_PORT, NUMBERS, Nodes

SHIFTED_CLOCK = os.environ.get(
    "SHIFTED_CLOCK", os.path.join(os.path.dirname(MILLRACE), "..", "tests", "system", "libmillrace_shifted_clock.so")
)
GOAL_BEYOND_SESSION_S = 5
HOUR_S = 3600


class Faults:
    """Each fault returns when the cluster has served through it, and the victim is free again."""

    NAMES = ("full", "isolated", "deaf", "mute", "zookeeper", "flapping", "loss", "pause", "clock", "bookies")

    def __init__(self, nodes, network, load, chance):
        self.nodes = nodes
        self.network = network
        self.load = load
        self.chance = chance
        self.takeover_s = None

    def strike(self, name, victim):
        """Returns a description of the fault's effect."""
        self.takeover_s = None
        self.load.take_longest_pause()
        self.load.history.add("fault", fault=name)
        getattr(self, name)(victim)
        pause = f"longest pause at the reader {self.load.take_longest_pause():.1f} s"
        if self.takeover_s is None:
            return pause
        goal_s = (0 if name == "bookies" else self.nodes.session_s) + GOAL_BEYOND_SESSION_S
        verdict = "met" if self.takeover_s <= goal_s else "MISSED"
        return f"the others append after {self.takeover_s:.1f} s (goal of {goal_s} s {verdict}); {pause}"

    def full(self, victim):
        """no packet reaches or leaves the node"""
        self.cut(victim, self.sent(victim), self.received(victim))

    def isolated(self, victim):
        """only clients still reach the node"""
        self.cut(victim, f"{self.sent(victim)} ip daddr != {CLIENTS}", f"{self.received(victim)} ip saddr != {CLIENTS}")

    def deaf(self, victim):
        """no packet reaches the node, but its own arrive"""
        self.cut(victim, self.received(victim))

    def mute(self, victim):
        """no packet of the node arrives, but it gets those of the others"""
        self.cut(victim, self.sent(victim))

    def zookeeper(self, victim):
        """the node loses ZooKeeper only"""
        self.cut(victim, f"{self.sent(victim)} ip daddr {ZOOKEEPER}", f"{self.received(victim)} ip saddr {ZOOKEEPER}")

    def bookies(self, victim):
        """the node loses the other bookies only, and the other nodes lose its bookie"""
        ways = (self.sent(victim), self.received(victim))
        self.cut(victim, *(f"{way} tcp {port} {LEDGER_PORT}" for way in ways for port in ("sport", "dport")))

    def flapping(self, victim):
        """the node's link fails and returns five times, before or after its session ends"""
        for _ in range(5):
            self.network.drop(self.sent(victim), self.received(victim))
            time.sleep(self.chance.uniform(0.5, 1.5 * self.nodes.session_s))
            self.heal()
            time.sleep(self.chance.uniform(0.2, 3))

    def loss(self, victim):
        """30 % of the node's packets get lost, in both directions, for 20 seconds"""
        ways = (self.sent(victim), self.received(victim))
        self.network.drop(*(f"{way} numgen random mod 100 < 30" for way in ways))
        time.sleep(20)
        self.heal()

    def pause(self, victim):
        """the node's process stands still"""
        with self.until_the_others_take_over(victim):
            self.nodes[victim].process.send_signal(signal.SIGSTOP)
        self.nodes[victim].process.send_signal(signal.SIGCONT)

    def clock(self, victim):
        """the node's wall clock jumps an hour ahead, an hour behind, and back"""
        node = self.nodes[victim]
        for seconds in (HOUR_S, -HOUR_S, 0):
            shift_clock(node, seconds)
            # Long enough for a timeout that wrongly follows this clock to end the session.
            time.sleep(self.nodes.session_s + 1)
            self.load.wait_for_every_key()
        with open(f"/proc/{node.process.pid}/maps") as maps:
            if os.path.basename(SHIFTED_CLOCK) not in maps.read():
                raise AssertionError(f"node {victim} has not loaded {SHIFTED_CLOCK}")

    def sent(self, victim):
        return f"ip saddr {self.network.addresses[victim]}"

    def received(self, victim):
        return f"ip daddr {self.network.addresses[victim]}"

    def heal(self):
        wait_for(self.network.dropped, "the filter to drop a packet")
        self.network.drop()

    def cut(self, victim, *matches):
        with self.until_the_others_take_over(victim):
            self.network.drop(*matches)
        self.heal()

    def appends(self, numbers):
        """Returns how many events these nodes have appended, by container."""
        counts = collections.Counter()
        for number in numbers:
            counts.update(self.nodes.series(number, "millrace_segmentstore_appended_events_total"))
        return counts

    @contextlib.contextmanager
    def until_the_others_take_over(self, victim):
        """The body starts a fault. Afterwards this waits until all events flow without the victim."""
        others = [number for number in NUMBERS if number != victim]
        earlier = self.appends(NUMBERS)
        self.load.wait_for_every_key()
        loaded = self.appends(NUMBERS) - earlier
        yield
        begin = time.monotonic()
        before = self.appends(others)

        def append_everywhere():
            self.nodes.check_exits()
            return loaded.keys() <= (self.appends(others) - before).keys()

        wait_for(append_everywhere, f"nodes {others} to append to all containers", pause_s=0.2)
        self.takeover_s = time.monotonic() - begin
        self.load.wait_for_every_key()


def shift_clock(node, seconds):
    path = node.environment["WALL_SHIFT"]
    with open(path + ".new", "w") as file:
        file.write(str(seconds))
    os.replace(path + ".new", path)


def start_nodes(stack, directory, network, arguments):
    ensemble = Ensemble(os.path.join(directory, "ensemble"), count=0, address=ZOOKEEPER)
    stack.enter_context(contextlib.closing(ensemble)).start()
    options = ("--rebalance-after-seconds", "1")
    nodes = Nodes(directory, *options, count=0, log="built-in", session_s=arguments.session, ensemble=ensemble)
    stack.callback(nodes.close)
    for number, address in network.addresses.items():
        node = nodes.add(number, host=address)
        node.prefix = network.prefix(number)
        if "clock" in arguments.faults:
            if not os.path.exists(SHIFTED_CLOCK):
                raise AssertionError(f"{SHIFTED_CLOCK} is missing; run scripts/build.sh release millrace_shifted_clock")
            node.environment = {"LD_PRELOAD": os.path.abspath(SHIFTED_CLOCK), "WALL_SHIFT": node.directory + ".shift"}
    return nodes.start()


def choose_victim(nodes, hurry, chance):
    """Waits until the cluster has recovered. Returns a node that has containers, and whether it leads."""

    def has_recovered(status):
        serving = [node["containers"] for node in status["nodes"] if node["state"] == "serving"]
        has_copies = hurry or status["under_replicated"] == 0
        return len(serving) == len(NUMBERS) and sum(serving) == status["containers"] and has_copies

    status = nodes.wait_for_status(has_recovered, "the cluster to recover")
    victim = chance.choice([node["id"] for node in status["nodes"] if node["containers"] > 0])
    return victim, victim == status["leader"]


def run_faults(arguments, directory, chance):
    with contextlib.ExitStack() as stack:
        network = Network(NUMBERS)
        nodes = start_nodes(stack, directory, network, arguments)
        load = stack.enter_context(contextlib.closing(SteadyLoad(nodes.controllers, directory)))
        faults = Faults(nodes, network, load, chance)
        names = arguments.faults * arguments.rounds
        for name in names:
            victim, leads = choose_victim(nodes, arguments.hurry, chance)
            print(f"  {name} (node {victim}{', the leader' * leads}): ", end="", flush=True)
            print(faults.strike(name, victim), flush=True)
        choose_victim(nodes, arguments.hurry, chance)
        print(load.finish(faults=len(names)))
        nodes.check_exits()


def main():
    faults = "".join(f"  {name:<10} {getattr(Faults, name).__doc__}\n" for name in Faults.NAMES)
    parser = argparse.ArgumentParser(description=__doc__ + faults, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("faults", nargs="*", metavar="FAULT")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault strikes")
    parser.add_argument("--session", type=int, default=10, metavar="SECONDS", help="ZooKeeper's session timeout")
    parser.add_argument("--hurry", action="store_true", help="strike again before all logs have three copies again")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.faults) - set(Faults.NAMES):
        parser.error(f"no fault '{unknown.pop()}'; there are {', '.join(Faults.NAMES)}")
    arguments.faults = arguments.faults or list(Faults.NAMES)
    if namespaces.is_isolated():
        return run_seeded("cluster_partitions", lambda directory, chance: run_faults(arguments, directory, chance))
    if reason := namespaces.obstacle() if HAS_ZOOKEEPER else "it needs Debian's package zookeeper":
        # CTest looks for these words.
        print(f"cluster_partitions: skipped: {reason}")
        return 0
    return namespaces.run_isolated()


if __name__ == "__main__":
    sys.exit(main())
