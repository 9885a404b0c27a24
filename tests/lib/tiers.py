# SPDX-License-Identifier: Apache-2.0
"""Assigns cases and seeds to the first tier, the second tier or the night of docs/internals/testing.md.

The variable TEST_TIER chooses what a program runs: `first`, `second`, or `night` for everything at full size. Without
it, a program runs the first two tiers. ctest sets it for the programs that millrace_system_test() registers with SPLIT.
"""

import os
import sys
import unittest

TIER = os.environ.get("TEST_TIER", "")
if TIER not in ("", "first", "second", "night"):
    sys.exit(f"TEST_TIER is '{TIER}', which is not a tier. Choose first, second or night.")
AT_NIGHT = TIER == "night"

# Marks a case or a class that only scripts/nightly.sh runs.
night = unittest.skipUnless(AT_NIGHT, "takes long, so only scripts/nightly.sh runs it")


def first(case):
    """Keeps one case of a class of the second tier in the first."""
    case.tier = "first"
    return case


def second(case):
    """Moves a case or a class to the second tier."""
    case.tier = "second"
    return case


def both(case):
    """Runs a case in each tier, for one that takes its seeds from seeds()."""
    case.tier = "both"
    return case


def seeds(first, second, night):
    """Returns this tier's seeds. Each argument is the last seed of a tier."""
    return range(first + 1 if TIER == "second" else 1, {"first": first, "night": night}.get(TIER, second) + 1)


class Loader(unittest.TestLoader):
    """Leaves out the cases of the other tier. Skipped cases would look like cases that this machine cannot run."""

    def getTestCaseNames(self, testCaseClass):
        names = super().getTestCaseNames(testCaseClass)
        if TIER not in ("first", "second"):
            return names
        of_class = getattr(testCaseClass, "tier", "first")
        return [name for name in names if getattr(getattr(testCaseClass, name), "tier", of_class) in (TIER, "both")]


def main():
    """Replaces unittest.main() in a program with cases of the second tier."""
    unittest.main(testLoader=Loader())
