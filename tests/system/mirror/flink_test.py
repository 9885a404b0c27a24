# SPDX-License-Identifier: Apache-2.0
"""A Flink job stops with a savepoint on one server, and goes on in the copies on another."""

import unittest

from lib.flink_case import RESTORE, FlinkCase


class SavepointTest(FlinkCase):
    def test_a_savepoint_is_valid_in_the_copies(self):
        lines = self.lines()
        job = self.start(lines)
        self.write_through_scales(lines, 4, 2)
        lines.check(job)
        savepoint = job.savepoint(stop=True)
        self.write_through_scales(lines, 3)

        source = lines.controller
        lines.controller = lines.options["controller"] = self.server().controller
        lines.cli("mirror", "--from", source, "--streams", f"{lines.scope}/*", "--finish")
        job = self.start(lines, {RESTORE: savepoint})
        self.write_through_scales(lines, 5)
        lines.check(job)

    def test_a_savepoint_beyond_the_copies_is_refused_after_they_have_grown(self):
        lines = self.lines()
        source, target = lines.controller, self.server().controller
        lines.write(100)
        lines.controller = target
        lines.cli("mirror", "--from", source, "--streams", f"{lines.scope}/*", "--finish")
        lines.controller = source
        lines.write(100)
        job = self.start(lines)
        lines.check(job)
        savepoint = job.savepoint(stop=True)

        lines.controller = lines.options["controller"] = target
        lines.write(1000)
        self.assertRegex(self.start(lines, {RESTORE: savepoint}).failure(), "earlier history")


if __name__ == "__main__":
    unittest.main()
