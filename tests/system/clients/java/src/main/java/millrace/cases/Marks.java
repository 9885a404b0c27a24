// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.SynchronizerClientFactory;
import io.pravega.client.state.RevisionedStreamClient;
import io.pravega.client.state.SynchronizerConfig;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.impl.WriterPosition;
import io.pravega.client.watermark.WatermarkSerializer;
import io.pravega.shared.watermarks.Watermark;
import java.util.ArrayList;
import java.util.List;

/** A stream's watermarks, as the Java client decodes them. */
final class Marks implements AutoCloseable {
    /** A timestampAggregationTimeout that no test reaches. */
    static final long NEVER_MS = 3_600_000;

    private final SynchronizerClientFactory factory;
    private final RevisionedStreamClient<Watermark> log;

    Marks(Cluster cluster, Stream stream) {
        factory = SynchronizerClientFactory.withScope(cluster.scope, cluster.config);
        log = factory.createRevisionedStreamClient(
                "_MARK" + stream.getStreamName(), new WatermarkSerializer(), SynchronizerConfig.builder().build());
    }

    static Stream createStream(Cluster cluster, String name, long timeoutMillis) {
        return cluster.create(
                name, StreamConfiguration.builder().scalingPolicy(ScalingPolicy.fixed(2)).timestampAggregationTimeout(timeoutMillis));
    }

    /** Notes a time at the head. Unlike a writer's noteTime, this waits for the controller. */
    static void note(Cluster cluster, Stream stream, String writer, long time) {
        WriterPosition position = new WriterPosition(cluster.head(stream).asImpl().getPositions());
        cluster.controller().noteTimestampFromWriter(writer, stream, time, position).join();
    }

    List<Watermark> all() {
        List<Watermark> marks = new ArrayList<>();
        log.readFrom(log.fetchOldestRevision()).forEachRemaining(entry -> marks.add(entry.getValue()));
        return marks;
    }

    List<Long> lowerBounds() {
        return all().stream().map(Watermark::getLowerTimeBound).toList();
    }

    void await(long lowerBound) throws Exception {
        Check.eventually("a watermark at " + lowerBound, () -> lowerBounds().contains(lowerBound));
    }

    @Override
    public void close() {
        log.close();
        factory.close();
    }
}
