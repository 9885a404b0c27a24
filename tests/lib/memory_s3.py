# SPDX-License-Identifier: Apache-2.0
"""A distant S3 that keeps one bucket in memory, for loads that the real servers of the tests cannot carry.

It knows only the requests that Millrace sends, and checks no signature.
"""

import itertools
import urllib.parse
from collections.abc import Iterable
from typing import Any

from lib.distant_s3 import DistantHandler, DistantS3
from lib.storage_servers import Handler

Reply = tuple[int, Any, Iterable[tuple[str, str]]]
WRITER = "x-amz-meta-writer"


def xml(status: int, root: str, inner: str = "") -> Reply:
    return status, f"<{root}>{inner}</{root}>".encode(), []


def cut(parts: list[bytes], begin: int, end: int) -> bytes | memoryview:
    pieces = []
    for part in parts:
        if begin < len(part) and end > 0:
            pieces.append(memoryview(part)[max(begin, 0) : end])
        begin, end = begin - len(part), end - len(part)
    return pieces[0] if len(pieces) == 1 else b"".join(pieces)


class BucketHandler(Handler):
    server: MemoryS3

    def forward(self, body: bytes) -> Reply:
        path, _, fields = self.path.partition("?")
        key = urllib.parse.unquote(path[1:].partition("/")[2])
        query = dict(urllib.parse.parse_qsl(fields, keep_blank_values=True))
        if not key:
            return xml(200, "ListMultipartUploadsResult") if "uploads" in query else self.list_keys(query)
        if query:
            return self.upload(key, query, body)
        if self.command == "PUT":
            return self.store(key, [body], self.headers.get(WRITER, "")) or (200, b"", [])
        if self.command == "DELETE":
            self.server.objects.pop(key, None)
            return 204, b"", []
        return self.read(key)

    def list_keys(self, query: dict[str, str]) -> Reply:
        prefix, entries = query.get("prefix", ""), set()
        for key in list(self.server.objects):
            if key.startswith(prefix) and key > query.get("start-after", ""):
                folder, slash, _ = key[len(prefix) :].partition("/")
                if slash and "delimiter" in query:
                    entries.add(f"<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                else:
                    entries.add(f"<Contents><Key>{key}</Key></Contents>")
        return xml(200, "ListBucketResult", "".join(sorted(entries)))

    def store(self, key: str, parts: list[bytes], writer: str) -> Reply | None:
        with self.server.lock:
            if "if-none-match" in self.headers and key in self.server.objects:
                return xml(412, "Error", "<Code>PreconditionFailed</Code>")
            self.server.objects[key] = parts, writer
        return None

    def upload(self, key: str, query: dict[str, str], body: bytes) -> Reply:
        uploads = self.server.uploads
        if "uploads" in query:
            upload = str(next(self.server.upload_ids))
            uploads[upload] = {}, self.headers.get(WRITER, "")
            return xml(200, "InitiateMultipartUploadResult", f"<UploadId>{upload}</UploadId>")
        if query["uploadId"] not in uploads:
            return xml(404, "Error", "<Code>NoSuchUpload</Code>")
        if self.command == "PUT":
            uploads[query["uploadId"]][0][int(query["partNumber"])] = body
            return 200, b"", [("etag", query["partNumber"])]
        parts, writer = uploads.pop(query["uploadId"])
        if self.command == "DELETE":
            return 204, b"", []
        whole = [parts[number] for number in sorted(parts)]
        return self.store(key, whole, writer) or xml(200, "CompleteMultipartUploadResult")

    def read(self, key: str) -> Reply:
        if not (found := self.server.objects.get(key)):
            return xml(404, "Error", "<Code>NoSuchKey</Code>")
        parts, writer = found
        size = sum(map(len, parts))
        if self.command == "HEAD":
            return 200, b"", [("content-length", str(size)), (WRITER, writer)]
        if "range" not in self.headers:
            return 200, cut(parts, 0, size), []
        first, last = map(int, self.headers["range"].removeprefix("bytes=").split("-"))
        if not (part := cut(parts, first, last + 1)):
            return xml(416, "Error", "<Code>InvalidRange</Code>")
        return 206, part, [("content-range", f"bytes {first}-{first + len(part) - 1}/{size}")]


class MemoryHandler(DistantHandler, BucketHandler):
    server: MemoryS3


class MemoryS3(DistantS3):
    HANDLER = MemoryHandler

    def __init__(self) -> None:
        # Each value also has the name of its writer. Joining an object's parts would take longer than their upload.
        self.objects: dict[str, tuple[list[bytes], str]] = {}
        self.uploads: dict[str, tuple[dict[int, bytes], str]] = {}
        self.upload_ids = itertools.count()
        super().__init__(behind=0)
