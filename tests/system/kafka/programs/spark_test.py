# SPDX-License-Identifier: Apache-2.0
"""The manual's Spark job loses each node, is killed, and continues from its checkpoint. Spark reads preludes."""

import contextlib
import json
import os
import signal
import subprocess
import unittest
from pathlib import Path
from urllib.parse import urlparse

from lib.kafka import JAVA
from lib.kafka_programs import INSTALLED, PAGE, SOURCES, ProgramCase, Record, jars, recipe
from lib.released_topics import ReleasedTopics, archives, serve

VERSION = "4.3.0"


def install_spark():
    """Returns the directory of Spark's commands."""
    home = INSTALLED / f"pyspark-{VERSION}"
    if not (home / "done").exists():
        subprocess.run(["/usr/bin/python3", "-m", "venv", home], check=True)
        subprocess.run([home / "bin/pip", "install", "--quiet", "--no-compile", f"pyspark=={VERSION}"], check=True)
        (home / "done").touch()
    return home / "bin"


class SparkTest(ProgramCase):
    def setUp(self):
        super().setUp()
        self.commands, self.connector, self.files = install_spark(), list(jars("spark").glob("*.jar")), {}

    def start_spark(self, name, *job):
        command = [self.commands / "spark-submit", "--master", "local[2]", "--driver-memory", "512m"]
        command += ["--driver-java-options", " ".join([*JAVA[1:], f"-Djava.io.tmpdir={self.directory}"])]
        command += ["--conf", "spark.ui.enabled=false", "--jars", ",".join(map(str, self.connector)), *job]
        environment = {**os.environ, "PATH": f"{self.commands}:{os.environ['PATH']}", "SPARK_LOCAL_IP": "127.0.0.1"}
        self.spark = self.program(name, command, env=environment, start_new_session=True)
        self.addCleanup(self.kill, self.spark)

    @staticmethod
    def kill(spark):
        """Kills the JVM together with its Python."""
        if spark.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(spark.process.pid, signal.SIGKILL)
        spark.close()

    def archived(self):
        """Returns the rows of the files that Spark has committed. A killed batch leaves other files behind."""
        for log in Path(self.path("archive/_spark_metadata")).glob("[0-9]*"):
            for entry in log.read_text().splitlines()[1:]:
                path = urlparse(json.loads(entry)["path"]).path
                if path not in self.files:
                    self.files[path] = [Record(**json.loads(row)) for row in Path(path).read_text().splitlines()]
        return [row for rows in self.files.values() for row in rows]

    def catch_up(self, more=20):
        wanted = set(range(self.orders.count + more))

        def has_all(records):
            return wanted <= {json.loads(record.value)["id"] for record in records}

        self.spark.wait_for(lambda: has_all(self.archived()) and has_all(self.copies.poll()), f"{len(wanted)} orders")

    def test_a_restart_neither_loses_nor_repeats_a_row(self):
        self.assertIn(f"spark-sql-kafka-0-10_2.13-{VERSION}.jar", [jar.name for jar in self.connector])
        self.assertIn(f"spark-sql-kafka-0-10_2.13:{VERSION}", PAGE.read_text())
        self.start_cluster()
        self.add_topic("copies", 3)
        self.orders, self.copies = self.start_orders(), self.tail("copies")
        Path(self.path("job.py")).write_text(recipe("python", {"localhost:9092": self.brokers}))
        self.start_spark("first", "job.py")
        self.catch_up()
        self.lose_each_node(self.catch_up)

        # The second run finds other leaders than the first one has left.
        self.kill(self.spark)
        self.nodes.kill(1)
        self.start_spark("second", "job.py")
        self.catch_up()
        self.orders.finish()
        self.catch_up(more=0)
        self.assertEqual(sorted(self.archived()), sorted(self.orders.acknowledged))
        # Spark's Kafka sink repeats the batch that the kill interrupted, but does not start over.
        copies = [(record.key, record.value) for record in self.read("copies")]
        self.assertEqual(set(copies), {(record.key, record.value) for record in self.orders.acknowledged})
        self.assertEqual(sum(json.loads(value)["id"] == 0 for _, value in copies), 1)

    def test_queries_read_the_streams_of_all_releases(self):
        releases = []
        for archive in archives():
            serve(self, archive)
            releases.append(ReleasedTopics(self))
            releases[-1].produce()
        # The limit counts bytes in a prelude, so the batches end inside events.
        sources = [[one.brokers, ",".join(one.values), one.prelude_bytes // 5] for one in releases]
        self.start_spark("queries", SOURCES / "spark/read_all.py", json.dumps(sources))
        for number, topics in enumerate(releases):
            results = self.spark.wait_for(lambda: self.spark.events()[number:], f"the rows of release {number}")[0]
            topics.check(results["batch"])
            self.assertGreaterEqual(len(results["stream"]), 5)
            topics.check([row for batch in results["stream"] for row in batch])
            self.assertCountEqual(
                map(tuple, results["batch"]), (tuple(row) for one in results["stream"] for row in one)
            )
        self.spark.finish()


if __name__ == "__main__":
    unittest.main()
