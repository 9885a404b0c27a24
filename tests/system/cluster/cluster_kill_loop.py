#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_kill_loop.py [ROUNDS]: kill -9 of a cluster's servers at random moments, under `millrace write`.

Three nodes share one ZooKeeper server. Each round kills the next machine while the stream scales, and starts it again
a random time later. Every third round also kills ZooKeeper, and every fifth a second machine. Rounds 2, 6, 10 and so on
kill all machines at once instead, and start them in a random order. Every line must come back once, and each key's
lines in order. Prints `lost=0 doubled=0 reordered=0` and exits with 0 when they do.

ROUNDS is 3 by default. MILLRACE_SEED replays the choices, not the timing. With CLUSTER_LOG=bookkeeper, a machine is a
node and one of Apache's bookies.
"""

import contextlib
import random
import sys
import threading
import time

from lib.bookies import CAN_RUN, HAS_ZOOKEEPER
from lib.harness import wait_for
from lib.loads import Load, scale
from lib.nodes import DEFAULT_LOG, NUMBERS, Nodes, run_seeded

FIRST_APPEND_GOAL_S = 15


def kill_some(nodes, load, number, chance):
    """Returns a description of the killed servers."""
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


def kill_all(nodes, chance):
    """Returns a description of the killed servers."""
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
    wait_for(lambda: nodes.check_exits() or appends(first) or appends(second), "an append on two nodes", pause_s=0.1)
    seconds = time.monotonic() - begin
    nodes.launch(third)
    for number in NUMBERS:
        nodes[number].wait_until_ready()
    return f"all machines; first append {seconds:.1f} s after the second start (goal {FIRST_APPEND_GOAL_S} s)"


def kill_loop(rounds, directory, chance):
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(contextlib.closing(Nodes(directory, "--rebalance-after-seconds", "1"))).start()
        load = stack.enter_context(contextlib.closing(Load(nodes.controllers, directory, writers=3)))
        load.wait_for_every_key()
        for number in range(1, rounds + 1):
            scaling = threading.Thread(target=scale, args=(nodes.controllers, random.Random(chance.random())))
            scaling.start()
            time.sleep(chance.uniform(0, 0.3))
            killed = kill_all(nodes, chance) if number % 4 == 2 else kill_some(nodes, load, number, chance)
            scaling.join()
            # Otherwise the next kill may strike in the middle of a move.
            if chance.random() < 0.5:
                nodes.wait_until_shared_by(*NUMBERS)
            load.wait_for_every_key()
            pause_s, load.follower.longest_s = load.follower.longest_s, 0.0
            print(f"  round {number}: killed {killed}; longest pause of a key {pause_s:.1f} s", flush=True)
        print(load.finish(nodes.controllers))
        nodes.check_exits()


def main():
    if not HAS_ZOOKEEPER or not (CAN_RUN or DEFAULT_LOG == "built-in"):
        print("cluster_kill_loop: skipped; it needs packages that scripts/install-tests.sh installs")
        return 0
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    return run_seeded("cluster_kill_loop", lambda directory, chance: kill_loop(rounds, directory, chance))


if __name__ == "__main__":
    sys.exit(main())
