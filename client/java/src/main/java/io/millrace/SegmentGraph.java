// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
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

    /** A merge may have thousands of predecessors, so each one that is read leaves the queue for good. */
    private record Waiting(List<SegmentId> predecessors, Queue<SegmentId> unread) {}

    /** The segments that a position names, with their predecessors. Those of a first segment are unknown, and empty. */
    private final TreeMap<SegmentId, List<SegmentId>> named = new TreeMap<>();

    private final TreeSet<SegmentId> active = new TreeSet<>();
    /** The named segments that have ended, with their successors. */
    private final TreeMap<SegmentId, List<SegmentId>> ended = new TreeMap<>();
    /** The segments that wait for a predecessor. */
    private final TreeMap<SegmentId, Waiting> pending = new TreeMap<>();

    private final Set<SegmentId> unwanted = new HashSet<>();

    /** Begins with these segments. Earlier ones count as read. */
    public SegmentGraph(Collection<SegmentId> first) {
        for (SegmentId segment : first) named.put(segment, List.of());
        active.addAll(first);
    }

    /**
     * Records that a segment has been read to its end.
     *
     * @param segment a first segment, or one that an earlier change began
     * @param successors all its successors
     * @param wanted false for a successor that lies beyond the end of the reading
     */
    public Change end(SegmentId segment, List<Successor> successors, Predicate<Segment> wanted) {
        if (!active.remove(segment)) throw MillraceException.invalid("segment " + segment + " is not being read");
        for (Successor next : successors) {
            SegmentId id = next.segment().id();
            if (!wanted.test(next.segment())) {
                unwanted.add(id);
            } else if (!named.containsKey(id)) {
                pending.computeIfAbsent(
                        id, same -> new Waiting(next.predecessors(), new ArrayDeque<>(next.predecessors())));
            }
        }
        if (!successors.isEmpty()) {
            ended.put(
                    segment,
                    successors.stream().map(next -> next.segment().id()).toList());
        }

        // Both loops ascend, because a decision about one segment affects only younger ones.
        Change change = new Change(new ArrayList<>(), new ArrayList<>());
        for (Iterator<SegmentId> ids = pending.keySet().iterator(); ids.hasNext(); ) {
            SegmentId id = ids.next();
            Waiting waiting = pending.get(id);
            while (!waiting.unread.isEmpty() && isRead(waiting.unread.peek())) waiting.unread.remove();
            if (!waiting.unread.isEmpty()) continue;
            named.put(id, waiting.predecessors);
            active.add(id);
            change.begin.add(id);
            ids.remove();
        }
        // Only a segment that begins or is forgotten can release another one.
        if (change.begin.isEmpty() && (successors.isEmpty() || !mayForget(segment, ended.get(segment)))) return change;
        for (Iterator<Map.Entry<SegmentId, List<SegmentId>>> all =
                        ended.entrySet().iterator();
                all.hasNext(); ) {
            Map.Entry<SegmentId, List<SegmentId>> entry = all.next();
            if (!mayForget(entry.getKey(), entry.getValue())) continue;
            named.remove(entry.getKey());
            change.forget.add(entry.getKey());
            all.remove();
        }
        return change;
    }

    /** Returns whether no segment is being read any more. */
    public boolean isFinished() {
        return active.isEmpty();
    }

    private boolean isRead(SegmentId predecessor) {
        if (active.contains(predecessor) || pending.containsKey(predecessor)) return false;
        if (named.containsKey(predecessor)) return true;
        // An unknown predecessor can still appear while a segment of an earlier epoch is active or waits.
        return (active.isEmpty() || active.first().epoch() >= predecessor.epoch())
                && pending.firstKey().epoch() >= predecessor.epoch();
    }

    private boolean mayForget(SegmentId segment, List<SegmentId> successors) {
        // A resumed reader could find a successor that has not begun only through this segment.
        for (SegmentId next : successors) {
            if (pending.containsKey(next) || unwanted.contains(next)) return false;
        }
        // While the position names a predecessor, a resumed reader would find this segment again, and read it twice.
        List<SegmentId> predecessors = named.get(segment);
        if (predecessors.isEmpty()) return named.firstKey().epoch() >= segment.epoch();
        return predecessors.stream().noneMatch(named::containsKey);
    }
}
