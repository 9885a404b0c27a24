# SPDX-License-Identifier: Apache-2.0
"""Tests how the report and the comparisons evaluate their measurements."""

import contextlib
import importlib
import io
import itertools
import os
import subprocess
import sys
import tempfile
import unittest
from types import SimpleNamespace
from unittest import mock

import compare_bench
import contained
import report
from figures import BenchParser, Figures, judge, read_samples, rotated, summed_up
from warming import Warmth, warm_up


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
            [("B13", "cost", 2.0, 1.0, 3.0, 3, False), ("B2", "latency", 20.0, 10.0, 30.0, 3, None)],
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


class PartsTest(unittest.TestCase):
    def test_the_report_runs_every_benchmark(self):
        programs = {name.removesuffix(".py") for name in os.listdir(report.HERE) if name.endswith("_bench.py")}
        # One needs a second executable, and the other gives no figures.
        self.assertEqual(programs - {part.program for part in report.PARTS}, {"compare_bench", "year_bench"})

    def test_every_benchmark_accepts_its_command_lines(self):
        class Accepted(Exception):
            pass

        def stopping(parse):
            def parse_and_stop(*words):
                parse(*words)
                raise Accepted

            return parse_and_stop

        for part, quick in itertools.product(report.PARTS, (False, True)):
            command = part.command("directory", "samples", SimpleNamespace(quick=quick, rounds=5))
            with (
                self.subTest(part.name, quick=quick),
                mock.patch("sys.argv", command[2:]),
                mock.patch.object(BenchParser, "parse", stopping(BenchParser.parse)),
                self.assertRaises(Accepted),
            ):
                importlib.import_module(part.program).main()

    def test_a_failed_part_gives_no_samples(self):
        def run(ending):
            script = f"""echo '{{"scenario": "B1"}}' > "$0"; {ending}"""
            part = report.Part("part", "")
            with (
                mock.patch.object(
                    report.Part, "command", lambda _, _work, samples, _all: ["sh", "-c", script, samples]
                ),
                tempfile.TemporaryDirectory() as out,
                tempfile.TemporaryDirectory() as work,
            ):
                return report.run_part(part, SimpleNamespace(out=out, rounds=5, publish=False), work)

        self.assertEqual(run("exit 0"), ([{"scenario": "part: B1"}], None))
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
        samples = [{"scenario": "B1", "figure": "million e/s, Java client", "value": 0.5}]
        samples += [{"scenario": "B12", "figure": "lost, doubled and reordered", "value": 0, "at_most": 0}]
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


class WarmingTest(unittest.TestCase):
    def warm(self, cpu_times):
        turns = ((10, (cpu,)) for cpu in cpu_times)
        with contextlib.redirect_stdout(io.StringIO()):
            return warm_up("a client", lambda: next(turns))

    def test_a_first_turn_may_be_too_short_to_measure(self):
        self.assertEqual(self.warm([0, 4, 2, 2, 2, 2]), Warmth(events=60, gain=2, last_gain=1))

    def test_turns_that_stay_too_short_are_refused(self):
        with self.assertRaisesRegex(SystemExit, "give more --seconds"):
            self.warm(itertools.repeat(0))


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


if __name__ == "__main__":
    unittest.main()
