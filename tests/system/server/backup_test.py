# SPDX-License-Identifier: Apache-2.0
"""docs/operate/backup.md and upgrade.md: their commands, run against a server under load."""

import shutil
import threading
import unittest

from lib.harness import SystemTest, run
from lib.pages import commands_of, run_commands


class Load(threading.Thread):
    """Writes, scales and deletes one stream after another, until stopped."""

    def __init__(self, controller):
        super().__init__()
        self.controller = controller
        self.stopping = False
        self.start()

    def run(self):
        number = 0
        while not self.stopping:
            stream = f"s/load{number}"
            number += 1
            for command in (
                ["create", stream, "--segments", "2"],
                ["write"],
                ["scale", stream, "--seal", "0,1", "--ranges", "0-0.2,0.2-1"],
                ["seal", stream],
                ["delete", stream],
            ):
                if command == ["write"]:
                    run(
                        "write",
                        stream,
                        "--key-field",
                        "1",
                        controller=self.controller,
                        stdin=b"".join(b"%d\n" % n * 100 for n in range(2000)),
                    )
                elif not self.stopping:
                    run("stream", *command, controller=self.controller)

    def stop(self):
        self.stopping = True
        self.join()


@unittest.skipUnless(shutil.which("rsync"), "rsync is not installed")
class BackupTest(SystemTest):
    def shell(self, commands):
        return run_commands(commands, {"data": self.path("data"), "backup": self.path("backup")})

    def test_a_copy_of_a_running_server_is_whole(self):
        # Small files and tiering windows make many files change during the copy.
        server = self.server(
            "--journal-file-bytes", "4MiB", "--tiering-window-bytes", "64KiB", "--tiering-age-max-seconds", "1s"
        )
        self.done(run("scope", "create", "s", controller=server.controller))
        self.done(run("stream", "create", "s/t", "--segments", "4", controller=server.controller))
        lines = [b"%d %s" % (number, b"x" * 100) for number in range(30_000)]
        self.done(run("write", "s/t", "--key-field", "1", controller=server.controller, stdin=b"\n".join(lines)))
        load = Load(server.controller)
        try:
            # The second copy goes over the first, as on the next day.
            for _ in range(2):
                self.assertIn("no damage", self.shell(commands_of("backup.md", "Copy with a pause")))
        finally:
            load.stop()
        self.done(run("write", "s/t", "--key", "late", controller=server.controller, stdin=b"after the backup\n"))

        self.shell(commands_of("upgrade.md", "Upgrade a server").splitlines()[0])
        self.assertEqual(server.wait(), 0)
        restore = commands_of("backup.md", "Restore").splitlines()
        self.assertTrue(restore.pop().startswith("millrace standalone"))
        self.assertIn("no damage", self.shell("\n".join(restore)))
        server.start()
        self.assertEqual(
            sorted(self.done(run("read", "s/t", controller=server.controller)).out.splitlines()), sorted(lines)
        )
        self.done(run("write", "s/t", "--key", "late", controller=server.controller, stdin=b"after the restore\n"))
        self.assertEqual(server.terminate(), 0)


if __name__ == "__main__":
    unittest.main()
