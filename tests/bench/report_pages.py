# SPDX-License-Identifier: Apache-2.0
"""Writes the tables and plots of the README and the manual from the data in docs/figures."""

import hashlib
import json
import re
import statistics
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

import plots
import report_data
from figures import judge, machine_text, number, spread, table, target_of, target_text
from report_data import Data, Figure, Record, Refusal, Result
from report_tables import COUNTS, HEADLINES, RATES, TABLES, YEAR_FIGURES, Headline, Table, curve_figure, elastic, year

# The package lib, which the imports above load, puts scripts/ on the path.
import flink_demo

PAGES = ("README.md", "docs/performance.md", "docs/peers.md")
BLOCK = re.compile(r"^(<!-- figures: (\S+) -->\n).*?^(<!-- end -->)$", re.MULTILINE | re.DOTALL)
UNMEASURED = Result({"commit": None}, {})


class Plot(NamedTuple):
    title: str
    figures: list[Figure]
    draw: Callable[[Path, dict[Figure, Record]], object]


def draw_segments(path: Path, records: dict[Figure, Record]) -> None:
    def spread_of(what: str, rate: int, segments: int) -> tuple[float, float, float]:
        values = records[curve_figure(what, rate, segments)]["values"]
        return statistics.median(values), min(values), max(values)

    plots.plot_segments(path, COUNTS, RATES, spread_of)


def draw_year(path: Path, records: dict[Figure, Record]) -> None:
    plots.plot_year(path, {figure.name: record["points"] for figure, record in records.items()})


def draw_flink(path: Path, records: dict[Figure, Record]) -> None:
    (record,) = records.values()
    path.write_text(flink_demo.plot([flink_demo.Sample(*point) for point in record["points"]]), encoding="utf-8")


PLOTS = {
    "segments.svg": Plot(
        "Throughput and latency from 10 to 100,000 segments",
        [curve_figure(what, rate, n) for what in ("e/s", "p50, ms", "p99, ms") for rate in RATES for n in COUNTS],
        draw_segments,
    ),
    "year.svg": Plot(
        "Storage, memory, ZooKeeper and takeovers over a year",
        [year(figure.title) for figure in YEAR_FIGURES if figure.plotted],
        draw_year,
    ),
    "flink.svg": Plot(
        "The load, the stream's segments and the job's parallelism rise and fall together",
        [elastic("seconds, load, segments and parallelism")],
        draw_flink,
    ),
}
SHOWN = {figure for each in (*TABLES.values(), *PLOTS.values()) for figure in each.figures}


def is_missed(record: Record) -> bool:
    if "values" in record:
        return judge(statistics.median(record["values"]), target_of(record)) is False
    return record.get("missed", False)


def hidden_misses(data: Data) -> list[Figure]:
    return [figure for figure, result in data.items() if figure not in SHOWN and is_missed(result.record)]


def span(values: Iterable, text: Callable[..., str] = str) -> str:
    ordered = sorted(values)
    return " to ".join(dict.fromkeys((text(ordered[0]), text(ordered[-1]))))


def origin_of(run: Record) -> tuple[str, str, bool]:
    return run["commit"], machine_text(run["machine"]), run.get("busy", False)


class Page:
    def __init__(self, path: str, text: str, data: Data) -> None:
        self.path, self.text, self.data = path, text, data
        names = [name for _, name, _ in BLOCK.findall(text)]
        if unknown := set(names) - {*TABLES, *PLOTS, "origins", "headlines"}:
            raise Refusal(f"{path} asks for the figures '{unknown.pop()}', which report_tables.py does not define")
        figures = [figure for name in names if name in TABLES for figure in TABLES[name].figures]
        figures += [line.ours for line in HEADLINES if "headlines" in names]
        self.origins: dict[tuple[str, str, bool], list[Record]] = {}
        for run in sorted((result.run for result in self.measured(figures)), key=lambda run: run["date"], reverse=True):
            self.origins.setdefault(origin_of(run), []).append(run)

    def measured(self, figures: Iterable[Figure]) -> list[Result]:
        return [self.data[figure] for figure in figures if self.data.get(figure, UNMEASURED).run["commit"]]

    def record(self, figure: Figure) -> Record:
        return self.data.get(figure, UNMEASURED).record

    def target(self, figure: Figure) -> str:
        return target_text(target_of(self.record(figure)))

    def cell(self, figure: Figure | None) -> str:
        if not figure:
            return ""
        record = self.record(figure)
        if "values" not in record:
            return "not measured" + ("; **missed** earlier" if is_missed(record) else "")
        return spread(record["values"]) + (" **missed**" if is_missed(record) else "")

    def row_target(self, cells: list[tuple[str, Figure]]) -> str:
        """A target applies to the last columns of its row, unless it names its columns."""
        judged = [(head, target) for head, figure in cells if (target := self.target(figure))]
        if len({target for _, target in judged}) == 1 and self.target(cells[-1][1]):
            return judged[0][1]
        return "; ".join(f"{target} ({head})" for head, target in judged)

    def table(self, layout: Table) -> str:
        """A target that a whole column shares stands in its head. The others get a last column."""
        heads, unshared = list(layout.heads), []
        for column in range(1, len(heads)):
            targets = {self.target(row[column]) for row in layout.rows if row[column]}
            if len(heads) > 2 and len(targets) == 1 and "" not in targets:
                heads[column] += f" (target: {targets.pop()})"
            else:
                unshared.append(column)
        rows = [[row[0], *map(self.cell, row[1:])] for row in layout.rows]
        last = [self.row_target([(heads[i], row[i]) for i in unshared if row[i]]) for row in layout.rows]
        if any(last):
            heads, rows = [*heads, "target"], [[*row, target] for row, target in zip(rows, last, strict=True)]
        return f"{table(heads, rows)}\n\n{self.caption(layout.figures)}"

    def caption(self, figures: list[Figure]) -> str:
        parts = []
        for part in dict.fromkeys(figure.part for figure in figures):
            results = self.measured(figure for figure in figures if figure.part == part)
            if not results:
                parts.append(f"`{part}` (not measured)")
                continue
            rounds = span(record.get("rounds", len(record["values"])) for _, record in results)
            facts = [f"{rounds} round{'' if rounds == '1' else 's'}"]
            if len(self.origins) > 1:
                origins = {origin_of(run) for run, _ in results}
                facts += [f"run {i}" for i, origin in enumerate(self.origins, 1) if origin in origins]
            parts.append(f"`{part}` ({', '.join(facts)})")
        return f"Part{'s' if len(parts) > 1 else ''}: {', '.join(parts)}."

    def origin_lines(self) -> str:
        lines = []
        for (commit, machine, is_busy), runs in self.origins.items():
            line = f"commit {commit}, {span(run['date'] for run in runs)}, on {machine}"
            if limits := [run["machine"]["limits"] for run in runs if "limits" in run["machine"]]:
                writes = span((each["direct_write_mb_s"] for each in limits), number)
                syncs = span((each["fdatasync_4k_p50_us"] for each in limits), number)
                line += f", with a disk that writes {writes} MB/s and syncs 4 KiB in {syncs} us"
            lines.append(line + ("; **the machine had other work**" if is_busy else ""))
        if len(lines) > 1:
            return "\n".join(f"- Run {i}: {line}." for i, line in enumerate(lines, 1))
        return f"All figures come from {lines[0]}." if lines else "No figure is measured yet."

    def headline(self, line: Headline) -> list[str]:
        results = self.measured((line.ours, line.other))
        if len(results) < 2 or results[0].run != results[1].run:
            return [line.title, "not measured", ""]
        ours, other = (f"{number(statistics.median(record['values']))} {line.unit}" for _, record in results)
        missed = " (**target missed**)" if is_missed(self.record(line.judged)) else ""
        return [line.title, ours + missed, f"{line.other_title}: {other}"]

    def block(self, name: str) -> str:
        if name == "origins":
            return self.origin_lines()
        if name == "headlines":
            rows = table(("median of", "Millrace", "in the same run"), list(map(self.headline, HEADLINES)))
            if len(self.origins) > 1:
                return f"{rows}\n\nThe rows come from different commits or machines."
            return f"{rows}\n\n{self.origin_lines()}"
        if name in PLOTS:
            folder = "docs/figures" if self.path == "README.md" else "figures"
            return f"![{PLOTS[name].title}]({folder}/{name})" if plot_stamp(PLOTS[name], self.data) else ""
        return self.table(TABLES[name])

    def written(self) -> str:
        return BLOCK.sub(lambda found: f"{found[1]}{self.block(found[2])}\n{found[3]}", self.text)


def plot_stamp(plot: Plot, data: Data) -> str | None:
    """The last line of a plot's file names its data, since each version of gnuplot draws other bytes.

    Returns None while a figure of the plot is not measured.
    """
    results = [data.get(figure, UNMEASURED) for figure in plot.figures]
    if not all(result.run["commit"] for result in results):
        return None
    digest = hashlib.sha256(json.dumps([result.record for result in results]).encode()).hexdigest()
    return f"<!-- data {digest[:16]} -->\n"


def outdated_plots(root: Path, data: Data) -> list[str]:
    def is_current(path: Path, stamp: str | None) -> bool:
        return bool(stamp and path.read_text(encoding="utf-8").endswith(stamp)) if path.exists() else not stamp

    return [
        name for name, plot in PLOTS.items() if not is_current(root / "docs/figures" / name, plot_stamp(plot, data))
    ]


def outdated_pages(root: Path, data: Data) -> dict[str, str]:
    """Returns the right text of each page that disagrees with the data."""
    pages = [Page(path, (root / path).read_text(encoding="utf-8"), data) for path in PAGES]
    return {page.path: text for page in pages if (text := page.written()) != page.text}


def write_pages(root: Path) -> None:
    data = report_data.load(root)
    for name in outdated_plots(root, data):
        plot, path = PLOTS[name], root / "docs/figures" / name
        if not (stamp := plot_stamp(plot, data)):
            path.unlink()
            continue
        with tempfile.TemporaryDirectory() as directory:
            drawn = Path(directory, name)
            plot.draw(drawn, {figure: data[figure].record for figure in plot.figures})
            if not drawn.exists():
                raise Refusal(f"{name} needs gnuplot. Install gnuplot-nox, and run report.sh --pages")
            report_data.write(path, drawn.read_text(encoding="utf-8").rstrip() + "\n" + stamp)
    for path, text in outdated_pages(root, data).items():
        report_data.write(root / path, text)


def lacking(root: Path, part: str, commit: str) -> list[Figure] | None:
    """Returns the part's shown figures that `commit` has not measured, or None if it has measured none at all."""
    data = report_data.load(root)
    measured = {figure for figure, result in data.items() if figure.part == part and result.run["commit"] == commit}
    return sorted(figure for figure in SHOWN - measured if figure.part == part) if measured else None


def publish(root: Path, part: str, run: Record, records: dict[Figure, Record]) -> None:
    report_data.add_run(root, part, run, records, SHOWN)
    write_pages(root)
    print(f"{part}: published {len(records)} figures of commit {run['commit']}", flush=True)
