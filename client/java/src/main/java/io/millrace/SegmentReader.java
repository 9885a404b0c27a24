// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.ToIntFunction;
import org.jspecify.annotations.Nullable;

/**
 * Reads any number of a stream's segments on one thread, for connectors. Each segment's items come in order. The caller
 * decides which segments to read and when; {@link SegmentGraph} has the rule that keeps a key's events in order.
 *
 * <p>One thread at a time may use it, but any thread may call {@link #wakeUp} and {@link #close}.
 */
public final class SegmentReader implements AutoCloseable {
    private static final int READ_BYTES_MIN = 4096;
    /** The read of a removed segment may wait for ever, here and in the store, unless its connection ends. */
    static final int ABANDONED_READS_MAX = 1000;

    /** What a reader found next in one segment. */
    public sealed interface Item {
        /** Returns the segment. */
        SegmentId segment();
    }

    /** At least one event, in the segment's order. */
    public static final class Events implements Item, Iterator<Event> {
        private final StreamName stream;
        private final SegmentId segment;
        private final byte[] bytes;
        private final int length;
        private int at;
        private long offset;

        Events(StreamName stream, SegmentId segment, long begin, EventCutter.Run run) {
            this.stream = stream;
            this.segment = segment;
            offset = begin;
            bytes = run.bytes();
            length = run.length();
        }

        @Override
        public SegmentId segment() {
            return segment;
        }

        /** Returns the offset behind the events that {@link #next} has returned. */
        public long offset() {
            return offset;
        }

        @Override
        public boolean hasNext() {
            return at < length;
        }

        @Override
        public Event next() {
            if (!hasNext()) throw new NoSuchElementException();
            for (; SparseRun.isGap(bytes, at); at += SparseRun.GAP_BYTES) offset += SparseRun.gapAt(bytes, at);
            int end = at + EventCutter.frameSizeAt(bytes, at);
            Event event = Block.intAt(bytes, at) == RecordFrames.TYPE
                    ? new Event(RecordFrames.decode(bytes, at), stream, segment, offset)
                    : new Event(Arrays.copyOfRange(bytes, at + Event.HEADER_BYTES, end), stream, segment, offset);
            at = end;
            offset = event.nextOffset();
            return event;
        }
    }

    /** A truncation has deleted unread events. Reading continues at {@code offset}, or the segment ends. */
    public record Gap(SegmentId segment, long offset) implements Item {}

    /** The segment's last item. There are no successors at the end of a bounded span, or of a sealed stream. */
    public record End(SegmentId segment, List<Successor> successors) implements Item {}

    private record Arrival(
            SegmentFetcher from, Item item, @Nullable Histories histories) {}

    private final Core core;
    private final StreamName stream;
    /** Not shared, because only the end of its connection cancels a waiting read. */
    private final StoreCalls stores;

    private final AtomicBoolean connected = new AtomicBoolean();
    private final Runnable closeWithClient = () -> stop(Loop.closedError());
    private final Map<SegmentId, SegmentFetcher> fetchers = new HashMap<>();
    /** At most one for each segment, because a fetcher continues only after poll() has taken its item. */
    private final Queue<Arrival> arrivals = new ArrayDeque<>();

    private volatile List<Long> partitionStarts = List.of();
    private Runnable listener = () -> {};
    private @Nullable MillraceException failure;
    private boolean woken;
    private int abandonedReads;
    private Histories polled = Histories.NONE;

    /** Only the client's thread uses these two. All fetchers share the answer. */
    private @Nullable CompletableFuture<Histories> asked;

    private long askedAfter;

    SegmentReader(Core core, StreamName stream) {
        this.core = core;
        this.stream = stream;
        stores = new StoreCalls(core);
        core.register(closeWithClient);
    }

    /**
     * Begins to read these spans, whose offsets must lie between events. Add many at once, so that they share the
     * memory.
     */
    public synchronized void add(Collection<SegmentSpan> spans) {
        add(spans, span -> 0);
    }

    /**
     * Like {@link #add(Collection)}, for spans whose offsets belong to a {@link Position#history}. The reader fails
     * with FAILED_PRECONDITION before it reads a span that lies behind lost events.
     */
    public synchronized void add(Collection<SegmentSpan> spans, ToIntFunction<SegmentSpan> historyOf) {
        Map<SegmentId, SegmentFetcher> added = new LinkedHashMap<>();
        for (SegmentSpan span : spans) {
            SegmentFetcher fetcher = new SegmentFetcher(core, stores, connected, stream, span, () -> partitionStarts);
            fetcher.follow(historyOf.applyAsInt(span), this::historiesAfter);
            if (added.put(span.segment(), fetcher) != null || fetchers.containsKey(span.segment())) {
                throw MillraceException.invalid("the reader has segment " + span.segment() + " already");
            }
        }
        if (failure != null) return;
        fetchers.putAll(added);
        added.values().forEach(this::fetch);
    }

    /**
     * Takes the {@link Position#partitionStarts} of the position at which the caller began. Call it before
     * {@link #add}, or a topic can have a {@link Gap} for records that were gone by then.
     */
    public void beganAt(List<Long> starts) {
        partitionStarts = List.copyOf(starts);
    }

    /** Stops reading a segment, and drops what the reader has fetched of it. To pause a segment, add it again later. */
    public synchronized void remove(SegmentId segment) {
        SegmentFetcher fetcher = fetchers.remove(segment);
        if (fetcher == null) return;
        fetcher.stopped = true;
        if (arrivals.removeIf(arrival -> arrival.from == fetcher) || ++abandonedReads < ABANDONED_READS_MAX) return;
        abandonedReads = 0;
        core.loop.execute(() -> stores.links.shutAll(link -> link.error("lost a connection that the client retired")));
    }

    /**
     * Returns the next item, or null after the timeout or a {@link #wakeUp}.
     *
     * @throws MillraceException if the reader has failed for good, for example because the stream was deleted
     */
    public synchronized @Nullable Item poll(Duration timeout) {
        long begin = System.nanoTime();
        while (arrivals.isEmpty()) {
            if (failure != null) throw failure.withEffect(false);
            long left = TimeUnit.NANOSECONDS.convert(timeout.isNegative() ? Duration.ZERO : timeout)
                    - (System.nanoTime() - begin);
            if (woken || left <= 0) {
                woken = false;
                return null;
            }
            core.loop.checkMayBlock();
            try {
                TimeUnit.NANOSECONDS.timedWait(this, left);
            } catch (InterruptedException interrupt) {
                throw Loop.interrupted();
            }
        }
        Arrival next = arrivals.remove();
        polled = next.histories == null ? Histories.NONE : next.histories;
        if (next.item instanceof End) {
            fetchers.remove(next.item.segment());
        } else if (failure == null) {
            fetch(next.from);
        }
        return next.item;
    }

    /** Returns the {@link Position#history} of the item that {@link #poll} has returned last, or 0 if it is unknown. */
    public int history() {
        return histories().current();
    }

    synchronized Histories histories() {
        return polled;
    }

    /**
     * Calls the listener after each new item, and after a failure, for a caller that polls without waiting. The
     * listener usually runs on the client's thread, and must not block.
     */
    public synchronized void onArrival(Runnable listener) {
        this.listener = listener;
    }

    /** Makes the waiting poll return null, or else the next one that would wait. */
    public synchronized void wakeUp() {
        woken = true;
        notifyAll();
    }

    @Override
    public synchronized void close() {
        arrivals.clear();
        stop(new MillraceException(Code.CLOSED, "the reader is closed"));
    }

    /** Half of the memory is for the items that arrive, and half for those that the caller still works on. */
    static int readBytes(Core core, int segments) {
        return (int) Math.max(READ_BYTES_MIN, core.options.readerMemory / 2 / segments);
    }

    private CompletableFuture<Histories> historiesAfter(long linksEnded) {
        if (asked == null || askedAfter < linksEnded || asked.isCompletedExceptionally()) {
            asked = core.calls.histories(stream, core.controllers.briefly);
            askedAfter = linksEnded;
        }
        return asked;
    }

    private void fetch(SegmentFetcher fetcher) {
        int bytes = readBytes(core, fetchers.size());
        core.loop.execute(() -> fetcher.fetch(bytes, item -> arrive(fetcher, item), error -> fail(fetcher, error)));
    }

    private synchronized void arrive(SegmentFetcher from, Item item) {
        if (from.stopped) return;
        arrivals.add(new Arrival(from, item, from.histories));
        notifyAll();
        listener.run();
    }

    private synchronized void fail(SegmentFetcher from, Throwable error) {
        if (!from.stopped) stop(MillraceException.of(error));
    }

    private synchronized void stop(MillraceException why) {
        if (failure != null) return;
        failure = why;
        fetchers.values().forEach(fetcher -> fetcher.stopped = true);
        core.unregister(closeWithClient);
        core.loop.execute(stores.links::close);
        notifyAll();
        listener.run();
    }
}
