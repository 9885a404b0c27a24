# SPDX-License-Identifier: Apache-2.0
"""Downloads Java libraries with Maven."""

import fcntl
import shutil
import subprocess
from pathlib import Path

from . import ClusterError

DOWNLOAD_TRIES = 3


def libraries(project: Path, target: Path) -> Path:
    """Downloads what the project names, once. Returns the directory of the libraries."""
    target = target.resolve()
    directory, done = target / "lib", target / "done"
    wanted = (project / "pom.xml").read_text()
    target.mkdir(parents=True, exist_ok=True)
    with (target / "lock").open("w") as lock:
        # Two clusters may start at the same time.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not done.exists() or done.read_text() != wanted:
            # Libraries of an older version must not stay on the class path.
            done.unlink(missing_ok=True)
            shutil.rmtree(directory, ignore_errors=True)
            run(project, "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={directory}")
            done.write_text(wanted)
    return directory


def run(project: Path, *arguments: str) -> None:
    command = ["mvn", "-q", "-B", "-f", str(project / "pom.xml"), *arguments]
    # A download may fail for a moment. Maven keeps the files that it already has.
    for _ in range(DOWNLOAD_TRIES):
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode == 0:
            return
    raise ClusterError(f"Maven failed in {project}. Check the network.\n{done.stdout[-3000:]}{done.stderr[-1000:]}")
