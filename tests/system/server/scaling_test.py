# SPDX-License-Identifier: Apache-2.0
"""A stream that scales by itself, with a group of readers, while a reader and the server are killed."""

import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, wait_for
from lib.shell_user import ShellTest


def by_key(lines):
    return sorted(lines, key=lambda line: line.split()[0])


class ScalingTest(ShellTest):
    SEGMENTS = 1

    def server(self, *options):
        return super().server(*options, "--scaling-window-seconds", "1s", "--scaling-segments-max", "12")

    def segments(self):
        return len(self.json("stream", "describe", "s/t")["segments"])

    def test_a_stream_follows_its_load_through_kills(self):
        self.lines("stream", "update", "s/t", "--scaling", "events", "--target-rate", "20")
        with open(self.path("out"), "ab") as out:
            follow = ("read", "s/t", "--group", "g", "--follow", "--takeover-timeout")
            survivor, victim = (self.start(*follow, seconds, stdout=out) for seconds in ("120", "3"))
        writer = self.start("write", "s/t", "--key-field", "1", stdin=subprocess.PIPE, bufsize=0)
        events = []

        def write_until(count, condition, what):
            def step():
                batch = [f"key{number % 499} {number}" for number in range(len(events), len(events) + count)]
                events.extend(batch)
                writer.stdin.write("".join(f"{event}\n" for event in batch).encode())
                return condition()

            wait_for(step, what, pause_s=0.2)

        def both_read():
            return sum(bool(reader["segments"]) for reader in self.json("group", "describe", "s/g")["readers"]) == 2

        write_until(200, lambda: self.segments() > 1 and Path(self.path("out")).stat().st_size, "a split")
        write_until(200, both_read, "both readers to hold segments")
        victim.kill()
        self.crash_server()
        write_until(1, lambda: self.segments() == 1, "merges after the restart")
        gauge = 'millrace_controller_stream_segments_count{stream="s/t"} 12\n'
        write_until(500, lambda: gauge in self.running.get("/metrics")[1], "splits up to the limit")
        self.crash_server()
        writer.stdin.close()
        self.assertEqual(writer.wait(PATIENCE_S), 0)
        self.lines("stream", "seal", "s/t")
        self.assertEqual(survivor.wait(PATIENCE_S), 0)

        self.assertTrue(by_key(self.lines("read", "s/t")) == by_key(events), "each event once, each key in order")
        first_deliveries = dict.fromkeys(Path(self.path("out")).read_text().splitlines())
        self.assertTrue(by_key(first_deliveries) == by_key(events), "the group read each key in order")


if __name__ == "__main__":
    unittest.main()
