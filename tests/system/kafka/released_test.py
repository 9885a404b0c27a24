# SPDX-License-Identifier: Apache-2.0
"""The Kafka calls, the users and the unfinished work of released versions go on. See tests/released/README.md."""

import json
import unittest
from pathlib import Path

from lib.harness import MILLRACE, PATIENCE_S, Result, Server, run, wait_for
from lib.kafka import NO_DELAY, KafkaCase, kcat
from lib.released_kafka import commit_transaction, versions
from lib.releases import KEEP_OFFSETS, files_of_releases, interface, unpack
from lib.secure import Secrets, write_private
from lib.topic_mirror import Side, numbered


def samples(name: str) -> list[Path]:
    return list(map(Path, files_of_releases(name)))


class ReleasedTest(KafkaCase):
    def serve(self, archive: Path, containers: int = 1, *, has_moved: bool = False) -> Server:
        options = ("--journal-file-bytes", "8MiB", "--containers", str(containers), *NO_DELAY, *KEEP_OFFSETS)
        data = unpack(archive, self.directory)
        for origin in Path(data).glob("origin-*") if has_moved else ():
            origin.unlink()
        return self.kafka_server(*options, name=data)

    def stop_and_verify(self, server: Server) -> None:
        self.assertEqual(server.terminate(), 0)
        self.assertEqual(self.cli_json("admin", "verify", server.directory)["damage"], [])

    def values(self, topic: str) -> list[list[str]]:
        return [[record.value.decode() for record in partition] for partition in Side(self.brokers).read(topic)]

    def test_each_call_keeps_its_versions(self) -> None:
        self.kafka_server()
        now = versions(self.brokers)
        lines = interface("kafka-calls.txt").splitlines()
        self.assertGreater(len(lines), 20)
        for key, oldest, newest in (map(int, line.split()) for line in lines):
            self.assertLessEqual({oldest, newest}, set(now.get(key, ())), f"the call with the key {key}")

    def test_one_open_transaction_commits_and_a_new_producer_aborts_the_other(self) -> None:
        for archive in map(Path, files_of_releases("unfinished/transactions.tar.xz")):
            server = self.serve(archive, containers=16, has_moved=True)
            side = Side(self.brokers)
            self.assertEqual(self.values("out"), 2 * [["before"]])
            producers = json.loads(archive.with_name("transactions.json").read_text())
            commit_transaction(self.brokers, "resumed", *producers["resumed"])
            side.producer(**{"transactional.id": "replaced"}).init_transactions(PATIENCE_S)
            server.kill()
            server.start()
            wait_for(lambda: all("after" in values for values in self.values("out")), "both ends")
            wanted = ["before", "resumed-stored", "resumed-logged", "after"]
            self.assertEqual(self.values("out"), 2 * [wanted])
            self.assertCountEqual(self.cli("read", "kafka/out").decode().split(), 2 * wanted)
            side = Side(self.brokers)
            self.assertEqual(side.committed("resumed", "out")[0][0], 1)
            self.assertLess(side.committed("replaced", "out")[0][0], 0)
            self.stop_and_verify(server)

    def test_copies_of_a_stream_a_topic_and_a_registry_catch_up_and_finish(self) -> None:
        for archive in samples("unfinished/copies.tar.xz"):
            source, theirs = self.serve(archive.with_name("source.tar.xz")), Side(self.brokers)
            target, ours = self.serve(archive), Side(self.brokers)
            for stream in ("shop/events", "kafka/orders"):
                self.assertEqual(len(self.cli("read", stream).splitlines()), 100)
                self.refused(run("write", stream, controller=self.controller, stdin=b"x"), 1, "is a mirror")
            self.assertEqual(ours.committed("billing", "orders"), [(10, "at 10"), (20, "at 20")])
            register = ("schema", "register", "kafka/orders", "-")
            self.refused(run(*register, controller=self.controller, stdin=b'"double"'), 1, "IMPORT")

            finish = (MILLRACE, "mirror", "--finish", "--controller", self.controller, "--from")
            registry = ("--registry", f"http://{source.http}/registry/kafka")
            for mirror in (
                self.program("streams", [*finish, source.controller, "--streams", "shop/*"]),
                self.program("topics", [*finish, theirs.brokers, "--topics", "orders", "--into", "kafka", *registry]),
            ):
                mirror.finish()
            for count, *how in ((200,), (140, "--group", "indexer"), (120, "--bookmark", "archiver")):
                command = ("read", "shop/events", "--output", "json", *how)
                copied = self.cli(*command).splitlines()
                self.assertEqual(len(copied), count, how)
                self.assertCountEqual(copied, self.done(run(*command, controller=source.controller)).out.splitlines())
            self.assertEqual(ours.read("orders"), theirs.read("orders"))
            self.assertEqual(ours.committed("billing", "orders"), [(20, "at 20"), (40, "at 40")])
            self.assertEqual(target.get("/registry/kafka/schemas"), source.get("/registry/kafka/schemas"))

            self.cli("write", "shop/events", stdin=b"new")
            self.assertEqual(ours.write("orders", numbered(range(2), 2)), [])
            self.assertEqual(ours.bounds("orders"), 2 * [(0, 101)])
            self.cli(*register, stdin=b'"double"')
            self.stop_and_verify(target)

    def test_a_log_that_its_release_refused_opens_whole(self) -> None:
        for archive in map(Path, files_of_releases("unfinished/halted.tar.xz")):
            served = json.loads(archive.with_name("halted.json").read_text())
            server = self.serve(archive)
            self.assertNotIn("container halted", Path(server.log_path).read_text())
            # The first pass follows a replay of the log, and the second starts from a snapshot.
            for count in (200, 201):
                side = Side(self.brokers)
                self.assertEqual(self.values("other"), [[f"value {number}" for number in range(count)]])
                self.assertEqual([record.offset for record in side.read("cut")[0]], served["offsets"])
                self.assertEqual(side.bounds("cut")[0][1], 402, "400 records and two commits")
                self.assertCountEqual(map(int, self.cli("read", "kafka/cut").split()), served["events"])
                self.assertEqual(side.write("other", numbered([count])), [])
                self.cli("storage", "erase")
                server.kill()
                server.start()
            self.stop_and_verify(server)

    def test_users_keep_their_passwords_and_permissions(self) -> None:
        self.secrets = secrets = Secrets(self.path("secrets"))
        secrets.passwords = {name: f"sample-{name}" for name in ("root", "owner", "clerk", "biller")}
        for path in samples("users"):
            write_private(secrets.users, path.read_text())
            self.serve(path.with_name("standalone.tar.xz"), containers=16)
            for user, allowed, denied in (
                ("root", ["scope create new", "read old/writers"], []),
                (
                    "owner",
                    ["stream create old/new", "table put old/prices k v"],
                    ["read old/writers", "read kafka/paid"],
                ),
                ("clerk", ["read old/auto --group mine", "write old/marked"], ["write old/auto", "read old/keyed"]),
                ("clerk", ["table get old/prices k"], ["table put old/prices k v", "scope create other"]),
                ("biller", [], ["write kafka/web.orders", "read kafka/paid"]),
            ):
                for command in allowed:
                    self.done(secrets.run(self.controller, *command.split(), user=user, stdin=b"x"))
                for command in denied:
                    cause = "needs APPEND" if command.startswith("write ") else "needs READ"
                    self.refused(secrets.run(self.controller, *command.split(), user=user, stdin=b"x"), 1, cause)
            login = {"sasl.mechanism": "PLAIN", "sasl.username": "biller", "sasl.password": "sample-biller"}
            settings = self.properties(
                "kcat", login | {"security.protocol": "sasl_ssl", "ssl.ca.location": secrets.pem}
            )
            kcat(self.brokers, "-F", settings, "-P", "-t", "clicks", stdin=b"new\n")
            unread = kcat(self.brokers, "-F", settings, "-G", "billing", "-e", "-f", "%o ", "web_orders")
            self.assertEqual(len(unread.split()), 5200)

    def test_owners_and_login_methods_stay(self) -> None:
        self.secrets = secrets = Secrets(self.path("secrets"))
        secrets.passwords |= {name: f"sample-{name}" for name in ("ann", "bob", "ops", "bot")}

        def attempt(user: str, command: str) -> Result:
            return secrets.run(self.controller, *command.split(), user=user)

        for archive in map(Path, files_of_releases("unfinished/owners.tar.xz")):
            write_private(secrets.users, (archive.parent.parent / "users").read_text())
            server = self.serve(archive)
            self.refused(attempt("bot", "stream list kafka"), 1, "password")
            self.assertEqual(
                secrets.get(server.http, "/v1/scopes/kafka/streams", "Bearer " + secrets.bearer("bot"))[0], 200
            )
            for name, one in json.loads(archive.with_name("owners.json").read_text()).items():
                with self.subTest(name):
                    delete = f"{one['kind']} delete kafka/{name}"
                    self.refused(attempt({"ann": "bob", "bob": "ann"}[one["owner"]], delete), 1, "owner")
                    if "command" in one:
                        unread = self.done(attempt(one["owner"], one["command"])).out.split()
                        self.assertEqual(list(map(int, unread)), list(range(*one["unread"])))
                    # A rule names this group.
                    self.done(attempt("ops" if name == "indexer" else one["owner"], delete))
            self.stop_and_verify(server)


if __name__ == "__main__":
    unittest.main()
