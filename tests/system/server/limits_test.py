# SPDX-License-Identifier: Apache-2.0
"""The limits of scopes in real servers, as a user of the command line meets them."""

import unittest
from pathlib import Path

from lib.harness import SystemTest, run, wait_for
from lib.nodes import ClusterCase

EVENTS = b"".join(b"%0999d\n" % number for number in range(300))
FULL = "limit exceeded: scope 's' may store 200KB"
STORED = "millrace_limits_stored_bytes"


def write_limits(path, text):
    Path(path + ".new").write_text(text)
    Path(path + ".new").replace(path)
    return path


class StandaloneLimitsTest(SystemTest):
    def test_a_bad_file_stops_the_start(self):
        limits = write_limits(self.path("limits"), "* write=1MB/s\ns stored=much\n")
        self.refused(
            run("standalone", "--data-dir", self.path("data"), "--limits-file", limits),
            1,
            limits,
            "line 2",
        )

    def test_a_full_scope_reads_makes_room_and_writes_again(self):
        limits = write_limits(self.path("limits"), "* write=150KB/s requests=20/s\n")
        server = self.server("--limits-file", limits)

        def cli(*arguments, **options):
            return run(*arguments, controller=server.controller, **options)

        for scope in ("s", "other"):
            self.done(cli("scope", "create", scope))
            self.done(cli("stream", "create", f"{scope}/t"))
        self.done(cli("write", "s/t", stdin=EVENTS))
        self.done(cli("write", "s/t", stdin=EVENTS[:1000]))

        write_limits(limits, "s stored=200KB\n")
        wait_for(
            lambda: f'{STORED}{{scope="s"}}' in server.get("/metrics")[1],
            "the new limit",
            pause_s=0.1,
        )
        server.kill()
        server.start()
        self.refused(cli("write", "s/t", stdin=b"more\n"), 1, FULL)
        self.done(cli("write", "other/t", stdin=EVENTS))
        self.assertEqual(self.done(cli("read", "s/t")).out, EVENTS + EVENTS[:1000])

        self.done(cli("stream", "truncate", "s/t", "--at", "tail"))
        wait_for(lambda: cli("write", "s/t", stdin=b"more\n").code == 0, "room in the scope")

        write_limits(limits, "s stored=much\n")
        wait_for(
            lambda: "line 1" in server.get("/health")[1],
            "the bad file in /health",
            pause_s=0.1,
        )


class ClusterLimitsTest(ClusterCase):
    def test_every_node_knows_what_a_scope_stores_in_the_cluster(self):
        limits = write_limits(self.path("limits"), "s stored=1GB\n")
        nodes = self.cluster("--limits-file", limits).start()
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", "s/t", "--segments", "12"))
        self.done(nodes.run("write", "s/t", "--key-field", "1", stdin=EVENTS))
        stored = 300 * (8 + 999)

        def all_agree():
            return all(nodes.metric(number, STORED) == stored for number in nodes.running())

        wait_for(all_agree, "the sum on every node", pause_s=0.2)
        write_limits(limits, "s stored=200KB\n")
        first = nodes.running()[0]
        self.assertEqual(nodes[first].terminate(), 0)
        nodes.wait_until_shared_by(*nodes.running())
        wait_for(all_agree, "the same sum after the containers have moved", pause_s=0.2)
        wait_for(lambda: FULL in nodes.run("write", "s/t", stdin=b"more\n").err, "a refusal")


if __name__ == "__main__":
    unittest.main()
