// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.SegmentId;
import java.util.HashSet;
import java.util.Set;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceOutput;

/** Keeps track of the outputs that Flink makes for a subtask's splits. The slowest sets the subtask's watermark. */
final class SplitWatermarks {
    private final Set<Long> open = new HashSet<>();
    private final Set<Long> held = new HashSet<>();
    private final Set<Long> released = new HashSet<>();
    private Set<Long> mayIdle = Set.of();
    private boolean idle;

    void open(long segment) {
        open.add(segment);
        held.remove(segment);
        released.remove(segment);
        idle = false;
    }

    /** The split is finished or handed over, but keeps its output until its release. */
    void hold(long segment) {
        held.add(segment);
    }

    void release(long segment) {
        held.remove(segment);
        if (open.contains(segment)) released.add(segment);
    }

    /** A split that waits for its hand-over has no events, so a strategy with idleness would let the watermark pass. */
    void freeze(ReaderOutput<?> output) {
        long id = Split.PLACEHOLDER.id();
        if (held.contains(id)) return;
        open(id);
        hold(id);
        output.createOutputForSplit(name(id));
    }

    void thaw() {
        if (held.contains(Split.PLACEHOLDER.id())) release(Split.PLACEHOLDER.id());
    }

    /** These holds stand in for quiet segments, so the job's strategy decides whether they become idle. */
    void letIdle(Set<Long> segments) {
        mayIdle = segments;
    }

    boolean hasHolds() {
        return !held.isEmpty();
    }

    /** Removes the outputs of released splits, and marks a subtask without any as idle. */
    void apply(ReaderOutput<?> output) {
        for (long segment : released) {
            SourceOutput<?> last = output.createOutputForSplit(name(segment));
            open.remove(segment);
            // Flink takes a subtask for idle only if its last split was. It keeps that verdict when the split goes.
            if (open.isEmpty()) last.markIdle();
            output.releaseOutputForSplit(name(segment));
        }
        released.clear();
        if (idle || !open.isEmpty()) return;
        idle = true;
        output.markIdle();
    }

    /** A held split has no events, so a strategy with idleness would soon ignore it. A new output starts afresh. */
    void renewHolds(ReaderOutput<?> output) {
        for (long segment : held) {
            if (mayIdle.contains(segment)) continue;
            output.releaseOutputForSplit(name(segment));
            output.createOutputForSplit(name(segment));
        }
    }

    private static String name(long segment) {
        return new SegmentId(segment).toString();
    }
}
