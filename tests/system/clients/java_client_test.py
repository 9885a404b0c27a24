# SPDX-License-Identifier: Apache-2.0
"""Millrace's own Java client (client/java) against real servers. Building it also runs its unit tests.

MILLRACE_SEED chooses other scales.
"""

import contextlib
import glob
import itertools
import json
import os
import random
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import threading
import unittest
import zipfile
from pathlib import Path
from unittest import mock

from lib import ROOT, SCALE, maven
from lib.enrichers import EXAMPLES, EnricherCases, Pipeline
from lib.frame_proxy import FrameProxy, listen_and_reserve
from lib.harness import PATIENCE_S, SystemTest, reserve_port, run, spawn, succeed, wait_for
from lib.history import HistoryFile, judge
from lib.kafka import installed, kcat, output_of
from lib.loads import KEYS, STREAM, Feeder, Reader, add_event, scale
from lib.nodes import NUMBERS, ClusterCase, needs_zookeeper
from lib.relay import Relay
from lib.releases import interface, java_breaks, java_surface
from lib.sample_events import short_clicks
from lib.secure import Authority, SecureTest, write_private
from lib.strange_controllers import HoldsACall, LosesFirstCall, LosesFirstReply
from local_cluster.maven import libraries

BUILD = os.path.join(ROOT, "build", "java-client")
SEED = int(os.environ.get("MILLRACE_SEED", "1"))
# The small heap shows that memory is bounded. The optimizing compiler costs short runs more than it saves.
JAVA = ("java", "-Xmx256m", "-XX:+ExitOnOutOfMemoryError", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
CLASSPATH = f"{BUILD}/driver:{BUILD}/classes:{BUILD}/lib/*"
HELLO = struct.pack(">iiii", -127, 8, 16, 5)
SEGMENTS_MERGED = 59
# The page's transaction fails on the order that is null.
ATOMIC = """
import static java.nio.charset.StandardCharsets.UTF_8;
import io.millrace.*;
import java.time.Duration;
public class Atomic {
    static void write(MillraceClient client, StreamName stream, String... orders) { EXAMPLE }
    public static void main(String[] arguments) {
        try (MillraceClient client = MillraceClient.create(ClientOptions.of(arguments[0]))) {
            write(client, StreamName.parse("shop/orders"), "order 3");
            write(client, StreamName.parse("shop/orders"), "order 4", null);
        }
    }
}
"""
CACHE = "import io.millrace.*; import java.util.*; class Cache { void save(Object cache) {} void run() { EXAMPLE } }"


def blocks_of_the_pages(language):
    pages = "".join((ROOT / "docs/use" / page).read_text() for page in ("java.md", "pravega-clients.md"))
    return re.findall(rf"```{language}\n(.*?)```", pages, re.DOTALL)


def version_of_the_page():
    return re.search("<version>(.*)</version>", blocks_of_the_pages("xml")[0].partition("millrace-client")[2])[1]


def setUpModule():
    # Libraries of an older version must not stay on the class path.
    shutil.rmtree(f"{BUILD}/lib", ignore_errors=True)
    maven.build(ROOT / "client/java", BUILD)
    orders, billing, cache, transaction, _ = blocks_of_the_pages("java")
    programs = {"Orders": orders, "Billing": billing, "Atomic": ATOMIC.replace("EXAMPLE", transaction)}
    programs["Cache"] = CACHE.replace("EXAMPLE", cache)
    for name, text in programs.items():
        Path(BUILD, f"{name}.java").write_text(text)
    sources = [*glob.glob(f"{ROOT}/tests/system/clients/java_client/*.java"), *(f"{BUILD}/{n}.java" for n in programs)]
    sources += glob.glob(f"{ROOT}/client/java/examples/*Enricher.java")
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
        self.assertEqual(java_breaks(interface("java-client.txt"), now), [])


class CreateTest(JavaTest):
    def test_a_repeat_claims_only_what_it_made(self):
        real = self.server().controller
        for call, name, listing in (
            ("createScope", "made", ("scope", "list")),
            ("createStream", "made/made", ("stream", "list", "made")),
        ):
            own = LosesFirstReply(real, lambda: b"made" in run(*listing, controller=real).out)
            for proxy, created in ((own, "true"), (LosesFirstCall(real), "false")):
                self.addCleanup(proxy.close)
                self.connect(proxy.address)
                self.assertEqual(self.java.do(call, name), created)

    def test_a_late_copy_does_not_bring_a_scope_back(self):
        real = self.server().controller
        proxy = HoldsACall(real, b"late")
        self.addCleanup(proxy.close)
        self.connect(proxy.address)
        self.assertEqual(self.java.do("createScope", "late"), "true")
        self.done(run("scope", "delete", "late", controller=real))
        proxy.deliver()
        self.assertNotIn(b"late", self.done(run("scope", "list", controller=real)).out)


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


class RecordTest(JavaTest):
    def setUp(self):
        super().setUp()
        port = reserve_port()
        self.brokers = f"127.0.0.1:{port}"
        self.running = self.server("--kafka-port", str(port), "--retention-period-seconds", "1")
        self.controller = self.running.controller
        self.connect(self.controller)

    def step(self, line):
        action, *words = line.split()
        if action == "millrace":
            succeed(*words, controller=self.controller)
        elif action == "produce":
            lines = "".join(f"key{n}:{f'value{n}' if n % 10 else ''}\n" for n in range(1000))
            kcat(self.brokers, "-P", "-Z", "-K:", "-H", "from=kcat", "-z", "zstd", "-t", *words, stdin=lines.encode())
        else:
            {"freeze": self.running.freeze, "thaw": self.running.thaw}[action]()

    def consume(self, topic, pattern, *options):
        return kcat(self.brokers, "-C", "-e", "-q", "-t", topic, "-f", pattern + r"\n", *options).decode().splitlines()

    def test_records(self):
        for name in ("roundTrip", "plainWrites", "withKafka", "otherStreams"):
            self.java.do("record", name, fault=self.step)
        self.assertEqual(self.consume("withKafka", "%k %h %T %s", "-o", "-1"), ["key trace=1,trace=2 1234 value"])

    def test_a_transaction_that_is_closed_and_a_program_that_ends_flush(self):
        self.java.do("edge", "closingATransactionFlushes")
        stream = self.java.do("edge", "exitFlushes")
        self.assertEqual(self.java.process.wait(PATIENCE_S), 0)
        self.assertEqual(succeed("read", stream, "--output", "json", controller=self.controller).count(b"\n"), 1000)

    def test_a_stream_becomes_a_topic_under_its_writers_and_readers(self):
        self.java.do("record", "becomesATopic", fault=self.step)
        self.java.do("record", "largeEventMeetsTheConversion", fault=self.step)
        self.assertEqual(self.consume("largeEventMeetsTheConversion", "%s"), ["first", "after"])

    def test_a_compacted_topic_with_kafkas_hash_grows_and_is_read_whole(self):
        self.java.do("record", "compactedAndGrown", fault=self.step)
        keys = "".join(f"key{n}:again\n" for n in range(300)).encode()
        kcat(self.brokers, "-P", "-K:", "-X", "partitioner=murmur2", "-t", "compactedAndGrown", stdin=keys)
        self.assertEqual(len(set(self.consume("compactedAndGrown", "%k %p"))), 301)

    def test_only_readers_from_before_a_deletion_behind_a_growth_get_an_error(self):
        self.java.do("record", "deletedBehindAGrowth", fault=self.step)

    def test_bookmarks(self):
        positions = ("positionsOfAConnector", "positionsFarApart")
        for name in ("alone", *positions, "groupLeavesAndFails", "groupRecovers", "mixedGroup", "marks"):
            self.java.do("bookmark", name)

    def test_a_commit_without_a_reply_can_only_be_repeated(self):
        self.java.do("bookmark", "lostReply", fault=self.step)

    def test_a_kafka_producer_with_our_partitioner_agrees_on_each_key(self):
        self.step("millrace scope create kafka")
        self.step("millrace stream create kafka/both_ports --partitions 3 --hash millrace")
        # The ranges are now uneven, and no longer in the order of their partitions.
        self.step("millrace stream update kafka/both.ports --partitions 5 --yes")
        classpath = f"{self.directory}:{CLASSPATH}:{installed('kafka-java/lib')}/*"
        sources = [
            "client/java/examples/MillracePartitioner.java",
            "tests/system/clients/java_client/kafka/BothPorts.java",
        ]
        output_of(["javac", "-J-XX:TieredStopAtLevel=1", "-cp", classpath, "-d", self.directory, *sources], cwd=ROOT)
        output_of([*JAVA, "-cp", classpath, "BothPorts", self.controller, self.brokers])
        places = [line.split() for line in self.consume("both_ports", "%s %p")]
        self.assertEqual((len(places), len(set(map(tuple, places)))), (400, 200))
        self.assertEqual({partition for _, partition in places}, set("01234"))


class EnricherTest(EnricherCases, ClusterCase):
    def command(self, controller):
        return [*JAVA, "-cp", CLASSPATH, "Enricher", controller, "shop"]


class MixedPipeline(Pipeline):
    """Starts its commands in turn."""

    def __init__(self, test, controller, commands, count):
        self.turns = itertools.cycle(commands)
        super().__init__(test, controller, commands[0], count)

    def launch(self):
        self.command = next(self.turns)
        return super().launch()


class GroupEnricherTest(EnricherCases, ClusterCase):
    """Java and C++ readers share the group, so each recovers the bookmarks of the other."""

    def pipeline(self, controller):
        programs = ([*JAVA, "-cp", CLASSPATH, "GroupEnricher"], [f"{EXAMPLES}/millrace_group_enricher"])
        pipeline = MixedPipeline(self, controller, [[*program, controller, "shop"] for program in programs], 3)
        pipeline.wait_for_progress()
        return pipeline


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
                # The C++ writer may not have reconnected yet. It fails if a segment is deleted before it has learnt
                # which of its events are stored there.
                written = cpp.lines
                for key in range(KEYS):
                    self.java.do("after", f"w{cpp.number}-{key}", written)
                self.java.do("truncate")
        self.finish_load(controller, cpp)


class StandaloneTest(SecureCase):
    def run_cases(self, *names, kind="case"):
        server = self.secure_server("--retention-period-seconds", "1")
        self.connect(server.controller, *self.admin)
        faults = {"freeze": server.freeze, "thaw": server.thaw}
        for name in names:
            self.java.do(kind, name, fault=lambda fault: faults[fault]())

    def test_cases(self):
        transactions = ("transactions", "concurrentTransactions")
        positions = ("positions", "stalePositions", "partialPosition")
        self.run_cases("administration", *positions, "segmentReader", *transactions, "backPressure")

    def test_compression_with_tokens(self):
        self.admin += ("compress = true",)
        self.run_cases("segmentReader", "transactions")
        self.java.do("group", "sharing")

    def test_edges(self):
        self.run_cases("nulls", "twoThreads", "streamMadeAgain", "closingFlushes", "closingEndsInTime", kind="edge")
        self.assertIn("closed with 8 unacknowledged events", self.java.log.read_text())
        self.assertNotIn("Epoll", self.java.log.read_text())

    def test_groups(self):
        self.run_cases(
            "sharing",
            "processing",
            "checkpoints",
            "slowHalf",
            "merges",
            "bounds",
            "losses",
            "names",
            "moves",
            kind="group",
        )

    def test_groups_with_lost_streams_and_retention(self):
        self.run_cases("remains", "lostStreams", "subscribers", "manyEpochs", kind="group")

    def test_long_cases(self):
        self.run_cases("pings", "manySegments")

    def test_an_event_of_100_mib(self):
        # The case keeps the event, and the reader needs twice its size.
        self.java = self.driver("roomy", "-Xmx640m")
        self.run_cases("hugeEvent")

    def test_kills_scales_and_truncation_with_short_tokens(self):
        server = self.secure_server("--token-life-seconds", "2")

        def restart():
            server.kill()
            server.start()

        self.run_load(server.controller, [restart] * 2 * SCALE)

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


class GroupCase(JavaTest):
    """Readers of the group s/g. All append to one file, which therefore shows the order of delivery."""

    def begin_group(self, controller):
        self.controller = controller
        self.out = Path(self.path("out"))
        self.out.touch()

    def feed(self):
        self.feeder = Feeder(0, self.controller, self.directory, pause_s=0.1)
        self.addCleanup(self.feeder.process.kill)
        self.feeder.start()

    def cli(self, *command):
        return succeed(*command, controller=self.controller)

    def join_with_cpp(self, name, takeover_s):
        """Its lines have no name, so only one C++ reader runs at a time."""
        with self.out.open("ab", buffering=0) as out:
            out.write(json.dumps({"cpp": name}).encode() + b"\n")
            options = ("--group", "g", "--reader", name, "--takeover-timeout", str(takeover_s), "-f", "-o", "json")
            process = spawn("read", STREAM, *options, controller=self.controller, stdout=out)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def lines(self):
        return [json.loads(line) for line in self.out.read_text().split("\n")[:-1]]

    def wait_for_readers(self, *names):
        def is_balanced():
            group = json.loads(self.cli("group", "describe", "s/g", "-o", "json"))
            shares = {reader["name"]: len(reader["segments"]) for reader in group["readers"]}
            return set(shares) == set(names) and max(shares.values()) - min(shares.values()) <= 1

        wait_for(is_balanced, f"even shares for {names}", pause_s=0.2)

    def wait_for_every_key(self):
        before = self.feeder.lines

        def has_all():
            words = [line["payload"].split(" ") for line in self.lines() if "payload" in line]
            return len({key for key, number, _ in words if int(number) > before}) == KEYS

        wait_for(has_all, "new events of every key", pause_s=0.2)

    def judge_group(self, *killed):
        """Reads to the end. The checker sees each reader, and the first deliveries as one more reader."""
        history = HistoryFile(self.path("group.history"))
        for line in range(1, self.feeder.finish() + 1):
            add_event(history, "write", self.feeder.payload(line), outcome="acked")
        self.cli("stream", "seal", STREAM)
        self.java.do("drain")
        lives, places, cpp = {}, {}, None

        def begin_life(name):
            lives[name] = f"{name}.{history.records}"
            history.add("reader", reader=lives[name], group="g")
            if name in killed:
                history.add("reader_crash", reader=lives[name])

        for number, line in enumerate(self.lines(), 1):
            cpp = line.get("cpp", cpp)
            name = line.get("reader", cpp)
            place = line.get("segment"), line.get("offset")
            # On a busy machine, the group may take a reader with a short takeover timeout for dead too early.
            repeats = name == cpp and "payload" in line and name in places.get(place, ())
            if name not in lives or (name in killed and (repeats or "rejoined" in line)):
                begin_life(name)
                for readers in places.values():
                    readers.discard(name)
            if "committed" in line:
                history.add("checkpoint", reader=lives[name], checkpoint=number)
            if "payload" in line:
                for reader in (lives[name],) if place in places else (lives[name], "first"):
                    add_event(history, "read", line["payload"], reader=reader, segment=place[0], offset=place[1])
                places.setdefault(place, set()).add(name)
        history.add("read_to_end", group="g", stream=STREAM)
        history.add("read_to_end", reader="first", stream=STREAM)
        history.add("floor", name="acked", value=100)
        history.close()
        judge(history.path)


class SkipTest(GroupCase):
    def test_a_reader_passes_a_skipped_event(self):
        self.begin_group(self.server().controller)
        self.create_stream(self.controller)
        self.connect(self.controller)
        self.java.do("write", STREAM, "key", "a", "bad", "b", "end")
        self.cli("group", "create", "s/g", STREAM)
        for place in ("0.0@9", "0.0@29"):
            self.cli("group", "skip", "s/g", place)
        self.java.do("join", self.out, "java", 600)
        wait_for(lambda: json.loads(self.cli("group", "describe", "s/g", "-o", "json"))["unread_bytes"] == 0, "the end")
        self.assertEqual([line["payload"] for line in self.lines() if "payload" in line], ["a", "b"])


class MixedGroupTest(GroupCase, SecureCase):
    def start_group(self, *options):
        """The Java readers have only the permissions that docs/operate/permissions.md names."""
        rules = "prn::/scope:s,READ;prn::/scope:s/stream:t,READ;prn::/scope:s/reader-group:g,READ"
        self.secrets.add_user("service", rules)
        self.service = (self.trust, "user = service", f"password = {self.secrets.passwords['service']}")
        server = self.secure_server(*options)
        succeed("scope", "create", "s", controller=server.controller)
        succeed("stream", "create", STREAM, "--segments", "4", controller=server.controller)
        self.connect(server.controller, *self.service)
        self.begin_group(server.controller)
        return server

    def scale(self, times):
        # The new segments take their keys from several readers, so they must wait for the slowest.
        old = json.loads(self.cli("stream", "describe", STREAM, "-o", "json"))["segments"]
        bounds = [0, *sorted(self.chance.random() for _ in range(3)), 1]
        ranges = ",".join(f"{low:.6f}-{high:.6f}" for low, high in itertools.pairwise(bounds))
        self.cli("stream", "scale", STREAM, "--seal", ",".join(str(one["id"]) for one in old), "--ranges", ranges)
        for _ in range(times):
            scale(self.controller, self.chance, 4)
        self.wait_for_every_key()

    def test_java_and_cpp_under_scales_and_kills(self):
        self.chance = random.Random(SEED)
        server = self.start_group("--token-life-seconds", "2")
        self.java.do("join", self.out, "java", 600)
        self.feed()
        # Each victim has its own name, or its commits would count for the events that an earlier one has left open.
        victims = [f"doomed-java{round_}" for round_ in range(SCALE)]
        for doomed in victims:
            victim = self.driver(doomed)
            self.connect(server.controller, *self.service, java=victim)
            victim.do("join", self.out, doomed, 3)
            cpp = self.join_with_cpp("doomed-cpp", 3)
            self.wait_for_readers("java", doomed, "doomed-cpp")
            self.scale(4)
            # Only Java readers are left to take over.
            cpp.kill()
            cpp.wait()
            self.scale(2)
            self.wait_for_readers("java", doomed)
            cpp = self.join_with_cpp("cpp", 600)
            self.wait_for_readers("java", doomed, "cpp")
            self.java.do("leave")
            self.scale(2)
            # Only a C++ reader is left to take over.
            victim.kill()
            self.scale(2)
            self.wait_for_readers("cpp")
            self.java.do("join", self.out, "java", 600)
            server.kill()
            server.start()
            self.scale(4)
            self.cli("group", "checkpoint", "s/g", "--timeout", str(PATIENCE_S))
            cpp.terminate()
            self.assertEqual(cpp.wait(PATIENCE_S), 0)
        self.judge_group(*victims, "doomed-cpp")

    def test_a_frozen_reader_returns_nothing_and_catches_up_with_a_compacted_log(self):
        self.start_group()
        frozen = self.driver("frozen")
        self.connect(self.controller, *self.service, java=frozen)
        frozen.do("join", self.out, "frozen", 2)
        # A long name fills the log sooner.
        other = "x" * 250
        self.java.do("join", self.out, other, 600)
        self.wait_for_readers("frozen", other)
        frozen.process.send_signal(signal.SIGSTOP)
        self.feed()
        self.wait_for_every_key()
        self.java.do("commits", 1200)
        self.assertGreater(int(self.java.do("start", "s/_RGg")), 0)
        frozen.process.send_signal(signal.SIGCONT)
        self.wait_for_readers("frozen", other)
        self.wait_for_every_key()
        frozen.do("leave")
        self.assertIn({"reader": "frozen", "rejoined": True}, self.lines())
        self.assertNotIn("payload", next(line for line in self.lines() if line["reader"] == "frozen"))
        self.judge_group("frozen")

    @needs_zookeeper
    def test_dead_nodes(self):
        self.chance = random.Random(SEED)
        nodes = self.secure_cluster("--token-life-seconds", "6")
        self.begin_group(",".join(nodes[number].controller.removeprefix("tls://") for number in NUMBERS))
        self.cli("scope", "create", "s")
        self.cli("stream", "create", STREAM, "--segments", "4")
        self.connect(self.controller, *self.admin)
        self.java.do("join", self.out, "java", 600)
        cpp = self.join_with_cpp("cpp", 600)
        self.feed()
        for number in NUMBERS:
            self.wait_for_readers("java", "cpp")
            nodes.kill(number)
            self.wait_for_every_key()
            self.scale(1)
            nodes.restart(number)
            nodes.wait_until_shared_by(*NUMBERS)
        self.judge_group()
        self.assertEqual(cpp.wait(PATIENCE_S), 0)

    def test_each_side_resets_to_the_checkpoint_of_the_other(self):
        self.start_group()
        self.cli("group", "create", "s/g", "t")

        def read(*written):
            self.done(
                run("write", STREAM, controller=self.controller, stdin="".join(f"{w}\n" for w in written).encode())
            )
            return sorted(self.cli("read", STREAM, "--group", "g").split())

        first = read("a")
        self.java.do("save", self.path("by-java"))
        second = read("b")
        self.cli("group", "checkpoint", "s/g", "--save", self.path("by-cpp"))
        third = read("c")
        self.assertEqual([len(first), len(second), len(third)], [1, 1, 1])
        self.java.do("restore", self.path("by-cpp"))
        self.assertEqual(read(), third)
        self.cli("group", "reset", "s/g", "--checkpoint", self.path("by-java"))
        self.assertEqual(read(), second + third)


class CutAtMerge(set):
    """The frame types that a proxy has seen. It makes the proxy cut off the first answer to a merge."""

    def __init__(self, direction):
        super().__init__()
        self.direction = direction

    def add(self, kind):
        if kind == SEGMENTS_MERGED and kind not in self:
            self.direction.armed = True
        super().add(kind)


class NetworkTest(GroupCase):
    """The server tells clients that its data port is at 127.0.0.2, where the test listens."""

    def server_behind(self, port):
        server = self.server("--advertise", "127.0.0.2", ports=(0, port, 0))
        server.controller = f"127.0.0.1:{server.ports[0]}"
        self.create_stream(server.controller)
        self.connect(server.controller)
        return server

    def test_compressed_connections(self):
        port = reserve_port()
        relay = Relay(port, ("127.0.0.2", port))
        self.addCleanup(relay.close)
        server = self.server_behind(port)
        self.connect(server.controller, "compress = true")
        events = [event.decode().replace(" ", "_") for event in short_clicks(2000)]
        self.java.do("write", STREAM, "key", *events)
        self.assertEqual(self.java.do("read", STREAM, len(events)).split(), events)
        self.assertLess(max(relay.request_bytes, relay.reply_bytes), 0.6 * 100 * len(events))

    def test_compression_needs_its_library(self):
        jars = [jar for jar in glob.glob(f"{BUILD}/lib/*") if "zstd" not in jar]
        with mock.patch(f"{__name__}.CLASSPATH", ":".join([f"{BUILD}/driver", f"{BUILD}/classes", *jars])):
            self.java = self.driver("bare")
        self.server_behind(reserve_port())
        answer = self.java.ask("connect", write_private(self.path("profile"), "compress = true"))
        self.assertRegex(answer, "^error UNSUPPORTED false .*com.github.luben:zstd-jni")

    def test_connections_that_break_inside_frames(self):
        proxy = FrameProxy("127.0.0.2")
        self.addCleanup(proxy.close)
        proxy.replies.kinds = CutAtMerge(proxy.replies)
        server = self.server_behind(proxy.port)
        for command in (f"load {self.directory} java", "follow", "progress", "large"):
            self.java.do(command)
        wait_for(lambda: proxy.replies.cuts == 1, "the lost answer to a merge")
        for round_ in range(8 * SCALE):
            direction = (proxy.requests, proxy.replies)[round_ % 2]
            direction.cut()
            if round_ % 3 == 0:
                self.java.do("scale")
            wait_for(lambda: not direction.armed, "a cut")
            self.java.do("progress")
        self.finish_load(server.controller)

    def test_a_group_whose_requests_and_replies_get_lost(self):
        proxy = FrameProxy("127.0.0.2")
        self.addCleanup(proxy.close)
        self.begin_group(self.server_behind(proxy.port).controller)
        self.java.do("join", self.out, "java", 600)
        self.feed()
        self.wait_for_every_key()
        chance = random.Random(SEED)
        for round_ in range(10 * SCALE):
            direction = (proxy.requests, proxy.replies)[round_ % 2]
            direction.cut()
            self.java.do("commits", 5)
            scale(self.controller, chance, 1)
            wait_for(lambda: not direction.armed, "a cut")
        self.judge_group()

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
    """docs/use/java.md and docs/use/pravega-clients.md each have a project."""

    def run_program(self, classpath, program, server):
        return subprocess.run(
            [*JAVA, "-cp", classpath, program, server.controller], capture_output=True, text=True, timeout=PATIENCE_S
        )

    def test_the_program(self):
        done = self.run_program(CLASSPATH, "Orders", self.server())
        self.assertEqual((done.returncode, done.stdout), (0, "order 1\norder 2\n"), done.stderr)

    def test_the_service_and_the_transaction(self):
        server = self.server()
        self.run_program(CLASSPATH, "Orders", server)
        command = [*JAVA, "-cp", CLASSPATH, "Billing", server.controller]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as service:
            self.addCleanup(service.kill)
            self.assertEqual([service.stdout.readline() for _ in range(2)], ["order 1\n", "order 2\n"])
            service.terminate()
        group = json.loads(succeed("group", "describe", "shop/billing", "-o", "json", controller=server.controller))
        self.assertEqual((group["readers"], group["unread_bytes"]), ([], 0))

        self.assertIn("NullPointerException", self.run_program(CLASSPATH, "Atomic", server).stderr)
        read = ("read", "shop/orders", "--follow", "--count", "3")
        self.assertEqual(len(succeed(*read, controller=server.controller).splitlines()), 3)
        listed = succeed("transaction", "list", "shop/orders", "-o", "json", controller=server.controller)
        self.assertNotIn("open", str(listed).lower())
        succeed("stream", "seal", "shop/orders", controller=server.controller)
        done = self.run_program(CLASSPATH, "Billing", server)
        self.assertEqual((done.returncode, done.stdout), (0, "order 3\n"), done.stderr)

    def test_the_oldest_libraries_that_the_page_allows(self):
        oldest = libraries(ROOT / "tests/system/clients/java_client/oldest", Path(BUILD, "oldest"))
        done = self.run_program(f"{oldest}/*:{BUILD}/driver:{BUILD}/classes", "Orders", self.server())
        self.assertEqual((done.returncode, done.stdout), (0, "order 1\norder 2\n"), done.stderr)

    def test_old_libraries(self):
        """The shaded jar works beside them, and the plain client says what is wrong."""
        maven.run(ROOT / "client/java", f"-Dmillrace.build={BUILD}", "-DskipTests", "verify")
        old = libraries(ROOT / "tests/system/clients/java_client/old", Path(BUILD, "old"))
        version = version_of_the_page()
        shaded = f"{BUILD}/millrace-client-shaded-{version}.jar"
        for jar, name in (("sources", "GroupReader.java"), ("javadoc", "GroupReader.html")):
            with zipfile.ZipFile(f"{BUILD}/millrace-client-{version}-{jar}.jar") as files:
                self.assertIn(f"io/millrace/{name}", files.namelist())
        with zipfile.ZipFile(shaded) as files:
            own = ("io/millrace/", "META-INF/maven/", "META-INF/services/io.millrace.", "META-INF/proguard/")
            foreign = [name for name in files.namelist() if not name.startswith(own) and not name.endswith("/")]
            legal = re.compile("LICENSE|NOTICE|MANIFEST|THIRD-PARTY")
            self.assertEqual([name for name in foreign if not legal.search(name)], [])
            # The manual promises Java 17, whose class files have the version 61.
            classes = [name for name in files.namelist() if name.endswith(".class")]
            self.assertEqual(max(int.from_bytes(files.read(name)[6:8]) for name in classes), 61)
        server = self.server()
        done = self.run_program(f"{old}/*:{BUILD}/driver:{shaded}", "Orders", server)
        self.assertEqual((done.returncode, done.stdout), (0, "order 1\norder 2\n"), done.stderr)
        self.assertNotIn("Epoll", done.stderr)
        for library in ("grpc", "guava", "protobuf", "netty"):
            jars = ":".join(map(str, old.glob(f"{library}-*.jar")))
            done = self.run_program(f"{jars}:{CLASSPATH}", "Orders", server)
            self.assertRegex(done.stderr, "MillraceException: .*millrace-client-shaded", library)

    def test_both_projects_share_a_stream(self):
        """Pravega's client reads what ours wrote, and ours then reads what both wrote."""
        maven.run(ROOT / "client/java", f"-Dmillrace.build={BUILD}", "-DskipTests", "install")
        server = self.server()
        projects = [Path(self.path(name)) for name in ("ours", "pravega")]
        programs = [text for text in blocks_of_the_pages("java") if "class Orders" in text]
        for project, pom, program in zip(projects, blocks_of_the_pages("xml"), programs, strict=False):
            project.mkdir()
            (project / "pom.xml").write_text(pom)
            (project / "Orders.java").write_text(program.replace('"order ', f'"{project.name} '))
            maven.run(project, "dependency:copy-dependencies", "-DoutputDirectory=lib")
        ours, pravega = "ours 1\nours 2\n", "pravega 1\npravega 2\n"
        for project, printed in zip([*projects, projects[0]], (ours, ours, ours + pravega + ours), strict=True):
            done = self.run_program(f"{project}/lib/*", f"{project}/Orders.java", server)
            self.assertEqual((done.returncode, done.stdout), (0, printed), done.stderr)

        # With the shaded jar, one program uses both clients.
        both = Path(self.path("both"))
        both.mkdir()
        (both / "pom.xml").write_text(
            blocks_of_the_pages("xml")[0].replace("millrace-client", "millrace-client-shaded")
        )
        maven.run(both, "dependency:copy-dependencies", "-DoutputDirectory=lib")
        self.assertEqual(sorted(jar.name.split("-")[0] for jar in both.glob("lib/*")), ["millrace", "slf4j"])
        classpath = f"{projects[1]}/lib/*:{both}/lib/*:{BUILD}/driver:{both}"
        source = ROOT / "tests/system/clients/java_client/pravega/Together.java"
        subprocess.run(["javac", "-proc:none", "-cp", classpath, "-d", both, source], check=True)
        done = self.run_program(classpath, "millrace.driver.Together", server)
        self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
