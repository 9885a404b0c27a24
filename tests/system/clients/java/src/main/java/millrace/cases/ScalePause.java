// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.ScalingPolicy;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamConfiguration;
import io.pravega.client.stream.impl.ByteBufferSerializer;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;

/**
 * The measurement of tests/bench/java_scale_pause.py; no test runs it. `events` is the low load in events/s.
 * An event's wait starts when it is due, so it includes the time during which writeEvent blocks. Prints JSON for each phase.
 */
final class ScalePause implements Case {
    private static final int TARGET = 500;
    private static final int KEYS = 10_000;
    private static final long SECOND_NS = 1_000_000_000;

    private record Phase(String name, int factor, int seconds) {}

    private static final List<Phase> PHASES =
            List.of(new Phase("warm-up", 1, 4), new Phase("steady", 1, 4), new Phase("splits", 8, 9), new Phase("merges", 1, 18));

    @Override
    public void run(Cluster cluster, History history, int events) {
        Stream stream = cluster.create(
                "paused", StreamConfiguration.builder().scalingPolicy(ScalingPolicy.byEventRate(TARGET, 2, Math.max(1, 2 * events / TARGET))));
        try (var writer = cluster.factory.createEventWriter("paused", new ByteBufferSerializer(), EventWriterConfig.builder().build())) {
            for (Phase phase : PHASES) {
                int before = cluster.segments(stream).size();
                long longest = longestWaitNanos(writer, events * phase.factor, phase.seconds);
                System.out.printf("{\"phase\": \"%s\", \"before\": %d, \"after\": %d, \"longest_ms\": %d}%n",
                        phase.name, before, cluster.segments(stream).size(), longest / 1_000_000);
            }
        }
    }

    private static long longestWaitNanos(EventStreamWriter<ByteBuffer> writer, int rate, int seconds) {
        List<CompletableFuture<Long>> waits = new ArrayList<>();
        long begin = System.nanoTime();
        for (int i = 0; i < rate * seconds; ++i) {
            long due = begin + i * SECOND_NS / rate;
            LockSupport.parkNanos(due - System.nanoTime());
            waits.add(writer.writeEvent("key-" + i % KEYS, ByteBuffer.allocate(100)).thenApply(done -> System.nanoTime() - due));
        }
        writer.flush();
        return waits.stream().mapToLong(CompletableFuture::join).max().orElseThrow();
    }
}
