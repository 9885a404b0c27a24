#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds and runs the tests of changed C++ files with the sanitizers.

A file's tests are the programs that have a source in its folder, or else in the nearest folder above it within its
room, or else those that use its room. SANITIZER in a CMakeLists.txt says which sanitizer checks a program.
Exits with 1 if a program fails or does not compile. scripts/nightly.sh runs all programs.
"""

import json
import subprocess
import sys
from collections import Counter
from dataclasses import dataclass
from pathlib import PurePosixPath

from changes import ROOT, Changes, parse_arguments, run_until

PRESETS = {"address": "asan", "thread": "tsan"}
# Programs are built in groups of this size, which keeps the processors busy and loses little at the deadline.
GROUP = 4


@dataclass(frozen=True)
class Target:
    kind: str  # "library" or "test"
    name: str
    folder: PurePosixPath
    sources: tuple[PurePosixPath, ...]
    uses: tuple[str, ...]
    sanitizer: str


def parse_targets(text: str) -> list[Target]:
    """Reads the list that cmake/MillraceRoom.cmake writes."""
    targets = []
    for entry in map(json.loads, text.splitlines()):
        folder = PurePosixPath(entry["folder"])
        sources = tuple(folder / source for source in entry["sources"].split(";"))
        uses = tuple(entry["uses"].split(";"))
        targets.append(Target(entry["kind"], entry["name"], folder, sources, uses, entry["sanitizer"]))
    return targets


def tests_of(file: PurePosixPath, targets: list[Target]) -> list[Target]:
    tests = [target for target in targets if target.kind == "test"]
    if listing := [test for test in tests if file in test.sources]:
        return listing
    for folder in file.parents:
        if beside := [test for test in tests if any(source.parent == folder for source in test.sources)]:
            return beside
        if rooms := {target.name for target in targets if target.kind == "library" and target.folder == folder}:
            return [test for test in tests if rooms.intersection(test.uses)]
    return []


def select(changes: Changes, targets: list[Target]) -> list[Target]:
    """Returns the tests of the changes. Those that cover the most changed lines come first."""
    weights: Counter[Target] = Counter()
    for name, lines in changes.items():
        for test in tests_of(PurePosixPath(name), targets):
            weights[test] += 1 + len(lines)
    return [test for test, _ in weights.most_common()]


def configure(preset: str) -> None:
    done = subprocess.run(["cmake", "--preset", preset], cwd=ROOT, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"sanitize.py: configuring {preset} failed. Run scripts/install-tests.sh first.\n{done.stderr}")


def passes(preset: str, names: list[str], deadline: float, jobs: int) -> bool | None:
    """Builds and runs the programs. Returns None if the deadline comes first."""
    build = ["ninja", "--quiet", "-C", f"build/{preset}", f"-j{jobs}", *(f"millrace_{name}_test" for name in names)]
    pattern = rf"^program\.({'|'.join(names)})$"
    run = [
        "ctest",
        "--test-dir",
        f"build/{preset}",
        "--output-on-failure",
        "--no-tests=error",
        f"-j{jobs}",
        "-R",
        pattern,
    ]
    for command in (build, run):
        outcome = run_until(deadline, command)
        if outcome is None:
            return None
        status, output = outcome
        if status != 0:
            print(output, flush=True)
            return False
    return True


def main() -> int:
    changes, deadline, jobs = parse_arguments(__doc__)
    for preset in PRESETS.values():
        configure(preset)
    tests = select(changes, parse_targets((ROOT / "build/asan/rooms.jsonl").read_text()))
    verdicts: dict[bool | None, list[str]] = {True: [], False: [], None: []}
    waiting = [test for test in tests if test.sanitizer in PRESETS]
    while waiting:
        sanitizer = waiting[0].sanitizer
        group = [test.name for test in waiting if test.sanitizer == sanitizer][:GROUP]
        waiting = [test for test in waiting if test.name not in group]
        verdict = passes(PRESETS[sanitizer], group, deadline, jobs)
        verdicts[verdict] += group
        if verdict is not None:
            print(f"sanitize.py: {sanitizer}: {'passed' if verdict else 'FAILED'}: {' '.join(group)}", flush=True)
    slow = [test.name for test in tests if test.sanitizer not in PRESETS]
    for reason, names in (("too slow with a sanitizer", slow), ("not reached in time", verdicts[None])):
        if names:
            print(f"sanitize.py: {reason}: {' '.join(names)}")
    print(f"sanitize.py: {len(verdicts[True])} of {len(tests)} programs have run and passed")
    return 1 if verdicts[False] else 0


if __name__ == "__main__":
    sys.exit(main())
