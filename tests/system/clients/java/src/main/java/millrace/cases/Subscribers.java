// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.segment.impl.Segment;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroupConfig.StreamDataRetention;
import io.pravega.client.stream.RetentionPolicy;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.TruncatedDataException;
import io.pravega.client.stream.impl.ByteBufferSerializer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/** Retention by consumption across scales, with two subscribers, and at the policy's upper limit. */
final class Subscribers implements Case {
    private static final int LEAST_BYTES = 1000;
    private static final int MOST_BYTES = 30_000;
    private static final int HEADER_BYTES = 8;

    private Cluster cluster;
    private History history;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        this.cluster = cluster;
        this.history = history;
        Check.together(this::slowestSubscriberDecides, this::checkpointsReleaseScaledSegments, this::upperLimitWins);
    }

    private void slowestSubscriberDecides() throws Exception {
        Stream stream = create("manual", ScalingPolicy.fixed(2), Long.MAX_VALUE);
        try (Group slow = subscribe("slow", stream, StreamDataRetention.MANUAL_RELEASE_AT_USER_STREAMCUT);
             Group fast = subscribe("fast", stream, StreamDataRetention.MANUAL_RELEASE_AT_USER_STREAMCUT);
             Lines lines = new Lines(cluster, stream)) {
            Check.equal(Set.of(cluster.scope + "/slow", cluster.scope + "/fast"),
                    Set.copyOf(cluster.controller().listSubscribers(cluster.scope, "manual").join()), "subscribers");
            List<StreamCut> cuts = new ArrayList<>();
            Stream clock = create("clock", ScalingPolicy.fixed(1), Long.MAX_VALUE);
            for (int count : new int[] {5, 2}) {
                lines.write();
                cluster.rescale(stream, count);
                lines.write();
                cuts.add(cluster.tail(stream));
                awaitRetentionRound(clock);
            }
            lines.write();
            Check.equal(0L, oldestSegment(stream), "the oldest segment before any release");
            fast.group.updateRetentionStreamCut(Map.of(stream, cuts.get(1)));
            slow.group.updateRetentionStreamCut(Map.of(stream, cuts.get(0)));
            Check.eventually("the head is the slow group's cut", () -> cluster.head(stream).equals(cuts.get(0)));
            cluster.groups.deleteReaderGroup("slow");
            Check.eventually("the head is the fast group's cut", () -> cluster.head(stream).equals(cuts.get(1)));
        }
    }

    /** Three truncations of `clock` enclose a whole round. */
    private void awaitRetentionRound(Stream clock) throws Exception {
        Set<StreamCut> heads = new HashSet<>();
        try (Lines lines = new Lines(cluster, clock)) {
            Check.eventually("a retention round passes", () -> {
                lines.writer.writeEvent("x".repeat(LEAST_BYTES));
                heads.add(cluster.head(clock));
                return heads.size() > 3;
            });
        }
    }

    /** The reader would throw TruncatedDataException if retention overtook it. */
    private void checkpointsReleaseScaledSegments() throws Exception {
        Stream stream = create("automatic", ScalingPolicy.byEventRate(50, 2, 1), Long.MAX_VALUE);
        try (Group group = subscribe("automatic", stream, StreamDataRetention.AUTOMATIC_RELEASE_AT_LAST_CHECKPOINT);
             Writer writer = new Writer(cluster, history, stream, "automatic");
             Group.Reader reader = group.new Reader("automatic")) {
            AutomaticScales.overload(cluster, stream, writer);
            Check.eventually("the stream merges", () -> cluster.segments(stream).size() == 1);
            long merged = cluster.segments(stream).get(0);
            Check.eventually("retention deletes the old segments", () -> {
                writer.writeRound(1);
                reader.readUntil(writer.written());
                return oldestSegment(stream) >= merged;
            });
            history.readToEnd("group", group.name, Cluster.nameOf(stream));
        }
    }

    private void upperLimitWins() throws Exception {
        Stream stream = create("limited", ScalingPolicy.fixed(2), MOST_BYTES);
        StreamCut start = cluster.head(stream);
        try (Group group = subscribe("stalled", stream, StreamDataRetention.MANUAL_RELEASE_AT_USER_STREAMCUT);
             Lines lines = new Lines(cluster, stream)) {
            AtomicLong bytes = new AtomicLong(lines.write().stream().mapToLong(line -> HEADER_BYTES + line.length()).sum());
            cluster.rescale(stream, 3);
            Check.eventually("retention deletes unread segments", () -> {
                lines.writer.writeEvent("x".repeat(500)).join();
                boolean overLimit = bytes.addAndGet(HEADER_BYTES + 500) > MOST_BYTES;
                Check.that(overLimit || cluster.head(stream).equals(start), "events stay below the upper limit");
                return oldestSegment(stream) > 1;
            });
            Check.eventually("the stores have deleted them", () -> reportsTruncation(group));
        }
    }

    /** Leaves the group at its start, so that the next attempt reads the same events. */
    private boolean reportsTruncation(Group group) {
        try (var reader = cluster.factory.createReader("late", group.name, new ByteBufferSerializer(), ReaderConfig.builder().build())) {
            while (reader.readNextEvent(Group.WAIT_MS).getEvent() == null) continue;
            reader.closeAt(null);
            return false;
        } catch (TruncatedDataException expected) {
            return true;
        }
    }

    private long oldestSegment(Stream stream) {
        return cluster.head(stream).asImpl().getPositions().keySet().stream().mapToLong(Segment::getSegmentId).min().orElseThrow();
    }

    private Stream create(String name, ScalingPolicy scaling, long mostBytes) {
        return cluster.create(name,
                StreamConfiguration.builder().scalingPolicy(scaling).retentionPolicy(RetentionPolicy.bySizeBytes(LEAST_BYTES, mostBytes)));
    }

    private Group subscribe(String name, Stream stream, StreamDataRetention release) {
        return new Group(cluster, history, name, Group.quick(stream).retentionType(release).build());
    }
}
