// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventRead;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.TruncatedDataException;
import io.pravega.client.stream.impl.StreamCutImpl;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;

/** The client on topics that kcat writes to as well. The variable KAFKA names the port that serves the case's scope. */
final class Topics implements Case {
    private static final UTF8StringSerializer TEXT = new UTF8StringSerializer();
    private static final EventWriterConfig FEW_RETRIES =
            EventWriterConfig.builder().enableLargeEvents(true).retryAttempts(2).build();

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Cpp cpp = new Cpp(cluster);
        cpp.millrace("stream", "create", cluster.scope + "/mixed", "--partitions", "1");
        cpp.millrace("stream", "create", cluster.scope + "/keyed", "--partitions", "1", "--set", "cleanup.policy=compact");
        sharesATopic(cluster, events);
        failsWhatATopicRefuses(cluster);
        readsTheTailOfACompactedTopic(cluster, cpp);
    }

    private static void sharesATopic(Cluster cluster, int events) throws Exception {
        List<String> all = new ArrayList<>();
        for (int i = 0; i < events; ++i) all.add("record " + i);
        produce("mixed", all);
        try (var writer = cluster.factory.createEventWriter("mixed", TEXT, FEW_RETRIES);
             var transactions = cluster.factory.createTransactionalEventWriter("mixed", TEXT, FEW_RETRIES)) {
            for (String event : List.of("event", "large".repeat(1_600_000))) {
                writer.writeEvent(event).join();
                all.add(event);
            }
            var transaction = transactions.beginTxn();
            transaction.writeEvent("committed");
            transaction.commit();
            all.add("committed");
        }
        List<EventRead<String>> read = read(cluster, "mixed", "all", all.size());
        Check.that(all.equals(read.stream().map(EventRead::getEvent).toList()), "the reader gets all events in order");

        // This position lies inside a compressed batch.
        Place cut = Place.of(read.get(7).getEventPointer());
        Stream mixed = Stream.of(cluster.scope, "mixed");
        cluster.streams.truncateStream(cluster.scope, "mixed", new StreamCutImpl(mixed, Map.of(cut.segment(), cut.offset())));
        Check.equal(all.get(7), read(cluster, "mixed", "rest", 1).get(0).getEvent(), "the first event after the cut");
    }

    private static void failsWhatATopicRefuses(Cluster cluster) throws Exception {
        var writer = cluster.factory.createEventWriter("keyed", TEXT, FEW_RETRIES);
        Check.fails(ExecutionException.class, "an event without a key", () -> writer.writeEvent("x").get(3, TimeUnit.MINUTES));
        var large = cluster.factory.createEventWriter("mixed", TEXT, FEW_RETRIES);
        Check.fails(IllegalArgumentException.class, "an event above 8 MiB", () -> large.writeEvent("large".repeat(2_000_000)));
    }

    private static void readsTheTailOfACompactedTopic(Cluster cluster, Cpp cpp) throws Exception {
        produce("keyed", List.of("old", "older"));
        cpp.millrace("storage", "erase");
        produce("keyed", List.of("new"));
        Check.equal("new", read(cluster, "keyed", "tail", 1).get(0).getEvent(), "the first event of the tail");
    }

    private static void produce(String topic, List<String> values) throws Exception {
        Process kcat = new ProcessBuilder("kcat", "-P", "-b", System.getenv("KAFKA"), "-t", topic, "-z", "zstd", "-k", "key",
                "-X", "linger.ms=500").redirectError(ProcessBuilder.Redirect.INHERIT).start();
        try (OutputStream in = kcat.getOutputStream()) {
            in.write((String.join("\n", values) + "\n").getBytes(StandardCharsets.UTF_8));
        }
        Check.equal(0, kcat.waitFor(), "the exit code of kcat");
    }

    private static List<EventRead<String>> read(Cluster cluster, String topic, String group, int count) throws Exception {
        cluster.groups.createReaderGroup(group,
                ReaderGroupConfig.builder().stream(Stream.of(cluster.scope, topic)).disableAutomaticCheckpoints().build());
        List<EventRead<String>> events = new ArrayList<>();
        try (var reader = cluster.factory.createReader("reader", group, TEXT, ReaderConfig.builder().build())) {
            Check.eventually("the reader has " + count + " events", () -> {
                try {
                    for (EventRead<String> next; events.size() < count && (next = reader.readNextEvent(1000)).getEvent() != null; )
                        events.add(next);
                } catch (TruncatedDataException cleaned) {
                    Check.equal("keyed", topic, "the topic in which a reader skips events");
                }
                return events.size() == count;
            });
        }
        return events;
    }
}
