# SPDX-License-Identifier: Apache-2.0
"""A real Prometheus on loopback, from the package that scripts/install-tests.sh unpacks."""

import json
import re
import subprocess
import unittest
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, reserve_port, wait_for

PROGRAMS = ROOT / "build/prometheus/usr/bin"
HAS_PROMETHEUS = (PROGRAMS / "promtool").exists()
needs_prometheus = unittest.skipUnless(HAS_PROMETHEUS, "needs Prometheus; scripts/install-tests.sh installs it")


class Prometheus:
    """Runs until `test` ends."""

    def __init__(self, test, *arguments):
        self.address = f"127.0.0.1:{reserve_port()}"
        self.log = Path(test.path("prometheus.log"))
        with self.log.open("wb") as log:
            command = [PROGRAMS / "prometheus", f"--web.listen-address={self.address}", *arguments]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)
        wait_for(self.is_ready, "Prometheus to start", pause_s=0.1)

    def is_ready(self):
        if self.process.poll() is not None:
            raise AssertionError(self.log.read_text()[-2000:])
        return "Server is ready" in self.log.read_text()

    def get(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as reply:
                return json.load(reply)["data"]
        except urllib.error.HTTPError as refused:
            raise AssertionError(f"{parameters}: {refused.read()}") from None

    def query(self, expression):
        """Returns the labels of each series in the result."""
        return [series["metric"] for series in self.get("query", query=expression)["result"]]

    def wait_for_targets(self, count):
        def are_up():
            targets = self.get("targets")["activeTargets"]
            errors = [target["lastError"] for target in targets if target["health"] == "down"]
            # Waiting cures a timeout, but none of these.
            if re.search(r"status 40[13]|x509|HTTP response", " ".join(errors)):
                raise AssertionError(errors)
            return [target["health"] for target in targets] == ["up"] * count

        wait_for(are_up, f"Prometheus to read {count} targets", pause_s=0.2)
