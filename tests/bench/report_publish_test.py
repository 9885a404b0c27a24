# SPDX-License-Identifier: Apache-2.0
"""Tests that the pages agree with their data, and how the report publishes figures."""

import contextlib
import io
import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import report
import report_data
import report_pages
import report_targets
from figures import target_of
from report_data import Figure, Refusal, git
from report_tables import HEADLINES, TABLES

from lib import ROOT

MACHINE = {"processors": 2, "model": "m", "memory_gib": 1, "kernel": "k"}
LIMITS = {"direct_write_mb_s": 500, "fdatasync_4k_p50_us": 100}
BENCHMARKS, TARGETS = "docs/internals/benchmarks.md", "docs/internals/targets.md"


def samples_of(scenario, figure, *values, **target):
    return [{"scenario": scenario, "figure": figure, "value": value, **target} for value in values]


def shown_samples(part):
    """Three rounds of each figure that the tables show."""
    figures = {figure for table in TABLES.values() for figure in table.figures if figure.part == part}
    return [one for _, scenario, name in sorted(figures) for one in samples_of(scenario, name, 400, 512.34, 900)]


def with_target(*values):
    return shown_samples("replay") + samples_of("replay", "GETs", *values, at_most=60)


SAMPLES = {"replay": with_target(70, 50, 61), "server": shown_samples("server")}


class PagesTest(unittest.TestCase):
    def test_pages_and_plots_agree_with_their_data(self):
        data = report_data.load(ROOT)
        outdated = [*report_pages.outdated_pages(ROOT, data), *report_pages.outdated_plots(ROOT, data)]
        self.assertEqual(outdated, [], "run tests/bench/report.sh --pages")

    def test_each_target_has_a_row_of_its_own_in_plain_words(self):
        data = report_data.load(ROOT)
        rows = [line.split(" | ")[:2] for line in (ROOT / TARGETS).read_text().splitlines() if line.endswith("` |")]
        self.assertEqual(len(set(map(tuple, rows))), sum(bool(target_of(record)) for _, record in data.values()))
        self.assertNotRegex(str(rows), r"\bB\d|\be/s|ping-pong")

    def test_each_part_with_a_target_names_its_load(self):
        parts = {figure.part for figure in report_targets.targeted(report_data.load(ROOT))}
        self.assertEqual({key.partition("/")[0] for key in report_targets.LOADS}, parts)

    def test_each_part_feeds_a_page(self):
        self.assertEqual({figure.part for figure in report_pages.expected(report_data.load(ROOT))}, set(report.NAMES))

    def test_each_table_and_each_figure_stands_once(self):
        text = "".join((ROOT / page).read_text() for page in report_pages.PAGES)
        names = [name for _, name, _ in report_pages.BLOCK.findall(text) if name != "machine"]
        self.assertCountEqual(names, [*TABLES, *report_pages.PLOTS, "headlines", "origins", "targets"])
        figures = [figure for table in TABLES.values() for figure in table.figures]
        self.assertEqual(len(figures), len(set(figures)))
        self.assertLessEqual({figure.part for figure in figures}, {part.name for part in report.PARTS})

    def test_the_readme_only_repeats_figures(self):
        self.assertEqual(len(HEADLINES), 3)
        self.assertEqual({figure for fact in HEADLINES for figure in fact.figures} - report_pages.SHOWN, set())


class PublishTest(unittest.TestCase):
    """A repository with the real pages and no data. Made-up samples take the place of the benchmarks."""

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.directory / "tree"
        for page in report_pages.PAGES:
            (self.root / page).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / page, self.root / page)
        git(self.root, "init")
        self.first = self.commit("server.cc")
        self.built, self.busy, self.ran, self.samples = self.first, 0, [], dict(SAMPLES)
        self.said = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.complaints = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.obstacle = self.enterContext(mock.patch("report.Part.obstacle", return_value=None))
        self.enterContext(mock.patch("report.run_part", self.run_part))
        self.enterContext(mock.patch("report.busy_cores", lambda: self.busy))
        self.enterContext(mock.patch("report.version", lambda: f"millrace 0 (commit {self.built})"))
        self.enterContext(mock.patch("report.machine", lambda _disk: MACHINE | {"limits": LIMITS}))
        self.enterContext(mock.patch.multiple(report, DISK_BYTES=0, MILLRACE="/bin/sh"))

    def commit(self, path):
        with (self.root / path).open("a") as file:
            file.write("more\n")
        git(self.root, "add", ".")
        settings = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
        git(self.root, *settings, "commit", "--no-verify", "-m", path)
        return git(self.root, "rev-parse", "HEAD")[:12]

    def run_part(self, part, _arguments, _directory):
        self.ran.append(part.name)
        samples = self.samples[part.name]
        return samples() if callable(samples) else (samples, None)

    def report(self, *words):
        return report.main(report.parse(list(map(str, words))), self.root)

    def publish(self, *words):
        return self.report(tempfile.mkdtemp(dir=self.directory), "--publish", *words)

    def page(self, path="docs/performance.md"):
        return (self.root / path).read_text()

    def test_a_part_goes_into_data_and_page(self):
        self.assertEqual(self.publish("replay"), 0)
        run, record = report_data.load(self.root)[Figure("replay", "replay", "GETs")]
        self.assertEqual((run["commit"], record["values"]), (self.first, [70, 50, 61]))
        self.assertIn("from S3 | GETs | 61 (50 to 70) | at most 60 | **missed** |", self.page(TARGETS))
        self.assertIn(f"- Commit {self.first}, {run['date']}, on 2 processors (m)", self.page(BENCHMARKS))
        self.assertIn("100 µs: `replay` (replay; 3 rounds).\n", self.page(BENCHMARKS))
        self.assertIn("| one writer | not measured |", self.page())

    def test_a_narrow_miss_keeps_its_third_digit(self):
        self.samples["replay"] = with_target(60.2)
        self.publish("replay")
        self.assertIn("| 60.2 | at most 60 | **missed** |", self.page(TARGETS))

    def test_a_user_gets_medians_in_plain_units(self):
        self.publish("server")
        self.assertIn("acknowledged | 0.51 ms; p99 0.51 ms |\n", self.page())
        self.assertIn("one disk and 2 processors (m).\n", self.page())
        self.busy = 1.5
        self.publish("server")
        self.assertIn("(m); **the machine had other work**.\n", self.page())

    def test_an_edited_figure_is_noticed_and_written_again(self):
        self.publish("replay")
        right = self.page(TARGETS)
        (self.root / TARGETS).write_text(right.replace("| **missed** |", "| met |"))
        outdated = report_pages.outdated_pages(self.root, report_data.load(self.root))
        self.assertEqual(list(outdated), [TARGETS])
        self.report("--pages")
        self.assertEqual(self.page(TARGETS), right)

    def test_a_second_run_has_the_same_commit_while_only_the_manual_changes(self):
        self.publish("replay")
        self.commit("docs/start.md")
        (self.root / "docs/start.md").write_text("edited\n")
        self.built = f"{self.first}-dirty"
        self.assertEqual(self.publish("server"), 0)
        self.assertRegex(self.page(BENCHMARKS), rf"- Commit {self.first}.*: `replay` .*, `server` ")

    def test_another_commit_measures_again_and_keeps_the_other_parts(self):
        self.publish("replay", "server")
        self.built, self.busy = self.commit("server.cc"), 1.5
        self.publish("replay")
        self.assertIn("replay: the machine is busy; other work takes 1.5 cores", self.said.getvalue())
        self.assertRegex(self.page(BENCHMARKS), rf"- Commit {self.built}.*had other work\*\*: `replay` [^`]*\n")
        self.assertRegex(self.page(BENCHMARKS), rf"- Commit {self.first}.* 100 µs: `server` [^`]*\n")

    def test_a_part_that_fails_or_lacks_a_figure_keeps_its_data(self):
        self.publish("replay")
        before = report_data.load(self.root)
        self.built = self.commit("server.cc")
        for samples, complaint in (
            (lambda: ([], "replay: FAILED with exit code 3"), "with exit code 3"),
            (shown_samples("replay"), "to give replay GETs"),
            (SAMPLES["replay"][3:], "to give replay MB/s of plain GETs"),
        ):
            self.samples["replay"] = samples
            self.assertEqual(self.publish("replay"), 1)
            self.assertTrue(self.complaints.getvalue().endswith(f"replay: FAILED {complaint}\n"))
            self.assertEqual(report_data.load(self.root), before)

    def test_a_part_that_cannot_run_stops_the_run_at_its_start(self):
        self.obstacle.side_effect = [None, "no root", "no Java"]
        self.assertRaisesRegex(Refusal, "bytes: no root\n  queues: no Java", self.publish, "server", "bytes", "queues")
        self.assertEqual(self.ran, [])

    def test_figures_must_belong_to_one_commit(self):
        (self.root / "new.cc").touch()
        self.assertRaisesRegex(Refusal, "new.cc is not committed", self.publish, "replay")
        self.commit("new.cc")
        self.assertRaisesRegex(Refusal, "not built from this commit", self.publish, "replay")
        self.built = f"{self.commit('new.cc')}-dirty"
        self.assertRaisesRegex(Refusal, "not built from this commit", self.publish, "replay")
        self.assertEqual(self.ran, [])
        self.built = self.commit("new.cc")
        self.samples["replay"] = lambda: self.commit("bench.py") and (SAMPLES["replay"], None)
        self.assertRaisesRegex(Refusal, "has left commit", self.publish, "replay")
        self.assertEqual(report_data.load(self.root), {})

    def test_a_quick_run_is_not_published(self):
        with self.assertRaises(SystemExit), contextlib.redirect_stderr(io.StringIO()) as said:
            self.publish("--quick")
        self.assertIn("cannot be published", said.getvalue())

    def test_targets_that_no_table_chooses_are_listed_with_the_misses_first(self):
        self.samples["replay"] = samples_of("replay", "us of CPU", 2, at_most=2.5) + SAMPLES["replay"]
        self.assertEqual(self.publish("replay"), 0)
        self.assertIn("misses 1 of 2 targets", self.page(TARGETS))
        rows = [line for line in self.page(TARGETS).splitlines() if line.endswith("` |")]
        self.assertIn("| GETs |", rows[0])
        self.assertIn("| µs of CPU | 2 | at most 2.5 | met |", rows[1])

    def test_the_pages_have_a_fact_and_its_plot(self):
        samples = samples_of("flink", "seconds until the parallelism rises", 50, at_most=45)
        samples += samples_of("flink", "seconds until the stream splits", 3)
        curve = {"scenario": "flink", "figure": "seconds, load, segments and parallelism"}
        self.samples["elastic"] = [*samples, {**curve, "points": [[0, 500, 1, 1], [30, 4000, 8, 8]]}]
        self.publish("elastic")
        self.assertIn("splits after **3 s**, and its Flink job grows after 50 s.", self.page("README.md"))
        self.assertIn(f"- The part `{HEADLINES[0].figures[0].part}` is not measured.", self.page("README.md"))
        self.assertIn("](figures/flink.svg)", self.page("docs/performance.md"))
        self.assertIn(">4,000<", self.page("docs/figures/flink.svg"))
        data = report_data.load(self.root)
        self.assertEqual(report_pages.outdated_plots(self.root, data), [])
        data[Figure("elastic", *curve.values())].record["points"][1][3] = 9
        self.assertEqual(report_pages.outdated_plots(self.root, data), ["flink.svg"])
