# SPDX-License-Identifier: Apache-2.0
"""Bearer tokens with keys from an identity provider's URL. The provider is a mock on loopback."""

import email.utils
import http.client
import http.server
import json
import ssl
import threading
import time
import unittest

from lib.harness import PATIENCE_S, run, wait_for
from lib.secure import JWT_AUDIENCE, JWT_ISSUER, SecureTest, base64url, openssl, write_private

POD = "system:serviceaccount:shop:web"


class Provider(http.server.ThreadingHTTPServer):
    """Like the API server of Kubernetes, it has its own authority and demands a token."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.requests += 1
            self.server.answers.wait()
            body = json.dumps({"keys": self.server.keys}).encode()
            self.send_response(200 if self.headers["Authorization"] == "Bearer of-the-server" else 401)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    def __init__(self, certificate):
        super().__init__(("127.0.0.1", 0), self.Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*certificate)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.keys, self.requests, self.answers = [], 0, threading.Event()
        self.answers.set()
        self.url = f"https://127.0.0.1:{self.server_port}/openid/v1/jwks"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, *_):
        """A server that stops breaks its connection."""


class ProviderTest(SecureTest):
    def setUp(self):
        super().setUp()
        self.provider = Provider(self.secrets.issue("provider"))
        self.addCleanup(self.provider.server_close)
        self.addCleanup(self.provider.shutdown)
        self.addCleanup(self.provider.answers.set)
        self.base = ("--security", "on", "--secrets-dir", self.path("secrets"), "--jwt-audience", JWT_AUDIENCE)
        self.options = (*self.base, "--jwt-issuer", JWT_ISSUER, "--jwt-keys-url", self.provider.url)
        self.add_pod = ("user", "add", POD, "--admin", "--secrets-dir", self.path("secrets"))

    def publish(self, key_id):
        key = self.path(key_id)
        openssl("genpkey", "-algorithm", "ed25519", "-out", key)
        public = openssl("pkey", "-in", key, "-pubout", "-outform", "DER")[-32:]
        self.provider.keys = [{"kty": "OKP", "crv": "Ed25519", "kid": key_id, "x": base64url(public)}]

    def token(self, key_id, **claims):
        claims |= {"sub": POD, "iss": JWT_ISSUER, "aud": [JWT_AUDIENCE], "exp": int(time.time()) + 3600}
        signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "kid": key_id}, claims))
        text = write_private(self.path("signed"), signed)
        return f"{signed}.{base64url(openssl('pkeyutl', '-sign', '-rawin', '-inkey', self.path(key_id), '-in', text))}"

    def log_in(self, server, token):
        login = ("--token-file", write_private(self.path("token"), token), "--tls-ca", self.secrets.pem)
        return run("scope", "list", *login, "--timeout", "20", controller=server.controller)

    def trouble(self, server):
        return self.secrets.get(server.http, "/health", self.secrets.basic("admin"))[1]

    def test_a_pod_logs_in_while_the_keys_change(self):
        self.refused(run(*self.add_pod, "--generate"), 2, "--no-password")
        self.done(run(*self.add_pod, "--no-password"))
        self.publish("first")
        own_token = write_private(self.path("own"), "of-the-server\n")
        server = self.server(*self.options, "--jwt-keys-ca", self.secrets.pem, "--jwt-keys-token-file", own_token)

        large = self.token("first", groups="g" * 12_000)
        self.assertTrue(16_000 < len(large) <= 16_384, len(large))
        self.done(self.log_in(server, large))
        connection = http.client.HTTPSConnection(server.http, timeout=PATIENCE_S, context=self.secrets.tls())
        self.addCleanup(connection.close)
        connection.request("GET", "/v1/scopes", headers={"Authorization": f"Bearer {large}"})
        reply = connection.getresponse()
        self.assertEqual(reply.status, 200)
        date = email.utils.parsedate_to_datetime(reply.headers["Date"])
        self.assertEqual(email.utils.format_datetime(date, usegmt=True), reply.headers["Date"])
        self.assertAlmostEqual(date.timestamp(), time.time(), delta=PATIENCE_S)
        self.refused(self.log_in(server, self.token("first", typ="ID")), 1, "access token")

        self.publish("second")
        self.done(self.log_in(server, self.token("second")))

    def test_a_provider_that_is_not_trusted_or_hangs(self):
        server = self.server(*self.options)
        wait_for(lambda: "jwt-keys-ca" in self.trouble(server), "the cause in /health", pause_s=0.1)
        server.terminate()
        self.provider.answers.clear()
        server = self.server(*self.options, "--jwt-keys-ca", self.secrets.pem)
        wait_for(lambda: self.provider.requests, "a request")
        self.done(self.secrets.run(server.controller, "scope", "list"))
        self.assertEqual(server.terminate(), 0)

    def test_a_second_provider_has_its_own_keys_and_names(self):
        self.publish("first")
        for role in ("staff", "pods/staff"):
            self.done(
                run("user", "add", role, "--login", "role", "--read", "shop", "--secrets-dir", self.path("secrets"))
            )
        settings = f"""jwt-keys-url = {self.provider.url}
            jwt-keys-ca = {self.secrets.pem}
            jwt-keys-token-file = {write_private(self.path("own"), "of-the-server")}
            jwt-issuer = {JWT_ISSUER}
            jwt-audience = app
            jwt-audience-claim = client_id
            jwt-roles-claim = groups
        """
        options = (*self.base, "--jwt-issuer", "people", "--jwt-keys-file", self.path("secrets/issuer.pem"))
        options += ("--jwt-roles-claim", "realm_access.roles", "--jwt-providers", self.path("pods.conf"))
        for more, cause in (("", "jwt-name-prefix"), ("tls = off", "not a provider's setting")):
            write_private(self.path("pods.conf"), settings + more)
            failed = run("standalone", "--data-dir", self.path("data"), *options)
            self.assertNotEqual(failed.code, 0)
            self.assertIn(cause, failed.err)
        write_private(self.path("pods.conf"), settings + "jwt-name-prefix = pods/")
        server = self.server(*options)
        self.done(self.secrets.run(server.controller, "scope", "create", "shop"))
        claims = {"client_id": "app", "groups": ["staff"]}
        for token in (
            self.token("first", **claims),
            self.secrets.bearer("ann", iss="people", realm_access={"roles": ["staff"]}),
        ):
            self.assertEqual(self.done(self.log_in(server, token)).out, b"shop\n")
        self.refused(self.log_in(server, self.token("first", client_id="app")), 1, "none of its roles")
        self.refused(self.log_in(server, self.secrets.bearer("ann", **claims)), 1, "no key")

    def test_unsafe_settings(self):
        start = ("standalone", "--data-dir", self.path("data"), *self.base)
        self.refused(run(*start, "--jwt-keys-url", self.provider.url), 2, "needs --jwt-issuer")
        self.refused(run(*start, "--jwt-keys-file", self.path("secrets/issuer.pem")), 2, "needs --jwt-issuer")


if __name__ == "__main__":
    unittest.main()
