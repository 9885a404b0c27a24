// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.BatchClientFactory;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.StreamCut;
import java.util.concurrent.atomic.AtomicLong;

/** Streams split and merge by their policies under Java writers and readers. */
final class AutomaticScales implements Case {
    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream byEvents = cluster.create("by-events", with(ScalingPolicy.byEventRate(40, 2, 1)));
        Stream byBytes = cluster.create("by-bytes", with(ScalingPolicy.byDataRate(5, 2, 2)));
        Stream updated = cluster.create("updated", 3);
        Check.that(cluster.streams.updateStream(cluster.scope, "updated", with(ScalingPolicy.byEventRate(40, 2, 3)).build()), "updated");
        Check.together(
                () -> followLoad(cluster, history, byEvents),
                () -> followLoad(cluster, history, byBytes),
                () -> followLoad(cluster, history, updated),
                () -> wakeAfterManyEpochs(cluster, history));
    }

    private static StreamConfiguration.StreamConfigurationBuilder with(ScalingPolicy policy) {
        return StreamConfiguration.builder().scalingPolicy(policy);
    }

    private static void followLoad(Cluster cluster, History history, Stream stream) throws Exception {
        AtomicLong total = new AtomicLong(Long.MAX_VALUE);
        try (Group group = new Group(cluster, history, stream.getStreamName(), Group.quick(stream).build())) {
            Check.together(
                    () -> total.set(riseAndFall(cluster, history, stream)), () -> read(group, "-1", total), () -> read(group, "-2", total));
            history.readToEnd("group", group.name, Cluster.nameOf(stream));
        }
    }

    private static void read(Group group, String suffix, AtomicLong total) {
        try (Group.Reader reader = group.new Reader(group.name + suffix)) {
            while (group.read() < total.get()) reader.next();
        }
    }

    /** Writes until the stream has split. The batches grow, so that a slow machine exceeds the target too. */
    static void overload(Cluster cluster, Stream stream, Writer writer) throws Exception {
        int before = cluster.segments(stream).size();
        AtomicLong batch = new AtomicLong(30);
        Check.eventually(stream + " splits", () -> {
            for (long i = batch.incrementAndGet(); i > 0; --i) writer.write("key-" + writer.written() % 200, 100);
            return cluster.segments(stream).size() > before;
        });
        writer.writeRound(200);
    }

    /** Returns the number of events. The polling interval limits the low load to 10 events/s. */
    private static long riseAndFall(Cluster cluster, History history, Stream stream) throws Exception {
        int minimum = cluster.segments(stream).size();
        try (Writer busy = new Writer(cluster, history, stream, stream.getStreamName() + "-busy");
             Writer idle = new Writer(cluster, history, stream, stream.getStreamName() + "-idle")) {
            idle.writeRound(20);
            overload(cluster, stream, busy);
            Check.eventually(stream + " merges", () -> {
                busy.write("key-" + busy.written() % 200, 100);
                return cluster.segments(stream).size() == minimum;
            });
            busy.writeRound(200);
            idle.writeRound(20);
            return busy.written() + idle.written();
        }
    }

    /** An idle writer walks through every epoch that it has missed, even if truncation has deleted the segments. */
    private static void wakeAfterManyEpochs(Cluster cluster, History history) throws Exception {
        Stream stream = cluster.create("slept", 1);
        try (Writer writer = new Writer(cluster, history, stream, "sleeper");
             var batch = BatchClientFactory.withScope(cluster.scope, cluster.config)) {
            writer.writeRound(1);
            for (int count : new int[] {8, 2, 6, 1}) cluster.rescale(stream, count);
            history.truncation(Cluster.nameOf(stream), 0);
            Check.that(cluster.streams.truncateStream(cluster.scope, "slept", cluster.tail(stream)), "the stream is truncated");
            for (int count : new int[] {64, 2, 6, 3, 1, 4}) cluster.rescale(stream, count);
            for (int i = 0; i < 500; ++i) writer.write("woken-" + i % 50, 100);
            writer.flush();
            Check.equal(500L, Batches.readAll(batch, history, stream, "slept", StreamCut.UNBOUNDED, StreamCut.UNBOUNDED), "events");
            history.readToEnd("reader", "slept", Cluster.nameOf(stream));
        }
    }
}
