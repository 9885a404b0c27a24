# SPDX-License-Identifier: Apache-2.0
"""No record pays for a fault of its worker or of the server, and `millrace work` reports the records that are lost."""

import json
import os
import pty
import signal
import socket
import subprocess
import time
import unittest
from pathlib import Path

from lib.harness import MILLRACE, PATIENCE_S, Result, connect, wait_for
from lib.nodes import needs_zookeeper
from lib.queues import GROUP, LONG_LOCKS, WorkersCase
from lib.rest_client import Rest

ONE_DELIVERY = ("--set", "share.delivery.count.limit=1")


def keys(count: int) -> list[str]:
    return [f"k{number}" for number in range(count)]


class FaultsCase(WorkersCase):
    def drain(self, script: str, *options: str, group: str = "g_1") -> Result:
        return self.attempt("work", f"kafka/{group}", "--until-idle", "0", *options, "--", "sh", "-c", script)

    def script(self, text: bytes) -> str:
        path = Path(self.path(f"script-{next(self.names)}"))
        path.write_bytes(text)
        path.chmod(0o755)
        return str(path)


class BrokenProgramTest(FaultsCase):
    def test_a_program_that_cannot_run_stops_the_command_and_costs_no_delivery(self) -> None:
        self.start(*ONE_DELIVERY)
        self.write(*keys(30))
        self.refused(self.drain("sendmial", "--parallel", "4"), 1, "status 127", "stays in the queue")
        self.refused(self.drain(self.directory), 1, "status 126")
        self.refused(self.attempt("work", "kafka/g_1", "--", self.script(b"#!/bin/sh\r\ntrue\r\n")), 1, "CRLF")
        bare = self.script(b"echo $RECORD_DELIVERIES $1\n")
        self.assertEqual(self.cli("work", "kafka/g_1", "--until-idle", 0, "--", bare, "x"), b"1 x\n" * 30)

    def test_a_closed_output_stops_the_command_and_costs_no_delivery(self) -> None:
        self.start(*ONE_DELIVERY)
        self.write(*keys(3))
        reader, pipe = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, pipe)
        work = (MILLRACE, "work", "kafka/g_1", "--controller", self.controller, "--until-idle", "0", "--", "sh", "-c")
        # Node.js gives its child processes a socket in place of a pipe.
        peer, pair = socket.socketpair()
        peer.close()
        self.addCleanup(pair.close)
        for script, output, redirection in (
            ("cat || exit 65", pipe, ""),
            ("cat", pipe, ""),
            ("cat || true", pipe, ""),
            ("cat || true", pair, ""),
            ("cat", pipe, ">&-"),
        ):
            command = ("sh", "-c", f'exec "$@" {redirection}', "sh", *work, script)
            ended = subprocess.run(command, stdout=output, stderr=subprocess.PIPE, timeout=PATIENCE_S)
            self.assertEqual(ended.returncode, 1, ended)
            self.assertIn(b"output is closed", ended.stderr)
        self.assertEqual(self.done(self.drain("echo $RECORD_DELIVERIES")).out, b"1\n" * 3)


class WorkTest(FaultsCase):
    def test_an_outage_slows_the_command_down_and_kills_no_record(self) -> None:
        self.start(*LONG_LOCKS, "--set", "share.delivery.count.limit=2")
        self.write(*keys(200))
        began = time.monotonic()
        work = self.work("[ -e up ]")
        work.wait_for(lambda: work.err.read_text().count("does not count") >= 11, "the slow tries")
        self.assertGreater(time.monotonic() - began, 2)
        Path(self.path("up")).touch()
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)

    def test_a_lone_key_pays_neither_for_a_broken_program_nor_for_a_temporary_failure(self) -> None:
        self.start(*ONE_DELIVERY)
        self.write("a good", "a good", "a bad", "a good")
        for script, waiting in (("if true then", 4), ("[ $RECORD_OFFSET = 0 ] || exit 75", 3)):
            work = self.work(script)
            work.wait_for(lambda w=work: w.err.read_text().count("does not count") >= 3, "three tries")
            work.process.terminate()
            work.finish()
            self.wait_for_queue("g_1", waiting=waiting, locked=0, dead=0)
        self.done(self.drain("grep -q good"))
        self.assertEqual(self.cli("read", "kafka/failed"), b"a bad\n")

    def test_the_first_record_of_an_outage_outlives_its_only_delivery(self) -> None:
        self.start(*ONE_DELIVERY)
        self.write("first")
        work = self.work("[ ! -e down ]")
        self.wait_for_queue("g_1", waiting=0, locked=0)
        Path(self.path("down")).touch()
        self.write(*keys(3))
        work.wait_for(lambda: "slowing down" in work.err.read_text(), "the outage")
        Path(self.path("down")).unlink()
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)

    def test_a_stop_signal_that_also_ends_the_program_costs_no_delivery(self) -> None:
        self.start()
        self.write("a", "a")
        self.done(self.drain("[ $RECORD_OFFSET = 0 ] || { kill $PPID; kill $$; }"))
        self.assertEqual(self.take()[0]["deliveries"], 1)

    def test_an_outage_ends_an_idle_worker_with_an_error(self) -> None:
        self.start()
        self.write(*keys(20))
        self.refused(self.drain("false"), 1, "none succeeds. They stay in the queue")
        self.wait_for_queue("g_1", waiting=20, dead=0)

    def test_a_record_that_keeps_failing_stays_and_is_shown(self) -> None:
        self.start()
        self.create_queue("bare", "--set", "millrace.share.retry.ms=100")
        self.write("bad 1", "bad 2", "good")
        self.refused(self.drain("[ $RECORD_KEY = good ]", group="bare"), 1, "only failing records remain")
        (partition,) = self.wait_for_queue("bare", waiting=2, dead=0)["partitions"]
        failing = partition["queue"]["failing_record"]
        self.assertEqual((failing["offset"], failing["key"], partition["queue"]["delivery_limit"]), (0, "bad", None))
        self.assertGreaterEqual(failing["deliveries"], 5)
        shown = self.cli("group", "describe", "kafka/bare").decode()
        self.assertRegex(shown, r"offset 0 of key bad is failing: delivery \d+, without a limit; the next try")

    def test_a_drop_fails_one_run_and_a_retry_brings_the_record_back(self) -> None:
        self.start()
        self.create_queue("bare", *ONE_DELIVERY)
        line = {"key": "a", "headers": [{"name": "h", "value": "v"}], "text": "job"}
        self.write("good")
        self.cli("write", "kafka/jobs", "--framing", "json", stdin=json.dumps(line).encode())
        self.done(self.drain("true"))
        failed = self.drain(f'echo "$RECORD_FIELDS" > {self.path("first")}; grep -q good', group="bare")
        self.refused(
            failed, 1, "its last delivery, so the record is dead", "dropped 1 record without an acknowledgement"
        )
        self.done(self.drain("false", group="bare"))
        for count in (1, 0):
            self.assertEqual(
                json.loads(self.cli("group", "retry", "kafka/bare", "-o", "json"))["retried_records"], count
            )
        again = self.done(self.drain('echo "$RECORD_FIELDS"', group="bare"))
        self.assertEqual(again.out, Path(self.path("first")).read_bytes())
        self.assertEqual(self.done(self.drain("echo again")).out, b"")
        self.assertEqual(self.rest("retryRecords", {}, **GROUP)["retried_records"], 0)

    def test_a_deletion_before_the_run_fails_it(self) -> None:
        self.start()
        self.write(*keys(3))
        self.cli("stream", "truncate", "kafka/jobs", "--at", "tail", "--yes")
        self.refused(self.drain("true"), 1, "3 records of the group went unfinished, by a deletion")
        self.done(self.drain("true"))
        self.refused(self.attempt("group", "retry", "kafka/g_1"), 1, "cannot find 3 dead records")

    def test_a_creation_that_the_coordinator_refuses_makes_no_topic(self) -> None:
        self.start(server=("--kafka-memory-bytes", "32MiB"))
        self.create_topic("wide", 500)
        for number in range(200):
            streams = self.cli("stream", "list", "kafka")
            result = self.attempt(
                "group", "create", f"kafka/g{number}", "wide", "--share", "--dead-letters", f"d{number}"
            )
            if result.code != 0:
                break
        self.refused(result, 1, "memory")
        self.assertEqual(self.cli("stream", "list", "kafka"), streams)

    def test_a_first_process_collects_orphans_and_obeys_a_second_signal(self) -> None:
        isolate = ["unshare", "--user", "--map-root-user", "--pid", "--kill-child"]
        if subprocess.run([*isolate, "true"], check=False).returncode != 0:
            self.skipTest("this machine allows no namespaces")
        self.start()
        self.write(*keys(10), "last")
        script = "setsid true & [ $RECORD_KEY != last ] || { touch busy; exec sleep 3600; }"
        command = [MILLRACE, "work", "kafka/g_1", "--controller", self.controller, "--", "sh", "-c", script]
        work = self.program("first", [*isolate, *command])
        work.wait_for(Path(self.path("busy")).exists, "the last program")

        def children(pid: int) -> list[int]:
            return [
                int(one)
                for task in Path(f"/proc/{pid}/task").iterdir()
                for one in (task / "children").read_text().split()
            ]

        (first,) = children(work.process.pid)
        wait_for(lambda: len(children(first)) == 1, "the end of all zombies")

        def has_ended() -> bool:
            if work.process.poll() is None and children(work.process.pid):
                os.kill(first, signal.SIGTERM)
            return work.process.poll() is not None

        wait_for(has_ended, "the worker's end", pause_s=0.3)
        self.assertEqual(work.process.returncode, 128 + signal.SIGTERM)

    def test_a_stopped_program_is_reported(self) -> None:
        self.start(*ONE_DELIVERY)
        self.write("a")
        leader, follower = pty.openpty()
        self.addCleanup(os.close, leader)
        self.addCleanup(os.close, follower)
        command = ["setsid", "--ctty", "--wait", MILLRACE, "work", "kafka/g_1", "--controller", self.controller]
        asked = subprocess.run(
            [*command, "--", "sh", "-c", "read -r password < /dev/tty"],
            stdin=follower,
            capture_output=True,
            timeout=60,
            check=False,
        )
        self.assertIn(b"because it uses the terminal", asked.stderr)
        work = self.work("""echo '{"pid":' $$ '}'; kill -STOP $$""")
        work.wait_for(lambda: "is stopped" in work.err.read_text(), "the report")
        os.kill(work.events()[0]["pid"], signal.SIGCONT)
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)

    @needs_zookeeper
    def test_a_frozen_node_kills_no_program(self) -> None:
        nodes = self.kafka_cluster("--containers", "6")
        self.create_topic("jobs", 12)
        self.create_queue("g_1", "--set", "share.record.lock.duration.ms=11000")
        self.write(*keys(24))
        command = [MILLRACE, "work", "kafka/g_1", "--controller", nodes[1].controller, "--parallel", "24"]
        work = self.program("work", [*command, "--until-idle", "0", "--", "sh", "-c", "echo {}; sleep 16"])
        work.wait_for(lambda: len(work.events()) == 24, "all programs")
        nodes[3].freeze()
        self.addCleanup(nodes[3].thaw)
        work.finish()
        self.assertEqual((len(work.events()), work.err.read_text()), (24, ""))


class HttpTest(FaultsCase):
    def test_a_take_without_memory_costs_no_delivery(self) -> None:
        self.start(*ONE_DELIVERY, server=("--memory-bytes", "512MiB"))
        self.cli("stream", "create", "kafka/large")
        self.cli("write", "kafka/large", "--framing", "length", stdin=(8_000_000).to_bytes(4, "big") + b"v" * 8_000_000)
        self.write("a " + "v" * 1_000_000)
        with connect(self.node.http) as slow:
            slow.sendall(b"GET /api/v1/streams/kafka/large/page?max_bytes=8388608 HTTP/1.1\r\nHost: localhost\r\n\r\n")
            self.assertIn(b" 200 ", slow.recv(100))
            self.assertIn("memory", self.rest("takeRecords", None, 503, **GROUP)["message"])
            self.wait_for_queue("g_1", waiting=1, locked=0, dead=0)
        self.assertEqual(self.take()[0]["deliveries"], 1)

    def test_a_client_that_has_left_gets_no_record(self) -> None:
        self.start(*ONE_DELIVERY, *LONG_LOCKS)
        with connect(self.node.http) as gone:
            gone.sendall(
                b"POST /api/v1/queues/kafka/g_1/take?wait=60s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
            )
            self.assertEqual(self.take(wait=1), [])
        self.write("a")
        (record,) = self.take()
        self.assertEqual(
            (record["deliveries"], self.settle("return", record), self.take()[0]["deliveries"]), (1, "done", 1)
        )

    def test_a_thousand_long_receipts_fit_into_one_settlement(self) -> None:
        self.start()
        name = "t" * 249
        self.create_topic(name, 1)
        self.create_queue("long", topic=name)
        self.cli("write", f"kafka/{name}", stdin=b"x\n" * 1000)
        rest, queue, receipts = Rest(self.node.http), {"scope": "kafka", "id": "long"}, []
        while len(receipts) < 1000:
            receipts += [one["receipt"] for one in rest("takeRecords", **queue, limit=1000, wait=60)["records"]]
        self.assertEqual(rest("settleRecords", {"accept": receipts}, **queue)["done"], receipts)


if __name__ == "__main__":
    unittest.main()
