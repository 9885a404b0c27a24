// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Manages reader groups, and joins them. The readers of a group divide the segments of its streams among themselves,
 * and the server stores their position. Java readers, C++ readers and the command line can share a group. Each call
 * waits for its answer, and throws NOT_FOUND if its scope, group or stream does not exist.
 */
public final class Groups {
    /**
     * A group at one moment. It leaves out the streams that were deleted.
     *
     * @param readers the number of segments that each reader holds, by its name
     * @param positions the stored position in each stream
     * @param unreadBytes the bytes from there to the tails or the group's ends, with 8 for each event's header
     */
    public record Description(Map<String, Integer> readers, List<Position> positions, long unreadBytes) {}

    private final Core core;
    private final Streams streams;
    private final GroupCalls calls;
    private final Positions positions;

    Groups(Core core, Streams streams) {
        this.core = core;
        this.streams = streams;
        calls = new GroupCalls(core);
        positions = new Positions(core);
    }

    /** Creates a group. Returns false if it exists already, with whatever configuration. */
    public boolean create(GroupName group, GroupConfig config) {
        checkPositions(config);
        GroupSettings wanted = checked(GroupSettings.DEFAULT.with(config)).as(UUID.randomUUID(), 0);
        List<GroupUpdate> notes = PartitionStarts.note(startsOf(config));
        boolean created = calls.create(group, wanted).id().equals(wanted.id());
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            // Pravega's readers expect the first state to exist.
            replica.refresh();
            if (created && !notes.isEmpty()) {
                replica.write(state -> state.settings.generation() == 0 ? notes : List.of());
            }
        }
        return created;
    }

    /** Adds a reader with the default options. */
    public GroupReader join(GroupName group) {
        return join(group, new GroupReader.Options());
    }

    /**
     * Adds a reader. If a dead reader has the same name, the call waits up to that reader's takeover timeout, and
     * replaces it. Throws FAILED_PRECONDITION if a live reader has the name.
     */
    public GroupReader join(GroupName group, GroupReader.Options options) {
        return new GroupReader(calls, group, options);
    }

    /** Returns the sorted names of the scope's groups that the user may read. */
    public List<String> list(String scope) {
        return streams.listAll(scope).stream()
                .filter(name -> name.startsWith(GroupName.STREAM_PREFIX))
                .map(name -> name.substring(GroupName.STREAM_PREFIX.length()))
                .toList();
    }

    /** Returns the configuration of the group's creation or last reset. */
    public GroupConfig config(GroupName group) {
        GroupSettings settings = calls.fetch(group);
        List<GroupConfig.Source> sources = new ArrayList<>();
        settings.from()
                .forEach((stream, cut) -> sources.add(new GroupConfig.Source(
                        stream, boundOf(settings, stream, cut), boundOf(settings, stream, settings.endOf(stream)))));
        return new GroupConfig(
                sources, Duration.ofMillis(Math.max(0, settings.checkpointMillis())), settings.subscription());
    }

    /** Returns the group's readers, position and backlog. */
    public Description describe(GroupName group) {
        GroupReplica replica = snapshotOf(group);
        GroupState state = replica.state();
        GroupHistory history = new GroupHistory(core, replica);
        if (!state.future.isEmpty()) state.dropPredecessors(calls.finishedBeforeStart(state.settings));
        Map<String, Integer> readers = new TreeMap<>();
        state.assigned.forEach((reader, held) -> readers.put(reader, held.size()));
        List<Position> places = new ArrayList<>();
        long unread = 0;
        for (Map.Entry<StreamName, Frontier> one :
                frontiers(state, state.active()).entrySet()) {
            StreamName stream = one.getKey();
            Map<SegmentId, Long> until = state.settings.endOf(stream);
            Map<SegmentId, Long> end = until.isEmpty()
                    ? until
                    : Frontier.find(core, stream, until, Map.of()).cut();
            places.add(new Position(
                    stream,
                    one.getValue().offsets(),
                    history.in(stream),
                    PartitionStarts.noted(PartitionStarts.notesOf(state), stream)));
            unread += new Segments(core)
                    .bytesBetween(stream, GroupCalls.numbered(one.getValue().cut()), GroupCalls.numbered(end));
        }
        return new Description(Collections.unmodifiableMap(readers), List.copyOf(places), unread);
    }

    /** Deletes a group. Its readers fail with NOT_FOUND. */
    public void delete(GroupName group) {
        calls.delete(group, calls.fetch(group));
    }

    /** Removes a dead reader now, instead of after its takeover timeout. The others continue at its stored position. */
    public void removeReader(GroupName group, String reader) {
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            replica.refresh();
            new GroupHistory(core, replica).check();
            replica.write(state -> {
                if (!state.assigned.containsKey(reader)) {
                    throw new MillraceException(Code.NOT_FOUND, "reader group " + group + " has no reader " + reader);
                }
                List<GroupUpdate> updates = new ArrayList<>();
                Lease.addRemoval(state, reader, updates);
                return updates;
            });
        }
    }

    /**
     * Takes a checkpoint, and waits until every reader has confirmed it in {@link GroupReader#next}. So call it on
     * another thread than theirs.
     *
     * @throws MillraceException with the code UNAVAILABLE after the timeout, when the checkpoint stays pending; with
     *     FAILED_PRECONDITION if a recent checkpoint has the name, too many are pending, or the group was reset
     */
    public Checkpoint checkpoint(GroupName group, String name, Duration timeout) {
        StreamName.checkForUser("checkpoint", name);
        GroupState state;
        GroupHistory history;
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            replica.refresh();
            new GroupHistory(core, replica).check();
            replica.write(now -> planCheckpoint(now, name));
            awaitCheckpoint(replica, name, timeout);
            state = replica.state();
            history = new GroupHistory(core, replica);
        }
        Map<GroupSegment, Long> offsets = state.checkpointOffsets.get(name);
        if (offsets == null) {
            throw refusal("checkpoint " + name + " was dropped by a reset or by newer checkpoints; try again");
        }
        // The group may have no reader to do this.
        if (state.settings.releasesAtCheckpoints()) {
            calls.publish(group, state.settings, offsets, FinishedStreams.of(state));
        }
        return toCheckpoint(name, state, offsets, history);
    }

    /** Returns the newest complete checkpoint since the last reset. Throws FAILED_PRECONDITION if there is none. */
    public Checkpoint lastCheckpoint(GroupName group) {
        GroupReplica replica = snapshotOf(group);
        GroupState state = replica.state();
        GroupHistory history = new GroupHistory(core, replica);
        // The state's last checkpoint misses one that had no reader to wait for.
        for (int i = state.checkpoints.size() - 1; i >= 0; --i) {
            String name = state.checkpoints.get(i);
            if (GroupState.isSilent(name) || state.missing.containsKey(name)) continue;
            if (state.checkpointOffsets.containsKey(name)) {
                return toCheckpoint(name, state, state.checkpointOffsets.get(name), history);
            }
        }
        if (!state.lastCheckpoint.isEmpty()) return toCheckpoint("", state, state.lastCheckpoint, history);
        throw refusal("reader group " + group + " has no checkpoint since its creation or last reset");
    }

    /** Replaces the configuration, and restarts every stream at its start. Running readers rejoin. */
    public void reset(GroupName group, GroupConfig config) {
        GroupSettings stored = calls.fetch(group);
        checkPositions(config);
        restart(group, stored.with(config), startsOf(config));
    }

    /**
     * Restarts at a checkpoint of any group that reads the same streams. It takes deleted streams out of the group, and
     * starts one that was created again at its head.
     */
    public void reset(GroupName group, Checkpoint checkpoint) {
        GroupSettings stored = calls.fetch(group);
        String foreign = "the checkpoint does not belong to group " + group + ": it ";
        for (StreamName stream : checkpoint.cuts.keySet()) {
            if (!stored.from().containsKey(stream) && calls.exists(stream)) {
                throw MillraceException.invalid(foreign + "names stream " + stream + ", which the group does not read");
            }
        }
        Map<StreamName, Map<SegmentId, Long>> starts = GroupSettings.byStream();
        Set<StreamName> replaced = new HashSet<>();
        for (StreamName stream : readableStreams(stored)) {
            Map<SegmentId, Long> cut = checkpoint.cuts.getOrDefault(stream, Map.of());
            starts.put(stream, cut);
            if (cut.isEmpty() ? isLost(group, stream) : isOfEarlierStream(stream, cut)) replaced.add(stream);
        }
        // A checkpoint that fits none of the streams is probably the wrong one, and the reset refuses it.
        if (replaced.size() == starts.size()) replaced.clear();
        starts.replaceAll((stream, cut) -> {
            if (replaced.contains(stream)) return Map.of();
            if (checkpoint.histories.containsKey(stream)) {
                checkPosition(new Position(stream, cut, checkpoint.histories.get(stream)));
            }
            try {
                // Pravega's client omits a stream that the group has read to its end.
                return cut.isEmpty() ? calls.frontier(stored, stream, cut).active : cut;
            } catch (MillraceException failure) {
                throw failure.code() == Code.INVALID_ARGUMENT
                        ? MillraceException.invalid(foreign + "lacks stream " + stream)
                        : failure;
            }
        });
        Map<StreamName, List<Long>> partitionStarts = new HashMap<>();
        replaced.forEach(stream -> partitionStarts.put(stream, PartitionStarts.find(core, stream)));
        restart(group, stored.startingAt(starts), partitionStarts);
    }

    /** Restarts every stream at {@link Streams#positionAt} this time. It takes deleted streams out of the group. */
    public void reset(GroupName group, Instant time) {
        GroupSettings stored = calls.fetch(group);
        Map<StreamName, Map<SegmentId, Long>> starts = GroupSettings.byStream();
        Map<StreamName, List<Long>> partitionStarts = new HashMap<>();
        for (StreamName stream : readableStreams(stored)) {
            Position start = streams.positionAt(stream, time);
            starts.put(stream, start.offsets());
            partitionStarts.put(stream, start.partitionStarts());
        }
        restart(group, stored.startingAt(starts), partitionStarts);
    }

    /**
     * Lets retention delete the events before the position. Throws FAILED_PRECONDITION unless the subscription is
     * MANUAL_RELEASE, or if the group has already released more.
     */
    public void release(GroupName group, Position position) {
        GroupSettings settings = calls.fetch(group);
        if (settings.subscription() != GroupConfig.Subscription.MANUAL_RELEASE) {
            throw refusal("reader group " + group + " is not a subscriber with manual release");
        }
        if (!settings.from().containsKey(position.stream())) {
            throw MillraceException.invalid("reader group " + group + " does not read stream " + position.stream());
        }
        checkPosition(position);
        calls.release(group, settings, position.stream(), position.offsets());
    }

    private static MillraceException refusal(String why) {
        return new MillraceException(Code.FAILED_PRECONDITION, why);
    }

    private GroupState stateOf(GroupName group) {
        return snapshotOf(group).state();
    }

    /** The result is closed. */
    private GroupReplica snapshotOf(GroupName group) {
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            replica.refresh();
            return replica;
        }
    }

    private void checkPositions(GroupConfig config) {
        for (GroupConfig.Source source : config.sources()) {
            if (source.until() != null) checkPosition(source.until());
            if (source.from() != null) checkPosition(source.from());
        }
    }

    private void checkPosition(Position position) {
        positions.check(position.stream(), position);
        positions.checkComplete(position);
    }

    private @Nullable Position boundOf(GroupSettings settings, StreamName stream, Map<SegmentId, Long> cut) {
        if (cut.isEmpty()) return null;
        Position stored = new Position(
                stream, Collections.min(cut.values()) < 0 ? calls.frontier(settings, stream, cut).active : cut);
        return positions.completeStored(stored, settings.endOf(stream));
    }

    /** Checks that a group can start with these settings, and returns them as the controller should store them. */
    private GroupSettings checked(GroupSettings wanted) {
        Map<StreamName, Map<SegmentId, Long>> starts = GroupSettings.byStream();
        Map<StreamName, Map<SegmentId, Long>> ends = GroupSettings.byStream();
        wanted.from().forEach((stream, cut) -> {
            ends.put(stream, checkedCut(stream, wanted.endOf(stream), Map.of()));
            starts.put(stream, checkedCut(stream, cut, ends.get(stream)));
        });
        GroupSettings stored = new GroupSettings(
                wanted.checkpointMillis(),
                wanted.refreshMillis(),
                starts,
                ends,
                wanted.pendingMax(),
                wanted.subscription(),
                wanted.generation(),
                wanted.id());
        calls.firstState(stored);
        return stored;
    }

    /** Pravega's readers start with all segments of a cut at once, so the stored cut must not have overlaps. */
    private Map<SegmentId, Long> checkedCut(StreamName stream, Map<SegmentId, Long> cut, Map<SegmentId, Long> until) {
        if (cut.isEmpty()) return cut;
        Map<SegmentId, Long> offsets = new HashMap<>(cut);
        // The -1 of a finished segment is valid whenever the segment is.
        offsets.replaceAll((id, offset) -> offset == -1 ? 0 : offset);
        positions.check(stream, new Position(stream, offsets));
        return Frontier.find(core, stream, cut, until).active;
    }

    private Map<StreamName, List<Long>> startsOf(GroupConfig config) {
        Map<StreamName, List<Long>> starts = new HashMap<>();
        for (GroupConfig.Source one : config.sources()) {
            starts.put(
                    one.stream(),
                    one.from() == null
                            ? PartitionStarts.find(core, one.stream())
                            : one.from().partitionStarts());
        }
        return starts;
    }

    private void restart(GroupName group, GroupSettings wanted, Map<StreamName, List<Long>> partitionStarts) {
        GroupSettings next = checked(wanted);
        try (GroupReplica replica = new GroupReplica(calls, group)) {
            replica.refresh();
            do {
                GroupSettings current = calls.fetch(group);
                next = next.as(current.id(), current.generation());
                // If this process dies after the controller's update, the flag makes the readers finish the reset.
                replica.write(state -> List.of(new GroupUpdate.SetResetting(true)));
            } while (!update(replica, group, next));
            long generation = next.generation() + 1;
            try {
                GroupUpdate first = calls.firstState(next.as(next.id(), generation));
                replica.write(state -> {
                    List<GroupUpdate> updates = new ArrayList<>();
                    // A reader may have finished the reset.
                    if (state.settings.generation() < generation) updates.addAll(Marker.restart(state, first));
                    if (state.settings.generation() <= generation) {
                        updates.addAll(PartitionStarts.note(partitionStarts));
                    }
                    return updates;
                });
            } catch (MillraceException failure) {
                throw failure.during("the reset of reader group " + group + " has begun")
                        .withEffect(true);
            }
        }
    }

    /** After a refusal, the flag would make the group wait for a reset that never comes. */
    private boolean update(GroupReplica replica, GroupName group, GroupSettings next) {
        try {
            return calls.update(group, next);
        } catch (MillraceException failure) {
            if (failure.code() != Code.PERMISSION_DENIED) throw failure;
            replica.write(state -> state.settings.generation() == next.generation()
                    ? List.of(new GroupUpdate.SetResetting(false))
                    : List.of());
            throw failure;
        }
    }

    /** Leaves out the streams in which the group can never read again, and throws if that leaves none. */
    private List<StreamName> readableStreams(GroupSettings settings) {
        List<StreamName> kept = settings.from().keySet().stream()
                .filter(stream -> calls.exists(stream) && !isOfEarlierStream(stream, settings.endOf(stream)))
                .toList();
        if (kept.isEmpty()) throw new MillraceException(Code.NOT_FOUND, "all streams of the group were deleted");
        return kept;
    }

    /** One segment shows it. The reset itself reports whatever else is wrong. */
    private boolean isOfEarlierStream(StreamName stream, Map<SegmentId, Long> cut) {
        try {
            return !cut.isEmpty()
                    && !positions.isOfThisStream(new Position(stream, Map.of(Collections.min(cut.keySet()), 0L)));
        } catch (MillraceException failure) {
            if (GroupCalls.isAboutTheStream(failure)) return false;
            throw failure;
        }
    }

    private boolean isLost(GroupName group, StreamName stream) {
        GroupState state = stateOf(group);
        return !frontiers(state, state.active()).containsKey(stream);
    }

    /** Leaves out the streams that were deleted, and perhaps created again. */
    private Map<StreamName, Frontier> frontiers(GroupState state, Map<GroupSegment, Long> offsets) {
        Map<StreamName, Frontier> found = GroupSettings.byStream();
        FinishedStreams finished = FinishedStreams.of(state);
        for (StreamName stream : state.settings.from().keySet()) {
            Map<SegmentId, Long> cut = GroupSegment.cutOf(offsets, stream);
            try {
                // The end of a new stream that is sealed already would skip its events.
                if (!cut.isEmpty() || !finished.wasReplaced(calls, stream)) {
                    found.put(stream, calls.frontier(state.settings, stream, cut));
                }
            } catch (MillraceException failure) {
                // A stream that the group has finished can have open segments only if it was created again.
                boolean deleted =
                        failure.code() == Code.NOT_FOUND || failure.code() == Code.INVALID_ARGUMENT && cut.isEmpty();
                if (!deleted) throw failure;
            }
        }
        return found;
    }

    private Checkpoint toCheckpoint(
            String name, GroupState state, Map<GroupSegment, Long> offsets, GroupHistory history) {
        Map<StreamName, Map<SegmentId, Long>> cuts = GroupSettings.byStream();
        Map<StreamName, Integer> histories = GroupSettings.byStream();
        frontiers(state, offsets).forEach((stream, frontier) -> {
            cuts.put(stream, frontier.offsets());
            histories.put(stream, history.in(stream));
        });
        histories.values().removeIf(id -> id == 0);
        if (!cuts.isEmpty()) return new Checkpoint(name, cuts, histories);
        throw new MillraceException(Code.NOT_FOUND, "the group has no position, because all its streams were deleted");
    }

    private static List<GroupUpdate> planCheckpoint(GroupState state, String name) {
        if (state.checkpointOffsets.containsKey(name)) throw refusal("the group already has a checkpoint " + name);
        List<String> pending = state.pending();
        if (!pending.isEmpty() && pending.size() >= state.settings.pendingMax()) {
            throw refusal(
                    "too many checkpoints are pending; the oldest waits for " + missingReaders(state, pending.get(0)));
        }
        List<GroupUpdate> updates = new ArrayList<>();
        state.beginCheckpoint(name, updates);
        return updates;
    }

    private void awaitCheckpoint(GroupReplica replica, String name, Duration timeout) {
        boolean complete = core.loop.poll(timeout, () -> {
            replica.refresh();
            return !replica.state().missing.containsKey(name);
        });
        if (complete) return;
        throw new MillraceException(
                        Code.UNAVAILABLE,
                        "checkpoint " + name + " still waits for " + missingReaders(replica.state(), name))
                .withEffect(true);
    }

    private static String missingReaders(GroupState state, String checkpoint) {
        return String.join(", ", state.missing.get(checkpoint))
                + ". A reader confirms a checkpoint when it reads; remove dead readers";
    }
}
