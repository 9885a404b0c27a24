# SPDX-License-Identifier: Apache-2.0
"""Tests how the report, the comparisons and the soak test evaluate their measurements."""

import argparse
import contextlib
import importlib
import io
import itertools
import json
import os
import subprocess
import sys
import tempfile
import unittest
from types import SimpleNamespace
from unittest import mock

import compare_bench
import contained
import controller_bench
import peers_page
import plots
import report
import report_pages
import soak
import store_bench
from figures import BenchParser, Figures, judge, read_samples, rotated, summed_up
from peers_loads import LOADS, NULL, OURS, PEERS


class FiguresTest(unittest.TestCase):
    def test_rounds_become_medians_with_their_targets(self):
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "samples.jsonl")
            for value in (3.0, 1.0, 2.0):
                figures = Figures(path)
                figures.add("B13", "cost", value, at_most=1.5)
                figures.add("B2", "latency", value * 10)
            records = summed_up(read_samples(path))
        self.assertEqual(
            [
                (one["scenario"], one["figure"], one["median"], one["least"], one["most"], one["rounds"], one["met"])
                for one in records
            ],
            [("B2", "latency", 20.0, 10.0, 30.0, 3, None), ("B13", "cost", 2.0, 1.0, 3.0, 3, False)],
        )

    def test_a_target_is_met_at_its_bound(self):
        self.assertTrue(judge(0.6, {"at_least": 0.6}))
        self.assertFalse(judge(0.59, {"at_least": 0.6}))
        self.assertTrue(judge(0, {"at_most": 0}))
        self.assertFalse(judge(1, {"at_most": 0}))


class CommandLineTest(unittest.TestCase):
    def test_no_scenario_means_all(self):
        parser = BenchParser("", ("a", "b"))
        self.assertEqual(parser.parse(["directory"]).scenarios, ["a", "b"])
        self.assertEqual(parser.parse(["directory", "--rounds", "2", "b"]).scenarios, ["b"])

    def test_bad_arguments_are_refused(self):
        for words, error in ((["c"], "no scenario 'c'; there are a, b"), (["--rounds", "0"], "must be at least 1")):
            with self.assertRaises(SystemExit), contextlib.redirect_stderr(io.StringIO()) as said:
                BenchParser("", ("a", "b")).parse(["directory", *words])
            self.assertIn(error, said.getvalue())


class SamplesTest(unittest.TestCase):
    def test_each_contender_goes_first_in_turn(self):
        self.assertEqual(["".join(rotated("abc", number)) for number in range(4)], ["abc", "bca", "cab", "abc"])

    def closed(self, has_redis):
        """Returns the figures of two rounds of `closed` on made-up samples, and the order of the servers."""
        rates, order, figures = {"store": 600, "null": 1000, "redis": 200}, [], Figures()

        def raw(kind, _load, redis, **_numbers):
            self.assertEqual(redis, kind == "redis")
            order.append(kind)
            return SimpleNamespace(events_per_second=rates[kind], p50_us=1, p99_us=2, server_us=3, client_us=4)

        bench = store_bench.StoreBench(store_bench.parser().parse(["unused", "--rounds", "2"]), "unused", figures)
        bench.server = contextlib.nullcontext
        with mock.patch("store_bench.raw", raw), mock.patch("shutil.which", return_value=has_redis):
            bench.closed()
        return figures, order

    def test_the_store_is_compared_with_its_baselines_in_each_round(self):
        figures, order = self.closed(has_redis=True)
        self.assertEqual(order, ["store", "null", "redis", "null", "redis", "store"])
        self.assertEqual(figures.samples["B3", "e/s of the null server's"], [0.6, 0.6])
        self.assertEqual(figures.samples["B3", "e/s of Redis'"], [3, 3])
        self.assertEqual(figures.targets["B3", "e/s of Redis'"], {"at_least": 1})

    def test_without_redis_its_figures_are_left_out(self):
        figures, order = self.closed(has_redis=False)
        self.assertEqual(order, ["store", "null", "null", "store"])
        self.assertEqual([name for _, name in figures.samples if "Redis" in name], [])

    def test_the_controllers_samples_become_figures_per_call(self):
        figures = Figures()
        line = json.dumps({"call": "seal", "seconds": 2, "p50_ms": 1, "p99_ms": 9, "server_cpu_seconds": 0.5})
        controller_bench.add_figures(figures, line, streams=1000)
        self.assertEqual(figures.samples["controller", "calls/s, seal"], [500])
        self.assertEqual(figures.samples["controller", "us of server CPU per call, seal"], [500])


class PartsTest(unittest.TestCase):
    def test_the_report_runs_every_benchmark(self):
        programs = {name.removesuffix(".py") for name in os.listdir(report.HERE) if name.endswith("_bench.py")}
        # compare_bench needs a second executable.
        self.assertEqual(programs - {part.program for part in report.PARTS}, {"compare_bench"})
        of_store = [part.name for part in report.PARTS if part.program == "store_bench"]
        self.assertCountEqual(of_store, store_bench.SCENARIOS)

    def test_every_benchmark_can_start(self):
        for part in report.PARTS:
            self.assertTrue(callable(importlib.import_module(part.program).main))

    def test_every_benchmark_accepts_its_command_lines(self):
        class Accepted(Exception):
            pass

        def stopping(parse):
            def parse_and_stop(*words):
                parse(*words)
                raise Accepted

            return parse_and_stop

        plain = {"peers_bench": "parse_intermixed_args", "soak": "parse_args"}
        for part, quick in itertools.product(report.PARTS, (False, True)):
            command = part.command("directory", "samples", SimpleNamespace(quick=quick, rounds=5, out="out"))
            parser = argparse.ArgumentParser if part.program in plain else BenchParser
            method = plain.get(part.program, "parse")
            with (
                self.subTest(part.name, quick=quick),
                mock.patch("sys.argv", command[2:]),
                mock.patch.object(parser, method, stopping(getattr(parser, method))),
                self.assertRaises(Accepted),
            ):
                importlib.import_module(part.program).main()

    def test_a_name_chooses_one_part_and_a_label_all_of_its_parts(self):
        for part in report.PARTS:
            self.assertEqual(report.chosen_parts([part.name]), [part])
        self.assertEqual([part.name for part in report.chosen_parts(["B3"])], ["closed", "client-closed"])
        self.assertEqual(report.chosen_parts([]), report.PARTS)

    def test_samples_are_chosen_and_labelled(self):
        def labels(names):
            samples = [{"scenario": label} for label in ("B1", "B2", "rate")]
            chosen = report.chosen_samples(report.Part("java", ["B1", "B2"], ""), samples, names)
            return [sample["scenario"] for sample in chosen]

        self.assertEqual(labels([]), ["B1", "B2", "java: rate"])
        self.assertEqual(labels(["java"]), labels([]))
        self.assertEqual(labels(["B1", "B2"]), labels([]))
        self.assertEqual(labels(["B2"]), ["B2"])

    def test_a_failed_part_gives_no_samples(self):
        def run(ending):
            part = report.Part("part", ["B1"], "")
            script = f"""echo '{{"scenario": "B1"}}' > "$0"; {ending}"""
            part.command = lambda _directory, samples, _arguments: ["sh", "-c", script, samples]
            with tempfile.TemporaryDirectory() as out, tempfile.TemporaryDirectory() as work:
                return report.run_part(part, SimpleNamespace(out=out, scenarios=[], rounds=5, publish=False), work)

        self.assertEqual(run("exit 0"), ([{"scenario": "B1"}], None))
        self.assertEqual(run("exit 3"), ([], "part: FAILED with exit code 3, see part.log"))
        self.assertEqual(run('rm "$0"'), ([], "part: FAILED to give any figure, see part.log"))
        with mock.patch("report.ROUND_MINUTES_MAX", 0):
            self.assertEqual(run("exec sleep 600"), ([], "part: FAILED to end in 0 minutes, see part.log"))


class ContainedTest(unittest.TestCase):
    def test_a_daemon_and_its_child_end_with_their_part(self):
        other = self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        script = "setsid sh -c 'sleep 600 & echo $$ $!; wait' | head -n 1 & sleep 600 & echo $!"
        with tempfile.TemporaryFile() as log:
            command = ["sh", "-c", f"({script}) | head -n 2; exit 3"]
            self.assertEqual(contained.run(command, log, 120), 3)
            log.seek(0)
            pids = log.read().decode().split()
        self.assertEqual([os.path.exists(f"/proc/{pid}") for pid in pids], [False] * 3)
        self.assertIsNone(other.poll())

    def test_a_part_ends_with_a_killed_report(self):
        program = "import contained, sys; contained.run(['sh', '-c', 'echo; exec sleep 600'], sys.stdout, 600)"
        with subprocess.Popen([sys.executable, "-Bc", program], cwd=report.HERE, stdout=subprocess.PIPE) as killed:
            killed.stdout.readline()
            killed.kill()
            # The output ends only when the part has ended too.
            self.assertEqual(killed.communicate(timeout=120)[0], b"")


class ReportTest(unittest.TestCase):
    def setUp(self):
        samples = [
            {"scenario": "B1", "figure": f"million e/s{of}, Java client", "value": value}
            for of, value in (("", 0.5), (" of the null server", 0.7))
        ]
        samples += [{"scenario": "B12", "figure": "lost, doubled and reordered", "value": 0, "at_most": 0}]
        samples += [
            {
                "scenario": "B7",
                "figure": f"append {what}, us, {count} connection{'s' if count > 1 else ''}",
                "value": count + 0.25,
            }
            for what in ("p50", "p99")
            for count in (1, 500)
        ]
        samples += [
            {"scenario": "B4", "figure": "MB/s of half the disk's", "value": value, "at_least": 0.8}
            for value in (0.5, 0.7)
        ]
        self.report = {
            "version": "millrace 0",
            "date": "today",
            "quick": False,
            "rounds": 2,
            "notes": ["java: left out"],
            "machine": {
                "processors": 2,
                "model": "m",
                "memory_gib": 1,
                "kernel": "k",
                "limits": {"ping_pong_p50_us": 11.6},
            },
            "figures": summed_up(samples),
        }

    def test_the_table_says_what_is_met(self):
        table = report.markdown(self.report)
        self.assertIn("| B12 | lost, doubled and reordered | 0 |  | at most 0 | met |\n", table)
        self.assertIn("| B4 | MB/s of half the disk's | 0.6 | 0.5 to 0.7 | at least 0.8 | missed |\n", table)
        self.assertIn("| B1 | million e/s, Java client | 0.5 |  |  |  |\n", table)
        self.assertIn("- java: left out\n", table)

    def test_plots_are_drawn_where_gnuplot_is(self):
        with tempfile.TemporaryDirectory() as directory:
            drawn = plots.plot_report(self.report, directory)
            self.assertEqual(
                sorted(os.listdir(directory)), ["connections.svg", "rates.svg", "targets.svg"] if drawn else []
            )


class PeersTest(unittest.TestCase):
    @staticmethod
    def report(*rounds):
        """Each round maps a load and a system to the figures that differ from 1."""
        ones = dict.fromkeys([*peers_page.DETAILS, "events_per_second", "client_cores", "server_cores"], 1)
        limits = {"direct_write_mb_s": 100, "fdatasync_4k_p50_us": 100}
        return {
            "version": "millrace 0",
            "options": "",
            "date": "today",
            "seconds": 1,
            "machine": {"processors": 2, "model": "m", "memory_gib": 1, "kernel": "k", "limits": limits},
            "resident_bytes": {"after the start": {"Millrace": 30e6, "Pravega": 800e6}},
            "rounds": [
                [{**ones, "load": load, "system": system, **figures} for (load, system), figures in samples.items()]
                for samples in rounds
            ],
        }

    @staticmethod
    def rates(load, ours, pravega, null, **our_figures):
        return {
            (load, "Millrace"): {"events_per_second": ours, **our_figures},
            (load, "Pravega"): {"events_per_second": pravega},
            (load, "null server"): {"events_per_second": null},
        }

    def bound(self, samples):
        return peers_page.results_of(self.report(samples))[0].bound()

    def test_ratios_come_from_within_each_round(self):
        rounds = [self.rates("java-1", ours, pravega, 100) for ours, pravega in ((10, 5), (20, 20), (30, 10))]
        page = peers_page.markdown(self.report(*rounds))
        self.assertIn("| 1 segment, Java client | 2 (1 to 3) |  |  |\n", page)
        self.assertIn("fewer than 5 rounds", page)
        self.assertIn("Other work used 100% of the processors", page)

    def test_the_bound_follows_from_the_null_server_and_the_disk(self):
        self.assertEqual(self.bound(self.rates("java-1", 80, 40, 100)), "client")
        self.assertEqual(self.bound(self.rates("java-1", 50, 40, 100, disk_mb_per_second=90)), "disk")
        self.assertEqual(self.bound(self.rates("java-1", 50, 40, 100, disk_mb_per_second=40)), "server")

    def test_a_lone_event_is_compared_by_its_latency(self):
        latencies = {"Millrace": 0.25, "Pravega": 1.0, "null server": 0.1}
        samples = {("cpp-lone", system): {"p50_ms": value} for system, value in latencies.items()}
        self.assertEqual(peers_page.results_of(self.report(samples))[0].speedups("Millrace", "Pravega"), [4])
        self.assertEqual(self.bound(samples), "client and disk")

    def test_the_cpp_client_is_compared_with_kafkas_java_client(self):
        kafka = {("java-100", "Kafka, default"): {"events_per_second": 20}}
        samples = {**self.rates("java-100", 10, 5, 10), **self.rates("cpp-100", 40, 10, 100), **kafka}
        page = peers_page.markdown(self.report(samples))
        self.assertIn("| 100 segments, Java client | 2 |  | 0.5 |\n| 100 segments, C++ client | 4 |  | 2 |\n", page)

    def test_the_target_applies_where_the_server_is_the_bound(self):
        figures = Figures()
        samples = {**self.rates("java-1", 80, 40, 100), **self.rates("cpp-1", 80, 40, 1000)}
        peers_page.add_figures(self.report(samples), figures)
        name = "speed relative to Pravega; 1 segment, {} client"
        self.assertEqual(figures.targets["B17", name.format("Java")], {})
        self.assertEqual(figures.targets["B17", name.format("C++")], {"at_least": 3})

    def test_a_whole_run_has_every_published_figure(self):
        whole = self.report({(load.name, system): {} for load in LOADS for system in (OURS, *PEERS, NULL)})
        sizes = {"Millrace": 1, "Pravega": 2, "Kafka": 3}
        whole["resident_bytes"] = {"after the start": sizes, "after the last round": sizes}
        figures = Figures()
        with contextlib.redirect_stdout(io.StringIO()):
            peers_page.add_figures(whole, figures)
        self.assertEqual({one[1:] for one in report_pages.SHOWN if one.part == "peers"} - set(figures.samples), set())


class CompareTest(unittest.TestCase):
    def test_less_throughput_and_more_cpu_are_both_worse(self):
        rounds = [((100, 2), (80, 3)), ((200, 2), (180, 4)), ((150, 2), (130, 3.5))]
        self.assertEqual(
            list(compare_bench.rows_of("rate", rounds)),
            [
                ["rate", "MB/s", "150", "130", "0.867 (0.8 to 0.9)", "WORSE"],
                ["rate", "server CPU, ms per MB", "2", "3.5", "1.75 (1.5 to 2)", "WORSE"],
            ],
        )

    def test_a_change_is_certain_only_if_every_round_shows_it(self):
        self.assertEqual(compare_bench.change([1.2, 1.1, 1.3], compare_bench.HIGHER), "better")
        self.assertEqual(compare_bench.change([1.2, 0.9, 1.3], compare_bench.LOWER), "unclear, perhaps worse")
        self.assertEqual(compare_bench.change([0.9, 0.98, 1.1], compare_bench.HIGHER), "same")
        self.assertEqual(compare_bench.change([1.2], compare_bench.HIGHER), "unclear, perhaps better")


class SoakTest(unittest.TestCase):
    @staticmethod
    def table(seconds):
        rows = [
            {
                "second": i + 1,
                "resident_bytes": 1_000_000 * i,
                "descriptors": 50,
                "threads": 9,
                "storage_bytes": 700,
                "all_bytes": 1_000,
            }
            for i in range(seconds)
        ]
        told = [
            {
                "seconds": i + 1.0,
                "events": 10,
                "latency_us": {"p50": 1, "p99": 2, "p999": 3 if i < seconds / 2 else 6, "max": 9},
            }
            for i in range(seconds)
        ]
        report_at_the_end = {
            "seconds": seconds,
            "events": 10 * seconds,
            "events_per_second": 10,
            "latency_us": told[0]["latency_us"],
        }
        return soak.joined([*rows, dict(rows[-1])], [*told, report_at_the_end])

    def test_seconds_of_server_and_writer_come_together(self):
        table = self.table(40)
        self.assertEqual(len(table), 40)
        self.assertEqual((table[0]["journal_bytes"], table[0]["storage_bytes"], table[0]["p999_us"]), (300, 700, 3))

    def test_what_climbs_and_what_gets_slower_is_seen(self):
        verdict = soak.judged(self.table(40))
        self.assertEqual((verdict["seconds"], verdict["events"], verdict["seconds_without_events"]), (40, 400, 0))
        self.assertAlmostEqual(verdict["climbs"]["resident_bytes"]["slope_per_minute"], 60_000_000)
        self.assertAlmostEqual(verdict["climbs"]["descriptors"]["slope_per_minute"], 0)
        self.assertEqual(verdict["times"]["p999_us"]["ratio"], 2)
        self.assertEqual(verdict["times"]["p50_us"]["ratio"], 1)
        json.dumps(verdict)


if __name__ == "__main__":
    unittest.main()
