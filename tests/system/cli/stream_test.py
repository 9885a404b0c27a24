# SPDX-License-Identifier: Apache-2.0
"""Updates, truncates and inspects streams, and deletes scopes, from the command line."""

import json
import re
import unittest
from concurrent.futures import ThreadPoolExecutor

from lib.harness import SystemTest, run


class StreamTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.at = self.server("--scaling", "off").controller
        self.done(self.cli("scope", "create", "s"))
        self.done(self.cli("stream", "create", "s/t", "--segments", "4"))

    def cli(self, *arguments, stdin=b"", **environment):
        return run(*arguments, controller=self.at, stdin=stdin, environment=environment)

    def described(self):
        return json.loads(self.done(self.cli("stream", "describe", "s/t", "--output", "json")).out)

    def test_scopes_are_deleted_when_empty(self):
        self.refused(self.cli("scope", "delete", "s"), 1, "scope s is not empty")
        self.done(self.cli("stream", "seal", "s/t"))
        self.done(self.cli("stream", "delete", "s/t"))
        self.assertEqual(self.done(self.cli("scope", "delete", "s")).out, b"scope s deleted\n")
        self.refused(self.cli("scope", "delete", "s"), 1, "scope s does not exist")
        self.done(self.cli("scope", "create", "s"))
        self.assertEqual(
            json.loads(self.done(self.cli("scope", "delete", "s", "--output", "json")).out),
            {"scope": "s", "deleted": True},
        )
        self.refused(self.cli("scope", "delete", "a b"), 2, "a b")

    def test_one_flag_seals_and_deletes(self):
        self.refused(self.cli("stream", "delete", "s/t"), 1, "is not sealed", "add --seal")
        self.assertEqual(self.described()["state"], "active")
        self.assertEqual(self.done(self.cli("stream", "delete", "s/t", "--seal")).out, b"stream s/t deleted\n")
        self.refused(self.cli("stream", "delete", "s/t", "--seal"), 1, "s/t does not exist")
        for command in (("create", "s/t"), ("seal", "s/t"), ("delete", "s/t", "--seal")):
            self.done(self.cli("stream", *command))
        self.assertEqual(self.done(self.cli("stream", "list", "s")).out, b"")

    def test_configurations_change(self):
        self.refused(self.cli("stream", "update", "s/t"), 2, "nothing to change")
        self.refused(self.cli("stream", "update", "s/nothing", "--min-segments", "2"), 1, "s/nothing")
        self.refused(self.cli("stream", "update", "s/t", "--target-rate", "5"), 2, "--scaling")
        described = json.loads(
            self.done(
                self.cli(
                    "stream",
                    "update",
                    "s/t",
                    "--scaling",
                    "events",
                    "--target-rate",
                    "100",
                    "--retention",
                    "time",
                    "--keep-at-least",
                    "7d",
                    "--output",
                    "json",
                )
            ).out
        )
        self.assertEqual(described["scaling"], {"type": "events", "target_rate": 100, "scale_factor": 2})
        self.assertEqual(
            described["retention"], {"type": "time", "keep_at_least_ms": 604800000, "keep_at_most_ms": None}
        )
        self.assertEqual(described["min_segments"], 4)
        # Omitted options keep their values. A larger minimum adds segments.
        self.done(self.cli("stream", "update", "s/t", "--min-segments", "6"))
        now = self.described()
        self.assertEqual((now["scaling"], now["retention"]), (described["scaling"], described["retention"]))
        self.assertGreaterEqual(len(now["segments"]), 6)
        self.assertIn(
            "to be split at 100 events/s (scale factor 2), to keep at least 168h",
            self.done(self.cli("stream", "describe", "s/t")).out.decode(),
        )
        self.done(self.cli("stream", "seal", "s/t"))
        self.refused(self.cli("stream", "update", "s/t", "--min-segments", "2"), 1, "sealed")

    def test_an_update_changes_only_what_it_names(self):
        self.done(self.cli("stream", "scale", "s/t", "--split", "0.0"))
        by_hand = self.described()["segments"]
        self.done(self.cli("stream", "update", "s/t", "--retention", "7d"))
        changes = (("--keep-at-least", "8d"), ("--keep-at-most", "9d"), ("--writer-timeout", "5s"))
        with ThreadPoolExecutor() as pool:
            for result in pool.map(lambda change: self.cli("stream", "update", "s/t", *change), changes):
                self.done(result)
        now = self.described()
        kept = {"type": "time", "keep_at_least_ms": 8 * 86_400_000, "keep_at_most_ms": 9 * 86_400_000}
        self.assertEqual((now["segments"], now["retention"], now["writer_timeout_ms"]), (by_hand, kept, 5000))
        self.done(self.cli("stream", "update", "s/t", "--min-segments", "4"))
        self.assertEqual(len(self.described()["segments"]), 4)

    def test_a_unit_chooses_the_policy(self):
        self.done(self.cli("stream", "create", "s/u", "--retention", "7d", "--target-rate", "100events/s"))
        self.assertIn(
            b"100 events/s (scale factor 2), to keep at least 168h\n", self.cli("stream", "describe", "s/u").out
        )
        updated = self.done(self.cli("stream", "update", "s/t", "--keep-at-most", "1GiB", "--target-rate", "5MiB/s"))
        self.assertIn(b"5120 KiB/s (scale factor 2), to keep at least 0B and at most 1GiB\n", updated.out)
        # A script's unset variable must not create a stream without its policy.
        for option in ("--retention", "--target-rate"):
            self.refused(self.cli("stream", "create", "s/v", option, ""), 2, f"{option} ''")

    def scale(self, *options):
        """Returns the lower bounds of the new segments."""
        scaled = json.loads(self.done(self.cli("stream", "scale", "s/t", *options, "--output", "json")).out)
        return [segment["min_key"] for segment in scaled["segments"]]

    def test_segments_split_and_merge_without_ranges(self):
        self.assertEqual(self.scale("--split", "0.0"), [0, 0.125, 0.25, 0.5, 0.75])
        self.assertEqual(self.scale("--merge", "0.2,0.3"), [0, 0.125, 0.25, 0.5])
        self.assertEqual(self.scale("--segments", "4"), [0, 0.25, 0.5, 0.75])
        self.assertEqual(self.scale("--split", "0.1", "--into", "4"), [0, 0.25, 0.3125, 0.375, 0.4375, 0.5, 0.75])
        self.done(self.cli("stream", "seal", "s/t"))
        self.refused(self.cli("stream", "scale", "s/t", "--segments", "2"), 1, "is sealed; it cannot be scaled")

    def test_a_number_of_segments_lasts(self):
        for count in (2, 7):
            self.assertEqual(self.scale("--segments", str(count)), [n * (1 / count) for n in range(count)])
            segments = self.described()["segments"]
            self.done(self.cli("stream", "update", "s/t", "--writer-timeout", str(count)))
            self.scale("--segments", str(count))
            self.assertEqual(self.described()["segments"], segments)

    def test_the_advice_of_a_refused_scale_works(self):
        def follow_advice(*options):
            refusal = self.cli("stream", "scale", "s/t", *options)
            self.refused(refusal, 1, "but the stream's minimum is")
            self.done(self.cli(*re.search("'millrace (.*?)'", refusal.err)[1].split()))

        follow_advice("--merge", "0.0,0.1")
        self.assertEqual(len(self.described()["segments"]), 3)
        refusal = self.cli("stream", "scale", "s/t", "--seal", "1.4,1.6", "--ranges", "0-0.333333,0.666667-1")
        self.refused(refusal, 1, "which are")
        self.assertEqual(self.scale("--seal", "1.4,1.6", "--ranges", refusal.err.split()[-1]), [0, 1 / 3, 2 / 3])
        # A stream with a scaling policy keeps its minimum.
        self.done(self.cli("stream", "update", "s/t", "--scaling", "events", "--target-rate", "1000"))
        follow_advice("--segments", "2")
        self.assertEqual(self.scale("--segments", "4"), [0, 0.25, 0.5, 0.75])
        self.assertEqual(self.described()["min_segments"], 2)

    def test_streams_are_truncated(self):
        self.done(self.cli("write", "s/t", "--key", "k", stdin=b"one\ntwo\nthree\n"))
        self.done(self.cli("read", "s/t", "--count", "2", "--save-position", self.path("here")))
        cut = self.done(self.cli("stream", "truncate", "s/t", "--at", "@" + self.path("here")))
        self.assertRegex(cut.out, b"^stream s/t truncated, begins at s/t:")
        self.assertEqual(self.done(self.cli("read", "s/t")).out, b"three\n")
        self.assertEqual(sorted(s["start_offset"] for s in self.described()["segments"]), [0, 0, 0, 2 * 8 + 6])
        self.assertRegex(self.done(self.cli("stream", "describe", "s/t")).out.decode(), r"START +LENGTH")
        # Repeating a truncation succeeds, but truncating at an earlier position fails.
        self.done(self.cli("stream", "truncate", "s/t", "--at", "@" + self.path("here")))
        before = "s/t:" + ",".join(f"0.{n}@0" for n in range(4))
        self.refused(self.cli("stream", "truncate", "s/t", "--at", before), 1, "the position is before its head")
        head = json.loads(self.done(self.cli("stream", "truncate", "s/t", "--at", "tail", "--output", "json")).out)[
            "head"
        ]
        self.assertEqual(self.done(self.cli("read", "s/t")).out, b"")
        self.done(self.cli("write", "s/t", "--key", "k", stdin=b"four\n"))
        self.assertEqual(self.done(self.cli("read", "s/t", "--from", head)).out, b"four\n")
        # A reader before the new head continues at the head, and fails at its end.
        result = self.cli("read", "s/t", "--from", before)
        self.assertEqual(result.out, b"four\n")
        self.refused(result, 1, "continuing at the oldest remaining event")

        self.refused(self.cli("stream", "truncate", "s/t"), 2, "--at")
        self.refused(self.cli("stream", "truncate", "s/t", "--at", "nowhere"), 2, "--at", "nowhere")
        self.refused(self.cli("stream", "truncate", "s/t", "--at", "s/t:7.7@0"), 1, "s/t")
        self.refused(self.cli("stream", "truncate", "s/nothing", "--at", "tail"), 1, "s/nothing")

    def test_a_position_in_the_middle_of_a_merge(self):
        """A position in which a reader waits for the other segment of a merge is valid for truncation too."""
        self.done(self.cli("write", "s/t", "--key-field", "1", stdin=b"".join(b"%d old\n" % n for n in range(200))))
        lengths = {s["id"]: s["length"] for s in self.described()["segments"]}
        self.done(self.cli("stream", "scale", "s/t", "--seal", "0,1", "--ranges", "0-0.125,0.125-0.5"))
        self.done(self.cli("write", "s/t", "--key-field", "1", stdin=b"".join(b"%d new\n" % n for n in range(200))))
        # 0.0 is finished, so the reader has also read its successor 1.4. Segment 1.5 still waits for 0.1.
        lengths |= {s["id"]: s["length"] for s in self.described()["segments"]}
        waiting = f"s/t:0.0@{lengths[0]},0.1@0,0.2@0,0.3@0,1.4@{lengths[(1 << 32) + 4]}"
        left = self.done(self.cli("read", "s/t", "--from", waiting)).out.splitlines()
        self.assertLess(len(left), 400)
        self.done(self.cli("stream", "truncate", "s/t", "--at", waiting))
        self.assertEqual(sorted(self.done(self.cli("read", "s/t")).out.splitlines()), sorted(left))
        # So is every other position at which a reader stops.
        while len(left) > 40:
            self.done(self.cli("read", "s/t", "--count", "40", "--save-position", self.path("here")))
            self.done(self.cli("stream", "truncate", "s/t", "--at", "@" + self.path("here")))
            now = self.done(self.cli("read", "s/t")).out.splitlines()
            self.assertEqual(len(now), len(left) - 40)
            left = now

    def test_epochs_are_shown(self):
        self.done(self.cli("stream", "scale", "s/t", "--seal", "0", "--ranges", "0-0.125,0.125-0.25"))
        self.done(self.cli("stream", "scale", "s/t", "--seal", "2,3", "--ranges", "0.5-1"))
        shown = json.loads(self.done(self.cli("stream", "epochs", "s/t", "--output", "json")).out)
        self.assertEqual((shown["scope"], shown["stream"], shown["state"]), ("s", "t", "active"))
        self.assertEqual([epoch["epoch"] for epoch in shown["epochs"]], [0, 1, 2])
        self.assertEqual(
            [[(s["min_key"], s["max_key"]) for s in epoch["segments"]] for epoch in shown["epochs"]],
            [
                [(0, 0.25), (0.25, 0.5), (0.5, 0.75), (0.75, 1)],
                [(0, 0.125), (0.125, 0.25), (0.25, 0.5), (0.5, 0.75), (0.75, 1)],
                [(0, 0.125), (0.125, 0.25), (0.25, 0.5), (0.5, 1)],
            ],
        )
        only = json.loads(self.done(self.cli("stream", "epochs", "s/t", "--last", "1", "--output", "json")).out)
        self.assertEqual(only["epochs"], shown["epochs"][2:])

        # Box-drawing characters only where the locale has them.
        picture = self.done(self.cli("stream", "epochs", "s/t", LC_ALL="C.UTF-8")).out.decode()
        self.assertTrue(picture.startswith("s/t: active, epoch 2\n"), picture)
        self.assertIn("├", picture)
        self.assertTrue(self.done(self.cli("stream", "epochs", "s/t", LC_ALL="C")).out.isascii())
        narrow = self.done(self.cli("stream", "epochs", "s/t", LC_ALL="C", COLUMNS="20", LINES="10")).out.decode()
        self.assertTrue(all(len(line) <= 20 for line in narrow.splitlines()[1:-2]), narrow)
        self.assertIn("2 older epochs are left out", narrow)
        self.refused(self.cli("stream", "epochs", "s/nothing"), 1, "s/nothing")

    def test_the_version(self):
        plain = self.done(run("version")).out.decode()
        self.assertRegex(
            plain,
            r"^millrace \d+\.\d+\.\d+( \(commit [0-9a-f]+(-dirty)?\))?\n"
            r"wire protocol 5 to \d+, controller protocol Pravega 0\.13\n$",
        )
        version = json.loads(self.done(run("version", "--output", "json")).out)
        self.assertEqual(set(version), {"version", "commit", "wire_protocol", "controller_protocol"})
        self.assertIn(version["version"], plain)


if __name__ == "__main__":
    unittest.main()
