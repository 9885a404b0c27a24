// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.GroupUpdate.Acquire;
import io.millrace.GroupUpdate.Complete;
import io.millrace.GroupUpdate.Confirm;
import io.millrace.GroupUpdate.Range;
import io.millrace.GroupUpdate.Release;
import io.millrace.GroupUpdate.Snapshot;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * A reader's next record for the group's log.
 *
 * @param updates always include a heartbeat
 * @param news whether they hold more than that
 */
record GroupPlan(List<GroupUpdate> updates, boolean news) {
    /** No checkpoint has this name, so confirming it only stores offsets. */
    private static final String STORE_ONLY = "#store";

    /**
     * Confirms a checkpoint, stores offsets, completes and releases segments, and acquires segments up to the target.
     * The lease must hold, and the progress must cover exactly the reader's segments.
     */
    static GroupPlan of(GroupState state, Lease lease, GroupInbox.Progress progress, int target) {
        String reader = lease.reader();
        Map<GroupSegment, Long> held = state.assigned.get(reader);
        List<String> checkpoints = state.waitingFor(reader);
        boolean confirms = progress.atCheckpoint() != null && !checkpoints.isEmpty();
        Map<GroupSegment, Long> moved = new TreeMap<>(progress.finished());
        held.forEach(moved::remove);

        List<GroupUpdate> updates = new ArrayList<>();
        lease.addHeartbeat(state, moved, updates);
        int heartbeat = updates.size();
        if (confirms) updates.add(new Confirm(checkpoints.get(0), reader, progress.atCheckpoint()));
        if (!moved.isEmpty()) updates.add(new Confirm(STORE_ONLY, reader, moved));
        // A checkpoint would miss a segment that moves before this reader has confirmed, or count it twice.
        if (checkpoints.size() > (confirms ? 1 : 0)) return new GroupPlan(updates, updates.size() > heartbeat);

        progress.released()
                .forEach(segment -> updates.add(
                        new Release(reader, segment, progress.finished().get(segment))));
        state.unassigned.keySet().stream()
                .limit(Math.max(0, target - held.size()))
                .forEach(segment -> updates.add(new Acquire(reader, segment)));
        if (progress.drained().isEmpty()) return new GroupPlan(updates, updates.size() > heartbeat);
        addCompletions(state, reader, progress.drained(), updates);
        return new GroupPlan(updates, true);
    }

    private static void addCompletions(
            GroupState state, String reader, Map<GroupSegment, List<Successor>> drained, List<GroupUpdate> updates) {
        // A record completes segments of only one stream, so that the completions cannot interfere with each other.
        StreamName stream = drained.keySet().iterator().next().stream();
        Map<GroupSegment, Long> active = state.active();
        List<Complete> completed = drained.keySet().stream()
                .filter(segment -> segment.stream().equals(stream))
                .map(segment -> completion(state, reader, segment, drained.get(segment), active))
                .toList();
        completed.stream()
                .map(Complete::segment)
                .filter(segment -> drained.get(segment).isEmpty())
                .findFirst()
                .ifPresent(last -> FinishedStreams.note(state, last, updates));
        if (completed.stream().noneMatch(one -> state.disturbsOtherStreams(one.segment()))) {
            updates.addAll(completed);
            return;
        }
        GroupState next = state.after(updates);
        completed.forEach(one -> next.complete(one, false));
        updates.clear();
        updates.add(new Snapshot(next));
    }

    private static Complete completion(
            GroupState state,
            String reader,
            GroupSegment segment,
            List<Successor> successors,
            Map<GroupSegment, Long> active) {
        Complete complete =
                new Complete(reader, segment, new TreeMap<>(), new TreeMap<>(Map.of(segment, state.rangeOf(segment))));
        if (state.ends.containsKey(segment)) return complete;
        for (Successor successor : successors) {
            GroupSegment next =
                    new GroupSegment(segment.stream(), successor.segment().id());
            // This successor lies beyond the group's end; see GroupCalls.addStream().
            if (state.ends.getOrDefault(next, -1L) == 0
                    && !state.settings.endOf(next.stream()).containsKey(next.id())) continue;
            // Pravega's reader may have released a successor too early. It must not start a second time.
            if (active.getOrDefault(next, -1L) >= 0) continue;
            complete.successors().put(next, new TreeSet<>(successor.predecessors()));
            complete.ranges().put(next, Range.of(successor.segment().keys()));
        }
        return complete;
    }
}
