# SPDX-License-Identifier: Apache-2.0
"""The controller port spoken by hand: HTTP/2, gRPC calls and protobuf fields, with no client library between."""

import collections
import struct
import urllib.parse

from lib.harness import connect

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK, END_STREAM, END_HEADERS = 1, 1, 4
OK, PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNIMPLEMENTED, UNAVAILABLE, UNAUTHENTICATED = 0, 7, 8, 12, 14, 16
INVALID_ARGUMENT, NOT_FOUND = 3, 5
SERVICE = "/io.pravega.controller.stream.api.grpc.v1.ControllerService/"
HPACK_STATIC_ENTRIES = 61

Reply = collections.namedtuple("Reply", "status text message")


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def take_varint(data):
    """Removes a number from the front of a bytearray."""
    byte = data.pop(0)
    return byte if byte < 128 else byte & 127 | take_varint(data) << 7


def take(data, count):
    front = bytes(data[:count])
    del data[:count]
    return front


def field(number, value):
    """A protobuf field from a number, a text or an encoded message."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, float):
        return varint(number << 3 | 1) + struct.pack("<d", value)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(value)) + value


def fields(message):
    """The values of a protobuf message as lists, by field number."""
    data, found = bytearray(message), collections.defaultdict(list)
    while data:
        number, kind = divmod(take_varint(data), 8)
        found[number].append(
            take_varint(data) if kind == 0 else take(data, {1: 8, 5: 4}.get(kind) or take_varint(data))
        )
    return found


def literal(name, value):
    """A header as HPACK writes it without tables."""
    texts = (name.encode(), value.encode())
    return b"\0" + b"".join((bytes([len(t)]) if len(t) < 127 else b"\x7f" + varint(len(t) - 127)) + t for t in texts)


class Http2:
    """One connection. `tls` and `name` are those of harness.connect()."""

    def __init__(self, address, tls=None, name=None):
        self.socket = connect(address, tls, name)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS)
        self.send(WINDOW_UPDATE, payload=struct.pack(">I", 1 << 30))
        self.stream = -1
        # HPACK's dynamic table, newest first. A peer never names an evicted entry, so this one keeps them all.
        self.table = []

    def send(self, kind, flags=0, stream=0, payload=b""):
        self.socket.sendall(struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload)

    def exactly(self, count):
        """Fewer bytes only where the connection ends."""
        got = b""
        while len(got) < count:
            part = self.socket.recv(count - len(got))
            if not part:
                break
            got += part
        return got

    def receive(self):
        """(kind, flags, stream, payload), or None at the end."""
        head = self.exactly(9)
        if len(head) < 9:
            return None
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        length = int.from_bytes(head[:3], "big")
        payload = self.exactly(length)
        if len(payload) < length:
            return None
        if kind == SETTINGS and not flags & ACK:
            self.send(SETTINGS, ACK)
        if kind == PING and not flags & ACK:
            self.send(PING, ACK, payload=payload)
        return kind, flags, stream, payload

    def until(self, wanted):
        """The first frame for which wanted(kind, flags, stream, payload) holds. No GOAWAY comes before it."""
        while True:
            frame = self.receive()
            if frame is None:
                raise ConnectionError("the server closed the connection")
            if wanted(*frame):
                return frame
            if frame[0] == GOAWAY:
                raise ConnectionError(f"the server ends the connection: {frame[3]}")

    def decode_headers(self, block):
        """gRPC's servers use no Huffman code for text, and no static entry for their own headers."""
        data, headers = bytearray(block), {}

        def number(bits):
            mask = (1 << bits) - 1
            value = data.pop(0) & mask
            return value if value < mask else value + take_varint(data)

        def text():
            return take(data, number(7)).decode(errors="replace")

        def entry(index):
            return self.table[index - HPACK_STATIC_ENTRIES - 1] if index > HPACK_STATIC_ENTRIES else ("", "")

        while data:
            if data[0] & 0x80:
                headers.update([entry(number(7))])
            elif data[0] & 0xE0 == 0x20:
                number(5)  # a new size of the table
            else:
                is_indexed = data[0] & 0x40
                index = number(6 if is_indexed else 4)
                header = (entry(index)[0] if index else text(), text())
                headers.update([header])
                if is_indexed:
                    self.table.insert(0, header)
        return headers

    def call(self, method, request=b"", authorization=None, headers=()):
        """Returns a Reply. `method` is a whole path, or the name of a call in Pravega's protocol."""
        self.stream += 2
        sent = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", method if method.startswith("/") else SERVICE + method),
            (":authority", "localhost"),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
            *([] if authorization is None else [("authorization", authorization)]),
            *headers,
        ]
        self.send(HEADERS, END_HEADERS, self.stream, b"".join(literal(*header) for header in sent))
        self.send(DATA, END_STREAM, self.stream, struct.pack(">bI", 0, len(request)) + request)
        body, received = b"", {}
        while "grpc-status" not in received:
            kind, _, _, payload = self.until(
                lambda kind, flags, on, payload: on == self.stream and kind in (DATA, HEADERS, RST_STREAM)
            )
            if kind == RST_STREAM:
                raise ConnectionError(f"the server resets the call {method}: {payload}")
            if kind == DATA:
                body += payload
            else:
                received.update(self.decode_headers(payload))
        return Reply(int(received["grpc-status"]), urllib.parse.unquote(received.get("grpc-message", "")), body[5:])

    def close(self):
        self.socket.close()
