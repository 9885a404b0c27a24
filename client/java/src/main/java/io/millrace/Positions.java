// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;

/** Checks saved positions against the servers, and turns them into the controller's cuts. Its methods block. */
final class Positions {
    /** Within this distance of a segment's start, the check walks all events before the position. */
    private static final int NEAR_BYTES = 64 << 10;
    /** Further in, it looks at the bytes behind the position. Payload bytes rarely look like a chain of headers. */
    private static final int PROBE_BYTES = 16 << 10;

    private static final String CAUSE =
            ". The server was restored from an older copy, or the position comes from another server";

    private final Core core;

    Positions(Core core) {
        this.core = core;
    }

    static void checkEnd(String segment, long offset, Wire.Info info) {
        if (offset <= info.length()) return;
        throw misfit(
                "lies at offset " + offset + " of segment " + segment + ", which ends at " + info.length() + CAUSE);
    }

    /** A reader has finished a segment if it has begun a younger one with some of the same keys. */
    static boolean isPassed(SegmentId segment, KeyRange keys, NavigableMap<SegmentId, KeyRange> named) {
        return named.tailMap(SegmentId.of(segment.epoch(), Integer.MAX_VALUE), false).values().stream()
                .anyMatch(keys::overlaps);
    }

    /** The result is empty if no store has the segment. */
    CompletableFuture<Optional<Wire.Info>> info(StreamName stream, SegmentId segment) {
        Retry retry = core.callRetry();
        return ControllerCalls.ifFound(retry.run(
                "asking for segment " + stream.nameOf(segment),
                () -> false,
                () -> core.stores.info(new Locations.Key(stream, segment), retry)));
    }

    /** Throws unless the position is a place in this very stream. It may lie before the head. */
    void check(StreamName stream, Position position) {
        if (!position.stream().equals(stream)) {
            throw MillraceException.invalid(
                    "the position belongs to stream " + position.stream() + ", not to " + stream);
        }
        if (!isOfThisStream(position)) throw misfit("belongs to an earlier stream " + stream + ", which was deleted");
    }

    Histories histories(StreamName stream) {
        return core.loop.await(() -> core.calls.histories(stream, core.controllers.normally));
    }

    /** Throws INVALID_ARGUMENT, with the text that would work, if the position omits some keys. */
    void checkComplete(Position position) {
        StreamName stream = position.stream();
        Map<SegmentId, Long> whole;
        try {
            whole = Frontier.complete(core, stream, position.offsets(), Map.of());
        } catch (MillraceException failure) {
            // The server has dropped the position's epochs, so it lies before the head, and a reader reports that.
            if (failure.code() == Code.NOT_FOUND) return;
            if (failure.code() != Code.INVALID_ARGUMENT) throw failure;
            Position tail = new Streams(core, new Segments(core)).tail(stream);
            whole = Frontier.complete(core, stream, position.offsets(), tail.offsets());
        }
        if (whole.size() == position.offsets().size()) return;
        throw MillraceException.invalid("the position does not cover all keys of stream " + stream
                + ". If it should lie behind all present events of the other keys, use "
                + new Position(stream, whole, position.history()));
    }

    /** For a stored position in which an omission means "read". It stays as it is if it does not fit its stream. */
    Position completeStored(Position position, Map<SegmentId, Long> until) {
        try {
            StreamName stream = position.stream();
            return new Position(
                    stream,
                    Frontier.complete(core, stream, position.offsets(), until),
                    position.history(),
                    position.partitionStarts());
        } catch (MillraceException failure) {
            if (GroupCalls.isAboutTheStream(failure) || failure.code() == Code.PERMISSION_DENIED) return position;
            throw failure;
        }
    }

    /** Returns false for a position of a deleted stream with the same name. Throws for one that fits no stream. */
    boolean isOfThisStream(Position position) {
        StreamName stream = position.stream();
        Histories histories = histories(stream);
        List<SegmentId> ids = List.copyOf(position.offsets().keySet());
        try {
            histories.follow(position);
        } catch (MillraceException misfit) {
            if (ids.get(0).number() < firstNumberOf(stream)) return false;
            throw misfit;
        }
        List<Boolean> exists = core.loop.awaitEach(
                ids, id -> checkPlace(stream, id, position.offsets().get(id)));
        List<SegmentId> gone = IntStream.range(0, ids.size())
                .filter(i -> !exists.get(i))
                .mapToObj(ids::get)
                .toList();
        if (gone.isEmpty()) return true;
        int firstNumber = firstNumberOf(stream);
        if (gone.stream().anyMatch(id -> id.number() < firstNumber)) return false;
        // The controller remembers truncated segments.
        core.loop.awaitEach(
                gone,
                id -> ControllerCalls.ifFound(core.calls.successors(stream, id, core.controllers.normally))
                        .thenApply(found -> found.orElseThrow(() -> unknownSegment(stream, id))));
        return true;
    }

    /** A stream that is created again continues the segment numbers of the earlier one. */
    private int firstNumberOf(StreamName stream) {
        return core.loop.await(() -> ControllerCalls.ifFound(core.calls.epoch(stream, 0))).orElse(List.of()).stream()
                .mapToInt(segment -> segment.id().number())
                .min()
                .orElse(0);
    }

    NavigableMap<SegmentId, KeyRange> keysOf(Position position) {
        StreamName stream = position.stream();
        NavigableMap<SegmentId, KeyRange> keys = new TreeMap<>();
        for (int epoch : position.offsets().keySet().stream()
                .map(SegmentId::epoch)
                .distinct()
                .toList()) {
            for (Segment segment : core.loop.await(() -> core.calls.epoch(stream, epoch))) {
                if (position.offsets().containsKey(segment.id())) keys.put(segment.id(), segment.keys());
            }
        }
        for (SegmentId id : position.offsets().keySet()) {
            if (!keys.containsKey(id)) throw unknownSegment(stream, id);
        }
        return keys;
    }

    /** Checks an application's position, and finds the segments that it is reading or waiting for. */
    Frontier frontierOf(StreamName stream, Position position) {
        check(stream, position);
        checkComplete(position);
        try {
            return Frontier.find(core, stream, position.offsets(), Map.of());
        } catch (MillraceException failure) {
            if (failure.code() != Code.NOT_FOUND) throw failure;
            throw misfit("names a segment that stream " + stream + " does not have" + CAUSE);
        }
    }

    /** Returns the controller's form of a position. */
    Map<Long, Long> cutOf(StreamName stream, Position position) {
        Map<Long, Long> cut = new HashMap<>();
        frontierOf(stream, position).cut().forEach((id, offset) -> cut.put(id.value(), offset));
        return cut;
    }

    /** Returns whether the segment exists. */
    private CompletableFuture<Boolean> checkPlace(StreamName stream, SegmentId segment, long offset) {
        String name = stream.nameOf(segment);
        return info(stream, segment).thenCompose(found -> {
            if (found.isEmpty()) return CompletableFuture.completedFuture(false);
            Wire.Info info = found.get();
            checkEnd(name, offset, info);
            if (offset <= info.start() || offset == info.length()) return CompletableFuture.completedFuture(true);
            long from = offset - info.start() <= NEAR_BYTES ? info.start() : offset;
            return checkBoundary(stream, segment, from, offset, info.length());
        });
    }

    /** Walks the events from {@code from}. If those bytes are gone, it judges by the bytes after the position. */
    private CompletableFuture<Boolean> checkBoundary(
            StreamName stream, SegmentId segment, long from, long offset, long end) {
        long to = Math.min(offset + (from == offset ? PROBE_BYTES : Event.HEADER_BYTES), end);
        return read(stream, segment, from, (int) (to - from)).thenCompose(bytes -> {
            if (bytes.length == 0 && from < offset) return checkBoundary(stream, segment, offset, offset, end);
            if (hasBoundary(bytes, offset - from, end - from)) return CompletableFuture.completedFuture(true);
            throw misfit("lies inside an event, at offset " + offset + " of segment " + stream.nameOf(segment) + CAUSE);
        });
    }

    /** Returns whether the bytes are events up to a segment's end at {@code end}, none of which spans {@code place}. */
    static boolean hasBoundary(byte[] bytes, long place, long end) {
        long at = 0;
        while (at + Event.HEADER_BYTES <= bytes.length) {
            int size = EventCutter.sizeAt(bytes, (int) at);
            if (size < 0 || at + size > end || at < place && at + size > place) return false;
            at += size;
        }
        return at == end || end - at >= Event.HEADER_BYTES;
    }

    /** Returns no bytes if a truncation has just removed them, or if long-term storage has lost them. */
    private CompletableFuture<byte[]> read(StreamName stream, SegmentId segment, long offset, int length) {
        Retry retry = core.callRetry();
        String name = stream.nameOf(segment);
        return retry.run(
                "reading segment " + name,
                () -> false,
                () -> core.stores.call(
                        new Locations.Key(stream, segment),
                        Wire.read(name, offset, length),
                        retry,
                        StoreCalls.Wait.BRIEFLY,
                        (reply, store) -> {
                            if (reply instanceof Wire.Refusal no
                                    && (no.why() == Wire.Why.TRUNCATED
                                            || no.why() == Wire.Why.NO_SEGMENT
                                            || no.text().startsWith("corrupt data")
                                            || no.text().startsWith("truncated")
                                            || no.text().startsWith("not found"))) {
                                return new byte[0];
                            }
                            byte[] bytes = StoreCalls.expect(Wire.Read.class, reply, store)
                                    .data();
                            if (bytes.length == 0) {
                                throw MillraceException.moving(
                                        "segment store " + store + " cannot read these bytes now");
                            }
                            return bytes;
                        }));
    }

    private static MillraceException unknownSegment(StreamName stream, SegmentId id) {
        return misfit("names segment " + stream.nameOf(id) + ", which the stream never had" + CAUSE);
    }

    private static MillraceException misfit(String fact) {
        return new MillraceException(Code.FAILED_PRECONDITION, "the position " + fact);
    }
}
