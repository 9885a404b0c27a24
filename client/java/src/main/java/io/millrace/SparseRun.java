// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.nio.ByteBuffer;

/**
 * The wanted part of a reply with gaps (docs/protocol/wire.md). Any thread.
 *
 * @param bytes the size of the reply up to the end of its last wanted record
 * @param positions how far the reader moves, also behind that record
 */
record SparseRun(int bytes, long positions) {
    static final int GAP_BYTES = 16;
    private static final int GAP_TYPE = 0x4d524750;

    static boolean isGap(byte[] reply, int at) {
        return reply.length - at >= GAP_BYTES && Block.intAt(reply, at) == GAP_TYPE && Block.intAt(reply, at + 4) == 8;
    }

    static long gapAt(byte[] reply, int at) {
        return ByteBuffer.wrap(reply).getLong(at + Event.HEADER_BYTES);
    }

    /** Checks the reply, and finds its records within so many positions. */
    static SparseRun of(byte[] reply, long positionsMax) {
        int bytes = 0;
        long positions = 0;
        for (int at = 0; at < reply.length; ) {
            boolean isGap = isGap(reply, at);
            long taken = isGap ? gapAt(reply, at) : recordAt(reply, at);
            if (taken < 0) throw Wire.malformed("a malformed reply with gaps");
            if (taken > positionsMax - positions) return new SparseRun(bytes, positionsMax);
            positions += taken;
            at += EventCutter.frameSizeAt(reply, at);
            if (!isGap) bytes = at;
        }
        if (positions == 0) throw Wire.malformed("an empty reply with gaps");
        return new SparseRun(bytes, positions);
    }

    /** Returns the positions of the record, or -1 unless a whole one begins here. */
    private static long recordAt(byte[] reply, int at) {
        int head = RecordFrames.headSize(reply, at, reply.length);
        if (head < 0 || Block.intAt(reply, at) != RecordFrames.TYPE) return -1;
        int size = EventCutter.frameSizeAt(reply, at);
        return size > reply.length - at ? -1 : size - head + Event.HEADER_BYTES;
    }
}
