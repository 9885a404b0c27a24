# SPDX-License-Identifier: Apache-2.0
"""Servers, clusters, loads, faults and metrics for the tests and benchmarks that run the real executable.

Each folder of programs has a symbolic link `lib` to this package, so a program finds it from any directory.
Programs share code only through this package, and never import each other.
"""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A long run is the same test with a larger factor, which multiplies its kills, seeds and sizes.
SCALE = int(os.environ.get("TEST_SCALE", "1"))

# Tests start ZooKeeper, bookies and Maven with the code of scripts/cluster.sh: the package local_cluster.
sys.path.append(str(ROOT / "scripts"))
