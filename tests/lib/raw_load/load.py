# SPDX-License-Identifier: Apache-2.0
"""The whole load of raw frames, for a kill loop.

events.py judges the events instead of tests/history, because it compares every byte while the load runs.
"""

import random
import time

from lib.harness import wait_for
from lib.kills import LoadUnderKills
from lib.raw_frames import Connection
from lib.raw_load.changes import Changes
from lib.raw_load.events import Verdict
from lib.raw_load.lanes import Lane, Site
from lib.raw_load.readers import CatchUpReader, Follower, read_again
from lib.raw_load.writers import ConditionalWriter, Sender, Writer

LANES = 5  # and one for conditional appends
CONNECTIONS = 3
WRITERS = 4  # on each connection


class RawLoad(LoadUnderKills):
    """All threads that keep a server busy."""

    def __init__(self, address, _directory, source):
        seed = source.random()

        def chance(name):
            return random.Random(f"{seed} {name}")

        self.address = address
        self.site = Site()
        self.verdict = Verdict()
        self.lanes = [Lane(number) for number in range(LANES + 1)]
        self.writers = [
            Writer(number, self.lanes[number % LANES], chance(f"writer {number}"))
            for number in range(CONNECTIONS * WRITERS)
        ]
        self.conditional = ConditionalWriter(
            self.site, len(self.writers), self.lanes[LANES], chance("conditional writer")
        )
        self.senders = [
            Sender(self.site, f"sender {number}", self.writers[number::CONNECTIONS]) for number in range(CONNECTIONS)
        ]
        self.followers = [Follower(self.site, lane, self.verdict) for lane in self.lanes]
        self.changes = Changes(self.site, self.lanes, self.verdict, chance("changes"))
        self.catch_up = CatchUpReader(self.site, self.lanes, chance("catch-up reader"))
        self.threads = [*self.senders, self.conditional, *self.followers, self.changes, self.catch_up]
        connection = Connection(address)
        for lane in self.lanes:
            connection.create(lane.segments[0].name)
        connection.close()
        self.site.up(address)
        for thread in self.threads:
            thread.start()
        self.begin = time.monotonic()

    def server_goes_down(self):
        self.site.down()

    def server_is_up(self):
        self.site.up(self.address)

    def end_round(self):
        # Wait until all threads have reconnected and made progress.
        before, compared = self.acknowledged(), self.changes.compared
        wait_for(
            lambda: self.check() and self.acknowledged() > before and self.changes.compared > compared,
            "more appends and changes",
        )
        return f"{self.acknowledged()} events acknowledged, {self.changes.done}"

    def acknowledged(self):
        return sum(writer.acknowledged for writer in self.writers) + self.conditional.acknowledged

    def check(self):
        if self.site.failure:
            raise self.site.failure
        return True

    def finish(self):
        """Waits for all acknowledgements, seals all segments, and reads them twice."""
        seconds = time.monotonic() - self.begin
        self.site.stopping.set()
        for thread in (*self.senders, self.conditional, self.changes, self.catch_up):
            self.join(thread)
        self.site.no_more_segments = True
        connection = Connection(self.address)
        for lane in self.lanes:
            connection.seal(lane.segments[-1].name)
        for follower in self.followers:
            self.join(follower)
        again = self.changes.again
        for lane in self.lanes:
            for segment in lane.segments:
                if not segment.gone:
                    again += read_again(connection, segment, self.verdict)
        connection.close()
        for writer in (*self.writers, self.conditional):
            followed = self.followers[writer.lane.number].parser.last.get(writer.number, 0)
            self.verdict.lost += max(0, writer.acknowledged - followed)
        total, events = self.acknowledged(), sum(follower.parser.events for follower in self.followers)
        counts = f"acknowledged={total} read={events} read_again={again}"
        if not self.verdict.good() or events != total:
            raise AssertionError(f"{counts} {self.verdict}")
        return (
            f"{counts}; {total / seconds:.0f} events/s over {seconds:.0f} s with all restarts; "
            f"{sum(writer.large for writer in self.writers)} events of 1-8 MiB, "
            f"{self.conditional.acknowledged} conditional appends stored and {self.conditional.refused} refused, "
            f"{self.catch_up.blocks} old blocks compared; {self.changes.done}"
        )

    def join(self, thread):
        wait_for(lambda: self.check() and not thread.is_alive(), f"the end of {thread.name}")

    def close(self):
        self.site.end()
        self.site.stopping.set()
        print(self.verdict)
