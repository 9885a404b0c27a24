// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventWriterConfig;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;

/** Asks the test for a kill -9 of a server. crashes.py has the other side. */
final class Crash {
    private Crash() {}

    /** By default a writer backs off for up to 20 s, which only prolongs a test. */
    static EventWriterConfig.EventWriterConfigBuilder quickRetries() {
        return EventWriterConfig.builder().maxBackoffMillis(500).retryAttempts(500);
    }

    /** Returns when the server, or its replacement, serves again. */
    static void now() throws IOException {
        System.out.println("crash");
        Check.equal((int) '\n', System.in.read(), "the test's reply");
    }

    /** Repeats each step on a thread of its own: before, during and after a crash. */
    static void during(Check.Action... steps) throws Exception {
        CountDownLatch running = new CountDownLatch(steps.length);
        AtomicBoolean over = new AtomicBoolean();
        List<Check.Action> threads = new ArrayList<>();
        for (Check.Action step : steps) {
            threads.add(() -> {
                step.run();
                running.countDown();
                while (!over.get()) step.run();
                step.run();
            });
        }
        threads.add(() -> {
            running.await();
            now();
            over.set(true);
        });
        Check.together(threads.toArray(Check.Action[]::new));
    }
}
