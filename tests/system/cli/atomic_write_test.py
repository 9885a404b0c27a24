# SPDX-License-Identifier: Apache-2.0
"""`millrace write --atomic` and `millrace transaction`."""

import json
import os
import signal
import socket
import subprocess
import unittest
from pathlib import Path

from lib import SCALE
from lib.harness import PATIENCE_S, SystemTest, run, spawn, wait_for


def lines(first, end, padding=200):
    return b"".join(b"key%d %d %s\n" % (i % 23, i, b"x" * padding) for i in range(first, end))


def by_key(text):
    return sorted(text.splitlines(), key=lambda line: line.partition(b" ")[0])


class AtomicWriteTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.store = self.server()
        self.done(self.cli("scope", "create", "s"))
        self.done(self.cli("stream", "create", "s/t", "--segments", "2"))

    def cli(self, *arguments, **options):
        return run(*arguments, controller=self.store.controller, **options)

    def expect(self, text, *options):
        got = self.done(self.cli("read", "s/t", *options)).out
        self.assertTrue(by_key(got) == by_key(text), f"read {len(got)} bytes, expected {len(text)}")

    def status(self, transaction):
        return self.done(self.cli("transaction", "status", "s/t", transaction)).out.decode().strip()

    def begin(self, text, *options):
        """Starts a write whose input stays open. Returns the process and the transaction's id."""
        command = ("write", "s/t", "--atomic", "-", "--key-field", "1", *options)
        writer = spawn(*command, controller=self.store.controller, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(writer)
        self.addCleanup(writer.kill)
        label, transaction = writer.stderr.readline().decode().split(maxsplit=1)
        self.assertEqual(label, "transaction", transaction)
        writer.stdin.write(text)
        writer.stdin.flush()
        return writer, transaction.strip()

    def finish(self, writer, text, code, message):
        said = writer.communicate(text, timeout=PATIENCE_S)[1].decode()
        self.assertEqual(writer.returncode, code, said)
        self.assertIn(message, said)

    def test_empty_and_whole_input(self):
        for count in (0, 3000):
            result = self.cli(
                "write", "s/t", "--atomic", "-", "--key-field", "1", "--output", "json", stdin=lines(0, count)
            )
            report = json.loads(self.done(result).out)
            self.expect(lines(0, count))
            self.assertEqual((report["acknowledged_events"], report["status"]), (count, "committed"))
        listed = json.loads(self.done(self.cli("transaction", "list", "s/t", "--output", "json")).out)
        self.assertIn({"transaction": report["transaction"], "status": "committed"}, listed["transactions"])
        self.refused(self.cli("transaction", "abort", "s/t", report["transaction"]), 1, "already committed")

    def test_a_failed_report_does_not_hide_the_commit(self):
        result = self.cli(
            "write", "s/t", "--atomic", "-", "--output", "json", stdin=b"one\n", redirections=">/dev/full"
        )
        self.refused(result, 1, "Do not write it again")
        self.expect(b"one\n")

    def test_a_stream_with_too_many_segments_is_refused(self):
        self.done(self.cli("stream", "create", "s/wide", "--segments", "4097", "--timeout", str(PATIENCE_S)))
        self.refused(self.cli("write", "s/wide", "--atomic", "-", stdin=b"one\n"), 1, "more than 4096 segments")

    def test_bad_line_in_the_middle(self):
        result = self.cli(
            "write", "s/t", "--atomic", "-", "--key-regex", r"^key\d+", stdin=lines(0, 3000) + b"bad\n" + lines(0, 9)
        )
        self.refused(result, 1, "line 3001 ", "nothing was written", "acknowledged 0 events")
        self.assertIn(self.status(result.err.split()[1]), ("aborting", "aborted"))
        self.expect(b"")

    def test_a_pipe_needs_its_name(self):
        os.mkfifo(self.path("fifo"))
        for file in ((), ("/dev/stdin",), ("/dev/fd/0",), (self.path("fifo"),)):
            refusal = self.cli("write", "s/t", "--atomic", *file, stdin=b"one\ntw")
            self.refused(refusal, 2, "'millrace write s/t --atomic -- PROGRAM", "'millrace write s/t --atomic -'")
        ours, theirs = socket.socketpair()
        with ours, theirs:
            ours.shutdown(socket.SHUT_WR)
            writer = spawn("write", "s/t", "--atomic", controller=self.store.controller, stdin=theirs, stderr=theirs)
            self.assertEqual(writer.wait(PATIENCE_S), 2)
        self.expect(b"")
        Path(self.path("file")).write_bytes(b"one\n")
        for file in ((), ("/dev/stdin",)):
            self.done(self.cli("write", "s/t", "--atomic", *file, redirections="< " + self.path("file")))
        self.expect(b"one\none\n")

    def test_the_output_of_a_program_counts_only_after_status_0(self):
        write = ("write", "s/t", "--atomic", "--")
        for ending, status in (("exit 3", 3), ("kill -9 $$", 137), ("exec >&-; read rest; exit 4", 4)):
            failed = self.cli(*write, "sh", "-c", f"printf 'one\\ntwo\\nthr'; {ending}")
            self.refused(failed, 1, f"'sh' has failed with status {status}", "nothing was written")
        self.refused(self.cli(*write, "no-such-program"), 2, "no executable file")
        self.refused(self.cli(*write), 2, "name a program")
        self.refused(self.cli("write", "s/t", "file", "--atomic", "--", "true"), 2, "either a file or a program")
        script = Path(self.path("script"))
        for text in (b"#!/no/such/shell\n", b"#!/bin/sh\r\necho one\r\n"):
            script.write_bytes(text)
            script.chmod(0o700)
            self.refused(self.cli(*write, str(script)), 1, "cannot run", "interpreter", "CRLF", "nothing was written")
        self.expect(b"")
        self.done(self.cli(*write, "sh", "-c", 'cat; printf "%s\\n" "$@"', "-", "[a,b]", "--header=c", stdin=b"in\n"))
        self.expect(b"in\n[a,b]\n--header=c\n")

    def test_a_failing_write_and_a_signal_end_the_program(self):
        # The command's stderr ends only when the program and its child have gone too.
        lasting = "trap 'echo cleaned >&2; exit' TERM; sleep 9999 & echo started >&2; echo bad; wait"
        failed = self.cli("write", "s/t", "--atomic", "--key-regex", "^key", "--", "sh", "-c", lasting)
        self.refused(failed, 1, "line 1 does not match", "cleaned", "nothing was written")
        for number, code in ((signal.SIGTERM, 1), (signal.SIGKILL, -signal.SIGKILL)):
            writer, _ = self.begin(b"", "--", "sh", "-c", lasting)
            self.assertEqual(writer.stderr.readline(), b"started\n")
            writer.send_signal(number)
            self.finish(writer, b"", code, "nothing was written" if code == 1 else "")
        self.expect(b"")

    def test_interrupt_that_also_ends_the_input(self):
        writer, transaction = self.begin(lines(0, 3000))
        writer.send_signal(signal.SIGINT)
        self.finish(writer, b"", 1, "nothing was written")
        self.assertIn(self.status(transaction), ("aborting", "aborted"))
        self.expect(b"")

    def test_abort_by_an_operator(self):
        writer, transaction = self.begin(lines(0, 3000))
        self.done(self.cli("transaction", "abort", "s/t", transaction))
        self.finish(writer, lines(0, 9), 1, "nothing was written")
        self.expect(b"")

    def test_killed_client_then_scale_and_killed_server(self):
        self.begin(lines(0, 3000))[0].kill()
        text = lines(0, 5000 * SCALE)
        half = len(text) // 2
        writer, transaction = self.begin(text[:half], "--lease", "10m")
        self.store.kill()
        self.store.start()
        self.done(self.cli("stream", "scale", "s/t", "--seal", "0", "--ranges", "0-0.25,0.25-0.5"))
        self.assertEqual(self.status(transaction), "open")
        self.expect(b"")
        self.finish(writer, text[half:], 0, "acknowledged")
        self.expect(text)
        self.expect(text, "--group", "g")

    def test_unanswered_commit_is_reported_as_unknown(self):
        writer, transaction = self.begin(b"", "--timeout", "5s", "--retry-timeout", "1s")
        self.store.freeze()
        self.finish(writer, b"", 1, f"'millrace transaction abort s/t {transaction}'")

    def test_refusals(self):
        unknown = "00000000-0000-0000-0000-00000000002a"
        self.refused(self.cli("write", "s/t", "--lease", "20s"), 2, "--atomic")
        self.refused(self.cli("write", "s/t", "--atomic", "-", "--lease", "1s"), 2, "at least 10s")
        self.refused(self.cli("write", "s/t", "--atomic", "-", "--lease", "25h"), 1, "lease")
        self.refused(self.cli("write", "s/none", "--atomic", "-"), 1, "s/none does not exist")
        self.refused(self.cli("transaction", "list", "s/none"), 1, "s/none")
        self.refused(self.cli("transaction", "status", "s/t", "17"), 2, "not a transaction id")
        self.refused(self.cli("transaction", "abort", "s/t", unknown), 1, "has no transaction " + unknown)
        self.done(self.cli("stream", "seal", "s/t"))
        self.refused(self.cli("write", "s/t", "--atomic", "-"), 1, "is sealed")

    def test_slow_pipe_outlives_the_lease_of_a_killed_client(self):
        slow, _ = self.begin(lines(0, 10), "--lease", "10s")
        killed, transaction = self.begin(lines(0, 3000), "--lease", "15s")
        killed.kill()
        wait_for(lambda: self.status(transaction) == "aborted", "the lease to expire", pause_s=1)
        self.finish(slow, lines(10, 20), 0, "acknowledged 20 events")
        self.expect(lines(0, 20))

    def test_largest_event(self):
        text = b"before\n" + os.urandom(1 << 20).replace(b"\n", b"x") * 1024 + b"\nafter\n"
        self.done(self.cli("write", "s/t", "--atomic", "-", "--key", "k", stdin=text, timeout=600))
        self.assertTrue(self.done(self.cli("read", "s/t", timeout=600)).out == text)


if __name__ == "__main__":
    unittest.main()
