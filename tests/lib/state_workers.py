# SPDX-License-Identifier: Apache-2.0
"""The input of the workers of tests/system/state_worker.cc, and what they must make of it."""

import collections
from collections.abc import Callable
from pathlib import Path

from lib.harness import MILLRACE

WORKER = Path(MILLRACE).absolute().parent.parent / "tests/system/millrace_state_worker"
# The client's debug lines. A commit has more batches than the client sends at once.
STAGING, STAGED = "a batch of states is staged", "a commit of states is staged"
DECIDED, APPLYING = "a commit of states is decided", "a batch of states is applied"
APPLIED, RECOVERING = "a commit of states is applied", "a batch of states is being recovered"

type States = dict[str, int]
type Outputs = dict[str, list[str]]


def line_of(number: int) -> str:
    """Keys fall silent after some seconds, so that no later change overwrites a wrong row."""
    return f"key{number // 5 + number * 7 % 401} {number}"


def plain_pass(events: int) -> tuple[States, Outputs]:
    states: States = {}
    outputs = collections.defaultdict(list)
    for line in map(line_of, range(events)):
        key, number = line.split()
        before = states.pop(key, 0)
        outputs[key].append(f"{line} {before}")
        if (after := (before * 31 + int(number)) % 1_000_003) % 11 != 0:
            states[key] = after
    return states, outputs


def results(cli: Callable[..., str]) -> tuple[States, Outputs]:
    """Returns what the server has, in the form of plain_pass()."""
    outputs = collections.defaultdict(list)
    for line in cli("read", "s/results").splitlines():
        outputs[line.split()[0]].append(line)
    rows = map(str.split, cli("table", "list", "s/states", "--prefix", "key").splitlines())
    return {key: int(state) for key, state in rows}, outputs


def wrong_keys(cli: Callable[..., str], events: int) -> list[str]:
    """Returns some keys whose state or output differs from that of a plain pass over so many events."""
    pairs = zip(plain_pass(events), results(cli), strict=True)
    return [key for wanted, found in pairs for key in wanted | found if wanted.get(key) != found.get(key)][:10]
