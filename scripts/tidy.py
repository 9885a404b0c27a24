#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs clang-tidy on changed C++, tests included, and reports what it finds in the changed lines.

It checks the batches in which the build compiles the sources, so that each header is read once for many files.
Run `scripts/build.sh release millrace` first: it provides the compiler's flags and the generated headers.
Exits with 1 if an enforced check finds a mistake, or if a batch does not compile.
"""

import functools
import json
import re
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from changes import ROOT, Changes, parse_arguments, run_until

DATABASE = ROOT / "build/release/compile_commands.json"
CLANG_TIDY = "clang-tidy-22"
# A finding of these checks is always a mistake. Editors show the wider set of .clang-tidy.
ENFORCED = (
    "bugprone-inaccurate-erase",
    "bugprone-shared-ptr-array-mismatch",
    "bugprone-string-constructor",
    "bugprone-stringview-nullptr",
    "bugprone-terminating-continue",
    "bugprone-undelegated-constructor",
    "bugprone-unique-ptr-array-mismatch",
    "bugprone-unused-raii",
    "misc-coroutine-hostile-raii",
    "performance-for-range-copy",
)
# These also flag some correct code, so their findings are only printed.
ADVISORY = ("bugprone-dangling-handle", "bugprone-move-forwarding-reference", "bugprone-use-after-move")


@dataclass(frozen=True)
class Batch:
    file: str
    flags: tuple[str, ...]
    sources: frozenset[str]  # from the root
    seen: frozenset[str]  # the sources, and our headers that they include


@functools.cache
def included_by(name: str) -> list[str]:
    found = re.findall(r'^#include ["<](.*\.h)[">]', (ROOT / name).read_text(), re.MULTILINE)
    paths = (f"client/include/{path}" if path.startswith("millrace/") else path for path in found)
    return [path for path in paths if (ROOT / path).is_file()]


def with_headers(sources: list[str]) -> frozenset[str]:
    seen: set[str] = set()
    waiting = list(sources)
    while waiting:
        if (name := waiting.pop()) not in seen:
            seen.add(name)
            waiting += included_by(name)
    return frozenset(seen)


def all_batches() -> list[Batch]:
    batches = []
    for entry in json.loads(DATABASE.read_text()):
        # A precompiled header may be out of date. The command also includes the header's text, which is enough.
        words = shlex.split(re.sub(r" -Xclang -include-pch -Xclang (\"[^\"]*\"|\S+)", "", entry["command"]))
        file = Path(entry["file"])
        listed = (
            re.findall(r'^#include "(.*)"', file.read_text(), re.MULTILINE) if file.parent.name == "Unity" else [file]
        )
        paths = [Path(path).resolve() for path in listed]
        sources = [str(path.relative_to(ROOT)) for path in paths if not path.is_relative_to(DATABASE.parent.resolve())]
        batches.append(Batch(str(file), tuple(words[1 : words.index("-o")]), frozenset(sources), with_headers(sources)))
    return batches


def choose(batches: list[Batch], names: set[str]) -> dict[Batch, set[str]]:
    """Returns a few batches that together see all `names`, each with the names that it adds."""
    chosen: dict[Batch, set[str]] = {}
    left = set(names)
    while True:
        best = max(batches, key=lambda batch: (len(batch.sources & left), len(batch.seen & left)))
        if not best.seen & left:
            return chosen
        chosen[best] = left & best.seen
        left -= best.seen


def ranges(numbers: list[int]) -> list[list[int]]:
    found: list[list[int]] = []
    for number in numbers:
        if found and found[-1][1] == number - 1:
            found[-1][1] = number
        else:
            found.append([number, number])
    return found


def check(batch: Batch, changes: Changes, deadline: float) -> tuple[int, str] | None:
    # An empty list of lines would mean all of them.
    lines = [{"name": name, "lines": ranges(changes[name])} for name in batch.seen if changes.get(name)]
    checks = [f"--checks=-*,{','.join(ENFORCED + ADVISORY)}", f"--warnings-as-errors=-*,{','.join(ENFORCED)}"]
    filters = ["--header-filter=.*", f"--line-filter={json.dumps(lines, separators=(',', ':'))}"]
    # -w, because the build reports the compiler's warnings.
    return run_until(deadline, [CLANG_TIDY, "--quiet", *checks, *filters, batch.file, "--", *batch.flags, "-w"])


def main() -> int:
    changes, deadline, jobs = parse_arguments(__doc__)
    if not shutil.which(CLANG_TIDY):
        sys.exit(f"tidy.py: {CLANG_TIDY} is not installed. Run scripts/install-tests.sh first.")
    if not DATABASE.exists():
        sys.exit(f"tidy.py: {DATABASE} does not exist. Run scripts/build.sh release millrace first.")

    names = {name for name, lines in changes.items() if lines}
    chosen = choose(all_batches(), names)
    failed = 0
    not_reached: set[str] = set()
    with ThreadPoolExecutor(jobs) as pool:
        outcomes = pool.map(functools.partial(check, changes=changes, deadline=deadline), chosen)
        for files, outcome in zip(chosen.values(), outcomes, strict=True):
            if outcome is None:
                not_reached |= files
                continue
            status, output = outcome
            print(re.sub(r"^\d+ warnings? generated\.\n", "", output, flags=re.MULTILINE), end="", flush=True)
            failed += status != 0
    outside = names.difference(*chosen.values())
    for reason, files in (("not part of the build", outside), ("not reached in time", not_reached)):
        if files:
            print(f"tidy.py: {reason}: {' '.join(sorted(files))}")
    checked = len(names - outside - not_reached)
    print(f"tidy.py: checked {checked} of {len(names)} files; {failed} of {len(chosen)} batches have mistakes")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
