# SPDX-License-Identifier: Apache-2.0
"""Numbered lines through `millrace write` and `millrace read`. The checker of tests/history judges them."""

import itertools
import json
import os
import random
import subprocess
import threading
import time
import zlib

from lib.harness import PATIENCE_S, run, spawn, succeed, wait_for
from lib.history import CHECK_HISTORY, HistoryFile, judge
from lib.kills import LoadUnderKills

STREAM = "s/t"
KEYS = 40


def add_event(history, kind, payload, **fields):
    """Records a line of a Feeder. Returns its key and its number."""
    key, number, _ = payload.split(" ", 2)
    writer = key.partition("-")[0]
    checksum = zlib.crc32(payload.encode())
    history.add(kind, stream=STREAM, writer=writer, key=key, seq=number, len=len(payload), hash=checksum, **fields)
    return key, int(number)


class Feeder(threading.Thread):
    """Feeds one `millrace write` until told to stop."""

    BATCH = 50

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

    def payload(self, line):
        """A key, the line's number, and filler. No two writers share a key."""
        return f"w{self.number}-{line % KEYS} {line} " + "x" * (line % 90)

    def run(self):
        try:
            while not self.stopping:
                first, self.lines = self.lines + 1, self.lines + self.BATCH
                self.process.stdin.write("".join(self.payload(first + i) + "\n" for i in range(self.BATCH)).encode())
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


class SteadyFeeder(Feeder):
    """Writes one event of `size` bytes for each of its keys in every step."""

    BATCH = KEYS

    def __init__(self, number, controller, directory, rate, size):
        super().__init__(number, controller, directory, pause_s=KEYS / rate)
        self.size = size

    def payload(self, line):
        return f"w{self.number}-{line % KEYS} {line} ".ljust(self.size, chr(ord("a") + line % 26))


class Reader(threading.Thread):
    """Records what `millrace read` prints. Knows the newest line of each key, and the longest time without one."""

    def __init__(self, name, controller, directory, *options):
        super().__init__(name=name, daemon=True)
        self.history = HistoryFile(os.path.join(directory, f"{name}.history"))
        self.newest = {}
        self.longest_s = 0.0
        self.is_complete = False
        self.log_path = os.path.join(directory, f"{name}.log")
        with open(self.log_path, "wb") as log:
            command = ("read", STREAM, "--output", "json", *options)
            self.process = spawn(*command, controller=controller, stdout=subprocess.PIPE, stderr=log)

    def run(self):
        seen_at = {}
        with self.process.stdout as lines:
            for event in map(json.loads, lines):
                place = {"reader": self.name, "segment": event["segment"], "offset": event["offset"]}
                key, number = add_event(self.history, "read", event["payload"], **place)
                now = time.monotonic()
                self.longest_s = max(self.longest_s, now - seen_at.get(key, now))
                seen_at[key], self.newest[key] = now, number
        self.is_complete = True

    def finish(self):
        # A long run takes long to read, so only a reader without progress fails.
        records = None
        while self.is_alive() and records != self.history.records:
            records = self.history.records
            self.join(PATIENCE_S)
        if not self.is_complete or self.process.wait() != 0:
            raise AssertionError(f"reader '{self.name}' did not read to the end; see {self.log_path}")
        self.history.add("read_to_end", reader=self.name, stream=STREAM)
        self.history.close()


class Load:
    """Writers that feed numbered lines into a new stream, and a reader that follows it."""

    def __init__(self, controller, directory, *stream_options, segments=16, writers=2, pause_s=0.05):
        if not os.access(CHECK_HISTORY, os.X_OK):
            raise AssertionError(f"{CHECK_HISTORY} is missing; run scripts/build.sh release millrace_check_history")
        self.controller = controller
        self.directory = directory
        self.segments = segments
        self.pause_s = pause_s
        succeed("scope", "create", "s", controller=controller)
        succeed("stream", "create", STREAM, "--segments", str(segments), *stream_options, controller=controller)
        self.history = HistoryFile(os.path.join(directory, "run.history"))
        self.follower = Reader("following", controller, directory, "--follow")
        self.writers = [self.new_writer(number) for number in range(writers)]
        self.threads = [self.follower, *self.writers]
        for thread in self.threads:
            thread.start()

    def new_writer(self, number):
        return Feeder(number, self.controller, self.directory, self.pause_s)

    def wait_for_every_key(self):
        """Waits until the reader has, for each key of each writer, an event that was written after this call."""
        before = {f"w{writer.number}-{key}": writer.lines for writer in self.writers for key in range(KEYS)}

        def has_all():
            for thread in self.threads:
                if thread.process.poll() is not None:
                    raise AssertionError(f"{thread.process.args[1:]} ended with {thread.process.returncode}")
            return all(self.follower.newest.get(key, 0) > line for key, line in before.items())

        wait_for(has_all, "new events of every key", pause_s=0.05)

    def take_longest_pause(self):
        """Returns the longest time in which a key had no new event, since the last call."""
        self.wait_for_every_key()
        seconds, self.follower.longest_s = self.follower.longest_s, 0.0
        return seconds

    def finish(self, controller=None):
        """Ends the writers, reads everything again, and runs the checker. Returns its summary.

        `controller` replaces the first address, whose node may be gone.
        """
        self.controller = controller or self.controller
        self.end_writers()
        return self.judge(self.read_again())

    def end_writers(self):
        for writer in self.writers:
            for line in range(1, writer.finish() + 1):
                add_event(self.history, "write", writer.payload(line), outcome="acked")

    def read_again(self):
        """Returns a second reader, after it and the follower have read to the end."""
        # The follower ends with the sealed stream.
        succeed("stream", "seal", STREAM, controller=self.controller)
        self.follower.finish()
        afterwards = Reader("afterwards", self.controller, self.directory)
        self.threads.append(afterwards)
        afterwards.start()
        afterwards.finish()
        return afterwards

    def judge(self, afterwards):
        self.history.close()
        return judge(self.history.path, self.follower.history.path, afterwards.history.path)

    def close(self):
        for thread in self.threads:
            thread.process.kill()
            thread.process.wait()
            thread.join(PATIENCE_S)
        self.follower.history.close()
        self.history.close()


class SteadyLoad(Load):
    """Puts `rate` events a second into the stream, which may have a retention policy."""

    WRITERS = 2

    def __init__(self, controller, directory, *stream_options, rate=400, size=100):
        self.rate = rate
        self.size = size
        self.has_retention = "--retention" in stream_options
        super().__init__(controller, directory, *stream_options, segments=32, writers=self.WRITERS)

    def new_writer(self, number):
        return SteadyFeeder(number, self.controller, self.directory, self.rate / self.WRITERS, self.size)

    def finish(self, faults, kept_bytes=0):
        """Also demands that the history has so many faults, and that retention has kept so many bytes."""
        if self.has_retention:
            # A truncation must not overtake the last reader.
            succeed("stream", "update", STREAM, "--retention", "none", controller=self.controller)
        self.end_writers()
        if self.has_retention:
            self.add_truncations()
        afterwards = self.read_again()
        # A truncation excuses missing events, so retention must not have taken too many.
        written_bytes = sum(writer.lines for writer in self.writers) * self.size
        self.history.add("count", name="kept_bytes", value=afterwards.history.records * self.size)
        self.history.add("floor", name="kept_bytes", value=min(written_bytes, kept_bytes))
        self.history.add("floor", name="faults", value=faults)
        return self.judge(afterwards)

    def add_truncations(self):
        stream = json.loads(succeed("stream", "describe", STREAM, "--output", "json", controller=self.controller))
        for segment in stream["segments"]:
            if segment["start_offset"] > 0:
                self.history.add("truncation", stream=STREAM, segment=segment["id"], offset=segment["start_offset"])


class ScalingLoad(Load, LoadUnderKills):
    """Three writers. In each round of a kill loop, the stream scales `scales` times."""

    def __init__(self, controller, directory, chance, scales, **options):
        super().__init__(controller, directory, writers=3, **options)
        self.chance = chance
        self.scales = scales
        self.scaled = 0

    def wait_until_running(self):
        self.wait_for_every_key()

    def wait_for_an_event(self):
        seen = self.follower.history.records
        wait_for(lambda: self.follower.history.records > seen, "a new event")

    def begin_round(self):
        chance = random.Random(self.chance.random())

        def scale_often():
            self.scaled += sum(scale(self.controller, chance, self.segments) for _ in range(self.scales))

        # Scales run in a thread, so that a kill can hit one in the middle.
        self.scaler = threading.Thread(target=scale_often, daemon=True)
        self.scaler.start()

    def end_round(self):
        self.scaler.join(PATIENCE_S)
        if self.scaler.is_alive():
            raise AssertionError("a scale command did not end")
        pause_s, self.follower.longest_s = self.follower.longest_s, 0.0
        return f"{self.follower.history.records} events read, {self.scaled} scales, longest pause {pause_s:.1f} s"


def scale(controller, chance, minimum):
    """Splits or merges; False when the server was killed meanwhile, which may leave either outcome."""
    described = run("stream", "describe", STREAM, "--output", "json", "--timeout", "5", controller=controller)
    if described.code != 0:
        return False
    segments = json.loads(described.out)["segments"]
    # The controller refuses a merge that leaves fewer segments than the stream began with.
    if len(segments) > minimum and (len(segments) > minimum + 5 or chance.random() < 0.5):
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


def lines(first, end):
    return b"".join(b"k%d %d %s\n" % (number % 7, number, b"x" * 200) for number in range(first, end))


def by_key(text):
    """Sorts by key alone, so that the order within a key must be right."""
    return sorted(text.splitlines(), key=lambda line: line.partition(b" ")[0])
