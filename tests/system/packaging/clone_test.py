# SPDX-License-Identifier: Apache-2.0
"""The first commands in a new clone: with Git's settings for Windows, on a Mac, and with a release's tarball."""

import os
import shutil
import subprocess
import tarfile
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, Result, SystemTest


class CloneTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.clone = Path(self.path("a clone"))
        shutil.copytree(ROOT / "scripts", self.clone / "scripts")

    def type(self, *command, **variables):
        done = subprocess.run(
            command, cwd=self.clone, env=os.environ | variables, capture_output=True, timeout=PATIENCE_S
        )
        return Result(done.returncode, done.stdout, done.stderr.decode())

    @unittest.skipUnless(shutil.which("git"), "needs git")
    def test_scripts_and_the_data_of_tests_survive_autocrlf(self):
        shutil.copy(ROOT / ".gitattributes", self.clone)
        data = self.clone / "tests/fuzz/corpus/http/request"
        data.parent.mkdir(parents=True)
        data.write_bytes(b"GET / HTTP/1.1\r\n\n")
        git = ("git", "-c", "core.autocrlf=true", "-c", "core.safecrlf=false")
        for command in (("init",), ("add", "."), ("checkout-index", "--all", "--prefix=windows/")):
            self.done(self.type(*git, *command))
        self.assertIn(b"Usage", self.done(self.type("windows/scripts/quickstart.sh", "--help")).out)
        self.assertEqual((self.clone / "windows" / data.relative_to(self.clone)).read_bytes(), data.read_bytes())

    def test_a_mac_gets_the_docker_command(self):
        tools = Path(self.path("bin"))
        tools.mkdir()
        for name in ("bash", "dirname"):
            (tools / name).symlink_to(shutil.which(name))
        for script in ("scripts/quickstart.sh", "scripts/test.sh"):
            refusal = self.type(script, PATH=str(tools), OSTYPE="darwin24", MILLRACE="", FIRST_SCRIPT="")
            self.refused(refusal, 1, "docker run", f"debian:12 {script}\n")
            self.assertNotIn("not found", refusal.err)

    def test_the_variable_can_name_a_tarball(self):
        program = Path(self.path("millrace"))
        program.write_text("#!/bin/sh\necho from the tarball\n")
        program.chmod(0o755)
        tarball = Path(self.path("a release.tar.xz"))
        with tarfile.open(tarball, "w:xz") as archive:
            archive.add(program, "millrace-1.0-linux/bin/millrace")
        command = ("bash", "-euc", 'source scripts/packages.sh; resolve_millrace; "$MILLRACE"')
        for _ in range(2):
            self.assertEqual(self.done(self.type(*command, MILLRACE=str(tarball))).out, b"from the tarball\n")
        tarball.write_bytes(tarball.read_bytes()[:100])
        self.refused(self.type(*command, MILLRACE=str(tarball)), 1, "not a complete tarball")


if __name__ == "__main__":
    unittest.main()
