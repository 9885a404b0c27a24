# SPDX-License-Identifier: Apache-2.0
"""millrace export and millrace apply, beginning with the file of their page."""

import json
import re
import shlex
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import SystemTest, run
from lib.terminals import run_at_terminal

PAGE = re.search(r"```yaml\n(.*?)```", (ROOT / "docs/use/apply.md").read_text(), re.DOTALL)[1]
EVENTS = b"".join(b"%092d\n" % number for number in range(9))


def record(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": k, "type": v} for k, v in fields.items()]})


class ApplyTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.controller = self.server().controller
        self.file = Path(self.path("shop.yaml"))

    def cli(self, line, stdin=b""):
        return run(*shlex.split(line), controller=self.controller, stdin=stdin)

    def out(self, line, stdin=b""):
        return self.done(self.cli(line, stdin)).out.decode()

    def json(self, line):
        return json.loads(self.out(line + " -o json"))

    def apply(self, text, options=""):
        self.file.write_text(text)
        return self.cli(f"apply {self.file} {options}")

    def converge(self, text):
        """Applies the file. A dry run must announce the same changes before, and none afterwards."""
        planned = self.apply(text, "--dry-run")
        self.assertEqual(planned.code, 3, planned)
        self.assertEqual(self.done(self.apply(text, "--yes")).out, planned.out)
        self.assertEqual(self.done(self.apply(text, "--dry-run")).out, b"no changes\n")
        return planned.out.decode()

    def segments(self, name):
        return [one["id"] for one in self.json("stream describe " + name)["segments"]]

    def test_the_page_creates_its_objects_and_an_export_recreates_them(self):
        self.assertIn("create topic shop/failed_orders\n", self.converge(PAGE))
        clicks = self.json("stream describe shop/clicks")
        self.assertEqual((clicks["scaling"]["target_rate"], clicks["retention"]["keep_at_least_ms"]), (1000, 604800000))
        self.assertEqual(self.json("group describe shop/indexer")["subscription"], "checkpoint")
        self.assertRegex(self.out("group describe shop/mail"), r"topic.name +failed_orders")
        self.assertEqual(self.json("table describe shop/prices")["key_bytes"], 16)
        self.assertEqual(self.out("schema compatibility shop/clicks"), "FULL\n")

        self.out("stream create shop/1.10 --keep-at-most 1000B --writer-timeout 90 --target-rate 5MiB/s")
        self.out("stream create shop/no --segments 2 --retention 1h --keep-at-most 2h")
        self.out("stream update shop/no --partitions 1 --yes")
        self.out("stream update shop/orders --keep-at-most 1GiB --min-segments 8")
        self.out("group create shop/two no 1.10 --checkpoint-interval 0")
        self.out("group update shop/mail --set millrace.share.retry.ms=")
        # The history has a gap, breaks its present rule, and is needed by a subject that comes earlier.
        self.out("schema compatibility shop NONE")
        for kind in ("int", "string", "boolean"):
            self.out("schema register shop --subject money -", record("Money", amount=kind).encode())
        self.out("schema delete shop --subject money --version 1")
        self.out("schema register shop --subject bill - --reference Money=money@2", record("B", m="Money").encode())
        self.out("schema register shop/no -", 'syntax = "proto3"; \n// é: #\nmessage M {\n\tint32 a = 1;\n}'.encode())
        self.out("schema compatibility shop FORWARD")
        exported, schemas = self.out("export shop"), self.json("schema list shop")
        self.assertEqual(self.out("apply -", exported.encode()), "no changes\n")
        self.controller = self.server(name="second").controller
        self.converge(exported)
        self.assertEqual(self.out("export shop"), exported)
        self.assertEqual(len(self.json("schema list shop")["schemas"]), len(schemas["schemas"]))
        self.assertIn('"string"', self.out("schema show shop --subject money --version 1"))
        self.assertEqual(self.json("schema show shop --subject bill")["references"][0]["version"], 1)

    def test_changes_keep_positions_and_objects(self):
        self.converge(PAGE)
        self.out("write shop/clicks --key k", EVENTS)
        self.out("read shop/clicks --group indexer --count 4")
        changes = self.converge("""
scope: shop
streams: {clicks: {segments: 2, retention: 30d}, views: ~}
topics: {orders: {partitions: 6, target-rate: 1MiB/s}, late: {}}
groups: {indexer: {streams: [views, clicks], subscriber: True, checkpoint-interval: 5s}}
queues: {mail: {topics: [late], settings: {share.delivery.count.limit: 7}}}
""")
        self.assertIn("update stream shop/clicks: retention: 7d -> 30d, target-rate: 1000events/s -> default", changes)
        now = self.json("export shop")
        self.assertEqual(now["topics"]["orders"], {"partitions": 6, "target-rate": "1024KiB/s"})
        self.assertIn('topics: ["orders"] -> ["late"]', changes)
        wanted = {"topics": ["late"], "settings": {"share.delivery.count.limit": "7"}}
        self.assertEqual(now["queues"]["mail"], wanted)
        self.assertEqual((list(now["tables"]), list(now["schemas"])), (["prices"], ["clicks-value"]))
        self.assertEqual(self.json("group describe shop/indexer")["checkpoint_interval_ms"], 5000)
        self.assertEqual(self.out("read shop/clicks --group indexer").encode(), EVENTS[4 * 93 :])

    def test_a_queue_that_takes_any_topic_is_exported_so_and_closed_by_a_file(self) -> None:
        self.converge(PAGE)
        self.out("group update shop/mail --set millrace.share.topics=any")
        exported = self.out("export shop")
        self.assertEqual(self.out("apply -", exported.encode()), "no changes\n")
        self.assertIn("millrace.share.topics: any -> default", self.converge(PAGE))
        self.converge(exported)
        self.assertEqual(self.out("export shop"), exported)

    def test_a_queue_loses_a_deleted_topic_that_the_file_lacks(self) -> None:
        both = "scope: s\ntopics: {a: {}, b: {}}\nqueues: {q: {topics: [a, b]}}"
        self.converge(both)
        self.out("stream delete s/b --seal")
        self.converge(both)
        self.out("stream delete s/b --seal")
        self.assertIn('topics: ["a","b"] -> ["a"]', self.converge(both.replace("[a, b]", "[a]")))
        self.out("write s/b", EVENTS)
        self.assertEqual(self.out("work s/q --until-idle 0 -- cat"), "")

    def test_a_scale_stays(self):
        text = "scope: s\nstreams: {a: {segments: 2}, b: {segments: 2}, c: {target-rate: 9MiB/s}}\ntopics: {t: {}}"
        self.converge(text)
        for line in ("s/a --split 0.0 --into 4", "s/b --segments 6", "s/c --split 0.0 --into 3", "s/t --split 0.0"):
            self.out("stream scale " + line)
        scaled = [self.segments("s/" + name) for name in "abct"]
        self.assertEqual(self.done(self.apply(text)).out, b"no changes\n")
        self.converge("scope: s\nstreams: {a: &x {segments: 3, retention: 7d}, b: *x, c: {<<: *x, segments: 1}}")
        self.converge("scope: s\ntopics: {t: {retention: 1d}}")
        self.assertEqual([self.segments("s/" + name) for name in "abct"], scaled)
        self.converge("scope: s\nstreams: {a: {segments: 8}}")
        self.assertEqual(len(self.segments("s/a")), 8)
        self.assertEqual(self.converge("scope: s\ntopics: {t: {retention: 1d, partitions: 2}}").count("->"), 1)

    def test_a_loss_needs_an_answer_or_yes(self):
        self.converge(PAGE)
        self.out("write shop/clicks", EVENTS)
        self.out("write shop/orders", EVENTS)
        before = self.out("export shop")
        for old, new, loss in (
            ("retention: 7d", "retention: 200B", "about 700 B of its 900 B"),
            ("retention: 30d", "retention: 1d", "used by queue shop/mail"),
            ("streams: [clicks]", "streams: [orders]", "out of group shop/indexer, with 900 B unread"),
            (
                "    topics: [orders]\n    dead-letters: failed_orders",
                "    topics: [failed_orders]",
                "removes topic orders",
            ),
            ("subscriber: true", "subscriber: false", "ends the wait of retention"),
            ("partitions: 4", "partitions: 44", "44 partitions for good"),
            ("    dead-letters: failed_orders\n", "", "stops the dead letters of queue shop/mail"),
        ):
            self.refused(self.apply(PAGE.replace(old, new), "--dry-run"), 3, loss)
            self.refused(self.apply(PAGE.replace(old, new)), 1, loss, "--yes")
            self.refused(run_at_terminal("apply", self.file, controller=self.controller, answer="n"), 1, loss, "[y/N]")
        self.assertEqual(self.out("export shop"), before)
        for days, options, answer in ((3, (), "y"), (2, ("--yes",), None), (9, (), None)):
            self.file.write_text(PAGE.replace("7d", f"{days}d"))
            self.done(run_at_terminal("apply", self.file, *options, controller=self.controller, answer=answer))
            self.assertEqual(self.json("export shop")["streams"]["clicks"]["retention"], f"{days}d")

    def test_a_loss_from_stdin_needs_yes_at_a_terminal(self):
        text = "scope: s\ntopics: {t: {settings: {cleanup.policy: compact, min.compaction.lag.ms: %d}}}"

        def piped(lag, *options):
            self.file.write_text(text % lag)
            with self.file.open() as file:
                return run_at_terminal("apply", "-", *options, controller=self.controller, answer=None, stdin=file)

        self.done(piped(9000))
        self.out("write s/t --key k", EVENTS)
        self.refused(piped(8000), 1, "lowers min.compaction.lag.ms to 8000", "--yes")
        self.assertEqual(piped(8000, "--dry-run").code, 3)
        self.assertIn(b"9000 -> 8000", self.done(piped(8000, "--yes")).out)

    def test_a_group_does_not_change_before_it_has_passed_a_skip(self):
        text = "scope: s\nstreams: {a: {}}\ngroups: {g: {streams: [a], checkpoint-interval: %ds}}"
        self.converge(text % 5)
        self.out("write s/a", b"a\nbad\nz\n")
        self.out("group skip s/g 0.0@9")
        self.assertIn("pending skip: offset 9 of segment 0.0 of s/a", self.out("group describe s/g"))
        self.assertEqual(self.json("group describe s/g")["pending_skips"], [{"stream": "s/a", "id": 0, "offset": 9}])
        self.done(self.apply(text % 5))
        for options in ("--dry-run", "--yes"):
            self.refused(self.apply(text % 6, options), 1, "shop.yaml:3: ", "skipped event")
        self.assertEqual(self.out("read s/a --group g"), "a\nz\n")
        self.assertNotIn("pending skip", self.out("group describe s/g"))
        self.converge(text % 6)
        self.assertEqual(self.out("read s/a --group g"), "")

    def test_a_group_reads_its_stream_again_after_a_deletion(self):
        text = "scope: s\nstreams: {a: {}}\ngroups: {g: {streams: [a]}}"
        self.converge(text)
        for recreated in (False, True):
            self.out("stream delete s/a --seal")
            if recreated:
                self.out("stream create s/a")
            self.assertIn("update group s/g: s/a was deleted", self.converge(text))
            self.out("write s/a", stdin=b"new\n")
            self.assertEqual(self.out("read s/a --group g"), "new\n")

    def test_the_plan_refuses_dead_letters_that_the_server_would_refuse(self):
        text = "scope: s\ntopics: {a: {partitions: 1}, d_l: {partitions: 1}}\nqueues: {%s}"
        self.converge(text % "q: {topics: [a], dead-letters: d_l}")
        for file in (
            text % "q: {topics: [a, d_l], dead-letters: d_l}",
            text % "q: {topics: [d_l], dead-letters: a}",
            "scope: s\nqueues: {new: {topics: [a], dead-letters: d.l}}",
        ):
            with self.subTest(file):
                self.refused(self.apply(file, "--dry-run"), 1, "dead letters need a topic")

    def test_numbers_are_decimal_and_names_stay_text(self):
        names = ("no", "On", "null", "1.10", "1e3", "0x1f", "2027-01-06")
        streams = "".join(f"  {name}:\n" for name in names)
        self.converge(f"scope: 007\ngroups: {{g: {{streams: [no]}}}}\nstreams:\n  a: {{segments: 010}}\n{streams}")
        self.assertEqual(len(self.segments("007/a")), 10)
        exported = self.out("export 007")
        for part in ("scope: '007'\n", "- 'no'\n", "  a:\n    segments: 10\n", *(f"'{name}':" for name in names)):
            self.assertIn(part, exported)
        self.assertEqual(self.out("apply -", exported.encode()), "no changes\n")
        self.refused(self.apply("scope: s\ntables: {t: {key-bytes: 0x10}}"), 2, "decimal")

    def test_a_mistake_has_its_line_and_stops_every_change(self):
        self.converge(PAGE)
        before = self.out("export shop")
        text = PAGE.replace("streams:\n", "streams:\n  fresh:\n", 1)
        for old, new, code, message in (
            ("retention: 7d", "retension: 7d", 2, "unknown key 'retension'. Did you mean 'retention'?"),
            ("retention: 7d", "retention: 7", 2, "retention '7': it should be an age"),
            ("retention: 7d", "retention:", 2, "has no value"),
            ("retention: 7d", "retention: [7d]", 2, "must be a single value"),
            ("retention: 7d", "segments: 2", 2, "'segments' appears twice"),
            ("retention: 7d", "retention: a: b", 2, "this is not YAML"),
            ("segments: 2", "segments: 0", 2, "segments"),
            ("  fresh:", "  fre_sh:", 2, "fre_sh"),
            ("max.message.bytes: 2000000", "max.message.bytes: big", 2, "cannot be 'big'"),
            ("streams: [clicks]", "streams: &a [*a]", 2, "nests or repeats too much"),
            ("  failed_orders:", "  clicks:", 2, "has stream shop/clicks already"),
            ("  failed_orders:", "  failed.orders:", 1, "is the topic 'failed_orders' on the server"),
            ("  indexer:", "  other: {streams: [typo]}\n  indexer:", 1, "has stream shop/typo"),
            ("  mail:", "  other: {topics: [clicks]}\n  mail:", 1, "'clicks' is no topic"),
            ("  orders:\n    partitions: 4", "  orders:\n    partitions: 3", 1, "cannot lose any"),
            ("  mail:", "  other:\n  mail:", 1, "a queue needs topics"),
            ("  prices:\n    key-bytes: 16", "  prices:", 1, "key-bytes: 16 -> 64"),
            ("- text: |", "- file: nothing.avsc\n      - text: |", 2, "nothing.avsc"),
            ("- text: |", "- {type: avro, text: '{}'}\n      - text: |", 2, "type"),
            ("- text: |", f"- text: '{record('Click', page='int')}'\n      - text: |", 1, "compatibility FULL"),
            ("- text: |", "- references: [a=clicks-value]\n        text: |", 2, "cycle"),
        ):
            with self.subTest(new):
                line = text[: text.index(old)].count("\n") + 1
                self.refused(self.apply(text.replace(old, new)), code, f"shop.yaml:{line}: ", message)
        self.refused(self.apply("# nothing\n"), 2, "is empty")
        self.assertEqual(self.out("export shop"), before)

    def test_several_scopes_in_a_file_from_windows(self):
        Path(self.path("click.avsc")).write_text(record("Click", page="string"))
        text = "scope: a\ngroups: {g: {streams: [b/web]}}\n---\nscope: b\nstreams:\n  web:\n"
        text += "schemas: {web-value: {versions: [{file: click.avsc}]}}\n"
        self.file.write_bytes(text.replace("\n", "\r\n").encode("utf-16"))
        self.assertEqual(len(self.json(f"apply {self.file}")["changes"]), 5)
        self.assertEqual(self.out("apply -", (self.out("export a") + self.out("export b")).encode()), "no changes\n")


if __name__ == "__main__":
    unittest.main()
