# SPDX-License-Identifier: Apache-2.0
"""Servers and clusters with the Kafka port, and other people's programs that use it."""

import json
import shutil
import subprocess
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, Server, SystemTest, reserve_port, run, wait_for
from lib.nodes import Nodes
from lib.secure import SecureNodes
from local_cluster.apache import listens
from local_cluster.maven import libraries

KAFKA_PORT = 9092
# With this setting, a new group does not wait for more members.
NO_DELAY = ("--kafka-group-delay-seconds", "0")
# The optimizing compiler and a parallel collector cost short runs more than they save.
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData")
QUIET = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
TOOLS = "org.apache.kafka.tools"


def installed(path):
    """Returns a path below build/ that scripts/install-tests.sh makes."""
    path = ROOT / "build" / path
    if not path.exists():
        raise AssertionError(f"{path} is missing. Run scripts/install-tests.sh.")
    return path


def class_path(version=4):
    """Kafka's tools with its Java client 3 or 4, and a logger."""
    return f"{installed('kafka-tools3/lib' if version == 3 else 'kafka-tools/lib')}/*"


def java(main, *arguments, version=4, options=()):
    """Returns the command that runs a class or a source file with Kafka's client."""
    return [*JAVA, "-Xmx256m", QUIET, *options, "-cp", class_path(version), str(main), *map(str, arguments)]


def broker_java(main, *arguments):
    """As java(), for a class of Kafka's server. The first call downloads the server."""
    jars = libraries(ROOT / "tests/bench/peers/kafka", ROOT / "build/peers/kafka")
    return [*JAVA, "-Xmx512m", QUIET, "-cp", f"{jars}/*", main, *map(str, arguments)]


def output_of(command, stdin=b"", **options):
    """Runs a program that must succeed, and returns its output."""
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=PATIENCE_S, **options)
    if done.returncode != 0:
        said = (done.stdout[-1000:] + done.stderr[-4000:]).decode(errors="replace")
        raise AssertionError(f"{command} ended with {done.returncode}:\n{said}")
    return done.stdout


def kcat(brokers, *arguments, stdin=b""):
    if not shutil.which("kcat"):
        raise AssertionError("kcat is missing. Run scripts/install-tests.sh.")
    # kcat waits only five seconds for metadata by default, which a login can outlast on a busy machine.
    return output_of(["kcat", "-b", brokers, "-m", str(PATIENCE_S // 2), *map(str, arguments)], stdin)


def leaders(brokers, topic):
    """Returns the node that serves each partition, or -1."""
    partitions = json.loads(kcat(brokers, "-L", "-J", "-t", topic))["topics"][0]["partitions"]
    return [one["leader"] for one in sorted(partitions, key=lambda one: one["partition"])]


class Program:
    """A process in the background. Its output goes to `stem`.out and `stem`.err, so it never waits for the test."""

    def __init__(self, stem, command, **options):
        self.name, self.out, self.err = Path(stem).name, Path(f"{stem}.out"), Path(f"{stem}.err")
        with self.out.open("wb") as out, self.err.open("wb") as err:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=err, **options)
        self.parsed, self.parsed_bytes = [], 0

    def events(self):
        """Returns the whole lines of JSON that the program has printed so far."""
        with self.out.open("rb") as out:
            out.seek(self.parsed_bytes)
            text = out.read()
        text = text[: text.rfind(b"\n") + 1]
        self.parsed_bytes += len(text)
        self.parsed += [json.loads(line) for line in text.splitlines() if line.startswith(b"{")]
        return self.parsed

    def failure(self, what):
        lines = [line[:400] for line in self.err.read_text(errors="replace").splitlines() if line[:1] != "\t"]
        return AssertionError("\n".join([f"{self.name} {what}. Its log ends with:", *lines[-25:]]))

    def check_running(self):
        if self.process.poll() is not None:
            raise self.failure(f"has ended with {self.process.returncode}")

    def wait_for(self, condition, what, seconds=PATIENCE_S):
        """As harness.wait_for(), but fails at once if the program ends."""
        try:
            return wait_for(lambda: condition() or self.check_running(), what, seconds, pause_s=0.2)
        except AssertionError as error:
            raise self.failure(f"has not reached '{what}'") from error

    def finish(self, codes=(0,)):
        """Closes the program's input, and waits for its end."""
        self.process.stdin.close()
        try:
            code = self.process.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise self.failure("does not end") from None
        if code not in codes:
            raise self.failure(f"has ended with {code}")

    def close(self):
        with self.process:
            self.process.kill()


class KafkaCase(SystemTest):
    """A test whose servers and programs end with it. `self.brokers` is the address of the newest server or cluster."""

    # A secure.Secrets turns security on.
    secrets = None

    def kafka_server(self, *options, name="data"):
        """Returns a running standalone server."""
        port = reserve_port()
        secure = self.secrets.options if self.secrets else ()
        server = Server(self.path(name), "--kafka-port", str(port), *secure, *options)
        server.secrets = self.secrets
        self.addCleanup(server.close)
        server.start()
        self.brokers, self.controller = f"127.0.0.1:{port}", server.controller
        return server

    def kafka_cluster(self, *options, name="cluster", executable=None, **settings):
        """Returns running Nodes. Needs nodes.needs_zookeeper."""
        options = ("--kafka-port", str(KAFKA_PORT), *options)
        if self.secrets:
            nodes = SecureNodes(self.path(name), self.secrets, *options, **settings)
        else:
            nodes = Nodes(self.path(name), "--rebalance-after-seconds", "1", *options, **settings)
        self.addCleanup(nodes.close)
        self.brokers = ",".join(f"{host}:{KAFKA_PORT}" for host in nodes.hosts.values())
        self.controller = nodes.controllers
        for node in nodes.nodes.values():
            node.executable = executable or node.executable
        return nodes.start()

    def real_broker(self, more=None, *listeners):
        """Starts Kafka itself, and returns its address. It has the settings of a lone node, and some that save time."""
        port, quorum = reserve_port(), f"127.0.0.1:{reserve_port()}"
        settings = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.bootstrap.servers": quorum,
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join([f"PLAINTEXT://127.0.0.1:{port}", f"CONTROLLER://{quorum}", *listeners]),
            "log.dirs": self.path("topics"),
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
        }
        path = self.properties("kafka.properties", settings | (more or {}))
        output_of(
            broker_java("kafka.tools.StorageTool", "format", "--standalone", "-t", "AQIDBAUGBwgJCgsMDQ4PEQ", "-c", path)
        )
        broker = self.program("kafka", broker_java("kafka.Kafka", path))
        broker.wait_for(lambda: listens("127.0.0.1", port), "its port")
        return f"127.0.0.1:{port}"

    def cli(self, *arguments, **options):
        """Runs millrace, as the administrator if security is on. Returns its output."""
        arguments = tuple(map(str, arguments))
        if self.secrets:
            return self.done(self.secrets.run(self.controller, *arguments, **options)).out
        return self.done(run(*arguments, controller=self.controller, **options)).out

    def cli_json(self, *arguments):
        return json.loads(self.cli(*arguments, "--output", "json"))

    def create_topic(self, name, partitions, *options, scope="kafka"):
        if scope.encode() not in self.cli("scope", "list").split():
            self.cli("scope", "create", scope)
        self.cli("stream", "create", f"{scope}/{name}", "--partitions", partitions, *options)

    def program(self, name, command, **options):
        """Starts a Program in the test's directory."""
        program = Program(self.path(name), command, cwd=self.directory, **options)
        self.addCleanup(program.close)
        return program

    def properties(self, name, settings):
        """Writes a file of settings for Java or kcat, and returns its path."""
        Path(self.path(name)).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return self.path(name)

    def tool(self, name, *arguments, version=4, stdin=b""):
        """Runs one of Kafka's tools, such as TopicCommand, and returns its output."""
        command = java(f"{TOOLS}.{name}", "--bootstrap-server", self.brokers, *arguments, version=version)
        return output_of(command, stdin).decode()
