# SPDX-License-Identifier: Apache-2.0
"""docs/operate/backup.md: a standalone server's snapshots, its restore, and what its clients then notice."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, Server, run, wait_for
from lib.loads import STREAM
from lib.pages import commands_of, run_commands, words_of
from lib.remedies import RemedyCase

SMALL = ("--containers", "2", "--journal-file-bytes", "4MiB")


class RestoreCase(RemedyCase):
    def shell(self, commands, data, backup):
        return run_commands(commands, {"data": data, "backup": backup})

    def back_up(self, server):
        server.take_snapshot(self.path("backup"))

    def restore(self, server, backup=None, verify_options=""):
        """Takes all steps but the last, which starts the server."""
        *steps, start = commands_of("backup.md", "Restore a snapshot").splitlines()
        self.assertTrue(start.startswith("millrace standalone"))
        commands = "\n".join(steps).replace("admin verify", f"admin verify {verify_options}")
        self.shell(commands, server.directory, backup or self.path("backup"))


class RestoreTest(RestoreCase):
    def feed(self, writer, lines):
        writer.stdin.write(b"".join(line + b"\n" for line in lines))
        writer.stdin.flush()

    def wait_until_stored(self, lines):
        wait_for(lambda: set(lines) <= set(self.cli("read", STREAM).splitlines()), "the events", pause_s=0.1)

    def test_clients_continue_after_a_damaged_journal_is_restored(self):
        server = self.server(*SMALL)
        self.begin(server.controller)
        self.cli("read", STREAM, "--group", "g")
        self.cli("read", STREAM, "--save-position", self.path("at-backup"))
        writer = self.spawn("write", STREAM, "--key-field", "1", stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        kept, lost, later = (self.new_lines() for _ in range(3))
        self.feed(writer, kept)
        self.wait_until_stored(kept)
        atomic, transaction = self.begin_transaction()
        self.back_up(server)

        atomic.communicate(b"committed after the backup\n", timeout=PATIENCE_S)
        self.assertEqual(atomic.returncode, 0)
        self.feed(writer, lost)
        self.wait_until_stored(lost)
        self.cli("read", STREAM, "--group", "g")
        self.cli("read", STREAM, "--save-position", self.path("too-new"))
        server.kill()
        for file in Path(server.directory, "journal").glob("*.wal"):
            file.write_bytes(b"x" * file.stat().st_size)
        self.expect_refusal(server, "journal")

        self.restore(server)
        server.start()
        server.logged("the data directory is a copy or restored")
        self.acknowledged[STREAM] += kept
        self.count()
        self.assertEqual(self.attempt("read", STREAM, "--from", "@" + self.path("too-new")).code, 1)
        self.assertEqual(self.json("transaction", "status", STREAM, transaction)["status"], "open")
        self.feed(writer, later)
        said = writer.communicate(timeout=PATIENCE_S)[1]
        self.assertEqual(writer.returncode, 0, said)
        self.cli("write", STREAM, "--key-field", "1", stdin=b"\n".join(lost))
        self.acknowledged[STREAM] += later + lost
        self.count()
        self.expect(self.cli("read", STREAM, "--from", "@" + self.path("at-backup")), kept + later + lost)
        self.expect(self.cli("read", STREAM, "--group", "g"), kept + later + lost)

    def test_no_restore_gives_an_offset_out_twice(self):
        server = self.server(*SMALL)
        self.begin(server.controller, segments=1)
        self.cli("stream", "create", "s/topic", "--partitions", "1")

        def next_offset():
            self.write(1, stream="s/topic")
            return int(self.json("stream", "describe", "s/topic")["topic"]["partitions"][0]["end_offset"]) - 1

        self.back_up(server)
        server.terminate()
        stopped = shutil.move(server.directory, self.path("stopped"))
        shutil.copytree(stopped, server.directory)
        self.shell(commands_of("backup.md", "Move a server"), server.directory, stopped)
        server.start()
        offsets = [next_offset()]
        for restore in (
            lambda: self.restore(server, stopped),
            lambda: shutil.copytree(stopped, server.directory),
            lambda: shutil.copytree(self.path("backup"), server.directory),
        ):
            server.kill()
            shutil.rmtree(server.directory)
            restore()
            server.start()
            offsets.append(next_offset())
        server.terminate()
        shutil.copytree(server.directory, self.path("newer"))
        for _ in range(2):
            server.start()
            offsets.append(next_offset())
            server.terminate()
            subprocess.run(["rsync", "-ac", "--delete", self.path("newer") + "/", server.directory], check=True)
        server.start()
        offsets.append(next_offset())
        self.assertEqual(offsets, sorted({0, *offsets}))
        server.kill()
        server.start()
        self.assertEqual(next_offset(), offsets[-1] + 1)

    def test_a_lost_disk_is_restored_at_another_address(self):
        server = self.server(*SMALL)
        self.begin(server.controller)
        self.cli("storage", "flush")
        self.write()
        self.back_up(server)
        server.kill()
        shutil.rmtree(server.directory)

        other = Server(self.path("other"), *SMALL, "--advertise", "localhost")
        self.addCleanup(other.close)
        self.restore(other)
        self.controller = other.start().controller
        self.write()
        self.count()

    def test_the_current_secrets_keep_a_removed_user_out(self):
        data = self.path("data")
        secrets = os.path.join(data, "secrets")
        self.done(run("secrets", "init", secrets))
        server = self.server(*SMALL, "--security", "on")
        passwords = {user: self.path(f"{user}.password") for user in ("ann", "bob")}
        for user, file in passwords.items():
            Path(file).touch(0o600)
            Path(file).write_text(f"the password of {user}\n")
            self.cli("user", "add", user, "--admin", "--password-file", file, "--data-dir", data)

        def log_in(user):
            variables = {"USER": user, "PASSWORD_FILE": passwords[user], "TLS_CA": f"{secrets}/ca.pem"}
            self.environment = {f"MILLRACE_{name}": value for name, value in variables.items()}

        server.terminate()
        server.start()
        log_in("ann")
        self.begin(f"tls://{server.controller}")
        self.back_up(server)
        self.cli("user", "remove", "bob", "--data-dir", data)
        server.terminate()

        self.restore(server)
        shutil.rmtree(secrets)
        shutil.copytree(f"{data}.broken/secrets", secrets)
        server.start()
        self.write()
        self.count()
        log_in("bob")
        self.refused(self.attempt("read", STREAM), 1, "password")


@unittest.skipUnless(shutil.which("mkfs.btrfs"), "needs Debian's package btrfs-progs")
class SnapshotTest(RestoreCase):
    def subvolume(self, name):
        """Returns a subvolume on a file system of its own."""
        image = self.path(f"{name}.image")
        with open(image, "wb") as file:
            file.truncate(1 << 30)
        subprocess.run(["mkfs.btrfs", "-q", image], check=True, capture_output=True)
        path = os.path.join(self.mount(name, "-o", "loop", image), "millrace")
        subprocess.run(["btrfs", "subvolume", "create", path], check=True, capture_output=True)
        return path

    def take_snapshot(self, path):
        places = {"/srv/millrace": path, "/srv/millrace-snapshot": f"{path}-snapshot"}
        subprocess.run(words_of("backup.md", "Take a snapshot", "btrfs", places), check=True, capture_output=True)

    def count_snapshot(self, writer, before):
        """The restored stream must have `before`, and for each key the writer's first lines without a gap."""
        found = set(self.cli("read", STREAM).splitlines())
        self.assertLessEqual(before, found)
        ended = set()
        for line in range(1, writer.lines + 1):
            payload = writer.payload(line).encode()
            key = payload.partition(b" ")[0]
            if payload not in found:
                ended.add(key)
            elif key not in ended:
                self.acknowledged[STREAM].append(payload)
        self.write()
        self.count()

    def test_a_snapshot_of_a_running_server_has_all_earlier_events(self):
        volume = self.subvolume("disk")
        server = self.server(*SMALL, "--tiering-age-max-seconds", "1", name=f"{volume}/data")
        self.begin(server.controller)
        writer = self.start_writer()
        server.wait_until_tiered()
        before = set(self.cli("read", STREAM).splitlines())
        self.take_snapshot(volume)
        writer.finish()
        server.kill()

        self.restore(server, f"{volume}-snapshot/data")
        server.start()
        self.count_snapshot(writer, before)

    def test_two_snapshots_in_a_pause_restore_a_lost_storage(self):
        volume, storage = self.subvolume("disk"), self.subvolume("storage-disk")
        options = ("--tiering-age-max-seconds", "1", "--storage-dir", f"{storage}/storage")
        server = self.server(*SMALL, *options, name=f"{volume}/data")
        self.begin(server.controller)
        writer = self.start_writer()
        server.wait_until_tiered()
        before = set(self.cli("read", STREAM).splitlines())
        server.freeze()
        self.take_snapshot(volume)
        self.take_snapshot(storage)
        server.thaw()
        writer.finish()
        self.cli("storage", "flush")
        server.kill()
        shutil.rmtree(f"{storage}/storage")
        self.expect_refusal(server, f"{storage}/storage")

        subprocess.run(["cp", "-a", f"{storage}-snapshot/storage", storage], check=True)
        self.restore(server, f"{volume}-snapshot/data", f"--storage-dir {storage}/storage")
        server.start()
        self.count_snapshot(writer, before)


if __name__ == "__main__":
    unittest.main()
