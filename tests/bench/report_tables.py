# SPDX-License-Identifier: Apache-2.0
"""Chooses the published figures. The benchmarks give them their names and their targets.

Figures with a target reach docs/internals/targets.md without a line here. After a change, `report.sh --pages` writes
the pages again.
"""

from collections.abc import Callable

from kafka_bench import DEFAULT_LOADS, FLOODS, KAFKA, OURS, SHAPES, UNCOMPRESSED
from report_data import Figure

from lib.sample_events import KINDS

US_TO_MS = 1e-3
BOTH = (OURS, KAFKA)

Source = Callable[[str], Figure]


class Text:
    """Words in which a figure, multiplied by `scale`, takes the place of each {}."""

    def __init__(self, pattern: str, *figures: Figure, scale: float = 1) -> None:
        self.pattern = pattern
        self.figures = figures
        self.scale = scale


class Table:
    """A row is a title, followed by a Figure, a Text or None for each further column."""

    def __init__(self, heads: tuple[str, ...], *rows: tuple) -> None:
        self.heads = heads
        self.rows = [(title, *map(as_text, cells)) for title, *cells in rows]
        self.figures = [figure for _, *cells in self.rows for cell in cells for figure in cell.figures]


def as_text(cell: Figure | Text | None) -> Text:
    return Text("{}", cell) if isinstance(cell, Figure) else cell or Text("")


def of(part: str, scenario: str) -> Source:
    return lambda name: Figure(part, scenario, name)


def variants(title: str, source: Source, pattern: str, *words: str) -> tuple:
    """A row with a figure for each word, which takes the place of {} in its name."""
    return (title, *(source(pattern.format(word)) for word in words))


def beside_kafka(source: Source, load: str) -> list[Text]:
    figures = ("records/s", "us of server CPU", "cores of the client")
    return [Text("{} / {}", *(source(f"{load}, {figure}: {system}") for system in BOTH)) for figure in figures]


lone, read, elastic = of("server", "lone"), of("server", "read"), of("elastic", "flink")
defaults, replay = of("kafka-cluster", "defaults"), of("replay", "replay")
KAFKA_HEADS = ("Millrace / Kafka", "records/s", "server CPU in µs for each", "cores of the client")
STORES = (OURS, "Kafka with lz4", "Kafka with zstd")

# A page shows a table between the lines `<!-- figures: NAME -->` and `<!-- end -->`.
TABLES = {
    "kafka-defaults": Table(
        (*KAFKA_HEADS, "our server CPU without compression"),
        *(
            (one.title, *beside_kafka(defaults, one.title), defaults(f"{one.title}, us of server CPU: {UNCOMPRESSED}"))
            for one in DEFAULT_LOADS
        ),
    ),
    "kafka-others": Table(
        KAFKA_HEADS,
        *(
            (f"three nodes, a group reads {title}", *beside_kafka(of("kafka-cluster", "read"), f"a group reads {load}"))
            for title, load in (("100 B from the cache", "from the cache"), ("1 KB from disk", "from disk"))
        ),
        *((f"one node, {one.title}", *beside_kafka(of("kafka-server", "rate"), one.title)) for one in SHAPES),
    ),
    "kafka-kill": Table(
        ("three nodes", *BOTH),
        variants(
            "seconds that the producer pauses after `kill -9`",
            of("kafka-cluster", "kill"),
            "s of pause after kill -9: {}",
            *BOTH,
        ),
    ),
    "server": Table(
        ("load", "result"),
        ("one writer", Text("{} million events/s", of("server", "rate")("million events/s"))),
        ("the same, events of 10 KB", Text("{} MB/s", of("server", "bulk")("MB/s"))),
        (
            "500 writers that await each acknowledgement",
            Text("{} events/s", of("server", "closed")("thousand events/s"), scale=1e3),
        ),
        (
            "a lone event, until it is acknowledged",
            Text("{} ms; p99 {} ms", lone("append p50, us"), lone("append p99, us"), scale=US_TO_MS),
        ),
        (
            "a reader at the tail, after the acknowledgement",
            Text("{} ms", of("server", "tail")("end to end p50 less acknowledgement p50, us"), scale=US_TO_MS),
        ),
        ("a reader from the cache, 1 KB", Text("{} MB/s", read("MB/s from memory"))),
        ("a reader from disk, 1 KB", Text("{} MB/s", read("MB/s from disk"))),
    ),
    "replay": Table(
        ("MB/s from S3", "our reader", "kcat"),
        *(
            variants(
                f"{count:,} partition{'s' if count > 1 else ''}",
                replay,
                f"MB/s, {{}}, {count} partitions, 1 loops",
                *("reader", "kcat"),
            )
            for count in (1, 16, 100, 1000)
        ),
        ("48 plain GETs at once, without Millrace", replay("MB/s of plain GETs"), None),
    ),
    "stored-bytes": Table(
        ("stored bytes for each written byte", *STORES),
        *(
            variants(load, of("bytes", "storage"), f"stored / written bytes, {load}, {{}}", *STORES)
            for load in (f"{kind}, {pace} producer" for pace in ("fast", "slow") for kind in KINDS)
        ),
    ),
    "traffic": Table(
        ("bytes for each byte of JSON, on three nodes", "plain", "compressed"),
        *(
            variants(title, of("bytes", "network"), f"{name}, compression {{}}", "off", "on")
            for title, name in (
                *((way, f"bytes {way} / written bytes") for way in ("between nodes", "from a writer", "to a reader")),
                ("ms of the nodes' CPU time for a written MB", "ms of the nodes' CPU per written MB"),
            )
        ),
    ),
    "scaling": Table(
        ("after an eightfold load", "seconds"),
        ("the stream splits", elastic("seconds until the stream splits")),
        ("its Flink job grows", elastic("seconds until the parallelism rises")),
    ),
    "failover": Table(
        ("longest wait in seconds", "writer", "reader", "transaction"),
        *(
            variants(title, of("failover", fault), "s, {}", "C++ writer", "reader of a group", "transaction")
            for fault, title in (
                ("kill", "`kill -9` of a node"),
                ("kill-leader", "`kill -9` of the leader"),
                ("silent", "a machine goes silent"),
                ("silent-quorum", "it also ran ZooKeeper's leader"),
            )
        ),
    ),
    "queues": Table(
        ("on one partition", "records/s"),
        ("10 ms of work, one ordinary consumer", of("queues", "order")("records/s of one ordinary consumer")),
        ("10 ms of work, 32 workers, 200 keys in order", of("queues", "order")("records/s of 32 workers")),
        ("no work and no order, 4 workers", of("queues", "rate")("records/s, Millrace")),
        ("the same on Kafka 4.4, which does not sync", of("queues", "rate")("records/s, Kafka")),
    ),
    "state-cost": Table(
        ("µs of CPU time for an event", "client", "server"),
        *(
            variants(case, of("state", "cost"), f"us of the {{}}, {case}", "client", "server")
            for case in ("without state", "5,000 keys", "100,000 keys", "100,000 keys, a tenth cached")
        ),
    ),
    "state-peers": Table(
        ("exactly once", OURS, "Kafka Streams"),
        variants("events/s with 100,000 keys", of("state", "rate"), "events/s, {}", OURS, "Kafka Streams"),
    ),
}

# The README's facts. The figures of one fact must come from one run.
HEADLINES = [
    Text(
        "Kafka's own producer writes about **{} synced records a second** of 100 B to three nodes; "
        "to Kafka, {} unsynced ones.",
        *(defaults(f"{FLOODS[0].title}, records/s: {system}") for system in BOTH),
    ),
    Text(
        "After `kill -9` of a node, that producer pauses for **{} s**; with Kafka's defaults, for {} s.",
        *TABLES["kafka-kill"].figures,
    ),
    Text(
        "Under an eightfold load, a stream splits after **{} s**, and its Flink job grows after {} s.",
        *TABLES["scaling"].figures,
    ),
]
