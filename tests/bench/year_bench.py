#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""year_bench.py: a year of three nodes in simulated time, to see whether anything grows but the data.

Prints each figure after a day, a month and a year. Exits with 1 if a figure that must not follow the data exceeds twice
its value at a month. Needs the target millrace_year_bench.
"""

import argparse
import collections
import json
import statistics
import subprocess
import sys
from typing import NamedTuple

from bench_server import load_program
from figures import number, positive, table

MONTH = 30
WEEK = 7
GROWTH_MAX = 2
Series = dict[str, dict[int, float]]


class Figure(NamedTuple):
    key: str
    title: str
    unit: float = 1
    bounded: bool = True


FIGURES = [
    Figure("live", "live data, MB", 1e6, bounded=False),
    Figure("stored", "long-term storage, MB", 1e6, bounded=False),
    # The time index of the kept events is part of this, so it grows with them. Its share must not.
    Figure("overhead", "storage beyond the live data, MB", 1e6, bounded=False),
    Figure("overhead_share", "storage beyond the live data, %", 0.01),
    Figure("written_per_window", "written to storage per window, MB", 1e6),
    Figure("memory", "memory of all nodes, MB", 1e6),
    Figure("journals", "journals of all nodes, MB", 1e6),
    Figure("znodes", "znodes"),
    Figure("znode_bytes", "data in ZooKeeper, KB", 1e3),
    Figure("requests_per_window", "ZooKeeper requests per window"),
    Figure("takeover_ms", "takeover, simulated ms"),
    Figure("takeover_read", "read from storage by a takeover, MB", 1e6),
    Figure("reads_for_slow_stream", "storage reads for a whole slow stream", bounded=False),
    # This one is real time, so it depends on the machine's other work.
    Figure("cpu_ms_per_window", "CPU of the simulation per window, ms", bounded=False),
]


def simulate(days: int, windows: int, streams: int) -> Series:
    series: Series = collections.defaultdict(dict)
    lines = subprocess.check_output([load_program("year"), str(days), str(windows), str(streams)], text=True)
    for sample in map(json.loads, lines.splitlines()):
        day = sample.pop("day")
        for key, value in sample.items():
            series[key][day] = value
    series["overhead"] = {day: series["stored"][day] - live for day, live in series["live"].items()}
    series["overhead_share"] = {day: series["overhead"][day] / live for day, live in series["live"].items()}
    return series


def value_at(series: Series, figure: Figure, day: int) -> float:
    """Compaction works in bursts, so a rate is the mean of a week."""
    days = range(max(1, day - WEEK + 1), day + 1) if figure.key.endswith("_per_window") else [day]
    return statistics.mean(series[figure.key][one] for one in days) / figure.unit


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=positive, default=365, help=f"at least {MONTH}")
    parser.add_argument("--windows", type=positive, default=4, help="in a day, at most 288; default: 4")
    parser.add_argument("--streams", type=positive, default=1000, help="the slow ones")
    arguments = parser.parse_args()
    if arguments.days < MONTH:
        parser.error(f"--days must be at least {MONTH}")
    series = simulate(arguments.days, arguments.windows, arguments.streams)
    rows, grown = [], []
    for figure in FIGURES:
        day, month, end = (value_at(series, figure, one) for one in (1, MONTH, arguments.days))
        rows.append([figure.title, number(day), number(month), number(end)])
        if figure.bounded and end > GROWTH_MAX * month:
            grown.append(figure.title)
    print(table(["figure", "day 1", f"day {MONTH}", f"day {arguments.days}"], rows))
    if grown:
        print(f"more than doubled since day {MONTH}: {'; '.join(grown)}", file=sys.stderr)
    return 1 if grown else 0


if __name__ == "__main__":
    sys.exit(main())
