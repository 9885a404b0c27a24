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
