# SPDX-License-Identifier: Apache-2.0
"""A writer in an open loop, whose latency shows how much other work disturbs the server."""

import json
import math
import statistics
import subprocess
import threading
from typing import Any

from bench_server import BenchServer

from lib.harness import spawn, wait_for

WRITE_EVENT_BYTES = 1_000
# Longer than any run takes. The benchmark stops the writer.
WRITE_SECONDS_MAX = 3600

Second = dict[str, Any]


class SteadyWriter(threading.Thread):
    """Writes at a fixed rate until it is stopped, and records the statistics of each second."""

    def __init__(self, server: BenchServer, rate: int) -> None:
        super().__init__(daemon=True)
        self.seconds: list[Second] = []
        self.process = spawn(
            "bench",
            "write",
            server.stream("now", 4),
            "--events",
            str(rate * WRITE_SECONDS_MAX),
            "--size",
            str(WRITE_EVENT_BYTES),
            "--rate",
            str(rate),
            "--every",
            "1s",
            "--output",
            "json",
            controller=server.controller,
            stdout=subprocess.PIPE,
        )
        self.start()

    def run(self) -> None:
        for line in self.process.stdout:
            self.seconds.append(json.loads(line))

    def wait_for_seconds(self, count: int) -> None:
        def enough() -> bool:
            if self.process.poll() is not None:
                raise SystemExit("the writer ended early")
            return len(self.seconds) >= count

        wait_for(enough, f"second {count} of the writer")

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
        self.join()
        self.process.stdout.close()


def p99(seconds: list[Second]) -> float:
    # A second without an acknowledgement counts as the worst possible latency.
    each: list[float] = [second["latency_us"]["p99"] if second["events"] else math.inf for second in seconds]
    return statistics.median(each)
