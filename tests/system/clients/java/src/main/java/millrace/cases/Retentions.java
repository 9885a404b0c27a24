// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.ReaderGroupConfig.StreamDataRetention;
import io.pravega.client.stream.RetentionPolicy;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.impl.ByteBufferSerializer;
import java.nio.ByteBuffer;
import java.util.Map;

/** Retention keeps a stream's events until all subscribing groups have read them. */
final class Retentions implements Case {
    private static final int EVENT_BYTES = 1000;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream kept = create(cluster, "kept");
        Stream free = create(cluster, "free");
        try (Writer writer = new Writer(cluster, history, kept, "writer");
             EventStreamWriter<ByteBuffer> other = cluster.factory.createEventWriter(
                free.getStreamName(), new ByteBufferSerializer(), EventWriterConfig.builder().build())) {
            try (Group group = new Group(cluster, history, "automatic", ReaderGroupConfig.builder().stream(kept)
                    .retentionType(StreamDataRetention.AUTOMATIC_RELEASE_AT_LAST_CHECKPOINT)
                    .automaticCheckpointIntervalMillis(1000).groupRefreshTimeMillis(1000).build());
                 Group.Reader reader = group.new Reader("automatic-1")) {
                writeUntilTruncated(cluster, free, writer, other);
                Check.equal(0L, head(cluster, kept), "the head while nothing was read");
                // The reader gets every event, and only then may retention remove the oldest.
                while (head(cluster, kept) == 0) {
                    writeSome(writer);
                    reader.readUntil(writer.written());
                }
            }
            cluster.groups.deleteReaderGroup("automatic");

            try (Group group = new Group(cluster, history, "manual", ReaderGroupConfig.builder().stream(kept)
                    .retentionType(StreamDataRetention.MANUAL_RELEASE_AT_USER_STREAMCUT).disableAutomaticCheckpoints().build())) {
                long before = head(cluster, kept);
                writeUntilTruncated(cluster, free, writer, other);
                Check.equal(before, head(cluster, kept), "the head before the application lets go");
                try (Group.Reader reader = group.new Reader("manual-1")) {
                    reader.readToBound();
                    history.readToEnd("group", group.name, Cluster.nameOf(kept));
                }
                StreamCut tail = cluster.streams.fetchStreamInfo(cluster.scope, "kept").join().getTailStreamCut();
                group.group.updateRetentionStreamCut(Map.of(kept, tail));
                while (head(cluster, kept) == before) Thread.sleep(100);
            }
        }
        headCut(cluster, kept).asImpl().getPositions().forEach(
                (segment, offset) -> history.truncation(Cluster.nameOf(kept), segment.getSegmentId(), offset));
    }

    private static Stream create(Cluster cluster, String name) {
        boolean created = cluster.streams.createStream(cluster.scope, name, StreamConfiguration.builder()
                .scalingPolicy(ScalingPolicy.fixed(2)).retentionPolicy(RetentionPolicy.bySizeBytes(10 * EVENT_BYTES)).build());
        Check.that(created, "stream %s is new", name);
        return Stream.of(cluster.scope, name);
    }

    private static StreamCut headCut(Cluster cluster, Stream stream) {
        return cluster.streams.fetchStreamInfo(stream.getScope(), stream.getStreamName()).join().getHeadStreamCut();
    }

    /** Bytes that were truncated. */
    private static long head(Cluster cluster, Stream stream) {
        return headCut(cluster, stream).asImpl().getPositions().values().stream().mapToLong(Long::longValue).sum();
    }

    private static void writeSome(Writer writer) {
        for (int i = 0; i < 20; ++i) writer.write("key-" + i, EVENT_BYTES);
        writer.flush();
    }

    /** Writes the same events to both streams, until the one without subscribers has been truncated twice. */
    private static void writeUntilTruncated(Cluster cluster, Stream free, Writer writer, EventStreamWriter<ByteBuffer> other)
            throws Exception {
        for (int times = 0; times < 2; ++times) {
            long before = head(cluster, free);
            while (head(cluster, free) == before) {
                writeSome(writer);
                for (int i = 0; i < 20; ++i) other.writeEvent(ByteBuffer.allocate(EVENT_BYTES));
                other.flush();
                Thread.sleep(100);
            }
        }
    }
}
