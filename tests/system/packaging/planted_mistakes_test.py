# SPDX-License-Identifier: Apache-2.0
"""Checks that some test switches each planted mistake on. sim::ScopedMutant checks the other direction."""

import re
import unittest
from pathlib import Path

from lib import ROOT

ROOMS = ("common", "segmentstore", "controller", "client", "server", "cli", "tests")
PLANTED = re.compile(r'MR_MUTANT\(\s*"([^"]+)"\s*\)')


def never_switched_on(sources):
    """The names that no code that plants mistakes spells out."""
    planted, spelled = set(), set()
    for source in sources:
        code = re.sub(r"(?m)^\s*//.*", "", source)
        planted.update(PLANTED.findall(code))
        if "ScopedMutant" in code or "planted_mutant =" in code:
            spelled.update(re.findall(r'"(\w+\.\w+)"', PLANTED.sub("", code)))
    return sorted(planted - spelled)


class PlantedMistakesTest(unittest.TestCase):
    def test_a_test_switches_each_one_on(self):
        paths = [path for room in ROOMS for pattern in ("*.cc", "*.h") for path in Path(ROOT, room).rglob(pattern)]
        sources = [path.read_text(encoding="utf-8") for path in paths]
        self.assertGreater(sum(len(PLANTED.findall(source)) for source in sources), 80)
        self.assertEqual(never_switched_on(sources), [])

    def test_a_forgotten_one_is_noticed(self):
        product = 'if (MR_MUTANT("a.used") || MR_MUTANT("a.forgotten")) log("a.forgotten");'
        test = '// "a.forgotten"\nconst sim::ScopedMutant mutant{"a.used"};'
        self.assertEqual(never_switched_on([product, test]), ["a.forgotten"])


if __name__ == "__main__":
    unittest.main()
