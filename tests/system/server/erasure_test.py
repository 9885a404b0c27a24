# SPDX-License-Identifier: Apache-2.0
"""Deleted data leaves every file, on `millrace storage erase` and by itself; `millrace storage flush`."""

import json
import os
import shutil
import unittest
import urllib.error
import urllib.request
from xml.etree import ElementTree

from lib.erasure import Deletions, files_with
from lib.harness import PATIENCE_S, THREE_LOOPS, SystemTest, run, wait_for
from lib.nodes import ClusterCase, needs_apache_bookies
from lib.pages import commands_of, run_commands
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws

SMALL = ("--containers", "3", "--journal-file-bytes", "8MiB")
SOON = ("--erase-after-seconds", "4")


class ErasureCase(SystemTest):
    def cli(self, *arguments, stdin=b""):
        return self.done(self.run_command(*arguments, stdin=stdin)).out

    def run_command(self, *arguments, **options):
        return run(*arguments, controller=self.controller, **options)

    def fill(self, controller, *directories):
        self.controller, self.directories = controller, directories
        self.cli("scope", "create", "s")
        self.data = Deletions(self.cli)
        self.data.write()
        for secret in self.data.secrets:
            self.assertTrue(
                files_with([secret], *directories),
                "the search would not find this secret",
            )

    def traces(self):
        return files_with(self.data.secrets, *self.directories)

    def check_erased(self):
        self.assertEqual(self.traces(), set())
        self.assertTrue(self.data.is_intact())


class StandaloneTest(ErasureCase):
    def start(self, *options):
        server = self.server(*SMALL, *options)
        self.fill(server.controller, server.directory)
        return server

    def storage(self):
        return json.loads(self.cli("stream", "describe", "s/kept", "--storage", "--output", "json"))["storage"]

    def test_the_command_erases_at_once_and_names_an_unknown_object(self):
        server = self.start(*THREE_LOOPS)
        self.cli("storage", "flush")
        self.data.delete()
        storage = self.storage()
        self.assertEqual(storage["live_bytes"], len(self.data.kept) + 7 * self.data.kept.count(b"\n"))
        self.assertGreater(storage["container_dead_bytes"], 0)
        served = json.loads(server.get("/api/v1/streams/s/kept/storage")[1])
        self.assertIs(served.pop("truncated"), False)
        self.assertEqual(served.keys(), storage.keys())
        self.assertRegex(
            self.cli("stream", "describe", "s/kept", "--storage"),
            rb"live and \d+ dead bytes",
        )

        known = max(files_with(self.data.secrets, f"{server.directory}/storage"))
        stray = known[:-4] + "7777"
        shutil.copy(known, stray)
        self.refused(
            self.run_command("storage", "erase"),
            1,
            "incomplete",
            os.path.basename(stray),
        )
        self.assertEqual(
            self.traces(),
            {stray},
            "an unknown object is never deleted, and nothing else remains",
        )
        os.remove(stray)
        self.assertIn(b"erased", self.cli("storage", "erase"))
        self.assertEqual(self.storage()["container_dead_bytes"], 0)
        server.kill()
        self.done(run("admin", "verify", server.directory))
        shutil.rmtree(f"{server.directory}/tables")
        server.start()
        self.check_erased()

    def test_deleted_data_goes_by_itself_even_across_a_restart(self):
        server = self.start()
        self.data.delete()
        server.kill()
        server.options += SOON
        server.start()
        wait_for(lambda: not self.traces(), "the files to be erased", pause_s=0.5)
        self.assertTrue(self.data.is_intact())


class ClusterTest(ErasureCase, ClusterCase):
    def start(self, *options, **settings):
        nodes = self.cluster(*SMALL, *options, **settings).start()
        self.fill(
            nodes.controllers,
            *(node.directory for node in nodes.nodes.values()),
            f"{nodes.directory}/storage",
        )
        return nodes

    def test_the_command_names_a_stopped_node_and_a_flush_lets_a_recovery_find_everything(
        self,
    ):
        nodes = self.start()
        self.assertEqual(nodes[3].terminate(), 0)
        nodes.wait_until_shared_by(1, 2)
        self.data.delete()
        self.refused(self.run_command("storage", "erase"), 1, "node 3 is stopped")
        self.assertEqual(
            {os.path.commonpath([path, nodes[3].directory]) for path in self.traces()},
            {nodes[3].directory},
        )
        nodes.start(3)
        self.cli("storage", "erase")
        self.check_erased()

        self.cli("stream", "create", "s/late", "--retention", "7d")
        self.cli("write", "s/late", stdin=b"the last event\n")
        run_commands(
            commands_of("backup.md", "Stop a cluster with nothing in its logs"),
            {},
            {"MILLRACE_CONTROLLER": self.controller},
        )
        for number in (1, 2, 3):
            nodes.kill(number)
        second = self.cluster(
            *SMALL,
            count=2,
            name="second",
            storage=nodes.storage,
            ensemble=nodes.ensemble,
        )
        self.done(
            run(
                "admin",
                "recover",
                "--storage",
                nodes.storage,
                "--zookeeper",
                second.zookeeper,
            )
        )
        self.controller = second.start().controllers
        self.assertTrue(self.data.is_intact())
        self.assertEqual(self.cli("read", "s/late"), b"the last event\n")
        self.assertIn(b"168h", self.cli("stream", "describe", "s/late"))


class LongClusterTest(ErasureCase, ClusterCase):
    start = ClusterTest.start

    def test_deleted_data_goes_by_itself_also_from_the_tables_of_a_former_owner(self):
        nodes = self.start()
        for number in (1, 2, 3):
            self.assertEqual(nodes[number].terminate(), 0)
            nodes[number].options += SOON
            nodes.start(number)
        self.cli("cluster", "drain", "1")
        self.data.delete()
        wait_for(lambda: not self.traces(), "the files to be erased", pause_s=0.5)
        self.assertTrue(self.data.is_intact())

    def test_the_command_outlasts_a_killed_node(self):
        nodes = self.start()
        self.data.delete()
        nodes.kill(2)
        self.refused(self.run_command("storage", "erase"), 1, "node 2 is stopped")
        self.assertEqual({path for path in self.traces() if not path.startswith(nodes[2].directory)}, set())
        nodes.launch(2)
        nodes[2].wait_until_ready()
        self.cli("storage", "erase")
        self.check_erased()

    def test_a_command_whose_time_is_up_names_the_silent_node_and_can_be_repeated(self):
        # One node of two is no majority, so it cannot evict the other before the command asks.
        nodes = self.start(count=2, session_s=40)
        self.data.delete()
        follower = 2 if nodes.status()["leader"] == 1 else 1
        nodes.kill(follower)
        self.refused(
            self.run_command("storage", "erase", "--timeout-seconds", "1"),
            1,
            "time is up",
            f"node {follower} has not answered",
        )
        nodes.restart(follower)
        self.cli("storage", "erase")
        self.check_erased()

    @needs_apache_bookies
    def test_with_apaches_bookies_the_files_of_millrace_are_erased(self):
        nodes = self.cluster(*SMALL, log="bookkeeper").start()
        self.controller = nodes.controllers
        self.directories = (
            *(node.directory for node in nodes.nodes.values()),
            f"{nodes.directory}/storage",
        )
        self.cli("scope", "create", "s")
        self.data = Deletions(self.cli)
        self.data.write()
        self.data.delete()
        self.cli("storage", "erase")
        self.check_erased()


class S3Test(ErasureCase):
    def objects_with_secrets(self):
        def get(path):
            # Moto wants the header, and checks no signature.
            url, headers = (
                f"{os.environ['AWS_ENDPOINT_URL']}/{BUCKET}{path}",
                {"Authorization": "AWS test:test"},
            )
            with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=PATIENCE_S) as reply:
                return reply.read()

        def read_all():
            keys = [key.text for key in ElementTree.fromstring(get("?list-type=2")).findall("{*}Contents/{*}Key")]
            try:
                return {key: get(f"/{key}") for key in keys}
            except urllib.error.HTTPError as error:
                # The server has replaced an object since the listing, and only a new listing has its successor.
                if error.code != 404:
                    raise
                return None

        objects = wait_for(read_all, "a listing whose objects all exist")
        return [key for key, contents in objects.items() if any(secret in contents for secret in self.data.secrets)]

    def test_the_command_erases_the_objects_of_a_bucket(self):
        isolate_from_aws()
        s3 = S3Server("moto", self.directory)
        self.addCleanup(s3.close)
        os.environ.update(KEYS, AWS_ENDPOINT_URL=f"http://127.0.0.1:{s3.wait_until_ready().port}")
        server = self.server(*SMALL, "--storage", f"s3://{BUCKET}/prefix")
        self.fill(server.controller, server.directory)
        self.data.delete()
        self.assertTrue(self.objects_with_secrets())
        self.cli("storage", "erase")
        self.assertEqual(self.objects_with_secrets(), [])
        self.check_erased()

        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        headers = {"Authorization": "AWS test:test", "Content-Type": "application/xml"}
        url = f"{os.environ['AWS_ENDPOINT_URL']}/{BUCKET}?versioning"
        urllib.request.urlopen(
            urllib.request.Request(url, versioning, headers, method="PUT"), timeout=PATIENCE_S
        ).close()
        self.cli("stream", "truncate", "s/kept", "--at", "tail")
        for _ in range(2):
            self.refused(self.run_command("storage", "erase"), 1, "versioning", "old versions")
        self.assertEqual(server.logged("keeps old versions").string.count("keeps old versions"), 1)


if __name__ == "__main__":
    unittest.main()
