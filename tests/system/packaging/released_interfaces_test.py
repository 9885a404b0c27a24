# SPDX-License-Identifier: Apache-2.0
"""The commands, settings, metrics and ready lines of the last release still work. See tests/released/README.md."""

import http.client
import json
import os
import re
import subprocess
import unittest
from unittest import mock

from lib.harness import MILLRACE, PATIENCE_S, SystemTest, run
from lib.releases import interface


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
        # An option and its value count as one word, because they become optional together.
        self.required = re.findall(r"--\S+(?: [^-\s]\S*)?|\S+", re.sub(r"\[.*?\]", "", usage))
        # A link to a part of the settings page stands for all settings of that part.
        self.groups_of_settings = set(re.findall(r"\(settings\.md#([a-z-]+)\)", section))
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
    """By heading, 'server', 'node' or 'client': name -> (default, values)."""
    parts = re.split(r"^## (\w+)$", page, flags=re.MULTILINE)[1:]
    return {
        heading.lower(): {name: (default.strip("`"), values) for name, default, values, _ in rows_of(body)}
        for heading, body in zip(parts[::2], parts[1::2], strict=True)
    }


def value_of(default):
    return "" if default == "required" else default


def removed_settings():
    corrected = json.loads(interface("corrected.json")).items()
    return {what.split()[1] for what, one in corrected if what.startswith("setting ") and one["now"] == "removed"}


def edges_of(values):
    """Returns the limits in a cell such as 'bytes, 1MiB to 64GiB', or each word of 'table, json'."""
    bounds = re.search(r"(?:, (\S+) to|, at most) (\S+)$", values)
    if bounds:
        return [bounds.group(1) or "0", bounds.group(2)]
    return values.split(", ") if re.fullmatch(r"[a-z]+(, [a-z]+)+", values) else []


class InterfaceTest(SystemTest):
    def test_commands_options_and_settings(self):
        # `settings` shows the values in force, so a variable would look like a changed default.
        others = {name: value for name, value in os.environ.items() if not name.startswith("MILLRACE_")}
        self.enterContext(mock.patch.dict(os.environ, others, clear=True))
        commands = commands_of(self.done(run("help", "--markdown")).out.decode())
        settings = {
            part: {row["name"]: row["value"] for row in rows}
            for part, rows in json.loads(self.done(run("settings", "--output", "json")).out).items()
        }
        settings["client"]["output"] = "table"  # this call has just overridden it
        # The JSON leaves out the settings that only a node has.
        of_node = settings_of(self.done(run("settings", "--markdown")).out.decode())["node"]
        settings["node"] = {name: value_of(default) for name, (default, _) in of_node.items()}
        changed = {}

        def compare(what, released, now):
            if released != now:
                changed[what] = {"released": released, "now": now}

        released_commands = commands_of(interface("cli-reference.md"))
        self.assertGreater(len(released_commands), 30)
        for name, released in released_commands.items():
            if name not in commands:
                compare(name, "present", "removed")
                continue
            now = commands[name]
            # An option may gain choices; they are compared below.
            was, required = ([word.split()[0] for word in one.required] for one in (released, now))
            still_required = [word for word in was if word in required or not word.startswith("--")]
            # The last argument may become optional. The loop below checks that the command still takes it.
            if still_required[-1] in released.options and still_required[-1] not in required:
                still_required.pop()
            self.assertEqual(required, still_required, f"{name}: a call of the release has all that is required")
            self.assertLessEqual(released.groups_of_settings, now.groups_of_settings, name)
            self.assertLessEqual(released.settings, now.settings | set(now.options), name)
            for option, was in released.options.items():
                if option not in now.options:
                    compare(f"{name} {option}", "present", "removed")
                    continue
                became = now.options[option]
                self.assertEqual(became["takes_value"], was["takes_value"], f"{name} {option}")
                self.assertLessEqual(was["choices"], became["choices"], f"{name} {option}")
                compare(f"{name} {option}", was["default"], became["default"])
        for part, released in settings_of(interface("settings.md")).items():
            self.assertGreater(len(released), 4)
            for name, (default, _) in released.items():
                compare(f"setting {name}", value_of(default), settings[part].get(name, "removed"))

        corrected = json.loads(interface("corrected.json"))
        for what, correction in corrected.items():
            self.assertGreater(len(correction.pop("reason")), 20, f"{what}: why was it corrected?")
        corrected = {what: one for what, one in corrected.items() if ": " not in what}
        self.assertEqual(changed, corrected, "a break needs a reason in corrected.json")

    def test_every_value_that_a_setting_took(self):
        """Each setting still accepts its released limits and words, as a flag, as a variable and in a file."""
        commands = {
            "server": ["standalone", "--print-settings", "--data-dir", "/d"],
            # `bookkeeper-tls = on` needs TLS.
            "node": ["node", "--print-settings", "--data-dir", "/d", "--security", "on", "--secrets-dir", "/s"],
            "client": ["settings"],
        }
        for part, released in settings_of(interface("settings.md")).items():
            command = commands[part]
            # No two ports may be the same.
            accepted = {
                name: edges
                for name, (_, values) in released.items()
                if (edges := edges_of(values)) and not name.endswith("-port") and name not in removed_settings()
            }
            # This setting needs others, which rule out `security = off`.
            if edges := accepted.pop("jwt-keys-refresh-seconds", None):
                provider = ["--jwt-keys-url", "https://127.0.0.1:1", "--jwt-issuer", "i", "--jwt-audience", "a"]
                self.assert_takes([*command, "--security", "on", *provider], {"jwt-keys-refresh-seconds": edges})
            self.assert_takes(command, accepted, has_flags=part != "client")

    def assert_takes(self, command, accepted, has_flags=True):
        for edge in range(max(map(len, accepted.values()))):
            chosen = {name: edges[min(edge, len(edges) - 1)] for name, edges in accepted.items()}
            variables = {"MILLRACE_" + name.upper().replace("-", "_"): value for name, value in chosen.items()}
            self.done(run(*command, environment=variables))
            with open(self.path("settings.conf"), "w", encoding="utf-8") as file:
                file.writelines(f"{name} = {value}\n" for name, value in chosen.items())
            self.done(run(*command, "--config", self.path("settings.conf")))
            if has_flags:
                self.done(run(*command, *(word for name, value in chosen.items() for word in ("--" + name, value))))

    def test_each_role_of_a_cluster_keeps_its_flags(self):
        """The reference page does not list which settings each role takes."""
        for line in interface("role-flags.txt").splitlines():
            role, *flags = line.split()
            listed = re.findall(r"^ +(--[a-z-]+)", self.done(run(role, "--help")).out.decode(), re.MULTILINE)
            self.assertGreater(len(flags), 20, role)
            self.assertLessEqual(set(flags) - set(listed), {f"--{name}" for name in removed_settings()}, role)

    def test_metrics(self):
        now = {
            name: (kind, labels)
            for name, kind, labels, _ in rows_of(self.done(run("metrics", "--markdown")).out.decode())
        }
        released = list(rows_of(interface("metrics.md")))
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


if __name__ == "__main__":
    unittest.main()
