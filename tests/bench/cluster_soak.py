#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_soak.py OUT_DIRECTORY [--minutes 30]: does a cluster grow under a steady load with mild faults?

Three nodes take a modest load into a stream with size retention. About every 45 seconds one fault strikes: a node is
killed, restarted or paused, or ZooKeeper is restarted. Node 1 is only ever paused, so that its leaks add up.

A figure is flat if its median in the last quarter of the run exceeds that of the second quarter by no more than a tenth
plus a fixed allowance. The first quarter fills caches and journals, so a run of less than 20 minutes only reports the
figures. The history checker judges all events, and the figures too. OUT_DIRECTORY gets soak.csv, and holds the data
meanwhile. MILLRACE_SEED replays the choices, not the timing.
"""

import argparse
import contextlib
import csv
import os
import signal
import statistics
import sys
import time

import process

from lib.kills import run_seeded
from lib.loads import SteadyLoad
from lib.nodes import NUMBERS, Nodes

MIB = 1024**2
SAMPLE_S = 5
JUDGED_FROM_MINUTES = 20
SPARED = 1
# Small, so that everything reaches its full size early.
KEPT_BYTES = 128 * MIB
LEAST_KEPT_BYTES = 64 * MIB
RETENTION = ("--retention", "size", "--keep-at-least", str(LEAST_KEPT_BYTES), "--keep-at-most", str(KEPT_BYTES))
NODE_OPTIONS = (
    *("--cache-bytes", "32MiB", "--tiering-window-bytes", "2MiB", "--tiering-age-max-seconds", "20"),
    *("--retention-period-seconds", "10", "--rebalance-after-seconds", "1"),
    # With the default of 15 minutes, replaced objects would still pile up in the second quarter, which is the baseline.
    *("--compaction-grace-seconds", "60"),
)
# How much a figure may grow in addition to 10%. Journals grow and shrink by whole files.
ALLOWANCES = {
    "resident_bytes": 8 * MIB,
    "descriptors": 8,
    "threads": 2,
    "files": 20,
    "znodes": 20,
    "node_disk_bytes": len(NUMBERS) * 64 * MIB,
    "storage_bytes": 16 * MIB,
}
DISK_LIMIT_BYTES = int(1.3 * KEPT_BYTES) + 2048 * MIB


class Soak:
    def __init__(self, nodes, load, chance):
        self.nodes = nodes
        self.load = load
        self.chance = chance
        self.begin = time.monotonic()
        self.rows = []

    def seconds(self):
        return time.monotonic() - self.begin

    def observe(self, seconds):
        """Takes samples for this many seconds, without injecting faults."""
        storage = self.nodes.storage.removeprefix("file:")
        directories = [self.nodes[number].directory for number in NUMBERS]
        for _ in range(max(1, round(seconds / SAMPLE_S))):
            time.sleep(SAMPLE_S)
            self.nodes.check_exits()
            # Directories count, because empty ones can pile up too.
            names = [len(below) + len(files) for top in (storage, *directories) for _, below, files in os.walk(top)]
            self.rows.append(
                {
                    "second": round(self.seconds()),
                    **process.status(self.nodes[SPARED].process.pid),
                    "files": sum(names),
                    "znodes": self.nodes.ensemble.count_znodes(),
                    "node_disk_bytes": sum(map(process.disk_bytes, directories)),
                    "storage_bytes": process.disk_bytes(storage),
                }
            )

    def strike(self):
        fault = self.chance.choice(("kill", "restart", "pause", "zookeeper"))
        victim = self.chance.choice([number for number in NUMBERS if fault == "pause" or number != SPARED])
        # The fault ends before or after the node's session.
        lasts_s = self.chance.uniform(0, 2 * self.nodes.session_s)
        self.load.history.add("fault", fault=fault)
        node, ensemble = self.nodes[victim], self.nodes.ensemble
        if fault == "zookeeper":
            ensemble.zookeeper.stop()
            time.sleep(lasts_s)
            ensemble.start_zookeeper()
        elif fault == "pause":
            node.process.send_signal(signal.SIGSTOP)
            time.sleep(lasts_s)
            node.process.send_signal(signal.SIGCONT)
        else:
            if fault == "kill":
                self.nodes.kill(victim)
            elif node.terminate() != 0:
                raise AssertionError(f"node {victim} did not stop cleanly: {node.log_tail()}")
            time.sleep(lasts_s)
            self.nodes.restart(victim)
        self.nodes.wait_until_shared_by(*NUMBERS)
        what = "ZooKeeper restarted" if fault == "zookeeper" else f"{fault} of node {victim}"
        print(f"  {self.seconds():4.0f} s: {what}; longest pause {self.load.take_longest_pause():.1f} s", flush=True)

    def report(self, judged):
        """Prints the figures, and hands them to the checker if the run was long enough."""
        quarter = len(self.rows) // 4
        minutes_per_row = self.seconds() / 60 / len(self.rows)
        for name, allowance in ALLOWANCES.items():
            values = [row[name] for row in self.rows]
            early, late = statistics.median(values[quarter : 2 * quarter]), statistics.median(values[-quarter:])
            limit = 1.1 * early + allowance
            unit, shown = (MIB, name.replace("_bytes", " MiB")) if name.endswith("_bytes") else (1, name)
            slope = statistics.linear_regression(range(quarter, len(values)), values[quarter:]).slope
            climb = slope / minutes_per_row / unit
            verdict = ("flat" if late <= limit else "GROWS") if judged else "not judged"
            print(f"{shown}: from {early / unit:.0f} to {late / unit:.0f}, {climb:+.2f} a minute: {verdict}")
            if judged:
                self.load.history.add("measure", name=name, value=int(late), limit=int(limit))
        most = max(row["node_disk_bytes"] + row["storage_bytes"] for row in self.rows)
        print(f"all disks: at most {most / MIB:.0f} MiB, limit {DISK_LIMIT_BYTES / MIB:.0f} MiB")
        self.load.history.add("measure", name="disk_bytes", value=most, limit=DISK_LIMIT_BYTES)

    def save(self, path):
        with open(path, "w", encoding="utf-8", newline="") as file:
            table = csv.DictWriter(file, ["second", *ALLOWANCES])
            table.writeheader()
            table.writerows(self.rows)


def run_soak(arguments, directory, chance):
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(contextlib.closing(Nodes(directory, *NODE_OPTIONS))).start()
        load = SteadyLoad(nodes.controllers, directory, *RETENTION, rate=arguments.rate, size=arguments.size)
        stack.callback(load.close)
        load.wait_for_every_key()
        soak = Soak(nodes, load, chance)
        stack.callback(soak.save, os.path.join(arguments.out, "soak.csv"))
        faults = 0
        while soak.seconds() < 60 * arguments.minutes or len(soak.rows) < 4:
            soak.strike()
            faults += 1
            soak.observe(chance.uniform(20, 50))
        soak.report(judged=arguments.minutes >= JUDGED_FROM_MINUTES)
        print(load.finish(faults, kept_bytes=int(0.9 * LEAST_KEPT_BYTES)))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("out", metavar="OUT_DIRECTORY")
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--rate", type=float, default=200, help="events a second")
    parser.add_argument("--size", type=int, default=4000, help="bytes of an event")
    arguments = parser.parse_args()
    if min(arguments.minutes, arguments.rate, arguments.size) <= 0:
        parser.error("--minutes, --rate and --size must be more than 0")
    os.makedirs(arguments.out, exist_ok=True)
    return run_seeded("cluster_soak", lambda directory, chance: run_soak(arguments, directory, chance), arguments.out)


if __name__ == "__main__":
    sys.exit(main())
