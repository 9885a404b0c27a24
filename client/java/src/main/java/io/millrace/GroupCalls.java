// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import com.google.protobuf.Parser;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.Function;

/** What groups and their readers ask of the controller. Each call blocks. Any thread. */
final class GroupCalls {
    final Core core;
    private final Controllers controllers;

    GroupCalls(Core core) {
        this.core = core;
        controllers = core.controllers;
    }

    static MillraceException noSuchGroup(GroupName group) {
        return new MillraceException(Code.NOT_FOUND, "reader group " + group + " does not exist");
    }

    /** Returns the stored settings, whose id shows whether this call created the group. */
    GroupSettings create(GroupName group, GroupSettings settings) {
        return call(
                "createReaderGroup",
                message(group, settings),
                Pb.CreateReaderGroupResponse.parser(),
                controllers.forWorkflow,
                reply -> {
                    check(reply.getStatus(), "create", group);
                    return settings(reply.getConfig());
                });
    }

    GroupSettings fetch(GroupName group) {
        return call(
                "getReaderGroupConfig",
                info(group, GroupSettings.DEFAULT),
                Pb.ReaderGroupConfigResponse.parser(),
                controllers.normally,
                reply -> {
                    check(reply.getStatus(), "look up", group);
                    return settings(reply.getConfig());
                });
    }

    /** Increments the generation. Returns false if the stored id or generation differs from that of the settings. */
    boolean update(GroupName group, GroupSettings settings) {
        return call(
                "updateReaderGroup",
                message(group, settings),
                Pb.UpdateReaderGroupResponse.parser(),
                controllers.forWorkflow,
                reply -> reply.getStatus() != Pb.UpdateReaderGroupResponse.Status.INVALID_CONFIG
                        && check(reply.getStatus(), "update", group));
    }

    /** The group with these settings has just existed, so its absence means success, perhaps of an earlier attempt. */
    void delete(GroupName group, GroupSettings settings) {
        call(
                "deleteReaderGroup",
                info(group, settings),
                Pb.DeleteReaderGroupStatus.parser(),
                controllers.forWorkflow,
                reply -> reply.getStatus() == Pb.DeleteReaderGroupStatus.Status.RG_NOT_FOUND
                        || check(reply.getStatus(), "delete", group));
    }

    /** Lets retention delete the stream's events before the offsets. */
    void release(GroupName group, GroupSettings settings, StreamName stream, Map<SegmentId, Long> offsets) {
        MessageLite request = Pb.SubscriberStreamCut.newBuilder()
                .setSubscriber(group.toString())
                .setGeneration(settings.generation())
                .setReaderGroupId(settings.id().toString())
                .setStreamCut(cut(stream, frontier(settings, stream, offsets).cut()))
                .build();
        String action = "release events of " + stream + " for reader group " + group;
        call(
                "updateSubscriberStreamCut",
                request,
                Pb.UpdateSubscriberStatus.parser(),
                controllers.forDecision,
                reply -> switch (reply.getStatus()) {
                    case SUCCESS, STREAM_NOT_FOUND, STREAM_CUT_NOT_VALID ->
                        Messages.succeeded(
                                reply.getStatus(),
                                action,
                                "the position is invalid, or the group has already released more");
                    case SUBSCRIBER_NOT_FOUND, GENERATION_MISMATCH ->
                        Messages.succeeded(reply.getStatus(), action, "the group was reset or deleted");
                    default -> check(reply.getStatus(), "release the events of", group);
                });
    }

    /** Releases the events before a checkpoint. It skips streams that were deleted or have released more. */
    void publish(GroupName group, GroupSettings settings, Map<GroupSegment, Long> offsets, FinishedStreams finished) {
        for (StreamName stream : settings.from().keySet()) {
            try {
                // The end of a new stream that is sealed already would release events that the group has not read.
                if (!finished.wasReplaced(this, stream)) {
                    // The checkpoint names finished segments, and a reset to it would report their deletion as a loss.
                    Frontier frontier = frontier(settings, stream, GroupSegment.cutOf(offsets, stream));
                    release(group, settings, stream, frontier.offsets());
                }
            } catch (MillraceException failure) {
                if (!isAboutTheStream(failure)) throw failure;
            }
        }
    }

    /** Returns whether the failure shows a deleted stream or a position that misfits, rather than a failed call. */
    static boolean isAboutTheStream(MillraceException failure) {
        return failure.code() == Code.NOT_FOUND
                || failure.code() == Code.INVALID_ARGUMENT
                || failure.code() == Code.FAILED_PRECONDITION;
    }

    boolean exists(StreamName stream) {
        return core.loop
                .await(() -> ControllerCalls.ifFound(core.calls.config(stream)))
                .isPresent();
    }

    Frontier frontier(GroupSettings settings, StreamName stream, Map<SegmentId, Long> offsets) {
        return Frontier.find(core, stream, offsets, settings.endOf(stream));
    }

    /** Returns the update with which a group begins, or begins again. */
    GroupUpdate firstState(GroupSettings settings) {
        GroupState state = new GroupState();
        state.settings = settings;
        settings.from().forEach((stream, cut) -> addStream(state, stream, cut));
        // Only a snapshot can hold waiting segments. A Start is better otherwise: Pravega's client mistakes a snapshot
        // without a last checkpoint for one with an empty checkpoint, and reports no unread bytes.
        if (state.future.isEmpty()) {
            return new GroupUpdate.Start(settings, state.unassigned, state.ranges, state.ends, false);
        }
        state.lastRead.putAll(state.unassigned);
        return new GroupUpdate.Snapshot(state);
    }

    private void addStream(GroupState state, StreamName stream, Map<SegmentId, Long> cut) {
        Frontier from = frontier(
                state.settings,
                stream,
                cut.isEmpty()
                        ? core.loop
                                .await(() -> core.calls.positionAt(stream, 0))
                                .offsets()
                        : cut);
        Map<SegmentId, Long> until = state.settings.endOf(stream);
        if (!until.isEmpty()) {
            Frontier end = Frontier.find(core, stream, until, Map.of());
            if (from.passes(end)) {
                throw MillraceException.invalid("the group's end in stream " + stream + " lies before its start");
            }
            from.waiting.keySet().removeAll(end.waiting.keySet());
            // A segment that still waits at the end gets the end offset 0, so that Pravega's readers do not read it.
            end.cut().forEach((id, offset) -> state.ends.put(new GroupSegment(stream, id), Math.max(offset, 0)));
        }
        from.active.forEach((id, offset) -> state.unassigned.put(new GroupSegment(stream, id), offset));
        from.waiting.forEach((id, predecessors) -> state.future.put(new GroupSegment(stream, id), predecessors));
        from.cut()
                .keySet()
                .forEach(id ->
                        state.ranges.put(new GroupSegment(stream, id), GroupUpdate.Range.of(from.ranges.get(id))));
    }

    /**
     * Returns the predecessors that lie before the group's start. If the group starts in the middle of a merge, no
     * reader will complete them, and a first state from Pravega's client does not record that.
     */
    Set<GroupSegment> finishedBeforeStart(GroupSettings settings) {
        Set<GroupSegment> finished = new HashSet<>();
        settings.from().forEach((stream, cut) -> {
            try {
                if (!cut.isEmpty()) {
                    frontier(settings, stream, cut).finished.forEach(id -> finished.add(new GroupSegment(stream, id)));
                }
            } catch (MillraceException failure) {
                // Reading reports a deleted stream.
                if (!isAboutTheStream(failure)) throw failure;
            }
        });
        return finished;
    }

    private <R, T> T call(
            String method, MessageLite request, Parser<R> parser, Controllers.Patience patience, Function<R, T> judge) {
        return core.loop.await(() -> controllers.call(method, request, parser, patience, judge));
    }

    private static boolean check(Enum<?> status, String verb, GroupName group) {
        String action = verb + " reader group " + group;
        return switch (status.name()) {
            case "RG_NOT_FOUND" -> throw noSuchGroup(group);
            case "FAILURE" ->
                throw new MillraceException(
                                Code.UNAVAILABLE,
                                "the controller failed to " + action + "; try again. Its log has the cause")
                        .withEffect(true);
            default -> Messages.succeeded(status, action, "");
        };
    }

    private static MessageLite info(GroupName group, GroupSettings settings) {
        return Pb.ReaderGroupInfo.newBuilder()
                .setScope(group.scope())
                .setReaderGroup(group.group())
                .setReaderGroupId(settings.id().toString())
                .build();
    }

    static Map<Long, Long> numbered(Map<SegmentId, Long> offsets) {
        Map<Long, Long> cut = new HashMap<>();
        offsets.forEach((id, offset) -> cut.put(id.value(), offset));
        return cut;
    }

    private static Pb.StreamCut cut(StreamName stream, Map<SegmentId, Long> offsets) {
        return Pb.StreamCut.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .putAllCut(numbered(offsets))
                .build();
    }

    private static MessageLite message(GroupName group, GroupSettings settings) {
        Pb.ReaderGroupConfiguration.Builder message = Pb.ReaderGroupConfiguration.newBuilder()
                .setScope(group.scope())
                .setReaderGroupName(group.group())
                .setGroupRefreshTimeMillis(settings.refreshMillis())
                .setAutomaticCheckpointIntervalMillis(settings.checkpointMillis())
                .setMaxOutstandingCheckpointRequest(settings.pendingMax())
                .setRetentionType(settings.subscription().ordinal())
                .setGeneration(settings.generation())
                .setReaderGroupId(settings.id().toString());
        settings.from().forEach((stream, offsets) -> message.addStartingStreamCuts(cut(stream, offsets)));
        settings.until().forEach((stream, offsets) -> message.addEndingStreamCuts(cut(stream, offsets)));
        return message.build();
    }

    private static GroupSettings settings(Pb.ReaderGroupConfiguration message) {
        try {
            return new GroupSettings(
                    message.getAutomaticCheckpointIntervalMillis(),
                    message.getGroupRefreshTimeMillis(),
                    cuts(message.getStartingStreamCutsList()),
                    cuts(message.getEndingStreamCutsList()),
                    message.getMaxOutstandingCheckpointRequest(),
                    GroupConfig.Subscription.values()[message.getRetentionType()],
                    message.getGeneration(),
                    UUID.fromString(message.getReaderGroupId()));
        } catch (IllegalArgumentException | IndexOutOfBoundsException malformed) {
            throw Wire.malformed("a reader group with an invalid id or subscription");
        }
    }

    private static Map<StreamName, Map<SegmentId, Long>> cuts(List<Pb.StreamCut> messages) {
        Map<StreamName, Map<SegmentId, Long>> cuts = GroupSettings.byStream();
        for (Pb.StreamCut message : messages) {
            Map<SegmentId, Long> offsets = new TreeMap<>();
            message.getCutMap().forEach((id, offset) -> offsets.put(new SegmentId(id), offset));
            cuts.put(
                    new StreamName(
                            message.getStreamInfo().getScope(),
                            message.getStreamInfo().getStream()),
                    offsets);
        }
        return cuts;
    }
}
