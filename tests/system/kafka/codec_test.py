# SPDX-License-Identifier: Apache-2.0
"""Kafka's Java client and Millrace agree on every message in every version, and on batches in every compression."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from lib import ROOT, SCALE

PEER = os.environ.get("KAFKA_CODEC_PEER", ROOT / "build/release/tests/system/millrace_kafka_codec_peer")
ROUNDS = 12 * SCALE


def versions_of_the_codec():
    """Returns the first and the last version for the name and the key of each call."""
    rows = subprocess.run([PEER], input="calls\n", capture_output=True, text=True, check=True).stdout.split()
    return {(name, int(key)): (int(first), int(last)) for name, key, first, last in (row.split(",") for row in rows)}


class CodecTest(unittest.TestCase):
    def compare(self, folder, lacking, last_key=999, last_code=999):
        jars = ROOT / "build" / folder / "lib"
        if not jars.is_dir():
            self.skipTest("needs Kafka's Java client; run scripts/install-tests.sh")
        source = Path(__file__).with_name("java") / "CodecOracle.java"
        if folder == "kafka-java3":
            # Kafka 4 has moved the classes for batches.
            text = source.read_text().replace(".record.internal.", ".record.")
            source = Path(self.enterContext(tempfile.TemporaryDirectory()), source.name)
            source.write_text(text)
        command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{jars}/*", source, PEER, str(ROUNDS)]
        done = subprocess.run([*command, str(last_key), str(last_code)], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, "\n".join(line[:2000] for line in done.stderr.splitlines()))
        ranges = [one for (_, key), one in versions_of_the_codec().items() if key <= last_key]
        versions = sum(last + 1 - first for first, last in ranges) - len(lacking)
        expected = [*(f"lacks {one}" for one in lacking), f"agreed on {versions} versions and {6 * ROUNDS} batches"]
        self.assertEqual(done.stdout.splitlines(), expected)

    def test_the_current_client_agrees(self):
        lacking = ["ListOffsets 0", "OffsetCommit 1", "CreateTopics 0", "CreateTopics 1", "DeleteTopics 0"]
        lacking += [f"{verb}Acls 0" for verb in ("Describe", "Create", "Delete")]
        self.compare("kafka-java", [*lacking, "DescribeConfigs 0", "AlterReplicaLogDirs 0", "DescribeLogDirs 0"])

    def test_the_client_with_all_old_versions_agrees(self):
        # Of the later calls, this client has only drafts, or schemas that omit whether a struct may be null.
        self.compare("kafka-java3", lacking=["DescribeGroups 6"], last_key=66, last_code=127)

    def test_the_page_lists_the_versions(self):
        page = (ROOT / "docs/protocol/kafka.md").read_text()
        rows = re.findall(r"^\| (\w+) \| (\d+) \| (\d+)(?: to (\d+))? \|", page, re.MULTILINE)
        listed = {(name, int(key)): (int(first), int(last or first)) for name, key, first, last in rows}
        self.assertEqual(listed, versions_of_the_codec())


if __name__ == "__main__":
    unittest.main()
