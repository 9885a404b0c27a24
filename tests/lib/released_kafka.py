# SPDX-License-Identifier: Apache-2.0
"""A few of Kafka's calls in version 0, for the tests of releases. No client offers them singly."""

import struct

from lib.harness import PATIENCE_S, connect, wait_for

API_VERSIONS, INIT_PRODUCER_ID, ADD_OFFSETS_TO_TXN, END_TXN = 18, 22, 25, 26
# The coordinator is loading, unavailable or elsewhere, or is still ending a transaction.
RETRIED = (14, 15, 16, 51)


def text(value: str) -> bytes:
    return struct.pack(">h", len(value.encode())) + value.encode()


def ask(broker: str, key: int, body: bytes = b"") -> bytes:
    request = struct.pack(">hhi", key, 0, 1) + text("test") + body
    with connect(broker) as connection, connection.makefile("rb") as replies:
        connection.sendall(struct.pack(">i", len(request)) + request)
        length, _ = struct.unpack(">ii", replies.read(8))
        return replies.read(length - 4)


def versions(broker: str) -> dict[int, range]:
    """Returns the versions of each call, by its key."""
    rows = struct.iter_unpack(">hhh", ask(broker, API_VERSIONS)[6:])
    return {key: range(oldest, newest + 1) for key, oldest, newest in rows}


def ask_coordinator(broker: str, key: int, body: bytes) -> bytes:
    """Returns the fields after the reply's error code."""

    def attempt() -> bytes:
        reply = ask(broker, key, body)
        _, code = struct.unpack_from(">ih", reply)
        assert code in (0, *RETRIED), f"call {key} has failed with code {code}"
        return b"" if code else reply

    return wait_for(attempt, "the coordinator", pause_s=0.1)[6:]


def begin_transaction(broker: str, name: str) -> None:
    producer = ask_coordinator(broker, INIT_PRODUCER_ID, text(name) + struct.pack(">i", 1000 * PATIENCE_S))
    ask_coordinator(broker, ADD_OFFSETS_TO_TXN, text(name) + producer + text(name))


def commit_transaction(broker: str, name: str, producer_id: int, epoch: int) -> None:
    """Commits the transaction of a producer that has ended, as a restored Flink job does."""
    ask_coordinator(broker, END_TXN, text(name) + struct.pack(">qh?", producer_id, epoch, True))
