# SPDX-License-Identifier: Apache-2.0
"""A steady load of `millrace write` and `millrace read` whose history goes to the checker (docs/formats/history.md)."""

import json
import os
import subprocess
import threading
import time
import zlib

from lib.harness import PATIENCE_S, spawn, succeed, wait_for
from lib.java_cases import CHECK_HISTORY
from lib.loads import KEYS, STREAM, Feeder

WRITERS = 2
SEGMENTS = 32


class HistoryFile:
    """One part of a history. One thread writes it."""

    def __init__(self, path):
        self.path = path
        self.records = 0
        self.file = open(path, "w", encoding="utf-8")  # noqa: SIM115 (close() closes it)
        self.file.write("millrace-history 1\n")

    def add(self, kind, **fields):
        self.records += 1
        self.file.write(" ".join([kind, *(f"{name}={value}" for name, value in fields.items())]) + "\n")

    def add_event(self, kind, payload, **fields):
        key, number, _ = payload.split(" ", 2)
        writer = key.partition("-")[0]
        checksum = zlib.crc32(payload.encode())
        self.add(kind, stream=STREAM, writer=writer, key=key, seq=number, len=len(payload), hash=checksum, **fields)
        return key, int(number)

    def close(self):
        if not self.file.closed:
            self.file.write(f"end {self.records}\n")
            self.file.close()


class Writer(Feeder):
    """Writes one event for each of its keys in every step."""

    def __init__(self, number, controller, directory, rate, size):
        super().__init__(number, controller, directory, pause_s=KEYS / rate)
        self.size = size

    def payload(self, line):
        return f"w{self.number}-{line % KEYS} {line} ".ljust(self.size, chr(ord("a") + line % 26))

    def run(self):
        try:
            while not self.stopping:
                first, self.lines = self.lines + 1, self.lines + KEYS
                self.process.stdin.write("".join(self.payload(first + i) + "\n" for i in range(KEYS)).encode())
                self.process.stdin.flush()
                time.sleep(self.pause_s)
            self.process.stdin.close()
        except OSError as error:
            self.failure = error


class Reader(threading.Thread):
    """Records what `millrace read` prints. Knows the newest line of each key, and the longest time without one."""

    def __init__(self, name, controller, directory, *options):
        super().__init__(name=name, daemon=True)
        self.history = HistoryFile(os.path.join(directory, f"{name}.history"))
        self.newest = {}
        self.longest_s = 0.0
        self.log_path = os.path.join(directory, f"{name}.log")
        with open(self.log_path, "wb") as log:
            command = ("read", STREAM, "--output", "json", *options)
            self.process = spawn(*command, controller=controller, stdout=subprocess.PIPE, stderr=log)

    def run(self):
        seen_at = {}
        with self.process.stdout as lines:
            for event in map(json.loads, lines):
                place = {"reader": self.name, "segment": event["segment"], "offset": event["offset"]}
                key, number = self.history.add_event("read", event["payload"], **place)
                now = time.monotonic()
                self.longest_s = max(self.longest_s, now - seen_at.get(key, now))
                seen_at[key], self.newest[key] = now, number

    def finish(self):
        self.join(PATIENCE_S)
        if self.is_alive() or self.process.wait() != 0:
            raise AssertionError(f"reader '{self.name}' did not read to the end; see {self.log_path}")
        self.history.add("read_to_end", reader=self.name, stream=STREAM)
        self.history.close()


class HistoryLoad:
    """Writers that put `rate` events a second into a new stream, and a reader that follows it."""

    def __init__(self, controller, directory, *stream_options, rate=400, size=100):
        if not os.access(CHECK_HISTORY, os.X_OK):
            raise AssertionError(f"{CHECK_HISTORY} is missing; run scripts/build.sh release millrace_check_history")
        self.controller = controller
        self.directory = directory
        self.size = size
        self.has_retention = "--retention" in stream_options
        succeed("scope", "create", "s", controller=controller)
        succeed("stream", "create", STREAM, "--segments", str(SEGMENTS), *stream_options, controller=controller)
        self.history = HistoryFile(os.path.join(directory, "run.history"))
        self.follower = Reader("following", controller, directory, "--follow")
        self.writers = [Writer(number, controller, directory, rate / WRITERS, size) for number in range(WRITERS)]
        self.threads = [self.follower, *self.writers]
        for thread in self.threads:
            thread.start()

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

    def finish(self, faults, kept_bytes=0):
        """Ends the writers, reads everything again, and runs the checker. Returns its last line."""
        if self.has_retention:
            # A truncation must not overtake the last reader.
            succeed("stream", "update", STREAM, "--retention", "none", controller=self.controller)
        for writer in self.writers:
            for line in range(1, writer.finish() + 1):
                self.history.add_event("write", writer.payload(line), outcome="acked")
        if self.has_retention:
            self.add_truncations()
        # The follower ends with the sealed stream.
        succeed("stream", "seal", STREAM, controller=self.controller)
        self.follower.finish()
        afterwards = Reader("afterwards", self.controller, self.directory)
        self.threads.append(afterwards)
        afterwards.start()
        afterwards.finish()
        # A truncation excuses missing events, so retention must not have taken too many.
        written_bytes = sum(writer.lines for writer in self.writers) * self.size
        self.history.add("count", name="kept_bytes", value=afterwards.history.records * self.size)
        self.history.add("floor", name="kept_bytes", value=min(written_bytes, kept_bytes))
        self.history.add("floor", name="faults", value=faults)
        self.history.close()
        paths = [part.path for part in (self.history, self.follower.history, afterwards.history)]
        done = subprocess.run([CHECK_HISTORY, *paths], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise AssertionError(done.stdout[:4000] + done.stderr[-1000:])
        return done.stdout.strip()

    def add_truncations(self):
        stream = json.loads(succeed("stream", "describe", STREAM, "--output", "json", controller=self.controller))
        for segment in stream["segments"]:
            if segment["start_offset"] > 0:
                self.history.add("truncation", stream=STREAM, segment=segment["id"], offset=segment["start_offset"])

    def close(self):
        for thread in self.threads:
            thread.process.kill()
            thread.process.wait()
            thread.join(PATIENCE_S)
        self.history.close()
