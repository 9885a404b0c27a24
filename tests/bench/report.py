#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""report.py OUT_DIRECTORY [PART...]: runs the benchmarks of docs/internals/benchmarks.md.

Runs the parts one after the other, by default all, and writes these files into OUT_DIRECTORY:

    figures.md      scenario, figure, median, spread, target, whether it is met
    samples.jsonl   every round's value, as it came
    PART.log        what each program printed

--quick runs short versions that test the report itself, and their figures mean nothing. The benchmarks need 30 GB of
disk (8 with --quick) below OUT_DIRECTORY or --work, and remove their data at the end. A whole run should take under an
hour on two cores. Run it through report.sh, which builds first, or set MILLRACE to an executable in a build directory.

With --publish, each finished part replaces its data in docs/figures/data, and so its figures in the README and the
manual. It does not start if the machine cannot run a chosen part, and a part fails if it lacks a figure that the pages
show. --pages measures nothing, and takes no OUT_DIRECTORY.
"""

import argparse
import datetime
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import contained
import report_data
import report_pages
from bench_server import MILLRACE, load_program, machine, version
from figures import machine_text, number, read_samples, summed_up, target_text, verdict
from process import machine_cpu_seconds
from report_data import Refusal

from lib import ROOT, namespaces
from lib.history import CHECK_HISTORY

HERE = os.path.dirname(os.path.abspath(__file__))
GIGABYTE = 10**9
DISK_BYTES = 30 * GIGABYTE
QUICK_DISK_BYTES = 8 * GIGABYTE
ROUNDS_MIN = 3
# The machine is busy if other work takes this share of a core in each of some seconds.
BUSY_CORES = 0.2
BUSY_SECONDS = 10
# A part that takes longer than this for each round hangs. The longest one needs less than half of it.
ROUND_MINUTES_MAX = 15
JAVA = ("java", "mvn")
KAFKA = (*JAVA, "kcat")


class Part(NamedTuple):
    """One run of a measuring program, with its arguments, and those that a quick report adds."""

    name: str
    program: str
    whole: str = ""
    quick: str = ""
    needs: tuple[str, ...] = ()
    is_isolated: bool = False
    # One round suffices for a part that counts bytes.
    runs_once: bool = False

    def obstacle(self) -> str | None:
        """Returns why the part cannot run on this machine."""
        if missing := [os.fspath(tool) for tool in self.needs if not shutil.which(tool)]:
            return f"this machine lacks {' and '.join(missing)}"
        return namespaces.obstacle() if self.is_isolated else None

    def command(self, directory: str, samples: str, arguments: argparse.Namespace) -> list[str]:
        # Some programs need the tests' packages.
        python = shutil.which(ROOT / "build/venv/bin/python") or sys.executable
        command = [os.fspath(python), "-B", os.path.join(HERE, self.program + ".py"), directory, "--json", samples]
        command += ["--rounds", str(1 if self.runs_once else arguments.rounds)]
        return command + f"{self.whole} {self.quick if arguments.quick else ''}".split()

    def labelled(self, sample: dict) -> dict:
        """Several programs have a scenario such as `rate`, so the report puts the part's name before it."""
        return {**sample, "scenario": f"{self.name}: {sample['scenario']}"}


# All parts together must stay under an hour; docs/internals/benchmarks.md lists their times.
PARTS = [
    Part("server", "client_bench", quick="--scale 0.02"),
    Part("kafka-cluster", "kafka_bench", "defaults read kill", "--cold --seconds 3", KAFKA, is_isolated=True),
    Part("kafka-server", "kafka_bench", "rate --nodes 1 --seconds 15", "--cold --seconds 1", KAFKA, is_isolated=True),
    Part("replay", "replay_bench", quick="--megabytes 50 --partitions 16", needs=("kcat",)),
    Part("bytes", "bytes_bench", quick="--megabytes 5 --windows 1", needs=KAFKA, is_isolated=True, runs_once=True),
    Part("elastic", "flink_bench", needs=JAVA, is_isolated=True),
    Part("failover", "failover_bench", needs=(*JAVA, CHECK_HISTORY), is_isolated=True),
    Part("queues", "queue_bench", quick="--millions 1", needs=KAFKA),
    Part(
        "state",
        "state_bench",
        "cost rate --millions 4",
        "--millions 1 --cost-millions 1",
        (*KAFKA, load_program("state")),
    ),
]
NAMES = [part.name for part in PARTS]


def parse(words=None):
    parser = argparse.ArgumentParser(
        prog="report.sh", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("out", nargs="?", metavar="OUT_DIRECTORY", help="new or empty")
    parser.add_argument("parts", nargs="*", metavar="PART", help=" ".join(NAMES))
    parser.add_argument(
        "--rounds", type=int, help=f"at least {ROUNDS_MIN}, unless --quick; default {ROUNDS_MIN}, with --quick 1"
    )
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--work", metavar="DIRECTORY", help="on the disk that is measured; default OUT_DIRECTORY")
    parser.add_argument("--check", action="store_true", help="only look whether arguments and disk are right")
    parser.add_argument("--publish", action="store_true", help="write the figures into the README and the manual")
    parser.add_argument("--pages", action="store_true", help="only write the pages again from their data")
    arguments = parser.parse_intermixed_args(words)
    if arguments.quick and arguments.publish:
        parser.error("the figures of a --quick run mean nothing, so they cannot be published")
    if arguments.pages:
        if arguments.out:
            parser.error("--pages takes no OUT_DIRECTORY")
        return arguments
    if not arguments.out:
        parser.error("OUT_DIRECTORY is missing")
    if unknown := set(arguments.parts) - set(NAMES):
        parser.error(f"no part '{unknown.pop()}'; there are {', '.join(NAMES)}")
    if arguments.rounds is None:
        arguments.rounds = 1 if arguments.quick else ROUNDS_MIN
    if arguments.rounds < (1 if arguments.quick else ROUNDS_MIN):
        parser.error(f"--rounds {arguments.rounds}: medians need at least {ROUNDS_MIN} rounds")
    if os.path.exists(arguments.out) and (not os.path.isdir(arguments.out) or os.listdir(arguments.out)):
        parser.error(f"'{arguments.out}' exists and is not an empty directory")
    if arguments.work and not os.path.isdir(arguments.work):
        parser.error(f"--work '{arguments.work}' is not a directory")
    try:
        os.makedirs(arguments.out, exist_ok=True)
    except OSError as error:
        parser.error(f"cannot make '{arguments.out}': {error.strerror}")
    arguments.work = arguments.work or arguments.out
    needed = QUICK_DISK_BYTES if arguments.quick else DISK_BYTES
    free = shutil.disk_usage(arguments.work).free
    if free < needed:
        parser.error(f"'{arguments.work}' has {free // GIGABYTE} GB free; this needs {needed // GIGABYTE} GB there")
    if not arguments.check and not os.access(MILLRACE, os.X_OK):
        parser.error(f"there is no program {os.path.normpath(MILLRACE)}; build it first")
    return arguments


def run_part(part, arguments, directory):
    """Runs the part. Returns its samples, and the reason why it has none, or None."""
    if reason := part.obstacle():
        return [], f"{part.name}: {'FAILED' if arguments.publish else 'left out'}, because {reason}"
    begin = time.monotonic()
    samples_path = os.path.join(directory, "samples.jsonl")
    print(f"{part.name} ...", end="", flush=True)
    log_path = os.path.join(arguments.out, part.name + ".log")
    minutes = ROUND_MINUTES_MAX * max(arguments.rounds, ROUNDS_MIN)
    with open(log_path, "wb") as log:
        code = contained.run(part.command(directory, samples_path, arguments), log, 60 * minutes)
    print(f" {time.monotonic() - begin:.0f} s", flush=True)
    # The samples of an incomplete run would distort the medians. The log has them.
    samples = read_samples(samples_path) if code == 0 and os.path.exists(samples_path) else []
    for name in os.listdir(directory):
        path = os.path.join(directory, name)
        shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)
    if not samples:
        how = {None: f"to end in {minutes} minutes", 0: "to give any figure"}.get(code, f"with exit code {code}")
        return [], f"{part.name}: FAILED {how}, see {part.name}.log"
    return list(map(part.labelled, samples)), None


def busy_cores() -> float:
    """Returns 0 once the machine is idle for a second, or else the cores that other work takes."""
    os.sync()
    for _ in range(BUSY_SECONDS):
        before = machine_cpu_seconds()
        time.sleep(1)
        if (cores := machine_cpu_seconds() - before) < BUSY_CORES:
            return 0
    return cores


def check_parts(parts: list[Part]) -> None:
    """A run takes long, so it names all obstacles at its start."""
    if lines := [f"  {part.name}: {reason}" for part in parts if (reason := part.obstacle())]:
        raise Refusal("\n".join(["some parts cannot run:", *lines, "Remove the causes, or name only other parts"]))


def measure_parts(root: Path, arguments: argparse.Namespace, directory: str, report: dict) -> Iterator[dict]:
    """Yields the samples of the chosen parts, and adds to the report's notes."""

    def note(text: str) -> None:
        print(text, flush=True)
        report["notes"].append(text)

    commit = report_data.code_commit(root) if arguments.publish else ""
    parts = [part for part in PARTS if part.name in (arguments.parts or NAMES)]
    if arguments.publish:
        check_parts(parts)
    for part in parts:
        if cores := 0 if arguments.quick else busy_cores():
            note(f"{part.name}: the machine is busy; other work takes {cores:.1f} cores")
        samples, failure = run_part(part, arguments, directory)
        yield from samples
        if failure:
            note(failure)
        elif arguments.publish and samples:
            report_data.check_clean(root, arguments.out, directory)
            if report_data.code_commit(root) != commit:
                raise Refusal(f"the tree has left commit {commit} during the part '{part.name}'")
            date = datetime.date.today().isoformat()
            run = {"commit": commit, "date": date, "machine": report["machine"], "busy": bool(cores)}
            records = report_data.records_of(part.name, samples)
            if lacking := report_pages.lacking(root, part.name, records):
                note(f"{part.name}: FAILED to give {'; '.join(f'{one.scenario} {one.name}' for one in lacking)}")
            else:
                report_pages.publish(root, part.name, run, records)


def markdown(report):
    where = report["machine"]
    lines = [
        f"{report['version']}, {report['date']}: {machine_text(where)}; {report['rounds']} rounds."
        + (" A quick run: its figures say nothing." if report["quick"] else ""),
        "",
        "| scenario | figure | median | spread | target | |",
        "| --- | --- | --- | --- | --- | --- |",
    ]
    for figure in report["figures"]:
        spread = f"{number(figure['least'])} to {number(figure['most'])}" if figure["rounds"] > 1 else ""
        lines.append(
            f"| {figure['scenario']} | {figure['figure']} | {number(figure['median'])} | {spread} | "
            f"{target_text(figure['target'])} | "
            f"{verdict(figure['met'])} |"
        )
    lines += ["", "What the machine gives:", "", "| limit | figure |", "| --- | --- |"]
    lines += [f"| {name} | {value:,} |" for name, value in where["limits"].items()]
    if report["notes"]:
        lines += [""] + [f"- {note}" for note in report["notes"]]
    return "\n".join(lines) + "\n"


def main(arguments, root=ROOT):
    if arguments.pages:
        report_pages.write_pages(root)
        return 0
    if arguments.publish:
        report_data.check_clean(root, arguments.out, arguments.work)
    if arguments.check:
        return 0
    if arguments.publish:
        report_data.check_executable(root, version())
        # An interrupted run may have left the pages behind their data.
        report_pages.write_pages(root)
    samples = os.path.join(os.path.abspath(arguments.out), "samples.jsonl")
    notes, begin = [], time.monotonic()
    with (
        open(samples, "w", buffering=1, encoding="utf-8") as file,
        tempfile.TemporaryDirectory(dir=os.path.abspath(arguments.work), prefix="report-") as directory,
    ):
        report = {
            "version": version(),
            "date": datetime.date.today().isoformat(),
            "quick": arguments.quick,
            "rounds": arguments.rounds,
            "machine": machine(directory),
            "notes": notes,
        }
        for sample in measure_parts(root, arguments, directory, report):
            file.write(json.dumps(sample) + "\n")
    figures = summed_up(read_samples(samples))
    report.update(figures=figures)
    with open(os.path.join(arguments.out, "figures.md"), "w", encoding="utf-8") as file:
        file.write(markdown(report))
    missed = sum(1 for figure in figures if figure["met"] is False)
    print(
        f"{len(figures)} figures, {sum(1 for figure in figures if figure['met'])} targets met and {missed} "
        f"missed, in {(time.monotonic() - begin) / 60:.0f} minutes: {arguments.out}/figures.md"
    )
    # These notes have scrolled out of sight during the run.
    for note in notes:
        if "FAILED" in note or "left out" in note:
            print(note, file=sys.stderr)
    return 1 if any("FAILED" in note for note in notes) else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("report.sh: terminated."))
    try:
        sys.exit(main(parse()))
    except Refusal as refusal:
        sys.exit(f"report.sh: cannot publish: {refusal}.")
