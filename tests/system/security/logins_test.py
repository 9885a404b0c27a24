# SPDX-License-Identifier: Apache-2.0
"""Each login method reaches only the users that may use it, on every port."""

import json
import struct
import unittest
from contextlib import closing
from pathlib import Path

from lib.harness import Result, connect, run
from lib.kafka import KafkaCase
from lib.raw_calls import OK
from lib.secure import Authority, Secrets

METHODS = ["password", "token", "certificate", "foreign-certificate"]
METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE = 3, 17, 36


class LoginsTest(KafkaCase):
    def setUp(self) -> None:
        super().setUp()
        self.secrets = Secrets(self.path("secrets"), admin_takes_tokens=False)
        self.foreign = Authority(self.path("company"))

    def user(self, *arguments: str) -> Result:
        return run("user", *arguments, "--users-file", str(self.secrets.users))

    def start(self, *options: str) -> None:
        self.http = self.kafka_server(*options).http
        self.create_topic("orders", 1)

    def kafka_accepts(self, sasl: tuple[str, str] | None, certificate: tuple[str, str] | None) -> bool:
        with connect(self.brokers, self.secrets.tls(certificate)) as peer, peer.makefile("rb") as replies:

            def call(key: int, body: bytes) -> bytes:
                peer.sendall(struct.pack(">ihhih", 10 + len(body), key, 1, 0, -1) + body)
                return replies.read(int.from_bytes(replies.read(4)))[4:]

            if sasl:
                call(SASL_HANDSHAKE, struct.pack(">h", len(sasl[0])) + sasl[0].encode())
                if call(SASL_AUTHENTICATE, struct.pack(">i", len(sasl[1])) + sasl[1].encode())[:2] != b"\0\0":
                    return False
            return b"orders" in call(METADATA, struct.pack(">i", -1))

    def accepts(self, user: str, method: str) -> bool:
        secrets, header, sasl, certificate = self.secrets, None, None, None
        if method == "password":
            header, sasl = secrets.basic(user), ("PLAIN", f"\0{user}\0{secrets.passwords[user]}")
        elif method == "token":
            header = f"Bearer {secrets.bearer(user)}"
            sasl = ("OAUTHBEARER", f"n,,\1auth={header}\1\1")
        else:
            certificate = (secrets if method == "certificate" else self.foreign).issue(user)
        with closing(secrets.calls(self.controller, certificate)) as calls:
            accepted = calls.call("listScopes", b"", header).status == OK
        for path in ("/metrics", "/v1/scopes", "/api/v1/streams/kafka/orders/page", "/api/v1/kafka-groups"):
            status, text = secrets.get(self.http, path, header, certificate)
            self.assertEqual(status, 200 if accepted else 401, (user, method, path, text))
        self.assertEqual(self.kafka_accepts(sasl, certificate), accepted, (user, method))
        return accepted

    def methods_of(self, user: str) -> list[str]:
        return [method for method in METHODS if self.accepts(user, method)]

    def test_a_stranger_named_admin_stays_out_and_the_operator_chooses_for_each_user(self) -> None:
        self.secrets.add_user("ann", "prn::*,READ")
        self.start("--tls-ca", self.foreign.pem)
        self.assertEqual(self.methods_of("admin"), ["password", "certificate"])
        self.assertEqual(self.methods_of("ann"), METHODS)

        self.done(self.user("login", "ann", "--login", "password"))
        self.done(self.user("grant", "ann", "--write", "shop"))
        self.done(self.user("login", "admin", "--login", "token,foreign-certificate"))
        self.secrets.wait_for_login(self.controller, "admin")
        self.assertEqual(self.methods_of("admin"), ["token", "foreign-certificate"])
        self.assertEqual(self.methods_of("ann"), ["password"])

    def test_an_authority_in_the_same_file_or_of_another_site_is_foreign(self) -> None:
        company, site = self.foreign, Secrets(self.path("site"))
        with Path(self.secrets.pem).open("a") as own:
            own.write(Path(company.pem).read_text())
        self.start("--tls-ca", site.pem)
        self.assertTrue(self.accepts("admin", "certificate"))
        for authority in (company, site):
            self.foreign = authority
            self.assertFalse(self.accepts("admin", "foreign-certificate"))

    def test_a_mistyped_method_is_refused(self) -> None:
        self.secrets.add_user("ann", "login = token")
        self.done(self.user("add", "web", "--login", "token"))
        for wrong in ("tokens", ""):
            self.refused(self.user("login", "web", "--login", wrong), 2, "--login")
        logins = {one["user"]: one["login"] for one in json.loads(self.done(self.user("list", "--output", "json")).out)}
        self.assertEqual(logins, {"admin": ["password", "certificate"], "ann": ["token"], "web": ["token"]})
        self.secrets.add_user("bob", "login=pasword")
        self.refused(self.user("list"), 1, "line 4: entry 1: a login method is")


if __name__ == "__main__":
    unittest.main()
