# SPDX-License-Identifier: Apache-2.0
"""The state that a cluster's directory keeps between commands."""

import dataclasses
import json
import os
from pathlib import Path

from . import ClusterError

FILE = "cluster.json"


@dataclasses.dataclass
class State:
    first_port: int
    executable: str
    node_options: list[str]
    # No node has started yet, so the cluster has no data.
    is_new: bool = False
    # Apache's bookies run beside the nodes. A file without this field is from a version that always ran them.
    bookkeeper: bool = True
    # The nodes run with --security on. It is no part of node_options, so that new options cannot drop it unnoticed.
    secure: bool = False
    # Node 1 has this Kafka port, and the other nodes the next ones. 0: they have none.
    first_kafka_port: int = 0

    @staticmethod
    def load(directory: Path) -> "State":
        path = directory / FILE
        try:
            return State(**json.loads(path.read_text()))
        except (ValueError, TypeError) as error:
            raise ClusterError(f"{path} is damaged: {error}. Correct it, or use another directory.") from error

    def save(self, directory: Path) -> None:
        # A bookie's port is part of its identity, so this file must survive a power cut.
        temporary = directory / f"{FILE}.tmp"
        with temporary.open("w") as file:
            print(json.dumps(dataclasses.asdict(self), indent=2), file=file, flush=True)
            os.fsync(file.fileno())
        temporary.replace(directory / FILE)
        descriptor = os.open(directory, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
