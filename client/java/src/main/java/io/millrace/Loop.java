// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import io.netty.channel.EventLoop;
import io.netty.channel.EventLoopGroup;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.util.concurrent.DefaultThreadFactory;
import io.netty.util.concurrent.FastThreadLocalThread;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.Supplier;

/** The client's thread, and the ways onto it. Any thread may call these methods. */
final class Loop implements Executor {
    private static final int AT_ONCE = 64;
    private static final int BLOCKED_MAX = 256;
    /** A callback may be slow, or wait for a lock that the closing thread holds. */
    private static final long END_SECONDS = 2;

    /** Lets a future recognize the thread of any client, without a field for it. */
    static final class ClientThread extends FastThreadLocalThread {
        ClientThread(Runnable task, String name) {
            super(task, name);
        }
    }

    private static final DefaultThreadFactory THREADS = new DefaultThreadFactory("millrace-client", true) {
        @Override
        protected Thread newThread(Runnable task, String name) {
            return new ClientThread(task, name);
        }
    };

    // An application's gRPC may bring Netty 4.1. That lacks the replacement, and the class's own next() of 4.2.
    @SuppressWarnings({"deprecation", "cast"})
    final EventLoop thread = ((EventLoopGroup) new NioEventLoopGroup(1, THREADS)).next();

    /** Name lookups and the token source may block, so none may queue behind another. A host has one at a time. */
    private final ThreadPoolExecutor blocking = new ThreadPoolExecutor(
            0,
            BLOCKED_MAX,
            10,
            TimeUnit.SECONDS,
            new SynchronousQueue<>(),
            new DefaultThreadFactory("millrace-lookup", true));

    private final Set<CompletableFuture<?>> awaited = ConcurrentHashMap.newKeySet();
    private volatile boolean closed;

    static IllegalStateException mustNotWait() {
        return new IllegalStateException("a callback on the client's thread must not wait; use an ...Async stage");
    }

    static MillraceException closedError() {
        return new MillraceException(Code.CLOSED, "the client is closed");
    }

    static MillraceException interrupted() {
        Thread.currentThread().interrupt();
        return new MillraceException(Code.INTERRUPTED, "the thread was interrupted");
    }

    /**
     * Returns whether the future is done in time. An interrupt does not end the wait, because programs interrupt their
     * threads to shut down, and those then close what they hold. The flag stays set.
     */
    static boolean outwait(CompletableFuture<?> future, Duration timeout) {
        CountDownLatch done = new CountDownLatch(1);
        future.whenComplete((value, failure) -> done.countDown());
        long nanos = timeout.isNegative() ? 0 : TimeUnit.NANOSECONDS.convert(timeout);
        long begin = System.nanoTime();
        boolean interrupted = false;
        while (true) {
            try {
                boolean inTime = done.await(nanos - (System.nanoTime() - begin), TimeUnit.NANOSECONDS);
                if (interrupted) Thread.currentThread().interrupt();
                return inTime;
            } catch (InterruptedException interrupt) {
                interrupted = true;
            }
        }
    }

    @Override
    public void execute(Runnable task) {
        try {
            thread.execute(task);
        } catch (RejectedExecutionException stopped) {
            // Closing the client has failed all work that the task could have served.
        }
    }

    CompletableFuture<Void> pause(long nanos) {
        CompletableFuture<Void> over = new CompletableFuture<>();
        thread.schedule(() -> over.complete(null), nanos, TimeUnit.NANOSECONDS);
        return over;
    }

    Future<?> every(long nanos, Runnable task) {
        return thread.scheduleWithFixedDelay(task, nanos, nanos, TimeUnit.NANOSECONDS);
    }

    <T> CompletableFuture<T> offload(Supplier<T> work) {
        if (closed) return CompletableFuture.failedFuture(closedError());
        try {
            return CompletableFuture.supplyAsync(work, blocking).whenCompleteAsync((value, failure) -> {}, this);
        } catch (RejectedExecutionException full) {
            return CompletableFuture.failedFuture(
                    new MillraceException(Code.UNAVAILABLE, BLOCKED_MAX + " name lookups have not returned"));
        }
    }

    void checkMayBlock() {
        if (thread.inEventLoop()) throw mustNotWait();
    }

    /** Starts the work on the client's thread, and waits for its result. */
    <T> T await(Supplier<CompletableFuture<T>> work) {
        checkMayBlock();
        if (closed) throw closedError();
        return join(CompletableFuture.supplyAsync(work, this).thenCompose(started -> started));
    }

    <T> T join(CompletableFuture<T> result) {
        checkMayBlock();
        awaited.add(result);
        try {
            if (closed && !result.isDone()) throw closedError().withEffect(true);
            return result.get();
        } catch (InterruptedException interrupt) {
            throw interrupted().withEffect(true);
        } catch (ExecutionException failure) {
            // The copy has the caller's stack.
            MillraceException error = MillraceException.of(failure);
            throw error.withEffect(error.mayHaveTakenEffect());
        } finally {
            awaited.remove(result);
        }
    }

    /** Like await() for each item, a few at a time. */
    <I, T> List<T> awaitEach(List<I> items, Function<I, CompletableFuture<T>> work) {
        List<T> results = new ArrayList<>();
        for (int at = 0; at < items.size(); at += AT_ONCE) {
            List<I> some = items.subList(at, Math.min(items.size(), at + AT_ONCE));
            results.addAll(await(() -> {
                List<CompletableFuture<T>> started = some.stream().map(work).toList();
                return CompletableFuture.allOf(started.toArray(CompletableFuture<?>[]::new))
                        .thenApply(all ->
                                started.stream().map(CompletableFuture::join).toList());
            }));
        }
        return results;
    }

    /** Asks again, at growing intervals, until the condition holds. Returns false after the timeout. */
    boolean poll(Duration timeout, BooleanSupplier condition) {
        long begin = System.nanoTime();
        for (long millis = 1; !condition.getAsBoolean(); millis = Math.min(2 * millis, 200)) {
            if (System.nanoTime() - begin >= TimeUnit.NANOSECONDS.convert(timeout)) return false;
            long nanos = TimeUnit.MILLISECONDS.toNanos(millis);
            await(() -> pause(nanos));
        }
        return true;
    }

    /** Runs {@code last} on the client's thread, and then ends that thread. */
    void close(Runnable last) {
        closed = true;
        CompletableFuture.runAsync(last, this).whenComplete((nothing, failure) -> {
            // Connections need a few more tasks to close their sockets.
            execute(() -> thread.parent().shutdownGracefully(0, 1, TimeUnit.SECONDS));
        });
        thread.parent().terminationFuture().awaitUninterruptibly(END_SECONDS, TimeUnit.SECONDS);
        blocking.shutdownNow();
        awaited.forEach(waiting -> waiting.completeExceptionally(closedError().withEffect(true)));
    }
}
