// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;

/** A segment and the keys that it takes. */
public record Segment(SegmentId id, KeyRange keys) {
    /** Returns whether the segments, sorted by their keys, leave no gap in {@code range}. */
    static boolean cover(List<Segment> segments, KeyRange range) {
        double covered = range.low();
        for (Segment segment : segments) {
            if (segment.keys.low() > covered) break;
            covered = Math.max(covered, segment.keys.high());
        }
        return covered >= range.high();
    }
}
