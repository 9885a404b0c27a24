// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The entry point: a client of one server or cluster. It runs one thread, which all its writers and readers share. A
 * program usually needs only one client.
 */
public final class MillraceClient implements AutoCloseable {
    private final Core core;
    private final Segments segments;
    private final Streams streams;

    private MillraceClient(ClientOptions options) {
        core = new Core(options);
        segments = new Segments(core);
        streams = new Streams(core, segments);
    }

    /** Checks the options and reads the TLS files. The client connects when it is first used. */
    public static MillraceClient create(ClientOptions options) {
        return new MillraceClient(options.clone());
    }

    /** Returns the calls that manage scopes and streams, and find positions. */
    public Streams streams() {
        return streams;
    }

    /** Returns the questions about segments that connectors ask. */
    public Segments segments() {
        return segments;
    }

    /** Opens a writer. Throws NOT_FOUND without the stream, and SEALED if it accepts no more events. */
    public EventWriter writer(StreamName stream) {
        List<Segment> current = segments.current(stream);
        if (current.isEmpty()) throw WriterCore.sealedError(stream);
        return new EventWriter(new WriterCore(core, stream, current, null, new AtomicBoolean()));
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
     * limit, which is 10 minutes by default.
     */
    public Transaction beginTransaction(StreamName stream, Duration lease) {
        return Transaction.begin(core, stream, lease);
    }

    /**
     * Continues a transaction in any state, whichever process began it. An open one holds all events that were flushed,
     * and perhaps some later ones. Throws NOT_FOUND if the server does not know it.
     */
    public Transaction resumeTransaction(StreamName stream, UUID id, Duration lease) {
        return Transaction.resume(core, stream, id, lease);
    }

    /**
     * Ends the client's thread and connections. Unacknowledged events and waiting calls fail, so close writers first.
     */
    @Override
    public void close() {
        core.close();
    }
}
