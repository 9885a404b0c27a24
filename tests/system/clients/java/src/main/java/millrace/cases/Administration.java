// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Creates, scales, fills, seals and deletes streams through as many crashes as `events` says. The client repeats a call whose reply is
 * lost, and may then report "no change". So this case ignores those answers, and checks that each change took effect exactly once.
 */
final class Administration implements Case {
    private final AtomicInteger streams = new AtomicInteger();
    private Cluster cluster;

    @Override
    public void run(Cluster cluster, History history, int crashes) throws Exception {
        this.cluster = cluster;
        for (int i = 0; i < crashes; ++i) Crash.during(this::liveOneLife, this::liveOneLife);
        Check.that(!cluster.streams.listStreams(cluster.scope).hasNext(), "no stream is left");
    }

    private void liveOneLife() throws Exception {
        String name = "stream" + streams.incrementAndGet();
        Stream stream = Stream.of(cluster.scope, name);
        cluster.streams.createStream(cluster.scope, name, StreamConfiguration.builder().scalingPolicy(ScalingPolicy.fixed(1)).build());
        List<String> expected = new ArrayList<>();
        try (Lines lines = new Lines(cluster, stream)) {
            expected.addAll(lines.write());
            cluster.controller().startScale(stream, List.of(0L), Map.of(0.0, 0.5, 0.5, 1.0)).join();
            Check.eventually("the scale ends", () -> cluster.controller().checkScaleStatus(stream, 0).join());
            Check.equal(List.of((1L << 32) + 1, (1L << 32) + 2), cluster.segments(stream), "the segments after one scale");
            expected.addAll(lines.write());
        }
        try (var writer = cluster.factory.createTransactionalEventWriter(name, new UTF8StringSerializer(), Crash.quickRetries().build())) {
            Transaction<String> transaction = writer.beginTxn();
            expected.add("transaction " + transaction.getTxnId());
            transaction.writeEvent("transaction", expected.get(expected.size() - 1));
            transaction.commit();
        }
        cluster.streams.sealStream(cluster.scope, name);
        Lines.checkSame(expected, new Cpp(cluster).millrace("read", Cluster.nameOf(stream)), "the events of " + stream);
        cluster.streams.deleteStream(cluster.scope, name);
    }
}
