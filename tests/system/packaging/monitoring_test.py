# SPDX-License-Identifier: Apache-2.0
"""The alerts and the dashboard in docker/monitoring: with promtool, and against real servers.

compose_local_test.py covers the Compose profile.
"""

import json
import os
import re
import shutil
import subprocess
import textwrap
import unittest
from pathlib import Path
from unittest import mock

import yaml

from lib import ROOT
from lib.harness import SystemTest, run, wait_for
from lib.monitoring import PROGRAMS, Prometheus, needs_prometheus
from lib.nodes import needs_zookeeper
from lib.secure import SecureTest
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws

FILES = ROOT / "docker/monitoring"
DASHBOARD = json.loads((FILES / "dashboard.json").read_text())
TARGETS = [target for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
SELECTOR = re.compile(r"\b((?:millrace|process)_\w+|up)\b(\{[^}]*\})?")


def alerts():
    groups = yaml.safe_load((FILES / "alerts.yml").read_text())["groups"]
    return {rule["alert"]: rule for group in groups for rule in group["rules"]}


def as_grafana_sends(query, job="millrace"):
    for name, value in {"job": job, "instance": ".*", "stream": ".*", "__rate_interval": "1m"}.items():
        query = query.replace(f"${name}", value)
    return query


def variable_queries():
    """The dashboard's menus, as queries that group by the label that each menu lists."""
    menus = [variable["query"] for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"]
    return [re.sub(r"^label_values\((.*), (\w+)\)$", r"count by (\2) (\1)", menu) for menu in menus]


@needs_prometheus
class FilesTest(SystemTest):
    def promtool(self, *arguments):
        done = subprocess.run([PROGRAMS / "promtool", *arguments], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_each_alert_fires_and_stays_quiet(self):
        self.promtool("check", "rules", "--lint-fatal", FILES / "alerts.yml")
        self.promtool("test", "rules", FILES / "alerts_test.yml")
        tests = yaml.safe_load((FILES / "alerts_test.yml").read_text())["tests"]
        covered = {(case["alertname"], bool(case["exp_alerts"])) for test in tests for case in test["alert_rule_test"]}
        self.assertEqual(covered, {(name, fires) for name in alerts() for fires in (True, False)})

    def test_each_alert_has_a_paragraph(self):
        page = (ROOT / "docs/troubleshooting.md").read_text()
        explained = re.findall(r"^### `(Millrace\w+)`\n\n[^#\n](?:\n?.){80}", page, re.MULTILINE)
        self.assertCountEqual(explained, alerts())
        for name, rule in alerts().items():
            self.assertEqual(rule["annotations"]["runbook"], f"docs/troubleshooting.md#{name.lower()}")

    def test_each_query_of_the_dashboard_parses(self):
        queries = [target["expr"] for target in TARGETS] + variable_queries()
        rules = [{"record": f"query:{at}", "expr": as_grafana_sends(query)} for at, query in enumerate(queries)]
        for rule in rules:
            self.assertNotIn("$", rule["expr"])
        Path(self.path("queries.yml")).write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
        self.promtool("check", "rules", self.path("queries.yml"))

    def test_panels_have_their_own_ids_and_places(self):
        ids, cells = [], []
        for panel in DASHBOARD["panels"]:
            x, y, width, height = (panel["gridPos"][key] for key in "xywh")
            ids.append(panel["id"])
            cells += [(x + right, y + down) for right in range(width) for down in range(height)]
        self.assertEqual(len(ids), len(set(ids)))
        self.assertEqual(len(cells), len(set(cells)))


@needs_prometheus
@needs_zookeeper
class ServersTest(SecureTest):
    # The metrics that each job lacks. The standalone server uses S3 and an audit log, and the cluster neither.
    # Neither has a Kafka group or a queue.
    OF_KAFKA = ("millrace_groups_lag_records", "millrace_groups_oldest_record_seconds", "millrace_queues_")
    LACKS = (
        ("millrace-one", ("millrace_cluster_", "millrace_bookie_", "millrace_controller_backup_", *OF_KAFKA)),
        ("millrace-three", ("millrace_storage_s3_", "millrace_audit_", "millrace_controller_backup_", *OF_KAFKA)),
    )

    def setUp(self):
        super().setUp()
        isolate_from_aws()
        s3 = S3Server("moto", self.directory)
        self.addCleanup(s3.close)
        page = (ROOT / "docs/operate/monitoring.md").read_text()
        (add_user,) = re.findall(r"millrace (user add .*) >", page)
        added = run(*add_user.replace("'", "").split(), "--secrets-dir", str(self.secrets.directory))
        Path(self.path("millrace.password")).write_bytes(self.done(added).out)
        cluster = self.cluster = self.secure_cluster("--containers", "3", "--sample-period-seconds", "2")
        aws = {**KEYS, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{s3.wait_until_ready().port}"}
        with mock.patch.dict(os.environ, aws):
            server = self.secure_server(
                "--storage",
                f"s3://{BUCKET}/one",
                "--containers",
                "1",
                "--audit-dir",
                self.path("audit"),
                "--sample-period-seconds",
                "2",
            )
        self.controllers = (server.controller, cluster.controllers)

        (example,) = re.findall(r"```yaml\n(.*?) *```", page, re.DOTALL)
        settings = yaml.safe_load(textwrap.dedent(example))
        (job,) = settings["scrape_configs"]
        targets = ([server.http], [node.http for node in cluster.nodes.values()])
        settings["scrape_configs"] = [
            job | {"job_name": name, "scrape_interval": "2s", "static_configs": [{"targets": addresses}]}
            for (name, _), addresses in zip(self.LACKS, targets, strict=True)
        ]
        Path(self.path("prometheus.yml")).write_text(json.dumps(settings))
        shutil.copy(FILES / "alerts.yml", self.directory)
        shutil.copy(self.secrets.pem, self.directory)
        self.prometheus = Prometheus(
            self, f"--config.file={self.path('prometheus.yml')}", f"--storage.tsdb.path={self.path('tsdb')}"
        )
        for controller in self.controllers:
            self.done(self.secrets.run(controller, "scope", "create", "a"))
            policy = ("--scaling", "events", "--target-rate", "1000")
            self.done(self.secrets.run(controller, "stream", "create", "a/b", *policy))
            self.done(self.secrets.run(controller, "group", "create", "a/readers", "b"))
        self.prometheus.wait_for_targets(4)

    def expected(self, queries):
        """Yields (job, query) wherever the job should have all metrics of the query."""
        for job, lacks in self.LACKS:
            for query in queries:
                if not any(name.startswith(lacks) for name, _ in SELECTOR.findall(query)):
                    yield job, as_grafana_sends(query, job)

    def test_servers_export_all_that_the_queries_use(self):
        legends = {target["expr"]: re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]) for target in TARGETS}
        empty = [(query, labels) for each, labels in legends.items() for _, query in self.expected([each])]
        self.assertGreater(len(empty), len(legends))

        def all_panels_have_data():
            for controller in self.controllers:
                self.done(self.secrets.run(controller, "write", "a/b", stdin=b"event\n"))
                self.refused(self.secrets.run(controller, "read", "a/missing"), 1)
            for query, labels in list(empty):
                if result := self.prometheus.query(query):
                    self.assertLessEqual(set(labels), set(result[0]), query)
                    empty.remove((query, labels))
            return not empty

        try:
            wait_for(all_panels_have_data, "data in every panel", pause_s=1)
        except AssertionError as error:
            error.add_note(f"without data: {empty}")
            raise

        rules = [rule["expr"] for rule in alerts().values()]
        for query in [*legends, *variable_queries(), *rules]:
            grouped = set(re.findall(r"\w+", " ".join(re.findall(r"\b(?:by|on) \((.*?)\)", query))))
            for job, selector in self.expected([name + matchers for name, matchers in SELECTOR.findall(query)]):
                # The newest scrape may have timed out.
                recent = self.prometheus.query(f"last_over_time({selector}[5m])")
                found = [labels for labels in recent if labels["job"] == job]
                self.assertTrue(found, f"{job} has no {selector}")
                self.assertLessEqual(grouped, set(found[0]), query)
                for label, choices in re.findall(r'(\w+)=~"(\w+(?:\|\w+)+)"', selector):
                    self.assertEqual({labels[label] for labels in found}, set(choices.split("|")), selector)

        # A rate remembers a slow moment of the test's machine for minutes, and the machine's disk may be nearly full.
        for name, rule in alerts().items():
            if "m])" not in rule["expr"] and not name.endswith("SpaceLow"):
                wait_for(lambda: not self.prometheus.query(rule["expr"]), f"{name} to be quiet", pause_s=0.5)

        # A node must stop reporting a container that it has handed over, or sums count the container twice.
        segments = "millrace_segmentstore_segments_count"
        busiest = max(self.cluster.nodes, key=lambda number: self.cluster.metric(number, segments))
        self.assertGreater(self.cluster.metric(busiest, segments), 0)
        self.done(self.cluster.run("cluster", "drain", str(busiest)))
        wait_for(lambda: self.cluster.metric(busiest, segments) == 0, "the node to report no segments", pause_s=0.2)


if __name__ == "__main__":
    unittest.main()
