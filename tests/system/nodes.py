# SPDX-License-Identifier: Apache-2.0
"""Three nodes of a cluster on a bookies.Ensemble, and a load that checks what comes back."""

import json
import os
import signal
import time

from bookies import own_address
from harness import PATIENCE_S, Node, run, wait_for
from kill_loop import KEYS, STREAM, Feeder, Follower, check

NUMBERS = (1, 2, 3)
PORTS = (9090, 12345, 10080)


def succeed(*command, controller):
    done = run(*command, controller=controller)
    if done.code != 0:
        raise AssertionError(f"{command}: {done}")
    return done.out


def cluster_status(controller):
    return json.loads(succeed("cluster", "status", "--output", "json", controller=controller))


class Nodes:
    """Machine N has node N and bookie N."""

    def __init__(self, ensemble, directory, *options, session_s=4):
        self.ensemble = ensemble
        self.bookies = dict(zip(NUMBERS, ensemble.bookies, strict=True))
        self.nodes = {
            number: Node(
                os.path.join(directory, f"node{number}"),
                "--node-id",
                str(number),
                "--bind",
                own_address(number),
                "--zookeeper",
                f"{ensemble.zookeeper_at}/{os.path.basename(directory)}",
                "--storage",
                f"file:{directory}/storage",
                "--zookeeper-session-seconds",
                str(session_s),
                *options,
                ports=PORTS,
            )
            for number in NUMBERS
        }
        self.controllers = ",".join(f"{own_address(number)}:{PORTS[0]}" for number in NUMBERS)

    def __getitem__(self, number):
        return self.nodes[number]

    def start(self):
        for node in self.nodes.values():
            node.launch()
        for node in self.nodes.values():
            node.wait_until_ready()
        self.wait_until_shared_by(*NUMBERS)
        return self

    def kill(self, number):
        """The node and its bookie."""
        self.nodes[number].kill()
        self.ensemble.bookies[self.bookies[number]].stop()

    def restart(self, number):
        self.ensemble.start_bookie(self.bookies[number])
        self.nodes[number].start()

    def wait_for_status(self, condition, what):
        """Returns the first status that meets the condition."""

        def look():
            for node in self.nodes.values():
                if node.process.poll() not in (None, 0, -signal.SIGKILL):
                    raise AssertionError(f"{node.directory} ended with {node.process.returncode}: {node.log_tail()}")
            status = cluster_status(self.controllers)
            return condition(status) and status

        return wait_for(look, what, pause_s=0.2)

    def wait_until_shared_by(self, *numbers):
        """Until exactly these nodes serve, with all containers in equal shares."""

        def is_shared(status):
            counts = {node["id"]: node["containers"] for node in status["nodes"] if node["state"] == "serving"}
            shares = counts.values()
            return (
                set(counts) == set(numbers) and sum(shares) == status["containers"] and max(shares) - min(shares) <= 1
            )

        return self.wait_for_status(is_shared, f"nodes {numbers} to share the containers")

    def close(self):
        for node in self.nodes.values():
            node.close()


class TimedFollower(Follower):
    """Also knows the newest line of each key, and the longest time that a key had no event."""

    def __init__(self, controller):
        super().__init__(controller)
        self.newest = {}
        self.longest_s = 0.0

    def run(self):
        seen_at = {}
        for line in self.process.stdout:
            key, number, _ = line.split(b" ", 2)
            now = time.monotonic()
            self.longest_s = max(self.longest_s, now - seen_at.get(key, now))
            seen_at[key], self.newest[key] = now, int(number)
            self.events.append(line)


class Load:
    """Writers that feed numbered lines into a new stream, and a reader that follows it."""

    def __init__(self, controller, directory, writers=2):
        succeed("scope", "create", "s", controller=controller)
        succeed("stream", "create", STREAM, "--segments", "16", controller=controller)
        self.follower = TimedFollower(controller)
        self.feeders = [Feeder(number, controller, directory, pause_s=0.05) for number in range(writers)]
        for thread in (self.follower, *self.feeders):
            thread.start()

    def wait_for_every_key(self):
        """Until the reader has, for each key of each writer, a line that is written after this call."""
        before = {b"w%d-%d" % (feeder.number, key): feeder.lines for feeder in self.feeders for key in range(KEYS)}
        wait_for(
            lambda: all(self.follower.newest.get(key, 0) > line for key, line in before.items()),
            "new events of every key",
        )

    def finish(self, controller):
        """Checks what the follower and a new reader get. Returns a line for people."""
        written = {feeder.number: feeder.finish() for feeder in self.feeders}
        # The follower ends with the sealed stream.
        succeed("stream", "seal", STREAM, controller=controller)
        self.follower.join(PATIENCE_S)
        total = sum(written.values())
        for reader, events in (
            ("following", self.follower.events),
            ("afterwards", succeed("read", STREAM, controller=controller).splitlines()),
        ):
            lost, doubled, reordered = check(events, written)
            outcome = f"written={total} read={len(events)} lost={lost} doubled={doubled} reordered={reordered}"
            if (len(events), lost, doubled, reordered) != (total, 0, 0, 0):
                raise AssertionError(f"{reader}: {outcome}")
        return outcome

    def close(self):
        for thread in (self.follower, *self.feeders):
            thread.process.kill()
            thread.process.wait()
        self.follower.join(PATIENCE_S)
        self.follower.process.stdout.close()
