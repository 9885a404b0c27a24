# SPDX-License-Identifier: Apache-2.0
"""Kafka's clients write and read in groups, while nodes die and the groups grow, shrink and lose members."""

import collections
import json
import re
import signal
import unittest
from types import MappingProxyType

from confluent_kafka import ConsumerGroupTopicPartitions

from lib.harness import PATIENCE_S, wait_for
from lib.kafka import NO_DELAY, TOOLS, java
from lib.kafka_clients import ClientCase, Feeder, named, number_of, place_of, read_log
from lib.nodes import NUMBERS, needs_zookeeper

PARTITIONS = list(range(6))
# A group waits this long for the member that the test kills. All other members keep their defaults.
SHORT_SESSION = {"session.timeout.ms": "10000"}
# With their defaults, these clients may give up on records in a failover, and join their group again by themselves.
IMPATIENT = ("sarama", "kafkajs")


class Flow:
    """A topic, a producer, and a group of the same name. This class runs the drivers of lib/kafka_clients.py."""

    def __init__(self, test, client, settings=None):
        self.test, self.client, self.settings = test, client, settings or {}
        self.name = f"{client}-{next(test.drivers)}"
        self.members, self.former = [], []
        test.create_topic(self.name, len(PARTITIONS))
        self.start_producer()

    def start_producer(self):
        self.producer = self.test.producer(self.client, self.name, self.settings)
        self.feeder = Feeder(self.producer)
        self.test.addCleanup(self.feeder.stop)

    def stop_producer(self):
        self.feeder.stop()
        self.producer.finish()

    def new_member(self, settings):
        return self.test.consumer(self.client, self.name, self.name, settings)

    def stop_member(self, member):
        member.finish()

    def assignments(self, member):
        """Returns the member's partitions after each rebalance."""
        return [event["partitions"] for event in named(member, "assigned")]

    def records(self, member):
        return named(member, "record")

    def check_log(self, log):
        acked, failed = named(self.producer, "acked"), named(self.producer, "failed")
        self.test.assertEqual(sorted(map(number_of, acked + failed)), list(range(self.feeder.count)))
        if self.client not in IMPATIENT:
            self.test.assertEqual(failed[:3], [])
        is_idempotent = self.client.startswith("java") or "enable.idempotence" in self.settings
        self.test.check_records([log[place] for place in sorted(log)], acked, exactly_once=is_idempotent)

    def is_same(self, seen, stored):
        return seen == {"name": "record", **stored}

    def join(self, settings=None):
        self.members.append(self.new_member(settings or {}))

    def leave(self):
        self.former.append(self.members.pop(0))
        self.stop_member(self.former[-1])

    def kill_newest(self):
        self.former.append(self.members.pop())
        self.former[-1].close()

    def rebalances(self):
        return [len(self.assignments(member)) for member in self.members]

    def seen(self):
        return {place_of(record) for member in self.former + self.members for record in self.records(member)}

    def wait_for(self, condition, what):
        def look():
            for program in self.members:
                program.check_running()
            return condition()

        self.members[-1].wait_for(look, f"{what} in {self.name}")

    def wait_until_shared(self):
        def is_shared():
            shares = [(self.assignments(member) or [[]])[-1] for member in self.members]
            return all(shares) and sorted(partition for share in shares for partition in share) == PARTITIONS

        self.wait_for(is_shared, "a share for each member")

    def wait_for_progress(self):
        """Waits until the group has read, in each partition, a record that the topic does not have yet."""
        ends = {(one["partition"], one["end_offset"]) for one in self.test.partitions_of(self.name)}
        self.wait_for(lambda: self.producer.check_running() or ends <= self.seen(), "new records in each partition")

    def finish(self):
        self.stop_producer()
        log = read_log(self.test.brokers, self.name)
        self.check_log(log)
        self.wait_for(lambda: self.seen() >= set(log), "every record")
        while self.members:
            self.leave()
        for member in self.former:
            wrong = [one for one in self.records(member) if not self.is_same(one, log[place_of(one)])]
            self.test.assertEqual(wrong[:3], [], member.name)
        admin = self.test.admin()
        asked = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(self.name)], request_timeout=PATIENCE_S)
        committed = {one.partition: one.offset for one in asked[self.name].result().topic_partitions}
        self.test.assertEqual(committed, collections.Counter(partition for partition, _ in log), self.name)


class KcatFlow(Flow):
    """kcat writes lines of text, and reports failures only by its exit code."""

    def start_producer(self, first=0):
        def give(producer, numbers):
            producer.process.stdin.write(b"".join(b"key %d:%40d\n" % (number % 101, number) for number in numbers))
            producer.process.stdin.flush()

        command = ["kcat", "-b", self.test.brokers, "-P", "-t", self.name, "-K:"]
        self.producer = self.test.program(f"{self.name}-from-{first}", command)
        self.feeder = Feeder(self.producer, give, first)
        self.test.addCleanup(self.feeder.stop)

    def new_member(self, settings):
        options = [f"-X{name}={value}" for name, value in {"auto.offset.reset": "earliest", **settings}.items()]
        command = ["kcat", "-b", self.test.brokers, "-J", "-u", *options, "-G", self.name, self.name]
        return self.test.program(f"kcat-member-{next(self.test.drivers)}", command)

    def stop_member(self, member):
        # After SIGTERM, kcat commits the record of its last poll without printing it. So none may arrive then.
        is_fed = self.feeder.is_alive()
        if is_fed:
            self.stop_producer()
            places = set(read_log(self.test.brokers, self.name))
            self.wait_for(lambda: self.seen() >= places, "every record so far")
        member.process.terminate()
        member.finish()
        if is_fed:
            self.start_producer(self.feeder.count)

    def assignments(self, member):
        lines = re.findall(r": assigned: (.*)\n", member.err.read_text())
        return [[int(number) for number in re.findall(r"\[(\d+)]", line)] for line in lines]

    def records(self, member):
        return member.events()

    def check_log(self, log):
        found = {(bytes.fromhex(one["key"]), int(bytes.fromhex(one["value"]))) for one in log.values()}
        self.test.assertEqual(found, {(b"key %d" % (number % 101), number) for number in range(self.feeder.count)})

    def is_same(self, seen, stored):
        return (seen["key"].encode().hex(), seen["payload"].encode().hex()) == (stored["key"], stored["value"])


class VerifiableFlow(Flow):
    """The producer and the consumer of Kafka's own system tests. The settings go to the consumers."""

    # The tool takes these settings only as options.
    OPTIONS = MappingProxyType(
        {
            "session.timeout.ms": "--session-timeout",
            "partition.assignment.strategy": "--assignment-strategy",
            "group.instance.id": "--group-instance-id",
        }
    )

    def start(self, name, tool, *arguments):
        arguments = ("--bootstrap-server", self.test.brokers, "--topic", self.name, *arguments)
        return self.test.program(name, java(f"{TOOLS}.{tool}", *arguments, version=int(self.client[-1])))

    def start_producer(self):
        # The tool turns retries off, and with them idempotence. This restores the client's default.
        settings = self.test.properties("producer.properties", {"retries": 2**31 - 1})
        options = ("--throughput", 60, "--repeating-keys", 101, "--producer.config", settings)
        self.producer = self.start(self.name, "VerifiableProducer", *options)

    def stop_producer(self):
        self.stop_member(self.producer)

    def new_member(self, settings):
        name = f"{self.client}-member-{next(self.test.drivers)}"
        options = ["--group-id", self.name, "--verbose"]
        for setting, value in (self.settings | settings).items():
            options += [self.OPTIONS[setting], value]
        return self.start(name, "VerifiableConsumer", *options)

    def stop_member(self, member):
        member.process.terminate()
        member.finish(codes=(0, 128 + signal.SIGTERM))

    def assignments(self, member):
        owned, history = set(), []
        for event in member.events():
            if event["name"] in ("partitions_assigned", "partitions_revoked"):
                changed = {one["partition"] for one in event["partitions"]}
                owned = owned | changed if event["name"] == "partitions_assigned" else owned - changed
                history.append(owned)
        return history

    def records(self, member):
        return named(member, "record_data")

    def check_log(self, log):
        # The shutdown may refuse the tool's last send, before that reaches the network.
        errors = [one for one in named(self.producer, "producer_send_error") if "close" not in one["message"]]
        self.test.assertEqual(errors[:3], [])
        acked = named(self.producer, "producer_send_success")
        self.test.assertEqual(sorted(int(one["value"]) for one in acked), list(range(len(log))))
        self.test.assertEqual([one for one in acked if not self.is_same(one, log[place_of(one)])][:3], [])
        in_order = sorted(acked, key=lambda one: (one["partition"], int(one["value"])))
        self.test.assertTrue(list(map(place_of, in_order)) == sorted(log), "records have changed their order")

    def is_same(self, seen, stored):
        return (seen["key"].encode().hex(), seen["value"].encode().hex()) == (stored["key"], stored["value"])


@needs_zookeeper
class FailoverTest(ClientCase):
    def setUp(self):
        super().setUp()
        self.nodes = self.kafka_cluster("--containers", "6", *NO_DELAY)

    def partitions_of(self, topic):
        def describe():
            done = self.nodes.run("stream", "describe", f"kafka/{topic}", "--output", "json")
            partitions = done.code == 0 and json.loads(done.out)["topic"]["partitions"]
            return partitions and all(one.get("end_offset") is not None for one in partitions) and partitions

        return wait_for(describe, f"the offsets of {topic}", pause_s=0.2)

    def each(self, *steps):
        for step in steps:
            for flow in self.flows:
                step(flow)

    def settle(self):
        self.each(Flow.wait_until_shared, Flow.wait_for_progress)

    def kill_node(self, number):
        self.nodes.kill(number)
        self.nodes.wait_until_shared_by(*self.nodes.running())
        self.settle()

    def coordinator_of(self, flow):
        admin = self.admin()
        return (
            admin.describe_consumer_groups([flow.name], request_timeout=PATIENCE_S)[flow.name].result().coordinator.id
        )

    def run_faults(self, *flows):
        self.flows = flows
        self.each(Flow.join, Flow.wait_until_shared, Flow.join)
        self.settle()
        calm = [flow for flow in flows if flow.client not in IMPATIENT]
        before = [flow.rebalances() for flow in calm]
        for number in NUMBERS:
            self.assertEqual(self.nodes[number].terminate(), 0)
            self.nodes.start(number)
        self.kill_node(self.coordinator_of(flows[0]))
        self.assertEqual([flow.rebalances() for flow in calm], before, "the faults have caused a rebalance")

        self.each(lambda flow: flow.join(SHORT_SESSION), Flow.wait_until_shared, Flow.kill_newest)
        # The next coordinator must notice the killed member.
        self.nodes.start(*set(NUMBERS) - set(self.nodes.running()))
        self.kill_node(self.coordinator_of(flows[-1]))
        self.each(Flow.leave)
        self.settle()
        self.each(Flow.finish)

    def test_java_python_and_kcat(self):
        idempotent = Flow(self, "confluent", {"enable.idempotence": True})
        self.run_faults(VerifiableFlow(self, "java4"), KcatFlow(self, "kcat"), idempotent)

    def test_a_cooperative_java_3_sarama_and_kafkajs(self):
        cooperative = {"partition.assignment.strategy": "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"}
        self.run_faults(VerifiableFlow(self, "java3", cooperative), Flow(self, "sarama"), Flow(self, "kafkajs"))

    def test_a_static_member_returns_to_a_new_coordinator_without_a_rebalance(self):
        flow = VerifiableFlow(self, "java4", {"session.timeout.ms": 2000 * PATIENCE_S})
        self.flows = [flow]
        flow.join({"group.instance.id": "stays"})
        flow.join({"group.instance.id": "returns"})
        self.settle()
        before = flow.rebalances()[0]
        flow.kill_newest()
        self.nodes.kill(self.coordinator_of(flow))
        flow.join({"group.instance.id": "returns"})
        self.settle()
        self.assertEqual(flow.rebalances(), [before, 1])
        flow.finish()


if __name__ == "__main__":
    unittest.main()
