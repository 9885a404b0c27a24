# SPDX-License-Identifier: Apache-2.0
"""Our connector among other people's programs: Flink's own suites, Maven, and a distribution of Flink 2.3 from PyPI.

The cases download much and take long.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import types
import unittest
import zipfile
from pathlib import Path
from xml.etree import ElementTree

from lib import ROOT, flink
from lib.bookies import Ensemble
from lib.harness import MILLRACE, PATIENCE_S, SystemTest, reserve_port, wait_for
from lib.nodes import needs_zookeeper

VERSION = "2.3.0"
SUITES = Path(__file__).parent / "flink_connector/suites"
DOWNLOADS = ROOT / "build/connectors/downloads"
PAGE = (ROOT / "docs/use/flink.md").read_text().split("\n## On a cluster\n")[1].split("\n## ")[0]


def must_run(*command, seconds=10 * PATIENCE_S, **options):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, **options)
    if done.returncode != 0:
        raise AssertionError(f"{command} ended with {done.returncode}: {done.stdout[-8000:]} {done.stderr[-4000:]}")
    return done.stdout


class OutsideTest(SystemTest):
    def test_the_suites_of_flink_pass(self):
        libraries = DOWNLOADS / "suites"
        shutil.rmtree(libraries, ignore_errors=True)
        copy = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
        must_run("mvn", "-B", "-q", "-f", SUITES, copy, f"-DoutputDirectory={libraries}")
        environment = {"CLASSPATH": f"{libraries}/*", "JAVA_TOOL_OPTIONS": f"-Djava.io.tmpdir={self.directory}"}
        command = (flink.SCRIPT, "run", SUITES / "Suites.java", self.server().controller)
        self.assertIn("18 of 18 passed", must_run(*command, env=os.environ | flink.SHORT_RUN | environment))

    def test_the_coordinates_of_the_page_bring_only_the_jar(self):
        repository = Path(self.path("repository"))
        coordinates = must_run(flink.SCRIPT, "install", f"-DlocalRepositoryPath={repository}").strip()
        self.assertIn(f"`{coordinates}`", PAGE)
        group, artifact, version = coordinates.split(":")
        stem = repository.joinpath(*group.split("."), artifact, version, f"{artifact}-{version}")
        self.assertEqual(ElementTree.parse(f"{stem}.pom").findall(".//{*}dependency"), [])
        with zipfile.ZipFile(f"{stem}.jar") as jar:
            classes = [name for name in jar.namelist() if name.endswith(".class")]
        self.assertIn("io/millrace/flink/MillraceSource.class", classes)
        self.assertEqual([name for name in classes if not name.startswith("io/millrace/flink/")], [])

    def distribution(self, settings):
        """One package has the jars, and the other has the scripts."""
        wheels = DOWNLOADS / VERSION
        if len(list(wheels.glob("*.whl"))) != 2:
            # Flink has no wheel for the tests' Python, and no Python code of it runs.
            must_run("/usr/bin/python3", "-m", "venv", self.path("venv"))
            packages = (f"{name}=={VERSION}" for name in ("apache-flink", "apache-flink-libraries"))
            must_run(self.path("venv/bin/pip"), "wheel", "--no-deps", "--wheel-dir", wheels, *packages)
        for wheel in wheels.glob("*.whl"):
            with zipfile.ZipFile(wheel) as files:
                files.extractall(
                    self.directory, [name for name in files.namelist() if re.match("pyflink/(bin|conf|lib)/", name)]
                )
        home = Path(self.path("pyflink"))
        for script in home.glob("bin/*"):
            script.chmod(0o755)
        (home / "log").mkdir()
        with (home / "conf/config.yaml").open("r+") as config:
            opens = re.search(r"^ +all: (.*)$", config.read(), re.MULTILINE)[1]
            config.seek(0)
            config.truncate()
            config.writelines(f"{name}: {value}\n" for name, value in (settings | {"env.java.opts.all": opens}).items())
        return home

    def launch(self, script, environment):
        def end():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

        with open(self.path(f"{script.stem}.log"), "ab") as log:
            process = subprocess.Popen(
                [script, "start-foreground"], env=environment, stdout=log, stderr=log, start_new_session=True
            )
        self.addCleanup(lambda: process.returncode is None and end())
        return end

    @needs_zookeeper
    def test_the_job_of_the_page_outlasts_kills_in_a_distribution(self):
        server = self.server()
        zookeeper = self.enterContext(contextlib.closing(Ensemble(self.path("zookeeper"), count=0))).start()
        port = reserve_port()
        hosts = ("jobmanager.rpc.address", "jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host")
        home = self.distribution(
            dict.fromkeys((*hosts, "rest.address", "rest.bind-address"), "127.0.0.1")
            | {
                # Flink's scripts allow the Security Manager, and Java 25 refuses to start with that option.
                "env.java.home": "/usr/lib/jvm/default-java",
                "rest.port": port,
                "jobmanager.memory.process.size": "1600m",
                "taskmanager.memory.process.size": "1728m",
                "taskmanager.numberOfTaskSlots": 2,
                "parallelism.default": 2,
                "io.tmp.dirs": self.directory,
                "heartbeat.interval": "1s",
                "execution.checkpointing.dir": f"file://{self.directory}/checkpoints",
                "high-availability.type": "zookeeper",
                "high-availability.storageDir": f"file://{self.directory}/ha",
                "high-availability.zookeeper.quorum": zookeeper.zookeeper_at,
                "high-availability.zookeeper.client.session-timeout": "10s",
            }
        )
        environment = os.environ | {"FLINK_HOME": str(home), "FLINK_PID_DIR": self.directory}
        environment |= {"JDK_JAVA_OPTIONS": "-XX:TieredStopAtLevel=1", "MILLRACE_CONTROLLER": server.controller}
        environment["JAVA_TOOL_OPTIONS"] = f"-Djava.io.tmpdir={self.directory}"
        environment["PATH"] = f"{Path(MILLRACE).parent}:{os.environ['PATH']}"
        Path(self.path("connectors")).symlink_to(ROOT / "connectors")
        install, submit = re.findall(r"^```sh\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)

        def follow(script):
            script = script.replace("127.0.0.1:9090", server.controller).replace("scripts/flink.sh", str(flink.SCRIPT))
            return must_run("bash", "-e", "-c", script, cwd=self.directory, env=environment)

        follow(install)
        ends = {name: self.launch(home / f"bin/{name}.sh", environment) for name in ("jobmanager", "taskmanager")}
        cluster = flink.Cluster(types.SimpleNamespace(directory=self.directory), port)

        def has_slots():
            with contextlib.suppress(OSError, json.JSONDecodeError):
                return cluster.rest("/overview")["slots-total"] > 0

        wait_for(has_slots, "the cluster", seconds=3 * PATIENCE_S, pause_s=0.5)
        job = flink.Job(cluster, re.search(r"JobID (\w{32})", follow(submit))[1])
        lines = flink.Lines(server.controller, "app", segments=None)
        for victim, segments in (("jobmanager", 4), ("taskmanager", 3)):
            lines.write(500)
            lines.check(job, in_time=False)
            lines.scale(segments)
            lines.write(500)
            ends[victim]()
            lines.scale(1)
            lines.write(500)
            ends[victim] = self.launch(home / f"bin/{victim}.sh", environment)
            wait_for(
                lambda: len(lines.read()) >= len(lines.written), "the job's recovery", seconds=3 * PATIENCE_S, pause_s=1
            )
            lines.check(job, in_time=False)
        lines.cli("stream", "seal", lines.input)
        job.finish()
        lines.check(job, in_time=False)


if __name__ == "__main__":
    unittest.main()
