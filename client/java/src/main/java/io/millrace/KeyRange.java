// SPDX-License-Identifier: Apache-2.0
package io.millrace;

/** The routing keys whose hash lies between {@code low} and {@code high}. A stream's ranges cover 0 to 1. */
public record KeyRange(double low, double high) {
    static final KeyRange ALL = new KeyRange(0, 1);

    /** Refuses an empty range, and one outside 0 to 1. */
    public KeyRange {
        if (!(0 <= low && low < high && high <= 1)) {
            throw MillraceException.invalid(low + "-" + high + " is not a key range within 0 to 1");
        }
    }

    boolean overlaps(KeyRange other) {
        return low < other.high && other.low < high;
    }
}
