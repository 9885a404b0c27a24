# SPDX-License-Identifier: Apache-2.0
"""python_cases.py CONTROLLER CASE: runs one case with Pravega's unmodified Python client.

Each case is a process of its own, because a call that hangs in the client's Rust code cannot be interrupted.
"""

import asyncio
import faulthandler
import os
import random
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import pravega_client

from lib.crashes import crash
from lib.harness import run, wait_for
from lib.kafka import kcat
from lib.python_client import CASE_S, read, read_slice

KEYS = 20


def write(writer, label, count=100):
    events = [f"key-{number % KEYS} {label} {number}" for number in range(count)]
    for event in events:
        writer.write_event(event, routing_key=event.split()[0])
    return [event.encode() for event in events]


def by_key(events):
    """The sort is stable, so it keeps the order within each key."""
    return sorted(events, key=lambda event: event.split()[0])


class Cases(unittest.TestCase):
    def __init__(self, controller, case):
        super().__init__()
        self.controller = controller
        self.scope = "python-" + case.replace("_", "-")
        self.stream = (self.scope, "stream")
        self.managers = []
        self.connect()
        self.assertTrue(self.manager.create_scope(self.scope))

    def connect(self):
        """Starts with an empty pool. After a crash, the client backs off for up to 10 s for each pooled connection."""
        self.manager = pravega_client.StreamManager(f"tcp://{self.controller}")
        # A manager must outlive its writers and readers.
        self.managers.append(self.manager)

    def millrace(self, command, *options, stdin=b""):
        arguments = [*command.split(), "/".join(self.stream), *options, "--timeout", "60"]
        done = run(*arguments, controller=self.controller, stdin=stdin)
        self.assertEqual(done.code, 0, done)
        return done.out

    def group(self):
        return self.manager.create_reader_group("group", *self.stream)

    async def streams(self):
        manager = self.manager
        self.assertFalse(manager.create_scope(self.scope))
        self.assertIn(self.scope, manager.list_scope())
        self.assertTrue(manager.create_stream_with_policy(*self.stream, tags=["blue", "green"]))
        self.assertFalse(manager.create_stream(*self.stream, 1))
        self.assertEqual(len(manager.list_stream(self.scope)), 1)
        self.assertCountEqual(manager.get_stream_tags(*self.stream), ["blue", "green"])

        writer = manager.create_writer(*self.stream)
        first = write(writer, "old")[0]
        writer.flush()
        retention = pravega_client.StreamRetentionPolicy.by_size(1000)
        self.assertTrue(manager.update_stream_with_policy(*self.stream, retention_policy=retention, tags=["red"]))
        self.assertEqual(manager.get_stream_tags(*self.stream), ["red"])

        def is_truncated():
            write(writer, "new")
            writer.flush()
            # A read that meets the truncation may fail.
            kept = run("read", "/".join(self.stream), controller=self.controller)
            return kept.code == 0 and first not in kept.out.splitlines()

        wait_for(is_truncated, "retention", pause_s=0.2)
        self.assertTrue(manager.seal_stream(*self.stream))
        self.assertTrue(manager.delete_stream(*self.stream))
        self.assertTrue(manager.delete_scope(self.scope))
        self.assertNotIn(self.scope, manager.list_scope())

    async def two_readers(self):
        self.manager.create_stream(*self.stream, 4)
        writer = self.manager.create_writer(*self.stream)
        group = self.group()
        first, second = group.create_reader("first"), group.create_reader("second")
        written, found, served = [], [], set()
        # The first reader takes all segments, and passes some on after 10 s.
        while len(served) < 2:
            written += write(writer, len(written))
            writer.flush()
            for reader in (first, second):
                if events := await read_slice(reader):
                    served.add(reader)
                    found += events
        first.reader_offline()
        second.reader_offline()
        found += await read(group.create_reader("third"), len(written) - len(found))
        self.assertEqual(by_key(found), by_key(written))

    async def positions(self):
        self.manager.create_stream(*self.stream, 4)
        writer = self.manager.create_writer(*self.stream)
        before = write(writer, "before")
        writer.flush()
        reader = self.group().create_reader("first")
        self.assertEqual(by_key(await read(reader, len(before))), by_key(before))
        reader.reader_offline()

        self.connect()
        writer = self.manager.create_writer(*self.stream)
        reader = self.group().create_reader("second")
        after = write(writer, "unflushed")
        crash()
        self.millrace("stream scale", "--seal", "0,1", "--ranges", "0-0.1,0.1-0.5")
        after += write(writer, "scaled")
        writer.flush()
        self.assertEqual(by_key(await read(reader, len(after))), by_key(after))
        reader.reader_offline()

        self.manager.delete_reader_group("group", self.scope)
        again = await read(self.group().create_reader("third"), len(before + after))
        self.assertEqual(by_key(again), by_key(before + after))

    async def transactions(self):
        self.manager.create_stream(*self.stream, 4)
        writer = self.manager.create_transaction_writer(*self.stream, 1)
        late, early, aborted = writer.begin_txn(), writer.begin_txn(), writer.begin_txn()
        expected = write(early, "early") + write(late, "before the crash")
        write(aborted, "aborted")
        self.assertEqual(self.millrace("read"), b"")
        early.commit()
        aborted.abort()
        crash()
        self.assertEqual([each.is_open() for each in (late, early, aborted)], [True, False, False])
        with self.assertRaises(pravega_client.TxnFailedException):
            writer.get_txn(aborted.get_txn_id()).commit()
        expected += write(late, "after the crash")
        late.commit()
        self.assertEqual(by_key(await read(self.group().create_reader("reader"), len(expected))), by_key(expected))
        self.assertEqual(by_key(self.millrace("read").splitlines()), by_key(expected))

    async def elastic_topic(self):
        """The variable KAFKA names the port that serves the case's scope."""
        self.manager.create_stream(*self.stream, 3)
        writer = self.manager.create_writer(*self.stream)
        transactions = self.manager.create_transaction_writer(*self.stream, 1)
        group, brokers = self.group(), os.environ["KAFKA"]
        reader, written, found, cuts = group.create_reader("0"), [], [], []

        def produce():
            events = [b"kafka-%d %d" % (number % KEYS, len(written) + number) for number in range(100)]
            lines = b"".join(b"%s:%s\n" % (event.split()[0], event) for event in events)
            kcat(brokers, "-P", "-t", "stream", "-K:", "-z", "lz4", stdin=lines)
            written.extend(events)

        changes = [("stream scale", "--segments", "2"), ("stream update", "--partitions", "1", "--yes")]
        changes += [("stream scale", "--segments", count) for count in ("4", "1", "3")]
        for number, change in enumerate(changes):
            # A conversion would wait for this transaction. After a scale, its commit brings the old segments back.
            early = transactions.begin_txn() if change[0] == "stream scale" else None
            with ThreadPoolExecutor() as threads:
                changed = threads.submit(self.millrace, *change)
                while not changed.done():
                    written += write(writer, len(written))
                    writer.flush()
                    await asyncio.sleep(0.02)
                changed.result()
            transaction = early or transactions.begin_txn()
            written += write(transaction, len(written))
            transaction.commit()
            # The commit goes on after the call, so later events could overtake it.
            found += await read(reader, len(written) - len(found))
            written += write(writer, len(written))
            writer.flush()
            if number > 0:
                produce()
            found += await read(reader, len(written) - len(found))
            reader.reader_offline()
            cuts.append((len(written), group.get_streamcut()))
            reader = group.create_reader(str(number + 1))

        self.assertEqual(by_key(found), by_key(written))
        numbers = sorted(segment & 0xFFFFFFFF for segment in cuts[-1][1].get_segment_offset_map())
        self.assertGreaterEqual(numbers[-1] - numbers[0], len(numbers), "the segment numbers have gaps")
        self.assertEqual(by_key(kcat(brokers, "-C", "-t", "stream", "-e").splitlines()), by_key(written))
        for count, cut in cuts[:-1]:
            late = self.manager.create_reader_group(f"from{count}", *self.stream, False, cut).create_reader("late")
            self.assertEqual(by_key(await read(late, len(written) - count)), by_key(written[count:]))

    async def byte_stream(self):
        self.manager.create_stream(*self.stream, 1)
        data = random.Random(1).randbytes(300_000)
        stream = self.manager.create_byte_stream(*self.stream)
        self.assertEqual(stream.write(data), len(data))
        stream.flush()
        stream.truncate(1000)
        crash()
        stream = self.manager.create_byte_stream(*self.stream)
        self.assertEqual((stream.current_head_offset(), stream.current_tail_offset()), (1000, len(data)))
        stream.seek(1000, 0)
        found, buffer = b"", bytearray(65536)
        while stream.tell() < len(data):
            count = stream.readinto(buffer)
            found += buffer[:count]
        self.assertEqual(found, data[1000:])

    async def large_event_of_a_topic(self):
        self.millrace("stream create", "--partitions", "1")
        writer = self.manager.create_writer(*self.stream)
        writer.write_event_bytes(b"before")
        with self.assertRaisesRegex(ValueError, "sealed"):
            writer.write_event_bytes(bytes(9 << 20))
        self.assertEqual(self.millrace("read"), b"before\n")

    async def refusing_topics(self):
        # The client logs "Stream is sealed" to stdout, where the test expects only requests for a crash.
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
        for name, options, in_flight in (("hashed", "2", 0), ("compacted", "1 --set cleanup.policy=compact", 10)):
            self.stream = (self.scope, name)
            self.millrace("stream create", "--partitions", *options.split())
            writer = self.manager.create_writer(*self.stream, in_flight)
            with self.assertRaises(ValueError) as failure:
                write(writer, "refused", 3)
                writer.flush()
            self.assertNotIn("timed out", str(failure.exception))
            self.assertEqual(self.millrace("read"), b"")

    async def large_event(self):
        self.manager.create_stream(*self.stream, 1)
        events = [b"before", random.Random(2).randbytes(15 << 20), b"after"]
        writer = self.manager.create_writer(*self.stream)
        for event in events:
            writer.write_event_bytes(event, routing_key="key")
        writer.flush()
        # The client cannot serialize an event of 16 MiB or more, but it can read one.
        events.append(random.Random(3).randbytes(20 << 20))
        with self.assertRaisesRegex(ValueError, "SizeLimit"):
            self.manager.create_writer(*self.stream).write_event_bytes(events[-1])
        self.millrace("write", "--framing", "length", stdin=len(events[-1]).to_bytes(4, "big") + events[-1])
        crash()
        found = await read(self.group().create_reader("reader"), len(events))
        self.assertTrue(found == events, [len(event) for event in found])
        self.assertTrue(self.millrace("read") == b"\n".join(events) + b"\n", "C++ reads the same events")


if __name__ == "__main__":
    faulthandler.dump_traceback_later(CASE_S, exit=True)
    address, name = sys.argv[1:]
    asyncio.run(getattr(Cases(address, name), name)())
    # The client's threads can crash an interpreter that shuts down.
    os._exit(0)
