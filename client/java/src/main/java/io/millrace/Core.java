// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.time.Duration;
import java.util.HashSet;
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
    /** How long a close waits if its caller names no time, and cannot or must not wait for ever. */
    static final Duration CLOSE_TIME = Duration.ofSeconds(5);

    /** A writer or group reader, which has work to finish when the client closes. Any thread. */
    interface Drain {
        /** Takes no more work. The future completes when the earlier work is over. */
        CompletableFuture<?> begin();

        /** The future completes when the events so far are settled. The drain goes on taking work. */
        default CompletableFuture<?> flush() {
            return CompletableFuture.completedFuture(null);
        }

        /** Stops at once. */
        void abandon();

        /** Returns how many events have failed so far. */
        default long failedEvents() {
            return 0;
        }

        /** Returns how many events have failed or still wait. */
        default long unacknowledgedEvents() {
            return 0;
        }
    }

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
    /** Whether these parents of transactions belong to a topic. Only the client's thread uses this. */
    final Map<Locations.Key, CompletableFuture<TopicKeys>> topicParents = cache(256);
    /** The ways to end the open writers, readers and connections when the client closes. */
    private final Set<Runnable> open = new LinkedHashSet<>();

    private final Set<Drain> drains = new HashSet<>();
    private boolean closing;
    private boolean closed;

    Core(ClientOptions options) {
        for (Endpoint controller : options.controllers) {
            if (Login.hasSecret(options) && !options.maySendSecrets(controller)) throw Login.exposed(controller);
        }
        Libraries.prepare();
        if (options.compress) Libraries.prepareCompression();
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

    /** Any thread. */
    synchronized void addDrain(Drain drain) {
        if (closing) throw Loop.closedError();
        drains.add(drain);
    }

    /** Any thread. */
    synchronized void removeDrain(Drain drain) {
        drains.remove(drain);
    }

    /** Waits for the open writers, and returns the number of their events that have no acknowledgement. */
    long flush(Duration timeout) {
        List<Drain> all;
        synchronized (this) {
            all = List.copyOf(drains);
        }
        Loop.outwait(
                CompletableFuture.allOf(all.stream().map(Drain::flush).toArray(CompletableFuture<?>[]::new)), timeout);
        return all.stream().mapToLong(Drain::unacknowledgedEvents).sum();
    }

    /** Lets the drains finish, closes, and returns the number of events that failed meanwhile. */
    long close(Duration timeout) {
        loop.checkMayBlock();
        List<Drain> all;
        synchronized (this) {
            closing = true;
            all = List.copyOf(drains);
        }
        long failedBefore = all.stream().mapToLong(Drain::failedEvents).sum();
        Loop.outwait(
                CompletableFuture.allOf(all.stream().map(Drain::begin).toArray(CompletableFuture<?>[]::new)), timeout);
        all.forEach(Drain::abandon);
        close();
        return all.stream().mapToLong(Drain::unacknowledgedEvents).sum() - failedBefore;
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
