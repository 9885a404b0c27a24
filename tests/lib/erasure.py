# SPDX-License-Identifier: Apache-2.0
"""Deletes data in every way that users can, and searches the servers' files for it."""

import contextlib
import os
import random
import re
from collections.abc import Callable, Iterator
from compression import zstd
from pathlib import Path

Command = Callable[..., bytes]
ZSTD_MAGIC = bytes.fromhex("28b52ffd")
MAX_FRAME_BYTES = 1 << 20


def expanded_frames(contents: bytes) -> Iterator[bytes]:
    """Yields what each zstd frame in the bytes holds, such as a compressed extent or log entry."""
    for found in re.finditer(re.escape(ZSTD_MAGIC), contents):
        # The decompressor stops at the frame's end. The magic number may also occur by chance.
        with contextlib.suppress(zstd.ZstdError):
            yield zstd.ZstdDecompressor().decompress(contents[found.start() : found.start() + MAX_FRAME_BYTES])


def files_with(texts: list[bytes], *directories: str) -> set[str]:
    """Returns the files that hold any of the texts, plain or compressed."""
    found = set()
    for directory in directories:
        for at, _, names in os.walk(directory):
            for name in names:
                if name == "reserve":
                    continue
                with contextlib.suppress(FileNotFoundError):
                    contents = Path(at, name).read_bytes()
                    if any(text in one for one in (contents, *expanded_frames(contents)) for text in texts):
                        found.add(os.path.join(at, name))
    return found


class Deletions:
    """A scope in which kept and deleted data lie side by side. `cli` runs a command and returns its output."""

    def __init__(self, cli: Command, scope: str = "s") -> None:
        self.cli = cli
        self.scope = scope
        self.random = random.Random(scope)
        self.secrets: list[bytes] = []
        self.kept = b""
        self.value = self.text()

    def text(self) -> str:
        """Random text does not compress, so a search finds it in RocksDB's files too."""
        return self.random.randbytes(12).hex()

    def secret(self) -> str:
        self.secrets.append(self.text().encode())
        return self.secrets[-1].decode()

    def write(self) -> None:
        """Half of the data reaches long-term storage, and the other half stays in the log."""
        for stream in ("kept", "deleted", "truncated"):
            self.cli("stream", "create", f"{self.scope}/{stream}", "--segments", "4")
        for table in ("table", "dropped"):
            self.cli("table", "create", f"{self.scope}/{table}")
        self.removed_key = self.secret()
        for flushes in (True, False):
            lines = "".join(f"{key} {self.text()}\n" for key in range(20)).encode()
            self.cli("write", f"{self.scope}/kept", "--key-field", "1", stdin=lines)
            self.kept += lines
            for stream in ("deleted", "truncated"):
                secret = self.secret()
                lines = "".join(f"{key} {secret}\n" for key in range(20)).encode()
                self.cli("write", f"{self.scope}/{stream}", "--key-field", "1", stdin=lines)
            self.cli("table", "put", f"{self.scope}/table", "replaced", self.secret())
            self.cli("table", "put", f"{self.scope}/dropped", "key", self.secret())
            if flushes:
                self.cli(
                    "table",
                    "put",
                    f"{self.scope}/table",
                    self.removed_key,
                    self.secret(),
                )
                self.cli("storage", "flush")

    def delete(self) -> None:
        self.cli("stream", "seal", f"{self.scope}/deleted")
        self.cli("stream", "delete", f"{self.scope}/deleted")
        self.cli("stream", "truncate", f"{self.scope}/truncated", "--at", "tail")
        self.cli("table", "put", f"{self.scope}/table", "replaced", self.value)
        self.cli("table", "remove", f"{self.scope}/table", self.removed_key)
        self.cli("table", "delete", f"{self.scope}/dropped")

    def is_intact(self) -> bool:
        events = self.cli("read", f"{self.scope}/kept").splitlines()
        value = self.cli("table", "get", f"{self.scope}/table", "replaced").decode()
        return sorted(events) == sorted(self.kept.splitlines()) and value == self.value + "\n"
