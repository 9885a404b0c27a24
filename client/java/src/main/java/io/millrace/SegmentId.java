// SPDX-License-Identifier: Apache-2.0
package io.millrace;

/** Identifies a segment within its stream. Ids sort by age. */
public record SegmentId(long value) implements Comparable<SegmentId> {
    /** Refuses a value with a negative epoch or number. */
    public SegmentId {
        if (value < 0 || (int) value < 0) throw MillraceException.invalid(value + " is not a segment id");
    }

    /** Returns the id of the segment with this number that was created in this epoch. */
    public static SegmentId of(int epoch, int number) {
        return new SegmentId((long) epoch << 32 | Integer.toUnsignedLong(number));
    }

    /** Returns the epoch that created the segment. Each scale begins a new epoch. */
    public int epoch() {
        return (int) (value >> 32);
    }

    /** Returns the segment's number. */
    public int number() {
        return (int) value;
    }

    @Override
    public int compareTo(SegmentId other) {
        return Long.compare(value, other.value);
    }

    /** Returns {@code EPOCH.NUMBER}. */
    @Override
    public String toString() {
        return epoch() + "." + number();
    }
}
