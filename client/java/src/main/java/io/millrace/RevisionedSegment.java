// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * The one segment of a stream, used as a log with conditional appends. A revision is an offset between two entries.
 * Each call blocks, and retries for the connect timeout. It throws NOT_FOUND after the stream was deleted, even if it
 * was created again. One owner at a time.
 */
final class RevisionedSegment implements AutoCloseable {
    private static final int ENTRY_BYTES_MAX = 8 << 20;
    private static final int READ_BYTES = 1 << 20;
    private static final UUID MARK = UUID.fromString("7df9a874-246c-c9d6-9397-cdd19ead68c5");
    private static final long NO_VALUE = Long.MIN_VALUE;
    private static final long FAILED_WATCH_PAUSE_NANOS = 100_000_000;

    private final Core core;
    private final Locations.Key key;
    private final String name;
    /** Not shared, because only the end of its connection cancels a waiting read. */
    private final StoreCalls stores;

    private final UUID writer = UUID.randomUUID();
    private long eventNumber;
    private volatile boolean closed;

    /** Only the client's thread uses these two. */
    private @Nullable Link setUpOn;

    private Tokens.@Nullable Token setUpWith;

    RevisionedSegment(Core core, StreamName stream) {
        this.core = core;
        List<Segment> current = core.loop.await(() -> core.calls.current(stream, core.controllers.normally));
        if (current.isEmpty()) throw WriterCore.sealedError(stream);
        key = new Locations.Key(stream, current.get(0).id());
        name = stream.nameOf(key.segment());
        stores = new StoreCalls(core);
    }

    Wire.Info bounds() {
        return repeat(retry -> stores.info(key, retry));
    }

    /** Returns the entries from the revision to the current end. Throws TRUNCATED if that revision is gone. */
    List<byte[]> read(long revision) {
        long end = bounds().length();
        if (revision > end) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "stream " + key.stream() + " ends before revision " + revision
                            + ": the server was restored from an older copy");
        }
        List<byte[]> entries = new ArrayList<>();
        EventCutter cutter = new EventCutter();
        for (long offset = revision; offset < end && !cutter.isDamaged(); ) {
            byte[] piece = readPiece(offset, (int) Math.min(end - offset, READ_BYTES));
            new SegmentReader.Events(key.stream(), key.segment(), 0, cutter.feed(piece))
                    .forEachRemaining(entry -> entries.add(entry.payload()));
            offset += piece.length;
        }
        if (cutter.pendingBytes() == 0) return entries;
        throw new MillraceException(Code.CORRUPT, "segment " + name + " holds bytes that are not an entry");
    }

    private byte[] readPiece(long offset, int length) {
        return repeat(retry ->
                stores.call(key, Wire.read(name, offset, length), retry, StoreCalls.Wait.BRIEFLY, (reply, store) -> {
                    Wire.Read read = StoreCalls.expect(Wire.Read.class, reply, store);
                    if (read.offset() != offset || read.data().length > length) {
                        throw Wire.malformed("other bytes than were asked for");
                    }
                    if (read.data().length > 0) return read.data();
                    throw MillraceException.moving("segment store " + store + " cannot read these bytes now");
                }));
    }

    /** Appends if the segment ends at the revision. The result is exact even if a reply gets lost. */
    boolean appendAt(long revision, byte[] entry) {
        if (entry.length > ENTRY_BYTES_MAX) {
            throw new MillraceException(
                    Code.LIMIT_EXCEEDED,
                    "an entry for " + key.stream() + " has " + entry.length + " bytes; the limit is 8 MiB");
        }
        Append append = new Append(revision, entry, ++eventNumber);
        try {
            return repeat(retry -> writing((link, token) -> append.attempt(link, token, retry)));
        } catch (MillraceException failure) {
            throw failure.withEffect(true);
        }
    }

    /** Returns the revision that the server stores beside the segment, or a negative number. */
    long mark() {
        return repeat(retry -> stores.call(
                key,
                Wire.attribute(name, MARK),
                retry,
                StoreCalls.Wait.BRIEFLY,
                (reply, store) ->
                        StoreCalls.expect(Wire.Attribute.class, reply, store).value()));
    }

    /** Moves the mark forward, and truncates at the previous one. A rival that has moved it meanwhile wins. */
    void moveMark(long revision) {
        long previous = mark();
        if (previous >= revision) return;
        change(Wire.replaceAttribute(name, MARK, previous, revision));
        if (previous != NO_VALUE) change(Wire.truncate(name, previous));
    }

    /** Completes when a read of the revision may return new entries or an error. It never fails. */
    CompletableFuture<Void> watch(long revision) {
        return CompletableFuture.completedFuture(null)
                .thenComposeAsync(
                        nothing -> stores.call(
                                key,
                                Wire.read(name, revision, 1),
                                core.callRetry(),
                                StoreCalls.Wait.FOR_EVENTS,
                                (reply, store) -> reply instanceof Wire.Read read && read.data().length > 0),
                        core.loop)
                .exceptionally(failure -> false)
                // A sealed segment answers at once, and the caller must not spin.
                .thenCompose(grown ->
                        grown ? CompletableFuture.completedFuture(null) : core.loop.pause(FAILED_WATCH_PAUSE_NANOS));
    }

    @Override
    public void close() {
        closed = true;
        core.loop.execute(stores.links::close);
    }

    private <T> T repeat(Function<Retry, CompletableFuture<T>> attempt) {
        Retry retry = core.callRetry();
        return core.loop.await(() -> retry.run("accessing " + key.stream(), () -> closed, () -> attempt.apply(retry)));
    }

    /** Ignores the reply, because the next compaction makes up for a refusal. */
    private void change(Wire.Request request) {
        repeat(retry -> writing((link, token) -> send(link, token, request, retry)));
    }

    private <T> CompletableFuture<T> writing(BiFunction<Link, Tokens.Token, CompletableFuture<T>> work) {
        return core.locations
                .find(key)
                .thenCompose(store -> core.tokens
                        .get(new Tokens.Need(key.stream(), true), store)
                        .thenCompose(token -> work.apply(stores.links.to(store, any -> true), token))
                        .whenComplete((value, failure) -> {
                            if (failure == null) return;
                            setUpOn = null;
                            core.locations.suspect(key, store);
                        }));
    }

    private CompletableFuture<Wire.Reply> send(Link link, Tokens.Token token, Wire.Request request, Retry retry) {
        return new StoreCalls.Exchange(core, link, key, retry, StoreCalls.Wait.BRIEFLY)
                .send(request, new Tokens.Need(key.stream(), true), token);
    }

    /** One append, through all its attempts. */
    private final class Append {
        private final long number;
        private final Wire.Request request;
        private int sent;

        Append(long revision, byte[] entry, long number) {
            this.number = number;
            request = Wire.appendEventAt(writer, number, revision, entry);
        }

        CompletableFuture<Boolean> attempt(Link link, Tokens.Token token, Retry retry) {
            CompletableFuture<Boolean> stored = link == setUpOn && token == setUpWith
                    ? CompletableFuture.completedFuture(false)
                    : isStored(link, token, retry);
            return stored.thenCompose(done -> {
                if (done) return CompletableFuture.completedFuture(true);
                ++sent;
                return send(link, token, request, retry).thenCompose(reply -> {
                    if (reply instanceof Wire.Refusal refusal && refusal.why() == Wire.Why.CONDITION) {
                        // The append may have conflicted with an earlier copy of itself.
                        return sent == 1 ? CompletableFuture.completedFuture(false) : isStored(link, token, retry);
                    }
                    StoreCalls.expect(Wire.Appended.class, reply, link.store);
                    return CompletableFuture.completedFuture(true);
                });
            });
        }

        /** Sets the writer up, whose reply has its last event number. */
        private CompletableFuture<Boolean> isStored(Link link, Tokens.Token token, Retry retry) {
            return send(link, token, Wire.setUp(writer, name), retry).thenApply(reply -> {
                long last =
                        StoreCalls.expect(Wire.SetUp.class, reply, link.store).lastEvent();
                setUpOn = link;
                setUpWith = token;
                return last >= number;
            });
        }
    }
}
