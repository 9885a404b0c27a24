# SPDX-License-Identifier: Apache-2.0
"""Runs the shell commands that a page of docs/operate shows."""

import os
import re
import subprocess

from lib import ROOT
from lib.harness import MILLRACE, PATIENCE_S

PAGES = os.path.join(ROOT, "docs", "operate")


def commands_of(page, heading):
    """The ```sh block of a section."""
    with open(os.path.join(PAGES, page), encoding="utf-8") as file:
        section = file.read().split(f"\n## {heading}\n", 1)[1].split("\n## ", 1)[0]
    return re.search(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL).group(1)


def run_commands(commands, places, variables=None):
    """Runs a page's commands with other values for its shell variables. Returns their output."""
    for name, place in places.items():
        commands = re.sub(rf"^{name}=\S+", f"{name}='{place}'", commands, flags=re.MULTILINE)
    commands = "".join(f"{name}='{place}'\n" for name, place in places.items()) + commands
    path = f"{os.path.dirname(os.path.abspath(MILLRACE))}:{os.environ['PATH']}"
    environment = dict(os.environ, PATH=path, **(variables or {}))
    done = subprocess.run(
        ["bash", "-e", "-c", commands], capture_output=True, text=True, timeout=PATIENCE_S, env=environment
    )
    if done.returncode != 0:
        raise AssertionError(done)
    return done.stdout
