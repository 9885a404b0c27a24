// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Map;
import java.util.Set;

/** An entry of a group's log (docs/formats/reader-group.md). */
sealed interface GroupUpdate {
    /** Unlike a KeyRange, it may be unknown. */
    record Range(double low, double high) {
        static final Range UNKNOWN = new Range(-1, -1);

        static Range of(KeyRange keys) {
            return new Range(keys.low(), keys.high());
        }
    }

    record Start(
            GroupSettings settings,
            Map<GroupSegment, Long> offsets,
            Map<GroupSegment, Range> ranges,
            Map<GroupSegment, Long> ends,
            boolean resetting)
            implements GroupUpdate {}

    record Snapshot(GroupState state) implements GroupUpdate {}

    record AddReader(String reader) implements GroupUpdate {}

    /** The reader's other segments keep their stored offsets. */
    record RemoveReader(String reader, Map<GroupSegment, Long> offsets) implements GroupUpdate {}

    record Release(String reader, GroupSegment segment, long offset) implements GroupUpdate {}

    record Acquire(String reader, GroupSegment segment) implements GroupUpdate {}

    record SetDistance(String reader, long distance, Map<GroupSegment, Long> lastRead, Map<GroupSegment, Range> ranges)
            implements GroupUpdate {}

    record Complete(
            String reader,
            GroupSegment segment,
            Map<GroupSegment, Set<SegmentId>> successors,
            Map<GroupSegment, Range> ranges)
            implements GroupUpdate {}

    /** Also stores the reader's offsets, even if no such checkpoint exists. */
    record Confirm(String checkpoint, String reader, Map<GroupSegment, Long> offsets) implements GroupUpdate {}

    record BeginCheckpoint(String checkpoint) implements GroupUpdate {}

    record ClearCheckpointsBefore(String checkpoint) implements GroupUpdate {}

    record SetPublished(boolean published) implements GroupUpdate {}

    record SetResetting(boolean resetting) implements GroupUpdate {}

    record CancelCheckpoints() implements GroupUpdate {}
}
