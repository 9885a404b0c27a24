# SPDX-License-Identifier: Apache-2.0
"""The command line that the benchmarks share, and their figures over the rounds of a run."""

import argparse
import json
import statistics


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


class BenchParser(argparse.ArgumentParser):
    """Parses DIRECTORY [SCENARIO...] [--rounds N] [--json FILE], as report.py passes them."""

    def __init__(self, description, scenarios=(), rounds=3):
        super().__init__(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
        self.scenarios = list(scenarios)
        self.add_argument("directory", metavar="DIRECTORY", help="on the disk to measure")
        if scenarios:
            self.add_argument("scenarios", nargs="*", metavar="SCENARIO", help=f"{', '.join(scenarios)}; default: all")
        self.add_argument("--rounds", type=positive, default=rounds, help=f"default: {rounds}")
        self.add_argument("--json", metavar="FILE", help="append each round's figures to this file, as lines of JSON")

    def parse(self, words=None):
        arguments = self.parse_intermixed_args(words)
        if self.scenarios:
            if unknown := set(arguments.scenarios) - set(self.scenarios):
                self.error(f"no scenario '{unknown.pop()}'; there are {', '.join(self.scenarios)}")
            arguments.scenarios = arguments.scenarios or self.scenarios
        return arguments


def rotated(contenders, number):
    """The order of round `number`. No contender always runs on a machine that the others have warmed up."""
    first = number % len(contenders)
    return [*contenders[first:], *contenders[:first]]


def judge(value, target):
    """Whether a value meets {"at_least": x} or {"at_most": x}; None without a target."""
    if "at_least" in target:
        return value >= target["at_least"]
    if "at_most" in target:
        return value <= target["at_most"]
    return None


def target_of(sample):
    return {bound: sample[bound] for bound in ("at_least", "at_most") if bound in sample}


def target_text(target):
    return next((f"{bound.replace('_', ' ')} {value:,g}" for bound, value in target.items()), "")


def verdict(met):
    return {None: "", True: "met", False: "missed"}[met]


def number(value):
    # From 999.5 on, three digits would need an exponent.
    if value and abs(value) < 999.5:
        return f"{value:.3g}"
    return f"{value:,.0f}"


def short(value):
    """Rounds differ too much for a third digit to mean anything on a page."""
    return number(float(f"{value:.2g}"))


def spread(values, text=number):
    """The median, followed by the lowest and the highest value if there are several."""
    if not values:
        return ""
    median = text(statistics.median(values))
    return f"{median} ({text(min(values))} to {text(max(values))})" if len(values) > 1 else median


def table(heads, rows):
    """A Markdown table."""
    return "\n".join(f"| {' | '.join(cells)} |" for cells in (heads, ["---"] * len(heads), *rows))


def machine_text(machine):
    return (
        f"{machine['processors']} processors ({machine['model']}), {machine['memory_gib']} GiB, "
        f"Linux {machine['kernel']}"
    )


class Figures:
    """Samples by scenario and name, printed as they come. With a `path`, each is also appended there as JSON."""

    def __init__(self, path=None):
        self.path = path
        self.samples = {}
        self.targets = {}

    def add(self, scenario, name, value, **target):
        print(f"  {scenario} {name}: {number(value)}", flush=True)
        self.samples.setdefault((scenario, name), []).append(value)
        self.targets[scenario, name] = target
        self.append({"scenario": scenario, "figure": name, "value": value, **target})

    def add_curve(self, scenario: str, name: str, points: list) -> None:
        """Keeps the points of a published plot."""
        self.append({"scenario": scenario, "figure": name, "points": points})

    def append(self, sample: dict) -> None:
        if self.path:
            with open(self.path, "a", encoding="utf-8") as file:
                file.write(json.dumps(sample) + "\n")

    def adder(self, scenario, suffix=""):
        """Returns add() for one scenario, with `suffix` after each name."""
        return lambda name, value, **target: self.add(scenario, name + suffix, value, **target)

    def summary(self):
        for key, samples in self.samples.items():
            median = statistics.median(samples)
            target = self.targets[key]
            words = f"target {target_text(target)}: {verdict(judge(median, target))}" if target else ""
            print(f"{key[0]} {key[1]}: median {spread(samples)} {words}".rstrip())


def read_samples(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def summed_up(samples):
    """Returns one record per figure, in the order of their first samples."""
    groups = {}
    for sample in samples:
        if "value" in sample:
            groups.setdefault((sample["scenario"], sample["figure"]), []).append(sample)
    records = []
    for (scenario, figure), group in groups.items():
        values = [sample["value"] for sample in group]
        median = statistics.median(values)
        target = target_of(group[-1])
        records.append(
            {
                "scenario": scenario,
                "figure": figure,
                "median": median,
                "least": min(values),
                "most": max(values),
                "rounds": len(values),
                "target": target,
                "met": judge(median, target),
            }
        )
    return records
