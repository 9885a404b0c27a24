# SPDX-License-Identifier: Apache-2.0
"""A reader of tests/lib/partition_readers.py with Debian's kafka-python, which knows no isolation levels."""

import base64
import json
import sys
import time

from kafka import KafkaConsumer, TopicPartition

PATIENCE_S = 20


def read(consumer: KafkaConsumer, partition: TopicPartition, offset: int) -> dict[str, object]:
    records: list[object] = []
    try:
        consumer.assign([partition])
        consumer.seek(partition, offset)
        end, deadline = consumer.end_offsets([partition])[partition], time.monotonic() + PATIENCE_S
        while consumer.position(partition) < end and time.monotonic() < deadline:
            records += [one._asdict() for one in consumer.poll(20).get(partition, ())]
        return {"records": records, "end": end, "position": consumer.position(partition)}
    except Exception as error:
        return {"records": records, "error": type(error).__name__}
    finally:
        consumer.close()


def main() -> None:
    for line in sys.stdin:
        broker, topic, index, offset, _ = line.split()
        consumer = KafkaConsumer(
            bootstrap_servers=broker,
            api_version=(2, 5),
            auto_offset_reset="none",
            fetch_max_wait_ms=10,
            retry_backoff_ms=10,
        )
        answer = read(consumer, TopicPartition(topic, int(index)), int(offset))
        print(json.dumps(answer, default=lambda data: base64.b64encode(data).decode()), flush=True)


if __name__ == "__main__":
    main()
