# SPDX-License-Identifier: Apache-2.0
"""Runs the shell commands that a page of docs/operate shows."""

import os
import re
import shlex
import subprocess
import textwrap

from lib import ROOT
from lib.harness import MILLRACE, PATIENCE_S

PAGES = os.path.join(ROOT, "docs", "operate")


def section_of(page, heading):
    with open(os.path.join(PAGES, page), encoding="utf-8") as file:
        return file.read().split(f"\n## {heading}\n", 1)[1].split("\n## ", 1)[0]


def commands_of(page, heading):
    """The ```sh block of a section."""
    return re.search(r"^```sh\n(.*?)^```$", section_of(page, heading), re.MULTILINE | re.DOTALL).group(1)


def blocks_of(page, heading):
    """All fenced blocks of a section, also those inside lists."""
    blocks = re.findall(r"^ *```\w+\n(.*?)^ *```$", section_of(page, heading), re.MULTILINE | re.DOTALL)
    return [textwrap.dedent(block) for block in blocks]


def words_of(page, heading, start, replacements=None):
    """Returns the words of a section's first code span or line of code that begins with `start`.

    `replacements` maps words of the page's example to those of the test. Each must occur.
    """
    begin = re.escape(start)
    found = re.search(rf"`({begin}[^`]*)`|^ *({begin}.*)$", section_of(page, heading), re.MULTILINE)
    if not found:
        raise AssertionError(f"'{heading}' in {page} no longer shows '{start}'")
    words = shlex.split(found[1] or found[2], comments=True)
    replacements = replacements or {}
    if absent := set(replacements) - set(words):
        raise AssertionError(f"{words} in {page} lacks {absent}")
    return [str(replacements.get(word, word)) for word in words]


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
