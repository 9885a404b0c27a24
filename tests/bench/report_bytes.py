# SPDX-License-Identifier: Apache-2.0
"""The tables of bytes_bench.py."""

from report_layout import Table, of, variants

from lib.sample_events import KINDS

SYSTEMS = ("Millrace", "Kafka with lz4", "Kafka with zstd")
storage, network = of("bytes", "storage"), of("bytes", "network")


def by_kind(head: str, figure: str) -> Table:
    loads = [f"{kind}, {pace} producer" for pace in ("fast", "slow") for kind in KINDS]
    return Table((head, *SYSTEMS), *(variants(load, storage, f"{figure}, {load}, {{}}", *SYSTEMS) for load in loads))


def tables() -> dict[str, Table]:
    traffic = [(way, f"bytes {way} / written bytes") for way in ("between nodes", "from a writer", "to a reader")]
    traffic.append(("ms of the nodes' CPU time for a written MB", "ms of the nodes' CPU per written MB"))
    return {
        "stored-bytes": by_kind("stored bytes for each written byte", "stored / written bytes"),
        "stored-cpu": by_kind("ms of CPU time for an MB, in producer and server", "ms of CPU per MB"),
        "traffic": Table(
            ("bytes for each byte of JSON, on three nodes", "plain", "compressed"),
            *(variants(title, network, f"{name}, compression {{}}", "off", "on") for title, name in traffic),
        ),
    }
