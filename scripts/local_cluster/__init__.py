# SPDX-License-Identifier: Apache-2.0
"""A cluster of processes on one machine. scripts/cluster.sh is the entry."""


class ClusterError(Exception):
    """A failure whose message tells the user what to do."""
