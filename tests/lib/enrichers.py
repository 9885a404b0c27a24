# SPDX-License-Identifier: Apache-2.0
"""Runs an example that copies shop/orders with a bookmark, while it and its servers get kill -9 and SIGSTOP.

The example writes each event to shop/audit, and in upper case to shop/invoices. It exits with 0 at the end of the
sealed stream, and with 1 after any error.
"""

import itertools
import json
import os
import random
import signal
import subprocess
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from lib import ROOT, SCALE
from lib.harness import PATIENCE_S, SystemTest, run, spawn, succeed, wait_for
from lib.nodes import NUMBERS, needs_zookeeper

EXAMPLES = os.environ.get("EXAMPLES", str(ROOT / "build/release/tests/system"))
KEYS = 23


def order(number: int) -> bytes:
    return b"key%d %d" % (number % KEYS, number)


def by_key(lines: Sequence[bytes]) -> list[bytes]:
    return sorted(lines, key=lambda line: line.partition(b" ")[0])


class Pipeline:
    """The three streams, a writer of orders, and `count` instances of `command`, which restart when they fail."""

    def __init__(self, test: SystemTest, controller: str, command: Sequence[str], count: int) -> None:
        self.test, self.controller, self.command = test, controller, command
        self.log = Path(test.path("enricher.log"))
        self.cli("scope", "create", "shop")
        for name in ("orders", "invoices", "audit"):
            self.cli("stream", "create", f"shop/{name}", "--segments", "4")
        self.written = 0
        self.widths = itertools.cycle((2, 5, 3))
        self.stopping = threading.Event()
        self.writer = self.adopt(
            spawn(
                "write",
                "shop/orders",
                "--key-field",
                "1",
                controller=controller,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
            )
        )
        self.feeder = threading.Thread(target=self.feed)
        self.feeder.start()
        test.addCleanup(self.stop_feeding)
        self.instances = [self.launch() for _ in range(count)]

    def cli(self, *arguments: str) -> bytes:
        return succeed(*arguments, controller=self.controller)

    def adopt(self, process: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        self.test.enterContext(process)
        self.test.addCleanup(process.kill)
        return process

    def launch(self) -> subprocess.Popen[bytes]:
        with self.log.open("ab") as log:
            return self.adopt(subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def feed(self) -> None:
        """A steady trickle keeps the example inside a commit for much of the time."""
        assert self.writer.stdin
        while not self.stopping.wait(0.005):
            self.writer.stdin.write(order(self.written) + b"\n")
            self.writer.stdin.flush()
            self.written += 1

    def stop_feeding(self) -> None:
        self.stopping.set()
        self.feeder.join(PATIENCE_S)

    def supervise(self, condition: Callable[[], bool], what: str) -> None:
        def look() -> bool:
            for index, instance in enumerate(self.instances):
                if instance.poll():
                    self.test.assertIn(instance.returncode, (1, -signal.SIGKILL), self.log.read_text()[-2000:])
                    self.instances[index] = self.launch()
            return condition()

        wait_for(look, what, pause_s=0.2)

    def wait_for_progress(self) -> None:
        """Waits until every key has an order in the output that is not written yet."""
        wanted = {order(number) for number in range(self.written, self.written + KEYS)}
        self.supervise(lambda: wanted <= set(self.cli("read", "shop/audit").splitlines()), "new output for each key")

    def kill_instance(self) -> None:
        self.instances[0].kill()
        self.wait_for_progress()

    def freeze_instance(self) -> None:
        """The frozen instance wakes up beside its replacement, with its transactions still open."""
        frozen, self.instances[0] = self.instances[0], self.launch()
        frozen.send_signal(signal.SIGSTOP)
        self.wait_for_progress()
        frozen.send_signal(signal.SIGCONT)
        self.wait_for_progress()
        frozen.kill()

    def scale(self) -> None:
        for name in ("orders", "invoices"):
            command = ("stream", "scale", f"shop/{name}", "--segments", str(next(self.widths)))
            # A roll may replace the segments meanwhile.
            self.supervise(lambda command=command: run(*command, controller=self.controller).code == 0, "a scale")

    def finish(self) -> None:
        self.stop_feeding()
        self.writer.communicate(timeout=PATIENCE_S)
        self.test.assertEqual(self.writer.returncode, 0)
        self.cli("stream", "seal", "shop/orders")
        self.supervise(lambda: all(instance.poll() == 0 for instance in self.instances), "the end of all instances")
        expected = by_key([order(number) for number in range(self.written)])
        for name, lines in (("audit", expected), ("invoices", [line.upper() for line in expected])):
            # A seal waits for the commits.
            self.cli("stream", "seal", f"shop/{name}")
            got = by_key(self.cli("read", f"shop/{name}").splitlines())
            self.test.assertTrue(
                got == lines, f"{name} has {len(got)} events for {len(lines)} orders, or another order"
            )
        for bookmark in json.loads(self.cli("bookmark", "list", "--output", "json"))["bookmarks"]:
            # The group may have ended before it removed a killed reader.
            self.test.assertEqual(bookmark["unread_bytes"], None if bookmark["reader"] else 0)


class EnricherCases:
    """A subclass gives command(), and sets IN_GROUP if several instances share the orders."""

    IN_GROUP = False

    def pipeline(self, controller: str) -> Pipeline:
        pipeline = Pipeline(self, controller, self.command(controller), 2 if self.IN_GROUP else 1)
        pipeline.wait_for_progress()
        return pipeline

    def test_on_one_server(self) -> None:
        server = self.server("--containers", "2")
        pipeline = self.pipeline(server.controller)
        pipeline.kill_instance()
        pipeline.scale()
        pipeline.freeze_instance()
        server.kill()
        server.start()
        pipeline.wait_for_progress()
        # The server finds a commit of a dead program when it wakes up.
        server.freeze()
        pipeline.instances[-1].kill()
        server.thaw()
        pipeline.finish()

    @needs_zookeeper
    def test_on_a_cluster(self) -> None:
        nodes = self.cluster().start()
        pipeline = self.pipeline(nodes.controllers)
        for turn in range(24 * SCALE):
            number = random.choice(NUMBERS)
            if turn % 2 == 0:
                nodes.kill(number)
            else:
                nodes[number].freeze()
            (pipeline.kill_instance if turn % 4 < 2 else pipeline.freeze_instance)()
            if turn % 2 == 0:
                nodes.restart(number)
            else:
                nodes[number].thaw()
            nodes.wait_until_shared_by(*NUMBERS)
            pipeline.scale()
        pipeline.finish()
