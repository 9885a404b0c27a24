# SPDX-License-Identifier: Apache-2.0
"""flink_demo.py WORK_DIRECTORY PLOT_FILE: the steps of `quickstart.sh --flink` after the builds.

Starts three nodes, and feeds a topic of one partition with kcat. A job counts the records while their rate rises
eightfold and falls again, and a node dies at the peak. A second kcat reads the topic meanwhile. The script checks the
output of both, and plots the run. The samples stay in WORK_DIRECTORY/run.json. MILLRACE names the executable.
"""

import collections
import contextlib
import json
import os
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from demo_parts import MILLRACE, PATIENCE_S, ROOT, Load, exit_on_signals, millrace, plot_steps, say, wait_for

from local_cluster.ports import free_block

TOPIC = "clicks"
INPUT, OUTPUT = f"kafka/{TOPIC}", "kafka/counts"
NODES = 3
KEYS = 1000
LOW, HIGH = 500, 4000
# A split aims at 80% of the target, so HIGH needs eight segments.
TARGET = 660
SLOTS = 8
PLATEAU_S = 15


class Sample(NamedTuple):
    seconds: float
    load: int
    segments: int
    parallelism: int
    nodes: int = NODES


def value_of(number: int) -> str:
    return f"user{number % KEYS} {number}"


class Demo:
    def __init__(self, work: Path, stack: contextlib.ExitStack) -> None:
        self.work, self.stack = work, stack
        self.port = free_block()
        self.processes: dict[str, subprocess.Popen[str]] = {}
        self.samples: list[Sample] = []
        self.brokers = ""
        self.nodes = NODES

    def cluster(self, command: str, *arguments: str) -> str:
        words = [str(ROOT / "scripts/cluster.sh"), command, str(self.work / "cluster"), *arguments]
        done = subprocess.run(words, check=False, capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(done.stderr)
        return done.stdout

    def start_cluster(self) -> None:
        say("starting ZooKeeper and three nodes")
        self.stack.callback(lambda: (self.work / "cluster").is_dir() and self.cluster("stop"))
        ready = self.cluster("start", "--kafka").splitlines()[-1]
        addresses = dict(word.split("=") for word in ready.split()[1:])
        os.environ["MILLRACE_CONTROLLER"], self.brokers = addresses["controllers"], addresses["kafka"]
        millrace("scope", "create", "kafka")
        create = ("stream", "create", INPUT, "--partitions", "1", "--target-rate", f"{TARGET}events/s")
        say(f"millrace {' '.join(create)}")
        millrace(*create)
        millrace("stream", "create", OUTPUT, "--segments", "2")

    def kcat(self, *options: str) -> list[str]:
        # Without -E, kcat ends at the first broken connection.
        return ["kcat", "-E", "-b", self.brokers, "-t", TOPIC, *options]

    def kill_leader(self) -> None:
        topics = json.loads(subprocess.check_output(self.kcat("-L", "-J")))["topics"]
        leader = topics[0]["partitions"][0]["leader"]
        say(f"{'':44}kill -9 of node {leader}, which serves the partition")
        self.cluster("kill", str(leader))
        self.nodes -= 1

    def start(self, name: str, *command: str, stdout: int | None = None) -> subprocess.Popen[str]:
        log = self.stack.enter_context((self.work / f"{name}.log").open("w"))
        environment = {**os.environ, "JAVA_TOOL_OPTIONS": f"-Djava.io.tmpdir={self.work} -XX:TieredStopAtLevel=1"}
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=stdout or log, stderr=log, text=True, env=environment
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        self.processes[name] = process
        return process

    def flink(self, path: str) -> dict[str, Any]:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://127.0.0.1:{self.port}{path}", timeout=60) as reply:
            return dict(json.load(reply))

    def parallelism(self) -> int:
        """Returns 0 while the job does not run."""
        with contextlib.suppress(OSError):
            for listed in self.flink("/jobs")["jobs"]:
                job = self.flink(f"/jobs/{listed['id']}")
                if {vertex["status"] for vertex in job["vertices"]} == {"RUNNING"}:
                    return int(job["vertices"][0]["parallelism"])
        return 0

    def segments(self) -> int:
        """Returns 0 while the cluster fails over."""
        command = [MILLRACE, "stream", "describe", INPUT, "--output", "json"]
        done = subprocess.run(command, check=False, capture_output=True, text=True)
        return len(json.loads(done.stdout)["segments"]) if done.returncode == 0 else 0

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, self.work)

    def start_job(self) -> None:
        settings = {
            "jobmanager.scheduler": "adaptive",
            # The cooldown has one name in Flink 1.20, and another in 2.3. Its default is 30 s.
            "jobmanager.adaptive-scheduler.scaling-interval.min": "5s",
            "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling": "5s",
            "parallelism.default": 1,
            "taskmanager.numberOfTaskSlots": SLOTS,
            "execution.checkpointing.interval": "2s",
            "execution.checkpointing.dir": (self.work / "checkpoints").as_uri(),
            "jobmanager.bind-host": "127.0.0.1",
            "rest.bind-address": "127.0.0.1",
            "rest.bind-port": self.port,
            "web.refresh-interval": 500,
        }
        program = (str(ROOT / "scripts/flink.sh"), "run", str(ROOT / "connectors/flink/local/Counts.java"))
        words = [f"{name}={value}" for name, value in settings.items()]
        self.start("flink", *program, os.environ["MILLRACE_CONTROLLER"], INPUT, OUTPUT, *words)
        self.wait_for("the job to start", self.parallelism)
        follow = ("flink", "follow", INPUT, "--max", str(SLOTS), "--down-after-seconds", "20")
        say(f"the job runs; starting: millrace {' '.join(follow)}")
        address = f"http://127.0.0.1:{self.port}"
        decisions = self.start("follow", MILLRACE, *follow, "--flink", address, stdout=subprocess.PIPE).stdout

        def show() -> None:
            for line in decisions or ():
                say(f"{'':44}follow: {line.partition(' ')[2].strip()}")

        threading.Thread(target=show, daemon=True).start()

    def run_load(self) -> int:
        """Returns the number of lines."""
        with (self.work / "consumed").open("w") as consumed:
            options = ("-C", "-u", "-o", "beginning", "-f", r"%o %k:%s\n")
            self.start("consumer", *self.kcat(*options), stdout=consumed.fileno())
        writer = self.start("producer", *self.kcat("-P", "-K:", "-X", "enable.idempotence=true"))
        assert writer.stdin
        load = Load(writer.stdin, LOW, lambda number: f"user{number % KEYS}:{value_of(number)}")
        began = time.monotonic()
        load.start()

        def sample() -> Sample:
            before = self.samples[-1] if self.samples else Sample(0, 0, 1, 1)
            segments, parallelism = self.segments() or before.segments, self.parallelism() or before.parallelism
            now = Sample(time.monotonic() - began, load.rate, segments, parallelism, self.nodes)
            if now[1:4] != before[1:4]:
                say(f"{now.seconds:7.0f} {now.load:9,} {now.segments:9} {now.parallelism:12}")
            self.samples.append(now)
            return now

        def phase(rate: int, what: str, is_reached: Callable[[Sample], bool]) -> None:
            load.rate = rate
            self.wait_for(what, lambda: is_reached(sample()))
            end = self.samples[-1].seconds + PLATEAU_S
            self.wait_for("the end of the phase", lambda: sample().seconds > end)

        say("seconds  events/s  segments  parallelism")
        phase(LOW, "the start", lambda _: True)
        phase(HIGH, "the job to grow", lambda now: now.parallelism >= SLOTS // 2)
        self.kill_leader()
        written = load.written
        phase(HIGH, "the failover", lambda _: self.consumed() > written)
        phase(LOW, "the job to shrink", lambda now: now.parallelism <= SLOTS // 4)
        load.rate = 0
        load.join()
        if self.processes.pop("producer").wait() != 0:
            sys.exit(f"The producer failed; see {self.work}/producer.log.")
        return load.written

    def consumed(self) -> int:
        return (self.work / "consumed").read_bytes().count(b"\n")

    def check_consumer(self, lines: int) -> None:
        self.wait_for("the consumer to catch up", lambda: self.consumed() >= lines)
        self.processes.pop("consumer").terminate()
        for number, line in enumerate((self.work / "consumed").read_text().splitlines()):
            wanted = f"{number} user{number % KEYS}:{value_of(number)}" if number < lines else "nothing"
            if line != wanted:
                sys.exit(f"The consumer got '{line}' instead of '{wanted}': this is a bug in Millrace.")
        say(f"Kafka's consumer got the offsets 0 to {lines - 1:,} in the producer's order, without a gap")

    def check_job(self, lines: int) -> None:
        # The job ends with its input, so no line can come after the check.
        millrace("stream", "seal", INPUT)
        if self.processes["flink"].wait(PATIENCE_S) != 0:
            sys.exit(f"The job failed; see {self.work}/flink.log.")
        seen: collections.Counter[str] = collections.Counter()
        for line in millrace("read", OUTPUT).splitlines():
            key = line.partition(" ")[0]
            wanted = f"{key} {int(key.removeprefix('user')) + seen[key] * KEYS} {seen[key] + 1}"
            if line != wanted:
                sys.exit(f"The job wrote '{line}' instead of '{wanted}': this is a bug in Millrace.")
            seen[key] += 1
        if seen.total() != lines:
            sys.exit(f"The job counted {seen.total()} of {lines} lines: this is a bug in Millrace.")
        say(f"{lines:,} lines of {len(seen):,} keys: every count is right, none lost, doubled or reordered")


def plot(samples: list[Sample]) -> str:
    panels = (
        ("Load of the Kafka producer, in records a second", "#555555", [sample.load for sample in samples]),
        ("Segments of the topic's one partition", "#1f6fb2", [sample.segments for sample in samples]),
        ("Parallelism of the Flink job", "#c2570c", [sample.parallelism for sample in samples]),
    )
    deaths = [(sample.seconds, "a node dies") for sample in samples if sample.nodes < NODES]
    return plot_steps([sample.seconds for sample in samples], panels, deaths[:1])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    work, picture = (Path(argument).resolve() for argument in sys.argv[1:])
    exit_on_signals()
    with contextlib.ExitStack() as stack:
        demo = Demo(work, stack)
        demo.start_cluster()
        demo.start_job()
        lines = demo.run_load()
        demo.processes.pop("follow").terminate()
        demo.check_consumer(lines)
        demo.check_job(lines)
    rise = next(sample for sample in demo.samples if sample.load == HIGH)
    answer = next(sample for sample in demo.samples if sample.load == HIGH and sample.parallelism > rise.parallelism)
    say(f"the job's parallelism rose {answer.seconds - rise.seconds:.0f} s after the load")
    (work / "run.json").write_text(json.dumps([sample._asdict() for sample in demo.samples]))
    picture.write_text(plot(demo.samples))


if __name__ == "__main__":
    main()
