# SPDX-License-Identifier: Apache-2.0
"""Follows the pages for Kafka's users: their commands, their Python program and their errors. Only the ports differ."""

import os
import re
import signal
import sys
import unittest
from pathlib import Path

import confluent_kafka

from lib import ROOT
from lib.harness import MILLRACE, PATIENCE_S, reserve_port, wait_for
from lib.kafka import KafkaCase, output_of
from lib.pages import section_of
from lib.secure import Secrets

PAGE = (ROOT / "docs/use/kafka.md").read_text()
PYTHON_PAGE = (ROOT / "docs/use/python.md").read_text().split("\n## Pravega's client\n")[0]


class PageTest(KafkaCase):
    def test_the_commands_and_the_program_work(self):
        self.controller = f"127.0.0.1:{reserve_port()}"
        page = (PYTHON_PAGE + PAGE).replace("9092", str(reserve_port()))
        opening, *others = (block.splitlines() for block in re.findall(r"```sh\n(.*?)```", page, re.DOTALL))
        variables = os.environ | {"PATH": f"{Path(MILLRACE).resolve().parent}:{os.environ['PATH']}"}
        ports = {"CONTROLLER": self.controller.split(":")[1], "SEGMENTSTORE": "0", "HTTP": "0"}
        free = {f"MILLRACE_{name}_PORT": port for name, port in ports.items()}
        # Nothing waits for the ready line, because a pasted block does not either.
        self.program("server", ["sh", "-c", "exec " + opening[0].removesuffix(" &")], env=variables | free)
        variables["MILLRACE_CONTROLLER"] = self.controller

        def type_in(line):
            return output_of(["sh", "-c", line], cwd=self.directory, env=variables).decode()

        _, _, events, _, records = map(type_in, opening[1:])
        self.assertEqual(events, "two books\na pen\n")
        self.assertRegex(records, r"^two books\na pen\n.*\d\d:\d\d.*\n$")

        program = self.program("python", [sys.executable, "-c", re.search(r"```python\n(.*?)```", page, re.DOTALL)[1]])
        program.wait_for(lambda: "a lamp\n" in program.out.read_text(), "its own record")
        program.process.send_signal(signal.SIGINT)
        program.finish()
        self.assertEqual(program.out.read_text(), f"stored\n{records}a lamp\n")
        self.assertRegex(type_in(re.search(r"`(millrace group .*?)`", page)[1]), r"orders +0 +4 +4 +0\b")

        printed = "".join(type_in(line) for block in others for line in block)
        self.assertIn('topic "web_orders" with 4 partitions', printed)
        self.assertIn("topic clicks: 3 partitions", printed)
        self.assertRegex(printed, r"topic web: 1 partition\n.*\n.*\n.*\d\d:\d\d")
        self.assertIn('"key":"ann","headers":[{"name":"source"', type_in("millrace read kafka/copy --output json"))

    def test_the_page_names_the_installed_versions(self):
        def pinned(path, pattern):
            return re.search(pattern, (ROOT / path).read_text())[1]

        tools = (f"tests/system/kafka/{folder}/pom.xml" for folder in ("tools3", "tools"))
        versions = [
            ", ".join(pinned(pom, r"<version>(\d+\..*)<") for pom in tools),
            confluent_kafka.__version__,
            pinned("tests/system/kafka/sarama/go.mod", r"IBM/sarama v(\S+)"),
            pinned("scripts/install-tests.sh", r"kafkajs@(\S+)"),
        ]
        for version in versions:
            self.assertIn(f"| {version} |", (ROOT / "docs/use/kafka-programs.md").read_text())

    def test_kcat_prints_the_errors_that_troubleshooting_quotes(self) -> None:
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", "prn::/scope:kafka/stream:orders,READ")
        self.kafka_server(name="secure")
        self.create_topic("orders", 1)
        secure = f"-b {self.brokers}"
        login = f"{secure} -X security.protocol=SASL_SSL -X ssl.ca.location={self.secrets.pem} -X sasl.mechanism=PLAIN"
        ann = f"{login} -X sasl.username=ann -X sasl.password={self.secrets.passwords['ann']}"
        self.secrets = None
        self.kafka_server("--kafka-create-topics", "off")
        self.create_topic("small", 1, "--set", "max.message.bytes=1000")
        self.create_topic("compacted", 1, "--set", "cleanup.policy=compact")
        self.create_topic("sealed", 1)
        self.cli("stream", "seal", "kafka/sealed")
        self.cli("stream", "create", "kafka/plain")
        Path(self.path("value")).write_text("x" * 2000)
        plain = f"-b {self.brokers}"
        # In the order of the page's rows.
        mistakes = (
            f"-L -b 127.0.0.1:{reserve_port()}",
            f"-L -b {self.controller}",
            f"-L {secure}",
            f"-L {secure} -X security.protocol=SSL",
            f"-L {login} -X sasl.username=ann -X sasl.password=wrong",
            f"-C {plain} -t missing",
            f"-C {plain} -t plain",
            f"-P {plain} -t sealed value",
            f"-P {plain} -t compacted value",
            f"-P {plain} -t small value",
            f"-C {plain} -t small -o 99 -X auto.offset.reset=error",
            f"{plain} -X session.timeout.ms=4000 -G g small",
            f"-P {ann} -t orders value",
            f"{ann} -G g orders",
            f"-P {ann} -t orders -X transactional.id=t value",
        )
        section = section_of("../troubleshooting.md", "Kafka's clients")
        for mistake, quoted in zip(mistakes, re.findall(r"(?m)^\| `(.*?)`", section), strict=True):
            said = self.program("kcat", ["kcat", "-m", str(PATIENCE_S), *mistake.split()])
            wait_for(lambda said=said, quoted=quoted: quoted in said.err.read_text(), quoted)
            said.close()


if __name__ == "__main__":
    unittest.main()
