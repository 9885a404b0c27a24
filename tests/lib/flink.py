# SPDX-License-Identifier: Apache-2.0
"""Runs Flink with our connector in one process, and checks what its jobs wrote. FLINK_VERSION chooses the version."""

import collections
import json
import os
import select
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, run, succeed, wait_for

SCRIPT = ROOT / "scripts/flink.sh"
DRIVER = ROOT / "tests/system/clients/flink_connector/Driver.java"
# The optimizing compiler costs short runs more than it saves.
SHORT_RUN = {"JDK_JAVA_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx2g"}
KEYS = [f"key{number}" for number in range(64)]


def build():
    """Returns the connector's jar."""
    return Path(subprocess.check_output([SCRIPT, "jar"], text=True).strip())


class Refused(AssertionError):
    """Has Java's stack trace."""


class Flink:
    """A running Driver.java."""

    def __init__(self, directory, environment=SHORT_RUN, program=DRIVER):
        os.makedirs(directory)
        self.directory = Path(directory)
        self.log = self.directory / "flink.log"
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [SCRIPT, "run", program],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                env={"FLINK_LOG_LEVEL": "warn", "JAVA_TOOL_OPTIONS": f"-Djava.io.tmpdir={directory}"}
                | os.environ
                | environment,
            )

    def ask(self, action, options):
        self.process.stdin.write(json.dumps({"do": action, **options}).encode() + b"\n")
        self.process.stdin.flush()
        answers = select.select([self.process.stdout], [], [], 2 * PATIENCE_S)[0]
        if not answers or not (line := self.process.stdout.readline()):
            raise AssertionError(f"no answer to {action} {options}: {self.log.read_text()[-4000:]}")
        reply = json.loads(line)
        if "error" in reply:
            raise Refused(reply["error"])
        return reply["result"]

    def cluster(self, slots=8, **settings):
        defaults = {"slots": slots, "rest.bind-port": 0, "metrics.fetcher.update-interval": "500ms"}
        defaults |= {"web.refresh-interval": 100, "jobmanager.bind-host": "127.0.0.1"}
        return Cluster(self, self.ask("cluster", defaults | settings))

    def close(self):
        with self.process:
            self.process.kill()


class Cluster:
    def __init__(self, flink, port):
        self.flink = flink
        self.url = f"http://127.0.0.1:{port}"
        self.settings = {
            "execution.target": "remote",
            "rest.address": "127.0.0.1",
            "rest.port": port,
            "parallelism.default": 2,
            "execution.checkpointing.interval": "300ms",
            "execution.checkpointing.dir": f"file://{flink.directory}/checkpoints",
            "restart-strategy.type": "none",
        }

    def rest(self, path, body=None, method=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)

        def ask():
            try:
                with urllib.request.urlopen(request, timeout=PATIENCE_S) as reply:
                    return reply.read()
            except urllib.error.HTTPError as error:
                print(f"Flink answers {path} with {error.code}: {error.read(2000)}", file=sys.stderr)
                # Flink can fail to describe a job while it rescales it. `flink follow` asks again too.
                if error.code >= 500 and request.get_method() == "GET":
                    return None
                raise

        return json.loads(wait_for(ask, f"Flink to answer {path}", pause_s=0.5))

    def with_defaults(self, options):
        """An option of None removes the default."""
        return {name: value for name, value in (self.settings | options).items() if value is not None}

    def start(self, options):
        defaults = {"sink.delivery-guarantee": "exactly-once"}
        return Job(self, self.flink.ask("job", self.with_defaults(defaults | options)))

    def session(self, options):
        self.flink.ask("session", self.with_defaults(options))

    def sql(self, statement, rows=10**9):
        """Returns the first rows, each as a list of texts."""
        return self.flink.ask("sql", {"sql": statement, "rows": rows})


class Job:
    def __init__(self, cluster, job_id):
        self.cluster, self.id = cluster, job_id

    def rest(self, path="", body=None, method=None):
        return self.cluster.rest(f"/jobs/{self.id}{path}", body, method)

    def state(self):
        return self.rest("/status")["status"]

    def has_ended(self):
        return self.state() in ("FINISHED", "FAILED", "CANCELED")

    def failures(self):
        return [entry["stacktrace"] for entry in self.rest("/exceptions")["exceptionHistory"]["entries"]]

    def wait_for(self, condition, what, pause_s=0.1):
        """Fails at once if the job does."""

        def look():
            if self.state() == "FAILED":
                raise AssertionError(f"the job failed before {what}: {wait_for(self.failures, 'the reason')}")
            return condition()

        return wait_for(look, what, pause_s=pause_s)

    def finish(self):
        self.wait_for(lambda: self.state() == "FINISHED", "the job's end")

    def failure(self):
        wait_for(self.has_ended, "the job's failure", pause_s=0.1)
        return wait_for(self.failures, "the reason", pause_s=0.1)[0]

    def checkpoints(self):
        return self.rest("/checkpoints")

    def checkpoint(self):
        trigger = self.rest("/checkpoints", {})["request-id"]
        wait_for(lambda: self.rest(f"/checkpoints/{trigger}").get("operation"), "a checkpoint", pause_s=0.1)

    def parallelism(self):
        return self.rest()["vertices"][0]["parallelism"]

    def metric(self, suffix, aggregate="sum"):
        """Returns a metric of the source's subtasks, or None."""
        path = f"/vertices/{self.rest()['vertices'][0]['id']}/subtasks/metrics"
        names = [metric["id"] for metric in self.rest(path) if metric["id"].endswith(suffix)]
        values = self.rest(f"{path}?get={names[0]}") if names else []
        return values[0][aggregate] if values else None

    def savepoint(self, stop=False):
        directory = f"file://{self.cluster.flink.directory}/savepoints"
        request = (
            ("/stop", {"targetDirectory": directory}) if stop else ("/savepoints", {"target-directory": directory})
        )
        trigger = self.rest(*request)["request-id"]
        done = wait_for(lambda: self.rest(f"/savepoints/{trigger}").get("operation"), "a savepoint", pause_s=0.1)
        if "location" not in done:
            raise AssertionError(done["failure-cause"]["stack-trace"])
        return done["location"]

    def cancel(self):
        if self.cluster.flink.process.poll() is None and not self.has_ended():
            self.rest("?mode=cancel", method="PATCH")
            wait_for(self.has_ended, "the cancellation", pause_s=0.1)


class Lines:
    """A scope with the streams `in` and `out`. Each line of `in` is a key and a number, which is also its time."""

    def __init__(self, controller, scope, segments=1):
        """Creates the scope and the streams, unless `segments` is None."""
        self.controller, self.scope = controller, scope
        self.input, self.output = f"{scope}/in", f"{scope}/out"
        self.options = {"controller": controller, "from": self.input, "to": self.output}
        self.written = []
        if segments:
            self.cli("scope", "create", scope)
            self.cli("stream", "create", self.input, "--segments", str(segments))
            self.cli("stream", "create", self.output, "--segments", "2")

    def cli(self, *command):
        return succeed(*command, controller=self.controller).decode()

    def write(self, count, keys=KEYS):
        first = len(self.written)
        lines = [f"{keys[number % len(keys)]} {number}" for number in range(first, first + count)]
        done = run("write", self.input, "--key-field", "1", controller=self.controller, stdin="\n".join(lines).encode())
        if done.code != 0:
            raise AssertionError(done)
        self.written += lines
        return lines

    def segments(self):
        return json.loads(self.cli("stream", "describe", self.input, "--output", "json"))["segments"]

    def scale(self, segments, stream=None):
        self.cli("stream", "scale", stream or self.input, "--segments", str(segments))

    def read(self):
        return self.cli("read", self.output).splitlines()

    def check(self, job, expected=None, counted=True, in_time=True):
        """Waits for the output. Each key's lines must come once, in order, correctly counted, and not late."""
        expected = self.written if expected is None else expected
        job.wait_for(lambda: len(self.read()) >= len(expected), f"{len(expected)} lines of output", pause_s=0.2)
        wanted, found = collections.defaultdict(list), collections.defaultdict(list)
        for key, number in map(str.split, expected):
            wanted[key].append([number, str(len(wanted[key]) + 1)] if counted else [number])
        rows = [line.split() for line in self.read()]
        for key, *rest in rows:
            found[key].append(rest[:2])
        for key in wanted | found:
            if found[key] != wanted[key]:
                at = next((i for i, (a, b) in enumerate(zip(found[key], wanted[key], strict=False)) if a != b), -2)
                raise AssertionError(
                    f"{key} has {len(found[key])} of {len(wanted[key])} lines; "
                    f"{found[key][at:][:3]} should be {wanted[key][at:][:3]}"
                )
        if late := [row for row in rows if counted and in_time and int(row[3]) >= int(row[1])]:
            raise AssertionError(f"{len(late)} lines came after their watermark, first {late[0]}")
        return rows

    def watermark(self, job):
        """Returns the highest watermark that a line has met."""
        return max(int(row[3]) for row in self.check(job))

    def wait_for_watermark(self, job, keys=KEYS):
        """Writes more lines until the watermark has passed those that are there now."""
        newest = len(self.written)
        wait_for(lambda: self.write(len(keys), keys) and self.watermark(job) >= newest, "the watermark")
