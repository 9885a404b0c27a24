#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What security costs: the same loads against a standalone server with `security = on` and one without, in turns."""

import contextlib
import os
import tempfile

from bench_server import Server
from compare_bench import FIGURES, ClientLoads
from figures import BenchParser, Figures


def measure(secure, directory, scale):
    """Returns the figures of one new server."""
    with tempfile.TemporaryDirectory(dir=directory) as parent:
        data = os.path.join(parent, "data")
        login = ("--profile", os.path.join(data, "secrets", "admin.profile")) if secure else ()
        server = Server(data, *(("--security", "on") if secure else ()))
        with contextlib.closing(server.start()):
            loads = ClientLoads(server, scale, login=login)
            return {
                f"{load}: {figure}": value
                for load in ("rate", "lone", "bulk")
                for figure, value in zip(FIGURES[load], getattr(loads, load)(), strict=True)
            }


def main():
    parser = BenchParser(__doc__)
    parser.add_argument("--scale", type=float, default=5, help="multiplies the length of each load")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number in range(arguments.rounds):
        order = (True, False) if number % 2 else (False, True)
        done = {secure: measure(secure, arguments.directory, arguments.scale) for secure in order}
        for figure, off in done[False].items():
            figures.add("off", figure, off)
            figures.add("on / off", figure, done[True][figure] / off)
    figures.summary()


if __name__ == "__main__":
    main()
