# SPDX-License-Identifier: Apache-2.0
"""Three nodes serve a large estate, while topics come and go and the nodes restart in turn.

With TEST_SCALE=10, 2,000 topics of ten partitions come with 1,000 clients and 5,000 groups.
ESTATE_MEMORY_MIB puts each node into a control group with that limit.
"""

import contextlib
import multiprocessing
import os
import re
import socket
import struct
import unittest
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

from confluent_kafka.admin import NewTopic

from lib import SCALE
from lib.estate import PARTITIONS, EstateCase, finish, repeating
from lib.harness import PATIENCE_S, connect, wait_for
from lib.nodes import NUMBERS, needs_zookeeper

SIZE = 200 * SCALE
MEMORY_MIB = int(os.environ.get("ESTATE_MEMORY_MIB", "0"))
CLIENTS = SIZE // 2
# Metadata of version 1, for all topics.
LIST_TOPICS = struct.pack(">ihhihi", 14, 3, 1, 0, -1, -1)


def reply_of(client: socket.socket) -> bytes:
    with client.makefile("rb") as replies:
        return replies.read(struct.unpack(">i", replies.read(4))[0])


def list_at_once(address: str, guest: str) -> set[tuple[int, int]]:
    """Returns how many of the estate's topics each client has seen, and how often the guest."""

    def count(client: socket.socket) -> tuple[int, int]:
        reply = reply_of(client)
        return reply.count(b"topic-"), reply.count(guest.encode())

    with contextlib.ExitStack() as stack, ThreadPoolExecutor(CLIENTS) as pool:
        clients = [stack.enter_context(connect(address)) for _ in range(CLIENTS)]
        for client in clients:
            client.sendall(LIST_TOPICS)
        return set(pool.map(count, clients))


@needs_zookeeper
class EstateTest(EstateCase):
    def change_topics(self, number: int) -> None:
        """All clients ask one node at once, and must see each change."""
        name, address = f"guest-{number}", self.brokers.split(",")[number - 1]
        # Beside the threads of the producers and consumers, Python needs minutes to send all the requests.
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as crowd:
            admin = self.admin()
            self.assertEqual(crowd.submit(list_at_once, address, name).result(), {(SIZE, 0)})
            finish(admin.create_topics([NewTopic(name, PARTITIONS)]).values())
            self.assertEqual(crowd.submit(list_at_once, address, name).result(), {(SIZE, 1)})
            finish(admin.delete_topics([name]).values())
            self.assertEqual(crowd.submit(list_at_once, address, name).result(), {(SIZE, 0)})

    def check_node(self, number: int) -> None:
        node = self.nodes[number]
        self.assertIsNone(node.process.poll(), node.log_tail())
        self.assertEqual(re.findall("evicted a node.*", Path(node.log_path).read_text()), [])
        peak_mib = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]) // 1024
        print(f"node {number}: at most {peak_mib} MiB resident", flush=True)
        if MEMORY_MIB:
            self.assertLess(peak_mib, MEMORY_MIB)

    def total_lag(self) -> float:
        return float(sum(self.nodes.metric(number, "millrace_groups_lag_records") for number in NUMBERS))

    def test_no_record_is_lost_and_no_node_is_evicted(self) -> None:
        self.start_nodes("--event-loops", "15", memory_mib=MEMORY_MIB)
        self.create_estate(SIZE)
        with repeating(self.check_records) as check_reader:

            def wait_for_rounds(count: int, check_writer: Callable[[], None] = lambda: None) -> None:
                def is_read() -> bool:
                    check_reader()
                    check_writer()
                    return all(team.read[place] >= count for team in self.teams for place in team.places)

                wait_for(is_read, f"{count} records of each partition", 5 * PATIENCE_S, pause_s=0.2)

            with repeating(self.write_round) as check_writer:
                for number in NUMBERS:
                    wait_for_rounds(self.rounds + 1, check_writer)
                    self.check_node(number)
                    self.nodes[number].terminate()
                    self.nodes.restart(number)
                    self.nodes.wait_until_shared_by(*NUMBERS)
                    self.change_topics(number)
            wait_for_rounds(self.rounds)

        lag = self.groups * PARTITIONS * self.rounds
        wait_for(lambda: self.total_lag() == lag, f"a lag of {lag}", 5 * PATIENCE_S, pause_s=1)
        for number in NUMBERS:
            self.check_node(number)


if __name__ == "__main__":
    unittest.main()
