# SPDX-License-Identifier: Apache-2.0
"""Users that the server stores: each way to change them, and what copies of the data show and bring back."""

import json
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from lib.harness import run, wait_for
from lib.nodes import needs_zookeeper
from lib.raw_calls import OK, UNAUTHENTICATED, UNAVAILABLE
from lib.rest_client import Rest
from lib.secure import Secrets, SecureNodes, SecureTest, basic, owner_of, secure_server, write_private

SUSPENDED = "millrace user resume"


class StoredCase(SecureTest):
    def cli(self, *arguments, **options):
        return self.done(self.secrets.run(self.controller, *arguments, **options)).out.decode()

    def listed(self):
        return {one.pop("user"): one for one in json.loads(self.cli("user", "list", "--output", "json"))}

    def logs_in(self, authorization, controller=None, refusal=UNAUTHENTICATED):
        with closing(self.secrets.calls(controller or self.controller)) as connection:
            status = connection.call("listScopes", b"", authorization).status
        self.assertIn(status, (OK, refusal))
        return status == OK

    def add_to_file(self, *names):
        """Returns the users' hashes and salts, in each spelling that the server could store."""
        found = []
        for name in names:
            self.secrets.add_user(name, owner_of("shop"))
            spelled = self.secrets.users.read_text().splitlines()[-1].split(":")[1]
            for text in bytes.fromhex(spelled).decode().split(":")[1:]:
                found += [bytes.fromhex(text), text.encode(), text.encode().hex().encode()]
            found.append(self.secrets.passwords[name].encode())
        return found

    def assert_sealed(self, directory, secrets):
        contents = b"".join(path.read_bytes() for path in Path(directory).rglob("*") if path.is_file())
        self.assertIn(b"users/", contents)
        self.assertEqual([one for one in secrets if one in contents], [])


class StandaloneTest(StoredCase):
    def start(self, name="data"):
        self.running = self.secure_server(name=name)
        self.controller = self.running.controller

    def test_the_commands_rest_and_apply_change_the_same_users(self):
        self.start()
        first = self.cli("user", "add", "ann", "--generate", "--read", "shop/orders").strip()
        self.assertTrue(self.logs_in(basic("ann", first)))
        self.cli("user", "passwd", "ann", stdin=b"second secret\n")
        self.assertFalse(self.logs_in(basic("ann", first)))
        self.secrets.passwords["ann"] = "second secret"
        self.refused(self.secrets.run(self.controller, "user", "grant", "ann", "--admin", user="ann"), 1, "READ_UPDATE")
        self.refused(self.secrets.run(self.controller, "user", "remove", "admin"), 1, "users file")

        rest = Rest(self.running.http, self.secrets.tls(), self.secrets.basic("admin"))
        rest("setUser", {"grant": {"append": ["shop/log"]}, "login": ["token"]}, user="web")
        self.assertTrue(self.logs_in(f"Bearer {self.secrets.bearer('web')}"))
        self.assertEqual(rest("getUser", user="ann")["rules"], self.listed()["ann"]["rules"])

        before, file = self.listed(), self.path("users.yaml")
        Path(file).write_text(self.cli("export", "--users"))
        self.cli("user", "revoke", "ann", "--read", "shop/orders")
        rest("deleteUser", user="web")
        self.assertEqual([one["user"] for one in rest("searchUsers")["users"]], ["admin", "ann"])
        self.assertFalse(self.logs_in(f"Bearer {self.secrets.bearer('web')}"))
        self.cli("apply", file, "--yes")
        self.assertEqual(self.listed(), before)

        write_private(self.path("password"), "of a program\n")
        Path(file).write_text("users:\n  app: {write: [shop], password-file: password}\n")
        self.cli("apply", file)
        self.assertIn("no changes", self.cli("apply", file))
        write_private(self.path("password"), "another one\n")
        self.assertIn("keep user app", self.cli("apply", file))
        Path(file).write_text("users:\n  app: {admin: true}\n")
        self.refused(self.secrets.run(self.controller, "apply", file), 1, "becomes an administrator", "--yes")

        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda n: self.cli("user", "grant", "web", "--consume", f"shop/s{n}"), range(6)))
        self.assertEqual(len(self.listed()["web"]["rules"]), len(before["web"]["rules"]) + 6)
        Path(file).write_text(
            "users:\n  web: {login: [token], read: [shop], acls: ['ALLOW,READ,TOPIC,LITERAL,shop/*']}\n"
        )
        self.cli("apply", file)
        self.assertIn("ALLOW,READ,TOPIC", self.cli("user", "revoke", "web", "--read", "shop"))
        self.running.kill()
        self.running.start()
        self.assertTrue(self.logs_in(basic("app", "of a program")) and self.logs_in(self.secrets.basic("ann")))

    def test_a_container_with_the_files_and_a_profile_stores_new_users(self):
        self.add_to_file("old")
        self.start()
        both = {"MILLRACE_PROFILE": self.secrets.profile(), "MILLRACE_SECRETS_DIR": str(self.secrets.directory)}
        for command in (("add", "new", "--login", "token"), ("remove", "old")):
            self.done(run("user", *command, controller=self.controller, environment=both))
        self.assertEqual(
            [line[:6] for line in self.secrets.users.read_text().splitlines() if line[0] != "#"], ["admin:"]
        )
        self.assertEqual(self.listed()["new"]["kept"], "stored")

    def test_copies_show_no_hash_and_revive_no_removed_user(self):
        hashes = self.add_to_file("ann", "bob")
        self.start()
        self.cli("user", "import", str(self.secrets.users))
        self.assertNotIn("ann:", self.secrets.users.read_text())
        wait_for(lambda: self.listed()["ann"]["kept"] == "stored", "the server to read the file again")
        self.assertTrue(self.logs_in(self.secrets.basic("ann")))
        self.cli("backup", self.path("backup"), "--data-dir", self.path("data"))
        self.running.take_snapshot(self.path("snapshot"))
        self.cli("user", "remove", "bob")
        self.running.kill()
        for name in ("data", "backup"):
            self.assert_sealed(self.path(name), hashes)

        self.done(run("restore", self.path("backup"), "--data-dir", self.path("restored")))
        for name in ("snapshot", "restored"):
            self.start(name)
            self.assertFalse(self.logs_in(self.secrets.basic("bob"), refusal=UNAVAILABLE), name)
            self.assertIn(SUSPENDED, self.running.get("/health")[1])
        self.running.kill()
        self.running.start()
        self.assertFalse(self.logs_in(self.secrets.basic("ann"), refusal=UNAVAILABLE))
        self.cli("user", "remove", "bob")
        self.cli("user", "resume", "--yes")
        self.assertEqual([self.logs_in(self.secrets.basic(name)) for name in ("ann", "bob")], [True, False])

        # Whoever has only the backup gets no user.
        self.done(run("restore", self.path("backup"), "--data-dir", self.path("elsewhere")))
        self.secrets = Secrets(self.path("other-secrets"))
        self.controller = (
            self.enterContext(closing(secure_server(self.path("elsewhere"), self.secrets))).start().controller
        )
        self.refused(self.secrets.run(self.controller, "user", "resume", "--yes"), 1, "users.key")
        self.cli("user", "resume", "--discard", "--yes")
        self.cli("user", "add", "ann", "--login", "token")
        self.assertEqual(list(self.listed()), ["admin", "ann"])


@needs_zookeeper
class ClusterTest(StoredCase):
    def test_nodes_with_their_own_files_move_to_stored_users(self):
        """As in a cluster of 0.7, each node has its own copy of the secrets, and those lack users.key."""
        hashes = self.add_to_file("ann", "bob")
        (self.secrets.directory / "users.key").unlink()
        nodes = self.enterContext(closing(SecureNodes(self.path("cluster"), self.secrets, count=0)))
        at = nodes.options.index("--secrets-dir")
        nodes.options = nodes.options[:at] + nodes.options[at + 2 :]
        files = []
        for number in (1, 2, 3):
            own = shutil.copytree(self.secrets.directory, self.path(f"secrets{number}"))
            nodes.add(number, "--secrets-dir", own)
            files.append(Path(own, "users"))
        self.controller = nodes.start().controllers

        self.cli("user", "import", str(files[0]))
        wait_for(lambda: "differs from that of node 1" in nodes[2].get("/health")[1], "the warning", pause_s=0.5)
        for file in files[1:]:
            write_private(file, files[0].read_text())
        wait_for(lambda: all("differs" not in nodes[n].get("/health")[1] for n in (1, 2, 3)), "its end", pause_s=0.5)

        rest = Rest(nodes[1].http, self.secrets.tls(), self.secrets.basic("admin"))
        token = f"Bearer {self.secrets.bearer('web')}"
        for turn in range(40):
            exists = turn % 2 == 0
            rest("setUser" if exists else "deleteUser", {"login": ["token"]} if exists else None, user="web")
            self.assertEqual([self.logs_in(token, nodes[n].controller) for n in (3, 2, 1)], [exists] * 3)

        nodes.kill(1)
        self.cli("user", "remove", "bob")
        nodes.restart(1)
        for number in (1, 2, 3):
            works = [self.logs_in(self.secrets.basic(name), nodes[number].controller) for name in ("ann", "bob")]
            self.assertEqual(works, [True, False])
        self.assert_sealed(self.path("cluster"), hashes)


if __name__ == "__main__":
    unittest.main()
