// SPDX-License-Identifier: Apache-2.0
package io.millrace;

/** An event that a reader returned. */
public final class Event {
    /** The bytes before each payload in a segment: a zero, and the payload's length. */
    static final int HEADER_BYTES = 8;

    /** The largest payload: 1 GiB. */
    public static final int MAX_BYTES = 1 << 30;

    private final byte[] payload;
    private final StreamName stream;
    private final SegmentId segment;
    private final long offset;

    Event(byte[] payload, StreamName stream, SegmentId segment, long offset) {
        this.payload = payload;
        this.stream = stream;
        this.segment = segment;
        this.offset = offset;
    }

    /** Returns the bytes that the writer wrote. The caller owns the array. */
    public byte[] payload() {
        return payload;
    }

    /** Returns the stream that holds the event. */
    public StreamName stream() {
        return stream;
    }

    /** Returns the segment that holds the event. */
    public SegmentId segment() {
        return segment;
    }

    /** Returns the offset in the segment at which the event begins. */
    public long offset() {
        return offset;
    }

    /** Returns the offset at which the segment's next event begins. */
    public long nextOffset() {
        return offset + HEADER_BYTES + payload.length;
    }
}
