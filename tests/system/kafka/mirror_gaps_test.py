# SPDX-License-Identifier: Apache-2.0
"""A mirror doubts a gap in a compacted topic only if it was away for too long.

These cases sleep, because the time itself must pass.
"""

import os
import signal
import time
import unittest

from lib.harness import PATIENCE_S
from lib.topic_mirror import Side, TwoSides, numbered

BRIEF_TOMBSTONES = {"cleanup.policy": "compact", "delete.retention.ms": "1"}
TOMBSTONE_LIFE_MIN_S = 10  # the shortest life that the mirror assumes
SETTINGS_EVERY_S = 10


class GapTest(TwoSides):
    # Retention would move the source's start, and these gaps must come from its cleaner alone.
    source_options = ("--retention-period-seconds", "24h")

    def leave_a_gap(self):
        producer = self.source.producer(**{"transactional.id": "shop"})
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        producer.produce("orders", key="key 1")
        producer.flush(PATIENCE_S)
        # To the mirror, this looks like a tombstone that is gone.
        producer.abort_transaction(PATIENCE_S)

    def test_a_gap_after_the_life_of_tombstones(self):
        self.copy_orders(BRIEF_TOMBSTONES).close()
        self.leave_a_gap()
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        self.assert_copy_stops(self.mirror("--finish", "--accept", "records"), "may have dropped tombstones")
        for name, value in (("delete.retention.ms", "86400000"), ("cleanup.policy", "delete")):
            self.source.change("orders", name, value)
            self.assert_copy_stops(self.mirror("--finish"), "may have dropped tombstones")
        self.assertIn(b"offsets 10 to 11", self.done(self.run_mirror("--finish", "--accept", "tombstones")).out)

    def test_a_life_of_tombstones_that_was_shortened_for_a_while(self):
        self.copy_orders({"cleanup.policy": "compact"}).close()
        self.leave_a_gap()
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        for life_ms in ("1", "86400000"):
            self.source.change("orders", "delete.retention.ms", life_ms)
            self.assert_copy_stops(self.mirror("--finish"), "may have dropped tombstones")

    def test_a_life_of_tombstones_that_was_raised_in_time(self):
        self.copy_orders(BRIEF_TOMBSTONES).close()
        self.source.change("orders", "delete.retention.ms", "86400000")
        mirror = self.mirror()
        # The second record's note is written after the copy was complete with the new setting.
        for number in (10, 11):
            self.source.write("orders", numbered([number]))
            self.wait_for_copy(mirror, "orders")
        mirror.close()
        self.leave_a_gap()
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        self.done(self.run_mirror("--finish"))

    def test_an_empty_copy_takes_a_longer_life_of_tombstones_at_once(self):
        self.source.create("orders", 1, BRIEF_TOMBSTONES)
        self.leave_a_gap()
        mirror = self.mirror()
        self.wait_for_copy(mirror, "orders")
        mirror.close()
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        self.source.change("orders", "delete.retention.ms", "86400000")
        self.finish_a_backlog_with_a_gap()

    def finish_a_backlog_with_a_gap(self):
        # These records need several appends, so the copy has keys when it meets the gap.
        self.source.write("orders", ({"key": str(key), "value": os.urandom(100_000)} for key in range(120)))
        self.leave_a_gap()
        self.done(self.run_mirror("--finish"))
        self.assertEqual(self.target.read("orders"), self.source.read("orders"))

    def test_a_topic_that_was_long_empty_survives_a_short_pause(self):
        life_s = 3 * TOMBSTONE_LIFE_MIN_S
        self.source.create("orders", 1, BRIEF_TOMBSTONES | {"delete.retention.ms": str(1000 * life_s)})
        mirror = self.mirror()
        self.wait_for_copy(mirror, "orders")
        time.sleep(life_s)
        mirror.close()
        self.finish_a_backlog_with_a_gap()

    def test_a_life_of_tombstones_that_was_shortened_while_the_target_was_down(self):
        self.source.create("orders", 1, {"cleanup.policy": "compact"})
        self.source.write("orders", [{"key": "deleted", "value": "1"}])
        mirror = self.mirror()
        self.wait_for_copy(mirror, "orders")
        self.target_server.kill()
        # Meanwhile the mirror reads the old settings once more, and then waits for the target.
        time.sleep(SETTINGS_EVERY_S + 3)
        self.source.change("orders", "delete.retention.ms", "1")
        self.leave_a_gap()
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        self.target_server.start()
        mirror.wait_for(lambda: "may have dropped tombstones" in mirror.out.read_text(), "its doubt")

    def test_a_gap_after_an_outage_of_the_target_within_the_life_of_tombstones(self):
        mirror = self.copy_orders({"cleanup.policy": "compact"})
        self.target_server.kill()
        # Only a copy that has been behind for longer than the shortest life waits for new settings.
        time.sleep(2 * TOMBSTONE_LIFE_MIN_S)
        self.leave_a_gap()
        self.source.write("orders", numbered(range(10, 20)))
        self.target_server.start()
        self.target = Side(self.target.brokers)
        self.wait_for_copy(mirror, "orders")
        self.assertEqual(self.target.read("orders")[0][-1], self.source.read("orders")[0][-1])
        self.assertNotIn("dropped", mirror.out.read_text())

    def test_a_gap_that_another_mirror_has_copied_in_time(self):
        mirror = self.copy_orders(BRIEF_TOMBSTONES)
        other = self.mirror(name="other")
        self.freeze(mirror)
        time.sleep(TOMBSTONE_LIFE_MIN_S)
        self.leave_a_gap()
        self.wait_for_copy(other, "orders")
        other.close()
        self.source.write("orders", numbered(range(10, 20)))
        mirror.process.send_signal(signal.SIGCONT)
        self.wait_for_copy(mirror, "orders")
        self.assertNotIn("dropped", mirror.out.read_text())


if __name__ == "__main__":
    unittest.main()
