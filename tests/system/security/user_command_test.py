# SPDX-License-Identifier: Apache-2.0
"""millrace user: the file that it writes, and what a running server makes of it."""

import hashlib
import json
import os
import pathlib
import pty
import select
import stat
import subprocess
import termios
import unittest

from lib.harness import MILLRACE, PATIENCE_S, SystemTest, run, wait_for
from lib.secure import SecureTest


class FileTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.file = pathlib.Path(self.path("users"))

    def user(self, *arguments, **options):
        return run("user", *arguments, "--users-file", str(self.file), **options)

    def listed(self):
        return {one["user"]: one for one in json.loads(self.done(self.user("list", "--output", "json")).out)}

    def assert_password(self, name, password):
        """Checks the hash as Pravega does."""
        [line] = [line for line in self.file.read_text().splitlines() if line.startswith(f"{name}:")]
        rounds, salt, key = bytes.fromhex(line.split(":")[1]).decode().split(":")
        self.assertEqual(int(rounds), 600_000)
        self.assertEqual(hashlib.pbkdf2_hmac("sha256", password, bytes.fromhex(salt), int(rounds), 64).hex(), key)

    def test_takes_a_password_from_stdin_a_file_or_chance(self):
        self.done(self.user("add", "ann", stdin=" pass:wört \n".encode()))
        self.assert_password("ann", " pass:wört ".encode())
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)
        pathlib.Path(self.path("password")).write_bytes(b"\xef\xbb\xbffrom a file\r\nmore\r\n")
        os.chmod(self.path("password"), 0o600)
        self.done(self.user("passwd", "ann", "--password-file", self.path("password")))
        self.assert_password("ann", b"from a file")
        self.assert_password("ann", self.done(self.user("passwd", "ann", "--generate")).out.rstrip(b"\n"))
        self.done(self.user("passwd", "ann", "--no-password"))
        self.assertFalse(self.listed()["ann"]["has_password"])

    def test_reads_utf16_and_writes_utf8(self):
        kept = "# Zoë's team\r\nzoë::prn::/scope:s,READ;\r\n"
        self.file.write_bytes(kept.encode("utf-16"))
        pathlib.Path(self.path("password")).write_bytes(" pĊss \r\nmore\r\n".encode("utf-16"))
        os.chmod(self.path("password"), 0o600)
        self.done(self.user("add", "ann", "--password-file", self.path("password")))
        self.assertTrue(self.file.read_bytes().startswith(kept.encode()))
        self.assert_password("ann", " pĊss ".encode())
        self.assertCountEqual(self.listed(), ["zoë", "ann"])

    def test_a_revoke_names_what_the_user_can_still_do(self):
        self.done(self.user("add", "ann", "--no-password", "--consume", "s/y", "--write", "s/z"))
        for option, left in (("--read", "reader-group:*,READ stays"), ("--transactional-id", "keeps its ids")):
            self.done(self.user("grant", "ann", option, "s/x"))
            self.assertIn(left, self.done(self.user("revoke", "ann", option, "s/x")).err)

    def test_warns_of_a_prefix_that_overlaps_another_users(self):
        self.done(self.user("add", "root", "--no-password", "--admin", "--write", "s"))
        self.done(self.user("add", "ann", "--no-password", "--prefix", "s/pay_"))
        self.assertEqual(self.done(self.user("add", "twin", "--no-password", "--prefix", "s/pay_")).err, "")
        warning = "overlaps prn::/scope:s/stream:pay_* of user ann"
        self.assertIn(warning, self.done(self.user("add", "bob", "--no-password", "--prefix", "s/pay.")).err)
        for prefix in ("s/pay", "s/pay_roll"):
            self.assertIn(warning, self.done(self.user("grant", "bob", "--prefix", prefix)).err)
        self.assertEqual(self.done(self.user("grant", "bob", "--prefix", "s/pay-", "--prefix", "t/pay_")).err, "")

    def prompt(self, *answers):
        """Runs `user add` on a terminal. Returns the exit code and the screen."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        command = ["setsid", "--ctty", MILLRACE, "user", "add", "ann", "--users-file", str(self.file)]
        screen = bytearray()

        def look():
            while select.select([ours], [], [], 0)[0]:
                screen.extend(os.read(ours, 4096))
            return screen

        process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs)
        self.addCleanup(process.kill)
        for question, answer in zip((b"New password: ", b"Once more: "), answers, strict=False):
            wait_for(lambda question=question: question in look(), "the prompt")
            os.write(ours, answer)
        process.wait(PATIENCE_S)
        self.assertTrue(termios.tcgetattr(theirs)[3] & termios.ECHO)
        return process.returncode, look()

    def test_asks_twice_without_echo(self):
        self.assertNotEqual(self.prompt(b"\x03")[0], 0)
        self.assertIn(b"differ", self.prompt(b"typed-once\n", b"typed-twice\n")[1])
        self.assertFalse(self.file.exists())
        code, screen = self.prompt(b"typed-twice\n", b"typed-twice\n")
        self.assertEqual(code, 0, screen)
        self.assertNotIn(b"typed", screen)

    def test_keeps_comments_line_ends_owner_and_mode(self):
        self.file.write_bytes(b"# staff\r\nann::\r\n\r\n# robots\r\nbot::\r\n")
        self.file.chmod(0o640)
        if os.geteuid() == 0:
            os.chown(self.file, 1234, 5678)
        before = self.file.stat()
        self.done(self.user("grant", "ann", "--write", "s/x"))
        self.done(self.user("remove", "bot"))
        self.assertEqual(
            self.file.read_bytes(), b"# staff\r\nann::prn::/scope:s/stream:x,READ_UPDATE;\r\n\r\n# robots\r\n"
        )
        after = self.file.stat()
        self.assertEqual((after.st_uid, after.st_gid, after.st_mode), (before.st_uid, before.st_gid, before.st_mode))
        self.assertEqual(os.listdir(self.directory), ["users"])

    def test_concurrent_commands_lose_nothing(self):
        command = [MILLRACE, "user", "add", "--no-password", "--users-file", str(self.file)]
        processes = [subprocess.Popen([*command, f"u{i}"], stdout=subprocess.DEVNULL) for i in range(12)]
        self.assertEqual([process.wait(PATIENCE_S) for process in processes], [0] * 12)
        self.assertEqual(len(self.listed()), 12)

    def test_revoke_says_what_remains(self):
        self.done(self.user("add", "--read", "s/x", "--read", "s", "ann", "--no-password"))
        self.assertIn("another rule still gives READ", self.done(self.user("revoke", "ann", "--read", "s/x")).err)
        self.refused(self.user("revoke", "ann", "--write", "s"), 1, "lacks the rule")
        self.done(self.user("revoke", "ann", "--read", "s"))
        self.assertEqual(self.listed()["ann"]["rules"], [])

    def test_finds_the_file_through_the_servers_config(self):
        config = pathlib.Path(self.path("millrace.conf"))
        config.write_text(f"data-dir = {self.directory}\ncache-bytes = 1GiB\n")
        self.refused(run("user", "add", "ann", "--generate", "--config", str(config)), 1, "secrets/users", "init")
        os.mkdir(self.path("secrets"))
        pathlib.Path(self.path("secrets/users")).write_text("bob::\n")
        self.assertIn(b"bob", self.done(run("user", "list", "--config", str(config))).out)

    def test_refuses_bad_input_and_changes_nothing(self):
        self.file.write_text("ann::\n")
        self.refused(self.user("list", "--profile", "/dev/null"), 2, "--users-file")
        self.refused(self.user("add", "ann", "--generate"), 1, "already exists")
        self.refused(self.user("add", "bob"), 2, "empty")
        self.refused(self.user("add", "bob", stdin=b"x" * 2000), 2, "1,024")
        self.refused(self.user("add", "a:b", "--generate"), 2, "name")
        for name in ("", "a\nb", "#a"):
            self.refused(self.user("add", name, "--no-password"), 2, "name")
        self.refused(self.user("grant", "ann"), 2, "--read")
        self.refused(self.user("grant", "ann", "--read", ""), 2, "--read")
        self.refused(self.user("grant", "ann", "--rule", "prn::/,READ;prn::*,READ"), 2, "--rule")
        self.refused(self.user("remove", "bob"), 1, "no user bob")
        self.assertEqual(self.file.read_text(), "ann::\n")
        self.file.write_text("ann::\nnonsense\n")
        self.refused(self.user("remove", "ann"), 1, str(self.file), "line 2")


class ServerTest(SecureTest):
    def test_grants_suffice_for_their_jobs_and_reach_a_running_server(self):
        server = self.secure_server()

        def user(*arguments):
            return self.done(run("user", *arguments, "--secrets-dir", str(self.secrets.directory)))

        def act(name, *arguments, **options):
            return self.secrets.run(server.controller, *arguments, user=name, **options)

        self.done(act("admin", "scope", "create", "s"))
        for name, *role in (("owner", "--write", "s"), ("writer", "--write", "s/x"), ("reader", "--read", "s/x")):
            self.secrets.passwords[name] = user("add", name, *role, "--generate").out.decode().strip()
        self.secrets.wait_for_login(server.controller, "reader")
        self.done(act("owner", "stream", "create", "s/x"))
        self.done(act("writer", "write", "s/x", stdin=b"one\n"))
        self.assertEqual(self.done(act("reader", "read", "s/x")).out, b"one\n")
        self.done(act("reader", "group", "create", "s/g", "x"))
        self.refused(act("reader", "write", "s/x", stdin=b"two\n"), 1, "needs APPEND")
        user("remove", "reader")
        self.secrets.wait_for_login(server.controller, "reader", works=False)
        self.refused(act("reader", "read", "s/x"), 1)


if __name__ == "__main__":
    unittest.main()
