# SPDX-License-Identifier: Apache-2.0
"""A program with Kafka's transactions and its nodes get kill -9 and SIGSTOP, while its topics scale."""

import itertools
import json
import os
import signal
import time

from confluent_kafka import IsolationLevel, KafkaException, TopicPartition
from confluent_kafka.admin import OffsetSpec

from lib import SCALE
from lib.harness import MILLRACE, PATIENCE_S
from lib.kafka import NO_DELAY
from lib.kafka_programs import ACCOUNTS, PARTITIONS, ProgramCase, order
from lib.nodes import NUMBERS

ROUNDS = 3 * SCALE
# With these settings, Java's clients notice a frozen node or member sooner.
IMPATIENT = {"request.timeout.ms": 5000, "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}


def grouped(rows, field):
    groups = {}
    for row in rows:
        groups.setdefault(row[field], []).append(row)
    return groups


def rows_of(records):
    return [json.loads(record.value) for record in records]


class StormCase(ProgramCase):
    """The program reads `orders`, and writes one row of JSON with each order's id to each topic of OUTPUTS."""

    OUTPUTS = ("copies",)
    SCALED = ("orders", "copies")
    # The field of a row that is also its record's key.
    KEY = "account"
    # The group that has the program's position.
    GROUP = "copier"
    # The program may end with these codes, and then starts again.
    EXITS = ()

    def launch(self, name):
        """Returns a new instance, as a Program."""
        raise NotImplementedError

    def start_storm(self):
        self.start_cluster(*NO_DELAY)
        # The test's own clients must get past a frozen node too.
        self.settings |= {"topic.metadata.refresh.interval.ms": 1000, "socket.timeout.ms": 5000}
        self.orders = self.start_orders()
        for topic in self.OUTPUTS:
            self.add_topic(topic, PARTITIONS)
        self.tails = {topic: self.tail(topic) for topic in self.OUTPUTS}
        self.followers = {
            topic: self.millrace(f"read-{topic}", "read", f"kafka/{topic}", "--follow") for topic in self.OUTPUTS
        }
        self.names = (f"instance-{number}" for number in itertools.count(1))
        self.widths = itertools.cycle((2 * PARTITIONS, 3 * PARTITIONS, PARTITIONS))
        self.replace()

    def millrace(self, name, *arguments):
        return self.program(name, [MILLRACE, *map(str, arguments), "--controller", self.controller])

    def replace(self):
        self.instance = self.launch(next(self.names))

    def supervise(self, condition, what):
        def look():
            self.nodes.check_exits()
            return condition() or self.instance.process.poll() in self.EXITS

        while True:
            self.instance.wait_for(look, what, seconds=2 * PATIENCE_S - (time.monotonic() - self.struck_at))
            if self.instance.process.returncode not in self.EXITS:
                return
            self.instance.close()
            self.replace()
            if condition():
                return

    def has_output(self, count):
        """Says whether the first `count` orders are committed."""
        return all(set(range(count)) <= {row["id"] for row in rows_of(tail.poll())} for tail in self.tails.values())

    def catch_up(self):
        wanted = self.orders.count + ACCOUNTS
        self.supervise(lambda: self.has_output(wanted), f"{wanted} orders")

    def is_exposed(self):
        """Says whether a fault would do harm now: an open transaction has records in the output."""
        ends = {TopicPartition(self.OUTPUTS[0], index): OffsetSpec.latest() for index in range(PARTITIONS)}

        def total(level):
            return sum(one.result().offset for one in self.admin.list_offsets(ends, isolation_level=level).values())

        try:
            return total(IsolationLevel.READ_UNCOMMITTED) > total(IsolationLevel.READ_COMMITTED)
        except KafkaException:
            return False

    def freeze_if(self, condition):
        """Stops the instance, and leaves it so if the condition then holds."""
        process = self.instance.process
        process.send_signal(signal.SIGSTOP)
        if process.returncode is not None:
            return False
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        if process.poll() is None and condition():
            return True
        process.send_signal(signal.SIGCONT)
        return False

    def freeze_instance(self):
        self.supervise(lambda: self.freeze_if(self.is_exposed), "an open transaction")

    def wait_for_takeover(self, lost):
        self.nodes.wait_until_shared_by(*(number for number in NUMBERS if number != lost))

    def kill_node(self, number):
        self.supervise(self.is_exposed, "an open transaction")
        self.nodes.kill(number)
        self.catch_up()
        self.nodes.start(number)

    def kill_node_under_frozen_instance(self, number):
        self.freeze_instance()
        self.nodes.kill(number)
        self.wait_for_takeover(number)
        self.instance.process.send_signal(signal.SIGCONT)
        self.nodes.start(number)

    def freeze_node(self, number):
        """The node wakes up deposed, with requests in its sockets that the program has repeated elsewhere."""
        self.supervise(self.is_exposed, "an open transaction")
        self.nodes[number].freeze()
        self.while_node_is_frozen(number)
        self.nodes[number].thaw()
        self.nodes.wait_until_shared_by(*NUMBERS)

    def while_node_is_frozen(self, _number):
        self.catch_up()

    def kill_instance(self):
        self.freeze_instance()
        self.instance.close()
        self.replace()

    def wake_zombie(self):
        """A frozen instance goes on with its transaction after its successor has committed the same orders."""
        self.freeze_instance()
        zombie, wanted = self.instance, self.orders.count + ACCOUNTS
        self.replace()
        self.supervise(lambda: self.committed_orders(self.GROUP) >= wanted, "the successor's commit")
        zombie.process.send_signal(signal.SIGCONT)
        self.catch_up()
        zombie.close()

    def instance_faults(self):
        return [self.kill_instance, self.wake_zombie]

    def strike(self, fault, *arguments):
        """Scales the topics during the fault. Afterwards the program must commit new orders, and the scales end."""
        self.struck_at, width = time.monotonic(), next(self.widths)

        def scale(topic):
            return self.millrace(f"scale-{topic}", "stream", "scale", f"kafka/{topic}", "--segments", width)

        def has_scaled(topic):
            if scales[topic].process.poll() is None:
                return False
            if len(self.cli_json("stream", "describe", f"kafka/{topic}")["segments"]) == width:
                return True
            # The command may have lost its node.
            scales[topic] = scale(topic)
            return False

        scales = {topic: scale(topic) for topic in self.SCALED}
        fault(*arguments)
        self.catch_up()
        self.supervise(lambda: all(map(has_scaled, self.SCALED)), f"{width} segments")
        print(f"  {fault.__name__}{list(arguments)}: {time.monotonic() - self.struck_at:.0f} s", flush=True)

    def storm(self):
        """Runs the program through all faults, until it has committed every order."""
        self.struck_at = time.monotonic()
        self.catch_up()
        for turn in range(ROUNDS):
            # In three rounds, each fault meets the node of each coordinator.
            first, second, third = ((turn + step) % len(NUMBERS) + 1 for step in range(3))
            self.strike(self.kill_node, first)
            self.strike(self.kill_node_under_frozen_instance, second)
            self.strike(self.freeze_node, third)
            for fault in self.instance_faults():
                self.strike(fault)
        self.end_storm()

    def end_storm(self):
        """Stops the orders, and waits until the program has committed the last one."""
        self.struck_at = time.monotonic()
        self.orders.finish()
        self.supervise(lambda: self.has_output(self.orders.count), "the last order")
        self.supervise(lambda: self.committed_orders(self.GROUP) == self.orders.count, "the last position")
        self.supervise(
            lambda: not self.cli_json("transaction", "list", "--kafka", "kafka")["kafka_transactions"],
            "the end of all transactions",
        )
        self.instance.close()

    def check_rows(self, rows):
        """By default, the output is a copy."""
        expected = [json.loads(order(number)[1]) for number in range(self.orders.count)]
        self.check_same(rows, expected, "the output")

    def check_same(self, rows, expected, name):
        found, wanted = grouped(rows, self.KEY), grouped(expected, self.KEY)
        for key in found.keys() | wanted.keys():
            self.assertEqual(found.get(key), wanted.get(key), f"{key} in {name}")

    def check_outputs(self):
        """Kafka's and Millrace's readers must agree, whether they read during the faults or afterwards."""
        for topic, follower in self.followers.items():
            rows = rows_of(self.read(topic))
            self.check_rows(rows)
            self.check_same(rows_of(self.tails[topic].poll()), rows, "the consumer that followed")
            self.check_same(map(json.loads, self.cli("read", f"kafka/{topic}").splitlines()), rows, "millrace read")
            follower.wait_for(lambda follower=follower: len(follower.events()) >= self.orders.count, "every row")
            self.check_same(follower.events(), rows, "millrace read --follow")
        # Without aborted records, the readers would have had nothing to hide.
        aborted = len(self.read(self.OUTPUTS[0], {"isolation.level": "read_uncommitted"})) - self.orders.count
        print(f"  {self.orders.count} orders, {aborted} aborted records", flush=True)
        self.assertGreater(aborted, 0)
