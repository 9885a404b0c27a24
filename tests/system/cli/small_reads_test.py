# SPDX-License-Identifier: Apache-2.0
"""A read of a little data fetches little, however much lies around it."""

import subprocess
import unittest

from lib.harness import reserve_port
from lib.java_cases import FORMAT_PEER
from lib.relay import Relay
from lib.shell_user import ShellTest


class SmallReadsTest(ShellTest):
    SEGMENTS = 2

    def server(self, *options):
        """Clients reach the data port through a relay, which counts its bytes."""
        port = reserve_port()
        self.relay = Relay(port, ("127.0.0.2", port))
        self.addCleanup(self.relay.close)
        server = super().server(*options, "--advertise", "127.0.0.2", ports=(0, port, 0))
        server.controller = server.controller.replace("127.0.0.2", "127.0.0.1")
        return server

    def peer(self, *words, data=None):
        command = [FORMAT_PEER, self.running.controller, *words]
        return subprocess.run(command, input=data, capture_output=True, check=True, timeout=60).stdout

    def counted(self, read, bytes_max):
        before = self.relay.reply_bytes
        result = read()
        self.assertIn(self.relay.reply_bytes - before, range(1, bytes_max))
        return result

    def test_the_last_events_of_a_busy_second(self):
        self.lines("stream", "create", "s/topic", "--partitions", "2")
        # Each event ends with bytes that look like events.
        events = [f"key{n % 97} {n} " + "\0\0\0\0\0\0\0\1x" * (n % 80) for n in range(20_000)]
        for stream in ("s/t", "s/topic"):
            self.lines("write", stream, "--key-field", "1", stdin="\n".join(events).encode())
            few = self.counted(lambda: self.lines("read", stream, "--last", "10"), 400_000)
            for count, last in ((10, few), (3000, self.lines("read", stream, "--last", "3000"))):
                self.assertEqual(len(last), count)
                for key in {event.split()[0] for event in last}:
                    shown, written = ([e for e in some if e.startswith(f"{key} ")] for some in (last, events))
                    self.assertEqual(shown, written[-len(shown) :])

    def test_a_few_bytes_of_a_byte_stream(self):
        data = b"".join(b"%d " % number for number in range(600_000))
        self.lines("stream", "create", "s/bytes")
        self.peer("bytes-write", "s/bytes", data=data)
        read = self.counted(lambda: self.peer("bytes-read", "s/bytes", "1000000", "4096"), 64 * 1024)
        self.assertEqual(read, data[1_000_000:1_004_096])

    def test_the_first_rows_of_a_table(self):
        values = [f"{number:0100}" for number in range(5000)]
        self.lines("table", "create", "s/rows")
        self.lines("table", "load", "s/rows", stdin="\n".join(f"{value[-5:]}\t{value}" for value in values).encode())
        read = self.counted(lambda: self.peer("table-first", "s/rows", "10"), 30_000)
        self.assertEqual(read.decode().split(), values[:10])


if __name__ == "__main__":
    unittest.main()
