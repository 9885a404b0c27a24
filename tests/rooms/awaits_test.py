#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Forbids co_await after ?, && or || in one expression, because GCC 16 may run it although that operand is skipped."""

import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
TOP = ("common", "segmentstore", "controller", "client", "server", "cli", "tests")
TOKEN = re.compile(
    r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\d[\w'.]*|\w+|&&|\|\||\S""", re.DOTALL
)


def conditional_awaits(text):
    """Returns the numbers of the lines. It relies on the spaces that clang-format sets."""
    lines, previous = [], ""
    may_be_skipped = [False]  # for each open bracket
    for match in TOKEN.finditer(text):
        token, follows_space = match[0], text[match.start() - 1].isspace()
        if token in ("(", "[", "{"):
            is_block = token == "{" and follows_space and previous not in ("(", ",", "=")
            may_be_skipped.append(may_be_skipped[-1] and not is_block)
        elif token in (")", "]", "}") and len(may_be_skipped) > 1:
            may_be_skipped.pop()
        elif token == ";":
            may_be_skipped[-1] = False
        elif token in ("?", "&&", "||") and follows_space:
            may_be_skipped[-1] = True
        elif token == "co_await" and may_be_skipped[-1]:
            lines.append(text.count("\n", 0, match.start()) + 1)
        previous = token
    return lines


class Awaits(unittest.TestCase):
    def test_the_tree(self):
        places = []
        for path in (path for top in TOP for path in (ROOT / top).rglob("*")):
            if path.suffix in (".h", ".cc") and "co_await" in (text := path.read_text()):
                places += [f"{path.relative_to(ROOT)}:{line}" for line in conditional_awaits(text)]
        self.assertEqual(places, [], "put each co_await into an `if` or a statement of its own")

    def test_forbidden_forms(self):
        for code in (
            "r = c ? co_await f() : x;",
            "co_return c ? ok()\n : co_await f();",
            "while (c && !co_await f()) g();",
            "if (co_await f() || (co_await g()).ok()) h();",
            "MR_CO_TRY(auto r, c ? Result<int>{co_await f()} : x);",
            "r = c && g(1'000, {co_await f()});",
        ):
            with self.subTest(code):
                self.assertEqual(len(conditional_awaits(code)), 1)

    def test_allowed_forms(self):
        for code in (
            "if (a && b) r = co_await f(c ? x : y);",
            "if (co_await f() || b) co_await g();",
            "r = a || b;\nauto&& s = co_await f();",
            "r = c ? run([&]() -> Task<void> { co_await f(); }) : x;",
            "// a && b\nco_await f(\"?\", '?', co_await g());",
        ):
            with self.subTest(code):
                self.assertEqual(conditional_awaits(code), [])


if __name__ == "__main__":
    unittest.main()
