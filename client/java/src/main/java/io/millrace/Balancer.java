// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.ToIntFunction;

/**
 * Decides how many segments a reader should hold, as the C++ client does. The shares add up to the active segments, and
 * differ by at most one. A reader of Pravega's that does not claim its share may be dead, so the others take that share
 * over. Times are milliseconds. One owner at a time.
 */
final class Balancer {
    /** The state of a reader without a lease, at the time when unassigned segments appeared. */
    private record Offer(int held, long distance, long since) {}

    private final Map<String, Offer> offers = new HashMap<>();
    private final Set<String> stalled = new HashSet<>();

    /** Pravega's readers give up surplus or finished segments only at checkpoints. */
    static boolean needsCheckpoint(GroupState state) {
        Set<String> leased = Lease.holders(state);
        return shares(state, Set.of()).entrySet().stream()
                .filter(share -> !leased.contains(share.getKey()))
                .anyMatch(share -> {
                    Set<GroupSegment> held = state.assigned.get(share.getKey()).keySet();
                    return held.size() > share.getValue()
                            || held.stream().anyMatch(segment -> state.lastRead.getOrDefault(segment, 0L) < 0);
                });
    }

    /** The reader must be in the group. */
    int target(GroupState state, String reader, long now) {
        // Pravega's reader polls the state, and then waits up to a second for each reader before it acquires a segment.
        long waitMax =
                Math.min(state.settings.refreshMillis(), Lease.TAKEOVER_MAX) + 1000L * (state.assigned.size() + 10);
        offers.entrySet().removeIf(entry -> {
            String other = entry.getKey();
            Offer seen = entry.getValue();
            if (!state.assigned.containsKey(other) || !seen.equals(offerTo(state, other, seen.since))) return true;
            // Such a reader shows no sign of life until it has read, so it gets another offer from time to time.
            return stalled.contains(other) ? now - seen.since > 20 * waitMax : state.unassigned.isEmpty();
        });
        if (!state.unassigned.isEmpty()) {
            Set<String> leased = Lease.holders(state);
            for (String other : state.assigned.keySet()) {
                if (!leased.contains(other) && !other.equals(reader)) {
                    offers.putIfAbsent(other, offerTo(state, other, now));
                }
            }
        }
        stalled.clear();
        offers.forEach((other, seen) -> {
            if (now - seen.since >= waitMax) stalled.add(other);
        });
        return shares(state, stalled).get(reader);
    }

    private static Offer offerTo(GroupState state, String reader, long since) {
        return new Offer(state.assigned.get(reader).size(), state.distances.getOrDefault(reader, 0L), since);
    }

    /** The readers that hold the most get the larger shares, so that few segments move. Stalled readers get none. */
    private static Map<String, Integer> shares(GroupState state, Set<String> stalled) {
        Set<String> leased = Lease.holders(state);
        ToIntFunction<String> held = reader -> state.assigned.get(reader).size();
        // Leases win ties, because Pravega's reader would release the odd segment again.
        List<String> ranking = state.assigned.keySet().stream()
                .filter(reader -> !stalled.contains(reader))
                .sorted(Comparator.comparingInt(held)
                        .thenComparing(leased::contains)
                        .thenComparing(Comparator.naturalOrder())
                        .reversed())
                .toList();
        int segments = state.unassigned.size() + ranking.stream().mapToInt(held).sum();
        Map<String, Integer> shares = new HashMap<>();
        for (int rank = 0; rank < ranking.size(); ++rank) {
            shares.put(ranking.get(rank), segments / ranking.size() + (rank < segments % ranking.size() ? 1 : 0));
        }
        return shares;
    }
}
