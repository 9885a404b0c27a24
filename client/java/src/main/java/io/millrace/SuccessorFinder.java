// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;

/**
 * Finds the segments that take a sealed segment's keys. A writer that has fallen behind skips to the current epoch.
 * That keeps the order of a key, because readers finish every older segment of a key before they begin a newer one.
 */
final class SuccessorFinder {
    private final Core core;
    private final StreamName stream;
    private final BooleanSupplier stopped;
    /** Thousands of segments may be sealed at once, so they share the replies. */
    private CompletableFuture<List<Successor>> lastReply = CompletableFuture.completedFuture(List.of());

    private CompletableFuture<List<Segment>> current = CompletableFuture.completedFuture(List.of());

    SuccessorFinder(Core core, StreamName stream, BooleanSupplier stopped) {
        this.core = core;
        this.stream = stream;
        this.stopped = stopped;
    }

    /** Sorted by keys; empty if the stream is sealed. {@code behind}: the direct successors may be sealed too. */
    CompletableFuture<List<Segment>> find(Segment sealed, boolean behind) {
        // This comes first even when skipping, because it fails if the stream was deleted and created again.
        return direct(sealed).thenCompose(direct -> {
            if (!behind || direct.isEmpty()) return CompletableFuture.completedFuture(direct);
            if (current.isDone() && younger(current.join(), sealed, direct).isEmpty()) {
                current = core.calls.current(stream, core.controllers.briefly).exceptionally(failure -> List.of());
            }
            return current.thenApply(segments -> younger(segments, sealed, direct))
                    .thenApply(found -> found.isEmpty() ? direct : found);
        });
    }

    private CompletableFuture<List<Segment>> direct(Segment sealed) {
        return lastReply.thenCompose(known -> {
            // The reply for one predecessor of a merge serves the others too.
            for (Successor next : known) {
                List<Segment> one = List.of(next.segment());
                if (Segment.cover(one, sealed.keys()) && next.predecessors().contains(sealed.id())) {
                    return CompletableFuture.completedFuture(one);
                }
            }
            CompletableFuture<List<Successor>> reply = core.successors(stream, sealed.id(), stopped, true);
            lastReply = reply.exceptionally(failure -> List.of());
            return reply.thenApply(all -> all.stream().map(Successor::segment).toList());
        });
    }

    /** Returns the segments for the sealed one's keys, or none if one of them is older than the direct successors. */
    private static List<Segment> younger(List<Segment> segments, Segment sealed, List<Segment> direct) {
        List<Segment> found = segments.stream()
                .filter(segment -> segment.keys().overlaps(sealed.keys()))
                .toList();
        int epoch = direct.get(0).id().epoch();
        return found.stream().anyMatch(segment -> segment.id().epoch() < epoch) ? List.of() : found;
    }
}
