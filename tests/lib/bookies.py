# SPDX-License-Identifier: Apache-2.0
"""Apache's own bookies and ZooKeeper on loopback, for tests that kill them.

Tests use the class Ensemble, which is ZooKeeper alone when it has no bookies. In tests/, `python3 -m lib.bookies DIR`
starts ZooKeeper and three bookies in DIR, prints ZooKeeper's address, and ends them when its standard input ends.
"""

import itertools
import os
import re
import shutil
import socket
import subprocess
import sys
import threading

from lib.harness import wait_for

from local_cluster import apache
from local_cluster.apache import listens

CAN_RUN = shutil.which("mvn") is not None and shutil.which("java") is not None
HAS_ZOOKEEPER = shutil.which("java") is not None and apache.ZOOKEEPER_JAR.exists()

ZOOKEEPER_PORT = 2181
BOOKIE_PORT = 3181
# ZooKeeper forgets a killed bookie after this time, and its restart waits for that.
SESSION_MS = 4000


_host_numbers = itertools.cycle(range(1, 255))


def new_address():
    """Each process uses its own loopback address, so that no other test takes its ports between a kill and a
    restart."""
    process = os.getpid()
    return f"127.{1 + (process >> 8) % 250}.{process & 0xFF}.{next(_host_numbers)}"


class Java:
    """A Java program of the ensemble. stop() is kill -9."""

    def __init__(self, ensemble, name, java, *arguments):
        self.name = name
        self.log_path = os.path.join(ensemble.directory, f"{name}.log")
        # setpriv ends the program with a test that is killed itself.
        # ZooKeeper need not sync, because no test cuts the power.
        self.command = ["setpriv", "--pdeathsig", "KILL", *java, "-Dzookeeper.forceSync=no", *arguments]
        self.directory = ensemble.directory
        self.process = None
        self.stopped = True
        self.lock = threading.RLock()

    def launch(self):
        with self.lock, open(self.log_path, "ab") as log:
            self.stopped = False
            self.begin = log.tell()
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory
            )

    def log(self):
        """Returns the output since the last start."""
        with open(self.log_path, "rb") as log:
            log.seek(self.begin)
            return log.read().decode(errors="replace")

    def wait_until_ready(self, is_ready):
        def looked():
            if self.process.poll() is not None:
                raise AssertionError(f"{self.name} ended with {self.process.returncode}: {self.log()[-3000:]}")
            return is_ready()

        wait_for(looked, f"{self.name} to start: {self.log_path}")

    def stop(self):
        with self.lock:
            self.stopped = True
            if self.process:
                self.process.kill()
                self.process.wait()

    def revive(self):
        """Starts the program again if it has ended by itself."""
        with self.lock:
            if not self.stopped and self.process.poll() is not None:
                self.launch()


class Ensemble:
    """ZooKeeper and some bookies. Each can be killed and started again; close() ends all."""

    def __init__(self, directory, count=3, address=None):
        self.directory = os.path.abspath(directory)
        os.makedirs(self.directory, exist_ok=True)
        self.address = address or new_address()
        self.zookeeper_at = f"{self.address}:{ZOOKEEPER_PORT}"
        with open(os.path.join(self.directory, "zookeeper.cfg"), "w") as config:
            config.write(apache.zookeeper_settings(self.address, ZOOKEEPER_PORT) + "4lw.commands.whitelist=srvr\n")
        self.zookeeper = Java(self, "zookeeper", apache.zookeeper_java(128), apache.ZOOKEEPER, "zookeeper.cfg")
        self.closed = threading.Event()
        self.bookies = {}  # by id
        self.hosts = {number: new_address() for number in range(1, count + 1)}
        for number in self.hosts:
            self.configure(number)
            name = f"bookie{number}"
            bookie = Java(self, name, apache.bookie_java(128), apache.BOOKIE, "--conf", f"{name}.conf")
            self.bookies[f"{self.hosts[number]}:{BOOKIE_PORT}"] = bookie

    def configure(self, number, *more):
        settings = apache.bookie_settings(
            f"bookie{number}", self.hosts[number], BOOKIE_PORT, self.zookeeper_at, f"zkTimeout={SESSION_MS}", *more
        )
        with open(os.path.join(self.directory, f"bookie{number}.conf"), "w") as config:
            config.write(settings)

    def start(self):
        self.start_zookeeper()
        if not self.bookies:
            return self
        self.shell("initnewcluster")
        for bookie in self.bookies.values():
            bookie.launch()
        for name in self.bookies:
            self.wait_for_bookie(name)
        threading.Thread(target=self.supervise, daemon=True).start()
        return self

    def supervise(self):
        """Acts as a service manager: a bookie ends when it cannot register again after an outage of ZooKeeper."""
        while not self.closed.wait(0.5):
            for bookie in self.bookies.values():
                bookie.revive()

    def shell(self, *arguments):
        """Runs BookKeeper's own shell, and returns its output."""
        done = subprocess.run(
            [*apache.java(128), apache.SHELL, "-conf", "bookie1.conf", *arguments],
            cwd=self.directory,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            raise AssertionError(f"BookKeeper's shell failed in {arguments}: {done.stdout[-4000:]}")
        return done.stdout

    def start_zookeeper(self):
        self.zookeeper.launch()
        self.zookeeper.wait_until_ready(lambda: listens(self.address, ZOOKEEPER_PORT))

    def count_znodes(self):
        with (
            socket.create_connection((self.address, ZOOKEEPER_PORT), timeout=30) as server,
            server.makefile() as answer,
        ):
            server.sendall(b"srvr")
            return int(re.search(r"Node count: (\d+)", answer.read())[1])

    def start_bookie(self, name):
        self.bookies[name].launch()
        self.wait_for_bookie(name)

    def wait_for_bookie(self, name):
        bookie = self.bookies[name]

        def is_ready():
            bookie.revive()
            return apache.BOOKIE_READY in bookie.log()

        wait_for(is_ready, f"{bookie.name} to start: {bookie.log_path}")

    def set_read_only(self, name, value):
        """Starts the bookie again, with or without a disk that takes entries."""
        bookie = self.bookies[name]
        bookie.stop()
        self.configure(int(re.sub(r"\D", "", bookie.name)), *(["forceReadOnlyBookie=true"] if value else []))
        self.start_bookie(name)

    def close(self):
        for process in (*self.bookies.values(), self.zookeeper):
            process.stop()
        self.closed.set()


def main():
    ensemble = Ensemble(sys.argv[1])
    try:
        ensemble.start()
        print(ensemble.zookeeper_at, flush=True)
        sys.stdin.read()
    finally:
        ensemble.close()


if __name__ == "__main__":
    sys.exit(main())
