# SPDX-License-Identifier: Apache-2.0
"""ZooKeeper and three nodes in one directory, on request with three of Apache's bookies."""

import contextlib
import dataclasses
import json
import os
import re
import secrets
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from . import ClusterError, apache
from .daemon import PATIENCE_SECONDS, Daemon, kill, stop, wait_for
from .ports import HOST
from .state import State

NUMBERS = (1, 2, 3)
BOOKIES_NEEDED = 2
JAVA_MEMORY_MB = 512
# The Python and Rust clients cannot check a certificate against an address.
SECURE_HOST = "localhost"


def say(message: str) -> None:
    """Reports progress on stderr, because programs read stdout."""
    print(f"cluster.sh: {message}", file=sys.stderr)


class DisksInDoubt(ClusterError):
    """The nodes must keep running, because the operator's command goes to them."""


class Cluster:
    def __init__(self, directory: Path, state: State) -> None:
        self._directory = directory
        self._state = state
        first = state.first_port
        self.zookeeper = Daemon(directory, "zookeeper", [first])
        # A node's ports are those of the controller, the segment store, the built-in bookie and HTTP.
        self.nodes = {n: Daemon(directory, f"node{n}", [first + step + n for step in (0, 3, 12, 6)]) for n in NUMBERS}
        if state.first_kafka_port:
            self.nodes = {
                n: Daemon(directory, node.name, [*node.ports, state.first_kafka_port + n - 1])
                for n, node in self.nodes.items()
            }
        self.kafka = ",".join(
            f"{SECURE_HOST if state.secure else HOST}:{port}" for n in NUMBERS for port in self.nodes[n].ports[4:]
        )
        self.bookies = {n: Daemon(directory, f"bookie{n}", [first + 9 + n]) for n in NUMBERS if state.bookkeeper}
        self.daemons = [self.zookeeper, *self.bookies.values(), *self.nodes.values()]
        self.controllers = ",".join(node.address for node in self.nodes.values())
        site = f"https://{SECURE_HOST}" if state.secure else f"http://{HOST}"
        self.console = f"{site}:{self.nodes[1].ports[3]}/"
        self.admin_profile = directory / "secrets" / "admin.profile"
        self._zookeeper_password = self.admin_profile.with_name("zookeeper.password")

    def start(self) -> None:
        """Starts the processes that do not run, and waits until the nodes share the containers evenly."""
        self._check_node_options()
        with self._undo_on_failure():
            if not self.zookeeper.runs():
                self._start_zookeeper()
            # Apache's bookies come first, so that every log begins with three copies.
            self._start_bookies([number for number, bookie in self.bookies.items() if not bookie.runs()])
            if self._state.is_new:
                if self._state.secure:
                    self._zookeeper_password.parent.mkdir(mode=0o700, exist_ok=True)
                    self._zookeeper_password.touch(mode=0o600)
                    self._zookeeper_password.write_text(secrets.token_hex(24) + "\n")
                self._state.is_new = False
                dataclasses.replace(State.load(self._directory), is_new=False).save(self._directory)
            for number, node in self.nodes.items():
                if not node.runs():
                    say(f"starting node {number}")
                    node.launch(self._node_command(number))
            say("waiting until the nodes share the containers")
            self._wait_until_serving(NUMBERS, evenly=True)
        if self._state.secure:
            self._list_all_nodes_in_profile()

    def kill(self, number: int) -> None:
        running = [daemon for daemon in self._machine(number) if daemon.runs()]
        kill(running)
        names = " and ".join(daemon.name for daemon in running)
        say(f"killed {names}" if running else f"node {number} is already down")

    def restart(self, number: int) -> None:
        if self._state.is_new or not self.zookeeper.runs():
            raise ClusterError(f"the cluster in {self._directory} does not run. Use 'start' instead of 'restart'.")
        self._check_node_options()
        node = self.nodes[number]
        # The node needs its bookie while it passes its containers on.
        for daemon in self._machine(number):
            stop([daemon])
        with self._undo_on_failure():
            self._start_bookies([number] if self.bookies else [])
            say(f"starting node {number}")
            node.launch(self._node_command(number))
            if sum(bookie.runs() for bookie in (self.bookies or self.nodes).values()) < BOOKIES_NEEDED:
                node.wait_until(lambda: any(apache.listens(HOST, port) for port in node.ports))
                say(f"node {number} runs, but the cluster needs {BOOKIES_NEEDED} bookies. Restart another node.")
                return
            node.wait_until_logged("ready controller=")
            self._wait_until_serving([n for n in NUMBERS if self.nodes[n].runs()], evenly=False)
        say(f"node {number} serves")

    def stop(self) -> None:
        # Each part needs the later ones to stop cleanly.
        stop(list(self.nodes.values()))
        stop(list(self.bookies.values()))
        stop([self.zookeeper])
        say(f"stopped; the data stay in {self._directory}")

    def ask_status(self, output: str) -> subprocess.CompletedProcess[str]:
        running = ",".join(node.address for node in self.nodes.values() if node.runs())
        options = ["--controller", running, "--output", output]
        if self._state.secure:
            options += ["--profile", str(self.admin_profile)]
        return self._run(self._state.executable, "cluster", "status", *options)

    def discard_first_attempt(self) -> None:
        """A bookie that was killed while it wrote its first cookies never starts again. No events exist yet."""
        kill(self.daemons)
        for daemon in (self.zookeeper, *self.bookies.values()):
            with contextlib.suppress(FileNotFoundError):
                shutil.rmtree(self._directory / daemon.name)
        for bookie in self.bookies.values():
            (self._directory / f"{bookie.name}.conf").unlink(missing_ok=True)

    def _list_all_nodes_in_profile(self) -> None:
        """The node that made the profile knew only its own address, and may be down later."""
        controllers = ",".join(f"{SECURE_HOST}:{node.ports[0]}" for node in self.nodes.values())
        text = self.admin_profile.read_text()
        complete = re.sub(rf"(?m)^controller = tls://{SECURE_HOST}:\d+$", f"controller = tls://{controllers}", text)
        if complete != text:
            self.admin_profile.write_text(complete)

    def _machine(self, number: int) -> list[Daemon]:
        return [self.nodes[number], *([self.bookies[number]] if self.bookies else [])]

    @contextlib.contextmanager
    def _undo_on_failure(self) -> Iterator[None]:
        down = [daemon for daemon in self.daemons if not daemon.runs()]
        try:
            yield
        except DisksInDoubt:
            raise
        except BaseException:
            kill(down)
            raise

    def _start_zookeeper(self) -> None:
        say("starting ZooKeeper")
        port = self.zookeeper.ports[0]
        (self._directory / "zookeeper.cfg").write_text(apache.zookeeper_settings(HOST, port))
        self.zookeeper.launch([*apache.zookeeper_java(JAVA_MEMORY_MB), apache.ZOOKEEPER, "zookeeper.cfg"])
        self.zookeeper.wait_until(lambda: apache.listens(HOST, port))

    def _start_bookies(self, numbers: Sequence[int]) -> None:
        if not numbers:
            return
        if self._state.is_new:
            say("preparing BookKeeper (the first start in a clone downloads 100 MB)")
        java = apache.bookie_java(JAVA_MEMORY_MB)
        for bookie in self.bookies.values():
            if not bookie.runs():
                settings = apache.bookie_settings(bookie.name, HOST, bookie.ports[0], self.zookeeper.address)
                (self._directory / f"{bookie.name}.conf").write_text(settings)
        if self._state.is_new:
            self._create_ledger_root()
        for number in numbers:
            say(f"starting bookie {number}")
            # A bookie ends when it cannot register, at its start or after a lost session.
            self.bookies[number].launch([*java, apache.BOOKIE, "--conf", f"bookie{number}.conf"], restarts=True)
        for number in numbers:
            self.bookies[number].wait_until_logged(apache.BOOKIE_READY)

    def _create_ledger_root(self) -> None:
        shell = [*apache.java(JAVA_MEMORY_MB), apache.SHELL, "-conf", "bookie1.conf"]
        created = self._run(*shell, "initnewcluster")
        if created.returncode != 0:
            raise ClusterError(f"BookKeeper cannot create its root:\n{(created.stdout + created.stderr)[-2000:]}")

    def _node_command(self, number: int) -> list[str]:
        controller, segmentstore, ledger, http, *kafka = self.nodes[number].ports
        settings = {
            "--node-id": number,
            "--data-dir": self._directory / f"node{number}",
            "--zookeeper": f"{self.zookeeper.address}/millrace",
            "--storage": f"file:{self._directory / 'storage'}",
            "--bind": HOST,
            "--controller-port": controller,
            "--segmentstore-port": segmentstore,
            "--ledger-port": ledger,
            "--http-port": http,
            "--log": "bookkeeper" if self.bookies else "built-in",
        }
        if kafka:
            settings["--kafka-port"] = kafka[0]
        if self._state.secure:
            settings |= {"--security": "on", "--secrets-dir": self.admin_profile.parent, "--advertise": SECURE_HOST}
        elif self._zookeeper_password.exists():
            settings["--zookeeper-password-file"] = self._zookeeper_password
        for option in self._state.node_options:
            if option.partition("=")[0] in settings:
                raise ClusterError(f"the script chooses {option.partition('=')[0]} itself. Leave this option out.")
        words = [str(word) for setting in settings.items() for word in setting]
        return [self._state.executable, "node", *words, *self._state.node_options]

    def _check_node_options(self) -> None:
        """Reports a typing error before anything starts or stops."""
        checked = self._run(*self._node_command(1), "--print-settings")
        if checked.returncode != 0:
            raise ClusterError(f"{self._state.executable} cannot run a node:\n{checked.stderr.strip()}")

    def _wait_until_serving(self, numbers: Sequence[int], *, evenly: bool) -> None:
        def serves() -> bool:
            for number in numbers:
                self.nodes[number].check_runs()
            answer = self.ask_status("json")
            if answer.returncode != 0:
                return False
            status = json.loads(answer.stdout)
            # A killed node stays in the list until its session expires.
            counts = [n["containers"] for n in status["nodes"] if n["id"] in numbers and n["state"] == "serving"]
            doubts = [
                one["sentence"] for n in status["nodes"] for one in n.get("troubles", []) if one["part"] == "doubt"
            ]
            if doubts and len(counts) == len(NUMBERS):
                options = f"--controller {self.controllers}"
                if self._state.secure:
                    options += f" --profile {shlex.quote(str(self.admin_profile))}"
                raise DisksInDoubt(f"the nodes run, but {doubts[0]}:\n  millrace cluster trust-disks {options}")
            if len(counts) != len(numbers) or sum(counts) != status["containers"]:
                return False
            return not evenly or max(counts) - min(counts) <= 1

        if not wait_for(serves, interval=0.25):
            answer = self.ask_status("table")
            raise ClusterError(
                f"the cluster is not ready after {PATIENCE_SECONDS} s. "
                f"See the logs in {self._directory}.\n{answer.stdout}{answer.stderr}"
            )

    def _run(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command,
            cwd=self._directory,
            # The shell may name the profile of another cluster.
            env={name: value for name, value in os.environ.items() if name != "MILLRACE_PROFILE"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=PATIENCE_SECONDS,
            check=False,
        )
