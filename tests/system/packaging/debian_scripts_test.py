# SPDX-License-Identifier: Apache-2.0
"""The Debian package's scripts under the real dpkg, in a directory: who gets `security = on`, and who does not.

The packages here hold only the scripts and the settings. debian_packages.sh tests the whole package under systemd.
"""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import Server, SystemTest, run

DEBIAN = ROOT / "cmake" / "debian"
# Releases without security shipped their settings as a conffile.
OLD_SETTINGS = "data-dir = /var/lib/millrace\n#bind = 0.0.0.0\n"
FIRST_CALL = "millrace scope list --profile /var/lib/millrace/secrets/admin.profile"


@unittest.skipUnless(shutil.which("dpkg-deb"), "needs dpkg")
class DebianScriptsTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.root = Path(self.path("root"))
        self.settings, self.data = self.root / "etc/millrace.conf", self.root / "var/lib/millrace"
        for name in ("etc", "var/lib/millrace", "var/lib/dpkg/updates", "var/lib/dpkg/info", "stubs"):
            (self.root / name).mkdir(parents=True)
        for name in ("etc/os-release", "var/lib/dpkg/status"):
            (self.root / name).touch()
        # These would change the machine that runs the test.
        for name in ("addgroup", "adduser", "chown", "deb-systemd-helper"):
            (self.root / "stubs" / name).symlink_to(shutil.which("true"))

    def dpkg(self, *arguments):
        """Returns what it prints. A question to the administrator fails."""
        options = (f"--root={self.root}", "--force-script-chrootless", "--force-not-root", "--log=/dev/null")
        environment = dict(os.environ, PATH=f"{self.root}/stubs:{os.environ['PATH']}:/usr/sbin:/sbin")
        done = subprocess.run(["dpkg", *options, *arguments], env=environment, input="", capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def install(self, version):
        """Version 1 is a release without security. All others have the scripts of this tree."""
        if version == 1:
            files = {"etc/millrace.conf": OLD_SETTINGS, "DEBIAN/conffiles": "/etc/millrace.conf\n"}
        else:
            files = {f"DEBIAN/{name}": (DEBIAN / name).read_text() for name in ("postinst", "prerm", "postrm")}
            files["usr/share/millrace/millrace.conf"] = (DEBIAN / "millrace.conf").read_text() + f"# {version}\n"
        fields = f"Package: millrace\nVersion: {version}\nArchitecture: all\nMaintainer: none\nDescription: test\n"
        tree = Path(self.path(f"package{version}"))
        for name, text in {**files, "DEBIAN/control": fields}.items():
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).write_text(text)
            (tree / name).chmod(0o755)
        (tree / "DEBIAN").chmod(0o755)
        subprocess.run(["dpkg-deb", "--root-owner-group", "-b", tree, f"{tree}.deb"], check=True, capture_output=True)
        return self.dpkg("--install", f"{tree}.deb")

    def serve(self):
        """Starts the server as the unit does, but with its own directory and ports."""
        server = Server(str(self.data), "--config", str(self.settings))
        self.addCleanup(server.close)
        return server.start()

    def test_an_existing_account_stays(self):
        for name, program in (("getent", "true"), ("addgroup", "false"), ("adduser", "false")):
            (self.root / "stubs" / name).unlink(missing_ok=True)
            (self.root / "stubs" / name).symlink_to(shutil.which(program))
        self.assertIn(FIRST_CALL, self.install(2))

    def test_a_first_installation_is_secure_and_stays_so(self):
        self.assertIn(FIRST_CALL, self.install(2))
        server = self.serve()
        profile = ("--profile", str(self.data / "secrets/admin.profile"))
        self.done(run("scope", "create", "a", *profile, controller=server.controller))
        self.refused(run("scope", "list", "--timeout", "1", controller=server.controller), 1)
        server.terminate()
        self.assertEqual(list(self.data.rglob("*.key")), [])

        before = self.settings.read_text()
        self.assertNotIn("without TLS", self.install(3))
        self.assertEqual(self.settings.read_text(), before)
        self.dpkg("--purge", "millrace")
        self.assertFalse(self.settings.exists())
        self.install(3)
        self.assertIn("\nsecurity = on\n", self.settings.read_text())

    def test_an_upgrade_moves_the_secrets_out_of_the_data(self):
        self.install(1)
        self.settings.write_text(f"{OLD_SETTINGS}security = on\n")
        server = self.serve()
        self.assertIn("moved its secrets", self.install(2))
        self.assertEqual(list(self.data.rglob("*.key")), [])
        server.terminate()
        profile = ("--profile", str(self.data / "secrets/admin.profile"))
        self.done(run("scope", "list", *profile, controller=self.serve().controller))

    def test_an_upgrade_keeps_the_settings(self):
        for settings in (OLD_SETTINGS, OLD_SETTINGS.replace("#", "")):
            with self.subTest(is_modified=settings != OLD_SETTINGS):
                self.install(1)
                self.settings.write_text(settings)
                self.assertIn("set 'security = on' in /etc/millrace.conf", self.install(2))
                self.assertEqual(self.settings.read_text(), settings)
                self.dpkg("--remove", "millrace")
                self.install(3)
                self.assertEqual(self.settings.read_text(), settings)
                # A way back stays open.
                self.install(1)
                self.assertEqual(self.settings.read_text(), settings)
                self.dpkg("--purge", "millrace")

    def test_an_installation_over_old_data_keeps_its_clients(self):
        self.install(1)
        server = self.serve()
        self.done(run("scope", "create", "a", controller=server.controller))
        server.terminate()
        self.dpkg("--purge", "millrace")
        self.assertIn("without TLS and users", self.install(2))
        self.assertEqual(self.done(run("scope", "list", controller=self.serve().controller)).out, b"a\n")


if __name__ == "__main__":
    unittest.main()
