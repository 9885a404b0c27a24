# SPDX-License-Identifier: Apache-2.0
"""The steps of docs/operate/kubernetes.md, with the pods as local processes (pods.py).

It needs root and Debian's bubblewrap, and waits as long as Kubernetes would.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import time
import unittest

from lib.harness import MILLRACE, SystemTest, run
from lib.loads import Load
from lib.manifests import FOUR_NODES, ON_S3, ON_VOLUME, PAGE, needs_kustomize, objects_in, render_overlay
from lib.namespaces import CLIENTS, in_own_network
from lib.pods import Cluster
from lib.secure import write_private
from lib.storage_servers import BUCKET, KEYS, S3Server, isolate_from_aws

CONTROLLER = re.search(r"connects to `(.*?)`", PAGE)[1]


@needs_kustomize
class PodsTest(SystemTest):
    def follow_page(self, first_words):
        """Runs the block of the page that begins with these words, without its kubectl commands."""
        (block,) = re.findall(rf"```sh\n({re.escape(first_words)}.*?)```", PAGE, re.DOTALL)
        script = f'millrace() {{ "{os.path.abspath(MILLRACE)}" "$@"; }}; kubectl() {{ :; }}\n{block}'
        subprocess.run(["bash", "-ec", script], cwd=self.directory, check=True, stdout=subprocess.DEVNULL)

    def apply(self, overlay):
        self.cluster.objects |= objects_in(render_overlay(self.path("overlay"), overlay))

    def make_cluster(self, secret):
        isolate_from_aws()
        self.cluster = Cluster(self.directory, self.path(secret))
        self.addCleanup(self.cluster.close)
        os.environ["MILLRACE_PROFILE"] = self.path("secrets/admin.profile")

    def start(self):
        # The nodes come first, while ZooKeeper has not even a name. They must not be restarted for that.
        for pod in self.cluster.create("millrace"):
            pod.wait_until("livenessProbe")
            self.assertFalse(pod.passes("readinessProbe"))
        self.cluster.create("zookeeper")
        for pod in self.cluster.pods.values():
            pod.wait_until("readinessProbe")
            self.assertTrue(pod.passes("livenessProbe"))
        self.inside("cluster", "wait-healthy")

    def inside(self, *command, **options):
        return self.done(self.cluster.pods["millrace-1"].execute("millrace", *command, **options)).out

    def serving(self):
        nodes = json.loads(self.inside("cluster", "status", "--output", "json"))["nodes"]
        return [node["id"] for node in nodes if node["state"] == "serving"]

    def stop_node(self, number):
        pre_stop, code = self.cluster.pods[f"millrace-{number}"].stop()
        self.done(pre_stop)
        self.assertEqual(code, 0)
        self.cluster.delete(f"millrace-{number}")

    def update(self, number):
        """One step of a rolling update. A new image updates both sets at the same time."""
        self.cluster.pods[f"zookeeper-{number}"].stop()
        self.cluster.delete(f"zookeeper-{number}")
        pods = self.cluster.create("zookeeper", number)
        self.stop_node(number)
        pods += self.cluster.create("millrace", number)
        for pod in pods:
            pod.wait_until("readinessProbe")
        # Kubernetes waits for this time, too.
        time.sleep(max(pod.set["minReadySeconds"] for pod in pods))

    def replace_disk(self, number):
        name = f"millrace-{number}"
        self.cluster.delete(name)
        shutil.rmtree(self.path(f"data-{name}"))
        (refused,) = self.cluster.create("millrace", number)
        self.assertEqual(refused.process.wait(120), 1)
        self.assertIn(f"--replace-node {number}", refused.log.read_text())
        self.cluster.delete(name)
        self.cluster.objects["ConfigMap", "millrace-lost-disk"] = {"data": {"node": str(number)}}
        self.cluster.create("millrace", number)
        self.inside("cluster", "wait-healthy")

    @in_own_network
    def test_a_shared_volume_from_install_to_repair(self):
        self.follow_page("millrace secrets init")
        self.make_cluster("secrets")
        self.apply(ON_VOLUME)
        self.start()
        for pod in (self.cluster.pods[f"millrace-{number}"] for number in (1, 2, 3)):
            self.assertNotIn("every user of this machine", pod.log.read_text())
        for name, port in (("zookeeper", 2181), ("millrace-nodes", 3181)):
            self.assertRaises(TimeoutError, socket.create_connection, (name, port), timeout=0.5)

        self.inside("scope", "create", "demo")
        self.inside("stream", "create", "demo/lines", "--segments", "4")
        self.inside("write", "demo/lines", stdin=b"one\n")
        password = self.inside("user", "add", "shop", "--write", "demo", "--generate")
        write_private(self.path("shop.password"), password.decode())
        login = ("--user", "shop", "--password-file", self.path("shop.password"))
        self.assertEqual(run("read", "demo/lines", *login, controller=CONTROLLER).out, b"one\n")

        load = Load(CONTROLLER, self.directory)
        self.addCleanup(load.close)
        for number in (3, 2, 1):
            load.wait_for_every_key()
            self.update(number)
        self.inside("cluster", "wait-healthy")
        print(f"the longest pause of the rolling update: {load.follower.longest_s:.1f} s")

        # The ConfigMap still exists when node 4 starts, and must not affect it.
        self.replace_disk(2)
        self.apply(ON_VOLUME + FOUR_NODES)
        self.cluster.create("millrace", 4)[0].wait_until("readinessProbe")
        self.inside("cluster", "wait-healthy")
        self.assertEqual(self.serving(), [1, 2, 3, 4])
        self.inside("cluster", "drain", "4")
        self.stop_node(4)
        self.inside("cluster", "remove", "4")
        self.inside("cluster", "wait-healthy")
        self.assertEqual(self.serving(), [1, 2, 3])
        load.wait_for_every_key()
        print(load.finish(CONTROLLER))

    @in_own_network
    def test_s3_without_the_key_of_the_authority(self):
        self.follow_page("millrace secrets init")
        self.follow_page("millrace secrets issue")
        self.make_cluster("pods")
        s3 = S3Server("swift", self.directory, ("--bind", CLIENTS))
        self.addCleanup(s3.close)
        settings = (
            f"AWS_ENDPOINT_URL=http://{CLIENTS}:{s3.wait_until_ready().port}",
            "MILLRACE_TIERING_AGE_MAX_SECONDS=1",
        )
        overlay = ON_S3.replace("my-bucket", BUCKET).replace("eu-west-1", "us-east-1")
        self.apply(overlay + "".join(f"      - {setting}\n" for setting in settings))
        self.cluster.objects["Secret", "millrace-s3"] = {"data": KEYS}
        self.start()
        load = Load(CONTROLLER, self.directory)
        self.addCleanup(load.close)
        load.wait_for_every_key()
        # The next owners of these containers need their snapshots from S3.
        self.stop_node(3)
        load.wait_for_every_key()
        print(load.finish(CONTROLLER))
        self.assertFalse(os.path.exists(self.path("millrace-storage")))


if __name__ == "__main__":
    unittest.main()
