# SPDX-License-Identifier: Apache-2.0
"""Flink's own Kafka connector reads a topic, and writes and reads upserts, while each node dies in turn."""

import json
import unittest
from pathlib import Path

from lib.kafka import JAVA
from lib.kafka_programs import ACCOUNTS, SOURCES, ProgramCase, jars, newest, order


def totals_after(count):
    """Returns each account's row after each of its orders."""
    rows = {}
    for number in range(count):
        account, ids = order(number)[0], range(number % ACCOUNTS, number + 1, ACCOUNTS)
        rows.setdefault(account, []).append({"account": account, "orders": len(ids), "ids": sum(ids)})
    return rows


def rows_in(records):
    """Returns each account's rows, without tombstones."""
    rows = {}
    for record in records:
        if record.value is not None:
            rows.setdefault(record.key, []).append(json.loads(record.value))
    return rows


class FlinkTest(ProgramCase):
    def catch_up(self):
        wanted = self.orders.count // ACCOUNTS + 2

        def has_reached():
            rows = rows_in(self.even.poll()).values()
            return sum(account[-1]["orders"] >= wanted for account in rows) == ACCOUNTS

        self.flink.wait_for(has_reached, f"{wanted} orders of each account")

    def test_upserts_follow_every_record(self):
        java = [*JAVA, "-Xmx512m", f"-Djava.io.tmpdir={self.directory}", "-cp", f"{jars('flink')}/*"]
        self.start_cluster()
        for topic in ("totals", "even"):
            self.add_topic(topic, 3, {"cleanup.policy": "compact"})
        self.orders, self.even = self.start_orders(), self.tail("even")
        script = Path(self.path("totals.sql"))
        script.write_text((SOURCES / "flink/totals.sql").read_text().replace("BROKERS", self.brokers))
        self.flink = self.program("flink", [*java, SOURCES / "flink/RunSql.java", script])
        self.catch_up()
        self.lose_each_node(self.catch_up)

        # Half of the accounts end with a tombstone.
        self.orders.stop()
        while self.orders.count % ACCOUNTS != ACCOUNTS // 2:
            self.orders.step()
        self.orders.finish()
        totals = totals_after(self.orders.count)
        last = {account: rows[-1] for account, rows in totals.items() if len(rows) % 2 == 0}
        self.flink.wait_for(
            lambda: {key: json.loads(row) for key, row in newest(self.even.poll()).items()} == last, "the last upsert"
        )
        self.flink.wait_for(lambda: self.committed_orders("totals") == self.orders.count, "the last commit")
        # The job never restarted and its producers are idempotent, so no row may repeat.
        self.assertEqual(rows_in(self.read("totals")), totals)
        self.assertEqual(rows_in(self.read("even")), {account: rows[1::2] for account, rows in totals.items()})


if __name__ == "__main__":
    unittest.main()
