#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures events over HTTP beside the C++ writer, with events of 100 B and a standalone server. Scenarios:

batches     lines on four connections, against `millrace bench write`; also with writer ids, and with keys in JSON
followers   many followers of one stream: the time until the last has an event, and the server's memory
"""

import contextlib
import json
import resource
import select
import socket
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from bench_server import BenchServer, measured
from figures import BenchParser, Figures
from process import cpu_seconds, status

from lib.harness import PATIENCE_S, connect
from lib.sample_events import short_clicks

BATCH_EVENTS = 10_000
EVENTS = short_clicks(BATCH_EVENTS)
EVENT = EVENTS[0]
CONNECTIONS = 4
FOLLOWED_EVENTS = 10


class Poster:
    """A kept connection with as little Python in its way as possible."""

    def __init__(self, server, stream, query="", numbered=False):
        self.socket = connect(server.http)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.path, self.query, self.sequence = f"/api/v1/streams/{stream}", query, 0
        self.writer = numbered and json.loads(self.post("writers", b"").split(b"\r\n\r\n")[1])["writer"]

    def post(self, route, body):
        head = f"POST {self.path}/{route} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n"
        self.socket.sendall(head.encode() + body)
        reply = b""
        while not reply.endswith(b"}\n"):
            reply += self.socket.recv(4096) or b"}\n"
        if not reply.startswith(b"HTTP/1.1 20"):
            raise SystemExit(f"the server answered {reply!r}")
        return reply

    def append(self, body):
        self.sequence += 1
        numbers = f"&writer={self.writer}&sequence={self.sequence}" if self.writer else ""
        self.post(f"events?{self.query or 'format=raw'}{numbers}", body)

    def close(self):
        self.socket.close()


def batches(server, add, arguments):
    size = ("--events", str(arguments.events), "--size", "100")
    # The first run pays for the server's fresh memory and journal files, which would flatter the later ones.
    for _ in range(2):
        native = measured("bench", "write", server.stream("rate", 1), *size, controller=server.controller)
    add("million e/s, C++ writer", native["events_per_second"] / 1e6)
    lines = b"\n".join([*EVENTS, b""])
    keyed = b"".join(b'{"key":"k%d","json":%s}\n' % each for each in enumerate(EVENTS))
    for name, body, query, numbered in (
        ("lines", lines, "format=lines", False),
        ("lines with a writer id", lines, "format=lines", True),
        ("JSON lines with keys", keyed, "format=json-lines", False),
    ):
        stream = server.stream("rate", 1)
        each = max(1, arguments.events // BATCH_EVENTS // CONNECTIONS)

        def send(_):
            with contextlib.closing(Poster(server, stream, query, numbered)) as poster:
                for _ in range(each):
                    poster.append(body)

        began, cpu = time.monotonic(), cpu_seconds(server.process.pid)
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(send, range(CONNECTIONS)))
        events = each * CONNECTIONS * BATCH_EVENTS
        rate = events / (time.monotonic() - began)
        add(f"us of server CPU per event, {name}", (cpu_seconds(server.process.pid) - cpu) * 1e6 / events)
        add(f"e/s of the C++ writer's, {name}", rate / native["events_per_second"])


def wait_for_all(poller, sockets, text):
    """Returns when each of the sockets has received `text`."""
    received = dict.fromkeys(sockets, b"")
    while received:
        for descriptor, _ in poller.poll(PATIENCE_S) or [(None, None)]:
            data = descriptor and sockets[descriptor].recv(65536)
            if not data:
                raise SystemExit(f"{len(received)} followers lack {text!r}")
            if descriptor in received:
                received[descriptor] += data
                if text in received[descriptor]:
                    del received[descriptor]


def followers(server, add, arguments):
    stream, pid = server.stream("followed", 4), server.process.pid
    with contextlib.ExitStack() as stack:
        poster = stack.enter_context(contextlib.closing(Poster(server, stream)))
        poster.append(EVENT)
        poller, sockets, before = stack.enter_context(select.epoll()), {}, status(pid)["resident_bytes"]
        for _ in range(arguments.followers):
            follower = stack.enter_context(connect(server.http))
            follower.sendall(f"GET /api/v1/streams/{stream}/follow HTTP/1.1\r\n\r\n".encode())
            sockets[follower.fileno()] = follower
            poller.register(follower, select.EPOLLIN)
        wait_for_all(poller, sockets, b"event: position")
        times, cpu = [], cpu_seconds(pid)
        for number in range(FOLLOWED_EVENTS):
            began = time.monotonic()
            poster.append(b"<%d>" % number + EVENT)
            wait_for_all(poller, sockets, b"<%d>" % number)
            times.append(time.monotonic() - began)
        add("followers that got every event", len(sockets))
        add("ms until the last follower has an event, p50", statistics.median(times) * 1e3)
        add("us of server CPU per event and follower", (cpu_seconds(pid) - cpu) * 1e6 / len(times) / len(sockets))
        add("KB of server memory per follower", (status(pid)["resident_bytes"] - before) / 1e3 / len(sockets))


def main():
    scenarios = {scenario.__name__: scenario for scenario in (batches, followers)}
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--events", type=int, default=5_000_000)
    parser.add_argument("--followers", type=int, default=5000)
    arguments = parser.parse()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        for name in arguments.scenarios:
            # A new server, so that memory from an earlier scenario does not hide the followers'.
            with (
                tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
                contextlib.closing(BenchServer(f"{directory}/data")) as server,
            ):
                scenarios[name](server.start(), figures.adder(name), arguments)
    figures.summary()


if __name__ == "__main__":
    main()
