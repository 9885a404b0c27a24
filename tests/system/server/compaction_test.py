# SPDX-License-Identifier: Apache-2.0
"""A real server compacts slow streams, short-lived writers and a stream with retention, under kill -9.

Each window stands for five minutes.
"""

import json
import unittest
import uuid

from lib import SCALE
from lib.harness import SystemTest, bytes_below, run, store_plain, wait_for
from lib.raw_frames import NONE, Connection, event

WINDOWS = 40 * SCALE
SENSORS = [f"s/sensor/{number}.#epoch.0" for number in range(10)]
BUSY = "s/busy/0.#epoch.0"
SHARED = "s/shared/0.#epoch.0"
OPTIONS = (
    "--containers",
    "1",
    "--tiering-age-max-seconds",
    "1s",
    "--compaction-grace-seconds",
    "1s",
)


def writer_of(number):
    return uuid.UUID(int=number + 1).bytes


def reading(sensor, window):
    return f"{sensor} {window:05}".encode()


class CompactionTest(SystemTest):
    def admin(self, *arguments):
        return json.loads(self.done(run("admin", *arguments, "--output", "json")).out)

    def write_window(self, server, window):
        connection = Connection(server.segmentstore)
        for sensor in SENSORS:
            connection.create(sensor)
            self.assertEqual(connection.set_up(sensor, writer_of(0)), window or NONE)
            connection.append(writer_of(0), window + 1, reading(sensor, window))
        for number in range(10 * window, 10 * window + 10):
            self.assertEqual(connection.set_up(SHARED, writer_of(number)), NONE)
            connection.append(writer_of(number), number + 1, b"once")
        connection.create(BUSY)
        connection.truncate(BUSY, connection.info(BUSY)[1])
        connection.set_up(BUSY, writer_of(0))
        connection.append(writer_of(0), window + 1, bytes(200_000))
        connection.close()
        self.done(run("storage", "flush", controller=server.controller))

    def test_only_the_live_data_grows(self):
        server = self.server(*OPTIONS)
        self.done(run("scope", "create", "s", controller=server.controller))
        self.done(run("stream", "create", "s/shared", controller=server.controller))
        for window in range(WINDOWS):
            self.write_window(server, window)
            if window % 16 == 15:  # a join is due
                server.kill()
                server.start()
            if window % 20 == 0:
                self.done(run("admin", "verify", server.directory))
        self.done(run("backup", self.path("backup"), "--data-dir", server.directory, controller=server.controller))
        self.done(run("restore", self.path("backup"), "--data-dir", self.path("restored")))
        self.done(run("admin", "verify", self.path("restored")))

        live = 200_008 + WINDOWS * (10 * len(event(reading(SENSORS[0], 0))) + 10 * len(event(b"once")))
        storage = f"{server.directory}/storage/00000000"
        wait_for(
            lambda: bytes_below(storage) <= 1.3 * live + 2**20,
            "the dead bytes to leave",
        )

        def writers_in_memory():
            return self.admin("segments", server.directory, "--match", SHARED)[0]["attributes"]

        wait_for(
            lambda: writers_in_memory() < 50,
            "the past writers to leave memory",
            pause_s=0.2,
        )
        wait_for(
            lambda: len(self.admin("extents", server.directory, SENSORS[3])) <= min(WINDOWS // 2, 45),
            "a sensor's extents to be joined",
            pause_s=0.2,
        )
        server.kill()
        snapshots = [row for row in self.admin("objects", server.directory) if row["kind"] == "snapshot"]
        self.assertLessEqual(max(row["bytes"] for row in snapshots), 32_000)
        self.done(run("admin", "verify", server.directory))

        server.start()
        connection = Connection(server.segmentstore)
        self.addCleanup(connection.close)
        for sensor in SENSORS:
            expected = b"".join(event(reading(sensor, window)) for window in range(WINDOWS))
            self.assertEqual(connection.read_all(sensor, len(expected)), expected)
        for number in range(0, 10 * WINDOWS, 7):
            self.assertEqual(connection.set_up(SHARED, writer_of(number)), number + 1)
        self.done(run("write", "s/shared", controller=server.controller, stdin=b"new\n"))
        read = self.done(run("read", "s/shared", controller=server.controller)).out
        self.assertEqual(read, b"once\n" * 10 * WINDOWS + b"new\n")


if __name__ == "__main__":
    store_plain()
    unittest.main()
