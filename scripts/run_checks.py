# SPDX-License-Identifier: Apache-2.0
"""Installs and builds what the chosen checks need, and runs them. docs/internals/testing.md describes the labels.

TEST_SCALE=10 multiplies the seeds, kills and sizes of the checks by ten.
Exits with 0 only if no check has failed. build/logs/costs.txt has the CPU seconds and the seconds of each check.
"""

import argparse
import fnmatch
import json
import math
import os
import re
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parent.parent
BUILD = ROOT / "build/release"
LOGS = ROOT / "build/logs"
COSTS = LOGS / "costs.txt"
PASSES = LOGS / "passes.json"
# CPU seconds for installing, compiling and running, once the executable and the earlier labels are built.
BUDGETS = {"smoke": 650, "always": 4400, "rotating": 2 * 4 * 3600}
SCALE = int(os.environ.get("TEST_SCALE", "1"))
PROCESSORS = os.process_cpu_count() or 1
# The needs that no script can install.
MACHINE = {"root": os.geteuid() == 0, "docker": shutil.which("docker"), "micromamba": shutil.which("micromamba")}


@dataclass(frozen=True)
class Check:
    name: str
    label: str
    cost: float
    builds: frozenset[str]
    needs: frozenset[str]

    def lacks(self) -> list[str]:
        return sorted(need for need in self.needs if not MACHINE.get(need, True))


@dataclass
class Results:
    passed: list[str] = field(default_factory=list)
    partly: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)  # with the end of the output


def script(name: str, *arguments: str) -> None:
    if subprocess.run([ROOT / "scripts" / name, *arguments]).returncode != 0:
        sys.exit(f"== {name} has failed, so the checks cannot run")


def registered() -> list[Check]:
    listing = subprocess.check_output(["ctest", "--test-dir", BUILD, "--show-only=json-v1"])
    checks = []
    for test in json.loads(listing)["tests"]:
        has = {one["name"]: one["value"] for one in test["properties"]}
        builds, needs = (frozenset(has.get(name, "").split(";")) - {""} for name in ("BUILDS", "NEEDS"))
        checks.append(Check(test["name"], has["LABELS"][0], has.get("COST", 0) * SCALE, builds, needs))
    return checks


def prepare(checks: list[Check], results: Results) -> None:
    """Compiles while the packages download. A failure counts, but leaves the other checks their verdicts."""
    groups = sorted({need for check in checks for need in check.needs} - MACHINE.keys())
    targets = sorted({target for check in checks for target in check.builds})
    with subprocess.Popen([ROOT / "scripts/install-tests.sh", "smoke", *groups]) as installer:
        if targets and subprocess.run([ROOT / "scripts/build.sh", "release", "-k0", *targets]).returncode != 0:
            results.failed["build.sh"] = f"{LOGS}/build-release.log has the compiler's errors."
    if installer.returncode != 0:
        results.failed["install-tests.sh"] = "Its message is above, before the first check."


def run_ctest(checks: list[Check], jobs: int, results: Results) -> None:
    names, report = LOGS / "chosen.txt", LOGS / "ctest.xml"
    names.write_text("".join(f"{check.name}\n" for check in checks))
    report.unlink(missing_ok=True)
    timeout = max(1500 * SCALE, 3 * max(check.cost for check in checks))
    command = ["ctest", f"--test-dir={BUILD}", f"-j{jobs}", "--timeout", str(timeout), "--tests-from-file", str(names)]
    output = ["--output-on-failure", "--no-label-summary", "--test-output-truncation", "head", "--output-junit"]
    subprocess.run([*command, *output, report], env=os.environ | {"TEST_COSTS": str(COSTS)})
    cases = {case.get("name"): case for case in ElementTree.parse(report).iter("testcase")}
    passes = last_passes()
    for name in (check.name for check in checks):
        said = cases[name].findtext("system-out", "")
        if cases[name].get("status") == "run":
            results.passed.append(name)
            passes[name] = time.time()
            if re.search(r"^(OK \(skipped=|\[  SKIPPED \])", said, re.MULTILINE):
                results.partly.append(name)
        elif cases[name].find("skipped[@message='SKIP_REGULAR_EXPRESSION_MATCHED']") is not None:
            results.skipped.append(name)
        else:
            results.failed[name] = "\n".join(said.splitlines()[-30:])
    PASSES.write_text(json.dumps(passes, indent=1))


def run(checks: list[Check], results: Results) -> None:
    """Runs the simulations and the other C++ programs first. Their verdicts do not depend on the machine's load."""
    prepare(checks, results)
    programs = [check for check in checks if check.name.startswith(("program.", "link."))]
    # A test of real servers waits for about half of its time. The limit spares the memory of large machines.
    servers = [check for check in checks if check not in programs]
    for some, jobs in ((programs, PROCESSORS + 1), (servers, min(2 * PROCESSORS, 16))):
        if some:
            run_ctest(some, jobs, results)


def last_passes() -> dict[str, float]:
    return dict(json.loads(PASSES.read_text())) if PASSES.exists() else {}


def fitting(waiting: list[Check], seconds: float) -> list[Check]:
    """Returns the first checks whose costs fit. Few checks can use more than two processors."""
    chosen, left = [], seconds * min(PROCESSORS, 2)
    for check in waiting:
        if check.cost <= left:
            chosen.append(check)
            left -= check.cost
    return chosen


def cpu_seconds() -> float:
    return os.times().children_user + os.times().children_system


def summarise(results: Results, unreached: list[Check]) -> None:
    for name, said in results.failed.items():
        print(f"== FAILED: {name}\n{said}")
    costs = sorted(map(str.split, COSTS.read_text().splitlines()), key=lambda words: -float(words[0]))
    # Nobody can open the logs of continuous integration afterwards.
    for cpu, seconds, name in costs if os.environ.get("CI") else costs[:10]:
        if float(cpu) >= 1:
            print(f"== cost: {cpu:>6} s of CPU, {seconds:>4} s, {name}")
    for reason, names in (
        ("cannot run on this machine", results.skipped),
        ("with cases that this machine cannot run", results.partly),
        ("left for a later run", [check.name for check in unreached]),
        ("failed", list(results.failed)),
    ):
        if names:
            print(f"== {reason}: {' '.join(names) if len(names) <= 40 else f'{len(names)} checks'}")


def main() -> int:
    parser = argparse.ArgumentParser("test.sh", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("chosen", nargs="*", default=["smoke"], help="labels, or names such as 'system.kafka_*'")
    parser.add_argument("--minutes", type=float, default=math.inf, help="run the oldest passes for about this long")
    parser.add_argument("--list", action="store_true", help="only print each check with its label, cost and needs")
    options = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]

    began = time.monotonic()
    script("install-build.sh")
    script("build.sh", "release", "build.ninja" if options.list else "millrace")
    every, chosen = registered(), set()
    for word in options.chosen:
        matches = {check for check in every if word == check.label or fnmatch.fnmatchcase(check.name, word)}
        if not matches:
            parser.error(f"'{word}' is neither a label nor a check. The labels are {', '.join(BUDGETS)}.")
        chosen |= matches
    passes = last_passes()
    waiting = sorted(chosen, key=lambda check: (passes.get(check.name, 0), check.cost, check.name))
    if options.list:
        for check in waiting:
            print(f"{check.name:40} {check.label:8} {check.cost:5.0f} s", *sorted(check.needs))
        print(f"{len(waiting)} checks, {sum(check.cost for check in waiting):.0f} s")
        return 0

    COSTS.write_text("")
    results = Results(skipped=[f"{check.name} ({', '.join(check.lacks())})" for check in waiting if check.lacks()])
    waiting = [check for check in waiting if not check.lacks()]
    cpu_before, end = cpu_seconds(), time.monotonic() + 60 * options.minutes
    while batch := fitting(waiting, end - time.monotonic()):
        run(batch, results)
        waiting = [check for check in waiting if check not in batch]

    summarise(results, waiting)
    budget = sum(BUDGETS.get(word, 0) for word in set(options.chosen)) * SCALE
    against = f" of a budget of {budget} s" if budget else ""
    print(f"== CPU time: {cpu_seconds() - cpu_before:.0f} s{against}, after {cpu_before:.0f} s for the executable")
    print(f"== time on the clock: {(time.monotonic() - began) / 60:.0f} min")
    print(f"{len(results.passed)} passed, {len(results.failed)} failed")
    return 1 if results.failed else 0


if __name__ == "__main__":
    sys.exit(main())
