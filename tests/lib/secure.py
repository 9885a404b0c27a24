# SPDX-License-Identifier: Apache-2.0
"""Servers and clusters with `security = on`, and what their callers need.

Password hashes, tokens and certificates come from Python and the openssl command, so they check the server's code
instead of sharing its mistakes.
"""

import base64
import hashlib
import hmac
import http.client
import json
import os
import re
import ssl
import subprocess
import time
from pathlib import Path

from lib.harness import PATIENCE_S, Server, SystemTest, run, wait_for
from lib.nodes import Nodes
from lib.raw_calls import OK, UNAUTHENTICATED, Http2, field, fields
from lib.raw_frames import Connection

JWT_ISSUER, JWT_AUDIENCE = "https://issuer.example.org", "millrace"
# StreamInfo.AccessOperation
READ, READ_WRITE = 3, 5

# A proxy must not get the tests' connections, and no library may trust the machine's own authorities.
for variable in list(os.environ):
    if variable.lower().endswith("_proxy") or variable.lower().startswith("pravega_client_"):
        del os.environ[variable]
for variable in ("SSL_CERT_FILE", "SSL_CERT_DIR", "CURL_CA_BUNDLE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"):
    os.environ.pop(variable, None)


def openssl(*arguments, stdin=b""):
    done = subprocess.run(["openssl", *map(str, arguments)], input=stdin, capture_output=True)
    if done.returncode != 0:
        raise AssertionError(f"openssl {arguments}: {done.stderr.decode()}")
    return done.stdout


def write_private(path, text):
    """Replaces the file in one step, because servers reload it. Returns its path."""
    temporary = Path(f"{path}.{os.urandom(4).hex()}.new")
    temporary.touch(0o600)
    temporary.write_text(text)
    return str(temporary.replace(path))


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwt(claims, algorithm, sign):
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": algorithm}, claims))
    return f"{signed}.{base64url(sign(signed.encode()))}"


def hmac_jwt(claims, algorithm, key):
    return jwt(claims, algorithm, lambda data: hmac.digest(key, data, algorithm.replace("HS", "sha")))


def claims_of(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def pravega_hash(password):
    """As Pravega's tools write it into a password file."""
    salt = os.urandom(32)
    return f"5000:{salt.hex()}:{hashlib.pbkdf2_hmac('sha256', password.encode(), salt, 5000, 64).hex()}".encode().hex()


def owner_of(scope):
    """The rules of a tenant who may do everything inside a scope."""
    return f"prn::/scope:{scope},READ_UPDATE;prn::/scope:{scope}/*,READ_UPDATE"


class Authority:
    """A certificate authority: ca.pem and ca.key in a directory. Makes them if they are missing."""

    NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")

    def __init__(self, directory):
        self.directory = Path(directory)
        self.pem, self.key = str(self.directory / "ca.pem"), str(self.directory / "ca.key")
        if not os.path.exists(self.pem):
            self.directory.mkdir(parents=True, exist_ok=True)
            # Python 3.13 refuses an authority that does not state its key usage.
            subject = ("-subj", "/CN=another", "-addext", "keyUsage=critical,keyCertSign,cRLSign")
            openssl("req", "-x509", *self.NEW_KEY, *subject, "-keyout", self.key, "-out", self.pem)

    def issue(self, common_name, names="DNS:localhost,IP:127.0.0.1", days=2):
        """Returns the paths (certificate, key), for a server or a client. With days=0, it has expired."""
        stem = self.directory / f"issued-{os.urandom(4).hex()}"
        pem, key, extensions = f"{stem}.pem", f"{stem}.key", Path(f"{stem}.cnf")
        extensions.write_text(f"subjectAltName={names}\nextendedKeyUsage=serverAuth,clientAuth\n")
        request = openssl("req", *self.NEW_KEY, "-subj", f"/CN={common_name}", "-keyout", key)
        signer = ("-CA", self.pem, "-CAkey", self.key)
        openssl("x509", "-req", *signer, "-days", days, "-extfile", extensions, "-out", pem, stdin=request)
        if days == 0:
            # Newer versions of OpenSSL refuse an end in the past, so the certificate ends in this second.
            issued = int(time.time())
            wait_for(lambda: time.time() > issued + 1, "the certificate to expire")
        return pem, key

    def tls(self, certificate=None, protocol=None):
        """A client's context that trusts only this authority, and shows `certificate` if the server asks."""
        context = ssl.create_default_context(cafile=self.pem)
        if certificate:
            context.load_cert_chain(*certificate)
        if protocol:
            context.set_alpn_protocols([protocol])
        return context


class Secrets(Authority):
    """A secrets directory from `millrace secrets init`, with an issuer of bearer tokens beside it."""

    def __init__(self, directory, admin_takes_tokens=True):
        made = run("secrets", "init", str(directory))
        if made.code != 0:
            raise AssertionError(made)
        super().__init__(directory)
        self.users = self.directory / "users"
        if admin_takes_tokens:
            write_private(self.users, f"{self.users.read_text().rstrip()}login=password+token+certificate;\n")
        self.passwords = {"admin": (self.directory / "admin.password").read_text().strip()}
        self.token_key = re.search(rb"(?m)^[^#\s].*", (self.directory / "token.key").read_bytes())[0]
        self.issuer_key, public_key = self.directory / "issuer.key", self.directory / "issuer.pem"
        openssl("genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-out", self.issuer_key)
        openssl("pkey", "-in", self.issuer_key, "-pubout", "-out", public_key)
        # The settings of a server that uses these secrets.
        self.options = (
            *("--security", "on", "--secrets-dir", str(directory), "--jwt-keys-file", str(public_key)),
            *("--jwt-issuer", JWT_ISSUER, "--jwt-audience", JWT_AUDIENCE),
        )

    def add_user(self, user, rules):
        """A running server needs a moment to notice: see wait_for_login()."""
        password = self.passwords[user] = os.urandom(12).hex()
        write_private(self.users, f"{self.lines_without(user)}{user}:{pravega_hash(password)}:{rules}\n")

    def remove_user(self, user):
        write_private(self.users, self.lines_without(user))

    def lines_without(self, user):
        lines = self.users.read_text().splitlines(keepends=True)
        return "".join(line for line in lines if not line.startswith(f"{user}:"))

    def basic(self, user):
        """The value of the header `authorization`."""
        return basic(user, self.passwords[user])

    def bearer(self, user, life_s=3600, key=None, **other_claims):
        """A JWT of the issuer, or one signed with the private key in the file `key`."""
        claims = {"sub": user, "iss": JWT_ISSUER, "aud": JWT_AUDIENCE, "exp": int(time.time()) + life_s, **other_claims}
        return jwt(
            claims, "RS256", lambda data: openssl("dgst", "-sha256", "-sign", key or self.issuer_key, stdin=data)
        )

    def delegation(self, resource, permission="READ_UPDATE", life_s=600, key=None, **other_claims):
        """A delegation token as Pravega's controller makes it."""
        end = int(time.time()) + life_s
        claims = {"sub": "segmentstoreresource", "aud": "segmentstore", "iat": end - 600, "exp": end, **other_claims}
        return hmac_jwt({**claims, resource: permission}, "HS512", key or self.token_key)

    def node_token(self, **options):
        return self.delegation("*", sub="node", aud="millrace-node", **options)

    def leaks_in(self, text):
        """The secrets that the text shows. Every JWT begins with "eyJ"."""
        keys = [self.token_key.decode(), Path(self.key).read_text().splitlines()[1]]
        hashes = [line.split(":")[1] for line in self.users.read_text().splitlines() if ":" in line and line[0] != "#"]
        headers = [self.basic(user).split()[1] for user in self.passwords]
        known = [*self.passwords.values(), *keys, *hashes, *headers]
        return [secret for secret in known if secret and secret in text] + re.findall(r"eyJ[\w-]+\.[\w-]+", text)

    def profile(self, user="admin"):
        """The path of a profile for the command line."""
        text = f"user = {user}\npassword = {self.passwords[user]}\ntls-ca = ca.pem\n"
        return write_private(self.directory / f"test-{user}.profile", text)

    def run(self, controller, *arguments, user="admin", **options):
        """harness.run() as a user."""
        return run(*arguments, controller=controller, environment={"MILLRACE_PROFILE": self.profile(user)}, **options)

    def get(self, address, path, authorization=None, certificate=None):
        """(status, text) from the HTTP port."""
        connection = http.client.HTTPSConnection(address, timeout=PATIENCE_S, context=self.tls(certificate))
        try:
            connection.request("GET", path, headers={"Authorization": authorization} if authorization else {})
            reply = connection.getresponse()
            return reply.status, reply.read().decode()
        finally:
            connection.close()

    def calls(self, controller, certificate=None):
        """A raw_calls.Http2 with TLS. The caller closes it."""
        return Http2(controller, self.tls(certificate, "h2"))

    def frames(self, segmentstore, token=""):
        """A raw_frames.Connection with TLS. The caller closes it."""
        return Connection(segmentstore, tls=self.tls(), token=token)

    def call(self, controller, method, request=b"", user="admin"):
        """One call on a new connection. Returns a raw_calls.Reply."""
        connection = self.calls(controller)
        try:
            return connection.call(method, request, self.basic(user))
        finally:
            connection.close()

    def ask_token(self, controller, user, scope, stream, operation=READ_WRITE):
        """A delegation token from the controller."""
        request = field(1, scope) + field(2, stream) + field(3, operation)
        reply = self.call(controller, "getDelegationToken", request, user)
        if reply.status != OK:
            raise AssertionError(reply)
        return fields(reply.message)[1][0].decode()

    def wait_for_login(self, controller, user, works=True):
        """Until the server has reloaded the users. Asks with a bearer token, which spares the password's rate limit."""
        connection, authorization = self.calls(controller), f"Bearer {self.bearer(user)}"
        try:
            wait_for(
                lambda: (connection.call("listScopes", b"", authorization).status != UNAUTHENTICATED) == works,
                f"the server to {'accept' if works else 'refuse'} {user}",
                pause_s=0.5,
            )
        finally:
            connection.close()


def secure_server(directory, secrets, *options):
    """A standalone server, not started."""
    server = Server(directory, *secrets.options, *options)
    server.secrets = secrets
    return server


class SecureNodes(Nodes):
    """Nodes that share one secrets directory. run() and status() act as the administrator."""

    def __init__(self, directory, secrets, *options, **settings):
        self.secrets = secrets
        super().__init__(directory, *secrets.options, "--rebalance-after-seconds", "1", *options, **settings)

    def add(self, number, *options, **settings):
        node = super().add(number, *options, **settings)
        node.secrets = self.secrets
        return node

    def run(self, *command, **options):
        return self.secrets.run(self.controllers, *command, **options)

    def status(self):
        return self.wait_for_status(bool, "a status")


class SecureTest(SystemTest):
    """A test with `self.secrets`. Add users to it before a server starts. Short tokens: --token-life-seconds."""

    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))

    def secure_server(self, *options, name="data"):
        server = secure_server(self.path(name), self.secrets, *options)
        self.addCleanup(server.close)
        return server.start()

    def secure_cluster(self, *options, name="cluster", **settings):
        """Returns SecureNodes, started. Needs nodes.needs_zookeeper."""
        nodes = SecureNodes(self.path(name), self.secrets, *options, **settings)
        self.addCleanup(nodes.close)
        return nodes.start()
