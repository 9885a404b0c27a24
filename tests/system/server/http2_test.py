# SPDX-License-Identifier: Apache-2.0
"""HTTP/2 on the controller port: keep-alive pings from clients, and the GOAWAY of a server that stops.

The Java client pings every six minutes during a call. Other clients ping every few seconds, even without a call.
By default, a gRPC server ends such connections with ENHANCE_YOUR_CALM.
"""

import struct
import unittest

from lib.harness import SystemTest
from lib.raw_calls import ACK, GOAWAY, PING, Http2


class Http2Test(SystemTest):
    def connect(self, server):
        connection = Http2(server.controller)
        self.addCleanup(connection.close)
        return connection

    def test_pings_of_an_idle_client_are_answered(self):
        connection = self.connect(self.server())
        for number in range(100):
            said = struct.pack(">Q", number)
            connection.send(PING, payload=said)
            frame = connection.until(lambda kind, flags, stream, payload: kind == PING and flags & ACK)
            self.assertEqual(frame[3], said)
        self.assertIn(b"127.0.0.1", connection.call("getControllerServerList").message)
        for _ in range(100):
            connection.send(PING, payload=bytes(8))
        self.assertIn(b"127.0.0.1", connection.call("getControllerServerList").message)

    def test_a_server_that_stops_says_goodbye(self):
        server = self.server()
        connection = self.connect(server)
        self.assertIn(b"127.0.0.1", connection.call("getControllerServerList").message)
        server.process.terminate()
        # The GOAWAY must have error code 0, so that the client reconnects and repeats its unfinished calls.
        _, _, _, payload = connection.until(lambda kind, flags, stream, payload: kind == GOAWAY)
        self.assertEqual(struct.unpack(">I", payload[4:8])[0], 0, payload)
        while connection.receive():
            pass
        self.assertEqual(server.wait(), 0)


if __name__ == "__main__":
    unittest.main()
