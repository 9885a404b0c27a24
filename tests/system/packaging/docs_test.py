# SPDX-License-Identifier: Apache-2.0
"""Checks the pages: their form, their links, and that the messages and tests that they quote exist in the source."""

import glob
import os
import re
import unittest

from lib import ROOT

ROOMS = ("common", "segmentstore", "controller", "client", "server", "cli")
PAGES = ["README.md", *sorted(glob.glob("docs/**/*.md", root_dir=ROOT, recursive=True))]
GENERATED = ("docs/cli-reference.md", "docs/settings.md", "docs/metrics.md")


def text_of(*path):
    with open(os.path.join(ROOT, *path), encoding="utf-8") as file:
        return file.read()


def source_strings():
    """The source of the program, with adjacent string literals joined."""
    joined = []
    for room in ROOMS:
        for at, _, names in os.walk(os.path.join(ROOT, room)):
            for name in names:
                if name.endswith((".cc", ".h")) and not name.endswith("_test.cc"):
                    source = text_of(os.path.relpath(os.path.join(at, name), ROOT))
                    joined.append(re.sub(r'"\s*\n\s*"', "", source))
    return "\n".join(joined)


def fragments(message):
    """The fixed parts of a message: the longer pieces between placeholders, numbers and quotes."""
    parts = re.split(r"\b[A-Z]+(?:/[A-Z]+)?\b|\b\d{3,}\b|'|--[a-z-]+port", message)
    return [part.strip(" ,;:(") for part in parts if len(part.strip(" ,;:(")) >= 9]


class MessagesTest(unittest.TestCase):
    def test_troubleshooting_quotes_what_the_program_says(self):
        sources = source_strings()
        # Skip MILLRACE_ variables, and quoted words that are not messages.
        quoted = [
            m
            for line in text_of("docs", "troubleshooting.md").splitlines()
            if line.startswith("### ")
            for m in re.findall(r"`([^`]+)`", line)
        ]
        messages = [m for m in quoted if " " in m and not m.startswith("millrace ")]
        self.assertGreater(len(messages), 20)
        for message in messages:
            pieces = fragments(message)
            self.assertTrue(pieces, message)
            for piece in pieces:
                self.assertTrue(piece in sources, f"{piece!r} of {message!r} is nowhere in the source")

    def test_a_message_that_nobody_prints_is_noticed(self):
        self.assertFalse(fragments("controller ADDRESS has gone fishing")[-1] in source_strings())


def unknown_commands(page):
    """Returns the quoted commands that the reference lacks, or that have an option which it does not list."""
    sections = dict(re.findall(r"(?ms)^## (millrace .*?)\n(.*?)(?=^## |\Z)", text_of("docs", "cli-reference.md")))
    unknown = []
    for command in re.findall(r"`(millrace [^`]+)`", page):
        section = sections.get(re.match(r"millrace( [a-z][a-z-]*)*", command)[0], "")
        if not section or any(f"`{option}" not in section for option in re.findall(r"--[a-z-]+", command)):
            unknown.append(command)
    return unknown


class SymptomsTest(unittest.TestCase):
    def test_the_table_has_only_commands_and_options_that_exist(self):
        page = text_of("docs", "operate", "symptoms.md")
        self.assertGreater(page.count("`millrace "), 20)
        self.assertEqual(unknown_commands(page), [])

    def test_a_wrong_command_or_option_is_noticed(self):
        wrong = ["millrace storage mend", "millrace storage flush --hard"]
        self.assertEqual(unknown_commands(f"`{wrong[0]}`, `{wrong[1]}`, `millrace top --count 1`"), wrong)


def tests_of_the_source():
    """Returns the names of all tests as the pages write them: Suite.Test."""
    names = set()
    for room in (*ROOMS, "proto", "tests"):
        for at, _, files in os.walk(os.path.join(ROOT, room)):
            for name in files:
                if name.endswith("_test.cc"):
                    source = text_of(os.path.relpath(os.path.join(at, name), ROOT))
                    names.update(
                        ".".join(test)
                        for test in re.findall(r"^TEST(?:_F|_P)?\((\w+),\s*(\w+)\)", source, re.MULTILINE)
                    )
                elif name.endswith("_test.py"):
                    suites = re.split(
                        r"^class (\w+)\(.*\):$",
                        text_of(os.path.relpath(os.path.join(at, name), ROOT)),
                        flags=re.MULTILINE,
                    )[1:]
                    for suite, body in zip(suites[::2], suites[1::2], strict=True):
                        names.update(
                            f"{suite}.{test}" for test in re.findall(r"^    def (test_\w+)\(", body, re.MULTILINE)
                        )
    return names


class LessonsTest(unittest.TestCase):
    """docs/protocol/java-client.md lists each habit of the client with the test that covers it."""

    NOT_OURS = "That is the client's doing"

    def test_every_lesson_has_a_test_that_exists(self):
        tests = tests_of_the_source()
        self.assertIn("LessonsTest.test_every_lesson_has_a_test_that_exists", tests)
        rows = [
            re.split(r" \| ", row.strip("| \n"))
            for row in text_of("docs", "protocol", "java-client.md").splitlines()
            if row.startswith("| ") and not row.startswith("| What the client does ")
        ]
        self.assertGreater(len(rows), 30)
        for lesson, kept_by in rows:
            named = re.findall(r"`([^`]+)`", kept_by)
            self.assertEqual(kept_by == "-", lesson.endswith(self.NOT_OURS), lesson)
            self.assertTrue(named or kept_by == "-", lesson)
            for test in named:
                self.assertIn(test, tests, lesson)

    def test_every_conversation_is_a_lesson(self):
        page = text_of("docs", "protocol", "java-client.md")
        for test in tests_of_the_source():
            if re.match(r"(Conversations|ConversationsTest|ScaleConversationTest)\.", test):
                self.assertIn(f"`{test}`", page)


class WireTest(unittest.TestCase):
    """docs/protocol/wire.md says which requests the server serves. common/wire/page_test.cc checks the layouts."""

    def test_requests_that_are_not_served_have_their_own_section(self):
        requests = re.findall(r"X\((\w+), -?\d+, kClient\)", text_of("common", "wire", "catalogue.h"))
        self.assertGreater(len(requests), 25)
        port = os.path.join("segmentstore", "port")
        headers = "".join(text_of(port, name) for name in os.listdir(os.path.join(ROOT, port)) if name.endswith(".h"))
        served = set(re.findall(r" (?:on|take_step)\(wire::(\w+) ", headers))
        served.update(re.findall(r"wire::(\w+)", text_of("segmentstore", "tables", "request.h")))
        self.assertIn("ReadSegment", served)
        page, not_served = text_of("docs", "protocol", "wire.md").split("\n## Requests that are not served\n")
        for name in requests:
            self.assertIn(f"\n| {name} |", page if name in served else not_served)


def anchors_of(page):
    """Returns the anchors that GitHub and most other renderers derive from the headings."""
    headings = re.findall(r"^#+ (.*)$", page, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


class LinksTest(unittest.TestCase):
    def test_links_between_pages_lead_somewhere(self):
        checked = 0
        for page in PAGES:
            text = text_of(page)
            for target in re.findall(r"\]\(([^)\s]+)\)", text):
                if re.match(r"[a-z]+:", target):
                    continue
                path, _, anchor = target.partition("#")
                file = (
                    os.path.normpath(os.path.join(ROOT, os.path.dirname(page), path))
                    if path
                    else os.path.join(ROOT, page)
                )
                self.assertTrue(os.path.exists(file), f"{page}: {target}")
                if anchor:
                    with open(file, encoding="utf-8") as other:
                        self.assertIn(anchor, anchors_of(other.read()), f"{page}: {target}")
                checked += 1
        self.assertGreater(checked, 100)


def dead_citations(source):
    """Returns the citations that lead nowhere. They have the form PATH, PATH#ANCHOR or PATH, "Heading"."""
    dead = []
    for cited in re.finditer(r'\b(docs/[\w./-]+\.md)(?:#([\w-]+)|, "([^"\n]+)")?', source):
        path, anchor = cited[1], cited[2] or (cited[3] and anchors_of(f"# {cited[3]}").pop())
        if not os.path.isfile(os.path.join(ROOT, path)) or (anchor and anchor not in anchors_of(text_of(path))):
            dead.append(cited[0])
    return dead


class CitationsTest(unittest.TestCase):
    def test_comments_messages_scripts_and_alerts_cite_pages_that_exist(self):
        citing = 0
        for top in (*ROOMS, "proto", "tests", "connectors", "scripts", "docker", "cmake"):
            for at, _, names in os.walk(ROOT / top):
                if at.endswith("__pycache__"):
                    continue
                for name in set(names) - {"docs_test.py"}:
                    if b"docs/" in (source := (ROOT / at / name).read_bytes()):
                        citing += 1
                        with self.subTest(f"{at}/{name}"):
                            self.assertEqual(dead_citations(source.decode(errors="replace")), [])
        self.assertGreater(citing, 100)

    def test_a_missing_page_anchor_or_heading_is_noticed(self):
        dead = ["docs/gone.md", "docs/README.md#gone", 'docs/README.md, "Long gone"']
        fine = ["docs/README.md.", "docs/README.md#use", 'docs/README.md, "Look up"']
        self.assertEqual(dead_citations(" and ".join(dead + fine)), dead)


def unlisted(pages, read):
    """Returns the pages that their index lacks. The index is the nearest README.md above a page."""
    missing = []
    for page in pages:
        folder = os.path.dirname(page)
        while folder and (f"{folder}/README.md" == page or f"{folder}/README.md" not in pages):
            folder = os.path.dirname(folder)
        if folder and f"]({os.path.relpath(page, folder)}" not in read(f"{folder}/README.md"):
            missing.append(page)
    return missing


class IndexTest(unittest.TestCase):
    def test_the_indexes_have_every_page_and_decision(self):
        self.assertIn("docs/internals/decisions/README.md", PAGES)
        self.assertEqual(unlisted(PAGES, text_of), [])

    def test_a_page_that_its_index_lacks_is_noticed(self):
        pages = dict.fromkeys(("d/use/a.md", "d/use/b.md", "d/why/c.md", "d/why/e.md"), "")
        pages |= {"d/README.md": "[a](use/a.md) [e](why/e.md)", "d/why/README.md": "[c](c.md#top)"}
        self.assertEqual(unlisted(pages, pages.get), ["d/use/b.md", "d/why/e.md", "d/why/README.md"])

    def test_decisions_have_names_and_begin_alike(self):
        for page in PAGES:
            if page.startswith("docs/internals/decisions/") and not page.endswith("README.md"):
                self.assertRegex(os.path.basename(page), r"^[a-z]")
                self.assertRegex(text_of(page), r"(?s)\A# [^\n]+\n\n\*\*Problem\.\*\* .*\n\*\*Decision\.\*\*", page)


def badly_broken(page):
    """Returns the lines of prose that hold more than one sentence, or a sentence that the next line continues."""
    page = re.sub(r"(?ms)^ *```.*?^ *```$", "", page)
    lines = ["" if re.match(r"    |\s*[|#<]|!\[", line) else line for line in page.splitlines()]
    item = r"\s*(?:[-*]|\d+\.) "
    bad = []
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        # Code, link targets, quotations and a bold lead-in may have full stops of their own.
        words = re.sub(r'`[^`]*`|\]\([^)]*\)|"[^"]*[^".?!]"|\b(?:e\.g|i\.e|vs)\.|\.\.+', "x", line)
        words = re.sub(rf"^(?:{item}|\s*)(?:\*\*.*?\*\*)?", "x", words)
        is_wrapped = line and following and not re.match(item, following) and not re.search(r'[.?!:][)"*]*$', line)
        if is_wrapped or re.search(r'[.?!][)"*]* +\S', words):
            bad.append(line)
    return bad


def old_versions(page):
    """Returns the lines that name a release before 0.6 or a feature level below 6.

    Segments and fractions look like versions, so "0.5" counts only behind a word that a version follows.
    """
    release = r"(?<![\d.])0\.[1-5]\.0\b|\b(?:Millrace|versions?|releases?|of|since|up to) 0\.[1-5]\b(?!\.\d| m?s\b)"
    commit = r"\b(?:06a9192|a318d55|74d68e0|65bf9c0)"
    level = r"\blevels?:? [1-5]\b"
    return [line for line in page.splitlines() if re.search(f"{release}|{commit}|{level}", line, re.IGNORECASE)]


class OldVersionsTest(unittest.TestCase):
    def test_the_manual_names_them_only_on_the_page_about_upgrades(self):
        for page in PAGES:
            is_manual = os.path.dirname(page) in ("", "docs", "docs/use", "docs/operate")
            if is_manual and page not in (*GENERATED, "docs/operate/upgrade.md"):
                with self.subTest(page):
                    self.assertEqual(old_versions(text_of(page)), [])

    def test_a_version_commit_or_level_is_noticed(self):
        old = ["a writer of 0.5 fails", "Millrace 0.4.", "0.3.0 wrote", "commit 65bf9c0", "below feature level 5"]
        fine = ["--merge 0.2,0.3", "0.5 GB a day", "a pause of 0.2 s", "10.0.1.0", "Kafka 0.11", "feature level: 6"]
        self.assertEqual(old_versions("\n".join(old + fine)), old)


class ReadmeTest(unittest.TestCase):
    def test_its_cpp_is_an_excerpt_of_the_program_that_the_package_test_compiles(self):
        excerpt, program = (
            [
                line.strip()
                for line in re.search(r"(?s)```c(?:\+\+|pp)\n(.+?)```", text_of(page))[1].splitlines()
                if line
            ]
            for page in ("README.md", "docs/use/state.md")
        )
        self.assertEqual([line for line in program if line in excerpt], excerpt)


class ProseTest(unittest.TestCase):
    def test_prose_has_one_sentence_to_a_line(self):
        for page in [*PAGES, "tests/released/README.md"]:
            if not page.startswith(GENERATED):
                with self.subTest(page):
                    self.assertEqual(badly_broken(text_of(page)), [])

    def test_joined_and_wrapped_sentences_are_noticed(self):
        for line in ("One. Two.", "- One (or two). gRPC too.", "**Lead.** One? `Two`."):
            self.assertEqual(badly_broken(line), [line])
        self.assertEqual(badly_broken("It goes\non here.\n"), ["It goes"])
        fine = "1. **Lead.** It says `a. B`.\n   Two:\n\n| A. B |\n\n```\nA. B\nc\n```\n\n    A. B\n\n- a\n- b\n"
        self.assertEqual(badly_broken(fine), [])


if __name__ == "__main__":
    unittest.main()
