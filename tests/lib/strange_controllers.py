# SPDX-License-Identifier: Apache-2.0
"""Stand-ins for a broken controller, or for another program at its address. Each listens until close()."""

import collections
import contextlib
import http.server
import socket
import struct
import threading

from lib.harness import PATIENCE_S, wait_for

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS, ACK = 1, 4, 1
MESSAGE_PREFIX_BYTES = 5


class Listener:
    """Calls serve() with each connection, on a thread of its own."""

    def __init__(self):
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.socket.getsockname()[1]}"
        self.connections = []
        self.thread = threading.Thread(target=self.accept, daemon=True)
        self.thread.start()

    def accept(self):
        while True:
            try:
                connection, _ = self.socket.accept()
            except OSError:
                return
            self.connections.append(connection)
            threading.Thread(target=self.guarded, args=(connection,), daemon=True).start()

    def guarded(self, connection):
        with contextlib.suppress(OSError):
            self.serve(connection)

    def serve(self, connection):
        """Says nothing."""

    def close(self):
        # Wakes accept(), which close() alone does not.
        for each in [self.socket, *self.connections]:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()


class Mute(Listener):
    """Accepts connections and never responds, like a server that hangs."""


class Web:
    """A web server."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

    def __init__(self):
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), self.Handler)
        self.address = f"127.0.0.1:{self.server.server_address[1]}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def receive(connection, size):
    got = b""
    while len(got) < size:
        more = connection.recv(size - len(got))
        if not more:
            raise OSError("closed")
        got += more
    return got


def receive_frame(connection):
    """Type, flags, stream and the whole of an HTTP/2 frame."""
    head = receive(connection, 9)
    length = int.from_bytes(head[:3], "big")
    return head[3], head[4], int.from_bytes(head[5:], "big"), head + receive(connection, length)


def frames_of(connection):
    """Yields a client's frames, and whether each ends a request. Empty requests, as for a ticket, do not count."""
    sizes = collections.Counter()
    while True:
        kind, flags, stream, whole = receive_frame(connection)
        if kind == DATA:
            sizes[stream] += len(whole) - 9
        yield whole, kind == DATA and flags & END_STREAM and sizes[stream] > MESSAGE_PREFIX_BYTES


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def literal(name, value):
    """A header that no table keeps (RFC 7541, 6.2.2)."""
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value


class OtherVersion(Listener):
    """A gRPC server that implements none of the calls."""

    def serve(self, connection):
        receive(connection, len(PREFACE))
        connection.sendall(frame(SETTINGS, 0, 0))
        while True:
            kind, flags, stream, _ = receive_frame(connection)
            if kind == SETTINGS and not flags & ACK:
                connection.sendall(frame(SETTINGS, ACK, 0))
            if kind == DATA and flags & END_STREAM:
                answer = b"\x88" + literal(b"content-type", b"application/grpc") + literal(b"grpc-status", b"12")
                connection.sendall(frame(HEADERS, END_STREAM | END_HEADERS, stream, answer))


class DiesInACall(Listener):
    """Forwards a request to a real controller, and disconnects before the reply."""

    def __init__(self, controller):
        host, port = controller.rsplit(":", 1)
        self.controller = (host, int(port))
        super().__init__()

    def serve(self, connection):
        # Keep this socket open. Closing it with unread data would reset the connection and drop the request.
        behind = socket.create_connection(self.controller)
        self.connections.append(behind)
        threading.Thread(target=self.pass_back, args=(behind, connection), daemon=True).start()
        behind.sendall(receive(connection, len(PREFACE)))
        for whole, ends_request in frames_of(connection):
            if ends_request:
                # No answer comes back any more, but the request arrives.
                connection.shutdown(socket.SHUT_RDWR)
                behind.sendall(whole)
                self.socket.close()
                return
            behind.sendall(whole)

    @staticmethod
    def pass_back(behind, connection):
        try:
            while got := behind.recv(65536):
                connection.sendall(got)
        except OSError:
            pass


class LosesFirstCall(DiesInACall):
    """Disconnects instead of forwarding the first request to a real controller, and forwards all later ones."""

    has_lost = False
    delivers = False

    def serve(self, connection):
        behind = socket.create_connection(self.controller)
        self.connections.append(behind)
        threading.Thread(target=self.pass_back, args=(behind, connection), daemon=True).start()
        behind.sendall(receive(connection, len(PREFACE)))
        for whole, ends_request in frames_of(connection):
            if ends_request and not self.has_lost:
                self.has_lost = True
                connection.shutdown(socket.SHUT_RDWR)
                if self.delivers:
                    behind.sendall(whole)
                return
            behind.sendall(whole)


class LosesFirstReply(LosesFirstCall):
    """Forwards the first request too, and holds the repeat back until `has_taken_effect` returns true."""

    delivers = True

    def __init__(self, controller, has_taken_effect):
        self.has_taken_effect = has_taken_effect
        super().__init__(controller)

    def serve(self, connection):
        if self.has_lost:
            wait_for(self.has_taken_effect, "the first request to take effect")
        super().serve(connection)


class HoldsACall(DiesInACall):
    """Disconnects instead of ending the first request that has `mark` in its frames, and ends it at deliver()."""

    held = None
    is_answered = False

    def __init__(self, controller, mark):
        self.mark = mark
        super().__init__(controller)

    def serve(self, connection):
        behind = socket.create_connection(self.controller)
        self.connections.append(behind)
        replies = threading.Thread(target=self.pass_frames_back, args=(behind, connection), daemon=True)
        replies.start()
        behind.sendall(receive(connection, len(PREFACE)))
        is_marked = False
        for whole, ends_request in frames_of(connection):
            is_marked = is_marked or self.mark in whole
            if ends_request and is_marked and self.held is None:
                self.held = (behind, whole, replies)
                connection.shutdown(socket.SHUT_RDWR)
                return
            behind.sendall(whole)

    def pass_frames_back(self, behind, connection):
        """Ends with the reply to the held request."""
        with contextlib.suppress(OSError):
            while True:
                kind, flags, stream, whole = receive_frame(behind)
                if self.held is None or self.held[0] is not behind:
                    connection.sendall(whole)
                elif kind == HEADERS and flags & END_STREAM and stream == int.from_bytes(self.held[1][5:9], "big"):
                    self.is_answered = True
                    return

    def deliver(self):
        behind, whole, replies = self.held
        behind.sendall(whole)
        replies.join(PATIENCE_S)
        assert self.is_answered
