# SPDX-License-Identifier: Apache-2.0
"""Lists every figure that has a target. Nothing here chooses among them, so no miss can stay out of the table."""

import re
import statistics

from figures import judge, number, short, spread, table, target_of, target_text
from report_data import Data, Figure, Record

# The load of each part with a target, or of PART/SCENARIO, in words that need no other page.
LOADS = {
    "kafka-cluster": "Kafka's clients with their defaults, three nodes",
    "server/lone": "a lone event",
    "server/read": "one reader, 1 KB",
    "replay": "a replay from S3",
    "bytes": "events in long-term storage",
    "bytes/network": "JSON on three nodes",
    "failover/silent": "a machine goes silent",
    "failover/silent-quorum": "the machine of ZooKeeper's leader goes silent",
    "state/cost": "a count by key, exactly once",
    "state/rate": "a count by key, exactly once, with 100,000 keys",
}

# The benchmarks' short names become plain words by these rules, in this order. Other names stay as they are.
WORDING = (
    (r"^s, ", "longest wait in s, "),
    (r"\bus\b", "µs"),
    (r" / ", " ÷ "),
)


def targeted(data: Data) -> list[Figure]:
    return [figure for figure, result in data.items() if target_of(result.record)]


def is_missed(record: Record) -> bool:
    return "values" in record and judge(statistics.median(record["values"]), target_of(record)) is False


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
    missed = {figure for figure in targeted(data) if is_missed(data[figure].record)}
    figures = sorted(targeted(data), key=lambda figure: figure not in missed)
    rows = [row_of(figure, data[figure].record) for figure in figures]
    heads = ("load", "figure", "result", "target", "verdict", "part")
    return f"Millrace misses {len(missed)} of {len(figures)} targets.\n\n{table(heads, rows)}"
