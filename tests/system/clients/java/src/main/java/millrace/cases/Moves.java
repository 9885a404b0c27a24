// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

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
    // An event of Writer.writeRound, with its header.
    private static final int STORED_BYTES = 108;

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
            checkLength(cluster, busyStream, busy.written());
            checkLength(cluster, idleStream, idle.written());
        }
    }

    private static long timeRound(Writer writer) {
        long begin = System.nanoTime();
        writer.writeRound(KEYS);
        return (System.nanoTime() - begin) / 1_000_000;
    }

    /** A lost or doubled event would change the stream's length. */
    private static void checkLength(Cluster cluster, Stream stream, long events) {
        long bytes = cluster.tail(stream).asImpl().getPositions().values().stream().mapToLong(Long::longValue).sum();
        Check.equal(events * STORED_BYTES, bytes, "bytes in " + stream.getStreamName());
    }
}
