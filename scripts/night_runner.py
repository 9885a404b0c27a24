# SPDX-License-Identifier: Apache-2.0
"""Runs the commands that scripts/nightly.sh lists on standard input, and keeps a record of each.

A line has a part, a kind and a shell command, divided by tabs. scripts/nightly.sh explains the kinds and the options.
"""

import argparse
import contextlib
import hashlib
import json
import math
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal

from changes import ROOT, git

RECORDS = ROOT / "build/logs/nightly.json"
SKIP_MARK = re.compile(r": skipped: |^OK \(skipped=")
# The last lines of unittest or GoogleTest, if a filter has matched nothing or every case has skipped itself.
NO_CASE_MARK = re.compile(
    r"^Ran 0 tests |^Ran (\d+) tests? .*\n\nOK \(skipped=\1\)|^\[  PASSED  \] 0 tests", re.MULTILINE
)
# The parts "workloads" and "cluster_seeds" use the seeds before this one.
FIRST_FREE_SEED = 20_001
SEEDS_AT_ONCE = 100
SECONDS_TO_CLEAN_UP = 30

Verdict = Literal["passed", "FAILED", "SKIPPED", "out of time"]


@dataclass(frozen=True)
class Check:
    part: str
    command: str
    may_skip: bool
    preparations: tuple[str, ...]


def parse_plan(lines: Iterable[str]) -> list[Check]:
    checks = []
    preparations: dict[str, list[str]] = {}
    for line in lines:
        part, kind, command = line.rstrip().split("\t", 2)
        earlier = preparations.setdefault(part, [])
        if kind == "prepare":
            earlier.append(command)
        else:
            checks.append(Check(part, command, kind == "may_skip", tuple(earlier)))
    return checks


def read_tree() -> dict[str, bytes]:
    """Returns the digest of each file, committed or not. Outside a clone it returns nothing, and no pass counts."""
    if not (ROOT / ".git").exists():
        return {}
    names = sorted(git(ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"))
    return {name: hashlib.sha256((ROOT / name).read_bytes()).digest() for name in names if (ROOT / name).is_file()}


def fingerprint(command: str, tree: dict[str, bytes]) -> str:
    """Covers all files, except the pages and the other tests that the command is known not to read."""
    programs = [name for name in re.findall(r"tests/\S+\.py", command) if name in tree]
    runs_no_python = re.search(r"scripts/(seeds|fuzz|crash_images|test_arm)\.sh|/millrace_\w+_test\b", command)
    sources = [*programs, *(name for name in tree if programs and re.fullmatch(r"tests/lib/\w+\.py", name))]
    quoted = {page for name in sources for page in re.findall(r"[\w-]+\.md(?=[\"'])", (ROOT / name).read_text())}

    def matters(name: str) -> bool:
        if name in programs or not (programs or runs_no_python):
            return True
        if name.endswith(".md") or name.startswith("docs/"):
            return name.rpartition("/")[2] in quoted
        if name.endswith("_test.cc"):
            return not programs
        return not name.endswith("_test.py") and name != "scripts/nightly.sh"

    return hashlib.sha256(b"".join(name.encode() + tree[name] for name in filter(matters, tree))).hexdigest()


def execute(command: str, deadline: float, may_skip: bool = False) -> Verdict:
    if time.monotonic() >= deadline:
        return "out of time"
    process = subprocess.Popen(
        ["bash", "-euo", "pipefail", "-c", f"source scripts/packages.sh; {command}"],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        # Only a deadline needs a group of its own, in which sudo cannot ask for a password.
        start_new_session=deadline < math.inf,
    )
    skipped, ran_no_case = threading.Event(), threading.Event()

    def show() -> None:
        recent: deque[str] = deque(maxlen=3)
        for line in process.stdout or ():
            print(line, end="", flush=True)
            if may_skip and SKIP_MARK.search(line):
                skipped.set()
            recent.append(line)
            if NO_CASE_MARK.search("".join(recent)):
                ran_no_case.set()

    reader = threading.Thread(target=show, daemon=True)
    reader.start()
    try:
        status = process.wait(deadline - time.monotonic() if deadline < math.inf else None)
    except subprocess.TimeoutExpired:
        return "out of time"
    finally:
        if process.returncode is None and deadline < math.inf:
            for number in (signal.SIGTERM, signal.SIGKILL):
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, number)
                reader.join(SECONDS_TO_CLEAN_UP)
            process.wait()
    # A process that the command has left behind may keep the pipe open.
    reader.join(SECONDS_TO_CLEAN_UP)
    if status == 0 and ran_no_case.is_set() and not skipped.is_set():
        say("the command has run no case; check its filter and its variables")
        return "FAILED"
    return "FAILED" if status != 0 else "SKIPPED" if skipped.is_set() else "passed"


def read_records() -> dict[str, dict[str, Any]]:
    try:
        return dict(json.loads(RECORDS.read_text())) if RECORDS.exists() else {}
    except ValueError as error:
        sys.exit(f"nightly.sh: {RECORDS} is damaged: {error}. Remove it, and all commands will run again.")


def record(name: str, **fields: float | str) -> None:
    """Reads the file again, because another night may run other parts meanwhile."""
    records = read_records()
    records.setdefault(name, {}).update(fields)
    RECORDS.parent.mkdir(parents=True, exist_ok=True)
    partial = RECORDS.with_suffix(f".{os.getpid()}")
    partial.write_text(json.dumps(records, indent=1))
    partial.replace(RECORDS)


def say(text: str) -> None:
    print(f"== nightly: {text}", flush=True)


class Night:
    def __init__(self, deadline: float) -> None:
        self.deadline = deadline
        self.prepared: dict[str, Verdict] = {}
        self.prepared_from: dict[str, bytes] = {}
        self.verdicts: dict[Check, Verdict] = {}

    def parts(self, verdict: Verdict) -> list[str]:
        return list(dict.fromkeys(check.part for check, its in self.verdicts.items() if its == verdict))

    def prepare(self, check: Check, tree: dict[str, bytes]) -> Verdict:
        # After an edit, an old executable must not earn a pass for the new sources.
        if tree != self.prepared_from:
            self.prepared, self.prepared_from = {}, tree
        for command in check.preparations:
            if command not in self.prepared:
                self.prepared[command] = execute(command, self.deadline, may_skip=True)
            if self.prepared[command] != "passed":
                return self.prepared[command]
        return "passed"

    def run(self, check: Check) -> Verdict:
        # The later commands of such a part lack the same things, but may not say so.
        if check.part in self.parts("SKIPPED"):
            return "SKIPPED"
        seconds = read_records().get(check.command, {}).get("seconds", 0)
        if time.monotonic() + seconds >= self.deadline:
            return "out of time"
        say(f"{check.part}: {check.command}")
        tree = read_tree()
        tested = fingerprint(check.command, tree)
        if (verdict := self.prepare(check, tree)) != "passed":
            return verdict
        began = time.monotonic()
        verdict = execute(check.command, self.deadline, check.may_skip)
        took = time.monotonic() - began
        say(f"{check.part}: {verdict} after {took:.0f} s")
        if verdict == "out of time":
            # It needs more than it had. Without this guess, it would use up each later run of the same length.
            record(check.command, seconds=max(seconds, 1.5 * took))
        elif verdict == "FAILED":
            # A command that fails by chance must not count as passed.
            record(check.command, passed_at=0, passed_on="")
        elif verdict == "passed" and tree and tested == fingerprint(check.command, read_tree()):
            record(check.command, passed_at=time.time(), passed_on=tested, seconds=took)
        return verdict

    def run_new_seeds(self, workloads: list[str]) -> None:
        """The workloads take turns. One that fails stays at the same seeds until they pass."""

        def next_seed(workload: str) -> int:
            return int(read_records().get(f"seeds of {workload}", {}).get("next", FIRST_FREE_SEED))

        while workloads and time.monotonic() < self.deadline:
            workload = min(workloads, key=next_seed)
            first = next_seed(workload)
            # The model of the ledger client runs a thousand seeds for each that it is asked for.
            seed = first * 1000 if workload == "ledger" else first
            command = f"MILLRACE_FIRST_SEED={seed} scripts/seeds.sh {SEEDS_AT_ONCE} {workload}"
            say(f"new seeds: {command}")
            verdict = execute(command, self.deadline)
            if verdict == "passed":
                record(f"seeds of {workload}", next=first + SEEDS_AT_ONCE)
            elif verdict == "FAILED":
                self.verdicts[Check("seeds", command, False, ())] = verdict
                workloads.remove(workload)

    def conclude(self) -> int:
        for check, verdict in self.verdicts.items():
            if verdict == "FAILED":
                say(f"FAILED: {check.command}")
        failed, skipped = " ".join(self.parts("FAILED")), " ".join(self.parts("SKIPPED"))
        late = " ".join(self.parts("out of time"))
        if failed or late:
            lists = {"failed": failed, "skipped": skipped, "no time for commands of": late}
            named = "; ".join(f"{title}: {parts}" for title, parts in lists.items() if parts)
            say(named if failed else f"nothing failed; {named}")
        else:
            say(f"all passed, except the skipped: {skipped}" if skipped else "all passed")
        return 1 if failed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--resume", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--minutes", type=float, default=math.inf)
    parser.add_argument("--workloads", default="")
    options = parser.parse_args()
    night = Night(time.monotonic() + 60 * options.minutes)
    is_limited = options.minutes < math.inf
    checks, records = parse_plan(sys.stdin), read_records()
    if options.resume or is_limited:
        tree, count = read_tree(), len(checks)
        passes = {command: fields.get("passed_on") for command, fields in records.items()}
        checks = [check for check in checks if passes.get(check.command) != fingerprint(check.command, tree)]
        say(f"{count - len(checks)} of {count} commands have already passed on this code")
    if is_limited:
        checks.sort(key=lambda check: records.get(check.command, {}).get("passed_at", 0))
    if options.list:
        print(*(f"{check.part}: {check.command}" for check in checks), sep="\n")
        return 0
    for check in checks:
        night.verdicts[check] = night.run(check)
    if is_limited:
        night.run_new_seeds(options.workloads.split())
    return night.conclude()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("nightly.sh: terminated."))
    sys.exit(main())
