# SPDX-License-Identifier: Apache-2.0
"""The commands of scripts/cluster.sh, which has checked the arguments and installed what they need."""

import contextlib
import dataclasses
import fcntl
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from . import ClusterError
from .cluster import Cluster, say
from .ports import HOST, free_block
from .state import FILE, State

BOOKKEEPER = "--bookkeeper"
KAFKA = "--kafka"
SECURITY = "--security"
EXIT_NOT_RUNNING = 3
EXIT_INTERRUPTED = 130


@contextlib.contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Lets one command at a time change the cluster."""
    with (directory / "cluster.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say(f"waiting for another command on {directory}")
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def create(directory: Path, executable: str) -> None:
    state = State(free_block(), executable, [], is_new=True)
    for name in ["storage", *(daemon.name for daemon in Cluster(directory, state).daemons)]:
        if (directory / name).exists():
            raise ClusterError(f"{directory} has '{name}', but no {FILE}. Choose a new directory for the cluster.")
    state.save(directory)


def take_security(options: list[str]) -> bool | None:
    """Removes --security from the options. Returns whether it is on, or None if nothing sets it."""
    value = os.environ.get("MILLRACE_SECURITY") or None
    while found := [option for option in options if option.partition("=")[0] == SECURITY]:
        at = options.index(found[0])
        value = options.pop(at).partition("=")[2] or (options.pop(at) if at < len(options) else "")
        if value not in ("on", "off"):
            raise ClusterError(f"{SECURITY} takes 'on' or 'off', not '{value}'.")
    return None if value is None else value == "on"


def start(directory: Path, arguments: list[str]) -> None:
    executable = os.environ["MILLRACE"]
    options = [argument for argument in arguments if argument not in (BOOKKEEPER, KAFKA)]
    secure = take_security(options)
    directory.mkdir(parents=True, exist_ok=True)
    with locked(directory):
        if not (directory / FILE).exists():
            create(directory, executable)
        before = State.load(directory)
        if before.is_new:
            Cluster(directory, before).discard_first_attempt()
            before.bookkeeper = BOOKKEEPER in arguments
            before.save(directory)
        elif BOOKKEEPER in arguments and not before.bookkeeper:
            raise ClusterError(f"the cluster in {directory} was made without {BOOKKEEPER}. Choose a new directory.")
        state = dataclasses.replace(before, executable=executable, node_options=options or before.node_options)
        if secure is not None:
            state.secure = secure
        if KAFKA in arguments and not state.first_kafka_port:
            state.first_kafka_port = free_block(taken=state.first_port)
        cluster = Cluster(directory, state)
        is_changed = dataclasses.replace(state, executable=before.executable) != before
        if is_changed and any(node.runs() for node in cluster.nodes.values()):
            raise ClusterError(f"the nodes in {directory} run with other options. Stop the cluster first.")
        cluster.start()
        # The next start must not inherit options that failed.
        state.save(directory)
    say(f"the console is at {cluster.console}")
    if state.secure:
        say(f"to act as the administrator: export MILLRACE_PROFILE={shlex.quote(str(cluster.admin_profile))}")
    print(f"ready controllers={cluster.controllers}" + (f" kafka={cluster.kafka}" if cluster.kafka else ""))


def status(cluster: Cluster) -> int:
    print(f"{'PROCESS':<11}{'STATE':<9}{'PID':<9}ADDRESSES")
    for daemon in cluster.daemons:
        pid = daemon.pid()
        labels = (
            ["controller=", "segmentstore=", "ledger=", "http=", "kafka="] if daemon in cluster.nodes.values() else [""]
        )
        addresses = " ".join(f"{label}{HOST}:{port}" for label, port in zip(labels, daemon.ports, strict=False))
        print(f"{daemon.name:<11}{'running' if pid else 'down':<9}{pid or '-':<9}{addresses}")
    print(f"\ncontrollers={cluster.controllers}\n", flush=True)
    if not any(node.runs() for node in cluster.nodes.values()):
        say("no node runs")
        return EXIT_NOT_RUNNING
    answer = cluster.ask_status("table")
    if answer.returncode != 0:
        raise ClusterError(f"the nodes report no status: {answer.stderr.strip()}")
    print(answer.stdout, end="", flush=True)
    return 0


def run(command: str, directory: Path, arguments: list[str]) -> int:
    if command == "start":
        start(directory, arguments)
        return 0
    if not (directory / FILE).exists():
        raise ClusterError(f"{directory} has no cluster. Create one with 'start'.")
    state = State.load(directory)
    state.executable = os.environ.get("MILLRACE") or state.executable
    cluster = Cluster(directory, state)
    if command == "status":
        return status(cluster)
    with locked(directory):
        if command == "kill":
            cluster.kill(int(arguments[0]))
        elif command == "restart":
            cluster.restart(int(arguments[0]))
        else:
            cluster.stop()
    return 0


def main() -> int:
    # An interrupted start cleans up, whichever signal ends it.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    command, directory, *arguments = sys.argv[1:]
    if command == "status":
        # Readers such as `head` close the pipe early.
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        return run(command, Path(directory).resolve(), arguments)
    except (ClusterError, OSError, subprocess.TimeoutExpired) as error:
        say(str(error))
        return 1
    except KeyboardInterrupt:
        say("interrupted")
        return EXIT_INTERRUPTED


if __name__ == "__main__":
    sys.exit(main())
