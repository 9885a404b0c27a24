// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * A group's configuration as the controller and the group's log store it. Nothing changes its maps. An empty cut means
 * the head, or no end. The offset -1 means a segment's end.
 */
record GroupSettings(
        long checkpointMillis,
        long refreshMillis,
        Map<StreamName, Map<SegmentId, Long>> from,
        Map<StreamName, Map<SegmentId, Long>> until,
        int pendingMax,
        GroupConfig.Subscription subscription,
        long generation,
        UUID id) {
    /** Only Pravega's readers poll the state, and they need the refresh interval for that. */
    static final GroupSettings DEFAULT =
            new GroupSettings(-1, 3000, Map.of(), Map.of(), 3, GroupConfig.Subscription.NONE, -1, new UUID(0, 0));

    static <V> Map<StreamName, V> byStream() {
        return new TreeMap<>(GroupSegment.STREAMS);
    }

    Map<SegmentId, Long> endOf(StreamName stream) {
        return until.getOrDefault(stream, Map.of());
    }

    boolean releasesAtCheckpoints() {
        return subscription == GroupConfig.Subscription.RELEASE_AT_CHECKPOINT;
    }

    GroupSettings as(UUID group, long newGeneration) {
        return new GroupSettings(
                checkpointMillis, refreshMillis, from, until, pendingMax, subscription, newGeneration, group);
    }

    /** Drops the ends of the streams that {@code starts} lacks. */
    GroupSettings startingAt(Map<StreamName, Map<SegmentId, Long>> starts) {
        Map<StreamName, Map<SegmentId, Long>> ends = byStream();
        starts.keySet().forEach(stream -> ends.put(stream, endOf(stream)));
        return new GroupSettings(
                checkpointMillis, refreshMillis, starts, ends, pendingMax, subscription, generation, id);
    }

    GroupSettings with(GroupConfig config) {
        Map<StreamName, Map<SegmentId, Long>> starts = byStream();
        Map<StreamName, Map<SegmentId, Long>> ends = byStream();
        for (GroupConfig.Source one : config.sources()) {
            starts.put(one.stream(), one.from() == null ? Map.of() : one.from().offsets());
            ends.put(one.stream(), one.until() == null ? Map.of() : one.until().offsets());
        }
        long millis = config.checkpointInterval().isZero()
                ? -1
                : Math.max(1, TimeUnit.MILLISECONDS.convert(config.checkpointInterval()));
        return new GroupSettings(
                millis, refreshMillis, starts, ends, pendingMax, config.subscription(), generation, id);
    }
}
