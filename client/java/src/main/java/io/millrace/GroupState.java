// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.GroupUpdate.Acquire;
import io.millrace.GroupUpdate.AddReader;
import io.millrace.GroupUpdate.BeginCheckpoint;
import io.millrace.GroupUpdate.CancelCheckpoints;
import io.millrace.GroupUpdate.ClearCheckpointsBefore;
import io.millrace.GroupUpdate.Complete;
import io.millrace.GroupUpdate.Confirm;
import io.millrace.GroupUpdate.Range;
import io.millrace.GroupUpdate.Release;
import io.millrace.GroupUpdate.RemoveReader;
import io.millrace.GroupUpdate.SetDistance;
import io.millrace.GroupUpdate.SetPublished;
import io.millrace.GroupUpdate.SetResetting;
import io.millrace.GroupUpdate.Snapshot;
import io.millrace.GroupUpdate.Start;
import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * The state that the readers of a group share. Every reader applies the same log, so apply() must do exactly what the
 * C++ client and Pravega's do; client/vectors/group.txt checks that. One owner at a time.
 */
final class GroupState {
    static final long DISTANCE_MIN = 30_000;
    static final long DISTANCE_UNKNOWN = Long.MAX_VALUE;

    GroupSettings settings = GroupSettings.DEFAULT;
    /** The weights by which Pravega's readers balance. The map also holds leases and notes. */
    final NavigableMap<String, Long> distances = new TreeMap<>();
    /** The segments that cannot start yet, with the predecessors that they wait for. */
    final Map<GroupSegment, Set<SegmentId>> future = new TreeMap<>();
    /** Has an entry for every reader. */
    final Map<String, Map<GroupSegment, Long>> assigned = new TreeMap<>();

    final Map<GroupSegment, Long> unassigned = new TreeMap<>();
    final Map<GroupSegment, Long> ends = new TreeMap<>();
    /** Other clients compare these offsets with watermarks. */
    final Map<GroupSegment, Long> lastRead = new TreeMap<>();

    final Map<GroupSegment, Range> ranges = new TreeMap<>();
    boolean resetting;

    /** Oldest first. */
    final List<String> checkpoints = new ArrayList<>();
    /** The readers that each pending checkpoint waits for. */
    final Map<String, Set<String>> missing = new TreeMap<>();

    final Map<String, Map<GroupSegment, Long>> checkpointOffsets = new TreeMap<>();
    /** The offsets of the newest complete checkpoint that is not silent. */
    Map<GroupSegment, Long> lastCheckpoint = Map.of();

    boolean published = true;

    /** Readers confirm a silent checkpoint without notifying the application. */
    static boolean isSilent(String checkpoint) {
        return checkpoint.contains("_SILENT_");
    }

    /** Oldest first. A name occurs twice in the list of checkpoints if it was cancelled and used again. */
    List<String> waitingFor(String reader) {
        return checkpoints.stream()
                .filter(name -> missing.getOrDefault(name, Set.of()).contains(reader))
                .distinct()
                .toList();
    }

    /** Oldest first, without the silent ones. */
    List<String> pending() {
        return checkpoints.stream()
                .filter(name -> !isSilent(name) && missing.containsKey(name))
                .toList();
    }

    Range rangeOf(GroupSegment segment) {
        return ranges.getOrDefault(segment, Range.UNKNOWN);
    }

    /** Returns all assigned and unassigned segments. */
    Map<GroupSegment, Long> active() {
        Map<GroupSegment, Long> all = new TreeMap<>(unassigned);
        assigned.values().forEach(held -> held.forEach(all::putIfAbsent));
        return all;
    }

    boolean hasActive() {
        return !unassigned.isEmpty() || assigned.values().stream().anyMatch(held -> !held.isEmpty());
    }

    /** Adds the updates that begin a checkpoint. They keep the newest complete one, which its initiator may want. */
    void beginCheckpoint(String name, List<GroupUpdate> updates) {
        int complete = 0;
        while (complete < checkpoints.size() && !missing.containsKey(checkpoints.get(complete))) ++complete;
        if (complete > 1) updates.add(new ClearCheckpointsBefore(checkpoints.get(complete - 1)));
        updates.add(new BeginCheckpoint(name));
    }

    /** Returns an independent copy to which the updates are applied. */
    GroupState after(List<GroupUpdate> updates) {
        GroupState next = apply(GroupCodec.encode(new Snapshot(this)));
        for (GroupUpdate update : updates) next = next.apply(GroupCodec.encode(update));
        return next;
    }

    /**
     * Returns this state, or a new one if the update replaces it. It takes bytes, so that a state shares nothing with
     * an update, and a writer sees what its readers will. After CORRUPT the state must not be used.
     */
    GroupState apply(byte[] bytes) {
        GroupUpdate update = GroupCodec.decode(bytes);
        if (update instanceof Snapshot u) return u.state();
        if (update instanceof Start u) return startedBy(u);
        if (update instanceof AddReader u) {
            if (assigned.putIfAbsent(u.reader(), new TreeMap<>()) != null) throw misfit(u.reader(), "joins twice");
            distances.putIfAbsent(u.reader(), DISTANCE_UNKNOWN);
        } else if (update instanceof RemoveReader u) {
            remove(u);
        } else if (update instanceof Release u) {
            takeFrom(u.reader(), u.segment());
            unassigned.put(u.segment(), u.offset());
            lastRead.replace(u.segment(), u.offset());
        } else if (update instanceof Acquire u) {
            if (!assigned.containsKey(u.reader()) || !unassigned.containsKey(u.segment())) {
                throw misfit(u.reader(), "cannot acquire " + u.segment());
            }
            assigned.get(u.reader()).put(u.segment(), unassigned.remove(u.segment()));
        } else if (update instanceof SetDistance u) {
            distances.put(u.reader(), Math.max(DISTANCE_MIN, u.distance()));
            u.lastRead().forEach(lastRead::replace);
        } else if (update instanceof Complete u) {
            complete(u, true);
        } else if (update instanceof SetResetting u) {
            resetting = u.resetting();
        } else {
            applyToCheckpoints(update);
        }
        return this;
    }

    /** The logged update matches predecessors by id alone, and so affects all streams. */
    void complete(Complete update, boolean inAllStreams) {
        GroupSegment done = update.segment();
        takeFrom(update.reader(), done);
        update.ranges().forEach(ranges::putIfAbsent);
        ranges.remove(done);
        lastRead.remove(done);
        update.successors().forEach((next, predecessors) -> future.putIfAbsent(next, new TreeSet<>(predecessors)));
        future.forEach((next, predecessors) -> {
            if (inAllStreams || next.stream().equals(done.stream())) predecessors.remove(done.id());
        });
        startReadySegments();
    }

    /** Returns whether the logged completion of this segment could release a merge of another stream too early. */
    boolean disturbsOtherStreams(GroupSegment done) {
        return future.entrySet().stream()
                .anyMatch(next -> next.getValue().contains(done.id())
                        && !next.getKey().stream().equals(done.stream()));
    }

    /** Stops waiting for these predecessors. Returns whether any segment waited for one. */
    boolean dropPredecessors(Set<GroupSegment> finished) {
        boolean any = false;
        for (Map.Entry<GroupSegment, Set<SegmentId>> next : future.entrySet()) {
            any |= next.getValue().removeIf(id -> finished.contains(new GroupSegment(next.getKey().stream(), id)));
        }
        startReadySegments();
        return any;
    }

    private static GroupState startedBy(Start start) {
        GroupState state = new GroupState();
        state.settings = start.settings();
        state.unassigned.putAll(start.offsets());
        state.lastRead.putAll(start.offsets());
        state.ranges.putAll(start.ranges());
        state.ends.putAll(start.ends());
        state.resetting = start.resetting();
        return state;
    }

    private void applyToCheckpoints(GroupUpdate update) {
        if (update instanceof Confirm u) {
            confirm(u.checkpoint(), u.reader(), u.offsets());
            if (isSilent(u.checkpoint())) return;
            if (!assigned.containsKey(u.reader())) throw misfit(u.reader(), "is not in the group");
            u.offsets().forEach(assigned.get(u.reader())::replace);
        } else if (update instanceof BeginCheckpoint u) {
            if (checkpointOffsets.putIfAbsent(u.checkpoint(), new TreeMap<>(unassigned)) != null) return;
            checkpoints.add(u.checkpoint());
            for (String reader : assigned.keySet()) {
                missing.computeIfAbsent(u.checkpoint(), name -> new TreeSet<>()).add(reader);
            }
        } else if (update instanceof ClearCheckpointsBefore u) {
            if (!checkpointOffsets.containsKey(u.checkpoint())) return;
            while (!checkpoints.isEmpty() && !checkpoints.get(0).equals(u.checkpoint())) forget(checkpoints.remove(0));
        } else if (update instanceof SetPublished u) {
            published = u.published();
        } else if (update instanceof CancelCheckpoints) {
            pending().forEach(this::forget);
        }
    }

    private void remove(RemoveReader update) {
        Map<GroupSegment, Long> held = Objects.requireNonNullElseGet(assigned.remove(update.reader()), TreeMap::new);
        update.offsets().forEach(held::replace);
        unassigned.putAll(held);
        distances.remove(update.reader());
        waitingFor(update.reader()).forEach(checkpoint -> confirm(checkpoint, update.reader(), held));
    }

    private void confirm(String checkpoint, String reader, Map<GroupSegment, Long> offsets) {
        Set<String> readers = missing.get(checkpoint);
        if (readers == null) return;
        if (!readers.remove(reader)) throw misfit(reader, "confirms a checkpoint twice");
        Map<GroupSegment, Long> all = checkpointOffsets.computeIfAbsent(checkpoint, name -> new TreeMap<>());
        all.putAll(offsets);
        if (!readers.isEmpty()) return;
        missing.remove(checkpoint);
        if (isSilent(checkpoint)) return;
        lastCheckpoint = new TreeMap<>(all);
        published = false;
    }

    private void forget(String checkpoint) {
        missing.remove(checkpoint);
        checkpointOffsets.remove(checkpoint);
    }

    private void takeFrom(String reader, GroupSegment segment) {
        if (!assigned.containsKey(reader) || assigned.get(reader).remove(segment) == null) {
            throw misfit(reader, "does not hold " + segment);
        }
    }

    private void startReadySegments() {
        future.forEach((segment, predecessors) -> {
            if (!predecessors.isEmpty()) return;
            unassigned.put(segment, 0L);
            lastRead.putIfAbsent(segment, 0L);
        });
        future.values().removeIf(Set::isEmpty);
    }

    private static MillraceException misfit(String reader, String what) {
        return new MillraceException(
                Code.CORRUPT,
                "the group's log is inconsistent: reader " + MillraceException.shown(reader) + " " + what);
    }
}
