# SPDX-License-Identifier: Apache-2.0
"""millrace mirror between two real servers, by the commands of the manual."""

import os
import re
import shutil
import signal
import unittest
import urllib.request
from pathlib import Path

from lib.harness import PATIENCE_S, Server, run, wait_for
from lib.loads import by_key
from lib.mirrors import ORDERS, MirrorCase, typed
from lib.nodes import Nodes, needs_zookeeper
from lib.rest_client import Rest
from lib.secure import Secrets, secure_server

PAGE = "second-site.md"
OLDER = os.environ.get("OLDER_MILLRACE")


class TwoSites(MirrorCase):
    def setUp(self):
        super().setUp()
        self.servers = [self.server("--containers", "2", name=name) for name in ("first", "second")]
        self.first, self.second = (server.controller for server in self.servers)
        self.mirror = ("mirror", "--from", self.first, "--streams", "shop/*")

    def create(self, *options):
        self.cli(self.first, "scope", "create", "shop")
        self.cli(self.first, "stream", "create", ORDERS, *options)

    def type(self, heading, **more):
        return typed(PAGE, heading, first=self.first, second=self.second, **more)


class MirrorTest(TwoSites):
    def test_a_position_and_a_group_go_on_in_the_copy(self):
        self.move_as_from_pravega(self.first, self.second)

    def test_a_second_site_takes_over_and_gives_back(self):
        self.create("--segments", "3")
        mirror = self.start_mirror(self.second, self.type("Follow")[0])
        self.write(self.first, 1000)
        self.wait_for_copy(self.second)
        url = re.search(r"http://\S+", self.mirror_log())[0]

        def metric(name):
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as reply:
                found = re.search(rf"^millrace_mirror_{name}\S* (\S+)$", reply.read().decode(), re.MULTILINE)
            return float(found[1]) if found else -1

        wait_for(lambda: metric("copied_bytes_total") == len(self.written) + 7000, "the metrics", pause_s=0.2)
        path = "/api/v1/streams/shop/orders/events"
        writer = Rest(self.servers[1].http)("createWriter", b"", scope="shop", stream="orders")["writer"]
        for query in ("", "?atomic=true", f"?writer={writer}&sequence=1"):
            reply = Rest(self.servers[1].http).send("POST", path + query, b"x", {"Content-Type": "text/plain"})
            self.assertTrue(reply.status < 500 and b"is a mirror stream or topic" in reply.body, reply)
        self.servers[0].kill()
        wait_for(lambda: metric("lag_seconds") > 1, "the lag", pause_s=0.2)
        self.assertRegex(self.cli(None, *self.type("Fail over")[0]).decode(), r"it ends at shop/orders:0\.0@\d+,")
        mirror.send_signal(signal.SIGTERM)
        self.assertEqual(mirror.wait(PATIENCE_S), 0)
        self.write(self.second, 1000)

        self.servers[0].start()
        self.cli(self.first, "write", ORDERS, stdin=b"the second site never got this\n")
        delete, back = self.type("Go back")
        self.refused(run(*back), 1, "does not mirror shop/orders")
        self.cli(None, *delete)
        self.cli(None, *back)
        self.write(self.first, 100)
        self.assert_once_and_in_order(self.cli(self.first, "read", ORDERS))
        self.cli(None, *self.type("Follow again")[0])
        self.start_mirror(self.second, self.type("Follow")[0])
        self.wait_for_copy(self.second)

    def test_one_stream_comes_back_from_a_backup(self):
        self.create("--segments", "2")
        self.write(self.first, 500)
        self.servers[0].terminate()
        shutil.copytree(self.path("first"), self.path("backup"))
        self.servers[0].start()
        self.cli(self.first, "stream", "delete", ORDERS, "--seal")
        backup = self.server("--containers", "2", name="backup").controller
        self.cli(None, *self.type("Restore one stream", backup=backup)[0])
        self.assert_once_and_in_order(self.cli(self.first, "read", "restored/orders"))

    def test_mistakes_are_named(self):
        self.create()
        self.cli(self.first, "stream", "create", "shop/keyed", "--partitions", "2")
        for code, words, *arguments in (
            (2, "give --streams", "--from", self.first),
            (2, "give --from", "--streams", "shop/*"),
            (2, "no pattern of streams", "--from", self.first, "--streams", "shop"),
            (2, "needs --finish", "--streams", "shop/*", "--source-lost"),
            (1, "no mirror stream or topic that matches", "--streams", "shop/*", "--finish", "--source-lost"),
            (1, "would lose their keys", "--from", self.first, "--streams", "shop/keyed"),
        ):
            self.refused(run("mirror", *arguments, controller=self.second), code, words)
        self.refused(run(*self.mirror[:-1], ORDERS, controller=self.first), 1, "does not mirror")

    def test_a_thousand_streams_and_more_segments_than_a_connection_has_writers(self):
        self.create("--segments", "5000")
        names = [f"shop/s{number}" for number in range(1000)]
        rest, policy = Rest(self.servers[0].http), {"type": "FIXED_NUM_SEGMENTS", "minSegments": 1}
        for name in names:
            rest("createStream", {"streamName": name.removeprefix("shop/"), "scalingPolicy": policy}, scope="shop")
        self.cli(self.first, "bench", "write", *names, "--events", "20000", "--size", "2000")
        self.write(self.first, 30_000)
        mirror = self.start_mirror(self.second, self.mirror)
        self.wait_for_copy(self.second)
        wait_for(lambda: "behind by 0 bytes and 0.0 s" in self.mirror_log(), "all copies", pause_s=0.5)
        peak_kib = int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{mirror.pid}/status").read_text())[1])
        self.assertLess(peak_kib, 400 * 1024)
        mirror.kill()
        self.assertEqual(self.cli(self.second, *self.mirror, "--finish", timeout=600).count(b"is finished"), 1001)
        self.assertEqual(*(self.cli(side, "read", names[-1]) for side in (self.first, self.second)))


class BadDayTest(TwoSites):
    def test_a_finish_claims_only_what_is_true(self):
        self.create()
        self.write(self.first, 10)
        self.cli(self.first, "stream", "create", "shop/old")
        self.cli(self.first, "stream", "seal", "shop/old")
        mirror = self.start_mirror(self.second, self.mirror)
        self.wait_for_copy(self.second)
        mirror.kill()
        self.assertEqual(self.json(self.second, "stream", "describe", ORDERS).get("copy_of"), ORDERS)
        self.assertIn(b"mirrors shop/orders", self.cli(self.second, "stream", "describe", ORDERS))
        itself = run("mirror", "--from", self.second, "--streams", ORDERS, "--finish", controller=self.second)
        self.refused(itself, 1, "names the target itself")
        self.assertIn(b"shop/old is finished, but it is sealed", self.cli(self.second, *self.mirror, "--finish"))
        self.assertNotIn("copy_of", self.json(self.second, "stream", "describe", ORDERS))

    def test_a_rehearsal_does_not_pass_for_the_move(self):
        self.create()
        self.write(self.first, 10)
        self.cli(self.second, *self.mirror, "--finish")
        self.write(self.second, 100)
        self.cli(self.second, *self.mirror, "--finish")
        self.cli(self.first, "write", ORDERS, stdin=b"later\n")
        self.refused(run(*self.mirror, "--finish", controller=self.second), 1, "finished earlier, and lacks events")

    def test_two_groups_do_not_share_one_copy(self):
        for scope in ("a", "b"):
            self.cli(self.first, "scope", "create", scope)
            self.cli(self.first, "stream", "create", f"{scope}/of-{scope}")
            self.cli(self.first, "group", "create", f"{scope}/billing", f"of-{scope}")
        merged = run(*self.mirror[:-1], "*/*", "--into", "both", "--finish", controller=self.second)
        self.refused(merged, 1, "billing is not copied")

    def test_a_restored_target_gets_the_events_of_an_idle_source_again(self):
        self.create()
        self.write(self.first, 10)
        self.start_mirror(self.second, self.mirror)
        self.wait_for_copy(self.second)
        self.servers[1].terminate()
        shutil.copytree(self.path("second"), self.path("backup"))
        self.servers[1].start()
        self.write(self.first, 10)
        self.wait_for_copy(self.second)
        self.servers[1].kill()
        shutil.rmtree(self.path("second"))
        Path(self.path("backup")).rename(self.path("second"))
        self.servers[1].start()
        self.wait_for_copy(self.second)


@needs_zookeeper
class RecoveryTest(MirrorCase):
    def test_a_stream_that_came_back_under_its_old_name_is_recovered(self):
        source = self.server("--containers", "2").controller
        nodes = Nodes(self.path("cluster"), "--containers", "2", count=2)
        self.addCleanup(nodes.close)
        target = nodes.start().controllers
        for side in (source, target):
            self.cli(side, "scope", "create", "shop")
            self.cli(side, "stream", "create", ORDERS, "--segments", "2")
        self.write(source, 100)
        self.cli(target, "stream", "delete", ORDERS, "--seal")
        self.cli(target, "mirror", "--from", source, "--streams", ORDERS, "--finish")
        self.cli(target, "storage", "flush")
        for number in (1, 2):
            nodes.kill(number)
        new = Nodes(self.path("new"), "--containers", "2", count=2, storage=nodes.storage, ensemble=nodes.ensemble)
        self.addCleanup(new.close)
        self.cli(None, "admin", "recover", "--storage", new.storage, "--zookeeper", new.zookeeper)
        self.assertEqual(self.events(new.start().controllers), self.events(source))

    def recover(self, lost, name, *options):
        """Returns the new nodes, which run, and the report."""
        nodes = Nodes(self.path(name), "--containers", "2", count=2, storage=lost.storage, ensemble=lost.ensemble)
        self.addCleanup(nodes.close)
        for number in (1, 2):
            lost.kill(number)
        report = self.cli(
            None, "admin", "recover", "--storage", nodes.storage, "--zookeeper", nodes.zookeeper, *options
        )
        return nodes.start(), b" ".join(report.split()).decode()

    def test_a_copy_gets_neither_the_events_nor_the_truncation_of_a_deleted_stream(self):
        source = self.server("--containers", "2").controller
        nodes = Nodes(self.path("cluster"), "--containers", "2", count=2)
        self.addCleanup(nodes.close)
        target = nodes.start().controllers
        narrow, again, unfinished = "shop/narrow", "shop/again", "shop/unfinished"
        for side, streams in ((source, (ORDERS, narrow, again, unfinished)), (target, (ORDERS, narrow))):
            self.cli(side, "scope", "create", "shop")
            for stream in streams:
                self.cli(
                    side, "stream", "create", stream, "--segments", "3" if (side, stream) == (target, narrow) else "1"
                )
                self.cli(side, "write", stream, stdin=b"new\n" if side == source else b"deleted\n")
        self.cli(target, "storage", "flush")

        def mirror_anew(stream):
            self.cli(target, "stream", "delete", stream, "--seal")
            self.cli(target, "mirror", "--from", source, "--streams", stream, "--finish")

        mirror_anew(ORDERS)
        mirror_anew(narrow)
        self.cli(None, "cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        nodes, report = self.recover(nodes, "second")
        self.assertEqual(report.count("of a deleted stream of this name. If the nodes' clocks"), 2, report)
        target = nodes.controllers
        for stream in (ORDERS, narrow):
            with self.subTest(f"the snapshots are older than {stream}"):
                self.assertNotIn(b"deleted", self.cli(target, "read", stream))

        self.cli(target, "mirror", "--from", source, "--streams", again, "--finish")
        self.cli(target, "stream", "truncate", again, "--at", "tail")
        self.cli(None, "cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        mirror_anew(again)
        mirror = self.start_mirror(target, ("mirror", "--from", source, "--streams", unfinished))
        wait_for(lambda: run("read", unfinished, controller=target).out, "the copy", pause_s=0.2)
        mirror.kill()
        disks = [word for number in (1, 2) for word in ("--node-dir", nodes[number].directory)]
        nodes, report = self.recover(nodes, "third", *disks)
        with self.subTest("the metadata is older than the second copy"):
            self.assertEqual(self.cli(nodes.controllers, "read", again), b"new\n")
        self.assertEqual(report.count("it was a mirror stream"), 1, report)

    def test_a_second_copy_of_a_name_and_a_scaled_copy_hide_no_loss(self):
        first, second = (self.server("--containers", "2", name=name).controller for name in ("one", "other"))
        nodes = Nodes(self.path("cluster"), "--containers", "2", count=2)
        self.addCleanup(nodes.close)
        target = nodes.start().controllers
        wider, narrower = "shop/wider", "shop/narrower"
        lines = self.new_lines(100)
        for side, widths in ((first, (1, 3)), (second, (3, 1))):
            self.cli(side, "scope", "create", "shop")
            for stream, width in zip((wider, narrower), widths, strict=True):
                self.cli(side, "stream", "create", stream, "--segments", str(width))
                self.cli(side, "write", stream, "--key-field", "1", stdin=lines)

        def mirror_anew(source, stream):
            self.cli(target, "stream", "delete", stream, "--seal")
            self.cli(target, "mirror", "--from", source, "--streams", stream, "--finish")

        self.cli(target, "mirror", "--from", first, "--streams", "shop/*", "--finish")
        self.cli(first, "stream", "create", ORDERS)
        self.written = b""
        follow = ("mirror", "--from", first, "--streams", ORDERS)
        mirror = self.start_mirror(target, follow)
        self.write(first, 100)
        self.wait_for_copy(target)
        self.cli(None, "cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        self.scale(first, 2)
        self.write(first, 100)
        self.wait_for_copy(target)
        mirror.kill()
        mirror.wait()
        # The source's next epoch is the one that the recovery invents.
        self.write(first, 100)
        self.scale(first, 1)
        self.write(first, 100)
        for stream in (wider, narrower):
            mirror_anew(second, stream)
        disks = [word for number in (1, 2) for word in ("--node-dir", nodes[number].directory)]
        nodes, report = self.recover(nodes, "second", *disks)
        target = nodes.controllers
        later = self.new_lines(100)
        for stream in (wider, narrower):
            with self.subTest(stream):
                self.cli(target, "write", stream, "--key-field", "1", stdin=later)
                self.assertTrue(by_key(self.cli(target, "read", stream)) == by_key(lines + later), report)
                self.assertIn(f"{stream}: it was deleted and", report)
        with self.subTest("the scaled copy"):
            self.refused(run(*follow, "--finish", controller=target), 1, "was finished earlier, and lacks events")
            self.assertIn("no mirror can go on", report)
            self.assertIn("any retention policy applies", report)

        self.cli(target, "storage", "flush")
        mirror_anew(first, wider)
        self.cli(None, "cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        # The snapshots still have the second copy.
        report = self.cli(None, "admin", "recover", "--storage", nodes.storage, "--dry-run")
        self.assertIn(b"may have the events of a deleted stream", b" ".join(report.split()))

    def test_the_disks_have_what_a_mirror_did_after_the_copy_of_the_metadata(self):
        source = self.server("--containers", "2").controller
        nodes = Nodes(self.path("cluster"), "--containers", "2", count=2)
        self.addCleanup(nodes.close)
        target = nodes.start().controllers
        deleted, replaced = "shop/deleted", "shop/replaced"
        for side, streams in ((source, (ORDERS, deleted, replaced)), (target, (deleted, replaced))):
            self.cli(side, "scope", "create", "shop")
            for stream in streams:
                self.cli(side, "stream", "create", stream)
                self.cli(side, "write", stream, stdin=b"new\n" if side == source else b"old\n")
        self.cli(target, "stream", "delete", deleted, "--seal")
        self.cli(target, "stream", "truncate", replaced, "--at", "tail")
        mirror = self.start_mirror(target, ("mirror", "--from", source, "--streams", ORDERS))
        wait_for(lambda: run("read", ORDERS, controller=target).out, "the copy", pause_s=0.2)
        mirror.kill()
        self.cli(None, "cluster", "save-metadata", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage)
        self.cli(target, "stream", "delete", replaced, "--seal")
        self.cli(target, "mirror", "--from", source, "--streams", "shop/*", "--finish")

        # The second recovery has the metadata that the first one wrote.
        for name in ("second", "third"):
            for number in (1, 2):
                nodes.kill(number)
            disks = [word for number in (1, 2) for word in ("--node-dir", nodes[number].directory)]
            nodes = Nodes(self.path(name), "--containers", "2", count=2, storage=nodes.storage, ensemble=nodes.ensemble)
            self.addCleanup(nodes.close)
            self.cli(None, "admin", "recover", "--storage", nodes.storage, "--zookeeper", nodes.zookeeper, *disks)
            target = nodes.start().controllers
            for stream in (ORDERS, deleted, replaced):
                with self.subTest(f"{stream} in the {name} cluster"):
                    self.cli(target, "write", stream, stdin=f"{name}\n".encode())
                    self.assertEqual(self.cli(target, "read", stream).split()[:2], [b"new", b"second"])


class AuditTest(MirrorCase):
    def test_a_moving_bookmark_does_not_fill_the_audit_log(self):
        first = self.server("--containers", "2", name="first").controller
        second = self.server("--containers", "2", "--audit-dir", self.path("audit"), name="second").controller
        self.cli(first, "scope", "create", "shop")
        self.cli(first, "stream", "create", ORDERS)
        self.start_mirror(second, ("mirror", "--from", first, "--streams", "shop/*"))

        def move():
            """Returns how often the target's bookmark was opened."""
            self.write(first, 1)
            self.cli(first, "read", ORDERS, "--bookmark", "b")
            position = self.json(first, "bookmark", "describe", "shop/b")["streams"][0]["position"].encode()
            wait_for(
                lambda: position in run("bookmark", "describe", "shop/b", controller=second).out,
                "the copy of the bookmark",
                pause_s=0.3,
            )
            return Path(self.path("audit/changes.jsonl")).read_text().count('"openBookmark"')

        self.assertEqual([move(), move()], [1, 1])
        # This fences the mirror.
        self.cli(second, "read", ORDERS, "--bookmark", "b")
        self.assertEqual(move(), 3)


class SecureMirrorTest(MirrorCase):
    def test_it_logs_in_to_both_sides_and_only_reads_the_source(self):
        sites = []
        for name in ("first", "second"):
            secrets = Secrets(self.path(f"{name}-secrets"))
            secrets.add_user("reader", "prn::/scope:shop,READ;prn::/scope:shop/*,READ")
            server = secure_server(self.path(name), secrets, "--containers", "2")
            self.addCleanup(server.close)
            sites.append(server.start())
        first, second = sites

        def cli(site, *arguments, **options):
            return site.secrets.run(site.controller, *arguments, **options)

        self.done(cli(first, "scope", "create", "shop"))
        for stream in (ORDERS, "shop/returns"):
            self.done(cli(first, "stream", "create", stream))
            self.done(cli(first, "write", stream, stdin=b"a\nb\n"))
        self.done(cli(first, "read", ORDERS, "--group", "g", "--count", "1"))
        mirror = ("mirror", "--from", first.controller, "--streams", "shop/*", "--finish")
        self.refused(cli(second, *mirror), 1, "the source")
        mirror += ("--from-profile", str(first.secrets.profile("reader")))
        self.refused(cli(second, *mirror, user="reader"), 1, "has stopped")
        self.done(cli(second, *mirror))
        self.assertEqual(self.done(cli(second, "read", ORDERS, "--group", "g")).out, b"b\n")


@unittest.skipUnless(OLDER, "OLDER_MILLRACE does not name the executable of a release")
class OlderSourceTest(MirrorCase):
    def test_a_release_is_a_source_and_a_target(self):
        older = Server(self.path("older"))
        older.executable = OLDER
        self.addCleanup(older.close)
        source, target = older.start().controller, self.server().controller
        self.move_as_from_pravega(source, target)
        back = ("mirror", "--from", target, "--streams", ORDERS, "--into", "back")
        self.start_mirror(source, back)
        wait_for(lambda: run("read", "back/orders", controller=source).out, "the copy", pause_s=0.2)
        self.cli(source, *back, "--finish")
        self.assert_once_and_in_order(self.cli(source, "read", "back/orders"))


if __name__ == "__main__":
    unittest.main()
