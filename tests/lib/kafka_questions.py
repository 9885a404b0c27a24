# SPDX-License-Identifier: Apache-2.0
"""The good and bad requests that oracle_test.py puts to Kafka and to Millrace.

Each function takes an Interview. `ask(name, ...)` notes the answer under that name, and `call(...)` only returns it.
"""

import struct

from lib.harness import wait_for
from lib.kafka_wire import APPEND_TIME, CONTROL, GZIP, TRANSACTIONAL, ZSTD, batch, record

TOPIC, BROKER = 2, 4
SET, DELETE, APPEND, SUBTRACT = range(4)
# One block that is stored as it is.
ZSTD_FRAME = b"\x28\xb5\x2f\xfd\x20" + struct.pack("<BHB", len(record(0)), len(record(0)) << 3 | 1, 0) + record(0)
UNKNOWN_ID = "AQIDBAUGBwgJCgsMDQ4PEA"


def topic(name, partitions=1, copies=1, settings=None, **more):
    configs = [{"name": key, "value": value} for key, value in (settings or {}).items()]
    return {"name": name, "numPartitions": partitions, "replicationFactor": copies, "configs": configs, **more}


def produce(name, records, partition=0, version=9, **more):
    data = [{"name": name, "partitionData": [{"index": partition, "records": records}]}]
    return "Produce", version, {"acks": -1, "timeoutMs": 30_000, "topicData": data, **more}


def fetch(name, offset=0, partition=0, version=12, limit=1 << 20, epoch=-1, **more):
    one = {"partition": partition, "fetchOffset": offset, "partitionMaxBytes": limit, "currentLeaderEpoch": epoch}
    return "Fetch", version, {"maxWaitMs": 50, "minBytes": 1, "topics": [{"topic": name, "partitions": [one]}], **more}


def list_offsets(name, timestamp, partitions=(0,), version=7):
    asked = [{"partitionIndex": index, "timestamp": timestamp} for index in partitions]
    return "ListOffsets", version, {"replicaId": -1, "topics": [{"name": name, "partitions": asked}]}


def metadata(*names, version=12, creates=False):
    return "Metadata", version, {"topics": [{"name": one} for one in names], "allowAutoTopicCreation": creates}


def create_topics(*topics, version=5, **more):
    return "CreateTopics", version, {"topics": topics, "timeoutMs": 30_000, **more}


def describe_configs(name, *keys, kind=TOPIC):
    return (
        "DescribeConfigs",
        4,
        {"resources": [{"resourceType": kind, "resourceName": name, "configurationKeys": keys}]},
    )


def create(interview, name, partitions=1, settings=None):
    interview.call(*create_topics(topic(name, partitions, settings=settings)))
    wait_until_led(interview, name, partitions)


def wait_until_led(interview, name, partitions=1):
    """Kafka answers a change before its broker has applied it."""

    def is_led():
        found = interview.call(*list_offsets(name, -1, range(partitions)))["topics"][0]["partitions"]
        return not any(one["errorCode"] for one in found)

    wait_for(is_led, f"the leaders of {name}")


def about_topics(interview):
    ask = interview.ask
    ask("create a topic", *create_topics(topic("a_b", 2), version=4))
    wait_until_led(interview, "a_b", 2)
    placed = [{"partitionIndex": index, "brokerIds": [1]} for index in (0, 1, 3)]
    for name, *topics in (
        ("that exists", topic("a_b")),
        ("that differs only in a dot", topic("a.b")),
        ("with default numbers", topic("defaults", -1, -1)),
        ("without partitions", topic("t", 0)),
        ("with 4,097 partitions", topic("t", 4097)),
        ("without replicas", topic("t", 1, 0)),
        ("with more replicas than nodes", topic("t", 1, 3)),
        ("with assignments", topic("t", -1, -1, assignments=placed[:2])),
        ("with a gap in its assignments", topic("t", -1, -1, assignments=placed)),
        ("with assignments and numbers", topic("t", 2, 1, assignments=placed[:2])),
        ("twice in one request", topic("t"), topic("t")),
        ("with an unknown setting", topic("t", settings={"colour": "red"})),
        ("with a bad value", topic("t", settings={"retention.ms": "soon"})),
        ("with a null value", topic("t", settings={"retention.ms": None})),
        ("with a bad policy", topic("t", settings={"cleanup.policy": "tidy"})),
        *((f"named '{name}'", topic(name)) for name in ("", ".", "..", "a b", "ä", "_", "-", "_schemas", "A.9-z_")),
        *((f"with a name of {size} characters", topic("n" * size)) for size in (249, 250)),
    ):
        ask(f"validate a topic {name}", *create_topics(*topics, version=4, validateOnly=True))
    for version in range(13):
        ask(f"Metadata {version}", *metadata("a_b", version=version, creates=version < 4))
    ask("Metadata of no topic", *metadata())
    for name in ("missing", "t", "a b", ""):
        ask(f"Metadata of '{name}'", *metadata(name))
    ask("Metadata of 'a.b' while 'a_b' exists", *metadata("a.b"))
    ask("Metadata of a topic twice", *metadata("a_b", "a_b"))
    ask("Metadata that may create a bad name", *metadata("a b", creates=True))
    ask("Metadata that creates a topic", *metadata("used", creates=True))
    known = interview.call(*metadata("a_b"))["topics"][0]["topicId"]
    for name, topic_id in (("a known", known), ("an unknown", UNKNOWN_ID)):
        ask(f"Metadata by {name} id", "Metadata", 12, {"topics": [{"topicId": topic_id, "name": None}]})
    for cursor in (None, ("a_b", 1), ("a_b", -1), ("other", 0)):
        place = cursor and {"topicName": cursor[0], "partitionIndex": cursor[1]}
        page = {"topics": [{"name": "a_b"}], "responsePartitionLimit": 1, "cursor": place}
        ask(f"a page of partitions from {cursor}", "DescribeTopicPartitions", 0, page)
    ask("DescribeCluster", "DescribeCluster", 1, {})
    ask("DescribeCluster for controllers", "DescribeCluster", 1, {"endpointType": 2})
    for name, *names in (
        ("a missing topic", "missing"),
        ("a bad name", "a b"),
        ("a topic twice", "a_b", "a_b"),
        ("a topic", "a_b"),
    ):
        ask(f"delete {name}", "DeleteTopics", 4, {"topicNames": names, "timeoutMs": 30_000})


def about_settings(interview):
    ask = interview.ask
    create(interview, "set", settings={"retention.ms": "5000"})
    ask("describe a given setting", *describe_configs("set", "retention.ms"))
    ask("describe default settings", *describe_configs("set", "cleanup.policy", "max.message.bytes", "retention.bytes"))
    ask("describe an unknown setting", *describe_configs("set", "colour"))
    ask("describe the settings of a missing topic", *describe_configs("missing", "retention.ms"))
    ask("describe the settings of a bad name", *describe_configs("a b", "retention.ms"))
    ask("describe the settings of another broker", *describe_configs("9", "node.id", kind=BROKER))

    def alter(*changes, name="set", kind=TOPIC, **more):
        configs = [dict(zip(("name", "configOperation", "value"), one, strict=True)) for one in changes]
        resources = [{"resourceType": kind, "resourceName": name, "configs": configs}]
        return "IncrementalAlterConfigs", 1, {"resources": resources, **more}

    for name, *changes in (
        ("set an unknown setting", ("colour", SET, "red")),
        ("remove an unknown setting", ("colour", DELETE, None)),
        ("set a bad value", ("retention.ms", SET, "-2")),
        ("set a null value", ("retention.ms", SET, None)),
        ("set a setting twice", ("retention.ms", SET, "1"), ("retention.ms", SET, "2")),
        ("append to a number", ("retention.ms", APPEND, "1")),
        ("subtract the only policy", ("cleanup.policy", SUBTRACT, "delete")),
        ("change a setting in an unknown way", ("retention.ms", 9, "1")),
        ("set lags that contradict", ("min.compaction.lag.ms", SET, "9"), ("max.compaction.lag.ms", SET, "1")),
    ):
        ask(name, *alter(*changes, validateOnly=True))
    ask("change a missing topic", *alter(("retention.ms", SET, "1"), name="missing"))
    ask("change a broker's setting", *alter(("log.retention.ms", SET, "1"), name="1", kind=BROKER, validateOnly=True))

    def describe_change(name, key, old):
        request = describe_configs("set", key)
        wait_for(lambda: interview.call(*request)["results"][0]["configs"][0]["value"] != old, f"a new {key}")
        ask(name, *request)

    ask("append to a list", *alter(("cleanup.policy", APPEND, "compact")))
    describe_change("describe a longer list", "cleanup.policy", "delete")
    ask("replace all settings", "AlterConfigs", 2, {"resources": [{"resourceType": TOPIC, "resourceName": "set"}]})
    describe_change("describe the default retention", "retention.ms", "5000")


def about_batches(interview):
    ask, good, three = interview.ask, batch(), [record(delta) for delta in range(3)]
    create(interview, "batches")
    for version in range(3, 10):
        ask(f"Produce {version}", *produce("batches", batch(*three), version=version))
    ask("produce with acks=1", *produce("batches", good, acks=1))
    ask("produce with acks=2", *produce("batches", good, acks=2))
    ask("produce with acks=0 to a missing topic", *produce("missing", good, acks=0))
    for name, partition in (("missing", 0), ("a b", 0), ("batches", 1), ("batches", -1)):
        ask(f"produce to partition {partition} of '{name}'", *produce(name, good, partition))
    ask("produce zstd in version 6", *produce("batches", batch(flags=ZSTD, body=ZSTD_FRAME), version=6))
    # Each batch has its own partition, so one that only one server takes shifts no other offset.
    create(interview, "bad", 32)
    for number, (name, records) in enumerate(
        {
            "no bytes": b"",
            "half a header": good[:30],
            "a cut batch": good[:-1],
            "a bad checksum": good[:-2] + b"?\0",
            "two batches": good + good,
            "bytes behind the batch": good + b"\0" * 5,
            "format 1": batch(magic=1),
            "format 3": batch(magic=3),
            "a base offset of 5": batch(base=5),
            "no record": batch(body=b"", count=0, last=-1),
            "too high a count": batch(*three, count=4, last=3),
            "too low a count": batch(*three, count=2, last=1),
            "a wrong last offset": batch(*three, last=7),
            "a gap in the offsets": batch(record(0), record(2)),
            "a gap in compressed offsets": batch(record(0), record(2), flags=GZIP),
            "a malformed record": batch(body=b"\x06\0\0\0"),
            "compression 7": batch(flags=7),
            **{
                f"bad {codec}": batch(flags=flag, body=bytes(20))
                for flag, codec in enumerate(("gzip", "snappy", "lz4", "zstd"), 1)
            },
            "a control batch": batch(flags=CONTROL),
            "a batch with the log's time": batch(flags=APPEND_TIME),
            "a transactional batch": batch(flags=TRANSACTIONAL, producer=(1, 0, 0)),
            "a negative sequence number": batch(producer=(1, 0, -1)),
            "a batch above 1 MiB": batch(record(0, value=bytes(1 << 20))),
            "a batch that expands to 17 MiB": batch(record(0, value=bytes(17 << 20)), flags=GZIP),
            "no timestamp": batch(times=(-1, -1)),
            "a timestamp in the year 2100": batch(times=(4_102_444_800_000,) * 2),
        }.items()
    ):
        ask(f"produce {name}", *produce("bad", records, number))
    create(interview, "compacted", settings={"cleanup.policy": "compact"})
    ask("produce no key to a compacted topic", *produce("compacted", batch(record(0, key=None))))
    ask("produce a tombstone", *produce("compacted", batch(record(0, value=None))))
    ask("delete records of a compacted topic", *delete_records("compacted", 1))


def about_producers(interview):
    ask = interview.ask
    create(interview, "once", 2)

    def new_id():
        answer = interview.call("InitProducerId", 4, {"transactionalId": None})
        return answer["errorCode"] == 0 and [answer["producerId"]]

    (first,), (second,) = wait_for(new_id, "a producer id"), wait_for(new_id, "a producer id")
    ask("InitProducerId", "InitProducerId", 4, {"transactionalId": None})
    ask(
        "InitProducerId with an old id",
        "InitProducerId",
        4,
        {"transactionalId": None, "producerId": first, "producerEpoch": 0},
    )
    ask("InitProducerId with an empty transactional id", "InitProducerId", 4, {"transactionalId": ""})
    for name, epoch, sequence in (
        *((f"batch {number}", 0, number) for number in range(7)),
        ("the last batch again", 0, 6),
        ("the fifth last batch again", 0, 2),
        ("the sixth last batch again", 0, 1),
        ("a batch after a gap", 0, 8),
        ("a new epoch in the middle", 1, 7),
        ("a new epoch", 1, 0),
        ("an old epoch", 0, 7),
    ):
        ask(f"a producer sends {name}", *produce("once", batch(producer=(first, epoch, sequence))))
    ask("a new producer begins at 5", *produce("once", batch(producer=(second, 0, 5))))
    ask("a new producer begins at 5 in an empty partition", *produce("once", batch(producer=(second, 0, 5)), 1))


def delete_records(name, offset, partition=0):
    partitions = [{"partitionIndex": partition, "offset": offset}]
    return "DeleteRecords", 2, {"topics": [{"name": name, "partitions": partitions}], "timeoutMs": 30_000}


def about_reads(interview):
    ask = interview.ask
    create(interview, "read", 2, {"retention.ms": "-1"})
    for first, flags in ((2000, 0), (5000, GZIP), (3000, 0)):
        records = batch(
            record(0), record(1, 20, None, b""), record(2, 10, b"", None), times=(first, first + 20), flags=flags
        )
        interview.call(*produce("read", records))
    for version in range(4, 13):
        ask(f"Fetch {version}", *fetch("read", version=version))
    for offset in (-1, 4, 8, 9, 10):
        ask(f"fetch at {offset}", *fetch("read", offset))
    for name, request in {
        "with room for one byte": fetch("read", limit=1),
        "with room for no byte": fetch("read", limit=0),
        "with a total of one byte": fetch("read", maxBytes=1),
        "more than there is": fetch("read", minBytes=1 << 20),
        "committed records": fetch("read", isolationLevel=1),
        "an empty partition": fetch("read", partition=1),
        "a missing partition": fetch("read", partition=2),
        "a missing topic": fetch("missing"),
        "a bad name": fetch("a b"),
        "with a later leader epoch": fetch("read", epoch=5),
        "in an unknown session": fetch("read", sessionId=77, sessionEpoch=3),
        "nothing": fetch("read", topics=[]),
    }.items():
        ask(f"fetch {name}", *request)
    for version in range(1, 8):
        ask(f"ListOffsets {version}", *list_offsets("read", -1, version=version))
    for timestamp in (-4, -3, -2, 0, 2000, 2005, 2021, 3010, 5020, 5021):
        ask(f"list the offsets for {timestamp}", *list_offsets("read", timestamp, (0, 1)))
    ask("list the greatest timestamp in version 6", *list_offsets("read", -3, version=6))
    ask("list a partition twice", *list_offsets("read", -1, (0, 0)))
    ask("list a missing partition", *list_offsets("read", -1, (2,)))
    ask("list a missing topic", *list_offsets("missing", -1))
    ask("delete records of a missing topic", *delete_records("missing", 0))
    ask("delete records of a missing partition", *delete_records("read", 0, 2))
    for offset in (-2, 10, 0, 3, 4, 2, -1):
        ask(f"delete records before {offset}", *delete_records("read", offset))
        ask(f"the start after deleting before {offset}", *list_offsets("read", -2))
        ask(f"the first time after deleting before {offset}", *list_offsets("read", 0))
        ask(f"fetch at 3 after deleting before {offset}", *fetch("read", 3))
    ask("produce after deleting all", *produce("read", batch()))


def about_logins(interview):
    interview.ask("a SASL token without a handshake", "SaslAuthenticate", 2, {"authBytes": b"\0ann\0secret"})
    interview.ask("a SASL handshake without security", "SaslHandshake", 1, {"mechanism": "PLAIN"})


def subscription(name):
    return struct.pack(">hih", 0, 1, len(name)) + name.encode() + struct.pack(">i", -1)


def join(group, member="", version=7, protocol="range", **more):
    fields = {"groupId": group, "memberId": member, "sessionTimeoutMs": 600_000, "rebalanceTimeoutMs": 600_000}
    protocols = [{"name": protocol, "metadata": subscription("grouped")}] if protocol else []
    return "JoinGroup", version, fields | {"protocolType": "consumer", "protocols": protocols, **more}


def sync(group, member, generation, *members, **more):
    shares = [
        {"memberId": one, "assignment": struct.pack(">hiib", 0, 0, 1, index)} for index, one in enumerate(members)
    ]
    fields = {"groupId": group, "memberId": member, "generationId": generation, "assignments": shares}
    return "SyncGroup", 5, fields | {"protocolType": "consumer", "protocolName": "range", **more}


def heartbeat(group, member, generation, **more):
    return "Heartbeat", 4, {"groupId": group, "memberId": member, "generationId": generation, **more}


def leave(group, member, instance=None):
    return "LeaveGroup", 4, {"groupId": group, "members": [{"memberId": member, "groupInstanceId": instance}]}


def commit(group, member="", generation=-1, name="grouped", partition=0, offset=5, note="note", version=8, **more):
    partitions = [{"partitionIndex": partition, "committedOffset": offset, "committedMetadata": note}]
    fields = {"groupId": group, "memberId": member, "generationIdOrMemberEpoch": generation, **more}
    return "OffsetCommit", version, fields | {"topics": [{"name": name, "partitions": partitions}]}


def offsets(group, name="grouped", version=7):
    topics = name and [{"name": name, "partitionIndexes": [0, 1, 2]}]
    return "OffsetFetch", version, {"groupId": group, "topics": topics}


def delete_offset(group, name="grouped", partition=0):
    return (
        "OffsetDelete",
        0,
        {"groupId": group, "topics": [{"name": name, "partitions": [{"partitionIndex": partition}]}]},
    )


def describe(group, version=5):
    return "DescribeGroups", version, {"groups": [group]}


def about_offsets(interview):
    ask = interview.ask
    create(interview, "grouped", 2)

    def is_ready():
        found = interview.call("FindCoordinator", 3, {"key": "g"})
        return found["errorCode"] == 0 and interview.call(*offsets("g"))["errorCode"] == 0

    wait_for(is_ready, "the coordinator", pause_s=0.2)
    for version in range(4):
        ask(f"FindCoordinator {version}", "FindCoordinator", version, {"key": "g"})
    ask("find the coordinator of an empty id", "FindCoordinator", 3, {"key": ""})
    for name, group in (("a missing group", "missing"), ("an empty id", "")):
        ask(f"the offsets of {name}", *offsets(group))
        ask(f"all offsets of {name}", *offsets(group, None))
        ask(f"describe {name}", *describe(group))
        ask(f"a heartbeat for {name}", *heartbeat(group, "nobody", 1))
        ask(f"sync {name}", *sync(group, "nobody", 1))
        ask(f"leave {name}", *leave(group, "nobody"))
        ask(f"join {name} as a member", *join(group, "nobody"))
        ask(f"commit as a member of {name}", *commit(group, "nobody", 1))
        ask(f"delete {name}", "DeleteGroups", 2, {"groupsNames": [group]})
        ask(f"delete an offset of {name}", *delete_offset(group))
    for version in range(2, 9):
        ask(f"OffsetCommit {version}", *commit("alone", offset=version, version=version))
        ask(f"OffsetFetch {version - 1}", *offsets("alone", version=version - 1))
    for name, request in {
        "to a missing topic": commit("alone", name="missing"),
        "to a missing partition": commit("alone", partition=2),
        "a long note": commit("alone", note="n" * 4097),
        "a null note": commit("alone", note=None),
        "a negative offset": commit("alone", partition=1, offset=-7),
        "as a member of an empty group": commit("alone", "nobody", 1),
    }.items():
        ask(f"commit {name}", *request)
    ask("all offsets", *offsets("alone", None))
    ask("the offsets of a missing topic", *offsets("alone", "missing"))
    ask("describe a group that only has offsets", *describe("alone"))
    for version in range(5):
        ask(f"ListGroups {version}", "ListGroups", version, {})
    for state in ("Empty", "empty", "Stable", "Odd"):
        ask(f"list the groups in the state {state}", "ListGroups", 4, {"statesFilter": [state]})
    ask("delete an offset of a missing topic", *delete_offset("alone", "missing"))
    ask("delete an offset of a missing partition", *delete_offset("alone", partition=2))
    ask("delete an offset", *delete_offset("alone"))
    ask("the remaining offsets", *offsets("alone", None))
    ask("delete a group", "DeleteGroups", 2, {"groupsNames": ["alone"]})
    ask("the offsets of a deleted group", *offsets("alone"))
    ask("commit with an empty id", *commit(""))
    ask("commit with an id of 1,025 bytes", *commit("g" * 1025))


def about_members(interview):
    ask = interview.ask
    for name, request in {
        "with a short session": join("g", sessionTimeoutMs=1000),
        "with a long session": join("g", sessionTimeoutMs=1_800_001),
        "without protocols": join("g", protocol=None),
        "without a type": join("g", protocolType=""),
    }.items():
        ask(f"join {name}", *request)
    for version in range(4):
        ask(f"JoinGroup {version}", *join(f"old{version}", version=version))
    ann = ask("join without an id", *join("g"))["memberId"]
    ask("join", *join("g", ann))

    def probe(state, generation):
        ask(f"describe {state}", *describe("g"))
        for who, member, number in (
            ("a member", ann, generation),
            ("a stranger", "nobody", generation),
            ("another generation", ann, 9),
        ):
            ask(f"a heartbeat of {who} {state}", *heartbeat("g", member, number))
            ask(f"a commit of {who} {state}", *commit("g", member, number))
        ask(f"a commit from outside {state}", *commit("g"))
        ask(f"a sync of a stranger {state}", *sync("g", "nobody", generation))
        ask(f"a sync of another generation {state}", *sync("g", ann, 9))
        ask(f"a join with another protocol {state}", *join("g", protocol="other"))
        ask(f"a join with another type {state}", *join("g", protocolType="connect"))
        ask(f"a stranger leaves {state}", *leave("g", "nobody"))
        ask(f"delete the group {state}", "DeleteGroups", 2, {"groupsNames": ["g"]})
        ask(f"delete a subscribed offset {state}", *delete_offset("g"))

    def wait_for_rebalance(group, member, generation):
        wait_for(lambda: interview.call(*heartbeat(group, member, generation))["errorCode"], "a rebalance")

    probe("before the sync", 1)
    ask("sync with another protocol", *sync("g", ann, 1, ann, protocolName="other"))
    ask("sync", *sync("g", ann, 1, ann))
    ask("sync again", *sync("g", ann, 1))
    probe("while stable", 1)
    for version in range(7):
        ask(f"DescribeGroups {version}", *describe("g", version))
    ask("DescribeGroups 6 of a missing group", *describe("mistyped", 6))
    ask("delete an offset that no member subscribes to", *delete_offset("g", "read"))

    bob = ask("a second member asks for an id", *join("g"))["memberId"]
    waiting = interview.begin(*join("g", bob))
    wait_for_rebalance("g", ann, 1)
    probe("in a rebalance", 1)
    ask("sync in a rebalance", *sync("g", ann, 1))
    ask("the leader joins again", *join("g", ann))
    interview.note("the second member joins", waiting.receive())
    waiting = interview.begin(*sync("g", bob, 2))
    ask("the leader forgets the second member", *sync("g", ann, 2, ann))
    interview.note("the forgotten member syncs", waiting.receive())
    ask("a follower joins again unchanged", *join("g", bob))
    ask("a heartbeat after the follower's join", *heartbeat("g", ann, 2))
    ask("the leader leaves", *leave("g", ann))
    ask("a heartbeat after the leader has left", *heartbeat("g", bob, 2))
    ask("the follower becomes the leader", *join("g", bob))
    ask("the last member leaves in version 2", "LeaveGroup", 2, {"groupId": "g", "memberId": bob})
    ask("leave again in version 2", "LeaveGroup", 2, {"groupId": "g", "memberId": bob})
    ask("describe an empty group", *describe("g"))
    ask("the offsets of an empty group", *offsets("g"))
    ask("an empty group takes another type", *join("g", version=3, protocolType="connect"))

    static = {"groupInstanceId": "pod"}
    old = ask("a static member joins", *join("s", **static))["memberId"]
    ask("a static member syncs", *sync("s", old, 1, old, **static))
    new = ask("a static member returns", *join("s", **static))["memberId"]
    ask("a static member gets its share back", *sync("s", new, 1, **static))
    ask("describe a static member", *describe("s"))
    for name, request in {
        "a heartbeat": heartbeat("s", old, 1, **static),
        "a heartbeat without the instance": heartbeat("s", old, 1),
        "a commit": commit("s", old, 1, **static),
        "a sync": sync("s", old, 1, **static),
        "a join": join("s", old, **static),
        "a leave": leave("s", old, "pod"),
    }.items():
        ask(f"{name} of a replaced static member", *request)
    ask("a heartbeat of an unknown instance", *heartbeat("s", new, 1, groupInstanceId="other"))
    ask("remove an unknown instance", *leave("s", "", "other"))
    ask("remove an instance", *leave("s", "", "pod"))
    ask("a heartbeat of a removed instance", *heartbeat("s", new, 1, **static))


def about_newest_versions(interview):
    ask = interview.ask
    create(interview, "newest", settings={"cleanup.policy": "compact"})
    ask(
        "produce one record of three without a key",
        *produce("newest", batch(record(0), record(1, key=None), record(2))),
    )
    ask("Produce 11", *produce("newest", batch(), version=11))
    for version in (8, 9):
        for timestamp in (-4, -5):
            ask(
                f"list the offset {timestamp} in version {version}", *list_offsets("newest", timestamp, version=version)
            )
    ask("find two coordinators", "FindCoordinator", 6, {"coordinatorKeys": ["g", "h"]})
    ask("OffsetCommit 9", *commit("nine", name="newest", version=9))
    groups = [{"groupId": "nine", "topics": None}, offsets("missing", "newest")[2]]
    ask("the offsets of two groups", "OffsetFetch", 9, {"groups": groups})
    ask("list the groups of another type", "ListGroups", 5, {"typesFilter": ["share"]})
    request = join("pods", version=9, groupInstanceId="pod")
    leader = ask("a static leader joins in version 9", *request)["memberId"]
    interview.call(*sync("pods", leader, 1, leader, groupInstanceId="pod"))
    ask("a static leader returns in version 9", *request)

    asked = {"includeTopicAuthorizedOperations": True, "includeClusterAuthorizedOperations": True}
    ask("the permitted operations", "Metadata", 10, metadata("newest")[2] | asked)
    ask("describe the quotas", "DescribeClientQuotas", 1, {})
    ask("list the reassignments", "ListPartitionReassignments", 0, {})
    for replicas in (None, [], [1], [1, 1], [9]):
        topics = [{"name": "newest", "partitions": [{"partitionIndex": 0, "replicas": replicas}]}]
        ask(f"reassign to {replicas}", "AlterPartitionReassignments", 0, {"topics": topics})
    ask("elect leaders", "ElectLeaders", 2, {"topicPartitions": [{"topic": "newest", "partitions": [0, 1]}]})
    directories = [{"path": "/missing", "topics": [{"name": "newest", "partitions": [0]}]}]
    ask("move to a missing directory", "AlterReplicaLogDirs", 2, {"dirs": directories})
    topics = [{"name": "newest", "count": 2, "assignments": [{"brokerIds": [9]}]}]
    ask("add a partition on a missing broker", "CreatePartitions", 3, {"topics": topics, "timeoutMs": 30_000})
    known = interview.call(*metadata("newest"))["topics"][0]["topicId"]
    for name, one in (
        ("an unknown id", {"topicId": UNKNOWN_ID}),
        ("an id and a name", {"topicId": known, "name": "newest"}),
        ("an id", {"topicId": known}),
    ):
        ask(f"delete by {name}", "DeleteTopics", 6, {"topics": [one], "timeoutMs": 30_000})


QUESTIONS = (
    about_topics,
    about_settings,
    about_batches,
    about_producers,
    about_reads,
    about_logins,
    about_offsets,
    about_members,
    about_newest_versions,
)
