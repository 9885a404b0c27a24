// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;

/** The parts that all writers and readers of a client share. */
final class Core {
    final ClientOptions options;
    final Tls tls;
    final Loop loop;
    final Names names;
    final Controllers controllers;
    final ControllerCalls calls;
    final Locations locations;
    final Tokens tokens;
    final Links appends;
    final StoreCalls stores;
    /** Once a store has served one transaction, the next ones outlast an outage as a running writer does. */
    final AtomicBoolean transactionsConnected = new AtomicBoolean();
    /** Only the client's thread uses this. */
    final Map<TransactionBatches.Key, TransactionBatches> transactions = cache(64);
    /** The ways to end the open writers, readers and connections when the client closes. */
    private final Set<Runnable> open = new LinkedHashSet<>();

    private boolean closed;

    Core(ClientOptions options) {
        for (Endpoint controller : options.controllers) {
            if (Login.hasSecret(options) && !options.maySendSecrets(controller)) throw Login.exposed(controller);
        }
        this.options = options;
        tls = new Tls(options);
        loop = new Loop();
        names = new Names(this);
        controllers = new Controllers(this);
        calls = new ControllerCalls(controllers, new Limiter(loop));
        locations = new Locations(this);
        tokens = new Tokens(this);
        appends = new Links(this);
        stores = new StoreCalls(this);
    }

    /** A map that drops its least recently used entry beyond a size. */
    static <K, V> Map<K, V> cache(int sizeMax) {
        return new LinkedHashMap<>(16, 0.75f, true) {
            @Override
            protected boolean removeEldestEntry(Map.Entry<K, V> eldest) {
                return size() > sizeMax;
            }
        };
    }

    /** For the segments of a writer or reader. */
    Retry segmentRetry(AtomicBoolean connected) {
        return new Retry(this, options.connectTimeout, options.retryTimeout, connected);
    }

    /** For a call whose caller waits. */
    Retry callRetry() {
        return new Retry(this, options.connectTimeout, options.connectTimeout, new AtomicBoolean());
    }

    /** Asks as patiently as a writer or reader reconnects. */
    CompletableFuture<List<Successor>> successors(StreamName stream, SegmentId segment, BooleanSupplier stopped) {
        return successors(stream, segment, stopped, false);
    }

    CompletableFuture<List<Successor>> successors(
            StreamName stream, SegmentId segment, BooleanSupplier stopped, boolean forWriter) {
        return segmentRetry(new AtomicBoolean(true))
                .run(
                        "asking for the successors of " + stream.nameOf(segment),
                        stopped,
                        () -> calls.successors(stream, segment, controllers.briefly, forWriter));
    }

    /** Any thread. */
    synchronized void register(Runnable end) {
        if (closed) throw Loop.closedError();
        open.add(end);
    }

    /** Any thread. */
    synchronized void unregister(Runnable end) {
        open.remove(end);
    }

    /** Any thread but the client's own. */
    void close() {
        loop.checkMayBlock();
        List<Runnable> ends;
        synchronized (this) {
            if (closed) return;
            closed = true;
            ends = List.copyOf(open);
        }
        loop.close(() -> {
            ends.forEach(Runnable::run);
            controllers.close();
        });
    }
}
