# SPDX-License-Identifier: Apache-2.0
"""Runs random commands as users with random rights, first as a dry run and then for real."""

import collections
import os
import random
import re
import unittest

from lib import SCALE
from lib.rest_client import Rest
from lib.secure import SecureTest

# <a|b> stands for a or b.
STREAM = "s/<web|log|orders|jobs>"
TOPIC = "<orders|jobs|jobs|web>"
GROUP = "s/<indexer|mail|app>"
COMMANDS = (
    f"stream delete {STREAM} <|--seal>",
    f"stream truncate {STREAM} --at <tail|tail|2020-01-01T00:00Z>",
    f"stream update {STREAM} <--retention 7d|--keep-at-most 9d|--min-segments 2|--target-rate 5MiB/s>",
    f"stream update {STREAM} <--set cleanup.policy=compact|--unset cleanup.policy|--set retention.ms=86400000>",
    f"stream update {STREAM} --partitions <1|2|3>",
    f"group delete {GROUP}",
    f"group reset {GROUP} --to <head|tail> <||--stream {TOPIC}>",
    f"group update {GROUP} <--order none|--subscriber|--set share.delivery.count.limit=<1|7>|--dead-letters {TOPIC}>",
    f"group update s/mail <--add-topic {TOPIC}|--remove-topic {TOPIC}|--add-topic jobs --remove-topic orders>",
    f"group retry {GROUP}",
    "table delete s/<prices|prices|none>",
    "bookmark delete s/<mark|mark|none>",
    "schema delete s/<web|log> <|--permanent> <|--version <1|2|latest>>",
    "scope delete <s|s|t|none> <||--recursive>",
)
# These bring back what the commands have deleted, and may fail.
SETUP = (
    "scope create <s|t>",
    "stream create s/<web|log>",
    "stream create s/<orders|jobs> --partitions 1",
    "write s/<web|orders>",
    "group create s/indexer web",
    "group create s/mail orders --share",
    "group reset s/app --kafka --stream orders --to head",
    "read s/web --count 1 --bookmark mark",
    "table create s/prices",
    "schema register s/web - --type avro",
)
RULES = (
    "prn::/,<READ|READ|READ_UPDATE>",
    "prn::/scope:s,<READ|READ|READ_UPDATE>",
    "prn::/scope:s/<*|*|stream:*|stream:web|reader-group:*>,READ",
    "prn::/scope:s/<*|stream:*|stream:orders|reader-group:*|reader-group:mail>,READ_UPDATE",
)
# Times of day, ages and rates.
MEASURED = re.compile(r'\b\d{13}\b|"\w*(second|age|lag_ms)\w*": ?[^,}]+')
CHOICE = re.compile(r"<([^<>]*)>")


class DryRunTest(SecureTest):
    def choose(self, text):
        while CHOICE.search(text):
            text = CHOICE.sub(lambda found: self.random.choice(found[1].split("|")), text)
        return text

    def cli(self, line, user="admin"):
        return self.secrets.run(self.controller, *line.split(), user=user, stdin=b'"string"\n')

    def set_up(self):
        for line in SETUP:
            found = CHOICE.search(line)
            for choice in found[1].split("|") if found else [""]:
                self.cli(CHOICE.sub(choice, line))

    def state(self):
        """Everything that the commands can change."""
        paths = ["/v1/scopes", "/v1/scopes/s/streams?showInternalStreams=true", "/api/v1/subjects"]
        paths += [f"/api/v1/streams/s/{name}" for name in ("web", "log", "orders", "jobs")]
        paths += ["/api/v1/groups/s/indexer", *(f"/api/v1/kafka-groups/s?group={it}" for it in ("mail", "app"))]
        paths += ["/api/v1/bookmarks/s/mark", "/api/v1/tables/s/prices"]
        return {path: MEASURED.sub("", self.rest.send("GET", path).body.decode()) for path in paths}

    def test_a_dry_run_changes_nothing_and_agrees_with_the_command(self):
        self.random = random.Random(int(os.environ.get("MILLRACE_SEED", "1")))
        users = {f"user{number}": self.choose(";".join(RULES)) for number in range(6)}
        for user, rules in users.items():
            self.secrets.add_user(user, rules)
        server = self.secure_server()
        self.controller = server.controller
        self.rest = Rest(server.http, self.secrets.tls(), self.secrets.basic("admin"))
        outcomes = collections.Counter()
        for step in range(80 * SCALE):
            if step % 10 == 0:
                self.set_up()
            if self.random.randrange(10) == 0:
                self.cli(self.choose(f"stream seal {STREAM}"))
            line = self.choose(self.random.choice(COMMANDS))
            user = self.random.choice([self.random.choice(list(users)), "admin"])
            with self.subTest(line, step=step, rules=users.get(user)):
                before = self.state()
                dry = self.cli(line + " --dry-run", user)
                for path, after in self.state().items():
                    self.assertEqual(after, before[path], path)
                real = self.cli(line + " --yes", user)
                # The server has made this retry, and the exit code reports what it has found.
                if "in its topics any more" in real.err:
                    real.code = 0
                self.assertEqual(dry.code, real.code, (dry, real))
                if real.code != 0:
                    self.assertIn(dry.err.splitlines()[-1].partition(": ")[2], real.err)
                outcomes["done" if real.code == 0 else "denied" if " needs " in real.err else "refused"] += 1
        self.assertGreater(min(outcomes[kind] for kind in ("done", "denied", "refused")), 5, outcomes)


if __name__ == "__main__":
    unittest.main()
