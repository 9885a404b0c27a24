#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""controller_kill_loop.py [KILLS]: kill -9 of a server while its controller is busy.

Each caller takes its own streams through their whole lifecycle: create, scale, truncate, update, watermarks, a reader
group, seal, delete. It retries unanswered calls, and knows which answers are possible. The server is killed each time
it has answered a random number of calls. At the end no stream, reader group or segment may be left.

KILLS is 10 by default. MILLRACE_SEED replays the choices, not the timing.
"""

import sys
import threading

from lib.faults import ServerKills
from lib.harness import succeed, wait_for
from lib.kills import LoadUnderKills, kill_loop
from lib.raw_calls import INVALID_ARGUMENT, NOT_FOUND, OK, Http2, field, fields

CALLERS = 8
# The number of answers between two kills ranges from a handful to a few stream lifecycles.
ANSWERS_MIN, ANSWERS_MAX = 5, 150
SCOPE = field(1, "s")
GROUP_ID = "00000000-0000-4000-8000-000000000001"
# Statuses of controller.proto. A request sent before a kill may have taken effect, so its retry may get the status 2.
SUCCESS = STARTED = IN_PROGRESS = 0
SCALED = 1
STREAM_EXISTS = PRECONDITION_FAILED = GROUP_NOT_FOUND = STREAM_NOT_FOUND = 2


def number_in(message, number):
    """Protobuf leaves out a field whose value is 0."""
    return (fields(message)[number] or [0])[0]


class Caller(threading.Thread):
    def __init__(self, address, stream):
        super().__init__(name=stream, daemon=True)
        self.address = address
        self.connection = self.failure = None
        self.stopping = False
        self.answers = self.lives = 0

    def try_call(self, method, request):
        """Returns None if the server is dead or dying."""
        try:
            self.connection = self.connection or Http2(self.address)
            reply = self.connection.call(method, request)
        except OSError:
            if self.connection:
                self.connection.close()
            self.connection = None
            return None
        return reply if reply.status in (OK, NOT_FOUND, INVALID_ARGUMENT) else None

    def call(self, method, request):
        reply = wait_for(lambda: self.try_call(method, request), f"an answer to {method} of {self.name}")
        self.answers += 1
        assert reply.status == OK, f"{method} of {self.name}: {reply}"
        return reply.message

    def expect(self, method, request, *statuses):
        status = number_in(self.call(method, request), 1)
        assert status in statuses, f"{method} of {self.name} answered with the status {status}"
        return status

    def segments(self, prefix=""):
        ranges = fields(self.call("getCurrentSegments", SCOPE + field(2, prefix + self.name)))[1]
        return [number_in(fields(one)[1][0], 2) for one in ranges]

    def live(self):
        info = SCOPE + field(2, self.name)
        stream = field(1, info)
        self.expect("createStream", stream + field(2, field(4, 1)), SUCCESS, STREAM_EXISTS)
        # Each lifecycle uses six segment numbers: one at creation, two in the scale, and three in the update.
        first = 6 * self.lives
        assert self.segments() == [first], f"{self.name} does not begin with segment {first}"

        halves = b"".join(field(3, field(1, begin) + field(2, begin + 0.5)) for begin in (0.0, 0.5))
        self.expect("scale", stream + field(2, first) + halves, STARTED, PRECONDITION_FAILED)
        wait_for(lambda: self.expect("checkScale", stream, IN_PROGRESS, SCALED) == SCALED, "a scale", pause_s=0)
        cut = {segment: field(2, field(1, segment) + field(2, 0)) for segment in self.segments()}
        assert len(cut) == 2, f"{self.name} was not scaled"
        self.expect("truncateStream", stream + b"".join(cut.values()), SUCCESS)
        self.expect("updateStream", stream + field(2, field(4, 3)), SUCCESS)
        assert len(self.segments()) == 3, f"{self.name} was not updated"
        assert len(self.segments("_MARK")) == 1, f"{self.name} has no marks"

        group = SCOPE + field(2, "of-" + self.name)
        self.expect("createReaderGroup", group + field(5, 1) + field(8, GROUP_ID) + field(9, stream), SUCCESS)
        self.expect("deleteReaderGroup", group + field(3, GROUP_ID), SUCCESS, GROUP_NOT_FOUND)
        self.expect("sealStream", info, SUCCESS)
        self.expect("deleteStream", info, SUCCESS, STREAM_NOT_FOUND)
        self.lives += 1

    def run(self):
        try:
            while not self.stopping:
                self.live()
        except Exception as error:
            self.failure = error


class Lifecycles(LoadUnderKills):
    def __init__(self, address, _directory, _chance):
        self.owner = Caller(address, "the scope")
        self.owner.expect("createScope", SCOPE, SUCCESS)
        self.callers = [Caller(address, f"stream-{number}") for number in range(CALLERS)]
        for caller in self.callers:
            caller.start()

    def answers(self):
        """Raises the failure of a caller, if there is one."""
        for caller in self.callers:
            if caller.failure:
                raise caller.failure
        return sum(caller.answers for caller in self.callers)

    def wait_for_answers(self, more):
        wanted = self.answers() + more
        wait_for(lambda: self.answers() >= wanted, f"{more} answers", pause_s=0.001)

    def end_round(self):
        return f"{self.answers()} calls answered, {sum(caller.lives for caller in self.callers)} lifecycles"

    def finish(self):
        self.wait_for_answers(ANSWERS_MAX)
        self.close()
        wait_for(lambda: not any(caller.is_alive() for caller in self.callers), "the end of the callers")
        summary = self.end_round()
        self.owner.expect("deleteScope", SCOPE, SUCCESS)
        return summary

    def close(self):
        for caller in self.callers:
            caller.stopping = True


class KillsBetweenAnswers(ServerKills):
    def kill_at_a_moment(self, load):
        answers = self.chance.randint(ANSWERS_MIN, ANSWERS_MAX)
        load.wait_for_answers(answers)
        self.kill(load)
        return f"after {answers} answers"

    def finish(self):
        super().finish()
        left = succeed("admin", "segments", self.server.directory, "--output", "json", controller=None)
        assert b'"segment"' not in left, f"left over: {left.decode()}"


if __name__ == "__main__":
    sys.exit(kill_loop("controller_kill_loop", KillsBetweenAnswers, Lifecycles, rounds=10))
