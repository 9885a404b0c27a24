# SPDX-License-Identifier: Apache-2.0
"""private_names.py CLIENT DIRECTORY VARIANT: gives a library its own copies of protobuf, Abseil and their like.

The loader resolves a symbol to the first library that has its name, so a program's other protobuf would get our calls.
Debian has no archives of these libraries that link into a shared one. So this copies them into DIRECTORY, and renames
their files and their symbols, there and in CLIENT. VARIANT is 1 or 2; libraries of different variants share no copy.
"""

import re
import shutil
import struct
import subprocess
import sys
from pathlib import Path

PRIVATE = re.compile(r"^\s*(lib(?:absl_\w+|cares|fmt|protobuf|re2|spdlog)\.so\S*) => (/.*) \(0x", re.MULTILINE)
# Each symbol of theirs has one of these words, unless it instantiates a template of the standard library.
# The hidden gRPC still has a few weak references.
WORD = re.compile(rb"[Aa]bsl|ares_|(?<=3)fmt|google|grpc_core|(?<=3)re2|spdlog")
SECTION = struct.Struct("<4xI16xQQI20x")  # type, offset, size, link
SHT_DYNAMIC, SHT_GNU_HASH = 6, 0x6FFFFFF6


def same_hash(word: re.Match[bytes], variant: int) -> bytes:
    """Returns another word that keeps the hash tables valid: the GNU hash multiplies by 33 for each byte."""
    return bytes([word[0][0] + variant, word[0][1] - 33 * variant]) + word[0][2:]


def rename(source: Path, target: Path, files: dict[bytes, bytes], variant: int) -> None:
    image = bytearray(source.read_bytes())
    if not image.startswith(b"\x7fELF\x02\x01"):
        sys.exit(f"private_names.py: {source} is no little-endian shared library of 64 bits.")
    table, count = struct.unpack_from("<Q12xH", image, 40)
    sections = [SECTION.unpack_from(image, table + number * SECTION.size) for number in range(count)]
    links = {kind: link for kind, _, _, link in sections}
    if SHT_GNU_HASH not in links:
        sys.exit(f"private_names.py: {source} has no GNU hash table.")
    _, offset, size, _ = sections[links[SHT_DYNAMIC]]
    strings = bytes(image[offset : offset + size]).split(b"\0")
    # A search path may contain any word.
    renamed = (
        text if b"/" in text else files.get(text) or WORD.sub(lambda word: same_hash(word, variant), text)
        for text in strings
    )
    image[offset : offset + size] = b"\0".join(renamed)
    target.write_bytes(image)


def main() -> None:
    client, directory = map(Path, sys.argv[1:3])
    variant = int(sys.argv[3])
    libraries = dict(PRIVATE.findall(subprocess.check_output(["ldd", client], text=True)))
    files = {name.encode(): name.replace("lib", f"mr{variant}", 1).encode() for name in libraries}
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    for name, path in libraries.items():
        copy = directory / files[name.encode()].decode()
        rename(Path(path), copy, files, variant)
        subprocess.check_call(["patchelf", "--set-rpath", "$ORIGIN", copy])
    rename(client, client, files, variant)


if __name__ == "__main__":
    main()
