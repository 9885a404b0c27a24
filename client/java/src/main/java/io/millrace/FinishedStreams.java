// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The sealed streams that a group has read completely, without those in which it has an end of its own. The group holds
 * no segment of such a stream, so no read would fail if a new stream took its name. Any thread.
 *
 * @param last one of each stream's last segments, unless only Pravega's readers saw the end
 */
record FinishedStreams(Map<StreamName, Optional<SegmentId>> last) {
    /** The note is a name among the distances, like a lease. */
    private static final String NOTE = "#last.";

    static FinishedStreams of(GroupState state) {
        Map<StreamName, Optional<SegmentId>> finished = new HashMap<>();
        for (StreamName stream : state.settings.from().keySet()) {
            if (state.settings.endOf(stream).isEmpty()) finished.put(stream, noted(state, stream));
        }
        Consumer<GroupSegment> unfinished = segment -> finished.remove(segment.stream());
        state.unassigned.keySet().forEach(unfinished);
        state.assigned.values().forEach(held -> held.keySet().forEach(unfinished));
        state.future.keySet().forEach(unfinished);
        return new FinishedStreams(finished);
    }

    /** Records that the segment has no successors, unless the state names such a segment of its stream already. */
    static void note(GroupState state, GroupSegment segment, List<GroupUpdate> updates) {
        if (!state.settings.endOf(segment.stream()).isEmpty()
                || noted(state, segment.stream()).isPresent()) return;
        updates.add(new GroupUpdate.SetDistance(NOTE + segment, GroupState.DISTANCE_MIN, Map.of(), Map.of()));
    }

    private static Optional<SegmentId> noted(GroupState state, StreamName stream) {
        String prefix = NOTE + stream + "/";
        return Optional.ofNullable(state.distances.ceilingKey(prefix))
                .filter(note -> note.startsWith(prefix))
                .map(note -> GroupSegment.parse(note.substring(NOTE.length())))
                .map(GroupSegment::id);
    }

    /** Blocks. Returns false if the stream is not finished, or does not exist. */
    boolean wasReplaced(GroupCalls calls, StreamName stream) {
        if (!last.containsKey(stream)) return false;
        Core core = calls.core;
        SegmentId id = last.get(stream).orElse(null);
        if (id != null) {
            // A new stream continues the old one's segment numbers. This also works if it is sealed already.
            return core.loop
                    .await(() -> ControllerCalls.ifFound(core.calls.epoch(stream, id.epoch())))
                    .map(epoch ->
                            epoch.stream().noneMatch(segment -> segment.id().equals(id)))
                    .orElseGet(() -> calls.exists(stream));
        }
        // The stores seal a stream's segments before the controller calls it sealed.
        return core.loop
                .await(() -> ControllerCalls.ifFound(core.calls.current(stream, core.controllers.normally)))
                .filter(open -> !open.isEmpty())
                .flatMap(open -> core.loop.await(
                        () -> new Positions(core).info(stream, open.get(0).id())))
                .filter(info -> !info.sealed())
                .isPresent();
    }
}
