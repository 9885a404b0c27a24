// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import io.millrace.Checkpoint;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.KeyRange;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.MillraceException.Code;
import io.millrace.Position;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.SegmentReader;
import io.millrace.SegmentSpan;
import io.millrace.Segments;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.Streams;
import io.millrace.Successor;
import io.millrace.Transaction;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** Cases that judge themselves. Each has a scope of its own, with the stream {@code stream}. */
final class Cases {
    private static final Duration LEASE = Duration.ofMinutes(5);

    private final MillraceClient client;
    private final Streams streams;
    private final Segments segments;
    private final StreamName stream;

    Cases(MillraceClient client, String name) {
        this.client = client;
        streams = client.streams();
        segments = client.segments();
        stream = new StreamName(name, "t");
        check(streams.createScope(name), "the scope is new");
    }

    static void check(boolean holds, Object what) {
        if (!holds) throw new AssertionError(what);
    }

    static void equal(Object expected, Object actual) {
        check(Objects.equals(expected, actual), "expected " + expected + ", but got " + actual);
    }

    static MillraceException refused(Code code, Runnable call) {
        try {
            call.run();
        } catch (MillraceException | CompletionException thrown) {
            MillraceException failure =
                    (MillraceException) (thrown instanceof CompletionException ? thrown.getCause() : thrown);
            if (failure.code() != code) throw new AssertionError("expected " + code, failure);
            return failure;
        }
        throw new AssertionError("expected " + code);
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    /** Returns fewer events only at the reader's end. */
    static List<String> take(EventReader reader, int count) {
        List<String> texts = new ArrayList<>();
        while (texts.size() < count && !reader.isAtEnd()) {
            Event event = reader.next(Driver.PATIENCE);
            if (event != null) {
                texts.add(new String(event.payload(), StandardCharsets.UTF_8));
            } else {
                check(reader.isAtEnd(), "no event came");
            }
        }
        return texts;
    }

    /** Replaces one to three neighbours with one to three new segments. */
    static void scaleAtRandom(MillraceClient client, StreamName stream, Random random) {
        long begin = System.nanoTime();
        while (true) {
            List<Segment> current = client.segments().current(stream);
            int first = random.nextInt(current.size());
            List<Segment> old = current.subList(first, Math.min(current.size(), first + 1 + random.nextInt(3)));
            double low = old.get(0).keys().low();
            double high = old.get(old.size() - 1).keys().high();
            try {
                client.streams()
                        .scale(
                                stream,
                                old.stream().map(Segment::id).toList(),
                                split(low, high, (old.size() == 1 ? 2 : 1) + random.nextInt(2)));
                return;
            } catch (MillraceException failure) {
                // The commit of an older transaction scales the stream too, and takes long on a busy machine.
                boolean late = System.nanoTime() - begin > Driver.PATIENCE.toNanos();
                if (failure.code() != Code.FAILED_PRECONDITION || late) throw failure;
            }
        }
    }

    static List<KeyRange> split(double low, double high, int parts) {
        return IntStream.range(0, parts)
                .mapToObj(i -> new KeyRange(
                        low + (high - low) * i / parts, i + 1 == parts ? high : low + (high - low) * (i + 1) / parts))
                .toList();
    }

    private void rescale(int parts) {
        streams.scale(stream, segments.current(stream).stream().map(Segment::id).toList(), split(0, 1, parts));
    }

    private List<String> read(Position from, Position until) {
        try (EventReader reader = client.reader(from, until)) {
            return take(reader, Integer.MAX_VALUE);
        }
    }

    private List<String> readAll() {
        return read(streams.head(stream), streams.tail(stream));
    }

    /** Writes "KEY ROUND" for each key, and returns these events. */
    private static List<String> writeRound(EventWriter writer, int keys, int round) {
        List<String> events =
                IntStream.range(0, keys).mapToObj(key -> key + " " + round).toList();
        events.forEach(event -> writer.write(event.split(" ")[0], bytes(event)));
        writer.flush().join();
        return events;
    }

    private static void sameForEachKey(List<String> expected, List<String> actual) {
        Function<List<String>, Object> byKey =
                events -> events.stream().collect(Collectors.groupingBy(event -> event.split(" ")[0]));
        equal(byKey.apply(expected), byKey.apply(actual));
    }

    void administration() {
        String scope = stream.scope();
        check(!streams.createScope(scope) && streams.listScopes().contains(scope), "the scope exists");
        refused(Code.NOT_FOUND, () -> streams.create(new StreamName("absent", "t"), StreamConfig.of(1)));
        refused(Code.NOT_FOUND, () -> client.writer(stream));
        refused(Code.NOT_FOUND, () -> client.reader(stream));
        StreamConfig config = StreamConfig.of(2)
                .with(StreamConfig.Scaling.byEvents(1000))
                .with(StreamConfig.Retention.byAge(Duration.ofDays(2)));
        check(streams.create(stream, config) && !streams.create(stream, config), "the stream is created once");
        equal(config, streams.config(stream));
        config = StreamConfig.of(3).with(StreamConfig.Retention.bySize(1L << 40));
        streams.update(stream, config);
        equal(config, streams.config(stream));
        streams.change(stream, present -> {
            // The first time, another update comes between the read and the write.
            if (present.scaling().targetRate() == 0) {
                streams.update(stream, present.with(StreamConfig.Scaling.byEvents(500)));
            }
            return present.with(StreamConfig.Retention.bySize(1L << 41));
        });
        equal(
                config.with(StreamConfig.Scaling.byEvents(500)).with(StreamConfig.Retention.bySize(1L << 41)),
                streams.config(stream));
        streams.update(stream, config);
        equal(3, segments.current(stream).size());
        equal(List.of("t"), streams.list(scope));
        refused(Code.FAILED_PRECONDITION, () -> rescale(1));
        refused(Code.FAILED_PRECONDITION, () -> streams.deleteScope(scope));
        check(
                !refused(Code.FAILED_PRECONDITION, () -> streams.delete(stream)).mayHaveTakenEffect(),
                "a refusal has no effect");

        EventWriter writer = client.writer(stream);
        writeRound(writer, 10, 0);
        Position tail = streams.tail(stream);
        equal(10, read(streams.positionAt(stream, Instant.EPOCH), tail).size());
        equal(tail, streams.positionAt(stream, Instant.MAX));
        streams.seal(stream);
        streams.seal(stream);
        equal(tail, streams.tail(stream));
        check(
                !refused(Code.SEALED, () -> writer.write(bytes("late")).join()).mayHaveTakenEffect(),
                "a sealed stream stores nothing");
        refused(Code.SEALED, writer::close);
        refused(Code.SEALED, () -> client.writer(stream));
        refused(Code.SEALED, () -> client.beginTransaction(stream, LEASE));
        streams.delete(stream);
        streams.deleteScope(scope);
        refused(Code.NOT_FOUND, () -> streams.list(scope));
    }

    /** Every position that a reader passes must work as a start, as an end, and as a truncation. */
    void positions() {
        streams.create(stream, StreamConfig.of(1));
        Random random = new Random(Long.getLong("seed", 1));
        List<String> written = new ArrayList<>();
        try (EventWriter writer = client.writer(stream);
                EventWriter idle = client.writer(stream)) {
            for (int round = 0; round < 10; ++round) {
                written.addAll(writeRound(writer, 12, round));
                scaleAtRandom(client, stream, random);
            }
            written.addAll(writeRound(idle, 12, 10));
        }
        Position head = streams.head(stream);
        Position tail = streams.tail(stream);
        List<String> read = new ArrayList<>();
        Map<Integer, Position> places = new TreeMap<>();
        try (EventReader reader = client.reader(head, tail)) {
            while (read.addAll(take(reader, 11))) places.put(read.size(), reader.position());
        }
        sameForEachKey(written, read);
        places.forEach((count, place) -> {
            List<String> rest = read.subList(count, read.size());
            sameForEachKey(read.subList(0, count), read(head, place));
            sameForEachKey(rest, read(place, tail));
            long bytes = rest.stream().mapToLong(event -> 8 + event.length()).sum();
            equal(bytes, segments.bytesAfter(place));
            equal(
                    bytes,
                    segments.between(place, tail).stream()
                            .mapToLong(span -> span.end() - span.begin())
                            .sum());
        });
        places.forEach((count, place) -> {
            streams.truncate(place);
            sameForEachKey(read.subList(count, read.size()), readAll());
        });
        refused(Code.TRUNCATED, () -> segments.between(head, tail));
        refused(Code.TRUNCATED, () -> read(head, tail));
    }

    /** The test has removed the object with the first event of s/t. */
    void pastLostBytes() {
        Position second = Position.parse("s/t:0.0@11");
        refused(Code.FAILED_PRECONDITION, () -> client.reader(Position.parse("s/t:0.0@13")));
        try (EventReader reader = client.reader(second)) {
            equal(List.of("new"), take(reader, 1));
        }
        streams.truncate(second);
    }

    void partialPosition() {
        streams.create(stream, StreamConfig.of(1));
        streams.scale(stream, List.of(new SegmentId(0)), split(0, 1, 2));
        Position halves = streams.tail(stream);
        Position head = streams.head(stream);
        Position partial = Position.parse(stream + ":1.1@0");
        try (EventWriter writer = client.writer(stream)) {
            writer.write("k2", bytes("unread"));
        }
        streams.scale(stream, List.copyOf(halves.offsets().keySet()), split(0, 1, 1));
        GroupName group = new GroupName(stream.scope(), stream.stream());
        refused(Code.INVALID_ARGUMENT, () -> client.reader(partial));
        refused(Code.INVALID_ARGUMENT, () -> client.reader(head, partial));
        refused(Code.INVALID_ARGUMENT, () -> streams.truncate(partial));
        refused(Code.INVALID_ARGUMENT, () -> client.segments().at(partial));
        refused(
                Code.INVALID_ARGUMENT,
                () -> client.groups().create(group, GroupConfig.of(stream).from(partial)));
        equal(Position.parse(stream + ":1.1@0,1.2@14"), client.segments().positionOf(stream, partial.offsets(), null));

        Position foreign = new Position(stream, head.offsets(), ~head.history());
        refused(Code.FAILED_PRECONDITION, () -> client.reader(foreign));
        refused(
                Code.FAILED_PRECONDITION,
                () -> client.groups().create(group, GroupConfig.of(stream).from(foreign)));
        try (SegmentReader reader = client.segmentReader(stream)) {
            reader.add(List.of(new SegmentSpan(SegmentId.of(1, 2), 0, 14)), span -> foreign.history());
            refused(Code.FAILED_PRECONDITION, () -> reader.poll(Driver.PATIENCE));
        }
        client.groups().create(group, GroupConfig.of(stream));
        byte[] saved = client.groups().checkpoint(group, "c", Driver.PATIENCE).toBytes();
        equal(head.toString(), Checkpoint.fromBytes(saved).positions().get(0).toString());
    }

    void stalePositions() {
        streams.create(stream, StreamConfig.of(1));
        EventWriter writer = client.writer(stream);
        writer.write(bytes("x".repeat(100_000)));
        writer.write(new byte[0]).join();
        for (String wrong : List.of("0.0@3", "0.0@90000", "0.0@100012", "0.0@100017", "7.7@0")) {
            refused(Code.FAILED_PRECONDITION, () -> client.reader(Position.parse(stream + ":" + wrong)));
            refused(Code.FAILED_PRECONDITION, () -> streams.truncate(Position.parse(stream + ":" + wrong)));
        }
        Position head = streams.head(stream);
        streams.truncate(Position.parse(stream + ":0.0@100008"));
        try (EventReader reader = client.reader(head)) {
            refused(Code.TRUNCATED, () -> reader.next(Driver.PATIENCE));
            equal(List.of(""), take(reader, 1));
        }
        Position end = streams.tail(stream);
        rescale(1);
        writer.write(bytes("next")).join();
        streams.truncate(Position.parse(stream + ":1.1@0"));
        equal(1, segments.between(end, streams.tail(stream)).size());
        try (EventReader finished = client.reader(end);
                EventReader behind = client.reader(Position.parse(stream + ":0.0@100008"))) {
            equal(List.of("next"), take(finished, 1));
            refused(Code.TRUNCATED, () -> behind.next(Driver.PATIENCE));
        }
        Position old = streams.tail(stream);
        streams.seal(stream);
        streams.delete(stream);
        streams.create(stream, StreamConfig.of(1));
        refused(Code.NOT_FOUND, () -> writer.write(bytes("lost")).join());
        refused(Code.FAILED_PRECONDITION, () -> segments.check(old));
        try (EventWriter again = client.writer(stream);
                EventReader reader = client.reader(old);
                SegmentReader single = client.segmentReader(stream)) {
            again.write(bytes("new"));
            refused(Code.TRUNCATED, () -> reader.next(Driver.PATIENCE));
            equal(List.of("new"), take(reader, 1));
            single.add(List.of(new SegmentSpan(SegmentId.of(0, 0), 0, SegmentSpan.OPEN)));
            refused(Code.NOT_FOUND, () -> single.poll(Driver.PATIENCE));
        }
    }

    void segmentReader() {
        streams.create(stream, StreamConfig.of(1));
        SegmentId first = SegmentId.of(0, 0);
        try (EventWriter writer = client.writer(stream);
                SegmentReader reader = client.segmentReader(stream)) {
            for (String text : List.of("aa", "bb", "cc")) {
                writer.write(bytes(text)).join();
            }
            reader.add(List.of(new SegmentSpan(first, 10, 20)));
            refused(Code.INVALID_ARGUMENT, () -> reader.add(List.of(new SegmentSpan(first, 0, 10))));
            SegmentReader.Events events = (SegmentReader.Events) reader.poll(Driver.PATIENCE);
            check(
                    Arrays.equals(bytes("bb"), events.next().payload()) && !events.hasNext() && events.offset() == 20,
                    "only bb");
            equal(new SegmentReader.End(first, List.of()), reader.poll(Driver.PATIENCE));

            // So many abandoned reads make the reader change its connection.
            for (int i = 0; i < 1001; ++i) {
                reader.add(List.of(new SegmentSpan(first, i == 0 ? 0 : 30, SegmentSpan.OPEN)));
                reader.remove(first);
            }
            CompletableFuture.runAsync(reader::wakeUp);
            equal(null, reader.poll(Duration.ofDays(1)));

            streams.truncate(streams.tail(stream));
            equal(List.of(new SegmentSpan(first, 30, 30)), segments.stored(stream, List.of(first)));
            reader.add(List.of(new SegmentSpan(first, 0, SegmentSpan.OPEN)));
            equal(new SegmentReader.Gap(first, 30), reader.poll(Driver.PATIENCE));
            rescale(2);
            List<Successor> successors = segments.current(stream).stream()
                    .map(next -> new Successor(next, List.of(first)))
                    .toList();
            equal(new SegmentReader.End(first, successors), reader.poll(Driver.PATIENCE));
            equal(successors, segments.successors(stream, first));
        }
    }

    void transactions() {
        streams.create(stream, StreamConfig.of(1));
        refused(Code.INVALID_ARGUMENT, () -> client.beginTransaction(stream, Duration.ofHours(25)));
        refused(Code.NOT_FOUND, () -> client.resumeTransaction(stream, new UUID(0, 12_345), LEASE));
        Transaction aborted = client.beginTransaction(stream, LEASE);
        writeRound(aborted.events(), 8, 0);
        client.resumeTransaction(stream, aborted.id(), LEASE).abort();
        check(!refused(Code.FAILED_PRECONDITION, aborted::commit).mayHaveTakenEffect(), "an abort is certain");
        aborted.abort();

        Transaction first = client.beginTransaction(stream, LEASE);
        List<String> written = new ArrayList<>(writeRound(first.events(), 8, 1));
        first.close();
        rescale(3);
        equal(List.of(), readAll());
        Transaction resumed = client.resumeTransaction(stream, first.id(), LEASE);
        equal(Transaction.Status.OPEN, resumed.status());
        written.addAll(writeRound(resumed.events(), 8, 2));
        written.add("0 " + "x".repeat(9 << 20));
        resumed.events().write("0", bytes(written.get(16)));
        resumed.commit();
        check(resumed.awaitVisible(Driver.PATIENCE), "the events become visible");
        sameForEachKey(written, readAll());

        Transaction late = client.resumeTransaction(stream, first.id(), LEASE);
        refused(Code.FAILED_PRECONDITION, () -> late.events().write(bytes("late")));
        late.commit();
        refused(Code.FAILED_PRECONDITION, late::abort);
    }

    /** Concurrent threads share their calls, and each must get its own id and its own verdict. */
    void concurrentTransactions() {
        streams.create(stream, StreamConfig.of(4));
        List<CompletableFuture<List<String>>> threads = IntStream.range(0, 16)
                .mapToObj(key -> CompletableFuture.supplyAsync(() -> transact(key), task -> new Thread(task).start()))
                .toList();
        sameForEachKey(threads.stream().flatMap(one -> one.join().stream()).toList(), readAll());
    }

    private List<String> transact(int key) {
        List<String> committed = new ArrayList<>();
        for (int round = 0; round < 6; ++round) {
            Transaction transaction = client.beginTransaction(stream, LEASE);
            transaction.events().write("k" + key, bytes(key + " " + round)).join();
            if ((key + round) % 3 == 0) {
                client.resumeTransaction(stream, transaction.id(), LEASE).abort();
                refused(Code.FAILED_PRECONDITION, transaction::commit);
                transaction.close();
            } else {
                transaction.commit();
                check(transaction.awaitVisible(Driver.PATIENCE), "the event becomes visible");
                committed.add(key + " " + round);
            }
        }
        return committed;
    }

    /** The abandoned transaction is the clock: it began later, with twice the lease. */
    void pings() throws InterruptedException {
        streams.create(stream, StreamConfig.of(1));
        Transaction kept = client.beginTransaction(stream, Duration.ofSeconds(10));
        Transaction abandoned = client.beginTransaction(stream, Duration.ofSeconds(20));
        abandoned.close();
        while (abandoned.status() == Transaction.Status.OPEN) Thread.sleep(200);
        kept.commit();
        refused(Code.FAILED_PRECONDITION, abandoned::commit);
    }

    void backPressure() throws Exception {
        streams.create(stream, StreamConfig.of(1));
        EventWriter writer = client.writer(stream);
        EventWriter abandoned = client.writer(stream);
        EventReader reader = client.reader(stream);
        writer.write(bytes("first"));
        // An event's own future completes before its memory is free, which could make room in the full writer below.
        writer.flush().join();
        Driver.fault("freeze");
        List<Integer> acknowledged = new ArrayList<>();
        int count = 0;
        for (; !writer.isFull(); ++count) {
            int number = count;
            writer.write(bytes("x".repeat(1000))).thenRun(() -> acknowledged.add(number));
        }
        check(count > 300 && count < 1050, count + " events fill 1 MiB");
        Thread waiting = new Thread(() -> writer.write(bytes("last")));
        waiting.start();
        while (waiting.getState() != Thread.State.WAITING) check(waiting.isAlive(), "the write must wait");
        CompletableFuture<Void> unsent = abandoned.write(bytes("never"));
        abandoned.abandon();
        check(!refused(Code.CLOSED, unsent::join).mayHaveTakenEffect(), "an event that was never sent is not stored");
        Driver.fault("thaw");
        waiting.join();
        writer.flush().join();
        equal(IntStream.range(0, count).boxed().toList(), acknowledged);
        equal("last", take(reader, count + 2).get(count + 1));

        Driver.fault("freeze");
        CompletableFuture<Void> pending = writer.write(bytes("pending"));
        CompletableFuture<?> call = CompletableFuture.runAsync(() -> streams.tail(stream));
        client.close();
        check(refused(Code.CLOSED, pending::join).mayHaveTakenEffect(), "an event that was sent may be stored");
        refused(Code.CLOSED, call::join);
        refused(Code.CLOSED, () -> reader.next(Driver.PATIENCE));
        refused(Code.CLOSED, writer::close);
        Driver.fault("thaw");
    }

    /** The writer learns of the scale only when the store refuses the event. */
    void hugeEvent() {
        streams.create(stream, StreamConfig.of(1));
        byte[] huge = new byte[100 << 20];
        new Random(1).nextBytes(huge);
        try (EventWriter writer = client.writer(stream)) {
            writer.write("key", bytes("before")).join();
            rescale(2);
            writer.write("key", huge);
            writer.write("key", bytes("after"));
        }
        try (EventReader reader = client.reader(streams.head(stream), streams.tail(stream))) {
            equal(List.of("before"), take(reader, 1));
            check(Arrays.equals(huge, reader.next(Driver.PATIENCE).payload()), "the event is intact");
            equal(List.of("after"), take(reader, 2));
        }
    }

    /** A connection takes fewer writers than this stream has segments. */
    void manySegments() {
        streams.create(stream, StreamConfig.of(1));
        rescale(10_000);
        List<String> written = new ArrayList<>();
        try (EventWriter writer = client.writer(stream);
                EventReader reader = client.reader(stream)) {
            written.addAll(writeRound(writer, 30_000, 0));
            rescale(1);
            written.addAll(writeRound(writer, 30_000, 1));
            sameForEachKey(written, take(reader, written.size()));
        }
    }
}
