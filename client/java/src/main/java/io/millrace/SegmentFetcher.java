// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.LongFunction;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** Reads one span of a segment in order, and retries until its store answers. */
final class SegmentFetcher {
    private static final int READ_BYTES_MAX = 1 << 20;
    /** A store that is shutting down answers waiting reads without bytes. */
    private static final long EMPTY_REPLY_PAUSE_NANOS = 10_000_000;

    final SegmentSpan span;
    /** Any thread may set this. */
    volatile boolean stopped;

    private final Supplier<List<Long>> partitionStarts;
    private final Core core;
    private final StoreCalls stores;
    private final Locations.Key key;
    private final String name;
    private final Retry retry;
    private EventCutter cutter = new EventCutter();
    /** The next byte to ask for. */
    private long offset;

    /** The store has called this offset truncated, but may serve a sparse read. */
    private long refusedAt = -1;

    private boolean sparse;
    private boolean ended;
    private boolean gone;
    private long linksEnded;
    private boolean storeWasAway;

    /** The histories to whose current one the bytes belong. Null until the first check, or without {@link #follow}. */
    @Nullable
    Histories histories;

    private @Nullable LongFunction<CompletableFuture<Histories>> historiesAfter;
    private int history;

    /** Any thread. */
    SegmentFetcher(
            Core core,
            StoreCalls stores,
            AtomicBoolean connected,
            StreamName stream,
            SegmentSpan span,
            Supplier<List<Long>> partitionStarts) {
        this.partitionStarts = partitionStarts;
        this.core = core;
        this.stores = stores;
        this.span = span;
        key = new Locations.Key(stream, span.segment());
        name = stream.nameOf(span.segment());
        retry = core.segmentRetry(connected);
        offset = span.begin();
    }

    /**
     * Before the first fetch: the span belongs to this history, and must fit the stream now and after each outage. The
     * function returns the stream's histories from a time after so many connections had ended.
     */
    void follow(int spansHistory, LongFunction<CompletableFuture<Histories>> after) {
        history = spansHistory;
        historiesAfter = after;
    }

    /** Before the first fetch: the segment is known to be sealed and read, so only its successors are missing. */
    void skipToEnd() {
        ended = true;
    }

    /** Fetches the next item, however long that takes. One call at a time. Every error is final. */
    void fetch(int bytes, Consumer<SegmentReader.Item> deliver, Consumer<Throwable> fail) {
        step(bytes).whenComplete((item, failure) -> {
            if (failure != null) {
                fail.accept(failure);
            } else if (item.isPresent()) {
                deliver.accept(item.get());
            } else {
                fetch(bytes, deliver, fail);
            }
        });
    }

    private CompletableFuture<Optional<SegmentReader.Item>> step(int bytes) {
        boolean atEnd = offset >= span.end();
        if (cutter.isDamaged() || (ended || atEnd) && cutter.pendingBytes() > 0) {
            return CompletableFuture.failedFuture(new MillraceException(
                    Code.CORRUPT,
                    "segment " + name + (cutter.isDamaged() ? " has no event" : " has only part of an event")
                            + " at offset " + (offset - cutter.pendingPositions())
                            + ": this is a byte stream, or the position does not fit the stream, as after a restore. "
                            + "Read a byte stream as bytes; otherwise start again at the head"));
        }
        if (atEnd) {
            return CompletableFuture.completedFuture(Optional.of(new SegmentReader.End(span.segment(), List.of())));
        }
        if (ended) {
            return core.successors(key.stream(), span.segment(), () -> stopped)
                    .thenApply(successors -> Optional.of(new SegmentReader.End(span.segment(), successors)));
        }
        if (gone) return explainGone();
        // The rest of an event must come into memory anyway, however small this segment's share is.
        int length =
                (int) Math.min(Math.min(Math.max(bytes, cutter.missingBytes()), READ_BYTES_MAX), span.end() - offset);
        return retry.run(
                        "reading segment " + name,
                        () -> stopped,
                        () -> checkLength()
                                .thenCompose(nothing -> stores.call(
                                        key,
                                        Wire.readRecords(name, offset, length, sparse),
                                        retry,
                                        StoreCalls.Wait.FOR_EVENTS,
                                        (reply, store) -> take(reply, store, length)))
                                .whenComplete((item, failure) -> storeWasAway |= failure != null))
                .thenCompose(item -> item);
    }

    /**
     * A store that was away may have been restored from a backup. A read beyond the end would wait until the segment
     * has grown, and then begin inside an event.
     */
    private CompletableFuture<Void> checkLength() {
        storeWasAway |= linksEnded != stores.links.ended();
        linksEnded = stores.links.ended();
        if (storeWasAway) return checkPlace();
        // A missing segment explains a misfit better.
        return histories != null
                ? CompletableFuture.completedFuture(null)
                : checkHistory().exceptionallyCompose(misfit -> checkPlace());
    }

    private CompletableFuture<Void> checkPlace() {
        // Once the store has answered, the controller is no longer that of the time before a restore.
        return ControllerCalls.ifFound(stores.info(key, retry))
                .thenCompose(info -> {
                    if (info.isEmpty()) return CompletableFuture.<Void>completedFuture(null);
                    Positions.checkEnd(name, offset, info.get());
                    return checkHistory();
                })
                .thenRun(() -> storeWasAway = false);
    }

    private CompletableFuture<Void> checkHistory() {
        if (historiesAfter == null) return CompletableFuture.completedFuture(null);
        return historiesAfter.apply(linksEnded).thenAccept(now -> {
            now.check("the reader's place", key.stream(), Map.of(span.segment(), offset), history);
            histories = now;
            if (now.current() != 0) history = now.current();
        });
    }

    private CompletableFuture<Optional<SegmentReader.Item>> take(Wire.Reply reply, Endpoint store, int asked) {
        SegmentReader.Item item = null;
        Wire.Refusal refusal = reply instanceof Wire.Refusal refused ? refused : null;
        if (refusal != null && refusal.why() == Wire.Why.SEALED) {
            ended = true;
        } else if (refusal != null && refusal.why() == Wire.Why.NO_SEGMENT) {
            gone = true;
        } else if (refusal != null && refusal.why() == Wire.Why.TRUNCATED) {
            if (refusal.number() <= offset) throw Wire.malformed("a truncation that lies before the read");
            // A cleaning may have taken the records, also the one of which the reader has a part.
            boolean asksAgain = !sparse && refusedAt != offset;
            refusedAt = offset;
            offset = asksAgain ? offset - cutter.pendingPositions() : refusal.number();
            cutter = new EventCutter();
            sparse = true;
            if (!asksAgain && !PartitionStarts.cover(partitionStarts.get(), refusal.text())) {
                item = new SegmentReader.Gap(span.segment(), offset);
            }
        } else if (sparse
                && reply instanceof Wire.Read read
                && read.offset() == offset
                && SparseRun.isGap(read.data(), 0)) {
            SparseRun run = SparseRun.of(read.data(), span.end() - offset);
            if (run.bytes() > 0) {
                item = new SegmentReader.Events(
                        key.stream(), span.segment(), offset, new EventCutter.Run(read.data(), run.bytes(), 0));
            }
            offset += run.positions();
        } else {
            Wire.Read read = StoreCalls.expect(Wire.Read.class, reply, store);
            if (read.offset() != offset) throw Wire.malformed("other bytes than were asked for");
            if (read.data().length == 0 && !read.ended()) {
                return core.loop.pause(EMPTY_REPLY_PAUSE_NANOS).thenApply(over -> Optional.empty());
            }
            sparse = false;
            long begin = offset - cutter.pendingPositions();
            EventCutter.Run run = cutter.feed(read.data());
            long next = begin + run.positions() + cutter.pendingPositions();
            if (next - offset > asked) {
                // The cutter has taken the bytes, so the next attempt starts again with the incomplete event.
                cutter = new EventCutter();
                offset = begin;
                throw Wire.malformed("other bytes than were asked for");
            }
            offset = next;
            ended = read.ended();
            if (run.length() > 0) item = new SegmentReader.Events(key.stream(), span.segment(), begin, run);
        }
        retry.worked();
        return CompletableFuture.completedFuture(Optional.ofNullable(item));
    }

    /** A missing segment with successors was truncated as a whole. One without belongs to a deleted stream. */
    private CompletableFuture<Optional<SegmentReader.Item>> explainGone() {
        return ControllerCalls.ifFound(core.successors(key.stream(), span.segment(), () -> stopped))
                .thenCompose(successors -> {
                    if (successors.orElse(List.of()).isEmpty()) {
                        throw new MillraceException(
                                Code.NOT_FOUND,
                                "segment " + name + " is gone: its stream was deleted, and perhaps created again");
                    }
                    offset -= cutter.pendingPositions();
                    cutter = new EventCutter();
                    return retry.run(
                            "asking for the end of " + name,
                            () -> stopped,
                            () -> core.calls.endedAt(key.stream(), span.segment(), offset));
                })
                .thenApply(missedNothing -> {
                    ended = true;
                    if (missedNothing) return Optional.empty();
                    return Optional.of(new SegmentReader.Gap(span.segment(), offset));
                });
    }
}
