# SPDX-License-Identifier: Apache-2.0
"""Runs the programs of client/examples/telemetry, and knows what was sent to them."""

import collections
import socket
import subprocess

from lib.harness import PATIENCE_S, run, succeed, wait_for

MACHINES = 7


class Fleet:
    """Creates the streams and starts the gateway. A program's path is `prefix` and its name. All end with the test."""

    def __init__(self, test, controller, prefix, scope="fleet"):
        self.test, self.controller, self.prefix, self.scope = test, controller, prefix, scope
        self.sent = collections.Counter()
        self.cli("scope", "create", scope)
        for name in ("readings", "alerts"):
            self.cli("stream", "create", f"{scope}/{name}")
        self.gateway = self.start("gateway", "0")
        self.port = int(self.gateway.stdout.readline())

    def cli(self, *arguments):
        return succeed(*arguments, controller=self.controller)

    def start(self, name, *arguments):
        command = [self.prefix + name, self.controller, self.scope, *arguments]
        process = self.test.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.test.addCleanup(process.kill)
        return process

    def stop(self, *processes):
        for process in processes:
            process.terminate()
            self.test.assertEqual(process.wait(PATIENCE_S), 0)

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.port), PATIENCE_S)

    def answer_to(self, text):
        with self.connect() as connection:
            connection.sendall(text.encode())
            connection.shutdown(socket.SHUT_WR)
            return connection.makefile().read()

    def send(self, count):
        names = [f"machine-{number % MACHINES}" for number in range(count)]
        self.sent.update(names)
        self.test.assertEqual(self.answer_to("".join(f"{name} 20.5\n" for name in names)), f"stored {count}\n")

    def wait_for_counts(self):
        def is_counted(name):
            stored = int(run("table", "get", f"{self.scope}/counts", name, controller=self.controller).out or 0)
            self.test.assertLessEqual(stored, self.sent[name])
            return stored == self.sent[name]

        wait_for(lambda: all(map(is_counted, self.sent)), "all counts", pause_s=0.2)
