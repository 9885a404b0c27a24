# SPDX-License-Identifier: Apache-2.0
"""The commands, variables and health checks of the Compose files, run as local processes where no engine runs.

Volumes become directories, and all services share 127.0.0.1. compose_test.py covers the image and the network.
"""

import os
import re
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from lib import ROOT, raw_zookeeper
from lib.harness import MILLRACE, PATIENCE_S, Result, SystemTest, reserve_port, run, wait_for
from lib.monitoring import HAS_PROMETHEUS, Prometheus
from lib.nodes import ensemble_for, needs_apache_bookies, needs_zookeeper
from lib.secure import write_private
from lib.storage_servers import KEYS, S3Server, isolate_from_aws

DOCKER = ROOT / "docker"
NODES = ("node1", "node2", "node3")


def blocks_of(heading):
    section = (ROOT / "docs/operate/docker.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


@needs_zookeeper
class LocalComposeTest(SystemTest):
    def load(self, files, variables):
        """Returns the services. Later files add only variables to the nodes."""
        services = {}
        for file in files:
            text = (DOCKER / file).read_text()
            text = re.sub(r"(?<!\$)\$\{(\w+):-([^}]*)\}", lambda m: variables.get(m[1], m[2]), text)
            for name, service in yaml.safe_load(text.replace("$$", "$"))["services"].items():
                services.setdefault(name, service).setdefault("environment", {}).update(service.get("environment", {}))
        return services

    def process(self, name, command):
        """Popen's arguments for a command inside a service. It sees only the volumes that the service mounts."""
        service = self.services[name]
        volumes = (each.split(":")[:2] for each in service["volumes"])
        mounts = {inside: str(DOCKER / name) if "/" in name else self.path(name) for name, inside in volumes}
        for directory in mounts.values():
            os.makedirs(directory, mode=0o700, exist_ok=True)

        def local(text):
            # YAML 1.1 reads on and off as truth values. Compose substitutes after parsing, so it keeps the words.
            text = {"True": "on", "False": "off"}.get(str(text), str(text))
            text = re.sub(
                r"(?<![\w/])/(data|storage|secrets|monitoring|prometheus|grafana)[\w-]*", lambda m: mounts[m[0]], text
            )
            text = re.sub(r"^node\d:", "127.0.0.1:", text)
            return text.replace("zookeeper:2181", self.ensemble.zookeeper_at)

        environment = {key: local(value) for key, value in service["environment"].items()}
        environment |= {"PATH": f"{self.path('bin')}:{os.environ['PATH']}", "HOME": self.directory}
        return {"args": [local(word) for word in command], "env": environment}

    def up(self, *files, log="built-in", node_variables=(), **variables):
        os.mkdir(self.path("bin"))
        os.symlink(os.path.abspath(MILLRACE), self.path("bin/millrace"))
        for kind in ("CONTROLLER", "SEGMENTSTORE", "HTTP"):
            variables |= {f"{node.upper()}_{kind}_PORT": str(reserve_port()) for node in NODES}
        self.services = self.load(("compose.yml", *files), {"CLUSTER_SESSION_SECONDS": "4", **variables})
        published = {name for name, service in self.services.items() if "ports" in service}
        self.assertEqual(published, {*NODES, "node4", "prometheus", "grafana"})
        self.ensemble = ensemble_for(log, self.directory)
        self.addCleanup(self.ensemble.close)
        self.ensemble.start()
        self.processes = {}
        for name in NODES:
            self.services[name]["environment"] |= dict(node_variables) | {
                "MILLRACE_BIND": "127.0.0.1",
                "MILLRACE_ADVERTISE_INSIDE": "127.0.0.1",
                "MILLRACE_LEDGER_PORT": reserve_port(),
            }
            self.launch(name)
        for name in NODES:
            self.wait_until_healthy(name)

    def launch(self, name):
        with open(self.path(f"{name}.log"), "wb") as log_file:
            arguments = self.process(name, self.services[name]["entrypoint"] + self.services[name]["command"])
            self.processes[name] = subprocess.Popen(**arguments, stdout=log_file, stderr=log_file)
        self.addCleanup(self.processes[name].wait)
        self.addCleanup(self.processes[name].kill)

    def wait_until_healthy(self, name):
        wait_for(lambda: self.is_healthy(name) or self.assert_runs(name), f"{name} to be healthy", pause_s=0.3)

    def assert_runs(self, name):
        self.assertIsNone(self.processes[name].poll(), Path(self.path(f"{name}.log")).read_text()[-2000:])

    def execute(self, name, *command, stdin=b""):
        done = subprocess.run(**self.process(name, command), input=stdin, capture_output=True, timeout=PATIENCE_S)
        return Result(done.returncode, done.stdout, done.stderr.decode())

    def is_healthy(self, name):
        kind, script = self.services[name]["healthcheck"]["test"]
        self.assertEqual(kind, "CMD-SHELL")
        return self.execute(name, "sh", "-c", script).code == 0

    def cli(self, *arguments, stdin=b""):
        return self.execute("cli", *self.services["cli"]["entrypoint"], *arguments, stdin=stdin)

    def without_credentials(self):
        return self.execute("cli", "millrace", "scope", "list", "--timeout", "2")

    def start_monitoring(self):
        """Runs the setup twice, as two `up` commands do. Returns Prometheus, or None if it is not installed."""
        grafana = self.process("grafana", ())["env"]
        passwords = set()
        for _ in range(2):
            self.done(self.execute("monitoring-setup", *self.services["monitoring-setup"]["command"]))
            passwords.add(Path(grafana["GF_SECURITY_ADMIN_PASSWORD__FILE"]).read_text().strip())
        self.assertEqual([len(password) for password in passwords], [24])
        provider = Path(grafana["GF_PATHS_PROVISIONING"], "dashboards/millrace.yml").read_text()
        (dashboards,) = self.process("grafana", re.findall(r"path: (.*)", provider))["args"]
        self.assertEqual(list(Path(dashboards).iterdir()), [Path(grafana["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"])])
        if not HAS_PROMETHEUS:
            return None
        settings = Path(self.path("prometheus-config/prometheus.yml"))
        settings.write_text(settings.read_text().replace("scrape_interval: 15s", "scrape_interval: 2s"))
        return Prometheus(self, *self.process("prometheus", self.services["prometheus"]["command"])["args"])

    def survive_a_kill(self):
        prometheus = self.start_monitoring()
        patient = ("--timeout", "100")
        self.done(self.cli("scope", "create", "a", *patient))
        self.done(self.cli("stream", "create", "a/b", "--segments", "16", *patient))
        lines = [b"%d\n" % number for number in range(1000)]
        self.done(self.cli("write", "a/b", "--key-field", "1", *patient, stdin=b"".join(lines)))
        if prometheus:
            prometheus.wait_for_targets(3)
            self.assertTrue(prometheus.get("rules")["groups"])
        self.processes["node1"].kill()
        self.processes["node1"].wait()
        self.assertFalse(self.is_healthy("node1"))
        self.assertCountEqual(self.done(self.cli("read", "a/b", *patient)).out.splitlines(keepends=True), lines)
        if prometheus:
            wait_for(lambda: prometheus.query("up == 0"), "Prometheus to miss the node", pause_s=0.3)

    def test_only_a_new_cluster_gets_a_zookeeper_password_and_keeps_it(self):
        self.services = self.load(["compose.yml"], {})
        self.ensemble = ensemble_for("built-in", self.directory)

        def password_of(name):
            show = ("sh", "-c", 'cat "${MILLRACE_ZOOKEEPER_PASSWORD_FILE:-/dev/null}"')
            return self.done(self.execute(name, *self.services[name]["entrypoint"], *show)).out

        for older in (Path(self.path("node1/LOCK")), Path(self.path("secrets/token.key"))):
            older.parent.mkdir(exist_ok=True)
            older.touch()
            self.assertEqual(password_of("node1"), b"")
            older.unlink()
        with ThreadPoolExecutor() as pool:
            (password,) = set(pool.map(password_of, NODES))
        self.assertEqual(len(password), 33)
        shutil.rmtree(self.path("secrets"))
        self.assertEqual(password_of("node2"), password)

    def test_monitoring_stays_on_loopback(self):
        services = self.load(["compose.yml"], {"CLUSTER_BIND": "0.0.0.0"})
        for name in ("prometheus", "grafana"):
            self.assertEqual([port.split(":")[0] for port in services[name]["ports"]], ["127.0.0.1"])

    def test_one_dependency_builds_each_image(self):
        """docker-compose 1.29 looks for images in the order of the dependencies, and pulls a missing one."""
        services = self.load(["compose.yml", "compose.bookkeeper.yml"], {})
        for name in (*NODES, "bookie1"):
            service = services[name]
            (builder,) = (
                key for key, each in services.items() if "build" in each and each["image"] == service["image"]
            )
            self.assertIn(builder, service["depends_on"])
            target = services[builder]["build"]["target"]
            self.assertEqual(target, "node" if name in NODES else "apache")
            self.assertIn(f" AS {target}\n", (DOCKER / "Dockerfile").read_text())

    def test_the_published_console_port_leads_to_node_1(self):
        for given, inside in (("", "10090"), ("20080", "20080")):
            node = self.load(["compose.yml"], {"NODE1_HTTP_PORT": given} if given else {})["node1"]
            # An empty variable counts as not given, so the node opens its second port.
            self.assertEqual(node["environment"]["MILLRACE_HTTP_PORT"], given)
            self.assertIn(f"127.0.0.1:10090:{inside}", node["ports"])

    def test_the_kafka_ports_are_free_on_the_host(self):
        def published(file):
            return [port.split(":")[1:] for one in self.load([file], {}).values() for port in one.get("ports", ())]

        taken = {outside for outside, _ in published("compose.yml")}
        services = self.load(["compose.kafka.yml"], {})
        ports = [outside for outside, _ in published("compose.kafka.yml")]
        for name, (outside, inside) in zip((*NODES, "node4"), published("compose.kafka.yml"), strict=True):
            settings = services[name]["environment"]
            self.assertEqual(str(settings["MILLRACE_KAFKA_PORT"]), inside)
            self.assertEqual(settings["MILLRACE_KAFKA_ADVERTISE"], f":{outside}")
            self.assertEqual(settings["MILLRACE_KAFKA_LISTENERS"], f"containers:{outside}={name}")
        self.assertEqual(len(set(ports) - taken), 4)

    def test_kafka(self):
        ports = {f"{name.upper()}_KAFKA_PORT": str(reserve_port()) for name in NODES}
        self.up("compose.kafka.yml", node_variables={"MILLRACE_KAFKA_PORT": "0"}, **ports)
        for name, port in zip(NODES, ports.values(), strict=True):
            self.assertRegex(Path(self.path(f"{name}.log")).read_text(), rf"ready .* kafka=\S+:{port}\b")

    def test_tls_and_users_are_on(self):
        self.up()
        self.assertIsNone(raw_zookeeper.read(self.ensemble.zookeeper_at, "/millrace"))
        (inside,) = re.findall(r"docker compose exec (node1 .*)", (ROOT / "docs/operate/docker.md").read_text())
        self.done(self.execute(*inside.replace("9090", self.services["node1"]["ports"][0].split(":")[1]).split()))
        self.survive_a_kill()
        self.refused(self.without_credentials(), 1)
        scraper = write_private(self.path("scraper"), Path(self.path("prometheus-config/password")).read_text())
        as_scraper = ("--tls-ca", "/secrets/ca.pem", "--user", "compose-prometheus", "--password-file", scraper)
        self.refused(self.execute("cli", "millrace", "read", "a/b", *as_scraper), 1, "READ")
        self.follow_users_and_secrets()
        self.replace_the_volume_of_node_1()

    def replace_the_volume_of_node_1(self):
        shutil.rmtree(self.path("node1"))
        (variable,) = re.findall(r"^(\w+)=2 docker compose up", *blocks_of("Replace a lost volume"))
        node = self.services["node1"]

        def name_lost_node(number):
            """Passes on to node 1 what the variable changes in the file."""
            before, after = (self.load(["compose.yml"], each)["node1"] for each in ({}, {variable: number}))
            node["environment"] |= dict(after["environment"].items() - before["environment"].items())

        name_lost_node("2")
        self.refused(self.execute("node1", *node["entrypoint"], *node["command"]), 1, "has no journal")
        name_lost_node("1")
        self.launch("node1")
        self.wait_until_healthy("node1")

    def follow_users_and_secrets(self):
        """Runs the commands of the page's section, while node 1 is down."""
        # Stands for `docker compose run --rm -T [--entrypoint PROGRAM] cli`.
        functions = (
            'docker() { shift 4; if [ $1 = --entrypoint ]; then "$2" "${@:4}"; else command millrace "${@:2}"; fi; }\n'
            'millrace() { docker compose run --rm -T cli "$@"; }\n'
        )
        commands = "".join(blocks_of("Users and secrets")).replace("--write demo", "--write a")
        commands = commands.replace(":10080", f":{self.services['node2']['environment']['MILLRACE_HTTP_PORT']}")
        # The node that made the profile in the volume has named itself. Let that be the one that is down.
        in_volume = Path(self.path("secrets/admin.profile"))
        first, *_ = controllers = self.services["cli"]["environment"]["MILLRACE_CONTROLLER"].split(",")
        in_volume.write_text(re.sub(r"tls://.*", f"tls://{first}", in_volume.read_text()))
        clone = self.path("clone")
        os.mkdir(clone)
        self.done(self.execute("cli", "bash", "-e", "-o", "pipefail", "-c", f"cd {clone}\n{functions}{commands}"))

        copied = Path(self.path("millrace-secrets"))
        self.assertEqual(os.listdir(clone), [])
        self.assertCountEqual(os.listdir(copied), ["ca.pem", "admin.password", "admin.profile", "shop.password"])
        self.assertIn(f"controller = tls://{','.join(controllers)}\n", (copied / "admin.profile").read_text())
        profile = ("--profile", str(copied / "admin.profile"))
        self.assertEqual(self.done(run("scope", "list", *profile)).out, b"a\n")
        as_shop = (
            "stream",
            "describe",
            "a/b",
            *profile,
            "--user",
            "shop",
            "--password-file",
            f"{copied}/shop.password",
        )
        wait_for(lambda: run(*as_shop).code == 0, "the nodes to know the new user", pause_s=0.5)

    def test_one_variable_turns_them_off(self):
        self.up(CLUSTER_SECURITY="off")
        self.survive_a_kill()
        self.done(self.without_credentials())

    @needs_apache_bookies
    def test_apaches_bookies(self):
        self.up("compose.bookkeeper.yml", log="bookkeeper")
        self.survive_a_kill()

    def test_s3(self):
        isolate_from_aws()
        s3 = S3Server("swift", self.directory)
        self.addCleanup(s3.close)
        endpoint = f"http://127.0.0.1:{s3.wait_until_ready().port}"
        self.up("compose.s3.yml", node_variables={**KEYS, "AWS_ENDPOINT_URL": endpoint})
        self.survive_a_kill()


if __name__ == "__main__":
    unittest.main()
