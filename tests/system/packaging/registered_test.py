# SPDX-License-Identifier: Apache-2.0
"""ctest knows each program of tests/system, and each case that it names exists. A rotating check would fail late."""

import re
import unittest

from lib import ROOT

FOLDER = ROOT / "tests/system"
CALLS = re.findall(
    r"^millrace_system_test\(\S+ \w+ \d+\s+(\S+\.py)([^)]*)\)", (FOLDER / "CMakeLists.txt").read_text(), re.MULTILINE
)
# Its caller must supply a jar.
BY_HAND = {"clients/flink_test.py"}


class RegisteredTest(unittest.TestCase):
    def test_each_program_is_registered(self):
        programs = {str(path.relative_to(FOLDER)) for path in FOLDER.rglob("*_test.py")}
        self.assertEqual(programs - BY_HAND, {program for program, _ in CALLS if program.endswith("_test.py")})

    def test_each_named_case_exists(self):
        shared = "".join(path.read_text() for path in (ROOT / "tests/lib").glob("*.py"))
        for program, words in CALLS:
            source = (FOLDER / program).read_text()
            for kind, case in re.findall(r"(\w+Test)\b(?:\.(\w+))?", words):
                self.assertTrue(f"class {kind}(" in source, f"{program} has no {kind}")
                self.assertTrue(not case or f"def {case}(" in source + shared, f"{program} has no {case}")


if __name__ == "__main__":
    unittest.main()
