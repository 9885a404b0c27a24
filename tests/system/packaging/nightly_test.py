# SPDX-License-Identifier: Apache-2.0
"""scripts/nightly.sh remembers a part only if it really passed. Stand-ins replace the build and the parts' tests."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import SystemTest

SKIPPING_CASE = """
import unittest
class Case(unittest.TestCase):
    def test_pods(self):
        self.skipTest("needs a tool")
unittest.main()
"""


class NightlyTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.root = Path(self.path("clone"))
        (self.root / "scripts").mkdir(parents=True)
        for name in ("nightly.sh", "packages.sh"):
            shutil.copy(ROOT / "scripts" / name, self.root / "scripts")
        (self.root / "scripts/build.sh").symlink_to(shutil.which("true"))
        (self.root / ".gitignore").write_text("build\ntests\n")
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

    def test_a_pass_counts_until_the_part_fails(self):
        self.stand_in("cluster/cluster_partitions.py", "")
        self.assertEqual(self.nightly("partitions"), (0, "== nightly: all passed"))
        self.stand_in("cluster/cluster_partitions.py", "raise SystemExit(1)")
        self.assertEqual(self.nightly("--resume", "partitions"), (0, "== nightly: all passed"))
        self.assertEqual(self.nightly("partitions"), (1, "== nightly: failed: partitions"))
        self.assertEqual(self.nightly("--resume", "partitions"), (1, "== nightly: failed: partitions"))

    def test_a_skipped_part_has_not_passed(self):
        self.stand_in("cluster/cluster_partitions.py", "print('cluster_partitions: skipped: it needs root')")
        self.stand_in("cluster/cluster_kill_loop.py", "print('cluster_kill_loop: skipped: it needs packages')")
        self.stand_in("packaging/compose_test.py", SKIPPING_CASE)
        for _ in range(2):
            self.assertEqual(
                self.nightly("--resume", "cluster", "partitions", "compose"),
                (0, "== nightly: all passed, except the skipped: cluster partitions compose"),
            )

    def test_the_seeds_of_the_cluster_follow_those_of_all_workloads(self):
        seeds = self.root / "scripts/seeds.sh"
        seeds.write_text('#!/bin/sh\necho "${MILLRACE_FIRST_SEED:-1} $*" >>ran\ntouch build/logs/probes.txt\n')
        seeds.chmod(0o755)
        compaction = self.root / "build/release/segmentstore/container/millrace_container_compaction_test"
        compaction.parent.mkdir(parents=True)
        compaction.symlink_to(shutil.which("true"))
        self.stand_in("server/compaction_test.py", "")
        self.assertEqual(self.nightly("seeds"), (0, "== nightly: all passed"))
        first = int(os.environ.get("MILLRACE_FIRST_SEED", "1"))
        self.assertEqual((self.root / "ran").read_text(), f"{first} 2000\n{first + 2000} 18000 cluster\n")

    def test_the_upgrade_starts_from_each_release_that_had_a_cluster(self):
        (self.root / "tests").mkdir()
        (self.root / "tests/released").symlink_to(ROOT / "tests/released")
        programs = [self.root / f"build/older-{commit}/build/release/bin/millrace" for commit in ("74d68e0", "a318d55")]
        for program in programs:
            program.parent.mkdir(parents=True)
            program.symlink_to(shutil.which("true"))
        for test in ("cluster/idle_test.py", "mirror/streams_test.py", "server/history_test.py"):
            self.stand_in(test, "")
        self.stand_in("cluster/moves_test.py", "import os; print(os.environ['OLDER_MILLRACE'], file=open('ran', 'a'))")
        (self.root / "build/schemas/bin").mkdir(parents=True)
        (self.root / "build/schemas/bin/python").symlink_to(shutil.which("python3"))
        for test in ("cluster/copies_test.py", "kafka/our_records_test.py"):
            self.stand_in(test, "import os; print(os.environ['OLDER_MILLRACE'], file=open('mixed', 'a'))")
        self.assertEqual(self.nightly("upgrade"), (0, "== nightly: all passed"))
        self.assertEqual((self.root / "mixed").read_text(), 2 * f"{programs[0]}\n")
        self.assertCountEqual(map(Path, (self.root / "ran").read_text().splitlines()), programs)
        self.stand_in("cluster/moves_test.py", "import os; assert '74d68e0' not in os.environ['OLDER_MILLRACE']")
        self.assertEqual(self.nightly("upgrade"), (1, "== nightly: failed: upgrade"))


if __name__ == "__main__":
    unittest.main()
