# SPDX-License-Identifier: Apache-2.0
"""Servers that outlive the command that started them."""

import contextlib
import fcntl
import os
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from . import ClusterError
from .ports import HOST, is_free

# A busy machine is slow, not broken. A wait ends as soon as its condition holds.
PATIENCE_SECONDS = 180
# A node needs up to a minute to pass its containers on (--leave-seconds).
STOP_SECONDS = 75

ENDED = "cluster.sh: the server ended with exit code"
# The pause keeps a broken server from using a whole core. The loop ends when the directory is gone.
RESTART_LOOP = f'while [ -e "$0.pid" ]; do "$@"; echo "{ENDED} $?"; sleep 1; done'
FAILED_STARTS_MAX = 3


def wait_for(condition: Callable[[], bool], seconds: float = PATIENCE_SECONDS, interval: float = 0.05) -> bool:
    """Returns whether the condition came true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(interval)
    return True


class Daemon:
    """A process group with a log and a pid file.

    The group inherits a lock on the pid file, and the kernel releases it when the last member ends. A file without a
    lock is stale: its number may belong to another program by now, and never gets a signal.
    """

    def __init__(self, directory: Path, name: str, ports: Sequence[int]) -> None:
        self.name = name
        self.ports = ports
        self.address = f"{HOST}:{ports[0]}"
        self.log_path = directory / f"{name}.log"
        self._directory = directory
        self._pid_path = directory / f"{name}.pid"
        self._log_begin = 0

    def pid(self) -> int | None:
        """Returns the id of the process group, or None if it does not run."""
        with contextlib.suppress(FileNotFoundError), self._pid_path.open() as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                text = file.read()
                return int(text) if text else None
        return None

    def runs(self) -> bool:
        return self.pid() is not None

    def launch(self, command: Sequence[str], *, restarts: bool = False) -> None:
        # A process that was just killed may release its lock a moment before its ports.
        wait_for(lambda: all(map(is_free, self.ports)), seconds=1)
        for port in self.ports:
            if not is_free(port):
                raise ClusterError(
                    f"{self.name} cannot listen on {HOST}:{port}: address in use. "
                    "A cluster keeps its ports, so stop the program that has this one."
                )
        if restarts:
            command = ["sh", "-c", RESTART_LOOP, self.name, *command]
        with self._pid_path.open("w") as pid_file, self.log_path.open("ab") as log:
            fcntl.flock(pid_file, fcntl.LOCK_EX)
            self._log_begin = log.tell()
            # The child writes its own pid, so an interrupt of this program cannot leave a server without one.
            subprocess.Popen(
                ["sh", "-c", 'echo $$ >"$0.pid" && exec "$@"', self.name, *command],
                cwd=self._directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=[pid_file.fileno()],
                start_new_session=True,
            )
        if not wait_for(lambda: self._pid_path.stat().st_size > 0, STOP_SECONDS, interval=0.005):
            raise self._failure("could not write its pid file")

    def log(self) -> str:
        """Returns what the server has written since launch()."""
        with self.log_path.open("rb") as log:
            log.seek(self._log_begin)
            return log.read().decode(errors="replace")

    def check_runs(self) -> None:
        if not self.runs():
            raise self._failure("has ended")

    def wait_until(self, is_ready: Callable[[], bool]) -> None:
        def look() -> bool:
            self.check_runs()
            if self.log().count(ENDED) >= FAILED_STARTS_MAX:
                raise self._failure(f"failed to start {FAILED_STARTS_MAX} times")
            return is_ready()

        if not wait_for(look):
            raise self._failure(f"is not ready after {PATIENCE_SECONDS} s")

    def wait_until_logged(self, text: str) -> None:
        self.wait_until(lambda: text in self.log())

    def send(self, number: signal.Signals) -> None:
        if pid := self.pid():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, number)

    def _failure(self, fact: str) -> ClusterError:
        # Java's stack traces would hide the reason.
        lines = [line for line in self.log().splitlines() if not line.startswith("\t")]
        return ClusterError("\n  ".join([f"{self.name} {fact}. {self.log_path} ends with:", *lines[-8:]]))


def kill(daemons: Sequence[Daemon]) -> None:
    if not _end(daemons, signal.SIGKILL):
        names = ", ".join(daemon.name for daemon in daemons if daemon.runs())
        raise ClusterError(f"kill -9 did not end {names} within {STOP_SECONDS} s. Check whether the disk hangs.")


def stop(daemons: Sequence[Daemon]) -> None:
    # A paused process handles SIGTERM only after SIGCONT.
    if not _end(daemons, signal.SIGTERM, signal.SIGCONT):
        kill(daemons)


def _end(daemons: Sequence[Daemon], *signals: signal.Signals) -> bool:
    for daemon in daemons:
        for number in signals:
            daemon.send(number)
    return wait_for(lambda: not any(daemon.runs() for daemon in daemons), STOP_SECONDS)
