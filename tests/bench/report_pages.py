# SPDX-License-Identifier: Apache-2.0
"""Writes the tables and plots of the README and the manual from the data in docs/figures."""

import hashlib
import json
import posixpath
import re
import statistics
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

import plots
import report_data
from figures import machine_text, short, spread, table
from report_data import Data, Figure, Record, Refusal, Result
from report_tables import HEADLINES, TABLES, Table, Text, elastic
from report_targets import targeted, targets_table

# The package lib, which the imports above load, puts scripts/ on the path.
import flink_demo

PAGES = (
    "README.md",
    "docs/performance.md",
    "docs/use/queues.md",
    "docs/internals/benchmarks.md",
    "docs/internals/targets.md",
)
BLOCK = re.compile(r"^(<!-- figures: (\S+) -->\n).*?^(<!-- end -->)$", re.MULTILINE | re.DOTALL)
UNMEASURED = Result({"commit": None}, {})


class Plot(NamedTuple):
    title: str
    figures: list[Figure]
    draw: Callable[[Path, dict[Figure, Record]], object]


def draw_flink(path: Path, records: dict[Figure, Record]) -> None:
    (record,) = records.values()
    path.write_text(flink_demo.plot([flink_demo.Sample(*point) for point in record["points"]]), encoding="utf-8")


PLOTS = {
    "queue.svg": Plot(
        "The load rises, workers join, the backlog falls, and a node dies",
        [Figure("queues", "story", "seconds, load, finished, backlog, workers and nodes")],
        lambda path, records: plots.plot_queue(path, *(record["points"] for record in records.values())),
    ),
    "flink.svg": Plot(
        "The load, the stream's segments and the job's parallelism rise and fall together",
        [elastic("seconds, load, segments and parallelism")],
        draw_flink,
    ),
}
SHOWN = {figure for each in (*TABLES.values(), *PLOTS.values()) for figure in each.figures}


def expected(data: Data) -> set[Figure]:
    """The figures that a new run must give. A target thus cannot vanish because its benchmark skips it."""
    return SHOWN | set(targeted(data))


def span(values: Iterable, text: Callable[..., str] = str) -> str:
    ordered = sorted(values)
    return " to ".join(dict.fromkeys((text(ordered[0]), text(ordered[-1]))))


def origin_lines(data: Data) -> str:
    """A line for each commit and machine, the newest first, with the scenarios that were measured there."""
    origins: dict[tuple[str, str, bool], Data] = {}
    measured = [(figure, result) for figure, result in data.items() if result.run["commit"]]
    for figure, (run, record) in sorted(measured, key=lambda each: each[1].run["date"], reverse=True):
        origin = (run["commit"], machine_text(run["machine"]), run.get("busy", False))
        origins.setdefault(origin, {})[figure] = Result(run, record)
    lines = []
    for (commit, machine, is_busy), results in origins.items():
        runs = [run for run, _ in results.values()]
        line = f"- Commit {commit}, {span(run['date'] for run in runs)}, on {machine}"
        writes, syncs = (
            span((run["machine"]["limits"][name] for run in runs), short)
            for name in ("direct_write_mb_s", "fdatasync_4k_p50_us")
        )
        line += f", with a disk that writes {writes} MB/s and syncs 4 KiB in {syncs} µs"
        line += "; **the machine had other work**" if is_busy else ""
        parts = sorted({figure.part for figure in results})
        lines.append(f"{line}: {', '.join(part_text(part, results) for part in parts)}.")
    return "\n".join(lines) or "No figure is measured yet."


def part_text(part: str, results: Data) -> str:
    own = {figure: record for figure, (_, record) in results.items() if figure.part == part}
    # A few figures of a run are measured only once, so the most frequent count decides.
    rounds = statistics.mode([len(record["values"]) for record in own.values() if "values" in record] or [1])
    scenarios = ", ".join(dict.fromkeys(figure.scenario for figure in own))
    return f"`{part}` ({scenarios}; {rounds} round{'' if rounds == 1 else 's'})"


class Page:
    def __init__(self, path: str, text: str, data: Data) -> None:
        self.path, self.text, self.data = path, text, data
        names = [name for _, name, _ in BLOCK.findall(text)]
        if unknown := set(names) - {*TABLES, *PLOTS, "headlines", "machine", "origins", "targets"}:
            raise Refusal(f"{path} asks for the figures '{unknown.pop()}', which report_tables.py does not define")
        self.figures = [figure for name in names if name in TABLES for figure in TABLES[name].figures]

    def measured(self, figures: Iterable[Figure]) -> list[Result]:
        return [self.data[figure] for figure in figures if self.data.get(figure, UNMEASURED).run["commit"]]

    def filled(self, text: Text) -> str:
        """Pages for users give medians. Those for contributors add the lowest and the highest round."""
        results = self.measured(text.figures)
        if len(results) < len(text.figures):
            return "not measured"
        rounds = [[value * text.scale for value in record["values"]] for _, record in results]
        if self.path.startswith("docs/internals/"):
            return text.pattern.format(*(spread(values, short) for values in rounds))
        return text.pattern.format(*(short(statistics.median(values)) for values in rounds))

    def table(self, layout: Table) -> str:
        return table(layout.heads, [[title, *map(self.filled, cells)] for title, *cells in layout.rows])

    def machine(self) -> str:
        runs = [run for run, _ in self.measured(self.figures)]
        if not runs:
            return "No figure is measured yet."
        processors = span(run["machine"]["processors"] for run in runs)
        models = " or ".join(sorted({run["machine"]["model"] for run in runs}))
        busy = "; **the machine had other work**" if any(run.get("busy") for run in runs) else ""
        return f"Clients and servers shared one disk and {processors} processors ({models}){busy}."

    def headline(self, fact: Text) -> str:
        results = self.measured(fact.figures)
        if len(results) < len(fact.figures) or any(run != results[0].run for run, _ in results):
            return f"- The part `{fact.figures[0].part}` is not measured."
        return f"- {self.filled(fact)}"

    def block(self, name: str) -> str:
        if name == "headlines":
            return "\n".join(map(self.headline, HEADLINES))
        if name == "machine":
            return self.machine()
        if name == "origins":
            return origin_lines(self.data)
        if name == "targets":
            return targets_table(self.data)
        if name in PLOTS:
            link = posixpath.relpath(f"/docs/figures/{name}", posixpath.dirname(f"/{self.path}"))
            return f"![{PLOTS[name].title}]({link})" if plot_stamp(PLOTS[name], self.data) else ""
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


def lacking(root: Path, part: str, records: dict[Figure, Record]) -> list[Figure]:
    """Returns the part's expected figures that a new run has not given."""
    return sorted(figure for figure in expected(report_data.load(root)) - set(records) if figure.part == part)


def publish(root: Path, part: str, run: Record, records: dict[Figure, Record]) -> None:
    report_data.replace_part(root, part, run, records.values())
    write_pages(root)
    print(f"{part}: published {len(records)} figures of commit {run['commit']}", flush=True)
