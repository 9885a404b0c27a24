# SPDX-License-Identifier: Apache-2.0
"""The examples for bookmarks give exact results under kill -9 and SIGSTOP."""

import json
import unittest

from lib.enrichers import EXAMPLES, EnricherCases
from lib.harness import run
from lib.nodes import ClusterCase


class CppTest(EnricherCases, ClusterCase):
    def command(self, controller):
        return [f"{EXAMPLES}/millrace_enricher", controller, "shop"]


class CppGroupTest(EnricherCases, ClusterCase):
    IN_GROUP = True

    def command(self, controller):
        return [f"{EXAMPLES}/millrace_group_enricher", controller, "shop"]

    def test_commands_neither_take_nor_repeat_the_events_of_killed_readers(self):
        pipeline = self.pipeline(self.server("--containers", "2").controller)
        read = ("read", "shop/orders", "--group", "enricher")
        reset = ("group", "reset", "shop/enricher", "--to", "current")
        for instance in pipeline.instances:
            instance.kill()
            instance.wait()
        self.refused(run(*reset, controller=pipeline.controller), 1, "millrace group remove-reader shop/enricher")
        for reader in json.loads(pipeline.cli("group", "describe", "shop/enricher", "--output", "json"))["readers"]:
            pipeline.cli("group", "remove-reader", "shop/enricher", reader["name"])
        pipeline.cli(*reset)
        self.refused(run(*read, controller=pipeline.controller), 1, "millrace group unmark shop/enricher")
        pipeline.finish()
        pipeline.cli("group", "unmark", "shop/enricher")
        self.assertEqual(pipeline.cli(*read), b"")


if __name__ == "__main__":
    unittest.main()
