# SPDX-License-Identifier: Apache-2.0
"""Each kind of program runs with its one grant and without a refusal, and stops when its user is removed."""

import json
import os
import re
import shlex
import unittest
from pathlib import Path

from lib.harness import MILLRACE, run, wait_for
from lib.http_events import Stream
from lib.kafka import KafkaCase
from lib.rest_client import Rest
from lib.secure import Secrets
from lib.state_workers import WORKER

GRANTS = {
    "producer": "--append s/t",
    "reader": "--consume s/t --group s/readers",
    "copier": "--consume s/t --group s/mark",
    "mailer": "--consume s/t --group s/mail",
    "counter": "--worker s/g,in=t,out=results,table=states",
    "consumer": "--consume s/t --group s/classic",
    "browser": "--consume s/t",
    "intern": "--read s/t --read-table s/states",
}


class GrantsTest(KafkaCase):
    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))
        for user, options in GRANTS.items():
            self.secrets.add_user(user, "")
            self.edit_users(f"millrace user grant {user} {options}")
        self.running = self.kafka_server("--kafka-scope", "s", "--kafka-group-delay-seconds", "0")
        self.create_topic("t", 1, scope="s")
        self.cli("stream", "create", "s/results")
        self.cli("group", "create", "s/g", "t")
        self.cli("group", "create", "s/mail", "--stream", "t", "--share")

    def edit_users(self, command):
        self.done(run(*shlex.split(command)[1:], "--users-file", str(self.secrets.users)))

    def act(self, user, command, **options):
        return self.secrets.run(self.controller, *shlex.split(command), user=user, **options)

    def start(self, user, *command):
        variables = {"MILLRACE_PROFILE": str(self.secrets.profile(user)), "MILLRACE_CONTROLLER": self.controller}
        return self.program(user, command, env=os.environ | variables)

    def audited(self, name):
        path = Path(self.path(f"data/audit/{name}.jsonl"))
        return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []

    def state(self):
        return self.act("admin", "table get s/states k").out.strip()

    def test_programs_run_until_their_users_are_removed(self):
        login = {"sasl.mechanism": "PLAIN", "sasl.username": "consumer"}
        login |= {"sasl.password": self.secrets.passwords["consumer"], "auto.offset.reset": "earliest"}
        tls = {"security.protocol": "sasl_ssl", "ssl.ca.location": self.secrets.pem}
        kcat = ("kcat", "-u", "-b", self.brokers, "-F", self.properties("kcat.conf", login | tls))
        readers = [
            self.start("reader", MILLRACE, "read", "s/t", "--group", "readers", "--follow"),
            self.start("copier", MILLRACE, "read", "s/t", "--bookmark", "mark", "--follow"),
            self.start("mailer", MILLRACE, "work", "s/mail", "--", "cat"),
            self.start("consumer", *kcat, "-G", "classic", "t"),
        ]
        worker = self.start("counter", WORKER, self.controller, "65536")
        self.done(self.act("producer", "write s/t --key k", stdin=b"k 1\n"))
        for reader in readers:
            reader.wait_for(lambda reader=reader: b"k 1" in reader.out.read_bytes(), "the first event")
        worker.wait_for(lambda: self.state() == b"1", "the state")
        rest = Rest(self.running.http, self.secrets.tls(), self.secrets.basic("browser"))
        follower = Stream(rest, "t", scope="s").follow(**{"from": "head"})
        self.addCleanup(follower.close)
        self.assertEqual(follower.event()["text"], "k 1")
        for user, group in (("reader", "readers"), ("mailer", "mail"), ("counter", "g"), ("consumer", "classic")):
            self.done(self.act(user, f"group describe s/{group}"))

        programs = set(GRANTS) - {"intern"}
        wait_for(
            lambda: {line["user"] for line in self.audited("streams") if line["object"] == "s/t"} >= programs,
            "the audit log's lines",
        )
        self.assertGreaterEqual({line["user"] for line in self.audited("logins")}, programs)
        self.assertEqual(self.audited("refusals"), [])
        self.assertNotIn("refuse", Path(self.running.log_path).read_text())

        self.refused(self.act("intern", "group erase-key s/g k --dry-run"), 1, "--group s/g")
        self.edit_users("millrace user grant intern --group s/g")
        wait_for(lambda: "--write-table s/states" in self.act("intern", "group erase-key s/g k --dry-run").err, "it")
        self.done(self.act("counter", "group erase-key s/g k --dry-run"))

        for user in programs:
            self.secrets.remove_user(user)
        for user in programs:
            self.secrets.wait_for_login(self.controller, user, works=False)
        # Kafka's port is the last to notice.
        wait_for(lambda: "whose user has changed" in Path(self.running.log_path).read_text(), "the Kafka port")
        self.cli("write", "s/t", "--key", "k", stdin=b"k 2\n")
        for program in (*readers[:3], worker):
            self.assertNotEqual(program.process.wait(60), 0, program.name)
        self.assertEqual([reader.name for reader in readers if b"k 2" in reader.out.read_bytes()], [])
        self.assertNotIn("k 2", str(list(iter(follower.next, None))))
        self.assertEqual(self.state(), b"1")

    def test_a_reader_gets_into_no_group_of_another(self):
        self.cli("write", "s/t", "--key", "k", stdin=b"k 1\n")
        for command in (
            "work s/mail --until-idle 0.1 -- cat",
            "group reset s/mail --to tail",
            "group delete s/mail",
            "group reset s/g --to tail",
            "group delete s/g",
            "read s/t --group g --count 1",
        ):
            refusal = self.act("intern", command)
            self.refused(refusal, 1, "cannot ", "is not the owner")
        self.assertEqual(self.cli("work", "s/mail", "--until-idle", "0.1", "--", "cat"), b"k 1")
        self.done(self.act("intern", "group describe s/g"))
        self.edit_users(re.search(r"`(millrace user grant .*?)`", refusal.err)[1])
        wait_for(lambda: self.act("intern", command).out == b"k 1\n", "the printed grant")

        for user, sees_totals in (("intern", False), ("admin", True)):
            _, text = self.secrets.get(self.running.http, "/api/v1/streams/s/t/storage", self.secrets.basic(user))
            self.assertEqual(json.loads(text)["containers"] > 0, sees_totals)


if __name__ == "__main__":
    unittest.main()
