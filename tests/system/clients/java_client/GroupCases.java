// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import static millrace.driver.Cases.bytes;
import static millrace.driver.Cases.check;
import static millrace.driver.Cases.equal;
import static millrace.driver.Cases.refused;

import io.millrace.Checkpoint;
import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.GroupReader;
import io.millrace.Groups;
import io.millrace.KeyRange;
import io.millrace.MillraceClient;
import io.millrace.MillraceException.Code;
import io.millrace.Position;
import io.millrace.Remains;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.Streams;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** Cases of reader groups that judge themselves. Each has a scope of its own. */
final class GroupCases {
    private static final Duration BRIEFLY = Duration.ofMillis(5);
    private static final int KEYS = 40;

    private final ClientOptions clientOptions;
    private final MillraceClient client;
    private final Streams streams;
    private final Groups groups;
    private final StreamName stream;
    private final StreamName other;
    private final GroupName group;
    private int rounds;

    GroupCases(ClientOptions options, MillraceClient client, String name) {
        this.clientOptions = options;
        this.client = client;
        streams = client.streams();
        groups = client.groups();
        stream = new StreamName(name, "t");
        other = new StreamName(name, "u");
        group = new GroupName(name, "g");
        streams.createScope(name);
        streams.create(stream, StreamConfig.of(1));
        streams.create(other, StreamConfig.of(1));
    }

    static String text(Event event) {
        return new String(event.payload(), StandardCharsets.UTF_8);
    }

    static void await(String what, BooleanSupplier condition) {
        long begin = System.nanoTime();
        while (!condition.getAsBoolean()) {
            check(System.nanoTime() - begin < Driver.PATIENCE.toNanos(), "waited in vain for " + what);
            LockSupport.parkNanos(BRIEFLY.toNanos());
        }
    }

    /** Returns once another thread waits inside the call. */
    static <T> CompletableFuture<T> whileWaiting(Supplier<T> call) {
        AtomicReference<Thread> thread = new AtomicReference<>();
        CompletableFuture<T> result = CompletableFuture.supplyAsync(call, task -> thread.set(new Thread(task)));
        thread.get().start();
        await("the other thread", () -> thread.get().getState() == Thread.State.TIMED_WAITING);
        return result;
    }

    /** Writes one event for each key. */
    private List<String> write(StreamName to) {
        List<String> texts = IntStream.range(0, KEYS)
                .mapToObj(key -> to.stream() + key + " " + rounds)
                .toList();
        ++rounds;
        try (EventWriter writer = client.writer(to)) {
            texts.forEach(text -> writer.write(text.split(" ")[0], bytes(text)));
        }
        return new ArrayList<>(texts);
    }

    private void rescale(StreamName which, int parts) {
        streams.scale(
                which,
                client.segments().current(which).stream().map(Segment::id).toList(),
                Cases.split(0, 1, parts));
    }

    private void makeAgain(StreamName which) {
        streams.seal(which);
        streams.delete(which);
        streams.create(which, StreamConfig.of(1));
    }

    /** Lets the readers take turns until the condition holds, and returns their events. */
    private static List<String> readUntil(Predicate<List<String>> done, GroupReader... readers) {
        List<String> texts = new ArrayList<>();
        long begin = System.nanoTime();
        for (int turn = 0; !done.test(texts); ++turn) {
            // check() would format all events in every turn.
            if (System.nanoTime() - begin >= Driver.PATIENCE.toNanos()) {
                throw new AssertionError("waited in vain, after " + texts);
            }
            Event event = readers[turn % readers.length].next(BRIEFLY);
            if (event != null) texts.add(text(event));
        }
        return texts;
    }

    private static void sameByKey(List<String> expected, List<String> actual) {
        Comparator<String> byKey = Comparator.comparing(text -> text.split(" ")[0]);
        equal(
                expected.stream().sorted(byKey).toList(),
                actual.stream().sorted(byKey).toList());
    }

    private static void expect(List<String> events, GroupReader... readers) {
        sameByKey(events, readUntil(texts -> texts.size() == events.size(), readers));
    }

    private static List<String> drain(GroupReader reader) {
        return readUntil(texts -> reader.isAtEnd(), reader);
    }

    private List<String> drain() {
        try (GroupReader reader = groups.join(group)) {
            return drain(reader);
        }
    }

    private GroupReader join(String name) {
        return groups.join(group, new GroupReader.Options().name(name).takeoverTimeout(Duration.ofMinutes(10)));
    }

    private Checkpoint checkpoint(String name, GroupReader... readers) {
        CompletableFuture<Checkpoint> taken =
                CompletableFuture.supplyAsync(() -> groups.checkpoint(group, name, Driver.PATIENCE));
        equal(List.of(), readUntil(texts -> taken.isDone(), readers));
        return taken.join();
    }

    /** Keeps the segments that the notices give its reader, and judges each notice and event. */
    private final class Holder {
        final Map<SegmentId, KeyRange> held = new HashMap<>();
        final Set<SegmentId> unflushed = new HashSet<>();
        final GroupReader reader;
        boolean isDead;
        int lost;
        int failures;

        Holder(String name, Map<SegmentId, Holder> owners) {
            reader = groups.join(
                    group,
                    new GroupReader.Options()
                            .name(name)
                            .onAssigned(keys -> {
                                Holder before = owners.put(keys.segment(), this);
                                check(before == null || before.isDead, "two readers have " + keys);
                                check(held.put(keys.segment(), keys.range()) == null, "twice assigned: " + keys);
                            })
                            .flush(unflushed::clear)
                            .onRevoked(keys -> {
                                if (failures-- > 0) throw new IllegalStateException("not now");
                                check(held.remove(keys.segment()) != null, "never assigned: " + keys);
                                check(!unflushed.remove(keys.segment()) || keys.isLost(), "not flushed: " + keys);
                                owners.remove(keys.segment(), this);
                                if (keys.isLost()) ++lost;
                            })
                            .onRejoin(() -> check(lost > 0, "the loss comes first")));
        }

        double width() {
            return held.values().stream()
                    .mapToDouble(keys -> keys.high() - keys.low())
                    .sum();
        }

        int step() {
            Event event = reader.next(BRIEFLY);
            if (event == null) return 0;
            check(held.containsKey(event.segment()), "an event before its notice");
            unflushed.add(event.segment());
            return 1;
        }
    }

    /** Writes events, and reads until the holders have those, and so many segments each. */
    private void settle(List<Integer> counts, Holder... holders) {
        int[] unread = {write(stream).size()};
        await("the shares " + counts, () -> {
            for (Holder one : holders) unread[0] -= one.step();
            return unread[0] <= 0
                    && Stream.of(holders)
                            .map(one -> one.held.size())
                            .sorted()
                            .toList()
                            .equals(counts)
                    && Stream.of(holders).mapToDouble(Holder::width).sum() == 1;
        });
    }

    void moves() {
        groups.create(group, GroupConfig.of(stream));
        Map<SegmentId, Holder> owners = new HashMap<>();
        Holder a = new Holder("a", owners);
        settle(List.of(1), a);
        a.failures = 1;
        rescale(stream, 4);
        try {
            settle(List.of(4), a);
            throw new AssertionError("the callback's exception is lost");
        } catch (IllegalStateException thrown) {
            settle(List.of(4), a);
        }
        Holder b = new Holder("b", owners);
        settle(List.of(2, 2), a, b);
        rescale(stream, 2);
        settle(List.of(1, 1), a, b);
        equal(0, a.lost + b.lost);

        b.isDead = true;
        groups.removeReader(group, "b");
        await("the loss", () -> a.step() + b.step() >= 0 && b.lost == 1);
        b.isDead = false;
        settle(List.of(1, 1), a, b);
        for (Holder one : List.of(a, b)) {
            one.reader.commit();
            one.reader.close();
        }
        equal(Map.of(), owners);
        equal(1, a.lost + b.lost);
    }

    void sharing() {
        refused(Code.NOT_FOUND, () -> groups.join(group));
        GroupConfig config = GroupConfig.of(stream, other);
        check(groups.create(group, config) && !groups.create(group, GroupConfig.of(stream)), "only the first creates");
        equal(config, groups.config(group));
        equal(List.of("g"), groups.list(group.scope()));
        equal(List.of("t", "u"), streams.list(group.scope()));
        rescale(stream, 3);
        List<String> events = write(stream);
        try (GroupReader a = join("a");
                GroupReader b = join("b")) {
            expect(events, a, b);
            readUntil(texts -> groups.describe(group).readers().equals(Map.of("a", 2, "b", 2)), a, b);
            events.clear();
            Random random = new Random(Long.getLong("seed", 1));
            for (int round = 0; round < 12; ++round) {
                StreamName which = round % 2 == 0 ? stream : other;
                events.addAll(write(which));
                Cases.scaleAtRandom(client, which, random);
            }
            expect(events, a, b);
            a.commit();
            b.commit();
        }
        events = write(other);
        equal(
                events.stream().mapToLong(text -> 8 + text.length()).sum(),
                groups.describe(group).unreadBytes());
        equal(Map.of(), groups.describe(group).readers());
        streams.seal(stream);
        streams.seal(other);
        sameByKey(events, drain());
    }

    /** Which events count as processed. */
    void processing() {
        groups.create(group, GroupConfig.of(stream));
        List<String> events = write(stream);
        try (GroupReader failing = join("a")) {
            expect(events.subList(0, 3), failing);
        }
        AtomicBoolean broken = new AtomicBoolean(true);
        GroupReader.Options buffering = new GroupReader.Options()
                .storeInterval(Duration.ofHours(1))
                .flush(() -> {
                    if (broken.get()) StreamName.parse("the output is broken");
                });
        GroupReader unflushed = groups.join(group, buffering);
        expect(events.subList(2, 6), unflushed);
        refused(Code.INVALID_ARGUMENT, unflushed::commit);
        refused(Code.INVALID_ARGUMENT, unflushed::close);
        try (GroupReader failedOnce = groups.join(group, buffering)) {
            expect(events.subList(2, 6), failedOnce);
            refused(Code.INVALID_ARGUMENT, failedOnce::commit);
            broken.set(false);
        }
        try (GroupReader reader = groups.join(group, buffering)) {
            expect(events.subList(2, 10), reader);
            Thread.currentThread().interrupt();
            reader.commit();
        }
        check(Thread.interrupted(), "the flag stays");

        GroupReader reader = join("a");
        expect(events.subList(10, KEYS), reader);
        // The reader stores its position by itself.
        readUntil(texts -> groups.describe(group).unreadBytes() == 0, reader);
        CompletableFuture<Event> waiting = whileWaiting(() -> reader.next(Driver.PATIENCE));
        refused(Code.FAILED_PRECONDITION, () -> reader.next(Duration.ZERO));
        reader.close();
        refused(Code.CLOSED, waiting::join);
        reader.close();
        equal(Map.of(), groups.describe(group).readers());
    }

    void checkpoints() {
        groups.create(group, GroupConfig.of(stream, other).checkpointEvery(Duration.ZERO));
        refused(Code.FAILED_PRECONDITION, () -> groups.lastCheckpoint(group));
        List<String> calls = new ArrayList<>();
        GroupReader.Options options =
                new GroupReader.Options().onCheckpoint(calls::add).onRejoin(() -> calls.add("rejoined"));
        try (GroupReader a = groups.join(group, options);
                GroupReader b = groups.join(group, options)) {
            List<String> all = write(stream);
            expect(all, a, b);
            Checkpoint first = checkpoint("first", a, b);
            equal(List.of("first", "first"), calls);
            equal(List.of(streams.tail(stream), streams.tail(other)), first.positions());
            equal(first, groups.lastCheckpoint(group));
            refused(Code.FAILED_PRECONDITION, () -> groups.checkpoint(group, "first", Driver.PATIENCE));

            List<String> later = write(stream);
            later.addAll(write(other));
            expect(later, a, b);
            String late = refused(Code.UNAVAILABLE, () -> groups.checkpoint(group, "late", Duration.ZERO))
                    .getMessage();
            check(late.contains(a.name()) && late.contains(b.name()), late);

            groups.reset(group, Checkpoint.fromBytes(first.toBytes()));
            refused(Code.FAILED_PRECONDITION, a::commit);
            expect(later, a, b);
            readUntil(texts -> Collections.frequency(calls, "rejoined") == 2, a, b);
            groups.reset(group, Instant.EPOCH);
            all.addAll(later);
            expect(all, a, b);

            groups.reset(group, GroupConfig.of(other).from(streams.tail(other)).checkpointEvery(Duration.ofMillis(50)));
            refused(Code.INVALID_ARGUMENT, () -> groups.reset(group, first));
            equal(List.of(), readUntil(texts -> calls.get(calls.size() - 1).startsWith("auto-"), a, b));
        }
    }

    /** A merged segment waits for the reader that has not read its half. */
    void slowHalf() {
        rescale(stream, 2);
        groups.create(group, GroupConfig.of(stream).from(streams.tail(stream)).checkpointEvery(Duration.ZERO));
        try (GroupReader quick = join("quick");
                GroupReader slow = join("slow")) {
            await("a half each", () -> groups.describe(group).readers().equals(Map.of("quick", 1, "slow", 1)));
            List<String> events = write(stream);
            rescale(stream, 1);
            events.addAll(write(stream));
            List<String> read =
                    readUntil(texts -> groups.describe(group).readers().get("quick") == 0, quick);
            equal(
                    Set.of(SegmentId.of(1, 1), SegmentId.of(1, 2)),
                    groups.describe(group).positions().get(0).offsets().keySet());
            read.addAll(readUntil(texts -> read.size() + texts.size() == events.size(), quick, slow));
            sameByKey(events, read);
        }
    }

    /** The group starts where the merges of both streams wait for their second halves. */
    void merges() {
        GroupConfig config = GroupConfig.of(stream, other);
        List<String> events = new ArrayList<>();
        for (StreamName which : List.of(stream, other)) {
            rescale(which, 2);
            write(which);
            rescale(which, 1);
            write(which);
            streams.seal(which);
            Position upperHalf = client.segments().positionOf(which, Map.of(SegmentId.of(1, 2), 0L), null);
            try (EventReader reader = client.reader(upperHalf)) {
                events.addAll(Cases.take(reader, Integer.MAX_VALUE));
            }
            config = config.from(upperHalf);
        }
        groups.create(group, config);
        Checkpoint start = groups.checkpoint(group, "start", Driver.PATIENCE);
        sameByKey(events, drain());
        groups.reset(group, start);
        sameByKey(events, drain());
    }

    void bounds() {
        write(stream);
        Position from = streams.tail(stream);
        List<String> events = write(stream);
        rescale(stream, 2);
        events.addAll(write(stream));
        Position until = streams.tail(stream);
        write(stream);
        rescale(stream, 1);
        write(stream);
        refused(
                Code.INVALID_ARGUMENT,
                () -> groups.create(group, GroupConfig.of(stream).from(until).until(from)));
        groups.create(group, GroupConfig.of(stream).from(from).until(until));
        equal(
                events.stream().mapToLong(text -> 8 + text.length()).sum(),
                groups.describe(group).unreadBytes());
        sameByKey(events, drain());
        equal(new Groups.Description(Map.of(), List.of(until), 0), groups.describe(group));
    }

    void losses() {
        groups.create(group, GroupConfig.of(stream));
        write(stream);
        rescale(stream, 1);
        streams.truncate(streams.tail(stream));
        try (GroupReader first = join("a")) {
            refused(Code.TRUNCATED, () -> first.next(Driver.PATIENCE));
        }
        write(stream);
        streams.truncate(streams.tail(stream));
        List<String> events = write(stream);
        try (GroupReader reader = join("a")) {
            refused(Code.TRUNCATED, () -> reader.next(Driver.PATIENCE));
            expect(events, reader);
            groups.delete(group);
            groups.create(group, GroupConfig.of(stream));
            refused(Code.NOT_FOUND, () -> reader.next(Driver.PATIENCE));
        }
        equal(Map.of(), groups.describe(group).readers());
    }

    void names() {
        groups.create(group, GroupConfig.of(stream));
        AtomicBoolean rejoined = new AtomicBoolean();
        GroupReader.Options options = new GroupReader.Options()
                .name("a")
                .takeoverTimeout(Duration.ofSeconds(5))
                .onRejoin(() -> rejoined.set(true));
        try (GroupReader reader = groups.join(group, options)) {
            refused(Code.FAILED_PRECONDITION, () -> groups.join(group, options));
            refused(Code.NOT_FOUND, () -> groups.removeReader(group, "b"));
            groups.removeReader(group, "a");
            readUntil(texts -> rejoined.get(), reader);
            expect(write(stream), reader);
        }
    }

    void remains() {
        groups.create(group, GroupConfig.of(stream));
        Remains.ofReader(clientOptions, group, "a");
        try (GroupReader namesake = join("a")) {
            expect(write(stream), namesake);
            Remains.ofReset(clientOptions, group, GroupConfig.of(other));
            expect(write(other), namesake);
        }
        MillraceClient own = MillraceClient.create(clientOptions);
        GroupReader forgotten = own.groups().join(group);
        own.close(Driver.PATIENCE);
        equal(Map.of(), groups.describe(group).readers());
        refused(Code.CLOSED, () -> forgotten.next(Duration.ZERO));
        forgotten.close();
    }

    void lostStreams() {
        groups.create(group, GroupConfig.of(stream, other));
        List<String> events = write(stream);
        Checkpoint start = groups.checkpoint(group, "start", Driver.PATIENCE);
        makeAgain(other);
        try (GroupReader reader = join("a")) {
            refused(Code.NOT_FOUND, () -> drain(reader));
            await(
                    "the failed reader to leave",
                    () -> groups.describe(group).readers().isEmpty());
        }
        events.addAll(write(other));
        groups.reset(group, start);
        streams.seal(stream);
        streams.seal(other);
        sameByKey(events, drain());

        streams.delete(stream);
        equal(List.of(), drain());
        makeAgain(other);
        write(other);
        streams.seal(other);
        String message = refused(Code.NOT_FOUND, this::drain).getMessage();
        check(message.contains("created again"), message);
        groups.reset(group, Instant.EPOCH);
        equal(KEYS, drain().size());
    }

    void subscribers() {
        // Retention deletes exactly what the subscriber has released.
        StreamConfig.Retention retention = new StreamConfig.Retention(StreamConfig.Retention.By.BYTES, 1, 1 << 30);
        streams.update(stream, StreamConfig.of(1).with(retention));
        groups.create(group, GroupConfig.of(stream).with(GroupConfig.Subscription.MANUAL_RELEASE));
        write(stream);
        Position early = streams.tail(stream);
        write(stream);
        Position released = streams.tail(stream);
        write(stream);
        groups.release(group, released);
        refused(Code.FAILED_PRECONDITION, () -> groups.release(group, early));
        refused(Code.INVALID_ARGUMENT, () -> groups.release(group, streams.tail(other)));
        await("the manual release", () -> streams.head(stream).equals(released));

        streams.update(other, StreamConfig.of(1).with(retention));
        GroupConfig automatic = GroupConfig.of(other).with(GroupConfig.Subscription.RELEASE_AT_CHECKPOINT);
        groups.reset(group, automatic.checkpointEvery(Duration.ofHours(1)));
        refused(Code.FAILED_PRECONDITION, () -> groups.release(group, streams.tail(other)));
        try (GroupReader reader = join("a")) {
            expect(write(other), reader);
            reader.commit();
        }
        Position farewell = streams.tail(other);
        List<String> events = write(other);
        await("the release by the last reader", () -> streams.head(other).equals(farewell));

        groups.reset(group, automatic.checkpointEvery(Duration.ofMillis(100)));
        try (GroupReader reader = join("a")) {
            expect(events, reader);
            equal(List.of(), readUntil(texts -> !streams.head(other).equals(farewell), reader));
        }
    }

    void manyEpochs() {
        List<String> events = new ArrayList<>();
        int epochs = 30 * Integer.parseInt(System.getenv().getOrDefault("TEST_SCALE", "1"));
        for (int epoch = 0; epoch < epochs; ++epoch) {
            events.addAll(write(stream));
            rescale(stream, 2 - epoch % 2);
        }
        streams.seal(stream);
        groups.create(group, GroupConfig.of(stream));
        sameByKey(events, drain());
    }
}
