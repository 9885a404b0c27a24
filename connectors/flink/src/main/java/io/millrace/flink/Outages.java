// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceException;
import java.time.Duration;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Lets a sink's calls to the controller outlast an outage, as its writes do. */
final class Outages {
    private static final Logger LOG = LoggerFactory.getLogger(Outages.class);
    private static final Duration PATIENCE = Duration.ofMinutes(5);
    private static final long PAUSE_MS = 200;

    private Outages() {}

    /** Repeats the call while no server answers. */
    static <T> T outlast(Supplier<T> call) throws InterruptedException {
        long begin = System.nanoTime();
        while (true) {
            try {
                return call.get();
            } catch (MillraceException failure) {
                boolean isAway = failure.code() == MillraceException.Code.UNAVAILABLE;
                if (!isAway || System.nanoTime() - begin > PATIENCE.toNanos()) throw failure;
                LOG.warn("Retrying: {}", failure.getMessage());
                Thread.sleep(PAUSE_MS);
            }
        }
    }

    /** Runs a step of closing, whose failure loses nothing. Flink interrupts a task that it cancels. */
    static void tidyUp(Runnable step) {
        boolean interrupted = Thread.interrupted();
        try {
            step.run();
        } catch (MillraceException failure) {
            LOG.info("Closing the sink anyway: {}", failure.getMessage());
        } finally {
            if (interrupted) Thread.currentThread().interrupt();
        }
    }
}
