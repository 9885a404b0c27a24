# SPDX-License-Identifier: Apache-2.0
"""Runs Pravega's unmodified schema registry against a server with security on."""

import base64
import http.client
import json
import shutil
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import reserve_port, run, wait_for
from lib.secure import SecureTest

from local_cluster.maven import libraries

SCOPE = "_schemaregistry"
REGISTRY_PATIENCE_S = 180


def avro(*fields):
    schema = {"type": "record", "name": "Order", "fields": list(fields)}
    data = base64.b64encode(json.dumps(schema).encode()).decode()
    return {
        "type": "Order",
        "serializationFormat": {"serializationFormat": "Avro"},
        "schemaData": data,
        "properties": {},
    }


class RegistryTest(SecureTest):
    def start_registry(self, server):
        self.port = reserve_port()
        store = "store.pravega.controller.connect"
        settings = {
            f"{store}.uri": f"tls://{server.controller}",
            f"{store}.security.tls.trustStore.location": self.secrets.pem,
            f"{store}.auth.method": "Basic",
            f"{store}.auth.token": self.secrets.basic("registry").split()[1],
            "service.rest.listener.port": self.port,
            "service.rest.published.host.nameOrIp": "127.0.0.1",
        }
        classes = libraries(ROOT / "tests/system/clients/registry", ROOT / "build/registry")
        command = [
            *(shutil.which("java"), "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", f"{classes}/*"),
            *("--add-opens", "java.base/java.lang=ALL-UNNAMED"),
            *(f"-DschemaRegistry.{name}={value}" for name, value in settings.items()),
            "io.pravega.schemaregistry.service.Main",
        ]
        # The registry logs its whole environment.
        with open(self.path("registry.log"), "ab") as log:
            process = subprocess.Popen(command, env={}, cwd=self.directory, stdout=log, stderr=log)
        self.enterContext(process)
        self.addCleanup(process.kill)

        def answers():
            self.assertIsNone(process.poll(), self.log_tail())
            try:
                return self.ask("GET", "/v1/groups")
            except ConnectionError:
                return None

        wait_for(answers, "the registry", REGISTRY_PATIENCE_S, pause_s=0.5)
        return process

    def log_tail(self):
        return Path(self.path("registry.log")).read_text(errors="replace")[-3000:]

    def ask(self, method, path, body=None, status=200):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=REGISTRY_PATIENCE_S)
        self.addCleanup(connection.close)
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        reply = connection.getresponse()
        text = reply.read()
        self.assertEqual(reply.status, status, f"{text!r}\n{self.log_tail()}")
        return json.loads(text) if text and status < 300 else None

    def test_schemas_evolve_and_survive_kills(self):
        added = run("user", "add", "registry", "--write", SCOPE, "--generate", "--secrets-dir", self.path("secrets"))
        self.secrets.passwords["registry"] = self.done(added).out.decode().strip()
        server = self.secure_server("--token-life-seconds", "20")
        registry = self.start_registry(server)
        backward = {"backwardPolicy": {"name": "Backward"}}
        properties = {
            "serializationFormat": {"serializationFormat": "Avro"},
            "compatibility": {"policy": "Advanced", "advanced": {"backwardPolicy": backward}},
            "allowMultipleTypes": False,
            "properties": {},
        }
        self.ask("POST", "/v1/groups", {"groupName": "orders", "groupProperties": properties}, 201)
        versions = "/v1/groups/orders/schemas/versions"
        number, note = {"name": "number", "type": "long"}, {"name": "note", "type": "string", "default": ""}
        self.assertEqual(self.ask("POST", "/v1/groups/orders/schemas", avro(number), 201)["version"], 0)
        self.assertEqual(self.ask("POST", "/v1/groups/orders/schemas", avro(number, note), 201)["version"], 1)
        self.ask("POST", "/v1/groups/orders/schemas", avro(number, {"name": "price", "type": "long"}), 409)

        registry.kill()
        server.kill()
        server.start()
        self.start_registry(server)
        stored = [one["schemaInfo"]["schemaData"] for one in self.ask("GET", versions)["schemas"]]
        self.assertEqual(stored, [avro(number)["schemaData"], avro(number, note)["schemaData"]])
        self.ask("DELETE", "/v1/groups/orders", status=204)
        self.assertFalse(self.ask("GET", "/v1/groups")["groups"])

        self.done(self.secrets.run(server.controller, "stream", "list", SCOPE))
        self.refused(self.secrets.run(server.controller, "scope", "create", "other", user="registry"), 1, "READ_UPDATE")
        self.assertNotIn("data port refuses", Path(server.log_path).read_text())


if __name__ == "__main__":
    unittest.main()
