# SPDX-License-Identifier: Apache-2.0
"""Commands and settings of ZooKeeper and bookies on loopback. The system tests use them too."""

import os
import socket
from pathlib import Path

from . import maven

ROOT = Path(__file__).resolve().parents[2]
PROJECT = ROOT / "scripts" / "bookkeeper"

# Debian's package libzookeeper-java. The manifest names all libraries that the server needs.
ZOOKEEPER_JAR = Path("/usr/share/java/zookeeper.jar")
ZOOKEEPER = "org.apache.zookeeper.server.ZooKeeperServerMain"
BOOKIE = "org.apache.bookkeeper.server.Main"
SHELL = "org.apache.bookkeeper.bookie.BookieShell"
# A bookie opens its port before it registers, so only its log tells when it is ready.
# The rest of that line differs between versions.
BOOKIE_READY = "Started component"


def java(memory_mb: int) -> list[str]:
    """Returns the command up to the main class. The first call downloads BookKeeper."""
    libraries = maven.libraries(PROJECT, Path(os.environ.get("BOOKIES_BUILD", ROOT / "build" / "bookies")))
    logging = f"-Dlog4j2.configurationFile={(PROJECT / 'log4j2.properties').as_uri()}"
    return [*_virtual_machine(memory_mb), logging, "-cp", f"{libraries}/*"]


def bookie_java(memory_mb: int) -> list[str]:
    """Returns the command up to the main class for a bookie, which ends if its start fails."""
    return [str(PROJECT / "bookie.sh"), *java(memory_mb)]


def zookeeper_java(memory_mb: int) -> list[str]:
    """Returns the command up to the main class for Debian's ZooKeeper, which needs no download."""
    # Without a logger on the class path, the server says nothing.
    classes = f"{ZOOKEEPER_JAR}:{ZOOKEEPER_JAR.with_name('slf4j-simple.jar')}"
    return [*_virtual_machine(memory_mb), "-Dorg.slf4j.simpleLogger.showDateTime=true", "-cp", classes]


def _virtual_machine(memory_mb: int) -> list[str]:
    return [
        "java",
        f"-Xmx{memory_mb}m",
        f"-XX:MaxDirectMemorySize={memory_mb}m",
        "-XX:+ExitOnOutOfMemoryError",
        # Up to four virtual machines start together, often on few cores.
        "-Xss512k",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-XX:-UsePerfData",
        "-Djava.net.preferIPv4Stack=true",
        # Java 25 would warn of the libraries' access to native code and memory. Java 17 accepts these spellings too.
        "--enable-native-access=ALL-UNNAMED",
        "-Dsun.misc.unsafe.memory.access=allow",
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
