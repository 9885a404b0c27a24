# SPDX-License-Identifier: Apache-2.0
"""One share consumer of confluent-kafka that obeys commands, as lib/share_pollers.py describes them."""

import json
import sys

from confluent_kafka import AcknowledgeType, Message, ShareConsumer

VERDICTS = {"a": AcknowledgeType.ACCEPT, "r": AcknowledgeType.RELEASE, "j": AcknowledgeType.REJECT}


def main() -> None:
    held: list[Message] = []
    for line in sys.stdin:
        command, *words = line.split()
        answer: dict[str, object] = {}
        if command == "open":
            settings = {"group.id": words[0], "max.poll.records": words[2], "share.acknowledgement.mode": "explicit"}
            consumer = ShareConsumer({"bootstrap.servers": sys.argv[1], **settings})
            consumer.subscribe([words[1]])
        elif command == "poll":
            held = list(consumer.poll(int(words[0]) / 1000))
            answer["records"] = [[record.offset(), record.delivery_count()] for record in held]
        elif command == "settle":
            for record, verdict in zip(held, words[0], strict=True):
                consumer.acknowledge(record, VERDICTS[verdict])
            answer["error"] = "".join(error.args[0].name() for error in consumer.commit_sync().values() if error)
        else:
            consumer.close()
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
