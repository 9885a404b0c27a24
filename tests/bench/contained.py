# SPDX-License-Identifier: Apache-2.0
"""Runs a benchmark so that none of its processes outlives it. A server that stayed would disturb every later part."""

import contextlib
import ctypes
import os
import signal
import subprocess
from pathlib import Path
from typing import IO

PR_SET_CHILD_SUBREAPER = 36
CLEAN_UP_S = 15
# The benchmark gets an interrupt even if this process dies by kill -9. A background job would ignore that signal.
GUARD = ("env", "--default-signal=INT", "setpriv", "--pdeathsig", "INT")


def children() -> set[int]:
    found = set()
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int((path / "stat").read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                found.add(int(path.name))
    return found


def run(command: list[str], log: IO[bytes], seconds: float) -> int | None:
    """Returns the exit code, or None if the command has not ended in time."""
    # Orphans become children of this process, also daemons such as PostgreSQL that leave their session.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    others = children()
    # In its own session, the benchmark gets no second interrupt from the terminal while it cleans up.
    process = subprocess.Popen(
        [*GUARD, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True
    )
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        return None
    finally:
        process.send_signal(signal.SIGINT)
        with contextlib.suppress(subprocess.TimeoutExpired, KeyboardInterrupt):
            process.wait(CLEAN_UP_S)
        process.kill()
        process.wait()
        while orphans := children() - others:
            # The first process of a namespace ends only after the others, so every signal goes out before any wait.
            for pid in orphans:
                os.kill(pid, signal.SIGKILL)
            for pid in orphans:
                os.waitpid(pid, 0)
