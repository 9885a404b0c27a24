# SPDX-License-Identifier: Apache-2.0
"""millrace top: into a pipe, on a terminal, through a restart of the server, and for a tenant."""

import contextlib
import json
import os
import pty
import signal
import subprocess
import termios
import unittest

from lib.harness import PATIENCE_S, wait_for
from lib.secure import SecureTest, owner_of
from lib.shell_user import ShellTest

ONCE = ("top", "--count", "1")


class TopTest(ShellTest):
    SEGMENTS = 2

    def test_streams_and_groups_are_sorted_by_load_and_lag(self):
        self.assertEqual(self.lines(*ONCE)[-3:], ["no stream is being written", "", "no reader groups"])
        self.lines("stream", "create", "s/busy")
        self.lines("group", "create", "s/near", "t")
        self.lines("group", "create", "s/remote", "busy")

        def picture_with_both():
            self.write(10)
            self.write(5000, "s/busy")
            picture = self.json(*ONCE)
            return picture if [one["stream"] for one in picture["streams"]] == ["busy", "t"] else None

        picture = wait_for(picture_with_both, "both streams, the busier one first", pause_s=0.3)
        self.assertEqual([one["segments"] for one in picture["streams"]], [1, 2])
        self.assertEqual([node["state"] for node in picture["cluster"]["nodes"]], ["serving"])
        self.assertEqual(
            [(one["group"], one["unread_bytes"]) for one in picture["groups"]],
            [(name, self.json("group", "describe", f"s/{name}")["unread_bytes"]) for name in ("remote", "near")],
        )
        self.assertEqual((picture["complete"], picture["errors"]), (True, {}))

        text = "\n".join(self.lines(*ONCE, "--rows", "1"))
        self.assertRegex(text, r"\A[ -~\n]*\Z")
        self.assertRegex(text, r"GROUP +UNREAD BYTES +READERS\ns/remote +[\d.]+[kM] +0(\Z|\n\nSEGMENT .*\n.*\Z)")

    def test_the_picture_fits_a_small_terminal(self):
        for number in range(8):
            self.lines("group", "create", f"s/{'long' * 12}{number}", "t")
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        termios.tcsetwinsize(terminal, (12, 40))
        top = self.start("top", stdin=terminal, stdout=terminal)
        os.close(terminal)
        shown = b""

        def is_whole(picture):
            """The groups appear one by one, so an earlier picture may have too few to fill the terminal."""
            return b"s/long" in picture and b"still asking" not in picture

        while not (pictures := list(filter(is_whole, shown.split(b"\x1b[J")[:-1]))):
            shown += os.read(screen, 65536)
        *lines, rest = pictures[0].rpartition(b"\x1b[H")[2].removeprefix(b"\x1b[2J").split(b"\x1b[K\r\n")
        self.assertEqual((len(lines), max(map(len, lines)), rest), (11, 39, b""))
        top.send_signal(signal.SIGINT)
        with contextlib.suppress(OSError):  # a terminal ends with EIO
            while os.read(screen, 65536):
                pass
        self.assertEqual(top.wait(PATIENCE_S), -signal.SIGINT)
        self.assertTrue(termios.tcgetattr(screen)[3] & termios.ECHO)

    def test_q_ends_it_and_restores_the_terminal(self):
        self.lines("group", "create", "s/g", "t")
        self.lines("write", "s/t", stdin=b"x" * (2048 - 8))
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        mode = termios.tcgetattr(terminal)
        top = self.start("top", stdin=terminal, stdout=terminal)
        shown = b""
        while b"s/g" not in shown.rpartition(b"\x1b[J")[0]:
            shown += os.read(screen, 65536)
        self.assertRegex(shown, rb"s/g +2 KiB ")
        os.write(screen, b"xq")
        self.assertEqual(top.wait(PATIENCE_S), 0)
        self.assertEqual(termios.tcgetattr(terminal), mode)

    def test_it_outlasts_the_server_but_not_its_pipe(self):
        top = self.start("top", "--output", "json", "--timeout", "3", stdout=subprocess.PIPE)

        def errors():
            return json.loads(top.stdout.readline())["errors"]

        errors()
        self.running.kill()
        wait_for(lambda: self.running.controller in errors().get("streams", ""), "an error that names the address")
        self.refused(self.cli(*ONCE, "--timeout", "1"), 1, self.running.controller)
        self.running.start()
        wait_for(lambda: not errors(), "a picture without errors")
        top.stdout.close()
        self.assertEqual(top.wait(PATIENCE_S), 1)
        self.refused(self.cli("top", "--interval-seconds", "0"), 2, "--interval-seconds")


class SecureTopTest(SecureTest):
    def test_a_tenant_sees_only_its_own_scope(self):
        self.secrets.add_user("ann", owner_of("mine"))
        controller = self.secure_server().controller

        def does(user, command, **options):
            return self.done(self.secrets.run(controller, *command.split(), user=user, **options)).out

        for scope in ("mine", "other"):
            for command in (f"scope create {scope}", f"stream create {scope}/t", f"group create {scope}/g t"):
                does("admin", command)

        def scopes_seen_by(user):
            for scope in ("mine", "other"):
                does("admin", f"write {scope}/t", stdin=b"event\n" * 100)
            picture = json.loads(does(user, "top --count 1 --output json"))
            return [sorted(one["scope"] for one in picture[part]) for part in ("streams", "groups")]

        wait_for(lambda: scopes_seen_by("admin") == [["mine", "other"]] * 2, "both scopes", pause_s=0.3)
        seen = wait_for(lambda: (scopes := scopes_seen_by("ann"))[0] and scopes, "a stream", pause_s=0.3)
        self.assertEqual(seen, [["mine"]] * 2)
        self.assertRegex(does("ann", "top --count 1").decode(), r"\nnodes: .*ann")


if __name__ == "__main__":
    unittest.main()
