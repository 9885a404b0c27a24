// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.Stream;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.Future;

/**
 * Two writers while containers move. One writes steadily. The other is idle, and writes once for each line of input, which it
 * answers with "written". At the end of the input, the case prints the longest wait of each writer in milliseconds.
 */
final class Moves implements Case {
    private static final int KEYS = 64;

    private volatile boolean stop = false;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        // Writers of one stream would refresh each other's cached addresses.
        Stream busyStream = cluster.create("busy", 16);
        Stream idleStream = cluster.create("idle", 16);
        try (Writer busy = new Writer(cluster, history, busyStream, "busy");
             Writer idle = new Writer(cluster, history, idleStream, "idle")) {
            busy.writeRound(KEYS);
            idle.writeRound(KEYS);
            Future<Long> busyMs = cluster.executor.submit(() -> {
                long longest = 0;
                while (!stop) {
                    longest = Math.max(longest, timeRound(busy));
                    Thread.sleep(100);  // sets the rate
                }
                return longest;
            });
            System.out.println("running");
            long idleMs = 0;
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            while (input.readLine() != null) {
                idleMs = Math.max(idleMs, timeRound(idle));
                System.out.println("written");
            }
            stop = true;
            System.out.println("busy " + busyMs.get() + " ms, idle " + idleMs + " ms");
            readBack(cluster, history, busyStream, busy.written());
            readBack(cluster, history, idleStream, idle.written());
        }
    }

    private static long timeRound(Writer writer) {
        long begin = System.nanoTime();
        writer.writeRound(KEYS);
        return (System.nanoTime() - begin) / 1_000_000;
    }

    private static void readBack(Cluster cluster, History history, Stream stream, long events) throws Exception {
        ReaderGroupConfig config = ReaderGroupConfig.builder().stream(stream).groupRefreshTimeMillis(1000).build();
        try (Group group = new Group(cluster, history, stream.getStreamName(), config);
             Group.Reader reader = group.new Reader("reader")) {
            reader.readUntil(events);
            history.readToEnd("group", group.name, Cluster.nameOf(stream));
        }
    }
}
