// SPDX-License-Identifier: Apache-2.0
package io.millrace;

/** The bytes of a segment from offset {@code begin} up to offset {@code end}. */
public record SegmentSpan(SegmentId segment, long begin, long end) {
    /** The end of a span that lasts until its segment is sealed. */
    public static final long OPEN = Long.MAX_VALUE;

    /** Refuses negative offsets, and an end before the beginning. */
    public SegmentSpan {
        if (begin < 0 || end < begin) {
            throw MillraceException.invalid("segment " + segment + " has no span from " + begin + " to " + end);
        }
    }
}
