# SPDX-License-Identifier: Apache-2.0
"""Warms a server or a client until it stops improving. Java compiles for minutes, so a few turns are too few."""

import math
import time
from collections.abc import Callable
from typing import NamedTuple

# A system is warm if none of its last turns has beaten the best earlier turn by more than GAIN_MAX.
LAST_TURNS = 3
GAIN_MAX = 1.05
TURNS_MAX = 200
SHORT_TURNS_MAX = 3
# Kafka's brokers still improve after ten million records.
WARM_EVENTS = 30_000_000


class Warmth(NamedTuple):
    events: int
    # The CPU time of an event in the first turn, divided by the lowest of the last turns.
    gain: float
    # The most by which the last turns have beaten the best earlier turn, in any cost.
    last_gain: float


def add_warmth(add: Callable[[str, float], None], what: str, warmth: Warmth) -> None:
    add(f"warm-up of {what}, million", warmth.events / 1e6)
    add(f"warm-up of {what}, CPU at its start / at its end", warmth.gain)
    add(f"warm-up of {what}, gain of its last turns", warmth.last_gain)


def warm_up(
    name: str, turn: Callable[[], tuple[int, tuple[float, ...]]], events_min: int = 0, seconds_max: float = math.inf
) -> Warmth:
    """`turn` returns its number of events and its costs, which are better when lower. The first cost is CPU time."""
    until = time.monotonic() + seconds_max
    events, short_turns, history = 0, 0, []
    while len(history) < TURNS_MAX:
        count, costs = turn()
        events += count
        if not all(costs):
            # A first turn is small, and the later ones take their size from its rate.
            short_turns += 1
            if short_turns <= SHORT_TURNS_MAX:
                continue
            raise SystemExit(f"a turn of {name} is shorter than the kernel's tick of CPU time; give more --seconds")
        history.append(costs)
        print(f"  warming {name}: {events:,} events; costs {', '.join(f'{cost:.3g}' for cost in costs)}", flush=True)
        if len(history) <= LAST_TURNS:
            continue
        columns = list(zip(*history, strict=True))
        last_gain = max(min(column[:-LAST_TURNS]) / min(column[-LAST_TURNS:]) for column in columns)
        if (events >= events_min and last_gain <= GAIN_MAX) or time.monotonic() >= until:
            return Warmth(events, history[0][0] / min(columns[0][-LAST_TURNS:]), last_gain)
    raise SystemExit(f"{name} is not warm after {TURNS_MAX} turns; measure on a quiet machine")
