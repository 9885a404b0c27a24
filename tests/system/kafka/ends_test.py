# SPDX-License-Identifier: Apache-2.0
"""Clients reach the end of a partition whose last offsets have lost their records, and get each record once."""

import unittest

from lib.harness import wait_for
from lib.partition_readers import Reading, all_readers
from lib.topic_mirror import Side, TwoSides

COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": "0"}
# These hand markers to the program, as they do with Kafka.
SHOW_MARKERS = ("kafka-go", "kafka-python")


class EndsTest(TwoSides):
    def transact(self, side: Side, topic: str, *commits: bool) -> None:
        """Each transaction takes four offsets."""
        side.create(topic, 1, COMPACTED if side is self.target else {})
        producer = side.producer(**{"transactional.id": topic})
        producer.init_transactions()
        for commit in commits:
            producer.begin_transaction()
            for key in "abc":
                producer.produce(topic, key=key, value="v")
            producer.flush()
            (producer.commit_transaction if commit else producer.abort_transaction)()
        wait_for(lambda: side.bounds(topic) == [(0, 4 * len(commits))], "the last marker")

    def test_each_client_passes_each_kind_of_gap(self) -> None:
        ends = {"erased": 4}
        for side, name in ((self.source, "copied"), (self.target, "cleaned")):
            self.transact(side, f"{name}-commit", True)
            self.transact(side, f"{name}-abort", True, False)
            ends |= {f"{name}-commit": 4, f"{name}-abort": 8}
        self.target.create("erased", 1, COMPACTED)
        self.target.write("erased", [*({"key": key, "value": "v"} for key in "abc"), {"key": "d"}])
        for _ in range(2):
            self.cli("storage", "erase")
        self.done(self.run_mirror("--finish"))

        with all_readers() as readers:
            for (client, isolation), read in readers.items():
                for topic, end in ends.items():
                    for offset in (0, 3):
                        with self.subTest(client=client, isolation=isolation, topic=topic, offset=offset):
                            answer = read(self.target, Reading(topic, 0, offset, isolation))
                            self.assertNotIn("error", answer)
                            wanted = [*range(offset, 3), *([end - 1] if client in SHOW_MARKERS else [])]
                            self.assertEqual([one["offset"] for one in answer["records"]], wanted)
                            self.assertEqual(answer.get("position", end), end)


if __name__ == "__main__":
    unittest.main()
