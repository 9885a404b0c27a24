# SPDX-License-Identifier: Apache-2.0
"""Checks the distant S3 of the test library. No time has an upper bound here."""

import http.client
import os
import select
import tempfile
import time
import unittest
from collections import Counter

from lib.distant_s3 import DistantS3, Traffic
from lib.harness import PATIENCE_S, SystemTest, wait_for
from lib.storage_servers import BUCKET, S3Server, isolate_from_aws


class DistantS3Test(SystemTest):
    @classmethod
    def setUpClass(cls) -> None:
        isolate_from_aws()
        # moto takes requests without a signature.
        cls.behind = S3Server("moto", cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.addClassCleanup(cls.behind.close)
        cls.behind.wait_until_ready()

    def setUp(self) -> None:
        super().setUp()
        self.s3 = DistantS3(self.behind.port)
        self.addCleanup(self.s3.close)

    def send(self, method: str, body: bytes | None = None) -> http.client.HTTPConnection:
        client = http.client.HTTPConnection("127.0.0.1", self.s3.server_port, PATIENCE_S)
        self.addCleanup(client.close)
        client.request(method, f"/{BUCKET}/object", body, {"x-amz-acl": "public-read-write"})
        return client

    def takes(self, seconds: float, method: str, body: bytes | None = None) -> bytes:
        began = time.monotonic()
        reply = self.send(method, body).getresponse().read()
        self.assertGreaterEqual(time.monotonic() - began, seconds)
        return reply

    def test_requests_and_bytes_take_their_time_and_are_counted(self) -> None:
        self.s3.bytes_per_s = 10_000
        body = os.urandom(3_000)
        reply = self.takes(0.340, "PUT", body)
        self.assertEqual(self.s3.take_traffic(), Traffic(Counter(PUT=1), len(body), len(reply)))
        self.assertEqual(self.takes(0.340, "GET"), body)
        self.takes(0.040, "HEAD")
        self.assertEqual(self.s3.take_traffic(), Traffic(Counter(GET=1, HEAD=1), 0, len(body)))

    def test_connections_wait_side_by_side(self) -> None:
        self.s3.latency_s = 2 * PATIENCE_S
        sockets = [self.send("HEAD").sock for _ in range(20)]
        wait_for(lambda: self.s3.traffic.requests["HEAD"] == len(sockets), "all requests to arrive")
        self.assertEqual(select.select(sockets, [], [], 0)[0], [])


if __name__ == "__main__":
    unittest.main()
