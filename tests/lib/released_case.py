# SPDX-License-Identifier: Apache-2.0
"""Servers and clusters on the archives in tests/released/*/unfinished, for their tests and for their makers."""

import os
import re
from pathlib import Path

from lib import ROOT
from lib.harness import MILLRACE, Server, SystemTest
from lib.kafka import NO_DELAY, output_of
from lib.releases import KEEP_OFFSETS, TEN_YEARS, unpack
from lib.topic_mirror import Side
from lib.topic_retention import RetentionCase


class ArchiveCase(RetentionCase):
    """Starts no server by itself. Kafka's clients use the scope shop."""

    setUp = SystemTest.setUp

    def start_server(self, name: str, retention_period: str = "1s") -> Server:
        options = ("--journal-file-bytes", "8MiB", "--containers", "1", "--kafka-scope", "shop", *NO_DELAY)
        server: Server = self.kafka_server(
            *options, *KEEP_OFFSETS, "--retention-period-seconds", retention_period, name=name
        )
        self.side = Side(self.brokers)
        return server

    def serve(self, archive: Path) -> Server:
        return self.start_server(unpack(archive, self.directory))

    def cluster_script(self, command: str, directory: str, **settings: str) -> str:
        # Options would replace those that the directory remembers, so the settings travel as variables.
        variables = {f"MILLRACE_{name.upper()}": value for name, value in settings.items()}
        environment = os.environ | variables | {"MILLRACE": os.path.abspath(MILLRACE)}
        return str(output_of([ROOT / "scripts/cluster.sh", command, directory], env=environment).decode())

    def start_cluster(self, directory: str, retention_period: str = "1s", **settings: str) -> None:
        self.addCleanup(self.cluster_script, "stop", directory)
        settings |= {"kafka_scope": "shop", "kafka_offset_retention_seconds": TEN_YEARS}
        said = self.cluster_script("start", directory, retention_period_seconds=retention_period, **settings)
        ready = dict(re.findall(r"(\w+)=(\S+)", said))
        self.controller = ready["controllers"]
        self.cli("cluster", "wait-healthy", "--timeout-seconds", 100)
        if "kafka" in ready:
            self.side = Side(ready["kafka"])

    def limits_of(self, topic: str) -> dict[str, object]:
        described = self.cli_json("stream", "describe", f"shop/{topic}")
        return {"retention": described["retention"], "settings": described["topic"]["settings"]}

    def numbers_of(self, topic: str) -> list[list[int]]:
        """Returns, by partition, the numbers of the records that values() has made."""
        return [[int(one.value[1:].partition(b">")[0]) for one in partition] for partition in self.side.read(topic)]
