// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import static java.nio.charset.StandardCharsets.UTF_8;
import static millrace.driver.Cases.bytes;
import static millrace.driver.Cases.check;
import static millrace.driver.Cases.equal;
import static millrace.driver.Cases.refused;

import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventRecord;
import io.millrace.EventWriter;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.GroupReader;
import io.millrace.MillraceClient;
import io.millrace.MillraceException.Code;
import io.millrace.Position;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/** Cases of keys, headers and timestamps. Each has a stream of its own in the scope {@code kafka}. */
final class RecordCases {
    private static final Duration LEASE = Duration.ofMinutes(5);
    private static final EventRecord FULL = EventRecord.of("key", bytes("value"))
            .withHeader("trace", bytes("1"))
            .withHeader("trace", bytes("2"))
            .withTimestamp(1234);

    private final MillraceClient client;
    private final StreamName stream;

    RecordCases(MillraceClient client, String name) {
        this.client = client;
        stream = new StreamName("kafka", name);
        client.streams().createScope("kafka");
    }

    private static Event next(Function<Duration, Event> reader) {
        return Objects.requireNonNull(reader.apply(Driver.PATIENCE), "an event is missing");
    }

    private void expect(List<EventRecord> records, Function<Duration, Event> reader) {
        for (int i = 0; i < records.size(); ++i) {
            check(records.get(i).equals(next(reader).toRecord()), "record " + i + " differs");
        }
    }

    private void createTopic() throws IOException {
        Driver.fault("millrace stream create " + stream + " --partitions 1");
    }

    /** The driver's readers fetch 512 KiB at a time, so the large values and heads arrive in pieces, or alone. */
    void roundTrip() throws IOException {
        createTopic();
        Random random = new Random(1);
        byte[] large = new byte[3 << 20];
        random.nextBytes(large);
        List<EventRecord> records = new ArrayList<>(List.of(
                FULL,
                FULL.withValue(null).withHeader("", null).withHeader("ä", new byte[0]),
                new EventRecord(new byte[0], new byte[0], List.of(), 0),
                new EventRecord(new byte[] {-1, 0, -2}, large, List.of(), Long.MAX_VALUE),
                FULL.withHeader("large", large).withValue(large)));
        for (int i = 0; i < 3000; ++i) {
            records.add(EventRecord.of(i % 7 == 0 ? null : "key" + i, Arrays.copyOf(large, random.nextInt(999)))
                    .withTimestamp(i));
        }
        try (EventWriter writer = client.writer(stream)) {
            check(writer.isTopic(), "the writer knows the topic");
            records.forEach(writer::write);
            refused(Code.INVALID_ARGUMENT, () -> writer.write(FULL.withValue(new byte[8 << 20])));
        }
        try (Transaction transaction = client.beginTransaction(stream, LEASE)) {
            transaction.events().write(FULL.withTimestamp(1)).join();
            try (Transaction resumed = client.resumeTransaction(stream, transaction.id(), LEASE)) {
                resumed.events().write(FULL.withTimestamp(2));
                resumed.commit();
                check(resumed.awaitVisible(Driver.PATIENCE), "the commit ends");
            }
        }
        records.addAll(List.of(FULL.withTimestamp(1), FULL.withTimestamp(2)));

        Position middle;
        try (EventReader reader = client.reader(stream)) {
            expect(records.subList(0, 1000), reader::next);
            middle = reader.position();
        }
        Position tail = client.streams().tail(stream);
        try (EventReader reader = client.reader(middle, tail)) {
            expect(records.subList(1000, records.size()), reader::next);
            equal(null, reader.next(Driver.PATIENCE));
            equal(tail, reader.position());
        }
        GroupName group = new GroupName("kafka", "roundTrip");
        client.groups().create(group, GroupConfig.of(stream));
        for (List<EventRecord> part : List.of(records.subList(0, 4), records.subList(4, records.size()))) {
            try (GroupReader reader = client.groups().join(group)) {
                expect(part, reader::next);
                reader.commit();
            }
        }
    }

    void plainWrites() throws IOException {
        createTopic();
        long before = System.currentTimeMillis();
        try (EventWriter writer = client.writer(stream);
                EventReader reader = client.reader(stream)) {
            writer.write("clé", bytes("keyed"));
            writer.write(bytes("keyless"));
            refused(Code.INVALID_ARGUMENT, () -> writer.write("k", new byte[(8 << 20) - 21]));
            refused(Code.INVALID_ARGUMENT, () -> writer.write(new byte[(8 << 20) + 1]));
            writer.write(new byte[8 << 20]);
            writer.write(EventRecord.of("gone", null));
            Event keyed = next(reader::next);
            equal("clé", new String(keyed.key(), UTF_8));
            check(before <= keyed.timestamp() && keyed.timestamp() <= System.currentTimeMillis(), keyed.timestamp());
            equal(null, next(reader::next).key());
            equal(8 << 20, next(reader::next).payload().length);
            Event gone = next(reader::next);
            check(gone.isNull() && !keyed.isNull() && gone.payload().length == 0, "only the last value is null");
        }
    }

    /** The test then compares what Kafka's consumer gets. */
    void withKafka() throws IOException {
        createTopic();
        Driver.fault("produce " + stream.stream());
        try (EventWriter writer = client.writer(stream);
                EventReader reader = client.reader(stream)) {
            for (int i = 0; i < 1000; ++i) {
                Event event = next(reader::next);
                byte[] value = i % 10 == 0 ? null : bytes("value" + i);
                EventRecord wanted = EventRecord.of("key" + i, value).withHeader("from", bytes("kcat"));
                equal(wanted.withTimestamp(event.timestamp()), event.toRecord());
                check(event.timestamp() > 0, "the producer sets a time");
            }
            writer.write(FULL);
        }
    }

    /** Released servers pass this case too. */
    void otherStreams() {
        client.streams().create(stream, StreamConfig.of(2));
        try (EventWriter writer = client.writer(stream);
                Transaction transaction = client.beginTransaction(stream, LEASE);
                EventReader reader = client.reader(stream)) {
            EventRecord plain = EventRecord.of("key", bytes("value"));
            for (EventRecord bad :
                    List.of(plain.withHeader("h", null), plain.withTimestamp(0), plain.withValue(null))) {
                for (EventWriter one : List.of(writer, transaction.events())) {
                    String message = refused(Code.FAILED_PRECONDITION, () -> one.write(bad))
                            .getMessage();
                    check(message.contains("millrace stream update " + stream + " --partitions 1"), message);
                }
            }
            writer.write(plain);
            writer.write("key", bytes("value"));
            EventRecord stored = EventRecord.of(null, bytes("value"));
            expect(List.of(stored, stored), reader::next);
        }
    }

    void compactedAndGrown() throws IOException {
        Driver.fault("millrace stream create " + stream + " --partitions 2 --hash kafka");
        try (EventWriter writer = client.writer(stream)) {
            writer.write("early", bytes("early")).join();
            Driver.fault("millrace stream update " + stream + " --partitions 3");
            Driver.fault("millrace stream update " + stream + " --set cleanup.policy=compact");
            for (int number = 0; number < 300; ++number) {
                writer.write("key" + number % 7, bytes("replaced"));
                writer.write("key" + (299 - number), bytes("kept"));
            }
            for (int number = 0; number < 7; ++number) writer.write("key" + number, bytes("kept"));
        }
        Driver.fault("millrace storage erase");
        var head = client.streams().head(stream);
        check(client.segments().between(head, client.streams().tail(stream)).size() == 4, "a span is missing");
        GroupName group = new GroupName("kafka", "compactedAndGrown");
        client.groups().create(group, GroupConfig.of(stream));
        try (EventReader reader = client.reader(stream);
                GroupReader member = client.groups().join(group)) {
            for (int count = 0; count < 301; ++count) {
                for (Event event : List.of(next(reader::next), next(member::next))) {
                    check(!new String(event.payload(), UTF_8).equals("replaced"), "a replaced record arrives");
                }
            }
        }
    }

    /** The idle partition keeps the head before the growth. */
    void deletedBehindAGrowth() throws IOException {
        Driver.fault("millrace stream create " + stream + " --partitions 1");
        try (EventWriter writer = client.writer(stream)) {
            writer.write("old", bytes("old"));
        }
        Position early = client.streams().head(stream);
        GroupName group = new GroupName("kafka", "early");
        client.groups().create(group, GroupConfig.of(stream));
        Driver.fault("millrace stream update " + stream + " --partitions 2");
        for (int turn = 0; turn < 2; ++turn) Driver.fault("produce " + stream.stream() + " -p 1");
        Driver.fault("millrace stream update " + stream + " --set retention.bytes=1000");
        GroupCases.await(
                "retention",
                () -> !client.streams().head(stream).partitionStarts().isEmpty());
        Position head = client.streams().head(stream);
        equal(early, head);
        check(client.segments().between(head, client.streams().tail(stream)).size() == 2, "a span is missing");

        try (EventReader reader = client.reader(early);
                GroupReader member = client.groups().join(group)) {
            for (Function<Duration, Event> one : List.<Function<Duration, Event>>of(reader::next, member::next)) {
                next(one);
                refused(Code.TRUNCATED, () -> next(one));
            }
        }
        GroupName fresh = new GroupName("kafka", "fresh");
        client.groups().create(fresh, GroupConfig.of(stream));
        client.groups().reset(group, GroupConfig.of(stream).from(head));
        try (EventReader reader = client.reader(Position.parse(head.toString()));
                GroupReader again = client.groups().join(group);
                GroupReader member = client.groups().join(fresh)) {
            for (Function<Duration, Event> one :
                    List.<Function<Duration, Event>>of(reader::next, again::next, member::next)) {
                next(one);
                next(one);
            }
        }
    }

    /** On the client's thread, a writer cannot ask whether its stream has become a topic. */
    void largeEventMeetsTheConversion() throws IOException {
        client.streams().create(stream, StreamConfig.of(1));
        EventWriter unaware = client.writer(stream);
        Driver.fault("millrace stream update " + stream + " --partitions 1 --yes");
        CompletableFuture<CompletableFuture<Void>> after = new CompletableFuture<>();
        try (EventWriter other = client.writer(stream)) {
            other.write(bytes("first"), failure -> {
                unaware.write("k", new byte[(8 << 20) - 21]);
                after.complete(unaware.write("k", bytes("after")));
            });
        }
        after.join().join();
        refused(Code.INVALID_ARGUMENT, unaware::close);
    }

    void becomesATopic() throws IOException {
        client.streams().create(stream, StreamConfig.of(2));
        GroupName group = new GroupName("kafka", "becomesATopic");
        client.groups().create(group, GroupConfig.of(stream));
        try (EventWriter busy = client.writer(stream);
                EventWriter idle = client.writer(stream);
                EventWriter unaware = client.writer(stream);
                EventReader reader = client.reader(stream);
                GroupReader member = client.groups().join(group)) {
            client.beginTransaction(stream, LEASE).abort();
            busy.write("key", bytes("0")).join();
            equal(null, next(reader::next).key());
            equal(null, next(member::next).key());
            Driver.fault("millrace stream update " + stream + " --partitions 1 --yes");

            for (int number = 1; number < 3; ++number) {
                busy.write("key", bytes("" + number)).join();
                Event event = next(reader::next);
                equal("" + number, new String(event.payload(), UTF_8));
                equal(event.toRecord(), next(member::next).toRecord());
                check(event.key() != null, "the writer drops its key");
            }
            refused(Code.INVALID_ARGUMENT, () -> unaware.write(new byte[9 << 20]));
            idle.write(FULL).join();
            try (Transaction transaction = client.beginTransaction(stream, LEASE)) {
                transaction.events().write(FULL);
                transaction.commit();
            }
            expect(List.of(FULL, FULL), reader::next);
            expect(List.of(FULL, FULL), member::next);
        }
    }
}
