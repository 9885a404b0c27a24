// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Arrays;

/** Cuts a segment's bytes, which arrive in pieces of any size, into runs of whole events. One owner at a time. */
final class EventCutter {
    /** The first {@code length} bytes are whole events. */
    record Run(byte[] bytes, int length) {}

    private byte[] pending = {};
    private int pendingBytes;

    /** Returns the size of the event at this offset with its header, or -1 if the bytes are not a header. */
    static int sizeAt(byte[] bytes, int offset) {
        int length = Block.intAt(bytes, offset + 4);
        return Block.intAt(bytes, offset) != 0 || length < 0 || length > Event.MAX_BYTES
                ? -1
                : Event.HEADER_BYTES + length;
    }

    /** Memory grows with the bytes that arrive, because a header may announce a size that never comes. */
    Run feed(byte[] data) {
        int total = pendingBytes + data.length;
        byte[] all = data;
        if (pendingBytes > 0) {
            long doubled = Math.min(2L * pending.length, (long) pendingBytes + missingBytes());
            all = total <= pending.length ? pending : Arrays.copyOf(pending, (int) Math.max(total, doubled));
            System.arraycopy(data, 0, all, pendingBytes, data.length);
        }
        int whole = 0;
        while (total - whole >= Event.HEADER_BYTES) {
            int size = sizeAt(all, whole);
            if (size < 0 || size > total - whole) break;
            whole += size;
        }
        pending = whole == 0 ? all : Arrays.copyOfRange(all, whole, total);
        pendingBytes = total - whole;
        return new Run(all, whole);
    }

    /** Returns whether the bytes behind the last run are not an event. */
    boolean isDamaged() {
        return pendingBytes >= Event.HEADER_BYTES && sizeAt(pending, 0) < 0;
    }

    int pendingBytes() {
        return pendingBytes;
    }

    /** Returns what the incomplete event is known to lack. */
    int missingBytes() {
        return pendingBytes < Event.HEADER_BYTES ? 0 : Math.max(0, sizeAt(pending, 0) - pendingBytes);
    }
}
