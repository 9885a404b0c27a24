# SPDX-License-Identifier: Apache-2.0
"""Chooses the published figures. The benchmarks give them their names and their targets.

After a change here, `report.sh --pages` writes the pages again from the data.
"""

from collections.abc import Callable
from typing import NamedTuple

from peers_loads import KAFKA_DEFAULT, KAFKA_SYNCED, LOADS, OURS, PEERS, PRAVEGA, Load
from report_data import Figure
from year_bench import FIGURES as YEAR_FIGURES


class Table:
    """A row is a title, followed by a figure or None for each further column."""

    def __init__(self, heads: tuple[str, ...], *rows: tuple) -> None:
        self.heads = heads
        self.rows = rows
        self.figures = [figure for row in rows for figure in row[1:] if figure]


class Headline(NamedTuple):
    """A row of the README. `judged` is the figure that holds the target."""

    title: str
    unit: str
    ours: Figure
    other_title: str
    other: Figure
    judged: Figure


def of(part: str, scenario: str = "") -> Callable[[str], Figure]:
    return lambda name: Figure(part, scenario or part, name)


def of_cpp(part: str, scenario: str) -> Callable[[str], Figure]:
    return lambda name: Figure(f"client-{part}", scenario, f"{name}, {CPP}")


def listing(*rows: tuple[str, Figure]) -> Table:
    return Table(("measurement", "result"), *rows)


def variants(title: str, source: Callable[[str], Figure], pattern: str, *words: str) -> tuple:
    """A row with a figure for each word, which takes the place of {} in its name."""
    return (title, *(source(pattern.format(word)) for word in words))


CPP, JAVA = "C++ client", "Pravega's Java client"
COUNTS = (10, 1_000, 10_000, 100_000)
RATES = (10_000, 25_000)
THREE_PEERS = (KAFKA_DEFAULT, KAFKA_SYNCED, "NATS")
OURS_CPP = "Millrace, C++ client"
capacity, curve = of("segments-capacity", "B20"), of("segments-curve", "B5")
one_node, three_nodes = of("peers", "B17"), of("cluster-peers", "B18")
year, elastic = of("year"), of("elastic", "flink")


def writes() -> dict[str, Table]:
    rate, lone, closed = of_cpp("rate", "B1"), of_cpp("lone", "B2"), of_cpp("closed", "B3")
    bulk, cost, lines = of_cpp("bulk", "B4"), of_cpp("cost", "B13"), of("client-lines", "lines")
    return {
        "one-writer": listing(
            ("million events/s", rate("million e/s")),
            ("that rate ÷ the null server's", rate("e/s of the null server's")),
            ("MB/s of `millrace write` from a file of short lines", lines("MB/s of a file of short lines")),
            ("the same with `--key-field` and `--number`", lines("MB/s of a file of short lines, keyed and numbered")),
        ),
        "lone-event": listing(
            ("p50 in us", lone("append p50, us")),
            ("p50 ÷ the baseline", lone("append p50 of sync and ping-pong")),
            ("p99 ÷ the baseline", lone("append p99 of sync and ping-pong")),
        ),
        "many-writers": listing(
            ("thousand events/s", closed("thousand e/s")),
            ("p50 in us", closed("append p50, us")),
            ("that rate ÷ the null server's", closed("e/s of the null server's")),
            ("that p50 ÷ the null server's", closed("append p50, times the null server's")),
        ),
        "bulk": Table(
            ("load", "MB/s", "÷ the baseline"),
            *(
                variants(size, bulk, f"{{}}, {size}", "MB/s", "MB/s of half the disk's")
                for size in ("events of 10 KB", "events of 1 MB")
            ),
        ),
        "cost": listing(
            ("server CPU in us for an event of 100 B", cost("us of server CPU per event of 100 B")),
            ("server CPU in ms for a MB, events of 1 KB", cost("ms of server CPU per MB, events of 1 KB")),
            ("resident MiB of a new, idle store", of("idle")("resident MiB")),
        ),
        "security": Table(
            ("load", "on ÷ off", "server CPU, likewise"),
            *(
                variants(title, of("security", "on / off"), f"{load}: {{}}", speed, f"server CPU, {cpu}")
                for title, load, speed, cpu in (
                    ("rate of events of 100 B", "rate", "MB/s", "ms per MB"),
                    ("rate of bulk writes", "bulk", "MB/s written", "ms per MB written"),
                    ("rate of bulk reads", "bulk", "MB/s read", "ms per MB read"),
                    ("p50 of a lone event", "lone", "p50, us", "us per event"),
                )
            ),
        ),
    }


def reads() -> dict[str, Table]:
    tail, fan_out = of_cpp("tail", "B8"), of("client-fan_out", "reads")
    old, read = of("catch_up", "B9"), of("client-read", "reads")
    return {
        "reads": listing(
            ("delay in round trips", tail("end to end p50 less acknowledgement p50, in ping-pongs")),
            ("MB/s to 32 readers at the tail", fan_out("MB/s to 32 readers")),
            ("that rate ÷ loopback TCP", fan_out("MB/s to 32 readers, of loopback's")),
            ("MB/s from the cache", read("MB/s from memory")),
            ("MB/s of old events, beside the writer", old("catch-up MB/s")),
            ("that rate ÷ a direct read of the disk", old("catch-up MB/s of a direct sequential read")),
            ("the writer's p99 during that read ÷ before", old("write p99 while reading to before")),
            ("events/s of `read --decode`, Avro, one core", of("schemas")("events/s of read --decode")),
        ),
    }


def curve_figure(what: str, rate: int, segments: int) -> Figure:
    return curve(f"{what}, {rate:,} e/s over {segments:,} segments")


def segments() -> dict[str, Table]:
    idle, scaling, pause = of("segments-idle", "B6"), of("scaling", "B10"), of("scale-pause", "B10")
    java, start = of("java-scale-pause", "scaling"), "s from the start to acknowledged events"
    java_pause = "longest pause, ms, Java client"
    return {
        "segments": Table(
            ("segments", "highest events/s", *(f"p99 in ms at {rate:,} events/s" for rate in RATES)),
            *(
                (
                    f"{n:,}",
                    capacity(f"highest e/s of 1 KB over {n:,} segments"),
                    *(curve_figure("p99, ms", rate, n) for rate in RATES),
                )
                for n in COUNTS
            ),
        ),
        "segments-targets": listing(
            ("highest rate, 100,000 segments ÷ 10", capacity("highest e/s over 100,000 segments, times that over 10")),
            *(
                (
                    f"{title} at {rate:,} events/s, likewise",
                    curve(f"{what} over 100,000 segments, times that over 10, {rate:,} e/s"),
                )
                for title, what in (("acknowledged rate", "e/s"), ("p99", "p99"))
                for rate in RATES
            ),
            ("a million idle segments: bytes of memory each", idle("resident bytes per idle segment, after a start")),
            ("seconds from their start to acknowledged events", idle(f"{start}, 1,000,000 segments")),
            ("the same before a snapshot holds them", idle(f"{start}, right after creating the segments")),
        ),
        "scaling": listing(
            ("seconds until the last split", scaling("seconds to the last scale, up")),
            ("seconds until the last merge", scaling("seconds to the last scale, down")),
            (f"pause in a split, in syncs, {CPP}", pause("longest pause in syncs, split, median")),
            ("the same in a merge", pause("longest pause in syncs, merge, median")),
            ("the same without a scale", pause("longest pause in syncs, no scale, median")),
            ("the worst pause in a split", pause("longest pause in syncs, split, worst")),
            ("the worst in a merge", pause("longest pause in syncs, merge, worst")),
            (f"pause during splits in ms, {JAVA}, from 250 events/s", java(f"{java_pause}, 250 e/s, splits")),
            ("the same during merges", java(f"{java_pause}, 250 e/s, merges")),
            ("the same during splits, from 1,000 events/s", java(f"{java_pause}, 1000 e/s, splits")),
            ("the same during merges", java(f"{java_pause}, 1000 e/s, merges")),
        ),
    }


def services() -> dict[str, Table]:
    alone, beside, tables = of("transactions", "B11"), of("transaction-peers", "B11"), of("tables")
    keys, http, followers = of("table-keys", "tables"), of("http", "batches"), of("http", "followers")
    flink, width = of("flink"), "CPU on 1,000 segments / on 1"
    ours, on_millrace = ("our C++ client", "our Java client"), "Pravega's client on Millrace"
    ratios = [(client, peer) for peer in ("Kafka", "PostgreSQL") for client in ours] + [(on_millrace, "Pravega")]
    return {
        "transactions": Table(
            ("commits/s", "1 event", "10 events"),
            *(variants(name, beside, f"{{}} events: commits/s, {name}", "1", "10") for name in (*ours, on_millrace)),
            *(
                variants(f"{name} ÷ {peer}", beside, f"{{}} events: {name} / {peer}", "1", "10")
                for name, peer in ratios
            ),
        ),
        "transaction-costs": listing(
            ("ms from begin to commit, p50, 1 in flight", alone("1 events: begin to commit p50 in ms, 1 in flight")),
            ("CPU in us on 1 segment, 32 in flight", alone("CPU in us on 1 segment, 32 in flight")),
            ("CPU on 1,000 segments ÷ on 1, 32 in flight", alone(f"{width}, 32 in flight")),
            ("the same with 1 in flight", alone(f"{width}, 1 in flight")),
        ),
        "tables": listing(
            ("puts/s", tables("conditional puts/s, Millrace")),
            ("that rate ÷ etcd's", tables("Millrace / etcd")),
            ("÷ Redis's on 64 connections", tables("Millrace / Redis without pipelining")),
            ("÷ Redis's best, with pipelining", tables("Millrace / the best of Redis")),
            ("a million keys: resident MiB after loading, with the cache", keys("resident MiB, loaded")),
            ("seconds to restart after `kill -9`", keys("seconds until every partition answers after kill -9")),
        ),
        "controller": Table(
            ("call", "calls/s", "p50 in ms"),
            *(
                variants(call, of("controller"), f"{{}}, {call}", "calls/s", "p50, ms")
                for call in ("create", "current segments", "scale (accepted)", "delete")
            ),
        ),
        "http": listing(
            *(
                (f"rate of {batches} ÷ the C++ writer's", http(f"e/s of the C++ writer's, {batches}"))
                for batches in ("lines", "lines with a writer id", "JSON lines with keys")
            ),
            *(
                (title, of("http", "lone")(f"append p50, times the C++ writer's, {kind}"))
                for title, kind in (
                    ("p50 of a lone append ÷ the C++ writer's", "plain"),
                    ("the same with a writer id", "with a writer id"),
                )
            ),
            ("followers that got every event", followers("followers that got every event")),
            ("ms until the last of them has an event", followers("ms until the last follower has an event, p50")),
            ("KB of server memory for each", followers("KB of server memory per follower")),
        ),
        "flink": listing(
            ("seconds from an eightfold load until the stream splits", elastic("seconds until the stream splits")),
            ("seconds until the job's parallelism rises", elastic("seconds until the parallelism rises")),
            ("seconds from that load's end until it falls", elastic("seconds until it falls, with a wait of 20 s")),
            ("seconds for a keyed job to replay 1,000 epochs", flink("seconds to replay 1,000 epochs")),
            ("events/s of an exactly-once copy of 16 segments", flink("events copied a second, Millrace")),
            ("that rate ÷ Kafka's with its connector", flink("rate of a copy job / Kafka's")),
            (
                "seconds of delay beyond a checkpoint, after `kill -9` of the leader",
                flink("seconds of delay beyond a checkpoint, after kill -9, session of 4 s"),
            ),
            ("restarts of the job after those kills", flink("restarts of the job")),
        ),
    }


def cluster() -> dict[str, Table]:
    clients = ("C++ writer", "tailing reader", "reader of a group", "table put", "transaction")
    writers = ("writer that has run for long", "writer that has just started", "transactional writer")
    idle, restart, away = of("cluster", "idle"), of("outage", "restart"), of("outage", "zookeeper")
    steady, start, kills = of("cluster", "steady"), of("client-start", "start"), of("kills", "B12")
    return {
        "cluster": Table(
            ("measurement", "built-in bookies", "÷ BookKeeper", "÷ standalone"),
            *(
                variants(
                    title, of("cluster", load), f"{name}, built-in{{}}", "", " times bookkeeper", " times standalone"
                )
                for title, load, name in (
                    ("one writer: million events/s", "rate", "million e/s"),
                    ("CPU in us for each event", "rate", "us of CPU per event"),
                    ("a lone event: p50 in us", "lone", "p50 in us"),
                    ("its p99 in us", "lone", "p99 in us"),
                )
            ),
        ),
        "maintenance": listing(
            ("CPU in us for each of 2,000 events/s", steady("us of CPU per event, default")),
            ("percent of a core for an idle node", idle("percent of a core for each node, 16 containers")),
            ("the same with 1,024 containers", idle("percent of a core for each node, 1024 containers")),
            (
                "seconds to take over 256 MiB of logs",
                of("cluster", "takeover")("s until these logs serve again, built-in"),
            ),
            (f"longest wait in s as a node leaves, {CPP}", restart("longest wait in s as a node leaves, C++ client")),
            ("the same as it returns", restart("longest wait in s as it returns, C++ client")),
            (f"the same in a rolling restart, {JAVA}", restart("longest wait in s in all moves, Java client")),
            ("rate in a minute without ZooKeeper ÷ the usual", away("e/s without it, of the usual")),
            ("seconds from its return to a new stream", away("s from its return until a stream is created")),
        ),
        "failover": Table(
            ("fault", *clients),
            *(
                variants(title, of("failover", fault), "s, {}", *clients)
                for title, fault in (
                    ("`kill -9` of a node", "kill"),
                    ("`kill -9` of the leader", "kill-leader"),
                    ("a machine goes silent", "silent"),
                    ("that machine also ran ZooKeeper's leader", "silent-quorum"),
                )
            ),
        ),
        "failover-pravega": Table(
            ("after `kill -9` of the leader", *writers),
            variants("the node stays away", of("failover", "pravega"), "s, {}", *writers),
            variants("it starts again after 5 s", of("failover", "pravega-restart"), "s, {}", *writers),
        ),
        "crashes": listing(
            *(
                (f"events {name}", kills(name))
                for name in (
                    "lost, doubled and reordered in 30 kills, C++ client",
                    "lost, doubled and reordered in 70 kills, raw frames",
                )
            ),
            (
                "seconds from `kill -9` to an acknowledgement, with 1 GiB of journal",
                start("s from kill -9 to acknowledged events"),
            ),
            ("that time ÷ a direct read of the journal", start("that time, of a direct read of the journal")),
            ("seconds until a new data directory is ready", start("s until a new directory is ready")),
        ),
    }


def growth() -> dict[str, Table]:
    compaction = of("compaction")
    days = ("day 30", "day 365", "day 365 / day 30")
    return {
        "year": Table(
            ("figure", "day 30", "day 365", "growth"),
            *(
                variants(figure.title, year, f"{figure.title}, {{}}", *days)
                for figure in YEAR_FIGURES
                if figure.bounded or figure.key == "live"
            ),
        ),
        "compaction": listing(
            ("MB/s that compaction copies", compaction("MB/s copied")),
            ("the writer's p99 meanwhile ÷ before", compaction("write p99 while copying to before")),
        ),
    }


def three_nodes_row(title: str, name: str, systems: tuple[str, ...], prefix: str = "") -> tuple:
    """Kafka's synced topic takes no part in reads and kills."""
    lacks = KAFKA_SYNCED if name in ("events/s read from the start", "s of pause after kill -9") else None
    return (title, *(None if system == lacks else three_nodes(f"{name}: {prefix}{system}") for system in systems))


def one_node_row(load: Load) -> tuple:
    """Kafka has no run of its own with the C++ client."""
    row = variants(f"{load.title}: {load.unit}", one_node, f"{load.unit}, {{}}; {load.title}", OURS, *PEERS)
    return row if load == load.in_java else (*row[:3], None, None)


def peers() -> dict[str, Table]:
    rates = [f"{count} segments, events/s" for count in ("12", "1,000")]
    others = {
        "12 segments, us of CPU": "CPU in us for each event at full speed, 12 segments",
        "2,000 events/s, us of CPU": "CPU in us for each of 2,000 events/s",
        "2,000 events/s, p50 in ms": "p50 in ms at 2,000 events/s",
        "2,000 events/s, p99 in ms": "p99 in ms at 2,000 events/s",
        "20,000 events/s, us of CPU": "CPU in us for each of 20,000 events/s",
        "20,000 events/s, p50 in ms": "p50 in ms at 20,000 events/s",
        "20,000 events/s, p99 in ms": "p99 in ms at 20,000 events/s",
        "to a reader at the tail, p50 in ms": "p50 in ms until a reader has an event",
        "to a reader at the tail, p99 in ms": "p99 in ms, likewise",
        "events/s read from the start": "events/s read from the start",
        "s of pause after kill -9": "seconds of pause after `kill -9`",
    }
    judged = {
        "2,000 events/s, us of CPU": "CPU at 2,000 events/s",
        "2,000 events/s, p99 in ms": "p99 at 2,000 events/s",
        "s of pause after kill -9": "pause after `kill -9`",
    }
    java, forms = of("java-client"), ("callbacks", "futures")
    return {
        "three-nodes": Table(
            ("measurement", OURS, *THREE_PEERS),
            *(three_nodes_row(name, name, (OURS, *THREE_PEERS)) for name in rates),
            *((f"{name}, {CPP}", three_nodes(f"{name}: {OURS_CPP}"), None, None, None) for name in rates),
            *(three_nodes_row(title, name, (OURS, *THREE_PEERS)) for name, title in others.items()),
            (
                "resident MiB at the end",
                *(name and three_nodes(f"resident MiB at the end: {name}") for name in (OURS, "Kafka", None, "NATS")),
            ),
        ),
        "three-nodes-ratios": Table(
            ("Millrace ÷", *THREE_PEERS),
            *(
                three_nodes_row(f"{name}, {client}", name, THREE_PEERS, f"{ours} / ")
                for client, ours in ((CPP, OURS_CPP), ("our Java client", OURS))
                for name in rates
            ),
            *(three_nodes_row(title, name, THREE_PEERS, f"{OURS} / ") for name, title in judged.items()),
        ),
        "one-node": Table(
            ("load", OURS, *PEERS),
            *map(one_node_row, LOADS),
        ),
        "one-node-ratios": Table(
            ("Millrace's speed ÷", *PEERS),
            *(variants(load.title, one_node, f"speed relative to {{}}; {load.title}", *PEERS) for load in LOADS),
        ),
        "one-node-costs": Table(
            ("load", *PEERS),
            *(
                variants(load.title, one_node, f"server CPU of {{}} / Millrace's; {load.title}", *PEERS)
                for load in LOADS
            ),
        ),
        "one-node-memory": Table(
            ("resident MB", OURS, PRAVEGA, "Kafka"),
            *(
                variants(when, one_node, f"resident MB {when}, {{}}", OURS, PRAVEGA, "Kafka")
                for when in ("after the start", "after the last round")
            ),
        ),
        "java-writer": Table(
            ("rate ÷ that of", "with callbacks", "with futures"),
            *(
                variants(f"{title}, {count}", java, f"rate with {{}} / {peer}'s, {count}", *forms)
                for title, peer, counts in (
                    ("Kafka's producer", "Kafka", ("1 segment", "100 segments", "1,000 segments")),
                    ("Pravega's client on Millrace", "Pravega", ("100 segments",)),
                )
                for count in counts
            ),
        ),
        "java-client": listing(
            ("p50 of a lone event ÷ the C++ client's", java("latency of a lone event / C++'s")),
            ("million events/s read from the cache", java("million events read a second")),
            ("seconds to read 1,000 epochs", java("seconds to read 1,000 epochs")),
            ("seconds of pause beyond C++'s, after `kill -9`", java("seconds of pause beyond C++'s, after kill -9")),
            ("the same after a node freezes", java("seconds of pause beyond C++'s, after a freeze")),
        ),
    }


# A page shows a table between the lines `<!-- figures: NAME -->` and `<!-- end -->`.
TABLES = writes() | reads() | segments() | services() | cluster() | growth() | peers()

HEADLINES = [
    Headline(
        "three nodes, one C++ writer, 100 B",
        "events/s",
        three_nodes(f"12 segments, events/s: {OURS_CPP}"),
        "Kafka, not syncing",
        three_nodes(f"12 segments, events/s: {KAFKA_DEFAULT}"),
        three_nodes(f"12 segments, events/s: {OURS_CPP} / {KAFKA_DEFAULT}"),
    ),
    Headline(
        "one node, a lone event until it is synced",
        "ms",
        one_node(f"p50 in ms, {OURS}; lone event, C++ client"),
        "Kafka, syncing",
        one_node(f"p50 in ms, {KAFKA_SYNCED}; lone event, Java client"),
        one_node(f"speed relative to {KAFKA_SYNCED}; lone event, C++ client"),
    ),
    Headline(
        "a writer's pause after `kill -9` of a node",
        "s",
        three_nodes(f"s of pause after kill -9: {OURS}"),
        "Kafka",
        three_nodes(f"s of pause after kill -9: {KAFKA_DEFAULT}"),
        three_nodes(f"s of pause after kill -9: {OURS} / {KAFKA_DEFAULT}"),
    ),
    Headline(
        "memory of three nodes after a simulated year",
        "MB",
        year("memory of all nodes, MB, day 365"),
        "after a month",
        year("memory of all nodes, MB, day 30"),
        year("memory of all nodes, MB, day 365 / day 30"),
    ),
    Headline(
        "highest rate over 100,000 segments, 1 KB",
        "events/s",
        capacity("highest e/s of 1 KB over 100,000 segments"),
        "10 segments",
        capacity("highest e/s of 1 KB over 10 segments"),
        capacity("highest e/s over 100,000 segments, times that over 10"),
    ),
    Headline(
        "a Flink job grows after an eightfold load",
        "s",
        elastic("seconds until the parallelism rises"),
        "its stream splits",
        elastic("seconds until the stream splits"),
        elastic("seconds until the parallelism rises"),
    ),
]
