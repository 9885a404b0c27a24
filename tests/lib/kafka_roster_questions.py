# SPDX-License-Identifier: Apache-2.0
"""The requests about consumer groups and share groups that oracle_test.py puts to Kafka and to Millrace."""

from typing import Any

from lib.kafka_questions import SET, commit, create, describe, describe_configs, join

GROUP = 32
Request = tuple[str, int, dict[str, Any]]


def beat(epoch: int, member: str = "one", group: str = "roster", **more: object) -> Request:
    return "ConsumerGroupHeartbeat", 1, {"groupId": group, "memberId": member, "memberEpoch": epoch, **more}


def enter(member: str = "one", group: str = "roster", **more: object) -> Request:
    fields = {"rebalanceTimeoutMs": 60_000, "subscribedTopicNames": ["rostered"], "topicPartitions": []}
    return beat(0, member, group, **(fields | more))


def share(epoch: int, group: str = "shared", **more: object) -> Request:
    fields = {"groupId": group, "memberId": "one", "memberEpoch": epoch, "subscribedTopicNames": ["absent"]}
    return "ShareGroupHeartbeat", 1, fields | more


def configure(name: str, value: str) -> Request:
    configs = [{"name": name, "configOperation": SET, "value": value}]
    return (
        "IncrementalAlterConfigs",
        1,
        {"resources": [{"resourceType": GROUP, "resourceName": "set", "configs": configs}]},
    )


def about_rosters(interview: Any) -> None:
    create(interview, "rostered", 2)
    # The servers count epochs differently, and Kafka may assign in the background.
    epoch = interview.call(*enter(instanceId="pod"))["memberEpoch"]
    interview.call(*share(0))
    start = [{"topicName": "rostered", "partitions": [{"partitionIndex": 0, "startOffset": 0}]}]
    topics = [{"topicName": "rostered"}]
    requests: dict[str, Request] = {
        "enter without a member id": enter(""),
        "enter without a group id": enter(group=""),
        "enter without a timeout": enter("two", rebalanceTimeoutMs=-1),
        "enter without a subscription": enter("two", subscribedTopicNames=None),
        "enter without a list of partitions": enter("two", topicPartitions=None),
        "enter with an unknown assignor": enter("two", serverAssignor="odd"),
        "enter with a malformed pattern": enter("two", subscribedTopicRegex="("),
        "enter with an instance in use": enter("two", instanceId="pod"),
        "enter a share group as a consumer": enter(group="shared"),
        "beat with a later epoch": beat(epoch + 5),
        "beat with the epoch -3": beat(-3),
        "beat as a stranger": beat(epoch, "nobody"),
        "beat with another's instance": beat(epoch, "nobody", instanceId="pod"),
        "beat in a missing group": beat(1, group="absent"),
        "commit with a member's epoch": commit("roster", "one", epoch, "rostered", version=9),
        "commit with a later epoch": commit("roster", "one", epoch + 5, "rostered", version=9),
        "commit beside a consumer group's members": commit("roster", name="rostered", version=9),
        "commit in a share group": commit("shared", name="rostered", version=9),
        "join a consumer group with another protocol": join("roster", protocolType="connect"),
        "join a share group": join("shared"),
        "DescribeGroups of a share group": describe("shared"),
        "DescribeGroups 6 of a share group": describe("shared", 6),
        "describe other groups as consumer groups": ("ConsumerGroupDescribe", 1, {"groupIds": ["absent", "shared"]}),
        "describe other groups as share groups": ("ShareGroupDescribe", 1, {"groupIds": ["absent", "roster"]}),
        "list the share groups": ("ListGroups", 5, {"typesFilter": ["share"]}),
        "share in a consumer group": share(0, "roster"),
        "share without a subscription": share(0, subscribedTopicNames=None),
        "share with a later epoch": share(9),
        "share as a stranger": share(1, memberId="nobody"),
        "the starts of a missing group": (
            "DescribeShareGroupOffsets",
            1,
            {"groups": [{"groupId": "absent", "topics": None}]},
        ),
        "move a share group with members": ("AlterShareGroupOffsets", 0, {"groupId": "shared", "topics": start}),
        "move a consumer group's starts": ("AlterShareGroupOffsets", 0, {"groupId": "roster", "topics": start}),
        "delete the starts of a group with members": (
            "DeleteShareGroupOffsets",
            0,
            {"groupId": "shared", "topics": topics},
        ),
        "delete the starts of a missing group": ("DeleteShareGroupOffsets", 0, {"groupId": "absent", "topics": topics}),
        "delete newer groups with members": ("DeleteGroups", 2, {"groupsNames": ["roster", "shared"]}),
        "leave as a static member": beat(-2, instanceId="pod"),
        "leave a share group": share(-1),
        "describe a group's setting": describe_configs("set", "share.isolation.level", kind=GROUP),
        "set a group's start": configure("share.auto.offset.reset", "by_duration:PT1H"),
        "set a malformed start": configure("share.auto.offset.reset", "by_duration:1h"),
        "set an unknown setting of a group": configure("odd", "1"),
        "set a lock of an hour": configure("share.record.lock.duration.ms", "3600000"),
    }
    for name, request in requests.items():
        interview.ask(name, *request)
