# SPDX-License-Identifier: Apache-2.0
"""For tidy.py: the changed lines of C++, and commands that end at a deadline."""

import argparse
import math
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
RECENT_SECONDS = 4 * 3600
EMPTY_TREE = "4b825dc642cb6eb9a060e54bf8d69288fbee4904"
CPP = ("*.cc", "*.h")
# Moving a file changes only such lines.
UNIMPORTANT = re.compile(r"\s*(#include .*|namespace [\w:]+ \{|\}  // namespace.*)?")

# Maps a path from the root to the numbers of its changed lines. The list is empty if lines were only removed.
Changes = dict[str, list[int]]


def git(root: Path, *arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, errors="replace")
    if done.returncode != 0:
        sys.exit(f"git {' '.join(arguments)}: {done.stderr.strip()}")
    return done.stdout


def recent_base(root: Path) -> str:
    """Returns the last commit that is over four hours older than the newest one."""
    newest = int(git(root, "log", "-1", "--format=%ct"))
    return (
        git(root, "rev-list", "-1", "--first-parent", f"--min-age={newest - RECENT_SECONDS}", "HEAD").strip()
        or EMPTY_TREE
    )


def whole(root: Path, names: list[str]) -> Changes:
    return {name: list(range(1, len((root / name).read_bytes().splitlines()) + 1)) for name in names}


def changed_since(root: Path, base: str) -> Changes:
    """Compares the working tree with `base`."""
    changes: Changes = {}
    options = ("--no-ext-diff", "--no-color", "--no-prefix", "--find-renames", "-l0", "--diff-filter=d", "--unified=0")
    for section in re.split(r"^diff --git .*\n", git(root, "diff", *options, base, "--", *CPP), flags=re.MULTILINE):
        head, *hunks = re.split(r"^@@ \S+ \+(\d+).*\n", section, flags=re.MULTILINE)
        name = head.rpartition("+++ ")[2].strip()
        for first, hunk in zip(hunks[::2], hunks[1::2], strict=True):
            lines = [line for line in hunk.split("\n") if line.startswith(("+", "-"))]
            if all(UNIMPORTANT.fullmatch(line[1:]) for line in lines):
                continue
            added = sum(line.startswith("+") for line in lines)
            changes.setdefault(name, []).extend(range(int(first), int(first) + added))
    return changes | whole(root, git(root, "ls-files", "--others", "--exclude-standard", "--", *CPP).splitlines())


def parse_arguments(description: str) -> tuple[Changes, float, int]:
    """Returns the changes that the command line selects, its deadline, and its number of jobs."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", type=Path, metavar="FILE", help="check these instead of the changed files")
    parser.add_argument(
        "--since",
        metavar="COMMIT",
        help="check all that differs from this commit (default: the commits of the four hours before the newest one, "
        "and what is not committed). Moves of files and edits of includes never count",
    )
    parser.add_argument("--seconds", type=int, help="stop after this time, and name the rest (default: no limit)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="processes to run at once")
    options = parser.parse_args()
    if (options.seconds or 0) < 0 or options.jobs < 1:
        parser.error("--seconds must be at least 0, and --jobs at least 1")
    deadline = math.inf if options.seconds is None else time.monotonic() + options.seconds
    for file in options.files:
        if not file.is_file() or not file.resolve().is_relative_to(ROOT):
            parser.error(f"{file} is not a file of this project")
    if options.files:
        return whole(ROOT, [str(file.resolve().relative_to(ROOT)) for file in options.files]), deadline, options.jobs
    return changed_since(ROOT, options.since or recent_base(ROOT)), deadline, options.jobs


def run_until(deadline: float, command: list[str]) -> tuple[int, str] | None:
    """Returns the exit status and the output, or None if the deadline has ended the command and its children."""
    left = deadline - time.monotonic()
    if left <= 0:
        return None
    process = subprocess.Popen(
        command,
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        start_new_session=True,
    )
    try:
        output, _ = process.communicate(timeout=None if left == math.inf else left)
        return process.returncode, output
    except subprocess.TimeoutExpired:
        return None
    finally:
        if process.returncode is None:
            # Ninja gives each compiler a process group of its own, and passes SIGTERM on to them.
            os.killpg(process.pid, signal.SIGTERM)
            process.communicate()
