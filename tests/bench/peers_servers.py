# SPDX-License-Identifier: Apache-2.0
"""Starts one server of Kafka or of Pravega, with its data on disk.

The peers use their usual ports, and Pravega's controller listens on all addresses. So these classes run only inside
a network namespace.
"""

import base64
import os
import socket
import subprocess
import uuid
from pathlib import Path

from bench_server import MILLRACE, BenchServer

from lib import namespaces
from lib.harness import run, wait_for

from local_cluster import apache
from local_cluster.maven import libraries

PROJECTS = Path(__file__).resolve().parent / "peers"
BUILD = Path(os.environ.get("PEERS_BUILD", apache.ROOT / "build" / "peers"))
HOST = "127.0.0.1"
START_S = 300
# Kafka keeps a deleted topic's files for a minute, and the next turns need their space.
QUICK_DELETION = {"log.segment.delete.delay.ms": 1000}


def jars(product):
    """Returns the product's libraries. The first call downloads them, so it must run outside the namespace."""
    return sorted(libraries(PROJECTS / product, BUILD / product).iterdir())


def properties(settings):
    return [f"{name}={value}" for name, value in settings.items()]


def new_cluster_id():
    return base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")


class JavaProcesses:
    """The virtual machines of one product or client. Each runs in `directory` and writes its log there."""

    def __init__(self, directory, classpath, *options):
        if not namespaces.is_isolated():
            raise AssertionError("the peers must not run in the machine's own network")
        self.directory = Path(directory).resolve()
        self.directory.mkdir()
        # The namespace has no name server, and the servers look up their own host name.
        hosts = self.write("hosts", [f"{HOST} localhost {socket.gethostname()}"])
        self.java = ["java", "-XX:+ExitOnOutOfMemoryError", "-XX:-UsePerfData", "-Djava.net.preferIPv4Stack=true"]
        self.java += [f"-Djdk.net.hosts.file={hosts}", *options, "-cp", classpath]
        self.processes = {}

    def write(self, name, lines):
        path = self.directory / name
        path.write_text("\n".join([*lines, ""]))
        return path

    def launch(self, name, *arguments, talks=False):
        """With `talks`, the caller writes to the process and reads its answers."""
        with open(self.directory / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                [*self.java, *arguments],
                cwd=self.directory,
                stdin=subprocess.PIPE if talks else subprocess.DEVNULL,
                stdout=subprocess.PIPE if talks else log,
                stderr=log,
                text=True,
            )
        return self.processes[name]

    def run(self, name, *arguments):
        if self.launch(name, *arguments).wait(START_S) != 0:
            raise self.failure(name)
        del self.processes[name]

    def log(self, name):
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def failure(self, name):
        # The first messages name the cause. Stack frames and the errors of the shutdown would hide them.
        messages = [line[:300] for line in self.log(name).splitlines() if not line.startswith("\t")]
        shown = messages if len(messages) <= 40 else [*messages[:30], "...", *messages[-10:]]
        return SystemExit("\n".join([f"{self.directory.name}: {name} failed. Its log says:", *shown]))

    def pids(self):
        """Ends the benchmark if a process has ended."""
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise self.failure(name)
        return [process.pid for process in self.processes.values()]

    def wait_for(self, name, is_ready):
        wait_for(lambda: self.pids() and is_ready(), f"{name} to start", START_S, pause_s=0.1)

    def close(self):
        for process in list(self.processes.values()):
            process.kill()
            process.wait()


class Pravega(JavaProcesses):
    """ZooKeeper, a bookie that syncs its journal, a segment store and a controller."""

    controller = f"{HOST}:9090"
    ZOOKEEPER = f"{HOST}:2181"
    CONTAINERS = 4

    def __init__(self, directory):
        # Maven brings several versions of some classes, and the first one on the class path wins.
        first = ("bcprov-ext-", "jersey-server-2.", "logback-", "netty-transport-native-epoll-4.1.86")
        ordered = sorted(jars("pravega"), key=lambda jar: not jar.name.startswith(first))
        super().__init__(
            directory,
            ":".join(map(str, ordered)),
            f"-Dlogback.configurationFile={PROJECTS / 'pravega' / 'logback.xml'}",
            # The controller's REST server needs java.lang, and the bookie needs java.io to preallocate its journal.
            *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.lang", "java.io", "java.nio")),
        )

    def start(self):
        self.start_zookeeper()
        self.start_bookie()
        self.launch_controller()
        self.launch_segment_store()
        create = ("scope", "create", "bench")
        self.wait_for("Pravega", lambda: run(*create, controller=self.controller).code == 0)

    def start_zookeeper(self):
        settings = self.write("zookeeper.cfg", [apache.zookeeper_settings(HOST, 2181)])
        self.launch("zookeeper", "-Xmx256m", apache.ZOOKEEPER, settings)
        self.wait_for("ZooKeeper", lambda: apache.listens(HOST, 2181))

    def start_bookie(self):
        # apache.bookie_settings() would slow the bookie: it has small files and few threads, to fit three on a machine.
        settings = {
            "metadataServiceUri": f"zk+hierarchical://{self.ZOOKEEPER}/ledgers",
            "advertisedAddress": HOST,
            "allowLoopback": "true",
            "journalDirectories": "journal",
            "ledgerDirectories": "ledgers",
            "journalSyncData": "true",
            "journalFlushWhenQueueEmpty": "true",
            "zkTimeout": 30_000,
        }
        path = self.write("bookie.conf", properties(settings))
        self.run("format", apache.SHELL, "-conf", path, "initnewcluster")
        self.launch("bookie", "-Xms1g", "-Xmx1g", "-XX:MaxDirectMemorySize=1g", apache.BOOKIE, "--conf", path)
        self.wait_for("the bookie", lambda: apache.BOOKIE_READY in self.log("bookie"))

    def launch_controller(self):
        settings = {
            "controller.zk.connect.uri": self.ZOOKEEPER,
            "controller.zk.connect.session.timeout.milliseconds": 30_000,
            "controller.container.count": self.CONTAINERS,
            "controller.service.rest.listener.host.ip": HOST,
            "controller.service.rpc.published.host.nameOrIp": HOST,
        }
        path = self.write("controller.properties", properties(settings))
        self.launch("controller", "-Xmx512m", f"-Dconfig.file={path}", "io.pravega.controller.server.Main")

    def launch_segment_store(self):
        (self.directory / "storage").mkdir()
        settings = {
            "pravegaservice.zk.connect.uri": self.ZOOKEEPER,
            "pravegaservice.zk.connect.sessionTimeout.milliseconds": 30_000,
            "pravegaservice.container.count": self.CONTAINERS,
            "pravegaservice.service.listener.host.nameOrIp": HOST,
            "pravegaservice.service.published.host.nameOrIp": HOST,
            "pravegaservice.dataLog.impl.name": "BOOKKEEPER",
            "pravegaservice.storage.impl.name": "FILESYSTEM",
            "pravegaservice.cache.size.max": 2 * 1024**3,
            "filesystem.root": self.directory / "storage",
            "bookkeeper.zk.connect.uri": self.ZOOKEEPER,
            "bookkeeper.zk.connect.sessionTimeout.milliseconds": 30_000,
            "bookkeeper.ledger.path": "/ledgers",
            "bookkeeper.ensemble.size": 1,
            "bookkeeper.write.quorum.size": 1,
            "bookkeeper.ack.quorum.size": 1,
            "autoScale.controller.connect.uri": f"tcp://{self.controller}",
            "metrics.statistics.enable": "false",
        }
        path = self.write("segmentstore.properties", properties(settings))
        self.launch(
            "segmentstore",
            *("-Xms2g", "-Xmx2g", "-XX:MaxDirectMemorySize=3g", f"-Dpravega.configurationFile={path}"),
            "io.pravega.segmentstore.server.host.ServiceStarter",
        )


class Kafka(JavaProcesses):
    """One process that is broker and controller."""

    address = f"{HOST}:9092"

    def __init__(self, directory):
        super().__init__(directory, ":".join(map(str, jars("kafka"))), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")

    def start(self, **more):
        settings = {
            **more,
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.bootstrap.servers": f"{HOST}:9093",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{HOST}:9093",
            "log.dirs": self.directory / "topics",
        }
        path = self.write("kafka.properties", properties(settings))
        self.format(path, new_cluster_id(), "--standalone")
        self.launch_broker("broker", path)
        self.wait_for("Kafka", lambda: apache.listens(HOST, 9092))

    def format(self, path, cluster, *options):
        self.run("format", "kafka.tools.StorageTool", "format", *options, f"--cluster-id={cluster}", "-c", path)

    def launch_broker(self, name, path):
        # Kafka's own start script passes these options.
        collector = ("-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35")
        self.launch(name, "-Xms1g", "-Xmx1g", *collector, "kafka.Kafka", path)


class Millrace(BenchServer):
    def pids(self):
        if self.process.poll() is not None:
            raise SystemExit(f"{MILLRACE} failed. Its log ends with:\n{self.log_tail()}")
        return [self.process.pid]
