# SPDX-License-Identifier: Apache-2.0
"""Lists every figure that has a target. Nothing here chooses among them, so no miss can stay out of the table."""

import re
import statistics

from figures import judge, number, short, spread, table, target_of, target_text
from report_data import Data, Figure, Record

# The load of each part with a target, or of PART/SCENARIO, in words that need no other page.
LOADS = {
    "client-lone": "a lone event",
    "client-bulk": "bulk writes",
    "client-read": "one reader, 1 KB",
    "client-start": "a server's start",
    "idle": "a new, idle store",
    "segments-capacity": "many segments, full speed",
    "catch_up": "a read of old events beside a writer",
    "replay": "a replay from S3",
    "replay/beside": "ten replays from S3 beside a writer",
    "replay/drain": "a container's backlog moves to S3",
    "bytes": "events in long-term storage",
    "bytes/network": "JSON on three nodes",
    "bursts": "bursts on three nodes, without compression",
    "kills": "a server killed under load",
    "kafka-defaults": "Kafka's clients with their defaults, three nodes",
    "estate": "2,000 topics and 5,000 groups on three nodes",
    "queues": "a share group",
    "queues/cost": "workers that take records in batches",
    "queues/idle": "`millrace work` without records",
    "state-cost": "a count by key, exactly once",
    "state-peers/rate": "a count by key, exactly once, with 100,000 keys",
    "jobs": "`write --schema`",
    "jobs/pages": "an HTTP page with `decode=true`",
    "loops": "writes to three nodes with 8 loops",
    "year": "a simulated year",
    "failover": "a fault in a cluster",
    "failover/silent": "a machine goes silent",
    "failover/silent-quorum": "the machine of ZooKeeper's leader goes silent",
}

# The benchmarks' short names become plain words by these rules, in this order. Other names stay as they are.
WORDING = (
    (r",? of sync and ping-pong", " ÷ (a sync + a round trip)"),
    (r" of half the disk's", " ÷ half the disk's"),
    (r",? (?:of|times) (a direct |that over)", r" ÷ \1"),
    (r"(?:while reading|meanwhile) to before", "meanwhile ÷ before"),
    (r"^lost,", "events lost,"),
    (r"^s, ", "longest wait in s, "),
    (r"^s ", "seconds "),
    (r"\be/s\b", "events/s"),
    (r"\bus\b", "µs"),
    (r" / ", " ÷ "),
)


def targeted(data: Data) -> list[Figure]:
    return [figure for figure, result in data.items() if target_of(result.record)]


def is_missed(record: Record) -> bool:
    if "values" in record:
        return judge(statistics.median(record["values"]), target_of(record)) is False
    return record.get("missed", False)


def row_of(figure: Figure, record: Record) -> list[str]:
    load = LOADS.get(f"{figure.part}/{figure.scenario}") or LOADS.get(figure.part, figure.part)
    name = figure.name
    for pattern, words in WORDING:
        name = re.sub(pattern, words, name)
    values, (bound,) = record.get("values", []), target_of(record).values()
    # With two digits, a narrow miss would look like its target.
    result = spread(values, number if values and short(statistics.median(values)) == short(bound) else short)
    verdict = "**missed**" if is_missed(record) else "met" if result else ""
    return [load, name, result or "not measured", target_text(target_of(record)), verdict, f"`{figure.part}`"]


def targets_table(data: Data) -> str:
    places = {part: place for place, part in enumerate(LOADS)}
    missed = {figure for figure in targeted(data) if is_missed(data[figure].record)}
    figures = sorted(targeted(data), key=lambda figure: (figure not in missed, places.get(figure.part, len(places))))
    rows = [row_of(figure, data[figure].record) for figure in figures]
    heads = ("load", "figure", "result", "target", "verdict", "part")
    return f"Millrace misses {len(missed)} of {len(figures)} targets.\n\n{table(heads, rows)}"
