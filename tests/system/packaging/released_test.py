# SPDX-License-Identifier: Apache-2.0
"""The data of released versions still opens, and the released REST routes serve it. See tests/released/README.md."""

import contextlib
import glob
import hashlib
import json
import os
import re
import shlex
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path

from lib import ROOT
from lib.bookies import HAS_ZOOKEEPER
from lib.harness import MILLRACE, Result, Server, SystemTest, bytes_below, reserve_port, run, wait_for
from lib.kafka import NO_DELAY, Program, kcat
from lib.releases import (
    FIRST_RELEASE,
    KEEP_OFFSETS,
    LAST_RELEASE,
    RELEASES,
    TEN_YEARS,
    before_retention,
    bucket_of,
    files_of_releases,
    interface,
    is_as_described,
    java_breaks,
    split_events,
    text_of,
    unpack,
)
from lib.state_workers import WORKER, line_of, plain_pass, results, wrong_keys

CLUSTER_ARCHIVE = "cluster.tar.xz"
LEVEL_5_CLUSTER = os.path.join(ROOT, "tests", "released", "0627034d", CLUSTER_ARCHIVE)
# A node raises a lower feature level to this one.
OLDEST_LEVEL = 6
OLDER = os.environ.get("OLDER_MILLRACE")
# Runs the program, and kills a node as soon as its log says that it has written the level.
KILLS_WHILE_RAISING = """#!/bin/bash
exec {} "$@" 2> >(tee -a /dev/stderr | grep -q 'raised the feature level' && kill -9 $$)
"""
COMPACTED = "kafka/latest"
NEW_EVENTS = [b"written by today's version %d" % number for number in range(100)]


def with_lengths(events):
    return b"".join(struct.pack(">i", len(event)) + event for event in events)


def expectations_of(archive):
    """Reads either form of an archive's JSON file (see tests/released/README.md)."""
    with open(archive.replace(".tar.xz", ".json"), encoding="utf-8") as file:
        expected = json.load(file)
    if "streams" in expected:
        return {"commands": {}} | expected
    # A plain read prints one line for each event, so it also describes its stream.
    streams = {
        command.split()[1]: {"events": output["lines"], "description": {"state": "active"}} | output
        for command, output in expected.items()
        if re.fullmatch(r"read \S+", command)
    }
    assert streams, archive
    return {"streams": streams, "positions": [], "commands": expected}


def count_and_digest(items):
    return len(items), hashlib.sha256(b"\n".join(sorted(items))).hexdigest()


class DataCase(SystemTest):
    """The checks that a server's directory and a cluster's directory share."""

    controller = brokers = None

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.controller, stdin=stdin)).out

    def lines_of(self, command):
        first, *others = command.split()
        # kcat notices the end of a partition only after an empty fetch.
        printed = kcat(self.brokers, "-Xfetch.wait.max.ms=10", *others) if first == "kcat" else self.cli(first, *others)
        return printed.split(b"\n")[:-1]

    def events_of(self, stream, *options):
        return split_events(self.cli("read", stream, "--framing", "length", *options))

    def description_of(self, stream):
        return json.loads(self.cli("stream", "describe", stream, "--output", "json"))

    def assert_holds(self, expected, events, what):
        self.assertEqual(count_and_digest(events), (expected["events"], expected["sha256_of_sorted"]), what)

    def assert_prints(self, expected, command):
        printed = count_and_digest(self.lines_of(command))
        self.assertEqual(printed, (expected["lines"], expected["sha256_of_sorted"]), command)

    def assert_has_released_records(self, expected, command):
        released = [line for line in self.lines_of(command) if not line.endswith(tuple(NEW_EVENTS))]
        self.assertEqual(count_and_digest(released), (expected["lines"], expected["sha256_of_sorted"]), command)

    def unpack(self, archive):
        return unpack(archive, self.directory)

    def check_opens_whole_and_goes_on(self, archive, restart):
        expected = expectations_of(archive)
        for stream, content in expected["streams"].items():
            # The new server finishes a change that was in progress when the released server died.
            wait_for(lambda: is_as_described(content, self.description_of(stream)), f"{stream} is as described")
            self.assert_holds(content, before_retention(stream, self.events_of(stream)), stream)
            # A seek must not skip events, even those of a release that kept no time index.
            events = self.events_of(stream, "--from", "2020-01-01T00:00:00Z")
            self.assert_holds(content, before_retention(stream, events), stream)
        for position in expected["positions"]:
            self.assert_holds(
                position, self.events_of(position["stream"], "--from", position["text"]), position["text"]
            )
        for command, output in expected["commands"].items():
            self.assert_prints(output, command)

        active = [stream for stream in expected["streams"] if self.description_of(stream)["state"] == "active"]
        for stream in active:
            self.cli("write", stream, "--key", "new", "--framing", "length", stdin=with_lengths(NEW_EVENTS))
        restart()
        for stream, content in expected["streams"].items():
            events = before_retention(stream, self.events_of(stream))
            if stream in active:
                new = [event for event in events if event in NEW_EVENTS]
                # The new events have one key, so the cleaner may have dropped all but the last.
                self.assertEqual(new, NEW_EVENTS[-len(new) :] if stream == COMPACTED else NEW_EVENTS, stream)
                events = [event for event in events if event not in NEW_EVENTS]
            self.assert_holds(content, events, stream)
        for command, output in expected["commands"].items():
            if "--group" in command:
                # The first run has moved the group to the end of the released events.
                self.assertEqual(self.lines_of(command), NEW_EVENTS, command)
            elif "--bookmark" in command or command.startswith(("kcat -G", "work ")):
                self.assertEqual(self.lines_of(command), [], command)
            elif command.startswith("kcat"):
                self.assert_has_released_records(output, command)
            elif not command.startswith("read "):
                self.assert_prints(output, command)


class DataTest(DataCase):
    def serve(self, data, *options):
        port = reserve_port()
        self.brokers = f"127.0.0.1:{port}"
        self.server_ = Server(data, "--kafka-port", str(port), *NO_DELAY, *KEEP_OFFSETS, *options)
        self.addCleanup(self.server_.close)
        self.controller = self.server_.start().controller

    def serve_as_released(self, archive, data):
        settings = archive.replace(".tar.xz", ".conf")
        self.serve(data, *(["--config", settings] if os.path.exists(settings) else []))

    def crash_and_restart(self):
        self.server_.kill()
        self.server_.start()

    def assert_clean(self, directory):
        report = json.loads(self.done(run("admin", "verify", directory, "--output", "json")).out)
        self.assertEqual(report["damage"], [])

    def test_data_directories_open_whole_and_go_on(self):
        archives = [path for path in files_of_releases("*.tar.xz") if os.path.basename(path) != CLUSTER_ARCHIVE]
        self.assertEqual({os.path.dirname(path) + os.sep for path in archives}, set(RELEASES))
        for archive in archives:
            with self.subTest(archive=archive):
                data = self.unpack(archive)
                self.assert_clean(data)
                self.serve_as_released(archive, data)
                self.check_opens_whole_and_goes_on(archive, self.crash_and_restart)
                self.assertEqual(self.server_.terminate(), 0)
                self.assert_clean(data)

    def recover(self, archive, with_disks):
        """Serves what `admin recover` makes of the archive's long-term storage."""
        old = self.unpack(archive)
        disks = (glob.glob(f"{old}/node*") or [old]) if with_disks else []
        storage = ("--storage", f"file:{old}/storage")
        self.done(
            run("admin", "recover", *storage, "--data-dir", f"{old}-new", *(f"--node-dir={one}" for one in disks))
        )
        self.serve(f"{old}-new", *storage)
        self.cli("cluster", "resume-bookmarks")

    def test_backups_are_recovered(self):
        for archive in files_of_releases("standalone.tar.xz") + files_of_releases(CLUSTER_ARCHIVE):
            with self.subTest(archive=archive):
                self.recover(archive, with_disks=True)
                whole = self.events_of("old/keyed")
                self.check_opens_whole_and_goes_on(archive, self.crash_and_restart)
                self.assertEqual(self.server_.terminate(), 0)
                if archive.endswith(CLUSTER_ARCHIVE):
                    # The newest events are only in the logs.
                    self.recover(archive, with_disks=False)
                    stored = self.events_of("old/keyed")
                    self.assertLessEqual(set(stored), set(whole))
                    self.assertGreater(len(stored), len(whole) / 2)
                    self.assertEqual(self.server_.terminate(), 0)

    def test_rest_routes_keep_their_descriptions_and_answer(self):
        # The other tests of this file must run without YAML.
        from lib.released_rest import breaks_between, call_every_route

        released, archive = interface("openapi.yaml"), LAST_RELEASE + "standalone.tar.xz"
        self.serve_as_released(archive, self.unpack(archive))
        self.assertEqual(breaks_between(released, self.server_.get("/api/v1/openapi.yaml")[1]), [])
        uncalled = call_every_route(released, self.server_.http, self.brokers)
        self.assertEqual(uncalled, set(), "routes without a call")
        self.assertEqual(self.server_.terminate(), 0)

    def test_the_comparison_of_rest_routes_finds_breaks(self):
        from lib.released_rest import breaks_between

        released = interface("openapi.yaml")
        for old, new in (
            ("  /ping:", "  /pong:"),
            ("name: filter_value", "name: filter_text"),
            ("name: since_ms, in: query", "name: since_ms, required: true, in: query"),
            ("maximum: 500, default: 50", "maximum: 499, default: 50"),
            ("maximum: 500, default: 50", "maximum: 500, default: 51"),
            ("required: [at]", "required: [at, why]"),
            ("required: [head]", "required: []"),
            ("head: {type: string}", "head: {type: integer}"),
            ("enum: [LIMITED_DAYS, LIMITED_SIZE_MB]", "enum: [LIMITED_DAYS]"),
        ):
            with self.subTest(new=new):
                self.assertTrue(breaks_between(released, released.replace(old, new)))
        extended = released.replace("head: {type: string}", "head: {type: string}, more: {type: string}")
        self.assertEqual(breaks_between(released, extended.replace("maximum: 500,", "maximum: 501,")), [])

    def clients_samples(self, name):
        """For each release, serves clients.tar.xz, and yields a REST client and what the JSON file `name` holds."""
        from lib.rest_client import Rest

        for path in files_of_releases(name):
            archive = os.path.join(os.path.dirname(path), "clients.tar.xz")
            self.serve_as_released(archive, self.unpack(archive))
            yield Rest(self.server_.http), json.loads(text_of(*os.path.split(path)))

    def test_schemas_keep_their_ids_and_their_events_decode(self):
        for rest, released in self.clients_samples("schemas.json"):
            # This scope has no stored ids, so the server must compute the same ones.
            rest("createScope", {"scopeName": "new"})
            for one in released["subjects"]:
                body, subject = one["body"], one["subject"]
                self.assertEqual(rest("getSchema", scope="typed", id=one["id"])["schemaType"], body["schemaType"])
                self.assertEqual(rest("lookUpSchema", body, scope="typed", subject=subject)["id"], one["id"])
                for scope in ("typed", "new"):
                    self.assertEqual(rest("registerSchema", body, scope=scope, subject=subject)["id"], one["id"])
                    self.assertEqual(rest("listVersions", scope=scope, subject=subject), [1])
            # A generated class sends the released schema in another spelling, with its reference inlined.
            money, order = (json.loads(one["body"]["schema"]) for one in released["subjects"][:2])
            order["fields"] = [{"name": "n", "type": {"type": "long"}}, {"name": "price", "type": money}]
            for name in ("lookUpSchema", "registerSchema"):
                found = rest(name, {"schema": json.dumps(order)}, scope="typed", subject="avro-value")
                self.assertEqual((found["id"], found["version"]), (released["subjects"][1]["id"], 1))
            values = released["values"]
            for stream in ("typed/avro", "typed/protobuf", "typed/json"):
                events = self.events_of(stream)
                self.cli("write", stream, "--schema", stdin="\n".join(map(json.dumps, values)).encode())
                self.assertEqual(self.events_of(stream), events * 2, "today's encoding is the released one")
                self.assertEqual(list(map(json.loads, self.lines_of(f"read {stream} --decode"))), values * 2)

    def test_an_http_writer_and_an_http_reader_go_on(self):
        from lib.http_events import Stream

        for rest, released in self.clients_samples("http.json"):
            stream = Stream(rest, "events", scope="web")
            stored, position, unread = stream.texts(), released["position"], released["after_the_position"]
            self.assertCountEqual(stream.texts(position), unread)
            for request in released["requests"]:
                self.assertTrue(stream.append(request["body"].encode(), **request["query"])["duplicate"], request)
            last = released["requests"][-1]["query"]
            writer, sequence = last["writer"], last["sequence"]
            stream.append(b"other events", 409, writer=writer, sequence=sequence)
            stream.append(b"a gap", 409, writer=writer, sequence=sequence + 2)
            self.assertFalse(stream.append(b"next", writer=writer, sequence=sequence + 1)["duplicate"])
            self.assertCountEqual(stream.texts(), [*stored, "next"])
            with contextlib.closing(stream.follow({"Last-Event-ID": position})) as follower:
                self.assertCountEqual([follower.event()["text"] for _ in range(len(unread) + 1)], [*unread, "next"])

    def test_the_comparison_of_java_classes_finds_breaks(self):
        released = "public class A implements B {\n  public void f(int);\n}\n"
        for old, new in (
            ("class A", "class Z"),
            ("public class", "public final class"),
            (" implements B", ""),
            ("f(int)", "f(long)"),
            ("f(int)", "f(int) throws Exception"),
            ("}", "  public abstract void g();\n}"),
        ):
            self.assertTrue(java_breaks(released, released.replace(old, new)), new)
        self.assertEqual(java_breaks(released, released.replace("B {", "B,C {\n  public void g();")), [])

    def test_released_scopes_take_transactions_and_tables_and_can_be_deleted(self):
        data = self.unpack(FIRST_RELEASE + "changes.tar.xz")
        self.serve(data)
        cli = self.cli
        before = self.events_of("more/bytes")
        cli("write", "more/bytes", "--atomic", "-", "--framing", "length", stdin=with_lengths(NEW_EVENTS))
        cli("table", "create", "more/table")
        cli("table", "put", "more/table", "key", "value")
        self.crash_and_restart()
        self.assertCountEqual(self.events_of("more/bytes"), before + NEW_EVENTS)
        self.assertEqual(cli("table", "get", "more/table", "key"), b"value\n")
        cli("scope", "delete", "more", "--recursive")
        self.assertNotIn(b"more", cli("scope", "list").split())
        self.assertEqual(self.server_.terminate(), 0)
        self.assert_clean(data)

    def test_a_stored_scaling_policy_takes_effect(self):
        """The released server stored a target of 1,000 events per second, and never acted on it."""
        self.serve(self.unpack(FIRST_RELEASE + "changes.tar.xz"), "--scaling-window-seconds", "1s")
        lines = b"".join(b"%d\n" % number for number in range(20000))

        def splits_under_load():
            self.done(run("write", "more/bytes", "--key-field", "1", controller=self.server_.controller, stdin=lines))
            return len(self.description_of("more/bytes")["segments"]) > 1

        wait_for(splits_under_load, "a split")

    def test_retention_goes_on_with_recorded_places(self):
        """The stream keeps 20 KB and has 21,800 bytes. The released server recorded a cut after the first 7,200."""
        self.serve(self.unpack(FIRST_RELEASE + "changes.tar.xz"), "--retention-period-seconds", "1s")

        def kept():
            return sum(one["length"] - one["start_offset"] for one in self.description_of("more/by-size")["segments"])

        wait_for(lambda: kept() < 20_500, "a truncation before the recorded cut")
        self.assertGreaterEqual(kept(), 20_000)
        before = self.events_of("more/by-size")
        self.done(
            run(
                "write",
                "more/by-size",
                "--key",
                "k",
                "--framing",
                "length",
                controller=self.server_.controller,
                stdin=with_lengths([b"x" * 99] * 100),
            )
        )
        wait_for(lambda: kept() < 20_500, "a truncation after the recorded cut")
        self.assertGreaterEqual(kept(), 20_000)
        after = self.events_of("more/by-size")
        self.assertEqual(after, (before + [b"x" * 99] * 100)[-len(after) :])


class StateCase(DataCase):
    def text(self, *arguments):
        return self.cli(*arguments).decode()

    def serve(self, data, containers=1):
        options = ("--journal-file-bytes", "8MiB", "--containers", str(containers), *KEEP_OFFSETS)
        server = self.server(*options, name=data)
        self.controller = server.controller
        return server

    def work_until(self, is_done, *job):
        worker = Program(self.path("worker"), [WORKER, self.controller, "65536", *job])
        self.addCleanup(worker.close)
        worker.wait_for(is_done, "the last event")
        worker.finish()

    def check_counts_on(self):
        """The group fleet/counter has counted 45 of each key's 60 events."""

        def counts():
            rows = map(str.split, self.text("table", "list", "fleet/counts").splitlines())
            return [int(row[1]) for row in rows if not row[0].startswith("#")]

        self.assertEqual(counts(), 50 * [45])
        self.work_until(lambda: min(counts()) >= 60, "counter")
        self.assertEqual(counts(), 50 * [60])
        self.refused(run("table", "delete", "fleet/counts", controller=self.controller), 1, "group fleet/counter")
        wait_for(lambda: len(self.events_of("fleet/alerts")) >= 50 * 6, "the alerts", pause_s=0.2)
        self.assertEqual(len(self.events_of("fleet/alerts")), 50 * 6)


class WorkersTest(StateCase):
    def test_a_worker_completes_or_drops_the_commit_in_which_a_released_one_was_killed(self):
        for path in map(Path, files_of_releases("unfinished/workers.json")):
            for name, held in json.loads(path.read_text()).items():
                with self.subTest(name):
                    server = self.serve(self.unpack(path.with_name(f"{name}.tar.xz")))
                    wanted = plain_pass(held["in_states"])[0], plain_pass(held["in_output"])[1]
                    self.assertTrue(results(self.text) == wanted)
                    end = held["written"] + 500
                    events = "\n".join(map(line_of, range(held["written"], end)))
                    self.cli("write", "s/events", "--key-field", "1", stdin=events.encode())
                    self.work_until(lambda: len(self.events_of("s/results")) >= end)
                    self.assertEqual(wrong_keys(self.text, end), [])
                    self.assertEqual(server.terminate(), 0)

    def test_the_worker_of_the_readme_counts_on(self):
        for archive in files_of_releases("unfinished/state.tar.xz"):
            self.serve(self.unpack(archive), containers=16)
            self.check_counts_on()


class BackupsTest(StateCase):
    def restore(self, place, *options, containers=1):
        data = tempfile.mkdtemp(dir=self.directory)
        self.done(run("restore", place, "--data-dir", data, *options))
        return self.serve(data, containers)

    def check_restores(self, archive, place):
        for number, held in json.loads(Path(archive.replace(".tar.xz", ".json")).read_text()).items():
            server = self.restore(place, "--number", number)
            # A released backup is not one moment.
            self.cli("cluster", "resume-bookmarks")
            for command, numbers in held.items():
                printed = re.findall(rb"\d+", self.cli(*command.split()))
                self.assertEqual(list(map(int, printed)), list(range(*numbers)), (number, command))
            self.assertEqual(server.terminate(), 0)

    def test_each_backup_of_a_directory_is_restored(self):
        for archive in files_of_releases("backups/directory.tar.xz"):
            self.check_restores(archive, self.unpack(archive))

    def test_each_backup_of_a_bucket_is_restored(self):
        bucket = bucket_of(self)
        for archive in files_of_releases("backups/s3.tar.xz"):
            bucket.objects.delete()
            objects = Path(self.unpack(archive))
            for path in filter(Path.is_file, objects.rglob("*")):
                bucket.put_object(Key=str(path.relative_to(objects)), Body=path.read_bytes())
            self.check_restores(archive, f"s3://{bucket.name}/backup")

    def test_restored_states_can_be_kept(self):
        for archive in files_of_releases("backups/state.tar.xz"):
            self.restore(self.unpack(archive), containers=16)
            self.cli("group", "reset", "fleet/counter", "--to", "current", "--state", "keep")
            self.check_counts_on()


@unittest.skipUnless(HAS_ZOOKEEPER, "needs Debian's package zookeeper")
class ClusterCase(DataCase):
    def try_script(self, *arguments, executable=MILLRACE):
        done = subprocess.run(
            [os.path.join(ROOT, "scripts", "cluster.sh"), *arguments],
            env={
                **os.environ,
                "MILLRACE": os.path.abspath(executable),
                "MILLRACE_KAFKA_GROUP_DELAY_SECONDS": "0",
                "MILLRACE_KAFKA_OFFSET_RETENTION_SECONDS": TEN_YEARS,
            },
            capture_output=True,
            text=True,
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def script(self, *arguments, executable=MILLRACE):
        return self.done(self.try_script(*arguments, executable=executable)).out

    def start(self, directory, executable=MILLRACE):
        """The cluster keeps the ports and the options that its cluster.json names."""
        ready = dict(re.findall(r"(\w+)=(\S+)", self.script("start", directory, executable=executable)))
        self.controller, self.brokers = ready["controllers"], ready.get("kafka")
        self.cli("cluster", "wait-healthy", "--timeout-seconds", "100")

    def levels(self):
        """Returns the cluster's feature level, and the one that its nodes know."""
        status = json.loads(self.cli("cluster", "status", "--output", "json"))
        (known,) = {node["level"] for node in status["nodes"]}
        return status["level"], known

    def check_reaches_the_newest_level(self, archive):
        before = {stream: count_and_digest(self.events_of(stream)) for stream in expectations_of(archive)["streams"]}
        said = self.cli("cluster", "finish-upgrade")
        level, known = self.levels()
        self.assertEqual(level, known)
        self.assertIn(b"feature level %d" % level, said)
        self.cli("storage", "flush")
        self.assertEqual({stream: count_and_digest(self.events_of(stream)) for stream in before}, before)
        for command, output in expectations_of(archive)["commands"].items():
            if command.startswith("kcat -C"):
                self.assert_has_released_records(output, command)

    def check_upgrade(self, archive, directory):
        def restart():
            self.script("stop", directory)
            self.start(directory)

        self.assertEqual(self.levels()[0], OLDEST_LEVEL)
        self.check_opens_whole_and_goes_on(archive, restart)
        self.assertEqual(self.levels()[0], OLDEST_LEVEL, "only an operator raises the level further")
        self.check_reaches_the_newest_level(archive)

    @contextlib.contextmanager
    def unpacked(self, archive):
        directory = self.unpack(archive)
        try:
            yield directory
        finally:
            self.script("stop", directory)


class ClusterDataTest(ClusterCase):
    def test_cluster_directories_open_whole_and_go_on(self):
        for archive in files_of_releases(CLUSTER_ARCHIVE):
            with self.subTest(archive=archive), self.unpacked(archive) as directory:
                self.start(directory)
                self.check_upgrade(archive, directory)

    def test_a_node_is_killed_while_it_raises_the_level(self):
        killing = Path(self.path("millrace"))
        killing.write_text(KILLS_WHILE_RAISING.format(shlex.quote(os.path.abspath(MILLRACE))))
        killing.chmod(0o755)
        with self.unpacked(LEVEL_5_CLUSTER) as directory:
            self.assertEqual(self.try_script("start", directory, executable=killing).code, 1)
            logs = [log.read_text() for log in Path(directory).rglob("node*.log")]
            self.assertEqual(sum("raised the feature level" in log for log in logs), 1, logs)
            self.start(directory)
            self.check_upgrade(LEVEL_5_CLUSTER, directory)


@unittest.skipUnless(OLDER, "needs OLDER_MILLRACE")
class ClusterRollTest(ClusterCase):
    def test_the_last_release_rolls_from_a_lower_level(self):
        with self.unpacked(LEVEL_5_CLUSTER) as directory:
            self.start(directory, executable=OLDER)
            self.assertEqual(self.levels(), (5, OLDEST_LEVEL))
            for number in "123":
                self.script("restart", directory, number)
                self.cli("cluster", "wait-healthy", "--timeout-seconds", "100")
                self.assertEqual(json.loads(self.cli("cluster", "status", "--output", "json"))["level"], OLDEST_LEVEL)
            self.check_upgrade(LEVEL_5_CLUSTER, directory)


class ClusterSheddingTest(ClusterCase):
    def test_an_upgraded_cluster_sheds_its_dead_bytes(self):
        for archive in files_of_releases(CLUSTER_ARCHIVE):
            directory = self.unpack(archive)
            with open(os.path.join(directory, "cluster.json"), "r+", encoding="utf-8") as file:
                plan = json.load(file)
                plan["node_options"] += ["--compaction-grace-seconds", "0", "--tiering-age-max-seconds", "1"]
                file.seek(0)
                json.dump(plan, file, indent=2)
                file.truncate()
            storage = os.path.join(directory, "storage")
            # Without a grace, the cluster sheds bytes as soon as it runs.
            unpacked = bytes_below(storage)
            self.addCleanup(self.script, "stop", directory)
            self.start(directory)
            kept = self.events_of("old/auto")
            # The promise allows 1 MiB for each container, which is more than the sample has.
            bound = 1.3 * sum(len(event) + 8 for event in kept) + 2**20
            # The sample of 0.7 is compressed, and so begins below the bound.
            if "b7bb6ece" not in str(archive):
                self.assertGreater(unpacked, 2 * bound)
            for scope in self.cli("scope", "list").decode().split():
                for stream in self.cli("stream", "list", scope).decode().split():
                    if f"{scope}/{stream}" != "old/auto":
                        self.cli("stream", "delete", f"{scope}/{stream}", "--seal")

            wait_for(lambda: bytes_below(storage) <= bound, "the dead bytes to leave", pause_s=0.5)
            self.cli("storage", "erase")
            self.script("stop", directory)
            self.start(directory)
            self.assertCountEqual(self.events_of("old/auto"), kept)
            self.assert_prints(expectations_of(archive)["commands"]["table list old/prices"], "table list old/prices")
            self.script("stop", directory)


if __name__ == "__main__":
    unittest.main()
