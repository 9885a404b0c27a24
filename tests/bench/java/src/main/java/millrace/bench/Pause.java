// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.TransactionalEventStreamWriter;

/** The longest wait for an acknowledgement while a server is killed. Prints "running", and ends after a line of input. */
final class Pause {
    private static final int KEYS = 64;

    private Pause() {}

    static String measure(EventStreamWriter<byte[]> writer) throws Exception {
        return measure(() -> {
            for (int key = 0; key < KEYS; ++key) writer.writeEvent("key-" + key, new byte[Main.EVENT_BYTES]);
            writer.flush();
        });
    }

    static String measure(TransactionalEventStreamWriter<byte[]> writer) throws Exception {
        return measure(() -> {
            Transaction<byte[]> transaction = writer.beginTxn();
            for (int key = 0; key < KEYS; ++key) transaction.writeEvent("key-" + key, new byte[Main.EVENT_BYTES]);
            transaction.commit();
        });
    }

    private static String measure(Round round) throws Exception {
        round.run();
        System.out.println("running");
        long longest = 0;
        while (System.in.available() == 0) {
            Thread.sleep(100);  // sets the rate
            long begin = System.nanoTime();
            round.run();
            longest = Math.max(longest, System.nanoTime() - begin);
        }
        return "{\"latency_us\": {\"max\": " + longest / 1000 + "}}";
    }

    /** Writes to all keys, and waits until all are acknowledged. */
    private interface Round {
        void run() throws Exception;
    }
}
