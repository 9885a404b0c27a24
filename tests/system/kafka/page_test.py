# SPDX-License-Identifier: Apache-2.0
"""Types the commands of docs/use/kafka.md, and runs its program. Only the ports differ."""

import os
import re
import signal
import sys
import unittest
from pathlib import Path

import confluent_kafka

from lib import ROOT
from lib.harness import MILLRACE, reserve_port
from lib.kafka import KafkaCase, output_of

PAGE = (ROOT / "docs/use/kafka.md").read_text()


class PageTest(KafkaCase):
    def test_the_commands_and_the_program_work(self):
        self.controller = f"127.0.0.1:{reserve_port()}"
        page = PAGE.replace("9092", str(reserve_port()))
        opening, *others = (block.splitlines() for block in re.findall(r"```sh\n(.*?)```", page, re.DOTALL))
        variables = os.environ | {"PATH": f"{Path(MILLRACE).resolve().parent}:{os.environ['PATH']}"}
        ports = {"CONTROLLER": self.controller.split(":")[1], "SEGMENTSTORE": "0", "HTTP": "0"}
        free = {f"MILLRACE_{name}_PORT": port for name, port in ports.items()}
        # Nothing waits for the ready line, because a pasted block does not either.
        self.program("server", ["sh", "-c", "exec " + opening[0].removesuffix(" &")], env=variables | free)
        variables["MILLRACE_CONTROLLER"] = self.controller

        def type_in(line):
            return output_of(["sh", "-c", line], cwd=self.directory, env=variables).decode()

        Path(self.path("orders.txt")).write_text("ann:two books\nbob:a pen\n")
        _, _, events, _, records = map(type_in, opening[1:])
        self.assertEqual(events, "two books\na pen\n")
        self.assertRegex(records, r"^two books\na pen\n.*\d\d:\d\d.*\n$")

        program = self.program("python", [sys.executable, "-c", re.search(r"```python\n(.*?)```", page, re.DOTALL)[1]])
        program.wait_for(lambda: "a lamp\n" in program.out.read_text(), "its own record")
        program.process.send_signal(signal.SIGINT)
        program.finish(codes=(-signal.SIGINT,))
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
            pinned("scripts/nightly.sh", r"kafkajs@(\S+)"),
        ]
        for version in versions:
            self.assertIn(f"| {version} |", PAGE)


if __name__ == "__main__":
    unittest.main()
