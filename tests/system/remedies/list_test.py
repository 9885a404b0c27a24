# SPDX-License-Identifier: Apache-2.0
"""Each section and each table row of the pages with remedies has a test in list.txt, and each of those tests exists."""

import re
import unittest
from pathlib import Path

from lib import ROOT

FOLDER = "docs/operate"
PAGES = ("faults.md", "repair.md", "backup.md")


def sections_of(page):
    """Returns the first cells of each section's table rows, and the headings of the sections that need a test."""
    page = re.sub(r"^ *```.*?^ *```$", "", page, flags=re.MULTILINE | re.DOTALL)
    page = re.sub(r"^\|.*\n\| *:?---.*\n", "", page, flags=re.MULTILINE)
    page = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", page)
    parts = re.split(r"^(#+) (.*)\n", page, flags=re.MULTILINE)[1:]
    rows, leaves = {}, set()
    levels = parts[::3]
    for level, heading, text, following in zip(levels, parts[1::3], parts[2::3], [*levels[1:], "#"], strict=True):
        cells = re.findall(r"^\| (.*?) \|", text, re.MULTILINE)
        # The text below the title only introduces the page.
        if cells or level != "#":
            rows[heading] = cells
        if not cells and len(following) <= len(level):
            leaves.add(heading)
    return rows, leaves


def entries_of(listed):
    """Yields the page, the heading, the first words of the row or None, and the tests."""
    page = heading = None
    for line in listed.splitlines():
        words, _, tests = (part.strip() for part in line.partition("|"))
        if line.startswith("["):
            page = line.strip("[]")
        elif line.startswith("> "):
            heading = words.removeprefix("> ")
            yield page, heading, None, tests.split()
        elif line and not line.startswith("#"):
            yield page, heading, words, tests.split()


def problem_of(test, read):
    program, _, function = test.partition(":")
    source = read(f"tests/system/{program}")
    if not source or (function and not re.search(rf"^ *def {function}\(", source, re.MULTILINE)):
        return f"{test} does not exist"
    if program not in read("tests/system/CMakeLists.txt"):
        return f"ctest does not run {program}"
    return None


def problems(read, pages=PAGES):
    """`read` returns the text of a file of the repository, or an empty text."""
    entries = list(entries_of(read("tests/system/remedies/list.txt")))
    yield from filter(None, (problem_of(test, read) for *_, tests in entries for test in tests))
    for page in pages:
        rows, leaves = sections_of(read(f"{FOLDER}/{page}"))
        untested = [(heading, row) for heading, cells in rows.items() for row in (None, *cells)]
        # The longest words choose first, because one row may begin with the whole text of another.
        for _, heading, words, tests in sorted((e for e in entries if e[0] == page), key=lambda e: -len(e[2] or "")):
            matches = [
                (at, row)
                for at, row in untested
                if at == heading and (row.startswith(words) if row and words else row == words)
            ]
            if not matches:
                yield f"{page} no longer has '{words or heading}'; change its line in list.txt"
            elif tests or (words is None and heading not in leaves):
                untested.remove(matches[0])
        for heading, row in untested:
            yield f"{page}, '{heading}': list.txt names no test for " + (f"the row '{row}'" if row else "the section")


def text_of(path):
    file = Path(ROOT, path)
    return file.read_text(encoding="utf-8") if file.is_file() else ""


class ListTest(unittest.TestCase):
    PAGE = "# Title\n## Disks\n| fault | step |\n| --- | --- |\n| a [full](x.md) disk | Free it |\n\n## Links\nWait.\n"
    LIST = "[p.md]\n> Disks\na full disk | a/b_test.py:test_c\n> Links | a/b_test.py\n"

    def problems_with(self, page=PAGE, listed=LIST, program="    def test_c(self):", ctest="a/b_test.py"):
        files = {
            f"{FOLDER}/p.md": page,
            "tests/system/remedies/list.txt": listed,
            "tests/system/a/b_test.py": program,
            "tests/system/CMakeLists.txt": ctest,
        }
        return "\n".join(problems(lambda path: files.get(path, ""), ["p.md"]))

    def test_every_remedy_has_a_test_that_exists(self):
        found = list(problems(text_of))
        self.assertFalse(found, "\n" + "\n".join(found))

    def test_each_gap_is_noticed(self):
        self.assertEqual(self.problems_with(), "")
        for change, problem in (
            ({"page": self.PAGE.replace("it |\n", "it |\n| a full disk, again | Wait |\n")}, "'a full disk, again'"),
            ({"page": self.PAGE + "\n### Cables\n"}, "'Cables': list.txt names no test for the section"),
            ({"page": self.PAGE.replace("[full]", "[slow]")}, "no longer has 'a full disk'"),
            ({"listed": self.LIST.replace("Links | a/b_test.py", "Links")}, "'Links': list.txt names no test"),
            ({"listed": self.LIST.replace(" a/b_test.py:test_c", "")}, "no test for the row 'a full disk'"),
            ({"program": "    def test_c_too(self):"}, "a/b_test.py:test_c does not exist"),
            ({"program": ""}, "a/b_test.py does not exist"),
            ({"ctest": ""}, "ctest does not run"),
        ):
            with self.subTest(problem):
                self.assertIn(problem, self.problems_with(**change))


if __name__ == "__main__":
    unittest.main()
