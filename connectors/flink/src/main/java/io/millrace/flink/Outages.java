// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceException;
import java.time.Duration;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Lets calls to the controller outlast an outage, as writes and reads do. */
final class Outages {
    private static final Logger LOG = LoggerFactory.getLogger(Outages.class);
    private static final Duration PATIENCE = Duration.ofMinutes(5);
    /** A mistyped address looks like an outage, so a job that has not started gives up sooner. */
    private static final Duration PATIENCE_AT_START = Duration.ofMinutes(1);

    private static final long PAUSE_MS = 200;

    private Outages() {}

    /** Repeats the call while no server answers. */
    static <T> T outlast(Supplier<T> call) throws InterruptedException {
        return outlast(call, PATIENCE);
    }

    /** A job's first call also loads the client's classes, which can use up its time on a busy machine. */
    static <T> T atStart(Supplier<T> call) {
        try {
            return outlast(call, PATIENCE_AT_START);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("interrupted while waiting for the controller", interrupt);
        }
    }

    private static <T> T outlast(Supplier<T> call, Duration patience) throws InterruptedException {
        long begin = System.nanoTime();
        while (true) {
            try {
                return call.get();
            } catch (MillraceException failure) {
                boolean isAway = failure.code() == MillraceException.Code.UNAVAILABLE;
                if (!isAway || System.nanoTime() - begin > patience.toNanos()) throw failure;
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
