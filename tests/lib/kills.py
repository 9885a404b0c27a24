# SPDX-License-Identifier: Apache-2.0
"""The kill loop: a fault (faults.py) kills servers round after round, while a load uses them and checks the results."""

import os
import random
import shutil
import signal
import sys
import tempfile
import traceback
from contextlib import closing

from lib import SCALE
from lib.harness import MILLRACE


def run_seeded(name, work, parent=None):
    """Calls work(directory, chance), and returns a program's exit code. A failure keeps the directory."""
    seed = int(os.environ.get("MILLRACE_SEED", random.randrange(1 << 32)))
    print(f"{name}: MILLRACE_SEED={seed}, {MILLRACE}", flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = os.path.abspath(tempfile.mkdtemp(prefix=f"millrace-{name}-", dir=parent))
    try:
        work(directory, random.Random(seed))
    except KeyboardInterrupt:
        shutil.rmtree(directory, ignore_errors=True)
        return 130
    except Exception:
        traceback.print_exc()
        print(f"{name}: FAILED; data and logs are kept in {directory}; MILLRACE_SEED={seed}")
        return 1
    shutil.rmtree(directory, ignore_errors=True)
    print(f"{name}: passed")
    return 0


class LoadUnderKills:
    """The calls that a load gets during a kill loop. Each load adds three:

    end_round() returns a line of progress. finish() makes the last checks and returns a summary. close() ends all
    threads and processes, also after a failure.
    """

    def wait_until_running(self):
        pass

    def begin_round(self):
        pass

    def server_goes_down(self):
        pass

    def server_is_up(self):
        pass


def kill_loop(name, new_fault, new_load, rounds=3):
    """Runs `rounds` times SCALE rounds, or as many as the program's argument says. Returns the exit code.

    new_fault(directory, chance) returns a fault, which owns the servers. new_load(address, directory, chance) returns
    a running load.
    """
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else rounds * SCALE

    def work(directory, chance):
        with (
            closing(new_fault(directory, chance)) as fault,
            closing(new_load(fault.start(), directory, chance)) as load,
        ):
            load.wait_until_running()
            for number in range(1, rounds + 1):
                load.begin_round()
                killed = fault.strike(number, load)
                print(f"  round {number} of {rounds}: {killed}; {load.end_round()}", flush=True)
            print(load.finish(), flush=True)
            fault.finish()

    return run_seeded(name, work)
