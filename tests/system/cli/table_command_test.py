# SPDX-License-Identifier: Apache-2.0
"""millrace table, and millrace scope delete --recursive."""

import csv
import io
import json
import os
import random
import re
import subprocess
import unittest

from lib import ROOT
from lib.frame_proxy import Direction, FrameProxy
from lib.harness import MILLRACE, PATIENCE_S, SystemTest, run, spawn, wait_for

PAGE = os.path.join(ROOT, "docs", "use", "tables.md")
LARGEST_VALUE = 1_040_384


class TableCase(SystemTest):
    def begin(self, *options, ports=(0, 0, 0)):
        self.standalone = self.server(*options, ports=ports)
        self.standalone.controller = f"127.0.0.1:{self.standalone.ports[0]}"  # ignore the advertised address
        self.done(self.millrace("scope", "create", "s"))
        self.done(self.table("create"))

    def millrace(self, *arguments, **options):
        return run(*arguments, "--timeout", str(PATIENCE_S), controller=self.standalone.controller, **options)

    def table(self, command, *arguments, name="s/t", **options):
        return self.millrace("table", command, name, *arguments, **options)

    def out(self, *arguments, **options):
        return self.done(self.table(*arguments, **options)).out

    def json(self, *arguments, **options):
        return json.loads(self.out(*arguments, "--output", "json", **options))


class TableCommandTest(TableCase):
    def setUp(self):
        super().setUp()
        self.begin()

    def test_the_page_shows_what_the_commands_print(self):
        with open(PAGE, encoding="utf-8") as page:
            steps = re.findall(r"^    \$ (.*)\n((?:    [^$].*\n)*)", page.read(), re.MULTILINE)
        self.assertGreater(len(steps), 10)
        script = 'exec 2>&1; millrace() { "$0" "$@"; }\n' + "\n".join(command for command, _ in steps)
        environment = {**os.environ, "MILLRACE_CONTROLLER": self.standalone.controller}
        printed = subprocess.check_output(
            ["sh", "-c", script, MILLRACE], env=environment, text=True, timeout=PATIENCE_S
        )
        shown = "".join(text for _, text in steps)
        self.assertEqual(*(re.sub(r"\d+:\d+", "VERSION", text).split() for text in (printed, shown)))

    def test_conditions(self):
        first = self.json("put", "k", "", "--if-absent")["version"]
        self.assertEqual(self.json("get", "k"), {"key": "k", "value": "", "version": first})
        self.refused(self.table("put", "k", "x", "--if-absent"), 1, "already has key 'k'")
        second = self.json("put", "k", "2", "--if-version", first)["version"]
        self.refused(self.table("remove", "k", "--if-version", first), 1, "not the expected one")
        self.out("remove", "k", "--if-version", second)
        self.refused(self.table("get", "k"), 1, "has no key 'k'")
        self.refused(self.table("put", "k", "3", "--if-version", second), 1, "does not exist")

    def test_mistakes_name_their_cause(self):
        self.out("create", "--if-not-exists")
        for arguments, code, cause in (
            (["create"], 1, "exists already"),
            (["create", "--partitions", "0"], 2, "1 to 4096 partitions"),
            (["create", "--key-bytes", "257"], 2, "at most 256"),
            (["put", "k"], 2, "VALUE or --file"),
            (["put", "k", "v", "--if-version", ""], 2, "not the version"),
            (["put", "k", "v", "--if-version", "0:-1"], 2, "not the version"),
            (["put", "k", "v", "--if-version", "99:0"], 1, "another table"),
            (["put", "k" * 65, "v"], 1, "65 bytes; table s/t allows at most 64"),
            (["put", "k", "--file", "/dev/zero"], 1, str(LARGEST_VALUE)),
            (["get", "k", "--secondary", "x"], 1, "no secondary keys"),
            (["get", "abc", "--hex"], 2, "hexadecimal"),
        ):
            with self.subTest(arguments=arguments):
                self.refused(self.table(*arguments), code, cause)
        self.refused(self.table("create", name="nope/t"), 1, "scope nope does not exist")
        self.refused(self.table("get", "k", name="s/nope"), 1, "table s/nope does not exist")
        self.refused(self.table("delete", name="s"), 2, "SCOPE/TABLE")
        self.refused(self.millrace("read", "s/t"), 1, "stream s/t does not exist")
        self.refused(self.table("load", stdin=b"\xef\xbb\xbfa\t1\r\n\nno tab\nb\t2\n"), 1, "line 3: a tab is missing")
        self.assertEqual(self.out("list"), b"a\t1\n")

    def test_a_file_from_a_spreadsheet(self):
        rows = [["a", r"C:\temp\new"], ["b", 'say "hi"'], ["c", "two\nlines\tand a tab"]]
        saved = io.StringIO()
        csv.writer(saved, "excel-tab").writerows(rows)
        self.out("load", stdin=saved.getvalue().encode("utf-16"))
        self.refused(self.table("load", stdin=b"d\tC:\\temp\n"), 1, "line 1: a backslash is ambiguous", "--format")
        self.out("load", "--format", "quoted", stdin=b"d\tC:\\temp\n")
        listed = map(json.loads, self.out("list", "--output", "json").splitlines())
        self.assertEqual([[one["key"], one["value"]] for one in listed], [*rows, ["d", r"C:\temp"]])

    def test_random_bytes_survive_list_and_load(self):
        chance = random.Random(1)
        entries = {chance.randbytes(size % 65).ljust(64, b"\0"): chance.randbytes(size % 50) for size in range(500)}
        as_hex = "".join(f"{key.hex()}\t{value.hex()}\n" for key, value in sorted(entries.items())).encode()
        self.out("load", "--hex", stdin=as_hex)
        self.out("create", "--partitions", "7", name="s/copy")
        self.out("load", name="s/copy", stdin=self.out("list").decode("utf-8").encode())
        self.assertEqual(self.out("list", "--hex", name="s/copy"), as_hex)
        objects = [json.loads(line) for line in self.out("list", "--output", "json").splitlines()]
        values = [one["value"].encode() if "value" in one else bytes.fromhex(one["value_hex"]) for one in objects]
        self.assertEqual(values, [entries[key] for key in sorted(entries)])

    def test_random_escapes_are_accepted_only_if_well_formed(self):
        chance = random.Random(2)
        for _ in range(25):
            text = b"".join(chance.choices([b"\\", b"\\x", b"t", b"0", b"f7", b"\t", b"\xff"], k=3))
            valid = re.fullmatch(rb"(?:[^\\\t]|\\[t\\]|\\x[0-9a-f]{2})*\t*", text)
            self.assertEqual(self.table("load", "--format=escaped", stdin=b"k\t" + text).code, 0 if valid else 1, text)

    def test_the_largest_value_and_a_closed_pipe(self):
        value = random.Random(3).randbytes(LARGEST_VALUE)
        self.out("put", "k", "--file", "-", stdin=value)
        self.assertTrue(self.out("get", "k", "--raw") == value)
        piped = self.table("list", redirections="| head -c 1")
        self.assertEqual((piped.out, piped.err), (b"k", ""))

    def test_a_load_continues_through_a_kill_and_the_last_line_of_a_key_wins(self):
        lines = [b"%04d\t%d\n" % (number // 2 if number < 100 else number, number) for number in range(3000)]
        command = ("table", "load", "s/t", "--timeout", str(PATIENCE_S))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
        with spawn(*command, controller=self.standalone.controller, **pipes) as load:
            load.stdin.write(b"".join(lines[:1000]))
            wait_for(lambda: self.json("describe")["entries"] > 100, "the first entries")
            load.stdin.write(b"".join(lines[1000:2000]))
            self.standalone.kill()
            self.standalone.start()
            self.assertEqual(load.communicate(b"".join(lines[2000:]))[0], b"3,000 entries stored\n")
        self.assertEqual(self.out("list"), b"".join({line[:4]: line for line in lines}.values()))

    def test_recursive_deletion(self):
        self.out("put", "k", "v")
        self.refused(self.millrace("scope", "delete", "s"), 1, "not empty", "--recursive")
        self.done(self.millrace("stream", "create", "s/t"))
        self.done(self.millrace("write", "s/t", stdin=b"event\n"))
        self.done(self.millrace("group", "create", "s/t", "t", "--subscriber"))
        self.assertEqual(self.json("list", name="s"), {"scope": "s", "tables": ["t"]})
        self.done(self.millrace("scope", "delete", "s", "--recursive"))
        self.refused(self.millrace("scope", "delete", "s", "--recursive"), 1, "does not exist")
        self.done(self.millrace("scope", "create", "s"))
        for kind in ("stream", "group", "table"):
            self.assertEqual(self.done(self.millrace(kind, "list", "s")).out, b"")
        self.out("create", "--key-bytes", "3")
        self.assertEqual(self.out("list"), b"")


class CutFrame(Direction):
    """After cut_next(kind), breaks the connection inside the next frame of that kind."""

    def cut_next(self, kind):
        with self.lock:
            self.kinds.clear()
            self.kind = kind

    @property
    def armed(self):
        return self.kind in self.kinds

    @armed.setter
    def armed(self, _):
        self.kind = None


class LostFrameTest(TableCase):
    UPDATE, UPDATED = 230, 231

    def test_a_put_takes_effect_once_although_a_frame_is_lost(self):
        proxy = FrameProxy("127.0.0.2")
        self.addCleanup(proxy.close)
        proxy.requests, proxy.replies = CutFrame(), CutFrame()
        self.begin("--advertise", "127.0.0.2", ports=(0, proxy.port, 0))

        proxy.replies.cut_next(self.UPDATED)
        put = self.done(self.table("put", "k", "1", "--output", "json"))
        self.assertEqual((put.err, json.loads(put.out)["version"][-2:]), ("", ":0"))
        proxy.requests.cut_next(self.UPDATE)
        put = self.done(self.table("put", "k", "2", "--if-version", json.loads(put.out)["version"], "--output", "json"))
        self.assertEqual(put.err, "")
        version = json.loads(put.out)["version"]
        proxy.replies.cut_next(self.UPDATED)
        self.assertRegex(self.out("put", "k", "3", "--if-version", version), rb":2$")
        self.assertEqual(self.out("get", "k"), b"3\n")
        self.assertEqual((proxy.requests.cuts, proxy.replies.cuts), (1, 2))


if __name__ == "__main__":
    unittest.main()
