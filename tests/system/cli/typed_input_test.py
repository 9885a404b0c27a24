# SPDX-License-Identifier: Apache-2.0
"""Files, variables and amounts as people write them, and commands on a stream that has lost old bytes."""

import contextlib
import os
import time
import unittest
from pathlib import Path

from lib.harness import SystemTest, run, wait_for
from lib.secure import SecureTest, write_private
from lib.shell_user import ShellTest


class HomeTest(SystemTest):
    def settings(self, text):
        Path(self.path("conf")).write_text(text)
        command = ("standalone", "--config=~/conf", "--print-settings")
        with contextlib.chdir(self.directory):
            return run(*command, environment={"HOME": self.directory})

    def test_a_tilde_is_the_home_directory_unless_data_lies_under_that_name(self):
        text = "data-dir = ~/data\nstorage = 'file:~/objects'\n"
        shown = self.done(self.settings(text))
        self.assertRegex(shown.out.decode(), rf"(?s)data-dir +{self.directory}/data .*file:{self.directory}/objects ")
        self.assertEqual(shown.err, "")
        os.makedirs(self.path("~/data"))
        shown = self.done(self.settings(text))
        self.assertRegex(shown.out.decode(), r"data-dir +~/data ")
        self.assertIn(f"if you meant {self.directory}/data", shown.err)
        self.refused(self.settings("data-dir = $HOME/data"), 2, "conf:1", "expands no variables")


class SecuredTest(SecureTest):
    def test_a_profile_a_password_and_limits_from_other_systems(self):
        Path(self.path("limits")).write_bytes(b"# scope limits\rs\xc2\xa0stored=0\r")
        server = self.secure_server("--limits-file", self.path("limits"))
        write_private(self.path("secrets/mine"), "user = 'admin'\rtls-ca = ~/secrets/ca.pem\r")
        variables = {
            "HOME": self.directory,
            "MILLRACE_PROFILE": '"~/secrets/mine"\r',
            "MILLRACE_PASSWORD": self.secrets.passwords["admin"] + "\r\n",
        }

        def cli(*command, **options):
            return run(*command, controller=server.controller + "\r", environment=variables, **options)

        self.done(cli("scope", "create", "s"))
        self.done(cli("stream", "create", "s/t"))
        wait_for(lambda: "limit exceeded" in cli("write", "s/t", stdin=b"x").err, "the limit", pause_s=0.2)


class StreamTest(ShellTest):
    SEGMENTS = 1

    def test_a_retention_without_a_unit_is_explained(self):
        created = self.done(self.cli("stream", "create", "s/week", "--retention", "time", "--keep-at-least", "7"))
        self.assertIn("means 7 seconds", created.err)
        self.assertIn("means 9 seconds", self.done(self.cli("stream", "update", "s/week", "--keep-at-least", "9")).err)

    def test_commands_get_past_a_lost_object(self):
        server = self.running
        server.terminate()
        server.options += ("--tiering-age-max-seconds", "1")
        server.start()
        self.lines("write", "s/t", stdin=b"old")
        self.lines("read", "s/t", "--save-position", self.path("here"))
        server.wait_until_tiered()
        since = self.time_after_all_events().isoformat()
        self.lines("write", "s/t", stdin=b"new")
        server.lose_first_object("s/t/0.#epoch.0")

        failed = self.cli("read", "s/t", "--timeout", "2")
        self.refused(failed, 1, "offset 0 cannot be read", "skip the loss")
        self.assertNotIn("internal error", failed.err)
        self.assertEqual(self.lines("read", "s/t", "--from", "@" + self.path("here")), ["new"])
        self.assertEqual(self.lines("read", "s/t", "--since", since), ["new"])
        self.assertEqual(self.lines("read", "s/t", "--group", "g", "--since", since), ["new"])
        self.refused(self.cli("stream", "truncate", "s/t", "--at", f"{time.gmtime().tm_year + 2}-01-01"), 2, "future")
        self.lines("stream", "truncate", "s/t", "--at", since)
        self.assertEqual(self.lines("read", "s/t"), ["new"])


if __name__ == "__main__":
    unittest.main()
