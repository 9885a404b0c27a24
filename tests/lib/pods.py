# SPDX-License-Identifier: Apache-2.0
"""Runs the pods of rendered StatefulSets as local processes, inside namespaces.in_own_network.

Each pod gets a new address at each start, its own mounts and its user, and its command is process 1. A hosts file
stands for the cluster's DNS, and packet filters for the network policies. The image is this machine's /usr, with the
files that docker/Dockerfile adds.
"""

import http.client
import json
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path

from lib import ROOT
from lib.bookies import apache
from lib.harness import MILLRACE, PATIENCE_S, Result, wait_for
from lib.manifests import environment_of, expand, selects
from lib.namespaces import CLIENTS, ZOOKEEPER, Network

# No policy applies to the kubelet's probes, so they come from the bridge's second address.
KUBELET = ZOOKEEPER
NAMESPACE = "millrace"
# As CoreDNS does by default, the hosts file keeps the address of a replaced pod for this long.
STALE_NAME_S = 30


def publish_secret(directory, source, mode, group):
    """As the kubelet does: links into a hidden directory, which one rename replaces."""
    version = Path(tempfile.mkdtemp(prefix="..", dir=directory))
    version.chmod(0o755)
    for file in Path(source).iterdir():
        (version / file.name).write_bytes(file.read_bytes())
        (version / file.name).chmod(mode)
        os.chown(version / file.name, 0, group)
        if not (directory / file.name).is_symlink():
            (directory / file.name).symlink_to(f"..data/{file.name}")
    (directory / "..new").symlink_to(version.name)
    (directory / "..new").replace(directory / "..data")


class Pod:
    def __init__(self, cluster, set_name, ordinal):
        self.name = f"{set_name}-{ordinal}"
        self.set = cluster.objects["StatefulSet", set_name]["spec"]
        self.spec, self.labels = self.set["template"]["spec"], self.set["template"]["metadata"]["labels"]
        (self.container,) = self.spec["containers"]
        self.host = next(cluster.free_hosts)
        self.address = cluster.network.addresses[self.host]
        self.environment = environment_of(cluster.objects, set_name, ordinal)
        self.log = cluster.directory / f"{self.name}.{self.host}.log"
        self.sandbox = [*cluster.network.prefix(self.host), "bwrap", "--unshare-pid", "--as-pid-1", *cluster.image]
        self.sandbox += ["--unshare-uts", "--hostname", self.name, "--chdir", self.container.get("workingDir", "/")]
        for mount in self.container["volumeMounts"]:
            volume = cluster.volume(self, mount["name"])
            self.sandbox += ["--ro-bind" if mount.get("readOnly") else "--bind", volume, mount["mountPath"]]
        self.sandbox += ["--remount-ro", "/"]

    def arguments(self, command, *options):
        user = self.spec["securityContext"]
        ids = (f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}", f"--groups={user['fsGroup']}")
        return {
            "args": [*self.sandbox, *options, "setpriv", *ids, "--no-new-privs", "--bounding-set=-all", *command],
            "env": {"PATH": "/usr/local/bin:/usr/bin", "HOME": "/data", **self.environment},
        }

    def start(self):
        command = [expand(word, self.environment) for word in self.container["command"]]
        reading, writing = os.pipe()
        with self.log.open("wb") as log:
            arguments = self.arguments(command, "--info-fd", str(writing))
            self.process = subprocess.Popen(**arguments, stdout=log, stderr=log, pass_fds=[writing])
        os.close(writing)
        with os.fdopen(reading) as info:
            self.pid = json.load(info)["child-pid"]

    def execute(self, *command, stdin=b""):
        done = subprocess.run(**self.arguments(command), input=stdin, capture_output=True, timeout=3 * PATIENCE_S)
        return Result(done.returncode, done.stdout, done.stderr.decode())

    def passes(self, probe_name):
        if self.process.poll() is not None:
            raise AssertionError(f"{self.name} ended with {self.process.returncode}: {self.log.read_text()[-3000:]}")
        probe = self.container[probe_name]
        if "exec" in probe:
            return self.execute(*probe["exec"]["command"]).code == 0
        target = probe.get("httpGet") or probe["tcpSocket"]
        (port,) = (each["containerPort"] for each in self.container["ports"] if each["name"] == target["port"])
        options = {"timeout": 10, "source_address": (KUBELET, 0)}
        if target.get("scheme") == "HTTPS":
            # The kubelet checks no certificate, and offers HTTP/2.
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            tls.set_alpn_protocols(["h2", "http/1.1"])
            connection = http.client.HTTPSConnection(self.address, port, context=tls, **options)
        else:
            connection = http.client.HTTPConnection(self.address, port, **options)
        try:
            connection.connect()
            if "path" not in target:
                return True
            connection.request("GET", target["path"])
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()

    def wait_until(self, probe_name):
        wait_for(lambda: self.passes(probe_name), f"the {probe_name} of {self.name}", pause_s=1)

    def stop(self):
        """Runs preStop, and sends SIGTERM. Returns the Result of preStop, or None, and the exit code."""
        hook = self.container.get("lifecycle", {}).get("preStop")
        result = hook and self.execute(*hook["exec"]["command"])
        os.kill(self.pid, signal.SIGTERM)
        return result, self.process.wait(self.spec.get("terminationGracePeriodSeconds", 30))

    def kill(self):
        if self.process.poll() is None:
            os.kill(self.pid, signal.SIGKILL)
            self.process.wait()


class Cluster:
    """`secrets` is the directory from which a user has made the Secret. The test's own process is a client pod."""

    def __init__(self, directory, secrets):
        self.directory = Path(directory)
        self.secrets = secrets
        self.objects = {}
        self.pods = {}
        self.names = {}  # the pods that DNS knows
        self.secret_mounts = []
        self.lock = threading.Lock()
        self.timers = []
        hosts = range(1, 20)
        self.network, self.free_hosts = Network(hosts), iter(hosts)
        self.hosts_file = self.directory / "hosts"
        self.hosts_file.write_text("127.0.0.1 localhost\n")
        self.hosts_file.chmod(0o644)
        # Network has checked that this process has namespaces of its own.
        subprocess.run(["mount", "--bind", self.hosts_file, "/etc/hosts"], check=True)
        self.image = self.make_image()

    def make_image(self):
        programs, home = self.directory / "image/bin", self.directory / "image/bookkeeper"
        programs.mkdir(parents=True)
        shutil.copy(MILLRACE, programs / "millrace")
        shutil.copytree(apache.PROJECT, home)
        shutil.copytree(apache.java(1)[-1].removesuffix("/*"), home / "lib")
        shutil.copy(ROOT / "docker/service.sh", home)
        (programs / "apache-service").symlink_to("/opt/bookkeeper/service.sh")
        subprocess.run(["chmod", "-R", "a+rX", programs, home], check=True)
        options = ["--ro-bind", "/usr", "/usr", "--ro-bind", "/etc", "/etc", "--proc", "/proc", "--dev", "/dev"]
        for name in ("bin", "lib", "lib64"):
            options += ["--symlink", f"usr/{name}", f"/{name}"]
        return [
            *options,
            "--ro-bind",
            programs,
            "/usr/local/bin",
            "--dir",
            "/opt",
            "--ro-bind",
            home,
            "/opt/bookkeeper",
        ]

    def volume(self, pod, name):
        source = {each["name"]: each for each in pod.spec["volumes"]}.get(name)
        if not source:
            path = self.directory / f"{name}-{pod.name}"
        elif "persistentVolumeClaim" in source:
            claim = self.objects["PersistentVolumeClaim", source["persistentVolumeClaim"]["claimName"]]
            path = self.directory / claim["metadata"]["name"]
        else:
            path = self.directory / f"{name}-{pod.host}"
        group = pod.spec["securityContext"]["fsGroup"]
        if not path.exists():
            path.mkdir()
            os.chown(path, 0, group)
            path.chmod(0o2775)
            if source and "secret" in source:
                path.chmod(0o3777)
                self.secret_mounts.append((path, source["secret"]["defaultMode"], group))
                self.update_secret()
            else:
                (path / "lost+found").mkdir(mode=0o700)
        return path

    def update_secret(self):
        for path, mode, group in self.secret_mounts:
            publish_secret(path, self.secrets, mode, group)

    def publish(self, pod):
        with self.lock:
            self.names[pod.name] = pod
            services = {name: each["spec"] for (kind, name), each in self.objects.items() if kind == "Service"}
            lines = ["127.0.0.1 localhost"]
            for known in self.names.values():
                names = [name for name, service in services.items() if selects(service["selector"], known.labels)]
                for name in (f"{known.name}.{known.set['serviceName']}", *names):
                    lines.append(f"{known.address} {name}.{NAMESPACE}.svc {name}")
            # Mounts keep the file's inode, and a reader must never find the file empty.
            with self.hosts_file.open("r+") as file:
                file.write("\n".join(lines).ljust(4000) + "\n")

    def enforce_policies(self):
        sources = {CLIENTS: {}} | {pod.address: pod.labels for pod in self.pods.values()}
        drops = []
        for (kind, _), policy in self.objects.items():
            for pod in self.pods.values():
                if kind != "NetworkPolicy" or not selects(policy["spec"]["podSelector"]["matchLabels"], pod.labels):
                    continue
                for address, labels in sources.items():
                    ports = ["0"]
                    for rule in policy["spec"]["ingress"]:
                        peers = [peer["podSelector"] for peer in rule["from"] if "podSelector" in peer]
                        if any(selects(peer.get("matchLabels", {}), labels) for peer in peers):
                            ports += [str(port["port"]) for port in rule["ports"]]
                    opens = f"ip saddr {address} ip daddr {pod.address} tcp flags & (syn|ack) == syn"
                    drops.append(f"{opens} tcp dport != {{ {', '.join(ports)} }}")
        self.network.drop(*drops)

    def create(self, set_name, *ordinals):
        """Starts pods, by default all of the set, and returns them."""
        spec = self.objects["StatefulSet", set_name]["spec"]
        first = spec["ordinals"]["start"]
        pods = [Pod(self, set_name, ordinal) for ordinal in ordinals or range(first, first + spec["replicas"])]
        self.pods |= {pod.name: pod for pod in pods}
        self.enforce_policies()
        for pod in pods:
            if pod.name in self.names:
                self.timers.append(threading.Timer(STALE_NAME_S, self.publish, [pod]))
                self.timers[-1].start()
            else:
                self.publish(pod)
            pod.start()
        return pods

    def delete(self, name):
        """Kills the pod if it still runs. Its address stops answering."""
        pod = self.pods.pop(name)
        pod.kill()
        self.network.ip(self.network.prefix(pod.host), "link set eth0 down")

    def close(self):
        for timer in self.timers:
            timer.cancel()
        for pod in self.pods.values():
            pod.kill()
