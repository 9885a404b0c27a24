// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** Remembers which store serves each segment. Callers share the lookups. */
final class Locations {
    /** A store may throttle thousands of segments, and their writers must not flood the controller. */
    private static final long ASK_AGAIN_NANOS = 1_500_000_000;

    record Key(StreamName stream, SegmentId segment) {}

    private record Known(Endpoint store, long heardAt, boolean suspect) {}

    private final Core core;
    private final Map<Key, Known> known = Core.cache(262_144);
    /** When a segment last moved away from each silent store. Older answers that name the store are outdated. */
    private final Map<Endpoint, Long> leftAt = Core.cache(1024);

    private final Map<Key, CompletableFuture<Endpoint>> asking = new HashMap<>();
    /** One for each last known store, so that the held lookups for a dead store do not delay the others. */
    private final Map<Optional<Endpoint>, Limiter> limiters = new HashMap<>();

    Locations(Core core) {
        this.core = core;
    }

    CompletableFuture<Endpoint> find(Key key) {
        Known last = known.get(key);
        if (last != null && !last.suspect && !isOutdated(last)) return CompletableFuture.completedFuture(last.store);
        return ask(key).exceptionally(failure -> {
            // Without a controller, the last store is the best guess, because a store restarts at its address.
            if (last != null && MillraceException.of(failure).isTransient()) return last.store;
            throw MillraceException.of(failure);
        });
    }

    private boolean isOutdated(Known last) {
        Long left = leftAt.get(last.store);
        return left != null && last.heardAt - left < 0;
    }

    /** Makes the next find() ask the controller, unless it has named another store meanwhile. */
    void suspect(Key key, Endpoint failed) {
        known.computeIfPresent(
                key, (same, last) -> last.store.equals(failed) ? new Known(failed, last.heardAt, true) : last);
    }

    /** Returns whether a controller has named another store. If not, it asks again for the next call. */
    boolean hasMoved(Key key, Endpoint silent) {
        Known last = known.get(key);
        if (last != null && !last.store.equals(silent)) {
            leftAt.put(silent, System.nanoTime());
            return true;
        }
        if (asking.containsKey(key) || last != null && System.nanoTime() - last.heardAt < ASK_AGAIN_NANOS) return false;
        // The controller may run on the silent machine.
        core.controllers.doubt();
        ask(key);
        return false;
    }

    private CompletableFuture<Endpoint> ask(Key key) {
        CompletableFuture<Endpoint> running = asking.get(key);
        if (running != null) return running;
        Optional<Endpoint> before = Optional.ofNullable(known.get(key)).map(Known::store);
        Limiter limiter = limiters.computeIfAbsent(before, store -> new Limiter(core.loop));
        CompletableFuture<Endpoint> answer = limiter.run(() -> core.calls.store(key.stream, key.segment))
                .whenComplete((store, failure) -> {
                    asking.remove(key);
                    if (limiter.isIdle()) limiters.remove(before);
                    if (failure != null) return;
                    known.put(key, new Known(store, System.nanoTime(), false));
                    if (before.equals(Optional.of(store))) core.controllers.doubt();
                });
        if (!answer.isDone()) asking.put(key, answer);
        return answer;
    }
}
