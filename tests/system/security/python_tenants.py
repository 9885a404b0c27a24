# SPDX-License-Identifier: Apache-2.0
"""python_tenants.py CONTROLLER SECONDS: Pravega's Python client, as users with few rights whose tokens expire.

secure_clients_test.py makes the users and the streams. The call of crash() may kill a server.
"""

import asyncio
import collections
import contextlib
import faulthandler
import os
import sys
import time
import unittest

import pravega_client

from lib.crashes import crash
from lib.python_client import CASE_S, read

SCOPE = "python-tenants"
check = unittest.TestCase()
longest_ms = collections.defaultdict(int)


def manager_of(controller, user, password=None):
    """The client reads these variables when it makes a manager."""
    os.environ["pravega_client_auth_method"] = "Basic"  # noqa: SIM112 (the client's own names)
    os.environ["pravega_client_auth_username"] = user  # noqa: SIM112
    os.environ["pravega_client_auth_password"] = password or os.environ[f"PASSWORD_{user}"]  # noqa: SIM112
    return pravega_client.StreamManager(f"tls://{controller}", auth_enabled=True, tls_enabled=True)


@contextlib.contextmanager
def timed(name):
    begin = time.monotonic()
    yield
    longest_ms[name] = max(longest_ms[name], round((time.monotonic() - begin) * 1000))


async def main(controller, seconds):
    writes, reads = manager_of(controller, "writer"), manager_of(controller, "reader")
    writer, idle_writer = writes.create_writer(SCOPE, "events"), writes.create_writer(SCOPE, "idle")
    reader = reads.create_reader_group("of-events", SCOPE, "events").create_reader("reader")
    idle_reader = reads.create_reader_group("of-idle", SCOPE, "idle").create_reader("reader")
    transactions = writes.create_transaction_writer(SCOPE, "transactions", 1)
    long_transaction = transactions.begin_txn()
    byte_stream = writes.create_byte_stream(SCOPE, "bytes")

    async def pass_idle(event):
        idle_writer.write_event(event, routing_key="key")
        idle_writer.flush()
        check.assertEqual(await read(idle_reader, 1), [event.encode()])

    await pass_idle("before the silence")
    crash()
    count, end = 0, time.monotonic() + seconds
    while time.monotonic() < end or count < 10:
        with timed("write"):
            writer.write_event(f"event {count}", routing_key=f"key-{count}")
            writer.flush()
        with timed("read"):
            check.assertEqual(await read(reader, 1), [b"event %d" % count])
        with timed("transaction"):
            long_transaction.write_event(f"long {count}", routing_key=f"key-{count}")
        with timed("bytes"):
            byte_stream.write(b"x")
            byte_stream.flush()
        count += 1
        await asyncio.sleep(0.1)
    # In a long run, this event is too large for the writer's dormant connection.
    await pass_idle("after the silence" * 6000)
    check.assertEqual(byte_stream.current_tail_offset(), count)
    long_transaction.commit()
    committed = await read(
        reads.create_reader_group("of-transactions", SCOPE, "transactions").create_reader("r"), count
    )
    check.assertCountEqual(committed, [b"long %d" % number for number in range(count)])
    print(f"longest steps in ms: {dict(longest_ms)}", file=sys.stderr)

    for manager, reason in ((reads, "READ_UPDATE"), (manager_of(controller, "stranger"), "READ_UPDATE")):
        with check.assertRaisesRegex(ValueError, reason):
            manager.seal_stream(SCOPE, "events")
    # The client retries this for a minute.
    with check.assertRaisesRegex(ValueError, "password"):
        manager_of(controller, "writer", "wrong").seal_stream(SCOPE, "events")
    # The client's threads can crash an interpreter that shuts down, or drops a manager before its writers.
    os._exit(0)


if __name__ == "__main__":
    faulthandler.dump_traceback_later(CASE_S + int(sys.argv[2]), exit=True)
    asyncio.run(main(sys.argv[1], int(sys.argv[2])))
