# SPDX-License-Identifier: Apache-2.0
"""The published figures of kafka_bench.py, in which Kafka's clients talk to both servers."""

from kafka_bench import DEFAULT_LOADS, FLOODS, KAFKA, PLAIN, SCENARIO, SHAPES, STEADY, UNCOMPRESSED, Shape
from peers_loads import OURS
from report_layout import Table, Text, of, variants

cluster, server = of("kafka-cluster", SCENARIO), of("kafka-server", SCENARIO)
defaults = of("kafka-defaults", SCENARIO)
BOTH = (OURS, KAFKA)
HEADLINE_RATES = [defaults(f"{FLOODS[0].title}, records/s: {system}") for system in BOTH]


def pair(figure: str, nodes: int = 3) -> Text:
    return Text("{} / {}", *((cluster if nodes == 3 else server)(f"{figure}: {system}") for system in BOTH))


def speeds(title: str, shape: Shape, nodes: int = 3) -> tuple:
    rate, cpu = (pair(f"{shape.title}, {figure}", nodes) for figure in ("records/s", "us of server CPU"))
    return (title, rate, cpu, pair(f"{shape.title}, p99 in ms") if nodes == 3 else None)


def with_defaults(title: str) -> tuple:
    figures = ("records/s", "us of server CPU", "us of client CPU", "cores of the client")
    pairs = (Text("{} / {}", *(defaults(f"{title}, {figure}: {one}") for one in BOTH)) for figure in figures)
    return (title, *pairs, defaults(f"{title}, us of server CPU: {UNCOMPRESSED}"))


def tables() -> dict[str, Table]:
    others = {
        "records/s that a group reads from the cache": "a group reads from the cache, records/s",
        "the same from disk, 1 KB": "a group reads from disk, records/s",
        "transactions/s of 10 records, 32 producers": "32 producers, commits/s",
        "the same, one producer": "1 producer, commits/s",
        "seconds of pause after `kill -9`": "s of pause after kill -9",
        "idle with 1,000 partitions: MiB": "idle, resident MiB",
        "the same: % of a core": "idle, percent of a core",
    }
    loads = [shape.title for shape in SHAPES[3]]
    loads += ["a group reads from the cache", "a group reads from disk", "a commit, 32 producers"]
    small_lz4 = (Shape(100, 12, True), Shape(100, 1000, True))
    heads = ("Millrace / Kafka", "records/s", "server CPU in µs for each", "p99 ms to a consumer")
    return {
        "kafka-defaults": Table(
            (*heads[:3], "client CPU in µs for each", "cores of the client", "our server CPU without compression"),
            *(with_defaults(load.title) for load in DEFAULT_LOADS),
        ),
        "kafka-rates": Table(
            heads,
            *(speeds(shape.title, shape) for shape in SHAPES[3] if not shape.lz4),
            *(speeds(shape.title, shape) for shape in small_lz4),
            speeds(f"one node, {PLAIN.title}", PLAIN, nodes=1),
        ),
        "kafka-others": Table(
            ("three nodes", *BOTH),
            *(variants(title, cluster, f"{name}: {{}}", *BOTH) for title, name in others.items()),
        ),
        "kafka-more-rates": Table(
            heads,
            *(speeds(shape.title, shape) for shape in SHAPES[3] if shape.lz4 and shape not in small_lz4),
            *(speeds(f"one node, {shape.title}", shape, nodes=1) for shape in SHAPES[1] if shape != PLAIN),
        ),
        "kafka-client": Table(
            ("cores that the client uses", *BOTH),
            *(variants(title, cluster, f"{title}, cores of the client: {{}}", *BOTH) for title in loads),
            *(
                variants(f"one node, {shape.title}", server, f"{shape.title}, cores of the client: {{}}", *BOTH)
                for shape in SHAPES[1]
            ),
        ),
        "kafka-warmth": Table(
            (
                "Kafka's warm-up",
                "million records or commits",
                "CPU at its start ÷ at its end",
                "gain of its last turns",
            ),
            *(
                variants(
                    title,
                    source,
                    f"warm-up of {what}, {{}}: {system}",
                    *("million", "CPU at its start / at its end", "gain of its last turns"),
                )
                for title, source, what, system in (
                    ("`kafka-defaults`", defaults, FLOODS[0].title, KAFKA),
                    ("its 2,000 records/s", defaults, STEADY.title, KAFKA),
                    ("`kafka-cluster`", cluster, "records", KAFKA),
                    ("its transactions", cluster, "transactions", KAFKA),
                    ("`kafka-server`", server, "records", KAFKA),
                    ("`cluster-peers`", of("cluster-peers", "B18"), "events", "Kafka, default"),
                    ("its 1,000 partitions", of("cluster-peers", "B18"), "1,000 segments", "Kafka, default"),
                    ("its steady load", of("cluster-peers", "B18"), "2,000 events/s", "Kafka, default"),
                )
            ),
        ),
    }
