// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.BatchClientFactory;
import io.pravega.client.batch.SegmentIterator;
import io.pravega.client.stream.EventStreamReader;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.TruncatedDataException;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Readers begin at or shortly before a head whose oldest segment comes from a dropped epoch, and follow that segment to
 * its successors. The server keeps one epoch before a head.
 */
final class ShortHistory implements Case {
    private static final List<String> KEPT = List.of("first", "second", "third");

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream stream = cluster.create("short", 1);
        DroppedEpochs.scale(cluster, stream, 0, Map.of(0.0, 0.2, 0.2, 1.0));
        for (int i = 0; i < 64; ++i) DroppedEpochs.scale(cluster, stream, 1, Map.of(0.2, 1.0));
        group(cluster, "overtaken", stream, cluster.tail(stream));
        try (EventStreamWriter<String> writer =
                     cluster.writer("short", new UTF8StringSerializer(), EventWriterConfig.builder().build())) {
            DroppedEpochs.write(writer, "truncated");
            DroppedEpochs.scale(cluster, stream, 1, Map.of(0.2, 0.6, 0.6, 1.0));
            StreamCut head = cluster.tail(stream);
            DroppedEpochs.write(writer, KEPT.get(0));
            DroppedEpochs.scale(cluster, stream, 1, Map.of(0.2, 1.0));
            DroppedEpochs.write(writer, KEPT.get(1));
            DroppedEpochs.scale(cluster, stream, 0, Map.of(0.0, 0.5, 0.5, 1.0));
            DroppedEpochs.write(writer, KEPT.get(2));
            Check.that(cluster.streams.truncateStream(cluster.scope, "short", head), "the stream is truncated");
        }
        Check.fails(RuntimeException.class, "epoch 63 is dropped", () -> cluster.controller().getEpochSegments(cluster.scope, "short", 63).join());
        Check.that(cluster.head(stream).asImpl().getPositions().keySet().stream().anyMatch(segment -> segment.getSegmentId() >> 32 == 1),
                "the head has a segment of epoch 1");

        List<String> expected = new ArrayList<>();
        for (String round : KEPT) {
            for (int key = 0; key < DroppedEpochs.KEYS; ++key) expected.add(round + "-" + key);
        }
        group(cluster, "new", stream, StreamCut.UNBOUNDED);
        Check.together(
                () -> Check.equal(byKey(expected), byKey(read(cluster, "new", expected.size())), "the events of a new group"),
                () -> Check.equal(byKey(expected), byKey(read(cluster, "overtaken", expected.size())), "the events of the overtaken group"),
                () -> Check.equal(sorted(expected), sorted(readBatch(cluster, stream)), "the events of a batch"));
    }

    private static void group(Cluster cluster, String name, Stream stream, StreamCut from) {
        // A reader leaves a segment only at a checkpoint.
        cluster.groups.createReaderGroup(name, ReaderGroupConfig.builder().stream(stream, from)
                .automaticCheckpointIntervalMillis(200).groupRefreshTimeMillis(100).build());
    }

    private static List<String> read(Cluster cluster, String group, int count) throws Exception {
        List<String> read = new ArrayList<>();
        try (EventStreamReader<String> reader =
                     cluster.factory.createReader("reader", group, new UTF8StringSerializer(), ReaderConfig.builder().build())) {
            Check.eventually("all events of " + group, () -> {
                try {
                    for (String event; (event = reader.readNextEvent(100).getEvent()) != null; ) read.add(event);
                } catch (TruncatedDataException truncated) {
                    Check.equal("overtaken", group, "the group that misses events");
                }
                return read.size() >= count;
            });
        }
        return read;
    }

    private static List<String> readBatch(Cluster cluster, Stream stream) {
        List<String> read = new ArrayList<>();
        try (BatchClientFactory batch = BatchClientFactory.withScope(cluster.scope, cluster.config)) {
            batch.getSegments(stream, StreamCut.UNBOUNDED, StreamCut.UNBOUNDED).getIterator().forEachRemaining(range -> {
                try (SegmentIterator<String> segment = batch.readSegment(range, new UTF8StringSerializer())) {
                    segment.forEachRemaining(read::add);
                }
            });
        }
        return read;
    }

    /** The sort is stable, so the events of each key keep their order. */
    private static List<String> byKey(List<String> events) {
        return events.stream().sorted(Comparator.comparing(event -> event.split("-")[1])).collect(Collectors.toList());
    }

    private static List<String> sorted(List<String> events) {
        return events.stream().sorted().collect(Collectors.toList());
    }
}
