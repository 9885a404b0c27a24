# SPDX-License-Identifier: Apache-2.0
"""Runs the bookie conformance suite (real_bookies.cc) on Apache's bookies, and kills them when the suite asks."""

import os
import re
import signal
import subprocess
import unittest

from lib.bookies import CAN_RUN, Ensemble
from lib.harness import PATIENCE_S, SystemTest, wait_for

from local_cluster import apache

REAL_BOOKIES = os.environ.get("REAL_BOOKIES")


@unittest.skipUnless(CAN_RUN, "needs Java and Maven")
class BookiesTest(SystemTest):
    def test_apaches_bookies_do_what_the_suite_says(self):
        ensemble = Ensemble(self.path("ensemble"))
        self.addCleanup(ensemble.close)
        ensemble.start()

        def kill_and_start(name):
            ensemble.bookies[name].stop()
            ensemble.start_bookie(name)

        commands = {
            "kill_and_start": kill_and_start,
            "make_read_only": lambda name: ensemble.set_read_only(name, True),
            "make_writable": lambda name: ensemble.set_read_only(name, False),
        }
        answers_in, answers_out = os.pipe()
        commands_in, commands_out = os.pipe()
        environment = {
            **os.environ,
            "BOOKIES_ZOOKEEPER": ensemble.zookeeper_at,
            "BOOKIES_CONTROL": f"{answers_in},{commands_out}",
        }
        with open(self.path("suite.log"), "w+") as log:
            with subprocess.Popen(
                [REAL_BOOKIES, "--gtest_brief=1"],
                stdout=log,
                stderr=log,
                env=environment,
                pass_fds=(answers_in, commands_out),
            ) as suite:
                os.close(answers_in)
                os.close(commands_out)
                with os.fdopen(commands_in) as lines:
                    for line in lines:
                        command, name = line.split()
                        commands[command](name)
                        os.write(answers_out, b"ok\n")
                os.close(answers_out)
            log.seek(0)
            said = log.read()
            self.assertEqual(suite.returncode, 0, said[-5000:])
            self.assertIn("[  PASSED  ]", said)
            self.assertNotIn("SKIPPED", said)

    def test_a_bookie_that_cannot_register_ends_and_a_later_start_succeeds(self):
        ensemble = Ensemble(self.path("ensemble"), count=1)
        self.addCleanup(ensemble.close)
        ensemble.start_zookeeper()
        ensemble.shell("initnewcluster")
        ((name, bookie),) = ensemble.bookies.items()

        def ask_zookeeper(verb):
            client = [*apache.java(128), "org.apache.zookeeper.ZooKeeperMain", "-server", ensemble.zookeeper_at]
            subprocess.run([*client, verb, f"/ledgers/available/{name}"], capture_output=True, check=True)

        # This stands for the registration of a killed process, whose session has not expired yet.
        ask_zookeeper("create")
        bookie.launch()
        wait_for(lambda: bookie.process.poll() is not None or apache.BOOKIE_READY in bookie.log(), "the start to end")
        self.assertIn("Couldn't register bookie", bookie.log())
        self.assertNotIn(apache.BOOKIE_READY, bookie.log())
        self.assertNotEqual(bookie.process.returncode, 0)

        ask_zookeeper("delete")
        ensemble.wait_for_bookie(name)
        ask_zookeeper("stat")


class StartScriptTest(SystemTest):
    """A shell stands for the bookie: it prints the given lines, and ends with its standard input."""

    def start(self, *lines, log):
        command = [apache.PROJECT / "bookie.sh", "sh", "-c", 'printf "%s\\n" "$@" && exec cat', "sh", *lines]
        return self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, text=True))

    def test_each_kind_of_failed_start_ends_the_process(self):
        started_in_4_17 = "Started component bookie-server"
        started_in_4_18 = "Started component {component=bookie-server}"
        for sign, *false_report in (
            ("Closed RequestProcessor", started_in_4_17),
            ("Failed to start Component: bookie-server", started_in_4_17),
            ("Closed RequestProcessor {}", started_in_4_18),
            ("Failed to start component {component=bookie-server}", started_in_4_18),
            ('Exception in thread "main" java.lang.IllegalStateException',),
        ):
            with self.subTest(sign):
                bookie = self.start(sign, *false_report, log=subprocess.PIPE)
                self.assertEqual(bookie.wait(PATIENCE_S), -signal.SIGTERM)
                self.assertRegex(
                    bookie.stdout.read(), rf"\A{re.escape(sign)}\nbookie.sh: the bookie failed to start.*\n\Z"
                )

    def test_a_full_disk_does_not_end_the_watch(self):
        with open("/dev/full", "w") as full:
            bookie = self.start("Closed RequestProcessor", apache.BOOKIE_READY, log=full)
        self.assertEqual(bookie.wait(PATIENCE_S), -signal.SIGTERM)

    def test_a_good_start_keeps_its_process_and_its_log(self):
        bookie = self.start(apache.BOOKIE_READY, "Closed RequestProcessor", log=subprocess.PIPE)
        log, _ = bookie.communicate(" a\\b", timeout=PATIENCE_S)
        self.assertEqual((bookie.returncode, log), (0, f"{apache.BOOKIE_READY}\nClosed RequestProcessor\n a\\b\n"))


if __name__ == "__main__":
    unittest.main()
