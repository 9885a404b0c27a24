#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kill_loop.py [ROUNDS]: kill -9 under `millrace write` while segments split and merge.

Several writers feed numbered lines with keys into one stream. Again and again the server is killed
at a random moment and restarted, and between kills a random segment is split or two neighbours are
merged. At the end, and with one reader following all the time, every line must have come back once
and each key's lines in order. Prints `lost=0 doubled=0 reordered=0` and exits with 0 when so.

ROUNDS (default 3) is the number of kills. MILLRACE_SEED replays the choices, not the timing.
"""

import os
import random
import shutil
import sys
import tempfile
import threading
import time

from lib.harness import MILLRACE, PATIENCE_S, Server, run, wait_for
from lib.loads import STREAM, Feeder, Follower, check, scale

WRITERS = 3


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    seed = int(os.environ.get("MILLRACE_SEED", random.randrange(1 << 32)))
    chance = random.Random(seed)
    print(f"kill_loop: {rounds} rounds, MILLRACE_SEED={seed}, {MILLRACE}", flush=True)
    directory = tempfile.mkdtemp(prefix="millrace-kill-")
    server = Server(os.path.join(directory, "data"))
    feeders, follower, good = [], None, False
    try:
        server.start()
        at = server.controller
        for command in (["scope", "create", "s"], ["stream", "create", STREAM, "--segments", "2"]):
            done = run(*command, controller=at)
            if done.code != 0:
                raise AssertionError(f"{command}: {done}")
        follower = Follower(at)
        follower.start()
        feeders = [Feeder(number, at, directory) for number in range(WRITERS)]
        for feeder in feeders:
            feeder.start()

        scaled = 0
        for number in range(1, rounds + 1):
            # Scales run in a thread, so that a kill can hit one in the middle.
            results = []
            scaler = threading.Thread(target=lambda: results.extend(scale(at, chance) for _ in range(2)), daemon=True)
            seen = len(follower.events)
            scaler.start()
            # The kill comes at a random moment after events have flowed since the last one.
            wait_for(lambda: len(follower.events) > seen, f"events in round {number}; {server.log_tail()}")
            time.sleep(chance.uniform(0, 0.8))
            server.kill()
            verified = run("admin", "verify", server.directory)
            if verified.code != 0:
                raise AssertionError(f"verify: {verified}")
            begin = time.monotonic()
            server.start()
            restart_s = time.monotonic() - begin
            scaler.join(PATIENCE_S)
            if scaler.is_alive():
                raise AssertionError("a scale command did not end")
            scaled += sum(results)
            print(
                f"  round {number}: ready again after {restart_s:.2f} s, {len(follower.events)} events read, "
                f"{scaled} scales",
                flush=True,
            )

        written = {feeder.number: feeder.finish() for feeder in feeders}
        total = sum(written.values())
        done = run("stream", "seal", STREAM, controller=at)
        if done.code != 0:
            raise AssertionError(f"seal: {done}")
        # The follower exits at the end of a sealed stream.
        follower.process.wait(timeout=PATIENCE_S)
        follower.join(PATIENCE_S)
        read = run("read", STREAM, controller=at)
        if read.code != 0:
            raise AssertionError(f"read: {read}")

        good = True
        for who, events in (("following", follower.events), ("afterwards", read.out.splitlines())):
            lost, doubled, reordered = check(events, written)
            print(f"{who}: written={total} read={len(events)} lost={lost} doubled={doubled} reordered={reordered}")
            good = good and (lost, doubled, reordered) == (0, 0, 0) and len(events) == total
        if server.terminate() != 0:
            raise AssertionError("the server did not stop cleanly")
        print(f"kill_loop: {rounds} kills, {scaled} splits and merges: {'passed' if good else 'FAILED'}")
    except AssertionError as error:
        print(f"kill_loop: FAILED: {error}")
        good = False
    finally:
        for process in [feeder.process for feeder in feeders] + ([follower.process] if follower else []):
            if process.poll() is None:
                process.kill()
        server.close()
        if good:
            shutil.rmtree(directory, ignore_errors=True)
        else:
            print(f"kill_loop: data and logs are kept in {directory}; MILLRACE_SEED={seed}")
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
