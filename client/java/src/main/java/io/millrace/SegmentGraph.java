// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Predicate;

/**
 * Decides when a segment may be read: once all its predecessors are finished. That keeps the events of a key in order
 * through splits and merges. It also decides which segments a {@link Position} must name, so a graph that begins with
 * the segments of a saved position continues correctly. Not thread-safe.
 */
public final class SegmentGraph {
    /**
     * The result of a segment's end.
     *
     * @param begin the segments to read now, from offset 0
     * @param forget the segments that a position no longer needs to name
     */
    public record Change(List<SegmentId> begin, List<SegmentId> forget) {}

    /** A segment that a position names. Its queues lose each segment that has stopped keeping it there. */
    private static final class Named {
        final boolean first;
        final Queue<SegmentId> predecessors;
        final Queue<SegmentId> successors = new ArrayDeque<>();
        boolean ended;

        Named(boolean first, List<SegmentId> predecessors) {
            this.first = first;
            this.predecessors = new ArrayDeque<>(predecessors);
        }
    }

    /** A merge may have thousands of predecessors, so each one that is read leaves the queue for good. */
    private record Waiting(List<SegmentId> predecessors, Queue<SegmentId> unread) {}

    private final TreeMap<SegmentId, Named> named = new TreeMap<>();
    /** The segments that wait for a predecessor. */
    private final Map<SegmentId, Waiting> pending = new HashMap<>();
    /** The segments that are being read, or that wait. */
    private final TreeSet<SegmentId> unread = new TreeSet<>();

    private final Set<SegmentId> unwanted = new HashSet<>();
    /** Each segment waits for one other at a time, so an end looks only at the segments that it may release. */
    private final Map<SegmentId, List<SegmentId>> waiters = new HashMap<>();

    private final TreeMap<SegmentId, List<SegmentId>> waitersForUnknown = new TreeMap<>();
    private final TreeSet<SegmentId> woken = new TreeSet<>();
    /** The predecessors of a first segment are unknown, so it stays until no earlier epoch is named. */
    private final TreeSet<SegmentId> endedFirst = new TreeSet<>();

    private int active;

    /** Begins with these segments. Earlier ones count as read. */
    public SegmentGraph(Collection<SegmentId> first) {
        for (SegmentId segment : first) named.put(segment, new Named(true, List.of()));
        unread.addAll(first);
        active = named.size();
    }

    /**
     * Records that a segment has been read to its end.
     *
     * @param segment a first segment, or one that an earlier change began
     * @param successors all its successors
     * @param wanted false for a successor that lies beyond the end of the reading
     */
    public Change end(SegmentId segment, List<Successor> successors, Predicate<Segment> wanted) {
        Named node = named.get(segment);
        if (node == null || node.ended) throw MillraceException.invalid("segment " + segment + " is not being read");
        node.ended = true;
        --active;
        unread.remove(segment);
        for (Successor next : successors) {
            SegmentId id = next.segment().id();
            node.successors.add(id);
            if (!wanted.test(next.segment())) {
                unwanted.add(id);
            } else if (!knows(id)) {
                pending.put(id, new Waiting(next.predecessors(), new ArrayDeque<>(next.predecessors())));
                unread.add(id);
                woken.add(id);
            }
        }
        // A segment without successors stays in the position.
        if (!successors.isEmpty()) woken.add(segment);
        wakeWaiters(segment);
        while (!waitersForUnknown.isEmpty() && !mayAppear(waitersForUnknown.firstKey())) {
            woken.addAll(waitersForUnknown.pollFirstEntry().getValue());
        }

        Change change = new Change(new ArrayList<>(), new ArrayList<>());
        while (true) {
            SegmentId next = woken.pollFirst();
            if (next != null && pending.containsKey(next)) {
                tryToBegin(next, change);
            } else if (next != null) {
                tryToForget(next, change);
            } else if (!endedFirst.isEmpty()
                    && named.firstKey().epoch() >= endedFirst.first().epoch()) {
                forget(endedFirst.pollFirst(), change);
            } else {
                break;
            }
        }
        Collections.sort(change.begin);
        Collections.sort(change.forget);
        return change;
    }

    /** Returns whether no segment is being read any more. */
    public boolean isFinished() {
        return active == 0;
    }

    private boolean knows(SegmentId segment) {
        return named.containsKey(segment) || pending.containsKey(segment);
    }

    /** An unknown predecessor can still appear while a segment of an earlier epoch is active or waits. */
    private boolean mayAppear(SegmentId unknown) {
        return !unread.isEmpty() && unread.first().epoch() < unknown.epoch();
    }

    private void wakeWaiters(SegmentId segment) {
        woken.addAll(Objects.requireNonNullElse(waiters.remove(segment), List.of()));
        woken.addAll(Objects.requireNonNullElse(waitersForUnknown.remove(segment), List.of()));
    }

    /** Makes the segment wait for the first of the others that blocks it, and drops those before that one. */
    private boolean waits(SegmentId segment, Queue<SegmentId> others, Predicate<SegmentId> blocks) {
        while (!others.isEmpty() && !blocks.test(others.peek())) others.remove();
        if (others.isEmpty()) return false;
        boolean known = knows(others.peek()) || unwanted.contains(others.peek()) && named.containsKey(segment);
        (known ? waiters : waitersForUnknown)
                .computeIfAbsent(others.peek(), none -> new ArrayList<>())
                .add(segment);
        return true;
    }

    private void tryToBegin(SegmentId segment, Change change) {
        Waiting waiting = pending.get(segment);
        if (waits(segment, waiting.unread, id -> knows(id) ? unread.contains(id) : mayAppear(id))) return;
        named.put(segment, new Named(false, waiting.predecessors));
        pending.remove(segment);
        ++active;
        change.begin.add(segment);
        wakeWaiters(segment);
    }

    private void tryToForget(SegmentId segment, Change change) {
        Named node = named.get(segment);
        // A resumed reader could find a successor that has not begun only through this segment.
        if (waits(segment, node.successors, id -> pending.containsKey(id) || unwanted.contains(id))) return;
        // While the position names a predecessor, a resumed reader would find this segment again, and read it twice.
        if (node.first) {
            endedFirst.add(segment);
        } else if (!waits(segment, node.predecessors, named::containsKey)) {
            forget(segment, change);
        }
    }

    private void forget(SegmentId segment, Change change) {
        named.remove(segment);
        change.forget.add(segment);
        wakeWaiters(segment);
    }
}
