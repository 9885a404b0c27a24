#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs clang-tidy on changed C++ files, newest change first, until the time is up.

A file counts as changed if it differs from the upstream branch. If none does, as in continuous integration, the files
of the last 10 commits count. Run `scripts/build.sh release millrace` first: it provides the compiler's flags and the
generated headers. Exits with 1 if an enforced check finds a mistake.
"""

import argparse
import functools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DATABASE = ROOT / "build/release/compile_commands.json"
CLANG_TIDY = "clang-tidy-19"
RECENT_COMMITS = 10
# A finding of these checks is always a mistake. Editors show the wider set of .clang-tidy.
ENFORCED = (
    "bugprone-inaccurate-erase",
    "bugprone-shared-ptr-array-mismatch",
    "bugprone-stringview-nullptr",
    "bugprone-terminating-continue",
    "bugprone-undelegated-constructor",
    "bugprone-unique-ptr-array-mismatch",
    "misc-coroutine-hostile-raii",
)
# These also flag some correct code, so their findings are only printed.
ADVISORY = ("bugprone-dangling-handle", "bugprone-move-forwarding-reference", "bugprone-use-after-move")


@dataclass(frozen=True)
class Outcome:
    checked: bool
    failed: bool = False
    output: str = ""


def git(*arguments: str) -> list[str]:
    """Returns the lines that git prints, or none if it fails, as it does outside a clone or without an upstream."""
    if not shutil.which("git"):
        return []
    done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True)
    return done.stdout.splitlines() if done.returncode == 0 else []


def changed_files() -> list[Path]:
    log = ("log", "--format=", "--name-only")
    names = git("diff", "--name-only", "HEAD") + git("ls-files", "--others", "--exclude-standard")
    names += git(*log, "@{upstream}..HEAD")
    return [ROOT / name for name in names or git(*log, f"--max-count={RECENT_COMMITS}")]


def flags_by_source() -> dict[Path, list[str]]:
    """Maps each source to its compiler flags. The build compiles sources in batches, so it lists only the batches."""
    found = {}
    for entry in json.loads(DATABASE.read_text()):
        # A precompiled header may be out of date. The command also includes the header's text, which is enough.
        command = re.sub(r" -Xclang -include-pch -Xclang (\"[^\"]*\"|\S+)", "", entry["command"])
        words = shlex.split(command)
        flags = words[1 : words.index("-o")]
        file = Path(entry["file"])
        batch = re.findall(r'^#include "(.*)"', file.read_text(), re.MULTILINE) if file.parent.name == "Unity" else []
        for source in batch or [file]:
            found[Path(source).resolve()] = flags
    return found


def source_for(file: Path, sources: list[Path]) -> Path | None:
    """Returns the source through which clang-tidy sees `file`: the file itself, or one that includes the header."""
    if file.suffix not in (".cc", ".h") or not file.is_relative_to(ROOT) or not file.exists():
        return None
    for candidate in (file.with_suffix(".cc"), file.with_name(f"{file.stem}_test.cc")):
        if candidate in sources:
            return candidate
    name = str(file.relative_to(ROOT)).removeprefix("client/include/")
    include = re.compile(rf'^#include ["<]{re.escape(name)}[">]', re.MULTILINE)
    nearby_headers = sorted(file.parent.glob("*.h")) + sorted(file.parent.parent.glob("*.h"))
    user = next((other for other in sources + nearby_headers if include.search(other.read_text())), None)
    return source_for(user, sources) if user else None


def check(source: Path, flags: dict[Path, list[str]], deadline: float) -> Outcome:
    left = deadline - time.monotonic()
    if left <= 0:
        return Outcome(checked=False)
    checks = [f"--checks=-*,{','.join(ENFORCED + ADVISORY)}", f"--warnings-as-errors=-*,{','.join(ENFORCED)}"]
    # -w, because the build reports the compiler's warnings.
    command = [CLANG_TIDY, "--quiet", *checks, str(source), "--", *flags[source], "-w"]
    try:
        done = subprocess.run(command, cwd=DATABASE.parent, capture_output=True, text=True, timeout=left)
    except subprocess.TimeoutExpired:
        return Outcome(checked=False)
    # A source may compile only in its batch. Findings in code that clang could not parse prove nothing.
    unparsed = re.search(r"^.*\[clang-diagnostic-error\]$", done.stdout, re.MULTILINE)
    failed = "-warnings-as-errors]" in done.stdout
    if unparsed or (done.returncode != 0 and not failed):
        cause = unparsed[0] if unparsed else f"exit status {done.returncode}: {done.stderr.strip()[:500]}"
        return Outcome(checked=False, output=f"tidy.py: cannot check {source.relative_to(ROOT)}: {cause}\n")
    return Outcome(checked=True, failed=failed, output=done.stdout)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", type=Path, metavar="FILE", help="check these instead of the changed files")
    parser.add_argument("--seconds", type=int, default=120, help="time limit (default: 120)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="files to check at once")
    options = parser.parse_args()
    if options.seconds < 1 or options.jobs < 1:
        parser.error("--seconds and --jobs must be at least 1")
    for file in options.files:
        if not file.is_file():
            parser.error(f"{file} is not a file")
    if not shutil.which(CLANG_TIDY):
        sys.exit(f"tidy.py: {CLANG_TIDY} is not installed. Run scripts/install-tests.sh first.")
    if not DATABASE.exists():
        sys.exit(f"tidy.py: {DATABASE} does not exist. Run scripts/build.sh release millrace first.")

    deadline = time.monotonic() + options.seconds
    flags = flags_by_source()
    ours = [path for path in flags if path.is_relative_to(ROOT) and path.suffix == ".cc" and path.exists()]
    files = dict.fromkeys([file.resolve() for file in options.files] or changed_files())
    sources = list(dict.fromkeys(filter(None, (source_for(file, ours) for file in files))))
    checked = failed = 0
    with ThreadPoolExecutor(options.jobs) as pool:
        for outcome in pool.map(functools.partial(check, flags=flags, deadline=deadline), sources):
            print(outcome.output, end="", flush=True)
            checked += outcome.checked
            failed += outcome.failed
    print(f"tidy.py: checked {checked} of {len(sources)} sources; {failed} with mistakes")
    if checked < len(sources) and time.monotonic() >= deadline:
        print(f"tidy.py: the limit of {options.seconds} s ended the run. Raise it with --seconds.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
