# SPDX-License-Identifier: Apache-2.0
"""Servers whose long-term storage is an S3 server: Swift, or with S3_SERVER=moto that one."""

import collections
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse

from lib import SCALE
from lib.distant_s3 import DistantS3
from lib.harness import PATIENCE_S, Server, SystemTest, bytes_below, run, spawn, store_plain, wait_for
from lib.nodes import ClusterCase
from lib.secure import Authority
from lib.storage_servers import BUCKET, KEYS, Proxy, S3Server, isolate_from_aws

MIB = 1024 * 1024
SMALL_JOURNAL = ("--journal-file-bytes", "4MiB", "--journal-total-bytes-max", "16MiB", "--cache-bytes", "8MiB")
SMALL_WINDOWS = ("--tiering-window-bytes", "64KiB", "--tiering-age-max-seconds", "1")
KIND = os.environ.get("S3_SERVER", "swift")


def setUpModule():
    global s3
    isolate_from_aws()
    directory = unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="millrace-test-"))
    s3 = S3Server(KIND, directory)
    unittest.addModuleCleanup(s3.close)
    s3.wait_until_ready()


def troubles(server):
    return "; ".join(json.loads(server.get("/health")[1]).get("reasons", []))


def metric(server, name):
    return sum(value for series, value in server.metrics().items() if series.startswith(name))


class OnS3(SystemTest):
    def setUp(self):
        super().setUp()
        self.use(Proxy(s3.port))
        self.place = f"s3://{BUCKET}/{os.path.basename(self.directory)}"

    def use(self, proxy):
        self.proxy = proxy
        self.addCleanup(proxy.close)
        os.environ.update(KEYS, AWS_ENDPOINT_URL=proxy.url)

    def wait_for_rest(self, servers, reads):
        """Waits until each server has read its document so often, with no other request for the storage's identity."""

        def rests():
            polls = (line.split()[1] for line in reversed(list(self.proxy.seen)) if "/SERVER " not in line)
            counts = collections.Counter(itertools.takewhile(lambda path: "/rest-" in path, polls))
            return len(counts) == servers and min(counts.values()) >= reads

        wait_for(rests, "the servers to rest")


class OneServer(OnS3):
    def start(self, *options, name="data", containers="2", **environment):
        server = Server(self.path(name), "--storage", self.place, "--containers", containers, *options)
        self.addCleanup(server.close)
        server.environment = environment
        return server.start()

    def refusal(self, name="data", **environment):
        with self.assertRaises(AssertionError) as refused:
            self.start(name=name, **environment)
        return str(refused.exception)

    def make_stream(self, server, mib):
        """Returns a file of lines for the new stream s/t."""
        self.done(run("scope", "create", "s", controller=server.controller))
        self.done(run("stream", "create", "s/t", controller=server.controller))
        self.lines = b"".join(b"%07d %s\n" % (number, b"x" * 1015) for number in range(mib * 1024))
        with open(self.path("lines"), "wb") as out:
            out.write(self.lines)
        return out.name

    def check_stream(self, server):
        read = self.done(run("read", "s/t", controller=server.controller)).out
        self.assertTrue(read == self.lines, f"read {len(read)} bytes, wrote {len(self.lines)}")


class StandaloneTest(OneServer):
    def test_more_than_the_journal_holds_survives_an_outage_and_a_kill(self):
        server = self.start(*SMALL_JOURNAL)
        file = self.make_stream(server, 24 * SCALE)
        self.proxy.add_fault("lose-request")
        writer = self.enterContext(spawn("write", "s/t", file, "--key", "k", controller=server.controller))
        self.addCleanup(writer.kill)
        wait_for(lambda: self.place in troubles(server), "/health to name the storage")
        self.assertIsNone(writer.poll())
        self.proxy.clear()
        self.assertEqual(writer.wait(timeout=10 * PATIENCE_S), 0)
        wait_for(lambda: not troubles(server), "/health to recover")
        self.assertGreater(metric(server, "millrace_storage_s3_retries_total"), 0)
        self.assertLessEqual(bytes_below(server.directory), 20 * MIB)

        server.kill()
        server.start()
        # The oldest events are only in S3 now. Their reader outlasts more failures than one call retries.
        self.proxy.add_fault("lose-request", "GET range=", times=4 * 6)
        self.check_stream(server)
        self.assertGreater(metric(server, "millrace_storage_s3_received_bytes_total"), len(self.lines) - 16 * MIB)
        self.assertEqual(server.terminate(), 0)
        self.done(run("admin", "verify", server.directory, "--storage", self.place))
        self.assertNotIn(KEYS["AWS_SECRET_ACCESS_KEY"], server.log_tail())

    def test_a_refused_object_is_no_damage_and_stops_no_scrub(self):
        server = self.start("--scrub-period-seconds", "2", containers="1")
        file = self.make_stream(server, 1)

        def command(*words):
            return run(*words, controller=server.controller)

        self.done(command("write", "s/t", file, "--key", "k"))
        self.done(command("storage", "flush"))
        self.assertEqual(server.terminate(), 0)
        admin = (server.directory, "--storage", self.place)
        listed = self.done(run("admin", "objects", *admin)).out.decode()
        (name,) = re.findall(r"(?m)^(\S+) +data +1,?\d{3},?\d{3} ", listed)
        server.start()
        for status, code in ((403, "InvalidObjectState"), (400, "KMS.DisabledException")):
            self.proxy.add_fault("reply", f"GET {name}", status=status, body=f"<Error><Code>{code}</Code></Error>")
            wait_for(lambda: name in troubles(server), "/health to name the object")
            self.assertRegex(troubles(server), f"^unreadable objects: .*{code}")
            wait_for(lambda: server.metrics()["millrace_segmentstore_unreadable_objects_state"] == 1, "the metric")
            for words in (("storage", "verify"), ("storage", "accept-loss"), ("storage", "flush"), ("read", "s/t")):
                refused = command(*words)
                self.refused(refused, 1, name, code)
                self.assertNotRegex(refused.err, "truncate|accept-loss --confirm|backup|lost|corrupt")
            report = json.loads(run("admin", "verify", *admin, "--output", "json").out)
            self.assertEqual(report["damage"], [])
            self.assertIn(code, report["unchecked"][0])
            self.refused(run("admin", "recover", "--storage", self.place, "--dry-run", "--verify"), 1, code)
            self.proxy.clear()
            self.done(command("storage", "flush"))
            wait_for(lambda: not troubles(server), "/health to recover")
        self.check_stream(server)

    def test_appends_and_a_shutdown_do_not_wait_for_a_server_that_hangs(self):
        server = self.start(*SMALL_WINDOWS)
        file = self.make_stream(server, 1)
        self.proxy.clear()
        self.proxy.add_fault("hang", "PUT")
        self.done(run("write", "s/t", file, "--key", "k", controller=server.controller))
        wait_for(lambda: any(line.startswith("PUT") for line in self.proxy.seen), "an upload")
        self.check_stream(server)
        self.assertEqual(server.terminate(), 0)
        self.assertNotIn("no answer for", server.log_tail(), "the shutdown waited for a time-out")
        self.proxy.clear()
        self.check_stream(server.start())

    def test_a_server_starts_on_a_bucket_that_takes_no_writes(self):
        server = self.start()
        self.done(run("write", "s/t", self.make_stream(server, 1), "--key", "k", controller=server.controller))
        server.kill()
        self.proxy.add_fault("reply", "PUT", status=503)
        self.check_stream(server.start())

    def two_streams(self):
        """Returns a server whose streams s/kept and s/gone share their next object, and a function for commands."""
        server = self.start(containers="1")

        def cli(*arguments, stdin=b""):
            return self.done(run(*arguments, controller=server.controller, stdin=stdin)).out

        cli("scope", "create", "s")
        for stream in ("kept", "gone"):
            cli("stream", "create", f"s/{stream}")
            cli("write", f"s/{stream}", stdin=f"{stream}\n".encode())
        cli("stream", "seal", "s/gone")
        return server, cli

    def test_a_removal_that_arrives_late_destroys_nothing(self):
        server, cli = self.two_streams()
        cli("storage", "flush")
        cli("stream", "delete", "s/gone")
        # The first copy fails on all six attempts of its read.
        self.proxy.add_fault("reply", "GET range=", times=6, status=503)
        self.proxy.add_fault("late-once", "DELETE")
        cli("storage", "erase")
        self.assertGreater(metric(server, "millrace_segmentstore_compaction_failures_total"), 0)
        self.assertIn(204, self.proxy.deliver_late())
        server.kill()
        server.start()
        self.assertEqual(cli("read", "s/kept"), b"kept\n")

    def test_a_write_that_arrives_late_is_removed_after_a_restart(self):
        server, cli = self.two_streams()
        self.proxy.add_fault("late", "PUT /00000000/", times=6)
        cli("storage", "flush")
        cli("stream", "delete", "s/gone")
        cli("storage", "erase")
        server.kill()
        server.start()
        cli("storage", "erase")
        path = self.proxy.late[0][1]
        self.assertIn(200, self.proxy.deliver_late())
        self.proxy.clear()
        cli("storage", "erase")
        self.assertTrue(any(line.startswith(f"DELETE {path} ") for line in self.proxy.seen))

    def test_an_idle_server_only_reads_until_a_read_fails(self):
        server = self.start()
        self.wait_for_rest(1, reads=2)
        self.proxy.add_fault("reply", "GET /rest-", times=1, status=403)
        self.proxy.seen.clear()
        wait_for(lambda: any("list-type" in line and "history" in line for line in self.proxy.seen), "a listing")
        self.assertEqual(troubles(server), "")

    def test_a_prefix_has_one_server(self):
        server = self.start()
        server.freeze()
        shutil.copytree(server.directory, self.path("copy"))
        server.thaw()
        for name in ("new", "copy"):
            self.assertIn(f"the server with '{server.directory}' on ", self.refusal(name))
        self.place += "-mistyped"
        server.kill()
        self.assertIn("Check the prefix", self.refusal())

    def test_tls_needs_a_trusted_certificate(self):
        certificate, key = self.path("certificate"), self.path("key")
        request = "openssl req -x509 -noenc -newkey ed25519 -subj /CN=s3 -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*request.split(), "-out", certificate, "-keyout", key], check=True, capture_output=True)
        self.use(Proxy(s3.port, tls=(certificate, key)))
        self.assertIn("AWS_CA_BUNDLE", self.refusal())
        self.start(AWS_CA_BUNDLE=certificate)

    def test_a_private_authority_vouches_for_the_server(self):
        ours, other = Authority(self.path("ours")), Authority(self.path("other"))
        for certificate, bundle, cause in (
            (ours.issue("s3"), other.pem, "SSL certificate problem"),
            (ours.issue("s3", names="DNS:s3.example.org"), ours.pem, "subject name"),
            (ours.issue("s3", days=0), ours.pem, "expired"),
            (ours.issue("s3"), self.path("missing.pem"), "missing.pem"),
        ):
            with self.subTest(cause):
                self.use(Proxy(s3.port, tls=certificate))
                self.assertRegex(self.refusal(AWS_CA_BUNDLE=bundle), f"{cause}.*AWS_CA_BUNDLE")
                self.assertEqual(self.proxy.seen, [], "a request reached a server that is not trusted")

        server = self.start(*SMALL_WINDOWS, AWS_CA_BUNDLE=ours.pem)
        self.done(run("write", "s/t", self.make_stream(server, 1), "--key", "k", controller=server.controller))
        self.done(run("storage", "flush", controller=server.controller))
        self.assertEqual(server.terminate(), 0)
        config = pathlib.Path(self.path("config"))
        config.write_text(f"[default]\nca_bundle = {ours.pem}\n")
        server.environment = {"AWS_CONFIG_FILE": str(config)}
        self.check_stream(server.start())
        self.assertGreaterEqual(metric(server, "millrace_storage_s3_received_bytes_total"), len(self.lines))

    @unittest.skipUnless(KIND == "swift" and "SHIFTED_CLOCK" in os.environ, "needs a server that checks the time")
    def test_a_wrong_clock_is_named_and_survived(self):
        with open(self.path("shift"), "w") as shift:
            shift.write("-86400")
        server = self.start(LD_PRELOAD=os.environ["SHIFTED_CLOCK"], WALL_SHIFT=shift.name)
        self.assertRegex(server.log_tail(), r"this machine's clock is 86\d\d\d s behind the S3 server's")

    def test_a_wrong_place_is_a_usage_error(self):
        for options, said in (
            (("--storage", "/mnt"), "file:DIR or s3://BUCKET/PREFIX"),
            (("--storage", "s3://host:9000/bucket"), "AWS_ENDPOINT_URL"),
            (("--storage-dir", self.place), "with --storage"),
            (("--storage", self.place, "--storage-dir", self.path("lts")), "only one"),
        ):
            self.refused(run("standalone", "--data-dir", self.path("data"), *options), 2, said)
        self.server("--storage", f"file:{self.path('lts')}").terminate()
        self.server("--storage-dir", self.path("lts"))


class LargeTest(OneServer):
    def test_an_upload_that_a_kill_interrupts_is_cleaned_up(self):
        server = self.start("--tiering-window-bytes", "20MiB", "--tiering-age-max-seconds", "5")
        file = self.make_stream(server, 64)
        self.proxy.add_fault("hang", "partNumber=2")
        self.done(run("write", "s/t", file, "--key", "k", controller=server.controller))
        part = wait_for(lambda: next((line for line in self.proxy.seen if "partNumber=2" in line), None), "a part")
        upload = re.search(r"uploadId=\S+", part)[0]
        server.kill()
        self.proxy.clear()
        server.start()
        wait_for(lambda: any(line.startswith("DELETE") and upload in line for line in self.proxy.seen), "its abort")
        wait_for(lambda: metric(server, "millrace_segmentstore_untiered_bytes") < MIB, "tiering to catch up")
        server.kill()
        self.check_stream(server.start())

    def test_health_reports_a_growing_backlog_which_then_drains_in_large_objects(self):
        self.use(DistantS3(s3.port, bytes_per_s=500_000))
        server = self.start("--cache-bytes", "8MiB", "--tiering-window-bytes", "1MiB", containers="1")
        file = self.make_stream(server, 8)
        writes = []

        def is_reported():
            writes.append(self.done(run("write", "s/t", file, "--key", "k", controller=server.controller)))
            return "slower than the writers" in troubles(server)

        # On a busy machine the backlog grows slowly, which takes minutes to show.
        wait_for(is_reported, "/health to name the backlog", seconds=600, pause_s=1.5)
        server.kill()
        self.use(DistantS3(s3.port))
        server = self.start("--cache-bytes", "8MiB", containers="1")
        self.done(run("storage", "flush", controller=server.controller))
        puts = sum(line.startswith("PUT") and "/00000000/" in line for line in self.proxy.seen)
        self.assertLessEqual(puts, 1.5 * len(writes) + 12)
        self.assertEqual(troubles(server), "")
        self.lines *= len(writes)
        self.check_stream(server)

    def test_a_storage_directory_can_move_to_s3(self):
        server = self.server("--containers", "2", *SMALL_JOURNAL)
        self.done(run("write", "s/t", self.make_stream(server, 24), "--key", "k", controller=server.controller))
        self.assertEqual(server.terminate(), 0)
        storage = pathlib.Path(server.directory, "storage")
        curl = ["curl", "-fsS", "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        # Curl decodes a user's name only in a URL, and this one has a colon.
        url = self.proxy.url.replace("//", "//" + ":".join(map(urllib.parse.quote, KEYS.values())) + "@")
        for file in storage.rglob("*"):
            if file.is_file() and file.name not in ("reserve", "OWNER"):
                key = f"{self.place.removeprefix('s3://')}/{file.relative_to(storage)}"
                subprocess.run([*curl, "-T", file, f"{url}/{key}"], check=True)
        shutil.rmtree(storage)
        self.check_stream(self.start())


class ClusterTest(OnS3, ClusterCase):
    def test_idle_nodes_only_read_and_still_hear_a_recovery(self):
        nodes = self.cluster("--containers", "3", storage=self.place).start()
        self.wait_for_rest(3, reads=4)
        recover = run("admin", "recover", "--storage", self.place, "--zookeeper", nodes.zookeeper + "-new")
        self.refused(recover, 1, "the old cluster still runs on")

    def test_a_cluster_survives_an_outage_and_a_kill(self):
        nodes = self.cluster("--containers", "3", *SMALL_WINDOWS, storage=self.place).start()
        load = self.load(nodes.controllers)
        wait_for(lambda: nodes.metric(1, "millrace_segmentstore_tiered_bytes_total") > 0, "node 1 to use S3")
        self.proxy.add_fault("lose-request")
        wait_for(lambda: self.place in troubles(nodes[2]), "/health to name the storage")
        load.wait_for_every_key()
        self.proxy.clear()
        nodes.kill(1)
        load.wait_for_every_key()
        load.finish(nodes.controllers)

        other = self.cluster(name="other", count=1, storage=self.place, ensemble=nodes.ensemble)
        with self.assertRaisesRegex(AssertionError, "storage of another cluster or server"):
            other[1].start()

        # A node that starts while S3 hangs still obeys a signal.
        self.proxy.clear()
        self.proxy.add_fault("hang", "millrace:late")
        late = nodes.add(4, environment={"AWS_ACCESS_KEY_ID": "millrace:late"})
        late.launch()
        wait_for(lambda: any("millrace:late" in line for line in self.proxy.seen), "node 4 to ask S3")
        self.assertEqual(late.terminate(), 0)
        self.assertIn("stopped while starting", late.log_tail())


if __name__ == "__main__":
    store_plain()
    unittest.main()
