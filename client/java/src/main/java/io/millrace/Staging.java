// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Where the application's threads meet the client's: it routes events into the blocks of their segments, limits their
 * memory, and tracks flushes. Any thread. It completes no future while it holds its lock.
 */
final class Staging {
    private static final int FLUSH_MEMORY = 128;

    /** The events between two flushes. */
    static final class Generation {
        private final CompletableFuture<Void> settled = new ClientFuture<>();
        private long events;
    }

    /** The unsent events of one segment. */
    static final class Slot {
        final Segment segment;
        /** Only the client's thread uses this. */
        @Nullable
        SegmentWriter writer;

        private final Deque<Block> blocks = new ArrayDeque<>(2);
        private @Nullable Block open;
        private long bytes;
        /** The segment's writer wants to hear of this many bytes. */
        private long wakeAt = 1;

        private int lastBlockBytes;

        private Slot(Segment segment) {
            this.segment = segment;
        }
    }

    private final long memoryMax;
    private final Runnable wake;
    private final Map<SegmentId, Slot> slots = new HashMap<>();
    private final Deque<Generation> flushes = new ArrayDeque<>();
    /** The oldest comes first. Empty unless the stream is a topic. */
    private final List<TopicKeys> routings = new ArrayList<>(0);

    private List<Segment> firstSegments;
    /** The keys up to highs[i] go to routes[i]. */
    private double[] highs;

    /** A route is null until its first event or the first scale, because a transaction may use few of many. */
    private @Nullable Slot[] routes;

    private List<Slot> woken = new ArrayList<>();
    private Generation current = new Generation();
    private long memory;
    private long failedEvents;
    private long eventBytes;
    private @Nullable MillraceException refusal;
    private @Nullable MillraceException failure;

    /** The segments are sorted by their keys. {@code wake} asks for a call of takeWoken(). */
    Staging(long memoryMax, List<Segment> segments, Runnable wake) {
        this.memoryMax = memoryMax;
        this.wake = wake;
        firstSegments = segments;
        highs = new double[segments.size()];
        for (int i = 0; i < highs.length; ++i) highs[i] = segments.get(i).keys().high();
        routes = new Slot[highs.length];
    }

    /** From now on, keyed events become records, and the segments of these partitions get their keys. */
    synchronized void followTopic(TopicKeys keys) {
        if (routings.isEmpty()
                || keys.epoch() > routings.get(routings.size() - 1).epoch()) routings.add(keys);
    }

    synchronized boolean mayChangeRouting() {
        return routings.isEmpty() || routings.get(0).hasKafkaHash();
    }

    /** {@code keptKey} is the key of a plain event, as a String or as bytes. */
    void write(
            double key,
            @Nullable Object keptKey,
            int type,
            byte[] payload,
            int valueBytes,
            EventWriter.Callback done,
            boolean mayWait) {
        boolean mustWake;
        synchronized (this) {
            try {
                while (memory >= memoryMax && mayWait && refusal == null) wait();
            } catch (InterruptedException interrupt) {
                throw Loop.interrupted();
            }
            if (refusal != null) throw refusal.withEffect(false);
            if (memory == 0) forgetOldRoutings();
            mustWake = woken.isEmpty();
            add(current, key, keptKey, type, payload, 0, payload.length, done);
            ++current.events;
            eventBytes += Event.HEADER_BYTES + valueBytes;
            mustWake &= !woken.isEmpty();
        }
        if (mustWake) wake.run();
    }

    synchronized boolean isFull() {
        return memory >= memoryMax;
    }

    synchronized CompletableFuture<Void> flush() {
        if (current.events > 0) {
            flushes.add(current);
            memory += FLUSH_MEMORY;
            current = new Generation();
        }
        if (!flushes.isEmpty()) return flushes.getLast().settled.copy();
        return failure == null ? CompletableFuture.completedFuture(null) : CompletableFuture.failedFuture(failure);
    }

    synchronized List<Slot> takeWoken() {
        List<Slot> taken = woken;
        woken = new ArrayList<>();
        return taken;
    }

    /**
     * Returns the slot's oldest block if it is complete or has {@code bytesMin}. Otherwise the slot wakes at that size.
     */
    synchronized @Nullable Block take(Slot slot, long bytesMin) {
        boolean waits = slot.bytes < bytesMin && slot.blocks.size() < 2;
        slot.wakeAt = waits ? bytesMin : Long.MAX_VALUE;
        if (waits) return null;
        Block block = slot.blocks.remove();
        if (block == slot.open) slot.open = null;
        slot.bytes -= block.bytes;
        slot.lastBlockBytes = block.bytes;
        return block;
    }

    /** If the slot is empty, its next event wakes it. */
    synchronized boolean hasEvents(Slot slot) {
        slot.wakeAt = slot.bytes == 0 ? 1 : Long.MAX_VALUE;
        return slot.bytes > 0;
    }

    /** Completes the blocks' events, and then the flushes that waited for them. */
    void settle(Collection<Block> blocks, @Nullable MillraceException outcome) {
        blocks.forEach(block -> block.complete(outcome));
        List<Generation> flushed = new ArrayList<>(0);
        MillraceException failed;
        synchronized (this) {
            boolean wasFull = memory >= memoryMax;
            for (Block block : blocks) {
                memory -= block.memory();
                block.generation.events -= block.events;
                if (outcome != null) failedEvents += block.events;
            }
            while (!flushes.isEmpty() && flushes.getFirst().events == 0) flushed.add(flushes.remove());
            memory -= (long) FLUSH_MEMORY * flushed.size();
            if (wasFull && memory < memoryMax) notifyAll();
            failed = failure;
        }
        for (Generation generation : flushed) {
            if (failed == null) {
                generation.settled.complete(null);
            } else {
                generation.settled.completeExceptionally(failed);
            }
        }
    }

    /**
     * Gives a sealed segment's keys, and then its unstored events in their order, to its successors. In a merge, the
     * other predecessors keep their keys until their own events move.
     */
    void replace(Slot sealed, List<Block> unacknowledged, List<Segment> successors) {
        synchronized (this) {
            // Each event stays in a slot throughout, where the writer's end finds it if memory runs out.
            for (int i = unacknowledged.size() - 1; i >= 0; --i) sealed.blocks.addFirst(unacknowledged.get(i));
            double[] newHighs = new double[routes.length + 2 * successors.size()];
            Slot[] newRoutes = new Slot[newHighs.length];
            int size = 0;
            for (int i = 0; i < routes.length; ++i) {
                if (slotAt(i) != sealed) {
                    size = route(newHighs, newRoutes, size, highs[i], slotAt(i));
                    continue;
                }
                for (Segment next : successors) {
                    if (next.keys().high() <= (i == 0 ? 0 : highs[i - 1])
                            || next.keys().low() >= highs[i]) {
                        continue;
                    }
                    size = route(newHighs, newRoutes, size, Math.min(next.keys().high(), highs[i]), slotOf(next));
                }
            }
            highs = Arrays.copyOf(newHighs, size);
            routes = Arrays.copyOf(newRoutes, size);
            firstSegments = List.of();
            for (; !sealed.blocks.isEmpty(); sealed.blocks.remove()) move(sealed.blocks.getFirst());
            surrender(sealed);
            slots.remove(sealed.segment.id());
            if (routings.size() > 1 && slots.keySet().stream().allMatch(this::hasNewestRouting)) forgetOldRoutings();
            notifyAll();
        }
        wake.run();
    }

    synchronized List<Block> surrender(Slot slot) {
        List<Block> unsent = List.copyOf(slot.blocks);
        slot.blocks.clear();
        slot.open = null;
        slot.bytes = 0;
        slot.wakeAt = 1;
        return unsent;
    }

    synchronized List<Slot> slots() {
        return List.copyOf(slots.values());
    }

    /** Refuses further events. */
    synchronized void refuse(MillraceException why) {
        if (refusal == null) refusal = why;
        notifyAll();
    }

    /** Completes all flushes of a writer that has stopped, even if its failure has left the counts incomplete. */
    void endFlushes() {
        synchronized (this) {
            flushes.forEach(generation -> generation.events = 0);
            current.events = 0;
        }
        settle(List.of(), null);
    }

    synchronized long eventBytes() {
        return eventBytes;
    }

    synchronized long failedEvents() {
        return failedEvents;
    }

    synchronized long unsettledEvents() {
        return current.events
                + flushes.stream().mapToLong(generation -> generation.events).sum();
    }

    synchronized boolean hasUnsettled() {
        return memory > 0;
    }

    /** Refuses further events, and makes all flushes fail from now on. */
    synchronized void fail(MillraceException why) {
        if (failure == null || why.mayHaveTakenEffect()) failure = why;
        refuse(why);
    }

    /** Joins neighbours, or the table would keep every bound of every epoch. Returns the table's new size. */
    private static int route(double[] highs, Slot[] routes, int size, double high, Slot slot) {
        int at = size > 0 && routes[size - 1] == slot ? size - 1 : size;
        highs[at] = high;
        routes[at] = slot;
        return at + 1;
    }

    private Slot slotOf(Segment segment) {
        return slots.computeIfAbsent(segment.id(), id -> new Slot(segment));
    }

    private void move(Block block) {
        if (block.isLarge()) {
            // A copy would need the event's memory a second time, and keep the client's thread busy.
            Slot slot = slotFor(positionOf(bytesOf(block.keptKey(0)), block.firstKey()));
            slot.blocks.add(block);
            slot.open = null;
            grow(slot, block.bytes);
            return;
        }
        int[] moved = {0};
        block.moveTo((key, type, source, offset, length, done) ->
                add(block.generation, key, block.keptKey(moved[0]++), type, source, offset, length, done));
        memory -= block.memory();
    }

    private Slot slotFor(double key) {
        // Keys are random, so this search avoids branches that the processor would mispredict.
        int low = 0;
        for (int size = highs.length; size > 1; size -= size / 2) {
            low += (size / 2) & (int) (Double.doubleToRawLongBits(highs[low + size / 2 - 1] - key) >> 63);
        }
        return slotAt(low);
    }

    private Slot slotAt(int route) {
        Slot slot = routes[route];
        if (slot == null) {
            slot = slotOf(firstSegments.get(route));
            routes[route] = slot;
        }
        return slot;
    }

    private static byte @Nullable [] bytesOf(@Nullable Object key) {
        return key instanceof String text ? text.getBytes(StandardCharsets.UTF_8) : (byte[]) key;
    }

    private boolean hasNewestRouting(SegmentId segment) {
        return segment.epoch() >= routings.get(routings.size() - 1).epoch();
    }

    /** Call this only while no older segment has events that a new one could overtake. */
    private void forgetOldRoutings() {
        if (routings.size() > 1) routings.subList(0, routings.size() - 1).clear();
    }

    /** A key follows new partitions only once its old segment has handed its events over, so none overtakes those. */
    private double positionOf(byte @Nullable [] key, double given) {
        double position = given;
        for (int i = 0; key != null && i < routings.size() && routings.get(i).hasKafkaHash(); ++i) {
            if (i > 0
                    && slotFor(position).segment.id().epoch() < routings.get(i).epoch()) break;
            position = routings.get(i).positionOf(key);
        }
        return position;
    }

    private void add(
            Generation generation,
            double given,
            @Nullable Object keptKey,
            int type,
            byte[] source,
            int offset,
            int length,
            EventWriter.Callback done) {
        double key = given;
        if (!routings.isEmpty()) {
            if (keptKey != null && length <= RecordFrames.REST_BYTES_MAX) {
                long now = System.currentTimeMillis();
                byte[] value = Arrays.copyOfRange(source, offset, offset + length);
                // If the key makes the record too large, its segment's writer fails it.
                EventRecord record = new EventRecord(bytesOf(keptKey), value, List.of(), now);
                byte[] frame = RecordFrames.encode(record, now, Event.MAX_BYTES);
                if (frame != null) {
                    add(generation, given, null, RecordFrames.TYPE, frame, 0, frame.length, done);
                    return;
                }
            }
            if (routings.get(0).hasKafkaHash()) {
                key = positionOf(
                        type == RecordFrames.TYPE ? RecordFrames.keyOf(source, offset) : bytesOf(keptKey), given);
            }
        }
        Slot slot = slotFor(key);
        Block block = slot.open;
        boolean isNew = block == null || block.generation != generation || !block.hasRoom(length);
        long before = isNew ? 0 : block.memory();
        if (isNew) block = newBlock(slot, generation, Event.HEADER_BYTES + length);
        block.add(key, type, source, offset, length, done);
        if (isNew) {
            slot.blocks.add(block);
            slot.open = block;
        }
        if (keptKey != null) block.keepKey(keptKey);
        memory += block.memory() - before;
        grow(slot, Event.HEADER_BYTES + length);
    }

    private void grow(Slot slot, int bytes) {
        slot.bytes += bytes;
        if (slot.bytes >= slot.wakeAt) {
            slot.wakeAt = Long.MAX_VALUE;
            woken.add(slot);
        }
    }

    /** The last block predicts the size of this one, which saves copies. The guess takes a part of the slot's share. */
    private Block newBlock(Slot slot, Generation generation, int firstBytes) {
        long last = slot.blocks.isEmpty() ? slot.lastBlockBytes : slot.blocks.getLast().bytes;
        long likely = Math.min(Math.min(last + last / 4, Block.FULL_BYTES), memoryMax / 4 / routes.length);
        int bytes = (int) Math.max(firstBytes, likely);
        return new Block(generation, bytes, bytes / Math.max(firstBytes, 64) + 1);
    }
}
