# SPDX-License-Identifier: Apache-2.0
"""Scales a stream over one open connection. Starting `millrace stream scale` delays a writer more than a scale does."""

import itertools
import socket
import struct
import time

from lib.raw_calls import DATA, END_HEADERS, END_STREAM, HEADERS, Http2, literal

SERVICE = "/io.pravega.controller.stream.api.grpc.v1.ControllerService/"
STATUS_TAG = b"\x08"  # a reply leaves out status 0, which is STARTED or IN_PROGRESS


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number: int, value: float | bytes) -> bytes:
    """Encodes an int, a float or bytes as a protobuf field."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, float):
        return varint(number << 3 | 1) + struct.pack("<d", value)
    return varint(number << 3 | 2) + varint(len(value)) + value


class Scaler(Http2):
    """Scales a stream that has only ever had segment 0."""

    def __init__(self, controller: str, stream: str) -> None:
        super().__init__(controller)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        scope, name = stream.encode().split(b"/")
        self.info = field(1, field(1, scope) + field(2, name))
        self.calls = itertools.count(1, 2)
        self.epoch = 0
        self.numbers = range(1)

    def ask(self, method: str, fields: bytes) -> bytes:
        call, message = next(self.calls), self.info + fields
        headers = {":method": "POST", ":scheme": "http", ":path": SERVICE + method, ":authority": "localhost"}
        headers |= {"content-type": "application/grpc", "te": "trailers"}
        self.send(HEADERS, END_HEADERS, call, b"".join(literal(*header) for header in headers.items()))
        self.send(DATA, END_STREAM, call, struct.pack(">BI", 0, len(message)) + message)
        return self.until(lambda kind, _flags, on, _payload: kind == DATA and on == call)[3][5:]

    def start(self, parts: int) -> None:
        """Starts replacing all segments with `parts` segments of equal width."""
        sealed = b"".join(field(2, self.epoch << 32 | number) for number in self.numbers)
        ranges = b"".join(field(3, field(1, part / parts) + field(2, (part + 1) / parts)) for part in range(parts))
        if self.ask("scale", sealed + ranges + field(4, int(time.time() * 1000))).startswith(STATUS_TAG):
            raise SystemExit(f"the controller refused the scale out of epoch {self.epoch}")
        self.epoch += 1
        self.numbers = range(self.numbers.stop, self.numbers.stop + parts)

    def done(self) -> bool:
        reply = self.ask("checkScale", field(2, self.epoch - 1))
        if reply not in (b"", field(1, 1)):
            raise SystemExit(f"the scale into epoch {self.epoch} failed: {reply.hex()}")
        return bool(reply)
