#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""raw_kill_loop.py [KILLS]: kill -9 of `millrace segmentstore` under raw frames.

Writers on several connections send blocks of events, single events of up to 8 MiB and conditional appends. Meanwhile
segments are sealed, truncated and deleted, and their attributes change. Some readers follow the tail, and others
compare old bytes. The journal, the cache and the tiering windows are small, so data keeps moving to long-term storage.

The server is killed at random moments: under load, while it starts, and when it creates an object or a journal file.
After each kill, `millrace admin verify` must find no damage. After the restart, each writer resumes behind its last
stored event, and every acknowledged seal, truncation, deletion and attribute change must still hold.

Every event is read twice: while it is written, and again at the end or before its segment is deleted. Both reads must
return it once and in order. If they do, the script prints `lost=0 doubled=0 reordered=0 damaged=0` and exits with 0.

KILLS (default 5) is the number of kills. MILLRACE_SEED replays the choices, not the timing.
"""

import sys

from lib.faults import StoreKills
from lib.kills import kill_loop
from lib.raw_load.load import RawLoad

OPTIONS = (
    "--containers",
    "4",
    "--journal-file-bytes",
    "4MiB",
    "--journal-total-bytes-max",
    "64MiB",
    "--tiering-window-bytes",
    "512KiB",
    "--tiering-age-max-seconds",
    "1s",
    "--cache-bytes",
    "8MiB",
    "--admitted-bytes-max",
    "32MiB",
)


def new_fault(directory, chance):
    return StoreKills(directory, chance, *OPTIONS)


if __name__ == "__main__":
    # Switch threads often, so that the threads that wait for replies do not starve behind the busy ones.
    sys.setswitchinterval(0.0002)
    sys.exit(kill_loop("raw_kill_loop", new_fault, RawLoad, rounds=5))
