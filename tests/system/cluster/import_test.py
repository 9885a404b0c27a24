# SPDX-License-Identifier: Apache-2.0
"""`millrace cluster import`, with a real ZooKeeper and real nodes."""

import hashlib
import json
import os
import shutil
import subprocess
import tarfile
import unittest

from lib.harness import MILLRACE, PATIENCE_S, Server, run, spawn, wait_for
from lib.loads import by_key, lines
from lib.nodes import PORTS, ClusterCase
from lib.pages import commands_of, run_commands
from lib.releases import FIRST_RELEASE, before_retention, is_as_described, split_events
from lib.secure import Secrets, SecureNodes, owner_of, secure_server


def kill_after(command, count):
    """Kills millrace once it has printed `count` lines of progress."""
    with subprocess.Popen([MILLRACE, *command], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        said = [process.stderr.readline() for _ in range(count)]
        process.kill()
    if not said[-1]:
        raise AssertionError(f"{command} ended early: {said}")


class ImportTest(ClusterCase):
    def import_command(self, data, nodes):
        place = ("--zookeeper", nodes.zookeeper, "--storage", nodes.storage, "--log", nodes.log)
        return "cluster", "import", data, *place

    def unpack(self, name):
        with tarfile.open(f"{FIRST_RELEASE}{name}.tar.xz") as packed:
            packed.extractall(self.path(name))
        with open(f"{FIRST_RELEASE}{name}.json", encoding="utf-8") as file:
            return self.path(f"{name}/data"), json.load(file)

    def check_released(self, nodes, expected):
        def described(stream):
            return json.loads(self.done(nodes.run("stream", "describe", stream, "--output", "json")).out)

        def check(content, stream, *options):
            events = split_events(self.done(nodes.run("read", stream, "--framing", "length", *options)).out)
            events = before_retention(stream, events)
            digest = hashlib.sha256(b"\n".join(sorted(events))).hexdigest()
            self.assertEqual((len(events), digest), (content["events"], content["sha256_of_sorted"]), stream)

        for stream, content in expected["streams"].items():
            # The cluster finishes the changes that were in progress when the released server died.
            wait_for(lambda: is_as_described(content, described(stream)), f"{stream} to be as described")
            check(content, stream)
        for position in expected["positions"]:
            check(position, position["stream"], "--from", position["text"])
        for stream in expected["streams"]:
            if described(stream)["state"] == "active":
                self.done(nodes.run("write", stream, stdin=b"after the import\n"))
                self.assertIn(b"after the import", self.done(nodes.run("read", stream)).out)

    def test_directories_of_the_release(self):
        """One directory gets a new storage with the commands from the docs. The other keeps its own storage."""
        data, expected = self.unpack("streams")
        nodes = self.cluster(count=2)
        places = {"data": data, "zookeeper": nodes.zookeeper, "storage": nodes.storage}
        kill_after(self.import_command(data, nodes), 5)
        run_commands(commands_of("import.md", "Import"), places, {"MILLRACE_LOG": nodes.log})
        self.check_released(nodes.start(), expected)
        self.refused(
            run("standalone", "--data-dir", data, "--http-port", "0"), 1, "'millrace cluster import' has moved"
        )
        self.assertIn(b"already", self.done(run(*self.import_command(data, nodes))).out)

        run_commands(commands_of("import.md", "Go back"), places)
        self.done(run("admin", "verify", data))
        self.refused(run(*self.import_command(data, nodes)), 1, "has a cluster already")
        nodes[1].kill()
        nodes[2].kill()

        data, expected = self.unpack("changes")
        shutil.copytree(data, self.path("copy"), ignore=shutil.ignore_patterns("storage"))
        taken = nodes.storage
        nodes = self.cluster(count=2, name="in-place", storage=f"file:{data}/storage", ensemble=nodes.ensemble)
        self.refused(
            run("cluster", "import", data, "--zookeeper", nodes.zookeeper, "--storage", taken), 1, "of another"
        )
        self.done(run(*self.import_command(data, nodes)))
        self.check_released(nodes.start(), expected)
        copy = ("--data-dir", self.path("copy"), "--storage-dir", f"{data}/storage", "--http-port", "0")
        self.refused(run("standalone", *copy), 1, "another store")

    def test_a_secure_server_keeps_its_users(self):
        data = self.path("data")
        secrets = Secrets(self.path("data/secrets"))
        secrets.add_user("ann", owner_of("s"))
        server = secure_server(data, secrets)
        self.addCleanup(server.close)
        at = server.start().controller
        self.done(secrets.run(at, "scope", "create", "s"))
        self.done(secrets.run(at, "stream", "create", "s/t", user="ann"))
        self.done(secrets.run(at, "write", "s/t", stdin=b"private\n", user="ann"))
        self.assertEqual(server.terminate(), 0)

        nodes = SecureNodes(self.path("cluster"), secrets, count=2)
        self.addCleanup(nodes.close)
        self.assertIn("security = on", self.done(run(*self.import_command(data, nodes))).err)
        self.assertEqual(self.done(nodes.start().run("read", "s/t", user="ann")).out, b"private\n")

    def writer(self, controller, *options):
        command = ("write", "s/t", "--key-field", "1", *options)
        writer = spawn(*command, controller=controller, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(writer)
        self.addCleanup(writer.kill)
        return writer

    def test_clients_go_on_after_an_import_that_was_killed_at_every_step(self):
        nodes = self.cluster(count=2, storage=f"file:{self.path('storage')}")
        data = self.path("data")
        options = ("--bind", nodes.hosts[1], "--containers", "3", "--storage-dir", self.path("storage"))
        server = Server(data, *options, "--tiering-window-bytes", "64KiB", ports=PORTS)
        self.addCleanup(server.close)
        server.start()

        def cli(*arguments, stdin=b""):
            return self.done(run(*arguments, controller=server.controller, stdin=stdin)).out

        cli("scope", "create", "s")
        cli("stream", "create", "s/t", "--segments", "4")
        cli("write", "s/t", "--key-field", "1", stdin=lines(0, 3000))
        cli("write", "s/t", "--key-field", "1", "--atomic", "-", stdin=lines(3000, 3100))
        cli("table", "create", "s/table")
        cli("table", "put", "s/table", "key", "old")
        first_read = cli("read", "s/t", "--group", "g", "--count", "1000")
        plain = self.writer(server.controller)
        plain.stdin.write(lines(3100, 3200))
        plain.stdin.flush()
        wait_for(lambda: len(cli("read", "s/t").splitlines()) == 3200, "the writer's events")
        atomic = self.writer(server.controller, "--atomic", "-", "--lease", "600s")
        atomic.stdin.write(lines(3300, 3400))
        atomic.stdin.flush()

        def has_open_transaction():
            listed = run("admin", "segments", data, "--storage-dir", self.path("storage"), "--output", "json")
            segments = json.loads(listed.out) if listed.code == 0 else []
            return any("#transaction" in one["segment"] and one["length"] > 0 for one in segments)

        wait_for(has_open_transaction, "the transaction's events")
        command = self.import_command(data, nodes)
        self.refused(run(*command), 1, str(server.process.pid), "Stop the server")
        server.kill()

        # A directory in the place of a temporary file stops every attempt at that step, however late the kill is.
        obstacle = f"{data}/segmentstore.format.before-import.new"
        os.mkdir(obstacle)
        for steps in range(1, 5):
            kill_after(command, steps)
        self.refused(run(*command), 1, "before-import")
        os.rmdir(obstacle)
        # Until this step the server can still start again, and the next import must include its new writes.
        server.start()
        cli("table", "put", "s/table", "key", "value")
        cli("stream", "create", "s/late")
        cli("write", "s/late", stdin=b"late\n")
        server.kill()
        obstacle = self.path("storage/STORAGE.tmp")
        os.mkdir(obstacle)
        self.refused(run(*command), 1, "STORAGE.tmp")
        nodes[1].launch()
        self.assertEqual(nodes[1].wait(), 1)
        self.assertIn("'millrace cluster import' has not finished", nodes[1].log_tail())
        os.rmdir(obstacle)
        self.done(run(*command))
        nodes.start()

        for writer, rest in ((plain, lines(3200, 3300)), (atomic, lines(3400, 3500))):
            said = writer.communicate(rest, timeout=PATIENCE_S)[1]
            self.assertEqual(writer.returncode, 0, said)
        self.assertTrue(by_key(cli("read", "s/t")) == by_key(lines(0, 3500)))
        rest_read = cli("read", "s/t", "--group", "g", "--count", "2500")
        self.assertTrue(by_key(first_read + rest_read) == by_key(lines(0, 3500)))
        self.assertEqual(cli("table", "get", "s/table", "key"), b"value\n")
        self.assertEqual(cli("read", "s/late"), b"late\n")


if __name__ == "__main__":
    unittest.main()
