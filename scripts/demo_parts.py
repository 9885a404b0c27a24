# SPDX-License-Identifier: Apache-2.0
"""What the demonstrations of quickstart.sh share: their load, their output and their plot."""

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import IO

ROOT = Path(__file__).resolve().parents[1]
MILLRACE = os.environ.get("MILLRACE", str(ROOT / "build/release/bin/millrace"))
PATIENCE_S = 300


def say(text: str) -> None:
    print(f"     {text}", flush=True)


def millrace(*arguments: str) -> str:
    return subprocess.run([MILLRACE, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def exit_on_signals() -> None:
    """Lets the caller end its processes when it is interrupted."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit("Interrupted."))


def wait_for(
    what: str, condition: Callable[[], object], processes: Mapping[str, subprocess.Popen[str]], work: Path
) -> None:
    """Ends the program if one of the processes ends first. Each has its log in `work`."""
    until = time.monotonic() + PATIENCE_S
    while not condition():
        for name, process in processes.items():
            if process.poll() is not None:
                sys.exit(f"{name} ended while we waited for {what}; see {work}/{name}.log.")
        if time.monotonic() > until:
            sys.exit(f"Waited {PATIENCE_S} s in vain for {what}.")
        time.sleep(0.5)


class Load(threading.Thread):
    """Writes line_of(0), line_of(1) and so on at a rate, until that rate is 0."""

    def __init__(self, pipe: IO[str], rate: int, line_of: Callable[[int], str]) -> None:
        super().__init__(daemon=True)
        self.pipe, self.rate, self.line_of = pipe, rate, line_of
        self.written = 0

    def run(self) -> None:
        due, last = 0.0, time.monotonic()
        with contextlib.suppress(BrokenPipeError), self.pipe:
            while self.rate > 0:
                time.sleep(0.02)
                now = time.monotonic()
                due, last = due + self.rate * (now - last), now
                self.pipe.write("".join(f"{self.line_of(n)}\n" for n in range(self.written, int(due))))
                self.pipe.flush()
                self.written = int(due)


def plot_steps(
    times: Sequence[float], panels: Sequence[tuple[str, str, Sequence[int]]], marks: Sequence[tuple[float, str]]
) -> str:
    """Returns an SVG picture with a panel for each title, colour and curve. Each mark is a time and its label."""
    left, width, height, pitch = 60, 680, 80, 125
    end = times[-1]
    parts = ['<rect width="100%" height="100%" fill="white"/>']
    places = [left + width * seconds / end for seconds in times]
    for number, (title, colour, values) in enumerate(panels):
        floor = 35 + height + number * pitch
        parts.append(f'<text x="{left}" y="{floor - height - 12}" fill="{colour}" font-weight="bold">{title}</text>')
        for level in sorted({min(values), max(values)}):
            y = floor - height * level / max(values)
            parts.append(f'<path d="M{left} {y:.0f}h{width}" stroke="#dddddd"/>')
            parts.append(f'<text x="{left - 8}" y="{y + 4:.0f}" text-anchor="end">{level:,}</text>')
        changes = [next(run) for _, run in itertools.groupby(zip(places, values, strict=True), lambda pair: pair[1])]
        steps = "".join(f"H{x:.0f}V{floor - height * value / max(values):.0f}" for x, value in changes[1:])
        curve = f"M{left} {floor - height * values[0] / max(values):.0f}{steps}H{left + width}"
        parts.append(f'<path d="{curve}V{floor}H{left}Z" fill="{colour}" fill-opacity="0.12"/>')
        parts.append(f'<path d="{curve}" fill="none" stroke="{colour}" stroke-width="2"/>')
    bottom = 35 + height + (len(panels) - 1) * pitch + 20
    for number, (seconds, label) in enumerate(marks):
        x = left + width * seconds / end
        parts.append(f'<path d="M{x:.0f} 28V{bottom - 20}" stroke="#b91c1c" stroke-dasharray="4 4"/>')
        parts.append(f'<text x="{x + 6:.0f}" y="{35 + height - 8 - 18 * number}" fill="#b91c1c">{label}</text>')
    for seconds in range(0, int(end) + 1, 15 if end < 200 else 60):
        parts.append(
            f'<text x="{left + width * seconds / end:.0f}" y="{bottom}" text-anchor="middle">{seconds} s</text>'
        )
    size = f'width="{left + width + 25}" height="{bottom + 15}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">'
    return "\n".join([head, *parts, "</svg>", ""])
