# SPDX-License-Identifier: Apache-2.0
"""Runs scripts/cluster.sh and scripts/quickstart.sh --cluster as users do."""

import json
import os
import re
import signal
import socket
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.bookies import CAN_RUN, HAS_ZOOKEEPER
from lib.harness import MILLRACE, Result, SystemTest, run, wait_for

SCRIPTS = ROOT / "scripts"
# The path is relative and has a blank.
CLUSTER = "my cluster"
SHORT_WAITS = ("--zookeeper-session-seconds", "4", "--rebalance-after-seconds", "1")


@unittest.skipUnless(HAS_ZOOKEEPER, "needs Debian's package zookeeper")
class ClusterScriptTest(SystemTest):
    def setUp(self) -> None:
        super().setUp()
        # Only Apache's bookies may cause a download.
        self.variables = {"BOOKIES_BUILD": self.path("downloads")}

    def script(self, name: str, *arguments: str, **variables: str) -> Result:
        environment = {**os.environ, "MILLRACE": str(Path(MILLRACE).resolve()), **self.variables, **variables}
        # A server that kept one of the pipes open would block this call.
        done = subprocess.run(
            [str(SCRIPTS / name), *arguments], cwd=self.directory, env=environment, capture_output=True, text=True
        )
        return Result(done.returncode, done.stdout, done.stderr)

    def cluster(self, command: str, *arguments: str, **variables: str) -> Result:
        if command == "start":
            self.addCleanup(self.cluster, "stop")
        return self.script("cluster.sh", command, CLUSTER, *arguments, **variables)

    def running(self) -> dict[str, int]:
        rows = re.findall(r"^(\w+) +running +(\d+)", self.cluster("status").out, re.MULTILINE)
        return {name: int(pid) for name, pid in rows}

    def test_mistakes_get_a_message(self) -> None:
        self.refused(self.script("cluster.sh"), 2, "Usage")
        self.refused(self.script("cluster.sh", "start", "--containers", "4"), 2, "a directory must follow")
        self.refused(self.cluster("begin"), 2, "'begin' is not a command")
        self.refused(self.cluster("kill", "4"), 2, "1, 2 or 3")
        self.refused(self.cluster("status"), 1, "has no cluster")
        self.refused(self.cluster("start", MILLRACE="./absent"), 1, "not an executable")
        self.refused(self.cluster("start", "--no-such-option"), 1, "--no-such-option")
        self.refused(self.cluster("start", "--bind=127.0.0.2"), 1, "chooses --bind itself")
        self.refused(self.cluster("start", "--security", "yes"), 1, "takes 'on' or 'off'")
        self.refused(self.cluster("restart", "1"), 1, "Use 'start'")
        self.refused(self.cluster("status"), 3, "no node runs")

    def test_a_stale_pid_file_kills_nobody(self) -> None:
        self.refused(self.cluster("start", "--no-such-option"), 1)
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as stranger:
            Path(self.directory, CLUSTER, "node1.pid").write_text(f"{stranger.pid}\n")
            self.done(self.cluster("kill", "1"))
            self.done(self.cluster("stop"))
        self.assertEqual(stranger.returncode, 0)

    def start_with_one_event(self, *options: str, processes: int) -> str:
        """Returns the controllers."""
        started = self.done(self.cluster("start", *options, *SHORT_WAITS))
        (console,) = re.findall(r"the console is at (\S+)", started.err)
        self.assertIn(f"url={console}", Path(self.directory, CLUSTER, "node1.log").read_text())
        ready = started.out
        self.assertRegex(ready, r"\Aready controllers=127\.0\.0\.1:\d+(,127\.0\.0\.1:\d+){2}\n\Z")
        everything = self.running()
        self.assertEqual(len(everything), processes)
        self.assertEqual(self.done(self.cluster("start")).out, ready)
        self.refused(self.cluster("start", "--log-level", "debug"), 1, "other options")
        self.assertEqual(self.running(), everything)
        controllers: str = ready.strip().partition("=")[2]
        self.done(run("scope", "create", "a", controller=controllers))
        self.done(run("stream", "create", "a/b", controller=controllers))
        self.done(run("write", "a/b", stdin=b"one\n", controller=controllers))
        return controllers

    def write_stop_and_read(self, controllers: str) -> None:
        self.done(run("write", "a/b", stdin=b"two\n", controller=controllers))
        self.done(self.cluster("stop"))
        self.assertEqual(self.running(), {})
        self.assertEqual(self.done(self.cluster("start")).out, f"ready controllers={controllers}\n")
        self.assertEqual(self.done(run("read", "a/b", controller=controllers)).out, b"one\ntwo\n")

    def test_events_survive_kill_restart_and_stop(self) -> None:
        # A first start that fails does not choose the bookies.
        self.refused(self.cluster("start", "--bookkeeper", "--no-such-option"), 1)
        controllers = self.start_with_one_event(processes=4)
        self.refused(self.cluster("start", "--bookkeeper"), 1, "was made without --bookkeeper")
        for number in ("1", "2", "2"):
            self.done(self.cluster("kill", number))
        self.done(self.cluster("restart", "1"))
        self.assertEqual(self.running().keys(), {"zookeeper", "node1", "node3"})
        self.write_stop_and_read(controllers)
        self.assertFalse(Path(self.directory, "downloads").exists())

    def test_kafka_ports_stay_and_a_topic_survives_a_kill(self) -> None:
        ready = self.done(self.cluster("start", "--kafka", *SHORT_WAITS)).out
        ((controllers, brokers),) = re.findall(r"\Aready controllers=(\S+) kafka=(\S+)\n\Z", ready)
        self.assertEqual(re.findall(r"kafka=(\S+)", self.cluster("status").out), brokers.split(","))
        for broker in brokers.split(","):
            socket.create_connection(("127.0.0.1", int(broker.partition(":")[2]))).close()
        self.assertEqual(self.done(self.cluster("start")).out, ready)

        def cli(*arguments: str, stdin: bytes = b"") -> bytes:
            out: bytes = self.done(run(*arguments, "--timeout", "100", stdin=stdin, controller=controllers)).out
            return out

        cli("scope", "create", "a")
        cli("stream", "create", "a/b_c", "--partitions", "16")
        cli("write", "a/b_c", "--key-field", "1", stdin=b"".join(b"%d\n" % number for number in range(100)))
        self.done(self.cluster("kill", "1"))
        cli("stream", "update", "a/b_c", "--set", "max.message.bytes=5000")
        self.assertRegex(cli("stream", "list", "a", "--long"), rb" b_c +16 +100\n")

    def test_security_stays_on_with_other_options(self) -> None:
        started = self.done(self.cluster("start", "--security", "on", *SHORT_WAITS))
        controllers = started.out.strip().partition("=")[2]
        profile = str(Path(self.directory, CLUSTER, "secrets/admin.profile").resolve())
        self.assertIn(f"export MILLRACE_PROFILE='{profile}'", started.err)
        self.assertIn(f"= tls://{controllers.replace('127.0.0.1', 'localhost')}\n", Path(profile).read_text())
        self.done(run("scope", "create", "a", "--profile", profile))
        (port,) = re.findall(r"^zookeeper .*:(\d+)$", self.cluster("status").out, re.MULTILINE)
        place = ("--zookeeper", f"127.0.0.1:{port}/millrace", "--storage", "file:unused")
        self.refused(run("cluster", "save-metadata", *place), 1, "an access list protects it")
        self.refused(self.cluster("start", "--security=off"), 1, "other options")
        self.done(self.cluster("stop"))
        self.done(self.cluster("start", "--log-level", "debug", *SHORT_WAITS))
        self.done(self.cluster("status"))
        self.refused(run("scope", "list", "--timeout", "2", controller=controllers), 1)
        self.assertEqual(self.done(run("scope", "list", "--profile", profile, controller=controllers)).out, b"a\n")

    def fail_to_start_apaches_bookies(self) -> None:
        """Takes a bookie's port, so that the start fails after it has launched other servers."""
        self.refused(self.cluster("start", "--bookkeeper", "--no-such-option"), 1)
        (port,) = re.findall(r"^bookie2 .*:(\d+)$", self.cluster("status").out, re.MULTILINE)
        with socket.create_server(("127.0.0.1", int(port))):
            self.refused(self.cluster("start", "--bookkeeper"), 1, f"{port}: address in use")
        self.assertEqual(self.running(), {})
        # The clean-up kills bookie 1 at some point of its first start. This is the worst that it can leave.
        cookie = Path(self.directory, CLUSTER, "bookie1/journal/current/VERSION")
        cookie.parent.mkdir(parents=True, exist_ok=True)
        cookie.write_text("")

    @unittest.skipUnless(CAN_RUN, "needs Java and Maven")
    def test_apaches_bookies_and_a_directory_of_an_older_version(self) -> None:
        self.variables = {}
        self.fail_to_start_apaches_bookies()
        controllers = self.start_with_one_event("--bookkeeper", processes=7)
        # Older versions always ran Apache's bookies, and did not record that.
        path = Path(self.directory, CLUSTER, "cluster.json")
        state = json.loads(path.read_text())
        del state["bookkeeper"]
        path.write_text(json.dumps(state))

        # Bookie 3 ends without the script, so it must return. The cluster needs it as the second bookie.
        everything = self.running()
        os.kill(int(subprocess.check_output(["pgrep", "--parent", str(everything["bookie3"])])), signal.SIGKILL)
        self.done(self.cluster("kill", "2"))
        self.done(self.cluster("restart", "1"))
        log = Path(self.directory, CLUSTER, "bookie3.log")
        wait_for(lambda: log.read_text().count("Started component") == 2, "bookie 3 to return")
        self.assertEqual(everything.keys() - self.running().keys(), {"node2", "bookie2"})
        self.write_stop_and_read(controllers)

    def test_quick_start_with_a_file_from_windows(self) -> None:
        lines = [line for number in range(25) for line in (f"key{number % 7} größer {number}", "", "same", "same")]
        Path(self.directory, "my file").write_bytes("\r\n".join(lines).encode("utf-8-sig"))
        result = self.script("quickstart.sh", "--cluster", "my file", MILLRACE_ZOOKEEPER_SESSION_SECONDS="4")
        self.done(result)
        self.assertRegex(result.out, r"killed node\d\n")
        self.assertIn("100 of 100 lines, none lost, none doubled", result.out)
        self.assertIn("all in order", result.out)
        self.assertFalse(Path(self.directory, "downloads").exists())


if __name__ == "__main__":
    unittest.main()
