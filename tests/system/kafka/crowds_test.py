# SPDX-License-Identifier: Apache-2.0
"""One server with default settings meets a thousand clients at once, and keeps two million offsets."""

import itertools
import resource
import socket
import struct
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.harness import connect, wait_for
from lib.kafka import KafkaCase
from lib.kafka_wire import GZIP, batch, record
from lib.raw_frames import Connection, utf

KEEP_ALIVE = 100
PRODUCE, METADATA, OFFSET_COMMIT, OFFSET_FETCH = 0, 3, 8, 9
WIDE = range(100)


def request(call: int, version: int, body: bytes) -> bytes:
    return struct.pack(">ihhih", len(body) + 10, call, version, 0, -1) + body


def in_topic(partitions: list[bytes]) -> bytes:
    return struct.pack(">ih4si", 1, 4, b"wide", len(partitions)) + b"".join(partitions)


def reply_of(client: socket.socket) -> bytes:
    with client.makefile("rb") as replies:
        return replies.read(struct.unpack(">i", replies.read(4))[0])[4:]


class CrowdsTest(KafkaCase):
    def setUp(self) -> None:
        super().setUp()
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.server = self.kafka_server("--event-loops", "1")
        self.create_topic("wide", len(WIDE))

    def clients(self, count: int) -> list[socket.socket]:
        return [self.enterContext(connect(self.brokers)) for _ in range(count)]

    def ask(self, clients: list[socket.socket], requests: list[bytes]) -> list[bytes]:
        for client, one in zip(clients, requests, strict=True):
            client.sendall(one)
        return [reply_of(client) for client in clients]

    def loop_seconds(self) -> float:
        return int(Path(f"/proc/{self.server.process.pid}/schedstat").read_text().split()[0]) / 1e9

    def test_a_heartbeat_waits_for_a_small_part_of_the_work_of_a_crowd(self) -> None:
        dense = batch(record(0, value=bytes(1_000_000)), flags=GZIP)
        produce = struct.pack(">hhi", -1, 1, 120_000) + in_topic([struct.pack(">ii", 0, len(dense)) + dense])
        clients, peer = self.clients(1000), Connection(self.server.segmentstore)
        self.addCleanup(peer.close)
        self.ask(clients, [request(METADATA, 0, bytes(4))] * len(clients))
        self.server.freeze()
        for client in clients:
            client.sendall(request(PRODUCE, 3, produce))
        times = [self.loop_seconds()]
        with ThreadPoolExecutor(1) as pool:
            errors = pool.submit(lambda: {reply_of(client)[18:20] for client in clients})
            self.server.thaw()
            while not errors.done():
                peer.send(KEEP_ALIVE, b"")
                self.assertEqual(peer.next()[0], KEEP_ALIVE)
                times.append(self.loop_seconds())
        self.assertEqual(errors.result(), {bytes(2)})
        longest, whole = max(b - a for a, b in itertools.pairwise(times)), times[-1] - times[0]
        print(f"a heartbeat waited for at most {longest:.3f} of {whole:.3f} s of CPU time", flush=True)
        self.assertLess(longest, whole / 4)

    def test_two_million_offsets_survive_a_kill(self) -> None:
        rounds = [[utf(f"job-{turn}-{number}") for number in range(200)] for turn in range(100)]
        clients = self.clients(200)
        for turn, groups in enumerate(rounds):
            body = struct.pack(">ihq", -1, 0, -1) + in_topic([struct.pack(">iqh", at, turn + at, 0) for at in WIDE])
            replies = self.ask(clients, [request(OFFSET_COMMIT, 2, group + body) for group in groups])
            self.assertEqual(set(replies), {in_topic([struct.pack(">ih", at, 0) for at in WIDE])}, turn)
        wait_for(lambda: "over 80 %" in str(self.server.get("/health")), "the warning")
        self.server.kill()
        self.server.start()
        clients, body = self.clients(200), in_topic([struct.pack(">i", at) for at in WIDE])

        def has_offsets(turn: int) -> bool:
            replies = self.ask(clients, [request(OFFSET_FETCH, 1, group + body) for group in rounds[turn]])
            return set(replies) == {in_topic([struct.pack(">iqhh", at, turn + at, 0, 0) for at in WIDE])}

        wait_for(lambda: has_offsets(0), "the groups to load")
        self.assertEqual([turn for turn in range(len(rounds)) if not has_offsets(turn)], [])


if __name__ == "__main__":
    unittest.main()
