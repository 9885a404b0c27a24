# SPDX-License-Identifier: Apache-2.0
"""Four of Kafka's clients read one partition to its end.

A reader's program takes each Reading as a line, and answers with a line of JSON. That has the `records` with all that
the client shows of them, and either the client's last `position` or the kind of its `error`.
"""

import contextlib
import json
import subprocess
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from confluent_kafka import KafkaError, TopicPartition

from lib import ROOT
from lib.harness import PATIENCE_S
from lib.kafka import installed, java
from lib.topic_mirror import Side, stored

SOURCES = ROOT / "tests/system/kafka"


class Reading(NamedTuple):
    topic: str
    partition: int
    offset: int
    isolation: str  # committed or uncommitted


Answer = dict[str, Any]
Reader = Callable[[Side, Reading], Answer]


def with_librdkafka(side: Side, reading: Reading) -> Answer:
    with side.consumer(**{"isolation.level": f"read_{reading.isolation}", "check.crcs": True}) as consumer:
        place, records = TopicPartition(*reading[:3]), []
        consumer.assign([place])
        while (message := consumer.poll(PATIENCE_S)) is not None and not message.error():
            records.append(stored(message)._asdict())
        if message is None or message.error().code() != KafkaError._PARTITION_EOF:
            return {"records": records, "error": "no answer" if message is None else message.error().name()}
        return {"records": records, "end": message.offset(), "position": consumer.position([place])[0].offset}


def with_kafka_go(side: Side, reading: Reading) -> Answer:
    command = [installed("kafka-go/reader"), side.brokers, *map(str, reading)]
    try:
        done = subprocess.run(command, capture_output=True, timeout=PATIENCE_S / 3)
    except subprocess.TimeoutExpired:
        return {"records": [], "error": "no end"}
    records = [json.loads(line) for line in done.stdout.splitlines()]
    error = done.stderr.decode(errors="replace").partition("\n")[0] if done.returncode == 2 else done.returncode
    return {"records": records} | ({"error": error} if done.returncode else {})


@contextlib.contextmanager
def reader_program(command: list[str]) -> Iterator[Reader]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def read(side: Side, reading: Reading) -> Answer:
            assert process.stdout
            print(side.brokers, *reading, file=process.stdin, flush=True)
            return dict(json.loads(process.stdout.readline()))

        try:
            yield read
        finally:
            process.kill()


@contextlib.contextmanager
def all_readers() -> Iterator[dict[tuple[str, str], Reader]]:
    """Yields a reader for each client and each isolation level that it implements."""
    with (
        reader_program(java(SOURCES / "java/PartitionReader.java")) as with_java,
        reader_program(["/usr/bin/python3", "-B", str(SOURCES / "python_reader.py")]) as with_python,
    ):
        yield {
            ("Java", "committed"): with_java,
            ("Java", "uncommitted"): with_java,
            ("librdkafka", "committed"): with_librdkafka,
            ("librdkafka", "uncommitted"): with_librdkafka,
            ("kafka-go", "uncommitted"): with_kafka_go,
            ("kafka-python", "uncommitted"): with_python,
        }
