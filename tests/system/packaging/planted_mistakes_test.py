# SPDX-License-Identifier: Apache-2.0
"""Prints the check that switches each planted mistake on. sim::ScopedMutant checks the other direction."""

import re
import unittest
from pathlib import Path

from lib import ROOT

ROOMS = ("common", "segmentstore", "controller", "client", "server", "cli", "tests")
PLANTED = re.compile(r'MR_MUTANT\(\s*"([^"]+)"\s*\)')


def files(pattern):
    return [path for room in ROOMS for path in Path(ROOT, room).rglob(pattern)]


def code_of(source):
    return re.sub(r"(?m)^\s*//.*", "", source)


def switched_on(source):
    code = code_of(source)
    plants = "ScopedMutant" in code or "planted_mutant =" in code
    return set(re.findall(r'"(\w+\.\w+)"', PLANTED.sub("", code))) if plants else set()


def checks_by_mistake():
    checks = {}
    for listing in files("CMakeLists.txt"):
        for name, words in re.findall(r"millrace_test\((\w+)([^)]*)\)", listing.read_text()):
            for source in re.findall(r"[\w/.]+\.cc\b", words):
                checks |= dict.fromkeys(switched_on((listing.parent / source).read_text()), f"program.{name}")
    return checks


class PlantedMistakesTest(unittest.TestCase):
    def test_a_check_switches_each_one_on(self):
        planted = {name for path in files("*.cc") + files("*.h") for name in PLANTED.findall(code_of(path.read_text()))}
        self.assertGreater(len(planted), 80)
        checks = checks_by_mistake()
        self.assertEqual(planted - checks.keys(), set())
        for name in sorted(planted):
            print(f"{name}: {checks[name]}")

    def test_comments_and_the_product_switch_nothing_on(self):
        self.assertEqual(switched_on('if (MR_MUTANT("a.forgotten")) log("a.forgotten");'), set())
        self.assertEqual(switched_on('// "a.forgotten"\nconst sim::ScopedMutant mutant{"a.used"};'), {"a.used"})


if __name__ == "__main__":
    unittest.main()
