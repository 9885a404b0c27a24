#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_page.py PACKAGES: types docs/operate/cluster.md on three bare Debians, with the packages of that directory.

systemd-nspawn boots the machines on a bridge that has no link to this machine's network, so apt downloads beforehand.
One directory stands in for NFS. Needs root, debootstrap, systemd-container, 5 GB of disk, and some minutes.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from lib import namespaces
from lib.harness import wait_for
from lib.pages import blocks_of, section_of

NUMBERS = (1, 2, 3)
PAGE = "cluster.md"
SERVICE = "Run a node as a service"
(INSTALL,) = blocks_of(PAGE, "Prepare the machines")
SHARE, START_ZOOKEEPER, RUN_NODE = blocks_of(PAGE, "Start it")
(PROTECT,) = blocks_of("zookeeper.md", "The password")
MAKE_SECRETS, PLACE_SECRETS, SETTINGS, OVERRIDE, SOCKET, USE_SOCKET = blocks_of(PAGE, SERVICE)
(CHECK,) = blocks_of(PAGE, "Check it")
MAKE_DEBIAN = """
source "$(dirname "$0")/bare_debian.sh"
bare_debian "$1" "$2" ca-certificates
cp "$3" "${3%/*}"/millrace-zookeeper_*.deb "$machine/root/"
inside "export DEBIAN_FRONTEND=noninteractive; cd /root && apt-get update &&
    apt-get install -y --no-install-recommends systemd systemd-sysv dbus && $4 -y --download-only" >"$2.log" 2>&1 ||
    { tail -n 15 "$2.log" >&2; exit 1; }
"""


def quoted(heading, start):
    """The command or path with this start that a section's prose names."""
    return re.search(f"`({re.escape(start)}[^`]*)`", section_of(PAGE, heading))[1]


def cgroups_of(directory):
    """Directories for the machines' control groups, below this process's, in each hierarchy that systemd manages."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    mounts = {"": own.get(""), "unified": own.get(""), "systemd": own.get("name=systemd")}
    parents = [Path(f"/sys/fs/cgroup/{mount}{path}") for mount, path in mounts.items() if path]
    return [parent / directory.name for parent in parents if (parent / "cgroup.procs").exists()]


class Machine:
    def __init__(self, directory, network, number):
        self.directory, self.network, self.number = directory, network, number
        self.name = f"node{number}"
        self.root = directory / self.name
        subprocess.run(["cp", "-a", directory / "debian", self.root], check=True)
        hosts = f"127.0.0.1 localhost\n127.0.1.1 {self.name}.example.org {self.name}\n"
        for other, address in network.addresses.items():
            hosts += f"{address} zk{other}" + ("\n" if other == number else f" node{other}.example.org node{other}\n")
        self.put("/etc/hosts", hosts)
        self.put("/etc/hostname", f"{self.name}\n")
        self.put("/etc/machine-id", f"{number:032x}\n")
        self.put("/etc/resolv.conf", "")
        self.put("/etc/apt/apt.conf.d/answers", 'APT::Get::Assume-Yes "true";\nAcquire::Retries "0";\n')

    def own(self, text):
        """Puts this machine's name and number where the page shows those of the first."""
        return re.sub(r"\b(node|init |node-id |node-id = )1\b", rf"\g<1>{self.number}", text)

    def put(self, path, text):
        # Outside the machine's root, an absolute link would lead to this machine's files.
        subprocess.run(["chroot", self.root, "tee", path], input=text, text=True, stdout=subprocess.DEVNULL, check=True)

    def boot(self):
        # In one control group, each systemd would take the services of the others for its own.
        groups = [parent / self.name for parent in cgroups_of(self.directory)]
        enter = "".join(f"mkdir -p '{group}'; echo $$ >'{group}/cgroup.procs'; " for group in groups)
        nspawn = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--resolv-conf=off", "--boot"]
        nspawn += [f"--network-namespace-path=/proc/{self.network.holders[self.number].pid}/ns/net"]
        nspawn += [f"--bind={self.directory}/shared:/mnt/millrace", f"--directory={self.root}"]
        with open(f"{self.root}.log", "a") as log:
            command = ["sh", "-ec", f'{enter}exec "$@"', "sh", *nspawn]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.network.ip((), f"link set host{self.number} up")
        find = ["pgrep", "--parent", str(self.process.pid), "--exact", "systemd"]
        self.init = int(wait_for(lambda: subprocess.run(find, stdout=subprocess.PIPE).stdout, "systemd", pause_s=0.2))
        self.wait("systemctl is-system-running", "running|degraded")

    def lose_power(self):
        self.network.ip((), f"link set host{self.number} down")
        os.kill(self.init, signal.SIGKILL)
        self.process.wait(timeout=120)

    def start(self, commands):
        enter = ["nsenter", f"--target={self.init}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root"]
        variables = ["HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"]
        command = [*enter, "env", "-i", "--chdir=/root", *variables, "bash", "-eo", "pipefail", "-c", commands]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(command, text=True, **pipes)

    def run(self, commands):
        print(f"{self.name}# {commands.strip()}", flush=True)
        process = self.start(commands)
        output = process.communicate(timeout=900)[0]
        assert process.returncode == 0, f"exit code {process.returncode} after:\n{output[-3000:]}"
        return output

    def wait(self, command, answer):
        wait_for(lambda: re.search(answer, self.start(command).communicate()[0]), f"'{answer}'", pause_s=0.5)


def install(machines):
    for machine in machines:
        machine.boot()
        # Machines with different pasts would give the package's user different ids.
        machine.run(f"for n in $(seq {machine.number}); do adduser --system --group other$n; done")
        machine.run(INSTALL)
        machine.run(SHARE)
        machine.run(machine.own(START_ZOOKEEPER))
    for machine in machines:
        machine.wait(quoted("Start it", "echo srvr").replace("zk1", f"zk{machine.number}"), "Mode: (leader|follower)")


def try_without_security(machines):
    nodes = [machine.start(machine.own(RUN_NODE).rstrip() + " 2>node.log") for machine in machines]
    for node in nodes:
        assert node.stdout.readline().startswith("ready "), "a node has not started; see /root/node.log"
    assert machines[0].run(CHECK).split()[-1] == "1000"
    for machine in machines:
        machine.run('kill -INT "$(cat /var/lib/millrace/node/LOCK)"')
    assert [node.wait(timeout=120) for node in nodes] == [0, 0, 0]


def run_as_services(machines):
    machines[0].run(MAKE_SECRETS)
    machines[0].run(PROTECT)
    for machine in machines[1:]:
        shutil.copytree(machines[0].root / "root" / machine.name, machine.root / "root" / machine.name)
    for machine in machines:
        machine.run(machine.own(PLACE_SECRETS))
        machine.put(quoted(SERVICE, "/etc/millrace.conf"), machine.own(SETTINGS))
        machine.put("/root/lines", OVERRIDE)
        # systemctl edits only on a terminal.
        machine.run(f"SYSTEMD_EDITOR='cp /root/lines' script -qec '{quoted(SERVICE, 'systemctl edit')}' /dev/null")
        machine.run(quoted(SERVICE, "systemctl enable"))


def follow_the_page(directory):
    network = namespaces.Network(NUMBERS)
    (directory / "shared").mkdir()
    machines = first, second, _ = [Machine(directory, network, number) for number in NUMBERS]
    install(machines)
    try_without_security(machines)
    run_as_services(machines)
    first.put("/root/client", f"{quoted('Check it', 'export MILLRACE_PROFILE')}\n{CHECK.splitlines()[0]}\n")

    def client(commands):
        return first.run(f". ./client; {commands}")

    client("millrace cluster wait-healthy")
    client("if env -u MILLRACE_PROFILE millrace scope list --timeout 2; then exit 1; fi")
    for machine in machines:
        machine.put(quoted(SERVICE, "/etc/systemd/system/"), SOCKET)
        machine.run(USE_SOCKET)
        client("millrace cluster wait-healthy")
    client("seq 1001 2000 | millrace write demo/lines --key-field 1")
    print(f"== {second.name} loses power", flush=True)
    second.lose_power()
    client("seq 2001 3000 | millrace write demo/lines --key-field 1")
    client("millrace read demo/lines | sort -n | cmp - <(seq 3000)")
    first.wait(". ./client; millrace cluster status", r"\n2 +gone ")
    # ZooKeeper and the node must come back with their machine.
    second.boot()
    second.wait(quoted("Start it", "echo srvr").replace("zk1", "zk2"), "Mode: follower")
    print(client("millrace cluster wait-healthy; millrace cluster status"))
    print("== everything as the page says")


def main():
    if namespaces.is_isolated():
        # The first process of a namespace ignores signals without a handler. Its end kills all machines.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        # systemd-nspawn keeps files there under the machines' names.
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
        return follow_the_page(Path(os.environ["CLUSTER_PAGE_DIRECTORY"]))
    packages = list(Path(sys.argv[1]).glob("millrace_*+deb1[23]*.deb")) if len(sys.argv) == 2 else []
    if len(packages) != 1:
        return "cluster_page.py: name a directory with one package millrace for Debian 12 or 13"
    if reason := namespaces.obstacle() if shutil.which("systemd-nspawn") else "there is no systemd-nspawn":
        return f"cluster_page.py: cannot run: {reason}"
    directory = Path(tempfile.mkdtemp(prefix="millrace-cluster-page.", dir="/var/tmp"))
    os.environ["CLUSTER_PAGE_DIRECTORY"] = str(directory)
    release = "bookworm" if "+deb12" in packages[0].name else "trixie"
    apt = re.search(r"^apt-get install .*", INSTALL, re.MULTILINE)[0]
    make = ["bash", "-euc", MAKE_DEBIAN, __file__, release, directory / "debian", packages[0], apt]
    code = subprocess.call(make) or namespaces.run_isolated()
    for parent in cgroups_of(directory):
        for group, _, _ in os.walk(parent, topdown=False):
            os.rmdir(group)
    if code != 0:
        return f"cluster_page.py: failed. The machines are left in {directory}; rm -rf it when done."
    return shutil.rmtree(directory)


if __name__ == "__main__":
    sys.exit(main())
