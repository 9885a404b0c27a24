// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Decides when to retry and when to give up. One limit applies until a store has served the owner, and another
 * afterwards. Both count from the first attempt since the last success.
 */
final class Retry {
    private static final Logger LOG = LoggerFactory.getLogger(Retry.class);
    /** Covers a cluster's slowest takeover. */
    private static final Duration FAILOVER = Duration.ofSeconds(60);
    /** A new connection may mend garbled replies, but a server that always garbles them must not hang the caller. */
    private static final int GARBLED_MAX = 5;

    private final Core core;
    private final Duration firstLimit;
    private final Duration laterLimit;
    private final AtomicBoolean connected;
    private long since;
    private boolean running;
    private boolean failingOver;
    private int failures;
    private int garbled;

    /** A limit of zero means none. The segments of one writer or reader share {@code connected}. */
    Retry(Core core, Duration firstLimit, Duration laterLimit, AtomicBoolean connected) {
        this.core = core;
        this.firstLimit = firstLimit;
        this.laterLimit = laterLimit;
        this.connected = connected;
    }

    /** 1 ms, 10 ms, 100 ms, and then 1 s. */
    static long backoffNanos(int earlierFailures) {
        return 1_000_000 * (long) Math.pow(10, Math.min(earlierFailures, 3));
    }

    void trying() {
        if (!running) since = System.nanoTime();
        running = true;
    }

    void connected() {
        connected.set(true);
    }

    void worked() {
        connected();
        running = false;
        failingOver = false;
        failures = 0;
        garbled = 0;
    }

    /** Excludes the time so far from the limit, because the owner has waited for something that works. */
    void restartClock() {
        running = false;
    }

    boolean isOverIn(long nanos) {
        return running && !limit().isZero() && System.nanoTime() + nanos - since >= limit().toNanos();
    }

    /** Completes when the next attempt is due. Fails if the error is permanent or the time is up. */
    CompletableFuture<Void> backOff(Throwable failure, String what) {
        MillraceException error = MillraceException.of(failure);
        if (!error.isTransient() || error.code() == Code.PROTOCOL && ++garbled >= GARBLED_MAX) {
            return CompletableFuture.failedFuture(error.during(what));
        }
        trying();
        failingOver |= error.isMoving() || core.controllers.isLiveCluster();
        long pause = backoffNanos(failures);
        failures = Math.min(failures + 1, 5);
        // Stores and controllers learn of a move within moments of each other.
        if (error.isMoving()) pause = Math.min(pause, 200_000_000);
        if (isOverIn(pause)) {
            return CompletableFuture.failedFuture(
                    error.during(what + " did not work for " + limit().toMillis() + " ms"));
        }
        if (failures == 4) LOG.warn("{} fails, and the client keeps trying: {}", what, error.getMessage());
        // A store ends a connection whose first set-up it cannot serve, so the same segment must not always be first.
        return core.loop.pause(pause - ThreadLocalRandom.current().nextLong(pause / 4));
    }

    /** Repeats the attempt until it works, fails for good, or its owner has stopped. */
    <T> CompletableFuture<T> run(String what, BooleanSupplier stopped, Supplier<CompletableFuture<T>> attempt) {
        CompletableFuture<T> result = new CompletableFuture<>();
        repeat(what, stopped, attempt, result);
        return result;
    }

    /** Composing the attempts instead would keep one future for each, through an outage of any length. */
    private <T> void repeat(
            String what, BooleanSupplier stopped, Supplier<CompletableFuture<T>> attempt, CompletableFuture<T> result) {
        if (stopped.getAsBoolean()) {
            result.completeExceptionally(Loop.closedError());
            return;
        }
        trying();
        CompletableFuture.completedFuture(attempt).thenCompose(Supplier::get).whenComplete((value, failure) -> {
            if (failure == null) {
                result.complete(value);
                return;
            }
            backOff(failure, what).whenComplete((due, last) -> {
                if (last == null) {
                    repeat(what, stopped, attempt, result);
                } else {
                    result.completeExceptionally(last);
                }
            });
        });
    }

    private Duration limit() {
        if (connected.get()) return laterLimit;
        return failingOver && !firstLimit.isZero() ? firstLimit.plus(FAILOVER) : firstLimit;
    }
}
