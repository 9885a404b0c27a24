// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The work that any member does for the whole group: it starts automatic checkpoints, releases the events before them,
 * unblocks merges that Pravega's client left stuck, notices replaced streams, and finishes a reset whose initiator
 * died. Controller calls run on a thread of their own, so they never delay a heartbeat. Times are milliseconds. Only
 * the member's thread uses it.
 */
final class GroupDuties {
    private static final Logger LOG = LoggerFactory.getLogger(GroupDuties.class);
    /** Pravega's reader releases one segment at each checkpoint, and at most one a second. */
    private static final long REBALANCE_INTERVAL = 1500;

    private static final long CONTROLLER_PAUSE = 5000;
    private static final long EXAMINE_ENDS_EVERY = 10_000;

    private record Published(long generation, Map<GroupSegment, Long> offsets) {}

    private record Start(long generation, Set<GroupSegment> finished) {}

    private record Ends(long generation, FinishedStreams streams, Optional<StreamName> replaced, long at) {}

    private record Reset(long generation, GroupUpdate first) {}

    private final GroupCalls calls;
    private final GroupName group;
    private final Runnable wake;
    private String checkpointSeen = "";
    private long checkpointSeenAt = GroupMember.now();
    private @Nullable Thread caller;

    /** The calling thread sets these. */
    private volatile boolean calling;

    private volatile long nextCallAt = GroupMember.now();
    private volatile @Nullable Published published;
    private volatile @Nullable Start start;
    private volatile @Nullable Ends ends;
    private volatile @Nullable Reset reset;

    GroupDuties(GroupCalls calls, GroupName group, Runnable wake) {
        this.calls = calls;
        this.group = group;
        this.wake = wake;
    }

    static String randomName(String prefix) {
        return prefix + "-" + UUID.randomUUID().toString().substring(24);
    }

    /** Adds the updates that are due, which must be the record's last. Returns the time until the next checkpoint. */
    long addDue(GroupState state, String reader, long now, List<GroupUpdate> updates) {
        boolean isPublished = mustPublish(state)
                && new Published(state.settings.generation(), state.lastCheckpoint).equals(published);
        // This goes first, because the same record may complete a newer checkpoint, which is not published yet.
        if (isPublished && !(updates.get(0) instanceof GroupUpdate.Snapshot)) {
            updates.add(0, new GroupUpdate.SetPublished(true));
        }
        boolean leads = (state.resetting || mustPublish(state) && !isPublished)
                && Lease.holders(state).first().equals(reader);
        FinishedStreams finished = FinishedStreams.of(state);
        Ends examined = endsOf(state, finished);
        boolean endsDue = !finished.last().isEmpty() && (examined == null || now - examined.at >= EXAMINE_ENDS_EVERY);
        if ((leads || startOf(state) == null || endsDue) && !calling && now >= nextCallAt) callController(state);

        long left = untilCheckpoint(state, now);
        if (left <= 0) state.beginCheckpoint(randomName("auto"), updates);
        Reset due = reset;
        if (due != null && state.settings.generation() < due.generation) {
            updates.addAll(Marker.restart(state, due.first));
        }
        return left;
    }

    /** When the group's last reader leaves, it begins a checkpoint, so that short-lived readers release events too. */
    void addFarewell(GroupState state, List<GroupUpdate> updates) {
        if (state.settings.releasesAtCheckpoints()
                && state.settings.checkpointMillis() > 0
                && state.assigned.size() == 1) {
            state.beginCheckpoint(randomName("auto"), updates);
        }
    }

    /** Replaces the updates by a snapshot if they leave a merge waiting for a segment before the group's start. */
    boolean freeMerges(GroupState state, List<GroupUpdate> updates) {
        Start examined = startOf(state);
        if (examined == null || examined.finished.isEmpty()) return false;
        if (state.future.isEmpty() && updates.stream().noneMatch(GroupUpdate.Complete.class::isInstance)) return false;
        GroupState next = state.after(updates);
        if (!next.dropPredecessors(examined.finished)) return false;
        updates.clear();
        updates.add(new GroupUpdate.Snapshot(next));
        return true;
    }

    /** Returns whether the group has read all its streams. Any remaining future segments lie beyond its end. */
    boolean isAtEnd(GroupState state) {
        if (state.hasActive()) return false;
        Start examined = startOf(state);
        if (!state.future.isEmpty()
                && (examined == null || state.after(List.of()).dropPredecessors(examined.finished))) return false;
        FinishedStreams finished = FinishedStreams.of(state);
        Ends known = endsOf(state, finished);
        return finished.last().isEmpty() || known != null && known.replaced.isEmpty();
    }

    @Nullable
    MillraceException replacedStream(GroupState state) {
        Ends known = ends;
        if (known == null || known.replaced.isEmpty() || known.generation != state.settings.generation()) return null;
        return new MillraceException(
                Code.NOT_FOUND,
                "stream " + known.replaced.get() + " was deleted and created again after reader group " + group
                        + " had read it to its end; reset the group");
    }

    /** Blocks. Any thread that owns the state. */
    void publish(GroupState state) {
        if (!mustPublish(state)) return;
        calls.publish(group, state.settings, state.lastCheckpoint, FinishedStreams.of(state));
        published = new Published(state.settings.generation(), state.lastCheckpoint);
    }

    void stop() {
        if (caller != null) caller.interrupt();
    }

    private static boolean mustPublish(GroupState state) {
        return state.settings.releasesAtCheckpoints() && !state.published;
    }

    private @Nullable Start startOf(GroupState state) {
        Start known = start;
        return known != null && known.generation == state.settings.generation() ? known : null;
    }

    private @Nullable Ends endsOf(GroupState state, FinishedStreams finished) {
        Ends known = ends;
        return known != null && known.generation == state.settings.generation() && known.streams.equals(finished)
                ? known
                : null;
    }

    private long untilCheckpoint(GroupState state, long now) {
        String newest = state.checkpoints.stream()
                .filter(name -> !GroupState.isSilent(name))
                .reduce(checkpointSeen, (older, name) -> name);
        // The interval starts when a checkpoint ends, so that readers can move segments in between.
        if (!newest.equals(checkpointSeen) || !state.pending().isEmpty()) checkpointSeenAt = now;
        checkpointSeen = newest;
        long interval = state.settings.checkpointMillis();
        if (interval <= 0 || !state.missing.isEmpty()) return Long.MAX_VALUE;
        if (Balancer.needsCheckpoint(state)) interval = Math.min(interval, REBALANCE_INTERVAL);
        return interval - (now - checkpointSeenAt);
    }

    private void callController(GroupState live) {
        GroupState state = live.after(List.of());
        calling = true;
        caller = GroupMember.startThread("millrace-group-calls", () -> {
            try {
                boolean done = attempt(() -> examine(state)) && attempt(() -> publish(state));
                if (state.resetting) attempt(() -> prepareReset(state));
                if (!done || state.resetting) nextCallAt = GroupMember.now() + CONTROLLER_PAUSE;
            } finally {
                calling = false;
                wake.run();
            }
        });
    }

    /** Failed work stays visible in the state, so a later round retries it. */
    private boolean attempt(Runnable work) {
        try {
            work.run();
            return true;
        } catch (MillraceException failure) {
            if (failure.code() != Code.INTERRUPTED && failure.code() != Code.CLOSED) {
                LOG.warn("reader group {} will ask the controller again: {}", group, failure.getMessage());
            }
            return false;
        }
    }

    private void examine(GroupState state) {
        long generation = state.settings.generation();
        if (startOf(state) == null) start = new Start(generation, calls.finishedBeforeStart(state.settings));
        FinishedStreams finished = FinishedStreams.of(state);
        Optional<StreamName> replaced = finished.last().keySet().stream()
                .filter(stream -> wasReplaced(finished, stream))
                .findAny();
        ends = new Ends(generation, finished, replaced, GroupMember.now());
    }

    /** A question that the controller refuses for good must not keep the group from its end. */
    private boolean wasReplaced(FinishedStreams finished, StreamName stream) {
        try {
            return finished.wasReplaced(calls, stream);
        } catch (MillraceException failure) {
            if (GroupCalls.isAboutTheStream(failure) || failure.code() == Code.PERMISSION_DENIED) return false;
            throw failure;
        }
    }

    private void prepareReset(GroupState state) {
        GroupSettings settings = calls.fetch(group);
        if (settings.generation() > state.settings.generation()) {
            reset = new Reset(settings.generation(), calls.firstState(settings));
        }
    }
}
