# SPDX-License-Identifier: Apache-2.0
"""Made unfinished/, backups/, the users and two lists of b7bb6ece. See ../README.md. No test runs it."""

import json
import re
import signal
import subprocess
import unittest
from pathlib import Path

from lib.harness import MILLRACE, Server, run, wait_for
from lib.kafka import NO_DELAY, KafkaCase, kcat
from lib.released_kafka import versions
from lib.releases import bucket_of
from lib.secure import Secrets, write_private
from lib.state_workers import DECIDED, STAGED, WORKER, line_of, plain_pass, results, wrong_keys
from lib.storage_servers import BUCKET
from lib.topic_mirror import Side, numbered

HERE = Path(__file__).parent
OPTIONS = ("--journal-file-bytes", "8MiB", "--containers", "1")


def save(name: str, value: object) -> None:
    (HERE / name).write_text(json.dumps(value, indent=1) + "\n")


def pack(directory: str | Path, name: str) -> None:
    # With its origin file, an unpacked directory would count as restored, and its topics would skip offsets.
    left_out, path = ("--exclude=reserve", "--exclude=origin-*"), Path(directory)
    subprocess.run(["tar", *left_out, "-cJf", HERE / f"{name}.tar.xz", "-C", path.parent, path.name], check=True)


def lines(first: int, end: int, line=str) -> bytes:
    return "".join(f"{line(number)}\n" for number in range(first, end)).encode()


class Samples(KafkaCase):
    def pack(self, server: Server) -> None:
        server.close()
        pack(server.directory, f"unfinished/{Path(server.directory).name}")

    def test_calls(self) -> None:
        self.kafka_server(*OPTIONS)
        lines = [f"{key} {known[0]} {known[-1]}\n" for key, known in sorted(versions(self.brokers).items())]
        (HERE / "kafka-calls.txt").write_text("".join(lines))

    def test_flags(self) -> None:
        with (HERE / "role-flags.txt").open("w") as file:
            for role in ("node", "segmentstore", "controller"):
                listed = self.done(run(role, "--help")).out.decode()
                print(role, *re.findall(r"^ +(--[a-z-]+)", listed, re.MULTILINE), file=file)

    def make_users(self, users: Path) -> None:
        users.unlink(missing_ok=True)
        users.touch(0o600)
        for name, *rights in (
            ("root", "--admin"),
            ("owner", "--write", "old"),
            ("clerk", "--read", "old/auto", "--write", "old/marked", "--read-table", "old/prices"),
            ("biller", "--read", "kafka/web.orders", "--write", "kafka/clicks"),
            ("web", "--prefix", "kafka/web_", "--consume", "kafka/clicks", "--scram"),
            ("intern", "--read", "old/keyed", "--read", "kafka/web.orders"),
            ("ann", "--read", "kafka"),
            ("bob", "--read", "kafka"),
            ("ops", "--read", "kafka", "--group", "kafka/indexer"),
            ("bot", "--read", "kafka", "--login", "token"),
        ):
            self.done(run("user", "add", name, *rights, "--users-file", str(users), stdin=f"sample-{name}\n".encode()))
        denial = "prn::/scope:old/stream:writers,NONE"
        self.done(run("user", "grant", "owner", "--rule", denial, "--users-file", str(users)))

    def test_owners(self) -> None:
        self.make_users(HERE / "users")
        self.secrets = secrets = Secrets(self.path("secrets"))
        secrets.passwords = {name: f"sample-{name}" for name in ("root", "ann", "bob")}
        write_private(secrets.users, (HERE / "users").read_text())
        server = self.kafka_server(*OPTIONS, *NO_DELAY, name="owners")
        for user, command in (
            ("root", "scope create kafka"),
            ("root", "stream create kafka/orders --partitions 1"),
            ("root", "write kafka/orders --key k"),
            ("ann", "read kafka/orders --group indexer --count 30"),
            ("bob", "read kafka/orders --bookmark archiver --count 40"),
            ("ann", "group create kafka/packers orders --share"),
            ("ann", "work kafka/packers --until-idle 0 -- true"),
        ):
            self.done(secrets.run(self.controller, *command.split(), user=user, stdin=lines(0, 50)))
        self.done(secrets.run(self.controller, "write", "kafka/orders", "--key", "k", user="root", stdin=lines(50, 60)))
        login = {"sasl.mechanism": "PLAIN", "sasl.username": "bob", "sasl.password": "sample-bob"}
        settings = self.properties("kcat", login | {"security.protocol": "sasl_ssl", "ssl.ca.location": secrets.pem})
        kcat(self.brokers, "-F", settings, "-G", "billing", "-o", "beginning", "-e", "orders")
        owned = {"billing": {"kind": "group", "owner": "bob"}}
        for name, kind, owner, command, first in (
            ("indexer", "group", "ann", "read kafka/orders --group indexer", 30),
            ("archiver", "bookmark", "bob", "read kafka/orders --bookmark archiver", 40),
            ("packers", "group", "ann", "work kafka/packers --until-idle 0 -- awk 1", 50),
        ):
            owned[name] = {"kind": kind, "owner": owner, "command": command, "unread": [first, 60]}
        save("unfinished/owners.json", owned)
        self.pack(server)

    def kill_a_worker(self, name: str, shape: str, step: str) -> dict[str, int]:
        server = self.kafka_server(*OPTIONS, name=name)
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/events", shape, 2)
        self.cli("stream", "create", "s/results")
        self.cli("group", "create", "s/g", "events")

        def write(first: int, end: int) -> None:
            self.cli("write", "s/events", "--key-field", 1, stdin=lines(first, end, line_of))

        def text(*command: str) -> str:
            return self.cli(*command).decode()

        def outputs() -> int:
            return len(self.cli("read", "s/results").splitlines())

        write(0, 500)
        self.cli("stream", "update" if shape == "--partitions" else "scale", "s/events", shape, 3)
        write(500, 1000)
        worker = self.program("worker", [WORKER, self.controller, str(2**26)])
        worker.wait_for(lambda: outputs() == 1000 and not wrong_keys(text, 1000), "the first events")
        # All of the next events must be there before the worker commits any.
        worker.process.stdin.write(f"{signal.SIGKILL:d} {step}\n".encode())
        worker.process.stdin.flush()
        worker.process.send_signal(signal.SIGSTOP)
        write(1000, 1500)
        worker.process.send_signal(signal.SIGCONT)
        self.assertEqual(worker.process.wait(), -signal.SIGKILL)
        wait_for(lambda: outputs() == (1500 if step == DECIDED else 1000), "the output", pause_s=0.2)
        self.assertEqual(results(text)[0], plain_pass(1000)[0])
        write(1500, 2000)
        held = {"written": 2000, "in_states": 1000, "in_output": outputs()}
        self.pack(server)
        return held

    def test_workers(self) -> None:
        held = {}
        for kind, shape in (("stream", "--segments"), ("topic", "--partitions")):
            for fate, step in (("undecided", STAGED), ("decided", DECIDED)):
                name = f"workers-{kind}-{fate}"
                held[name] = self.kill_a_worker(name, shape, step)
        save("unfinished/workers.json", held)

    def back_up_twice(self, name: str, place: str, storage: str) -> None:
        """Each command of the JSON file prints a range of numbers."""
        self.kafka_server(*OPTIONS, "--storage", storage, name=name)
        for command in (
            "scope create shop",
            "stream create shop/events",
            "stream create shop/typed",
            "stream create shop/orders --partitions 1",
            "group create shop/packers orders --share",
            "table create shop/prices",
        ):
            self.cli(*command.split())
        self.cli("schema", "register", "shop/typed", "-", stdin=b'"long"')
        held = {}
        for number in (1, 2):
            end = 20 * number
            self.cli("work", "shop/packers", "--until-idle", 0, "--", "true")
            for stream, *how in (("events",), ("typed", "--schema"), ("orders",)):
                self.cli("write", f"shop/{stream}", "--key", "k", *how, stdin=lines(end - 20, end))
            self.cli("table", "put", "shop/prices", "latest", end)
            self.cli("read", "shop/events", "--group", "indexer", "--count", 3)
            self.cli("read", "shop/events", "--bookmark", "archiver", "--count", 4)
            self.cli("backup", place, "--storage", storage)
            held[number] = {
                "read shop/events": [0, end],
                "read shop/typed --decode": [0, end],
                "read shop/orders": [0, end],
                "table get shop/prices latest": [end, end + 1],
                "read shop/events --group indexer": [3 * number, end],
                "read shop/events --bookmark archiver": [4 * number, end],
                "work shop/packers --until-idle 0 -- awk 1": [end - 20, end],
            }
        save(f"backups/{name}.json", held)

    def test_backups(self) -> None:
        self.back_up_twice("directory", self.path("backup"), f"file:{self.path('storage')}")
        pack(self.path("backup"), "backups/directory")
        bucket = bucket_of(self)
        self.back_up_twice("s3", f"s3://{BUCKET}/backup", f"s3://{BUCKET}/storage")
        for one in bucket.objects.filter(Prefix="backup/"):
            path = Path(self.path("bucket"), one.key)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(one.get()["Body"].read())
        pack(self.path("bucket"), "backups/s3")

    def test_copies(self) -> None:
        source = self.kafka_server(*OPTIONS, name="source")
        theirs = Side(self.brokers)
        self.cli("scope", "create", "shop")
        self.cli("stream", "create", "shop/events")
        theirs.create("orders", 2)

        def grow(step: int) -> None:
            self.controller = source.controller
            numbers = range(100 * step - 100, 100 * step)
            self.cli("stream", "scale", "shop/events", "--segments", step + 1)
            self.cli(
                "write", "shop/events", "--key-field", 1, stdin=b"".join(b"k%d %d\n" % (n % 7, n) for n in numbers)
            )
            self.cli("read", "shop/events", "--group", "indexer", "--count", 30)
            self.cli("read", "shop/events", "--bookmark", "archiver", "--count", 40)
            self.assertEqual(theirs.write("orders", numbered(numbers, 2)), [])
            theirs.commit("billing", "orders", [10 * step, 20 * step])
            self.cli("schema", "register", "kafka/orders", "-", stdin=(b'"int"', b'"long"')[step - 1])

        grow(1)
        target = self.kafka_server(*OPTIONS, name="copies")
        ours = Side(self.brokers)
        registry = f"http://{source.http}/registry/kafka"
        mirrors = [
            self.program(name, [MILLRACE, "mirror", "--controller", target.controller, "--from", *what])
            for name, *what in (
                ("streams", source.controller, "--streams", "shop/*"),
                ("topics", theirs.brokers, "--topics", "orders", "--into", "kafka", "--registry", registry),
            )
        ]

        def has(*command: str) -> bytes:
            return run(*command, controller=target.controller).out

        mirrors[0].wait_for(lambda: has("read", "shop/events").count(b"\n") == 100, "the events")
        mirrors[1].wait_for(lambda: ours.bounds("orders") == theirs.bounds("orders"), "the records")
        mirrors[1].wait_for(
            lambda: ours.committed("billing", "orders") == theirs.committed("billing", "orders"), "offsets"
        )
        mirrors[1].wait_for(lambda: b"orders" in has("schema", "list", "kafka"), "the schema")
        mirrors[0].wait_for(lambda: b"indexer" in has("group", "list", "shop"), "the group")
        mirrors[0].wait_for(lambda: b"archiver" in has("bookmark", "list", "shop"), "the bookmark")
        for mirror in mirrors:
            mirror.close()
        self.pack(target)
        grow(2)
        self.pack(source)


if __name__ == "__main__":
    unittest.main()
