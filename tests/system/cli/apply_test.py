# SPDX-License-Identifier: Apache-2.0
"""millrace export and millrace apply, beginning with the file of their page."""

import copy
import json
import os
import random
import re
import shlex
import subprocess
import unittest
from pathlib import Path

import yaml

from lib import ROOT, SCALE
from lib.harness import PATIENCE_S, SystemTest, reserve_port, run, spawn
from lib.secure import SecureTest
from lib.terminals import run_at_terminal

PAGE = re.search(r"```yaml\n(.*?)```", (ROOT / "docs/use/apply.md").read_text(), re.DOTALL)[1]
LETTERS = "errors.deadletterqueue.topic.name"
TAKES_LETTERS = "errors.deadletterqueue.group.enable"
EVENTS = b"".join(b"%092d\n" % number for number in range(9))


def record(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": k, "type": v} for k, v in fields.items()]})


class ApplyCase(SystemTest):
    def setUp(self):
        super().setUp()
        self.running = self.server()
        self.controller = self.running.controller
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
        kept = re.findall(rb"(?m)^(?:keep|skip) .*\n", planned.out)
        self.assertEqual(self.done(self.apply(text, "--dry-run")).out, b"".join(kept) or b"no changes\n")
        return planned.out.decode()


class ApplyTest(ApplyCase):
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
        self.assertEqual(self.out("apply -", self.out("export s").encode()), "no changes\n")
        self.assertIn('topics: ["a","b"] -> ["a"]', self.converge(both.replace("[a, b]", "[a]")))
        self.out("write s/b", EVENTS)
        self.assertEqual(self.out("work s/q --until-idle 0 -- cat"), "")

    def test_a_scale_stays(self):
        text = "scope: s\nstreams: {a: {segments: 2}, b: {segments: 2}, c: {target-rate: 9MiB/s}}\ntopics: {t: {}}"
        self.converge(text)
        for line in ("s/a --split 0.0 --into 4", "s/b --segments 6", "s/c --split 0.0 --into 3", "s/t --split 0.0"):
            self.out("stream scale " + line)
        scaled = [self.segments("s/" + name) for name in "abct"]
        self.assertRegex(self.done(self.apply(text)).out, b"^keep stream s/b: 6 segments.*\n$")
        text = "scope: s\nstreams: {a: &x {segments: 3, retention: 7d}, b: *x, c: {<<: *x, segments: 1}}"
        self.assertIn("keep stream s/b: 6 segments", self.converge(text))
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
            ("    dead-letters: failed_orders\n", "", "dead letters of queue shop/mail"),
            ("  mail:\n", "  mail:\n    order: none\n", "out of order"),
            ("  mail:\n", "  mail:\n    settings: {share.isolation.level: read_uncommitted}\n", "aborted"),
            ("  mail:\n", "  mail:\n    settings: {millrace.share.topics: any}\n", "any topic"),
            ("dead-letters: failed_orders", "settings: {share.delivery.count.limit: 2}", "drop a record after 2"),
            ("dead-letters: failed_orders", f"settings: {{{LETTERS}: failed_orders}}", "without their records"),
            ("    compatibility: FULL\n", "", "versions that break FULL"),
            ("scope: shop\n", "scope: shop\ncompatibility: FORWARD\n", "versions that break BACKWARD"),
        ):
            text = PAGE.replace(old, new).replace("streams:\n", "streams:\n  harmless:\n", 1)
            self.refused(self.apply(text, "--dry-run"), 3, loss)
            self.refused(self.apply(text), 1, loss, "--yes")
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
            self.assertIn('update group s/g: deleted: ["a"] -> default', self.converge(text))
            self.out("write s/a", stdin=b"new\n")
            self.assertEqual(self.out("read s/a --group g"), "new\n")

    def test_the_plan_refuses_dead_letters_that_the_server_would_refuse(self):
        text = "scope: s\ntopics: {a: {partitions: 1}, d_l: {partitions: 1}}\nqueues: {%s}"
        self.converge(text % "q: {topics: [a], dead-letters: d_l}")
        self.out(f"stream create s/over --partitions 1 --set {TAKES_LETTERS}=true")
        self.out("stream seal s/over")
        for file, code, message in (
            (text % "q: {topics: [a, d_l], dead-letters: d_l}", 2, "dead letters need a topic"),
            (text % "q: {topics: [d_l], dead-letters: a}", 1, "dead letters need a topic"),
            ("scope: s\nqueues: {new: {topics: [a], dead-letters: d.l}}", 1, "dead letters need a topic"),
            ("scope: s\nqueues: {new: {topics: [d_l], dead-letters: a}}", 2, TAKES_LETTERS),
            ("scope: s\nqueues: {new: {topics: [a], dead-letters: typo}}", 1, "has stream s/typo"),
            ("scope: s\nqueues: {new: {topics: [a], dead-letters: over}}", 1, "is sealed"),
        ):
            with self.subTest(file):
                self.refused(self.apply(file, "--dry-run"), code, message)

    def test_numbers_are_decimal_and_names_stay_text(self):
        names = ("no", "On", "null", "1.10", "1e3", "0x1f", "2027-01-06")
        streams = "".join(f"  {name}:\n" for name in names)
        self.converge(
            f"scope: 007\ngroups: {{g: {{streams: [no, 'null']}}}}\nstreams:\n  a: {{segments: 010}}\n{streams}"
        )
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
            ("streams: [clicks]", "streams: &a [*a]", 2, "needs an anchor that ends before it"),
            ("max.message.bytes: 2000000", "cleanup.policy:", 2, "has no value"),
            ("max.message.bytes: 2000000", "cleanup.policy: ''", 2, "has no value"),
            ("compatibility: FULL", "compatibility:", 2, "has no value"),
            ("streams: [clicks]", "streams: [clicks, ~]", 2, "is null"),
            ("scope: shop", "scope: null", 2, "is null"),
            ("  fresh:", "  !env NAME:", 2, "unknown tag !env"),
            ("retention: 7d", "retention: !!binary N2Q=", 2, "unknown tag !!binary"),
            ("retention: 7d", "<<: [7d]", 2, "takes a mapping"),
            ("subscriber: true", "subscriber: perhaps", 2, "takes true, false or manual"),
            ("  failed_orders:", "  clicks:", 2, "has stream shop/clicks already"),
            ("  failed_orders:", "  failed.orders:", 1, "is the topic 'failed_orders' on the server"),
            ("  indexer:", "  other: {streams: [typo]}\n  indexer:", 1, "has stream shop/typo"),
            ("  mail:", "  other: {topics: [clicks]}\n  mail:", 1, "'clicks' is no topic"),
            ("  orders:\n    partitions: 4", "  orders:\n    partitions: 3", 1, "cannot lose any"),
            ("  mail:", "  other:\n  mail:", 2, "a queue needs topics"),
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

    def test_the_yaml_of_templates_and_tools(self):
        text = """%YAML 1.1
--- null
---
x-week: &week {retention: 7d, partitions: 2}
x-compact: &compact {partitions: 3, settings: {cleanup.policy: [compact, delete], max.message.bytes: ~}}
scope: !!str s
compatibility: null
streams:
topics:
  x-a: {<<: [*week, *compact], x-owner: billing}
  b: {!!merge <<: *week, retention: null, settings: {cleanup.policy: [], x-why: audit}}
---
scope: s
groups: {g: {streams: [b], subscriber: yes}}
queues: {'<<': {topics: [b], dead-letters: null, subscriber: Off, settings: null}}
"""
        self.converge(text)
        wanted = {
            "scope": "s",
            "topics": {
                "b": {"partitions": 2, "settings": {"cleanup.policy": []}},
                "x-a": {"partitions": 2, "retention": "7d", "settings": {"cleanup.policy": "compact,delete"}},
            },
            "groups": {"g": {"streams": ["b"], "subscriber": True}},
            "queues": {"<<": {"topics": ["b"]}},
        }
        self.assertEqual(self.json("export s"), wanted)
        self.assertEqual(yaml.safe_load(self.out("export s")), wanted)
        for again in (self.out("export s"), yaml.dump(wanted, canonical=True), yaml.dump_all(yaml.safe_load_all(text))):
            self.assertEqual(self.done(self.apply(again)).out, b"no changes\n")

    def test_a_file_keeps_what_other_files_need(self):
        self.converge("scope: s\ncompatibility: FULL_TRANSITIVE")
        letters = "scope: s\ntopics: {dead: {%s}}"
        self.converge(
            letters % "" + "\nqueues: {own: {topics: [a], dead-letters: dead}}\n---\nscope: s\ntopics: {a: ~}"
        )
        self.converge("scope: s\nqueues: {other: {topics: [a], dead-letters: dead}}")
        self.converge(letters % "" + "\nqueues: {own: {topics: [a]}}")
        self.refused(self.apply(letters % f"settings: {{{TAKES_LETTERS}: false}}", "--yes"), 1, "queue s/other")
        self.assertIn("keeps its compatibility FULL_TRANSITIVE", self.done(self.apply(letters % "")).err)
        now = self.json("export s")
        self.assertEqual(now["compatibility"], "FULL_TRANSITIVE")
        self.assertEqual(now["topics"]["dead"]["settings"], {TAKES_LETTERS: "true"})
        self.converge("scope: s\nqueues: {other: {topics: [a]}}")
        self.assertIn(f"{TAKES_LETTERS}: true -> default", self.converge(letters % ""))

    def test_an_edit_that_cannot_take_effect_is_named(self):
        old, new = ({"text": record("R", **fields)} for fields in ({"a": "int", "b": "int"}, {"a": "int"}))

        def file(topic, *versions):
            return json.dumps({"scope": "s", "topics": {"t": topic}, "schemas": {"x": {"versions": versions}}})

        self.converge(file({"hash": "millrace"}, old, new))
        for text, said in (
            (file({}, old, new), "keep topic s/t: the hash 'millrace'"),
            (file({"hash": "millrace"}, old), "keep schema s/x: version 2"),
            (file({"hash": "millrace"}, new, old), "keep schema s/x: the order"),
            (file({"hash": "millrace"}, new), "no changes"),
        ):
            self.assertRegex(self.done(self.apply(text)).out.decode(), f"^{said}.*\n$")

    def test_a_file_may_return_to_an_earlier_schema(self):
        versions = [{"text": record("R", a=kind)} for kind in ("int", "long", "int")]
        said = self.converge(json.dumps({"scope": "s", "schemas": {"x": {"versions": versions}}}))
        self.assertRegex(said, "^create scope s\n(register .*\n){2}keep schema s/x: the order.*\n$")

    def test_a_retention_beyond_the_old_maximum_needs_no_confirmation(self):
        text = "scope: s\nstreams: {a: {%s}}"
        self.converge(text % "keep-at-most: 30d")
        self.out("write s/a", EVENTS)
        self.refused(self.apply(text % "retention: 29d"), 1, "--yes")
        self.done(self.apply(text % "retention: 40d"))

    def test_an_export_after_a_deletion_fits_its_server_and_a_new_one(self):
        readers = "groups: {g: {streams: [a, b]}, h: {streams: [b]}}\nqueues: {q: {topics: [a, b]}, r: {topics: [b]}}"
        self.converge("scope: s\ntopics: {a: {}, b: {}}\n" + readers)
        self.out("stream delete s/b --seal")
        exported = self.out("export s")
        self.assertEqual(self.done(self.apply(exported)).out, b"no changes\n")
        self.assertIn(b"keep group s/g: ", self.done(self.apply("scope: s\ngroups: {g: {streams: [a, b]}}")).out)
        self.controller = self.server(name="second").controller
        self.assertRegex(self.converge(exported), "skip group s/h: .*\nskip queue s/r: ")
        now = self.json("export s")
        self.assertEqual((now["groups"], now["queues"]), ({"g": {"streams": ["a"]}}, {"q": {"topics": ["a"]}}))

    def test_a_refusal_of_the_server_precedes_every_change(self):
        self.converge("scope: s\nstreams: {sealed: ~}\ntopics: {scaled: {segments: 2}}")
        self.out("stream seal s/sealed")
        before = self.out("export s")
        for entries, message in (
            ("streams: {new: ~, sealed: {retention: 1d}}", "sealed"),
            ("topics: {new: ~, scaled: {settings: {cleanup.policy: compact}}}", "cannot be compacted"),
            ("streams: {new: ~}\nschemas: {':.context:x': {versions: [{text: '\"int\"'}]}}", "context"),
        ):
            result = self.apply("scope: s\n" + entries, "--yes")
            self.assertIn(message, result.err)
            self.assertNotEqual(result.code, 0)
        self.assertEqual(self.out("export s"), before)

    def test_an_answer_holds_only_for_what_the_question_showed(self):
        text = "scope: s\nstreams: {a: {retention: %s}}"
        self.converge(text % "7d")
        for meanwhile in (["stream update s/a --retention 90d"], ["stream delete s/a --seal", "stream create s/a"]):
            self.out("write s/a", EVENTS)
            self.file.write_text(text % "200B")

            def change(lines=meanwhile):
                for line in lines:
                    self.out(line)

            result = run_at_terminal("apply", self.file, controller=self.controller, answer="y", meanwhile=change)
            self.refused(result, 1, "since the preview")
            self.assertNotIn("200B", self.out("export s"))

    def test_several_runs_of_one_file_at_once(self):
        self.file.write_text(PAGE)
        runs = [spawn("apply", self.file, controller=self.controller, stdout=subprocess.DEVNULL) for _ in range(3)]
        self.assertEqual([one.wait(PATIENCE_S) for one in runs], [0, 0, 0])
        self.assertEqual(self.done(self.apply(PAGE)).out, b"no changes\n")

    def test_calls_follow_the_changes_and_the_pages(self):
        def calls(*arguments):
            def count():
                return sum(n for name, n in self.running.metrics().items() if name.startswith("millrace_rpc_calls"))

            before = count()
            self.done(self.cli(" ".join(arguments)))
            return count() - before

        def file(count):
            streams = {f"s{n}": {"retention": f"{n + 1}d"} for n in range(count)}
            topics = {f"t{n}": {"partitions": 2, "retention": f"{n + 1}d"} for n in range(count)}
            self.file.write_text(json.dumps({"scope": "s", "streams": streams, "topics": topics}))
            return str(self.file)

        self.assertLess(calls("apply", file(20)), 40 + 15)
        self.assertLess(calls("apply", file(50)), 60 + 15)
        self.assertLess(calls("apply", file(50)), 10)
        self.assertLess(calls("export s"), 30)


class RandomFilesTest(ApplyCase):
    """Two teams edit their files at random. The entries have the form in which `export` prints them."""

    def edit(self, rng, team, file):
        def some(**choices):
            chosen = {key.replace("_", "-"): rng.choice(values) for key, values in choices.items()}
            return {key: value for key, value in chosen.items() if value}

        def names(kind):
            return sorted({rng.choice((team, team, team, "a")) + kind + rng.choice("012") for _ in range(2)})

        section = rng.choice(("streams", "topics", "topics", "groups", "queues", "queues", "tables", "schemas"))
        name = team + section[0] + rng.choice("012") + ("-value" if section in ("tables", "schemas") else "")
        old = file.setdefault(section, {}).get(name, {})
        ages, rates = (None, "1d", "7d", "1GiB"), (None, None, "900events/s")
        if section == "streams":
            entry = some(segments=(1, 2, 3), retention=ages, target_rate=rates)
        elif section == "topics":
            count = max(1, old.get("partitions", 1) + rng.choice((0, 0, 0, 1, 1, -1)))
            settings = (None, {"cleanup.policy": "compact"}, {"max.message.bytes": "5000"})
            entry = some(partitions=(count,), retention=ages, settings=settings)
            if "cleanup.policy" not in entry.get("settings", ()):
                entry |= some(segments=(None, None, 2 * count), target_rate=rates)
        elif section == "groups":
            streams = names(rng.choice("st"))
            entry = some(streams=(streams,), subscriber=(None, True, "manual"), checkpoint_interval=(None, "5s"))
        elif section == "queues":
            letters = {LETTERS: rng.choice((team, team, "a")) + "t" + rng.choice("0122")}
            settings = (None, letters, {"share.delivery.count.limit": "3"}, {"millrace.share.order": "none"})
            entry = some(topics=(names("t"),), settings=settings)
        elif section == "tables":
            entry = {"partitions": 1, "key-bytes": rng.choice((8, 8, 8, 16))}
        else:
            history = [record("R", **dict.fromkeys("abc"[first:], "int")) for first in range(rng.randint(1, 3))]
            versions = [{"type": "avro", "text": text} for text in history]
            entry = some(compatibility=(None, "NONE", "BACKWARD_TRANSITIVE", "FULL"), versions=(versions,))
        file[section][name] = entry

    def entries(self, file):
        """By section and name. The flag for dead letters follows from the queues."""
        found = {}
        for section, entries in copy.deepcopy(file).items():
            for name, entry in entries.items() if isinstance(entries, dict) else ():
                entry.setdefault("settings", {}).pop(TAKES_LETTERS, None)
                entry["versions"] = [json.loads(one["text"]) for one in entry.get("versions", ())]
                found[section, name] = entry
        return found

    def test_a_file_applies_wholly_or_not_at_all(self):
        outcomes = set()
        for seed in range(SCALE):
            rng, scope, files = random.Random(seed), f"s{seed}", {}
            for team in "ab":
                streams = {f"{team}s{n}": {"segments": 1} for n in "01"}
                topics = {f"{team}t{n}": {"partitions": 1} for n in "01"}
                files[team] = {"scope": scope, "streams": streams, "topics": topics}
                self.done(self.apply(yaml.dump(files[team])))
                for stream in ("s0", "t0"):
                    self.out(f"write {scope}/{team}{stream} --key k", EVENTS)
            now = self.json("export " + scope)
            for _ in range(20):
                team = rng.choice("ab")
                file, before = copy.deepcopy(files[team]), now
                for _ in range(rng.randint(1, 4)):
                    self.edit(rng, team, file)
                text = yaml.dump(file)
                story = f"seed {seed}: {text} onto {before}"
                planned = self.apply(text, "--dry-run -o json")
                plan = json.loads(planned.out) if planned.code in (0, 3) else None
                outcome = "refused" if plan is None else "confirmed" if plan["effects"] else "made"
                outcomes.add(outcome)
                if outcome != "made":
                    self.assertIn(self.apply(text, "" if plan else "--yes").code, (1, 2), story)
                    self.assertEqual(self.json("export " + scope), before, story)
                if plan is None:
                    continue
                made = self.apply(text, "--yes" * bool(plan["effects"]))
                self.assertEqual(made.code, 0, f"{made} {story}")
                files[team], now = file, self.json("export " + scope)
                kept = {re.match(r"keep \w+ \w+/([^:]+)", line)[1] for line in plan["kept"]}
                wanted, found = self.entries(before) | self.entries(file), self.entries(now)
                for key in wanted | found:
                    if key[1] not in kept:
                        self.assertEqual(found[key], wanted[key], f"{key} {story}")
                for queue in now.get("queues", {}).values():
                    if letters := now["topics"].get(queue.get("settings", {}).get(LETTERS)):
                        self.assertIn(TAKES_LETTERS, letters.get("settings", ()), story)
                again = self.done(self.apply(text)).out.decode()
                self.assertRegex(again, "^(keep .*\n)+$" if kept else "^no changes\n$", story)
                self.assertEqual(self.out("apply -", json.dumps(now).encode()), "no changes\n", story)
        self.assertEqual(outcomes, {"refused", "confirmed", "made"})


class TeamsTest(SecureTest):
    def test_a_name_beyond_the_prefix_stops_every_change(self):
        self.secrets.add_user(
            "pay", "prn::/scope:s/stream:pay*,READ_UPDATE;prn::/scope:s/reader-group:pay*,READ_UPDATE;"
        )
        controller = self.secure_server().controller

        def apply(names, user, **sections):
            text = json.dumps({"scope": "s", "streams": dict.fromkeys(names), **sections})
            return self.secrets.run(controller, "apply", "-", stdin=text.encode(), user=user)

        self.done(apply((), "admin"))
        self.refused(apply(("pay1", "shop"), "pay"), 1, "user 'pay' needs")
        self.assertEqual(self.done(apply(("pay1",), "pay")).out, b"create stream s/pay1\n")
        self.assertEqual(self.done(apply(("pay1",), "pay")).out, b"no changes\n")
        topics, queue = dict.fromkeys(("payin", "paydead")), {"topics": ["payin"]}
        self.done(apply((), "pay", topics=topics, queues={"payq": queue}))
        with_letters = apply((), "pay", topics=topics, queues={"payq": queue | {"dead-letters": "paydead"}})
        self.assertEqual((with_letters.code, with_letters.out), (1, b""), with_letters)
        self.assertIn("user 'pay' needs", with_letters.err)


class LimitsTest(SystemTest):
    def refusal(self, text, size=None, piped=False):
        """Returns the error, and the most memory in KiB."""
        file = Path(self.path("file.yaml"))
        file.write_text(text)
        os.truncate(file, size or len(text))
        nowhere = f"127.0.0.1:{reserve_port()}"
        with (
            subprocess.Popen(["cat", file if piped else os.devnull], stdout=subprocess.PIPE) as cat,
            spawn(
                "apply", "-" if piped else file, controller=nowhere, stdin=cat.stdout, stderr=subprocess.PIPE, text=True
            ) as process,
        ):
            error = process.stderr.read()
            _, status, usage = os.wait4(process.pid, 0)
        self.assertEqual(os.waitstatus_to_exitcode(status), 2, error)
        return error, usage.ru_maxrss

    def test_a_file_beyond_a_limit_is_refused_before_it_is_built(self):
        def bomb(levels, leaf="x"):
            return f"a0: &a0 {leaf}\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 10}]\n" for n in range(levels))

        _, least = self.refusal("")
        for text, size, message in (
            (bomb(9), None, ":7: with its aliases expanded"),
            (bomb(4, "x" * 100_000), None, ":4: with its aliases expanded"),
            (("---\n" + bomb(5)) * 1000, None, ":34: with its aliases expanded"),
            ("[" + "a," * 600_000, None, ":1: with its aliases expanded"),
            ("[" * 60_000, None, ":1: the file nests more than 16 levels"),
            ("".join(f"- &a{n} x\n" for n in range(50_000)), None, ":10001: the document has more than 10,000 anchors"),
            ("".join(f"%TAG !t{n}! x\n" for n in range(50_000)), None, "too many %TAG"),
            ("", 1 << 30, "larger than 64 MiB"),
        ):
            with self.subTest(message):
                # A parser that went on would report this line.
                error, memory = self.refusal(text + "\n\t}", size)
                self.assertIn(message, error)
                self.assertLess(memory - least, 12 * 1024)
        error, memory = self.refusal("", 1 << 30, piped=True)
        self.assertIn("larger than 64 MiB", error)
        self.assertLess(memory - least, 12 * 1024)
        self.assertIn(":60001: unknown key 'last'", self.refusal(f"#{'x' * 99}\n" * 60_000 + "last: 1", piped=True)[0])


if __name__ == "__main__":
    unittest.main()
