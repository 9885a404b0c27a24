# SPDX-License-Identifier: Apache-2.0
"""Numbered lines through `millrace write` and `millrace read`, and a check of the lines that come back."""

import itertools
import json
import os
import subprocess
import threading
import time

from lib.harness import PATIENCE_S, run, spawn, succeed, wait_for

STREAM = "s/t"
KEYS = 40


class Feeder(threading.Thread):
    """Feeds one `millrace write` until told to stop."""

    def __init__(self, number, controller, directory, pause_s=0.005):
        super().__init__(daemon=True)
        self.number = number
        self.pause_s = pause_s
        self.lines = 0
        self.stopping = False
        self.failure = None
        self.log = open(os.path.join(directory, f"write-{number}.log"), "wb")  # noqa: SIM115 (outlives the call)
        self.process = spawn(
            "write", STREAM, "--key-field", "1", controller=controller, stdin=subprocess.PIPE, stderr=self.log
        )

    def run(self):
        try:
            while not self.stopping:
                batch = []
                for _ in range(50):
                    self.lines += 1
                    # Each line has a key, the writer and a number. No two writers share a key.
                    batch.append(
                        b"w%d-%d %d %s\n" % (self.number, self.lines % KEYS, self.lines, b"x" * (self.lines % 90))
                    )
                self.process.stdin.write(b"".join(batch))
                self.process.stdin.flush()
                time.sleep(self.pause_s)
            self.process.stdin.close()
        except OSError as error:
            self.failure = error

    def finish(self):
        """Lines written; the writer has acknowledged exactly these."""
        self.stopping = True
        self.join(PATIENCE_S)
        code = self.process.wait(timeout=PATIENCE_S)
        self.log.close()
        with open(self.log.name) as log:
            said = log.read()
        if self.failure or code != 0 or said.splitlines()[-1] != f"acknowledged {self.lines} events":
            raise AssertionError(
                f"writer {self.number}: exit {code}, {self.failure}, {self.lines} lines, said {said!r}"
            )
        return self.lines


class Follower(threading.Thread):
    """Reads `millrace read --follow` to its end."""

    def __init__(self, controller):
        super().__init__(daemon=True)
        self.events = []
        self.process = spawn("read", STREAM, "--follow", controller=controller, stdout=subprocess.PIPE)

    def run(self):
        for line in self.process.stdout:
            self.events.append(line)


def check(events, written):
    """(lost, doubled, reordered) of lines as the feeders made them."""
    seen = set()
    last = {}
    doubled = reordered = 0
    for event in events:
        key, number = event.split(b" ", 2)[:2]
        writer = int(key[1:].split(b"-")[0])
        number = int(number)
        if (writer, number) in seen:
            doubled += 1
            continue
        seen.add((writer, number))
        if number < last.get(key, 0):
            reordered += 1
        last[key] = max(number, last.get(key, 0))
    lost = sum(1 for writer, lines in written.items() for number in range(1, lines + 1) if (writer, number) not in seen)
    return lost, doubled, reordered


def scale(controller, chance):
    """Splits or merges; False when the server was killed meanwhile, which may leave either outcome."""
    described = run("stream", "describe", STREAM, "--output", "json", "--timeout", "5", controller=controller)
    if described.code != 0:
        return False
    segments = json.loads(described.out)["segments"]
    if len(segments) > 2 and (len(segments) > 7 or chance.random() < 0.5):
        first = chance.randrange(len(segments) - 1)
        gone = segments[first : first + 2]
        bounds = [gone[0]["min_key"], gone[1]["max_key"]]
    else:
        gone = [chance.choice(segments)]
        low, high = gone[0]["min_key"], gone[0]["max_key"]
        bounds = [low, low + (high - low) * chance.uniform(0.2, 0.8), high]
    ranges = ",".join(f"{low!r}-{high!r}" for low, high in itertools.pairwise(bounds))
    done = run(
        "stream",
        "scale",
        STREAM,
        "--seal",
        ",".join(str(segment["id"]) for segment in gone),
        "--ranges",
        ranges,
        "--timeout",
        "5",
        controller=controller,
    )
    return done.code == 0


class TimedFollower(Follower):
    """Also knows the newest line of each key, and the longest time that a key had no event."""

    def __init__(self, controller):
        super().__init__(controller)
        self.newest = {}
        self.longest_s = 0.0

    def run(self):
        seen_at = {}
        for line in self.process.stdout:
            key, number, _ = line.split(b" ", 2)
            now = time.monotonic()
            self.longest_s = max(self.longest_s, now - seen_at.get(key, now))
            seen_at[key], self.newest[key] = now, int(number)
            self.events.append(line)


class Load:
    """Writers that feed numbered lines into a new stream, and a reader that follows it."""

    def __init__(self, controller, directory, writers=2):
        succeed("scope", "create", "s", controller=controller)
        succeed("stream", "create", STREAM, "--segments", "16", controller=controller)
        self.follower = TimedFollower(controller)
        self.feeders = [Feeder(number, controller, directory, pause_s=0.05) for number in range(writers)]
        for thread in (self.follower, *self.feeders):
            thread.start()

    def wait_for_every_key(self):
        """Waits until the reader has, for each key of each writer, a line that was written after this call."""
        before = {b"w%d-%d" % (feeder.number, key): feeder.lines for feeder in self.feeders for key in range(KEYS)}
        wait_for(
            lambda: all(self.follower.newest.get(key, 0) > line for key, line in before.items()),
            "new events of every key",
        )

    def finish(self, controller):
        """Checks the events that the follower and a new reader get. Returns a summary line."""
        written = {feeder.number: feeder.finish() for feeder in self.feeders}
        # The follower ends with the sealed stream.
        succeed("stream", "seal", STREAM, controller=controller)
        self.follower.join(PATIENCE_S)
        total = sum(written.values())
        for reader, events in (
            ("following", self.follower.events),
            ("afterwards", succeed("read", STREAM, controller=controller).splitlines()),
        ):
            lost, doubled, reordered = check(events, written)
            outcome = f"written={total} read={len(events)} lost={lost} doubled={doubled} reordered={reordered}"
            if (len(events), lost, doubled, reordered) != (total, 0, 0, 0):
                raise AssertionError(f"{reader}: {outcome}")
        return outcome

    def close(self):
        for thread in (self.follower, *self.feeders):
            thread.process.kill()
            thread.process.wait()
        self.follower.join(PATIENCE_S)
        self.follower.process.stdout.close()


def lines(first, end):
    return b"".join(b"k%d %d %s\n" % (number % 7, number, b"x" * 200) for number in range(first, end))


def by_key(text):
    """Sorts by key alone, so that the order within a key must be right."""
    return sorted(text.splitlines(), key=lambda line: line.partition(b" ")[0])
