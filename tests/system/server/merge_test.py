# SPDX-License-Identifier: Apache-2.0
"""Merges and transient segments, frame by frame (docs/protocol/wire.md). One case writes 1 GiB."""

import itertools
import os
import struct
import unittest

from lib import raw_frames as frames
from lib.harness import bytes_below, run, store_plain, wait_for
from lib.raw_frames import NONE, event, utf
from lib.store_case import SEGMENT, StoreTest, set_up

CREATE_TRANSIENT, MERGE, MERGED, MERGE_BATCH, BATCH_MERGED = 40, 58, 59, 90, 91
IF_ABSENT, REPLACE, IF_GREATER, ADD, IF_EQUAL = range(5)
REQUEST = struct.pack(">q", 7)
ATTRIBUTE = b"0123456789abcdef"


def transaction(number, parent=SEGMENT):
    return f"{parent}#transaction.{number:032x}"


class MergeTest(StoreTest):
    def setUp(self):
        super().setUp()
        self.link = self.connect()
        self.link.create(SEGMENT)

    def fill(self, segment, *payloads):
        self.link.create(segment)
        writer = self.writer()
        self.link.set_up(segment, writer)
        for number, payload in enumerate(payloads):
            self.link.append(writer, number, payload)
        return segment

    def merge(self, source, *updates, target=SEGMENT):
        """Without updates, the frame has the short form of the Rust client."""
        listed = b"".join(ATTRIBUTE + struct.pack(">bqq", *update) for update in updates)
        count = struct.pack(">i", len(updates)) if updates else b""
        self.link.send(MERGE, REQUEST + utf(target) + utf(source) + utf("") + count + listed)
        return self.link.next()

    def batch(self, *sources):
        names = struct.pack(">i", len(sources)) + b"".join(map(utf, sources))
        self.link.send(MERGE_BATCH, REQUEST + utf(SEGMENT) + names + utf(""))
        return self.link.next()

    def transient(self, parent=SEGMENT):
        self.link.send(CREATE_TRANSIENT, REQUEST + self.writer() + utf(parent) + utf(""))
        return self.link.receive(frames.SEGMENT_CREATED)[10:].decode()

    def assert_answer(self, answer, kind, text):
        self.assertEqual(answer[0], kind, answer)
        self.assertIn(text if isinstance(text, bytes) else text.encode(), answer[1])

    def crash(self):
        self.store.kill()
        self.store.start()
        self.link = self.connect()

    def test_a_merge_wakes_a_reader_ends_the_source_and_survives_a_crash(self):
        source = self.fill(transaction(1), b"one", b"two")
        reader = self.connect()
        reader.ask_read(SEGMENT, 0)
        self.assertEqual(self.merge(source), (MERGED, REQUEST + utf(SEGMENT) + utf(source) + struct.pack(">q", 22)))
        self.assert_answer(reader.next(), frames.SEGMENT_READ, event(b"one") + event(b"two"))
        self.crash()
        self.assertEqual(self.link.read_all(SEGMENT, 22), event(b"one") + event(b"two"))
        self.assertIsNone(self.link.info(source))
        self.assert_answer(self.merge(source), frames.NO_SUCH_SEGMENT, utf(source))

    def test_a_batch_keeps_its_order_and_may_be_repeated(self):
        sources = [
            self.fill(transaction(4), b"a"),
            transaction(3),
            self.fill(transaction(2)),
            self.fill(transaction(1), b"b"),
        ]
        self.link.seal(sources[0])

        def merged(*lengths):
            return b"".join(
                utf(name) + struct.pack(">q", length) for name, length in zip(sources, lengths, strict=True)
            )

        self.assert_answer(self.batch(*sources), BATCH_MERGED, merged(9, 9, 9, 18))
        self.link.seal(SEGMENT)
        self.assert_answer(self.batch(*sources), BATCH_MERGED, merged(18, 18, 18, 18))
        self.assertEqual(self.link.read(SEGMENT, 0), (event(b"a") + event(b"b"), True))

        late = self.fill(transaction(5), b"late")
        self.assert_answer(self.batch(late), frames.SEGMENT_IS_SEALED, utf(SEGMENT))
        self.assert_answer(self.merge(late), frames.SEGMENT_IS_SEALED, utf(late))
        self.link.delete(SEGMENT)
        self.assert_answer(self.batch(late), frames.NO_SUCH_SEGMENT, utf(SEGMENT))
        self.assert_answer(self.batch(), frames.NO_SUCH_SEGMENT, utf(SEGMENT))
        self.assertEqual(self.link.info(late), (False, 12, 0))

    def test_attributes_change_with_the_merge_or_prevent_it(self):
        source = self.fill(transaction(1), b"x")
        for refused in ((IF_ABSENT, 1, 0), (IF_GREATER, 5, 0), (IF_EQUAL, 1, 4), (ADD, 2**63 - 1, 0)):
            self.assertEqual(
                self.merge(source, (REPLACE, 5, 0), refused), (frames.SEGMENT_ATTRIBUTE_UPDATED, REQUEST + b"\0")
            )
        self.assertEqual((self.link.attribute(SEGMENT, ATTRIBUTE), self.link.info(SEGMENT)[1]), (NONE, 0))
        self.assertEqual(
            self.merge(source, (IF_ABSENT, 1, 0), (IF_GREATER, 2, 0), (IF_EQUAL, 7, 2), (ADD, 3, 0))[0], MERGED
        )
        self.crash()
        self.assertEqual(self.link.attribute(SEGMENT, ATTRIBUTE), 10)

    def test_bad_merges_get_their_reason(self):
        source = self.fill(transaction(1), b"x", b"y")
        self.assert_answer(self.merge(SEGMENT), frames.ERROR_MESSAGE, "the source is the target")
        self.assert_answer(self.merge(source, (-1, 0, 0)), frames.ERROR_MESSAGE, "type -1 is unknown")
        self.assert_answer(self.merge(source, *[(ADD, 1, 0)] * 1025), frames.ERROR_MESSAGE, "1024 attribute updates")
        self.assert_answer(self.merge("x" * 60000), frames.ERROR_MESSAGE, "not a valid segment name")
        strangers = [f"other/stream/{number}" for number in range(20)]
        self.assert_answer(self.batch(source, *strangers), frames.ERROR_MESSAGE, "another container")
        self.link.truncate(source, 9)
        self.assert_answer(self.merge(source), frames.ERROR_MESSAGE, "the source is truncated")
        chain = [self.fill(transaction(number), b"x") for number in range(2, 19)]
        for inner, outer in itertools.pairwise(chain):
            self.assertEqual(self.merge(inner, target=outer)[0], MERGED)
        self.assert_answer(self.merge(chain[-1]), frames.ERROR_MESSAGE, "chain of 16 merges")
        self.crash()
        self.assert_answer(self.merge(chain[-1]), frames.ERROR_MESSAGE, "chain of 16 merges")
        self.assertEqual(self.link.info(SEGMENT)[1], 0)

    def test_a_transient_segment_ends_with_its_connection_its_server_or_its_target(self):
        name = self.transient()
        self.assertRegex(name, r"^scope/stream/0\.#epoch\.0#transient\.[0-9a-f]{32}\.[0-9a-f]{32}$")
        self.link.close()
        self.link = self.connect()
        wait_for(lambda: self.link.info(name) is None, "the segment to go")
        name = self.transient()
        self.crash()
        self.assertIsNone(self.link.info(name))
        name = self.transient()
        self.link.seal(SEGMENT)
        self.assert_answer(self.merge(name), frames.SEGMENT_IS_SEALED, name)
        self.assertIsNone(self.link.info(name))

    def test_a_source_in_long_term_storage_is_merged_through_a_transaction(self):
        parts = [os.urandom(4 << 20) for _ in range(20)]
        whole = b"".join(map(event, [b"first", *parts]))
        outer = self.fill(transaction(1), b"first")
        inner = self.fill(self.transient(outer), *parts)
        storage = self.path("data/storage")
        wait_for(lambda: bytes_below(storage) > len(whole) // 2, "tiering")
        self.assertEqual(self.merge(inner, target=outer)[0], MERGED)
        self.assertEqual(self.batch(outer)[0], BATCH_MERGED)
        self.fill(SEGMENT, *parts)
        wait_for(lambda: bytes_below(storage) > len(whole) * 5 // 4, "tiering to pass the merges")
        self.crash()
        self.assertTrue(self.link.read_all(SEGMENT, len(whole)) == whole)
        self.store.terminate()
        self.done(run("admin", "verify", self.path("data")))

    def test_one_connection_serves_the_writers_of_any_number_of_transactions(self):
        for number in range(5):
            source = self.fill(transaction(number), b"x")
            self.link.socket.sendall(b"".join(set_up(source, self.writer(), 1) for _ in range(1000)))
            for _ in range(1000):
                self.link.receive(frames.APPEND_SETUP)
            self.assertEqual(self.merge(source)[0], MERGED)

    def test_an_event_beyond_the_limit_is_refused(self):
        name = self.fill(self.transient(), b"", *[bytes((8 << 20) - 8)] * 128)
        with self.assertRaisesRegex(frames.Refused, "larger than the limit"):
            self.fill(name, b"")
        self.assertEqual(self.merge(name)[0], MERGED)


if __name__ == "__main__":
    store_plain()
    unittest.main()
