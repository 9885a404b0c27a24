// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import static millrace.driver.Cases.bytes;
import static millrace.driver.Cases.check;
import static millrace.driver.Cases.equal;
import static millrace.driver.Cases.refused;

import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.MillraceException.Code;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Cases of mistakes and shutdowns. Each has a scope of its own, with the stream {@code stream}. */
final class EdgeCases {
    private final ClientOptions options;
    private final MillraceClient client;
    private final StreamName stream;

    EdgeCases(ClientOptions options, MillraceClient client, String name) {
        this.options = options;
        this.client = client;
        stream = new StreamName(name, "t");
        client.streams().createScope(name);
        client.streams().create(stream, StreamConfig.of(2));
    }

    private int stored() {
        try (EventReader reader =
                client.reader(client.streams().head(stream), client.streams().tail(stream))) {
            return Cases.take(reader, Integer.MAX_VALUE).size();
        }
    }

    private static EventWriter fill(EventWriter writer, int events) {
        for (int i = 0; i < events; ++i) writer.write(bytes("event"));
        return writer;
    }

    void nulls() {
        try (EventWriter writer = client.writer(stream)) {
            for (int i = 0; i < 100; ++i) writer.write(null, bytes("event"));
            writer.write(null, bytes("event"), failure -> {});
            refused(Code.INVALID_ARGUMENT, () -> writer.write("key", null));
            refused(Code.INVALID_ARGUMENT, () -> writer.write("key", bytes("event"), null));
        }
        equal(101, stored());
        equal(
                2,
                client.segments()
                        .between(client.streams().head(stream), client.streams().tail(stream))
                        .size());
    }

    void twoThreads() {
        try (EventReader reader = client.reader(stream)) {
            CompletableFuture<Event> first = GroupCases.whileWaiting(() -> reader.next(Driver.PATIENCE));
            refused(Code.FAILED_PRECONDITION, () -> reader.next(Duration.ZERO));
            refused(Code.FAILED_PRECONDITION, reader::position);
            fill(client.writer(stream), 2).close();
            equal(stream, first.join().stream());
            check(reader.next(Driver.PATIENCE) != null, "the reader goes on");
        }
    }

    void streamMadeAgain() {
        EventWriter used = fill(client.writer(stream), 20);
        EventWriter unused = client.writer(stream);
        used.flush().join();
        client.streams().seal(stream);
        client.streams().delete(stream);
        client.streams().create(stream, StreamConfig.of(2));
        for (EventWriter writer : List.of(used, unused)) {
            String message = refused(
                            Code.NOT_FOUND, () -> writer.write(bytes("late")).join())
                    .getMessage();
            check(message.contains("was deleted, and perhaps created again"), message);
        }
        equal(0, stored());
    }

    void closingFlushes() {
        MillraceClient own = MillraceClient.create(options);
        fill(own.writer(stream), 1000);
        own.close();
        equal(1000, stored());

        own = MillraceClient.create(options);
        EventWriter closed = own.writer(stream);
        EventWriter forgotten = own.writer(stream);
        Thread.currentThread().interrupt();
        fill(closed, 1000).close();
        fill(forgotten, 1000);
        equal(0L, own.close(Driver.PATIENCE));
        check(Thread.interrupted(), "the flag stays");
        equal(3000, stored());
    }

    void closingEndsInTime() throws IOException {
        MillraceClient waiting = MillraceClient.create(options);
        MillraceClient quick = MillraceClient.create(options);
        List<EventWriter> writers = List.of(waiting.writer(stream), waiting.writer(stream), quick.writer(stream));
        Driver.fault("freeze");
        MillraceException late =
                refused(Code.UNAVAILABLE, () -> fill(writers.get(0), 5).close(Duration.ofMillis(50)));
        check(late.mayHaveTakenEffect() && late.getMessage().contains("5 unacknowledged"), late);
        CompletableFuture<Void> flushed = fill(writers.get(1), 7).flush();
        writers.get(1).write(bytes("locked")).whenComplete((nothing, failure) -> {
            synchronized (this) {
                notifyAll();
            }
        });
        synchronized (this) {
            equal(8L, waiting.close(Duration.ofMillis(50)));
        }
        refused(Code.CLOSED, flushed::join);

        // The client does not wait for an abandoned writer.
        fill(writers.get(2), 5).abandon();
        equal(0L, quick.close(Duration.ofDays(365)));
        Driver.fault("thaw");
    }

    void closingATransactionFlushes() {
        Transaction first = client.beginTransaction(stream, Duration.ofMinutes(1));
        fill(first.events(), 1000);
        first.close();
        Transaction resumed = client.resumeTransaction(stream, first.id(), Duration.ofMinutes(1));
        resumed.commit();
        check(resumed.awaitVisible(Driver.PATIENCE), "the commit ends");
        equal(1000, stored());
    }

    /** The test counts the events after the program has ended. */
    void exitFlushes() {
        System.out.println("ok " + stream);
        fill(client.writer(stream), 1000);
        System.exit(0);
    }
}
