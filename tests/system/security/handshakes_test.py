# SPDX-License-Identifier: Apache-2.0
"""Connections that stall in the TLS handshake: on each port they hold little memory, end, and lock nobody out."""

import contextlib
import re
import resource
import ssl
import sys
import unittest
from pathlib import Path

from lib.harness import connect, wait_for
from lib.nodes import LEDGER_PORT, needs_zookeeper
from lib.secure import SecureTest

COUNT = 200
BYTES_MAX = 64 * 1024
CLIENT_HELLO, CERTIFICATE = 1, 11


def resident_bytes(server):
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+) kB", status)[1]) * 1024


def client_hello(tls):
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        tls.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


def unfinished(kind, size):
    """All but the last bytes of a handshake message that announces this size."""
    message = bytes([kind]) + size.to_bytes(3, "big") + bytes(size - 10)
    pieces = (message[at : at + 16384] for at in range(0, len(message), 16384))
    return b"".join(b"\x16\3\3" + len(piece).to_bytes(2, "big") + piece for piece in pieces)


def has_ended(connection):
    try:
        while connection.recv(1 << 16):
            pass
    except BlockingIOError:
        return False
    except ConnectionError:
        pass
    return True


@needs_zookeeper
class HandshakesTest(SecureTest):
    def stall(self, address, first_bytes):
        connection = connect(address)
        self.addCleanup(connection.close)
        with contextlib.suppress(ConnectionError):
            connection.sendall(first_bytes)
        connection.setblocking(False)
        return connection

    def test_stalled_handshakes(self):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        nodes = self.secure_cluster("--copies", "2", count=2, session_s=10)
        self.done(nodes.run("scope", "create", "a"))
        self.done(nodes.run("stream", "create", "a/b"))
        tls = self.secrets.tls(self.secrets.issue("millrace-node"), "h2")
        tls_1_2 = self.secrets.tls(protocol="h2")
        tls_1_2.maximum_version = ssl.TLSVersion.TLSv1_2
        # A server reuses the memory of ended connections, so each of the two costly stalls gets a node of its own.
        # By default, OpenSSL would also buffer a hello of 128 KiB and a certificate of 100 KiB.
        stalls = (
            (1, "after the hello", client_hello(tls)),
            (1, "in a large hello", unfinished(CLIENT_HELLO, 128_000)),
            (1, "in silence", b""),
            (2, "in a certificate", client_hello(tls_1_2) + unfinished(CERTIFICATE, 7000)),
            (2, "in a large certificate", client_hello(tls_1_2) + unfinished(CERTIFICATE, 100_000)),
        )
        stalled = []
        for number, name, first_bytes in stalls:
            node = nodes[number]
            for address in (node.segmentstore, node.http, f"{nodes.hosts[number]}:{LEDGER_PORT}", node.controller):
                before = resident_bytes(node)
                stalled += [self.stall(address, first_bytes) for _ in range(COUNT)]
                # The server takes connections in order, so it has seen the others when this handshake ends.
                connect(address, tls).close()
                each = (resident_bytes(node) - before) // COUNT
                print(f"{address}, stalled {name}: {each} bytes each", file=sys.stderr)
                with self.subTest(address=address, stalled=name):
                    self.assertLessEqual(each, BYTES_MAX)
        self.done(nodes.run("write", "a/b", stdin=b"honest\n"))
        self.assertEqual(self.done(nodes.run("read", "a/b")).out, b"honest\n")

        def all_have_ended():
            stalled[:] = [connection for connection in stalled if not has_ended(connection)]
            return not stalled

        wait_for(all_have_ended, "the server to end the stalled connections", pause_s=0.5)


if __name__ == "__main__":
    unittest.main()
