// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * A future for the application. Only a client's thread can complete it, so a wait on such a thread would stop the
 * client for ever. This future, and each stage that depends on it, throws instead. Any thread.
 */
class ClientFuture<T> extends CompletableFuture<T> {
    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        return new ClientFuture<>();
    }

    @Override
    public T join() {
        checkMayWait();
        return super.join();
    }

    @Override
    public T get() throws InterruptedException, ExecutionException {
        checkMayWait();
        return super.get();
    }

    @Override
    public T get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
        if (timeout > 0) checkMayWait();
        return super.get(timeout, unit);
    }

    private void checkMayWait() {
        if (!isDone() && Thread.currentThread() instanceof Loop.ClientThread) throw Loop.mustNotWait();
    }
}
