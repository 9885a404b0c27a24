#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_kill_loop.py [ROUNDS]: kill -9 of a cluster's servers at random moments, under `millrace write`.

Three nodes share one ZooKeeper server. Each round kills the next machine while the stream scales, and starts it again
a random time later. Every third round also kills ZooKeeper, and every fifth a second machine. Rounds 2, 6, 10 and so on
kill all machines at once instead, and start them in a random order. Every line must come back once, and each key's
lines in order. Prints `violations=0` and exits with 0 when they do.

ROUNDS is 3 by default. MILLRACE_SEED replays the choices, not the timing. With CLUSTER_LOG=bookkeeper, a machine is a
node and one of Apache's bookies.
"""

import functools
import sys

from lib.bookies import CAN_RUN, HAS_ZOOKEEPER
from lib.faults import MachineKills
from lib.kills import kill_loop
from lib.loads import ScalingLoad
from lib.nodes import DEFAULT_LOG

if __name__ == "__main__":
    if not HAS_ZOOKEEPER or not (CAN_RUN or DEFAULT_LOG == "built-in"):
        print("cluster_kill_loop: skipped: it needs packages that scripts/install-tests.sh installs")
        sys.exit(0)
    sys.exit(kill_loop("cluster_kill_loop", MachineKills, functools.partial(ScalingLoad, scales=1)))
