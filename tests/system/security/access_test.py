# SPDX-License-Identifier: Apache-2.0
"""Every call and every frame against every wrong kind of caller, on a real server. The rightful caller must pass."""

import contextlib
import json
import socket
import ssl
import struct
import subprocess
import unittest
from pathlib import Path

from lib import raw_frames
from lib.access_tables import RESOURCES, SCOPE, WRITER, calls, frames, routes, sample_frame
from lib.harness import PATIENCE_S, connect, run, spawn, wait_for
from lib.nodes import LEDGER_PORT, needs_zookeeper
from lib.raw_calls import OK, PERMISSION_DENIED, UNAUTHENTICATED, UNAVAILABLE, Http2, field, fields
from lib.raw_frames import (
    AUTH_TOKEN_CHECK_FAILED,
    GET_SEGMENT_ATTRIBUTE,
    DATA_APPENDED,
    Connection,
    append_block,
    conditional_append,
    event,
    utf,
)
from lib.rest_client import KAFKA_PORT_OPERATIONS, OPERATIONS, Rest
from lib.secure import READ, Authority, SecureTest, basic, claims_of, hmac_jwt, jwt, openssl, owner_of

SEGMENT = f"{SCOPE}/orders/0.#epoch.0"
TABLE_SEGMENT = f"{SCOPE}/prices_kvtable/0.#epoch.0"
# The codes of AuthTokenCheckFailed.
FAILED, EXPIRED = 0, 1
PERMISSIONS = {"describe": "APPEND", "append": "APPEND", "read": "READ", "update": "READ_UPDATE"}
# A user with APPEND on everything learns these over HTTP, besides the routes that need no more.
DESCRIBING_ROUTES = {"getStream"}


def prefix_rules(stream, group):
    return f"{RESOURCES['scope']}/stream:{stream}*,READ_UPDATE;{RESOURCES['scope']}/reader-group:{group}*,READ_UPDATE"


def least_rules(call):
    """The fewest rules that the protocol's page asks for."""
    permission, resource = call.needs.split()
    rules = [f"{RESOURCES[resource]},{PERMISSIONS[permission]}"]
    if resource == "group" or "with the group" in call.note:
        rules.append(f"{RESOURCES['group']},READ")
    if call.method.endswith("takeMoment"):
        rules.append("prn::*,READ")
    if "with the whole scope" in call.note:
        rules.append(owner_of(SCOPE))
    return ";".join(rules)


class AccessCase(SecureTest):
    def start(self, *options):
        self.secrets.add_user("owner", owner_of(SCOPE))
        self.secrets.add_user("leaver", "prn::*,READ_UPDATE")
        self.secrets.add_user("appender", "prn::*,APPEND")
        self.secrets.add_user("team", prefix_rules("ord", "print"))
        self.secrets.add_user("neighbour", prefix_rules("orders-", "printers-"))
        # The name of this scope begins like the other's.
        self.secrets.add_user("stranger", owner_of(SCOPE + "2"))
        self.server = self.secure_server("--log-level", "debug", *options)
        self.said = []
        self.admin("scope", "create", SCOPE)
        self.admin("stream", "create", f"{SCOPE}/orders", "--segments", "1")
        self.admin("write", f"{SCOPE}/orders", stdin=b"private\n")

    def admin(self, *arguments, **options):
        return self.done(self.secrets.run(self.server.controller, *arguments, **options)).out

    def closing(self, connection):
        self.addCleanup(connection.close)
        return connection

    def revoke(self, user):
        self.secrets.remove_user(user)
        self.secrets.wait_for_login(self.server.controller, user, works=False)

    def assert_untouched(self):
        self.admin("write", f"{SCOPE}/orders", stdin=b"still open\n")
        self.assertEqual(self.admin("read", f"{SCOPE}/orders"), b"private\nstill open\n")

    def wrong_callers(self):
        """(certificate, header) by name. Each tries to be a user who may do everything."""
        secrets = self.secrets
        openssl("genpkey", "-algorithm", "RSA", "-out", self.path("forger.key"))
        good = secrets.bearer("admin")
        head, _, signature = secrets.bearer("stranger").split(".")
        public_key = (secrets.directory / "issuer.pem").read_bytes()
        secrets.passwords["guess"] = "a-wrong-password"
        headers = {
            "no credentials": None,
            "an empty header": "",
            "a wrong password": basic("admin", secrets.passwords["guess"]),
            "an expired token": f"Bearer {secrets.bearer('admin', life_s=-3600)}",
            "a token of another key": f"Bearer {secrets.bearer('admin', key=self.path('forger.key'))}",
            "a token with changed claims": f"Bearer {head}.{good.split('.')[1]}.{signature}",
            "an unsigned token": f"Bearer {jwt(claims_of(good), 'none', lambda data: b'')}",
            "a token keyed with the public key": f"Bearer {hmac_jwt(claims_of(good), 'HS256', public_key)}",
            "a token for another audience": f"Bearer {secrets.bearer('admin', aud='another')}",
            "a delegation token": f"Bearer {secrets.delegation('*', user='admin')}",
            "a delegation token as a node's": f"Node {secrets.delegation('*')}",
            "a node's token without its certificate": f"Node {secrets.node_token()}",
            "a revoked password": secrets.basic("leaver"),
            "a revoked token": f"Bearer {secrets.bearer('leaver')}",
        }
        node = secrets.issue("millrace-node")
        return {name: (None, header) for name, header in headers.items()} | {
            "a revoked certificate": (secrets.issue("leaver"), None),
            "a node's certificate without its token": (node, None),
            "an expired token of a node": (node, f"Node {secrets.node_token(life_s=-3600)}"),
            "a forged token of a node": (node, f"Node {secrets.node_token(key=b'k' * 64)}"),
        }

    def assert_no_leak(self):
        """Looks at the refusals, the debug log, the HTTP pages, the settings and the command line."""
        texts = [*self.said, Path(self.server.log_path).read_text()]
        texts += [self.server.get(page)[1] for page in ("/metrics", "/health")]
        texts.append(Path(f"/proc/{self.server.process.pid}/cmdline").read_text())
        texts.append(self.done(run(*self.server.process.args[1:], "--print-settings")).out.decode())
        self.assertEqual(self.secrets.leaks_in("\n".join(texts)), [])


class CallsTest(AccessCase):
    def status(self, connection, call, authorization):
        reply = connection.call(call.method, call.request, authorization)
        self.said.append(reply.text)
        if reply.status != OK:
            self.assertEqual(reply.message, b"")
        return reply.status

    def test_every_call(self):
        rows = calls()
        users = {}
        for call in rows:
            if " " in call.needs and least_rules(call) not in users:
                users[least_rules(call)] = f"least{len(users)}"
                self.secrets.add_user(users[least_rules(call)], least_rules(call))
        self.secrets.add_user("watcher", "prn::*,READ")
        self.start()
        secrets, controller = self.secrets, self.server.controller
        wrong_callers = self.wrong_callers()
        # The connections are older than the revocation, and the user has logged in on them.
        connections = {
            name: self.closing(secrets.calls(controller, shown)) for name, (shown, _) in wrong_callers.items()
        }
        for name, (_, header) in wrong_callers.items():
            if "revoked" in name:
                self.assertEqual(connections[name].call("listScopes", b"", header).status, OK, name)
        self.revoke("leaver")

        plain = self.closing(secrets.calls(controller))
        for call in rows:
            if call.needs == "nothing":
                self.assertEqual(self.status(plain, call, None), OK)
                continue
            for name, (_, header) in wrong_callers.items():
                with self.subTest(call=call.method, caller=name):
                    self.assertEqual(self.status(connections[name], call, header), UNAUTHENTICATED, self.said[-1])
            too_weak = ["stranger", "neighbour"] * (call.needs != "login")
            too_weak += ["watcher"] * call.needs.startswith(("update", "append"))
            too_weak += ["appender"] * call.needs.startswith(("update", "read", "node"))
            if call.method.endswith(("createStream", "createTopic")) or call.needs.startswith(
                ("describe", "read group")
            ):
                self.assertNotEqual(self.status(plain, call, secrets.basic("team")), PERMISSION_DENIED, call.method)
            elif call.needs.endswith(("scope", "root", "table")):
                too_weak.append("team")
            if call.needs.startswith("describe"):
                self.assertNotEqual(self.status(plain, call, secrets.basic("watcher")), PERMISSION_DENIED, call.method)
            too_weak += ["owner"] * call.needs.endswith("root") + ["admin"] * (call.needs == "node")
            for user in too_weak:
                with self.subTest(call=call.method, user=user):
                    self.assertEqual(self.status(plain, call, secrets.basic(user)), PERMISSION_DENIED, self.said[-1])
        self.assertNotIn(SCOPE.encode(), secrets.call(controller, "listScopes", user="stranger").message)
        self.assert_untouched()

        # The other two ways to log in.
        by_certificate = self.closing(secrets.calls(controller, secrets.issue("owner")))
        self.assertIn(SCOPE.encode(), by_certificate.call("listScopes").message)
        self.assertIn(SCOPE.encode(), plain.call("listScopes", b"", f"Bearer {secrets.bearer('owner')}").message)

        node = self.closing(secrets.calls(controller, secrets.issue("millrace-node")))
        # A sealed stream refuses some calls with PERMISSION_DENIED, whoever makes them.
        for call in sorted(rows, key=lambda call: call.method.startswith(("seal", "delete"))):
            with self.subTest(call=call.method, caller="the rightful one"):
                if call.needs == "node":
                    status = self.status(node, call, f"Node {secrets.node_token()}")
                else:
                    user = users[least_rules(call)] if " " in call.needs else "stranger"
                    status = self.status(plain, call, secrets.basic(user))
                self.assertNotIn(status, (UNAUTHENTICATED, PERMISSION_DENIED, UNAVAILABLE), self.said[-1])
        self.assertNotIn(SCOPE.encode(), self.admin("scope", "list"))
        self.assert_no_leak()

    def test_an_appender_writes_in_every_way_and_a_team_creates_its_own(self):
        self.start()
        stream, large = f"{SCOPE}/orders", b"x" * (9 << 20) + b"\n"
        self.admin("write", stream, stdin=b"plain\n" + large, user="appender")
        self.admin("write", stream, "--atomic", "-", stdin=b"atomic\n", user="appender")
        rest = Rest(self.server.http, self.secrets.tls(), self.secrets.basic("appender"))
        route = f"/api/v1/streams/{stream}"
        writer = json.loads(rest.send("POST", f"{route}/writers").body)["writer"]
        for query in ("", "&atomic=true", f"&atomic=true&writer={writer}&sequence=1"):
            reply = rest.send("POST", f"{route}/events?format=lines{query}", b"a\nb\n", {"Content-Type": "text/plain"})
            self.assertEqual(reply.status, 200, reply.body)
        self.assertTrue(self.admin("read", stream) == b"private\nplain\n" + large + b"atomic\n" + b"a\nb\n" * 3)
        self.refused(self.secrets.run(self.server.controller, "read", stream, user="appender"), 1, "needs READ")
        for name in ("_MARKorders", "_RGprinters", "prices_kvtable"):
            request = field(1, SCOPE) + field(2, name)
            reply = self.secrets.call(self.server.controller, "getDelegationToken", request, "appender")
            self.assertEqual(reply.status, PERMISSION_DENIED, name)
        begun = self.secrets.call(
            self.server.controller,
            "createTransaction",
            field(1, field(1, SCOPE) + field(2, "orders")) + field(2, 30_000),
            "appender",
        )
        for token in (
            fields(begun.message)[3][0].decode(),
            self.secrets.ask_token(self.server.controller, "appender", SCOPE, "orders"),
        ):
            self.assertEqual(claims_of(token)[RESOURCES["stream"]], "APPEND")

        self.admin("stream", "create", f"{SCOPE}/ordinary", user="team")
        self.admin("stream", "create", f"{SCOPE}/ord_topic", "--partitions", "1", user="team")
        self.admin("group", "create", f"{SCOPE}/printing", "orders", user="team")
        self.assertEqual(self.admin("read", stream, "--group", "printing", "--count", "1", user="team"), b"private\n")


class RoutesTest(AccessCase):
    def rest(self, header, certificate=None):
        return Rest(self.server.http, self.secrets.tls(certificate), header)

    def ask(self, rest, name):
        """Makes a request that succeeds if the routes run in the order of their page."""
        fixed = {"type": "FIXED_NUM_SEGMENTS", "minSegments": 1}
        bodies = {
            "createScope": {"scopeName": "empty"},
            "createStream": {"streamName": "new", "scalingPolicy": fixed},
            "createTopic": {"name": "orders", "partitions": 1},
            "setPartitions": {"partitions": 1},
            "changeTopicSettings": {"settings": {}},
            "updateStream": {"scalingPolicy": fixed},
            "updateStreamState": {"streamState": "SEALED"},
            "scaleStream": {"seal": [0], "ranges": [[0, 0.5], [0.5, 1]]},
            "truncateStream": {"at": "tail"},
            "updatePolicies": {"retention": {"type": "none"}},
            "resetGroup": {"to": "head"},
            "setUser": {"grant": {"read": [SCOPE]}},
        }
        names = {"scope": "empty" if name == "deleteScope" else SCOPE, "stream": "orders", "group": "printers"}
        names |= {"table": "prices", "bookmark": "printers", "subject": "orders-value", "user": "new"}
        values = {key: value for key, value in names.items() if f"{{{key}}}" in OPERATIONS[name].path}
        query = {"from": 0, "to": 1} if "Scaling" in name else {"segment": 0, "offset": 0} if name == "getEvent" else {}
        query |= {"at": "0:0"} if name == "getEventTimes" else {}
        # A follower that has seen the end gets a reply that ends.
        reply = rest.ask(name, bodies.get(name), {"Last-Event-ID": "end"}, **values, **query)
        if reply.status >= 400:
            self.said.append(reply.body["message"])
        return reply

    def test_every_route(self):
        secrets = self.secrets
        names = {
            (each.method, each.path): name for name, each in OPERATIONS.items() if name not in KAFKA_PORT_OPERATIONS
        }
        rows = {names[method, path]: needs for method, path, needs in routes()}
        self.assertCountEqual(rows, [name for (_, path), name in names.items() if path.startswith(("/v1/sc", "/api"))])

        # For each route, one user has just its rules. For each rule, another has everything but that.
        rightful, too_weak, users = {}, [], {}
        for name, needs in rows.items():
            rules = [(RESOURCES[resource], PERMISSIONS[word]) for word, resource in map(str.split, needs)]
            least = ";".join(",".join(rule) for rule in rules) or "prn::*,NONE"
            rightful[name] = users.setdefault(least, f"user{len(users)}")
            too_weak += [(name, "neighbour")] * bool(needs)
            if needs and needs != ["append stream"] and name not in DESCRIBING_ROUTES:
                too_weak.append((name, "appender"))
            for resource, permission in rules:
                less = f"{resource},{'NONE' if permission == 'READ' else 'READ'};prn::*,READ"
                too_weak.append((name, users.setdefault(less, f"user{len(users)}")))
        for rules, user in users.items():
            secrets.add_user(user, rules)
        secrets.add_user("lister", f"{RESOURCES['scope']},READ")
        self.start()
        self.admin("group", "create", f"{SCOPE}/printers", "orders")
        self.admin("table", "create", f"{SCOPE}/prices")
        self.admin("read", f"{SCOPE}/orders", "--bookmark", "printers")
        self.admin("schema", "register", f"{SCOPE}/orders", "-", "--type", "avro", stdin=b'"long"')

        wrong_callers = self.wrong_callers()
        self.revoke("leaver")
        for caller, (certificate, header) in wrong_callers.items():
            rest = self.rest(header, certificate)
            for name in rows if caller in ("no credentials", "a revoked password") else ("getNewestEvents",):
                self.assertEqual(self.ask(rest, name).status, 401, (caller, name))
        for name, user in too_weak:
            with self.subTest(route=name, user=user):
                self.assertEqual(self.ask(self.rest(secrets.basic(user)), name).status, 403)
        self.assert_untouched()

        for headers, schemes in (({}, ["Basic", "Bearer"]), ({"X-Requested-With": "console"}, ["Bearer"])):
            challenges = self.rest(None).ask("whoAmI", headers=headers).headers.get_all("WWW-Authenticate")
            self.assertEqual([challenge.split()[0] for challenge in challenges], schemes)
        by_certificate = self.rest(None, secrets.issue("owner"))
        for rest in (by_certificate, self.rest(f"Bearer {secrets.bearer('owner')}")):
            self.assertEqual(rest("whoAmI")["user"], "owner")
            self.assertEqual(len(self.ask(rest, "getNewestEvents").body["events"]), 2)
        # A browser shows a certificate to whichever page asks.
        by_certificate("listScopes", status=403, headers={"Sec-Fetch-Site": "cross-site"})

        def rates_for(user):
            return secrets.call(self.server.controller, "/millrace.Cluster/getRates", user=user).message

        def only_the_owner_sees_the_rate():
            self.admin("write", f"{SCOPE}/orders", stdin=b"load\n")
            before, hidden, after = map(rates_for, ("owner", "lister", "owner"))
            self.assertEqual(hidden, b"")
            return b"orders" in before and b"orders" in after

        wait_for(only_the_owner_sees_the_rate, "the stream's rate", pause_s=0.2)
        for name in (
            "listStreams",
            "listReaderGroups",
            "searchStreams",
            "searchGroups",
            "searchTables",
            "searchBookmarks",
        ):
            self.assertRegex(str(self.ask(by_certificate, name).body), "orders|printers|prices")
            self.assertNotRegex(str(self.ask(self.rest(secrets.basic("lister")), name).body), "orders|printers|prices")
        self.assertEqual(self.rest(secrets.basic("stranger"))("listScopes"), {"scopes": []})

        # The topic takes the name of the deleted stream.
        def order(name):
            is_of_topic = "Topic" in name or name == "setPartitions"
            return is_of_topic, name.startswith("delete"), name in ("updateStreamState", "setPartitions")

        for name in sorted(rows, key=order):
            reply = self.ask(self.rest(secrets.basic(rightful[name])), name)
            self.assertLess(reply.status, 300, (name, reply.body))
        self.assert_no_leak()

        guesses = (self.rest(basic("admin", f"guess {number}")).ask("whoAmI").status for number in range(500))
        self.assertEqual(next(status for status in guesses if status != 401), 429)


class FramesTest(AccessCase):
    def connect(self, token=""):
        return self.closing(self.secrets.frames(self.server.segmentstore, token))

    def code_of(self, kind, payload):
        """The code of a refusal, or None for another reply."""
        self.said.append(payload.decode(errors="replace"))
        return struct.unpack(">i", payload[-4:])[0] if kind == AUTH_TOKEN_CHECK_FAILED else None

    def answer(self, connection, request):
        connection.socket.sendall(request)
        return self.code_of(*connection.next())

    def token(self, user, stream="orders", **options):
        return self.secrets.ask_token(self.server.controller, user, SCOPE, stream, **options)

    def wrong_tokens(self, stream, revoked):
        """(token, code) by name."""
        secrets, resource = self.secrets, f"{RESOURCES['scope']}/stream:{stream}"
        good = self.token("owner", stream)
        foreign = secrets.delegation(f"prn::/scope:{SCOPE}2/stream:{stream}")
        return {
            "none": ("", FAILED),
            "expired": (secrets.delegation(resource, life_s=-3600), EXPIRED),
            "revoked": (revoked, EXPIRED),
            "of another key": (secrets.delegation(resource, key=b"k" * 64), FAILED),
            "of Pravega's default key": (secrets.delegation(resource, key=b"secret"), FAILED),
            "with changed claims": (f"{good.rpartition('.')[0]}.{foreign.rpartition('.')[2]}", FAILED),
            "unsigned": (jwt(claims_of(good), "none", lambda data: b""), FAILED),
            "of a foreign scope": (foreign, FAILED),
            "of a stream with a shorter name": (secrets.delegation(resource[:-1]), FAILED),
            "of the administrator's login": (secrets.bearer("admin"), FAILED),
            "of a node, without its certificate": (secrets.node_token(), FAILED),
        }

    def test_every_frame(self):
        self.start()
        self.admin("table", "create", f"{SCOPE}/prices")
        segments = {"orders": SEGMENT, "prices_kvtable": TABLE_SEGMENT}
        revoked = {stream: self.token("leaver", stream) for stream in reversed(segments)}
        self.revoke_on_an_open_connection()
        wrong_tokens = {stream: self.wrong_tokens(stream, revoked[stream]) for stream in segments}

        def stream_of(row):
            return "prices_kvtable" if "Table" in row.name else "orders"

        def signed(stream, permission):
            return self.secrets.delegation(f"{RESOURCES['scope']}/stream:{stream}", permission)

        rows = [row for row in frames() if row.resource in ("Segment", "Merge")]
        for row in rows:
            stream = stream_of(row)
            wrong = dict(wrong_tokens[stream])
            if row.permission in ("Read", "ReadUpdate"):
                wrong["for appending"] = (signed(stream, "APPEND"), FAILED)
            if row.permission == "ReadUpdate":
                wrong["for reading and appending"] = (signed(stream, "READ_APPEND"), FAILED)
            if row.permission in ("Append", "ReadUpdate"):
                wrong["for reading"] = (signed(stream, "READ"), FAILED)
            if row.name == "CreateSegment":
                wrong["for one stream only"] = (signed(stream, "READ_UPDATE"), FAILED)
            connection = self.connect()
            for name, (token, code) in wrong.items():
                with self.subTest(frame=row.name, token=name):
                    self.assertEqual(self.answer(connection, sample_frame(row, segments[stream], token)), code)
            if row.resource == "Merge":
                own, token = f"{SCOPE}/own/0.#epoch.0", signed("own", "READ_UPDATE")
                self.assertEqual(self.answer(connection, sample_frame(row, own, token, source=SEGMENT)), FAILED)

        # A writer may read other attributes, but these show the sizes of records.
        for tag in (b"mr-offs@", b"mr-posn@", b"mr-bord@"):
            connection = self.connect()
            connection.send(
                GET_SEGMENT_ATTRIBUTE, bytes(8) + utf(SEGMENT) + tag + bytes(8) + utf(signed("orders", "APPEND"))
            )
            self.assertEqual(self.code_of(*connection.next()), FAILED)

        for row in frames():
            if row.resource == "Store":
                connection = self.connect()
                connection.socket.sendall(sample_frame(row, SEGMENT, self.token("admin")))
                self.assertEqual(connection.ends(), [], row.name)
        self.assert_appends_need_their_set_up(wrong_tokens["orders"])
        self.assert_untouched()

        rows = [row for row in rows if row.name != "MomentStep"]  # which only nodes may send
        for row in sorted(rows, key=lambda row: row.name.startswith(("Seal", "Delete"))):
            with self.subTest(frame=row.name, token="the rightful one"):
                token = signed(stream_of(row), PERMISSIONS.get(row.permission.lower(), "READ_UPDATE"))
                if row.name == "CreateSegment":
                    token = self.secrets.delegation("prn::*")
                self.assertIsNone(self.answer(self.connect(), sample_frame(row, segments[stream_of(row)], token)))
        self.assertIsNone(self.connect(signed("orders", "READ")).info(SEGMENT))
        self.assert_no_leak()

    def appends(self):
        """Each way to append event 1, by its frame's name. These frames rely on the token of the set-up."""
        appends = {
            "AppendBlock": append_block(WRITER, event(b"forbidden"), 1, 1),
            "ConditionalBlockEnd": conditional_append(WRITER, 1, len(event(b"private")), event(b"forbidden")),
            "ConditionalAppend": raw_frames.frame(
                raw_frames.CONDITIONAL_APPEND,
                WRITER + struct.pack(">qq", 1, len(event(b"private"))) + event(b"forbidden") + bytes(8),
            ),
        }
        self.assertEqual({row.name for row in frames() if row.resource == "Writer"}, {"AppendBlockEnd", *appends})
        return appends

    def assert_appends_need_their_set_up(self, wrong_tokens):
        (set_up,) = (row for row in frames() if row.name == "SetupAppend")
        (info,) = (row for row in frames() if row.name == "GetStreamSegmentInfo")
        for name, append in self.appends().items():
            for token, _ in [(None, None), *wrong_tokens.values()]:
                connection = self.connect()
                before = b"" if token is None else sample_frame(set_up, SEGMENT, token)
                # The reply to the last frame shows that the server has handled the append.
                connection.socket.sendall(before + append + sample_frame(info, SEGMENT, self.token("owner")))
                with contextlib.suppress(ConnectionError, ssl.SSLError):
                    while (kind := connection.next()[0]) != raw_frames.STREAM_SEGMENT_INFO:
                        self.assertNotEqual(kind, DATA_APPENDED, name)

    def revoke_on_an_open_connection(self):
        """A writer and a waiting reader lose their access with their user, and get no new tokens."""
        self.admin("stream", "create", f"{SCOPE}/busy", "--segments", "1")
        segment = f"{SCOPE}/busy/0.#epoch.0"
        self.admin("stream", "create", f"{SCOPE}/quiet", "--segments", "1")
        reader = self.connect(self.token("leaver", "quiet", operation=READ))
        reader.ask_read(f"{SCOPE}/quiet/0.#epoch.0", 0)
        writer = self.connect(self.token("leaver", "busy"))
        writer.set_up(segment, WRITER)
        writer.append(WRITER, 1, b"allowed")
        self.revoke("leaver")
        reply = self.secrets.call(
            self.server.controller, "getDelegationToken", field(1, SCOPE) + field(2, "busy"), "leaver"
        )
        self.assertEqual(reply.status, UNAUTHENTICATED)
        self.assertEqual(self.answer(writer, append_block(WRITER, event(b"more"), 1, 2)), EXPIRED)
        self.assertEqual(self.admin("read", f"{SCOPE}/busy"), b"allowed\n")
        self.admin("write", f"{SCOPE}/quiet", stdin=b"too late\n")
        self.assertNotIn(b"too late", reader.next()[1])


class PortsTest(AccessCase):
    """A failed handshake comes before any call or frame, so one request for each port stands for all."""

    def speakers(self, server):
        """By port: a function (tls, name) that returns only if the port answers in its protocol."""

        def controller(tls, name):
            if tls:
                tls.set_alpn_protocols(["h2"])
            self.closing(Http2(server.controller, tls, name)).call("getControllerServerList")

        def data(tls, name):
            try:
                connection = self.closing(Connection(server.segmentstore, hello=False, tls=tls, name=name))
                connection.send(raw_frames.HELLO, struct.pack(">ii", 16, 5))
                connection.receive(raw_frames.HELLO)
            except raw_frames.Refused as refusal:
                raise ConnectionError from refusal

        def http(tls, name):
            connection = self.closing(connect(server.http, tls, name))
            connection.sendall(b"GET /health HTTP/1.0\r\n\r\n")
            if b" 200 " not in connection.recv(100):
                raise ConnectionError

        return {"controller": controller, "data": data, "http": http}

    def test_every_port_speaks_only_tls(self):
        self.start()
        secrets, foreign = self.secrets, Authority(self.path("foreign"))
        for port, speak in self.speakers(self.server).items():
            with self.subTest(port):
                for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
                    tls = secrets.tls()
                    tls.minimum_version = tls.maximum_version = version
                    speak(tls, "localhost")
                self.assertRaises(ConnectionError, speak, None, None)
                self.assertRaisesRegex(ssl.SSLCertVerificationError, "issuer|self.signed", speak, foreign.tls(), None)
                self.assertRaisesRegex(ssl.SSLCertVerificationError, "mismatch", speak, secrets.tls(), "other.example")

        # The server may refuse a bad certificate in the handshake, or treat its holder as a stranger.
        for certificate in (foreign.issue("admin"), secrets.issue("admin", days=0)):
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                reply = self.closing(secrets.calls(self.server.controller, certificate)).call("listScopes")
                self.assertEqual(reply.status, UNAUTHENTICATED)
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                self.assertEqual(secrets.get(self.server.http, "/metrics", certificate=certificate)[0], 401)

    def test_metrics_need_a_user_and_health_does_not(self):
        self.secrets.add_user("prometheus", "prn::/,READ")
        self.start()
        secrets = self.secrets
        for header, status in (
            (None, 401),
            (basic("admin", "wrong"), 401),
            (f"Bearer {secrets.bearer('admin', life_s=-3600)}", 401),
            (secrets.basic("owner"), 403),
            (secrets.basic("prometheus"), 200),
            (f"Bearer {secrets.bearer('prometheus')}", 200),
        ):
            answer, text = secrets.get(self.server.http, "/metrics", header)
            self.assertEqual((answer, "millrace_rpc_calls_total" in text), (status, status == 200), text[:200])
        for page in ("/health", "/v1/health/liveness", "/v1/health/readiness"):
            self.assertEqual(secrets.get(self.server.http, page)[0], 200)

    def test_the_command_line_checks_the_server(self):
        """A password must not reach a server with a foreign, misnamed or expired certificate."""
        for certificate, is_trusted in (
            (self.secrets.issue("server"), True),
            (Authority(self.path("foreign")).issue("server"), False),
            (self.secrets.issue("server", names="DNS:other.example"), False),
            (self.secrets.issue("server", days=0), False),
        ):
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(*certificate)
            tls.set_alpn_protocols(["h2"])
            with socket.create_server(("127.0.0.1", 0)) as listener:
                listener.settimeout(PATIENCE_S)
                arguments = ("scope", "list", "--profile", self.secrets.profile())
                client = spawn(
                    *arguments, controller=f"localhost:{listener.getsockname()[1]}", stderr=subprocess.DEVNULL
                )
                self.addCleanup(client.wait)
                self.addCleanup(client.kill)
                received, accepted = b"", self.closing(listener.accept()[0])
                accepted.settimeout(PATIENCE_S)
                with contextlib.suppress(ConnectionError, ssl.SSLError):
                    received = self.closing(tls.wrap_socket(accepted, server_side=True)).recv(100)
                client.kill()
            self.assertEqual(bool(received), is_trusted, certificate)


@needs_zookeeper
class LedgerPortTest(SecureTest):
    def test_only_nodes_reach_it(self):
        nodes = self.secure_cluster(count=2)
        secrets, foreign = self.secrets, Authority(self.path("foreign"))
        # BookKeeper's version 3: read entry 0 of ledger 1.
        request = field(1, field(1, 3) + field(2, 1) + field(3, 1)) + field(100, field(1, 1) + field(2, 0))

        def is_answered(tls):
            try:
                with connect(f"{nodes.hosts[1]}:{LEDGER_PORT}", tls) as connection:
                    connection.sendall(struct.pack(">I", len(request)) + request)
                    # A response begins with its length, and a TLS alert with 21.
                    return connection.recv(1) == b"\0"
            except ConnectionError, ssl.SSLError:
                return False

        self.assertTrue(is_answered(secrets.tls(secrets.issue("millrace-node"))))
        for name, tls in {
            "no TLS": None,
            "no certificate": secrets.tls(),
            "the administrator's certificate": secrets.tls(secrets.issue("admin")),
            "a node of another authority": secrets.tls(foreign.issue("millrace-node")),
            "an expired certificate": secrets.tls(secrets.issue("millrace-node", days=0)),
        }.items():
            self.assertFalse(is_answered(tls), name)


if __name__ == "__main__":
    unittest.main()
