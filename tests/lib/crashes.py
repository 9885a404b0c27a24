# SPDX-License-Identifier: Apache-2.0
"""Lets a client program choose when its server crashes: it prints "crash", and waits for an empty line."""

import select
import sys

SILENCE_S = 300


def crash():
    """The client's side. Returns when the server, or its replacement, serves again."""
    print("crash", flush=True)
    sys.stdin.readline()


def serve_crashes(process, crash):
    """Calls crash() for each request until the program ends. Returns the number of crashes."""
    count = 0
    with process.stdin, process.stdout:
        while select.select([process.stdout], [], [], SILENCE_S)[0]:
            line = process.stdout.readline()
            if not line:
                return count
            if line != "crash\n":
                raise AssertionError(f"unexpected output {line!r} of {process.args}")
            crash()
            count += 1
            if process.poll() is None:
                print(file=process.stdin, flush=True)
    raise AssertionError(f"no progress for {SILENCE_S} s: {process.args}")
