# SPDX-License-Identifier: Apache-2.0
"""Three machines in network namespaces, each with a node and a ZooKeeper server, as in docs/operate/cluster.md.

Only a program that namespaces.run_isolated() has started can use them.
"""

import contextlib
import os
import re
import socket
import subprocess
from pathlib import Path

from lib import ROOT
from lib.bookies import ZOOKEEPER_PORT, Java
from lib.harness import wait_for
from lib.namespaces import Network
from lib.nodes import NUMBERS, Nodes

# Three servers start together, often on few cores.
SMALL_JAVA = "JAVA_TOOL_OPTIONS=-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"


def install_zookeeper(prefix: str) -> str:
    """Returns the path of the package's program millrace-zookeeper. The first call in a clone downloads the jars."""
    subprocess.run([ROOT / "scripts" / "install-zookeeper.sh", prefix], check=True)
    return os.path.join(prefix, "bin", "millrace-zookeeper")


class PackagedZooKeeper(Java):
    """A server in the directory `data`, which `millrace-zookeeper init` has prepared."""

    def __init__(self, place: object, name: str, program: str, data: str, prefix: tuple[str, ...] = ()) -> None:
        super().__init__(place, name, [])
        # The last word is an option for Java, which the program takes only from the environment.
        option = self.command.pop()
        self.command += [*prefix, "env", f"{SMALL_JAVA} {option}", program, "--dir", data, "serve"]


def mode_of(host: str) -> str | None:
    with (
        contextlib.suppress(OSError),
        socket.create_connection((host, ZOOKEEPER_PORT), timeout=5) as server,
        server.makefile() as answer,
    ):
        server.sendall(b"srvr")
        if found := re.search(r"Mode: (\w+)", answer.read()):
            return found[1]
    return None


class Quorum:
    """A ZooKeeper server on each host. Nodes can take it as its ensemble."""

    def __init__(self, directory: str, network: Network) -> None:
        self.directory = os.path.abspath(directory)
        self.addresses = network.addresses
        self.zookeeper_at = ",".join(f"{address}:{ZOOKEEPER_PORT}" for address in self.addresses.values())
        self.servers = {}
        program = install_zookeeper(os.path.join(self.directory, "package"))
        for number in self.addresses:
            data = Path(self.directory, f"zookeeper{number}")
            subprocess.run([program, "--dir", data, "init", str(number), *self.addresses.values()], check=True)
            self.servers[number] = PackagedZooKeeper(self, data.name, program, str(data), network.prefix(number))

    def start(self) -> None:
        for server in self.servers.values():
            server.launch()
        self.leader()

    def leader(self) -> int:
        """Waits until all servers belong to the quorum."""

        def look() -> int | None:
            modes = {number: mode_of(self.addresses[number]) for number in self.servers}
            leaders = [number for number, mode in modes.items() if mode == "leader"]
            return leaders[0] if all(modes.values()) and len(leaders) == 1 else None

        return wait_for(look, f"a quorum of ZooKeeper; see {self.directory}", pause_s=0.5)

    def close(self) -> None:
        for server in self.servers.values():
            server.stop()


class Machines:
    """The nodes have default settings, apart from `options`."""

    def __init__(self, stack: contextlib.ExitStack, directory: str, *options: str) -> None:
        self.network = Network(NUMBERS)
        self.quorum = stack.enter_context(contextlib.closing(Quorum(os.path.join(directory, "quorum"), self.network)))
        self.quorum.start()
        self.nodes = Nodes(directory, *options, count=0, log="built-in", session_s=10, ensemble=self.quorum)
        stack.callback(self.nodes.close)
        for number, address in self.network.addresses.items():
            self.nodes.add(number, host=address).prefix = self.network.prefix(number)

    def unplug(self, number: int) -> None:
        """The machine goes silent: no packet reaches or leaves it, and no connection ends."""
        self.network.ip((), f"link set host{number} nomaster")

    def plug_in(self, number: int) -> None:
        self.network.ip((), f"link set host{number} master switch")
