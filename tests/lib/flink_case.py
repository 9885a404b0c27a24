# SPDX-License-Identifier: Apache-2.0
"""The base of the test cases that run our connector in a real Flink."""

import atexit
import re
import shutil
import tempfile

from lib import flink
from lib.flink import Flink, Lines
from lib.harness import Server, SystemTest, reserve_port

RESTARTS = {
    "restart-strategy.type": "fixed-delay",
    "restart-strategy.fixed-delay.attempts": 3,
    "restart-strategy.fixed-delay.delay": "0s",
}
RESTORE = "execution.state-recovery.path"
INTERVAL = "execution.checkpointing.interval"
# With these, the job takes a checkpoint only when the test asks for one.
NO_PERIODIC = {INTERVAL: "1d", "execution.checkpointing.min-pause": "1d"}
AT_LEAST_ONCE = {"sink.delivery-guarantee": "at-least-once"}
shared = {}


def start_shared():
    """A virtual machine and a cluster take long to start, so the cases share them."""
    shared["jar"] = flink.build()
    directory = tempfile.mkdtemp(prefix="millrace-test-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    shared["flink"] = Flink(f"{directory}/flink")
    atexit.register(shared["flink"].close)
    # Small buffers fill with few events.
    shared["cluster"] = shared["flink"].cluster(**{"taskmanager.memory.segment-size": "4kb"})
    port = reserve_port()
    shared["brokers"] = f"127.0.0.1:{port}"
    shared["server"] = Server(f"{directory}/data", "--kafka-port", str(port)).start()
    atexit.register(shared["server"].close)


def with_clause(options):
    return ", ".join(f"'{name}' = '{value}'" for name, value in options.items())


class FlinkCase(SystemTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        if "server" not in shared:
            start_shared()

    def setUp(self):
        super().setUp()
        self.cluster = shared["cluster"]
        self.controller = shared["server"].controller
        # Classes that share the server have cases of the same name.
        self.own_scope = f"{type(self).__name__}-{self._testMethodName}".replace("_", "-")

    def lines(self, segments=1):
        return Lines(self.controller, self.own_scope, segments)

    def start(self, lines, options=None):
        job = self.cluster.start(lines.options | (options or {}))
        self.addCleanup(job.cancel)
        return job

    def write_through_scales(self, lines, *counts):
        for count in counts:
            lines.write(200)
            lines.scale(count)
        lines.write(200)

    def transactions(self, lines, status):
        return re.findall(rf"^(\S{{36}})\s+{status}\b", lines.cli("transaction", "list", lines.output), re.MULTILINE)
