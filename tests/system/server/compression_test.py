# SPDX-License-Identifier: Apache-2.0
"""docs/operate/compression.md: the bytes that real servers store and send, and that every event comes back."""

import json
import random
import unittest
from pathlib import Path

from lib.erasure import files_with
from lib.harness import SystemTest, bytes_below, run, wait_for
from lib.nodes import ClusterCase
from lib.pages import commands_of, run_commands

STREAM = "s/clicks"
SOON = ("--tiering-age-max-seconds", "1", "--compaction-grace-seconds", "0")


def clicks(count):
    draw = random.Random(count)
    pages = [f"https://shop.example/products/{draw.randbytes(4).hex()}" for _ in range(50)]
    browser = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko)"
    events = (
        {"number": number, "session": draw.randbytes(8).hex(), "page": draw.choice(pages), "browser": browser}
        for number in range(count)
    )
    return "".join(json.dumps(event) + "\n" for event in events).encode()


class CompressionCase(SystemTest):
    def cli(self, *arguments, **options):
        return self.done(run(*arguments, controller=self.controller, **options)).out

    def fill(self, controller, *options, count=20_000):
        self.controller, self.events = controller, clicks(count)
        self.cli("scope", "create", "s")
        self.cli("stream", "create", STREAM)
        self.cli("write", STREAM, *options, stdin=self.events)

    def check_events(self, *options):
        self.assertTrue(self.cli("read", STREAM, *options) == self.events)


class StandaloneTest(CompressionCase):
    def ratio(self):
        storage = json.loads(self.cli("stream", "describe", STREAM, "--storage", "--output", "json"))["storage"]
        return storage["container_stored_bytes"] / storage["container_live_bytes"]

    def test_events_shrink_by_default_and_stay_readable_with_compression_off(self):
        server = self.server()
        self.fill(server.controller)
        self.cli("storage", "flush")
        self.assertLess(self.ratio(), 0.2)
        self.assertLess(bytes_below(self.path("data/storage")), len(self.events) / 4)
        self.assertTrue(files_with([self.events[-100:-1]], self.path("data/storage")))
        server.terminate()
        self.done(run("admin", "verify", server.directory))
        self.controller = self.server("--storage-compression", "off").controller
        self.check_events()

    def test_old_history_shrinks(self):
        server = self.server("--storage-compression", "off")
        self.fill(server.controller)
        self.cli("storage", "flush")
        self.assertEqual(self.ratio(), 1)
        server.terminate()
        server = self.server(*SOON)
        self.controller = server.controller
        wait_for(lambda: self.ratio() < 0.2, "the compression of the history", pause_s=0.1)
        server.kill()
        self.controller = server.start().controller
        self.check_events()

    def test_a_client_that_compresses_moves_few_bytes_in_both_directions(self):
        server = self.server()
        self.fill(server.controller, "--compress")
        self.check_events("--compress")

        def moved():
            return [server.metrics()[f"millrace_segmentstore_{way}_bytes_total"] for way in ("received", "sent")]

        wait_for(lambda: min(moved()) > len(self.events) / 20, "the metrics", pause_s=0.1)
        self.assertLess(max(moved()), len(self.events) / 4)
        self.check_events()


class ClusterTest(CompressionCase, ClusterCase):
    def test_logs_with_zones_are_compressed_and_outlast_zookeeper(self):
        settings = {"count": 2, "log": "built-in"}
        lost = self.cluster("--containers", "2", "--zone", "a", name="lost", **settings).start()
        self.fill(lost.controllers)
        for number, node in lost.nodes.items():
            lost.kill(number)
            self.assertTrue(files_with([self.events[-100:-1]], node.directory))
            files = (path for path in Path(node.directory).rglob("*") if path.is_file())
            self.assertFalse(any(self.events[:100] in path.read_bytes() for path in files))

        new = self.cluster("--containers", "2", name="new", storage=lost.storage, ensemble=lost.ensemble, **settings)
        disks = " ".join(f"--node-dir {node.directory}" for node in lost.nodes.values())
        commands = commands_of("backup.md", "Recover a cluster").replace("admin recover", f"admin recover {disks}")
        run_commands(commands, {"zookeeper": new.zookeeper, "storage": new.storage})
        self.controller = new.start().controllers
        self.check_events()


if __name__ == "__main__":
    unittest.main()
