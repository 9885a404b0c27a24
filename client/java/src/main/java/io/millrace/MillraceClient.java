// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.helpers.NOPLogger;

/**
 * The entry point: a client of one server or cluster. It runs one thread, which all its writers and readers share. A
 * program usually needs only one client.
 */
public final class MillraceClient implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(MillraceClient.class);

    private final Core core;
    private final Segments segments;
    private final Streams streams;
    private final Groups groups;
    private final Bookmarks bookmarks;
    /** The client's thread is a daemon. This closes nothing, because the program's own hooks may still write. */
    private final Thread flushAtExit;

    private MillraceClient(ClientOptions options) {
        core = new Core(options);
        segments = new Segments(core);
        streams = new Streams(core, segments);
        groups = new Groups(core, streams);
        bookmarks = new Bookmarks(core);
        flushAtExit = new Thread(() -> reportLoss("the program ends", core.flush(Core.CLOSE_TIME)), "millrace-exit");
        try {
            Runtime.getRuntime().addShutdownHook(flushAtExit);
        } catch (IllegalStateException exiting) {
            // A hook of the program has made this client, and must close it.
        }
    }

    /** Checks the options and reads the TLS files. The client connects when it is first used. */
    public static MillraceClient create(ClientOptions options) {
        try {
            return new MillraceClient(options.clone());
        } catch (LinkageError misfit) {
            throw MillraceException.of(misfit);
        }
    }

    /** Returns the calls that manage scopes and streams, and find positions. */
    public Streams streams() {
        return streams;
    }

    /** Returns the calls that manage and join reader groups. */
    public Groups groups() {
        return groups;
    }

    /** Returns the calls that open and manage bookmarks. */
    public Bookmarks bookmarks() {
        return bookmarks;
    }

    /** Returns the questions about segments that connectors ask. */
    public Segments segments() {
        return segments;
    }

    /** Opens a writer. Throws NOT_FOUND without the stream, and SEALED if it accepts no more events. */
    public EventWriter writer(StreamName stream) {
        List<Segment> current = segments.current(stream);
        if (current.isEmpty()) throw WriterCore.sealedError(stream);
        TopicKeys keys = core.loop.await(() -> TopicWatch.ask(core, stream));
        return new EventWriter(new WriterCore(core, stream, current, keys, null, new AtomicBoolean()));
    }

    /** Opens a reader at the stream's head. It follows the stream until that is sealed. */
    public EventReader reader(StreamName stream) {
        return new EventReader(core, streams.head(stream), true, null);
    }

    /**
     * Opens a reader at a position. Throws FAILED_PRECONDITION if the position lies beyond the end or inside an event.
     * If the stream was deleted and created again, the reader reports TRUNCATED once, and begins at the head.
     */
    public EventReader reader(Position from) {
        return new EventReader(core, from, false, null);
    }

    /** Like {@link #reader(Position)}, but the reader ends after the last event before {@code until}. */
    public EventReader reader(Position from, Position until) {
        return new EventReader(core, from, false, until);
    }

    /** Opens a reader of single segments, which has none yet. */
    public SegmentReader segmentReader(StreamName stream) {
        return new SegmentReader(core, stream);
    }

    /**
     * Begins a transaction. The server aborts it if no client renews it within the lease: 10 s up to the server's
     * limit, which is a day by default.
     */
    public Transaction beginTransaction(StreamName stream, Duration lease) {
        return beginTransaction(stream, lease, 0);
    }

    /** Begins a transaction that {@link #abortTransactions} finds by this tag, unless it is 0. */
    public Transaction beginTransaction(StreamName stream, Duration lease, long tag) {
        return Transaction.begin(core, stream, lease, tag);
    }

    /**
     * Aborts the open transactions with this tag that began after the given one, or all of them for null. Returns their
     * number. A stream keeps the tags of 2,000 open transactions.
     */
    public int abortTransactions(StreamName stream, long tag, @Nullable UUID after) {
        TransactionCalls calls = new TransactionCalls(core, stream);
        List<UUID> open = core.loop.await(() -> calls.list(tag, after));
        open.forEach(id -> core.loop.await(() -> calls.decide("abortTransaction", id)));
        return open.size();
    }

    /**
     * Continues a transaction in any state, whichever process began it. An open one holds all events that were flushed,
     * and perhaps some later ones. Throws NOT_FOUND if the server does not know it.
     */
    public Transaction resumeTransaction(StreamName stream, UUID id, Duration lease) {
        return Transaction.resume(core, stream, id, lease);
    }

    /**
     * Like {@link #close(Duration)} with 5 s. Close writers first, because this call does not throw for their events.
     */
    @Override
    public void close() {
        close(Core.CLOSE_TIME);
    }

    /**
     * Lets open writers flush, and group readers leave, for this long at most, also on an interrupted thread. Then it
     * ends the client's thread and connections, and waiting calls fail. It commits no transaction.
     *
     * @return the number of events that were waiting and got no acknowledgement, which the client also logs
     */
    public long close(Duration timeout) {
        long givenUp = core.close(timeout);
        try {
            Runtime.getRuntime().removeShutdownHook(flushAtExit);
        } catch (IllegalStateException exiting) {
            // The hook has begun, and finds no writer.
        }
        reportLoss("the Millrace client was closed", givenUp);
        return givenUp;
    }

    static void reportLoss(String what, long events) {
        if (events == 0) return;
        String text = what + " with " + events + " unacknowledged events, which may be lost";
        LOG.error(text);
        // Without a provider, SLF4J discards everything.
        if (LOG instanceof NOPLogger) System.err.println(text);
    }
}
