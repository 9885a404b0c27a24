#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_kill_loop.py [ROUNDS]: kill -9 of a cluster's servers at random moments, under `millrace write`.

Three nodes share three of Apache's bookies and one ZooKeeper server. Each round kills the next machine, a node with
its bookie, while the stream scales, and starts it again a random time later. Every third round also kills ZooKeeper,
and every fifth a second machine. Every line must come back once, and each key's lines in order. Prints `lost=0
doubled=0 reordered=0` and exits with 0 when they do.

ROUNDS is 3 by default. MILLRACE_SEED replays the choices, not the timing.
"""

import base64
import contextlib
import os
import random
import shutil
import sys
import tempfile
import threading
import time

from bookies import CAN_RUN, Ensemble
from harness import MILLRACE
from kill_loop import scale
from nodes import NUMBERS, Load, Nodes


def one_round(nodes, load, number, chance):
    """Returns what was killed, for people."""
    victims = [NUMBERS[(number + more - 1) % 3] for more in range(2 if number % 5 == 0 else 1)]
    with_zookeeper = number % 3 == 0
    scaling = threading.Thread(target=scale, args=(nodes.controllers, random.Random(chance.random())))
    scaling.start()
    # These pauses choose the moments of the faults. A machine may return before or after its failover.
    time.sleep(chance.uniform(0, 0.3))
    for victim in victims:
        nodes.kill(victim)
        time.sleep(chance.uniform(0, 6))
    if with_zookeeper:
        nodes.ensemble.zookeeper.stop()
        time.sleep(chance.uniform(0, 6))
        nodes.ensemble.start_zookeeper()
    if len(victims) == 1 and chance.random() < 0.7:
        load.wait_for_every_key()
    for victim in victims:
        nodes.restart(victim)
    scaling.join()
    return " and ".join([f"machine {victim}" for victim in victims] + ["ZooKeeper"] * with_zookeeper)


def kill_loop(directory, rounds, chance):
    with contextlib.ExitStack() as stack:
        ensemble = stack.enter_context(contextlib.closing(Ensemble(os.path.join(directory, "ensemble")))).start()
        nodes = stack.enter_context(
            contextlib.closing(Nodes(directory, "--rebalance-after-seconds", "1", log="bookkeeper", ensemble=ensemble))
        ).start()
        load = stack.enter_context(contextlib.closing(Load(nodes.controllers, directory, writers=3)))
        load.wait_for_every_key()
        for number in range(1, rounds + 1):
            killed = one_round(nodes, load, number, chance)
            # Otherwise the next kill may strike in the middle of a move.
            if chance.random() < 0.5:
                nodes.wait_until_shared_by(*NUMBERS)
            load.wait_for_every_key()
            pause_s, load.follower.longest_s = load.follower.longest_s, 0.0
            print(f"  round {number}: killed {killed}; longest pause of a key {pause_s:.1f} s", flush=True)
        print(load.finish(nodes.controllers))
        # BookKeeper's own tools must understand the ledgers. Without nodes, none vanishes while the shell reads.
        nodes.close()
        listed = ensemble.shell("listledgers", "-meta")
        ledgers, ours = (
            listed.count("ledgerID: "),
            listed.count(f"application=base64:{base64.b64encode(b'millrace').decode()}"),
        )
        if not ledgers == ours > 0:
            raise AssertionError(f"BookKeeper's shell lists {ledgers} ledgers, {ours} of them ours")


def main():
    if not CAN_RUN:
        print("cluster_kill_loop: skipped; it needs Java and Maven, which scripts/install-tests.sh installs")
        return 0
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    seed = int(os.environ.get("MILLRACE_SEED", random.randrange(1 << 32)))
    print(f"cluster_kill_loop: {rounds} rounds, MILLRACE_SEED={seed}, {MILLRACE}", flush=True)
    directory = tempfile.mkdtemp(prefix="millrace-cluster-")
    try:
        kill_loop(directory, rounds, random.Random(seed))
    except AssertionError as error:
        print(f"cluster_kill_loop: FAILED: {error}\ndata and logs are kept in {directory}; MILLRACE_SEED={seed}")
        return 1
    shutil.rmtree(directory, ignore_errors=True)
    print(f"cluster_kill_loop: {rounds} rounds passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
