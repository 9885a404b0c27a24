# SPDX-License-Identifier: Apache-2.0
"""A client of ZooKeeper without a login, to see and change what a cluster keeps there."""

import struct

from .harness import connect

GET_DATA, SET_DATA, GET_CHILDREN = 4, 5, 8
NO_AUTH = -102


def sized(data):
    return struct.pack(">i", len(data)) + data


def ask(address, operation, path, rest):
    """Makes one request in a session of its own. Returns the error code and the reply's fields."""
    with connect(address) as connection, connection.makefile("rb") as replies:
        hello = struct.pack(">iqiq", 0, 0, 4000, 0) + sized(bytes(16))
        for request in (hello, struct.pack(">ii", 1, operation) + sized(path.encode()) + rest):
            connection.sendall(sized(request))
            reply = replies.read(int.from_bytes(replies.read(4), "big"))
    return struct.unpack_from(">i", reply, 12)[0], reply[16:]


def read(address, path):
    """Returns None if an access list protects the node."""
    code, fields = ask(address, GET_DATA, path, b"\0")
    assert code in (0, NO_AUTH), (path, code)
    return None if code else fields[4 : 4 + int.from_bytes(fields[:4], "big")]


def write(address, path, value):
    assert ask(address, SET_DATA, path, sized(value) + struct.pack(">i", -1))[0] == 0


def ledgers(address, path="/ledgers"):
    """Yields the paths of all ledgers' nodes."""
    fields = ask(address, GET_CHILDREN, path, b"\0")[1][4:]
    while fields:
        end = 4 + int.from_bytes(fields[:4], "big")
        name, fields = fields[4:end].decode(), fields[end:]
        if name.isdigit():
            yield from ledgers(address, f"{path}/{name}")
        elif name[1:].isdigit():
            yield f"{path}/{name}"
