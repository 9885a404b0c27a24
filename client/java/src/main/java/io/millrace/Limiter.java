// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** Runs a limited number of calls at a time, so that thousands of segments do not flood a controller. */
final class Limiter {
    private static final int AT_ONCE = 64;

    private final Loop loop;
    private final Queue<CompletableFuture<Void>> waiting = new ArrayDeque<>();
    private int running;

    Limiter(Loop loop) {
        this.loop = loop;
    }

    <T> CompletableFuture<T> run(Supplier<CompletableFuture<T>> call) {
        CompletableFuture<Void> turn = new CompletableFuture<>();
        if (running < AT_ONCE) {
            ++running;
            turn.complete(null);
        } else {
            waiting.add(turn);
        }
        return turn.thenCompose(nothing -> call.get()).whenComplete((value, failure) -> {
            CompletableFuture<Void> next = waiting.poll();
            if (next == null) {
                --running;
            } else {
                // Calls that fail at once would otherwise nest until the stack overflows.
                loop.execute(() -> next.complete(null));
            }
        });
    }

    boolean isIdle() {
        return running == 0;
    }
}
