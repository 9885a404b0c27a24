# SPDX-License-Identifier: Apache-2.0
"""Creates and changes topics from the command line, and uses them as streams."""

import json
import os
import re
import subprocess
import unittest
from pathlib import Path
from urllib.request import Request, urlopen

from lib.harness import MILLRACE, PATIENCE_S, SystemTest, run, wait_for
from lib.rest_client import Rest

TOPIC = "s/my_topic"


def lines(begin, end):
    return b"".join(b"%d %s\n" % (number, b"x" * 90) for number in range(begin, end))


class TopicTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.running = self.server("--retention-period-seconds", "1")
        self.out("scope", "create", "s")
        self.assertEqual(self.out("stream", "create", TOPIC, "--partitions", "3"), b"topic s/my_topic created\n")

    def cli(self, *arguments, stdin=b""):
        return run(*arguments, controller=self.running.controller, stdin=stdin)

    def out(self, *arguments, stdin=b""):
        return self.done(self.cli(*arguments, stdin=stdin)).out

    def json(self, *arguments):
        return json.loads(self.out(*arguments, "--output", "json"))

    def offsets(self):
        """The sums of the partitions' start and end offsets."""
        partitions = self.json("stream", "describe", TOPIC)["topic"]["partitions"]
        return tuple(sum(one[name] for one in partitions) for name in ("start_offset", "end_offset"))

    def assert_reads(self, wanted, *options):
        self.assertCountEqual(self.out("read", *options).splitlines(), wanted.splitlines())

    def test_a_topic_works_as_a_stream(self):
        self.out("write", TOPIC, "--key-field", "1", stdin=lines(0, 100))
        self.out("write", TOPIC, "--key-field", "1", "--atomic", "-", stdin=lines(100, 150))
        self.assert_reads(lines(0, 150), "s/my.topic", "--save-position", self.path("position"))
        self.out("write", TOPIC, "--key-field", "1", stdin=lines(150, 160))
        self.out("stream", "truncate", TOPIC, "--at", "@" + self.path("position"))
        self.running.kill()
        self.running = self.server()
        self.assert_reads(lines(150, 160), TOPIC)
        self.assertEqual(self.offsets(), (150, 160))
        self.out("group", "create", "s/g", "my_topic")

        self.out("stream", "create", "s/plain")
        listed = {one["stream"]: one for one in self.json("stream", "list")["streams"]}
        self.assertLessEqual({"topic": "my_topic", "partitions": 3, "offsets": 10}.items(), listed["my.topic"].items())
        self.assertNotIn("topic", listed["plain"])
        self.assertRegex(self.out("stream", "list"), rb"TOPIC +PARTITIONS +OFFSETS\n.* my_topic +3 +10\n.* - +- +-\n")
        self.out("stream", "seal", TOPIC)
        self.assertRegex(
            self.out("stream", "describe", TOPIC), rb"topic my_topic: 3 partitions\n.*Kafka's hash\nPARTITION"
        )
        self.assertEqual(self.offsets(), (150, 160))
        self.out("stream", "delete", TOPIC)
        self.assertNotIn(b"TOPIC", self.out("stream", "list"))
        self.out("stream", "create", TOPIC, "--partitions", "1")
        self.assertEqual(self.offsets(), (0, 0))
        self.out("scope", "delete", "s", "--recursive")

    def test_settings_take_effect(self):
        # The events come first, so that one round of retention makes the only cut, and none overtakes the read.
        self.out("write", TOPIC, "--key-field", "1", stdin=lines(100, 400))
        changed = self.json(
            "stream", "update", TOPIC, "--set", "retention.ms=86400000", "--set", "retention.bytes=1000"
        )
        self.assertEqual(changed["retention"]["keep_at_least_ms"], 86400000)
        wait_for(lambda: self.offsets()[0] >= 265, "retention by size", pause_s=0.3)
        self.assertGreaterEqual(len(self.out("read", TOPIC).splitlines()), 30)

        changed = self.json("stream", "update", TOPIC, "--retention", "7d")
        self.assertEqual(changed["topic"]["settings"], {"retention.ms": "604800000"})
        changed = self.json("stream", "update", TOPIC, "--set", "cleanup.policy=compact")
        self.assertEqual(changed["retention"], {"type": "none"})
        self.refused(self.cli("stream", "truncate", TOPIC, "--at", "tail"), 1, "cleanup.policy")
        self.refused(self.cli("write", TOPIC, stdin=b"no key\n"), 1, "key")
        changed = self.json("stream", "update", TOPIC, "--unset", "cleanup.policy")
        self.assertEqual(changed["retention"]["keep_at_least_ms"], 604800000)
        self.out("write", TOPIC, stdin=b"no key\n")

    def test_a_compacted_topic_with_records_is_copied_instead_of_grown(self):
        def write(name, records):
            self.out("write", name, "--framing", "json", stdin="\n".join(map(json.dumps, records)).encode())

        def apply(name, policy, *options):
            text = f"scope: s\ntopics: {{{name}: {{partitions: 5, settings: {{cleanup.policy: {policy}}}}}}}"
            return self.cli("apply", "-", *options, stdin=text.encode())

        self.out("stream", "update", TOPIC, "--set", "cleanup.policy=compact")
        self.out("stream", "update", TOPIC, "--partitions", "4")
        keys = [f"k{number}" for number in range(60)]
        self.out("stream", "create", "s/plain", "--partitions", "1")
        for name in (TOPIC, "s/plain"):
            write(name, [{"key": key, "payload": "secret"} for key in keys] + [{"key": "k0", "null": True}])
        for name in ("my_topic", "plain"):
            for options in ((), ("--dry-run",)):
                self.refused(apply(name, "compact", *options), 1, "would keep its old value")
        rest = Rest(self.running.http)
        refusal = rest("setPartitions", {"partitions": 5}, 412, scope="s", stream="my_topic")["message"]
        self.refused(self.cli("stream", "update", TOPIC, "--partitions", "5"), 1, refusal)

        script = 'PATH="${0%/*}:$PATH"; ' + re.search("'(millrace .*)'", refusal)[1]
        environment = {**os.environ, "MILLRACE_CONTROLLER": self.running.controller}
        subprocess.run(["sh", "-c", script, MILLRACE], env=environment, check=True, timeout=PATIENCE_S)
        write("s/my_topic-5", [{"key": key, "null": True} for key in keys[2:]])
        self.out("storage", "erase")
        copied = map(json.loads, self.out("read", "s/my_topic-5", "--framing", "json").splitlines())
        self.assertEqual([record["key"] for record in copied if not record.get("null")], ["k1"])
        self.done(apply("my_topic", "delete", "--yes"))

    def test_a_setting_that_does_not_apply_says_so_where_it_is_set_and_shown(self):
        notes = {
            "max.message.bytes=9000000": "a record still has at most 8 MiB",
            "compression.type=uncompressed": "no effect: a batch keeps",
            "min.insync.replicas=2": "no effect",
            "delete.retention.ms=5": "no effect without compact",
        }
        options = [f"--set={setting}" for setting in (*notes, "retention.ms=9000000")]
        settings = dict(setting.split("=") for setting in notes)
        file = json.dumps({"scope": "s", "topics": {"applied": {"settings": settings}}}).encode()
        said = [
            self.done(self.cli("stream", "create", "s/t", "--partitions", "1", *options)).err,
            self.out("stream", "update", TOPIC, *options).decode(),
            self.cli("apply", "-", "--dry-run", stdin=file).err,
            json.dumps(self.json("stream", "describe", "s/t")["topic"]["setting_notes"]),
        ]
        for path, body in (("s", {"name": "u", "partitions": 1}), ("s/u/settings", {})):
            url = f"http://{self.running.http}/api/v1/topics/{path}"
            data = json.dumps(body | {"settings": settings}).encode()
            with urlopen(Request(url, data, {"Content-Type": "application/json"})) as reply:
                said.append(" ".join(reply.headers.get_all("Warning")))
        for text in said:
            for setting, note in notes.items():
                self.assertRegex(text, setting.split("=")[0] + r"\S* .?" + note)
            self.assertNotRegex(text, r"[ \"]retention.ms\S* .?no effect")

        options = ("--set=share.heartbeat.interval.ms=20000", "--set=consumer.session.timeout.ms=7000")
        for text in (
            self.done(self.cli("group", "create", "s/q", "--stream", "s/t", "--share", *options)).err,
            self.done(self.cli("group", "update", "s/q", *options)).err,
            self.out("group", "describe", "s/q").decode(),
            json.dumps(self.json("group", "describe", "s/q")["setting_notes"]),
        ):
            self.assertRegex(text, "heartbeat.interval.ms.*at most a third of share.session.timeout.ms")
            self.assertRegex(text, "consumer.session.timeout.ms.*no effect on a share group")

    def test_refusals_name_their_cause(self):
        self.out("stream", "create", "s/a.b")
        create, update = ("stream", "create"), ("stream", "update")
        compact = ("--set", "cleanup.policy=compact")
        for code, words, *command in (
            (1, "exists already", *create, TOPIC, "--partitions", "3"),
            (1, "differs only in _ and .", *create, "s/my.topic", "--partitions", "3", "--if-not-exists"),
            (1, "is no topic", *create, "s/a_b", "--partitions", "1"),
            (1, "scope create", *create, "other/t", "--partitions", "1"),
            (1, "does not scale", *create, "s/t", "--partitions", "1", "--target-rate", "5events/s", *compact),
            (2, "no topic name", *create, "s/__", "--partitions", "1"),
            (2, "SCOPE/STREAM", *create, "t", "--partitions", "1"),
            (2, "no setting 'colour'", *create, "s/t", "--partitions", "1", "--set", "colour=red"),
            (2, "--partitions", *create, "s/t", "--set", "retention.ms=5"),
            (2, "a whole number from -1", *update, TOPIC, "--set", "retention.ms=7d"),
            (1, "is no topic", *update, "s/a.b", "--set", "retention.ms=5"),
            (1, "has 3 to 192 segments", "stream", "scale", TOPIC, "--segments", "2"),
            (1, "never falls", *update, TOPIC, "--partitions", "2"),
            (1, "at most 1 partition", *update, "s/a.b", "--partitions", "2", "--yes"),
            (2, "no other change", *update, TOPIC, "--partitions", "4", *compact),
            (2, "no topic has this name", "stream", "delete", "s/a_b", "--seal"),
        ):
            with self.subTest(command):
                self.refused(self.cli(*command), code, words)
        ids = ",".join(str(one["id"]) for one in self.json("stream", "describe", TOPIC)["segments"])
        self.refused(self.cli("stream", "scale", TOPIC, "--merge", ids), 1, "cross the border")
        self.assertFalse(self.json(*create, TOPIC, "--partitions", "1", "--if-not-exists")["created"])
        self.assertEqual(self.out("stream", "list", "s"), b"a.b\nmy.topic\n")

    def test_the_subject_has_the_exact_name(self):
        Path(self.path("long.avsc")).write_text('"long"')
        self.out("schema", "register", "s/my.topic", self.path("long.avsc"))
        self.assertIn(b"my_topic-value", self.out("schema", "list", "s"))
        self.out("write", TOPIC, "--schema", stdin=b"7\n")
        self.assertEqual(self.out("read", TOPIC, "--decode"), b'{"value":7}\n')


if __name__ == "__main__":
    unittest.main()
