# SPDX-License-Identifier: Apache-2.0
"""The schema registry and its commands: on one server, with security, and in a cluster under kill -9."""

import http.client
import itertools
import json
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from lib import SCALE
from lib.harness import wait_for
from lib.nodes import ClusterCase, needs_zookeeper
from lib.rest_client import Rest
from lib.schemas import SchemaTest, body_of, header_of, record
from lib.secure import SecureTest, owner_of

FIRST = record(("id", "long"), ("name", "string"))
SECOND = record(("id", "long"), ("paid", "boolean", False))


class CommandsTest(SchemaTest):
    def test_lines_as_people_save_them(self):
        self.refused(self.cli("write", "s/t", "--schema"), 1, "has no schema", "millrace schema register s/t")
        self.register("\ufeff" + json.dumps(FIRST, indent=2).replace("\n", "\r\n"))
        clean = [b'{"id":9007199254740993,"name":"a"}', b'{"id":-1,"name":"\xc3\xa9"}']
        self.lines("write", "s/t", "--schema", stdin=b"\n".join(clean))
        saved = b"\xef\xbb\xbf" + clean[0] + b"\r\n\r\n  \r\n" + clean[1] + b'\r\n{"id":"x","name":""}\r\n' + clean[0]
        failed = self.cli("write", "s/t", "--schema", "--key-name", "name", stdin=saved)
        self.refused(failed, 1, "line 5: field id: expected long, found the string 'x'", "resume with --skip 4\n")
        self.refused(self.cli("write", "s/t", "--schema", "--atomic", "-", stdin=saved), 1, "nothing was written")
        events = self.events()
        self.assertEqual(events[:2], events[2:])
        self.assertEqual(self.done(self.cli("read", "s/t", "--decode")).out.splitlines(), 2 * clean)

    def test_reading_goes_on_across_versions_and_bad_events(self):
        first = self.register(FIRST)
        self.write_values([{"id": 1, "name": "a"}])
        self.write_events([b"plain", header_of(7), header_of(first["id"]) + b"\x02\x7e"])
        self.refused(self.cli("schema", "check", "s/t", self.file_of(record(("id", "int")))), 1, "BACKWARD", "field id")
        self.assertEqual(self.lines("schema", "check", "s/t", self.file_of(SECOND)), ["compatible"])
        second = self.register(SECOND)
        self.write_values([{"id": 2, "paid": True}])
        self.crash_server()

        values = self.decoded()
        self.assertEqual((values[0], values[4]), ({"id": 1, "name": "a"}, {"id": 2, "paid": True}))
        faults = [value["_undecoded"] for value in values[1:4]]
        self.assertEqual([fault["offset"] for fault in faults], [16, 29, 42])
        for fault, reason in zip(faults, ("id of a schema", "the id 7", "field name: the event ends"), strict=True):
            self.assertIn(reason, fault["error"])
        self.assertIn("3 events did not decode", self.cli("read", "s/t", "--decode").err)
        self.assertEqual(self.decoded("--schema-version", "latest")[0], {"id": 1, "paid": False})
        self.assertEqual(self.decoded("--group", "g")[::4], values[::4])
        placed = self.decoded("--output", "json")
        self.assertEqual(placed[0], {"segment": 0, "offset": 0, "schema_id": first["id"], "value": values[0]})
        self.assertEqual(placed[1]["payload_base64"], "cGxhaW4=")
        newest = Rest(self.running.http)("getNewestEvents", scope="s", stream="t", decode="true", max_bytes=1)["events"]
        self.assertEqual((newest[0]["schema_id"], json.loads(newest[0]["decoded"])), (second["id"], values[4]))
        self.assertEqual(newest[1]["decode_error"], faults[2]["error"])

        self.assertEqual(json.loads("".join(self.lines("schema", "show", "s/t", "--version", "1"))), FIRST)
        self.lines("schema", "delete", "s/t", "--version", "1")
        self.assertEqual([one["version"] for one in self.json("schema", "list", "s/t")["schemas"]], [2])
        self.assertEqual(self.decoded()[0], values[0])
        self.lines("schema", "delete", "s/t", "--version", "1", "--permanent")
        self.assertIn("_undecoded", self.decoded()[0])
        self.lines("schema", "compatibility", "s/t", "none")
        self.assertEqual(self.register(FIRST), first | {"version": 3})
        self.assertEqual(self.decoded()[0], values[0])

    def test_every_compatibility(self):
        # Each candidate conflicts with one version in one direction.
        versions = [record(("a", "int", 0), ("b", "long", 0)), record(("c", "int", 0), ("d", "long", 0))]
        candidates = {"b": "int", "d": "int", "a": "long", "c": "long"}
        refusals = {"NONE": "", "BACKWARD": "d", "FORWARD": "c", "FULL": "dc"}
        refusals |= {"BACKWARD_TRANSITIVE": "bd", "FORWARD_TRANSITIVE": "ac", "FULL_TRANSITIVE": "bdac"}
        for (mode, refused), (name, kind) in itertools.product(refusals.items(), candidates.items()):
            subject = {"scope": "s", "subject": f"{mode}-{name}"}
            self.rest("setSubjectCompatibility", {"compatibility": mode}, **subject)
            for version in versions:
                self.rest("registerSchema", body_of(version), **subject)
            self.rest("registerSchema", body_of(record((name, kind, 0))), 409 if name in refused else 200, **subject)

    def test_streams_and_scopes_that_are_made_again(self):
        first = self.register(FIRST)
        self.write_values([{"id": 1, "name": "a"}])
        events = self.events()
        for again in (True, False):
            self.lines("stream", "seal", "s/t")
            self.lines("stream", "delete", "s/t")
            if again:
                self.lines("stream", "create", "s/t")
                self.write_values([{"id": 1, "name": "a"}])
                self.assertEqual(self.events(), events)
        self.refused(self.cli("scope", "delete", "s"), 1, "not empty", "schemas")
        self.lines("schema", "compatibility", "s", "FULL")
        self.lines("scope", "delete", "s", "--recursive")
        self.refused(self.cli("schema", "list", "s"), 1, "scope 's' does not exist")

        self.lines("scope", "create", "s")
        self.assertEqual(self.json("schema", "list", "s"), {"schemas": []})
        self.assertEqual(self.lines("schema", "compatibility", "s"), ["BACKWARD"])
        # A writer that has cached the old id must not write under another schema.
        self.assertNotEqual(self.register(SECOND)["id"], first["id"])
        self.assertEqual(self.register(FIRST, "--subject", "other", target="s")["id"], first["id"])
        self.lines("schema", "delete", "s/t", "--permanent")
        self.lines("schema", "delete", "s", "--subject", "other", "--permanent")
        self.lines("scope", "delete", "s")

    def test_chains_of_references_end(self):
        self.register(record(name="T0"), "--subject", "T0", target="s")
        for level in range(1, 66):
            below = f"T{level - 1}"
            references = [{"name": below, "subject": below, "version": 1}]
            body = body_of(record(("inner", below), name=f"T{level}"), references=references)
            reply = self.rest("registerSchema", body, 200 if level <= 64 else 422, scope="s", subject=f"T{level}")
        self.assertIn("over 64 schemas", reply["message"])
        self.register(record(("inner", "T1")), "--reference", "T1=T1@1")
        self.write_values([{"inner": {"inner": {}}}])
        self.assertEqual(self.decoded(), [{"inner": {"inner": {}}}])

    def test_a_full_registry_refuses_and_can_be_emptied(self):
        def fill(subject_of, padding=""):
            for number in itertools.count():
                body = body_of(record() | {"doc": f"{number}{padding}"})
                reply = self.rest.send("POST", f"/registry/s/subjects/{subject_of(number)}/versions", json.dumps(body))
                if reply.status != 200:
                    self.assertEqual(json.loads(reply.body)["error_code"], 42205, reply.body)
                    break
            return number

        self.lines("schema", "compatibility", "s", "FULL")
        self.assertEqual(fill(lambda _: "t-value"), 900)
        self.lines("schema", "delete", "s/t", "--permanent")
        self.assertGreater(fill(lambda _: "t-value", "x" * 100_000), 160)
        self.lines("schema", "delete", "s/t", "--permanent")
        self.assertGreater(fill(lambda number: f"stream{number}-value"), 6000)
        self.crash_server()
        self.lines("scope", "delete", "s", "--recursive")


class PermissionsTest(SecureTest):
    def test_subjects_have_the_permissions_of_their_stream_or_scope(self):
        rules = {"owner": owner_of("s"), "stranger": owner_of("other")}
        rules |= {"writer": "prn::/scope:s/stream:t,READ_UPDATE", "reader": "prn::/scope:s/stream:t,READ"}
        for user, rule in rules.items():
            self.secrets.add_user(user, rule)
        server = self.secure_server()
        owner, stranger, writer, reader = (Rest(server.http, self.secrets.tls(), self.secrets.basic(u)) for u in rules)
        for command in (("scope", "create", "s"), ("stream", "create", "s/t")):
            self.done(self.secrets.run(server.controller, *command))
        own, hidden = {"scope": "s", "subject": "t-value"}, {"scope": "s", "subject": "hidden-value"}
        secret = owner("registerSchema", body_of(record(name="Secret")), **hidden)["id"]
        known = writer("registerSchema", body_of(FIRST), **own)["id"]

        Rest(server.http, self.secrets.tls())("getSchema", status=401, scope="s", id=known)
        reader("getSchema", scope="s", id=known)
        self.assertEqual(reader("listSubjects", scope="s"), ["t-value"])
        self.assertEqual(reader("getSchema", status=404, scope="s", id=secret)["error_code"], 40403)
        reader("getVersion", status=403, version=1, **hidden)
        reader("registerSchema", body_of(SECOND), 403, **own)
        reader("deleteSubject", status=403, **own)
        writer("registerSchema", body_of(FIRST), 403, scope="s", subject="shared")
        writer("setScopeCompatibility", {"compatibility": "NONE"}, 403, scope="s")
        peeking = body_of('"Secret"', references=[{"name": "Secret", "subject": "hidden-value", "version": 1}])
        for name in ("registerSchema", "checkSchema", "lookUpSchema"):
            writer(name, peeking, 403, **own)
        for name, values in (("listSubjects", {}), ("getSchema", {"id": known})):
            answers = [stranger.ask(name, scope=scope, **values).body for scope in ("s", "none")]
            self.assertEqual(answers[0], answers[1])

        line = b'{"id":1,"name":"a"}\n'
        self.done(self.secrets.run(server.controller, "write", "s/t", "--schema", user="writer", stdin=line))
        self.assertEqual(self.secrets.run(server.controller, "read", "s/t", "--decode", user="reader").out, line)

    def test_modes_and_imports_need_the_scope_and_the_subject(self):
        rules = {"owner": owner_of("s"), "most": f"prn::/scope:s/stream:t,READ;{owner_of('s')}"}
        rules["writer"] = "prn::/scope:s/stream:t,READ_UPDATE"
        for user, rule in rules.items():
            self.secrets.add_user(user, rule)
        server = self.secure_server()
        owner, most, writer = (Rest(server.http, self.secrets.tls(), self.secrets.basic(user)) for user in rules)
        self.done(self.secrets.run(server.controller, "scope", "create", "s"))
        subject, last = {"scope": "s", "subject": "t-value"}, body_of(FIRST) | {"id": 5, "version": 2**31 - 1}
        most("setRegistryMode", {"mode": "IMPORT"}, scope="s")
        for user in (most, writer):
            user("setSubjectMode", {"mode": "READONLY"}, 403, **subject)
            user("registerSchema", last, 403, **subject)
        most("registerSchema", last, scope="s", subject="other-value")
        owner("registerSchema", last, **subject)
        refusal = owner("registerSchema", body_of(SECOND) | {"id": 6}, 422, **subject)
        self.assertIn("the highest possible version", refusal["message"])


@needs_zookeeper
class ClusterTest(ClusterCase):
    def test_nodes_that_register_at_once_agree_through_kills(self):
        nodes = self.cluster("--containers", "2", count=2).start()
        self.done(nodes.run("scope", "create", "s"))
        ended, given = threading.Event(), {1: [], 2: []}

        def register(number, thread):
            rest = Rest(nodes[number].http)
            for count in itertools.count():
                doc, subject = f"{number} {thread} {count}", f"subject{count // 100}"
                # The same request is repeated until its answer arrives.
                while not ended.is_set():
                    try:
                        reply = rest.ask("registerSchema", body_of(record() | {"doc": doc}), scope="s", subject=subject)
                    except OSError, http.client.HTTPException:
                        reply = None
                    if reply and reply.status == 200:
                        given[number].append((subject, reply.body["version"], reply.body["id"], doc))
                        break
                    self.assertIn(reply and reply.status, (None, 503, 504), reply)
                    ended.wait(0.1)
                else:
                    return

        def progress():
            before = {number: len(done) for number, done in given.items()}
            wait_for(lambda: all(len(given[number]) >= before[number] + 10 for number in given), "registrations")

        with ThreadPoolExecutor(4) as pool:
            threads = [pool.submit(register, number, thread) for number in given for thread in range(2)]
            try:
                for kill in range(SCALE):
                    progress()
                    nodes.kill(1 + kill % 2)
                    nodes.restart(1 + kill % 2)
                progress()
            finally:
                ended.set()
            for thread in threads:
                thread.result()

        everything = given[1] + given[2]
        self.assertEqual(len({schema_id for _, _, schema_id, _ in everything}), len(everything))
        for number, other in ((1, 2), (2, 1)):
            rest = Rest(nodes[other].http)
            for subject, version, schema_id, doc in given[number]:
                found = rest("getVersion", scope="s", subject=subject, version=version)
                self.assertEqual((found["id"], json.loads(found["schema"])["doc"]), (schema_id, doc))
        self.assertEqual(len({(subject, version) for subject, version, _, _ in everything}), len(everything))
        # Each thread may have ended with one request unanswered.
        stored = sum(
            one["version"] for one in json.loads(nodes.run("schema", "list", "s", "--output", "json").out)["schemas"]
        )
        self.assertIn(stored - len(everything), range(5))
        self.done(nodes.run("scope", "delete", "s", "--recursive"))


if __name__ == "__main__":
    unittest.main()
