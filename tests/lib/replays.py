# SPDX-License-Identifier: Apache-2.0
"""A server whose events lie only in a distant S3, and readers that replay them."""

import contextlib
import json
import os
import time
import urllib.parse
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from lib.harness import Server, reserve_port, succeed
from lib.kafka import kcat
from lib.memory_s3 import MemoryS3
from lib.storage_servers import BUCKET, KEYS, isolate_from_aws

EVENT_BYTES = 10_000


@dataclass
class Costs:
    fetched_per_delivered: float
    gets_per_mb: float
    mb_per_s: float


class ColdServer:
    """Its streams and topics lie in the scope `kafka`."""

    def __init__(self, directory: str) -> None:
        isolate_from_aws()
        self.s3 = MemoryS3()
        self.brokers = f"127.0.0.1:{reserve_port()}"
        self.server = Server(os.path.join(directory, "data"))
        self.server.environment = {**KEYS, "AWS_ENDPOINT_URL": self.s3.url}
        self.events: dict[str, int] = {}
        # These go to every start. Compression would hide a byte that is fetched several times.
        self.options: tuple[str, ...] = ("--storage-compression", "off")

    def close(self) -> None:
        self.server.close()
        self.s3.close()

    def command(self, *words: object) -> bytes:
        output: bytes = succeed(*map(str, words), controller=self.server.controller)
        return output

    @contextlib.contextmanager
    def without_delay(self) -> Iterator[None]:
        before = self.s3.latency_s, self.s3.bytes_per_s
        self.s3.latency_s, self.s3.bytes_per_s = 0, float("inf")
        try:
            yield
        finally:
            self.s3.latency_s, self.s3.bytes_per_s = before

    def restart(self, *options: str) -> None:
        """Starts the server with an empty cache, and without the scrub, whose reads would count."""
        with self.without_delay():
            if self.server.process:
                self.server.terminate()
            self.server.options = (
                *("--storage", f"s3://{BUCKET}/server", "--kafka-port", self.brokers.split(":")[1]),
                *("--scrub-period-seconds", "0", *self.options, *options),
            )
            self.server.start()
            self.command("scope", "create", "kafka", "--if-not-exists")

    def servers(self) -> list[Server]:
        return [self.server]

    def metric(self, name: str) -> float:
        return float(sum(value for one in self.servers() for series, value in one.metrics().items() if name in series))

    def write(self, name: str, megabytes: int) -> None:
        self.events[name] = megabytes * 1_000_000 // EVENT_BYTES
        self.command(
            "bench", "write", f"kafka/{name}", "--events", self.events[name], "--size", EVENT_BYTES, "--keys", 100_000
        )

    def fill(self, name: str, kind: str, count: int, megabytes: int) -> None:
        """`kind` is "segments" or "partitions"."""
        with self.without_delay():
            self.command("stream", "create", f"kafka/{name}", f"--{kind}", count)
            self.write(name, megabytes)
            self.command("storage", "flush")

    def measure(self, read: Callable[[str], int], name: str) -> Costs:
        """`read` is one of the readers below, which return the number of events."""
        self.s3.take_traffic()
        began = time.monotonic()
        events = read(name)
        seconds, traffic = time.monotonic() - began, self.s3.take_traffic()
        if events != self.events[name]:
            raise AssertionError(f"the reader got {events} of {self.events[name]} events")
        mb = events * EVENT_BYTES / 1e6
        return Costs(traffic.bytes_read / 1e6 / mb, traffic.requests["GET"] / mb, mb / seconds)

    def reader(self, name: str) -> int:
        return int(json.loads(self.command("bench", "read", f"kafka/{name}", "-o", "json"))["events"])

    def group(self, name: str) -> int:
        options = ("--group", f"g{time.monotonic_ns()}", "--count", self.events[name], "--framing", "length")
        return len(self.command("read", f"kafka/{name}", *options)) // (4 + EVENT_BYTES)

    def consumer(self, name: str) -> int:
        # By default, librdkafka pauses for a second whenever its queue is full.
        settings = ("-X", "queued.max.messages.kbytes=1000000", "-c", self.events[name])
        return len(kcat(self.brokers, "-C", "-t", name, "-o", "0", "-q", "-f", ".", *settings))

    def pages(self, name: str) -> int:
        events, position = 0, "head"
        while True:
            query = urllib.parse.urlencode({"from": position, "limit": 10_000})
            page = json.loads(self.server.get(f"/api/v1/streams/kafka/{name}/page?{query}")[1])
            events, position = events + len(page["events"]), page["position"]
            if page["at_tail"]:
                return events

    def offsets_for_time(self, name: str, partitions: int, time_ms: int) -> list[int]:
        asked = (f"-t{name}:{index}:{time_ms}" for index in range(partitions))
        return [int(line.split()[-1]) for line in kcat(self.brokers, "-Q", *asked).splitlines()]
