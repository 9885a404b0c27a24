// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/** The client thread's side of a writer. It runs a SegmentWriter for each segment, and follows the stream's scales. */
final class WriterCore implements Core.Drain {
    final Core core;
    final StreamName stream;
    final Staging staging;
    final AtomicBoolean connected;
    final TopicWatch topic;
    int blocksInFlight;

    private final @Nullable UUID transaction;
    private final SuccessorFinder successors;
    private final Runnable closeWithClient = () -> stop(Loop.closedError());
    private boolean stopped;

    /** Any thread. With a transaction, the segments are its parents. */
    WriterCore(
            Core core,
            StreamName stream,
            List<Segment> segments,
            TopicKeys keys,
            @Nullable UUID transaction,
            AtomicBoolean connected) {
        this.core = core;
        this.stream = stream;
        this.transaction = transaction;
        this.connected = connected;
        successors = new SuccessorFinder(core, stream, this::isStopped);
        Runnable drain = () -> guarded(this::drain);
        staging = new Staging(core.options.writerMemory, segments, () -> core.loop.execute(drain));
        topic = new TopicWatch(core, stream, staging, keys, transaction != null);
        core.addDrain(this);
        core.register(closeWithClient);
    }

    static MillraceException sealedError(StreamName stream) {
        return new MillraceException(Code.SEALED, "stream " + stream + " is sealed; it accepts no more events");
    }

    @Override
    public CompletableFuture<?> begin() {
        staging.refuse(Loop.closedError());
        return flush();
    }

    @Override
    public CompletableFuture<?> flush() {
        return staging.flush();
    }

    @Override
    public void abandon() {
        core.loop.execute(closeWithClient);
    }

    @Override
    public long failedEvents() {
        return staging.failedEvents();
    }

    @Override
    public long unacknowledgedEvents() {
        synchronized (staging) {
            return staging.failedEvents() + staging.unsettledEvents();
        }
    }

    String nameOf(SegmentId segment) {
        return stream.nameOf(segment)
                + (transaction == null
                        ? ""
                        : "#transaction." + transaction.toString().replace("-", ""));
    }

    boolean isStopped() {
        return stopped;
    }

    /** Moves a sealed segment's unstored events to its successors. {@code inDoubt}: some may be stored after all. */
    void handOver(Staging.Slot slot, boolean behind, boolean inDoubt) {
        if (transaction != null) {
            // A scale does not affect a transaction's segments. They end only with the transaction.
            fail(new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "transaction " + transaction
                            + " is no longer open: it was aborted, has expired, or was committed elsewhere,"
                            + " or its stream was deleted"));
            return;
        }
        successors
                .find(slot.segment, behind)
                .thenCompose(found -> topic.learnRouting(found, this::isStopped).thenApply(learnt -> found))
                .thenAccept(found -> {
                    if (!stopped) move(slot, found, inDoubt);
                })
                .whenComplete((nothing, failure) -> {
                    if (failure != null) fail(explain(MillraceException.of(failure)));
                });
    }

    /** The controller knows every segment that a stream has had, so an unknown one belongs to a deleted stream. */
    private MillraceException explain(MillraceException failure) {
        if (failure.code() != Code.NOT_FOUND) return failure;
        return new MillraceException(
                Code.NOT_FOUND, "stream " + stream + " was deleted, and perhaps created again; open a new writer");
    }

    /** Ends the writer. Flushes fail only if that loses events. */
    void stop(MillraceException why) {
        staging.refuse(why);
        if (staging.hasUnsettled()) {
            fail(why);
        } else {
            end(why);
        }
    }

    /** Fails all unacknowledged events, and all later calls. */
    void fail(MillraceException why) {
        if (stopped) return;
        staging.fail(why.withEffect(false));
        end(why);
    }

    private void move(Staging.Slot slot, List<Segment> found, boolean inDoubt) {
        String name = nameOf(slot.segment.id());
        // Sending the events to the successors could double them, and dropping them could lose them.
        if (inDoubt) {
            throw new MillraceException(
                    Code.TRUNCATED, name + " was truncated away before the store confirmed the last events");
        }
        if (!found.isEmpty() && !Segment.cover(found, slot.segment.keys())) {
            throw new MillraceException(
                    Code.PROTOCOL, "the successors that the controller names for " + name + " do not cover its keys");
        }
        List<Block> unstored = Objects.requireNonNull(slot.writer).surrender();
        if (found.isEmpty()) {
            // The stream is sealed. Its other segments may still have stored the events that are in flight.
            staging.fail(sealedError(stream));
            unstored.addAll(staging.surrender(slot));
            // A predecessor may still hand events over to this slot, and they need a writer to learn their fate.
            slot.writer = null;
            staging.settle(unstored, sealedError(stream));
            return;
        }
        staging.replace(slot, unstored, found);
    }

    private void end(MillraceException why) {
        if (stopped) return;
        stopped = true;
        core.unregister(closeWithClient);
        core.removeDrain(this);
        List<Block> sent = new ArrayList<>();
        List<Block> unsent = new ArrayList<>();
        for (Staging.Slot slot : staging.slots()) {
            if (slot.writer != null) sent.addAll(slot.writer.surrender());
            unsent.addAll(staging.surrender(slot));
        }
        if (!sent.isEmpty()) staging.fail(why.withEffect(true));
        staging.settle(sent, why.withEffect(true));
        staging.settle(unsent, why.withEffect(false));
        staging.endFlushes();
    }

    private void drain() {
        for (Staging.Slot slot : staging.takeWoken()) {
            if (stopped) return;
            if (slot.writer == null) slot.writer = new SegmentWriter(this, slot);
            slot.writer.work();
        }
    }

    /** A lack of memory must fail the writer, instead of leaving its events to wait for ever. */
    private void guarded(Runnable step) {
        try {
            step.run();
        } catch (RuntimeException | OutOfMemoryError failure) {
            fail(MillraceException.of(failure));
        }
    }
}
