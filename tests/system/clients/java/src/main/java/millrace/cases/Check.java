// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorCompletionService;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** Assertions and waits. */
final class Check {
    private static final long PATIENCE_S = Long.getLong("millrace.patience", 180);

    private Check() {}

    static void that(boolean holds, String what, Object... values) {
        if (!holds) throw new IllegalStateException("not so: " + String.format(what, values));
    }

    static void equal(Object expected, Object found, String what) {
        if (!Objects.equals(expected, found)) throw new IllegalStateException(what + ": " + found + " instead of " + expected);
    }

    interface Action {
        void run() throws Exception;
    }

    /** Polls until the condition holds. */
    static void eventually(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_S);
        while (!condition.call()) {
            that(System.nanoTime() < deadline, "%s within %d s", what, PATIENCE_S);
            Thread.sleep(100);
        }
    }

    /** Runs each action on a thread of its own, and throws the first failure at once. */
    static void together(Action... actions) throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        var results = new ExecutorCompletionService<Void>(threads);
        for (Action action : actions) {
            results.submit(() -> {
                action.run();
                return null;
            });
        }
        threads.shutdown();
        for (int i = 0; i < actions.length; ++i) results.take().get();
    }

    /** Returns what was thrown. */
    static <E extends Throwable> E fails(Class<E> kind, String what, Action action) {
        try {
            action.run();
        } catch (Throwable thrown) {
            for (Throwable cause = thrown; cause != null; cause = cause.getCause()) {
                if (kind.isInstance(cause)) return kind.cast(cause);
            }
            throw new IllegalStateException(what + ": failed otherwise", thrown);
        }
        throw new IllegalStateException(what + ": did not fail");
    }
}
