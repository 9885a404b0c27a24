# SPDX-License-Identifier: Apache-2.0
"""Millrace's own Java client (client/java) against real servers. Building it also runs its unit tests.

JAVA_CLIENT_LONG=1 adds what only scripts/nightly.sh runs. MILLRACE_SEED chooses other scales.
"""

import contextlib
import glob
import os
import random
import re
import select
import shutil
import socket
import struct
import subprocess
import threading
import unittest
from pathlib import Path
from unittest import mock

from lib import ROOT, maven
from lib.frame_proxy import FrameProxy, listen_and_reserve
from lib.harness import PATIENCE_S, SystemTest, run, succeed, wait_for
from lib.history import HistoryFile, judge
from lib.loads import STREAM, Feeder, Reader, add_event
from lib.nodes import NUMBERS, needs_zookeeper
from lib.releases import files_of_releases, java_breaks, java_surface
from lib.secure import Authority, SecureTest, write_private

BUILD = os.environ.get("JAVA_CLIENT_BUILD", os.path.join(ROOT, "build", "java-client"))
SEED = int(os.environ.get("MILLRACE_SEED", "1"))
IS_LONG = bool(os.environ.get("JAVA_CLIENT_LONG"))
only_long = unittest.skipUnless(IS_LONG, "takes long, so only scripts/nightly.sh runs it")
# The small heap shows that memory is bounded. The optimizing compiler costs short runs more than it saves.
JAVA = ("java", "-Xmx256m", "-XX:+ExitOnOutOfMemoryError", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
CLASSPATH = f"{BUILD}/driver:{BUILD}/classes:{BUILD}/lib/*"
HELLO = struct.pack(">iiii", -127, 8, 16, 5)
SEGMENTS_MERGED = 59


def blocks_of_the_page(language):
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs/use/java.md").read_text(), re.DOTALL)


def setUpModule():
    # Libraries of an older version must not stay on the class path.
    shutil.rmtree(f"{BUILD}/lib", ignore_errors=True)
    maven.build(ROOT / "client/java", BUILD)
    Path(BUILD, "Orders.java").write_text(blocks_of_the_page("java")[0])
    sources = [*glob.glob(f"{ROOT}/tests/system/clients/java_client/*.java"), f"{BUILD}/Orders.java"]
    command = ["javac", "-J-XX:TieredStopAtLevel=1", "-cp", CLASSPATH, "-d", f"{BUILD}/driver"]
    subprocess.run([*command, *sources], check=True)


class Driver:
    """A running Driver.java."""

    def __init__(self, log_path, *java_options):
        self.log = Path(log_path)
        with self.log.open("wb") as log:
            command = [*JAVA, *java_options, f"-Dseed={SEED}", "-cp", CLASSPATH, "millrace.driver.Driver"]
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
            )

    def ask(self, *words, fault=None):
        """Returns the answer's line."""
        print(*words, file=self.process.stdin, flush=True)
        if not select.select([self.process.stdout], [], [], 2 * PATIENCE_S)[0]:
            raise AssertionError(f"no answer to {words}: {self.log.read_text()[-4000:]}")
        line = self.process.stdout.readline().strip()
        if line.startswith("do "):
            fault(line.removeprefix("do "))
            return self.ask(fault=fault)
        return line

    def do(self, *words, fault=None):
        """Returns the result of a command that must work."""
        line = self.ask(*words, fault=fault)
        if not line.startswith("ok"):
            raise AssertionError(f"{words}: {line}\n{self.log.read_text()[-6000:]}")
        return line[3:]

    def kill(self):
        with self.process:
            self.process.kill()


class JavaTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.java = self.driver("driver")

    def driver(self, name, *java_options):
        driver = Driver(self.path(f"{name}.log"), *java_options)
        self.addCleanup(driver.kill)
        return driver

    def connect(self, controller, *settings, java=None):
        lines = [f"controller = {controller}", f"timeout = {PATIENCE_S}", *settings, ""]
        (java or self.java).do("connect", write_private(self.path("profile"), "\n".join(lines)))

    def create_stream(self, controller):
        succeed("scope", "create", "s", controller=controller)
        succeed("stream", "create", STREAM, controller=controller)

    def finish_load(self, controller, cpp=None):
        """Lets the C++ client read all that is left, and runs the checker."""
        history = HistoryFile(self.path("cpp.history"))
        for line in range(1, cpp.finish() + 1 if cpp else 0):
            add_event(history, "write", cpp.payload(line), outcome="acked")
        history.add("floor", name="acked", value=100)
        history.close()
        self.java.do("finish")
        afterwards = Reader("afterwards", controller, self.directory)
        self.addCleanup(afterwards.process.kill)
        afterwards.start()
        afterwards.finish()
        judge("--cut-off-ok", *glob.glob(self.path("*.history")))


class ReleasedTest(unittest.TestCase):
    def test_the_public_classes_stay(self):
        now = java_surface(f"{BUILD}/classes/io/millrace")
        for path in files_of_releases("java-client.txt"):
            self.assertEqual(java_breaks(Path(path).read_text(), now), [], path)


class LostObjectTest(JavaTest):
    def test_a_position_after_the_loss_works(self):
        server = self.server("--tiering-age-max-seconds", "1")
        self.create_stream(server.controller)
        self.done(run("write", STREAM, controller=server.controller, stdin=b"old"))
        server.wait_until_tiered()
        self.done(run("write", STREAM, controller=server.controller, stdin=b"new"))
        server.lose_first_object(f"{STREAM}/0.#epoch.0")
        self.connect(server.controller)
        self.java.do("case", "pastLostBytes")


class SecureCase(JavaTest, SecureTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, MILLRACE_PROFILE=self.secrets.profile()))
        self.trust = f"tls-ca = {self.secrets.pem}"
        self.admin = (self.trust, "user = admin", f"password-file = {self.secrets.directory}/admin.password")

    def run_load(self, controller, faults):
        """Java and C++ write to a stream that scales and is truncated, through the faults and a killed Java client."""
        self.create_stream(controller)
        self.connect(controller, *self.admin)
        victim = self.driver("victim")
        self.connect(controller, *self.admin, java=victim)
        victim.do("load", self.directory, "victim")
        cpp = Feeder(0, controller, self.directory, pause_s=0.2)
        self.addCleanup(cpp.process.kill)
        cpp.start()
        for command in (f"load {self.directory} java", "follow", "transact", "progress", "scale", "scale"):
            self.java.do(command)
        prepared = victim.do("prepare")
        victim.do("progress")
        victim.kill()
        self.java.do("scale")
        self.java.do("commit", prepared)
        for number, fault in enumerate(faults):
            self.java.do("large")
            self.java.do("scale")
            fault()
            for command in ("progress", "scale", "scale", "progress"):
                self.java.do(command)
            if number == 0:
                self.java.do("truncate")
        self.finish_load(controller, cpp)


class StandaloneTest(SecureCase):
    def run_cases(self, *names):
        server = self.secure_server()
        self.connect(server.controller, *self.admin)
        faults = {"freeze": server.freeze, "thaw": server.thaw}
        for name in names:
            self.java.do("case", name, fault=lambda fault: faults[fault]())

    def test_cases(self):
        transactions = ("transactions", "concurrentTransactions")
        self.run_cases("administration", "positions", "stalePositions", "segmentReader", *transactions, "backPressure")

    @only_long
    def test_long_cases(self):
        self.run_cases("pings", "manySegments")

    @only_long
    def test_an_event_of_100_mib(self):
        # The case keeps the event, and the reader needs twice its size.
        self.java = self.driver("roomy", "-Xmx640m")
        self.run_cases("hugeEvent")

    def test_kills_scales_and_truncation_with_short_tokens(self):
        server = self.secure_server("--token-life-seconds", "2")

        def restart():
            server.kill()
            server.start()

        self.run_load(server.controller, [restart] * (10 if IS_LONG else 2))

    def test_logins(self):
        self.secrets.add_user("reader", "prn::/scope:s/*,READ")
        controller = self.secure_server().controller
        self.create_stream(controller)
        certificate, key = self.secrets.issue("admin")
        token = write_private(self.path("token"), self.secrets.bearer("admin", life_s=-3600))
        reader = (self.trust, "user = reader", f"password = {self.secrets.passwords['reader']}")
        for settings, answer in (
            ((self.trust, f"tls-cert = {certificate}", f"tls-key = {key}", "tls-server-name = localhost"), "^ok"),
            ((self.trust,), "^error UNAUTHENTICATED false"),
            ((self.trust, "user = admin", "password = wrong"), "^error UNAUTHENTICATED false"),
            ((f"tls-ca = {Authority(self.path('other')).pem}", *self.admin[1:]), "^error UNAUTHENTICATED false TLS"),
            ((*self.admin, "tls-server-name = other.example.org"), "^error UNAUTHENTICATED false TLS"),
            (reader, "^error PERMISSION_DENIED false"),
            ((self.trust, f"token-file = {token}"), "^error UNAUTHENTICATED false"),
        ):
            self.connect(controller, *settings)
            self.assertRegex(self.java.ask("write", STREAM, "key", "one"), answer, settings)
        write_private(token, self.secrets.bearer("admin"))
        self.java.do("write", STREAM, "key", "two")
        self.connect(controller, *reader)
        self.assertEqual(self.java.do("read", STREAM, 2), "one two")

    def test_a_certificate_with_tls_1_2(self):
        """In TLS 1.2, the server holds back a client's chain until the proof of its key has arrived."""
        controller = self.secure_server().controller
        self.create_stream(controller)
        certificate, key = self.secrets.issue("admin")
        self.java = self.driver("older", "-Djdk.tls.client.protocols=TLSv1.2", "-Djavax.net.debug=ssl:handshake")
        self.connect(controller, self.trust, f"tls-cert = {certificate}", f"tls-key = {key}")
        self.java.do("write", STREAM, "key", "one")
        self.assertEqual(self.java.do("read", STREAM, 1), "one")
        self.assertEqual(set(re.findall(r"Negotiated protocol version: (\S+)", self.java.log.read_text())), {"TLSv1.2"})


@only_long
@needs_zookeeper
class ClusterTest(SecureCase):
    def test_dead_and_silent_nodes(self):
        nodes = self.secure_cluster("--token-life-seconds", "6")

        def kill(number):
            nodes.kill(number)
            self.java.do("progress")
            self.java.do("scale")
            nodes.restart(number)
            nodes.wait_until_shared_by(*NUMBERS)

        def freeze(number):
            nodes[number].freeze()
            self.java.do("scale")
            self.java.do("progress")
            nodes[number].kill()
            nodes.restart(number)
            nodes.wait_until_shared_by(*NUMBERS)

        faults = [lambda fault=fault, number=number: fault(number) for fault in (kill, freeze) for number in NUMBERS]
        # The clients must discover the other two controllers.
        self.run_load(nodes[1].controller, faults)


class CutAtMerge(set):
    """The frame types that a proxy has seen. It makes the proxy cut off the first answer to a merge."""

    def __init__(self, direction):
        super().__init__()
        self.direction = direction

    def add(self, kind):
        if kind == SEGMENTS_MERGED and kind not in self:
            self.direction.armed = True
        super().add(kind)


class NetworkTest(JavaTest):
    """The server tells clients that its data port is at 127.0.0.2, where the test listens."""

    def server_behind(self, port):
        server = self.server("--advertise", "127.0.0.2", ports=(0, port, 0))
        server.controller = f"127.0.0.1:{server.ports[0]}"
        self.create_stream(server.controller)
        self.connect(server.controller)
        return server

    def test_connections_that_break_inside_frames(self):
        proxy = FrameProxy("127.0.0.2")
        self.addCleanup(proxy.close)
        proxy.replies.kinds = CutAtMerge(proxy.replies)
        server = self.server_behind(proxy.port)
        for command in (f"load {self.directory} java", "follow", "progress", "large"):
            self.java.do(command)
        wait_for(lambda: proxy.replies.cuts == 1, "the lost answer to a merge")
        for round_ in range(100 if IS_LONG else 8):
            direction = (proxy.requests, proxy.replies)[round_ % 2]
            direction.cut()
            if round_ % 3 == 0:
                self.java.do("scale")
            wait_for(lambda: not direction.armed, "a cut")
            self.java.do("progress")
        self.finish_load(server.controller)

    def test_garbage_ends_in_an_error(self):
        listener = self.enterContext(listen_and_reserve("127.0.0.2"))
        self.addCleanup(listener.shutdown, socket.SHUT_RDWR)
        garbage = b""

        def serve():
            with contextlib.suppress(OSError):
                while True:
                    with listener.accept()[0] as connection, contextlib.suppress(OSError):
                        connection.sendall(garbage)
                        while connection.recv(65536):
                            pass

        threading.Thread(target=serve, daemon=True).start()
        self.server_behind(listener.getsockname()[1])
        write, read = ("write", STREAM, "key", "event"), ("read", STREAM, 1)
        # A SegmentRead whose data claims 2 GiB.
        huge_data = struct.pack(">iihqbbiq", 10, 24, 0, 0, 0, 0, 2**31 - 1, 1)
        for garbage, command, answer in (  # noqa: B007 (serve() reads it)
            (random.Random(1).randbytes(1000), write, "PROTOCOL false .* unknown type"),
            (HELLO + struct.pack(">ii", 10, 2**31 - 1), read, "PROTOCOL false .* 2147483647 bytes"),
            (HELLO + huge_data, read, "PROTOCOL false .* does not fit"),
            (struct.pack(">iiii", -127, 8, 99, 98), write, "UNSUPPORTED false .* versions 98 to 99"),
        ):
            self.assertRegex(self.java.ask(*command), f"^error {answer}")


class PageTest(SystemTest):
    """docs/use/java.md has a project for each of the two Java clients."""

    def run_program(self, classpath, program, server):
        return subprocess.run(
            [*JAVA, "-cp", classpath, program, server.controller], capture_output=True, text=True, timeout=PATIENCE_S
        )

    def test_the_program(self):
        done = self.run_program(CLASSPATH, "Orders", self.server())
        self.assertEqual((done.returncode, done.stdout), (0, "order 1\norder 2\n"), done.stderr)

    @only_long
    def test_both_projects_share_a_stream(self):
        """Pravega's client reads what ours wrote, and ours then reads what both wrote."""
        maven.run(ROOT / "client/java", f"-Dmillrace.build={BUILD}", "-DskipTests", "install")
        server = self.server()
        projects = [Path(self.path(name)) for name in ("ours", "pravega")]
        for project, pom, program in zip(projects, blocks_of_the_page("xml"), blocks_of_the_page("java"), strict=False):
            project.mkdir()
            (project / "pom.xml").write_text(pom)
            (project / "Orders.java").write_text(program.replace('"order ', f'"{project.name} '))
            maven.run(project, "dependency:copy-dependencies", "-DoutputDirectory=lib")
        ours, pravega = "ours 1\nours 2\n", "pravega 1\npravega 2\n"
        for project, printed in zip([*projects, projects[0]], (ours, ours, ours + pravega + ours), strict=True):
            done = self.run_program(f"{project}/lib/*", f"{project}/Orders.java", server)
            self.assertEqual((done.returncode, done.stdout), (0, printed), done.stderr)


if __name__ == "__main__":
    unittest.main()
