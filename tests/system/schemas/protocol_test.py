# SPDX-License-Identifier: Apache-2.0
"""The registry finds a schema in every spelling, and applies or refuses each part of Confluent's protocol."""

import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import SCALE
from lib.harness import wait_for
from lib.rest_client import Rest
from lib.schemas import SchemaTest, body_of, header_of, record
from lib.secure import SecureTest, owner_of

OWN = {"scope": "s", "subject": "t-value"}
SPELLED = {"type": "record", "name": "shop.Order", "fields": [{"name": "n", "type": {"type": "long"}}]}
PRINTED = record(("n", "long")) | {"namespace": "shop"}
LABELS, LINE = "map<string, string> labels = 1;", "message Line { string sku = 1; }"


def proto(*parts):
    return body_of('syntax = "proto3"; message Order { ' + " ".join(parts) + " }", schemaType="PROTOBUF")


def numbered(number):
    return body_of(record() | {"doc": str(number)})


class RegistryCase(SchemaTest):
    def add(self, body, subject="t-value", **query):
        return self.rest("registerSchema", body, scope="s", subject=subject, **query)

    def find(self, body, subject="t-value", **query):
        """Returns the version and its id, or the code of the refusal."""
        reply = self.rest.ask("lookUpSchema", body, scope="s", subject=subject, **query).body
        return reply.get("error_code") or {"id": reply["id"], "version": reply["version"]}

    def raw(self, method, target, body=None, **headers):
        reply = self.rest.send(method, target, body and json.dumps(body), headers)
        return reply._replace(body=json.loads(reply.body))

    def assert_refusal(self, code, word, *request):
        body = self.raw(*request).body
        self.assertEqual(body.get("error_code"), code, (request, body))
        self.assertIn(word, body["message"])


class MeaningTest(RegistryCase):
    def test_each_spelling_finds_the_version_and_its_id(self):
        first = self.add(body_of(SPELLED))
        self.add(body_of(PRINTED | {"doc": "newer"}))
        self.add(body_of(record(("cents", "long"), name="Money")), "money")
        references = [{"name": "Money", "subject": "money", "version": 1}]
        split = self.add(body_of(record(("price", "Money")), references=references), "split")
        inlined = body_of(record(("price", record(("cents", "long"), name="Money"))))
        self.add(body_of('"string"'), "t-key")
        # After a restart, the registry must work this out from the stored texts.
        for step in (lambda: None, self.crash_server):
            step()
            self.rest = Rest(self.running.http)
            self.assertEqual((self.find(body_of(PRINTED)), self.add(body_of(PRINTED))), (first, first))
            self.assertEqual((self.find(inlined, "split"), self.add(inlined, "split")), (split, split))
            self.assertEqual(self.find(body_of({"type": "string"}), "t-key")["version"], 1)
            self.assertEqual(self.find(body_of(PRINTED | {"namespace": "other"})), 40403)
            self.assertEqual(self.add(body_of(PRINTED), f"other {step.__name__}")["id"], first["id"])
        # A subject that gets the inlined form must not depend on the references.
        self.assertNotEqual(self.add(inlined, "whole")["id"], split["id"])

        self.rest("deleteVersion", version=1, **OWN)
        self.assertEqual((self.find(body_of(PRINTED)), self.find(body_of(PRINTED), deleted="true")), (40403, first))

    def test_a_spelling_gets_its_old_id_back(self):
        def remove(subject):
            self.lines("schema", "delete", "s", "--subject", subject, "--permanent")

        first = self.add(body_of(SPELLED), "a")
        remove("a")
        self.assertNotEqual(self.add(body_of(PRINTED), "b"), first)
        self.assertEqual(self.add(body_of(SPELLED), "a"), first)

    def test_the_place_of_a_map_makes_another_schema(self):
        self.lines("schema", "compatibility", "s", "NONE")
        orders = (proto(LABELS, LINE), proto(LINE, LABELS))
        added = [self.add(one) for one in orders]
        self.assertNotEqual(added[0]["id"], added[1]["id"])
        self.assertEqual([self.find(one) for one in orders], added)
        self.assertEqual(self.find(proto(LINE, "/* again */", LABELS)), added[1])
        # Line has the index 1 in the first file, and 0 in the second.
        paths = (b"\x04\x00\x02", b"\x04\x00\x00")
        self.write_events(header_of(one["id"]) + path + b"\x0a\x02ab" for one, path in zip(added, paths, strict=True))
        self.assertEqual(self.decoded(), [{"sku": "ab"}] * 2)

        # Each gets its id back, in either order.
        self.lines("schema", "delete", "s/t", "--permanent")
        self.assertEqual([self.add(one)["id"] for one in reversed(orders)], [added[1]["id"], added[0]["id"]])

    def test_references_count_by_their_names(self):
        for kind in ("string", "integer"):
            self.add(body_of({"type": kind}, schemaType="JSON"), kind)

        def pair(*kinds):
            references = [{"name": f"{n}.json", "subject": kind, "version": 1} for n, kind in enumerate(kinds)]
            schema = {"properties": {"a": {"$ref": "0.json"}, "b": {"$ref": "1.json"}}}
            return body_of(schema, schemaType="JSON", references=references)

        first = self.add(pair("string", "integer"))
        self.assertEqual(self.find(pair("integer", "string")), 40403)
        self.assertNotEqual(self.add(pair("integer", "string"), "other")["id"], first["id"])

    def test_normalize_as_a_parameter_and_as_a_setting(self):
        fields = ("int32 a = 1;", "int32 b = 2;")
        first, turned = self.add(proto(*fields)), proto(*reversed(fields))
        self.assertEqual((self.find(turned), self.find(turned, normalize="True")), (40403, first))
        self.assertEqual(self.add(turned, normalize="true"), first)

        self.rest("setScopeCompatibility", {"compatibility": "FULL"}, scope="s")
        self.rest("setScopeCompatibility", {"normalize": True}, scope="s")
        self.crash_server()
        self.rest = Rest(self.running.http)
        both = {"compatibilityLevel": "FULL", "normalize": True}
        self.assertEqual((self.rest("getScopeCompatibility", scope="s"), self.find(turned)), (both, first))
        self.rest("setSubjectCompatibility", {"normalize": False}, **OWN)
        self.lines("schema", "compatibility", "s/t", "default")
        self.assertEqual(self.rest("getSubjectCompatibility", **OWN), both | {"normalize": False})
        self.assertEqual(self.find(turned), 40403)
        self.rest("resetSubjectCompatibility", **OWN)
        self.assertEqual(self.find(turned), first)
        self.assertEqual(self.rest("resetScopeCompatibility", scope="s"), both)
        self.assertEqual(self.add(turned)["version"], 2)
        self.assertEqual((self.find(proto(*fields), normalize="true"), self.find(turned)["version"]), (first, 2))

    def test_the_oldest_of_many_large_versions_is_found(self):
        first = self.add(body_of(SPELLED))
        count = min(30 * SCALE, 899)
        for number in range(count):
            self.add(body_of(PRINTED | {"doc": str(number).ljust(max(100_000 // SCALE, 15_000))}))
        self.crash_server()
        self.rest = Rest(self.running.http)
        self.assertEqual(self.find(body_of(PRINTED)), first)
        listed = self.rest("listSchemas", scope="s")
        self.assertEqual([json.loads(one["schema"])["doc"].strip() for one in listed[1:]], [*map(str, range(count))])


class ProtocolTest(RegistryCase):
    def test_lists(self):
        ids = [self.add(numbered(number))["id"] for number in range(3)]
        self.add(numbered(0), "gone")
        self.rest("deleteSubject", scope="s", subject="gone")
        self.rest("deleteVersion", version=2, **OWN)
        for query, wanted in (
            ({}, ["t-value"]),
            ({"deleted": "True"}, ["gone", "t-value"]),
            ({"deletedOnly": "true"}, ["gone"]),
            ({"deletedOnly": "true", "deleted": "true"}, ["gone"]),
            ({"subjectPrefix": ":*:"}, ["t-value"]),
            ({"subjectPrefix": ":*:g", "deleted": "true"}, ["gone"]),
            ({"subjectPrefix": ":.other:"}, []),
        ):
            self.assertEqual(self.rest("listSubjects", scope="s", **query), wanted, query)
        self.assertEqual(self.rest("listVersions", deletedOnly="true", **OWN), [2])
        self.assertEqual(self.rest("listVersions", deleted="true", deletedAsNegative="true", **OWN), [1, -2, 3])

        def listed(**query):
            found = self.rest("listSchemas", scope="s", **query)
            return [(one["subject"], one["version"], json.loads(one["schema"])["doc"]) for one in found]

        self.assertEqual(listed(), [("t-value", 1, "0"), ("t-value", 3, "2")])
        self.assertEqual(listed(latestOnly="true", deleted="true"), [("gone", 1, "0"), ("t-value", 3, "2")])
        self.assertEqual(listed(subjectPrefix="t", deleted="true", offset=1, limit=1), [("t-value", 2, "1")])
        self.assertEqual(self.raw("GET", "/registry/s/schemas?ruleType=ENCRYPT").body, [])
        self.assertEqual(self.rest("getSchema", scope="s", id=ids[0], fetchMaxId="true")["maxId"], max(ids))
        self.assertEqual(self.rest("deleteSubject", **OWN), [1, 3])

    def test_what_the_registry_cannot_do_is_refused(self):
        versions, rules = "/registry/s/subjects/t-value/versions", {"domainRules": [{"name": "encrypt"}]}
        idle = {"ruleSet": {"enableAt": "ALL", "domainRules": []}, "metadata": {"tags": {}}, "id": -1, "version": 1}
        first = self.raw("POST", versions, numbered(0) | idle).body
        self.assertEqual(self.add(numbered(0) | {"version": 1}), first)
        for field, value, code, word in (
            ("ruleSet", rules, 42201, "ruleSet"),
            ("metadata", {"properties": {"owner": ""}}, 42201, "metadata"),
            ("schemaTagsToAdd", [{"tags": ["PII"]}], 42201, "schemaTagsToAdd"),
            ("propagateSchemaTags", True, 42201, "propagateSchemaTags"),
            ("id", 7, 42205, "ids"),
            ("version", 7, 42201, "the next version of 't-value' is 2"),
            ("version", "x", 42202, "version"),
        ):
            self.assert_refusal(code, word, "POST", versions, numbered(1) | {field: value})
        self.assert_refusal(42201, "version 1 has this", "POST", versions, numbered(0) | {"version": 2})

        settings = dict.fromkeys(("defaultRuleSet", "overrideRuleSet"), rules)
        settings |= {"defaultMetadata": {"sensitive": ["a"]}, "overrideMetadata": {"tags": {"a": ["PII"]}}}
        settings |= dict.fromkeys(("alias", "aliasForDeks", "compatibilityGroup", "compatibilityPolicy"), "other")
        for field, value in (settings | {"validateFields": True, "validateNewSchemas": False}).items():
            self.assert_refusal(42205, field, "PUT", "/registry/s/config", {"compatibility": "NONE", field: value})
        self.assertEqual(self.lines("schema", "compatibility", "s"), ["BACKWARD"])
        idle = {"compatibilityLevel": "FULL", "alias": "", "validateFields": False, "compatibilityPolicy": "STRICT"}
        self.assertEqual(self.raw("PUT", "/registry/s/config", idle).body, {"compatibility": "FULL"})

        for query in ("deleted=yes", "findTags=PII", "referenceFormat=qualified", "format=ignore_extensions"):
            self.assert_refusal(400, query.partition("=")[0], "GET", f"{versions}/1?{query}")
        self.assert_refusal(400, "permanent", "DELETE", f"{versions}/1?permanent=1")
        self.assert_refusal(400, "force", "POST", f"{versions}?force=true", numbered(1))
        self.assertEqual(self.rest("listVersions", **OWN), [1])
        self.assert_refusal(42208, "context", "POST", "/registry/s/subjects/:.ctx:a/versions", numbered(0))
        self.assert_refusal(42208, "context", "PUT", "/registry/s/config/:.ctx:", {"compatibility": "NONE"})
        self.assert_refusal(404, "without contexts", "GET", "/registry/s/contexts/.ctx/subjects")
        self.assert_refusal(404, "/registry/SCOPE", "GET", "/subjects")
        self.assert_refusal(404, "does not exist", "GET", "/registry/none/")
        check = "/registry/s/compatibility/subjects/none/versions/1"
        self.assert_refusal(40402, "none", "POST", check, numbered(0))

    def test_names_types_and_sizes(self):
        for subject in ("my orders", "Bestellübersicht 注文", "a/b?c#d%"):
            self.assertEqual(self.add(numbered(0), subject), self.find(numbered(0), subject))
            self.assertEqual(self.json("schema", "show", "s", "--subject", subject)["subject"], subject)
        for encoded in ("a%09b", "a%7F", "a%C2%85", "a%FF", "x" * 301):
            self.assert_refusal(42208, "no subject", "GET", f"/registry/s/subjects/{encoded}/versions")

        own = "application/vnd.schemaregistry.v1+json"
        for accepted, wanted in ((f"{own}, application/json", own), (f"application/json, {own}", "application/json")):
            for path in ("/registry/s/subjects", "/registry/none/subjects"):
                self.assertEqual(self.raw("GET", path, Accept=accepted).headers.get_content_type(), wanted)
        for kind, status in (("application/octet-stream", 200), ("text/plain", 415)):
            reply = self.raw("POST", "/registry/s/subjects/my%20orders", numbered(0), **{"Content-Type": kind})
            self.assertEqual(reply.status, status)

        doc = 'A "column", // with  blanks. ' * 4
        wide = record() | {"fields": [{"name": f"column{n}", "type": "long", "doc": doc} for n in range(900)]}
        indented = json.dumps(wide, indent=16)
        self.assertGreater(len(indented), 256 * 1024)
        added = self.add(body_of(indented))
        self.assertEqual(self.register(indented)["id"], added["id"])
        self.assertEqual(json.loads(self.rest("getSchema", scope="s", id=added["id"])["schema"]), wide)
        commented = proto(f"// {'x' * 300_000}\n repeated /* c */ int32 a = 1 [json_name = 'a  //b'];")
        self.assertEqual(self.add(commented, "p"), self.add(proto("repeated int32 a=1[json_name='a  //b'];"), "p"))
        for size, code in ((300_000, 42201), (2_200_000, 413)):
            self.assert_refusal(code, "bytes", "POST", "/registry/s/subjects/x/versions", numbered("x" * size))

    def test_the_filter_of_older_events_sees_decoded_values(self):
        self.register(record(("id", "long")))
        self.write_values([{"id": number} for number in range(102_000, 103_000)])
        self.write_events(header_of(number) for number in range(1, 500))
        self.register(record(("id", "long"), ("paid", "boolean", False)))
        self.write_values([{"id": 1_029_960}, {"id": 5}])
        self.write_events([b"plain 102996"])
        query = {"scope": "s", "stream": "t", "contains": "102996"}
        page = self.rest("getOlderEvents", decode="true", **query)
        found = [one.get("decoded") for one in page["events"]]
        self.assertEqual((found, page["before"]), ([None, '{"id":1029960,"paid":false}', '{"id":102996}'], None))
        self.assertEqual(len(self.rest("getOlderEvents", **query)["events"]), 1)
        self.rest("getOlderEvents", status=400, decode="yes", **query)
        self.rest("searchStreams", status=400, sizes="1")


class FilesTest(RegistryCase):
    def run_register(self, text, name="-", target="s/t"):
        data = text if isinstance(text, bytes) else text.encode()
        if name != "-":
            name = self.path(name)
            Path(name).write_bytes(data)
        return self.cli("schema", "register", target, name, stdin=data)

    def test_the_language_is_told_from_the_text(self):
        self.lines("schema", "compatibility", "s", "NONE")
        licensed = "/* A licence. */\n// http://example.org\n"
        for text, kind in (
            (licensed + json.dumps(PRINTED), "AVRO"),
            ('{"type": "long"}', "AVRO"),
            ('{"type": "array", "items": "string"}', "AVRO"),
            ('{"type": "array", "items": {"type": "string"}}', "JSON"),
            ('{"type": "string"}', "JSON"),
            (licensed + proto()["schema"], "PROTOBUF"),
        ):
            self.assertEqual(self.done(self.run_register(text)).err, "")
            self.assertEqual(self.json("schema", "show", "s/t")["type"], kind, text)
        self.assertEqual(json.loads("".join(self.lines("schema", "show", "s/t", "--version", "1"))), PRINTED)

    def test_a_file_that_is_nearly_right_gets_its_cause(self):
        for text, name, *words in (
            ('/* a\n */ {\n "type": "long",\n}', "-", "line 4", "no comma before"),
            ("{'type': 'long'}", "a.avsc", "double quotes"),
            ('{"name": "R", "fields": []}', "a.json", "type", "read as avro"),
            (json.dumps(body_of(PRINTED)), "-", "jq -r .schema"),
            ('{"protocol": "P", "types": []}', "a.avpr", "Avro protocol"),
            ('{"id": 1, "customer": "ann"}', "-", "may be an event", "--type json"),
            ("protocol P { record R {} }", "a.avdl", "Avro IDL"),
            ("type: object\n", "-", "YAML"),
            (b"Obj\x01\xff", "-", "Avro data"),
        ):
            self.refused(self.run_register(text, name), 1, *words)
        self.assertEqual(self.json("schema", "list", "s"), {"schemas": []})

    def test_remarks(self):
        self.assertIn("stream s/typo does not exist", self.done(self.run_register('"long"', target="s/typo")).err)
        self.assertIn("(?=a)", self.done(self.run_register('{"pattern": "(?=a)"}')).err)


class ReachTest(SecureTest):
    def start(self, *options, **rules):
        for user, rule in rules.items():
            self.secrets.add_user(user, rule)
        self.running = self.secure_server(*options)
        for command in ("scope create s", "stream create s/t", "stream create s/u", "table create s/k"):
            self.done(self.secrets.run(self.running.controller, *command.split()))
        return [Rest(self.running.http, self.secrets.tls(), self.secrets.basic(user)) for user in rules]

    def test_a_user_of_one_stream(self):
        own = ";".join(f"prn::/scope:s/{name},READ_UPDATE" for name in ("stream:t", "stream:none", "key-value-table:k"))
        owner, writer, reader = self.start(owner=owner_of("s"), writer=own, reader=f"{own};prn::/scope:s*,READ")
        for query in ({}, {"scope": "s"}):
            self.assertEqual([one["stream"] for one in writer("searchStreams", **query)["streams"]], ["t"])
            self.assertEqual([one["table"] for one in writer("searchTables", **query)["tables"]], ["k"])
        writer("searchStreams", status=403, scope="other")

        for subject in ("u-value", "shared"):
            owner("registerSchema", body_of(record(name="Money")), scope="s", subject=subject)
            references = [{"name": "Money", "subject": subject, "version": 1}]
            body = body_of(record(("price", "Money")), references=references)
            reader("checkSchema", body, **OWN)
            reader("registerSchema", body, 200 if subject == "shared" else 403, **OWN)
        self.assertEqual([one["subject"] for one in writer("listSchemas", scope="s")], ["t-value"])
        self.assertEqual(len(reader("listSchemas", scope="s")), 3)
        owner("deleteSubject", scope="s", subject="u-value")

        # A wait would outlast the test's patience.
        waited = self.secrets.run(self.running.controller, "cluster", "wait-healthy", user="writer")
        self.refused(waited, 1, "needs READ")

    def test_finding_counts_as_a_request_of_the_scope_but_not_for_strangers(self):
        Path(self.path("limits")).write_text("s requests=4/s\n")
        owner, stranger = self.start("--limits-file", self.path("limits"), owner=owner_of("s"), other=owner_of("other"))

        def delayed():
            text = Rest(self.running.http, self.secrets.tls(), self.secrets.basic("admin"))("getMetrics")
            return sum(map(float, re.findall(r"^millrace_limits_delayed_total\S* (\S+)", text, re.MULTILINE)))

        def ask_at_once(rest):
            with ThreadPoolExecutor(8) as pool:
                self.assertEqual(list(pool.map(lambda _: rest("listSubjects", scope="s"), range(8))), [[]] * 8)

        for rest in (owner, stranger):
            rest("whoAmI")
        before = delayed()
        ask_at_once(stranger)
        self.assertEqual(delayed(), before)
        wait_for(lambda: ask_at_once(owner) or delayed() > before, "a delayed request")


if __name__ == "__main__":
    unittest.main()
