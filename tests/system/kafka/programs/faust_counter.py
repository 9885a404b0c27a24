# SPDX-License-Identifier: Apache-2.0
"""Counts the records of each key of `words` into `counts`. Takes the brokers and a state directory.

The value 0 deletes its key's count, which leaves a tombstone in the changelog.
"""

import asyncio
import sys
from typing import Any

import faust

app = faust.App(
    "counter",
    broker=f"kafka://{sys.argv[1]}",
    datadir=sys.argv[2],
    topic_partitions=1,
    web_enabled=False,
    broker_commit_interval=0.2,
)


async def slow_down(_event: Any) -> None:
    """Faust clears its signal for a restore's end at once, so it can miss the end of a very short one."""
    await asyncio.sleep(0.05)


totals = app.Table("totals", default=int, on_changelog_event=slow_down)
counts = app.topic("counts")


async def count(words: Any) -> None:
    async for key, value in words.items():
        totals[key] += 1
        await counts.send(key=key, value=totals[key])
        if value == 0:
            del totals[key]


app.agent(app.topic("words", key_type=str))(count)
faust.Worker(app, loglevel="warning").execute_from_commandline()
