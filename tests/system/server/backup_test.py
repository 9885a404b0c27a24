# SPDX-License-Identifier: Apache-2.0
"""`millrace backup` and `millrace restore` of a standalone server, by the commands of docs/operate/backup.md."""

import os
import re
import shlex
import shutil
import subprocess
import threading
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, bytes_below, run, store_plain, wait_for
from lib.kafka import Program
from lib.loads import STREAM
from lib.pages import commands_of, run_commands
from lib.remedies import RemedyCase
from lib.secure import SecureTest
from lib.state_workers import WORKER
from lib.storage_servers import BUCKET, KEYS, Proxy, S3Server, isolate_from_aws

SMALL = ("--containers", "2", "--journal-file-bytes", "4MiB")
# Small tiering windows make many objects, and many files change during a backup.
BUSY = ("--tiering-window-bytes", "64KiB", "--tiering-age-max-seconds", "1s")
AGE = "\nmillrace_controller_backup_age_seconds "


def setUpModule():
    store_plain()


def objects_in(directory):
    return {path.relative_to(directory): path for path in Path(directory).glob("0*/*/*") if not path.suffix}


def contents_of(directory):
    return {path: path.read_bytes() for path in Path(directory).rglob("*") if path.is_file()}


class Load(threading.Thread):
    """Writes, scales and deletes one stream after another, until stopped."""

    def __init__(self, controller):
        super().__init__()
        self.controller = controller
        self.stopping = False
        self.start()

    def run(self):
        number = 0
        while not self.stopping:
            stream = f"s/load{number}"
            number += 1
            for command in (
                ["create", stream, "--segments", "2"],
                ["write"],
                ["scale", stream, "--seal", "0,1", "--ranges", "0-0.2,0.2-1"],
                ["seal", stream],
                ["delete", stream],
            ):
                if command == ["write"]:
                    run(
                        "write",
                        stream,
                        "--key-field",
                        "1",
                        controller=self.controller,
                        stdin=b"".join(b"%d\n" % n * 100 for n in range(2000)),
                    )
                elif not self.stopping:
                    run("stream", *command, controller=self.controller)

    def stop(self):
        self.stopping = True
        self.join()


class BackupCase(RemedyCase):
    def start(self, *options):
        self.original = self.server(*SMALL, *options)
        self.backup = self.path("backup")
        self.source = ("--data-dir", self.original.directory)
        return self.begin(self.original.controller)

    def back_up(self, *options):
        return self.json("backup", self.backup, *self.source, *options)

    def restored(self, *options, name="restored", storage=()):
        """Returns the events of a new server that is restored from the backup."""
        self.cli("restore", self.backup, "--data-dir", self.path(name), *options, *storage)
        server = self.server(*SMALL, *storage, name=name)
        return self.done(run("read", STREAM, controller=server.controller)).out

    def object_with(self, line, directory):
        (path,) = (path for path in objects_in(directory).values() if line in path.read_bytes())
        return path


class BackupTest(BackupCase):
    def test_a_restored_server_has_everything_from_before_the_backup(self):
        first = self.start(*BUSY)
        self.cli("stream", "create", "s/topic", "--partitions", "2")
        self.write(stream="s/topic")
        self.cli("table", "create", "s/table")
        self.cli("table", "put", "s/table", "key", "value")
        self.cli("schema", "register", "s/names", "-", stdin=b'"string"')
        self.cli("read", STREAM, "--group", "g")
        self.write(2000, size=1000)
        places = {"storage": f"file:{self.original.directory}/storage", "backup": self.backup}
        load = Load(self.controller)
        try:
            said = run_commands(commands_of("backup.md", "Back up"), places, {"MILLRACE_CONTROLLER": self.controller})
        finally:
            load.stop()
        self.assertIn("backup 1 is complete and verified", said)
        self.assertEqual([path for path in Path(self.backup).rglob("*") if path.stat().st_mode & 0o007], [])
        self.cli("write", STREAM, stdin=b"after the backup\n")
        self.original.kill()
        shutil.rmtree(self.original.directory)

        run_commands(commands_of("backup.md", "Restore"), {"data": self.original.directory, "backup": self.backup})
        self.original.start()
        self.write()
        self.count()
        self.count("s/topic")
        self.expect(self.cli("read", STREAM, "--group", "g"), self.acknowledged[STREAM][len(first) :])
        self.assertEqual(self.cli("table", "get", "s/table", "key"), b"value\n")
        self.assertEqual(self.cli("schema", "show", "s/names"), b'"string"\n')
        self.refused(self.attempt("backup", self.backup, *self.source), 1, "before a restore")


class StateTest(BackupCase):
    """The workers are those of ../state_worker.cc. Each event turns the state into 31 times itself plus a number."""

    def setUp(self):
        super().setUp()
        self.start()
        self.cli("stream", "create", "s/events")
        self.cli("stream", "create", "s/results")
        self.cli("group", "create", "s/g", "events")

    def work(self, number, state):
        """Returns a running worker that has handled one more event."""
        self.cli("write", "s/events", "--key-field", "1", stdin=b"k %d" % number)
        worker = Program(self.path(f"worker{number}"), [WORKER, self.controller, "65536"])
        self.addCleanup(worker.close)
        worker.wait_for(lambda: self.attempt("table", "get", "s/states", "k").out == b"%d\n" % state, "the state")
        return worker

    def refusal(self, cause="after a restore or a recovery"):
        """Returns the commands in the error of a new worker."""
        command = [WORKER, self.controller, "65536"]
        ended = subprocess.run(command, input="", capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        self.assertEqual(ended.returncode, 1, "the worker goes on")
        self.assertIn(cause, ended.stderr)
        return [shlex.split(words) for words in re.findall("`millrace (.*?)`", ended.stderr.splitlines()[-1])]

    def recover(self):
        storage = ("--storage", f"file:{self.original.directory}/storage")
        self.cli("storage", "flush")
        self.original.terminate()
        self.assertIn(b"resume-bookmarks", self.cli("admin", "recover", *storage, "--data-dir", self.path("new")))
        server = self.server(*SMALL, *storage, name="new")
        self.controller = server.controller
        return server

    def test_workers_continue_after_a_restore_and_a_snapshot(self):
        worker = self.work(1, 1)
        self.back_up()
        self.original.take_snapshot(self.path("snapshot"))
        worker.finish()
        self.work(4, 35).finish()
        report = self.cli("restore", self.backup, "--data-dir", self.path("restored"))
        self.assertIn(b"Everything is as it was", report)
        Path(self.path("snapshot/restored")).touch()
        for name in ("restored", "snapshot"):
            self.controller = self.server(*SMALL, name=name).controller
            self.work(3, 34).finish()
            self.assertEqual(self.cli("read", "s/results"), b"k 1 0\nk 3 1\n")

    def test_workers_and_bookmarks_wait_for_the_user_after_a_recovery(self):
        self.work(1, 1).finish()
        server = self.recover()
        read = ("read", "s/events", "--bookmark", "b")
        self.refused(self.attempt(*read), 1, "resume-bookmarks")
        self.type("backup.md", "Recover a cluster", "millrace cluster resume-bookmarks")
        self.assertEqual(self.cli(*read), b"k 1\n")
        self.refusal()
        self.assertIn("after a restore", self.json("group", "describe", "s/g")["workers"]["refusal"])
        _, keep = self.refusal()
        self.cli(*keep)
        self.work(3, 34).finish()
        server.kill()
        server.start()
        self.work(5, 1059).finish()

    def test_workers_refuse_a_recovered_group_without_states_until_they_begin_at_the_head(self):
        # A storage in which the first worker has left only its output looks the same.
        self.recover()
        self.refusal()
        clear, _ = self.refusal()
        self.cli(*clear)
        self.work(1, 1).finish()

    def test_workers_refuse_to_go_on_without_their_states_at_a_second_site(self):
        self.work(1, 1).finish()
        first = self.controller
        self.controller = self.server(*SMALL, name="second").controller
        self.cli("mirror", "--from", first, "--streams", "s/*", "--finish", "--accept", "tables")
        clear, *_ = self.refusal("has lost the states")
        self.cli(*clear)
        self.work(3, 34).finish()


class LaterBackupTest(BackupCase):
    def numbers_listed(self):
        return [one["number"] for one in self.json("restore", self.backup, "--list")]

    def test_it_copies_only_what_is_new_and_keep_removes_the_rest(self):
        self.start()
        old = self.acknowledged[STREAM][:] + self.write(2000, size=1000)
        self.assertNotIn(AGE, self.original.get("/metrics")[1])
        first = self.back_up()
        self.assertIn(AGE, self.original.get("/metrics")[1])
        self.assertGreater(first["copied_bytes"], 2_000_000)
        # Each flush makes new snapshots.
        self.assertLess(self.back_up()["copied_bytes"], 5000)
        self.write()
        self.assertLess(self.back_up()["copied_bytes"], 50_000)
        self.expect(self.restored("--number", "1", name="older"), old)

        self.cli("stream", "truncate", STREAM, "--at", "tail")
        self.cli("storage", "erase")
        newest = self.write()
        self.assertEqual(self.back_up("--keep", "2")["removed_backups"], 2)
        self.assertEqual(self.numbers_listed(), [3, 4])
        self.cli("restore", self.backup, "--dry-run", "--number", "3")
        self.refused(self.attempt("restore", self.backup, "--dry-run", "--number", "2"), 1, "--list")
        for copy in ("4", "4-copy"):
            Path(self.backup, "meta/backups", copy).write_bytes(b"damaged")
        self.refused(self.attempt("backup", self.backup, *self.source, "--keep", "2"), 1, "That backup is lost")
        self.assertEqual(self.numbers_listed(), [3, 5])
        self.cli("restore", self.backup, "--dry-run", "--number", "3")
        self.back_up("--keep", "1")
        self.assertLess(bytes_below(self.backup), 100_000)
        self.expect(self.restored(), newest)

    def test_damage_is_found_and_replaced_or_named(self):
        first = self.start()
        self.back_up()
        later = self.write()
        self.back_up()
        damaged = self.object_with(first[0], self.backup)
        intact = damaged.read_bytes()
        wrong = intact.replace(first[0], first[0].upper())
        for runs, options in ((1, ()), (1, ("--verify",)), (32, ())):
            damaged.write_bytes(wrong)
            if runs == 1 and not options:
                damaged.unlink()
            self.refused(self.attempt("restore", self.backup, "--dry-run"), 1, "is damaged", damaged.name)
            for _ in range(runs):
                if not damaged.exists() or damaged.read_bytes() != intact:
                    self.back_up(*options)
            self.assertEqual(damaged.read_bytes(), intact)

        damaged.write_bytes(wrong)
        Path(self.backup, "STORAGE").unlink()
        restore = ("restore", self.backup, "--data-dir", self.path("restored"))
        self.refused(self.attempt(*restore), 1, "--allow-damage")
        self.assertIn(damaged.name.encode(), self.cli(*restore, "--allow-damage"))
        self.assertTrue(self.object_with(later[0], self.path("restored/storage")))
        self.back_up("--verify")
        self.cli("restore", self.backup, "--dry-run")

    def test_one_copy_of_a_manifest_or_a_tail_is_enough_and_is_repaired(self):
        first = self.start()
        self.cli("stream", "create", "s/busy")
        self.spawn("bench", "write", "s/busy", "--events", "1000000", "--rate", "500", stdout=subprocess.DEVNULL)
        wait_for(lambda: self.cli("read", "s/busy", "--count", "1"), "the load")
        self.back_up()
        tails = sorted(Path(self.backup).glob("meta/moments/*-0"))
        self.assertTrue(tails)
        for path in (Path(self.backup, "meta/backups/1"), *tails):
            path.write_bytes(b"damaged")
        self.refused(self.attempt("restore", self.backup, "--dry-run"), 1, "restores whole, but meta/backups/1")
        self.expect(self.restored(), first)
        said = self.done(self.attempt("backup", self.backup, *self.source)).err
        self.assertIn(f"replaced {1 + len(tails)} damaged or missing files", said)
        self.cli("restore", self.backup, "--dry-run", "--number", "1")

    def test_damage_in_the_storage_stops_no_backup(self):
        def damage(line):
            self.attempt("storage", "flush")
            # Otherwise the server would repair the object from its cache.
            self.original.terminate()
            path = self.object_with(line, self.path("data/storage"))
            intact = path.read_bytes()
            path.write_bytes(intact.replace(line, line.upper()))
            self.original.start()
            return path, intact

        def back_up(*words):
            self.refused(self.attempt("backup", self.backup, *self.source, "--keep", "1"), 1, *words)
            return [(one["number"], one["complete"]) for one in self.json("restore", self.backup, "--list")]

        first = self.start()
        self.back_up()
        old, _ = damage(first[0])
        self.assertEqual(self.attempt("storage", "verify").code, 1)
        self.write()
        self.assertEqual(back_up(old.name), [(2, True)])
        self.expect(self.restored(), self.acknowledged[STREAM])

        new, intact = damage(self.write()[0])
        later = self.write()
        self.assertEqual(back_up(f"{new.name}: ", "no intact copy"), [(2, True), (3, False)])
        self.refused(self.attempt("restore", self.backup, "--dry-run"), 1, "--allow-damage")
        self.cli("restore", self.backup, "--data-dir", self.path("partly"), "--allow-damage")
        self.assertTrue(self.object_with(later[0], self.path("partly/storage")))
        new.unlink()
        self.assertEqual(back_up("has lost it"), [(2, True), (4, False)])
        new.write_bytes(intact)
        self.assertEqual(back_up(old.name), [(5, True)])
        self.expect(self.restored(name="whole"), self.acknowledged[STREAM])

    def test_a_server_that_was_rolled_back_spoils_no_backup(self):
        self.start()
        self.back_up()
        self.original.take_snapshot(self.path("snapshot"))
        self.original.kill()
        self.original.start()
        self.write()
        self.back_up()
        wanted = self.acknowledged[STREAM][:]
        self.original.kill()
        shutil.rmtree(self.original.directory)
        os.rename(self.path("snapshot"), self.original.directory)
        self.original.start()
        self.write()
        self.refused(self.attempt("backup", self.backup, *self.source), 1, "rolled back")
        self.expect(self.restored(), wanted)

    def test_wrong_places_are_refused_and_stay_as_they_are(self):
        self.start()
        self.back_up()
        other = self.server(*SMALL, name="other")
        self.done(run("storage", "flush", controller=other.controller))
        other.terminate()
        documents = Path(self.path("documents"))
        documents.mkdir()
        (documents / "letter").write_text("Dear reader")
        watched = (other.directory, documents, self.backup)
        before = [contents_of(directory) for directory in watched]
        new = self.path("new")
        os.symlink(self.backup, self.path("link"))
        for code, words, *command in (
            (1, "belongs to the server", "backup", new, "--data-dir", other.directory),
            (1, "lies inside", "backup", f"{other.directory}/storage", *self.source),
            (1, "'letter'", "backup", documents, *self.source),
            (1, "lies inside", "backup", f"{self.original.directory}/storage/backups", *self.source),
            (1, "lies inside", "backup", f"{self.original.directory}/backups", *self.source),
            (1, "Mount its disk", "backup", f"{new}/backups/", *self.source),
            (1, "lies inside", "restore", self.backup, "--data-dir", self.path("link/new"), "--storage", f"file:{new}"),
            (1, "lies inside", "restore", self.backup + "/", "--data-dir", new, "--storage", f"file:{self.backup}/a"),
            (2, "s3://BUCKET", "backup", "s3:/bucket", *self.source),
            (2, "--storage", "backup", new),
            (1, "not empty", "restore", self.backup, *self.source),
            (1, "not empty", "restore", self.backup, "--data-dir", other.directory, "--storage", f"file:{new}"),
            (1, "not empty", "restore", self.backup, "--data-dir", new, "--storage", f"file:{other.directory}/storage"),
            (1, "not empty", "restore", self.backup, "--data-dir", new, "--storage", f"file:{self.backup}"),
            (1, "'letter'", "restore", self.backup, "--data-dir", new, "--storage", f"file:{documents}"),
            (1, "'letter'", "restore", self.backup, "--data-dir", documents),
            (1, "no writable directory", "restore", self.backup, "--data-dir", f"{new}/../{documents.name}"),
            (1, "no finished backup", "restore", f"{other.directory}/storage", "--data-dir", new),
        ):
            with self.subTest(command):
                self.refused(self.attempt(*command), code, words)
                if command[0] == "restore":
                    self.refused(self.attempt(*command, "--dry-run"), code, words)
                self.assertFalse(os.path.exists(new))
        self.refused(
            self.attempt("restore", self.backup, "--data-dir", documents / "letter/a", "--dry-run"), 1, "letter"
        )
        os.symlink(self.path("unmounted"), dangling := self.path("dangling"))
        self.refused(self.attempt("restore", self.backup, "--data-dir", dangling, "--dry-run"), 1, "dangling")
        self.cli("restore", self.backup, "--data-dir", new, "--dry-run")
        self.assertFalse(os.path.exists(new))
        self.assertEqual([contents_of(directory) for directory in watched], before)
        self.count()

    def test_a_storage_with_only_its_mark_is_empty_unless_it_is_claimed(self):
        first = self.start()
        mark = Path(self.original.directory, "storage/STORAGE")

        def leave(place, *files):
            """Makes what a command leaves that is killed after it has formatted the place."""
            for path in (Path(place, name) for name in ("STORAGE", *files)):
                path.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(mark, path)

        leave(self.backup, "meta/backups-of/0.1.tmp")
        self.back_up()
        for name, files in (("marked", ()), ("begun", ("meta/restores/0.1.tmp",))):
            leave(self.path(f"{name}/storage"), *files)
            self.expect(self.restored(name=name), first)

        def check_refusal(place, words="no place for backups"):
            before = Path(place, "STORAGE").read_bytes()
            target = ("--data-dir", self.path("new"), "--storage", f"file:{place}")
            self.refused(self.attempt("restore", self.backup, *target), 1, "not empty")
            self.refused(self.attempt("backup", place, *self.source), 1, words)
            self.assertEqual(Path(place, "STORAGE").read_bytes(), before)

        for claim in ("OWNER", "CLUSTER"):
            leave(self.path(claim), claim)
            check_refusal(self.path(claim))
        young = self.server(*SMALL, name="young")
        check_refusal(self.path("young/storage"), "lies inside")
        young.kill()
        check_refusal(self.path("young/storage"), "lies inside")

    def kill_at(self, directory, objects, *command):
        """Returns whether the command was still running when the directory had this many objects."""
        process = self.spawn(*command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for(lambda: len(objects_in(directory)) >= objects or process.poll() is not None, "objects", pause_s=0.001)
        process.kill()
        return process.wait() != 0

    def test_killed_commands_spoil_nothing_and_go_on(self):
        first = self.start(*BUSY)
        present = self.back_up()["objects"]
        for _ in range(12):
            self.write(500, size=1000)
            self.cli("storage", "flush")
        self.assertTrue(self.kill_at(self.backup, present + 4, "backup", self.backup, *self.source, "--keep", "1"))
        self.expect(self.restored(name="older"), first)
        next(iter(objects_in(self.backup).values())).with_name("00000000ffffffff.tmp").write_bytes(first[0])
        second = self.back_up()
        self.assertEqual(second["number"], 2)
        self.assertEqual(list(Path(self.backup).rglob("*.tmp")), [])

        storage = self.path("restored/storage")
        for objects in (2, second["objects"]):
            self.assertTrue(self.kill_at(storage, objects, "restore", self.backup, "--data-dir", self.path("restored")))
            ports = [f"--{name}-port=0" for name in ("controller", "segmentstore", "http")]
            shutil.copytree(self.path("restored"), self.path(f"half{objects}"))
            self.refused(self.attempt("standalone", "--data-dir", self.path(f"half{objects}"), *SMALL, *ports), 1)
        self.expect(self.restored(), self.acknowledged[STREAM])
        self.assertEqual(list(Path(storage).glob("meta/restores/*")), [])


class SecuredTest(SecureTest):
    def test_a_restored_server_does_not_start_open(self):
        server = self.secure_server(*SMALL)
        self.done(self.secrets.run(server.controller, "backup", self.path("backup"), "--data-dir", server.directory))
        self.done(run("restore", self.path("backup"), "--data-dir", self.path("restored")))
        ports = [f"--{name}-port=0" for name in ("controller", "segmentstore", "http")]
        self.refused(run("standalone", "--data-dir", self.path("restored"), *SMALL, *ports), 1, "--security on")


class S3Test(BackupCase):
    def s3_server(self, kind, name, keys=KEYS):
        """Returns a proxy in front of the new server."""
        isolate_from_aws()
        s3 = S3Server(kind, self.path(name), keys=keys)
        self.addCleanup(s3.close)
        proxy = Proxy(s3.wait_until_ready().port)
        self.addCleanup(proxy.close)
        return proxy

    def test_another_site_gets_few_requests_and_frees_its_room(self):
        keys = {"AWS_ACCESS_KEY_ID": "millrace:far", "AWS_SECRET_ACCESS_KEY": "another-secret"}
        near, far = self.s3_server("swift", "near"), self.s3_server("swift", "far", keys)
        profile = [f"{name.lower()} = {value}" for name, value in keys.items()]
        profile += ["region = eu-west-1", f"endpoint_url = {far.url}"]
        Path(self.path("aws")).write_text("\n".join(["[profile far]", *profile]))
        os.environ.update(KEYS, AWS_ENDPOINT_URL=near.url, AWS_CONFIG_FILE=self.path("aws"))
        source = ("--storage", f"s3://{BUCKET}/source")
        self.start(*source)
        self.source, self.backup = source, f"s3://far@{BUCKET}/backup"
        for _ in range(10):
            self.write()
            self.cli("storage", "flush")

        def objects(method):
            """The objects of the requests so far."""
            return [line.split()[1] for line in far.seen if line.startswith(f"{method} /{BUCKET}/backup/0")]

        locked = "<Error><Code>InvalidRequest</Code><Message>Content-MD5 is required</Message></Error>"
        far.add_fault("reply", "PUT", times=1, status=400, body=locked)
        first = self.back_up()
        self.assertEqual([len(objects(method)) for method in ("PUT", "GET", "HEAD")], [first["objects"], 0, 0])
        self.assertTrue(all("content-md5=" in line for line in far.seen if line.startswith("PUT") and "/0" in line))
        oldest = min(objects("PUT"))
        far.clear()
        far.add_fault("reply", oldest, status=403, body="<Error><Code>InvalidObjectState</Code></Error>")
        self.back_up()
        self.assertLess(len(objects("GET")), first["objects"])
        self.back_up("--verify")

        far.clear()
        far.add_fault("reply", "PUT", status=507)
        self.refused(self.attempt("backup", self.backup, *source, "--keep", "1"), 1, "is full. Give it more room")
        self.assertEqual([one["number"] for one in self.json("restore", self.backup, "--list")], [3])
        self.assertTrue(objects("DELETE"))
        far.clear()
        self.expect(self.restored(), self.acknowledged[STREAM])

    def test_of_two_runs_at_once_the_slower_stores_nothing(self):
        proxy = self.s3_server("moto", "s3")
        os.environ.update(KEYS, AWS_ENDPOINT_URL=proxy.url)
        self.start()
        self.backup = f"s3://{BUCKET}/backup"
        self.back_up()
        for number, request in ((2, "PUT /backup/0"), (3, "PUT /meta/backups/3")):
            self.write()
            proxy.add_fault("hang", request, times=1)
            slow = self.spawn("backup", self.backup, *self.source, "--keep", "1", stderr=subprocess.PIPE)
            wait_for(lambda: proxy.faults[0]["times"] == 0, "the request")
            self.write()
            self.assertEqual(self.back_up("--keep", "1")["number"], number)
            proxy.clear()
            self.assertIn(b"another backup", slow.communicate(timeout=PATIENCE_S)[1])
        self.expect(self.restored(), self.acknowledged[STREAM])

    def test_from_s3_to_s3_and_back(self):
        proxy = self.s3_server("swift", "s3")
        os.environ.update(KEYS, AWS_ENDPOINT_URL=proxy.url)
        source = ("--storage", f"s3://{BUCKET}/source")
        self.start(*source)
        self.source, self.backup = source, f"s3://{BUCKET}/backup"
        # Both commands go on in a place where they have stored only the mark.
        proxy.add_fault("reply", "PUT /backup/meta/backups-of", times=1, status=403)
        self.refused(self.attempt("backup", self.backup, *source), 1, "403")
        self.back_up()

        def requests(method, folder):
            return [line.split()[1] for line in proxy.seen if line.startswith(f"{method} /{BUCKET}/{folder}")]

        # An object that the server removes during the copy costs one more attempt, and not the backup.
        self.write()
        self.cli("storage", "flush")
        uploaded = requests("PUT", "backup/0")
        extents = self.json("admin", "extents", self.original.directory, "s/t/0.#epoch.0", *source)
        newest = extents[-1]["in"].removeprefix("object ")
        proxy.add_fault("reply", f"HEAD /source/{newest}", times=1, status=404)
        self.back_up()
        self.assertEqual(proxy.faults[-1]["times"], 0)
        added = requests("PUT", "backup/0")[len(uploaded) :]
        self.assertTrue(added)
        self.assertEqual(set(added) & set(uploaded), set())
        target = ("--storage", f"s3://{BUCKET}/restored")
        restore = ("restore", self.backup, "--data-dir", self.path("restored"))
        self.refused(self.attempt(*restore, "--storage", f"s3://{BUCKET}", "--dry-run"), 1, "must be empty")
        self.cli(*restore, *target, "--dry-run")
        self.assertEqual(requests("PUT", "restored"), [])
        proxy.add_fault("reply", "PUT /restored/meta/restores", times=1, status=403)
        self.refused(self.attempt(*restore, *target), 1, "403")
        self.expect(self.restored(storage=target), self.acknowledged[STREAM])
        young = ("--storage", f"s3://{BUCKET}/young")
        self.server(*SMALL, *young, name="young").kill()
        self.refused(self.attempt("restore", self.backup, "--data-dir", self.path("new"), *young), 1, "not empty")


if __name__ == "__main__":
    unittest.main()
