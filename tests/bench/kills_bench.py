#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kills_bench.py DIRECTORY: counts the events that kill -9 under load loses, doubles or reorders."""

import os
import re
import subprocess
import sys

from figures import BenchParser, Figures

SYSTEM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "system", "server")
COUNTED = re.compile(r"\b(?:lost|doubled|reordered|damaged|violations)=(\d+)")


def wrong_events(loop, kills, directory):
    """Counts over all events that the loop read. If the loop did not finish, this program fails too."""
    done = subprocess.run(
        [sys.executable, "-B", os.path.join(SYSTEM, loop + ".py"), str(kills)],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        env={**os.environ, "TMPDIR": directory},
    )
    print(done.stdout, end="", flush=True)
    counts = [int(count) for count in COUNTED.findall(done.stdout)]
    if not counts or (done.returncode != 0 and sum(counts) == 0):
        raise SystemExit(f"{loop} {kills} failed; it says why above")
    return sum(counts)


def main():
    parser = BenchParser(__doc__, rounds=None)
    parser.add_argument(
        "--client-kills", type=int, default=30, help="under the C++ client, while segments split and merge"
    )
    parser.add_argument("--raw-kills", type=int, default=70, help="under raw frames, in all kinds of moments")
    arguments = parser.parse()
    loops = {"kill_loop": arguments.client_kills, "raw_kill_loop": arguments.raw_kills}
    wrong = sum(wrong_events(loop, kills, arguments.directory) for loop, kills in loops.items())
    Figures(arguments.json).add("B12", f"lost, doubled and reordered in {sum(loops.values())} kills", wrong, at_most=0)


if __name__ == "__main__":
    main()
