// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Measures how long each lease has been silent while this process could reach the group's log. Times are milliseconds.
 * One owner at a time.
 */
final class FailureDetector {
    /** After an outage, a live reader may still be backing off. */
    private static final long RECONNECT_GRACE = 2000;

    private static final class Watched {
        final long value;
        long countedUntil;
        long silence;

        Watched(long value, long now) {
            this.value = value;
            countedUntil = now;
        }
    }

    private final Map<Lease, Watched> watched = new HashMap<>();

    /** Call this whenever the state has changed. */
    void observe(GroupState state, long now) {
        watched.entrySet()
                .removeIf(one -> !one.getKey().holds(state)
                        || state.distances.get(one.getKey().key()) != one.getValue().value);
        for (Lease lease : Lease.all(state)) {
            if (lease.holds(state)) watched.putIfAbsent(lease, new Watched(state.distances.get(lease.key()), now));
        }
    }

    /** Call this after each successful append, which proves that the others could have written too. */
    void logWorks(long now) {
        watched.forEach((lease, one) -> {
            long gap = now - one.countedUntil;
            one.countedUntil = now;
            one.silence = gap > lease.takeover() / 2
                    ? -RECONNECT_GRACE
                    : one.silence + Math.min(gap, 2 * lease.heartbeatInterval());
        });
    }

    /** Returns the shortest heartbeat interval in the group. */
    long interval() {
        return watched.keySet().stream()
                .mapToLong(Lease::heartbeatInterval)
                .min()
                .orElse(Lease.TAKEOVER_MAX);
    }

    List<String> deadReaders() {
        return watched.entrySet().stream()
                .filter(one -> one.getValue().silence >= one.getKey().evictAfter())
                .map(one -> one.getKey().reader())
                .toList();
    }
}
