// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * A set of events that a stream gets completely or not at all. Readers see none of them before the commit. The client
 * renews the transaction's lease in the background until this object is committed, aborted or closed.
 */
public final class Transaction implements AutoCloseable {
    /** A transaction's state. The server remembers a finished one for a day. */
    public enum Status {
        /** It accepts events. */
        OPEN,
        /** The commit is final, and the events are becoming visible. */
        COMMITTING,
        /** Readers can see all events. */
        COMMITTED,
        /** The abort is final. */
        ABORTING,
        /** The events are gone. */
        ABORTED;

        boolean endsCommitted() {
            return this == COMMITTING || this == COMMITTED;
        }
    }

    private static final Duration PING_PAUSE_MAX = Duration.ofSeconds(150);

    private final Loop loop;
    private final TransactionCalls calls;
    private final UUID id;
    private final Duration lease;
    private final WriterCore writer;
    private final EventWriter events;
    private volatile boolean closed;
    private volatile boolean flushed;
    private volatile boolean committed;
    private volatile boolean commitInDoubt;
    private volatile boolean isResumed;
    private volatile @Nullable Future<?> nextPing;

    private Transaction(Core core, StreamName stream, UUID id, Duration lease, List<Segment> parents, TopicKeys keys) {
        this.id = id;
        this.lease = lease;
        loop = core.loop;
        calls = new TransactionCalls(core, stream);
        writer = new WriterCore(core, stream, parents, keys, id, core.transactionsConnected);
        events = new EventWriter(writer);
    }

    static Transaction begin(Core core, StreamName stream, Duration lease, long tag) {
        checkLease(lease);
        Transaction begun = core.loop.await(() -> TransactionBatches.of(core, stream, lease, tag)
                .begin()
                .thenCompose(created -> ofOpen(core, stream, created.id(), lease, created.parents())));
        core.loop.execute(() -> begun.pingAfter(lease.dividedBy(4)));
        return begun;
    }

    static Transaction resume(Core core, StreamName stream, UUID id, Duration lease) {
        checkLease(lease);
        TransactionCalls calls = new TransactionCalls(core, stream);
        // The lease may be about to expire.
        Status status = core.loop.await(
                () -> core.callRetry().run("resuming transaction " + id, () -> false, () -> calls.ping(id, lease)));
        // A finished transaction routes no events, and the controller may have forgotten its epoch.
        Transaction resumed = status == Status.OPEN
                ? core.loop.await(() -> core.calls
                        .epoch(stream, (int) (id.getMostSignificantBits() >> 32))
                        .thenCompose(parents -> ofOpen(core, stream, id, lease, parents)))
                : new Transaction(
                        core,
                        stream,
                        id,
                        lease,
                        List.of(new Segment(new SegmentId(0), KeyRange.ALL)),
                        TopicKeys.ANY_TOPIC);
        resumed.commitInDoubt = true;
        resumed.isResumed = true;
        if (status == Status.OPEN) {
            core.loop.execute(() -> resumed.pingAfter(lease.dividedBy(4)));
        } else {
            resumed.writer.staging.refuse(resumed.refusal(status));
        }
        return resumed;
    }

    private static CompletableFuture<Transaction> ofOpen(
            Core core, StreamName stream, UUID id, Duration lease, List<Segment> parents) {
        if (parents.isEmpty()) {
            throw new MillraceException(Code.PROTOCOL, "the controller names no segments for transaction " + id);
        }
        return TopicWatch.ofTransaction(core, stream, parents)
                .thenApply(keys -> new Transaction(core, stream, id, lease, parents, keys));
    }

    /** Returns the id for {@link MillraceClient#resumeTransaction}. Its text is the same in C++. */
    public UUID id() {
        return id;
    }

    /** Returns the writer of this transaction's events. An acknowledged event is durable in the transaction. */
    public EventWriter events() {
        return events;
    }

    /** Returns the size of the events so far, for {@link #commit(long)}. It is -1 for a resumed transaction. */
    public long size() {
        return isResumed ? -1 : writer.staging.eventBytes();
    }

    /** Asks the server for the transaction's state. */
    public Status status() {
        return loop.await(() -> calls.status(id));
    }

    /**
     * Flushes, then commits. Success is final, and the events become visible shortly afterwards. It never commits if an
     * event has failed. After an error that {@link MillraceException#mayHaveTakenEffect may have taken effect}, repeat
     * the call; that is always safe.
     */
    public void commit() {
        commit(size());
    }

    /**
     * Like {@link #commit()}, with the last {@link #size} of the object that has written the events. A server that was
     * moved or restored since then commits only if it finds that size.
     */
    public void commit(long size) {
        if (committed) return;
        try {
            finishWriting();
            loop.await(() ->
                    TransactionBatches.of(writer.core, writer.stream, lease, 0).commit(id, size));
        } catch (MillraceException failure) {
            if (flushed && failure.mayHaveTakenEffect()) commitInDoubt = true;
            resolve(failure);
        }
        committed = true;
        stop();
    }

    /** Waits until readers can see all events, and returns false after the timeout. Throws unless it is committed. */
    public boolean awaitVisible(Duration timeout) {
        return loop.poll(timeout, () -> {
            Status now = status();
            if (!now.endsCommitted()) throw refusal(now);
            return now == Status.COMMITTED;
        });
    }

    /** Discards the events. Repeating the call is safe. Throws if the transaction is committed. */
    public void abort() {
        stop();
        try {
            loop.await(() -> calls.decide("abortTransaction", id));
        } catch (MillraceException failure) {
            if (failure.code() != Code.FAILED_PRECONDITION) throw failure;
            Status now = status();
            if (now.endsCommitted()) throw refusal(now);
            if (now == Status.OPEN) throw failure;
        }
    }

    /**
     * Flushes for 5 s at most, except on the client's thread, and stops the pings. It logs an error if events may be
     * lost. It neither commits nor aborts: an open transaction can be resumed until its lease expires. So call
     * {@link #abort} after a failure.
     */
    @Override
    public void close() {
        if (closed) return;
        if (!loop.thread.inEventLoop()) Loop.outwait(events.flush(), Core.CLOSE_TIME);
        MillraceClient.reportLoss("transaction " + id + " was closed", writer.staging.unsettledEvents());
        stop();
    }

    private void stop() {
        closed = true;
        Future<?> ping = nextPing;
        if (ping != null) ping.cancel(false);
        events.abandon();
    }

    StreamName stream() {
        return writer.stream;
    }

    /** Refuses further events, and flushes. */
    void finishWriting() {
        writer.staging.refuse(refusal("takes no events after commit()"));
        if (!flushed) loop.join(events.flush());
        flushed = true;
    }

    /** A bookmark has committed this transaction. */
    void noteCommitted() {
        committed = true;
    }

    private static void checkLease(Duration lease) {
        if (lease.compareTo(Duration.ofSeconds(10)) >= 0 && lease.compareTo(Duration.ofDays(1)) <= 0) return;
        throw MillraceException.invalid("the lease is " + lease + "; it can be 10 s to 1 day, and at most the server's "
                + "transaction-lease-max-seconds (a day by default)");
    }

    /** Returns only if the transaction is committed with all its events. */
    private void resolve(MillraceException failure) {
        MillraceException reason = failure;
        Status now = Status.OPEN;
        try {
            // Asking an unreachable controller would only double the wait.
            if (failure.code() != Code.UNAVAILABLE) now = status();
        } catch (MillraceException unknown) {
            reason = unknown;
        }
        if (now.endsCommitted() && flushed) return;
        if (now.endsCommitted()) {
            throw refusal("was committed elsewhere before these events were flushed")
                    .withEffect(true);
        }
        if (now != Status.OPEN) throw refusal(now);
        throw reason.during(
                        "transaction " + id + (commitInDoubt ? " may or may not be committed" : " is not committed"))
                .withEffect(commitInDoubt);
    }

    private void pingAfter(Duration pause) {
        // If another client commits the transaction, as in Flink, only the next ping frees this object.
        long nanos = Math.min(pause.toNanos(), PING_PAUSE_MAX.toNanos());
        if (!closed) nextPing = loop.thread.schedule(this::ping, nanos, TimeUnit.NANOSECONDS);
    }

    private void ping() {
        if (closed) return;
        calls.ping(id, lease).whenComplete((status, failure) -> {
            if (closed) return;
            if (failure != null && MillraceException.of(failure).isTransient()) {
                pingAfter(Duration.ofMillis(500));
            } else if (failure != null) {
                writer.fail(MillraceException.of(failure));
            } else if (status == Status.OPEN) {
                pingAfter(lease.dividedBy(4));
            } else if (status.endsCommitted()) {
                writer.staging.refuse(refusal(status));
            } else {
                writer.fail(refusal(status));
            }
        });
    }

    private MillraceException refusal(Status status) {
        if (status == Status.OPEN) return refusal("is still open");
        if (status.endsCommitted()) return refusal("is already committed");
        return refusal("was aborted: on request, because its lease expired, or by a seal or a restore");
    }

    private MillraceException refusal(String fact) {
        return new MillraceException(Code.FAILED_PRECONDITION, "transaction " + id + " " + fact);
    }
}
