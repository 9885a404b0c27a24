# SPDX-License-Identifier: Apache-2.0
"""Chooses the published figures. The benchmarks give them their names and their targets.

Figures with a target reach docs/internals/targets.md without a line here. Another file adds tables by building them
from report_layout.py and joining TABLES below. After a change, `report.sh --pages` writes the pages again.
"""

from collections.abc import Callable

import report_bytes
import report_kafka
from peers_loads import KAFKA_DEFAULT, KAFKA_SYNCED, LOADS, OURS, PRAVEGA, Load
from report_data import Figure
from report_layout import Table, Text, listing, of, variants
from year_bench import FIGURES as YEAR_FIGURES

CPP = "C++ client"
COUNTS = (10, 1_000, 10_000, 100_000)
RATES = (10_000, 25_000)
ONE_PEERS = (KAFKA_DEFAULT, KAFKA_SYNCED, PRAVEGA)
THREE_PEERS = (KAFKA_DEFAULT, KAFKA_SYNCED, "NATS")
OURS_CPP = "Millrace, C++ client"
US_TO_MS = 1e-3
one_node, three_nodes = of("peers", "B17"), of("cluster-peers", "B18")
year, elastic, commits = of("year"), of("elastic", "flink"), of("transaction-peers", "B11")
replay, drain, faults = of("replay"), of("replay", "drain"), of("replay", "faults")


def of_cpp(part: str, scenario: str) -> Callable[[str], Figure]:
    return lambda name: Figure(f"client-{part}", scenario, f"{name}, {CPP}")


def curve_figure(what: str, rate: int, segments: int) -> Figure:
    return of("segments-curve", "B5")(f"{what}, {rate:,} e/s over {segments:,} segments")


def latency(source: Callable[[str], Figure], pattern: str) -> Text:
    """The benchmark gives microseconds, and the percentile takes the place of {} in the figure's name."""
    return Text("{} ms; p99 {} ms", source(pattern.format("p50")), source(pattern.format("p99")), scale=US_TO_MS)


def by_loops(source: Callable[[str], Figure], pattern: str) -> Text:
    return Text("{} / {}", source(pattern.format(1)), source(pattern.format(15)))


def replay_row(title: str, case: str) -> tuple:
    return (title, *(by_loops(replay, f"MB/s, {client}, {case}") for client in ("reader", "kcat")))


def speed() -> dict[str, Table]:
    """The tables of docs/performance.md on writing and reading."""
    read, capacity = of("client-read", "reads"), of("segments-capacity", "B20")
    tail = of_cpp("tail", "B8")("end to end p50 less acknowledgement p50, us")
    return {
        "writes": Table(
            ("load", "result"),
            ("one server, one writer", Text("{} million events/s", of_cpp("rate", "B1")("million e/s"))),
            ("the same, events of 10 KB", Text("{} MB/s", of_cpp("bulk", "B4")("MB/s, events of 10 KB"))),
            (
                "500 writers that await each acknowledgement",
                Text("{} events/s", of_cpp("closed", "B3")("thousand e/s"), scale=1e3),
            ),
            ("a lone event, until it is acknowledged", latency(of_cpp("lone", "B2"), "append {}, us")),
            ("three nodes, one writer", Text("{} events/s", of("cluster", "rate")("million e/s, built-in"), scale=1e6)),
            ("three nodes, latency at 2,000 events/s", latency(of("cluster", "steady"), "{} in us, default")),
        ),
        "reads": Table(
            ("reader", "result"),
            ("at the tail, after the acknowledgement", Text("{} ms", tail, scale=US_TO_MS)),
            ("from the cache, 1 KB", Text("{} MB/s", read("MB/s from memory"))),
            ("from disk, 1 KB", Text("{} MB/s", read("MB/s from disk"))),
            (
                "32 at the tail together, 10 KB",
                Text("{} MB/s", of("client-fan_out", "reads")("MB/s to 32 readers")),
            ),
        ),
        "segments": Table(
            ("segments", "highest events/s", f"p99 at {RATES[0]:,} events/s"),
            *(
                (
                    f"{n:,}",
                    capacity(f"highest e/s of 1 KB over {n:,} segments"),
                    Text("{} ms", curve_figure("p99, ms", RATES[0], n)),
                )
                for n in COUNTS
            ),
        ),
        "scaling": Table(
            ("after an eightfold load", "seconds"),
            ("the stream splits", elastic("seconds until the stream splits")),
            ("its Flink job grows", elastic("seconds until the parallelism rises")),
        ),
    }


def costs() -> dict[str, Table]:
    """The other tables of docs/performance.md."""
    security, keys = of("security", "on / off"), of("table-keys", "tables")
    kinds = {
        "kill": "`kill -9` of a node",
        "silent": "a machine goes silent",
        "silent-quorum": "it also ran ZooKeeper's leader",
    }
    return {
        "failover": Table(
            ("longest wait in seconds", "writer", "reader", "transaction"),
            *(
                variants(title, of("failover", fault), "s, {}", "C++ writer", "reader of a group", "transaction")
                for fault, title in kinds.items()
            ),
            variants(
                "a planned stop of a node",
                of("outage", "restart"),
                "longest wait in s as a node leaves, {}",
                *(CPP, None, None),
            ),
        ),
        "transactions": Table(
            ("commits/s", "1 event", "10 events"),
            *(
                variants(name.removesuffix(" on Millrace"), commits, f"{{}} events: commits/s, {name}", "1", "10")
                for name in ("our C++ client", "our Java client", "Pravega's client on Millrace")
            ),
        ),
        "security": Table(
            ("with security", "result", "server's CPU time"),
            *(
                (
                    title,
                    Text("{} %", security(f"{load}: {result}"), scale=100),
                    Text("{} %", security(f"{load}: server CPU, {cpu}"), scale=100),
                )
                for title, load, result, cpu in (
                    ("rate of small writes", "rate", "MB/s", "ms per MB"),
                    ("rate of large writes", "bulk", "MB/s written", "ms per MB written"),
                    ("rate of large reads", "bulk", "MB/s read", "ms per MB read"),
                    ("latency of a lone event", "lone", "p50, us", "us per event"),
                )
            ),
        ),
        "memory": Table(
            ("process", "resident memory"),
            ("an idle server", Text("{} MiB", keys("resident MiB, empty"))),
            (
                "a server after writes at full speed",
                Text("{} MiB", one_node(f"resident MB after the last round, {OURS}"), scale=1e6 / 2**20),
            ),
            ("an idle node of a cluster", Text("{} MiB", of("cluster", "idle")("resident MiB, 16 containers"))),
            (
                "each idle segment adds",
                Text("{} bytes", of("segments-idle", "B6")("resident bytes per idle segment, after a start")),
            ),
        ),
        "replay": Table(
            ("MB/s from S3, with 1 / 15 event loops", "our reader", "kcat"),
            replay_row("1 partition", "1 partitions, {} loops"),
            replay_row("16 partitions", "16 partitions, {} loops"),
            replay_row("100 partitions", "100 partitions, {} loops"),
            replay_row("100 partitions, in 512 MiB", "100 partitions, {} loops, 512 MiB"),
            replay_row("1,000 partitions", "1000 partitions, {} loops"),
            ("48 plain GETs at once, without Millrace", replay("MB/s of plain GETs"), None),
        ),
        "queues": Table(
            ("on one partition", "records/s"),
            ("10 ms of work, one ordinary consumer", of("queues", "order")("records/s of one ordinary consumer")),
            ("10 ms of work, 32 workers, 200 keys in order", of("queues", "order")("records/s of 32 workers")),
            ("no work and no order, 4 workers", of("queues", "rate")("records/s, Millrace")),
            ("the same on Kafka 4.4, which does not sync", of("queues", "rate")("records/s, Kafka")),
        ),
        "jobs": Table(
            ("µs of CPU time for an event", "100 B", "410 B"),
            *(
                (job, *(of("jobs", scenario)(f"us, {job}, {size}") for size in ("100 B", "410 B")))
                for scenario, job in (
                    ("commands", "write"),
                    ("commands", "write --schema, Avro"),
                    ("commands", "write --schema, JSON Schema"),
                    ("commands", "write --schema, Protobuf"),
                    ("commands", "read"),
                    ("commands", "read --framing json"),
                    ("pages", "decode=true, Avro"),
                    ("tables", "table load"),
                )
            ),
        ),
        "state-cost": Table(
            ("µs of CPU time for an event", "client", "server"),
            *(
                (case, *(of("state-cost", "cost")(f"us of the {side}, {case}") for side in ("client", "server")))
                for case in ("without state", "5,000 keys", "100,000 keys", "100,000 keys, a tenth cached")
            ),
        ),
        "state-peers": Table(
            ("exactly once", "events/s with 100,000 keys", "seconds to take over ten million keys"),
            *(
                (one, of("state-peers", "rate")(f"events/s, {one}"), of("state-peers", "takeover")(f"seconds, {one}"))
                for one in ("Millrace", "Kafka Streams")
            ),
        ),
        "joins": Table(
            ("server", "seconds until a new member has its partitions"),
            *(
                (system, of("queues", "join")(f"s until a new member has its partitions, {system}"))
                for system in ("Millrace", "Kafka")
            ),
        ),
        "slow": Table(
            ("case", "result"),
            (
                "At only 2,000 events/s, three nodes cannot batch their work.",
                Text("{} ms of CPU per event", of("cluster", "steady")("us of CPU per event, default"), scale=US_TO_MS),
            ),
            (
                "A read of old events shares the disk with writers.",
                Text("{} times their p99", of("catch_up", "B9")("write p99 while reading to before")),
            ),
            (
                "The server parses keyed JSON lines from HTTP.",
                Text(
                    "{} % of the C++ writer's rate",
                    of("http", "batches")("e/s of the C++ writer's, JSON lines with keys"),
                    scale=100,
                ),
            ),
            (
                "`millrace write` handles short lines one by one.",
                Text("{} MB/s", of("client-lines", "lines")("MB/s of a file of short lines")),
            ),
            (
                "A new writer of Pravega's Java client retries a dead node.",
                Text("{} s of pause", of("failover", "pravega")("s, writer that has just started")),
            ),
        ),
    }


def three_nodes_row(title: str, name: str) -> tuple:
    """Kafka's synced topic takes no part in reads and kills."""
    lacks = KAFKA_SYNCED if name in ("events/s read from the start", "s of pause after kill -9") else None
    return variants(title, three_nodes, name + ": {}", *(None if one == lacks else one for one in (OURS, *THREE_PEERS)))


def load_title(load: Load) -> str:
    return load.title.replace("Java client", "Pravega's client")


def one_node_row(load: Load) -> tuple:
    """Kafka has no run of its own with the C++ client."""
    peers = ONE_PEERS if load == load.in_java else (None, None, PRAVEGA)
    return variants(load_title(load), one_node, f"{load.unit}, {{}}; {load.title}", OURS, *peers)


def peers() -> dict[str, Table]:
    """The tables of docs/peers.md."""
    rows = {
        "12 segments, events/s": "events/s, 12 segments",
        "1,000 segments, events/s": "events/s, 1,000 segments",
        "12 segments, us of CPU": "CPU µs per event, full speed",
        "2,000 events/s, us of CPU": "the same at 2,000 events/s",
        "2,000 events/s, p50 in ms": "p50 ms at that rate",
        "2,000 events/s, p99 in ms": "p99 ms",
        "to a reader at the tail, p99 in ms": "p99 ms to a reader",
        "events/s read from the start": "events/s read from the start",
        "s of pause after kill -9": "seconds of pause after `kill -9`",
    }
    java = (of("java-client")(f"rate with futures / Kafka's, {size}") for size in ("1 segment", "1,000 segments"))
    lone = (one_node(f"speed relative to {peer}; lone event, {CPP}") for peer in ONE_PEERS)
    return {
        "three-nodes": Table(
            ("measurement", OURS, *THREE_PEERS),
            *(three_nodes_row(title, name) for name, title in rows.items()),
            variants(
                "resident MiB at the end", three_nodes, "resident MiB at the end: {}", OURS, "Kafka", None, "NATS"
            ),
        ),
        "one-node": Table(
            ("events/s", OURS, *ONE_PEERS),
            *(one_node_row(load) for load in LOADS if not load.lone),
        ),
        "other-loads": Table(
            ("load", "Millrace's speed ÷ the peer's"),
            ("a lone event, C++ client", Text("Kafka, default: {}; synced: {}; Pravega: {}", *lone)),
            ("our Java writer, 1 and 1,000 segments", Text("Kafka, default: {} and {}", *java)),
            (
                "transactions of 10 events, our Java client",
                Text(
                    "Kafka, default: {}; PostgreSQL: {}",
                    *(commits(f"10 events: our Java client / {peer}") for peer in ("Kafka", "PostgreSQL")),
                ),
            ),
            (
                "table puts, C++ client",
                Text(
                    "etcd: {}; Redis with pipelining: {}",
                    *(of("tables")(f"Millrace / {peer}") for peer in ("etcd", "the best of Redis")),
                ),
            ),
            ("an exactly-once copy in Flink", Text("Kafka, default: {}", of("flink")("rate of a copy job / Kafka's"))),
        ),
    }


def details() -> dict[str, Table]:
    """The tables of docs/internals/benchmarks.md on Millrace alone. Their figures have no target."""
    pause, keys, followers = of("scale-pause", "B10"), of("table-keys", "tables"), of("http", "followers")
    writers = ("writer that has run for long", "writer that has just started", "transactional writer")
    return {
        "server-details": listing(
            ("p50 in µs of 500 writers", of_cpp("closed", "B3")("append p50, us")),
            ("MB/s of events of 1 MB", of_cpp("bulk", "B4")("MB/s, events of 1 MB")),
            ("MB/s of old events, beside a writer", of("catch_up", "B9")("catch-up MB/s")),
            ("MB/s that compaction copies", of("compaction")("MB/s copied")),
        ),
        "replay-details": listing(
            ("most GETs for an MB in any replay", replay("most GETs per MB")),
            (
                "seconds to search 1,000 partitions by time",
                by_loops(replay, "s of a search by time, 1000 partitions, {} loops"),
            ),
            ("seconds that a stalled GET adds", faults("s that a stalled GET adds")),
            ("MB/s through a slow link: compressed ÷ plain", faults("MB/s through a slow link: compressed / plain")),
            ("MB/s of a backlog, until its flush ends", by_loops(drain, "MB/s until a flush ends, {} loops")),
            ("the same in 512 MiB", by_loops(drain, "MB/s until a flush ends, {} loops, 512 MiB")),
        ),
        "segment-details": listing(
            *(
                (f"pause in ms, {title}", Text("{}", pause(f"longest pause, us, {kind}, median"), scale=US_TO_MS))
                for title, kind in (("in a split", "split"), ("in a merge", "merge"), ("without a scale", "no scale"))
            ),
            (
                "seconds to start with a million segments that no snapshot holds yet",
                of("segments-idle", "B6")("s from the start to acknowledged events, right after creating the segments"),
            ),
        ),
        "service-details": listing(
            (
                "ms from begin to commit of one event, p50, 1 in flight",
                of("transactions", "B11")("1 events: begin to commit p50 in ms, 1 in flight"),
            ),
            (
                "CPU in µs for such a transaction, server and client, 32 in flight",
                of("transactions", "B11")("CPU in us on 1 segment, 32 in flight"),
            ),
            ("conditional puts/s", of("tables")("conditional puts/s, Millrace")),
            ("resident MiB after loading a million keys, with the cache", keys("resident MiB, loaded")),
            ("seconds to restart then, after `kill -9`", keys("seconds until every partition answers after kill -9")),
            (
                "ms until the last of 5,000 HTTP followers has an event",
                followers("ms until the last follower has an event, p50"),
            ),
            ("KB of server memory for each follower", followers("KB of server memory per follower")),
            (
                "KB that `read --last 10` fetches, events of 100 / 410 B",
                Text("{} / {}", *(of("jobs", "commands")(f"KB, read --last 10, {size} B") for size in (100, 410))),
            ),
            ("seconds in which a Flink job replays 1,000 scales", of("flink")("seconds to replay 1,000 epochs")),
            ("events/s of Flink's exactly-once copy", of("flink")("events copied a second, Millrace")),
            (
                "seconds from the load's end until the elastic job shrinks",
                elastic("seconds until it falls, with a wait of 20 s"),
            ),
        ),
        "controller": Table(
            ("call", "calls/s", "p50 in ms"),
            *(
                variants(call, of("controller"), f"{{}}, {call}", "calls/s", "p50, ms")
                for call in ("create", "current segments", "scale (accepted)", "delete")
            ),
        ),
        "bookies": Table(
            ("built-in bookies ÷", "BookKeeper", "standalone"),
            *(
                variants(title, of("cluster", load), f"{name}, built-in times {{}}", "bookkeeper", "standalone")
                for title, load, name in (
                    ("rate of one writer", "rate", "million e/s"),
                    ("CPU time for each event", "rate", "us of CPU per event"),
                    ("p50 of a lone event", "lone", "p50 in us"),
                    ("p99 of a lone event", "lone", "p99 in us"),
                )
            ),
        ),
        "cluster-faults": listing(
            (
                "seconds to take over 256 MiB of a dead node's logs",
                of("cluster", "takeover")("s until these logs serve again, built-in"),
            ),
            (
                "seconds that a writer waits after `kill -9` of the leader",
                of("failover", "kill-leader")("s, C++ writer"),
            ),
            (
                "seconds that a queue's workers wait after `kill -9`",
                of("queues", "failover")("s of the workers' pause after kill -9"),
            ),
            (
                "events/s in a minute without ZooKeeper ÷ the usual",
                of("outage", "zookeeper")("e/s without it, of the usual"),
            ),
        ),
        "failover-pravega": Table(
            ("seconds after `kill -9` of the leader", *writers),
            variants("the node stays away", of("failover", "pravega"), "s, {}", writers[0], None, writers[2]),
            variants("it starts again after 5 s", of("failover", "pravega-restart"), "s, {}", *writers),
        ),
        "year": Table(
            ("figure", "day 30", "day 365"),
            *(
                variants(figure.title, year, f"{figure.title}, {{}}", "day 30", "day 365")
                for figure in YEAR_FIGURES
                if figure.bounded or figure.key == "live"
            ),
        ),
    }


def peer_details() -> dict[str, Table]:
    """The tables of docs/internals/benchmarks.md on the peers. Their figures have no target."""
    rows = {
        "20,000 events/s, us of CPU": "CPU in µs for each of 20,000 events/s",
        "20,000 events/s, p50 in ms": "p50 in ms at that rate",
        "20,000 events/s, p99 in ms": "p99 in ms at that rate",
        "to a reader at the tail, p50 in ms": "p50 in ms until a reader has an event",
    }
    return {
        "three-nodes-details": Table(
            ("three nodes", OURS, *THREE_PEERS),
            *(
                (f"events/s, {size}, {CPP}", three_nodes(f"{size}, events/s: {OURS_CPP}"), None, None, None)
                for size in ("12 segments", "1,000 segments")
            ),
            *(three_nodes_row(title, name) for name, title in rows.items()),
        ),
        "one-node-costs": Table(
            ("the peer's CPU time ÷ Millrace's", *ONE_PEERS),
            *(
                variants(load_title(load), one_node, f"server CPU of {{}} / Millrace's; {load.title}", *ONE_PEERS)
                for load in LOADS
            ),
        ),
        "java-client-cpu": Table(
            ("client's CPU in µs for each event", "our Java writer", "Kafka's producer"),
            *(
                variants(title, of("java-client"), f"us of client CPU, {title}: {{}}", "callbacks", "Kafka")
                for title in ("1 segment", "1,000 segments")
            ),
        ),
        "one-node-memory": Table(
            ("resident MB", "Kafka", PRAVEGA),
            *(
                variants(when, one_node, f"resident MB {when}, {{}}", "Kafka", PRAVEGA)
                for when in ("after the start", "after the last round")
            ),
        ),
    }


# A page shows a table between the lines `<!-- figures: NAME -->` and `<!-- end -->`.
TABLES = speed() | costs() | peers() | details() | peer_details() | report_kafka.tables() | report_bytes.tables()

# The README's facts. The figures of one fact must come from one run.
HEADLINES = [
    Text(
        "Kafka's own producer writes about **{} synced records a second** of 100 B to three nodes; "
        "to Kafka, {} unsynced ones.",
        *report_kafka.HEADLINE_RATES,
    ),
    Text(
        "After `kill -9` of a node, that producer pauses for **{} s**; with Kafka's defaults, for {} s.",
        *(report_kafka.cluster(f"s of pause after kill -9: {system}") for system in report_kafka.BOTH),
    ),
    Text(
        "Under an eightfold load, a stream splits after **{} s**, and its Flink job grows after {} s.",
        elastic("seconds until the stream splits"),
        elastic("seconds until the parallelism rises"),
    ),
]
