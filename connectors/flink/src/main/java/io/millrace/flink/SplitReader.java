// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.Event;
import io.millrace.EventRecord;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.Position;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.SegmentReader;
import io.millrace.SegmentSpan;
import io.millrace.Segments;
import io.millrace.StreamName;
import io.millrace.Successor;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceEvent;
import org.apache.flink.api.connector.source.SourceOutput;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.metrics.Counter;
import org.apache.flink.util.Collector;
import org.apache.flink.util.FlinkRuntimeException;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Reads the splits of one subtask. The client's thread fetches the events, and the task's thread takes them without
 * waiting. Calls that wait for the server run in the background, and hand their results over as mail.
 */
final class SplitReader<T> implements SourceReader<T, Split> {
    private static final Logger LOG = LoggerFactory.getLogger(SplitReader.class);
    private static final long TICK_MS = 1000;
    /** Flink emits watermarks every 200 ms by default. */
    private static final long FLOWING_AFTER_NANOS = 500_000_000;

    private final class Reading implements Collector<T> {
        final Split split;
        long offset;
        int history;
        volatile long length;
        /** The first length that the segment had while it was the stream's tail, or -1. */
        volatile long tail = -1;

        long timestamp;
        long firstEventsAt;
        boolean ended;
        Messages.Milestone reported = Messages.Milestone.NONE;

        @Nullable
        SourceOutput<T> output;

        Reading(Split split) {
            this.split = split;
            offset = split.offset();
            history = split.history();
        }

        SegmentSpan unread() {
            return new SegmentSpan(split.segment(), offset, split.end());
        }

        Messages.Milestone milestone() {
            boolean atTail = tail >= 0 && offset >= Math.min(tail, split.end());
            if (output == null) return atTail ? Messages.Milestone.QUIET : Messages.Milestone.NONE;
            if (System.nanoTime() - firstEventsAt <= FLOWING_AFTER_NANOS) return Messages.Milestone.NONE;
            return atTail ? Messages.Milestone.CAUGHT_UP : Messages.Milestone.FLOWING;
        }

        @Override
        public void collect(T record) {
            if (timestamp == EventRecord.NO_TIMESTAMP) {
                output.collect(record);
            } else {
                output.collect(record, timestamp);
            }
        }

        @Override
        public void close() {}
    }

    private final SourceReaderContext context;
    private final Settings settings;
    private final Decoder<T> decoder;
    private final StreamName stream;
    private final MillraceClient client;
    private final SegmentReader segments;
    private final ScheduledExecutorService background;
    private final Counter recordsIn;
    private final Counter bytesIn;

    private final Map<Long, Reading> reading = new ConcurrentHashMap<>();
    private final List<Split> restored = new ArrayList<>();
    private final Map<Long, Split> finished = new HashMap<>();
    private final List<Split> unreported = new ArrayList<>();
    private final Set<String> paused = new HashSet<>();
    private final SplitWatermarks watermarks = new SplitWatermarks();
    private final HandOver handOver = new HandOver();

    private final Queue<Runnable> mail = new ConcurrentLinkedQueue<>();
    private volatile boolean hasNews = true;
    private CompletableFuture<Void> available = new CompletableFuture<>();
    private boolean drained;

    private SegmentReader.@Nullable Events batch;
    private Reading batchOf;
    private long frozenAt;
    private boolean greeted;
    private boolean welcomed;
    private boolean noMoreSplits;
    private long completed;
    private volatile boolean tickIsDue;
    private volatile Messages.Unassigned unassigned = new Messages.Unassigned(0, 0);

    SplitReader(SourceReaderContext context, Settings settings, Decoder<T> decoder) {
        this.context = context;
        this.settings = settings;
        this.decoder = decoder;
        stream = settings.stream();
        client = settings.connect();
        segments = client.segmentReader(stream);
        segments.onArrival(this::wake);
        // The second thread serves the end of a segment while a measurement waits for a dead node.
        background = Executors.newScheduledThreadPool(2, work -> {
            Thread thread = new Thread(work, "millrace-source-" + context.getIndexOfSubtask());
            thread.setDaemon(true);
            return thread;
        });
        recordsIn = context.metricGroup().getIOMetricGroup().getNumRecordsInCounter();
        bytesIn = context.metricGroup().getIOMetricGroup().getNumBytesInCounter();
        context.metricGroup().setPendingBytesGauge(this::pendingBytes);
        context.metricGroup().setPendingRecordsGauge(this::pendingRecords);
    }

    @Override
    public void start() {
        background.scheduleWithFixedDelay(this::measure, TICK_MS, TICK_MS, TimeUnit.MILLISECONDS);
    }

    @Override
    public void addSplits(List<Split> splits) {
        splits.forEach(split -> watermarks.open(split.id()));
        if (!greeted) {
            restored.addAll(splits);
            return;
        }
        splits.forEach(split -> reading.put(split.id(), new Reading(split)));
        fetch(splits.stream().map(split -> reading.get(split.id())).toList());
        if (!paused.isEmpty()) context.sendSourceEventToCoordinator(new Messages.Paused());
        Map<SegmentId, Long> saved = splits.stream()
                .filter(split -> split.offset() > 0)
                .collect(Collectors.toMap(Split::segment, Split::offset));
        if (!saved.isEmpty()) background.execute(() -> check(new Position(stream, saved)));
    }

    @Override
    public InputStatus pollNext(ReaderOutput<T> output) throws IOException {
        if (hasNews) attend(output);
        drained = false;
        if (batch != null) {
            emit(batch.next());
            return InputStatus.MORE_AVAILABLE;
        }
        SegmentReader.Item item = segments.poll(Duration.ZERO);
        if (item != null) {
            take(item, reading.get(item.segment().value()), output);
            return InputStatus.MORE_AVAILABLE;
        }
        drained = true;
        return noMoreSplits && reading.isEmpty() ? InputStatus.END_OF_INPUT : InputStatus.NOTHING_AVAILABLE;
    }

    private void emit(Event event) throws IOException {
        if (!batch.hasNext()) batch = null;
        // Watermark alignment may pause the split from within the decoder's call.
        batchOf.offset = event.nextOffset();
        batchOf.timestamp = event.timestamp();
        recordsIn.inc();
        bytesIn.inc(event.nextOffset() - event.offset());
        try {
            decoder.decode(event, batchOf);
        } catch (IOException failure) {
            context.metricGroup().getNumRecordsInErrorsCounter().inc();
            String place = stream + ":" + event.segment() + "@" + event.offset();
            throw new IOException("cannot decode the event at " + place, failure);
        }
    }

    private void take(SegmentReader.Item item, Reading from, ReaderOutput<T> output) throws IOException {
        if (segments.history() != 0) from.history = segments.history();
        if (item instanceof SegmentReader.Events events) {
            if (from.output == null) {
                from.output = output.createOutputForSplit(from.split.splitId());
                from.firstEventsAt = System.nanoTime();
            }
            batch = events;
            batchOf = from;
        } else if (item instanceof SegmentReader.Gap gap) {
            String fact = "a truncation of stream " + stream + " has deleted segment " + gap.segment()
                    + (gap.offset() > from.offset ? " up to offset " + gap.offset() : "")
                    + ", which the job has read only up to offset " + from.offset;
            if (!settings.get(MillraceOptions.SKIP_TRUNCATED)) {
                throw new IOException(fact + ". To go on without those events, set 'scan.skip-truncated' to true");
            }
            LOG.warn("Skipping events: {}", fact);
            from.offset = Math.min(gap.offset(), from.split.end());
        } else if (item instanceof SegmentReader.End end) {
            from.ended = true;
            int history = from.history;
            background.execute(() -> {
                List<Split> successors = describe(end.successors(), history);
                post(() -> finish(from, successors));
            });
        }
    }

    private void finish(Reading from, List<Split> successors) {
        Split split = from.split.at(from.offset, from.history).finish(successors);
        reading.remove(split.id());
        paused.remove(split.splitId());
        finished.put(split.id(), split);
        unreported.add(split);
        watermarks.hold(split.id());
    }

    private void attend(ReaderOutput<T> output) {
        hasNews = false;
        for (Runnable letter = mail.poll(); letter != null; letter = mail.poll()) letter.run();
        if (!unreported.isEmpty()) context.sendSourceEventToCoordinator(new Messages.Finished(List.copyOf(unreported)));
        unreported.clear();
        advanceHandOver(output);
        if (completed > 0) context.sendSourceEventToCoordinator(new Messages.Completed(completed));
        completed = 0;
        if (welcomed) watermarks.apply(output);
        if (!tickIsDue) return;
        tickIsDue = false;
        watermarks.renewHolds(output);
        Map<Long, Messages.Milestone> reached = new HashMap<>();
        // An idle subtask wakes only when each of its outputs has a watermark.
        boolean allFlow = !watermarks.hasHolds()
                && reading.values().stream()
                        .allMatch(one -> one.milestone().compareTo(Messages.Milestone.FLOWING) >= 0);
        reading.forEach((id, one) -> {
            Messages.Milestone now = one.milestone();
            if (now.compareTo(one.reported) <= 0 || now == Messages.Milestone.FLOWING && !allFlow) return;
            one.reported = now;
            reached.put(id, now);
        });
        if (!noMoreSplits) context.sendSourceEventToCoordinator(new Messages.Progress(reached, meanEventBytes()));
    }

    private void advanceHandOver(ReaderOutput<T> output) {
        Messages.HandedOver handed = handOver.leaving();
        for (Split split : handed.splits()) {
            reading.remove(split.id());
            watermarks.hold(split.id());
        }
        if (!handed.splits().isEmpty()) context.sendSourceEventToCoordinator(handed);
        long now = System.nanoTime();
        if (handOver.isUnderWay()) {
            watermarks.freeze(output);
            frozenAt = now;
        } else if (now - frozenAt > FLOWING_AFTER_NANOS) {
            watermarks.thaw();
        }
        for (Split split : handOver.resuming(now)) {
            LOG.info(
                    "Segment {} of {} stays here, because its checkpoint did not complete in time",
                    split.splitId(),
                    stream);
            fetch(List.of(reading.get(split.id())));
        }
    }

    private void fetch(List<Reading> some) {
        segments.add(
                some.stream().map(Reading::unread).toList(),
                span -> reading.get(span.segment().value()).history);
    }

    private void stopFetching(Reading one) {
        segments.remove(one.split.segment());
        if (batchOf == one) batch = null;
    }

    @Override
    public void handleSourceEvents(SourceEvent event) {
        if (event instanceof Messages.RollCall call) {
            segments.beganAt(call.partitionStarts());
            greeted = true;
            context.sendSourceEventToCoordinator(new Messages.Hello(List.copyOf(restored)));
        }
        if (event instanceof Messages.Unassigned bytes) unassigned = bytes;
        if (!(event instanceof Messages.Orders orders)) return;
        if (orders.welcome()) {
            welcomed = true;
            restored.stream()
                    .map(Split::id)
                    .filter(id -> !reading.containsKey(id))
                    .forEach(watermarks::release);
            restored.clear();
        }
        orders.release().forEach(watermarks::release);
        watermarks.letIdle(orders.quiet());
        orders.forget().forEach(finished::remove);
        handOver.obey(orders);
        wake();
    }

    @Override
    public List<Split> snapshotState(long checkpoint) {
        List<Split> splits = new ArrayList<>(restored);
        splits.addAll(finished.values());
        splits.addAll(handOver.unconfirmed());
        List<Split> running = new ArrayList<>();
        for (Reading one : reading.values()) {
            Split split = one.split.at(one.offset, one.history);
            splits.add(split);
            if (!one.ended && !paused.contains(split.splitId())) running.add(split);
        }
        handOver.barrier(checkpoint, running, System.nanoTime())
                .forEach(split -> stopFetching(reading.get(split.id())));
        if (handOver.isUnderWay()) wake();
        if (settings.has(MillraceOptions.BOOKMARK)) {
            context.sendSourceEventToCoordinator(new Messages.Snapshot(checkpoint, List.copyOf(splits)));
        }
        // A HybridSource would restart a reader without splits on its first source, which has ended.
        return splits.isEmpty() ? List.of(Split.PLACEHOLDER) : splits;
    }

    /** The reports wait for the next poll, which never comes after a stop with a savepoint. */
    @Override
    public void notifyCheckpointComplete(long checkpoint) {
        handOver.complete(checkpoint, System.nanoTime());
        if (finished.isEmpty() && !watermarks.hasHolds() && !handOver.isUnderWay()) return;
        completed = checkpoint;
        wake();
    }

    @Override
    public void notifyCheckpointAborted(long checkpoint) {
        handOver.abort(checkpoint);
        if (handOver.isUnderWay()) wake();
    }

    @Override
    public void notifyNoMoreSplits() {
        noMoreSplits = true;
        wake();
    }

    @Override
    public void pauseOrResumeSplits(Collection<String> toPause, Collection<String> toResume) {
        boolean wasRunning = paused.isEmpty();
        for (Reading one : reading.values()) {
            String id = one.split.splitId();
            if (one.ended) continue;
            if (toPause.contains(id) && paused.add(id)) {
                // Flink remembers the pause under the split's name, so a paused split stays here.
                if (!handOver.cancel(one.split.id())) stopFetching(one);
            } else if (toResume.contains(id) && paused.remove(id)) {
                fetch(List.of(one));
            }
        }
        if (wasRunning && !toPause.isEmpty()) context.sendSourceEventToCoordinator(new Messages.Paused());
    }

    @Override
    public synchronized CompletableFuture<Void> isAvailable() {
        if (hasNews || !drained) return CompletableFuture.completedFuture(null);
        if (available.isDone()) available = new CompletableFuture<>();
        return available;
    }

    private void wake() {
        CompletableFuture<Void> waiting;
        synchronized (this) {
            hasNews = true;
            waiting = available;
        }
        waiting.complete(null);
    }

    private void post(Runnable letter) {
        mail.add(letter);
        wake();
    }

    /** In the background. A read beyond the end of a segment would wait, and not fail. */
    private void check(Position saved) {
        try {
            client.segments().check(saved);
        } catch (MillraceException failure) {
            if (failure.code() != MillraceException.Code.FAILED_PRECONDITION) return;
            post(() -> {
                throw new FlinkRuntimeException("cannot go on reading " + stream + ": " + failure.getMessage());
            });
        }
    }

    /** In the background. Without an answer, the successors stay on this subtask. */
    private List<Split> describe(List<Successor> successors, int history) {
        Map<SegmentId, Split.Kind> kinds = new HashMap<>();
        List<Segment> all = successors.stream().map(Successor::segment).toList();
        for (Segments.State state : states(all.stream().map(Segment::id).toList())) {
            kinds.put(state.stored().segment(), Split.Kind.of(state));
        }
        return all.stream()
                .map(next -> Split.of(next, 0, kinds.getOrDefault(next.id(), Split.Kind.SMALL), history))
                .toList();
    }

    /** In the background. */
    private void measure() {
        for (Segments.State state :
                states(reading.keySet().stream().map(SegmentId::new).toList())) {
            Reading one = reading.get(state.stored().segment().value());
            if (one == null) continue;
            one.length = state.stored().end();
            if (one.tail < 0 && !state.sealed()) one.tail = one.length;
        }
        tickIsDue = true;
        wake();
    }

    private List<Segments.State> states(List<SegmentId> ids) {
        try {
            return client.segments().states(stream, ids);
        } catch (MillraceException failure) {
            LOG.debug("Cannot measure segments of {}", stream, failure);
            return List.of();
        }
    }

    private long pendingBytes() {
        return unassigned.bytes()
                + reading.values().stream()
                        .mapToLong(one -> Math.max(0, Math.min(one.length, one.split.end()) - one.offset))
                        .sum();
    }

    /** Segments do not count their events, so this is an estimate. */
    private long pendingRecords() {
        double mean = recordsIn.getCount() > 0 ? meanEventBytes() : unassigned.meanEventBytes();
        return (long) Math.ceil(pendingBytes() / (mean > 0 ? mean : 1024));
    }

    private double meanEventBytes() {
        return bytesIn.getCount() / (double) Math.max(1, recordsIn.getCount());
    }

    @Override
    public void close() {
        background.shutdownNow();
        client.close();
    }
}
