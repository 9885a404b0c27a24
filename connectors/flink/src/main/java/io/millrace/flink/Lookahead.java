// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.SegmentId;
import io.millrace.Segments;
import io.millrace.StreamName;
import io.millrace.Successor;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;

/** Measures the segments that no reader has yet, however many scales away they are. One thread at a time. */
final class Lookahead {
    private final Segments segments;
    private final StreamName stream;
    /** The planner's segments, and all later ones. */
    private final Map<Long, Split> known = new HashMap<>();

    private final Map<Long, Long> lengths = new HashMap<>();
    /** The length and the successors of these are known for good. */
    private final Set<Long> replaced = new HashSet<>();

    Lookahead(Segments segments, StreamName stream) {
        this.segments = segments;
        this.stream = stream;
    }

    long unassignedBytes(Planner.State frontier) {
        Map<Long, Split> unread = new TreeMap<>();
        frontier.waiting().forEach(split -> unread.put(split.id(), split));
        frontier.assigned().forEach(split -> unread.put(split.id(), split));
        known.putAll(unread);
        known.values().removeIf(split -> !unread.containsKey(split.id()) && !follows(split, unread.values()));
        lengths.keySet().retainAll(known.keySet());
        replaced.retainAll(known.keySet());
        List<SegmentId> level = known.values().stream()
                .filter(split -> !replaced.contains(split.id()))
                .map(Split::segment)
                .toList();
        while (!level.isEmpty()) level = measure(level, frontier.ends());
        Set<Long> assigned = frontier.assigned().stream().map(Split::id).collect(Collectors.toSet());
        return known.values().stream()
                .filter(split -> !assigned.contains(split.id()))
                .mapToLong(split -> Math.min(split.end(), lengths.getOrDefault(split.id(), 0L)) - split.offset())
                .filter(bytes -> bytes > 0)
                .sum();
    }

    private static boolean follows(Split split, Collection<Split> oldestFirst) {
        return oldestFirst.stream()
                .takeWhile(older -> older.epoch() < split.epoch())
                .anyMatch(older -> older.precedes(split));
    }

    /** Returns the successors that were unknown. */
    private List<SegmentId> measure(List<SegmentId> ids, List<Split> ends) {
        List<SegmentId> found = new ArrayList<>();
        for (Segments.State state : segments.states(stream, ids)) {
            SegmentId id = state.stored().segment();
            lengths.put(id.value(), state.stored().end());
            if (!state.sealed()) continue;
            for (Successor successor : segments.successors(stream, id)) {
                replaced.add(id.value());
                Split next =
                        Split.of(successor.segment(), 0, Split.Kind.SMALL, 0).before(ends);
                if (next != null && known.putIfAbsent(next.id(), next) == null) found.add(next.segment());
            }
        }
        return found;
    }
}
