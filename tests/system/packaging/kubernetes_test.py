# SPDX-License-Identifier: Apache-2.0
"""The manifests in docker/kubernetes and the overlays of their page, without running them.

kubernetes_pods_test.py runs them.
"""

import os
import re
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import MILLRACE, SystemTest, run
from lib.manifests import (
    FOUR_NODES,
    MANIFESTS,
    ON_S3,
    ON_VOLUME,
    ONE_MACHINE,
    PAGE,
    environment_of,
    needs_kustomize,
    objects_in,
    render,
    render_overlay,
    selects,
)

VALIDATE = ROOT / "build/venv/bin/kubernetes-validate"
# The oldest version that the page promises, and the newest that kubernetes-validate knows.
OLDEST, NEWEST = "1.31", "1.37"
WITH_KAFKA = "components: [../millrace/docker/kubernetes/kafka]\n"


class ManifestsTest(SystemTest):
    def validate(self, version, *texts):
        Path(self.path("all.yaml")).write_text("\n---\n".join(texts))
        command = [VALIDATE, "--strict", "--kubernetes-version", version, self.path("all.yaml")]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        # It only warns about an object whose kind or version it does not know.
        self.assertEqual((done.returncode, "WARN" in done.stdout), (0, False), done.stdout)

    def test_the_plain_files_fit_the_schemas(self):
        files = [file for file in (MANIFESTS / "base").iterdir() if file.name != "kustomization.yaml"]
        self.validate(OLDEST, *map(Path.read_text, files))
        misspelled = (MANIFESTS / "base/nodes.yaml").read_text().replace("minReadySeconds", "minReadySecond")
        with self.assertRaisesRegex(AssertionError, "minReadySecond"):
            self.validate(OLDEST, misspelled)

    @needs_kustomize
    def test_the_overlays_fit_the_schemas(self):
        texts = [render(MANIFESTS / "base"), render(MANIFESTS / "s3"), render_overlay(self.directory, ON_S3)]
        trial = render_overlay(self.directory, ON_VOLUME + ONE_MACHINE + FOUR_NODES)
        # Most objects are the same in all of them.
        self.validate(NEWEST, *{each.strip() for text in (*texts, trial) for each in text.split("\n---\n")})
        self.assertNotIn("affinity", trial)
        self.assertNotIn("ReadWriteMany", trial)
        self.assertIn("storageClassName: nfs", trial)
        self.assertEqual(objects_in(trial)["StatefulSet", "millrace"]["spec"]["replicas"], 4)
        for text in (texts[2], trial):
            for name, image in (("millrace", "node"), ("zookeeper", "apache")):
                (container,) = objects_in(text)["StatefulSet", name]["spec"]["template"]["spec"]["containers"]
                self.assertEqual(container["image"], f"registry.example.org/millrace-{image}:1")
        # Users' overlays name one image for all pods.
        self.assertEqual(re.findall(r"image: (.*)", texts[0]), ["millrace-cluster"] * 2)
        self.assertNotIn("millrace-storage", texts[2])

    @needs_kustomize
    def test_names_and_selectors_lead_somewhere(self):
        for overlay in ("base", "s3"):
            objects = objects_in(render(MANIFESTS / overlay))
            for name in ("millrace", "zookeeper"):
                spec = objects["StatefulSet", name]["spec"]
                pod, labels = spec["template"]["spec"], spec["template"]["metadata"]["labels"]
                (container,) = pod["containers"]
                volumes = pod["volumes"] + [claim["metadata"] for claim in spec["volumeClaimTemplates"]]
                self.assertCountEqual(
                    *([each["name"] for each in part] for part in (container["volumeMounts"], volumes))
                )
                service = objects["Service", spec["serviceName"]]["spec"]
                self.assertTrue(service["publishNotReadyAddresses"])
                ports = {port["containerPort"] for port in container["ports"]}
                policy = objects["NetworkPolicy", name]["spec"]
                self.assertEqual({port["port"] for port in service["ports"]}, ports)
                self.assertEqual({port["port"] for rule in policy["ingress"] for port in rule["ports"]}, ports)
                for selector in (objects["PodDisruptionBudget", name]["spec"]["selector"], policy["podSelector"]):
                    self.assertTrue(selects(selector["matchLabels"], labels))
                self.assertTrue(selects(service["selector"], labels))

    @needs_kustomize
    def test_the_server_accepts_the_settings(self):
        for overlay, storage in ((ON_VOLUME, "file:/storage/millrace"), (ON_S3, "s3://my-bucket/millrace")):
            environment = environment_of(objects_in(render_overlay(self.directory, overlay)), "millrace", 2)
            settings = self.done(run("node", "--print-settings", environment=environment)).out.decode()
            name = "millrace-2.millrace-nodes.millrace.svc"
            for setting, value in {"security": "on", "node-id": "2", "advertise": name, "storage": storage}.items():
                self.assertRegex(settings, rf"(?m)^{setting}\W+{re.escape(value)}\s")

    @needs_kustomize
    def test_a_component_offers_the_kafka_port_to_pods(self):
        self.assertIn(f"`{WITH_KAFKA.strip()}`", PAGE)
        self.assertNotIn("9092", render(MANIFESTS / "base"))
        objects = objects_in(render_overlay(self.directory, ON_S3 + WITH_KAFKA))
        environment = environment_of(objects, "millrace", 2)
        self.assertRegex(
            self.done(run("node", "--print-settings", environment=environment)).out, rb"(?m)^kafka-port\W+9092\s"
        )
        for name in ("millrace", "millrace-nodes"):
            self.assertIn({"name": "kafka", "port": 9092}, objects["Service", name]["spec"]["ports"])
        clients = objects["NetworkPolicy", "millrace"]["spec"]["ingress"][0]["ports"]
        self.assertLessEqual({9090, 9092}, {each["port"] for each in clients})

    @needs_kustomize
    def test_each_node_advertises_the_port_of_its_own_service_outside(self):
        (components,) = re.findall(r"(?m)^    (components: .*kafka-outside.*)", PAGE)
        (literal,) = re.findall(r"`(KAFKA_HOST=.*?)`", PAGE)
        text = render_overlay(self.directory, f"{ON_S3}      - {literal}\n{components}\n")
        self.validate(OLDEST, *(each for each in text.split("\n---\n") if "9094" in each))
        objects = objects_in(text)
        for node in (1, 2, 3):
            service = objects["Service", f"millrace-kafka-{node}"]["spec"]
            self.assertEqual(list(service["selector"].values()), [f"millrace-{node}"])
            (port,) = service["ports"]
            settings = self.done(run("node", "--print-settings", environment=environment_of(objects, "millrace", node)))
            self.assertIn(f"outside:{port['port']}=kafka.example.org:{port['nodePort']}", settings.out.decode())
        rules = objects["NetworkPolicy", "millrace"]["spec"]["ingress"]
        self.assertEqual([rule for rule in rules if "from" not in rule], [{"ports": [{"port": 9094}]}])

    @needs_kustomize
    def test_a_pod_passes_its_zone_on(self):
        objects = objects_in(render(MANIFESTS / "base"))
        command = objects["StatefulSet", "millrace"]["spec"]["template"]["spec"]["containers"][0]["command"]
        named = {"ZONE_OF_1": "a", "ZONE_OF_2": "b"}
        for label, settings, zone in (("c", named, "c"), ("", named, "b"), ("", {}, "")):
            environment = environment_of(objects, "millrace", 2, label) | settings
            environment["PATH"] = f"{os.path.dirname(MILLRACE)}:{os.defpath}"
            printed = subprocess.check_output([*command, "sh", "--print-settings"], env=environment, text=True)
            self.assertRegex(printed, rf"(?m)^zone\W+{zone}(\s|$)")
        self.refused(run("node", "--print-settings", "--zone", "a b"), 2, "--zone", "63 letters")


if __name__ == "__main__":
    unittest.main()
