// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A member of a reader group. Each event goes to one reader, at least once, and each key stays in order. A thread of
 * the reader sends its heartbeats, so the application may take any time between two calls.
 *
 * <p>An event counts as processed once the application calls {@link #next} again, or {@link #commit}. One thread at a
 * time may use the reader, but any thread may call {@link #close}.
 */
public final class GroupReader implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(GroupReader.class);

    /**
     * The settings of a reader. Not thread-safe; a reader takes a copy. Each setter returns this object. The callbacks
     * run on the thread that calls the reader, and must not call it. If one throws, the reader's call throws the same,
     * and its next call runs the callback again.
     */
    public static final class Options {
        private @Nullable String name;
        private long takeoverMillis = 10_000;
        private long storeMillis = 1000;
        private Runnable flush = () -> {};
        private Consumer<String> onCheckpoint = checkpoint -> {};
        private Runnable onRejoin = () -> {};
        private @Nullable Consumer<SegmentKeys> onAssigned;
        private @Nullable Consumer<SegmentKeys> onRevoked;
        private @Nullable Supplier<List<Transaction>> output;

        /** Starts with the defaults. */
        public Options() {}

        /** Sets a unique name: 1 to 250 letters, digits, dots and hyphens. The default is random. */
        public Options name(String reader) {
            StreamName.checkForUser("reader", reader);
            name = reader;
            return this;
        }

        /** Sets how soon the others take over if this process dies or loses the server: 1 s to 1 h, 10 s by default. */
        public Options takeoverTimeout(Duration timeout) {
            takeoverMillis = millis("takeoverTimeout", timeout, Lease.TAKEOVER_MIN);
            return this;
        }

        /** Sets how often the reader stores its position: 10 ms to 1 h, 1 s by default. */
        public Options storeInterval(Duration interval) {
            storeMillis = millis("storeInterval", interval, 10);
            return this;
        }

        /** For an application that buffers its output: the reader runs this before it stores a new position. */
        public Options flush(Runnable action) {
            flush = Objects.requireNonNull(action);
            return this;
        }

        /** Takes the name of each checkpoint, between the events before and after it. Returning confirms it. */
        public Options onCheckpoint(Consumer<String> action) {
            onCheckpoint = Objects.requireNonNull(action);
            return this;
        }

        /** Runs when the group was reset or took this reader for dead. Events may repeat from there on. */
        public Options onRejoin(Runnable action) {
            onRejoin = Objects.requireNonNull(action);
            return this;
        }

        /** Runs before the first event of each segment that the reader gets. */
        public Options onAssigned(Consumer<SegmentKeys> action) {
            onAssigned = Objects.requireNonNull(action);
            return this;
        }

        /**
         * Runs once for each {@link #onAssigned}: when the segment's events are flushed, and before it moves to another
         * reader or gives way to its successors. After a loss it runs before {@link #flush} and {@link #onRejoin}.
         */
        public Options onRevoked(Consumer<SegmentKeys> action) {
            onRevoked = Objects.requireNonNull(action);
            return this;
        }

        /**
         * Gives the reader a bookmark, so that the group processes each event exactly once. All its readers need one.
         *
         * <p>{@code handOver} returns the open transactions with the output of the events so far, and the application
         * begins new ones for later events. The reader commits them together with its position: at each store
         * interval, before it gives up a segment, and in {@link GroupReader#commit}. It aborts them instead when it
         * closes or has lost its segments, and the group then repeats those events.
         */
        public Options bookmark(Supplier<List<Transaction>> handOver) {
            output = Objects.requireNonNull(handOver);
            return this;
        }

        private static long millis(String option, Duration time, long least) {
            long millis = TimeUnit.MILLISECONDS.convert(time);
            if (millis >= least && millis <= Lease.TAKEOVER_MAX) return millis;
            throw MillraceException.invalid(option + " is " + time + "; it can be " + least + " ms to 1 h");
        }
    }

    private final Core core;
    private final GroupMember member;
    private final GroupInbox inbox;
    private final Runnable flush;
    private final Consumer<String> onCheckpoint;
    private final Runnable onRejoin;
    private final @Nullable Consumer<SegmentKeys> onAssigned;
    private final @Nullable Consumer<SegmentKeys> onRevoked;
    /** Null without a bookmark. */
    private final @Nullable Supplier<List<Transaction>> output;

    private final ReentrantLock inUse = new ReentrantLock();
    private final AtomicBoolean closing = new AtomicBoolean();
    /** A flush that threw may have lost its buffer, so the next one may succeed with nothing to write. */
    private boolean flushFailed;

    GroupReader(GroupCalls calls, GroupName group, Options options) {
        core = calls.core;
        flush = options.flush;
        onCheckpoint = options.onCheckpoint;
        onRejoin = options.onRejoin;
        onAssigned = options.onAssigned;
        onRevoked = options.onRevoked;
        output = options.output;
        String name = options.name == null ? GroupDuties.randomName("reader") : options.name;
        member = GroupMember.join(
                calls, group, Lease.create(name, options.takeoverMillis), options.storeMillis, output != null);
        inbox = member.inbox;
        if (onAssigned != null || onRevoked != null) inbox.announceMoves();
    }

    /**
     * Returns the next event, or null after the timeout or {@link #isAtEnd at the end}. The call declares all earlier
     * events processed.
     *
     * @throws MillraceException with the code TRUNCATED if unread events were deleted; the next call continues with the
     *     oldest remaining one. NOT_FOUND means that the group was deleted, or one of its streams was deleted too early
     *     or created again. After any code but TRUNCATED and INTERRUPTED, the reader has left the group
     */
    public @Nullable Event next(Duration timeout) {
        long begin = System.nanoTime();
        long nanos = timeout.isNegative() ? 0 : TimeUnit.NANOSECONDS.convert(timeout);
        enter();
        try {
            while (true) {
                Object next = inbox.poll(begin, nanos, closing);
                if (next instanceof Event event) return event;
                if (next instanceof GroupInbox.Reach reached) {
                    if (!GroupState.isSilent(reached.checkpoint())) onCheckpoint.accept(reached.checkpoint());
                    inbox.done(reached);
                } else if (next instanceof GroupInbox.Rejoin rejoined) {
                    discardOutput();
                    onRejoin.run();
                    inbox.done(rejoined);
                } else if (next instanceof GroupInbox.Move) {
                    announceMoves();
                } else if (next instanceof GroupInbox.Settle) {
                    settle(true);
                } else if (closing.get()) {
                    throw closedError();
                } else {
                    return null;
                }
            }
        } finally {
            inUse.unlock();
        }
    }

    /** Returns whether the whole group has reached the end of all its streams. */
    public boolean isAtEnd() {
        return inbox.isAtEnd();
    }

    /**
     * Stores the position after the last returned event, and waits up to the connect timeout until that is durable.
     * Throws FAILED_PRECONDITION if the reader has lost its segments; {@link #next} then continues with new ones.
     */
    public void commit() {
        core.loop.checkMayBlock();
        enter();
        try {
            settle(false);
            member.commit();
        } finally {
            inUse.unlock();
        }
    }

    /** Returns the reader's name in its group. */
    public String name() {
        return member.lease.reader();
    }

    /**
     * Stores the position and leaves the group, within the connect timeout. If the last call returned an event, the
     * group repeats it, because the application may have failed on it; call {@link #commit} first to prevent that. A
     * reader with a bookmark commits nothing here. If
     * another thread is inside {@link #next}, that call throws CLOSED, after any callback that it is running.
     */
    @Override
    public void close() {
        core.loop.checkMayBlock();
        if (inUse.isHeldByCurrentThread()) throw inCallback();
        closing.set(true);
        inbox.wakeUp();
        inUse.lock();
        try {
            inbox.takeBackLast();
            discardOutput();
            if (inbox.failure() != null) return;
            if (output == null && flushFailed) {
                announceMoves();
                flush.run();
            } else if (output == null) {
                settle(false);
            }
            if (onRevoked != null) inbox.shrinkTo(0);
            announceMoves();
        } finally {
            try {
                leave();
            } finally {
                inUse.unlock();
            }
        }
    }

    /** The reader loses the segments whose events are not finished. */
    private void leave() {
        try {
            member.leave(core.options.connectTimeout);
        } finally {
            if (onRevoked != null) {
                inbox.keepOnly(Set.of());
                announceMoves();
            }
        }
    }

    private void announceMoves() {
        for (GroupInbox.Move move = inbox.nextMove(); move != null; move = inbox.nextMove()) {
            Consumer<SegmentKeys> action = move.leaves() ? onRevoked : onAssigned;
            if (action != null) action.accept(inbox.keysOf(move));
            inbox.done(move);
        }
    }

    static MillraceException closedError() {
        return new MillraceException(Code.CLOSED, "the reader is closed");
    }

    private static MillraceException inCallback() {
        return new MillraceException(Code.FAILED_PRECONDITION, "a reader's callback must not call the reader");
    }

    private void enter() {
        if (inUse.isHeldByCurrentThread()) throw inCallback();
        boolean entered = inUse.tryLock();
        if (entered && !closing.get()) return;
        if (entered) inUse.unlock();
        throw closing.get() ? closedError() : EventReader.sharedError();
    }

    /** {@code mayRejoin}: the caller goes on after a commit that failed, but that may work in a new membership. */
    private void settle(boolean mayRejoin) {
        // The application must not save the state of a segment that it has lost.
        announceMoves();
        flushFailed = true;
        flush.run();
        flushFailed = false;
        if (output == null) {
            inbox.settle();
            return;
        }
        List<Transaction> transactions = List.copyOf(output.get());
        try {
            member.bookmark.commit(transactions);
        } catch (MillraceException failure) {
            boolean passes = failure.isTransient() || failure.code() == Code.FAILED_PRECONDITION;
            if (!passes && failure.code() != Code.INTERRUPTED) inbox.fail(failure);
            abort(transactions);
            if (!passes || !mayRejoin) throw failure;
            LOG.warn("reader {} will join its group again: {}", name(), failure.getMessage());
        }
    }

    private void discardOutput() {
        if (output != null) abort(List.copyOf(output.get()));
    }

    /** The server refuses to abort a transaction whose commit is decided, and ends the others with their leases. */
    private static void abort(List<Transaction> transactions) {
        transactions.forEach(Transaction::close);
        try {
            transactions.forEach(Transaction::abort);
        } catch (MillraceException failure) {
            LOG.debug("a reader leaves its transactions to the server", failure);
        }
    }
}
