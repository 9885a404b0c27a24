// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.BatchClientFactory;
import io.pravega.client.batch.SegmentRange;
import io.pravega.client.stream.Checkpoint;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroup;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.TransactionalEventStreamWriter;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * The client on a topic that scales, and on a stream that becomes a topic. A topic's segment numbers have gaps.
 * The variable KAFKA names the port that serves the case's scope.
 */
final class ElasticTopics implements Case {
    private static final UTF8StringSerializer TEXT = new UTF8StringSerializer();

    private Cluster cluster;
    private Cpp cpp;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        this.cluster = cluster;
        cpp = new Cpp(cluster);
        Check.together(this::scale, this::convert);
    }

    private void scale() throws Exception {
        cpp.millrace("stream", "create", cluster.scope + "/scaled", "--partitions", "2", "--hash", "millrace");
        Flow flow = new Flow(Stream.of(cluster.scope, "scaled"));
        flow.run(() -> {
            flow.phase(() -> flow.scaleUnderATransaction(6));
            flow.checkGaps();
            flow.phase(() -> flow.scaleUnderATransaction(2));
            flow.checkKafka();
            flow.phase(() -> flow.partitionUnderTransactions(3));
            flow.phase(() -> {
                var policy = StreamConfiguration.builder().scalingPolicy(ScalingPolicy.byEventRate(100, 2, 3)).build();
                Check.that(cluster.streams.updateStream(cluster.scope, "scaled", policy), "the topic has a policy");
                Check.eventually("the topic splits", () -> cluster.segments(flow.stream).size() > 3);
                // Each further epoch would delay the late groups by a checkpoint.
                policy = StreamConfiguration.builder().scalingPolicy(ScalingPolicy.fixed(4)).build();
                Check.that(cluster.streams.updateStream(cluster.scope, "scaled", policy), "the topic has no policy");
            });
        });
        flow.checkHistory();
    }

    private void convert() throws Exception {
        Flow flow = new Flow(cluster.create("converted", 3));
        flow.run(() -> {
            flow.phase(() -> flow.scaleUnderATransaction(4));
            flow.phase(() -> flow.partitionUnderTransactions(1));
            flow.phase(() -> {
                flow.produce();
                flow.scaleUnderATransaction(5);
            });
            flow.checkGaps();
            flow.phase(flow::produce);
            flow.checkKafka();
        });
        flow.checkHistory();
    }

    /** A point between two phases: the number of events before it, its stream cut and the group's checkpoint. */
    private record Border(int events, StreamCut cut, Checkpoint checkpoint) {}

    /** A stream with its writers and a group of two readers. Each kind of writer has keys of its own. */
    private final class Flow {
        final Stream stream;
        private final String name;
        private final Lines lines;
        private final TransactionalEventStreamWriter<String> transactions;
        private final ReaderGroup group;
        private final List<String> written = Collections.synchronizedList(new ArrayList<>());
        private final List<String> found = Collections.synchronizedList(new ArrayList<>());
        private final List<Border> borders = new ArrayList<>();
        private volatile boolean isOver;

        Flow(Stream stream) {
            this.stream = stream;
            name = stream.getStreamName();
            lines = new Lines(cluster, stream);
            transactions = cluster.factory.createTransactionalEventWriter(name, TEXT, EventWriterConfig.builder().build());
            cluster.groups.createReaderGroup(name, Group.quick(stream).disableAutomaticCheckpoints().build());
            group = cluster.groups.getReaderGroup(name);
        }

        void run(Check.Action phases) throws Exception {
            Check.together(() -> read("first"), () -> read("second"), () -> {
                phases.run();
                isOver = true;
            });
            lines.close();
            transactions.close();
            group.close();
            Lines.checkSame(written, found, "the group reads " + name);
        }

        private void read(String id) {
            try (var reader = cluster.factory.createReader(id, name, TEXT, ReaderConfig.builder().build())) {
                while (!isOver) {
                    String event = reader.readNextEvent(200).getEvent();
                    if (event != null) found.add(event);
                }
            }
        }

        /** Writes before, during and after the change, and waits until the group has read everything. */
        void phase(Check.Action change) throws Exception {
            written.addAll(lines.write());
            during(change, () -> written.addAll(lines.write()), this::checkpoint);
            written.addAll(lines.write());
            // A reader moves on to successors only at a checkpoint.
            Check.eventually("the group has read " + name, () -> checkpoint() != null && found.size() >= written.size());
            borders.add(new Border(written.size(), cluster.tail(stream), checkpoint()));
        }

        private Checkpoint checkpoint() {
            return group.initiateCheckpoint(UUID.randomUUID().toString(), cluster.executor).join();
        }

        /** The late commit brings the old segments back for an epoch. */
        void scaleUnderATransaction(int segments) throws Exception {
            List<Integer> old = numbers();
            Transaction<String> early = begin();
            Transaction<String> aborted = begin();
            cluster.rescale(stream, segments);
            commit(begin());
            commit(early);
            aborted.abort();
            awaitEndOfRoll(old);
        }

        void partitionUnderTransactions(int partitions) throws Exception {
            List<Integer> old = numbers();
            commit(begin());
            String[] command = {"stream", "update", Cluster.nameOf(stream), "--partitions", "" + partitions, "--yes"};
            during(() -> cpp.millrace(command), () -> commit(begin()));
            commit(begin());
            awaitEndOfRoll(old);
        }

        /**
         * A transaction is committed before its roll has scaled back. A border must not fall into that scale, because the
         * client cannot start from a checkpoint in the middle of a merge.
         */
        private void awaitEndOfRoll(List<Integer> old) throws Exception {
            Check.eventually("the roll of " + name + " ends", () -> !numbers().equals(old));
        }

        /** A segment that a roll brings back keeps its number. */
        private List<Integer> numbers() {
            return cluster.segments(stream).stream().map(Long::intValue).sorted().toList();
        }

        private Transaction<String> begin() throws Exception {
            Transaction<String> transaction = transactions.beginTxn();
            for (String event : eventsOf("txn-", transaction.getTxnId())) transaction.writeEvent(event.split(" ")[0], event);
            transaction.flush();
            return transaction;
        }

        private void commit(Transaction<String> transaction) throws Exception {
            transaction.commit();
            Check.eventually("a commit ends", () -> transaction.checkStatus() == Transaction.Status.COMMITTED);
            written.addAll(eventsOf("txn-", transaction.getTxnId()));
        }

        /** Writes one of Kafka's batches, which the server divides among the segments. */
        void produce() throws Exception {
            List<String> events = eventsOf("kafka-", UUID.randomUUID());
            StringBuilder input = new StringBuilder();
            for (String event : events) input.append(event.split(" ")[0] + ":" + event + "\n");
            kcat(input.toString(), "-P", "-K:", "-z", "lz4", "-X", "linger.ms=100");
            written.addAll(events);
        }

        void checkKafka() throws Exception {
            Lines.checkSame(written, kcat("", "-C", "-e"), "kcat reads " + name);
        }

        private List<String> kcat(String input, String... options) throws Exception {
            List<String> words = new ArrayList<>(List.of("kcat", "-q", "-b", System.getenv("KAFKA"), "-t", name));
            words.addAll(List.of(options));
            ProcessBuilder kcat = new ProcessBuilder(words).redirectError(ProcessBuilder.Redirect.INHERIT);
            return Cpp.lines(Cpp.finish(kcat, input.getBytes(StandardCharsets.UTF_8)));
        }

        void checkGaps() {
            var numbers = numbers().stream().mapToInt(Integer::intValue).summaryStatistics();
            Check.that(numbers.getMax() - numbers.getMin() >= numbers.getCount(), "%s has gaps: %s", name, numbers);
        }

        /** Reads from each border: with the batch client, and with groups that start at its cut and its checkpoint. */
        void checkHistory() throws Exception {
            Border previous = new Border(0, StreamCut.UNBOUNDED, null);
            List<Check.Action> groups = new ArrayList<>();
            for (Border border : borders) {
                Lines.checkSame(written.subList(previous.events, border.events), batch(previous.cut, border.cut),
                        "the batch client reads " + name + " up to " + border.cut);
                previous = border;
            }
            for (Border border : borders.subList(0, borders.size() - 1)) {
                groups.add(() -> checkRest(border, Group.quick(stream).stream(stream, border.cut)));
                groups.add(() -> checkRest(border, Group.quick(stream).startFromCheckpoint(border.checkpoint)));
            }
            Check.together(groups.toArray(Check.Action[]::new));

            for (Border border : borders) {
                Check.that(cluster.streams.truncateStream(cluster.scope, name, border.cut), "%s is truncated", name);
                List<String> rest = written.subList(border.events, written.size());
                List<String> kept = batch(StreamCut.UNBOUNDED, StreamCut.UNBOUNDED);
                // A prelude goes one segment after the other, so a cut through several keeps more.
                if (name.equals("converted") && border == borders.get(0)) {
                    Check.that(new HashSet<>(kept).containsAll(rest), "%s keeps all events behind the cut", name);
                    rest = kept;
                }
                Lines.checkSame(rest, kept, "the rest of " + name);
                List<String> records = new ArrayList<>(kcat("", "-C", "-e"));
                Collections.sort(records);
                Check.that(rest.stream().sorted().toList().equals(records), "kcat reads the %d last events of %s, and got %d",
                        rest.size(), name, records.size());
            }
        }

        private void checkRest(Border border, ReaderGroupConfig.ReaderGroupConfigBuilder start) throws Exception {
            String id = UUID.randomUUID().toString();
            cluster.groups.createReaderGroup(id, start.automaticCheckpointIntervalMillis(1000).build());
            List<String> expected = written.subList(border.events, written.size());
            List<String> rest = new ArrayList<>();
            try (var reader = cluster.factory.createReader("late", id, TEXT, ReaderConfig.builder().build())) {
                Check.eventually("a group reads from " + border.cut, () -> {
                    for (String event; rest.size() < expected.size() && (event = reader.readNextEvent(200).getEvent()) != null; )
                        rest.add(event);
                    return rest.size() == expected.size();
                });
            }
            Lines.checkSame(expected, rest, "a group reads from " + border.cut);
        }

        private List<String> batch(StreamCut from, StreamCut to) {
            List<String> events = new ArrayList<>();
            try (var batch = BatchClientFactory.withScope(cluster.scope, cluster.config)) {
                for (SegmentRange range : Batches.ranges(batch, stream, from, to)) {
                    try (var segment = batch.readSegment(range, TEXT)) {
                        segment.forEachRemaining(events::add);
                    }
                }
            }
            return events;
        }
    }

    private static List<String> eventsOf(String keyPrefix, UUID id) {
        List<String> events = new ArrayList<>();
        for (int i = 0; i < 60; ++i) events.add(keyPrefix + i % 30 + " " + id + " " + i);
        return events;
    }

    /** Repeats each step on a thread of its own, up to ten times a second, until the change has ended. */
    private static void during(Check.Action change, Check.Action... steps) throws Exception {
        CountDownLatch ended = new CountDownLatch(1);
        List<Check.Action> threads = new ArrayList<>();
        for (Check.Action step : steps) {
            threads.add(() -> {
                do step.run();
                while (!ended.await(100, TimeUnit.MILLISECONDS));
            });
        }
        threads.add(() -> {
            change.run();
            ended.countDown();
        });
        Check.together(threads.toArray(Check.Action[]::new));
    }
}
