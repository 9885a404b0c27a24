# SPDX-License-Identifier: Apache-2.0
"""Byte streams, the state synchronizer and batch reads, across processes and a server that dies."""

import os
import random
import subprocess
import unittest

from lib.harness import PATIENCE_S, wait_for
from lib.shell_user import ShellTest


class FormatsTest(ShellTest):
    SEGMENTS = 1

    def peer(self, *arguments):
        command = [os.environ["FORMAT_PEER"], self.running.controller, *arguments]
        return self.adopt(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))

    def output_of(self, process):
        output, _ = process.communicate(timeout=PATIENCE_S)
        self.assertEqual(process.returncode, 0)
        return output

    def test_bytes_are_stored_once(self):
        pieces = [random.Random(seed).randbytes(10_000_000) for seed in range(2)]
        writer = self.peer("bytes-write", "s/t", "seal")
        for piece in pieces:
            writer.stdin.write(piece)
            self.crash_server()
        self.assertEqual(self.output_of(writer), b"20000000\n")
        self.assertTrue(self.output_of(self.peer("bytes-read", "s/t")) == b"".join(pieces))

    def test_updates_count_once(self):
        counters = [self.peer("counter", "s/t", "100", "compact") for _ in range(3)]
        wait_for(lambda: int(self.output_of(self.peer("counter", "s/t", "0"))), "the first update")
        self.crash_server()
        self.assertEqual(max(int(self.output_of(counter)) for counter in counters), 300)

    def test_other_processes_read_the_ranges(self):
        events = self.write(500)
        self.rescale("0-0.5,0.5-1")
        events += self.write(500)
        ranges = self.output_of(self.peer("batch-ranges", "s/t")).decode().splitlines()
        self.write(100)
        workers = [self.peer("batch-read", line.split()[-1]) for line in ranges]
        self.assertEqual(len(workers), 3)
        self.assertCountEqual(b"".join(map(self.output_of, workers)).decode().splitlines(), events)


if __name__ == "__main__":
    unittest.main()
