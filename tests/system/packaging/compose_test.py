# SPDX-License-Identifier: Apache-2.0
"""The Compose files on a real engine, with a project name, an image name and ports of its own.

The image takes the executable that MILLRACE names; with IMAGE_FROM_SOURCE=1 it compiles one.
COMPOSE_COMMAND chooses between "docker compose" and "docker-compose" where both exist.
"""

import functools
import json
import os
import platform
import re
import shlex
import shutil
import subprocess
import unittest
from collections.abc import Iterable
from pathlib import Path

from lib import ROOT
from lib.harness import MILLRACE, SystemTest, reserve_port, wait_for
from lib.pages import blocks_of, commands_of

from local_cluster.ports import free_block


def succeeds(*command: str) -> bool:
    return bool(shutil.which(command[0])) and subprocess.run(command, capture_output=True).returncode == 0


@functools.cache
def compose_command() -> list[str]:
    default = "docker compose" if succeeds("docker", "compose", "version") else "docker-compose"
    return shlex.split(os.environ.get("COMPOSE_COMMAND", default))


def by_key(events: list[str]) -> list[str]:
    # The sort is stable, so it keeps the order within a key.
    return sorted(events, key=lambda event: event.split()[0])


class ComposeTest(SystemTest):
    def setUp(self) -> None:
        super().setUp()
        self.require(succeeds("docker", "info"), "no Docker engine runs")
        self.require(succeeds(*compose_command(), "version"), "Docker Compose is not installed")
        port = free_block()
        self.files = ["-f", "docker/compose.yml"]
        self.project = f"millrace-test-{os.getpid()}-{port}"
        self.variables = {"CLUSTER_IMAGE": self.project, "CLUSTER_BIND": "127.0.0.1", "CLUSTER_SESSION_SECONDS": "4"}
        self.variables["NODE1_CONSOLE_PORT"] = str(port)
        self.variables["NODE4_HOST"] = "127.0.0.1"
        self.variables |= {f"NODE4_{name}_PORT": str(reserve_port()) for name in ("CONTROLLER", "SEGMENTSTORE", "HTTP")}
        for node in (1, 2, 3):
            self.variables[f"NODE{node}_HOST"] = "127.0.0.1"
            for index, name in enumerate(("CONTROLLER", "SEGMENTSTORE", "HTTP")):
                self.variables[f"NODE{node}_{name}_PORT"] = str(port + 3 * index + node)
        # An executable of this machine needs the libraries of the same Debian release.
        base = f"debian:{platform.freedesktop_os_release().get('VERSION_CODENAME')}-slim"
        self.require(
            succeeds("docker", "image", "inspect", base) or succeeds("docker", "pull", base),
            f"the engine cannot pull {base}; docker/base-image.sh makes it",
        )
        self.variables["CLUSTER_BASE"] = base
        self.context = ROOT if os.environ.get("IMAGE_FROM_SOURCE") else self.context_with_executable()
        # The layers stay, so the next run downloads nothing.
        self.addCleanup(succeeds, "docker", "image", "rm", "--no-prune", self.project, f"{self.project}-apache")
        self.addCleanup(self.compose, "down", "--volumes", "--timeout", "1")

    def require(self, condition: bool, otherwise: str) -> None:
        if not condition:
            # CTest looks for these words.
            print(f"compose_test.py: skipped: {otherwise}")
            self.skipTest(otherwise)

    def context_with_executable(self) -> Path:
        context = Path(self.directory)
        for name in ("docker", "scripts"):
            shutil.copytree(ROOT / name, context / name)
        shutil.copy(ROOT / ".dockerignore", context)
        subprocess.run([ROOT / "docker/copy-executable.sh", MILLRACE, context / "docker"], check=True)
        self.variables["CLUSTER_EXECUTABLE"] = "docker/millrace"
        return context

    def compose(self, *arguments: str, stdin: str = "") -> str:
        command = [*compose_command(), *self.files, "-p", self.project, *arguments]
        environment = {**os.environ, **self.variables}
        done = subprocess.run(command, cwd=self.context, env=environment, input=stdin, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, f"{shlex.join(command)}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
        return done.stdout

    def millrace(self, *arguments: str, stdin: str = "") -> str:
        return self.compose("run", "--rm", "-T", "cli", *arguments, "--timeout", "2m", stdin=stdin)

    def inspect(self, template: str) -> list[str]:
        containers = self.compose("ps", "-a", "-q").split()
        return subprocess.check_output(["docker", "inspect", "-f", template, *containers], text=True).split()

    def up(self, services: int) -> None:
        self.compose("up", "-d")
        # The service that builds the image has no health check.
        health = "{{if .State.Health}}{{.State.Health.Status}}{{end}}"
        wait_for(lambda: self.inspect(health) == ["healthy"] * services, f"{services} healthy services")

    def shares(self) -> list[int]:
        nodes = json.loads(self.millrace("cluster", "status", "--output", "json"))["nodes"]
        return sorted(node["containers"] for node in nodes if node["state"] == "serving")

    def write(self, lines: list[str]) -> None:
        self.millrace("write", "a/b", "--key-field", "1", "--retry-timeout", "2m", stdin="\n".join(lines))

    def test_built_in_bookies(self) -> None:
        self.survive_kills_and_down(services=4, machine=["node1"])
        inside = (
            "--controller",
            f"node2:{self.variables['NODE2_CONTROLLER_PORT']}",
            "--profile",
            "/secrets/admin.profile",
        )
        self.assertEqual(
            len(self.compose("exec", "-T", "node1", "millrace", "read", "a/b", *inside).splitlines()), 3000
        )
        # The names of an executable's sections lie near its end.
        lean = "! command -v java && tail -c 8192 /usr/local/bin/millrace | grep -aoE 'symtab|debug_line|shstrtab'"
        sections = self.compose("run", "--rm", "-T", "--entrypoint", "sh", "cli", "-c", lean).split()
        self.assertEqual(sections, ["shstrtab"], "the executable is stripped")
        self.rebuild_from_long_term_storage()

    def rebuild_from_long_term_storage(self) -> None:
        before = sorted(self.millrace("read", "a/b").splitlines())
        self.millrace("storage", "flush")
        default = (ROOT / "docker/.env").read_text().split("COMPOSE_PROJECT_NAME=")[1].split()[0]
        for line in commands_of("docker.md", "Rebuild from long-term storage").splitlines():
            words = shlex.split(line)
            if words[:2] == ["docker", "compose"]:
                self.compose(*words[2:])
            else:
                self.assertEqual(words[:3], ["docker", "volume", "rm"])
                volumes = [f"{self.project}_{name.removeprefix(default + '_')}" for name in words[3:]]
                self.assertTrue(succeeds(*words[:3], *volumes), line)
        self.up(services=4)
        self.assertEqual(sorted(self.millrace("read", "a/b").splitlines()), before)

    def type(self, commands: str, **variables: str) -> str:
        """Runs a page's lines in the root of the clone, with this test's project, image and home directory."""
        command = shlex.join(compose_command())
        if "compose()" not in commands:
            commands = commands.replace("docker compose", command)
        commands = commands.replace("millrace-cluster", self.project).replace("millrace_node", f"{self.project}_node")
        commands = commands.replace("~/", f"{self.directory}/")
        environment = {**os.environ, **self.variables, "COMPOSE_PROJECT_NAME": self.project, **variables}
        environment |= {"COMPOSE_COMMAND": command, "MILLRACE": self.path("millrace")}
        if not Path(environment["MILLRACE"]).exists():
            shutil.copy(MILLRACE, environment["MILLRACE"])
        done = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", commands],
            cwd=self.context,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, f"{done.stdout[-3000:]}{done.stderr[-3000:]}")
        return done.stdout

    def test_backup_and_restore(self) -> None:
        self.back_up_and_restore("compose.yml")

    def test_backup_and_restore_with_s3(self) -> None:
        self.files += ["-f", "docker/compose.s3.yml"]
        self.addCleanup(succeeds, "docker", "image", "rm", "--no-prune", f"{self.project}-s3")
        self.back_up_and_restore("compose.yml:compose.s3.yml")

    def back_up_and_restore(self, files: str) -> None:
        lines = [f"key{number % 100} {number}" for number in range(1000)]
        self.type("scripts/compose.sh up", COMPOSE_FILE=files)
        self.millrace("scope", "create", "a")
        self.millrace("stream", "create", "a/b", "--segments", "16")
        self.write(lines)
        self.type("cd docker\n" + commands_of("docker.md", "Back up"), COMPOSE_FILE=files)
        self.write(["after the backup"])
        self.type("cd docker\n" + commands_of("docker.md", "Restore"), COMPOSE_FILE=files)
        self.assertEqual(by_key(self.millrace("read", "a/b").splitlines()), by_key(lines))

    def test_a_second_build_from_source_has_the_first_ones_cache(self) -> None:
        """A script that counts its runs in the compiler's cache stands for the build."""
        self.context = Path(self.directory) if self.context != ROOT else self.context_with_executable()
        (self.context / "scripts/install-build.sh").write_text("#!/bin/sh\nln -s /bin/true /usr/bin/cmake\n")
        (self.context / "scripts/build.sh").write_text(
            '#!/bin/sh\nmkdir -p "$CCACHE_DIR" build/release/bin && echo run >>"$CCACHE_DIR/runs"\n'
            'cp millrace build/release/bin && echo "build $(wc -l <"$CCACHE_DIR/runs")"\n'
        )
        volume = re.sub(r"\W", "-", f"{self.project}-toolchain-{self.variables['CLUSTER_BASE']}")
        self.addCleanup(succeeds, "docker", "volume", "rm", volume)
        self.addCleanup(succeeds, "docker", "image", "rm", "--no-prune", f"{self.project}-toolchain")
        self.assertIn("\nbuild 1\n", self.type("scripts/compose.sh up --source 2>&1"))
        self.assertIn("\nbuild 2\n", self.type("scripts/compose.sh upgrade --source 2>&1"))

    def test_a_week(self) -> None:
        self.require(bool(shutil.which("jq")), "jq is not installed")
        days = "".join(re.findall(r"^```sh\n(.*?)^```$", (ROOT / "docs/week.md").read_text(), re.MULTILINE | re.DOTALL))
        upgrade = "../scripts/compose.sh upgrade\n"
        self.assertIn(upgrade, days)
        # Another section makes the executable a newer version.
        newer = 'objcopy --add-section .newer=.env "$MILLRACE"\n'
        ids = "compose ps -q node1 node2 node3 | sed 's/^/container /'\n"
        said = self.type(days.replace(upgrade, newer + ids + upgrade + ids))
        self.assertEqual(len(set(re.findall(r"^container \w{64}$", said, re.MULTILINE))), 6, "three new containers")
        self.assertEqual(said.count("no changes\n"), 2, said)
        self.assertRegex(said, r"(?m)^acme +\S+ +5000 ")
        self.assertIn("acme oops\n10000\n", said)
        self.assertIn("\nall 20000 orders\n", said)
        self.assertIn("\nbilling goes on\n", said)

    def test_only_an_upgrade_changes_the_version_and_it_finds_a_fourth_node(self) -> None:
        def images() -> set[str]:
            nodes = [name for name in self.inspect("{{.Name}}") if re.search(r"node\d", name)]
            return set(subprocess.check_output(["docker", "inspect", "-f", "{{.Image}}", *nodes], text=True).split())

        # With a short session, the first node gives up on its logs before the others have started.
        del self.variables["CLUSTER_SESSION_SECONDS"]
        self.type("scripts/compose.sh up")
        self.assertEqual(re.findall(r"(?i)\d(?:Z|,\d+) (?:warn|error).*", self.compose("logs", "--no-color")), [])
        self.assertIn("no node was upgraded", self.type("scripts/compose.sh upgrade"))
        first = images()
        self.type('objcopy --add-section .newer=docker/.env "$MILLRACE"')
        for stop in ("stop", "down"):
            self.compose(stop, "--timeout", "1")
            self.type("scripts/compose.sh up")
            self.assertEqual(images(), first, stop)

        adding, removing = blocks_of("docker.md", "Add a fourth node")
        self.type(f"cd docker\n{adding}")
        self.variables["COMPOSE_PROFILES"] = "node4"
        wait_for(lambda: self.shares() == [4, 4, 4, 4], "four nodes that share the containers")
        # ZooKeeper gets a new image too.
        said = self.type("echo >>scripts/bookkeeper/zookeeper.cfg; scripts/compose.sh upgrade")
        self.assertIn("restarted node1 node2 node3 node4 zookeeper\ncompose.sh: the nodes are upgraded", said)
        self.assertEqual(len(images() | first), 2)
        self.assertNotEqual(images(), first)
        self.type(f'cd docker\nmillrace() {{ docker compose run --rm -T cli "$@"; }}\n{removing}')
        wait_for(lambda: self.shares() == [5, 5, 6], "three nodes that share the containers")

    def test_apaches_bookies(self) -> None:
        self.files += ["-f", "docker/compose.bookkeeper.yml"]
        self.survive_kills_and_down(services=7, machine=["node1", "bookie1"])

    def test_s3(self) -> None:
        self.files += ["-f", "docker/compose.s3.yml"]
        self.addCleanup(succeeds, "docker", "image", "rm", "--no-prune", f"{self.project}-s3")
        self.survive_kills_and_down(services=5, machine=["node1"])

    def test_kcat_on_the_host_and_in_a_container(self) -> None:
        self.files += ["-f", "docker/compose.kafka.yml"]
        ports = {f"NODE{node}_KAFKA_PORT": str(reserve_port()) for node in (1, 2, 3)}
        self.variables |= ports
        self.up(services=4)
        self.millrace("scope", "create", "a")
        self.millrace("stream", "create", "a/t", "--partitions", "6")
        authority = self.compose("run", "--rm", "-T", "--entrypoint", "cat", "cli", "/secrets/ca.pem")
        Path(self.path("ca.pem")).write_text(authority)
        password = self.compose("run", "--rm", "-T", "cli", "user", "add", "shop", "--write", "a", "--generate")
        settings = {
            "bootstrap.servers": ",".join(f"127.0.0.1:{port}" for port in ports.values()),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.path("ca.pem"),
            "sasl.mechanism": "PLAIN",
            "sasl.username": "a:shop",
            "sasl.password": password.strip(),
            "enable.idempotence": "true",
        }
        Path(self.path("kcat")).write_text("".join(f"{name}={value}\n" for name, value in settings.items()))

        def kcat(*arguments: str, lines: Iterable[str] = ()) -> subprocess.CompletedProcess[str]:
            command = ["kcat", "-F", self.path("kcat"), "-t", "t", "-K", " ", *arguments]
            return subprocess.run(command, input="\n".join(lines), capture_output=True, text=True, timeout=120)

        # The nodes read the new user from their file a moment later.
        wait_for(lambda: kcat("-L").returncode == 0, "the login of the new user")
        lines = [f"key{number % 100} {number}" for number in range(2000)]
        self.assertEqual(kcat("-P", lines=lines[:1000]).returncode, 0)
        self.compose("kill", "node1")
        recipe = f"FROM {self.variables['CLUSTER_BASE']}\nRUN apt-get update && apt-get install -y kcat\n"
        image = subprocess.check_output(["docker", "build", "-q", "-"], input=recipe, text=True).strip()
        place = ("--network", f"{self.project}_default", "--dns", "127.0.0.1", "-v", f"{self.directory}:/test:ro")
        inside = settings | {
            "bootstrap.servers": f"node2:{ports['NODE2_KAFKA_PORT']}",
            "ssl.ca.location": "/test/ca.pem",
        }
        produce = ("kcat", "-P", "-E", "-t", "t", "-K", " ", *(f"-X{name}={value}" for name, value in inside.items()))
        command = ["docker", "run", "--rm", "-i", *place, image, "timeout", "120", *produce]
        subprocess.run(command, input="\n".join(lines[1000:]), text=True, check=True)
        self.assertEqual(by_key(kcat("-C", "-E", "-e").stdout.splitlines()), by_key(lines))

    def survive_kills_and_down(self, services: int, machine: list[str]) -> None:
        lines = [f"key{number % 100} {number}" for number in range(3000)]
        self.up(services)
        self.assertEqual(set(self.inspect("{{.Config.User}}")), {"10001:10001"})
        wait_for(lambda: self.shares() == [5, 5, 6], "three nodes that share the containers")
        self.millrace("scope", "create", "a")
        self.millrace("stream", "create", "a/b", "--segments", "16")
        self.write(lines[:1000])
        self.assertIn("admin", self.compose("run", "--rm", "-T", "cli", "user", "list"))

        self.compose("kill", *machine)
        self.write(lines[1000:2000])
        wait_for(lambda: self.shares() == [8, 8], "two nodes that share the containers")

        self.compose("down")
        self.up(services)
        self.write(lines[2000:])
        self.assertEqual(by_key(self.millrace("read", "a/b").splitlines()), by_key(lines))


if __name__ == "__main__":
    unittest.main()
