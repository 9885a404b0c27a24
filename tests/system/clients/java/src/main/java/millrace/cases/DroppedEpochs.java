// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventStreamReader;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroup;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.TruncatedDataException;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import io.pravega.client.stream.impl.WriterPosition;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;

/** A writer and a group stay idle while their stream drops their epoch. The server keeps one epoch before a head. */
final class DroppedEpochs implements Case {
    static final int KEYS = 50;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream stream = cluster.create("old", 1);
        // The segment of the first keys outlives all later epochs.
        scale(cluster, stream, 0, Map.of(0.0, 0.2, 0.2, 1.0));
        scale(cluster, stream, 1, Map.of(0.2, 0.5, 0.5, 1.0));
        try (Marks marks = new Marks(cluster, stream);
             EventStreamWriter<String> writer =
                     cluster.writer("old", new UTF8StringSerializer(), EventWriterConfig.builder().build())) {
            for (long time = 1; time <= 2; ++time) {
                write(writer, "early");
                WriterPosition tail = new WriterPosition(cluster.tail(stream).asImpl().getPositions());
                cluster.controller().noteTimestampFromWriter("writer", stream, time, tail).join();
                marks.await(time);
            }
            // A reader leaves a segment only at a checkpoint.
            ReaderGroupConfig fromTail = ReaderGroupConfig.builder().stream(stream, cluster.tail(stream))
                    .automaticCheckpointIntervalMillis(200).groupRefreshTimeMillis(100).build();
            cluster.groups.createReaderGroup("idle", fromTail);
            for (int i = 0; i < 70; ++i) scale(cluster, stream, 1, i % 2 == 0 ? Map.of(0.2, 1.0) : Map.of(0.2, 0.7, 0.7, 1.0));
            Check.that(cluster.streams.truncateStream(cluster.scope, "old", cluster.tail(stream)), "the stream is truncated");
            Check.fails(RuntimeException.class, "epoch 2 is dropped", () -> cluster.controller().getEpochSegments(cluster.scope, "old", 2).join());
            Check.equal(List.of(2L), marks.lowerBounds(), "the watermarks that stay");
            write(writer, "late");
        }
        try (ReaderGroup group = cluster.groups.getReaderGroup("idle")) {
            try (EventStreamReader<String> reader = reader(cluster, "lost")) {
                RuntimeException error = Check.fails(RuntimeException.class, "the idle group cannot go on", () ->
                        Check.eventually("an error", () -> {
                            try {
                                reader.readNextEvent(100);
                            } catch (TruncatedDataException expected) {
                                // The reader reports each missing segment first.
                            }
                            return false;
                        }));
                Check.that(String.valueOf(error.getMessage()).contains("truncated so long ago"), "%s names the cause", error);
                group.resetReaderGroup(ReaderGroupConfig.builder().stream(stream).disableAutomaticCheckpoints().build());
            }
            Set<String> read = new HashSet<>();
            try (EventStreamReader<String> reader = reader(cluster, "reset")) {
                while (read.size() < KEYS) {
                    String event = reader.readNextEvent(30_000).getEvent();
                    Check.that(event != null && event.startsWith("late") && read.add(event), "%s is a new event", event);
                }
            }
        }
    }

    /** Replaces all segments but the `kept` oldest ones. */
    static void scale(Cluster cluster, Stream stream, int kept, Map<Double, Double> ranges) {
        List<Long> current = cluster.segments(stream);
        int epoch = (int) (current.get(current.size() - 1) >> 32);
        // New segments get their numbers in the order of the ranges.
        Check.that(cluster.controller().startScale(stream, current.subList(kept, current.size()), new TreeMap<>(ranges)).join(), "a scale starts");
        while (!cluster.controller().checkScaleStatus(stream, epoch).join()) Thread.onSpinWait();
    }

    static void write(EventStreamWriter<String> writer, String text) {
        List<CompletableFuture<Void>> acknowledged = new ArrayList<>();
        for (int key = 0; key < KEYS; ++key) acknowledged.add(writer.writeEvent("key-" + key, text + "-" + key));
        acknowledged.forEach(CompletableFuture::join);
    }

    private static EventStreamReader<String> reader(Cluster cluster, String name) {
        return cluster.factory.createReader(name, "idle", new UTF8StringSerializer(), ReaderConfig.builder().build());
    }
}
