# SPDX-License-Identifier: Apache-2.0
"""The systems and loads of peers_bench.py. Every load has one writer and events of 100 B."""

from dataclasses import dataclass

OURS = "Millrace"
PRAVEGA = "Pravega"
KAFKA_SYNCED = "Kafka, synced"
KAFKA_DEFAULT = "Kafka, default"
PEERS = (PRAVEGA, KAFKA_SYNCED, KAFKA_DEFAULT)

JAVA = "Java"
CPP = "C++"


@dataclass(frozen=True)
class Load:
    name: str
    client: str
    segments: int
    # The writer waits for each acknowledgement. Otherwise it writes as fast as it can.
    lone: bool = False

    @property
    def title(self):
        shape = "lone event" if self.lone else f"{self.segments:,} segment{'s' if self.segments > 1 else ''}"
        return f"{shape}, {self.client} client"

    @property
    def unit(self) -> str:
        """The figure by which the systems are compared."""
        return "p50 in ms" if self.lone else "events/s"

    @property
    def in_java(self):
        """The same load with the Java client."""
        return next(
            load for load in LOADS if (load.client, load.segments, load.lone) == (JAVA, self.segments, self.lone)
        )

    @property
    def events_min(self):
        """A slow system gets at least this many events, so that its client can still fill batches."""
        return 200 if self.lone else max(20_000, 100 * self.segments)


LOADS = [
    Load(f"{prefix}-{'lone' if lone else segments}", client, segments, lone)
    for prefix, client in (("java", JAVA), ("cpp", CPP))
    for segments, lone in ((1, False), (100, False), (1000, False), (1, True))
]
