// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;

/**
 * A reader's side of the hand-over of splits. A pure state machine; times are in nanoseconds.
 *
 * <p>The reader stops a split at a barrier. When that checkpoint completes, the job has processed all the split's
 * events so far, and can never go back behind them, so any subtask may read on. Otherwise the reader resumes.
 */
final class HandOver {
    /** A savepoint ends without a notification, and a checkpoint may hang for minutes. */
    static final long PATIENCE_NANOS = 5_000_000_000L;

    private record Stop(Split split, long checkpoint, long time) {}

    private Set<Long> wanted = Set.of();
    private final Map<Long, Stop> stopped = new TreeMap<>();
    /** Flink may lose the report, so these stay in the reader's state until the enumerator has them. */
    private final Map<Long, Split> unconfirmed = new HashMap<>();

    private long lastBarrier;
    private long lastBarrierAt;
    private long lastDuration;
    private long completed;
    private long aborted;

    void obey(Messages.Orders orders) {
        wanted = orders.handOver();
        orders.taken().forEach(unconfirmed::remove);
    }

    /** Returns those of the running splits that must stop now. */
    List<Split> barrier(long checkpoint, Collection<Split> running, long now) {
        lastBarrier = checkpoint;
        lastBarrierAt = now;
        List<Split> stopping = running.stream()
                .filter(split -> wanted.contains(split.id()) && !isStopped(split.id()))
                .toList();
        stopping.forEach(split -> stopped.put(split.id(), new Stop(split, checkpoint, now)));
        return stopping;
    }

    void complete(long checkpoint, long now) {
        completed = Math.max(completed, checkpoint);
        if (checkpoint == lastBarrier) lastDuration = now - lastBarrierAt;
    }

    void abort(long checkpoint) {
        aborted = Math.max(aborted, checkpoint);
    }

    /** Returns the report of the splits that leave the reader now. It may have none. */
    Messages.HandedOver leaving() {
        List<Split> splits = new ArrayList<>();
        stopped.values().removeIf(stop -> stop.checkpoint <= completed && splits.add(stop.split));
        splits.forEach(split -> unconfirmed.put(split.id(), split));
        return new Messages.HandedOver(completed, splits);
    }

    /** Returns the splits that go on here, until the next barrier. */
    List<Split> resuming(long now) {
        long patience = Math.max(PATIENCE_NANOS, 2 * lastDuration);
        List<Split> splits = new ArrayList<>();
        stopped.values()
                .removeIf(stop -> (stop.checkpoint <= aborted || now - stop.time > patience) && splits.add(stop.split));
        return splits;
    }

    /** Returns whether the split was stopped. */
    boolean cancel(long segment) {
        return stopped.remove(segment) != null;
    }

    boolean isStopped(long segment) {
        return stopped.containsKey(segment);
    }

    boolean isUnderWay() {
        return !stopped.isEmpty();
    }

    Collection<Split> unconfirmed() {
        return unconfirmed.values();
    }
}
