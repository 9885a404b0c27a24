// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/**
 * Writes events to a stream. An acknowledged event is durable. Events are stored exactly once, and in order for each
 * routing key, through reconnects, failovers and scales.
 *
 * <p>A topic also stores an event's routing key and the writer's time, and takes at most 8 MiB with the key.
 *
 * <p>Futures complete on the client's thread, in order for each key. A stage that runs there must not block, and a
 * wait for one of these futures throws IllegalStateException there. Once an event has failed, the writer accepts no
 * more; open a new one.
 */
public final class EventWriter implements AutoCloseable {
    /** Receives an event's outcome, once, on the client's thread. It must not block. */
    @FunctionalInterface
    public interface Callback {
        /** Takes null after the acknowledgement, or else the event's failure. */
        void done(@Nullable MillraceException failure);
    }

    private static final class Outcome extends ClientFuture<Void> implements Callback {
        @Override
        public void done(@Nullable MillraceException failure) {
            if (failure == null) {
                complete(null);
            } else {
                completeExceptionally(failure);
            }
        }
    }

    private final WriterCore writer;
    private final Loop loop;

    EventWriter(WriterCore writer) {
        this.writer = writer;
        loop = writer.core.loop;
    }

    /**
     * Copies an event and queues it. Waits while unacknowledged events fill {@link ClientOptions#writerMemory}, except
     * on the client's own thread. A null key means no key.
     *
     * @return a future that completes with the acknowledgement, or fails with a {@link MillraceException}. Cancelling
     *     it does not withdraw the event
     * @throws MillraceException if the event is above 1 GiB, or 8 MiB on a topic, or the writer has failed or is closed
     */
    public CompletableFuture<Void> write(@Nullable String routingKey, byte[] payload) {
        Outcome outcome = new Outcome();
        write(routingKey, payload, outcome);
        return outcome;
    }

    /** Like {@link #write(String, byte[])} for an event without a key, which goes to a random segment. */
    public CompletableFuture<Void> write(byte[] payload) {
        Outcome outcome = new Outcome();
        write(payload, outcome);
        return outcome;
    }

    /** Like {@link #write(String, byte[])}, but cheaper if many events share one callback. */
    public void write(@Nullable String routingKey, byte[] payload, Callback callback) {
        if (payload == null) throw MillraceException.invalid("an event's payload is null");
        double key = routingKey == null ? ThreadLocalRandom.current().nextDouble() : RoutingHash.of(routingKey);
        // A character takes at most three bytes.
        askIfLarge(payload.length + (routingKey == null ? 0 : 3L * routingKey.length()));
        if (routingKey != null && isTopic()) {
            stageRecord(key, EventRecord.of(routingKey, payload), System.currentTimeMillis(), callback);
        } else if (payload.length > RecordFrames.REST_BYTES_MAX && isTopic()) {
            throw RecordFrames.tooLarge();
        } else {
            stage(key, routingKey, 0, payload, payload.length, callback);
        }
    }

    /** Like {@link #write(byte[])}, but cheaper if many events share one callback. */
    public void write(byte[] payload, Callback callback) {
        write(null, payload, callback);
    }

    /**
     * Like {@link #write(String, byte[])} for a record. A stream that is not a topic stores only the value.
     *
     * @throws MillraceException with the code FAILED_PRECONDITION if such a stream gets headers, a timestamp or a null
     *     value, and INVALID_ARGUMENT if a topic gets a record above 8 MiB. The writer stays usable after both
     */
    public CompletableFuture<Void> write(EventRecord record) {
        Outcome outcome = new Outcome();
        write(record, outcome);
        return outcome;
    }

    /** Like {@link #write(EventRecord)}, but cheaper if many records share one callback. */
    public void write(EventRecord record, Callback callback) {
        if (record == null) throw MillraceException.invalid("a record is null");
        double key = record.key() == null ? ThreadLocalRandom.current().nextDouble() : RoutingHash.of(record.key());
        boolean hasTime = record.timestamp() != EventRecord.NO_TIMESTAMP;
        askIfLarge(RecordFrames.sizeOf(record.key()) + RecordFrames.sizeOf(record.value()));
        if (!isTopic() && !hasTime && record.value() != null && record.headers().isEmpty()) {
            byte[] keptKey = record.key() == null ? null : record.key().clone();
            stage(key, keptKey, 0, record.value(), record.value().length, callback);
            return;
        }
        if (!writer.topic.isTopicNow()) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "stream " + writer.stream + " is not a topic, so it stores no headers, timestamps or null values."
                            + " Make it one with 'millrace stream update " + writer.stream + " --partitions 1'");
        }
        stageRecord(key, record, hasTime ? record.timestamp() : System.currentTimeMillis(), callback);
    }

    /** Returns whether the writer knows its stream as a topic. It notices a new topic moments after its next write. */
    public boolean isTopic() {
        return writer.topic.isTopic();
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
        writer.core.removeDrain(writer);
        loop.execute(() -> writer.stop(closed));
    }

    /**
     * Waits until all events are acknowledged, and closes the writer. Throws if an event has failed. Without a
     * {@link ClientOptions#retryTimeout}, it outlasts any outage. After an interrupt, it waits for 5 s more at most.
     */
    @Override
    public void close() {
        loop.checkMayBlock();
        writer.staging.refuse(closedError());
        try {
            loop.join(flush());
        } catch (MillraceException failure) {
            if (failure.code() != Code.INTERRUPTED) throw failure;
            finishWithin(Core.CLOSE_TIME, Code.INTERRUPTED);
        } finally {
            abandon();
        }
    }

    /**
     * Like {@link #close()}, but waits for this long at most, also on an interrupted thread. Then it throws
     * UNAVAILABLE, and the unacknowledged events fail.
     */
    public void close(Duration timeout) {
        loop.checkMayBlock();
        writer.staging.refuse(closedError());
        try {
            finishWithin(timeout, Code.UNAVAILABLE);
        } finally {
            abandon();
        }
    }

    private void finishWithin(Duration timeout, Code otherwise) {
        CompletableFuture<Void> flushed = flush();
        if (Loop.outwait(flushed, timeout)) {
            loop.join(flushed);
            return;
        }
        throw new MillraceException(
                        otherwise,
                        "the writer of stream " + writer.stream + " closed after " + timeout.toMillis() + " ms with "
                                + writer.staging.unsettledEvents() + " unacknowledged events")
                .withEffect(true);
    }

    private static MillraceException closedError() {
        return new MillraceException(Code.CLOSED, "the writer is closed");
    }

    /** The stream may just have become a topic. Refusing a large event later would end the writer. */
    private void askIfLarge(long bytes) {
        try {
            if (bytes > RecordFrames.REST_BYTES_MAX - RecordFrames.FIXED_BYTES) writer.topic.isTopicNow();
        } catch (MillraceException failure) {
            if (failure.code() == Code.INTERRUPTED) throw failure;
        }
    }

    private void stageRecord(double key, EventRecord record, long timestamp, Callback callback) {
        byte[] frame = RecordFrames.encode(record, timestamp);
        if (frame == null) throw RecordFrames.tooLarge();
        stage(key, null, RecordFrames.TYPE, frame, record.value() == null ? 0 : record.value().length, callback);
    }

    private void stage(
            double key, @Nullable Object keptKey, int type, byte[] payload, int valueBytes, Callback callback) {
        if (callback == null) throw MillraceException.invalid("an event's callback is null");
        if (payload.length > Event.MAX_BYTES) {
            throw MillraceException.invalid("an event has " + payload.length + " bytes; the limit is 1 GiB");
        }
        writer.staging.write(key, keptKey, type, payload, valueBytes, callback, !loop.thread.inEventLoop());
    }
}
