// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.pravega.client.stream.EventStreamWriter;
import java.io.IOException;

/** The longest wait for an acknowledgement while a server is killed. Prints "running", and ends after a line of input. */
final class Pause {
    private static final int KEYS = 64;

    private Pause() {}

    static String measure(EventStreamWriter<byte[]> writer) throws IOException, InterruptedException {
        round(writer);
        System.out.println("running");
        long longest = 0;
        while (System.in.available() == 0) {
            Thread.sleep(100);  // sets the rate
            longest = Math.max(longest, round(writer));
        }
        return "{\"latency_us\": {\"max\": " + longest / 1000 + "}}";
    }

    /** Writes to all keys, and returns the nanoseconds until all are acknowledged. */
    private static long round(EventStreamWriter<byte[]> writer) {
        long begin = System.nanoTime();
        for (int key = 0; key < KEYS; ++key) writer.writeEvent("key-" + key, new byte[Main.EVENT_BYTES]);
        writer.flush();
        return System.nanoTime() - begin;
    }
}
