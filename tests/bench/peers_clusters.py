# SPDX-License-Identifier: Apache-2.0
"""The clusters that cluster_peers_bench.py compares. Each has three servers, and keeps three copies of every event."""

import os
import shutil
import subprocess

from bench_server import measured
from peers_servers import BUILD, HOST, JavaProcesses, Kafka, new_cluster_id, properties

from lib.nodes import NUMBERS, Nodes

from local_cluster import apache

NATS_VERSION = "v2.15.3"
NATS_SERVER = BUILD / f"nats-{NATS_VERSION}" / "nats-server"


def obstacle() -> str | None:
    """Returns why this machine cannot get NATS, or None."""
    if NATS_SERVER.exists() or shutil.which("go"):
        return None
    return f"building NATS needs Go 1.27; or put nats-server {NATS_VERSION} at {NATS_SERVER}"


def build_nats():
    """Runs outside the namespace, because it downloads."""
    if NATS_SERVER.exists():
        return
    if reason := obstacle():
        raise SystemExit(reason)
    variables = {**os.environ, "GOBIN": str(NATS_SERVER.parent), "CGO_ENABLED": "0"}
    subprocess.run(["go", "install", f"github.com/nats-io/nats-server/v2@{NATS_VERSION}"], env=variables, check=True)


class MillraceCluster(Nodes):
    """ZooKeeper's CPU time and memory count too."""

    def __init__(self, directory, *options):
        super().__init__(directory, "--rebalance-after-seconds", "1", *options, session_s=10)

    def start(self):
        super().start()
        measured("scope", "create", "bench", controller=self.controllers)
        self.wait_for_status(lambda status: status["under_replicated"] == 0, "three copies")

    def pids(self):
        self.check_exits()
        return [server.process.pid for server in (*self.nodes.values(), self.ensemble.zookeeper)]

    def restart(self, number):
        super().restart(number)
        self.wait_until_shared_by(*NUMBERS)
        self.wait_for_status(lambda status: status["under_replicated"] == 0, "three copies")


class ThreeServers:
    """Starts and kills the servers of a peer. A subclass has FIRST_PORT, prepare() and launch_server()."""

    @property
    def address(self):
        return ",".join(f"{HOST}:{self.FIRST_PORT + number}" for number in NUMBERS)

    def start(self, **more):
        self.prepare(**more)
        self.restart(*NUMBERS)

    def restart(self, *numbers):
        for number in numbers:
            self.launch_server(number)
        for number in numbers:
            self.wait_for(f"{self.directory.name} {number}", lambda: apache.listens(HOST, self.FIRST_PORT + number))

    def kill(self, number):
        process = self.processes.pop(str(number))
        process.kill()
        process.wait()


class KafkaCluster(ThreeServers, Kafka):
    FIRST_PORT = 19090

    def prepare(self, **more):
        cluster = new_cluster_id()
        for number in NUMBERS:
            settings = {
                **more,
                "process.roles": "broker,controller",
                "node.id": number,
                "controller.quorum.voters": ",".join(f"{voter}@{HOST}:{19190 + voter}" for voter in NUMBERS),
                "controller.listener.names": "CONTROLLER",
                "listeners": f"PLAINTEXT://{HOST}:{self.FIRST_PORT + number},CONTROLLER://{HOST}:{19190 + number}",
                "log.dirs": self.directory / f"topics{number}",
                "min.insync.replicas": 2,
            }
            self.format(self.write(f"{number}.properties", properties(settings)), cluster)

    def launch_server(self, number):
        self.launch_broker(str(number), f"{number}.properties")


class NatsCluster(ThreeServers, JavaProcesses):
    FIRST_PORT = 4220

    def __init__(self, directory):
        super().__init__(directory, "")

    def prepare(self):
        routes = ", ".join(f'"nats://{HOST}:{6220 + number}"' for number in NUMBERS)
        for number in NUMBERS:
            lines = [
                f'server_name: "{number}"',
                f'listen: "{HOST}:{self.FIRST_PORT + number}"',
                f'jetstream {{ store_dir: "store{number}", sync_interval: always }}',
                f'cluster {{ name: bench, listen: "{HOST}:{6220 + number}", routes: [{routes}] }}',
            ]
            self.write(f"{number}.conf", lines)

    def launch_server(self, number):
        self.launch(str(number), "--config", f"{number}.conf", program=NATS_SERVER)
