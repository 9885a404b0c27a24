# SPDX-License-Identifier: Apache-2.0
"""Keys CSV and TSV files by a column. Python's csv module writes the files."""

import csv
import io
import json
import random
import unittest
from pathlib import Path

from lib.shell_user import ShellTest

KEYS = ("ann", "Ann Lee", "Lee, Ann", 'the "boss"', "two\nlines", "a\tb;c|d", "Zoë", "")


class CsvTest(ShellTest):
    SEGMENTS = 64

    def stored(self, stream="s/t"):
        return [json.loads(line) for line in self.lines("read", stream, "--output", "json")]

    def payloads(self):
        return sorted(event["payload"] for event in self.stored())

    def write_text(self, text, *options):
        return self.cli("write", "s/t", *options, stdin=text.encode())

    def test_a_cell_has_the_segment_of_its_text_in_every_dialect(self):
        for number, key in enumerate(KEYS):
            self.lines("write", "s/t", "--key", key, stdin=b"%d" % number)
        segments = {KEYS[int(event["payload"])]: event["segment"] for event in self.stored()}
        self.assertGreater(len(set(segments.values())), len(KEYS) / 2)
        dice = random.Random(1)
        for number, (separator, ending, quoting, start, options) in enumerate(
            (
                (",", "\n", csv.QUOTE_MINIMAL, "", ("--key-column", "customer")),
                (",", "\r\n", csv.QUOTE_ALL, "\ufeff", ("--key-column", "Customer")),
                ("\t", "\n", csv.QUOTE_MINIMAL, "", ("--key-column", "2", "--header")),
                (";", "\r\n", csv.QUOTE_MINIMAL, "\ufeffsep=;\r\n;;\r\n", ("--key-column", "customer")),
                (":", "\n", csv.QUOTE_MINIMAL, "\n", ("--key-column", "customer", "--separator", ":")),
            )
        ):
            with self.subTest(options=options):
                rows = [[dice.choice(KEYS), dice.choice(KEYS), str(place)] for place in range(60)]
                text, stream = io.StringIO(), f"s/table{number}"
                writer = csv.writer(text, delimiter=separator, lineterminator=ending, quoting=quoting)
                writer.writerows([["note", "customer", "place"], *rows])
                self.lines("stream", "create", stream, "--segments", str(self.SEGMENTS))
                done = self.done(self.cli("write", stream, *options, stdin=(start + text.getvalue() + ending).encode()))
                self.assertEqual(done.err, "acknowledged 60 events\n")
                found = []
                for event in self.stored(stream):
                    (row,) = csv.reader(io.StringIO(event["payload"], newline=""), delimiter=separator)
                    self.assertEqual(event["segment"], segments[row[1]], row)
                    found.append(row)
                self.assertEqual(sorted(found, key=lambda row: row[1]), sorted(rows, key=lambda row: row[1]))

    def test_a_failed_write_resumes_with_its_header(self):
        table = 'n,who\n1,"a\nb"\n2\n3,c\n4,d,e\n'
        failed = self.write_text(table, "--key-column", "who")
        self.refused(failed, 1, "row 3 has 1 cell, and so lacks the column 2", "rows 1 to 2 are stored", "--skip 2")
        resumed = self.done(self.write_text(table, "--key-column", "who", "--skip", "3"))
        self.assertIn("the first row has 2 cells, unlike 1 row from row 5 on", resumed.err)
        self.assertEqual(self.payloads(), ['1,"a\nb"', "3,c", "4,d,e"])

    def test_unclear_tables_are_refused(self):
        for text, column, reason in (
            ("Sales\nn,who\n", "who", "lacks the column 'who'. It has 'Sales'"),
            ("who,who\n", "who", "twice"),
            ("a;1,5\n", "1", "choose one with --separator"),
            ('a,"5 inch\nb,c\n', "1", "row 1 opens a quote that does not close"),
            ('a\t"5 inch\nb\t"6 inch\n', "1", "row 1 opens a quote that does not close"),
            ('a\t"Heroes\nb\tx\nc\tvinyl 12"\n', "1", "row 1 opens a quote that does not close"),
            ("a,1\rb,2\r", "1", "carriage return"),
        ):
            self.refused(self.write_text(text, "--key-column", column), 1, reason)
        for options in (("0",), ("1", "--separator", "ab"), ("1", "--framing", "length"), ("1", "--schema")):
            self.refused(self.write_text("a\n", "--key-column", *options), 2)
        self.assertEqual(self.stored(), [])

    def test_key_field_remarks_only_on_a_table_that_it_misreads(self):
        for text, field, is_misread in (
            ("ann,5\nann,6\n", "1", True),
            ("5;ann\n6;ann\n7;bob\n", "2", True),
            ("ann\t1\n" * 500 + "Ann Lee\t2\n", "2", True),
            ("ann\t1\nbob\t2\nann\t3\n", "1", False),
            ("2026-12-18 10:00:00,123 ann in\n2026-12-18 10:00:00,456 bob out\n", "2", False),
            ("ann a,b\nbob c,d\ncy e,f\n", "1", False),
        ):
            said = self.done(self.write_text(text, "--key-field", field)).err
            self.assertEqual(said.count(f"use --key-column {field}\n"), is_misread, (text[:40], said))
        Path(self.path("t.csv")).write_text("Ann Lee,5\nAnn Roe,6\n")
        self.assertIn("--key-column 1", self.done(self.cli("write", "s/t", self.path("t.csv"), "--key-field", "1")).err)


if __name__ == "__main__":
    unittest.main()
