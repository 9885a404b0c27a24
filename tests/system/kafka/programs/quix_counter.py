# SPDX-License-Identifier: Apache-2.0
"""Counts the records of each key of `words` into `counts`, exactly once. Takes the brokers and a state directory."""

import sys

from quixstreams import Application, State


def count(_: object, state: State) -> int:
    total: int = state.get("count", 0) + 1
    state.set("count", total)
    return total


app = Application(
    broker_address=sys.argv[1],
    state_dir=sys.argv[2],
    consumer_group="counter",
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    commit_interval=0.2,
)
app.dataframe(app.topic("words")).apply(count, stateful=True).to_topic(app.topic("counts"))
app.run()
