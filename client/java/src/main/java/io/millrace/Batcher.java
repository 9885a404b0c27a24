// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * Lets concurrent callers share one call. A batch leaves as soon as no earlier one is under way, so a lone caller does
 * not wait, and batches grow with the load. Only the client's thread uses it.
 */
final class Batcher<I, A> {
    /** A slow call holds later batches up for this long at most. */
    private static final long WAIT_MILLIS = 5;

    private record Waiting<I, A>(I item, CompletableFuture<A> answer) {}

    private final Loop loop;
    private final int itemsMax;
    private final Function<List<I>, CompletableFuture<List<A>>> call;
    private List<Waiting<I, A>> waiting = new ArrayList<>();
    private @Nullable Future<?> timer;
    private int running;

    /** {@code call} returns one answer for each item, in their order. Its failure goes to all callers of the batch. */
    Batcher(Loop loop, int itemsMax, Function<List<I>, CompletableFuture<List<A>>> call) {
        this.loop = loop;
        this.itemsMax = itemsMax;
        this.call = call;
    }

    CompletableFuture<A> add(I item) {
        CompletableFuture<A> answer = new CompletableFuture<>();
        waiting.add(new Waiting<>(item, answer));
        if (waiting.size() == itemsMax) {
            send();
        } else if (waiting.size() == 1 && running == 0) {
            loop.execute(this::send);
        } else if (waiting.size() == 1) {
            timer = loop.thread.schedule(this::send, WAIT_MILLIS, TimeUnit.MILLISECONDS);
        }
        return answer;
    }

    private void send() {
        if (timer != null) timer.cancel(false);
        timer = null;
        if (waiting.isEmpty()) return;
        List<Waiting<I, A>> batch = waiting;
        waiting = new ArrayList<>();
        ++running;
        CompletableFuture.completedFuture(batch.stream().map(Waiting::item).toList())
                .thenCompose(call)
                .thenAccept(answers -> {
                    if (answers.size() != batch.size()) {
                        throw new MillraceException(Code.PROTOCOL, "the reply has a wrong number of answers")
                                .withEffect(true);
                    }
                    for (int i = 0; i < batch.size(); ++i) batch.get(i).answer().complete(answers.get(i));
                })
                .whenComplete((nothing, failure) -> {
                    if (failure != null) batch.forEach(one -> one.answer().completeExceptionally(failure));
                    --running;
                    if (!waiting.isEmpty()) loop.execute(this::send);
                });
    }
}
