# SPDX-License-Identifier: Apache-2.0
"""Builds the Java programs that use the published client."""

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
