# SPDX-License-Identifier: Apache-2.0
"""Runs every command of docs/start.md and the first commands of the README, in one shell, on a fresh server."""

import os
import re
import shlex
import shutil
import subprocess
import unittest

from lib import ROOT
from lib.harness import MILLRACE, PATIENCE_S, SystemTest, reserve_port

BUILD = os.environ.get("BUILD_DIRECTORY", os.path.join(ROOT, "build", "release"))


def blocks_of(*page):
    """Returns the page's ```sh blocks."""
    with open(os.path.join(ROOT, *page), encoding="utf-8") as file:
        return re.findall(r"^```sh\n(.*?)^```$", file.read(), re.MULTILINE | re.DOTALL)


class TourTest(SystemTest):
    def said_by(self, blocks):
        """Runs the commands, which must succeed, and returns their output."""
        controller, segmentstore, http = (reserve_port() for _ in range(3))
        # Replace the default ports, because other tests may run at the same time.
        script = "".join(blocks).replace("127.0.0.1:9090", f"127.0.0.1:{controller}")
        script = script.replace("127.0.0.1:10080", f"127.0.0.1:{http}").replace("build/release", shlex.quote(BUILD))
        script = script.replace("$PWD/" + shlex.quote(BUILD), shlex.quote(BUILD))
        environment = dict(
            os.environ,
            HOME=self.directory,
            LC_ALL="C.UTF-8",
            MILLRACE_CONTROLLER=f"127.0.0.1:{controller}",
            MILLRACE_CONTROLLER_PORT=str(controller),
            MILLRACE_SEGMENTSTORE_PORT=str(segmentstore),
            MILLRACE_HTTP_PORT=str(http),
        )
        environment.pop("MILLRACE", None)
        for name in ("BUILD_DIRECTORY", "SLOW_DISK", "SHIFTED_CLOCK"):
            environment.pop(name, None)
        with open(self.path("tour.sh"), "w", encoding="utf-8") as file:
            # Whatever fails, no server stays behind.
            file.write("trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT\nset -v\n" + script)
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

    def test_the_first_commands_of_the_readme(self):
        blocks = blocks_of("README.md")
        self.assertEqual(len(blocks), 1)
        self.assertIn("acknowledged 1 events", self.said_by(blocks))

    def test_every_command_of_the_tour(self):
        blocks = blocks_of("docs", "start.md")
        self.assertGreater(len(blocks), 5)
        said = self.said_by(blocks)
        self.assertIn("every line came back", said)
        self.assertIn("epoch 2", said)
        self.assertIn('{"status":"serving"}', said)
        self.assertIn("no damage", said)
        self.assertIn("stream tour/lines deleted", said)
        # The picture on the page must match the real output.
        with open(os.path.join(ROOT, "docs", "start.md"), encoding="utf-8") as page:
            picture = re.search(r"\n    (tour/lines: active.*?)\n\n", page.read(), re.DOTALL).group(1)
        self.assertIn(re.sub(r"\n    ", "\n", picture), said)
        with open(os.path.join(ROOT, "README.md"), "rb") as page:
            lines = page.read().splitlines()
        with open(self.path("consumed"), "rb") as consumed:
            self.assertEqual(sorted(consumed.read().splitlines()), sorted(lines))
        self.assertTrue(os.path.samefile(shutil.which("millrace", path=os.path.join(BUILD, "bin")), MILLRACE))


if __name__ == "__main__":
    unittest.main()
