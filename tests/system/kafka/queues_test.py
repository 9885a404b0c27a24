# SPDX-License-Identifier: Apache-2.0
"""Share groups through HTTP and the command line, and the commands and the program of docs/use/queues.md."""

import base64
import contextlib
import json
import os
import random
import re
import signal
import socket
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

from lib import ROOT
from lib.bookies import new_address
from lib.frame_proxy import FrameProxy
from lib.harness import MILLRACE, run, wait_for
from lib.kafka import KAFKA_PORT, Program, kcat, output_of
from lib.nodes import Nodes, needs_zookeeper
from lib.queues import GROUP, LONG_LOCKS, NO_PAUSE, QueueCase, WorkersCase
from lib.rest_client import Rest
from lib.secure import Secrets


class HttpTest(WorkersCase):
    def test_each_verdict_and_a_reset(self) -> None:
        self.start()
        self.write("a 1", "b 1", "a 2")
        a, b = self.take()
        self.assertEqual(
            [(one["key"], one["text"], one["offset"]) for one in (a, b)], [("a", "a 1", 0), ("b", "b 1", 1)]
        )
        self.assertEqual(self.take(wait=0), [])
        queue = self.rest("getKafkaGroup", scope="kafka", group="g_1")["partitions"][0]["queue"]
        wanted = {"waiting_records": 1, "locked_records": 2, "workable_records": 2, "blocking_offset": 0}
        self.assertEqual({name: queue[name] for name in wanted}, wanted)
        self.assertIn(b"offset 0 holds up 1 record", self.cli("group", "describe", "kafka/g_1", "--kafka"))

        self.node.kill()
        self.node.start()
        self.assertEqual([self.settle(each, a) for each in ("renew", "release", "accept")], ["done", "done", "lost"])
        (again,) = self.take()
        self.assertEqual((again["text"], again["deliveries"], self.settle("accept", a)), ("a 1", 2, "lost"))
        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(self.take)
            self.assertEqual([self.settle("reject", b), self.settle("accept", again)], ["done", "done"])
            (last,) = waiting.result()
        self.assertEqual(last["text"], "a 2")
        self.wait_for_queue("g_1", dead=1, locked=1)
        self.assertEqual(self.cli("read", "kafka/failed"), b"b 1\n")

        self.refused(
            self.attempt("group", "reset", "kafka/g_1", "--kafka", "--to", "head"), 1, "hold 1 record", "--force"
        )
        self.rest("deleteKafkaGroup", None, 412, scope="kafka", group="g_1")
        self.rest("resetKafkaGroup", {"to": "head"}, scope="kafka", group="g_1", force="true")
        self.assertEqual(self.settle("accept", last), "lost")
        self.assertEqual([(one["offset"], one["deliveries"]) for one in self.take()], [(0, 1), (1, 1)])
        self.rest("deleteKafkaGroup", scope="kafka", group="g_1", force="true")
        self.assertIn("group create --share", self.rest("takeRecords", None, 404, **GROUP)["message"])

    def test_bad_input_settles_nothing(self) -> None:
        self.start()
        self.write("a")
        for name, value in (("limit", 0), ("limit", 1001), ("wait", "61s"), ("wait", "-1"), ("where", "a=b")):
            self.assertIn(name, self.rest("takeRecords", None, 400, **GROUP, **{name: value})["message"])
        (record,) = self.take()
        good = record["receipt"]
        many = [f"1:jobs:0:{offset}:{1:016x}" for offset in range(1000)]
        for more in (
            {"reject": ["x"]},
            {"reject": [good]},
            {"renew": good},
            {"renew": [1]},
            {"ok": []},
            {"renew": many},
        ):
            self.rest("settleRecords", {"accept": [good], **more}, 400, **GROUP)
        for body in (b"", b"[]", b"{"):
            self.rest("settleRecords", body, 400, **GROUP)
        dice = random.Random(1)
        for _ in range(300):
            at, text = dice.randrange(len(good)), dice.choice(["", ":", "-", "0", "7", "9" * 18, "9" * 20, "\0", "é"])
            if (changed := good[:at] + text + good[at + dice.randrange(3) :]) != good:
                reply = self.rest.ask("settleRecords", {"accept": [changed]}, **GROUP)
                self.assertTrue(reply.status == 400 or reply.body["lost"] == [changed], (changed, reply))
        self.assertIn("field 'limit'", self.rest("takeRecords", b'{"limit": 5}', 400, **GROUP)["message"])
        # Go writes an unused list as null.
        body = json.dumps({"accept": [good], "release": None}).encode()
        self.assertEqual(self.rest("settleRecords", body, **GROUP)["done"], [good])

    def test_a_recreated_topic_stays_in_its_group(self) -> None:
        self.start()
        self.assertEqual(self.take(wait=0), [])
        self.cli("stream", "delete", "kafka/jobs", "--seal")
        self.assertIn(
            "has no topic", wait_for(lambda: self.rest.ask("takeRecords", **GROUP).body.get("message"), "404")
        )
        self.create_topic("jobs", 1)
        self.write("a")
        self.assertEqual(self.cli("work", "kafka/g_1", "--until-idle", 0, "--", "cat"), b"a")

    def test_a_worker_needs_the_group_and_its_topics(self) -> None:
        self.secrets = Secrets(self.path("secrets"))
        group, topic = "prn::/scope:kafka/reader-group:g_1,READ", "prn::/scope:kafka/stream:jobs,READ"
        for user, rules in (("both", f"{group};{topic}"), ("group", group), ("topic", topic)):
            self.secrets.add_user(user, rules)
        self.start()
        self.write("a")
        self.rest = Rest(self.node.http, self.secrets.tls(), self.secrets.basic("both"))
        (record,) = self.take()
        for user, status in ((None, 401), ("group", 403), ("topic", 403)):
            rest = Rest(self.node.http, self.secrets.tls(), user and self.secrets.basic(user))
            self.assertNotIn("jobs", rest("takeRecords", None, status, **GROUP)["message"])
            rest("settleRecords", {"accept": [record["receipt"]]}, status, **GROUP)
        self.assertEqual(self.settle("accept", record), "done")

    @needs_zookeeper
    def test_any_node_serves_a_worker_and_the_largest_record(self) -> None:
        nodes = self.kafka_cluster("--containers", "3")
        self.create_topic("jobs", 1, "--set", "max.message.bytes=9000000")
        self.create_queue("g_1", *NO_PAUSE, *LONG_LOCKS)
        value = random.Random(1).randbytes(8_000_000)
        self.cli("write", "kafka/jobs", "--framing", "length", stdin=len(value).to_bytes(4, "big") + value)
        self.rest = Rest(nodes[3].http)
        for number in (1, 2, 3):
            (record,) = self.take(format="base64")
            self.assertTrue(base64.b64decode(record["data"]) == value)
            self.rest = Rest(nodes[number].http)
            self.assertEqual((record["deliveries"], self.settle("release", record)), (number, "done"))

    @needs_zookeeper
    def test_a_cluster_in_which_only_one_node_has_a_kafka_port(self) -> None:
        nodes = Nodes(self.path("cluster"), "--containers", "3", "--rebalance-after-seconds", "1")
        self.addCleanup(nodes.close)
        nodes.add(1, "--kafka-port", str(KAFKA_PORT))
        self.controller = nodes.start()[2].controller
        self.create_topic("jobs", 12)
        self.create_queue("g_1", "--dead-letters", "failed", *NO_PAUSE, *LONG_LOCKS)
        lines = [f"k{number} job" for number in range(100)]
        self.write(*lines)
        self.assertIn(b" 1 brokers:", kcat(f"{nodes.hosts[1]}:{KAFKA_PORT}", "-L"))

        for number, verdict in ((1, "accept"), (2, "accept"), (3, "reject")):
            self.rest = Rest(nodes[number].http)
            self.rest("resetKafkaGroup", {"to": "head"}, scope="kafka", group="g_1")
            self.assertEqual(self.cli("group", "list", "kafka", "--kafka"), b"g_1\n")
            records: list[dict[str, Any]] = []
            while len(records) < len(lines):
                records += self.take(100)
            self.assertCountEqual([one["text"] for one in records], lines)
            receipts = [one["receipt"] for one in records]
            self.assertCountEqual(self.rest("settleRecords", {verdict: receipts}, **GROUP)["done"], receipts)
        self.wait_for_queue("g_1", waiting=0, locked=0, dying=0, dead=len(lines))
        self.assertCountEqual(self.cli("read", "kafka/failed").decode().splitlines(), lines)

        def dead() -> float:
            return sum(nodes.metric(number, "millrace_groups_dead_records") for number in (1, 2, 3))

        wait_for(lambda: dead() == len(lines), "the metric of the dead records")
        self.cli("group", "delete", "kafka/g_1", "--kafka")
        self.assertEqual(self.cli("group", "list", "kafka", "--kafka"), b"")


class CommandTest(WorkersCase):
    def test_a_status_is_a_verdict_and_no_shell_sees_the_record(self) -> None:
        self.start(*LONG_LOCKS, "--set", "share.delivery.count.limit=2", partitions=3)
        key = "$(touch>x);'`"
        work = self.work('read -r _ code; echo "$RECORD_KEY $code $RECORD_DELIVERIES $# $1"; exit $code', "[a,b]", "")
        self.write(f"{key} 0", f"{key} 1", f"{key} 65", f"{key} 0")
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=2)
        work.process.terminate()
        work.finish()
        tries = [f"{key} {each} 2 [a,b]" for each in ("0 1", "1 1", "1 2", "65 1", "0 1")]
        self.assertEqual(work.out.read_text().splitlines(), tries)
        self.assertIn("status 65; rejected", work.err.read_text())
        self.assertEqual(self.cli("read", "kafka/failed").decode(), f"{key} 1\n{key} 65\n")

    def test_a_program_ends_with_its_lock_and_with_its_worker_but_not_with_a_stop_signal(self) -> None:
        def program(number: int) -> int:
            return work.wait_for(lambda: work.events()[number:], "a program")[0]["pid"]

        def await_end(pid: int) -> None:
            wait_for(lambda: not os.path.exists(f"/proc/{pid}/cwd"), "the program's end")

        self.start("--set", "share.record.lock.duration.ms=2000")
        self.write("a")
        script = """echo '{"pid":' $$ '}'; until [ -e enough ]; do sleep 0.1; done"""
        work = self.work(script)
        first = program(0)
        self.node.freeze()
        await_end(first)
        self.node.thaw()
        second = program(1)
        work.close()
        await_end(second)
        self.cli("group", "update", "kafka/g_1", *LONG_LOCKS)
        self.cli("group", "reset", "kafka/g_1", "--kafka", "--to", "head", "--force")
        work = self.work(script)
        program(0)
        work.process.send_signal(signal.SIGINT)
        Path(self.path("enough")).touch()
        work.finish()
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)

    def test_a_program_ends_with_its_lock_while_its_worker_is_suspended(self) -> None:
        self.start("--set", "share.record.lock.duration.ms=2000")
        self.write("a")
        # The program itself suspends its worker, so a slow machine cannot end it earlier.
        work = self.work("""echo '{"pid":' $$ '}'; kill -STOP $PPID; exec sleep 3600""")
        program = Path(f"/proc/{work.wait_for(work.events, 'a program')[0]['pid']}/cwd")
        wait_for(lambda: not program.exists(), "the program's end")

    def test_the_children_of_a_program_end_with_its_worker_and_with_the_program(self) -> None:
        def child_of(script: str) -> tuple[Program, Path]:
            self.cli("group", "reset", "kafka/g_1", "--kafka", "--to", "head", "--force")
            work = self.work("""while [ -e keep ]; do sleep 0.1; done & echo '{"pid":' $! '}'; """ + script)
            return work, Path(f"/proc/{work.wait_for(work.events, 'a child')[0]['pid']}/cwd")

        self.start()
        self.write("a")
        Path(self.path("keep")).touch()
        # Under nohup or in the background, the worker would inherit these signals as ignored.
        for number in (signal.SIGINT, signal.SIGHUP):
            self.addCleanup(signal.signal, number, signal.signal(number, signal.SIG_DFL))
        for number in (signal.SIGINT, signal.SIGHUP, signal.SIGKILL):
            work, child = child_of("wait")
            wait_for(lambda w=work, n=number: w.process.send_signal(n) or w.process.poll(), "the worker's end")
            wait_for(lambda c=child: not c.exists(), f"the child's end after {number.name}")
        work, child = child_of("! mkdir tried")
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)
        wait_for(lambda: not child.exists(), "the child's end after a failure")
        wait_for(lambda: not Path(f"/proc/{work.events()[1]['pid']}/cwd").exists(), "the child's end after a success")

    def test_a_long_program_keeps_its_lock(self) -> None:
        self.start("--set", "share.record.lock.duration.ms=5000")
        self.write("a")
        work = self.work("echo $RECORD_DELIVERIES; sleep 12")
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)
        self.assertEqual(work.out.read_text(), "1\n")

    def test_no_program_starts_after_a_reply_that_has_outlasted_its_lock(self) -> None:
        def pass_on(source: socket.socket, sink: socket.socket) -> None:
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    if b"1:jobs:0:0:" in data:
                        self.settle("accept", self.take()[0])
                    sink.sendall(data)

        host = new_address()
        proxy = FrameProxy(host)
        self.addCleanup(proxy.close)
        self.start("--set", "share.record.lock.duration.ms=1000")
        self.write("a")
        address = f"{host}:{proxy.port}"
        proxy.port = self.node.ports[0]
        with mock.patch.object(proxy.replies, "pass_on", pass_on):
            done = self.done(run("work", "kafka/g_1", "--until-idle", "0", "--", "echo", controller=address))
        self.assertEqual(done.out, b"")
        self.assertIn("the lock was not renewed", done.err)

    def test_an_idle_worker_awaits_the_next_try(self) -> None:
        self.start()
        self.cli("group", "update", "kafka/g_1", "--set", "millrace.share.retry.ms=1000")
        self.write("a", "a")
        script = "echo $RECORD_DELIVERIES; [ $RECORD_OFFSET$RECORD_DELIVERIES != 11 ]"
        self.assertEqual(self.cli("work", "kafka/g_1", "--until-idle", 0, "--", "sh", "-c", script), b"1\n1\n2\n")

    def test_topics_come_and_go(self) -> None:
        self.start()
        self.create_topic("more", 1)
        self.cli("write", "kafka/more", stdin=b"one\ntwo\n")
        update = ("group", "update", "kafka/g_1")
        self.cli(*update, "--add-topic", "more")
        (record,) = self.take(1)
        self.refused(self.attempt(*update, "--remove-topic", "more"), 1, "workers hold 1 record")
        self.settle("accept", record)
        self.cli(*update, "--add-topic", "more")
        planned = self.cli(*update, "--remove-topic", "more", "--dry-run")
        self.assertIn(b"removes topic more from queue kafka/g_1, with 1 unread record", planned)
        self.cli(*update, "--remove-topic", "more")
        self.assertEqual(self.take(wait=0), [])
        for option, topic, why in (
            ("--remove-topic", "more", "does not read"),
            ("--remove-topic", "jobs", "needs a topic"),
            ("--add-topic", "failed", "dead letters"),
        ):
            self.refused(self.attempt(*update, option, topic), 1, why)

    def test_a_worker_says_why_a_dead_letter_waits(self) -> None:
        self.start()
        self.cli("stream", "delete", "kafka/failed", "--seal")
        self.write("a")
        words = ("work", "kafka/g_1", "--controller", self.controller, "--until-idle", "0", "--", "sh", "-c", "exit 65")
        worker = self.program("worker", [MILLRACE, *words])
        worker.wait_for(lambda: "dead letters wait: " in worker.err.read_text(), "the cause")
        self.cli("group", "update", "kafka/g_1", "--dead-letters", "other")
        worker.finish()

    def test_no_program_gets_an_omitted_value_and_the_log_names_the_drop(self) -> None:
        self.start()
        self.cli("stream", "create", "kafka/large")
        self.cli("write", "kafka/large", "--framing", "length", stdin=(9 << 20).to_bytes(4, "big") + bytes(9 << 20))
        self.cli("stream", "update", "kafka/large", "--partitions", 1, "--yes")
        self.create_queue("bare", topic="large")
        done = self.attempt("work", "kafka/bare", "--until-idle", "0", "--", "echo", "ran")
        self.assertEqual(done.out, b"")
        self.assertIn("over 8 MiB; rejected", done.err)
        wait_for(lambda: re.search(r"kafka/bare.*dead_without_letter\W+1", self.node.log_tail()), "the warning")

    def test_odd_keys_and_headers_arrive_as_json(self) -> None:
        self.start()
        headers = [{"name": "a", "value": "b"}]
        records = ({"key": "a\0b", "headers": headers, "text": ""}, {"key": "\1" * 200_000, "text": ""})
        self.cli("write", "kafka/jobs", "--framing", "json", stdin="\n".join(map(json.dumps, records)).encode())
        self.work('printf %s "$RECORD_KEY$RECORD_FIELDS" > $RECORD_OFFSET')
        self.wait_for_queue("g_1", waiting=0, locked=0, dead=0)
        odd, long = (json.loads(Path(self.path(name)).read_text()) for name in "01")
        self.assertEqual((odd["key"], odd["headers"], long["fields_cut"]), ("a\0b", headers, True))

    def test_a_change_must_choose_between_a_reader_group_and_a_queue_of_one_name(self) -> None:
        self.start()
        self.create_queue("mail")
        for change in (("reset", "--to", "head"), ("delete",)):
            for name in ("kafka/mail", "kafka/alone"):
                self.cli("group", "create", name, "jobs", "--if-not-exists")
            self.refused(self.attempt("group", *change, "kafka/mail"), 1, "both a share group and a reader group")
            self.cli("group", *change, "kafka/mail", "--no-kafka")
            self.assertNotIn("share group", self.done(self.attempt("group", *change, "kafka/alone")).err)
        self.refused(self.attempt("group", "delete", "kafka/mail", "--no-kafka"), 1, "kafka/mail")
        self.assertEqual(self.cli("group", "list", "kafka"), b"")
        self.assertEqual(self.cli("group", "list", "kafka", "--kafka"), b"g_1\nmail\n")

    def test_a_scope_that_is_created_again_has_no_queue(self) -> None:
        self.start()
        create = ("group", "create", "shop/mail", "orders", "--share")
        self.create_topic("orders", 1, scope="shop")
        self.cli(*create, "--set", "share.delivery.count.limit=7")
        self.refused(self.attempt("scope", "delete", "shop"), 1, "not empty")
        self.assertEqual(self.cli("group", "list", "shop", "--kafka"), b"mail\n")
        self.assertEqual(self.done(self.attempt("scope", "delete", "shop", "--recursive")).err, "")
        self.create_topic("orders", 1, scope="shop")
        self.cli(*create)
        self.assertNotIn(b"share.delivery.count.limit", self.cli("group", "describe", "shop/mail"))
        self.cli("write", "shop/orders", stdin=b"a\n")
        taken = self.rest("takeRecords", scope="shop", id="mail", wait=60)["records"]
        self.assertEqual([one["text"] for one in taken], ["a"])
        self.assertEqual(self.cli("group", "list", "kafka", "--kafka"), b"g_1\n")

    def test_a_refused_command_makes_no_topic_for_dead_letters(self) -> None:
        self.secrets = Secrets(self.path("secrets"))
        scope = "prn::/scope:kafka"
        dead = f"{scope}/reader-group:*,READ_UPDATE;{scope}/stream:dead*,READ_UPDATE"
        self.secrets.add_user("team", f"{dead};{scope}/stream:jobs,READ")
        self.secrets.add_user("writer", f"{dead};{scope},READ_UPDATE;{scope}/stream:jobs,APPEND")
        self.start()
        self.cli("group", "reset", "kafka/taken", "--kafka", "--stream", "jobs", "--to", "head")
        streams = self.cli("stream", "list", "kafka")
        for user, words, part in (
            ("team", "create kafka/new jobs --share", "needs READ_UPDATE"),
            ("team", "update kafka/g_1", "needs READ_UPDATE"),
            ("writer", "create kafka/new jobs --share", "needs READ"),
            ("admin", "create kafka/new jobs --share --set share.limit=1", "share.limit"),
            ("admin", "update kafka/g_1 --set share.limit=1", "share.limit"),
            ("admin", "create kafka/taken jobs --share", "exists already"),
        ):
            with self.subTest(words, user=user):
                result = self.secrets.run(self.controller, "group", *words.split(), "--dead-letters", "dead", user=user)
                self.refused(result, 1, part)
                self.assertEqual(self.cli("stream", "list", "kafka"), streams)
        self.create_queue("second", "--dead-letters", "failed")
        self.cli("stream", "delete", "kafka/failed", "--seal")
        for target in ("failed", "dead"):
            self.cli("group", "update", "kafka/g_1", "--dead-letters", target)
            self.assertIn(target.encode(), self.cli("stream", "list", "kafka"))
            self.assertIn(target.encode(), self.cli("group", "describe", "kafka/g_1", "--kafka"))

    def test_mistakes_are_named(self) -> None:
        self.start()
        self.cli("stream", "create", "kafka/plain")
        create = "group create kafka/new --share "
        for words, code, part in (
            (create, 2, "STREAM is required"),
            (create + "plain", 1, "--partitions 1"),
            (create + "absent", 1, "absent"),
            (create + "other/jobs", 2, "the group's scope"),
            (create + "jobs --dead-letters jobs", 1, "a topic that the group reads"),
            (create + "jobs --set share.delivery.count.limit=x", 1, "share.delivery.count.limit"),
            (create + "jobs --set share.limit=1", 1, "share.limit"),
            ("group create kafka/new jobs --order key", 2, "--share"),
            ("group create kafka/g_1 jobs --share", 1, "exists already"),
            ("group create kafka/g_1 jobs --share --if-not-exists", 0, ""),
            ("group update kafka/new --order key", 1, "does not exist"),
            ("work kafka/new -- true", 1, "group create --share"),
            ("work kafka/g_1", 2, "after --"),
            ("work kafka/g_1 -- ./absent", 2, "no executable file"),
        ):
            with self.subTest(words):
                self.refused(self.attempt(*words.split()), code, part)


class PageTest(QueueCase):
    def test_the_commands_and_the_program_work(self) -> None:
        host = new_address()
        page = (ROOT / "docs/use/queues.md").read_text().replace("127.0.0.1", host)
        server, script = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).split(" &\n", 1)
        variables = os.environ | {"PATH": f"{Path(MILLRACE).resolve().parent}:{os.environ['PATH']}"}
        self.program("server", ["sh", "-c", f"exec {server} --kafka-port 9092 --bind {host}"], env=variables)
        variables["MILLRACE_CONTROLLER"] = f"{host}:9090"
        said = output_of(["bash", "-e", "-o", "pipefail", "-c", script], cwd=self.directory, env=variables).decode()
        self.assertRegex(said, r"(?s)mail to ann: ann ordered\n.*mail to ann: ann paid\n")
        self.assertIn('"done":["1:orders:0:4:', said)
        self.assertRegex(said, r"orders +0 +5 +0 +0 +1 +0\b")
        source = re.search(r"```python\n(.*?)```", page, re.DOTALL)[1]
        program = self.program("python", [sys.executable, "-u", "-c", source])
        program.wait_for(lambda: "bob paid" in program.out.read_text(), "the last record")


if __name__ == "__main__":
    unittest.main()
