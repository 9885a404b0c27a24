// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.grpc.Status;
import io.pravega.client.BatchClientFactory;
import io.pravega.client.ByteStreamClientFactory;
import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.KeyValueTableFactory;
import io.pravega.client.SynchronizerClientFactory;
import io.pravega.client.admin.KeyValueTableManager;
import io.pravega.client.admin.ReaderGroupManager;
import io.pravega.client.control.impl.ControllerImpl;
import io.pravega.client.control.impl.ControllerImplConfig;
import io.pravega.client.segment.impl.ServerTimeoutException;
import io.pravega.client.state.Revision;
import io.pravega.client.state.SynchronizerConfig;
import io.pravega.client.stream.EventStreamReader;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import io.pravega.client.tables.KeyValueTableClientConfiguration;
import io.pravega.client.tables.KeyValueTableConfiguration;
import io.pravega.client.tables.Put;
import io.pravega.client.tables.TableKey;
import io.pravega.shared.security.auth.Credentials;
import io.pravega.shared.security.auth.DefaultCredentials;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Users with few rights work while their delegation tokens expire. secure_clients_test.py makes the users.
 * `events` is the duration in seconds. The first Crash.now() may kill a server; the second revokes the user "leaver".
 */
final class Tenants implements Case {
    private static final UTF8StringSerializer TEXT = new UTF8StringSerializer();
    private static final List<String> STREAMS = List.of("events", "idle", "transactions", "bytes", "state", "leaver");

    private record Bearer(String getAuthenticationToken) implements Credentials {
        @Override
        public String getAuthenticationType() {
            return "Bearer";
        }
    }

    private interface Step {
        void run(int number) throws Exception;
    }

    private final Map<String, Long> longestMillis = new ConcurrentSkipListMap<>();
    private final CountDownLatch running = new CountDownLatch(5);
    private volatile boolean over;
    private Cluster cluster;
    private ClientConfig writer;
    private ClientConfig reader;

    @Override
    public void run(Cluster cluster, History history, int seconds) throws Exception {
        this.cluster = cluster;
        writer = as("writer");
        reader = as("reader");
        for (String name : STREAMS) cluster.create(name, name.equals("events") || name.equals("transactions") ? 4 : 1);
        try (var tables = KeyValueTableManager.create(cluster.config)) {
            tables.createKeyValueTable(cluster.scope, "table",
                    KeyValueTableConfiguration.builder().partitionCount(2).primaryKeyLength(4).build());
        }
        Check.together(this::events, this::transactions, this::table, this::bytes, this::state, () -> {
            running.await();
            Crash.now();
            Thread.sleep(TimeUnit.SECONDS.toMillis(seconds));
            over = true;
        }, this::refusals);
        System.err.println("longest steps in ms: " + longestMillis);
        revocation();
    }

    private ClientConfig with(Credentials credentials) {
        return with(credentials, cluster.config.getTrustStore());
    }

    /** A copy from toBuilder() would lose the TLS that the URI implies. */
    private ClientConfig with(Credentials credentials, String trustStore) {
        return ClientConfig.builder().controllerURI(cluster.config.getControllerURI()).trustStore(trustStore)
                .credentials(credentials).build();
    }

    private ClientConfig as(String user) {
        return with(new DefaultCredentials(System.getenv("PASSWORD_" + user), user));
    }

    private static EventStreamWriter<String> writerOf(EventStreamClientFactory factory, String stream) {
        return factory.createEventWriter(stream, TEXT, Crash.quickRetries().enableLargeEvents(true).build());
    }

    /** Repeats the step until the time is over, and returns how often. The first steps warm up, and are not timed. */
    private int repeat(String name, Step step) throws Exception {
        int number = 0;
        while (number < 3) step.run(number++);
        running.countDown();
        while (!over) {
            long begin = System.nanoTime();
            step.run(number++);
            longestMillis.merge(name, TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begin), Math::max);
            Thread.sleep(100);
        }
        return number;
    }

    private EventStreamReader<String> join(EventStreamClientFactory factory, String stream) {
        try (var groups = ReaderGroupManager.withScope(cluster.scope, reader)) {
            groups.createReaderGroup("of-" + stream, ReaderGroupConfig.builder().stream(Stream.of(cluster.scope, stream))
                    .automaticCheckpointIntervalMillis(3000).build());
        }
        return factory.createReader("reader", "of-" + stream, TEXT, ReaderConfig.builder().build());
    }

    /** The client may try a dead node's address after 11 s and next after 41, but it gives up a call after 30. */
    private static <T> T patiently(Supplier<T> call) {
        try {
            return call.get();
        } catch (ServerTimeoutException timeout) {
            if (System.getenv("NODE_STAYS_AWAY") == null) throw timeout;
            System.err.println("called again after a timeout");
            return call.get();
        }
    }

    private static String next(EventStreamReader<String> from) {
        while (true) {
            var read = patiently(() -> from.readNextEvent(TimeUnit.MINUTES.toMillis(2)));
            if (!read.isCheckpoint()) return read.getEvent();
        }
    }

    private List<String> readInBatch(String stream) {
        List<String> events = new ArrayList<>();
        try (var batch = BatchClientFactory.withScope(cluster.scope, reader)) {
            batch.getSegments(Stream.of(cluster.scope, stream), StreamCut.UNBOUNDED, StreamCut.UNBOUNDED).getIterator()
                    .forEachRemaining(range -> {
                        try (var iterator = batch.readSegment(range, TEXT)) {
                            iterator.forEachRemaining(events::add);
                        }
                    });
        }
        return events;
    }

    /** The writer and the reader of the stream "idle" stay silent while their tokens expire. */
    private void events() throws Exception {
        try (var writes = EventStreamClientFactory.withScope(cluster.scope, writer);
             var reads = EventStreamClientFactory.withScope(cluster.scope, reader);
             var busyWriter = writerOf(writes, "events");
             var busyReader = join(reads, "events");
             var idleWriter = writerOf(writes, "idle");
             var idleReader = join(reads, "idle")) {
            idleWriter.writeEvent("first").join();
            Check.equal("first", next(idleReader), "the event before the silence");
            int count = repeat("write and read", number -> {
                busyWriter.writeEvent("key-" + number, "event " + number).join();
                Check.equal("event " + number, next(busyReader), "the next event");
                busyWriter.noteTime(number);
            });
            Check.eventually("the reader sees a watermark", () -> {
                busyReader.readNextEvent(100);
                return busyReader.getCurrentTimeWindow(Stream.of(cluster.scope, "events")).getLowerTimeBound() != null;
            });
            Check.equal(count, readInBatch("events").size(), "events in a batch read");
            // In a long run, the first event is too large for the writer's dormant connection.
            for (String event : List.of("last".repeat(25_000), "large".repeat(2 << 20))) {
                idleWriter.writeEvent("key", event).join();
                Check.that(event.equals(next(idleReader)), "an event of %d bytes arrives after the silence", event.length());
            }
        }
    }

    /** One transaction stays open for the whole time. This client shows a bearer token instead of a password. */
    private void transactions() throws Exception {
        try (var factory = EventStreamClientFactory.withScope(cluster.scope, with(new Bearer(System.getenv("BEARER_writer"))));
             var transactions = factory.createTransactionalEventWriter("w", "transactions", TEXT, Crash.quickRetries().build())) {
            Transaction<String> longOne = transactions.beginTxn();
            int count = repeat("transaction", number -> {
                longOne.writeEvent("key-" + number, "long " + number);
                longOne.flush();
                Transaction<String> shortOne = transactions.beginTxn();
                shortOne.writeEvent("key-" + number, "short " + number);
                shortOne.commit();
            });
            longOne.commit();
            Check.eventually("the commit", () -> longOne.checkStatus() == Transaction.Status.COMMITTED);
            List<String> events = readInBatch("transactions");
            Check.equal(2 * count, events.size(), "committed events");
            Check.equal(2L * count, events.stream().distinct().count(), "distinct committed events");
        }
    }

    private void table() throws Exception {
        var configuration = KeyValueTableClientConfiguration.builder().build();
        try (var writes = KeyValueTableFactory.withScope(cluster.scope, writer);
             var reads = KeyValueTableFactory.withScope(cluster.scope, reader);
             var table = writes.forKeyValueTable("table", configuration);
             var view = reads.forKeyValueTable("table", configuration)) {
            repeat("table", number -> {
                ByteBuffer bytes = ByteBuffer.allocate(4).putInt(0, number);
                table.update(new Put(new TableKey(bytes.duplicate()), bytes.duplicate())).join();
                Check.equal(bytes, view.get(new TableKey(bytes.duplicate())).join().getValue(), "the value");
            });
        }
    }

    private void bytes() throws Exception {
        try (var writes = ByteStreamClientFactory.withScope(cluster.scope, writer);
             var reads = ByteStreamClientFactory.withScope(cluster.scope, reader);
             var out = writes.createByteStreamWriter("bytes");
             var in = reads.createByteStreamReader("bytes")) {
            repeat("bytes", number -> {
                out.write(number & 255);
                out.flush();
                Check.equal(number & 255, in.read(), "the next byte");
            });
        }
    }

    /** A state synchronizer makes these conditional appends. One that is repeated after a crash fails against itself. */
    private void state() throws Exception {
        try (var factory = SynchronizerClientFactory.withScope(cluster.scope, writer);
             var reads = SynchronizerClientFactory.withScope(cluster.scope, reader);
             var client = factory.createRevisionedStreamClient("state", TEXT, SynchronizerConfig.builder().build());
             var follower = reads.createRevisionedStreamClient("state", TEXT, SynchronizerConfig.builder().build())) {
            repeat("state", number -> {
                Revision before = patiently(client::fetchLatestRevision);
                client.writeConditionally(before, "state " + number);
                String read = patiently(() -> follower.readFrom(before).next().getValue());
                Check.equal("state " + number, read, "the next state");
            });
        }
    }

    private void refusals() {
        refused("UNAUTHENTICATED", with(new DefaultCredentials("wrong", "writer")));
        refused("UNAUTHENTICATED", with(new Bearer(System.getenv("BEARER_expired"))));
        refused("PERMISSION_DENIED", as("stranger"));
        refused("PERMISSION_DENIED", reader);
        refused("UNAVAILABLE", with(writer.getCredentials(), System.getenv("FOREIGN_TRUST_STORE")));
        try (var factory = EventStreamClientFactory.withScope(cluster.scope, reader)) {
            Check.fails(Exception.class, "a reader's write", () -> {
                factory.createEventWriter("events", TEXT, EventWriterConfig.builder().retryAttempts(1).build())
                        .writeEvent("forbidden").join();
            });
        }
    }

    private void refused(String status, ClientConfig config) {
        var settings = ControllerImplConfig.builder().clientConfig(config).retryAttempts(1).build();
        try (var controller = new ControllerImpl(settings, cluster.executor)) {
            Throwable thrown = Check.fails(Exception.class, status,
                    () -> controller.createTransaction(Stream.of(cluster.scope, "events"), 10_000).join());
            if (!Status.fromThrowable(thrown).getCode().name().equals(status)) {
                throw new IllegalStateException("another status than " + status, thrown);
            }
        }
    }

    /** The writer keeps its connection. It stays open afterwards, because close() would wait for the failed event. */
    private void revocation() throws Exception {
        var factory = EventStreamClientFactory.withScope(cluster.scope, as("leaver"));
        var leaver = factory.createEventWriter("leaver", TEXT, EventWriterConfig.builder().retryAttempts(3).build());
        leaver.writeEvent("allowed").join();
        Crash.now();
        Check.eventually("the revoked user's write fails", () -> {
            try {
                leaver.writeEvent("revoked").get(2, TimeUnit.MINUTES);
                return false;
            } catch (ExecutionException refusal) {
                return true;
            }
        });
    }
}
