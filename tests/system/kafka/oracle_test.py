# SPDX-License-Identifier: Apache-2.0
"""A real Kafka broker and Millrace get the same requests. docs/protocol/kafka.md lists every answer that differs."""

import base64
import json
import re
import unittest

from lib import ROOT
from lib.kafka import NO_DELAY, KafkaCase
from lib.kafka_questions import QUESTIONS
from lib.kafka_roster_questions import about_rosters
from lib.kafka_transaction_questions import about_transactions
from lib.kafka_wire import CLOSED, Peer, Translator, outline_batches

# The page names these fields as those that may differ in any answer.
FREE = {"errorMessage", "batchIndexErrorMessage", "host", "port", "clusterId", "topicId", "producerId", "leaderEpoch"}
FREE |= {"transactionStartTimeMs", "lastTimestamp"}
FREE_IN_ERRORS = {"logStartOffset", "abortedTransactions"}
MEMBER_IDS = {"memberId", "leader"}


class Interview:
    """The answers of one server. Each request has a connection of its own."""

    def __init__(self, translator, address):
        self.translator, self.address = translator, address
        self.answers, self.members = {}, {"": "", "nobody": "nobody"}
        for questions in (*QUESTIONS, about_transactions, about_rosters):
            questions(self)

    def begin(self, call, version, fields):
        return Peer(self.translator, self.address).send(call, version, **fields)

    def call(self, *request):
        return self.begin(*request).receive()

    def ask(self, name, *request):
        return self.note(name, self.call(*request))

    def note(self, name, answer):
        assert name not in self.answers, name
        self.answers[name] = self.comparable(answer)
        return answer

    def comparable(self, value, field=""):
        """Drops the free fields, sorts lists, names codes, and numbers the members in the order of their appearance."""
        if isinstance(value, dict):
            free = FREE | FREE_IN_ERRORS if value.get("errorCode") else FREE
            return {name: self.comparable(one, name) for name, one in value.items() if name not in free}
        if isinstance(value, list):
            return sorted((self.comparable(one) for one in value), key=json.dumps)
        if field in ("errorCode", "partitionErrorCode"):
            return self.translator.code_names[value]
        if field == "records":
            return " ".join(outline_batches(base64.b64decode(value or "")))
        if field in MEMBER_IDS:
            return self.members.setdefault(value, f"member {len(self.members)}")
        return value


def outcome(answer):
    if answer == CLOSED:
        return CLOSED
    codes = set(re.findall(r'rrorCode": "(\w+)"', json.dumps(answer))) - {"NONE"}
    return ", ".join(sorted(codes)) or "success"


def differing(kafka, ours, field=""):
    """Yields a pair of texts for each field that differs."""
    if isinstance(kafka, dict) and isinstance(ours, dict):
        for name in kafka | ours:
            yield from differing(kafka.get(name), ours.get(name), name)
    elif isinstance(kafka, list) and isinstance(ours, list) and len(kafka) != len(ours):
        yield f"{len(kafka)} in `{field}`", f"{len(ours)} in `{field}`"
    elif isinstance(kafka, list) and isinstance(ours, list):
        for pair in zip(kafka, ours, strict=True):
            yield from differing(*pair, field)
    elif kafka != ours:
        yield f"`{field}` {json.dumps(kafka)}", f"`{field}` {json.dumps(ours)}"


def contrast(kafka, ours):
    """Returns a short text for each of two different answers: the error codes, or else the fields that differ."""
    if outcome(kafka) != outcome(ours):
        return outcome(kafka), outcome(ours)
    return tuple(", ".join(texts) for texts in zip(*differing(kafka, ours), strict=True))


def listed_differences():
    page = (ROOT / "docs/protocol/kafka.md").read_text().split("\n## Differences from Kafka\n")[1].split("\n## ")[0]
    rows = re.findall(r"^\| (.*) \| (.*) \| (.*) \|$", page, re.MULTILINE)[2:]
    return {name: (kafka, millrace) for names, kafka, millrace in rows for name in names.split("; ")}


class OracleTest(KafkaCase):
    maxDiff = None

    def test_the_page_lists_exactly_the_differences(self):
        translator = Translator()
        self.addCleanup(translator.close)
        kafka = Interview(translator, self.real_broker()).answers
        server = self.kafka_server(*NO_DELAY)
        ours = Interview(translator, self.brokers).answers
        self.assertEqual(server.terminate(), 0)
        found = {name: contrast(kafka[name], ours[name]) for name in kafka if kafka[name] != ours[name]}
        print(f"{len(kafka) - len(found)} of {len(kafka)} answers agree")
        self.assertEqual(found, listed_differences())


if __name__ == "__main__":
    unittest.main()
