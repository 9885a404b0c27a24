# SPDX-License-Identifier: Apache-2.0
"""scripts/nightly.sh remembers a part only if it really passed. Stand-ins replace the build and the parts' tests."""

import os
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, SystemTest
from lib.releases import LAST_RELEASE

SKIPPING_CASE = """
import unittest
class Case(unittest.TestCase):
    def test_pods(self):
        self.skipTest("needs a tool")
unittest.main()
"""
# Notes its name in the file "ran", and fails if the file "broken" has that name.
NOTING = """
import pathlib, sys
name, broken = pathlib.Path(sys.argv[0]).stem.removesuffix("_test"), pathlib.Path("broken")
print(name, file=open("ran", "a"))
sys.exit(broken.exists() and broken.read_text() == name)
"""
SEEDS = """#!/bin/sh
[ "$1" != --list ] || exec echo log cluster
echo "${MILLRACE_FIRST_SEED:-1}/$1/$2" >>ran
[ "${MILLRACE_FIRST_SEED:-1}" -le 20100 ]
"""
PASSED = (0, "== nightly: all passed")


class NightlyTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.root = Path(self.path("clone"))
        (self.root / "scripts").mkdir(parents=True)
        for name in ("nightly.sh", "night_runner.py", "changes.py", "packages.sh", "with_sanitizer.sh"):
            shutil.copy(ROOT / "scripts" / name, self.root / "scripts")
        for name in ("build.sh", "install-tests.sh", "probes.py"):
            (self.root / "scripts" / name).symlink_to(shutil.which("true"))
        (self.root / "build/venv/bin").mkdir(parents=True)
        (self.root / "build/venv/bin/python").symlink_to(sys.executable)
        (self.root / ".gitignore").write_text("build\nran\nmixed\nbroken\n")
        self.git("init")
        self.git("add", ".")
        self.git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--message", "first")

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.root, check=True, capture_output=True)

    def stand_in(self, test, code):
        path = self.root / "tests/system" / test
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(code)

    def nightly(self, *arguments):
        """Returns the exit code and the last line."""
        done = subprocess.run([self.root / "scripts/nightly.sh", *arguments], capture_output=True, text=True)
        return done.returncode, (done.stdout + done.stderr).splitlines()[-1]

    def ran(self, *arguments, verdict=PASSED):
        (self.root / "ran").write_text("")
        self.assertEqual(self.nightly(*arguments), verdict)
        return (self.root / "ran").read_text().split()

    def stand_in_for_large(self):
        self.stand_in("server/merge_test.py", NOTING)
        self.stand_in("cli/atomic_write_test.py", NOTING + "'page.md'")

    def test_a_pass_counts_until_its_command_fails(self):
        self.stand_in_for_large()
        failed = (1, "== nightly: failed: large")
        self.assertEqual(self.ran("large"), ["merge", "atomic_write"])
        (self.root / "broken").write_text("merge")
        self.assertEqual(self.ran("--resume", "large"), [])
        self.assertEqual(self.ran("large", verdict=failed), ["merge", "atomic_write"])
        self.assertEqual(self.ran("--resume", "large", verdict=failed), ["merge"])

    def test_a_change_voids_only_the_passes_that_it_affects_and_the_oldest_runs_first(self):
        self.stand_in_for_large()
        self.ran("large")
        for changed, again in (
            ("other.md", []),
            ("other_test.cc", []),
            ("page.md", ["atomic_write"]),
            ("tests/system/server/merge_test.py", ["merge"]),
            ("product.cc", ["atomic_write", "merge"]),
        ):
            with (self.root / changed).open("a") as file:
                file.write("\n")
            self.assertEqual(self.ran("--minutes", "10", "large"), again, changed)

    def test_the_time_ends_a_command_without_a_pass(self):
        self.stand_in_for_large()
        self.stand_in("server/merge_test.py", f"import time; time.sleep({PATIENCE_S})")
        late = (0, "== nightly: nothing failed; no time for commands of: large")
        self.assertEqual(self.ran("--minutes", "0.02", "large", verdict=late), [])
        due = subprocess.check_output([self.root / "scripts/nightly.sh", "--resume", "--list", "large"], text=True)
        self.assertIn("merge_test.py", due)
        self.assertIn("takes a number", self.nightly("--minutes", "soon")[1])

    def test_no_test_runs_after_its_build_has_failed(self):
        self.stand_in_for_large()
        (self.root / "scripts/build.sh").unlink()
        self.assertEqual(self.ran("large", verdict=(1, "== nightly: failed: large")), [])

    def test_each_command_of_the_real_night_names_files_that_exist(self):
        # In this copy, a command that a part runs instead of listing it finds no file, and fails.
        shutil.copy(ROOT / "scripts/seeds.sh", self.root / "scripts")
        listed = subprocess.check_output([self.root / "scripts/nightly.sh", "--list"], text=True)
        self.assertRegex(listed, "dear_tests: ctest .*nightly")
        for name in re.findall(r" ((?:tests|scripts)/[\w/]+\.(?:py|sh))", listed):
            self.assertTrue((ROOT / name).exists(), name)

    def test_a_report_of_a_sanitizer_fails_a_test_that_missed_it(self):
        report = 'echo "==1==ERROR: AddressSanitizer: in $MILLRACE" >"${ASAN_OPTIONS#log_path=}.1"'
        for script, code in (("true", 0), ("exit 3", 3), (report, 1)):
            command = [self.root / "scripts/with_sanitizer.sh", "asan", "sh", "-c", script]
            done = subprocess.run(command, capture_output=True, text=True)
            self.assertEqual(done.returncode, code, done)
        self.assertIn("build/asan/bin/millrace", done.stdout)

    def test_a_skipped_part_has_not_passed(self):
        self.stand_in("cluster/cluster_partitions.py", "print('cluster_partitions: skipped: it needs root')")
        self.stand_in("cluster/cluster_kill_loop.py", "print('cluster_kill_loop: skipped: it needs packages')")
        self.stand_in("packaging/compose_test.py", SKIPPING_CASE)
        for _ in range(2):
            self.assertEqual(
                self.nightly("--resume", "cluster", "partitions", "compose"),
                (0, "== nightly: all passed, except the skipped: cluster partitions compose"),
            )

    def test_a_command_that_runs_no_case_fails(self):
        for code in (SKIPPING_CASE, "import unittest; unittest.main()", "print('[  PASSED  ] 0 tests.')"):
            self.stand_in("server/history_test.py", f"import sys; del sys.argv[1:]\n{code}")
            self.assertEqual(self.nightly("epochs"), (1, "== nightly: failed: epochs"), code)
        one_of_two = SKIPPING_CASE.replace(
            "unittest.main()", "    def test_other(self): pass\nunittest.main(argv=['x'])"
        )
        self.stand_in("server/history_test.py", one_of_two)
        self.assertEqual(self.nightly("epochs"), PASSED)

    def test_no_seed_that_has_passed_runs_again(self):
        seeds = self.root / "scripts/seeds.sh"
        seeds.write_text(SEEDS)
        seeds.chmod(0o755)
        compaction = self.root / "build/release/segmentstore/container/millrace_container_compaction_test"
        compaction.parent.mkdir(parents=True)
        compaction.symlink_to(shutil.which("true"))
        self.stand_in("server/compaction_test.py", "")
        os.environ.pop("MILLRACE_FIRST_SEED", None)
        self.assertEqual(self.ran("seeds"), ["1/2000/log", *(f"{n}/2000/cluster" for n in range(1, 20_000, 2000))])
        unused = [f"{first}/100/{name}" for first in (20_001, 20_101) for name in ("log", "cluster")]
        for expected in (unused, unused[2:]):
            self.assertEqual(self.ran("--minutes", "10", "seeds", verdict=(1, "== nightly: failed: seeds")), expected)

    def test_the_upgrade_starts_from_the_last_release(self):
        program = self.root / f"build/older-{Path(LAST_RELEASE).name}/build/release/bin/millrace"
        program.parent.mkdir(parents=True)
        program.symlink_to(shutil.which("true"))
        tests = (
            "cluster/moves",
            "packaging/released",
            "cluster/idle",
            "cluster/copies",
            "mirror/streams",
            "kafka/upgrade",
            "kafka/listeners",
        )
        for test in tests:
            self.stand_in(f"{test}_test.py", "import os; print(os.environ['OLDER_MILLRACE'], file=open('ran', 'a'))")
        self.assertEqual(self.nightly("upgrade"), (0, "== nightly: all passed"))
        self.assertEqual((self.root / "ran").read_text(), len(tests) * f"{program}\n")
        self.stand_in("cluster/moves_test.py", "assert False")
        self.assertEqual(self.nightly("upgrade"), (1, "== nightly: failed: upgrade"))


if __name__ == "__main__":
    unittest.main()
