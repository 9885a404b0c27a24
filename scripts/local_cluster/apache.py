# SPDX-License-Identifier: Apache-2.0
"""Commands and settings of ZooKeeper and bookies on loopback. The system tests use them too."""

import os
import socket
from pathlib import Path

from . import maven

ROOT = Path(__file__).resolve().parents[2]
PROJECT = ROOT / "scripts" / "bookkeeper"

ZOOKEEPER = "org.apache.zookeeper.server.ZooKeeperServerMain"
BOOKIE = "org.apache.bookkeeper.server.Main"
SHELL = "org.apache.bookkeeper.bookie.BookieShell"
# A bookie opens its port before it registers, so only its log tells when it is ready.
BOOKIE_READY = "Started component bookie-server"


def java(memory_mb: int) -> list[str]:
    """Returns the command up to the main class. The first call downloads BookKeeper, which includes ZooKeeper."""
    libraries = maven.libraries(PROJECT, Path(os.environ.get("BOOKIES_BUILD", ROOT / "build" / "bookies")))
    return [
        "java",
        f"-Xmx{memory_mb}m",
        f"-XX:MaxDirectMemorySize={memory_mb}m",
        "-XX:+ExitOnOutOfMemoryError",
        # Four virtual machines start together, often on few cores.
        "-Xss512k",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-XX:-UsePerfData",
        "-Djava.net.preferIPv4Stack=true",
        f"-Dlog4j2.configurationFile={(PROJECT / 'log4j2.properties').as_uri()}",
        "-cp",
        f"{libraries}/*",
    ]


def zookeeper_settings(host: str, port: int) -> str:
    return _settings("zookeeper.cfg", f"clientPortAddress={host}", f"clientPort={port}")


def bookie_settings(name: str, host: str, port: int, zookeeper: str, *more: str) -> str:
    return _settings(
        "bookie.conf",
        f"metadataServiceUri=zk+hierarchical://{zookeeper}/ledgers",
        f"advertisedAddress={host}",
        f"bookiePort={port}",
        # Without an interface, a bookie listens on all addresses.
        "listeningInterface=lo",
        "allowLoopback=true",
        f"journalDirectories={name}/journal",
        f"ledgerDirectories={name}/ledgers",
        *more,
    )


def _settings(shared: str, *own: str) -> str:
    return "\n".join([(PROJECT / shared).read_text(), *own, ""])


def listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0
