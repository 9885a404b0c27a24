// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.KeyRange;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.SegmentSpan;
import io.millrace.Segments;
import java.io.Serializable;
import java.util.List;
import org.apache.flink.api.connector.source.SourceSplit;
import org.jspecify.annotations.Nullable;

/**
 * The unread part of a segment.
 *
 * @param low the start of the segment's key range
 * @param high the end of that range
 * @param end the offset at which a bounded source stops, or {@link SegmentSpan#OPEN}
 * @param successors null until the split is finished
 * @param history the {@link io.millrace.Position#history} of the segment and the offset
 */
record Split(
        long id,
        double low,
        double high,
        long offset,
        long end,
        Kind kind,
        @Nullable List<Split> successors,
        int history)
        implements SourceSplit, Serializable {
    /** Reading this much takes longer than the wait for a typical checkpoint. */
    static final long LARGE_BYTES = 64 << 20;

    /** Names no segment. It stands in the state of a reader without splits, and for a hold without a segment. */
    static final Split PLACEHOLDER = new Split(
            SegmentId.of(Integer.MAX_VALUE, Integer.MAX_VALUE).value(), 0, 1, 0, SegmentSpan.OPEN, Kind.SMALL, null);

    /** Tells whether a move to another subtask is worth its cost. */
    enum Kind {
        /** The segment is sealed, and soon read. */
        SMALL,
        /** The segment takes events, and has few so far. */
        TAIL,
        LARGE;

        static Kind of(Segments.State state) {
            if (state.stored().end() - state.stored().begin() >= LARGE_BYTES) return LARGE;
            return state.sealed() ? SMALL : TAIL;
        }
    }

    Split(long id, double low, double high, long offset, long end, Kind kind, @Nullable List<Split> successors) {
        this(id, low, high, offset, end, kind, successors, 0);
    }

    static Split of(Segment segment, long offset, Kind kind, int history) {
        KeyRange keys = segment.keys();
        return new Split(segment.id().value(), keys.low(), keys.high(), offset, SegmentSpan.OPEN, kind, null, history);
    }

    @Override
    public String splitId() {
        return segment().toString();
    }

    SegmentId segment() {
        return new SegmentId(id);
    }

    int epoch() {
        return (int) (id >> 32);
    }

    /** Returns whether this segment has older events of some of the other's keys. */
    boolean precedes(Split other) {
        return epoch() < other.epoch() && low < other.high && other.low < high;
    }

    Split at(long newOffset) {
        return at(newOffset, history);
    }

    Split at(long newOffset, int newHistory) {
        return new Split(id, low, high, newOffset, end, kind, successors, newHistory);
    }

    Split until(long newEnd) {
        return new Split(id, low, high, offset, Math.max(offset, newEnd), kind, successors, history);
    }

    Split finish(List<Split> next) {
        return new Split(id, low, high, offset, end, kind, List.copyOf(next), history);
    }

    /** Returns the part before the offsets of {@code ends}, or null if the whole segment lies behind them. */
    @Nullable
    Split before(List<Split> ends) {
        Split part = this;
        for (Split last : ends) {
            if (last.precedes(this)) return null;
            if (last.id == id) {
                part = new Split(id, low, high, offset, Math.max(offset, last.offset), kind, null, history);
            }
        }
        return part;
    }
}
