# SPDX-License-Identifier: Apache-2.0
"""Writes histories, and lets millrace_check_history judge them (docs/formats/history.md)."""

import os
import subprocess

from lib.harness import MILLRACE

CHECK_HISTORY = os.environ.get(
    "CHECK_HISTORY", os.path.join(os.path.dirname(MILLRACE), "..", "tests", "history", "millrace_check_history")
)


class HistoryFile:
    """One part of a history. One thread writes it."""

    def __init__(self, path):
        self.path = path
        self.records = 0
        self.file = open(path, "w", encoding="utf-8")  # noqa: SIM115 (close() closes it)
        self.file.write("millrace-history 1\n")

    def add(self, kind, **fields):
        self.records += 1
        self.file.write(" ".join([kind, *(f"{name}={value}" for name, value in fields.items())]) + "\n")

    def close(self):
        if not self.file.closed:
            self.file.write(f"end {self.records}\n")
            self.file.close()


def judge(*arguments):
    """Fails if the histories break a rule. Returns the checker's summary."""
    done = subprocess.run([CHECK_HISTORY, *arguments], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        violations, _, summary = done.stdout.strip().rpartition("\n")
        raise AssertionError(f"{violations[:4000]}\n{summary}\n{done.stderr[-1000:]}")
    return done.stdout.strip()
