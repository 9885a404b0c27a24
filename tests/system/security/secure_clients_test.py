# SPDX-License-Identifier: Apache-2.0
"""Pravega's unmodified Java and Python clients with TLS and users, while their tokens expire."""

import os
import re
import subprocess
import sys
import unittest
from pathlib import Path

from lib import SCALE
from lib.crashes import serve_crashes
from lib.harness import PATIENCE_S
from lib.java_cases import JavaCases
from lib.nodes import needs_zookeeper
from lib.python_client import PYTHON, needs_python_client
from lib.secure import Authority, SecureTest, owner_of

# Both clients ask for a new token when less than 5 s remain.
TOKEN_LIFE_S = 10
OPTIONS = ("--token-life-seconds", str(TOKEN_LIFE_S), "--watermark-period-seconds", "1s")
RUN_S = 4 * SCALE * TOKEN_LIFE_S + 1
STREAMS = ("events", "idle", "transactions", "bytes", "state")


class Tenants(SecureTest):
    def add_tenants(self, scope, reader_rules):
        """The rules are those of docs/operate/permissions.md. Returns the variables that hold the passwords."""
        prefix = f"prn::/scope:{scope}"
        rules = {
            "writer": [
                f"{prefix}/stream:{name},{'READ_UPDATE' if name in ('bytes', 'state') else 'APPEND'}"
                for name in STREAMS
            ]
            + [f"{prefix}/key-value-table:table,READ_UPDATE"],
            "reader": [prefix + rule for rule in reader_rules] + [f"{prefix}/stream:{name},READ" for name in STREAMS],
            "leaver": [f"{prefix}/stream:leaver,READ_UPDATE"],
            "stranger": [owner_of("another")],
        }
        for user, its_rules in rules.items():
            self.secrets.add_user(user, ";".join(its_rules))
        return {f"PASSWORD_{user}": self.secrets.passwords[user] for user in rules}

    def assert_clean_log(self, *servers):
        for server in servers:
            log = Path(server.log_path).read_text()
            self.assertNotRegex(log, r"(?m)^\S+ error ")
            self.assertEqual(self.secrets.leaks_in(log), [])


class JavaTest(Tenants, JavaCases):
    def setUp(self):
        super().setUp()
        self.variables = self.add_tenants(
            "java-tenants", [",READ", "/reader-group:of-*,READ", "/key-value-table:table,READ"]
        ) | {
            "TRUST_STORE": self.secrets.pem,
            "FOREIGN_TRUST_STORE": Authority(self.path("foreign")).pem,
            "BEARER_writer": self.secrets.bearer("writer"),
            "BEARER_expired": self.secrets.bearer("writer", life_s=-3600),
            "MILLRACE_PROFILE": self.secrets.profile(),
            "pravega_client_auth_method": "Basic",
            "pravega_client_auth_token": self.secrets.basic("admin").split()[1],
        }

    def controller_uri(self):
        return f"tls://{self.controller}"

    def run_tenants(self, crash):
        process = self.launch("tenants", RUN_S, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        steps = [crash, lambda: self.secrets.remove_user("leaver")]
        serve_crashes(process, lambda: steps.pop(0)())
        self.assert_done(process, "tenants")
        self.assertEqual(steps, [])
        said = Path(self.path("tenants.err")).read_text()
        print(*re.findall(r"longest steps.*|called again.*", said), file=sys.stderr)

    def test_users_with_few_rights(self):
        server = self.secure_server(*OPTIONS)
        self.controller = server.controller
        self.run_tenants(crash=lambda: None)
        self.assert_clean_log(server)

    @needs_zookeeper
    def test_a_cluster_loses_a_node(self):
        nodes = self.secure_cluster(*OPTIONS)
        # With TLS, the client takes only one address, so node 1 must survive.
        self.controller = nodes[1].controller
        self.variables["NODE_STAYS_AWAY"] = "1"
        self.run_tenants(crash=lambda: nodes.kill(2))

    def test_other_cases_as_the_administrator(self):
        server = self.secure_server(*OPTIONS)
        self.controller = server.controller
        for case in ("transactions", "tables", "recursive_deletion", "time_windows"):
            with self.subTest(case):
                self.assert_survives(case, lambda: (server.kill(), server.start()))
        for case in ("lives", "checkpoints", "scales", "revisions", "byte_streams", "batches"):
            with self.subTest(case):
                self.assert_done(self.launch(case, 1000), case)
        self.assert_clean_log(server)


@needs_python_client
class PythonTest(Tenants):
    def setUp(self):
        super().setUp()
        self.variables = self.add_tenants("python-tenants", ["/key-value-table:of-*,READ_UPDATE"]) | {
            "pravega_client_tls_cert_path": self.secrets.pem
        }

    def run_tenants(self, controller, crash):
        self.done(self.secrets.run(controller, "scope", "create", "python-tenants"))
        for name, segments in (("events", "4"), ("idle", "1"), ("transactions", "4"), ("bytes", "1")):
            self.done(
                self.secrets.run(controller, "stream", "create", f"python-tenants/{name}", "--segments", segments)
            )
        by_name = controller.replace("127.0.0.1", "localhost")
        command = [PYTHON, "-B", Path(__file__).with_name("python_tenants.py"), by_name, str(RUN_S)]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = subprocess.Popen(command, env=os.environ | self.variables, text=True, **pipes)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        serve_crashes(process, crash)
        self.assertEqual(process.wait(PATIENCE_S), 0, "the client failed; its traceback is above")

    def test_users_with_few_rights(self):
        server = self.secure_server(*OPTIONS)
        self.run_tenants(server.controller, crash=lambda: None)
        self.assert_clean_log(server)


if __name__ == "__main__":
    unittest.main()
