# SPDX-License-Identifier: Apache-2.0
"""Readers that resume from a saved position after the stream has changed, and readers in pipes."""

import fcntl
import json
import os
import signal
import stat
import struct
import subprocess
import termios
import unittest

from lib.harness import MILLRACE, PATIENCE_S, SystemTest, run, spawn, wait_for


class ReadTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.standalone = self.server()
        self.at = self.standalone.controller
        self.done(self.cli("scope", "create", "s"))
        self.done(self.cli("stream", "create", "s/t"))
        self.place = self.path("position")

    def cli(self, *arguments, stdin=b""):
        return run(*arguments, controller=self.at, stdin=stdin)

    def write(self, lines, *options):
        self.done(self.cli("write", "s/t", *options, stdin=lines))

    def position(self):
        with open(self.place, encoding="ascii") as file:
            return file.read().strip()

    def test_a_stream_that_was_deleted_and_made_anew_is_read_from_its_head(self):
        self.write(b"old\n")
        self.done(self.cli("stream", "scale", "s/t", "--seal", "0", "--ranges", "0-0.5,0.5-1"))
        self.done(self.cli("read", "s/t", "--save-position", self.place))
        earlier = self.position()
        self.done(self.cli("stream", "seal", "s/t"))
        self.done(self.cli("stream", "delete", "s/t"))
        self.done(self.cli("stream", "create", "s/t"))
        self.write(b"new\n")
        for arguments in (
            ["--from", earlier],
            ["--from", earlier, "--follow", "--count", "1"],
            ["--from", "@" + self.place, "--save-position", self.place],
        ):
            read = self.cli("read", "s/t", *arguments)
            self.refused(read, 1, "an earlier stream s/t, which was deleted; continuing at the oldest remaining event")
            self.assertEqual(read.out, b"new\n")
        self.assertEqual(self.done(self.cli("read", "s/t", "--from", "@" + self.place)).out, b"")
        self.refused(self.cli("read", "s/t", "--until", earlier), 1, "an earlier stream s/t")
        self.refused(self.cli("stream", "truncate", "s/t", "--at", earlier), 1, "an earlier stream s/t")

    def test_a_read_that_passes_deleted_events_prints_the_rest_and_fails_once(self):
        self.write(b"one\ntwo\n")
        saved = ("--from", "@" + self.place, "--save-position", self.place)
        for first in (saved[2:], ("--group", "g"), ("--bookmark", "b")):
            self.done(self.cli("read", "s/t", "--count", "1", *first))
        early = self.position()
        self.done(self.cli("stream", "truncate", "s/t", "--at", "tail"))
        self.write(b"three\n")
        for way in (saved, ("--group", "g"), ("--bookmark", "b")):
            read = self.cli("read", "s/t", *way)
            self.refused(read, 1, "deleted before this command read them")
            self.assertEqual(read.out, b"three\n")
            self.assertEqual(self.done(self.cli("read", "s/t", *way)).out, b"")
        for fresh in ((), ("--group", "new"), ("--bookmark", "new"), ("--since", "1d"), ("--last", "9")):
            self.assertEqual(self.done(self.cli("read", "s/t", *fresh)).out, b"three\n")
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        with spawn("read", "s/t", "--from", early, "--follow", controller=self.at, **pipes) as follower:
            first = follower.stdout.readline()
            follower.terminate()
            self.assertEqual((first, follower.wait(PATIENCE_S)), (b"three\n", 1))
        for start, is_told in (("head", False), ("1", False), (early, True)):
            page = json.loads(self.standalone.get(f"/api/v1/streams/s/t/page?from={start}")[1])
            self.assertEqual((len(page["events"]), page["truncated"]), (1, is_told))

    def test_a_reader_at_the_end_of_a_deleted_segment_has_missed_nothing(self):
        self.write(b"one\ntwo\n")
        self.done(self.cli("read", "s/t", "--count", "1", "--save-position", self.place))
        early = self.position()
        for first in (("--save-position", self.place), ("--group", "g"), ("--bookmark", "b")):
            self.done(self.cli("read", "s/t", *first))
        # The second truncation deletes an empty segment.
        for sealed in ("0.0", "1.1"):
            self.done(self.cli("stream", "scale", "s/t", "--seal", sealed, "--ranges", "0-1"))
            self.done(self.cli("stream", "truncate", "s/t", "--at", "tail"))
        self.write(b"three\n")
        self.standalone.kill()
        self.standalone.start()
        for way in (("--from", "@" + self.place), ("--group", "g"), ("--bookmark", "b")):
            self.assertEqual(self.done(self.cli("read", "s/t", *way)).out, b"three\n")
        self.refused(self.cli("read", "s/t", "--from", early), 1, "deleted before this command read them")
        for start, is_told in ((self.position(), False), (early, True)):
            page = json.loads(self.standalone.get(f"/api/v1/streams/s/t/page?from={start}")[1])
            self.assertEqual((len(page["events"]), page["truncated"]), (1, is_told))

    def test_a_position_that_does_not_fit_is_refused_with_a_way_to_go_on(self):
        self.write(b"one\n" * 3)  # of 11 bytes each
        for offset, why in (
            (5000, "lies beyond the end"),
            (34, "lies beyond the end"),
            (1, "lies inside an event"),
            (30, "lies inside an event"),
        ):
            for arguments in ([], ["--follow"]):
                self.refused(
                    self.cli("read", "s/t", "--from", f"s/t:0.0@{offset}", *arguments),
                    1,
                    why,
                    "--from head",
                    "--from tail",
                )
            self.refused(self.cli("read", "s/t", "--until", f"s/t:0.0@{offset}"), 1, why)
            self.refused(self.cli("stream", "truncate", "s/t", "--at", f"s/t:0.0@{offset}"), 1, why)
        self.refused(self.cli("read", "s/t", "--from", "s/t:1.1@0"), 1, "which the stream never had")
        self.assertEqual(self.done(self.cli("read", "s/t", "--from", "s/t:0.0@22")).out, b"one\n")

    def test_a_reader_ends_with_its_pipe(self):
        self.write(b"first\n")
        follower = spawn("read", "s/t", "--follow", "--save-position", self.place, controller=self.at, stdout=-1)
        self.assertEqual(follower.stdout.readline(), b"first\n")
        follower.stdout.close()
        self.assertEqual(follower.wait(timeout=PATIENCE_S), 1)
        self.write(b"second\n")
        self.assertEqual(self.done(self.cli("read", "s/t", "--from", "@" + self.place)).out, b"second\n")

    def test_the_first_signal_ends_a_reader_whose_pipe_is_full(self):
        lines = [b"%d" % i for i in range(100_000)]
        self.write(b"\n".join(lines))
        reader = spawn("read", "s/t", "--save-position", self.place, controller=self.at, stdout=-1, stderr=-1)

        def waiting():
            return struct.unpack("i", fcntl.ioctl(reader.stdout.fileno(), termios.FIONREAD, b"\0" * 4))[0]

        wait_for(lambda: waiting() >= fcntl.fcntl(reader.stdout.fileno(), fcntl.F_GETPIPE_SZ), "the pipe to be full")
        reader.send_signal(signal.SIGTERM)
        self.assertEqual(reader.wait(timeout=PATIENCE_S), 1)
        out, err = reader.communicate()
        self.assertIn(b"interrupted while the output took nothing", err)
        *whole, _ = out.split(b"\n")
        rest = self.done(self.cli("read", "s/t", "--from", "@" + self.place)).out
        self.assertEqual(whole + rest.splitlines(), lines)

    def test_a_position_goes_where_a_link_leads_and_into_a_pipe(self):
        self.write(b"one\ntwo\n", "--key", "k")
        for name in ("target", "shared"):
            with open(self.path(name), "w", encoding="ascii"):
                pass
        os.symlink("target", self.path("link"))
        os.chmod(self.path("shared"), 0o660)
        os.mkfifo(self.path("fifo"))
        reader = os.open(self.path("fifo"), os.O_RDONLY | os.O_NONBLOCK)
        self.addCleanup(os.close, reader)
        for name in ("link", "shared", "fifo"):
            self.done(self.cli("read", "s/t", "--count", "1", "--save-position", self.path(name)))
        self.assertTrue(os.path.islink(self.path("link")))
        self.assertEqual(stat.S_IMODE(os.stat(self.path("shared")).st_mode), 0o660)
        self.assertTrue(stat.S_ISFIFO(os.stat(self.path("fifo")).st_mode))
        self.assertRegex(os.read(reader, 100), rb"^s/t:0\.0@11~[0-9a-f]{12}\n$")
        for name in ("target", "shared"):
            self.assertEqual(self.done(self.cli("read", "s/t", "--from", "@" + self.path(name))).out, b"two\n")
        for wrong in ("/nowhere/position", self.directory):
            refused = self.cli("read", "s/t", "--save-position", wrong)
            self.refused(refused, 1, "--save-position")
            self.assertEqual(refused.out, b"")
        unnamed = self.done(self.cli("read", "s/t", "--save-position", ""))
        self.assertIn("the position will not be saved", unnamed.err)
        self.assertEqual(unnamed.out, b"one\ntwo\n")

    def test_a_file_is_a_position_whoever_saved_it(self):
        self.write(b"one\ntwo\n", "--key", "k")

        def read_from(spelled):
            with open(self.place, "wb") as file:
                file.write(spelled)
            return self.cli("read", "s/t", "--from", "@" + self.place)

        # The last two are what `echo` writes in the shells of Windows.
        for spelled in (
            b"s/t:0.0@11",
            b"\xef\xbb\xbf# saved\r\n\r\n s/t:0.0@11\t\r\n\r\n",
            b'"s/t:0.0@11" \r\n',
            "s/t:0.0@11\r\n".encode("utf-16"),
        ):
            self.assertEqual(self.done(read_from(spelled)).out, b"two\n")
        self.refused(read_from(b"s/t:0.0@0\ns/t:0.0@11\n"), 2, "line 2 follows the position")
        for encoding in ("utf-16-le", "utf-16-be"):
            self.refused(read_from("s/t:0.0@11\r\n".encode(encoding)), 2, "UTF-16 without a byte order mark")

    def test_full_and_closed_outputs(self):
        self.write(b"x" * 100 + b"\n")
        commands = (
            ["read", "s/t"],
            ["read", "s/t", "--output", "json"],
            ["scope", "list"],
            ["stream", "list", "s"],
            ["stream", "describe", "s/t"],
            ["stream", "epochs", "s/t"],
            ["settings"],
            ["read", "--help"],
            ["--version"],
            ["help", "--markdown"],
            ["write", "s/t", "/dev/null", "--output", "json"],
            ["bench", "write", "s/t", "--events", "10"],
        )
        environment = dict(os.environ, MILLRACE_CONTROLLER=self.at)
        for command in commands:
            with open("/dev/full", "wb") as full:
                done = subprocess.run([MILLRACE, *command], stdout=full, stderr=-1, timeout=PATIENCE_S, env=environment)
            self.assertEqual(done.returncode, 1, (command, done.stderr))
            self.assertIn(b"cannot write the output: No space left on device", done.stderr, command)
            read_end, write_end = os.pipe()
            os.close(read_end)
            done = subprocess.run(
                [MILLRACE, *command], stdout=write_end, stderr=-1, timeout=PATIENCE_S, env=environment
            )
            os.close(write_end)
            self.assertEqual(done.returncode, 1, (command, done.stderr))
            self.assertNotIn(b"cannot", done.stderr, command)

    def test_keys_without_the_bytes_that_nobody_sees(self):
        self.done(self.cli("stream", "create", "s/k", "--segments", "16"))
        for options in (["--key-field", "1"], ["--key-regex", "^(\\w+)"], ["--key-regex", "\\S+$"]):
            lines = [b"alice", b"alice\r", b"\xef\xbb\xbfalice"]
            for line in lines:
                self.done(self.cli("write", "s/k", *options, stdin=line + b"\n"))
            read = self.done(self.cli("read", "s/k", "--framing", "length")).out
            self.assertTrue(
                all(struct.pack(">i", len(line)) + line in read for line in lines), "events stay as they are"
            )
        segments = {
            json.loads(line)["segment"]
            for line in self.done(self.cli("read", "s/k", "--output", "json")).out.splitlines()
        }
        self.assertEqual(len(segments), 1)
        self.refused(
            self.cli("write", "s/k", stdin="alice\n".encode("utf-16")), 1, "UTF-16", "iconv", "acknowledged 0 events"
        )

    def test_a_writer_that_waits_for_input_ends_at_the_first_signal(self):
        read_end, write_end = os.pipe()
        writer = spawn("write", "s/t", controller=self.at, stdin=read_end, stderr=-1)
        os.close(read_end)
        os.write(write_end, b"one\ntwo\nhalf")
        wait_for(lambda: self.cli("read", "s/t").out == b"one\ntwo\n", "the whole lines to be there")
        writer.send_signal(signal.SIGTERM)
        told = writer.communicate(timeout=PATIENCE_S)[1]
        os.close(write_end)
        self.assertEqual(writer.returncode, 1)
        self.assertIn(b"resume with --skip 2", told)


if __name__ == "__main__":
    unittest.main()
