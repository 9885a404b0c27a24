# SPDX-License-Identifier: Apache-2.0
"""A server's secrets and certificates, its HTTP port, its warnings, and nodes whose secrets differ."""

import contextlib
import hmac
import http.client
import json
import os
import re
import socket
import ssl
import stat
import subprocess
import unittest
from pathlib import Path

from lib import ROOT, raw_zookeeper
from lib.bookies import Ensemble
from lib.harness import MILLRACE, PATIENCE_S, Server, SystemTest, connect, reserve_port, run, spawn, wait_for
from lib.namespaces import in_own_network
from lib.nodes import ClusterCase, needs_apache_bookies
from lib.raw_calls import OK
from lib.raw_frames import Refused
from lib.secure import Authority, Secrets, SecureNodes, SecureTest, base64url, owner_of, secure_server, write_private

FREE_PORTS = ("--controller-port", "0", "--segmentstore-port", "0", "--http-port", "0")
PAGES = ROOT / "docs/operate"
FIRST_FILES = {"ca.pem", "ca.key", "token.key", "users", "users.key", "admin.password", "admin.profile"}


def contents(directory):
    return {path.name: path.read_text() for path in Path(directory).iterdir() if not path.name.startswith(".")}


def certificate_at(address, ca, name="localhost"):
    """The certificate that the port shows; None if a client that trusts `ca` refuses it."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=PATIENCE_S) as plain:
        try:
            with ssl.create_default_context(cafile=ca).wrap_socket(plain, server_hostname=name) as secured:
                return secured.getpeercert()
        except ssl.SSLCertVerificationError:
            return None


def failed_start(directory, *options):
    return run("standalone", "--data-dir", directory, *FREE_PORTS, *options)


class FirstSecretsTest(SystemTest):
    def test_one_setting_protects_a_new_server(self):
        server = self.server("--security", "on", "--tls-names", "stream.example.org, 192.0.2.7")
        directory = Path(server.directory) / "secrets"
        made = contents(directory)
        self.assertEqual(set(made), FIRST_FILES)
        self.assertEqual(stat.S_IMODE(directory.stat().st_mode), 0o700)
        for name in FIRST_FILES - {"ca.pem"}:
            self.assertEqual(stat.S_IMODE((directory / name).stat().st_mode), 0o600, name)
        admin = ("--profile", str(directory / "admin.profile"))
        self.done(run("scope", "create", "s", *admin))
        self.done(run("stream", "create", "s/t", *admin))
        self.done(run("write", "s/t", *admin, stdin=b"one\n"))
        self.assertEqual(run("scope", "list", "--timeout", "1", controller=server.controller).code, 1)
        for name in ("localhost", "127.0.0.1", "stream.example.org", "192.0.2.7"):
            self.assertTrue(certificate_at(server.segmentstore, directory / "ca.pem", name), name)
        self.assertIsNone(certificate_at(server.segmentstore, directory / "ca.pem", "other.example.org"))
        self.assertEqual(server.terminate(), 0)

        log = Path(server.log_path).read_text()
        self.assertIn(str(directory / "admin.profile"), log)
        for name in ("admin.password", "token.key"):
            self.assertNotIn(made[name].strip(), log)
        self.done(run("admin", "verify", server.directory))
        self.refused(failed_start(server.directory), 1, "has had users", "--security on")
        directory.rename(self.path("elsewhere"))
        self.refused(failed_start(server.directory), 1, "has had users")
        os.rename(self.path("elsewhere"), directory)
        server.start()
        self.assertEqual(contents(directory), made)
        self.assertEqual(self.done(run("read", "s/t", *admin)).out, b"one\n")
        self.assertEqual(server.terminate(), 0)

        (directory / "users").unlink()
        self.refused(failed_start(server.directory, "--security", "on"), 1, "users' is missing", "secrets init")
        self.assertFalse((directory / "users").exists())

    def test_other_accounts_reach_no_data(self):
        self.addCleanup(os.umask, os.umask(0o022))
        os.mkdir(self.path("shared"), 0o755)
        server = self.server("--storage-dir", self.path("storage"), "--audit-dir", self.path("audit"), name="shared")
        self.done(run("scope", "create", "s", controller=server.controller))
        self.assertEqual(server.terminate(), 0)
        made = [path for name in ("shared", "storage", "audit") for path in Path(self.path(name)).rglob("*")]
        self.assertIn("journal", [path.name for path in made])
        self.assertEqual({path.name for path in made if path.stat().st_mode & stat.S_IRWXO}, {"LOCK"})

        os.chmod(self.path("shared/journal"), 0o755)
        server.start()
        modes = [stat.S_IMODE(os.stat(path).st_mode) for path in (server.directory, self.path("shared/journal"))]
        self.assertEqual(modes, [0o755, 0o750])
        self.assertEqual(stat.S_IMODE(os.stat(self.server().directory).st_mode), 0o700)

    def test_processes_that_start_together_make_one_set(self):
        directory = self.path("a/b")
        processes = [spawn("secrets", "init", directory, controller="", stdout=subprocess.PIPE) for _ in range(4)]
        said = [process.communicate(timeout=PATIENCE_S)[0] for process in processes]
        self.assertEqual([process.returncode for process in processes], [0] * 4)
        self.assertEqual(sum(text.startswith(b"made") for text in said), 1, said)
        self.assertEqual(set(contents(directory)), {*FIRST_FILES, "zookeeper.password"})

    def test_only_a_new_directory_gets_a_password_for_zookeeper_and_nodes_get_a_copy(self):
        directory, out = Path(self.path("secrets")), Path(self.path("out"))
        self.done(run("secrets", "init", str(directory)))
        self.done(run("secrets", "issue", "--secrets-dir", str(directory), "--node", "node1", "--out", str(out)))
        self.assertEqual(contents(out)["zookeeper.password"], contents(directory)["zookeeper.password"])
        self.assertEqual((out / "zookeeper.password").stat().st_mode & 0o777, 0o600)
        for name in ("zookeeper.password", "users"):
            (directory / name).unlink()
        self.done(run("secrets", "init", str(directory)))
        self.assertEqual(set(contents(directory)), FIRST_FILES)

    def test_an_interrupted_start_continues(self):
        directory = Path(self.path("secrets"))
        self.done(run("secrets", "init", str(directory)))
        made = contents(directory)
        for name in ("users", "admin.profile", "token.key"):
            (directory / name).unlink()
        (directory / "ca.pem").rename(directory / ".ca.pem.new")
        (directory / ".users.new").write_text("half a li")
        self.server("--security", "on", "--secrets-dir", str(directory))
        for name in ("ca.pem", "ca.key", "admin.password"):
            self.assertEqual(contents(directory)[name], made[name])
        self.done(run("scope", "list", "--profile", str(directory / "admin.profile")))

    def test_settings_that_would_protect_nothing(self):
        for options, cause in (
            (("--users-file", "u"), "has no effect without --security on"),
            (("--tls-cert", "c", "--tls-key", "k"), "has no effect without --security on or --tls on"),
            (("--security", "on", "--tls-cert", "c"), "needs --tls-key"),
            (("--security", "on", "--jwt-issuer", "i"), "needs --jwt-keys-file"),
        ):
            self.refused(failed_start(self.path("data"), *options), 2, cause)


class WarningTest(SystemTest):
    @in_own_network
    def test_an_open_server_names_the_setting(self):
        wide = ("--bind", "0.0.0.0", "--advertise", "localhost")
        self.refused(failed_start(self.path("data"), *wide), 1, "can reach 0.0.0.0", "--security on", "--security off")
        self.assertEqual(self.server().terminate(), 0)
        self.refused(failed_start(self.path("data"), *wide), 1, "--security off")
        controller = run(
            "controller", "--zookeeper", "127.0.0.1:1/m", "--controller-port", "0", "--http-port", "0", *wide
        )
        self.refused(controller, 1, "--security off")
        server = self.server(*wide, "--security", "off")
        status, text = server.get("/health")
        health = json.loads(text)
        self.assertEqual((status, health["status"]), (200, "serving"))
        self.assertIn("security = on", health["warnings"][0])
        wait_for(lambda: "security = on" in Path(server.log_path).read_text(), "the warning")

    @unittest.skipUnless("SHIFTED_CLOCK" in os.environ, "needs the library that shifts the clock")
    @in_own_network
    def test_the_warning_returns_each_day(self):
        shift = write_private(self.path("shift"), "0")
        server = Server(self.path("data"), "--bind", "0.0.0.0", "--advertise", "localhost", "--security", "off")
        server.environment = {"LD_PRELOAD": os.environ["SHIFTED_CLOCK"], "MONOTONIC_SHIFT": shift}
        self.addCleanup(server.close)
        server.start()
        for day in range(3):
            # A monotonic clock never goes back, so the server must not find an empty file.
            os.replace(write_private(self.path("next"), str(day * 86400)), shift)
            wait_for(lambda day=day: Path(server.log_path).read_text().count("security = on") == day + 1, "a warning")


class CertificatesTest(SecureTest):
    def health(self, server):
        return json.loads(self.secrets.get(server.http, "/health", self.secrets.basic("admin"))[1])

    def test_the_http_port(self):
        secrets = self.secrets
        secrets.add_user("ann", owner_of("s"))
        secrets.add_user("watcher", "prn::/,READ")
        server = self.secure_server()
        self.assertEqual(secrets.get(server.http, "/health"), (200, '{"status":"serving"}\n'))
        self.assertEqual(secrets.get(server.http, "/v1/health/readiness"), (200, "true"))
        for path in ("/metrics", "/prometheus", "/other"):
            self.assertEqual(secrets.get(server.http, path)[0], 401)
        self.assertEqual(secrets.get(server.http, "/metrics", secrets.basic("ann"))[0], 403)
        for credentials in (
            {"authorization": secrets.basic("watcher")},
            {"authorization": f"Bearer {secrets.bearer('watcher')}"},
            {"certificate": secrets.issue("watcher")},
        ):
            status, text = secrets.get(server.http, "/metrics", **credentials)
            self.assertEqual(status, 200)
            self.assertIn('millrace_tls_certificate_expiry_seconds{certificate="server"}', text)
        connection = http.client.HTTPSConnection(server.http, timeout=PATIENCE_S, context=secrets.tls())
        self.addCleanup(connection.close)
        connection.request("GET", "/metrics")
        self.assertIn("Basic realm", connection.getresponse().getheader("WWW-Authenticate"))

        write_private(secrets.pem + ".kept", Path(secrets.key).read_text())
        write_private(secrets.key, "no key")
        (reason,) = wait_for(lambda: self.health(server).get("reasons"), "the bad file", pause_s=0.2)
        self.assertIn(secrets.key, reason)
        for path in ("/health", "/v1/health", "/v1/health/details"):
            for authorization in (None, secrets.basic("ann")):
                text = secrets.get(server.http, path, authorization)[1]
                self.assertIn("certificates", text)
                self.assertNotIn(secrets.key, text)
        os.replace(secrets.pem + ".kept", secrets.key)
        wait_for(lambda: self.health(server) == {"status": "serving"}, "the good file", pause_s=0.2)

    def test_the_first_profile_names_a_given_authority_that_signed_the_server(self):
        own, other = Authority(self.path("own")), Authority(self.path("other"))
        pem, key = own.issue("stream")
        for name, authority in (("signed", own), ("unrelated", other)):
            files = ("--tls-cert", pem, "--tls-key", key, "--tls-ca", authority.pem)
            server = Server(self.path(name), "--security", "on", *files)
            self.addCleanup(server.close)
            server.start()
            profile = Path(self.path(name), "secrets", "admin.profile")
            self.assertEqual("tls-ca" in profile.read_text(), authority is own)
            if authority is own:
                self.done(run("scope", "list", "--profile", str(profile)))

    def test_strangers_cannot_take_all_descriptors(self):
        server = secure_server(self.path("data"), self.secrets)
        self.addCleanup(server.close)
        server.prefix = ("prlimit", "--nofile=400:400")
        server.start()
        user = self.secrets.calls(server.controller)
        self.addCleanup(user.close)
        admin = self.secrets.basic("admin")
        self.assertEqual(user.call("listScopes", b"", admin).status, OK)
        tls = self.secrets.tls(protocol="h2")
        for address, count in ((server.controller, 140), (server.segmentstore, 400)):
            for _ in range(count):
                self.addCleanup(connect(address, tls).close)
        self.assertLess(len(os.listdir(f"/proc/{server.process.pid}/fd")), 350)
        self.assertEqual(user.call("listScopes", b"", admin).status, OK)
        self.done(self.secrets.run(server.controller, "scope", "create", "s"))

    def test_a_given_certificate_changes_under_a_writer(self):
        # Like a public authority: it signs neither users nor nodes, and its certificates name no address.
        public = Authority(self.path("public"))
        pem, key = public.issue("stream", "DNS:localhost", days=90)
        server = self.secure_server("--tls-cert", pem, "--tls-key", key, "--advertise", "localhost")
        client = ("--tls-ca", public.pem, "--profile", self.secrets.profile())
        self.done(run("scope", "create", "s", *client, controller=server.controller))
        self.done(run("stream", "create", "s/t", *client, controller=server.controller))
        writer = spawn("write", "s/t", *client, controller=server.controller, stdin=subprocess.PIPE)
        self.addCleanup(writer.kill)
        ports = (server.controller, server.segmentstore, server.http)
        (old,) = {certificate_at(port, public.pem)["serialNumber"] for port in ports}
        lines = []

        def write_and_look():
            lines.append(b"%d\n" % len(lines))
            writer.stdin.write(lines[-1])
            writer.stdin.flush()
            return old not in {certificate_at(port, public.pem)["serialNumber"] for port in ports}

        write_and_look()
        for new, path in zip(public.issue("stream", "DNS:localhost", days=90), (pem, key), strict=True):
            os.replace(new, path)
        wait_for(write_and_look, "the new certificate", pause_s=0.1)
        write_and_look()
        writer.communicate(timeout=PATIENCE_S)
        self.assertEqual(writer.returncode, 0)
        self.assertEqual(self.done(run("read", "s/t", *client, controller=server.controller)).out, b"".join(lines))

    @unittest.skipUnless("SHIFTED_CLOCK" in os.environ, "needs the library that shifts the clock")
    def test_an_issued_certificate_follows_the_clock(self):
        shift = write_private(self.path("shift"), "0")
        server = secure_server(self.path("data"), self.secrets)
        server.environment = {"LD_PRELOAD": os.environ["SHIFTED_CLOCK"], "WALL_SHIFT": shift}
        self.addCleanup(server.close)
        old = certificate_at(server.start().http, self.secrets.pem)
        self.assertTrue(old)
        # This process keeps the true time, so it refuses a certificate from the future.
        write_private(shift, str(46 * 86400))
        wait_for(lambda: not certificate_at(server.http, self.secrets.pem), "the renewal", pause_s=0.2)
        write_private(shift, "0")
        new = wait_for(lambda: certificate_at(server.http, self.secrets.pem), "a valid certificate", pause_s=0.2)
        self.assertNotEqual(new["serialNumber"], old["serialNumber"])

    def test_the_token_key_changes_under_a_writer(self):
        secrets = self.secrets
        server = self.secure_server("--token-life-seconds", "4")
        self.done(secrets.run(server.controller, "scope", "create", "s"))
        self.done(secrets.run(server.controller, "stream", "create", "s/t"))
        client = ("--profile", secrets.profile())
        writer = spawn("write", "s/t", *client, controller=server.controller, stdin=subprocess.PIPE)
        self.addCleanup(writer.kill)
        lines = []

        def write_until(condition, what):
            def step():
                lines.append(b"%d\n" % len(lines))
                writer.stdin.write(lines[-1])
                writer.stdin.flush()
                return condition()

            wait_for(step, what, pause_s=0.1)

        def accepts(token):
            with contextlib.closing(secrets.frames(server.segmentstore, token)) as store:
                try:
                    return bool(store.info("s/t/0.#epoch.0"))
                except Refused:
                    return False

        def keys(*those):
            os.replace(write_private(self.path("keys"), b"\n".join(those).decode()), secrets.directory / "token.key")

        def signs(key):
            signed, signature = secrets.ask_token(server.controller, "admin", "s", "t").rsplit(".", 1)
            return signature == base64url(hmac.digest(key, signed.encode(), "sha512"))

        old, new = secrets.token_key, os.urandom(48).hex().encode()
        keys(old, new)
        write_until(lambda: accepts(secrets.delegation("prn::/scope:s/stream:t", key=new)), "the new key to verify")
        last_old = secrets.ask_token(server.controller, "admin", "s", "t")
        keys(new, old)
        write_until(lambda: signs(new), "the new key to sign")
        first_new = secrets.ask_token(server.controller, "admin", "s", "t")
        write_until(lambda: not accepts(last_old) and not accepts(first_new), "the old tokens to expire")
        keys(new)
        write_until(lambda: not accepts(secrets.delegation("prn::/scope:s/stream:t", key=old)), "the old key to go")
        writer.communicate(timeout=PATIENCE_S)
        self.assertEqual(writer.returncode, 0)
        self.assertEqual(self.done(secrets.run(server.controller, "read", "s/t")).out, b"".join(lines))
        self.done(secrets.run(server.controller, "stream", "create", "s/other"))

    def test_keys_that_other_users_reach(self):
        self.secrets.directory.chmod(0o777)
        self.refused(failed_start(self.path("data"), *self.secrets.options), 1, "can replace", "chmod o-w")
        self.secrets.directory.chmod(0o755)
        for path in (self.secrets.key, self.secrets.pem):
            os.chmod(path, 0o666)
            self.refused(failed_start(self.path("data"), *self.secrets.options), 1, "can change", path)
            os.chmod(path, 0o644)
        self.assertIn(self.secrets.key, self.health(self.secure_server())["warnings"][0])

    def test_keys_on_a_read_only_mount(self):
        mount = 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && exec "$@"'
        prefix = ("unshare", "-m", "sh", "-c", mount, str(self.secrets.directory))
        if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("needs a mount namespace")
        # As the kubelet mounts a ConfigMap.
        self.secrets.directory.chmod(0o2777)
        server = secure_server(self.path("data"), self.secrets)
        self.addCleanup(server.close)
        server.prefix = prefix
        self.assertEqual(self.health(server.start())["status"], "serving")

    def test_no_user_gets_the_name_of_a_node(self):
        issue = ("secrets", "issue", "--secrets-dir", str(self.secrets.directory), "--out", self.path("out"))
        self.refused(run(*issue, "--user", "millrace-node"), 2, "marks the certificates of nodes")
        self.refused(run(*issue, "--user", "db", "--tls-node-names", "a,db"), 2, "marks the certificates of nodes")
        self.assertFalse(os.path.exists(self.path("out")))


class PageTest(SystemTest):
    def follow(self, heading):
        """Runs the commands of a section of the page, one block at each step of the iteration."""
        page = (PAGES / "certificates.md").read_text()
        section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
        for block in re.findall(r"```sh\n(.*?)```", section, re.DOTALL):
            script = f'millrace() {{ "{os.path.abspath(MILLRACE)}" "$@"; }}\n{block}'
            subprocess.run(["sh", "-ec", script], cwd=self.directory, check=True, stdout=subprocess.DEVNULL)
            yield block

    def test_the_commands_of_the_page(self):
        for heading in ("A cluster", "A certificate for a user"):
            self.assertTrue(list(self.follow(heading)))
        issued = {"ca.pem", "node.pem", "node.key", "token.key", "users", "users.key", "zookeeper.password"}
        self.assertEqual(set(contents(self.path("node1"))), issued)
        with open(self.path("node1/users"), "a") as users:
            users.write(f"ann::{owner_of('s')}\n")
        server = self.server("--security", "on", "--secrets-dir", self.path("node1"))
        admin = ("--profile", self.path("secrets/admin.profile"))
        self.done(run("scope", "create", "s", *admin, controller=server.controller))
        self.done(run("stream", "create", "s/t", "--profile", self.path("ann/profile"), controller=server.controller))

        ca = self.path("ann/ca.pem")
        old = certificate_at(server.http, ca, "node1.example.org")
        self.assertTrue(list(self.follow("Renew a certificate")))
        wait_for(lambda: certificate_at(server.http, ca) != old, "the new certificate", pause_s=0.2)
        self.assertEqual(server.terminate(), 0)

        server = self.server("--security", "on", "--secrets-dir", self.path("secrets"))
        for block in self.follow("Replace the authority"):
            if "ca.key" in block:
                wait_for(lambda: not certificate_at(server.http, ca), "the new authority to sign", pause_s=0.2)
            self.done(run("stream", "describe", "s/t", *admin, controller=server.controller))


class NodesTest(ClusterCase):
    def test_nodes_with_other_secrets_are_refused(self):
        secrets = Secrets(self.path("secrets"))
        password = ("--zookeeper-password-file", write_private(self.path("zookeeper.password"), "a password\r\n"))
        nodes = SecureNodes(self.path("cluster"), secrets, *password, "--copies", "2", count=2)
        self.addCleanup(nodes.close)
        nodes.start()
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", "s/t"))
        self.done(nodes.run("write", "s/t", stdin=b"one\n"))
        zookeeper = nodes.ensemble.zookeeper_at
        is_hidden = {raw_zookeeper.read(zookeeper, path) is None for path in raw_zookeeper.ledgers(zookeeper)}
        self.assertEqual(is_hidden, {nodes.log == "built-in"}, "the ledgers' nodes hold their password")

        foreign = Secrets(self.path("foreign"))
        joiners = []
        for options, cause in (
            (password, "runs with security = on, and this node with off"),
            ((*password, *foreign.options), "has a certificate that this node refuses"),
            ((*password, *secrets.options, "--token-key-file", str(foreign.directory / "token.key")), "signs tokens"),
            (secrets.options, "Check zookeeper-password-file"),
        ):
            place = ("--zookeeper", nodes.zookeeper, "--zookeeper-session-seconds", "4")
            arguments = ("controller", *place, "--controller-port", "0", "--http-port", "0", *options)
            joiners.append((spawn(*arguments, controller="", stderr=subprocess.PIPE, text=True), cause))
            self.addCleanup(joiners[-1][0].kill)
        for process, cause in joiners:
            self.assertIn(cause, process.communicate(timeout=PATIENCE_S)[1].splitlines()[-1])
            self.assertEqual(process.returncode, 1)
        serving = (200, '{"status":"serving"}\n')
        wait_for(lambda: secrets.get(nodes[1].http, "/health") == serving, "both copies", pause_s=0.2)

    def test_the_zookeeper_password_survives_a_refused_connection(self):
        nodes = self.cluster(count=0)
        down = ",".join(f"127.0.0.1:{reserve_port()}" for _ in range(4))
        password = write_private(self.path("zookeeper.password"), "a password")
        place = ("--zookeeper", f"{down},{nodes.zookeeper}", "--zookeeper-password-file", password)
        # The login races with the first refusal. The command opens the storage only after it has read ZooKeeper.
        for _ in range(20):
            self.refused(run("cluster", "save-metadata", *place, "--storage", nodes.storage), 1, "long-term storage")

    @needs_apache_bookies
    def test_apache_bookies_that_insist_on_tls(self):
        secrets = Secrets(self.path("secrets"))
        ensemble = Ensemble(self.path("ensemble"), count=2)
        self.addCleanup(ensemble.close)
        settings = (PAGES / "security.md").read_text().split("```ini\n")[1].split("```")[0]
        issue = ("secrets", "issue", "--secrets-dir", str(secrets.directory), "--tls-node-names", "bookie")
        for number, host in ensemble.hosts.items():
            self.done(run(*issue, "--node", host, "--out", self.path(host)))
            ensemble.configure(number, *settings.replace("/etc/bookkeeper/secrets", self.path(host)).split())
        password = write_private(self.path("zookeeper.password"), "a password")
        options = ("--bookkeeper-tls", "on", "--copies", "2", "--zookeeper-password-file", password)
        nodes = SecureNodes(
            self.path("cluster"), secrets, *options, count=1, log="bookkeeper", ensemble=ensemble.start()
        )
        self.addCleanup(nodes.close)
        nodes.start()
        self.done(nodes.run("scope", "create", "s"))
        self.done(nodes.run("stream", "create", "s/t"))
        self.done(nodes.run("write", "s/t", stdin=b"one\n"))

    @in_own_network
    def test_a_wildcard_opens_the_same_addresses_on_all_ports(self):
        nodes = self.cluster(count=0)
        place = ("--zookeeper", nodes.zookeeper, "--storage", nodes.storage, "--data-dir", self.path("node"))
        arguments = ("node", *place, *FREE_PORTS, "--ledger-port", "0", "--bind", "0.0.0.0", "--advertise", "localhost")
        arguments += ("--security", "off")
        node = spawn(*arguments, controller="", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.addCleanup(node.communicate)
        self.addCleanup(node.kill)
        ports = [int(port) for port in re.findall(r"localhost:(\d+)", node.stdout.readline())]
        self.assertEqual(len(ports), 4)
        listening = [line.split()[1] for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        for port in ports:
            self.assertIn(f"00000000:{port:04X}", listening)


if __name__ == "__main__":
    unittest.main()
