# SPDX-License-Identifier: Apache-2.0
"""A proxy between clients and the data port. It records the frame types that pass, and can break a connection inside a
frame."""

import contextlib
import errno
import random
import socket
import struct
import threading

from lib.harness import reserve_port

HEADER_BYTES = 8


class Frames:
    """Follows the frames of one direction of a connection, whatever pieces they come in."""

    def __init__(self):
        self.header = b""
        self.left = 0  # of a payload

    def follow(self, data, kinds):
        """Adds the types of the frames that begin in `data` to `kinds`. Returns the offsets at which frames end."""
        ends = set()
        at = 0
        while at < len(data):
            if self.left:
                step = min(self.left, len(data) - at)
                self.left -= step
            else:
                step = min(HEADER_BYTES - len(self.header), len(data) - at)
                self.header += data[at : at + step]
                if len(self.header) < HEADER_BYTES:
                    break
                kind, self.left = struct.unpack(">ii", self.header)
                kinds.add(kind)
                self.header = b""
            at += step
            if not self.left:
                ends.add(at)
        return ends


class Direction:
    """Requests or replies, of all connections."""

    def __init__(self):
        self.kinds = set()
        self.cuts = 0
        self.armed = False
        self.random = random.Random(1)
        self.lock = threading.Lock()

    def cut(self):
        """Breaks the next connection that sends data in this direction, inside a frame."""
        with self.lock:
            self.armed = True

    def pass_on(self, source, sink):
        frames = Frames()
        try:
            while data := source.recv(65536):
                with self.lock:
                    ends = frames.follow(data, self.kinds)
                    inside = [place for place in range(1, len(data)) if place not in ends] if self.armed else []
                    if inside:
                        data = data[: self.random.choice(inside)]
                        self.armed = False
                        self.cuts += 1
                sink.sendall(data)
                if inside:
                    break
        except OSError:
            pass
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def listen_and_reserve(host):
    """Returns a listener on `host` whose port is also reserved on 127.0.0.1."""
    while True:
        listener = socket.create_server((host, 0))
        try:
            reserve_port(listener.getsockname()[1])
            return listener
        except OSError as error:
            listener.close()
            if error.errno != errno.EADDRINUSE:
                raise


class FrameProxy:
    """Listens on `host`, and forwards to the same port of 127.0.0.1. Start the server on `port` there."""

    def __init__(self, host):
        self.requests, self.replies = Direction(), Direction()
        self.listener = listen_and_reserve(host)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            try:
                far = socket.create_connection(("127.0.0.1", self.port))
            except OSError:
                near.close()
                continue
            threading.Thread(target=self.serve, args=(near, far), daemon=True).start()

    def serve(self, near, far):
        with near, far:
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = threading.Thread(target=self.replies.pass_on, args=(far, near), daemon=True)
            back.start()
            self.requests.pass_on(near, far)
            back.join()

    def close(self):
        # close() alone leaves the socket listening while a thread waits in accept().
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
