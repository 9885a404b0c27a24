// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.BookmarkName;
import io.millrace.MillraceClient;
import io.millrace.Position;
import io.millrace.StreamName;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.connector.source.SourceEvent;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.api.connector.source.SplitsAssignment;
import org.apache.flink.configuration.ConfigOption;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Connects the {@link Planner} of a streaming job to Flink and to the server. */
final class StreamEnumerator implements SplitEnumerator<Split, Planner.State>, Planner.Readers {
    private static final Logger LOG = LoggerFactory.getLogger(StreamEnumerator.class);
    private static final long MEASURE_EVERY_MS = 2000;
    private static final long WATCH_EVERY_MS = 1000;

    private final SplitEnumeratorContext<Split> context;
    private final Settings settings;
    private Checkpointing checkpointing;
    private final Planner.@Nullable State restored;
    private @Nullable MillraceClient client;
    /** Null if the start has failed. Flink then still delivers some calls, until it has replaced the enumerator. */
    private @Nullable Planner planner;

    private @Nullable Publisher publisher;
    private volatile Planner.State frontier;
    private volatile long unassignedBytes;
    private long reportedBytes;
    private double meanEventBytes;
    private List<Long> partitionStarts = List.of();
    private boolean planIsDue;
    private boolean ended;
    private volatile boolean closed;
    private volatile int delayedSplits;
    /** The ticks for which a checkpoint has been needed, and none has begun. */
    private int ticksInNeed;
    /** In a HybridSource, the last completed checkpoint belongs to an earlier source. */
    private boolean followsAnotherSource;

    private boolean hadAllReaders;
    private long firstCheckpoint = Long.MAX_VALUE;

    StreamEnumerator(
            SplitEnumeratorContext<Split> context,
            Settings settings,
            Checkpointing checkpointing,
            Planner.@Nullable State restored) {
        this.context = context;
        this.settings = settings;
        this.checkpointing = checkpointing;
        this.restored = restored;
        followsAnotherSource = checkpointing.isWrapped() && restored == null;
    }

    /** Waits for the server, so that even the first checkpoint has a position. */
    @Override
    public void start() {
        // Flink can restore the enumerator before it gives the job's checkpoint coordinator to the context.
        checkpointing = Checkpointing.of(context, settings);
        StreamName stream = settings.stream();
        boolean keepsOrder = settings.get(MillraceOptions.KEY_ORDER);
        if (checkpointing.mode() == MillraceOptions.Checkpoints.UNALIGNED && keepsOrder) {
            throw Settings.invalid(
                    MillraceOptions.KEY_ORDER,
                    "unaligned checkpoints can reorder the events of a key when " + stream + " scales. Turn off"
                            + " execution.checkpointing.unaligned.enabled, or set this option to false");
        }
        if (restored != null && !restored.stream().equals(stream.toString())) {
            throw Settings.invalid(
                    MillraceOptions.STREAM,
                    "the restored state belongs to stream " + restored.stream() + ", not to " + stream
                            + ". Give the source another uid");
        }
        boolean hasCheckpoints = checkpointing.mode() != MillraceOptions.Checkpoints.NONE;
        if (keepsOrder && !hasCheckpoints && context.currentParallelism() > 1) {
            LOG.warn("The job takes no checkpoints, so one subtask reads all of {} to keep its keys in order", stream);
        }
        client = settings.connect();
        frontier = restored != null ? restored : firstState();
        startPublisher(hasCheckpoints);
        // The job that had the bookmark may have moved it once more before it stopped.
        if (publisher != null && restored == null) frontier = firstState();
        partitionStarts = frontier.partitionStarts();
        planner = new Planner(frontier, context.currentParallelism(), hasCheckpoints, keepsOrder);
        context.metricGroup().gauge("segmentsAwaitingCheckpoint", () -> delayedSplits);
        context.metricGroup()
                .setUnassignedSplitsGauge(() -> (long) frontier.waiting().size());
        Lookahead lookahead = new Lookahead(client.segments(), stream);
        context.callAsync(
                () -> unassignedBytes = closed ? 0 : lookahead.unassignedBytes(frontier),
                (bytes, failure) -> {
                    if (failure != null) LOG.debug("Cannot measure the backlog of {}", stream, failure);
                },
                MEASURE_EVERY_MS / 2,
                MEASURE_EVERY_MS);
        context.callAsync(() -> null, (none, failure) -> watch(), WATCH_EVERY_MS, WATCH_EVERY_MS);
    }

    private Planner.State firstState() {
        Position start = positionOf(MillraceOptions.START);
        return new Planner.State(
                        settings.stream().toString(),
                        splitsAt(start),
                        List.of(),
                        settings.isBounded() ? splitsAt(positionOf(MillraceOptions.END)) : List.of())
                .withStarts(start.partitionStarts());
    }

    private void startPublisher(boolean hasCheckpoints) {
        BookmarkName name = settings.bookmark();
        if (name == null) return;
        if (!hasCheckpoints) LOG.warn("The job takes no checkpoints, so only a stop with a savepoint moves {}", name);
        // The end of a bounded source is its last position, and must not move the bookmark back.
        List<Split> ends = frontier.ends();
        if (Unread.oldestOf(frontier.waiting()).stream()
                .anyMatch(start -> ends.stream()
                        .anyMatch(end ->
                                end.precedes(start) || end.id() == start.id() && end.offset() < start.offset()))) {
            LOG.warn("The source of {} starts behind its end, so it leaves bookmark {} alone", settings.stream(), name);
            return;
        }
        boolean isMarkNew = frontier.mark().isEmpty();
        String mark = isMarkNew ? Operators.nameOf(context.metricGroup()) + "/" + settings.nonce : frontier.mark();
        publisher = new Publisher(client, settings.stream(), name, context.currentParallelism(), mark, isMarkNew);
        context.metricGroup().gauge("bookmarkedCheckpoint", publisher::published);
    }

    /** A job with short intervals takes its checkpoints before the second tick, and gets no extra ones. */
    private void watch() {
        // A reader that got no splits here, and never asks for any, would wait in the earlier source for ever.
        for (int i = 0; followsAnotherSource && hadAllReaders && !closed && i < context.currentParallelism(); ++i) {
            if (!context.registeredReaders().containsKey(i)) throw wentBack(i);
        }
        if (closed || !hasAllReaders() || !planner.needsCheckpoint() && !followsAnotherSource) {
            ticksInNeed = 0;
        } else if (++ticksInNeed >= 2) {
            if (ticksInNeed == 2 && delayedSplits > 0) {
                LOG.info("{} merged segments of {} wait for a checkpoint", delayedSplits, settings.stream());
            }
            checkpointing.hasten();
        }
    }

    /** Flink unregisters a failed reader some time before it resets it. */
    private boolean hasAllReaders() {
        return context.registeredReaders().size() >= context.currentParallelism();
    }

    private Position positionOf(ConfigOption<String> option) {
        Position position = Outages.atStart(() -> settings.place(option).apply(client));
        LOG.info("{} is {}", option.key(), position);
        return position;
    }

    private List<Split> splitsAt(Position position) {
        List<Split> splits = new ArrayList<>();
        Outages.atStart(() -> client.segments().at(position))
                .forEach((at, offset) -> splits.add(Split.of(at, offset, Split.Kind.SMALL, position.history())));
        return splits;
    }

    @Override
    public void handleSourceEvent(int subtask, SourceEvent event) {
        if (planner == null) return;
        if (event instanceof Messages.Snapshot snapshot) {
            // A plan could answer a reader that is about to stop.
            if (publisher != null) publisher.report(subtask, snapshot);
            return;
        }
        planner.report(subtask, event);
        if (event instanceof Messages.Progress progress) {
            if (progress.meanEventBytes() > 0) meanEventBytes = progress.meanEventBytes();
            if (subtask == 0 && !ended && (unassignedBytes > 0 || reportedBytes > 0)) {
                reportedBytes = unassignedBytes;
                context.sendEventToSourceReader(0, new Messages.Unassigned(reportedBytes, meanEventBytes));
            }
            if (progress.reached().isEmpty()) return;
        }
        if (!planIsDue) {
            // One plan then serves all reports in the queue.
            planIsDue = true;
            context.runInCoordinatorThread(this::plan);
        }
    }

    private void plan() {
        planIsDue = false;
        // A missing reader's return brings the next plan.
        if (closed || !hasAllReaders()) return;
        planner.plan(this);
        frontier = planner.state();
        delayedSplits = planner.delayedSplits();
    }

    @Override
    public void assign(int subtask, List<Split> splits) {
        LOG.debug("Subtask {} reads {}", subtask, splits);
        context.assignSplits(new SplitsAssignment<>(Map.of(subtask, splits)));
    }

    @Override
    public void order(int subtask, Messages.Orders orders) {
        context.sendEventToSourceReader(subtask, orders);
    }

    @Override
    public void end(int subtask) {
        ended = true;
        context.signalNoMoreSplits(subtask);
    }

    @Override
    public void addSplitsBack(List<Split> splits, int subtask) {
        if (planner == null) return;
        if (followsAnotherSource) throw wentBack(subtask);
        planner.reset(subtask, splits);
    }

    @Override
    public Planner.State snapshotState(long checkpoint) {
        if (planner == null) throw new IllegalStateException("the source of " + settings.stream() + " did not start");
        // A HybridSource leaves a reader's restored splits out of its state until it has started that reader.
        if (checkpointing.isWrapped() && !hasAllReaders()) {
            throw new IllegalStateException("not all readers of " + settings.stream() + " have started yet");
        }
        ticksInNeed = 0;
        firstCheckpoint = Math.min(firstCheckpoint, checkpoint);
        Planner.State state = planner.snapshot(checkpoint).withStarts(partitionStarts);
        return publisher == null ? state : publisher.snapshot(checkpoint, state, checkpointing.stopsJob(checkpoint));
    }

    /** Readers that have ended report no checkpoint. */
    @Override
    public void notifyCheckpointComplete(long checkpoint) {
        if (planner == null) return;
        planner.settle(checkpoint);
        if (publisher != null) publisher.complete(checkpoint);
        if (checkpoint >= firstCheckpoint) followsAnotherSource = false;
    }

    /** A HybridSource passes the failure of a subtask on only if that subtask got splits since the last checkpoint. */
    @Override
    public void addReader(int subtask) {
        if (planner == null) return;
        hadAllReaders |= hasAllReaders();
        planner.reset(subtask, List.of());
        context.sendEventToSourceReader(subtask, new Messages.RollCall(partitionStarts));
    }

    /** Only the reader of another source asks for splits. */
    @Override
    public void handleSplitRequest(int subtask, @Nullable String host) {
        if (followsAnotherSource) throw wentBack(subtask);
    }

    /** An exception makes Flink restore the enumerators too. */
    private IllegalStateException wentBack(int subtask) {
        return new IllegalStateException("subtask " + subtask + " failed before the first checkpoint of "
                + settings.stream() + ", so the whole job must restart: an earlier source may have to read again");
    }

    @Override
    public void close() {
        closed = true;
        if (publisher != null) publisher.close();
        if (client != null) client.close();
    }
}
