# SPDX-License-Identifier: Apache-2.0
"""Every controller call and every client frame, with the permission that it needs and a sample request.

The rows come from the protocol's pages, which unit tests hold to the code. A new call or frame therefore joins
access_test.py by itself.
"""

import collections
import re
import struct

from lib import ROOT
from lib.raw_calls import field
from lib.raw_frames import event, frame, utf
from lib.table_frames import blob, list_of, table_key

SCOPE = "shop"
RESOURCES = {
    "root": "prn::/",
    "scope": f"prn::/scope:{SCOPE}",
    "stream": f"prn::/scope:{SCOPE}/stream:orders",
    "table": f"prn::/scope:{SCOPE}/key-value-table:prices",
    "group": f"prn::/scope:{SCOPE}/reader-group:printers",
}
NAMES = {
    "scope": SCOPE,
    "stream": "orders",
    "kvtName": "prices",
    "readerGroup": "printers",
    "readerGroupName": "printers",
    "subscriber": f"{SCOPE}/printers",
}
WRITER = bytes(range(16))

# `needs` is "nothing", "login", "node", or a permission and a resource, such as "read stream".
Call = collections.namedtuple("Call", "method request needs note")
# `resource` and `permission` are the names of segmentstore/port/access.h.
Frame = collections.namedtuple("Frame", "name code layout resource permission")


def calls():
    page = (ROOT / "docs/protocol/controller.md").read_text()
    messages = dict(re.findall(r"^\| ([\w.]+) \| (\w+ \d+: .*) \|$", page, re.MULTILINE))

    def sample(message):
        """Names the objects of RESOURCES, and leaves all other fields out."""
        encoded = b""
        for name, number, kind in re.findall(r"(\w+) (\d+): (\w+)", messages.get(message, "")):
            if kind == "string" and name in NAMES:
                encoded += field(int(number), NAMES[name])
            elif kind in messages:
                encoded += field(int(number), sample(kind))
        return encoded

    rows = re.findall(r"^\| ([a-z]\w+) \| (\w+) \| \w+ \| ([\w ]+)(?:, ([^|]+))? \| [^|]+ \|$", page, re.MULTILINE)
    found = [Call(method, sample(request), needs, note) for method, request, needs, note in rows]
    declared = re.findall(r"^\s*rpc (\w+)", (ROOT / "proto/controller/controller.proto").read_text(), re.MULTILINE)
    assert sorted(call.method for call in found) == sorted(declared), found
    own = re.findall(r"^\| (/millrace\S+) \| ([\w ]+)(?:, [^|]+)? \|$", page, re.MULTILINE)
    # The tests of Kafka's groups and queues cover the rules of their handlers.
    own = [(path, needs) for path, needs in own if needs != "by handler"]
    assert {"node", "update root"} <= {needs for _, needs in own}, own
    # The server reads these requests before it checks the permission. The change is a roll call.
    bodies = {"getHeatmap": field(1, 1) + field(2, f"{SCOPE}/orders"), "change": field(1, 1) + field(2, 7)}
    for method in ("getHistory", "createCopy", "describeCopy", "changeCopy"):
        bodies[method] = field(1, SCOPE) + field(2, "orders")
    for verb in ("begin", "commit", "list"):
        bodies[f"{verb}Transactions"] = field(1, SCOPE) + field(2, "orders")
    for verb in ("create", "describe", "change", "truncate", "delete", "partition"):
        bodies[f"{verb}Topic"] = field(1, SCOPE) + field(2, "orders")
    bodies["listPrelude"] = bodies["describeTopic"]
    bodies["listTopics"] = bodies["listBookmarks"] = field(1, SCOPE)
    for method in ("openBookmark", "commitBookmark", "describeBookmark", "deleteBookmark", "recoverBookmarks"):
        bodies[method] = field(1, SCOPE) + field(2, "printers")
    for method in ("syncWorker", "describeWorkers", "startWorkers", "changeWorkers", "resetWorkers"):
        bodies[method] = field(1, SCOPE) + field(2, "printers")
    bodies |= dict.fromkeys(("readSchemas", "changeSchemas"), field(1, SCOPE) + field(2, "orders-value"))
    return found + [Call(path, bodies.get(path.rpartition("/")[2], b""), needs, "") for path, needs in own]


def routes():
    """The routes of docs/protocol/rest.md, as (method, path, needs). `needs` is a list such as ["read scope"]."""
    page = (ROOT / "docs/protocol/rest.md").read_text()
    rows = re.findall(r"^\| ([A-Z]+) `(/\S+)` \| [^|]+ \| ([^|]+) \|$", page, re.MULTILINE)
    return [(method, path, [] if needs == "login" else needs.split(", ")) for method, path, needs in rows]


def frames():
    """The frames that only clients send, except for padding."""
    access = {}
    source = re.sub(r"//.*", "", (ROOT / "segmentstore/port/access.h").read_text())
    shorthands = {
        "kReads": "Resource::kSegment, Permission::kRead",
        "kChanges": "Resource::kSegment, Permission::kReadUpdate",
    }
    for cases, result in re.findall(r"((?:\s*case k\w+:)+)\s*return ([^;]+);", source):
        row = re.findall(r"::k(\w+)", shorthands.get(result, result))
        access |= dict.fromkeys(re.findall(r"case k(\w+)", cases), row)
    page = (ROOT / "docs/protocol/wire.md").read_text()
    layouts = dict(re.findall(r"^\| (\w+) \| -?\d+ \| client \| `(.*)` \|$", page, re.MULTILINE))
    sent = re.findall(r"X\((\w+), (-?\d+), kClient\)", (ROOT / "common/wire/catalogue.h").read_text())
    assert len(sent) > 25, sent
    return [Frame(name, int(code), layouts[name], *access[name]) for name, code in sent if name != "Padding"]


def sample_frame(row, segment, token, source=None):
    """A well-formed request. The source of a merge defaults to a transaction of the segment."""
    source = source or f"{segment}#transaction.{'0' * 31}1"
    by_name = {
        "delegation_token": utf(token),
        "source": utf(source),
        "sources": list_of([utf(source)]),
        "entries": list_of([table_key(b"key") + blob(blob(b"value"))]),
        "keys": list_of([table_key(b"key")]),
        "request_id": struct.pack(">q", 7),
        "suggested_length": struct.pack(">i", 100),
        "table_segment_offset": struct.pack(">q", -1),
    }
    by_kind = {"utf": utf(segment), "id": WRITER, "event": event(b"x"), "i64": bytes(8), "i8": b"\0", "bool": b"\0"}
    by_kind |= dict.fromkeys(("i32", "blob", "list"), bytes(4))
    words = (re.sub(r"^\+\d+ | = .*", "", each).split() for each in row.layout.split(", "))
    return frame(row.code, b"".join(by_name.get(each[-1]) or by_kind[each[0]] for each in words))
