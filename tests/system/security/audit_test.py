# SPDX-License-Identifier: Apache-2.0
"""The audit log and the log in JSON, as jq reads them."""

import http.client
import json
import os
import subprocess
import threading
import unittest
from contextlib import closing
from pathlib import Path

from lib.harness import SystemTest, run, wait_for
from lib.raw_calls import OK, UNAVAILABLE, Http2, field
from lib.raw_frames import Refused
from lib.rest_client import Rest
from lib.schemas import body_of, record
from lib.secure import Authority, SecureTest, basic, owner_of


def jq(program, path):
    done = subprocess.run(["jq", "-c", program, path], capture_output=True, text=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


class SecureAuditTest(SecureTest):
    def test_changes_refusals_and_users_have_lines_without_secrets(self):
        secrets, changes, refusals = self.secrets, self.path("audit/changes.jsonl"), self.path("audit/refusals.jsonl")
        secrets.add_user("ann", owner_of("shop"))
        secrets.add_user("bob", "prn::/scope:other,READ")
        server = self.secure_server("--audit-dir", self.path("audit"), "--log-format", "json")
        admin, ann, bob = (Rest(server.http, secrets.tls(), secrets.basic(user)) for user in ("admin", "ann", "bob"))
        orders = {"scope": "shop", "stream": "orders"}
        admin("createScope", {"scopeName": "shop"})
        admin("createScope", {"scopeName": "shop"}, 409)
        self.done(secrets.run(server.controller, "stream", "create", "shop/orders", user="ann"))
        ann("appendEvents", b"private event", **orders)
        ann("updatePolicies", {"retention": {"type": "size", "keep_at_least_bytes": 4321}}, **orders)
        ann("registerSchema", body_of(record(("private_field", "long"))), scope="shop", subject="orders-value")
        ann("registerSchema", body_of(record(("private_too", "long"))), 409, scope="shop", subject="orders-value")
        self.done(secrets.run(server.controller, "storage", "flush"))
        self.assertEqual(
            jq('select(.peer | startswith("127.0.0.1:")) | [.user, .action, .object, .result]', changes),
            [
                ["admin", "createScope", "shop", "done"],
                ["admin", "createScope", "shop", "failed"],
                ["ann", "createStream", "shop/orders", "done"],
                ["ann", "updateStream", "shop/orders", "done"],
                ["ann", "changeSchemas", "shop/orders-value", "done"],
                ["ann", "changeSchemas", "shop/orders-value", "failed"],
                ["admin", "change", "cluster", "done"],
            ],
        )
        self.assertIn("4321", jq('select(.action == "updateStream") | .detail', changes)[0])

        bob("deleteStream", status=403, **orders)
        bob("readPage", status=403, **orders)
        self.assertEqual(bob.send("GET", "/metrics").status, 403)
        self.assertEqual(bob.send("GET", "/health").status, 200)
        for user in ("ann", secrets.passwords["ann"]):
            Rest(server.http, secrets.tls(), basic(user, "private guess"))("whoAmI", status=401)
        with self.assertRaises(OSError):
            secrets.get(server.http, "/metrics", certificate=Authority(self.path("another")).issue("ann"))
        with (
            closing(secrets.frames(server.segmentstore, secrets.delegation("prn::/scope:other/stream:x"))) as frames,
            self.assertRaises(Refused),
        ):
            frames.create("shop/orders/9.#epoch.0")
        wanted = [
            ["bob", "deleteStream", "shop/orders"],
            ["bob", "readEvents", "shop/orders"],
            ["bob", "readMetrics", None],
            ["ann", "login", None],
            ["(unknown)", "login", None],
            [None, "login", None],
        ]
        wait_for(lambda: "useDataPort" in jq(".action", refusals), "the data port's refusal", pause_s=0.2)
        self.assertEqual(jq("[.user, .action, .object]", refusals)[:-1], wanted)

        def users():
            return jq('select(.peer == "users file") | [.action, .object]', changes)

        secrets.remove_user("bob")
        wait_for(lambda: len(users()) == 4, "the removal's line", pause_s=0.2)
        self.assertEqual(server.terminate(), 0)
        secrets.remove_user("ann")
        secrets.add_user("ann", owner_of("shop"))
        server.start()
        wait_for(lambda: len(users()) > 4, "the line of the edit while the server was down", pause_s=0.2)
        self.assertEqual(server.terminate(), 0)
        added = [["addUser", user] for user in ("admin", "ann", "bob")]
        self.assertEqual(users(), [*added, ["removeUser", "bob"], ["changeUser", "ann"]])
        self.assertEqual(jq(".detail", changes)[-1], "password changed")
        text = "".join(file.read_text() for file in Path(self.path("audit")).iterdir())
        self.assertEqual(secrets.leaks_in(text), [])
        self.assertNotIn("private", text)
        failed = jq('select(.message == "authentication failed") | [.level, .user]', server.log_path)
        self.assertEqual(failed, [["warn", "ann"], ["warn", "(unknown)"]])


class OpenAuditTest(SystemTest):
    def test_every_change_that_a_kill_has_let_through_has_one_line(self):
        server = self.server("--audit-dir", self.path("audit"))
        rest, answered = Rest(server.http), set()

        def create(prefix):
            try:
                for number in range(100_000):
                    rest("createScope", {"scopeName": f"{prefix}{number}"})
                    answered.add(f"{prefix}{number}")
            except OSError, http.client.HTTPException:
                pass

        for life in range(2):
            threads = [threading.Thread(target=create, args=(f"{letter}{life}-",)) for letter in "abcd"]
            for thread in threads:
                thread.start()
            wait_for(lambda: len(answered) > 30 * (life + 1), "some changes")
            server.kill()
            for thread in threads:
                thread.join()
            server.start()
        lines = jq("[.object, .result]", self.path("audit/changes.jsonl"))
        results = dict(lines)
        self.assertEqual(len(results), len(lines))
        self.assertLessEqual({each["scopeName"] for each in rest("listScopes")["scopes"]}, set(results))
        self.assertEqual({results[name] for name in answered}, {"done"})

    @unittest.skipUnless(os.geteuid() == 0, "needs root to mount a file system")
    def test_a_full_disk_delays_lines_and_then_refuses_changes(self):
        disk = Path(self.path("disk"))
        disk.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", disk]).returncode != 0:
            self.skipTest("no file system can be mounted here")
        self.addCleanup(subprocess.run, ["umount", "-l", disk], check=True)
        server = self.server("--audit-dir", str(disk / "audit"))
        with self.assertRaises(OSError), (disk / "others").open("wb", buffering=0) as others:
            while True:
                others.write(bytes(4096))
        with closing(Http2(server.controller)) as calls:
            replies = [calls.call("createScope", field(1, f"s{number}")) for number in range(513)]
        self.assertEqual([reply.status for reply in replies], [OK] * 512 + [UNAVAILABLE])
        self.assertIn("the audit log cannot be written", server.get("/health")[1])
        self.assertEqual(server.metrics()["millrace_audit_unwritten_count"], 512)
        rest = Rest(server.http)
        rest("getScope", status=404, scope="s512")
        (disk / "others").unlink()
        wait_for(lambda: server.metrics()["millrace_audit_unwritten_count"] == 0, "the lines", pause_s=0.2)
        (disk / "audit/changes.jsonl").rename(disk / "old")
        wait_for(lambda: rest.ask("deleteScope", scope="s0").status == 204, "a change")
        self.assertEqual(jq(".result", disk / "old"), ["done"] * 512)
        self.assertEqual(jq("[.user, .action]", disk / "audit/changes.jsonl"), [[None, "deleteScope"]])

    def test_a_second_server_is_refused_in_json(self):
        self.server("--audit-dir", self.path("audit"))
        options = ("--data-dir", self.path("other"), "--audit-dir", self.path("audit"), "--log-format", "json")
        ports = ("--controller-port", "0", "--segmentstore-port", "0", "--http-port", "0")
        refused = run("standalone", *options, *ports)
        last = [json.loads(line) for line in refused.err.splitlines()][-1]
        self.assertEqual((refused.code, last["level"], last["message"]), (1, "error", "the server exits"))
        self.assertIn("audit-dir", last["reason"])


if __name__ == "__main__":
    unittest.main()
