#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""estate_bench.py DIRECTORY: thousands of topics and clients.

  failover  Three nodes have 2,000 topics of ten partitions and 5,000 groups. 100 producers and 100 consumers of
            librdkafka pass 500 records a second. Each round kills the leader, and takes the longest wait of a record.
  idle      400 consumers wait on all 1,000 partitions of one server, with fetch sessions and without.

MILLRACE names the executable.
"""

import os
import sys
from pathlib import Path

from figures import BenchParser, Figures, positive

from lib import ROOT


def main() -> None:
    parser = BenchParser(__doc__, ("failover", "idle"), rounds=3)
    parser.add_argument("--topics", type=positive, default=2000, help="at least 20; default: 2000")
    parser.add_argument("--seconds", type=positive, default=6, help="of each measurement; default: 6")
    parser.add_argument("--loops", type=positive, help="default: that of the server")
    arguments = parser.parse()
    # Only this interpreter has confluent-kafka, which the loads import.
    if Path(sys.prefix).resolve() != (ROOT / "build/venv").resolve():
        os.execv(ROOT / "build/venv/bin/python", [ROOT / "build/venv/bin/python", "-B", *sys.argv])
    from estate_loads import Run

    figures = Figures(arguments.json)
    for name in arguments.scenarios:
        run = Run(arguments, figures)
        try:
            getattr(run, name)()
        finally:
            run.doCleanups()
    figures.summary()


if __name__ == "__main__":
    main()
