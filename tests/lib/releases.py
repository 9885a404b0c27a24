# SPDX-License-Identifier: Apache-2.0
"""The releases in tests/released, and comparisons with the results that they recorded."""

import glob
import os
import re
import struct
import subprocess
import tarfile
import tempfile
from unittest import mock

from lib import ROOT
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws

RELEASES = sorted(glob.glob(os.path.join(ROOT, "tests", "released", "*", "")))
# Names of commits do not sort by age. Only the last release has files of its interfaces.
FIRST_RELEASE = os.path.join(ROOT, "tests", "released", "06a9192", "")
LAST_RELEASE = os.path.join(ROOT, "tests", "released", "b7bb6ece", "")
assert {FIRST_RELEASE, LAST_RELEASE} <= set(RELEASES)
# A server would otherwise expire the offsets of an archive a week after they were committed.
TEN_YEARS = "87600h"
KEEP_OFFSETS = ("--kafka-offset-retention-seconds", TEN_YEARS)
# A class in the output of javap: its declaration, its name and its members.
JAVA_CLASS = re.compile(r"^(.*?(?:class|interface) ([\w.$]+).*) {\n((?:  .*\n)*)}\n", re.MULTILINE)


def text_of(release, name):
    with open(os.path.join(release, name), encoding="utf-8") as file:
        return file.read()


def interface(name: str) -> str:
    return text_of(LAST_RELEASE, name)


def files_of_releases(pattern):
    found = [path for release in RELEASES for path in sorted(glob.glob(release + pattern))]
    assert found, pattern
    return found


def unpack(archive, parent):
    """Returns the archive's only directory. Two releases may have archives of the same name."""
    directory = tempfile.mkdtemp(dir=parent)
    with tarfile.open(archive) as packed:
        packed.extractall(directory)
    (name,) = os.listdir(directory)
    return os.path.join(directory, name)


def bucket_of(test):
    """Starts an S3 server that ends with the test, points later commands at it, and returns boto3's Bucket."""
    # The other functions of this file must work without boto3.
    import boto3

    test.enterContext(mock.patch.dict(os.environ))
    isolate_from_aws()
    server = S3Server("moto", test.directory)
    test.addCleanup(server.close)
    url = f"http://127.0.0.1:{server.wait_until_ready().port}"
    os.environ.update(KEYS, AWS_ENDPOINT_URL=url)
    return boto3.Session(region_name="us-east-1").resource("s3", endpoint_url=url).Bucket(BUCKET)


def java_surface(package):
    """Returns what javap prints for the public classes in a package's directory, without the common prefixes."""
    files = sorted(glob.glob(f"{package}/*.class"))
    listing = subprocess.check_output(
        ["javap", "-J-XX:TieredStopAtLevel=1", "-protected", "-constants", *files], text=True
    )
    public = {found[2]: found[0] for found in JAVA_CLASS.finditer(listing) if found[1].startswith("public ")}
    # A member of an interface is public even if the interface is not.
    visible = "".join(text for name, text in public.items() if name.split("$")[0] in public)
    return re.sub(r"\b(io\.millrace(\.flink)?|java\.lang)\.", "", visible)


def java_classes(surface):
    """By each class's name: the words of its declaration, and its members."""
    found = JAVA_CLASS.findall(surface)
    assert found, surface
    return {name: (set(re.split("[ ,]+", head)), set(body.splitlines())) for head, name, body in found}


def java_breaks(released, current):
    """Lists the changes between two results of java_surface() that could break a program built for the first."""
    now = java_classes(current)
    breaks = []
    for name, (words, members) in java_classes(released).items():
        if name not in now:
            breaks.append(f"{name}: gone")
            continue
        new_words, new_members = now[name]
        if words - new_words - {"final"} or (new_words - words) & {"final", "abstract"}:
            breaks.append(f"{name}: another declaration")
        breaks += [f"{name}: gone:{member}" for member in members - new_members]
        breaks += [f"{name}: subclasses lack:{member}" for member in new_members - members if " abstract " in member]
    return breaks


def is_part_of(expected, value):
    """Whether `value` contains everything in `expected`. The current version may add more."""
    if isinstance(expected, dict):
        return isinstance(value, dict) and all(
            key in value and is_part_of(part, value[key]) for key, part in expected.items()
        )
    if isinstance(expected, list):
        return (
            isinstance(value, list)
            and len(expected) == len(value)
            and all(map(is_part_of, expected, value, strict=True))
        )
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
