# SPDX-License-Identifier: Apache-2.0
"""The telemetry project gives exact counts while the stream scales, and workers are killed and frozen."""

import contextlib
import itertools
import signal
import threading
import unittest

from lib.enrichers import EXAMPLES
from lib.fleet import Fleet
from lib.harness import PATIENCE_S, SystemTest, wait_for


class TelemetryTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.store = self.server("--containers", "2")
        self.fleet = Fleet(self, self.store.controller, f"{EXAMPLES}/millrace_")

    def readings(self):
        return self.fleet.cli("read", "fleet/readings").decode().splitlines()

    def test_every_count_is_exact(self):
        fleet = self.fleet
        killed = fleet.start("counter")
        fleet.send(5000)
        fleet.wait_for_counts()

        fleet.cli("stream", "scale", "fleet/readings", "--segments", "4")
        frozen, last = fleet.start("counter"), fleet.start("counter")
        fleet.send(5000)
        fleet.wait_for_counts()
        fleet.send(5000)
        killed.kill()
        frozen.send_signal(signal.SIGSTOP)
        fleet.send(5000)
        fleet.wait_for_counts()
        frozen.send_signal(signal.SIGCONT)
        fleet.cli("stream", "scale", "fleet/readings", "--segments", "2")
        fleet.send(5000)
        fleet.wait_for_counts()

        fleet.stop(fleet.gateway, frozen, last)
        fleet.wait_for_counts()
        fleet.cli("stream", "seal", "fleet/alerts")
        alerts = [
            f"{name} has sent {count} readings"
            for name, total in fleet.sent.items()
            for count in range(1000, total + 1, 1000)
        ]
        self.assertEqual(sorted(fleet.cli("read", "fleet/alerts").decode().splitlines()), sorted(alerts))

    def test_the_gateway_says_where_it_has_stopped_reading(self):
        for text, answer in (
            ("a 1\r\n\r\nb 2\r\n", "stored 2\n"),
            ("c 3\nd", "stored 1, and the last line has no line break\n"),
            ("e 5\n#millrace 6\nf 7\n", "stored 1, and the next line does not begin with a machine's name\n"),
            ("g " + "8" * 200_000 + "\n", "stored 0, and the next line is too long\n"),
        ):
            self.assertEqual(self.fleet.answer_to(text), answer)
        self.assertEqual(self.readings(), ["a 1", "b 2", "c 3", "e 5"])

    def test_sigterm_tells_each_sender_how_many_of_its_readings_are_stored(self):
        def line(name, number):
            return f"{name} {number} {'x' * 100}"

        def send_for_ever(name, connection):
            with contextlib.suppress(OSError):
                for first in itertools.count(0, 10):
                    connection.sendall("".join(f"{line(name, first + n)}\n" for n in range(10)).encode())

        connections = {name: self.enterContext(self.fleet.connect()) for name in ("idle", "one", "two")}
        for name in ("one", "two"):
            threading.Thread(target=send_for_ever, args=(name, connections[name]), daemon=True).start()
        wait_for(lambda: self.fleet.cli("read", "fleet/readings", "--count", "1"), "a reading")
        self.fleet.gateway.terminate()
        stored = {}
        for name, connection in connections.items():
            with connection, connection.makefile() as answer:
                stored[name] = int(answer.readline().removeprefix("stored "))
        self.assertEqual(self.fleet.gateway.wait(PATIENCE_S), 0)
        readings = self.readings()
        for name, count in stored.items():
            found = [one for one in readings if one.startswith(name)]
            self.assertTrue(found == [line(name, number) for number in range(count)], (name, count, len(found)))


if __name__ == "__main__":
    unittest.main()
