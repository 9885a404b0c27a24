# SPDX-License-Identifier: Apache-2.0
"""A proxy for any protocol, which loses replies and connections on demand."""

import contextlib
import socket
import socketserver
import threading
from collections.abc import Callable


class Relay(socketserver.ThreadingTCPServer):
    """Passes connections on to a port of this machine, and can break them all."""

    daemon_threads = True

    def __init__(self, port: int, listen: tuple[str, int] = ("127.0.0.1", 0)) -> None:
        super().__init__(listen, socketserver.BaseRequestHandler)
        self.port, self.address = port, f"{listen[0]}:{self.server_address[1]}"
        self.request_bytes = self.reply_bytes = 0
        self.clients: set[socket.socket] = set()
        # Once this holds for a piece of a reply, that connection passes no more replies.
        self.loses: Callable[[bytes], bool] = lambda _: False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client: socket.socket, _: object) -> None:
        self.clients.add(client)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as server:
            replies = threading.Thread(target=self.copy, args=(server, client, True), daemon=True)
            replies.start()
            self.copy(client, server, False)
            replies.join()
        self.clients.discard(client)

    def copy(self, source: socket.socket, target: socket.socket, are_replies: bool) -> None:
        is_mute = False
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                if are_replies:
                    self.reply_bytes += len(data)
                else:
                    self.request_bytes += len(data)
                if not (is_mute := is_mute or (are_replies and self.loses(data))):
                    target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.shutdown()
        self.cut()
        self.server_close()
