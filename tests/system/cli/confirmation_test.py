# SPDX-License-Identifier: Apache-2.0
"""Commands that delete data or skip a backlog: their question at a terminal, --yes and --dry-run."""

import json
import re
import shlex
import unittest

from lib.harness import SystemTest, run
from lib.rest_client import Rest
from lib.terminals import run_at_terminal

# Each event takes 100 bytes with its header.
EVENTS = b"".join(b"%092d\n" % number for number in range(9))


class ConfirmationTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.running = self.server()
        self.controller = self.running.controller
        self.out("scope create s")
        self.out("stream create s/web")
        self.out("write s/web", stdin=EVENTS)
        self.out("group create s/indexer web")

    def cli(self, line, stdin=b""):
        return run(*shlex.split(line), controller=self.controller, stdin=stdin)

    def out(self, line, stdin=b""):
        return self.done(self.cli(line, stdin)).out.decode()

    def typed(self, line, answer, meanwhile=None):
        return run_at_terminal(*shlex.split(line), controller=self.controller, answer=answer, meanwhile=meanwhile)

    def unread(self):
        return json.loads(self.out("group describe s/indexer -o json"))["unread_bytes"]

    def add_topic(self):
        self.out("stream create s/my_orders --partitions 1")
        self.out("write s/my_orders --key k", stdin=EVENTS)
        self.out("group create s/mail my_orders --share --subscriber")

    def test_a_dry_run_and_a_refusal_show_the_loss_and_change_nothing(self):
        self.add_topic()
        self.out("scope create other")
        self.out("group create other/audit s/web")
        self.out("read s/web --count 3 --bookmark mark")
        self.out("read s/web --count 3 --save-position " + self.path("third"))
        self.out("table create s/prices")
        self.out("table put s/prices apple 1")
        self.out("schema register s/web - --type avro", stdin=b'"string"')
        readers = ("s/indexer, with 900 B unread", "group other/audit", "bookmark s/mark, with 600 B unread")
        queue = "queue s/mail, with 9 unread records"
        cases = {
            "stream delete s/web --seal": ("deletes stream s/web with 900 B", *readers),
            "stream truncate s/web --at tail": ("deletes 900 B of stream s/web", *readers),
            f"stream truncate s/web --at @{self.path('third')}": ("deletes 300 B of stream s/web, which has 900 B",),
            "stream update s/web --retention 200B": ("about 700 B of its 900 B", *readers),
            "stream update s/web --keep-at-most 1h": ("at most 1h: about 0 B of its 900 B",),
            "stream update s/my_orders --retention 1B": ("at least 1B", queue),
            "stream update s/my_orders --set retention.ms=5000": ("at least 5s", queue),
            "stream update s/my_orders --set cleanup.policy=compact": ("each key's newest record", queue),
            "scope delete s --recursive": ("s/prices with 1 entry", "deletes schema s/web-value", queue, *readers),
            "table delete s/prices": ("deletes table s/prices with 1 entry",),
            "bookmark delete s/mark": ("600 B unread",),
            "schema delete s/web --permanent": ("1 version of web-value permanently",),
            "group delete s/indexer": ("deletes group s/indexer, with 900 B unread",),
            "group delete s/mail": ("deletes " + queue,),
            "group reset s/indexer --to tail": ("skips 900 B and repeats 0 B",),
            "group reset s/indexer --to 2999-01-01T00:00Z": ("skips 900 B",),
            "group reset s/indexer --to current --stream my_orders": ("leaves s/web with 900 B unread",),
            "group reset s/mail --to tail": ("skips 9 records",),
            "group update s/mail --set millrace.share.subscriber=false": ("ends the wait of retention for " + queue,),
        }
        views = ("stream describe s/web", "stream describe s/my_orders", "group list", "bookmark list", "table list")
        before = [self.out(view) for view in (*views, "schema list s")]
        for line, parts in cases.items():
            with self.subTest(line):
                effects = "\n".join(json.loads(self.out(line + " --dry-run -o json"))["effects"])
                self.assertNotIn("may have other readers", effects)
                for part in parts:
                    self.assertIn(part, effects)
                self.refused(self.typed(line, ""), 1, effects + "\nContinue? [y/N]", "nothing has changed")
        self.assertEqual([self.out(view) for view in (*views, "schema list s")], before)

    def test_an_answer_or_yes_or_a_script_goes_ahead(self):
        ways = (lambda line: self.typed(line, "Y"), lambda line: self.typed(line + " --yes", None), self.cli)
        for way in ways:
            self.done(way("stream truncate s/web --at tail"))
            self.assertEqual(self.out("read s/web"), "")
            self.out("write s/web", stdin=EVENTS)
        self.done(self.typed("scope delete s --recursive", "yes"))
        self.refused(self.cli("scope list s"), 1, "does not exist")

    def test_an_answer_spares_the_events_that_came_after_the_question(self):
        self.add_topic()
        for line, stream, rest in (
            ("group reset s/indexer --to tail", "web", "read s/web --group indexer"),
            ("group reset s/mail --to tail", "my_orders", "work s/mail --until-idle 0 -- cat"),
            ("stream truncate s/web --at tail", "web", "read s/web"),
            ("stream truncate s/my_orders --at tail", "my_orders", "read s/my_orders"),
        ):
            with self.subTest(line):
                self.done(self.typed(line, "y", lambda: self.out(f"write s/{stream}", stdin=b"new\n")))
                self.assertEqual(self.out(rest).strip(), "new")

    def test_an_answer_spares_new_partitions_and_a_recreated_topic(self):
        self.add_topic()
        self.out("group reset s/app --kafka --stream my_orders --to head")

        def grow():
            self.out("stream update s/my_orders --partitions 4")
            self.out("write s/my_orders --key-field 1", stdin=EVENTS)

        def recreate():
            self.out("stream delete s/my_orders --seal")
            self.out("stream create s/my_orders --partitions 1")
            self.out("write s/my_orders", stdin=EVENTS)

        self.done(self.typed("group reset s/app --to tail", "y", grow))
        self.assertEqual(json.loads(self.out("group describe s/app -o json"))["lag_records"], 9)
        self.refused(self.typed("group reset s/app --to tail", "y", recreate), 1, "since the preview")
        for change in (grow, recreate):
            with self.subTest(change.__name__):
                self.done(self.typed("group reset s/mail --to tail", "y", change))
                self.assertEqual(json.loads(self.out("group describe s/mail -o json"))["lag_records"], 9)

    def test_a_reset_does_not_bring_back_a_group_that_was_deleted_after_the_question(self):
        self.add_topic()
        answered = self.typed("group reset s/mail --to tail", "y", lambda: self.out("group delete s/mail"))
        self.refused(answered, 1, "since the preview")
        self.refused(self.cli("group describe s/mail"), 1, "does not exist")

    def test_an_answer_does_not_reach_what_has_changed_since_the_question(self):
        self.add_topic()
        self.out("table create s/prices")
        self.out("read s/web --count 3 --bookmark mark")
        self.out("schema register s/web - --type avro", stdin=b'"int"')
        self.out("group reset s/app --kafka --stream my_orders --to head")
        self.out("stream create s/log")
        new_log = ("stream delete s/log --seal", "stream create s/log", "write s/log")
        for line, others, view in (
            ("stream delete s/log --seal", new_log, "stream describe s/log"),
            ("stream truncate s/log --at tail", new_log, "read s/log"),
            ("stream update s/log --retention 1B", new_log, "stream describe s/log"),
            ("stream update s/log --retention 1B", ["stream update s/log --retention 7d"], "stream describe s/log"),
            ("table delete s/prices", ["table delete s/prices", "table create s/prices"], "table list"),
            ("bookmark delete s/mark", ["bookmark delete s/mark", "read s/web --bookmark mark"], "bookmark list"),
            ("schema delete s/web --permanent", ["schema register s/web - --type avro"], "schema list s"),
            ("group reset s/indexer --to tail", ["group reset s/indexer --to head"], "group list"),
            ("group delete s/indexer", ["group delete s/indexer", "group create s/indexer web"], "group list"),
            ("group delete s/mail", ["group delete s/mail", "group create s/mail my_orders --share"], "group list"),
            ("group delete s/app", ["group reset s/app --to tail"], "group list"),
            ("scope delete s --recursive", ["stream create s/late"], "stream list s"),
            ("scope delete s --recursive", ["table delete s/prices", "table create s/prices"], "table list"),
            ("scope delete s --recursive", ["group delete s/indexer", "group create s/indexer web"], "group list"),
            (
                "scope delete s --recursive",
                ["group delete s/mail", "group create s/mail my_orders --share"],
                "group list",
            ),
            (
                "scope delete s --recursive",
                ["schema delete s/web", "schema register s/web - --type avro"],
                "schema list s",
            ),
        ):
            seen = []

            def meanwhile(others=others, view=view, seen=seen):
                for other in others:
                    self.out(other, stdin=b'"long"\n')
                seen.append(self.out(view))

            with self.subTest(line, others=others):
                cause = "belongs to an earlier stream" if "truncate" in line else "since the preview"
                self.refused(self.typed(line, "y", meanwhile), 1, cause)
                self.assertEqual([self.out(view)], seen)

    def test_a_reset_counts_the_partitions_without_an_offset(self):
        self.out("stream create s/jobs --partitions 1")
        self.out("group reset s/app --kafka --stream jobs --to head")
        self.out("stream update s/jobs --partitions 4")
        self.out("write s/jobs --key-field 1", stdin=EVENTS)
        self.assertIn("skips 9 records", self.out("group reset s/app --to tail --dry-run"))

    def test_a_dry_run_is_refused_like_the_change_of_a_queue(self):
        self.add_topic()
        for name in ("sealed", "a_b"):
            self.out(f"stream create s/{name} --partitions 1")
        self.out("stream seal s/sealed")
        Rest(self.running.http)("takeRecords", scope="s", id="mail", wait=20)
        for line, words in (
            ("group reset s/mail --to head", "--force"),
            ("group delete s/mail", "--force"),
            ("group reset s/mail --to head --force --stream web", "no topic"),
            ("group reset s/new --kafka --to head --stream missing", "missing"),
            ("group update s/mail --dead-letters web", "no topic"),
            ("group update s/mail --dead-letters a.b", "a_b"),
            ("group update s/mail --dead-letters sealed", "is sealed"),
            ("group update s/mail --set errors.deadletterqueue.topic.name=a_b", "cannot write dead letters"),
            ("group update s/mail --set errors.deadletterqueue.topic.name=my_orders", "dead letters"),
        ):
            for option in (" --dry-run", ""):
                with self.subTest(line + option):
                    self.refused(self.cli(line + option), 1, words)
        for line in ("reset s/mail --to head --force", *(f"update s/mail --dead-letters {it}" for it in ("a_b", "c"))):
            self.out(f"group {line} --dry-run")

    def test_a_dry_run_is_refused_like_the_reset_of_a_reader_group(self):
        def assert_refused_alike(options):
            dry, real = (self.cli(f"group reset s/indexer {options} {mode}") for mode in ("--dry-run", "--yes"))
            self.assertEqual((dry.code, dry.err), (1, real.err), options)

        checkpoint, position = self.path("checkpoint"), self.path("position")
        self.out("stream create s/other")
        self.out("group create s/stranger other")
        self.out(f"group checkpoint s/stranger --save {checkpoint}")
        self.out(f"read s/web --save-position {position}")
        assert_refused_alike("--to head --stream missing")
        assert_refused_alike("--to head --stream web --stream web")
        assert_refused_alike(f"--checkpoint {checkpoint}")
        self.out("stream delete s/web --seal")
        assert_refused_alike("--to head")
        self.out("stream create s/web")
        assert_refused_alike(f"--to @{position}")

    def test_a_dry_run_is_refused_like_the_truncation(self):
        self.out("stream create s/two --segments 2")
        self.out("write s/two --key-field 1", stdin=b"".join(b"%d\n" % number for number in range(10)))
        self.out("stream truncate s/two --at s/two:0.0@0,0.1@9")
        self.out("stream create s/prices --partitions 1 --set cleanup.policy=compact")
        self.out("stream seal s/web")
        for line, words in (
            ("s/two --at s/two:0.0@9,0.1@0", "the position is before its head for some keys"),
            ("s/two --at s/two:0.0@3,0.1@9", "inside an event"),
            ("s/two --at s/two:0.0@900,0.1@9", "beyond the end"),
            ("s/two --at s/two:0.0@9", "does not cover all keys"),
            ("s/prices --at tail", "Add delete to its cleanup.policy"),
            ("s/web --at tail", "sealed"),
        ):
            for option in ("--dry-run", "--yes"):
                with self.subTest(line, option=option):
                    self.refused(self.cli(f"stream truncate {line} {option}"), 1, words)

    def test_read_makes_no_reader_group_with_the_name_of_another_group(self):
        self.add_topic()
        self.out("group reset s/app --kafka --stream my_orders --to head")
        self.refused(self.cli("read s/my_orders --group mail"), 1, "is a queue", "millrace work s/mail")
        self.refused(self.cli("read s/my_orders --group app"), 1, "is a Kafka group")
        self.assertEqual(self.out("group list s"), "indexer\n")

    def test_a_reset_counts_the_backlog_of_a_recreated_stream(self):
        self.out("stream delete s/web --seal")
        self.out("stream create s/web")
        self.out("write s/web", stdin=EVENTS[:93])
        self.refused(self.typed("group reset s/indexer --to tail", "n"), 1, "skips 100 B", "[y/N]")

    def test_a_reset_names_the_dead_records_that_a_queue_forgets(self):
        self.add_topic()
        self.out("work s/mail --until-idle 0 -- sh -c 'exit 65'")
        self.refused(self.typed("group reset s/mail --to tail", "n"), 1, "and 9 dead records", "[y/N]")

    def test_a_dry_run_refuses_a_setting_for_a_stream(self):
        self.refused(self.cli("stream update s/web --set retention.ms=5 --dry-run"), 1, "no topic")

    def test_a_change_without_a_loss_has_no_question(self):
        self.out("stream update s/web --retention 7d")
        self.out("read s/web --group indexer")
        for line in ("stream update s/web --retention 30d", "stream update s/web --retention none"):
            self.done(self.typed(line, None))
        self.done(self.typed("group reset s/indexer --to head", None))
        self.assertEqual(self.unread(), 900)
        self.refused(self.typed("stream delete s/web", None), 1, "--seal")
        self.refused(self.typed("scope delete s", None), 1, "is not empty")
        for line in ("stream delete s/x --seal", "group delete s/x", "table delete s/x", "scope delete x --recursive"):
            self.refused(self.typed(line, None), 1, "does not exist")

    def test_a_reset_prints_the_way_back(self):
        self.out("read s/web --group indexer --count 4")
        reset = self.done(self.cli("group reset s/indexer --to tail"))
        self.assertEqual((reset.out, self.unread()), (b"group s/indexer reset\n", 0))
        self.out(re.search(r"to undo: millrace (.*)", reset.err)[1])
        self.assertEqual(self.out("read s/web --group indexer").encode(), EVENTS[4 * 93 :])
        self.add_topic()
        self.assertIn("\nmy_orders,0,0\n", self.done(self.cli("group reset s/mail --to tail")).err)

    def test_the_way_back_restores_the_streams_of_a_group(self):
        for name in "abc":
            self.out(f"stream create s/{name}")
            self.out(f"write s/{name}", stdin=EVENTS)
        self.out("group create s/many a b c")
        self.out("read s/a --group many --count 13")

        def streams():
            return json.loads(self.out("group describe s/many -o json"))["streams"]

        before = streams()
        for options in ("--stream a", "--stream c --stream web", "--stream web", ""):
            for line in re.findall(r"to undo: millrace (.*)", self.cli("group reset s/many --to tail " + options).err):
                self.assertEqual(self.out(line), "group s/many reset\n")
            self.assertEqual(streams(), before, options)

    def test_earlier_compaction_is_a_loss(self):
        self.add_topic()
        update = "stream update s/my_orders "
        self.out(update + "--set cleanup.policy=compact --set min.compaction.lag.ms=60000")
        for change in ("--unset min.compaction.lag.ms", "--set min.compaction.lag.ms=1", "--set delete.retention.ms=1"):
            self.refused(self.typed(update + change, "n"), 1, "compaction deletes records", "[y/N]")
        self.done(self.typed(update + "--set min.compaction.lag.ms=70000", None))
        self.out(update + "--set cleanup.policy=delete")
        self.done(self.typed(update + "--unset min.compaction.lag.ms", None))


if __name__ == "__main__":
    unittest.main()
