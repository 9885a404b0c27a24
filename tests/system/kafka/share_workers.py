# SPDX-License-Identifier: Apache-2.0
"""Workers as lib/queues.py describes them: confluent-kafka's share consumers, or with `http` at the end, HTTP's."""

import http.client
import itertools
import json
import os
import sys
import threading
import time
import traceback
from typing import Any

from confluent_kafka import ShareConsumer

ADDRESSES, GROUP, TOPIC = sys.argv[1:4]
WORKERS, WORK_MS, SLOW_MS = map(int, sys.argv[4:7])
ends = threading.Event()


def work(worker: int, key: str, partition: int, offset: int) -> None:
    line = {"worker": worker, "key": key, "partition": partition, "offset": offset, "began": time.time_ns() // 1000}
    time.sleep((SLOW_MS if offset % 100 == 99 else WORK_MS) / 1000)
    os.write(1, json.dumps(line | {"ended": time.time_ns() // 1000}).encode() + b"\n")


def consume(worker: int) -> None:
    with ShareConsumer({"bootstrap.servers": ADDRESSES, "group.id": GROUP}) as consumer:
        consumer.subscribe([TOPIC])
        while not ends.is_set():
            for record in consumer.poll(0.2):
                assert not record.error(), record.error()
                work(worker, (record.key() or b"").decode(), record.partition(), record.offset())
        consumer.commit_sync()


def take_over_http(worker: int) -> None:
    connections = [http.client.HTTPConnection(address, timeout=120) for address in ADDRESSES.split(",")]
    # Each request goes to the next node, as behind a load balancer.
    turns = itertools.cycle(connections)

    def post(route: str, body: str = "") -> dict[str, Any]:
        while True:
            connection = next(turns)
            try:
                connection.request("POST", f"/api/v1/queues/kafka/{GROUP}/{route}", body)
                reply = connection.getresponse()
                answer = json.load(reply)
            except OSError, http.client.HTTPException:
                connection.close()
                time.sleep(0.01)
                continue
            if reply.status == 200 and not answer.get("unknown"):
                return answer
            assert reply.status in (200, 503, 504), (reply.status, answer)

    while not ends.is_set():
        for record in post("take?wait=2s")["records"]:
            work(worker, record["key"], record["partition"], record["offset"])
            post("settle", json.dumps({"accept": [record["receipt"]]}))


def fail(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


if __name__ == "__main__":
    threading.excepthook = fail
    for number in range(WORKERS):
        threading.Thread(target=take_over_http if sys.argv[-1] == "http" else consume, args=(number,)).start()
    sys.stdin.read()
    ends.set()
