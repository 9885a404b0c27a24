// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.MillraceException.Code;
import io.millrace.Position;
import io.millrace.SegmentSpan;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;

/** A steady writer, with transactions and a following reader on request. All of them record a history. */
final class Load {
    static final StreamName STREAM = new StreamName("s", "t");
    private static final int KEYS = 32;
    private static final int ROUNDS_IN_FLIGHT = 8;
    private static final Duration LEASE = Duration.ofMinutes(5);

    final Random random = new Random(Long.getLong("seed", 1));
    private final MillraceClient client;
    private final String name;
    private final History history;
    private final List<Thread> writers = new ArrayList<>();
    private final AtomicInteger largeWanted = new AtomicInteger();
    /** For each key, the number of the last event that was written, and of the last one that was seen. */
    private final Map<String, Long> written = new HashMap<>();

    private final Map<String, Long> seen = new HashMap<>();
    private volatile Thread follower;
    private volatile Position followed;
    private volatile boolean stopping;

    private interface Work {
        void run() throws Exception;
    }

    Load(MillraceClient client, Path directory, String name) throws IOException {
        this.client = client;
        this.name = name;
        history = new History(directory.resolve(name + ".history"));
        for (int key = 0; key < KEYS; ++key) written.put(name + "-" + key, 0L);
        writers.add(start(this::write));
    }

    private static Thread start(Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.run();
            } catch (Exception failure) {
                throw new AssertionError(failure);
            }
        });
        thread.start();
        return thread;
    }

    private CompletableFuture<Void> write(EventWriter writer, String key, long number, int size, String fields) {
        byte[] payload = Cases.bytes(key + " " + number + " "
                + String.valueOf((char) ('a' + number % 26)).repeat(size));
        history.add("write", payload, fields + "outcome=unknown");
        CompletableFuture<Void> done = writer.write(key, payload);
        return fields.isEmpty() ? done.thenRun(() -> history.add("write", payload, "outcome=acked")) : done;
    }

    private void write() throws InterruptedException {
        Queue<CompletableFuture<Void>> rounds = new ArrayDeque<>();
        try (EventWriter writer = client.writer(STREAM)) {
            for (long number = 1; !stopping; ++number) {
                for (int i = 0; i < KEYS; ++i) {
                    String key = name + "-" + i;
                    long round = number;
                    synchronized (this) {
                        written.put(key, round);
                    }
                    int size = largeWanted.getAndSet(0) > 0 ? 9 << 20 : (int) (number * i % 300);
                    write(writer, key, number, size, "").thenRun(() -> {
                        if (follower == null) see(key, round);
                    });
                }
                rounds.add(writer.flush());
                if (rounds.size() > ROUNDS_IN_FLIGHT) rounds.remove().join();
                Thread.sleep(20); // sets the rate
            }
        }
    }

    void writeLarge() {
        largeWanted.set(1);
    }

    private synchronized void see(String key, long number) {
        seen.put(key, number);
        notifyAll();
    }

    /** Waits until an event of each key that was written after this call is read, or else acknowledged. */
    synchronized void awaitProgress() throws InterruptedException {
        for (Map.Entry<String, Long> before : Map.copyOf(written).entrySet()) {
            awaitAfter(before.getKey(), before.getValue());
        }
    }

    synchronized void awaitAfter(String key, long number) throws InterruptedException {
        while (seen.getOrDefault(key, 0L) <= number) wait();
    }

    /** The follower often continues from the text of its position. */
    void follow() {
        followed = client.streams().head(STREAM);
        follower = start(() -> {
            for (boolean ended = false; !ended; ) {
                try (EventReader reader = client.reader(Position.parse(followed.toString()))) {
                    for (int i = 0; i < 1500 && !reader.isAtEnd(); ++i) readOne(reader);
                    ended = reader.isAtEnd();
                }
            }
            history.add("read_to_end", "reader=" + name);
        });
    }

    private void readOne(EventReader reader) {
        try {
            Event event = reader.next(Driver.PATIENCE);
            if (event == null) return;
            history.add(
                    "read",
                    event.payload(),
                    "reader=" + name + " segment=" + event.segment().value() + " offset=" + event.offset());
            followed = reader.position();
            String[] words = new String(event.payload(), StandardCharsets.UTF_8).split(" ", 3);
            see(words[0], Long.parseLong(words[1]));
        } catch (MillraceException failure) {
            // A truncation may delete a finished segment that the position still names. The checker finds any loss.
            if (failure.code() != Code.TRUNCATED) throw failure;
        }
    }

    void truncate() {
        Position cut = followed;
        Position head = client.streams().head(STREAM);
        List<SegmentSpan> spans = client.segments().between(head, cut);
        client.streams().truncate(cut);
        Cases.check(!spans.isEmpty(), "the truncation deletes nothing");
        for (SegmentSpan span : spans) {
            history.add("truncation", "segment=" + span.segment().value() + " offset=" + span.end());
        }
    }

    void transact() {
        writers.add(start(() -> {
            for (long number = 1; !stopping; ++number) {
                try (Transaction transaction = fill(name + "t", number)) {
                    Thread.sleep(100); // sets the rate, and lets scales fall into transactions
                    if (number % 4 == 0) {
                        transaction.abort();
                    } else {
                        transaction.commit();
                    }
                    history.add(
                            "transaction",
                            "txn=" + transaction.id() + " outcome=" + (number % 4 == 0 ? "failed" : "acked"));
                }
            }
        }));
    }

    private Transaction fill(String writer, long number) {
        Transaction transaction = client.beginTransaction(STREAM, LEASE);
        for (int key = 0; key < 8; ++key) {
            write(transaction.events(), writer + "-" + key, number, 20, "txn=" + transaction.id() + " ");
        }
        return transaction;
    }

    /** Leaves a flushed transaction for another process. */
    UUID prepare() {
        Transaction transaction = fill(name + "p", 1);
        transaction.events().flush().join();
        return transaction.id();
    }

    void commit(UUID id) {
        client.resumeTransaction(STREAM, id, LEASE).commit();
        history.add("transaction", "txn=" + id + " outcome=acked");
    }

    void finish() throws InterruptedException {
        stopping = true;
        for (Thread writer : writers) writer.join();
        client.streams().seal(STREAM);
        follower.join();
        history.close();
    }
}
