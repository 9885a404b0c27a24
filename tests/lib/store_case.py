# SPDX-License-Identifier: Apache-2.0
"""A base for tests that send raw frames to one segment store."""

import struct
import uuid

from lib.harness import SegmentStore, SystemTest
from lib.raw_frames import SETUP_APPEND, Connection, frame, utf

SEGMENT = "scope/stream/0.#epoch.0"


def set_up(segment, writer, request):
    return frame(SETUP_APPEND, struct.pack(">q", request) + writer + utf(segment) + utf(""))


class StoreTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.store = SegmentStore(self.path("data"))
        self.addCleanup(self.store.close)
        self.store.start()
        self.at = self.store.segmentstore

    def connect(self, **options):
        connection = Connection(self.at, **options)
        self.addCleanup(connection.close)
        return connection

    def writer(self):
        return uuid.uuid4().bytes
