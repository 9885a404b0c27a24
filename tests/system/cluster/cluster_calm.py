#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_calm.py: a busy machine causes no failover.

Three nodes with default timeouts serve a steady load while all cores are saturated. Every few seconds a node or
ZooKeeper stands still for up to a second, and the syncs of some nodes become slow or fast again. No node may be
evicted, and no container may move. The history checker judges the events.
MILLRACE_SEED replays the choices, not the timing.
"""

import argparse
import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

from lib.harness import MILLRACE
from lib.kills import run_seeded
from lib.loads import SteadyLoad
from lib.nodes import NUMBERS, Nodes

SLOW_DISK = os.environ.get(
    "SLOW_DISK", os.path.join(os.path.dirname(MILLRACE), "..", "tests", "system", "libmillrace_slow_disk.so")
)


def takeovers(nodes: Nodes) -> int:
    return sum(Path(nodes[number].log_path).read_text(errors="replace").count("log taken over") for number in NUMBERS)


def total(nodes: Nodes, name: str) -> int:
    return int(sum(nodes.metric(number, f"millrace_cluster_{name}_total") for number in NUMBERS))


def saturate_cores(stack: contextlib.ExitStack) -> None:
    for _ in range(2 * len(os.sched_getaffinity(0))):
        burner = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "sh", "-c", "while :; do :; done"])
        stack.callback(burner.wait)
        stack.callback(burner.kill)


def disturb(nodes: Nodes, chance: random.Random) -> None:
    switch = Path(nodes[chance.choice(NUMBERS)].environment["SLOW_SYNCS_WHILE"])
    if switch.exists():
        switch.unlink()
    else:
        switch.touch()
    process = chance.choice([nodes.ensemble.zookeeper.process, *(nodes[number].process for number in NUMBERS)])
    process.send_signal(signal.SIGSTOP)
    try:
        time.sleep(chance.choice((1, chance.random())))
    finally:
        process.send_signal(signal.SIGCONT)
    time.sleep(chance.uniform(1, 4))


def stay_calm(arguments: argparse.Namespace, directory: str, chance: random.Random) -> None:
    if not os.path.exists(SLOW_DISK):
        raise AssertionError(f"{SLOW_DISK} is missing; run scripts/build.sh release millrace_slow_disk")
    with contextlib.ExitStack() as stack:
        # Without rebalancing, each takeover is a failover.
        nodes = Nodes(directory, "--rebalance-after-seconds", "0", log="built-in", session_s=10)
        stack.enter_context(contextlib.closing(nodes))
        for node in nodes.nodes.values():
            slow = {"SLOW_BELOW": node.directory, "SLOW_SYNCS_WHILE": node.directory + ".slow"}
            node.environment = {"LD_PRELOAD": os.path.abspath(SLOW_DISK), **slow}
        nodes.start()
        load = stack.enter_context(contextlib.closing(SteadyLoad(nodes.controllers, directory)))
        load.wait_for_every_key()
        before = takeovers(nodes)
        pauses = 0
        with contextlib.ExitStack() as burners:
            if not arguments.busy_already:
                saturate_cores(burners)
            end = time.monotonic() + 60 * arguments.minutes
            while time.monotonic() < end:
                disturb(nodes, chance)
                pauses += 1
                load.history.add("fault", fault="pause")
                nodes.check_exits()
        moves, evictions = takeovers(nodes) - before, total(nodes, "evictions")
        print(
            f"{pauses} pauses at a load of {os.getloadavg()[2]:.1f}: {total(nodes, 'suspicions')} suspicions,", end=""
        )
        print(f" {evictions} evictions, {moves} containers moved")
        print(load.finish(faults=pauses))
        if moves or evictions:
            raise AssertionError("the cluster failed over needlessly")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=30, help="default: 30")
    parser.add_argument("--busy-already", action="store_true", help="other programs saturate the cores")
    arguments = parser.parse_args()
    return run_seeded("cluster_calm", lambda directory, chance: stay_calm(arguments, directory, chance))


if __name__ == "__main__":
    sys.exit(main())
