# SPDX-License-Identifier: Apache-2.0
"""A real Kafka broker and Millrace live through the same histories, and four clients must see the same in both.

MILLRACE_SEED replays one history.
"""

import base64
import os
import unittest
from typing import Any

from lib import SCALE
from lib.kafka import NO_DELAY, KafkaCase
from lib.partition_readers import Answer, Reader, Reading, all_readers
from lib.topic_histories import History, Subject
from lib.topic_mirror import Side

STEPS = 20
READ_EVERY = 4
# kafka-go and kafka-python hand the markers of transactions to the program.
MARKER_KEYS = {base64.b64encode(bytes([0, 0, 0, kind])).decode() for kind in (0, 1)}
PROMPT_BROKER = {"log.cleaner.backoff.ms": 200, "log.retention.check.interval.ms": 300, "log.initial.task.delay.ms": 0}
SMALL_BROKER = {"log.cleaner.dedupe.buffer.size": 2 << 20, "log.index.size.max.bytes": 4096}


def comparable(answer: Answer, cleaned_end: int) -> Answer:
    """Leaves out the time of a marker, and the markers that a cleaner may drop in a round of its own choice."""
    fields = {name: value for name, value in answer.items() if name != "records"} | {"offsets": []}
    for record in answer["records"]:
        is_marker = record["key"] in MARKER_KEYS
        if not is_marker or record["offset"] >= cleaned_end:
            fields["offsets"].append(record["offset"])
            fields[f"record {record['offset']}"] = record | ({"timestamp": 0} if is_marker else {})
    return fields


def contents(answer: Answer) -> list[tuple[object, ...]]:
    """Returns what all clients show of the records in the same way."""
    records = [one for one in answer["records"] if one["key"] not in MARKER_KEYS]
    return [(one["offset"], one["timestamp"], one["key"] or "", one["value"] or "") for one in records]


class Trial:
    """One history, and all differences that it shows."""

    def __init__(self, seed: int, subjects: list[Subject], readers: dict[tuple[str, str], Reader]) -> None:
        self.history, self.readers = History(seed, subjects, self.compare), readers
        self.differences: list[str] = []
        self.records = 0

    def compare(self, what: str, pair: list[Any]) -> None:
        kafka, ours = pair
        if isinstance(kafka, dict) and isinstance(ours, dict):
            for name in kafka | ours:
                self.compare(f"{what}, {name}", [kafka.get(name), ours.get(name)])
        elif kafka != ours:
            self.differences.append(f"after step {len(self.history.steps)}, {what}: Kafka {kafka}, Millrace {ours}")

    def run(self) -> None:
        history = self.history
        history.begin()
        for number in range(1, STEPS + 1):
            history.advance()
            self.check_comparable()
            self.compare("admin", [one.describe() for one in history.subjects])
            self.seek(history.dice.randint(history.oldest_ms - 200, history.newest_ms))
            if number % READ_EVERY == 0 or history.steps[-1].startswith(("clean", "truncate")):
                self.read(history.dice.randrange(history.first.count), history.dice.choice([0, history.dice.random()]))
        history.end_transactions()
        for partition in range(history.first.count):
            self.read(partition, 0)

    def check_comparable(self) -> None:
        kafka, ours = (one.ends() for one in self.history.subjects)
        assert kafka == ours, f"the partitions end at {kafka} in Kafka and at {ours} in Millrace"

    def seek(self, time_ms: int) -> None:
        """Kafka may find a marker, or nothing although a record fits. Then the records of its log decide."""
        history = self.history
        for partition, (kafka, ours) in enumerate(zip(*(one.seek(time_ms) for one in history.subjects), strict=True)):
            if kafka[0] != ours[0]:
                reading = Reading(history.first.topic, partition, history.first.starts()[partition], "uncommitted")
                log = self.readers["Java", "uncommitted"](history.first.side, reading)
                places = [(one["offset"], one["timestamp"]) for one in log["records"]]
                if kafka[0] not in dict(places):
                    print(f"Kafka's seek finds no record but {kafka}, and ours finds {ours}")
                    kafka = next((place for place in places if place[1] >= time_ms), (-1, -1))
            # A later timestamp comes from the broker's own clock.
            found = [(offset, min(timestamp, history.newest_ms + 1)) for offset, timestamp in (kafka, ours)]
            self.compare(f"a seek in partition {partition}", found)

    def read(self, partition: int, share: float) -> None:
        """Each client skips this share of the partition, and reads the rest."""
        history = self.history
        start = history.first.starts()[partition]
        ends = {"committed": history.first.stable_ends()[partition], "uncommitted": history.first.ends()[partition]}
        for (client, isolation), reader in self.readers.items():
            reading = Reading(history.first.topic, partition, start + int(share * (ends[isolation] - start)), isolation)
            answers = [reader(one.side, reading) for one in history.subjects]
            self.records += len(answers[0]["records"])
            what = f"{client} reads {isolation} from {partition}:{reading.offset}"
            if client == "kafka-go" and str(answers[0].get("error")).startswith("panic"):
                # It crashes on some of Kafka's own cleaned logs, so another client says what they hold.
                print(f"{what}, and fails on Kafka with {answers[0]['error']}")
                answers[0] = self.readers["Java", isolation](history.first.side, reading)
                self.compare(what, [(contents(one), one.get("error")) for one in answers])
                continue
            if "error" in answers[0]:
                self.differences.append(f"{what}, and fails on Kafka with {answers[0]['error']}")
            self.compare(what, [comparable(one, history.cleaned.get(partition, 0)) for one in answers])


class HistoriesTest(KafkaCase):
    def test_clients_see_the_same_after_each_step(self) -> None:
        kafka = Side(self.real_broker(PROMPT_BROKER | SMALL_BROKER))
        # Kafka starts its coordinator at the first use, and librdkafka's admin client does not wait for that.
        kafka.create("first", 1)
        kafka.commit("first", "first", [0])
        self.kafka_server(*NO_DELAY, "--retention-period-seconds", "1", "--containers", "2")
        self.check_seeds(kafka, Side(self.brokers))

    def check_seeds(self, kafka: Side, ours: Side) -> None:
        readers = self.enterContext(all_readers())
        first = int(os.environ.get("MILLRACE_SEED", "1"))
        count = 1 if "MILLRACE_SEED" in os.environ else 6 * SCALE
        for seed in range(first, first + count):
            topic = f"history-{seed}"
            subjects = [Subject(kafka, topic, lambda: None), Subject(ours, topic, lambda: self.cli("storage", "erase"))]
            trial = Trial(seed, subjects, readers)
            with self.subTest(MILLRACE_SEED=seed):
                try:
                    trial.run()
                except Exception as error:
                    trial.differences.append(f"the last step has failed: {error!r}")
                steps = [f"{number}. {step}" for number, step in enumerate(trial.history.steps, 1)]
                print(f"seed {seed}: {len(steps)} steps, {trial.records} records compared", flush=True)
                if trial.differences:
                    self.fail("\n".join(["the brokers differ", *steps, *trial.differences]))


if __name__ == "__main__":
    unittest.main()
