# SPDX-License-Identifier: Apache-2.0
"""The two tiers together run each case and each seed once, and scripts/test.sh gives each test to one part."""

import os
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import SystemTest

PROGRAM = """
import unittest
from lib import tiers

class Mostly(unittest.TestCase):
    def test_a(self): print("a")
    @tiers.second
    def test_b(self): print("b")
    @tiers.night
    def test_c(self): print("c")
    @tiers.both
    def test_d(self): print(*tiers.seeds(1, 3, 4))

@tiers.second
class Rarely(unittest.TestCase):
    @tiers.first
    def test_e(self): print("e")
    def test_f(self): print("f")

tiers.main()
"""
TESTS = """
foreach(name usage rest java java.second flink cluster_released cluster_script embedding)
  add_test(system.${name} true)
endforeach()
set_tests_properties(system.java.second system.cluster_script PROPERTIES LABELS second)
"""


class TiersTest(SystemTest):
    def run_tier(self, tier):
        environment = os.environ | {"TEST_TIER": tier, "PYTHONPATH": str(ROOT / "tests")}
        return subprocess.run([sys.executable, "-Bc", PROGRAM], env=environment, capture_output=True, text=True)

    def test_each_tier_runs_its_cases_and_seeds(self):
        for tier, ran in {"first": "a1e", "second": "b23f", "": "ab123ef", "night": "abc1234ef"}.items():
            done = self.run_tier(tier)
            self.assertEqual((done.returncode, "".join(done.stdout.split())), (0, ran), done.stderr)

    def test_an_unknown_tier_is_refused(self):
        done = self.run_tier("third")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("Choose first, second or night", done.stderr)

    def test_a_split_program_leaves_out_the_other_tier(self):
        """Otherwise both tiers would run all of its cases."""
        folder = ROOT / "tests/system"
        programs = re.findall(r"millrace_system_test\(\w+ SPLIT ([^\s)]+)", (folder / "CMakeLists.txt").read_text())
        self.assertTrue(programs)
        for program in programs:
            source = (folder / program).read_text()
            self.assertTrue("tiers.main()" in source and re.search(r"@tiers\.(second|both)", source), program)

    def test_the_parts_share_the_real_servers(self):
        root = Path(self.directory)
        (root / "scripts").mkdir()
        for name in ("test.sh", "packages.sh"):
            shutil.copy(ROOT / "scripts" / name, root / "scripts")
        (root / "scripts/build.sh").symlink_to(shutil.which("true"))
        (root / "build/release/tests/system").mkdir(parents=True)
        (root / "build/release/tests/system/CTestTestfile.cmake").write_text(TESTS)
        (root / "build/release/CTestTestfile.cmake").write_text("subdirs(tests/system)")
        for parts, tests in {
            "quick": "usage",
            "system": "rest",
            "java": "java flink",
            "cluster system": "rest cluster_released",
            "second": "java.second cluster_script",
            "quick system java cluster --all": "usage rest java flink cluster_released java.second cluster_script",
        }.items():
            said = subprocess.check_output([root / "scripts/test.sh", *parts.split()], text=True)
            self.assertCountEqual(re.findall(r"Start +\d+: system\.(\S+)", said), tests.split(), parts)


if __name__ == "__main__":
    unittest.main()
