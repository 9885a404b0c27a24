# SPDX-License-Identifier: Apache-2.0
"""Runs every command of docs/start.md and of the README, in one shell, on a fresh server."""

import os
import re
import shlex
import shutil
import subprocess
import unittest

from lib import ROOT
from lib.bookies import new_address
from lib.harness import MILLRACE, PATIENCE_S, SystemTest

BUILD = os.environ.get("BUILD_DIRECTORY", os.path.join(ROOT, "build", "release"))


def text_of(*page):
    with open(os.path.join(ROOT, *page), encoding="utf-8") as file:
        return file.read()


def blocks_of(*page):
    """Returns the page's ```sh blocks."""
    return re.findall(r"^```sh\n(.*?)^```$", text_of(*page), re.MULTILINE | re.DOTALL)


START, KCAT = blocks_of("README.md")
(STOP,) = re.findall(r"Stop the server with `(.*?)`", text_of("README.md"))


class TourTest(SystemTest):
    # With a loopback address of its own, the server can have the default ports beside other tests.
    host = new_address()

    def said_by(self, blocks):
        """Runs the commands, which must succeed, and returns their output."""
        script = "".join(blocks).replace("127.0.0.1", self.host).replace("build/release", shlex.quote(BUILD))
        script = script.replace("$PWD/" + shlex.quote(BUILD), shlex.quote(BUILD))
        environment = dict(
            os.environ,
            HOME=self.directory,
            LC_ALL="C.UTF-8",
            MILLRACE_BIND=self.host,
            MILLRACE_CONTROLLER=f"{self.host}:9090",
        )
        environment.pop("MILLRACE", None)
        for name in ("BUILD_DIRECTORY", "SLOW_DISK", "SHIFTED_CLOCK", "COUNTED_CALLS"):
            environment.pop(name, None)
        with open(self.path("tour.sh"), "w", encoding="utf-8") as file:
            # Whatever fails, no server stays behind.
            file.write("trap 'for job in $(jobs -p); do kill -- -$job || :; done; wait' EXIT\nset -v\n" + script)
        # Enable job control, as in a terminal, so that %1 names a job.
        with open(self.path("said"), "wb") as out:
            done = subprocess.run(
                ["bash", "-m", "-e", "-o", "pipefail", self.path("tour.sh")],
                cwd=ROOT,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                timeout=5 * PATIENCE_S,
            )
        with open(self.path("said"), encoding="utf-8") as out:
            said = out.read()
        self.assertEqual(done.returncode, 0, said[-5000:])
        return said

    def test_kcat_and_the_command_line_share_a_topic(self):
        """This stands apart from the tour, which must need only the packages of the quick start."""
        self.assertIn("\nfrom kcat\nfrom millrace\n", self.said_by([START, KCAT, f"{STOP}\n"]))

    def test_the_readme_and_then_the_tour(self):
        tour = blocks_of("docs", "start.md")
        self.assertGreater(len(tour), 5)
        said = self.said_by([START, f"{STOP}\n", *tour])
        self.assertIn("acknowledged 1 events", said)
        for page in (text_of("README.md"), text_of("docs", "start.md")):
            (console,) = re.findall(r"<(http://127.*?)>", page)
            self.assertIn(f"url={console.replace('127.0.0.1', self.host)}", said)
        # The shell also prints the commands, so look for whole lines.
        self.assertIn("\nevery order came back\n", said)
        self.assertIn("\nthe group read each event once\n", said)
        self.assertIn("\npacked customer-7 order 7\npacked customer-7 order 107\n", said)
        self.assertRegex(said, r"tour/busy: active, epoch [1-9]")
        self.assertIn('{"status":"serving"}', said)
        self.assertIn("no damage", said)
        self.assertIn("stream tour/clicks deleted", said)
        # The picture on the page must match the real output.
        picture = re.search(r"\n    (tour/clicks: active.*?)\n\n", text_of("docs", "start.md"), re.DOTALL).group(1)
        self.assertIn(re.sub(r"\n    ", "\n", picture), said)
        with open(self.path("orders"), "rb") as page:
            lines = page.read().splitlines()
        with open(self.path("consumed"), "rb") as consumed:
            self.assertEqual(sorted(consumed.read().splitlines()), sorted(lines))
        self.assertTrue(os.path.samefile(shutil.which("millrace", path=os.path.join(BUILD, "bin")), MILLRACE))


if __name__ == "__main__":
    unittest.main()
