#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kill_loop.py [ROUNDS]: kill -9 under `millrace write` while segments split and merge.

Several writers feed numbered lines with keys into one stream. Again and again the server is killed
at a random moment and restarted, and between kills a random segment is split or two neighbours are
merged. At the end, and with one reader following all the time, every line must have come back once
and each key's lines in order. tests/history judges that.
Prints `violations=0` and exits with 0 when so.

ROUNDS (default 3) is the number of kills. MILLRACE_SEED replays the choices, not the timing.
"""

import functools
import sys

from lib.faults import ServerKills
from lib.kills import kill_loop
from lib.loads import ScalingLoad

if __name__ == "__main__":
    sys.exit(kill_loop("kill_loop", ServerKills, functools.partial(ScalingLoad, scales=2, segments=2, pause_s=0.005)))
