# SPDX-License-Identifier: Apache-2.0
"""The size of long-term storage once the compactor has compressed what a backlog left plain."""

import time

from lib.harness import Server

# By default the compactor waits 15 minutes after a flush, and 75 seconds after a backlog. These make both a second.
WITHOUT_WAITS = ("--compaction-grace-seconds", "1", "--tiering-age-max-seconds", "4")
QUIET_S = 4


def settled_stored_bytes(servers: list[Server]) -> float:
    """No metric announces the compactor's last job, so this waits until the size stays the same for some seconds."""
    before = None
    while True:
        series = (item for server in servers for item in server.metrics().items())
        stored = float(sum(value for name, value in series if "segmentstore_storage_stored_bytes" in name))
        if stored == before:
            return stored
        before = stored
        time.sleep(QUIET_S)
