# SPDX-License-Identifier: Apache-2.0
"""The interfaces of released versions still work, and their data still opens. See tests/released/README.md."""

import glob
import hashlib
import http.client
import json
import os
import re
import struct
import subprocess
import tarfile
import unittest

from harness import MILLRACE, PATIENCE_S, Server, SystemTest, run, wait_for

RELEASES = sorted(glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "released", "*", "")))
assert RELEASES
NEW_EVENTS = [b"written by today's version %d" % number for number in range(100)]


def text_of(release, name):
    with open(os.path.join(release, name), encoding="utf-8") as file:
        return file.read()


def rows_of(page):
    """The cells of each table row whose first cell is quoted; `\\|` inside a cell is a plain stroke."""
    for line in page.splitlines():
        if line.startswith("| `"):
            first, *others = [cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            yield first.strip("`"), *others


class Command:
    """One command's entry on the reference page."""

    def __init__(self, section):
        usage = re.search(r"^    millrace (.*)$", section, re.MULTILINE).group(1)
        self.required = re.sub(r"\[.*?\]", "", usage).split()
        self.takes_server_settings = "(settings.md#server)" in section
        settings = re.search(r"^\[Settings\]\(.*?\): (.*)$", section, re.MULTILINE)
        self.settings = set(re.findall(r"`(--[a-z-]+)`", settings.group(1))) if settings else set()
        self.options = {}
        for name, description in rows_of(section):
            name, _, value = name.partition(" ")
            default = re.search(r" \(([^()]*)\)$", description) if value or not name.startswith("--") else None
            self.options[name] = {
                "choices": set(re.findall(r"\b[a-z]+\b", value)),
                "takes_value": bool(value),
                "default": default.group(1) if default else None,
            }


def commands_of(page):
    return {section.splitlines()[0]: Command(section) for section in re.split(r"^## ", page, flags=re.MULTILINE)[1:]}


def settings_of(page):
    """By heading, 'server' or 'client': name -> (default, values)."""
    parts = re.split(r"^## (\w+)$", page, flags=re.MULTILINE)[1:]
    return {
        heading.lower(): {name: (default.strip("`"), values) for name, default, values, _ in rows_of(body)}
        for heading, body in zip(parts[::2], parts[1::2], strict=True)
    }


def edges_of(values):
    """Returns the limits in a cell such as 'bytes, 1MiB to 64GiB', or each word of 'table, json'."""
    bounds = re.search(r"(?:, (\S+) to|, at most) (\S+)$", values)
    if bounds:
        return [bounds.group(1) or "0", bounds.group(2)]
    return values.split(", ") if re.fullmatch(r"[a-z]+(, [a-z]+)+", values) else []


class InterfaceTest(SystemTest):
    def test_commands_options_and_settings(self):
        commands = commands_of(self.done(run("help", "--markdown")).out.decode())
        settings = {
            part: {row["name"]: row["value"] for row in rows}
            for part, rows in json.loads(self.done(run("settings", "--output", "json")).out).items()
        }
        settings["client"]["output"] = "table"  # this call has just overridden it
        for release in RELEASES:
            changed = {}  # defaults

            def compare(what, released, now):
                if released != now:
                    changed[what] = {"released": released, "now": now}

            released_commands = commands_of(text_of(release, "cli-reference.md"))
            self.assertGreater(len(released_commands), 30)
            for name, released in released_commands.items():
                self.assertIn(name, commands)
                now = commands[name]
                still_required = [
                    word for word in released.required if word in now.required or not word.startswith("--")
                ]
                self.assertEqual(
                    now.required, still_required, f"{name}: a call of the release has all that is required"
                )
                self.assertTrue(now.takes_server_settings or not released.takes_server_settings, name)
                self.assertLessEqual(released.settings, now.settings, name)
                for option, was in released.options.items():
                    self.assertIn(option, now.options, name)
                    became = now.options[option]
                    self.assertEqual(became["takes_value"], was["takes_value"], f"{name} {option}")
                    self.assertLessEqual(was["choices"], became["choices"], f"{name} {option}")
                    compare(f"{name} {option}", was["default"], became["default"])
            for part, released in settings_of(text_of(release, "settings.md")).items():
                self.assertGreater(len(released), 4)
                for name, (default, _) in released.items():
                    self.assertIn(name, settings[part])
                    compare(f"setting {name}", default if default != "required" else "", settings[part][name])

            corrected = json.loads(text_of(release, "corrected.json"))
            for what, correction in corrected.items():
                self.assertGreater(len(correction.pop("reason")), 20, f"{what}: why was it corrected?")
            self.assertEqual(changed, corrected, "defaults changed; a correction needs a reason in corrected.json")

    def test_every_value_that_a_setting_took(self):
        """Each setting still accepts its released minimum and maximum, as a flag, as a variable and in a file."""
        for release in RELEASES:
            for part, command in (
                ("server", ["standalone", "--print-settings", "--data-dir", "/d"]),
                ("client", ["settings"]),
            ):
                released = settings_of(text_of(release, "settings.md"))[part]
                for edge in (0, -1):
                    # No two ports may be the same.
                    chosen = {
                        name: edges[edge]
                        for name, (_, values) in released.items()
                        if (edges := edges_of(values)) and not name.endswith("-port")
                    }
                    self.assertTrue(chosen)
                    variables = {"MILLRACE_" + name.upper().replace("-", "_"): value for name, value in chosen.items()}
                    self.done(run(*command, environment=variables))
                    with open(self.path("settings.conf"), "w", encoding="utf-8") as file:
                        file.writelines(f"{name} = {value}\n" for name, value in chosen.items())
                    self.done(run(*command, "--config", self.path("settings.conf")))
                    if part == "server":
                        self.done(
                            run(*command, *(word for name, value in chosen.items() for word in ("--" + name, value)))
                        )

    def test_metrics(self):
        now = {
            name: (kind, labels)
            for name, kind, labels, _ in rows_of(self.done(run("metrics", "--markdown")).out.decode())
        }
        for release in RELEASES:
            released = list(rows_of(text_of(release, "metrics.md")))
            self.assertGreater(len(released), 50)
            for name, kind, labels, _ in released:
                self.assertEqual(now.get(name), (kind, labels), name)

    def test_ready_lines_routes_and_exit_codes(self):
        """The patterns are those of release 06a9192, because the harness's own patterns may change."""
        ports = ["--controller-port", "0", "--segmentstore-port", "0", "--http-port", "0"]
        for command, line in (
            (
                ["standalone"],
                r"ready controller=127\.0\.0\.1:\d+ segmentstore=127\.0\.0\.1:\d+ http=(127\.0\.0\.1:\d+)\n",
            ),
            (["segmentstore", "--standalone"], r"ready segmentstore=127\.0\.0\.1:\d+ http=(127\.0\.0\.1:\d+)\n"),
        ):
            data = self.path(command[0])
            with open(self.path("log"), "ab") as log:
                process = subprocess.Popen(
                    [MILLRACE, *command, "--data-dir", data, *ports], stdout=subprocess.PIPE, stderr=log, text=True
                )
            self.addCleanup(process.stdout.close)
            self.addCleanup(process.wait)
            self.addCleanup(process.kill)
            ready = process.stdout.readline()
            self.assertRegex(ready, f"^{line}$")
            address = re.search("http=(.*)", ready).group(1)
            self.assertEqual(answer_of(address, "/health"), (200, "application/json", '{"status":"serving"}\n'))
            for route in ("/metrics", "/prometheus"):
                status, kind, body = answer_of(address, route)
                self.assertEqual((status, kind), (200, "text/plain; version=0.0.4; charset=utf-8"))
                self.assertIn("\n# TYPE millrace_log_journal_commit_seconds histogram\n", body)
            self.assertEqual(answer_of(address, "/nothing")[0], 404)
            self.refused(run(*command, "--data-dir", data, *ports), 1, str(process.pid))
            self.refused(run(*command, "--data-dir", data, "--no-such-option"), 2, "--no-such-option")
            process.terminate()
            self.assertEqual(process.wait(timeout=PATIENCE_S), 0)


def answer_of(address, path):
    """Status, type and body of a GET."""
    connection = http.client.HTTPConnection(address, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        reply = connection.getresponse()
        return reply.status, reply.getheader("Content-Type"), reply.read().decode()
    finally:
        connection.close()


def is_part_of(expected, value):
    """Whether `value` contains everything in `expected`. The current version may add more."""
    if isinstance(expected, dict):
        return isinstance(value, dict) and all(
            key in value and is_part_of(part, value[key]) for key, part in expected.items()
        )
    if isinstance(expected, list):
        return isinstance(value, list) and len(expected) == len(value) and all(map(is_part_of, expected, value))
    return expected == value


def with_lengths(events):
    return b"".join(struct.pack(">i", len(event)) + event for event in events)


def split_events(read):
    events = []
    while read:
        (length,) = struct.unpack_from(">i", read)
        events.append(read[4 : 4 + length])
        read = read[4 + length :]
    return events


class DataTest(SystemTest):
    def events_of(self, stream, *options):
        read = self.done(run("read", stream, "--framing", "length", *options, controller=self.server_.controller)).out
        return split_events(read)

    def assert_holds(self, expected, events, what):
        digest = hashlib.sha256(b"\n".join(sorted(events))).hexdigest()
        self.assertEqual((len(events), digest), (expected["events"], expected["sha256_of_sorted"]), what)

    def description_of(self, stream):
        return json.loads(
            self.done(run("stream", "describe", stream, "--output", "json", controller=self.server_.controller)).out
        )

    def assert_clean(self, directory):
        report = json.loads(self.done(run("admin", "verify", directory, "--output", "json")).out)
        self.assertEqual(report["damage"], [])

    def unpack(self, archive):
        directory = self.path(os.path.basename(archive).split(".")[0])
        with tarfile.open(archive) as packed:
            packed.extractall(directory)
        return os.path.join(directory, "data")

    def test_data_directories_open_whole_and_go_on(self):
        archives = [archive for release in RELEASES for archive in sorted(glob.glob(release + "*.tar.xz"))]
        self.assertGreaterEqual(len(archives), 2)
        for archive in archives:
            with self.subTest(archive=archive):
                data = self.unpack(archive)
                self.assert_clean(data)
                with open(archive.replace(".tar.xz", ".json"), encoding="utf-8") as file:
                    expected = json.load(file)
                self.server_ = Server(data)
                self.addCleanup(self.server_.close)
                self.server_.start()
                for stream, content in expected["streams"].items():
                    # The new server finishes a change that was in progress when the released server died.
                    wait_for(
                        lambda: is_part_of(content["description"], self.description_of(stream)),
                        f"{stream} is as described",
                    )
                    self.assert_holds(content, self.events_of(stream), stream)
                    # The release kept no time index, and a seek must not skip its events.
                    self.assert_holds(content, self.events_of(stream, "--from", "2020-01-01T00:00:00Z"), stream)
                for position in expected["positions"]:
                    self.assert_holds(
                        position, self.events_of(position["stream"], "--from", position["text"]), position["text"]
                    )

                active = [stream for stream in expected["streams"] if self.description_of(stream)["state"] == "active"]
                for stream in active:
                    self.done(
                        run(
                            "write",
                            stream,
                            "--key",
                            "new",
                            "--framing",
                            "length",
                            controller=self.server_.controller,
                            stdin=with_lengths(NEW_EVENTS),
                        )
                    )
                self.server_.kill()
                self.server_.start()
                for stream, content in expected["streams"].items():
                    events = self.events_of(stream)
                    if stream in active:
                        self.assertEqual([event for event in events if event in NEW_EVENTS], NEW_EVENTS, stream)
                        events = [event for event in events if event not in NEW_EVENTS]
                    self.assert_holds(content, events, stream)
                self.assertEqual(self.server_.terminate(), 0)
                self.assert_clean(data)

    def test_released_scopes_take_transactions_and_tables_and_can_be_deleted(self):
        data = self.unpack(RELEASES[0] + "changes.tar.xz")
        self.server_ = Server(data)
        self.addCleanup(self.server_.close)
        self.server_.start()

        def cli(*arguments, stdin=b""):
            return self.done(run(*arguments, controller=self.server_.controller, stdin=stdin)).out

        before = self.events_of("more/bytes")
        cli("write", "more/bytes", "--atomic", "--framing", "length", stdin=with_lengths(NEW_EVENTS))
        cli("table", "create", "more/table")
        cli("table", "put", "more/table", "key", "value")
        self.server_.kill()
        self.server_.start()
        self.assertCountEqual(self.events_of("more/bytes"), before + NEW_EVENTS)
        self.assertEqual(cli("table", "get", "more/table", "key"), b"value\n")
        cli("scope", "delete", "more", "--recursive")
        self.assertNotIn(b"more", cli("scope", "list").split())
        self.assertEqual(self.server_.terminate(), 0)
        self.assert_clean(data)

    def test_a_stored_scaling_policy_takes_effect(self):
        """The released server stored a target of 1,000 events per second, and never acted on it."""
        self.server_ = Server(self.unpack(RELEASES[0] + "changes.tar.xz"), "--scaling-window-seconds", "1s")
        self.addCleanup(self.server_.close)
        self.server_.start()
        lines = b"".join(b"%d\n" % number for number in range(20000))

        def splits_under_load():
            self.done(run("write", "more/bytes", "--key-field", "1", controller=self.server_.controller, stdin=lines))
            return len(self.description_of("more/bytes")["segments"]) > 1

        wait_for(splits_under_load, "a split")

    def test_retention_goes_on_with_recorded_places(self):
        """The stream keeps 20 KB and has 21,800 bytes. The released server recorded a cut after the first 7,200."""
        data = self.unpack(RELEASES[0] + "changes.tar.xz")
        self.server_ = Server(data, "--retention-period-seconds", "1s")
        self.addCleanup(self.server_.close)
        self.server_.start()
        self.assertEqual(self.description_of("more/by-size")["segments"][0]["start_offset"], 64690)
        self.done(
            run(
                "write",
                "more/by-size",
                "--key",
                "k",
                "--framing",
                "length",
                controller=self.server_.controller,
                stdin=with_lengths([b"x" * 99] * 100),
            )
        )
        wait_for(
            lambda: self.description_of("more/by-size")["segments"][0]["start_offset"] == 71890,
            "the stream is truncated there",
        )


if __name__ == "__main__":
    unittest.main()
