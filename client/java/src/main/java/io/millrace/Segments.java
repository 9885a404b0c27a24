// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Questions about a stream's segments, for connectors. Each call waits for its answer. */
public final class Segments {
    /** The stored bytes of a segment. A sealed segment takes no more events. */
    public record State(SegmentSpan stored, boolean sealed) {}

    /** The attribute "mr-first". */
    private static final UUID FIRST_POSITION = new UUID(0x6d722d6669727374L, 0);

    private final Core core;
    private final Positions positions;

    Segments(Core core) {
        this.core = core;
        positions = new Positions(core);
    }

    /** Returns the segments that take events now, sorted by their keys. A sealed stream has none. */
    public List<Segment> current(StreamName stream) {
        return core.loop.await(() -> core.calls.current(stream, core.controllers.normally));
    }

    /**
     * Returns the segments that took over this one's keys. There are none if it is current or ended with its stream.
     */
    public List<Successor> successors(StreamName stream, SegmentId segment) {
        return core.loop.await(() -> core.calls.successors(stream, segment, core.controllers.normally));
    }

    /**
     * Returns the stored bytes of each segment, in the given order. It omits segments that a truncation has deleted.
     */
    public List<SegmentSpan> stored(StreamName stream, Collection<SegmentId> segments) {
        return states(stream, segments).stream().map(State::stored).toList();
    }

    /** Like {@link #stored}, and also tells which segments are sealed. */
    public List<State> states(StreamName stream, Collection<SegmentId> segments) {
        return core
                .loop
                .awaitEach(
                        List.copyOf(segments),
                        id -> positions
                                .info(stream, id)
                                .thenApply(found -> found.map(info ->
                                        new State(new SegmentSpan(id, info.start(), info.length()), info.sealed()))))
                .stream()
                .flatMap(Optional::stream)
                .toList();
    }

    /**
     * Returns the offsets of a position, with segments that include the oldest unread one of every key. A merged
     * segment that still waits for a predecessor has the offset 0. Throws like {@link #check}, and INVALID_ARGUMENT
     * if the position omits some keys.
     */
    public Map<Segment, Long> at(Position position) {
        Frontier frontier = positions.frontierOf(position.stream(), position);
        Map<Segment, Long> found = new LinkedHashMap<>();
        frontier.cut()
                .forEach((id, offset) -> found.put(new Segment(id, frontier.ranges.get(id)), Math.max(0, offset)));
        return found;
    }

    /**
     * Returns the position of a connector that still has to read these segments, which share no keys, and all later
     * ones. For the other keys, it has reached {@code until}, or the end of a sealed stream. The result also names the
     * finished segments whose successors wait, and has no history.
     */
    public Position positionOf(StreamName stream, Map<SegmentId, Long> unread, @Nullable Position until) {
        Frontier frontier = Frontier.find(core, stream, unread, until == null ? Map.of() : until.offsets());
        return new Position(stream, frontier.offsets());
    }

    /**
     * Throws FAILED_PRECONDITION if a saved position does not fit its stream: the stream was deleted and created again,
     * or the position lies outside its history, beyond a segment's end or inside an event. A position before the head
     * fits, and so does one that omits some keys.
     */
    public void check(Position position) {
        positions.check(position.stream(), position);
    }

    /**
     * Returns the spans with events between two positions, oldest segment first. Reading them in this order keeps each
     * key's events in order. Throws TRUNCATED if {@code from} lies before the head.
     */
    public List<SegmentSpan> between(Position from, Position until) {
        StreamName stream = from.stream();
        // A topic's head can lie before deleted records. Nothing is missing if no partition has lost any since.
        BooleanSupplier isFresh = () ->
                !from.partitionStarts().isEmpty() && from.partitionStarts().equals(PartitionStarts.find(core, stream));
        return spans(stream, positions.cutOf(stream, from), positions.cutOf(stream, until), isFresh);
    }

    /** Returns the stored bytes behind a position, in its segments and all later ones. Each event has a header of 8. */
    public long bytesAfter(Position position) {
        return bytesBetween(position.stream(), positions.cutOf(position.stream(), position), Map.of());
    }

    long bytesBetween(StreamName stream, Map<Long, Long> from, Map<Long, Long> to) {
        return spans(stream, from, to, () -> true).stream()
                .mapToLong(span -> span.end() - span.begin())
                .sum();
    }

    /** The cleaned records of a compacted topic lie before their segment's start. */
    private CompletableFuture<SegmentSpan> withCleaned(StreamName stream, SegmentSpan span) {
        Retry retry = core.callRetry();
        String name = stream.nameOf(span.segment());
        Supplier<CompletableFuture<Long>> ask = () -> core.stores.call(
                new Locations.Key(stream, span.segment()),
                Wire.attribute(name, FIRST_POSITION),
                retry,
                StoreCalls.Wait.BRIEFLY,
                (reply, store) ->
                        StoreCalls.expect(Wire.Attribute.class, reply, store).value());
        return ControllerCalls.ifFound(retry.run("asking for segment " + name, () -> false, ask))
                .thenApply(found -> {
                    long first = found.orElse(-1L);
                    return first < 0 || first >= span.begin()
                            ? span
                            : new SegmentSpan(span.segment(), first, span.end());
                });
    }

    /**
     * An empty cut {@code to} stands for the newest segments. {@code mayLack} judges missing events only after the
     * lookup, so that it sees a truncation that overtakes the lookup.
     */
    private List<SegmentSpan> spans(
            StreamName stream, Map<Long, Long> from, Map<Long, Long> to, BooleanSupplier mayLack) {
        MessageLite request = Pb.StreamCutRange.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .putAllFrom(from)
                .putAllTo(to)
                .build();
        List<SegmentId> ids = core.loop.await(() -> core.controllers.call(
                "getSegmentsBetween",
                request,
                Pb.StreamCutRangeResponse.parser(),
                core.controllers.normally,
                reply -> reply.getSegmentsList().stream()
                        .map(Messages::id)
                        .sorted()
                        .toList()));
        List<SegmentSpan> stored = core.loop.awaitEach(
                stored(stream, ids),
                all -> all.begin()
                                <= Math.max(0, from.getOrDefault(all.segment().value(), 0L))
                        ? CompletableFuture.completedFuture(all)
                        : withCleaned(stream, all));
        boolean complete = true;
        List<SegmentSpan> spans = new ArrayList<>();
        for (SegmentSpan all : stored) {
            long begin = Math.max(0, from.getOrDefault(all.segment().value(), 0L));
            long end = to.getOrDefault(all.segment().value(), all.end());
            complete &= all.begin() <= begin;
            begin = Math.max(begin, all.begin());
            if (begin < end) spans.add(new SegmentSpan(all.segment(), begin, end));
        }
        if (complete && stored.size() == ids.size() || mayLack.getAsBoolean()) return spans;
        Set<SegmentId> gone = new HashSet<>(ids);
        stored.forEach(span -> gone.remove(span.segment()));
        List<Boolean> finished = core.loop.awaitEach(
                List.copyOf(gone),
                id -> core.calls.endedAt(stream, id, Math.max(0, from.getOrDefault(id.value(), 0L))));
        if (complete && !finished.contains(false)) return spans;
        throw new MillraceException(
                Code.TRUNCATED, "the position to begin at lies before the head of stream " + stream);
    }
}
