# SPDX-License-Identifier: Apache-2.0
"""Tests the CLI's messages when the controller is missing, has another version, or is some other program."""

import socket
import unittest
from functools import partial

from lib.harness import SystemTest, reserve_port, run, wait_for, with_enough_time
from lib.namespaces import in_own_network
from lib.secure import write_private
from lib.strange_controllers import DiesInACall, HoldsACall, LosesFirstCall, LosesFirstReply, Mute, OtherVersion, Web

HOW_TO_GO_ON = "Check that the server runs, and that --controller has its address."
START_ONE = "'millrace standalone --data-dir DIR' starts a server"


class ControllerTroubleTest(SystemTest):
    def strange(self, controller):
        self.addCleanup(controller.close)
        return controller.address

    def times_out(self, command, *parts, **options):
        result = with_enough_time(partial(run, *command, **options), *parts)
        self.refused(result, 1, *parts)
        return result

    def commands_fail(self, address, *parts):
        for command in (
            ["scope", "list"],
            ["scope", "create", "s"],
            ["stream", "describe", "s/t"],
            ["read", "s/t"],
            ["write", "s/t"],
        ):
            self.times_out([*command, "--controller", address], address, *parts)

    def test_closed_port(self):
        with socket.socket() as taken:  # bound but not listening, so the port stays reserved
            taken.bind(("127.0.0.1", 0))
            self.commands_fail(f"127.0.0.1:{taken.getsockname()[1]}", "nothing listens at", HOW_TO_GO_ON)

    @in_own_network
    def test_a_user_without_a_controller_learns_how_to_start_one(self):
        self.times_out(["scope", "list"], START_ONE)

    def test_the_advice_names_the_source_of_the_address(self):
        address = f"127.0.0.1:{reserve_port()}"
        profile = write_private(self.path("profile"), f"controller = {address}\n")
        for source, variables in (
            (f"{profile}:1", {"MILLRACE_PROFILE": profile}),
            ("MILLRACE_CONTROLLER", {"MILLRACE_CONTROLLER": address}),
        ):
            advice = f"{source} has its address. For a cluster, list all nodes"
            result = self.times_out(["scope", "list"], advice, environment=variables)
            self.assertNotIn(START_ONE, result.err)

    @in_own_network
    def test_name_that_nobody_knows(self):
        self.commands_fail(
            "no-such-machine.invalid:9090", "cannot resolve host 'no-such-machine.invalid'", HOW_TO_GO_ON
        )

    def test_web_server(self):
        self.commands_fail(self.strange(Web()), "does not speak gRPC", HOW_TO_GO_ON)

    def test_our_own_other_ports(self):
        server = self.server()
        self.commands_fail(server.http, "does not speak gRPC")
        self.commands_fail(server.segmentstore, "is the port wrong?")

    def test_port_that_says_nothing(self):
        address = self.strange(Mute())
        self.commands_fail(address, HOW_TO_GO_ON)
        # A timeout longer than gRPC's own yields a more specific message.
        self.refused(
            run("scope", "list", "--controller", address, "--timeout", "5"),
            1,
            address,
            "accepts connections but does not respond",
        )

    def test_list_with_bad_controllers_first(self):
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", 0))
            bad = [f"127.0.0.1:{taken.getsockname()[1]}", self.strange(Mute())]
            self.times_out(["scope", "list", "--controller", ",".join(bad)], *bad, HOW_TO_GO_ON)
            good = self.server().controller
            self.done(run("scope", "create", "s", "--controller", f"tcp://{bad[0]}, {bad[1]}, {good},"))
            self.assertEqual(self.done(run("scope", "list", controller=f"{bad[0]},{good}")).out, b"s\n")
            with open(self.path("client.conf"), "w", encoding="utf-8") as file:
                file.write(f"controller = {bad[0]}, {good}\n")
            self.assertEqual(self.done(run("scope", "list", "--config", self.path("client.conf"))).out, b"s\n")

    def test_another_version(self):
        self.commands_fail(self.strange(OtherVersion()), "does not offer", "of a compatible version")

    def test_death_in_the_middle_of_a_call(self):
        server = self.server()
        address = self.strange(DiesInACall(server.controller))
        result = run("scope", "create", "s", "--controller", address, "--timeout", "1")
        self.refused(result, 1, address, "it may have taken effect anyway")
        # The call did take effect, or soon will.
        wait_for(
            lambda: self.done(run("scope", "list", controller=server.controller)).out == b"s\n", "the scope is there"
        )
        # The error of a read-only call does not claim that it may have taken effect.
        address = self.strange(DiesInACall(server.controller))
        result = run("scope", "list", "--controller", address, "--timeout", "1")
        self.refused(result, 1, address)
        self.assertNotIn("taken effect", result.err)

    def test_a_repeated_create_claims_only_what_it_made(self):
        real = self.server().controller
        for kind, name, where in (
            ("scope", "made", ()),
            ("stream", "made/made", ("made",)),
            ("table", "made/made", ("made",)),
        ):
            proxy = LosesFirstReply(real, lambda: b"made" in run(kind, "list", *where, controller=real).out)
            self.done(run(kind, "create", name, controller=self.strange(proxy)))
            self.refused(run(kind, "create", name, controller=self.strange(LosesFirstCall(real))), 1, "exists already")

    def test_the_late_copy_of_a_repeated_command_has_no_effect(self):
        real = self.server().controller

        def do(line, controller=real, **options):
            return self.done(run(*line.split(), controller=controller, **options)).out

        def overtake(line, call, *later):
            proxy = HoldsACall(real, call)
            do(line, self.strange(proxy))
            for other in later:
                do(other, stdin=b"new\n")
            proxy.deliver()

        for line in ("scope create s", "stream create s/k --partitions 1", "stream create s/x", "table create s/t"):
            do(line)
        do("write s/k", stdin=b"old\n")
        overtake("stream truncate s/k --at tail", b"/truncate", "write s/k")
        self.assertEqual(do("read s/k"), b"new\n")
        overtake("table delete s/t", b"/deleteKeyValueTable", "table create s/t")
        self.assertEqual(do("table list s"), b"t\n")
        before = do("stream describe s/x")
        overtake("stream update s/x --retention 1h", b"/updateStream", "stream update s/x --retention none")
        self.assertEqual(do("stream describe s/x"), before)
        overtake("stream delete s/x --seal", b"/sealStream", "stream create s/x")
        do("write s/x", stdin=b"open\n")
        again = ("scope create s", "stream create s/x", "write s/x")
        overtake("scope delete s --recursive", b"/deleteScopeRecursive", *again)
        self.assertEqual(do("read s/x"), b"new\n")

    def test_a_repeated_create_does_not_claim_a_topic(self):
        server = self.server()
        self.done(run("scope", "create", "s", controller=server.controller))
        self.done(run("stream", "create", "s/t", "--partitions", "1", controller=server.controller))
        address = self.strange(LosesFirstCall(server.controller))
        self.refused(run("stream", "create", "s/t", controller=address), 1, "exists already")


if __name__ == "__main__":
    unittest.main()
