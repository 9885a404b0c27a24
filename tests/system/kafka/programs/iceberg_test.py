# SPDX-License-Identifier: Apache-2.0
"""The manual's Iceberg sink writes each order to a table once, through a storm."""

import contextlib
import json
import shutil
import sqlite3
import unittest
from pathlib import Path

from lib.kafka import JAVA, output_of
from lib.kafka_connect import Worker
from lib.kafka_programs import PARTITIONS, SOURCES, jars, recipe
from lib.kafka_storms import IMPATIENT, StormCase

CONTROL = "control-iceberg"


class IcebergTest(StormCase):
    OUTPUTS = ()
    SCALED = ("orders", CONTROL)
    GROUP = "connect-lake"

    def launch(self, name):
        # The sink's own clients take the worker's settings.
        settings = IMPATIENT | {f"consumer.{key}": value for key, value in IMPATIENT.items()}
        self.worker = Worker(self, name, self.class_path, settings)
        return self.worker.program

    def catalog(self):
        return contextlib.closing(sqlite3.connect(self.path("catalog.db"), timeout=0))

    def metadata(self):
        """Returns the table's newest file of metadata, or None while the table is missing or the catalog is locked."""
        with self.catalog() as catalog, contextlib.suppress(sqlite3.OperationalError):
            for (location,) in catalog.execute("SELECT metadata_location FROM iceberg_tables"):
                return Path(location.removeprefix("file:"))
        return None

    def has_output(self, count):
        file = self.metadata()
        snapshots = json.loads(file.read_text()).get("snapshots") if file else None
        return bool(snapshots) and int(snapshots[-1]["summary"]["total-records"]) >= count

    def is_exposed(self):
        """The sink nearly always has uncommitted files. A frozen worker must only not hold SQLite's lock."""
        with self.catalog() as catalog, contextlib.suppress(sqlite3.OperationalError):
            catalog.execute("BEGIN EXCLUSIVE")
            return True
        return False

    def give_coordinator_offsets(self):
        """Runs the manual's command. Unlike auto.offset.reset=earliest, it does not hide a lost offset."""
        start = "kafka-consumer-groups.sh --bootstrap-server localhost:9092"
        self.tool("consumer.group.ConsumerGroupCommand", *recipe("sh", {start: "", "\\": ""}, "Iceberg").split())

    def test_each_order_is_one_row(self):
        self.class_path = f"{jars('connect')}/*"
        shutil.copytree(jars("iceberg"), self.path("plugins/iceberg"))
        self.start_storm()
        self.add_topic(CONTROL, PARTITIONS)
        self.give_coordinator_offsets()
        connector = json.loads(recipe("json", {"/srv/lake": self.directory}, section="Iceberg"))
        # These settings only shorten waits.
        connector["config"] |= {"iceberg.control.commit.interval-ms": 2000, "iceberg.control.commit.timeout-ms": 5000}
        self.worker.wait_for("/health")
        self.worker.wait_for("/connectors", json.dumps(connector).encode())
        self.storm()
        java = [*JAVA, "-Xmx256m", f"-Djava.io.tmpdir={self.directory}", "-cp", self.path("plugins/iceberg/*")]
        rows = output_of([*java, SOURCES / "iceberg/PrintOrders.java", self.metadata()]).splitlines()
        self.check_rows(sorted(map(json.loads, rows), key=lambda row: row["id"]))


if __name__ == "__main__":
    unittest.main()
