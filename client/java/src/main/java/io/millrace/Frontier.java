// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.BiPredicate;

/**
 * Restores what a group's state omits. It names only the segments being read, so it has a gap in the key space where a
 * merged segment waits for its last predecessor, or where the group has reached its end. A position must name the
 * finished segments there (docs/formats/positions.md).
 */
final class Frontier {
    /** No two overlap, and no offset is negative. */
    final NavigableMap<SegmentId, Long> active = new TreeMap<>();
    /** The segments that will fill the gaps, each with its unfinished predecessors. */
    final Map<SegmentId, Set<SegmentId>> waiting = new TreeMap<>();
    /** The finished predecessors of the waiting segments. */
    final Set<SegmentId> finished = new TreeSet<>();

    final Map<SegmentId, KeyRange> ranges = new HashMap<>();

    private final Core core;
    private final StreamName stream;
    private final Gaps gaps = new Gaps();

    /** The keys that no range has covered yet. */
    private static final class Gaps {
        /** Maps each gap's upper bound to its lower bound. */
        final NavigableMap<Double, Double> lows = new TreeMap<>(Map.of(1.0, 0.0));

        boolean contains(KeyRange range) {
            Map.Entry<Double, Double> gap = lows.ceilingEntry(range.high());
            return gap != null && gap.getValue() <= range.low();
        }

        /** Returns whether the range covers any new keys. */
        boolean cover(KeyRange range) {
            for (boolean any = false; ; any = true) {
                Map.Entry<Double, Double> gap = lows.higherEntry(range.low());
                if (gap == null || gap.getValue() >= range.high()) return any;
                lows.remove(gap.getKey());
                if (gap.getValue() < range.low()) lows.put(range.low(), gap.getValue());
                if (gap.getKey() > range.high()) lows.put(gap.getKey(), range.high());
            }
        }
    }

    private Frontier(Core core, StreamName stream) {
        this.core = core;
        this.stream = stream;
    }

    /**
     * Blocks. A negative offset means the end of its segment, and {@code until} is the group's end or empty. Throws
     * NOT_FOUND without the stream or a segment, and INVALID_ARGUMENT if some keys have no segment.
     */
    static Frontier find(Core core, StreamName stream, Map<SegmentId, Long> offsets, Map<SegmentId, Long> until) {
        Frontier found = new Frontier(core, stream);
        found.addActive(offsets);
        if (found.hasGaps() && !until.isEmpty()) found.addFinishedEnds(until);
        if (found.hasGaps()) found.descend(found::fillGap);
        Segments segments = new Segments(core);
        if (found.hasGaps() && segments.current(stream).isEmpty()) {
            found.addFinishedEnds(new Streams(core, segments).tail(stream).offsets());
        }
        if (found.hasGaps()) {
            throw MillraceException.invalid("the position does not cover all keys of stream " + stream);
        }
        return found;
    }

    /** Adds the finished segments that the offsets omit, each at its end. Blocks, and throws like {@link #find}. */
    static Map<SegmentId, Long> complete(
            Core core, StreamName stream, Map<SegmentId, Long> offsets, Map<SegmentId, Long> until) {
        NavigableMap<SegmentId, Long> whole = new TreeMap<>(offsets);
        Frontier named = new Frontier(core, stream);
        whole.descendingKeySet().forEach(id -> named.gaps.cover(named.rangeOf(id)));
        return named.hasGaps() ? find(core, stream, offsets, until).addFinished(whole) : whole;
    }

    /** Returns the offsets of this frontier's position. Blocks. */
    Map<SegmentId, Long> offsets() {
        return addFinished(new TreeMap<>());
    }

    private Map<SegmentId, Long> addFinished(NavigableMap<SegmentId, Long> whole) {
        active.forEach(whole::putIfAbsent);
        Frontier head = null;
        for (SegmentId id : new TreeSet<>(finished).descendingSet()) {
            KeyRange keys = rangeOf(id);
            // A successor that has begun shows that the segment is finished.
            if (sharesKeys(whole.tailMap(id, true).keySet(), keys)) continue;
            if (head == null) {
                Position first = core.loop.await(() -> core.calls.positionAt(stream, 0));
                head = find(core, stream, first.offsets(), Map.of());
            }
            // A segment before the head has no events left, and a reader would report them as lost.
            if (head.sharesKeys(head.cut().headMap(id, true).keySet(), keys)) addWithSuccessors(id, whole);
        }
        return whole;
    }

    /**
     * A reader goes on to the successors of each named segment. So the finished ones among them need their ends too, or
     * it would read them again.
     */
    private void addWithSuccessors(SegmentId first, Map<SegmentId, Long> whole) {
        NavigableMap<SegmentId, Long> unfinished = cut();
        for (TreeSet<SegmentId> left = new TreeSet<>(Set.of(first)); !left.isEmpty(); ) {
            SegmentId id = left.pollFirst();
            whole.put(id, lengthOf(id));
            for (Successor one : core.loop.await(() -> core.calls.successors(stream, id, core.controllers.normally))) {
                Segment next = one.segment();
                ranges.putIfAbsent(next.id(), next.keys());
                if (!whole.containsKey(next.id())
                        && !sharesKeys(unfinished.headMap(next.id(), true).keySet(), next.keys())) {
                    left.add(next.id());
                }
            }
        }
    }

    private boolean sharesKeys(Collection<SegmentId> ids, KeyRange keys) {
        return ids.stream().map(ranges::get).anyMatch(keys::overlaps);
    }

    /** Returns the controller's stream cut, in which a negative offset marks a waiting segment. */
    NavigableMap<SegmentId, Long> cut() {
        NavigableMap<SegmentId, Long> cut = new TreeMap<>(active);
        waiting.keySet().forEach(id -> cut.put(id, -1L));
        return cut;
    }

    /** Returns whether this frontier lies beyond {@code end} for some key. */
    boolean passes(Frontier end) {
        // Newest first: a segment of the end must not share keys with a newer segment of this frontier.
        Gaps notYounger = new Gaps();
        NavigableMap<SegmentId, Long> mine = new TreeMap<>(active);
        for (Map.Entry<SegmentId, Long> bound : end.cut().descendingMap().entrySet()) {
            SegmentId id = bound.getKey();
            while (!mine.isEmpty() && mine.lastKey().compareTo(id) > 0) {
                notYounger.cover(ranges.get(mine.pollLastEntry().getKey()));
            }
            if (mine.getOrDefault(id, Long.MIN_VALUE) > bound.getValue()) return true;
            if (!notYounger.contains(end.ranges.get(id))) return true;
        }
        return false;
    }

    private boolean hasGaps() {
        return !gaps.lows.isEmpty();
    }

    private void addActive(Map<SegmentId, Long> offsets) {
        Gaps unnamed = new Gaps();
        // Newest first, because an epoch also lists the older segments that are still open.
        new TreeMap<>(offsets).descendingMap().forEach((id, offset) -> {
            KeyRange range = rangeOf(id);
            // An EventReader's position may still name a segment whose successor has started.
            boolean superseded = !unnamed.contains(range);
            unnamed.cover(range);
            if (superseded || !gaps.cover(range)) return;
            active.put(id, offset >= 0 ? offset : lengthOf(id));
        });
    }

    private long lengthOf(SegmentId id) {
        return core.loop
                .await(() -> new Positions(core).info(stream, id))
                .map(Wire.Info::length)
                .orElse(0L);
    }

    private KeyRange rangeOf(SegmentId id) {
        if (!ranges.containsKey(id)) {
            core.loop
                    .await(() -> core.calls.epoch(stream, id.epoch()))
                    .forEach(one -> ranges.putIfAbsent(one.id(), one.keys()));
        }
        if (ranges.containsKey(id)) return ranges.get(id);
        throw new MillraceException(
                Code.NOT_FOUND,
                "segment " + stream.nameOf(id) + " does not exist: its stream was deleted and created again");
    }

    /**
     * Visits the active segments and their descendants epoch by epoch, so each one after all its unfinished
     * predecessors. {@code visit} gets the segments reached so far, and returns whether to look up the successors.
     */
    private Set<SegmentId> descend(BiPredicate<Successor, Set<SegmentId>> visit) {
        NavigableMap<SegmentId, Successor> reached = new TreeMap<>();
        active.keySet().forEach(id -> reached.put(id, new Successor(new Segment(id, ranges.get(id)), List.of())));
        SegmentId next = reached.isEmpty() ? null : reached.firstKey();
        while (next != null) {
            SegmentId last = SegmentId.of(next.epoch(), Integer.MAX_VALUE);
            List<SegmentId> level = new ArrayList<>();
            reached.subMap(next, true, last, true).forEach((id, one) -> {
                if (visit.test(one, reached.keySet())) level.add(id);
            });
            core.loop
                    .awaitEach(level, id -> core.calls.successors(stream, id, core.controllers.normally))
                    .forEach(all ->
                            all.forEach(one -> reached.putIfAbsent(one.segment().id(), one)));
            next = reached.higherKey(last);
        }
        return reached.keySet();
    }

    /** A segment of the end is finished if no active segment leads to it. */
    private void addFinishedEnds(Map<SegmentId, Long> end) {
        NavigableMap<SegmentId, Long> ends = new TreeMap<>(end);
        descend((one, reached) -> !ends.containsKey(one.segment().id())
                        && ends.higherKey(one.segment().id()) != null)
                .forEach(ends::remove);
        addActive(ends);
    }

    private boolean fillGap(Successor one, Set<SegmentId> reached) {
        SegmentId id = one.segment().id();
        if (gaps.cover(one.segment().keys())) {
            ranges.put(id, one.segment().keys());
            for (SegmentId predecessor : one.predecessors()) {
                (reached.contains(predecessor) ? waiting.computeIfAbsent(id, same -> new TreeSet<>()) : finished)
                        .add(predecessor);
            }
        }
        return hasGaps();
    }
}
