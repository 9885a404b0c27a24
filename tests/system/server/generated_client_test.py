# SPDX-License-Identifier: Apache-2.0
"""A client that openapi-python-client generates from the served file."""

import importlib
import io
import re
import subprocess
import sys
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S
from lib.rest_client import OPERATIONS
from lib.schemas import SchemaTest


class GeneratedClientTest(SchemaTest):
    def test_it_has_every_operation_and_appends_and_reads(self):
        Path(self.path("openapi.yaml")).write_text(self.rest("getOpenApi"))
        # The hooks only format the code.
        Path(self.path("options.yaml")).write_text("post_hooks: []")
        command = "-m openapi_python_client generate --path openapi.yaml --config options.yaml --meta none"
        subprocess.run(
            [sys.executable, *command.split(), "--output-path", "generated"],
            cwd=self.directory,
            check=True,
            timeout=10 * PATIENCE_S,
        )
        sys.path.insert(0, self.directory)
        calls = {}
        for name, operation in OPERATIONS.items():
            module = re.sub("([A-Z])", r"_\1", name).lower()
            calls[name] = importlib.import_module(f"generated.api.{operation.definition['tags'][0]}.{module}")
        package, types, models = (importlib.import_module(f"generated{part}") for part in ("", ".types", ".models"))
        client = self.enterContext(package.Client(f"http://{self.running.http}"))

        for event in (b"first", b"\xff\x00second"):
            appended = calls["appendEvents"].sync("s", "t", client=client, body=types.File(io.BytesIO(event)), key="k")
            self.assertEqual(appended.events, 1)
        self.assertEqual(self.events(), [b"first", b"\xff\x00second"])
        page = calls["readPage"].sync("s", "t", client=client, max_bytes=5, decode=True)
        self.assertEqual((page.events[0].text, page.events[1].cut, page.at_tail), ("first", True, True))
        added = calls["registerSchema"].sync("s", "t-value", client=client, body=models.NewSchema(schema='"long"'))
        self.assertEqual([one.id for one in calls["listSchemas"].sync("s", client=client)], [added.id])


if __name__ == "__main__":
    unittest.main()
