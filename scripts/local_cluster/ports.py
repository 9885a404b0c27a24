# SPDX-License-Identifier: Apache-2.0
"""Finds ports that stay free while their server is down."""

import random
import socket
from pathlib import Path

from . import ClusterError

HOST = "127.0.0.1"
BLOCK = 16
# The default ports of Millrace and of most other servers are lower than this.
LOWEST = 13000
HIGHEST = 65535


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        # The servers set this too, so the closed connections of a predecessor do not count.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, port))
        except OSError:
            return False
    return True


def free_block(taken: int = 0) -> int:
    """Returns the first of BLOCK free ports in a row, but never the block that begins at `taken`."""
    low, high = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    blocks = list(range(LOWEST, HIGHEST - BLOCK, BLOCK))
    # The ports of a stopped cluster look free. A random order makes it unlikely that we take them.
    random.shuffle(blocks)
    # The kernel gives ephemeral ports to outgoing connections, so try that range last.
    blocks.sort(key=lambda first: low - BLOCK < first <= high)
    for first in blocks:
        if first != taken and all(is_free(port) for port in range(first, first + BLOCK)):
            return first
    raise ClusterError(f"{HOST} has no {BLOCK} free ports in a row. Check that the loopback interface is up.")
