# SPDX-License-Identifier: Apache-2.0
"""Hosts in network namespaces, and packet filters between them.

A program first runs itself again in namespaces of its own (run_isolated). Its network has no link to the machine's.
No namespace has a name, so the kernel removes them all, with their processes, links and filters, when the program ends.
"""

import functools
import os
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

INSIDE = "TEST_IS_ISOLATED"
# The clients and ZooKeeper run beside the bridge, each with an address of its own.
CLIENTS = "10.0.0.254"
ZOOKEEPER = "10.0.0.100"
UNSHARE = ("unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child=TERM")
PATH = os.environ.get("PATH", os.defpath) + ":/usr/sbin"


def obstacle():
    """Returns why this machine cannot run such a test, or None."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    for tool in ("ip", "nft", "unshare", "nsenter", "setpriv"):
        if not shutil.which(tool, path=PATH):
            return f"{tool} is not installed; scripts/install-tests.sh installs it"
    probe = "ip link add one type bridge && ip link add two type veth peer name three && nft add table ip probe"
    tried = subprocess.run([*UNSHARE, "sh", "-c", probe], capture_output=True, text=True, env={"PATH": PATH})
    return f"the kernel refuses namespaces or filters: {tried.stderr.strip()}" if tried.returncode != 0 else None


def is_isolated():
    return INSIDE in os.environ and os.getpid() == 1


def run_isolated():
    """Runs this program again as the first process of new namespaces. Returns its exit code.

    If this process dies, even by kill -9, the other one gets SIGTERM.
    """
    command = ["setpriv", "--pdeathsig", "KILL", *UNSHARE, sys.executable, "-B", *sys.argv]
    # Python would kill unshare on an interrupt, and print a stack trace.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    return subprocess.call(command, env={**os.environ, INSIDE: "1", "PATH": PATH})


def in_own_network(test):
    """Runs a test method in a network namespace, so that its servers may listen on all addresses."""

    @functools.wraps(test)
    def isolated(self):
        if is_isolated():
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            test(self)
            return
        if reason := obstacle():
            self.skipTest(reason)
        command = [*UNSHARE, sys.executable, "-B", sys.argv[0], f"{type(self).__name__}.{test.__name__}"]
        done = subprocess.run(command, env={**os.environ, INSIDE: "1", "PATH": PATH}, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    return isolated


class Network:
    """Hosts on one bridge."""

    def __init__(self, numbers):
        if not is_isolated():
            raise AssertionError("a test must not change the machine's own network")
        self.addresses = {number: f"10.0.0.{number}" for number in numbers}
        self.holders = {}
        self.ip(
            (),
            "link set lo up",
            "link add switch up type bridge",
            # A bridge otherwise takes the address of one of its links, and changes it when they come.
            "link set switch address 02:00:00:00:00:fe",
            f"address add {CLIENTS}/24 dev switch",
            f"address add {ZOOKEEPER}/32 dev switch",
        )
        for number, address in self.addresses.items():
            # A namespace lives as long as a process is in it, also while its node is down.
            command = ["unshare", "--net", "sh", "-c", "echo && exec sleep infinity"]
            holder = self.holders[number] = subprocess.Popen(command, stdout=subprocess.PIPE)
            with holder.stdout:
                holder.stdout.readline()
            self.ip(
                (),
                f"link add host{number} type veth peer name eth0 netns {holder.pid}",
                f"link set host{number} master switch up",
            )
            self.ip(self.prefix(number), "link set lo up", "link set eth0 up", f"address add {address}/24 dev eth0")

    @staticmethod
    def ip(prefix, *commands):
        subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join([*commands, ""]), text=True, check=True)

    def prefix(self, number):
        """The words that run a command on this host."""
        return ("nsenter", f"--net=/proc/{self.holders[number].pid}/ns/net")

    def prefixes(self):
        return [(), *map(self.prefix, self.holders)]

    def drop(self, *matches):
        """From now on, exactly the packets that meet one of these nftables expressions get lost.

        The receiver drops them, because a sender's kernel would tell TCP of the loss.
        """
        rules = "".join(f"{match} counter drop\n" for match in matches)
        chain = f"chain input {{ type filter hook input priority 0\niif lo accept\n{rules}}}"
        script = f"flush ruleset\ntable ip faults {{\n{chain}\n}}\n"

        def apply(prefix):
            subprocess.run([*prefix, "nft", "-f", "-"], input=script, text=True, check=True)

        # All hosts at once, so that the fault has one beginning.
        with ThreadPoolExecutor() as pool:
            list(pool.map(apply, self.prefixes()))

    def dropped(self):
        """Returns how many packets were lost since the last drop()."""
        listed = "".join(subprocess.check_output([*p, "nft", "list", "ruleset"], text=True) for p in self.prefixes())
        return sum(int(counter.split()[0]) for counter in listed.split("counter packets ")[1:])
