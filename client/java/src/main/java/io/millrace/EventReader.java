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

/**
 * Reads all segments of a stream as one sequence. Events with the same key arrive in the order in which they were
 * written. One thread at a time may use it, or the call throws FAILED_PRECONDITION. Any thread may call {@link #close}.
 */
public final class EventReader implements AutoCloseable {
    private final StreamName stream;
    private final @Nullable Position until;
    private final NavigableMap<SegmentId, KeyRange> untilKeys;
    private final Map<SegmentId, Long> offsets;
    private final List<Long> partitionStarts;
    private final SegmentGraph graph;
    private final SegmentReader segments;
    private final AtomicBoolean inUse = new AtomicBoolean();
    private SegmentReader.@Nullable Events events;
    private boolean streamWasReplaced;
    private int history;
    private @Nullable MillraceException misfit;

    EventReader(Core core, Position from, boolean checked, @Nullable Position until) {
        Positions positions = new Positions(core);
        stream = from.stream();
        this.until = until;
        history = checked ? from.history() : positions.histories(stream).current();
        // All events of a stream that was created again are unread.
        streamWasReplaced = !checked && !positions.isOfThisStream(from);
        Position start = streamWasReplaced ? core.loop.await(() -> core.calls.positionAt(stream, 0)) : from;
        partitionStarts = streamWasReplaced ? PartitionStarts.find(core, stream) : from.partitionStarts();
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
        if (!checked && !streamWasReplaced) positions.checkComplete(start);
        if (until != null) positions.checkComplete(until);
        graph = new SegmentGraph(first);
        segments = new SegmentReader(core, stream);
        segments.beganAt(partitionStarts);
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
            return new Position(stream, offsets, history, partitionStarts);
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

    /** One segment has gone on in a new history, so the position must fit that in all of them. */
    private void followHistory() {
        if (segments.history() == 0 || segments.history() == history) return;
        try {
            history = segments.histories()
                    .follow(new Position(stream, offsets, history))
                    .history();
        } catch (MillraceException failure) {
            misfit = failure;
            throw failure;
        }
    }

    private void enter() {
        if (!inUse.compareAndSet(false, true)) throw sharedError();
    }

    private @Nullable Event await(Duration timeout) {
        if (misfit != null) throw misfit;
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
            if (item != null) followHistory();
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
        List<SegmentSpan> spans = ids.stream()
                .map(id -> new SegmentSpan(id, offsets.get(id), Math.max(offsets.get(id), endOf(id))))
                .toList();
        segments.add(spans, span -> history);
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
