// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** Converts between the client's types and the controller's messages. Any thread. */
final class Messages {
    private Messages() {}

    static Pb.ScopeInfo scope(String name) {
        StreamName.check("scope", name);
        return Pb.ScopeInfo.newBuilder().setScope(name).build();
    }

    static Pb.StreamInfo stream(StreamName name) {
        return Pb.StreamInfo.newBuilder()
                .setScope(name.scope())
                .setStream(name.stream())
                .setAccessOperation(Pb.StreamInfo.AccessOperation.NONE)
                .build();
    }

    static Pb.SegmentId segment(StreamName name, SegmentId id) {
        return Pb.SegmentId.newBuilder()
                .setStreamInfo(stream(name))
                .setSegmentId(id.value())
                .build();
    }

    static Segment segment(Pb.SegmentRange range) {
        return new Segment(id(range.getSegmentId()), new KeyRange(range.getMinKey(), range.getMaxKey()));
    }

    static SegmentId id(Pb.SegmentId id) {
        return new SegmentId(id.getSegmentId());
    }

    /** Sorts the segments of an epoch by their keys. There are none if the stream is sealed. */
    static List<Segment> epoch(List<Pb.SegmentRange> ranges) {
        return tiling(ranges.stream().map(Messages::segment).toList());
    }

    static List<Segment> tiling(List<Segment> segments) {
        List<Segment> sorted = segments.stream()
                .sorted(Comparator.comparingDouble(one -> one.keys().low()))
                .toList();
        double end = 0;
        for (Segment segment : sorted) {
            end = segment.keys().low() == end ? segment.keys().high() : Double.NaN;
        }
        if (sorted.isEmpty() || end == 1) return sorted;
        throw new MillraceException(Code.PROTOCOL, "the segments that the controller names do not cover each key once");
    }

    static Optional<Endpoint> endpoint(Pb.NodeUri node) {
        boolean valid = node.getEndpoint().matches("[A-Za-z0-9._:-]+") && node.getPort() > 0 && node.getPort() <= 65535;
        return valid ? Optional.of(new Endpoint(node.getEndpoint(), node.getPort())) : Optional.empty();
    }

    /** Keeps the fields of {@code base} that the configuration lacks. The enums have the protocol's order. */
    static Pb.StreamConfig config(Pb.StreamConfig base, StreamName name, StreamConfig config) {
        Pb.StreamConfig.Builder message = base.toBuilder()
                .setStreamInfo(stream(name))
                .setScalingPolicy(Pb.ScalingPolicy.newBuilder()
                        .setMinNumSegments(config.minSegments())
                        .setScaleTypeValue(config.scaling().by().ordinal())
                        .setTargetRate(config.scaling().targetRate())
                        .setScaleFactor(config.scaling().splitMax()))
                .clearRetentionPolicy();
        if (config.retention().by() == StreamConfig.Retention.By.NOTHING) return message.build();
        return message.setRetentionPolicy(Pb.RetentionPolicy.newBuilder()
                        .setRetentionTypeValue(config.retention().by().ordinal())
                        .setRetentionParam(config.retention().least())
                        .setRetentionMax(config.retention().most()))
                .build();
    }

    static StreamConfig config(Pb.StreamConfig message) {
        Pb.ScalingPolicy scaling = message.getScalingPolicy();
        Pb.RetentionPolicy retention = message.getRetentionPolicy();
        StreamConfig config = StreamConfig.of(scaling.getMinNumSegments());
        if (scaling.getScaleTypeValue() == 1 || scaling.getScaleTypeValue() == 2) {
            config = config.with(new StreamConfig.Scaling(
                    StreamConfig.Scaling.By.values()[scaling.getScaleTypeValue()],
                    scaling.getTargetRate(),
                    scaling.getScaleFactor()));
        }
        if (retention.getRetentionTypeValue() == 1 || retention.getRetentionTypeValue() == 2) {
            config = config.with(new StreamConfig.Retention(
                    StreamConfig.Retention.By.values()[retention.getRetentionTypeValue()],
                    retention.getRetentionParam(),
                    retention.getRetentionMax()));
        }
        return config;
    }

    /** A random id, by which the controller recognizes the repeat of a creation. Pravega skips the field. */
    static long createId() {
        return UUID.randomUUID().getLeastSignificantBits();
    }

    /** Throws unless a reply's status means success. All calls use the same names for their statuses. */
    static boolean succeeded(Enum<?> status, String action, String failureMeans) {
        return switch (status.name()) {
            case "SUCCESS", "STARTED" -> true;
            case "SCOPE_EXISTS", "STREAM_EXISTS" -> false;
            case "SCOPE_NOT_FOUND" -> throw refusal(Code.NOT_FOUND, action, "the scope does not exist");
            case "STREAM_NOT_FOUND" -> throw refusal(Code.NOT_FOUND, action, "the stream does not exist");
            case "STREAM_SEALED" -> throw refusal(Code.SEALED, action, "the stream is sealed");
            case "SCOPE_NOT_EMPTY" ->
                throw refusal(Code.FAILED_PRECONDITION, action, "it is not empty; delete its contents first");
            case "STREAM_NOT_SEALED" ->
                throw refusal(Code.FAILED_PRECONDITION, action, "it is not sealed; seal it first");
            default ->
                throw refusal(
                        Code.FAILED_PRECONDITION,
                        action,
                        failureMeans.isEmpty() ? "the controller answered " + status : failureMeans);
        };
    }

    private static MillraceException refusal(Code code, String action, String why) {
        return new MillraceException(code, "cannot " + action + ": " + why);
    }
}
