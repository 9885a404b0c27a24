// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.ByteString;
import com.google.protobuf.MessageLite;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import io.millrace.proto.TopicCalls;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** The questions about a stream's segments that several parts of the client ask. */
final class ControllerCalls {
    private final Controllers controllers;
    private final Limiter limiter;
    /** Each of a merge's thousands of predecessors gets the list of them all, so they share one copy. */
    private final Map<Pb.SuccessorResponse.SegmentEntry, Successor> recent = Core.cache(64);

    ControllerCalls(Controllers controllers, Limiter limiter) {
        this.controllers = controllers;
        this.limiter = limiter;
    }

    /** Turns the error NOT_FOUND into an empty result. */
    static <T> CompletableFuture<Optional<T>> ifFound(CompletableFuture<T> answer) {
        return answer.thenApply(Optional::of).exceptionally(failure -> {
            if (MillraceException.of(failure).code() == Code.NOT_FOUND) return Optional.empty();
            throw MillraceException.of(failure);
        });
    }

    CompletableFuture<Pb.StreamConfig> config(StreamName stream) {
        return controllers.call(
                "getStreamConfiguration",
                Messages.stream(stream),
                Pb.StreamConfig.parser(),
                controllers.normally,
                reply -> reply);
    }

    CompletableFuture<Histories> histories(StreamName stream, Controllers.Patience patience) {
        return controllers.call(
                "getStreamConfiguration", Histories.request(stream), Pb.StreamConfig.parser(), patience, Histories::of);
    }

    CompletableFuture<TopicKeys> topic(StreamName stream, Controllers.Patience patience) {
        return controllers.call(
                "getStreamConfiguration", Messages.stream(stream), Pb.StreamConfig.parser(), patience, TopicKeys::of);
    }

    CompletableFuture<TopicCalls.Topic> describeTopic(StreamName topic, boolean withOffsets) {
        MessageLite request = TopicCalls.TopicRequest.newBuilder()
                .setScope(topic.scope())
                .setTopic(topic.stream())
                .setByStream(true)
                .setWithOffsets(withOffsets)
                .build();
        return controllers.call(
                "/millrace.Cluster/describeTopic",
                request,
                TopicCalls.Topic.parser(),
                controllers.normally,
                reply -> reply);
    }

    /** Sorted by keys; empty if the stream is sealed. */
    CompletableFuture<List<Segment>> current(StreamName stream, Controllers.Patience patience) {
        return controllers.call(
                "getCurrentSegments",
                Messages.stream(stream),
                Pb.SegmentRanges.parser(),
                patience,
                reply -> Messages.epoch(reply.getSegmentRangesList()));
    }

    CompletableFuture<List<Segment>> epoch(StreamName stream, int epoch) {
        MessageLite request = Pb.GetEpochSegmentsRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setEpoch(epoch)
                .build();
        return controllers.call(
                "getEpochSegments",
                request,
                Pb.SegmentRanges.parser(),
                controllers.normally,
                reply -> Messages.epoch(reply.getSegmentRangesList()));
    }

    /** A time of 0 means the head. */
    CompletableFuture<Position> positionAt(StreamName stream, long unixMillis) {
        MessageLite request = Pb.GetSegmentsRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setTimestamp(unixMillis)
                .build();
        return controllers.call("getSegments", request, Pb.SegmentsAtTime.parser(), controllers.normally, reply -> {
            Map<SegmentId, Long> offsets = new HashMap<>();
            for (Pb.SegmentsAtTime.SegmentLocation place : reply.getSegmentsList()) {
                // A negative offset marks a segment that waits. A reader finds it later, as a successor.
                if (place.getOffset() >= 0) offsets.put(Messages.id(place.getSegmentId()), place.getOffset());
            }
            return new Position(stream, offsets);
        });
    }

    /** Whether a segment that a truncation has deleted is known to have ended at this offset. */
    CompletableFuture<Boolean> endedAt(StreamName stream, SegmentId segment, long offset) {
        return limiter.run(() -> controllers.call(
                "getSegmentsImmediatelyFollowing",
                Messages.segment(stream, segment).toBuilder()
                        .setSegmentEnd(ByteString.copyFromUtf8("0"))
                        .build(),
                Pb.SuccessorResponse.parser(),
                controllers.normally,
                reply -> reply.getSegmentEnd().toStringUtf8().equals(Long.toString(offset))));
    }

    /** Sorted by keys; empty if the segment is current or ended with its stream. */
    CompletableFuture<List<Successor>> successors(StreamName stream, SegmentId segment, Controllers.Patience patience) {
        return successors(stream, segment, patience, false);
    }

    /** For a segment of a dropped epoch, a writer gets the current segments, and a reader an error. */
    CompletableFuture<List<Successor>> successors(
            StreamName stream, SegmentId segment, Controllers.Patience patience, boolean forWriter) {
        return limiter.run(() -> controllers.call(
                "getSegmentsImmediatelyFollowing",
                Messages.segment(stream, segment),
                Pb.SuccessorResponse.parser(),
                patience,
                reply -> {
                    List<Successor> all = new ArrayList<>();
                    for (Pb.SuccessorResponse.SegmentEntry entry : reply.getSegmentsList()) {
                        // Only the barrier in the answer for a dropped epoch has no predecessor.
                        if (entry.getValueCount() == 0 && entry.getSegment().getMinKey() == 1) {
                            if (forWriter) continue;
                            throw new MillraceException(
                                    Code.FAILED_PRECONDITION,
                                    "segment " + stream.nameOf(segment) + " was truncated so long ago that the server"
                                            + " no longer knows the way from there to the"
                                            + " head. Start again at the head");
                        }
                        Segment next = Messages.segment(entry.getSegment());
                        if (next.id().compareTo(segment) <= 0) {
                            throw new MillraceException(
                                    Code.PROTOCOL, "the controller names " + next.id() + " as successor of " + segment);
                        }
                        all.add(recent.computeIfAbsent(
                                entry,
                                same -> new Successor(
                                        next,
                                        entry.getValueList().stream()
                                                .map(SegmentId::new)
                                                .toList())));
                    }
                    all.sort(Comparator.comparingDouble(
                            next -> next.segment().keys().low()));
                    return all;
                }));
    }

    CompletableFuture<String> token(StreamName stream, boolean write) {
        MessageLite request = Messages.stream(stream).toBuilder()
                .setAccessOperation(write ? Pb.StreamInfo.AccessOperation.WRITE : Pb.StreamInfo.AccessOperation.READ)
                .build();
        return limiter.run(() -> controllers.call(
                "getDelegationToken",
                request,
                Pb.DelegationToken.parser(),
                controllers.briefly,
                Pb.DelegationToken::getDelegationToken));
    }

    CompletableFuture<Endpoint> store(StreamName stream, SegmentId segment) {
        return controllers.call(
                "getURI",
                Messages.segment(stream, segment),
                Pb.NodeUri.parser(),
                controllers.forLookup,
                reply -> Messages.endpoint(reply)
                        .orElseThrow(() -> new MillraceException(
                                Code.UNAVAILABLE, "the controller knows no store for " + stream.nameOf(segment))));
    }
}
