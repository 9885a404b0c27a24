# SPDX-License-Identifier: Apache-2.0
"""The raw data of the published figures: docs/figures/data/PART.jsonl for each part of report.py.

A run is a line with `commit`, `date` and `machine`, followed by a line for each figure. A figure has its target, and
either `values`, one for each round, or the `points` of a curve. A file can hold several runs.

A run without a commit has no values. It holds the targets of figures that are not measured yet.
"""

import json
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

from figures import target_of

DIRECTORY = "docs/figures/data"
# No figure depends on the manual, and publishing changes it. So it may differ from the commit.
MANUAL = ("README.md", "docs/")

Record = dict[str, Any]


class Refusal(Exception):
    """The reason why figures cannot be published."""


class Figure(NamedTuple):
    part: str
    scenario: str
    name: str


class Result(NamedTuple):
    run: Record
    record: Record


Data = dict[Figure, Result]


def load(root: Path) -> Data:
    data, run = {}, {}
    for path in sorted((root / DIRECTORY).glob("*.jsonl")):
        for line in map(json.loads, path.read_text(encoding="utf-8").splitlines()):
            if "figure" in line:
                data[Figure(path.stem, line["scenario"], line["figure"])] = Result(run, line)
            else:
                run = line
    return data


def rounded(value: float) -> float:
    short = float(f"{value:.5g}")
    return int(short) if short.is_integer() else short


def records_of(part: str, samples: Iterable[Record]) -> dict[Figure, Record]:
    """Gathers the rounds of each figure. The report's prefix for the scenario is left off."""
    records: dict[Figure, Record] = {}
    for sample in samples:
        figure = Figure(part, sample["scenario"].removeprefix(f"{part}: "), sample["figure"])
        record = records.setdefault(figure, {"scenario": figure.scenario, "figure": figure.name, **target_of(sample)})
        if "points" in sample:
            record["points"] = [list(map(rounded, point)) for point in sample["points"]]
        else:
            record.setdefault("values", []).append(rounded(sample["value"]))
    return records


def write(path: Path, text: str) -> None:
    """An interrupted run leaves the old file or the new one."""
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(path.name + ".partial")
    try:
        partial.write_text(text, encoding="utf-8")
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)


def replace_part(root: Path, part: str, run: Record, records: Iterable[Record]) -> None:
    write(root / DIRECTORY / f"{part}.jsonl", "".join(json.dumps(line) + "\n" for line in (run, *records)))


def git(root: Path, *words: str) -> str:
    done = subprocess.run(["git", "-C", root, *words], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Refusal(f"git {words[0]} failed: {done.stderr.strip()}")
    return done.stdout


def code_commit(root: Path, commit: str = "HEAD") -> str:
    """The last commit that changed more than the manual. A commit of new figures thus does not outdate them."""
    return git(root, "log", "-1", "--format=%H", "--end-of-options", commit, "--", ":!docs", ":!README.md")[:12]


def changed_paths(root: Path) -> list[str]:
    status = git(root, "status", "--porcelain", "-z", "--untracked-files=all", "--no-renames")
    return [entry[3:] for entry in status.split("\0") if entry]


def check_clean(root: Path, *own: str) -> None:
    """`own` are the directories in which the run keeps its logs and data."""
    directories = [Path(directory).resolve() for directory in own]
    for path in changed_paths(root):
        is_own = any(
            (root / path).is_relative_to(directory) and not root.is_relative_to(directory) for directory in directories
        )
        if not is_own and not path.startswith(MANUAL):
            raise Refusal(f"{path} is not committed. Commit or remove it, so that the figures belong to one commit")


def check_executable(root: Path, version: str) -> None:
    """`version` is the first line of `millrace version`. Pages and scripts may have changed since the build."""
    built = version.partition("(commit ")[2].removesuffix(")")
    commit = built.removesuffix("-dirty")
    # A second run builds beside its own uncommitted figures, which makes the build dirty.
    is_committed = commit and (commit == built or any(path.startswith(MANUAL) for path in changed_paths(root)))
    sources = (":!docs", ":!*.md", ":!*.py", ":!*.sh")
    if not is_committed or git(root, "diff", "--name-only", "--end-of-options", commit, "HEAD", "--", *sources):
        raise Refusal(f"{version} was not built from this commit. Build it again, or unset MILLRACE")
