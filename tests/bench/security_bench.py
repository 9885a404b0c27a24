# SPDX-License-Identifier: Apache-2.0
"""What security costs: the same loads against a standalone server with `security = on` and one without, in turns."""

import argparse
import contextlib
import os
import tempfile

from bench_server import Server
from compare_bench import CLIENT_LOADS, FIGURES, ClientLoads
from figures import Figures

SCALE = 5


def measure(secure, directory):
    """Returns the figures of one new server."""
    with tempfile.TemporaryDirectory(dir=directory) as parent:
        data = os.path.join(parent, "data")
        login = ("--profile", os.path.join(data, "secrets", "admin.profile")) if secure else ()
        server = Server(data, *(("--security", "on") if secure else ()))
        with contextlib.closing(server.start()):
            loads = ClientLoads(server, SCALE, login=login)
            return {
                f"{load}: {figure}": value
                for load in CLIENT_LOADS
                for figure, value in zip(FIGURES[load], getattr(loads, load)(), strict=True)
            }


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", help="on the disk to measure")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--json", metavar="FILE")
    arguments = parser.parse_args()
    figures = Figures(arguments.json)
    for number in range(arguments.rounds):
        order = (True, False) if number % 2 else (False, True)
        done = {secure: measure(secure, arguments.directory) for secure in order}
        for figure, off in done[False].items():
            figures.add("off", figure, off)
            figures.add("on / off", figure, done[True][figure] / off)
    figures.summary()


if __name__ == "__main__":
    main()
