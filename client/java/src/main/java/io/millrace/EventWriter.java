// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Writes events to a stream. An acknowledged event is durable. Events are stored exactly once, and in order for each
 * routing key, through reconnects, failovers and scales.
 *
 * <p>Futures complete on the client's thread, in order for each key. A stage that runs there must not block. Once an
 * event has failed, the writer accepts no more; open a new one.
 */
public final class EventWriter implements AutoCloseable {
    private final WriterCore writer;
    private final Loop loop;

    EventWriter(WriterCore writer) {
        this.writer = writer;
        loop = writer.core.loop;
    }

    /**
     * Copies an event and queues it. Waits while unacknowledged events fill {@link ClientOptions#writerMemory}, except
     * on the client's own thread.
     *
     * @return a future that completes with the acknowledgement, or fails with a {@link MillraceException}. Cancelling
     *     it does not withdraw the event
     * @throws MillraceException if the event is above 1 GiB, or the writer has failed or is closed
     */
    public CompletableFuture<Void> write(String routingKey, byte[] payload) {
        return stage(RoutingHash.of(routingKey), payload);
    }

    /** Like {@link #write(String, byte[])} for an event without a key, which goes to a random segment. */
    public CompletableFuture<Void> write(byte[] payload) {
        return stage(ThreadLocalRandom.current().nextDouble(), payload);
    }

    /** Returns whether a write would wait now. */
    public boolean isFull() {
        return writer.staging.isFull();
    }

    /** Returns a future that completes once all earlier events are acknowledged, and fails if any event has failed. */
    public CompletableFuture<Void> flush() {
        return writer.staging.flush();
    }

    /** Closes the writer without waiting. Unacknowledged events fail. */
    public void abandon() {
        MillraceException closed = closedError();
        writer.staging.refuse(closed);
        loop.execute(() -> writer.stop(closed));
    }

    /** Waits until all events are acknowledged, and closes the writer. Throws if an event has failed. */
    @Override
    public void close() {
        loop.checkMayBlock();
        writer.staging.refuse(closedError());
        try {
            loop.join(flush());
        } finally {
            abandon();
        }
    }

    private static MillraceException closedError() {
        return new MillraceException(Code.CLOSED, "the writer is closed");
    }

    private CompletableFuture<Void> stage(double key, byte[] payload) {
        if (payload.length > Event.MAX_BYTES) {
            throw MillraceException.invalid("an event has " + payload.length + " bytes; the limit is 1 GiB");
        }
        return writer.staging.write(key, payload, !loop.thread.inEventLoop());
    }
}
