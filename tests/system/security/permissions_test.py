# SPDX-License-Identifier: Apache-2.0
"""The commands work with exactly the rules that docs/operate/permissions.md names for their job, and not with less."""

import re
import unittest
from pathlib import Path

from lib.secure import SecureTest, owner_of

SCOPE = "prn::/scope:shop"
ORDERS, PRICES = f"{SCOPE}/stream:orders", f"{SCOPE}/key-value-table:prices"
USERS = {
    "owner": owner_of("shop"),
    "writer": f"{ORDERS},READ_UPDATE;{PRICES},READ_UPDATE",
    "viewer": f"{ORDERS},READ;{PRICES},READ",
    "reader": f"{SCOPE},READ;{ORDERS},READ;{SCOPE}/reader-group:*,READ",
    "archiver": f"{SCOPE},READ;{ORDERS},READ_UPDATE;{SCOPE}/reader-group:archive,READ",
    "watcher": "prn::/,READ",
}


class PermissionsTest(SecureTest):
    def start(self):
        for user, rules in USERS.items():
            self.secrets.add_user(user, rules)
        self.running = self.secure_server()
        self.may("admin", "scope create shop")
        self.may("owner", "stream create shop/orders")
        self.may("writer", "write shop/orders", stdin=b"one\n")

    def attempt(self, user, command, **options):
        return self.secrets.run(self.running.controller, *command.split(), user=user, **options)

    def may(self, user, command, **options):
        result = self.attempt(user, command, **options)
        self.assertEqual(result.code, 0, (user, command, result))
        return result.out.decode()

    def may_not(self, user, command, reason, **options):
        result = self.attempt(user, command, **options)
        self.assertEqual(result.code, 1, (user, command, result))
        self.assertIn(reason, result.err, (user, command))
        return result.err

    def test_streams_and_tables(self):
        self.start()
        self.may("writer", "write shop/orders --atomic -", stdin=b"two\n")
        self.assertEqual(
            self.may("viewer", "read shop/orders --follow --count 2 --since 1h"),
            "one\ntwo\n",
        )
        for command in ("describe", "describe --storage", "epochs", "heatmap"):
            self.may("viewer", f"stream {command} shop/orders")
        for command in ("storage erase", "storage flush", "storage unknown", "storage unknown --remove 00000000"):
            self.may_not("viewer", command, "user 'viewer' needs READ_UPDATE on prn::/,")
        for command in (
            "write shop/orders",
            "write shop/orders --atomic -",
            "stream seal shop/orders",
        ):
            self.may_not(
                "viewer",
                command,
                f"user 'viewer' needs {'APPEND' if command.startswith('write') else 'READ_UPDATE'} on {ORDERS}",
                stdin=b"no\n",
            )
        self.may_not("writer", "stream create shop/more", f"needs READ_UPDATE on {SCOPE}")

        missing = self.may_not("viewer", "read shop/wages", "needs READ on")
        self.may("owner", "stream create shop/wages")
        self.assertEqual(self.may_not("viewer", "read shop/wages", "needs READ on"), missing)

        self.may("owner", "table create shop/prices")
        self.may("writer", "table put shop/prices apple 0.50")
        self.assertEqual(self.may("viewer", "table get shop/prices apple").strip(), "0.50")
        self.assertIn("apple", self.may("viewer", "table list shop/prices"))
        self.may_not("viewer", "table put shop/prices apple 0.01", "READ_UPDATE")
        self.may_not("reader", "table get shop/prices apple", f"needs READ on {PRICES}")

        self.may("admin", "scope create other")
        self.assertEqual(self.may("reader", "scope list"), "shop\n")
        self.assertEqual(self.may("reader", "stream list shop"), "orders\n")
        self.may("watcher", "cluster status")
        self.may_not("owner", "cluster status", "needs READ on prn::/")

        self.may("writer", "stream seal shop/orders")
        self.may("writer", "stream delete shop/orders")
        self.running.terminate()
        log = Path(self.running.log_path).read_text()
        self.assertIn("user=writer call=deleteStream object=shop/orders outcome=SUCCESS", log)
        self.assertEqual(re.findall(r"call refused.* user=writer call=(\w+)", log), ["createStream"])

    def test_reader_groups(self):
        self.start()
        self.assertEqual(self.may("reader", "read shop/orders --group billing --count 1"), "one\n")
        for command in (
            "describe shop/billing",
            "checkpoint shop/billing",
            "reset shop/billing --to head",
        ):
            self.may("reader", f"group {command}")
        self.assertEqual(self.may("reader", "group list shop"), "billing\n")
        self.may("reader", "group delete shop/billing")
        self.may_not("viewer", "read shop/orders --group billing --count 1", "needs READ on")

        self.may_not(
            "reader",
            "group create shop/archive orders --subscriber",
            f"needs READ_UPDATE on {ORDERS}",
        )
        self.may("archiver", "group create shop/archive orders --subscriber")
        self.assertEqual(self.may("archiver", "read shop/orders --group archive --count 1"), "one\n")
        self.may("archiver", "group checkpoint shop/archive")
        self.may_not("reader", "group delete shop/archive", "on every stream of the reader group")

        self.may("owner", "stream create shop/wages")
        self.may("owner", "group create shop/payroll wages")
        self.assertNotIn(
            "wages",
            self.may_not("reader", "group describe shop/payroll", "on every stream"),
        )


if __name__ == "__main__":
    unittest.main()
