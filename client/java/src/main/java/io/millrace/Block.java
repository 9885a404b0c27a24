// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A batch of one segment's events that is sent, stored and acknowledged as a unit. One owner at a time. */
final class Block {
    /** Only a block of one event is larger. */
    static final int FULL_BYTES = 256 << 10;
    /** A larger event does not fit into an append. */
    private static final int APPEND_BYTES_MAX = (8 << 20) + Event.HEADER_BYTES;
    /** An event's future, and its places in the two arrays. */
    private static final int EVENT_MEMORY = 40;

    private static final Logger LOG = LoggerFactory.getLogger(Block.class);
    private static final int BLOCK_MEMORY = 256;
    private static final int KEY_MEMORY = 44;
    private static final int PREFETCH_EVENTS = 64;
    private static final EventWriter.Callback MOVED = failure -> {};
    private static final VarHandle INTS = MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.BIG_ENDIAN);

    /** Receives the events of a block that is taken apart. */
    interface Sink {
        void add(double key, int type, byte[] source, int offset, int length, EventWriter.Callback done);
    }

    final Staging.Generation generation;
    byte[] data;
    int bytes;
    int events;
    long lastEvent;
    /** The hash of each event's key, to route the event again if the segment is sealed. */
    private double[] keys;

    private EventWriter.Callback[] callbacks;
    /** The key of each event whose frame lacks it, as a String or as bytes. The segment's successors may need it. */
    private @Nullable Object[] keptKeys = {};

    private long keptMemory;

    Block(Staging.Generation generation, int bytesLikely, int eventsLikely) {
        this.generation = generation;
        data = new byte[bytesLikely];
        keys = new double[eventsLikely];
        callbacks = new EventWriter.Callback[eventsLikely];
    }

    static int intAt(byte[] bytes, int offset) {
        return (int) INTS.get(bytes, offset);
    }

    boolean hasRoom(int payloadBytes) {
        return payloadBytes <= FULL_BYTES - Event.HEADER_BYTES - bytes;
    }

    boolean isLarge() {
        return bytes > APPEND_BYTES_MAX;
    }

    long memory() {
        return BLOCK_MEMORY + keptMemory + data.length + (long) keys.length * EVENT_MEMORY;
    }

    /** Adds a frame of this type. The source has all of it but the type and the length. */
    void add(double key, int type, byte[] source, int offset, int length, EventWriter.Callback done) {
        int end = bytes + Event.HEADER_BYTES + length;
        if (end > data.length) data = Arrays.copyOf(data, Math.max(end, Math.min(2 * data.length, FULL_BYTES)));
        if (events == keys.length) {
            callbacks = Arrays.copyOf(callbacks, 2 * events);
            keys = Arrays.copyOf(keys, 2 * events);
        }
        callbacks[events] = done;
        INTS.set(data, bytes, type);
        INTS.set(data, bytes + 4, length);
        System.arraycopy(source, offset, data, bytes + Event.HEADER_BYTES, length);
        bytes = end;
        keys[events++] = key;
    }

    /** Remembers the key of the last event. */
    void keepKey(Object key) {
        if (keptKeys.length < events) keptKeys = Arrays.copyOf(keptKeys, keys.length);
        keptKeys[events - 1] = key;
        if (events > 1 && keptKeys[events - 2] == key) return;
        keptMemory += KEY_MEMORY + (key instanceof String text ? text.length() : ((byte[]) key).length);
    }

    @Nullable
    Object keptKey(int event) {
        return event < keptKeys.length ? keptKeys[event] : null;
    }

    double firstKey() {
        return keys[0];
    }

    /** If the sink throws, this block keeps the callbacks of only those events that have not moved. */
    void moveTo(Sink sink) {
        int at = 0;
        for (int i = 0; i < events; ++i) {
            int length = intAt(data, at + 4);
            sink.add(keys[i], intAt(data, at), data, at + Event.HEADER_BYTES, length, callbacks[i]);
            callbacks[i] = MOVED;
            at += Event.HEADER_BYTES + length;
        }
    }

    /** Calls the callbacks in the order of their events. */
    void complete(@Nullable MillraceException failure) {
        for (int from = 0; from < events; from += PREFETCH_EVENTS) {
            int to = Math.min(events, from + PREFETCH_EVENTS);
            // With many segments, a block's futures lie far apart. These reads wait for memory together, whereas the
            // atomic operations of completing them would wait one after the other.
            for (int i = from; i < to; ++i) {
                if (callbacks[i] instanceof CompletableFuture<?> future) future.getNumberOfDependents();
            }
            for (int i = from; i < to; ++i) {
                try {
                    callbacks[i].done(failure);
                } catch (RuntimeException | Error thrown) {
                    LOG.error("an event's callback has thrown", thrown);
                }
            }
        }
    }
}
