# SPDX-License-Identifier: Apache-2.0
"""An S3 with the delays of a real one, which shows code that awaits one request after another."""

import threading
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from lib.storage_servers import Handler, Proxy

# Longer than any client waits.
STALL_S = 600


@dataclass
class Traffic:
    """The requests that reached the storage, by their method, and the bytes in the bodies of each direction."""

    requests: Counter[str] = field(default_factory=Counter)
    bytes_written: int = 0
    bytes_read: int = 0
    stalls: int = 0


class DistantHandler(Handler):
    server: DistantS3

    def forward(self, body: bytes) -> tuple[int, bytes, Iterable[tuple[str, str]]]:
        s3, began = self.server, time.monotonic()
        status, reply, headers = super().forward(body)
        with s3.lock:
            s3.traffic.requests[self.command] += 1
            s3.traffic.bytes_written += len(body)
            s3.traffic.bytes_read += len(reply)
            s3.reads += "range" in self.headers
            stalls = "range" in self.headers and s3.stall_every > 0 and s3.reads % s3.stall_every == 0
            s3.traffic.stalls += stalls
        # The time that the real server took is part of the delay.
        due = began + s3.latency_s + (len(body) + len(reply)) / s3.bytes_per_s
        s3.closed.wait(STALL_S if stalls else due - time.monotonic())
        return status, reply, headers


class DistantS3(Proxy):
    """A Proxy, with all its faults, that holds each reply back.

    Connections do not slow each other.
    With `stall_every`, one of that many reads of events gets no answer.

    The S3Server at the port `behind` can be slower than this under load, so assert counts rather than times.
    """

    HANDLER = DistantHandler

    def __init__(self, behind: int, latency_s: float = 0.040, bytes_per_s: float = 100e6) -> None:
        self.latency_s = latency_s
        self.bytes_per_s = bytes_per_s
        self.stall_every = 0
        self.reads = 0
        self.traffic = Traffic()
        self.closed = threading.Event()
        super().__init__(behind)

    def take_traffic(self) -> Traffic:
        """Returns the traffic since the last call."""
        with self.lock:
            taken, self.traffic = self.traffic, Traffic()
        return taken

    def close(self) -> None:
        self.closed.set()
        super().close()
