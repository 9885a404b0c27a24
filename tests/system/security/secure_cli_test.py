# SPDX-License-Identifier: Apache-2.0
"""The client commands against a server with TLS, users and tokens that live three seconds."""

import os
import pty
import subprocess
import time
import unittest
from pathlib import Path

from lib.harness import MILLRACE, PATIENCE_S, run, spawn, wait_for
from lib.secure import SecureTest, owner_of, write_private

TOKEN_LIFE_S = 3
READER = "prn::/scope:s,READ;prn::/scope:s/*,READ"


class SecureCliTest(SecureTest):
    def start(self, *options):
        self.secrets.add_user("ann", owner_of("s"))
        self.secrets.add_user("bob", READER)
        self.controller = self.secure_server("--token-life-seconds", str(TOKEN_LIFE_S), *options).controller
        self.does("admin", "scope create s")
        self.does("ann", "stream create s/t --segments 2")

    def tries(self, user, command, **options):
        return self.secrets.run(self.controller, *command.split(), user=user, **options)

    def does(self, user, command, **options):
        return self.done(self.tries(user, command, **options)).out

    def begins(self, user, command, **options):
        arguments = (*command.split(), "--profile", self.secrets.profile(user))
        process = spawn(*arguments, controller=self.controller, stderr=subprocess.PIPE, **options)
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(process.kill)
        return process

    def test_every_kind_of_command_works(self):
        self.start()
        large = b"x" * (9 << 20) + b"\n"
        self.does("ann", "write s/t --key k", stdin=b"one\n" + large)
        self.does("ann", "write s/t --key k --atomic -", stdin=b"two\n")
        wait_for(lambda: self.does("bob", "read s/t") == b"one\n" + large + b"two\n", "all events", pause_s=0.2)
        self.assertEqual(self.does("bob", "read s/t --since 1h --count 1"), b"one\n")
        self.assertEqual(self.does("bob", "read s/t --group g --count 1"), b"one\n")
        self.does("ann", "table create s/prices")
        self.does("ann", "table put s/prices apple 1")
        self.assertIn(b"1", self.does("bob", "table get s/prices apple"))
        for command in (
            *("scope list", "stream list s", "stream describe s/t", "stream epochs s/t", "stream heatmap s/t"),
            *("group list s", "group describe s/g", "table list s/prices", "transaction list s/t", "bench read s/t"),
        ):
            self.does("bob", command)
        self.does("ann", "bench latency s/t --events 5 --end-to-end")

        self.refused(self.tries("bob", "write s/t", stdin=b"no\n"), 1, "bob", "scope:s/stream:t")
        denied = self.tries("bob", "table put s/prices apple 2")
        self.refused(denied, 1, "bob", "prices")
        self.assertNotIn("may have", denied.err)
        self.refused(self.tries("ann", "cluster status"), 1, "ann")
        for command in ("group delete s/g", "table delete s/prices", "stream seal s/t", "stream delete s/t"):
            self.does("ann", command)

    def test_tokens_are_renewed_until_the_user_is_removed(self):
        self.start()
        copy = Path(self.path("copy"))
        with copy.open("wb") as out:
            reader = self.begins("bob", "read s/t --group g --follow", stdout=out)
        writer = self.begins("ann", "write s/t --key k", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0)
        lines = []

        def write_one():
            lines.append(b"%d\n" % len(lines))
            writer.stdin.write(lines[-1])

        wait_for(lambda: write_one() or copy.stat().st_size > 0, "the first event", pause_s=0.05)
        end = time.monotonic() + 2 * TOKEN_LIFE_S
        wait_for(lambda: write_one() or time.monotonic() > end, "two lives of a token", pause_s=0.005)
        wait_for(lambda: copy.read_bytes() == b"".join(lines), "each event once and in order")

        self.secrets.remove_user("bob")
        wait_for(lambda: write_one() or reader.poll() is not None, "the reader to fail", pause_s=0.05)
        self.assertEqual(reader.returncode, 1)
        self.assertIn(b"user 'bob'", reader.stderr.read())
        writer.stdin.close()
        self.assertEqual(writer.wait(PATIENCE_S), 0)
        self.assertEqual(self.does("ann", "read s/t"), b"".join(lines))

    def test_the_http_port_is_named_as_the_wrong_one(self):
        self.controller = self.secure_server().http
        self.refused(self.tries("admin", "scope list --timeout 2"), 1, "does not speak gRPC; is the port wrong?")

    def test_limits(self):
        self.start("--limits-file", write_private(self.path("limits"), "s write=4MB/s\nfull stored=0\n"))
        # At this rate, the upload outlasts a token.
        large = b"x" * (22 << 20) + b"\n"
        self.does("ann", "write s/t", stdin=large)
        self.assertTrue(self.does("ann", "read s/t") == large)
        self.does("admin", "scope create full")
        self.does("admin", "stream create full/t")
        self.refused(self.tries("admin", "write full/t", stdin=b"x\n"), 1, "limit exceeded: scope 'full'")

    def test_ways_to_log_in(self):
        self.start()
        password = self.secrets.passwords["ann"]
        trust = ("--tls-ca", self.secrets.pem)

        def lists(*options, **more):
            result = run("stream", "list", "s", *options, controller=self.controller, **more)
            self.assertNotIn(password, result.err)
            return result

        saved = write_private(self.path("password"), f"\ufeff{password}\r\n")
        token = self.secrets.bearer("ann")
        certificate, key = self.secrets.issue("ann")
        self.done(lists(*trust, "--user", "ann", "--password-file", saved))
        self.done(lists(*trust, environment={"MILLRACE_USER": "ann", "MILLRACE_PASSWORD": password}))
        self.done(lists(*trust, "--token-file", write_private(self.path("token"), token + "\n")))
        self.done(lists(*trust, "--token-file", "/dev/stdin", stdin=token.encode()))
        self.done(lists(*trust, "--tls-cert", certificate, "--tls-key", key, "--tls-server-name", "localhost"))
        self.done(lists("--profile", self.path("secrets/admin.profile")))

        # The password's line is no event, even if the input is a file.
        source = write_private(self.path("input"), f"{password}\nevent\n")
        from_input = ("write", "s/t", *trust, "--user", "ann", "--password-file", "/dev/stdin")
        self.done(run(*from_input, controller=self.controller, redirections=f"<{source}"))
        self.assertEqual(self.does("ann", "read s/t"), b"event\n")

        # A server's certificate in a shared environment does not replace the profile's user.
        shared = {"MILLRACE_SECURITY": "on", "MILLRACE_TLS_CERT": "/missing.pem", "MILLRACE_TLS_KEY": "/missing.key"}
        self.done(lists("--profile", self.secrets.profile("ann"), environment=shared))

        self.refused(lists(*trust), 1, "--user")
        self.refused(lists(*trust, "--user", "bob", "--password-file", saved), 1, "user 'bob'", "password")
        self.refused(lists(), 1, "TLS")
        self.refused(lists("--profile", self.secrets.profile(), "--tls-server-name", "other"), 1, "other")
        plain = self.server(name="plain").controller
        self.refused(run("scope", "list", *trust, controller=plain), 1, "TLS")
        # The same server, by an address that does not count as loopback.
        exposed = ("scope", "list", "--user", "ann", "--password-file", saved)
        elsewhere = "0.0.0.0:" + plain.rsplit(":", 1)[1]
        self.refused(run(*exposed, controller=elsewhere), 2, "only with TLS")
        self.done(run(*exposed, "--allow-plaintext-credentials", controller=elsewhere))

        pid, terminal = pty.fork()
        if pid == 0:
            os.execv(MILLRACE, [MILLRACE, "scope", "list", *trust, "--user", "ann", "--controller", self.controller])
        self.addCleanup(os.close, terminal)
        shown = b""
        while not shown.endswith(b": "):
            shown += os.read(terminal, 1000)
        os.write(terminal, password.encode() + b"\n")
        self.assertEqual(os.waitpid(pid, 0)[1], 0)
        self.assertEqual(os.read(terminal, 1000).split(), [b"s"])

    def test_secrets_stay_private(self):
        """Every command here ends before it connects."""
        home = Path(self.path("home"))
        (home / "millrace").mkdir(parents=True)
        text = "controller = tls://localhost:1\nuser = ann\npassword = sesame\ntls-ca = ca.pem\n"
        profile = write_private(home / "millrace/profile", text)

        def attempt(command, **environment):
            result = run(*command.split(), environment={"XDG_CONFIG_HOME": str(home), **environment})
            self.assertNotIn("sesame", result.err + result.out.decode())
            return result

        shown = self.done(attempt("settings")).out.decode()
        self.assertRegex(shown, rf"password +\(set\) +{profile}:3")
        self.assertIn(str(home.resolve() / "millrace/ca.pem"), shown)
        self.assertRegex(attempt("settings", MILLRACE_CONTROLLER="127.0.0.1:1").out.decode(), r"user +ann")
        for other in ({"MILLRACE_CONTROLLER": "localhost:2"}, {"MILLRACE_USER": "bob"}):
            self.assertRegex(attempt("settings", **other).out.decode(), r"\npassword +default")

        self.refused(attempt("scope list"), 2, "ca.pem")
        self.refused(attempt("scope create --password sesame"), 2, "--password-file")
        self.refused(attempt("--password=sesame scope list"), 2, "--password")
        self.refused(attempt("scope list --user ann:sesame"), 2, "--password-file")
        self.refused(attempt("scope list --controller ann:sesame@localhost:1"), 2, "no user or password")
        config = write_private(self.path("config"), "password = sesame\n")
        self.refused(attempt(f"scope list --config {config}"), 2, "password-file")
        named = write_private(self.path("named"), "controller = localhost:1\nuser = ann\npassword = sesame\n")
        self.refused(attempt(f"scope list --profile {named} --controller localhost:2"), 2, "is for localhost:1")

        elsewhere = f"scope list --controller localhost:2 --tls-ca {named}"
        for stored in (profile, self.path("secrets/admin.profile")):
            self.refused(attempt(elsewhere, MILLRACE_PROFILE=stored), 2, "is for the servers of")
        self.refused(attempt("scope list --profile " + write_private(self.path("token"), "sesame=\n")), 2, "no line")

        os.chmod(config, 0o644)
        self.refused(attempt(f"scope list --profile /dev/null --user ann --password-file {config}"), 2, "chmod 600")
        for mode, word in ((0o644, "read"), (0o620, "change")):
            os.chmod(profile, mode)
            self.refused(attempt("scope list"), 2, f"can {word}", f"chmod 600 '{profile}'")


if __name__ == "__main__":
    unittest.main()
