# SPDX-License-Identifier: Apache-2.0
"""A control group with a limit on memory, and without swap."""

import unittest
from pathlib import Path


class ControlGroup:
    """Lies below the group of this process, and skips the test where it may not. Give `prefix` to a server."""

    def __init__(self, name: str, limit_bytes: int) -> None:
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        if "memory" in own:
            self.path = Path(f"/sys/fs/cgroup/memory{own['memory']}", name)
            limit, swap = "memory.limit_in_bytes", ("memory.swappiness", "0")
        else:
            self.path = Path(f"/sys/fs/cgroup{own.get('', '/')}", name)
            limit, swap = "memory.max", ("memory.swap.max", "0")
        try:
            self.path.mkdir()
        except OSError as error:
            raise unittest.SkipTest(f"cannot make a control group: {error}") from error
        if not (self.path / limit).exists():
            self.close()
            raise unittest.SkipTest(f"{self.path.parent} does not pass the memory controller on")
        (self.path / limit).write_text(str(limit_bytes))
        if (self.path / swap[0]).exists():
            (self.path / swap[0]).write_text(swap[1])
        self.prefix = ("sh", "-ec", 'echo $$ >"$0"; exec "$@"', str(self.path / "cgroup.procs"))

    def close(self) -> None:
        self.path.rmdir()
