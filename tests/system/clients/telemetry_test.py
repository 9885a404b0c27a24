# SPDX-License-Identifier: Apache-2.0
"""The examples gateway and counter give exact counts while the stream scales, and workers are killed and frozen."""

import collections
import signal
import socket
import subprocess

from lib import tiers
from lib.enrichers import EXAMPLES
from lib.harness import PATIENCE_S, SystemTest, run, succeed, wait_for

MACHINES = 7


class TelemetryTest(SystemTest):
    def example(self, name, *arguments):
        command = [f"{EXAMPLES}/millrace_{name}", self.controller, "fleet", *arguments]
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def cli(self, *arguments):
        return succeed(*arguments, controller=self.controller)

    def send(self, count):
        names = [f"machine-{number % MACHINES}" for number in range(count)]
        self.sent.update(names)
        with socket.create_connection(("127.0.0.1", self.port), PATIENCE_S) as connection:
            connection.sendall("".join(f"{name} 20.5\n" for name in names).encode())
            connection.shutdown(socket.SHUT_WR)
            self.assertEqual(connection.makefile().read(), f"stored {count}\n")

    def wait_for_counts(self):
        def is_counted(name):
            stored = int(run("table", "get", "fleet/counts", name, controller=self.controller).out or 0)
            self.assertLessEqual(stored, self.sent[name])
            return stored == self.sent[name]

        wait_for(lambda: all(map(is_counted, self.sent)), "all counts", pause_s=0.2)

    @tiers.second
    def test_every_count_is_exact(self):
        self.controller = self.server("--containers", "2").controller
        self.sent = collections.Counter()
        self.cli("scope", "create", "fleet")
        for name in ("readings", "alerts"):
            self.cli("stream", "create", f"fleet/{name}")
        gateway = self.example("gateway", "0")
        self.port = int(gateway.stdout.readline())
        killed = self.example("counter")
        self.send(5000)
        self.wait_for_counts()

        self.cli("stream", "scale", "fleet/readings", "--segments", "4")
        frozen, last = self.example("counter"), self.example("counter")
        self.send(5000)
        self.wait_for_counts()
        self.send(5000)
        killed.kill()
        frozen.send_signal(signal.SIGSTOP)
        self.send(5000)
        self.wait_for_counts()
        frozen.send_signal(signal.SIGCONT)
        self.cli("stream", "scale", "fleet/readings", "--segments", "2")
        self.send(5000)
        self.wait_for_counts()

        for process in (gateway, frozen, last):
            process.terminate()
            self.assertEqual(process.wait(PATIENCE_S), 0)
        self.wait_for_counts()
        self.cli("stream", "seal", "fleet/alerts")
        alerts = [
            f"{name} has sent {count} readings"
            for name, total in self.sent.items()
            for count in range(1000, total + 1, 1000)
        ]
        self.assertEqual(sorted(self.cli("read", "fleet/alerts").decode().splitlines()), sorted(alerts))


if __name__ == "__main__":
    tiers.main()
