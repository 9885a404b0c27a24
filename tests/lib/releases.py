# SPDX-License-Identifier: Apache-2.0
"""The releases in tests/released, and comparisons with the results that they recorded."""

import glob
import os
import struct

from lib import ROOT

RELEASES = sorted(glob.glob(os.path.join(ROOT, "tests", "released", "*", "")))
# Names of commits do not sort by age, so a test that needs this release's data names it.
FIRST_RELEASE = os.path.join(ROOT, "tests", "released", "06a9192", "")
assert FIRST_RELEASE in RELEASES


def text_of(release, name):
    with open(os.path.join(release, name), encoding="utf-8") as file:
        return file.read()


def files_of_releases(pattern):
    found = [path for release in RELEASES for path in sorted(glob.glob(release + pattern))]
    assert found, pattern
    return found


def is_part_of(expected, value):
    """Whether `value` contains everything in `expected`. The current version may add more."""
    if isinstance(expected, dict):
        return isinstance(value, dict) and all(
            key in value and is_part_of(part, value[key]) for key, part in expected.items()
        )
    if isinstance(expected, list):
        return isinstance(value, list) and len(expected) == len(value) and all(map(is_part_of, expected, value))
    return expected == value


def split_events(read):
    events = []
    while read:
        (length,) = struct.unpack_from(">i", read)
        events.append(read[4 : 4 + length])
        read = read[4 + length :]
    return events


# This stream of the first release holds more than its policy asks for, so today's retention cuts it at once.
ABOVE_ITS_SIZE = "more/by-size"


def is_as_described(content, description):
    """Whether a stream has its recorded description. Only retention may move a start, and never below its bound."""
    expected = content["description"]
    if f"{description['scope']}/{description['stream']}" == ABOVE_ITS_SIZE:
        (was,), (now,) = expected["segments"], description["segments"]
        if was["start_offset"] <= now["start_offset"] <= was["length"] - expected["retention"]["keep_at_least_bytes"]:
            expected = {**expected, "segments": [{**was, "start_offset": now["start_offset"]}]}
    return is_part_of(expected, description)


def before_retention(stream, events):
    """Puts back the oldest events of ABOVE_ITS_SIZE, after a check that retention has kept enough."""
    if stream != ABOVE_ITS_SIZE:
        return events
    kept = sum(8 + len(event) for event in events)
    assert kept >= 20_000, f"{stream} has kept only {kept} bytes"
    return [b"%d %s" % (number, b"x" * 60) for number in range(900, int(events[0].split()[0]))] + events
