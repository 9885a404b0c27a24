# SPDX-License-Identifier: Apache-2.0
"""The oldest and the newest release of each client with share groups, behind one interface.

A *poller* takes the servers as its argument. It reads one command from each line, and answers with a line of JSON:

- `open GROUP TOPIC RECORDS MODE` starts a consumer with that `max.poll.records` and, if it can, `share.acquire.mode`.
- `poll MILLISECONDS` answers with `records`, each as its offset and its count of deliveries.
- `settle VERDICTS` accepts (a), releases (r) or rejects (j) each record of that poll, and answers with `error`.
- `close` closes the consumer.
"""

import json
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

from lib import ROOT
from lib.harness import PATIENCE_S
from lib.kafka import JAVA, installed, java
from local_cluster.maven import libraries

PROGRAMS = ROOT / "tests/system/kafka"
# franz-go before 1.22.1 sends its verdicts on a second connection.
CLIENTS = ("java-4.1.0", "java", "confluent-2.15.0", "confluent", "franz-1.21.0", "franz-1.22.0", "franz")


def command_of(client: str) -> list[str]:
    """A name without a version stands for the release of the other tests. install-tests.sh installs the clients."""
    kind, _, version = client.partition("-")
    if kind == "franz":
        return [str(installed("kafka-clients/" + client.replace("franz", "franz-poller")))]
    if kind == "confluent":
        script = str(PROGRAMS / "share_poller.py")
        if not version:
            return [sys.executable, "-B", script]
        # The older release has no wheel for the tests' Python.
        library = installed(f"kafka-clients/{client}")
        return ["env", f"PYTHONPATH={library}", "/usr/bin/python3", "-B", script]
    source = PROGRAMS / "java/SharePoller.java"
    if not version:
        return java(source)
    return [*JAVA, "-cp", f"{libraries(PROGRAMS / 'java41', ROOT / 'build/kafka-java41')}/*", str(source)]


class Poller:
    def __init__(self, client: str, brokers: str, log: Path) -> None:
        self.log = log
        with log.open("wb") as errors:
            self.process = subprocess.Popen(
                [*command_of(client), brokers], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True
            )

    def ask(self, *words: object) -> dict[str, Any]:
        watchdog = threading.Timer(2 * PATIENCE_S, self.process.kill)
        watchdog.start()
        print(*words, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        watchdog.cancel()
        if not line:
            raise AssertionError(f"{self.log.stem} does not answer {words}:\n{self.log.read_text()[-3000:]}")
        return json.loads(line)

    def close(self) -> None:
        with self.process:
            self.process.kill()
