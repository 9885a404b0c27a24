# SPDX-License-Identifier: Apache-2.0
"""The rules of table segments on the wire, and bad input."""

import struct
import unittest

from lib import raw_frames as raw
from lib.harness import SegmentStore, SystemTest
from lib.table_frames import ABSENT, ANY, BAD_VERSION, NO_SUCH_KEY, NOT_EMPTY, Table, list_of

VALUE_MAX = (1 << 20) - 8192
MERGE, MERGE_BATCH = 58, 90


class TableFramesTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.store = SegmentStore(self.path("data"), "--containers", "1", "--journal-file-bytes", "16MiB")
        self.addCleanup(self.store.close)
        self.connection = raw.Connection(self.store.start().segmentstore)
        self.addCleanup(self.connection.close)
        self.hashed = Table(self.connection, "s/h_kvtable/0.#epoch.0").create()
        self.sorted = Table(self.connection, "s/f_kvtable/0.#epoch.0").create(2)

    def answered(self, kind, call, *arguments, **named):
        with self.assertRaises(raw.Refused) as caught:
            call(*arguments, **named)
        self.assertEqual(caught.exception.kind, kind, caught.exception)
        return caught.exception.payload

    def illegal(self, why, call, *arguments, **named):
        payload = self.answered(raw.ERROR_MESSAGE, call, *arguments, **named)
        self.assertIn(why.encode(), payload)
        self.assertEqual(payload[-4:], bytes(4), "the code of an illegal argument")

    @staticmethod
    def every_use(table):
        return [
            table.info,
            table.delete,
            lambda: table.put(b"aa", b""),
            lambda: table.remove((b"aa", ANY)),
            lambda: table.get(b"aa"),
            lambda: table.page(1),
            lambda: table.page(1, values=False),
            lambda: table.delta(0),
        ]

    def test_conditions(self):
        for table in (self.hashed, self.sorted):
            table.remove((b"aa", ABSENT))
            table.remove((b"aa", ANY))
            self.answered(NO_SUCH_KEY, table.put, b"aa", b"x", 0)
            self.answered(NO_SUCH_KEY, table.remove, (b"aa", 0))
            first = table.put(b"aa", b"1", ABSENT)
            second = table.put(b"aa", b"2", first)
            for wrong in (ABSENT, first, second + 1):
                self.answered(BAD_VERSION, table.put, b"aa", b"x", wrong)
                self.answered(BAD_VERSION, table.remove, (b"aa", wrong))
            self.assertEqual(table.get(b"zz", b"aa"), [(b"zz", b"", ABSENT), (b"aa", b"2", second)])
            table.remove((b"aa", second))
            self.answered(NO_SUCH_KEY, table.put, b"aa", b"x", second)
            third, fourth = table.put(b"aa", b"3"), table.put(b"aa", b"")
            self.assertTrue(0 <= first < second < third < fourth)
            self.assertEqual(table.get(b"aa"), [(b"aa", b"", fourth)])
            table.remove((b"aa", ANY))
            self.assertEqual(table.get(b"aa"), [(b"aa", b"", ABSENT)])
        self.sorted.put(b"aa", b"")
        self.answered(BAD_VERSION, self.sorted.put, b"aa", b"x", self.hashed.put(b"aa", b""))

    def test_batches_are_atomic_and_pipelines_keep_their_order(self):
        for table, key_length in ((self.hashed, 0), (self.sorted, 2)):
            self.assertEqual(table.update([(b"bb", b"1", ANY), (b"aa", b"2", ABSENT), (b"bb", b"3", ANY)]), [0, 1, 2])
            self.answered(BAD_VERSION, table.update, [(b"cc", b"x", ANY), (b"aa", b"x", 0)])
            self.answered(NO_SUCH_KEY, table.remove, (b"aa", 1), (b"cc", 1))
            self.assertEqual(table.update([]), [])
            self.assertEqual(table.page(9)[0], [(b"aa", b"2", 1), (b"bb", b"3", 2)])
            self.assertEqual(table.info(), (0, 3, 2, key_length))
            # Each request names a cold key, and the version that the request before it will get.
            chain = [[(struct.pack(">H", n), b"", ABSENT), (b"bb", b"", n)] for n in range(2, 1000, 2)]
            self.connection.socket.sendall(b"".join(map(table.update_frame, chain)))
            self.assertEqual([version for _ in chain for version in table.versions()], list(range(3, 1001)))

    def test_deltas_and_the_expected_length(self):
        table, nothing = self.hashed, ([], False, True, 0)
        self.assertEqual(table.delta(0), nothing)
        table.update([(key, b"1", ANY) for key in (b"d", b"c", b"b", b"a")], length=0)
        table.put(b"d", b"2" * 5000)
        table.remove((b"b", ANY), length=5)
        self.assertEqual(table.delta(0, 2), ([(b"c", b"1", 1), (b"a", b"1", 3)], False, False, 4))
        self.assertEqual(table.delta(4), ([(b"d", b"2" * 5000, 4)], False, True, 6))
        self.assertEqual(table.delta(5), ([], False, True, 6))
        self.assertEqual(table.delta(6), nothing)
        self.illegal("beyond the table's length of 6", table.delta, 7)
        self.assertIn(b"readTableEntriesDelta", self.answered(raw.OPERATION_UNSUPPORTED, self.sorted.delta, 0))
        mismatch = table.head + struct.pack(">qHq", 6, 0, 5)
        self.assertEqual(self.answered(raw.SEGMENT_IS_TRUNCATED, table.update, [(b"a", b"", ANY)], 5), mismatch)
        self.assertEqual(self.answered(raw.SEGMENT_IS_TRUNCATED, table.remove, (b"a", ANY), length=5), mismatch)

    def test_iteration(self):
        keys = [b"\0\0", b"\0\xff", b"\x7f\0", b"\x80\0", b"\xff\xfe", b"\xff\xff"]
        for table in (self.hashed, self.sorted):
            table.update([(key, key, ANY) for key in [*keys, b"zz"]])
            table.remove((b"zz", ANY))
        entries = [(key, key, version) for version, key in enumerate(keys)]
        self.assertEqual(self.sorted.page(9, b"ignored", (keys[0], keys[5])), (entries, b""))
        self.assertEqual(self.sorted.page(9, ends=(keys[1], keys[3]))[0], entries[1:4])
        self.assertEqual(self.sorted.page(0, ends=(b"aa", keys[5]), values=False)[0], [(keys[2], 2)])
        self.assertEqual(self.sorted.page(9, ends=(keys[3], keys[1]))[0], [])
        self.assertEqual(self.hashed.entries(1), entries)
        found, token = self.hashed.page(2, values=False)
        self.assertEqual(found, [(keys[0], 0), (keys[1], 1)])
        self.hashed.remove((keys[1], ANY))
        self.assertEqual(self.hashed.entries(3, token), entries[2:])
        self.illegal("no key ranges", self.hashed.page, 1, ends=(b"a", b"b"))
        self.illegal("token", self.hashed.page, 1, b"\0foreign")
        self.illegal("range has 1 bytes", self.sorted.page, 1, ends=(b"a", b"bb"))

    def test_limits(self):
        table, longest = self.hashed, b"k" * 8192
        for size in (4096, 4097, 1, VALUE_MAX):
            version = table.put(longest, b"v" * size)
            self.assertEqual(table.get(longest), [(longest, b"v" * size, version)])
        self.assertEqual(len(table.get(*[longest] * 15)), 15)
        self.illegal("fewer keys", table.get, *[longest] * 16)
        table.update([(b"%d" % n, bytes(VALUE_MAX), ANY) for n in range(16)])
        self.assertEqual((len(table.page(99)[0]), len(table.delta(0, 99)[0])), (3, 3), "pages end near 2 MiB")
        self.illegal("a value has", table.put, b"k", bytes(VALUE_MAX + 1))
        self.illegal("-2 is not a key version", table.put, b"k", b"", -2)
        self.assertEqual(len(table.update([(b"%d" % n, b"", ANY) for n in range(16384)])), 16384)
        self.illegal("at most 16384 keys", table.get, *[b"k"] * 16385)
        for target, key in ((table, b""), (table, longest + b"k"), (self.sorted, b"a"), (self.sorted, b"abc")):
            self.illegal(f"a key has {len(key)} bytes", target.put, key, b"")
            self.illegal(f"a key has {len(key)} bytes", target.get, key)
            self.illegal(f"a key has {len(key)} bytes", target.remove, (key, ANY))
        for length in (-1, 257):
            self.illegal("key length", Table(self.connection, "t").create, length)
        self.assertEqual(Table(self.connection, "t").create(256).info(), (0, 0, 0, 256))

    def test_life_of_a_table(self):
        table = self.hashed
        self.answered(raw.SEGMENT_ALREADY_EXISTS, table.create, 4)
        self.answered(raw.OPERATION_UNSUPPORTED, self.sorted.delete, True)
        version = table.put(b"aa", b"old")
        self.answered(NOT_EMPTY, table.delete, True)
        self.connection.seal(table.name)
        self.answered(raw.SEGMENT_IS_SEALED, table.put, b"aa", b"")
        self.answered(raw.SEGMENT_IS_SEALED, table.remove, (b"aa", ANY))
        self.assertEqual(table.entries(), [(b"aa", b"old", version)])
        table.delete()
        for use in self.every_use(table):
            self.answered(raw.NO_SUCH_SEGMENT, use)
        self.assertEqual(self.answered(raw.NO_SUCH_SEGMENT, table.update, [], 7)[-8:], struct.pack(">q", 7))
        self.assertEqual(table.create().entries(), [])
        self.answered(NO_SUCH_KEY, table.put, b"aa", b"", version)
        table.remove((b"aa", table.put(b"aa", b"new")))
        table.delete(True)

    def merge(self, kind, target, source):
        sources = raw.utf(source) if kind == MERGE else list_of([raw.utf(source)])
        self.connection.send(kind, struct.pack(">q", 1) + raw.utf(target) + sources + raw.utf(""))
        self.connection.receive(kind + 1)

    def test_tables_streams_and_internal_segments_stay_apart(self):
        self.hashed.put(b"k", b"v")
        self.assertFalse(self.connection.create(self.hashed.name))
        self.connection.create("stream")
        for use in self.every_use(Table(self.connection, "stream")):
            self.illegal("not a table", use)
        for name, why in ((self.hashed.name, "is a table"), ("#internal table-changes", "not a valid segment name")):
            self.illegal(why, self.connection.set_up, name, bytes(16))
            self.illegal(why, self.connection.read, name, 0)
            self.illegal(why, self.connection.truncate, name, 0)
            self.illegal(why, self.connection.delete, name)
            for kind in (MERGE, MERGE_BATCH):
                self.illegal(why, self.merge, kind, name, "stream")
                self.illegal(why, self.merge, kind, "stream", name)
        self.illegal("valid segment name", self.connection.seal, "#internal table-changes")
        self.illegal("valid segment name", self.connection.set_attribute, "#internal table-changes", bytes(16), 9, 1)
        self.assertEqual(self.hashed.put(b"k", b"w", 0), 1)


if __name__ == "__main__":
    unittest.main()
