# SPDX-License-Identifier: Apache-2.0
"""Counts what real readers make a server fetch from a distant S3. No time has an upper bound here."""

import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from lib.harness import SystemTest, wait_for
from lib.replays import ColdServer


def ranges_in(requests: list[str]) -> set[tuple[str, str]]:
    """The server repeats a read that hangs, and such copies must not count."""
    return {(line.split()[1], line.partition("range=")[2].split()[0]) for line in list(requests) if "range=" in line}


class ReplayTest(SystemTest):
    def setUp(self) -> None:
        super().setUp()
        self.cold = ColdServer(self.directory)
        self.addCleanup(self.cold.close)
        self.cold.restart()

    def fetches_once(self, read: Callable[[str], int], *options: str) -> None:
        with self.subTest(reader=read.__name__, options=options):
            self.cold.restart("--cache-bytes", "80MiB", *options)
            self.assertLessEqual(self.cold.measure(read, "old").fetched_per_delivered, 1.2)

    def waits_side_by_side(self, work: Callable[[], object], requests: int) -> object:
        s3 = self.cold.s3
        self.cold.restart("--event-loops", "1")
        s3.clear()
        s3.add_fault("hang", "GET range=")
        with ThreadPoolExecutor(1) as pool:
            done = pool.submit(work)
            try:
                wait_for(lambda: len(ranges_in(s3.seen)) >= requests, "requests at once")
            finally:
                s3.clear()
            return done.result()

    def test_a_stream(self) -> None:
        self.cold.fill("old", "segments", 100, 30)
        self.fetches_once(self.cold.reader, "--event-loops", "15")
        self.fetches_once(self.cold.group, "--event-loops", "1")
        self.fetches_once(self.cold.pages, "--event-loops", "15")
        self.waits_side_by_side(lambda: self.cold.reader("old"), 24)

    def test_a_stalled_read_is_sent_again(self) -> None:
        self.cold.fill("old", "segments", 4, 10)
        self.cold.restart()
        self.cold.s3.clear()
        self.cold.s3.reads, self.cold.s3.stall_every = 0, 8
        self.assertEqual(self.cold.reader("old"), self.cold.events["old"])
        self.assertGreater(self.cold.s3.take_traffic().stalls, 0)
        self.assertGreater(self.cold.metric("s3_retries_total"), 0)

    def test_a_topic(self) -> None:
        self.cold.fill("old", "partitions", 100, 30)
        self.fetches_once(self.cold.reader, "--event-loops", "1")
        self.fetches_once(self.cold.consumer, "--event-loops", "15")
        self.waits_side_by_side(lambda: self.cold.consumer("old"), 24)
        self.assertEqual(self.waits_side_by_side(lambda: self.cold.offsets_for_time("old", 100, 1), 50), [0] * 100)


if __name__ == "__main__":
    unittest.main()
