# SPDX-License-Identifier: Apache-2.0
"""The two tiers together run each case and each seed once, and scripts/test.sh gives each test to one part."""

import os
import re
import subprocess
import sys
import time
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, SystemTest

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
  add_test(system.${name} ../../../../scripts/one_test.sh system.${name} sh -c "[ ! -e ${name} ] || . ./${name}")
  set_tests_properties(system.${name} PROPERTIES SKIP_RETURN_CODE 99)
endforeach()
set_tests_properties(system.java.second system.cluster_script PROPERTIES LABELS second)
set_tests_properties(system.cluster_script PROPERTIES DEPENDS system.java.second)
set_tests_properties(system.embedding PROPERTIES LABELS nightly)
"""
PROGRAMS = """
subdirs(tests/system)
foreach(label unit second nightly)
  add_test(program.${label} true)
  set_tests_properties(program.${label} PROPERTIES LABELS ${label})
endforeach()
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

    def test_each_program_of_a_system_test_is_built_before_the_tests_begin(self):
        """A tier's other targets compile beside the tests, so a test that needed one would race with the compiler."""
        text = (ROOT / "tests/system/CMakeLists.txt").read_text()
        programs = re.findall(r"add_(?:executable|library)\((\S+)", text)
        self.assertTrue(programs)
        for program in programs:
            self.assertRegex(text, rf"add_dependencies\(millrace_(night_)?system_tests {re.escape(program)}\)")


class ScriptsTest(SystemTest):
    """Runs scripts/test.sh and .ci/run with the real ctest, on stand-ins for the tests and the other scripts."""

    def setUp(self):
        super().setUp()
        self.root = Path(self.directory)
        for name in ("scripts/test.sh", "scripts/one_test.sh", "scripts/packages.sh", ".ci/run"):
            self.write(name, (ROOT / name).read_text())
        for name in ("build.sh", "install-build.sh", "install-tests.sh", "lint.sh", "tidy.py", "sanitize.py"):
            self.write(f"scripts/{name}", f'echo ran {name} "$@"')
        self.write("build/release/tests/system/CTestTestfile.cmake", TESTS)
        self.write("build/release/CTestTestfile.cmake", PROGRAMS)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def said(self, command, code=0, **variables):
        environment = os.environ | {name: str(value) for name, value in variables.items()}
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        done = subprocess.run(command.split(), cwd=self.root, env=environment, timeout=PATIENCE_S, **pipes)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def test_the_parts_share_the_tests(self):
        first = "usage rest java flink cluster_released unit"
        for parts, tests in {
            "quick": "usage",
            "system": "rest",
            "java": "java flink",
            "cluster system": "rest cluster_released",
            "second": "java.second cluster_script second",
            "night": "embedding nightly",
            "": first,
            "--all": f"{first} java.second cluster_script second",
        }.items():
            said = self.said(f"scripts/test.sh {parts}")
            self.assertCountEqual(re.findall(r"Start +\d+: \w+\.(\S+)", said), tests.split(), parts)
            self.assertRegex(said, rf"== cost: .* s of CPU, .* system.{tests.split()[0]}\n")
            self.assertEqual("ran install-tests.sh\n" in said, parts in ("second", "night", "--all"))

    def test_a_failed_install_ends_the_run_and_its_build(self):
        self.write("scripts/install-tests.sh", "false")
        self.write("scripts/build.sh", f"sleep {2 * PATIENCE_S}")
        self.assertNotIn("== quick", self.said("scripts/test.sh", 1))

    def test_a_failed_build_fails_its_parts(self):
        self.write("scripts/build.sh", "false")
        self.assertIn("== failed: quick unit second\n", self.said("scripts/test.sh quick unit second", 1))

    def test_only_the_second_tier_gives_way_to_the_time(self):
        said = self.said("scripts/test.sh --all", TESTS_BEGIN_BY=1, TESTS_END_BY=2)
        self.assertEqual(said.count(" Passed "), 6)
        late = re.search("for lack of time, (.*)", said)[1].split()
        self.assertCountEqual(late, ["system.java.second", "system.cluster_script", "program.second"])
        self.assertEqual(self.said("scripts/one_test.sh late echo ran", 99, TEST_BEGIN_BY=1), "")

    def test_the_time_ends_a_test_and_hides_no_earlier_failure(self):
        self.write("build/release/tests/system/cluster_script", f"touch began; sleep {2 * PATIENCE_S}")
        began = self.root / "build/release/tests/system/began"
        for code in (0, 1):
            self.write("build/release/tests/system/java.second", f"exit {code}")
            began.unlink(missing_ok=True)
            # A busy machine needs a later end to reach the test that hangs.
            for seconds in (2, 10, 60):
                environment = os.environ | {"TESTS_END_BY": str(int(time.time()) + seconds)}
                command = [self.root / "scripts/test.sh", "second"]
                done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE_S)
                if began.exists():
                    break
            self.assertEqual(done.returncode, code, done)
            late = re.search("for lack of time, (.*)", done.stdout)[1].split()
            self.assertCountEqual(late, ["system.cluster_script", "program.second"])

    def test_ci_lints_before_the_second_tier_and_ends_with_what_it_left_out(self):
        self.write("scripts/sanitize.py", "echo sanitize.py: not reached in time: wire log")
        said = self.said(".ci/run")
        self.assertRegex(said, r"(?s)ran lint.sh.*ran tidy.py.*system.java.second.*system.embedding")
        self.assertRegex(said.splitlines()[-1], "CI passed .* Not checked: the sanitizers on wire log; the long forms")
        self.write("scripts/tidy.py", "echo tidy.py: not reached in time: a.cc; false")
        last = self.said(".ci/run", 1).splitlines()[-1]
        self.assertRegex(last, "CI FAILED .* clang-tidy on a.cc; the tests of .* night'; the sanitizers; ")


if __name__ == "__main__":
    unittest.main()
