# SPDX-License-Identifier: Apache-2.0
"""Single requests of Kafka's protocol, also those that no client would send. Kafka's own codec encodes them."""

import base64
import gzip
import json
import struct
import subprocess
from contextlib import closing

from lib import ROOT
from lib.harness import connect
from lib.kafka import java

CLOSED = "the connection closes"
GZIP, ZSTD, APPEND_TIME, TRANSACTIONAL, CONTROL = 1, 4, 8, 16, 32


def crc32c(data):
    table = []
    for entry in range(256):
        for _ in range(8):
            entry = entry >> 1 ^ (0x82F63B78 if entry & 1 else 0)
        table.append(entry)
    crc = 0xFFFFFFFF
    for byte in data:
        crc = table[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def varint(number):
    rest, encoded = number << 1 ^ number >> 63, b""
    while rest > 127:
        rest, encoded = rest >> 7, encoded + bytes([rest & 127 | 128])
    return encoded + bytes([rest])


def sized(data):
    return varint(-1) if data is None else varint(len(data)) + data


def record(delta, later_ms=0, key=b"key", value=b"value"):
    return sized(b"\0" + varint(later_ms) + varint(delta) + sized(key) + sized(value) + varint(0))


def batch(
    *records, flags=0, base=0, magic=2, count=None, last=None, times=(1000, 1000), producer=(-1, -1, -1), body=None
):
    """Returns a batch with a right checksum. `producer` is its id, its epoch and the first sequence number."""
    records = records or (record(0),)
    if body is None:
        body = gzip.compress(b"".join(records), mtime=0) if flags & 7 == GZIP else b"".join(records)
    last, count = len(records) - 1 if last is None else last, len(records) if count is None else count
    checked = struct.pack(">hiqqqhii", flags, last, *times, *producer, count) + body
    return struct.pack(">qiibI", base, len(checked) + 9, -1, magic, crc32c(checked)) + checked


def outline_batches(data):
    """Returns the base offset and the checked bytes of each whole batch."""
    found = []
    while len(data) >= 12 and len(data) >= (end := 12 + struct.unpack_from(">i", data, 8)[0]):
        found.append(f"{struct.unpack_from('>q', data)[0]}:{data[16:end].hex()}")
        data = data[end:]
    return found


class Translator:
    """A running Translator.java."""

    def __init__(self):
        command = java(ROOT / "tests/system/kafka/java/Translator.java")
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.code_names = {int(code): name for code, name in json.loads(self.process.stdout.readline()).items()}

    def ask(self, **task):
        print(
            json.dumps(task, default=lambda data: base64.b64encode(data).decode()), file=self.process.stdin, flush=True
        )
        return json.loads(self.process.stdout.readline())

    def close(self):
        with self.process:
            self.process.kill()


class Peer:
    """One connection. Fields have the names of Kafka's Java classes."""

    def __init__(self, translator, address):
        self.translator, self.socket = translator, connect(address)
        self.replies = self.socket.makefile("rb")

    def send(self, call, version, **fields):
        self.pending = {"call": call, "version": version}
        frame = base64.b64decode(self.translator.ask(**self.pending, request=fields))
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        return self

    def response(self):
        """Returns the response to the last request, or CLOSED."""
        try:
            length = self.replies.read(4)
        except ConnectionResetError:
            return CLOSED
        if not length:
            return CLOSED
        return self.translator.ask(**self.pending, response=self.replies.read(struct.unpack(">i", length)[0]))

    def receive(self):
        """As response(), but closes the connection."""
        with closing(self):
            return self.response()

    def call(self, call, version, fields):
        return self.send(call, version, **fields).response()

    def close(self):
        self.replies.close()
        self.socket.close()
