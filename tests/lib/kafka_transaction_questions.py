# SPDX-License-Identifier: Apache-2.0
"""The requests about transactions that oracle_test.py puts to Kafka and to Millrace. See kafka_questions.py."""

from lib.harness import wait_for
from lib.kafka_questions import create, fetch, offsets, produce
from lib.kafka_wire import TRANSACTIONAL, batch

CONCURRENT_TRANSACTIONS = 51


def init(name="t", producer=(-1, -1), timeout_ms=600_000, version=4):
    fields = {"transactionalId": name, "transactionTimeoutMs": timeout_ms}
    return "InitProducerId", version, fields | {"producerId": producer[0], "producerEpoch": producer[1]}


def add(producer, *partitions, topic="txn", name="t", version=3):
    fields = {"TransactionalId": name, "ProducerId": producer[0], "ProducerEpoch": producer[1]}
    fields["Topics"] = [{"name": topic, "partitions": partitions}]
    return "AddPartitionsToTxn", version, {f"v3AndBelow{key}": value for key, value in fields.items()}


def of_producer(call, producer, name="t", version=3, **more):
    return call, version, {"transactionalId": name, "producerId": producer[0], "producerEpoch": producer[1], **more}


def add_group(producer, **more):
    return of_producer("AddOffsetsToTxn", producer, groupId="txn", **more)


def send_offset(producer, topic="txn", **more):
    topics = [{"name": topic, "partitions": [{"partitionIndex": 0, "committedOffset": 7, "committedMetadata": ""}]}]
    return of_producer("TxnOffsetCommit", producer, groupId="txn", topics=topics, **more)


def end(producer, commits=True, **more):
    return of_producer("EndTxn", producer, committed=commits, **more)


def write(producer, sequence, partition=0):
    return produce("txn", batch(flags=TRANSACTIONAL, producer=(*producer, sequence)), partition, transactionalId="t")


def stable_offsets():
    call, version, fields = offsets("txn", "txn")
    return call, version, fields | {"requireStable": True}


def about_transactions(interview):
    ask, call = interview.ask, interview.call
    create(interview, "txn", 2)
    describe = "DescribeTransactions", 0, {"transactionalIds": ["t"]}

    def wait_until(state):
        """Kafka answers EndTxn before it has written the ends."""
        wait_for(lambda: call(*describe)["transactionStates"][0]["transactionState"] == state, state)

    def start(name, *request):
        """Kafka makes a new instance repeat its request while it aborts."""
        answer = wait_for(lambda: (one := call(*request))["errorCode"] != CONCURRENT_TRANSACTIONS and one, name)
        return interview.note(name, answer)["producerId"], answer["producerEpoch"]

    def is_ready():
        found = call("FindCoordinator", 3, {"key": "t", "keyType": 1})
        return found["errorCode"] == 0 and call(*init("warm"))["errorCode"] == 0

    wait_for(is_ready, "the coordinator of transactions", pause_s=0.2)
    ask("find the coordinator of a transaction", "FindCoordinator", 3, {"key": "t", "keyType": 1})
    for name, request in {
        "without a timeout": init(timeout_ms=0),
        "with a timeout of an hour": init("hour", timeout_ms=3_600_000),
        "with a timeout of two days": init(timeout_ms=2 * 86_400_000),
        "with an epoch alone": init(producer=(-1, 3)),
        "with a forgotten producer": init("forgotten", (5, 3)),
        "with an id of 1,025 bytes": init("t" * 1025),
    }.items():
        ask(f"start a producer {name}", *request)
    ask("describe an unknown id", *describe)
    ask("add a partition to an unknown id", *add((5, 0), 0))
    ask("end an unknown id", *end((5, 0)))

    first = start("start a producer", *init())
    ask("describe an unused id", *describe)
    ask("commit without a transaction", *end(first))
    ask("abort without a transaction", *end(first, False))
    ask("write without a transaction", *write(first, 0))
    ask("send an offset without a transaction", *send_offset(first))
    ask("add a missing topic", *add(first, 0, topic="missing"))
    ask("add a missing partition", *add(first, 0, 2))
    ask("add with another producer id", *add((first[0] + 1, 0), 0))
    for version in range(4):
        ask(f"AddPartitionsToTxn {version}", *add(first, 0, version=version))
        ask(f"AddOffsetsToTxn {version}", *add_group(first, version=version))
        ask(f"TxnOffsetCommit {version}", *send_offset(first, version=version))
    ask("write in a transaction", *write(first, 0))
    ask("write to a partition that is not added", *write(first, 0, partition=1))
    ask("send an offset of a missing topic", *send_offset(first, "missing"))
    ask("send an offset as a stranger", *send_offset(first, generationIdOrMemberEpoch=1, memberId="nobody"))
    ask("fetch committed records during a transaction", *fetch("txn", isolationLevel=1))
    ask("the stable offsets during a transaction", *stable_offsets())
    ask("the offsets during a transaction", *offsets("txn", "txn"))
    ask("list open transactions", "ListTransactions", 0, {"stateFilters": ["Ongoing", "Odd"]})
    ask("describe producers", "DescribeProducers", 0, {"topics": [{"name": "txn", "partitionIndexes": [0, 2]}]})
    ask("commit a transaction", *end(first))
    wait_until("CompleteCommit")
    ask("describe a committed transaction", *describe)
    ask("the stable offsets after a commit", *stable_offsets())
    for version in range(4):
        ask(f"commit again with EndTxn {version}", *end(first, version=version))
    ask("abort after a commit", *end(first, False))

    bumped = start("raise the own epoch", *init(producer=first))
    start("raise the own epoch again", *init(producer=first))
    call(*add(bumped, 0))
    call(*add_group(bumped))
    call(*send_offset(bumped))
    call(*write(bumped, 0))
    second = start("start a second instance during a transaction", *init())
    for name, request in {
        "adds a partition": add(bumped, 0),
        "adds a partition in version 1": add(bumped, 0, version=1),
        "adds a group": add_group(bumped),
        "sends an offset": send_offset(bumped),
        "writes": write(bumped, 1),
        "commits": end(bumped),
        "commits in version 1": end(bumped, version=1),
        "raises its epoch": init(producer=bumped),
        "raises its epoch in version 3": init(producer=bumped, version=3),
    }.items():
        ask(f"a fenced producer {name}", *request)
    call(*add(second, 1))
    ask("abort a transaction without records", *end(second, False))
    wait_until("CompleteAbort")
    ask("commit after an abort", *end(second))
