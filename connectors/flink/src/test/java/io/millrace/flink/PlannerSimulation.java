// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.flink.api.connector.source.SourceEvent;

/**
 * Runs the planner with a model of Flink: readers, slow events, checkpoints that abort, failures and rescales.
 *
 * <p>A subtask's output counts as delivered only when a checkpoint completes, because until then it may wait in the
 * network. So each event must follow its key's previous event either on the same subtask or after such a checkpoint.
 */
final class PlannerSimulation implements Planner.Readers {
    private static final int KEYS = 16;

    /** Each breaks a rule that the planner relies on or sets. The simulation must notice. */
    enum Mistake {
        NONE,
        TRUST_AN_INCOMPLETE_CHECKPOINT,
        FORGET_A_FINISHED_SPLIT_AT_ONCE,
        SKIP_THE_RESET,
        DROP_RETURNED_SPLITS,
        DROP_RESTORED_SPLITS_BEFORE_THE_WELCOME,
        RELEASE_THE_WATERMARK_AT_ONCE,
        CLAIM_TO_HAVE_CAUGHT_UP,
        HAND_OVER_AT_THE_BARRIER,
        READ_ON_AFTER_THE_BARRIER,
        FORGET_A_HAND_OVER_AT_ONCE,
        DROP_THE_HOLD_OF_A_HAND_OVER,
        PUBLISH_THE_PLANNERS_OFFSETS
    }

    private record Item(int key, int number, long time) {}

    private record Stored(Split split, List<Item> events, List<Split> successors) {}

    private record Checkpoint(long id, byte[] planner, Map<Integer, List<Split>> readers, List<Item> output) {}

    private record Assignment(long afterCheckpoint, Split split) {}

    private final class Reader {
        final List<Split> restored = new ArrayList<>();
        final TreeMap<Long, Split> reading = new TreeMap<>();
        final Map<Long, Split> finished = new TreeMap<>();
        /** The watermark of each split that is being read or held. */
        final Map<Long, Long> times = new HashMap<>();

        final Queue<SourceEvent> reports = new ArrayDeque<>();
        final Queue<Runnable> inbox = new ArrayDeque<>();
        /** Flink holds events back between the planner's snapshot and the reader's. */
        final Queue<Runnable> gated = new ArrayDeque<>();

        final List<Assignment> assignments = new ArrayList<>();
        final List<Item> output = new ArrayList<>();
        final HandOver handOver = new HandOver();
        long watermark = -1;
        boolean idle;
        boolean welcomed;
        boolean ended;
        boolean registered;
        /** A task that has ended takes part in one more checkpoint, and has no state in later ones. */
        long endedIn = Long.MAX_VALUE;

        Reader(List<Split> state) {
            reports.add(new Messages.Hello(state));
            if (mistake != Mistake.DROP_RESTORED_SPLITS_BEFORE_THE_WELCOME) restored.addAll(state);
        }
    }

    private final Random random;
    private final Mistake mistake;
    private final boolean shuffles;
    private final boolean hasCheckpoints;
    private final boolean keepsOrder;
    /** A HybridSource passes on only a failure that returns splits. */
    private final boolean isWrapped;

    private final int eventsMax;
    private final Set<Item> arrived = new HashSet<>();
    private final TreeMap<Long, Stored> stream = new TreeMap<>();
    private final int[] written = new int[KEYS];
    private final int[] expected;
    private final int[] delivered = new int[KEYS];
    private final Map<Reader, List<Item>> beforeBarrier = new HashMap<>();
    private final Planner.State first;
    private Planner planner;
    private Reader[] readers;
    private Checkpoint complete;
    private Checkpoint pending;
    private long lastCheckpoint;
    private long clock;
    private long watermark;
    private long nanos;
    /** The completed checkpoint that the planner has not heard of yet, or 0. */
    private long unannounced;

    int handOvers;

    PlannerSimulation(long seed, Mistake mistake) {
        random = new Random(seed * 0x9E3779B97F4A7C15L);
        this.mistake = mistake;
        shuffles = random.nextInt(3) > 0;
        hasCheckpoints = random.nextInt(10) > 0;
        keepsOrder = random.nextInt(4) > 0;
        isWrapped = random.nextInt(3) == 0;
        eventsMax = random.nextBoolean() ? 2 : 30;
        int epochs = 1 + random.nextInt(eventsMax == 2 ? 25 : 8);
        int lastEpoch = random.nextInt(3) == 0 ? random.nextInt(epochs) : -1;
        List<Split> current = cut(0, 0, KEYS);
        List<Split> head = List.copyOf(current);
        List<Split> ends = new ArrayList<>();
        int[] wanted = written;
        for (int epoch = 0; epoch < epochs; ++epoch) {
            if (epoch > 0) scale(current, epoch);
            write(current);
            if (epoch != lastEpoch) continue;
            current.forEach(
                    last -> ends.add(last.at(stream.get(last.id()).events.size())));
            wanted = written.clone();
            write(current);
        }
        expected = wanted;
        first = new Planner.State("s/t", head, List.of(), ends);
    }

    private List<Split> cut(int epoch, int from, int to) {
        List<Split> parts = new ArrayList<>();
        for (int low = from, high; low < to; low = high) {
            high = low + 1 + random.nextInt(to - low);
            long id = (long) epoch << 32 | stream.size();
            double keys = KEYS;
            parts.add(new Split(id, low / keys, high / keys, 0, Long.MAX_VALUE, Split.Kind.SMALL, null));
            stream.put(id, new Stored(parts.get(parts.size() - 1), new ArrayList<>(), new ArrayList<>()));
        }
        return parts;
    }

    private void scale(List<Split> current, int epoch) {
        int from = random.nextInt(current.size());
        List<Split> sealed = current.subList(from, Math.min(current.size(), from + 1 + random.nextInt(3)));
        int low = (int) (sealed.get(0).low() * KEYS);
        List<Split> next = cut(epoch, low, (int) (sealed.get(sealed.size() - 1).high() * KEYS));
        sealed.forEach(old -> next.stream().filter(old::precedes).forEach(stream.get(old.id()).successors::add));
        sealed.clear();
        current.addAll(from, next);
    }

    /** Every segment gets an event, because a quiet one stalls Flink's watermark in any source. */
    private void write(List<Split> current) {
        for (Split split : current) {
            for (int left = 1 + random.nextInt(eventsMax); left > 0; --left) {
                int key = random.nextInt((int) (split.low() * KEYS), (int) (split.high() * KEYS));
                stream.get(split.id()).events.add(new Item(key, written[key]++, ++clock));
            }
        }
    }

    /** Throws if an event is lost, doubled, reordered or late, or if the job stalls. */
    void run() throws IOException {
        restart();
        int faultsUntil = random.nextInt(8000);
        int faultEvery = 30 << random.nextInt(6);
        for (int step = 0;
                !Arrays.stream(readers).allMatch(reader -> hasCheckpoints ? isGone(reader) : reader.ended);
                ++step) {
            assertTrue("the job stalls", step < faultsUntil + 200_000);
            if (step < faultsUntil && random.nextInt(faultEvery) == 0) fail();
            act(random.nextInt(readers.length));
        }
        if (!hasCheckpoints) Arrays.stream(readers).forEach(reader -> deliver(reader.output));
        assertEquals("events are lost", Arrays.toString(expected), Arrays.toString(delivered));
    }

    private boolean isGone(Reader reader) {
        return complete != null && reader.endedIn <= complete.id;
    }

    private boolean allAreRegistered() {
        return Arrays.stream(readers).allMatch(reader -> reader.registered);
    }

    private void announce() {
        if (unannounced > 0) planner.settle(unannounced);
        unannounced = 0;
    }

    private void advanceHandOver(Reader reader) {
        Messages.HandedOver handed = reader.handOver.leaving();
        for (Split split : handed.splits()) {
            reader.reading.remove(split.id());
            if (mistake == Mistake.DROP_THE_HOLD_OF_A_HAND_OVER) reader.times.remove(split.id());
            ++handOvers;
        }
        if (!handed.splits().isEmpty()) reader.reports.add(handed);
        reader.handOver.resuming(nanos);
    }

    private void act(int index) throws IOException {
        Reader reader = readers[index];
        nanos += HandOver.PATIENCE_NANOS / 200;
        switch (random.nextInt(13)) {
            case 0, 1 -> {
                if (!reader.registered && mistake != Mistake.SKIP_THE_RESET) planner.reset(index, List.of());
                if (reader.registered && !reader.reports.isEmpty()) planner.report(index, reader.reports.remove());
                reader.registered = true;
            }
            case 2 -> {
                if (random.nextInt(4) == 0) announce();
                if (allAreRegistered()) planner.plan(this);
            }
            case 7 -> advanceHandOver(reader);
            case 3, 4 -> {
                if (!reader.inbox.isEmpty()) reader.inbox.remove().run();
            }
            case 5 -> {
                if (hasCheckpoints) advanceCheckpoint(index);
            }
            case 6 -> reportProgress(reader);
            default -> read(reader);
        }
        advanceWatermark(reader);
    }

    private void read(Reader reader) {
        if (reader.reading.isEmpty()) return;
        Split split = List.copyOf(reader.reading.values()).get(random.nextInt(reader.reading.size()));
        if (reader.handOver.isStopped(split.id()) && mistake != Mistake.READ_ON_AFTER_THE_BARRIER) return;
        Stored stored = stream.get(split.id());
        if (split.offset() < Math.min(split.end(), stored.events.size())) {
            Item event = stored.events.get((int) split.offset());
            long before = Stream.concat(reader.output.stream(), sentBeforeBarrier(reader))
                    .filter(other -> other.key == event.key)
                    .count();
            if (keepsOrder) assertEquals("an event may overtake another", delivered[event.key] + before, event.number);
            // Without order and checkpoints, the source cannot know when the network has delivered an event.
            assertTrue("an event is late", !shuffles || !keepsOrder && !hasCheckpoints || event.time > watermark);
            reader.output.add(event);
            reader.times.put(split.id(), event.time);
            reader.reading.put(split.id(), split.at(split.offset() + 1));
            return;
        }
        // The stream is sealed only when no subtask reads history any more, so its last segments act as a tail.
        if (stored.successors.isEmpty() && !isCaughtUp()) return;
        Split done = split.finish(split.offset() == split.end() ? List.of() : describe(stored.successors));
        reader.reading.remove(split.id());
        if (mistake != Mistake.FORGET_A_FINISHED_SPLIT_AT_ONCE) reader.finished.put(split.id(), done);
        if (mistake == Mistake.RELEASE_THE_WATERMARK_AT_ONCE) reader.times.remove(split.id());
        reader.reports.add(new Messages.Finished(List.of(done)));
    }

    private Stream<Item> sentBeforeBarrier(Reader reader) {
        return beforeBarrier.getOrDefault(reader, List.of()).stream();
    }

    private boolean isCaughtUp() {
        long read = Arrays.stream(delivered).sum();
        for (Reader reader : readers) {
            read += reader.output.size() + sentBeforeBarrier(reader).count();
        }
        return read >= Arrays.stream(expected).sum();
    }

    private List<Split> describe(List<Split> successors) {
        List<Split> described = new ArrayList<>();
        for (Split next : successors) {
            Split.Kind kind = stream.get(next.id()).successors.isEmpty() ? Split.Kind.TAIL : Split.Kind.SMALL;
            if (next.id() % 3 == 0) kind = Split.Kind.LARGE;
            described.add(new Split(next.id(), next.low(), next.high(), 0, next.end(), kind, null));
        }
        return described;
    }

    private void reportProgress(Reader reader) {
        if (reader.reports.size() > 3 || reader.ended) return;
        Map<Long, Messages.Milestone> reached = new HashMap<>();
        boolean allFlow = reader.times.size() == reader.reading.size() && !reader.times.containsValue(-1L);
        reader.reading.forEach((id, split) -> {
            Stored stored = stream.get(id);
            if (allFlow) reached.put(id, Messages.Milestone.FLOWING);
            if (stored.successors.isEmpty() && split.offset() == stored.events.size()
                    || mistake == Mistake.CLAIM_TO_HAVE_CAUGHT_UP) {
                reached.put(id, Messages.Milestone.CAUGHT_UP);
            }
        });
        reader.reports.add(new Messages.Progress(reached, 0));
    }

    /** Like Flink, ignores a subtask that was idle until its watermark has reached the job's. */
    private void advanceWatermark(Reader reader) {
        if (!reader.welcomed) return;
        long slowest = reader.times.values().stream().min(Long::compare).orElse(-1L);
        if (slowest > reader.watermark && slowest >= watermark) reader.idle = false;
        if (reader.times.isEmpty() || reader.ended) reader.idle = true;
        reader.watermark = Math.max(reader.watermark, slowest);
        Arrays.stream(readers)
                .filter(one -> !one.idle)
                .mapToLong(one -> one.watermark)
                .min()
                .ifPresent(lowest -> watermark = Math.max(watermark, lowest));
    }

    private void advanceCheckpoint(int index) throws IOException {
        Reader reader = readers[index];
        if (pending == null) {
            if (random.nextInt(4) > 0 || isWrapped && !allAreRegistered()) return;
            announce();
            byte[] state = Formats.ENUMERATOR.serialize(planner.snapshot(++lastCheckpoint));
            pending = new Checkpoint(lastCheckpoint, state, new TreeMap<>(), new ArrayList<>());
            if (mistake == Mistake.TRUST_AN_INCOMPLETE_CHECKPOINT) {
                planner.report(index, new Messages.Completed(lastCheckpoint));
            }
        } else if (random.nextInt(40) == 0) {
            abortCheckpoint();
        } else if (!pending.readers.containsKey(index)) {
            while (!reader.inbox.isEmpty()) reader.inbox.remove().run();
            List<Split> state = new ArrayList<>(reader.restored);
            state.addAll(reader.finished.values());
            state.addAll(reader.reading.values());
            if (mistake != Mistake.FORGET_A_HAND_OVER_AT_ONCE) state.addAll(reader.handOver.unconfirmed());
            if (state.isEmpty()) state.add(Split.PLACEHOLDER);
            pending.readers.put(index, isGone(reader) ? List.of() : state);
            if (reader.ended) reader.endedIn = Math.min(reader.endedIn, pending.id);
            reader.handOver.barrier(pending.id, reader.reading.values(), nanos);
            if (mistake == Mistake.HAND_OVER_AT_THE_BARRIER) reader.handOver.complete(pending.id, nanos);
            pending.output.addAll(reader.output);
            beforeBarrier.put(reader, List.copyOf(reader.output));
            reader.output.clear();
            openGate(reader);
        } else if (pending.readers.size() == readers.length) {
            complete = pending;
            pending = null;
            deliver(complete.output);
            checkPosition();
            beforeBarrier.clear();
            unannounced = complete.id;
            for (Reader one : readers) {
                one.assignments.removeIf(assignment -> assignment.afterCheckpoint < complete.id);
                boolean waits = !one.finished.isEmpty() || one.times.size() > one.reading.size();
                boolean notifies = waits || mistake != Mistake.NONE;
                // Flink may lose a notification.
                if (one.ended || random.nextInt(4) == 0) continue;
                one.handOver.complete(complete.id, nanos);
                if (notifies) one.reports.add(new Messages.Completed(complete.id));
            }
        }
    }

    /** A job that starts at the checkpoint's position must read all events that this one has not delivered. */
    private void checkPosition() throws IOException {
        Planner.State state = Formats.ENUMERATOR.deserialize(2, complete.planner);
        Map<Integer, List<Split>> reports = new TreeMap<>(complete.readers);
        if (mistake == Mistake.PUBLISH_THE_PLANNERS_OFFSETS) reports.replaceAll((index, splits) -> state.assigned());
        boolean someAreGone = reports.keySet().removeIf(index -> readers[index].endedIn < complete.id);
        Unread unread = Unread.of(state, reports, readers.length);
        assertTrue("a checkpoint has no position", unread != null || someAreGone);
        if (unread == null) return;
        Map<Long, Long> offsets = new HashMap<>();
        unread.oldest().forEach(split -> offsets.put(split.id(), split.offset()));
        for (Stored stored : stream.values()) {
            long offset = offsets.getOrDefault(stored.split.id(), Long.MAX_VALUE);
            for (int at = 0; at < stored.events.size(); ++at) {
                Item event = stored.events.get(at);
                if (event.number >= expected[event.key]) continue;
                assertTrue("the position skips an event", at >= offset || arrived.contains(event));
                assertFalse("the position repeats an event", keepsOrder && at >= offset && arrived.contains(event));
            }
            if (offset != Long.MAX_VALUE) stored.successors.forEach(next -> offsets.put(next.id(), 0L));
        }
    }

    private void deliver(List<Item> output) {
        for (Item event : output) {
            assertTrue("an event is doubled", arrived.add(event));
            if (keepsOrder) assertEquals("an event is lost", delivered[event.key], event.number);
            ++delivered[event.key];
        }
    }

    private void abortCheckpoint() {
        pending = null;
        for (Reader reader : readers) {
            if (random.nextBoolean() && (complete == null || complete.id < lastCheckpoint)) {
                reader.handOver.abort(lastCheckpoint);
            }
            reader.output.addAll(0, sentBeforeBarrier(reader).toList());
            openGate(reader);
        }
        beforeBarrier.clear();
    }

    private static void openGate(Reader reader) {
        reader.inbox.addAll(reader.gated);
        reader.gated.clear();
    }

    private void fail() throws IOException {
        abortCheckpoint();
        if (random.nextInt(3) == 0) {
            restart();
            return;
        }
        // A shuffle makes all subtasks fail together. The planner survives that too.
        int victim = random.nextInt(readers.length);
        for (int index = 0; index < readers.length; ++index) {
            if (!shuffles && index != victim) continue;
            List<Split> returned =
                    readers[index].assignments.stream().map(Assignment::split).toList();
            if (mistake == Mistake.DROP_RETURNED_SPLITS) returned = List.of();
            if (mistake != Mistake.SKIP_THE_RESET && !(isWrapped && returned.isEmpty())) planner.reset(index, returned);
            readers[index] = new Reader(complete == null ? List.of() : complete.readers.get(index));
        }
        watermark = -1;
    }

    /** Starts all over from the last checkpoint, with any parallelism. */
    private void restart() throws IOException {
        readers = new Reader[1 + random.nextInt(5)];
        Map<Integer, List<Split>> states = new TreeMap<>();
        for (int index = 0; index < readers.length; ++index) states.put(index, new ArrayList<>());
        Planner.State state = first;
        if (complete != null) {
            state = Formats.ENUMERATOR.deserialize(2, complete.planner);
            for (List<Split> splits : complete.readers.values()) {
                for (Split split : splits) {
                    Split copy = Formats.SPLIT.deserialize(2, Formats.SPLIT.serialize(split));
                    states.get(random.nextInt(readers.length)).add(copy);
                }
            }
            complete = new Checkpoint(complete.id, complete.planner, states, List.of());
        }
        planner = new Planner(state, readers.length, hasCheckpoints, keepsOrder);
        unannounced = 0;
        Arrays.setAll(readers, index -> new Reader(states.get(index)));
        watermark = -1;
    }

    private void send(int subtask, Consumer<Reader> event) {
        Reader reader = readers[subtask];
        assertFalse("an event goes to a finished task", reader.ended);
        boolean isGated = pending != null && !pending.readers.containsKey(subtask);
        (isGated ? reader.gated : reader.inbox).add(() -> {
            assertFalse("an event reaches a finished task", reader.ended);
            event.accept(reader);
        });
    }

    @Override
    public void assign(int subtask, List<Split> splits) {
        splits.forEach(split -> readers[subtask].assignments.add(new Assignment(lastCheckpoint, split)));
        send(subtask, reader -> {
            for (Split split : splits) {
                assertNull("a reader gets a split twice", reader.reading.put(split.id(), split));
                reader.times.put(split.id(), -1L);
            }
        });
    }

    @Override
    public void order(int subtask, Messages.Orders orders) {
        send(subtask, reader -> {
            if (orders.welcome()) reader.restored.clear();
            reader.welcomed |= orders.welcome();
            orders.release().forEach(reader.times::remove);
            orders.forget().forEach(reader.finished::remove);
            reader.handOver.obey(orders);
        });
    }

    @Override
    public void end(int subtask) {
        send(subtask, reader -> reader.ended = true);
    }
}
