# SPDX-License-Identifier: Apache-2.0
"""Three machines in network namespaces, each with a node and a ZooKeeper server, as in docs/operate/cluster.md.

Only a program that namespaces.run_isolated() has started can use them.
"""

import contextlib
import os
import re
import socket
import textwrap
from pathlib import Path

from lib import ROOT
from lib.bookies import ZOOKEEPER_PORT, Java
from lib.harness import wait_for
from lib.namespaces import Network
from lib.nodes import NUMBERS, Nodes

from local_cluster import apache


def documented_zoo_cfg() -> str:
    page = Path(ROOT, "docs", "operate", "cluster.md").read_text(encoding="utf-8")
    return textwrap.dedent(re.search(r"```ini\n( *dataDir=.*?) *```", page, re.DOTALL)[1])


class Quorum:
    """A ZooKeeper server on each host. Nodes can take it as its ensemble."""

    def __init__(self, directory: str, network: Network) -> None:
        self.directory = os.path.abspath(directory)
        self.addresses = network.addresses
        self.zookeeper_at = ",".join(f"{address}:{ZOOKEEPER_PORT}" for address in self.addresses.values())
        self.servers = {}
        settings = re.sub(r"=zk(\d):", lambda name: f"={self.addresses[int(name[1])]}:", documented_zoo_cfg())
        for number in self.addresses:
            data = Path(self.directory, f"zookeeper{number}")
            data.mkdir(parents=True)
            (data / "myid").write_text(f"{number}\n")
            (data / "zoo.cfg").write_text(settings.replace("/var/lib/zookeeper", str(data)))
            java = [*network.prefix(number), *apache.zookeeper_java(128)]
            main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
            self.servers[number] = Java(self, data.name, java, main, str(data / "zoo.cfg"))

    def start(self) -> None:
        for server in self.servers.values():
            server.launch()
        self.leader()

    def mode(self, number: int) -> str | None:
        with (
            contextlib.suppress(OSError),
            socket.create_connection((self.addresses[number], ZOOKEEPER_PORT), timeout=5) as server,
            server.makefile() as answer,
        ):
            server.sendall(b"srvr")
            if found := re.search(r"Mode: (\w+)", answer.read()):
                return found[1]
        return None

    def leader(self) -> int:
        """Waits until all servers belong to the quorum."""

        def look() -> int | None:
            modes = {number: self.mode(number) for number in self.servers}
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
