# SPDX-License-Identifier: Apache-2.0
"""Builds the Java programs that use the published client."""

import fcntl
import hashlib
import os
from pathlib import Path

from local_cluster.maven import run


def build(project, target):
    """Downloads the client once, and compiles the project into the directory `target`. Returns the class path."""
    target = os.path.abspath(target)
    run(
        Path(project),
        f"-Dmillrace.build={target}",
        "package",
        "dependency:copy-dependencies",
        f"-DoutputDirectory={target}/lib",
    )
    return f"{target}/classes:{target}/lib/*"


def build_once(project: Path, target: str) -> str:
    """As build(), for a project that many tests share. Maven runs only after a file in its folder has changed."""
    files = sorted(path for path in project.rglob("*") if path.is_file())
    wanted = hashlib.sha256(b"".join(bytes(path) + path.read_bytes() for path in files)).hexdigest()
    os.makedirs(target, exist_ok=True)
    with Path(target, "built").open("a+") as record:
        fcntl.flock(record, fcntl.LOCK_EX)
        record.seek(0)
        built, _, classpath = record.read().partition(" ")
        if built != wanted:
            record.truncate(0)
            classpath = build(project, target)
            record.write(f"{wanted} {classpath}")
    return classpath
