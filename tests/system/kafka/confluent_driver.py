# SPDX-License-Identifier: Apache-2.0
"""Drives confluent-kafka, as tests/lib/kafka_clients.py describes."""

import functools
import json
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

from lib.kafka_clients import record_of


def say(name, **fields):
    print(json.dumps({"name": name, **fields}), flush=True)


def unhex(text):
    return None if text is None else bytes.fromhex(text)


def report(timestamp, error, message):
    if error:
        say("failed", timestamp=timestamp, error=error.name())
    else:
        say("acked", timestamp=timestamp, partition=message.partition(), offset=message.offset())


def produce(topic, settings):
    producer = Producer(settings)

    def send_all():
        for record in map(json.loads, sys.stdin):
            producer.produce(
                topic,
                key=unhex(record["key"]),
                value=unhex(record["value"]),
                headers=[(name, unhex(value)) for name, value in record["headers"]],
                timestamp=record["timestamp"],
                on_delivery=functools.partial(report, record["timestamp"]),
            )

    sender = threading.Thread(target=send_all, daemon=True)
    sender.start()
    while sender.is_alive():
        producer.poll(0.1)
    producer.flush()


def consume(topic, settings):
    consumer = Consumer(settings)

    def changed(names, _, given):
        for name in names:
            say(name, partitions=[one.partition for one in given], at=time.time_ns() // 1_000_000)

    gains, loses = functools.partial(changed, ("added", "assigned")), functools.partial(changed, ("revoked",))
    consumer.subscribe([topic], on_assign=gains, on_revoke=loses)
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    while reader.is_alive():
        message = consumer.poll(0.2)
        if message is not None and message.error():
            say("failed", error=message.error().name())
        elif message is not None:
            say("record", **record_of(message))
    consumer.close()


def main(mode, topic, settings):
    settings = json.loads(settings)
    if token := settings.pop("token", None):
        extensions = {"scope": settings.pop("scope")}
        settings["oauth_cb"] = lambda _: (token, time.time() + 3600, "unused", extensions)
    {"produce": produce, "consume": consume}[mode](topic, settings)


if __name__ == "__main__":
    main(*sys.argv[1:])
