# SPDX-License-Identifier: Apache-2.0
"""One table segment, used frame by frame (docs/protocol/wire.md, "Table segments")."""

import io
import struct

from lib.raw_frames import NONE, SEGMENT_CREATED, SEGMENT_DELETED, frame, utf

GET_INFO, INFO, CREATE, DELETE = 68, 69, 70, 71
UPDATE, UPDATED, REMOVE, REMOVED, READ, READ_REPLY = range(74, 80)
NOT_EMPTY, NO_SUCH_KEY, BAD_VERSION = 80, 81, 82
READ_KEYS, KEYS_READ, READ_ENTRIES, ENTRIES_READ, DELTA_READ, READ_DELTA = range(83, 89)
ANY, ABSENT = NONE, -1
REQUEST = 11


def blob(data):
    return struct.pack(">i", len(data)) + data


def table_key(key, version=ANY):
    return struct.pack(">i", 12 + len(key)) + blob(key) + (struct.pack(">q", version) if key else b"")


def list_of(items):
    return struct.pack(">i", len(items)) + b"".join(items)


class Fields(io.BytesIO):
    """Reads the payload of a reply."""

    def take(self, layout):
        return struct.unpack(">" + layout, self.read(struct.calcsize(">" + layout)))

    def blob(self):
        return self.read(self.take("i")[0])

    def key(self):
        self.take("i")
        return self.blob(), self.take("q")[0]

    def entry(self):
        key, version = self.key()
        return key, self.blob()[4:], version

    def list(self, item):
        return [item() for _ in range(self.take("i")[0])]


class Table:
    """An entry is (key, value, version). Any answer but success raises raw_frames.Refused."""

    def __init__(self, connection, name):
        self.connection, self.name = connection, name
        self.head = struct.pack(">q", REQUEST) + utf(name)

    def reply(self, expected):
        payload = self.connection.receive(expected)
        head = self.head[:8] if expected == UPDATED else self.head
        assert payload.startswith(head), payload
        return Fields(payload[len(head) :])

    def ask(self, kind, fields, expected):
        self.connection.send(kind, self.head + utf(self.connection.token) + fields)
        return self.reply(expected)

    def create(self, key_length=None):
        """Without a key length, this sends the short frame of the Rust client."""
        self.ask(CREATE, b"" if key_length is None else struct.pack(">?iq", False, key_length, 0), SEGMENT_CREATED)
        return self

    def delete(self, must_be_empty=False):
        self.connection.send(DELETE, self.head + struct.pack(">?", must_be_empty) + utf(self.connection.token))
        self.reply(SEGMENT_DELETED)

    def info(self):
        """(start, length, keys, key length)"""
        return self.ask(GET_INFO, b"", INFO).take("qqqi")

    def update_frame(self, entries, length=-1):
        items = [table_key(key, version) + blob(blob(value)) for key, value, version in entries]
        return frame(UPDATE, self.head + utf(self.connection.token) + list_of(items) + struct.pack(">q", length))

    def versions(self):
        fields = self.reply(UPDATED)
        return fields.list(lambda: fields.take("q")[0])

    def update(self, entries, length=-1):
        self.connection.socket.sendall(self.update_frame(entries, length))
        return self.versions()

    def put(self, key, value, version=ANY):
        return self.update([(key, value, version)])[0]

    def remove(self, *versioned_keys, length=-1):
        self.ask(REMOVE, list_of([table_key(*key) for key in versioned_keys]) + struct.pack(">q", length), REMOVED)

    def get(self, *keys):
        fields = self.ask(READ, list_of([table_key(key) for key in keys]), READ_REPLY)
        return fields.list(fields.entry)

    def page(self, count, token=b"", ends=None, values=True):
        """(items, token)"""
        request = struct.pack(">i", count) + blob(token) + (b"".join(map(blob, (b"", *ends))) if ends else b"")
        fields = self.ask(READ_ENTRIES, request, ENTRIES_READ) if values else self.ask(READ_KEYS, request, KEYS_READ)
        return fields.list(fields.entry if values else fields.key), fields.blob()

    def entries(self, count=1000, token=b""):
        """Returns the remaining items of a hash table, starting at the continuation token."""
        found = []
        while True:
            items, token = self.page(count, token)
            assert bool(items) == bool(token)
            if not items:
                return found
            found += items

    def delta(self, position, count=10):
        """(entries, should clear, reached end, last position)"""
        fields = self.ask(READ_DELTA, struct.pack(">qi", position, count), DELTA_READ)
        return (fields.list(fields.entry), *fields.take("??q"))
