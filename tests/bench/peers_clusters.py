# SPDX-License-Identifier: Apache-2.0
"""Clusters of Millrace and of Kafka. Each has three servers, and keeps three copies of every event."""

from bench_server import measured
from peers_servers import HOST, Kafka, new_cluster_id, properties

from lib.nodes import NUMBERS, Nodes

from local_cluster import apache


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


class KafkaCluster(Kafka):
    FIRST_PORT = 19090

    @property
    def address(self):
        return ",".join(f"{HOST}:{self.FIRST_PORT + number}" for number in NUMBERS)

    def start(self, **more):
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
        self.restart(*NUMBERS)

    def restart(self, *numbers):
        for number in numbers:
            self.launch_broker(str(number), f"{number}.properties")
        for number in numbers:
            self.wait_for(f"Kafka {number}", lambda: apache.listens(HOST, self.FIRST_PORT + number))

    def kill(self, number):
        process = self.processes.pop(str(number))
        process.kill()
        process.wait()
