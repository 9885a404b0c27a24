# SPDX-License-Identifier: Apache-2.0
"""Workers of share groups behind one interface, and the check that each key stayed in order.

A program takes the servers, a group, a topic, the number of its workers, and the milliseconds of work on a usual record
and on each hundredth. Its clients keep all defaults. It ends when its input ends. After the work on a record, it prints
a line of JSON with `worker`, `key`, `partition`, `offset`, and with `began` and `ended` in microseconds since 1970.
"""

import itertools
import json
from collections.abc import Iterable
from typing import Any

from lib import ROOT
from lib.harness import MILLRACE, THREE_LOOPS, Result, Server, run, wait_for
from lib.kafka import JAVA, QUIET, KafkaCase, Program, class_path, installed, kcat, output_of
from lib.rest_client import Rest

PROGRAMS = ROOT / "tests/system/kafka"
NO_PAUSE = ("--set", "millrace.share.retry.ms=0")
LONG_LOCKS = ("--set", "share.record.lock.duration.ms=3600000")
GROUP = {"scope": "kafka", "id": "g_1"}
Work = dict[str, Any]


def java_workers(java: Iterable[str]) -> list[str]:
    source, classes = PROGRAMS / "java/ShareWorkers.java", ROOT / "build/kafka-clients/classes"
    compiled = classes / "ShareWorkers.class"
    if not compiled.exists() or compiled.stat().st_mtime < source.stat().st_mtime:
        output_of(["javac", *(f"-J{flag}" for flag in JAVA[1:]), "-cp", class_path(), "-d", classes, source])
    return [*java, QUIET, "-cp", f"{classes}:{class_path()}", "ShareWorkers"]


def work_of(*programs: Program) -> list[Work]:
    return [one for program in programs for one in program.events()]


def places_of(work: Iterable[Work]) -> set[tuple[int, int]]:
    return {(one["partition"], one["offset"]) for one in work}


def disorders(work: Iterable[Work]) -> list[tuple[Work, Work]]:
    """Returns the pairs in which a key was at two workers, or went back. A record may come twice in a row."""
    pairs = itertools.pairwise(sorted(work, key=lambda one: (one["key"], one["began"])))
    return [(a, b) for a, b in pairs if a["key"] == b["key"] and (b["began"] < a["ended"] or b["offset"] < a["offset"])]


def keyed_lines(count: int, keys: int, size: int = 10, first: int = 0) -> bytes:
    return b"".join(b"k%d %*d\n" % (number % keys, size, number) for number in range(first, first + count))


class QueueCase(KafkaCase):
    """Its groups lie in the scope `kafka`. Workers of the kind `http` use the addresses in `self.http`."""

    java = JAVA
    names = itertools.count()
    http = ""

    def create_queue(self, group: str, *options: str, topic: str = "jobs") -> None:
        self.cli("group", "create", f"kafka/{group}", "--stream", topic, "--share", *options)

    def produce(self, count: int, keys: int, size: int = 10, topic: str = "jobs") -> None:
        options = ("-P", "-t", topic, "-K", " ", "-X", "enable.idempotence=true")
        kcat(self.brokers, *options, stdin=keyed_lines(count, keys, size))

    def workers(self, kind: str, group: str, count: int, work_ms: int, slow_ms: int, *more: str) -> Program:
        if kind == "java":
            command = java_workers(self.java)
        elif kind == "franz":
            command = [installed("kafka-clients/franz-share")]
        else:
            command, more = [installed("venv/bin/python"), "-B", PROGRAMS / "share_workers.py"], (kind,)
        words = (self.http if kind == "http" else self.brokers, group, "jobs", count, work_ms, slow_ms, *more)
        return self.program(f"{kind}-{next(self.names)}", [*command, *map(str, words)])

    def wait_for_queue(self, group: str, **wanted: int) -> dict[str, Any]:
        """Returns the group's description, once its queues have these numbers of records."""

        def look() -> dict[str, Any] | None:
            done = run("group", "describe", f"kafka/{group}", "--kafka", "-o", "json", controller=self.controller)
            if done.code != 0 or (found := json.loads(done.out))["lag_unknown"]:
                return None
            return found if all(found["queue"][f"{name}_records"] == n for name, n in wanted.items()) else None

        return wait_for(look, f"{wanted} in {group}", pause_s=0.2)

    def check_work(self, group: str, total: int, *programs: Program, dead: int = 0) -> list[Work]:
        """Waits until the programs have finished all records, ends them, and checks the order."""
        programs[-1].wait_for(lambda: len(places_of(work_of(*programs))) >= total, f"{total} records of {group}")
        self.wait_for_queue(group, waiting=0, locked=0, dead=dead)
        for program in programs:
            if program.process.returncode is None:
                program.finish()
        work = work_of(*programs)
        self.assertEqual(len(places_of(work)), total, group)
        self.assertEqual(disorders(work)[:3], [], group)
        return work


class WorkersCase(QueueCase):
    def start(self, *options: str, partitions: int = 1, server: Iterable[str] = ()) -> None:
        """Starts a server without a Kafka port."""
        self.node = Server(self.path("data"), *(self.secrets.options if self.secrets else ()), *THREE_LOOPS, *server)
        self.node.secrets = self.secrets
        self.addCleanup(self.node.close)
        self.controller = self.node.start().controller
        self.rest = Rest(self.node.http)
        self.create_topic("jobs", partitions)
        self.create_queue("g_1", "--order", "key", "--dead-letters", "failed", *NO_PAUSE, *(options or LONG_LOCKS))

    def write(self, *lines: str) -> None:
        self.cli("write", "kafka/jobs", "--key-field", 1, stdin="\n".join(lines).encode())

    def take(self, limit: int = 10, wait: int = 60, **query: object) -> list[dict[str, Any]]:
        return self.rest("takeRecords", **GROUP, limit=limit, wait=wait, **query)["records"]

    def settle(self, verdict: str, record: dict[str, Any]) -> str:
        reply = self.rest("settleRecords", {verdict: [record["receipt"]]}, **GROUP)
        (outcome,) = (name for name, receipts in reply.items() if receipts == [record["receipt"]])
        return outcome

    def attempt(self, *words: str) -> Result:
        return run(*words, controller=self.controller)

    def work(self, script: str, *arguments: str) -> Program:
        command = [MILLRACE, "work", "kafka/g_1", "--controller", self.controller, "--parallel", "2"]
        return self.program(f"work-{next(self.names)}", [*command, "--", "sh", "-c", script, "sh", *arguments])
