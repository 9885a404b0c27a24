// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;
import org.slf4j.LoggerFactory;

/**
 * Reads all segments of a stream as one sequence. Events with the same key arrive in the order in which they were
 * written. One thread at a time may use it, or the call throws FAILED_PRECONDITION. Any thread may call {@link #close}.
 */
public final class EventReader implements AutoCloseable {
    private final StreamName stream;
    private final @Nullable Position until;
    private final NavigableMap<SegmentId, KeyRange> untilKeys;
    private final Map<SegmentId, Long> offsets;
    private final SegmentGraph graph;
    private final SegmentReader segments;
    private final AtomicBoolean inUse = new AtomicBoolean();
    private SegmentReader.@Nullable Events events;
    private boolean streamWasReplaced;

    EventReader(Core core, Position from, boolean checked, @Nullable Position until) {
        Positions positions = new Positions(core);
        stream = from.stream();
        this.until = until;
        // All events of a stream that was created again are unread.
        streamWasReplaced = !checked && !positions.isOfThisStream(from);
        Position start = streamWasReplaced ? core.loop.await(() -> core.calls.positionAt(stream, 0)) : from;
        offsets = new HashMap<>(start.offsets());
        List<SegmentId> first = new ArrayList<>(start.offsets().keySet());
        if (until == null) {
            untilKeys = new TreeMap<>();
        } else {
            positions.check(stream, until);
            untilKeys = positions.keysOf(until);
            Map<SegmentId, KeyRange> keys = positions.keysOf(start);
            first.removeIf(id -> !isWanted(new Segment(id, keys.get(id))));
        }
        if (!checked) warnOfGaps(core, start);
        if (until != null) warnOfGaps(core, until);
        graph = new SegmentGraph(first);
        segments = new SegmentReader(core, stream);
        begin(first);
    }

    /**
     * Returns the next event, or null after the timeout or {@link #isAtEnd at the end}.
     *
     * @throws MillraceException with the code TRUNCATED if unread events were deleted; the next call continues with the
     *     oldest remaining one. After any code but that and INTERRUPTED, the reader has failed for good
     */
    public @Nullable Event next(Duration timeout) {
        enter();
        try {
            SegmentReader.Events run = events;
            return run != null && run.hasNext() ? run.next() : await(timeout);
        } finally {
            inUse.setRelease(false);
        }
    }

    /** Returns whether {@link #next} has reached the end position, or the end of a sealed stream. */
    public boolean isAtEnd() {
        return graph.isFinished() && !streamWasReplaced;
    }

    /** Returns the position behind the last event that {@link #next} returned. A reader can continue from there. */
    public Position position() {
        enter();
        try {
            if (events != null) offsets.put(events.segment(), events.offset());
            return new Position(stream, offsets);
        } finally {
            inUse.setRelease(false);
        }
    }

    @Override
    public void close() {
        segments.close();
    }

    static MillraceException sharedError() {
        return new MillraceException(
                Code.FAILED_PRECONDITION,
                "another thread is using the reader. Give each thread a reader of its own, for example in a reader"
                        + " group");
    }

    private void warnOfGaps(Core core, Position position) {
        try {
            Frontier.find(core, stream, position.offsets(), Map.of());
        } catch (MillraceException failure) {
            if (failure.code() == Code.INTERRUPTED) throw failure;
            if (failure.code() != Code.INVALID_ARGUMENT) return;
            LoggerFactory.getLogger(EventReader.class).warn("a position lacks a segment of stream {}", stream);
        }
    }

    private void enter() {
        if (!inUse.compareAndSet(false, true)) throw sharedError();
    }

    private @Nullable Event await(Duration timeout) {
        if (streamWasReplaced) {
            streamWasReplaced = false;
            throw new MillraceException(
                    Code.TRUNCATED, "the position belongs to an earlier stream " + stream + ", which was deleted");
        }
        if (events != null) offsets.put(events.segment(), events.offset());
        events = null;
        long begin = System.nanoTime();
        while (!graph.isFinished()) {
            SegmentReader.Item item = segments.poll(timeout.minusNanos(System.nanoTime() - begin));
            if (item instanceof SegmentReader.Events run) {
                events = run;
                return run.next();
            } else if (item instanceof SegmentReader.Gap gap) {
                offsets.put(gap.segment(), gap.offset());
                throw new MillraceException(
                        Code.TRUNCATED,
                        "a truncation deleted unread events of segment " + stream.nameOf(gap.segment()));
            } else if (item instanceof SegmentReader.End end) {
                SegmentGraph.Change change = graph.end(end.segment(), end.successors(), this::isWanted);
                change.forget().forEach(offsets::remove);
                change.begin().forEach(id -> offsets.put(id, 0L));
                begin(change.begin());
            } else {
                break;
            }
        }
        return null;
    }

    private void begin(List<SegmentId> ids) {
        segments.add(ids.stream()
                .map(id -> new SegmentSpan(id, offsets.get(id), Math.max(offsets.get(id), endOf(id))))
                .toList());
    }

    /** A position may name a finished segment. The reader must reach the seal of that one, to learn its successors. */
    private long endOf(SegmentId id) {
        if (until == null || !untilKeys.containsKey(id)) return SegmentSpan.OPEN;
        return Positions.isPassed(id, untilKeys.get(id), untilKeys)
                ? SegmentSpan.OPEN
                : until.offsets().get(id);
    }

    private boolean isWanted(Segment segment) {
        return until == null
                || untilKeys.containsKey(segment.id())
                || Positions.isPassed(segment.id(), segment.keys(), untilKeys);
    }
}
