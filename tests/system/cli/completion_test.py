# SPDX-License-Identifier: Apache-2.0
"""Tests completion in real shells. bash and fish run their scripts, and zsh runs its function."""

import os
import shutil
import socket
import subprocess
import unittest

from lib.harness import MILLRACE, SystemTest, reserve_port, run

ASK = """
source <("$MILLRACE" completion bash)
COMP_WORDS=("$@")
COMP_CWORD=$(($# - 1))
_millrace millrace "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD-1]}"
printf '%s\\n' "${COMPREPLY[@]}"
"""


class CompletionTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.environment = dict(
            os.environ,
            MILLRACE=os.path.abspath(MILLRACE),
            MILLRACE_CONTROLLER=f"127.0.0.1:{reserve_port()}",
            MILLRACE_TIMEOUT="0.01",
            PATH=os.path.dirname(os.path.abspath(MILLRACE)) + ":" + os.environ["PATH"],
            HOME=self.directory,
            XDG_CONFIG_HOME=self.directory,
        )

    def serve_names(self):
        """Returns the controller's address."""
        controller = self.server().controller
        del self.environment["MILLRACE_TIMEOUT"]
        for line in (
            "scope create shop",
            "stream create shop/web",
            "stream create shop/orders --partitions 1",
            "group create shop/indexer web",
            "group create shop/mail orders --share",
            "group create shop/$(date) orders --share",
            "table create shop/prices",
        ):
            self.done(run(*line.split(), controller=controller))
        return controller

    def complete(self, *words):
        """Returns bash's completions for the last word."""
        done = subprocess.run(
            ["bash", "-c", ASK, "bash", "millrace", *words],
            cwd=self.directory,
            capture_output=True,
            text=True,
            env=self.environment,
            timeout=60,
        )
        self.assertEqual((done.returncode, done.stderr), (0, ""), words)
        return [offered for offered in done.stdout.splitlines() if offered]

    def test_commands(self):
        self.assertIn("stream", self.complete(""))
        self.assertEqual(self.complete("str"), ["stream"])
        self.assertEqual(self.complete("stream", "d"), ["describe", "delete"])
        self.assertEqual(self.complete("bench", "lat"), ["latency"])
        self.assertEqual(self.complete("nothing", "d"), [])

    def test_options(self):
        self.assertEqual(self.complete("read", "logs/dpkg", "--fo"), ["--follow"])
        self.assertEqual(self.complete("stream", "scale", "a/b", "--seal", "0", "--ra"), ["--ranges"])
        self.assertIn("--cache-bytes", self.complete("standalone", "--"))
        self.assertEqual(self.complete("stream", "--cache"), [])

    def test_values(self):
        self.assertEqual(self.complete("scope", "list", "--output", ""), ["table", "json"])
        self.assertEqual(self.complete("read", "a/b", "--from", "h"), ["head"])
        self.assertEqual(self.complete("read", "a/b", "--framing", "le"), ["length"])
        self.assertEqual(self.complete("completion", "ba"), ["bash"])
        self.assertEqual(self.complete("stream", "create", "a/b", "--segments", ""), [], "a number is nobody's guess")

    def test_files(self):
        with open(self.path("lines of text"), "w"):
            pass
        os.mkdir(self.path("data"))
        self.assertEqual(self.complete("write", "a/b", "lin"), ["lines of text"])
        self.assertEqual(self.complete("admin", "verify", "da"), ["data"])
        self.assertEqual(self.complete("read", "a/b", "--save-position", "da"), ["data"])
        self.assertEqual(self.complete("scope", "create", "da"), [])

    def test_names_of_the_server(self):
        controller = self.serve_names()
        host, port = controller.split(":")
        self.assertEqual(self.complete("read", "shop/w"), [], "the server does not answer")
        self.assertEqual(self.complete("read", "--controller", "=", host, ":", port, "shop/w"), ["shop/web"])
        self.environment["MILLRACE_CONTROLLER"] = controller
        for line, names in {
            "stream describe sh": ["shop/"],
            "scope delete sh": ["shop"],
            "stream delete --seal shop/": ["shop/orders", "shop/web"],
            "group reset --to head shop/": ["shop/indexer", "shop/mail"],
            "table get shop/p": ["shop/prices"],
            "schema show shop/w": ["shop/web"],
            "read shop/web --group i": ["indexer"],
            "group create shop/new w": ["web"],
            "table get shop/prices sh": [],
            "stream create shop/w": [],
        }.items():
            self.assertEqual(self.complete(*line.split()), names, line)

    def test_a_silent_server_does_not_block_the_shell(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = f"127.0.0.1:{silent.getsockname()[1]}"
            self.assertEqual(self.complete("read", "--controller", address, "--timeout", "600", "sh"), [])

    @unittest.skipUnless(shutil.which("zsh"), "zsh is not installed")
    def test_zsh(self):
        self.environment["MILLRACE_CONTROLLER"] = self.serve_names()
        script = """compdef() {}; compadd() { print -l -- "$@" }; source <(millrace completion zsh)
            words=(millrace "$@"); CURRENT=$#words; _millrace"""
        for word, name in (("", "shop/"), ("shop/w", "shop/web")):
            command = ["zsh", "-fc", script, "zsh", "read", word]
            shown = subprocess.check_output(command, text=True, env=self.environment, timeout=60)
            self.assertIn(name, shown.splitlines())

    @unittest.skipUnless(shutil.which("fish"), "fish is not installed")
    def test_fish(self):
        with open(self.path("millrace.fish"), "wb") as file:
            file.write(self.done(run("completion", "fish")).out)

        def complete(line):
            done = subprocess.run(
                ["fish", "--no-config", "-c", f"source millrace.fish; complete -C {line!r}"],
                cwd=self.directory,
                capture_output=True,
                text=True,
                timeout=60,
                env=self.environment,
            )
            self.assertEqual(done.returncode, 0, done.stderr)
            return sorted(offered.split("\t")[0] for offered in done.stdout.splitlines())

        self.assertIn("stream", complete("millrace "))
        self.assertEqual(complete("millrace stream d"), ["delete", "describe"])
        self.assertEqual(complete("millrace read a/b --fol"), ["--follow"])
        self.assertEqual(complete("millrace scope list --output "), ["json", "table"])
        self.assertEqual(complete("millrace completion "), ["bash", "fish", "zsh"])
        self.assertIn("millrace.fish", complete("millrace write a/b mill"))
        self.assertEqual(complete("millrace scope create mill"), [])
        self.environment["MILLRACE_CONTROLLER"] = self.serve_names()
        self.assertIn("shop/", complete("millrace read "))
        self.assertEqual(complete("millrace read shop/w"), ["shop/web"])
        self.assertEqual(complete("millrace read shop/web --group "), ["indexer"])

    def test_scripts_of_other_shells_can_be_read(self):
        for shell in ("bash", "zsh", "fish"):
            with self.subTest(shell=shell):
                script = self.done(run("completion", shell)).out
                if not shutil.which(shell):
                    self.skipTest(f"{shell} is not installed")
                with open(self.path("script"), "wb") as file:
                    file.write(script)
                done = subprocess.run([shell, "-n", self.path("script")], capture_output=True, text=True, timeout=60)
                self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.refused(run("completion", "tcsh"), 2, "tcsh")


if __name__ == "__main__":
    unittest.main()
