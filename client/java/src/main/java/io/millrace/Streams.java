// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import com.google.protobuf.Parser;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import io.millrace.proto.TopicCalls;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;

/** Manages scopes and streams, and finds positions. Each call waits for its answer. */
public final class Streams {
    private static final int UPDATE_ATTEMPTS = 64;

    private static final int NAMES_MAX = 10_000_000;
    private static final Duration SCALE_TIME = Duration.ofMinutes(2);
    private static final Instant FAR_FUTURE = Instant.parse("2200-01-01T00:00:00Z");

    private record Page(List<String> names, Pb.ContinuationToken next) {}

    private final Core core;
    private final Controllers controllers;
    private final Segments segments;

    Streams(Core core, Segments segments) {
        this.core = core;
        this.segments = segments;
        controllers = core.controllers;
    }

    /** Creates a scope, which is a namespace of streams. Returns false if it exists already. */
    public boolean createScope(String scope) {
        StreamName.checkForUser("scope", scope);
        return change(
                "createScope",
                Messages.scope(scope).toBuilder()
                        .setCreateId(Messages.createId())
                        .build(),
                Pb.CreateScopeStatus.parser(),
                reply -> Messages.succeeded(reply.getStatus(), "create scope " + scope, ""));
    }

    /** Deletes an empty scope. */
    public void deleteScope(String scope) {
        change(
                "deleteScope",
                Messages.scope(scope),
                Pb.DeleteScopeStatus.parser(),
                reply -> Messages.succeeded(reply.getStatus(), "delete scope " + scope, ""));
    }

    /** Returns the sorted names of the scopes that the user may read. */
    public List<String> listScopes() {
        return withoutInternal(list(token -> ask(
                "listScopes",
                Pb.ScopesRequest.newBuilder().setContinuationToken(token).build(),
                Pb.ScopesResponse.parser(),
                reply -> new Page(reply.getScopesList(), reply.getContinuationToken()))));
    }

    /** Returns the sorted names of the scope's streams that the user may read. */
    public List<String> list(String scope) {
        return withoutInternal(listAll(scope));
    }

    List<String> listAll(String scope) {
        Pb.StreamsInScopeRequest.Builder request =
                Pb.StreamsInScopeRequest.newBuilder().setScope(Messages.scope(scope));
        return list(token -> ask(
                "listStreamsInScope",
                request.setContinuationToken(token).build(),
                Pb.StreamsInScopeResponse.parser(),
                reply -> {
                    Messages.succeeded(reply.getStatus(), "list the streams of " + scope, "");
                    return new Page(
                            reply.getStreamsList().stream()
                                    .map(Pb.StreamInfo::getStream)
                                    .toList(),
                            reply.getContinuationToken());
                }));
    }

    /**
     * Creates a stream in an existing scope. Returns false if it exists already, with whatever configuration. True
     * means that this call created it. Only Pravega can answer false for this
     * call's own stream, after a lost reply.
     */
    public boolean create(StreamName stream, StreamConfig config) {
        StreamName.checkForUser("stream", stream.stream());
        return change(
                "createStream",
                Messages.config(Pb.StreamConfig.getDefaultInstance(), stream, config).toBuilder()
                        .setCreateId(Messages.createId())
                        .build(),
                Pb.CreateStreamStatus.parser(),
                reply -> Messages.succeeded(reply.getStatus(), "create stream " + stream, ""));
    }

    /**
     * Like {@link StreamName#parse}, but also takes a topic's own name, such as {@code kafka/web_orders}. Only a name
     * with an underscore costs a call, and throws INVALID_ARGUMENT unless a topic has exactly that name.
     */
    public StreamName resolve(String name) {
        int begin = name.indexOf('/') + 1;
        String topic = name.substring(begin);
        StreamName stream = StreamName.parse(name.substring(0, begin) + topic.replace('_', '.'));
        if (stream.stream().equals(topic)) return stream;
        try {
            Pb.StreamConfig config = core.loop.await(() -> core.calls.config(stream));
            if (config.getTopicName().equals(topic)) return stream;
        } catch (MillraceException failure) {
            if (failure.code() != Code.NOT_FOUND) throw failure;
        }
        throw MillraceException.invalid("only a topic's name may have _, and no topic has the name '" + name + "'");
    }

    /** Returns the stream's policies. */
    public StreamConfig config(StreamName stream) {
        return Messages.config(core.loop.await(() -> core.calls.config(stream)));
    }

    /** Returns how a topic divides its keys. Throws NOT_FOUND if the stream is not a topic. */
    public Partitions partitions(StreamName topic) {
        TopicCalls.Topic reply = core.loop.await(() -> core.calls.describeTopic(topic, false));
        return new Partitions(
                reply.getPartitionsList().stream()
                        .map(one -> new KeyRange(one.getLow(), one.getHigh()))
                        .toList(),
                reply.getKafkaHash());
    }

    /**
     * Replaces the stream's policies. Its tags and other settings stay. The segments change only with the minimum or
     * the kind of scaling: to at least the minimum, and with manual scaling to exactly that number.
     */
    public void update(StreamName stream, StreamConfig config) {
        change(stream, present -> config);
    }

    /**
     * Like {@link #update}, but keeps whatever {@code edit} leaves alone, even if others update it at the same time.
     * It calls {@code edit} again whenever another update has come first.
     */
    public void change(StreamName stream, UnaryOperator<StreamConfig> edit) {
        Pb.StreamConfig present = core.loop.await(() -> core.calls.config(stream));
        for (int attempt = 1; ; attempt++) {
            Pb.StreamConfig expected = present;
            Pb.StreamConfig wanted = Messages.config(expected, stream, edit.apply(Messages.config(expected)));
            try {
                change(
                        "updateStream",
                        wanted.toBuilder()
                                .setExpectedConfig(expected.toByteString())
                                .build(),
                        Pb.UpdateStreamStatus.parser(),
                        reply -> Messages.succeeded(
                                reply.getStatus(), "update stream " + stream, "another update is in progress"));
                return;
            } catch (MillraceException refusal) {
                if (refusal.code() != Code.FAILED_PRECONDITION || attempt == UPDATE_ATTEMPTS) throw refusal;
                present = core.loop.await(() -> core.calls.config(stream));
                if (present.equals(expected)) throw refusal;
            }
        }
    }

    /** Replaces current segments with new ones that cover exactly the same keys, and waits until that is done. */
    public void scale(StreamName stream, Collection<SegmentId> seal, Collection<KeyRange> ranges) {
        if (seal.isEmpty() || ranges.isEmpty()) {
            throw MillraceException.invalid("a scale needs segments to seal, and ranges to replace them");
        }
        Pb.ScaleRequest.Builder request = Pb.ScaleRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setScaleTimestamp(System.currentTimeMillis());
        seal.forEach(id -> request.addSealedSegments(id.value()));
        ranges.forEach(range -> request.addNewKeyRanges(
                Pb.ScaleRequest.KeyRangeEntry.newBuilder().setStart(range.low()).setEnd(range.high())));
        int epoch = change("scale", request.build(), Pb.ScaleResponse.parser(), reply -> {
            Messages.succeeded(
                    reply.getStatus(),
                    "scale stream " + stream,
                    reply.getStatus() == Pb.ScaleResponse.ScaleStreamStatus.FAILURE
                            ? "the ranges do not cover exactly the keys of the segments, the stream is sealed, or"
                                    + " another scale is in progress"
                            : "a segment is not current, or fewer segments than the stream's minimum would be left");
            return reply.getEpoch();
        });
        MessageLite check = Pb.ScaleStatusRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setEpoch(epoch)
                .build();
        try {
            if (!core.loop.poll(
                    SCALE_TIME,
                    () -> ask(
                            "checkScale",
                            check,
                            Pb.ScaleStatusResponse.parser(),
                            reply -> reply.getStatus() != Pb.ScaleStatusResponse.ScaleStatus.IN_PROGRESS
                                    && Messages.succeeded(reply.getStatus(), "follow it", "")))) {
                throw new MillraceException(Code.UNAVAILABLE, "it is not done after 2 minutes");
            }
        } catch (MillraceException failure) {
            throw failure.during("the scale of stream " + stream + " has begun").withEffect(true);
        }
    }

    /** Deletes all events before the position. A topic may keep some of them, as its head then shows. */
    public void truncate(Position position) {
        StreamName stream = position.stream();
        // A cut inside an event would make the stream unreadable, so cutOf() checks it.
        MessageLite cut = Pb.StreamCut.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .putAllCut(new Positions(core).cutOf(stream, position))
                .build();
        change(
                "truncateStream",
                cut,
                Pb.UpdateStreamStatus.parser(),
                reply -> Messages.succeeded(
                        reply.getStatus(),
                        "truncate stream " + stream,
                        "the position lies before its head or is invalid, or another truncation is in progress"));
    }

    /** Makes the stream refuse further events. Repeating the call is safe. */
    public void seal(StreamName stream) {
        change(
                "sealStream",
                Messages.stream(stream),
                Pb.UpdateStreamStatus.parser(),
                reply -> Messages.succeeded(reply.getStatus(), "seal stream " + stream, ""));
    }

    /** Deletes a sealed stream. */
    public void delete(StreamName stream) {
        change(
                "deleteStream",
                Messages.stream(stream),
                Pb.DeleteStreamStatus.parser(),
                reply -> Messages.succeeded(reply.getStatus(), "delete stream " + stream, ""));
    }

    /** Returns the position before the oldest event. */
    public Position head(StreamName stream) {
        int history = new Positions(core).histories(stream).current();
        return core.loop
                .await(() -> core.calls.positionAt(stream, 0))
                .in(history)
                .withStarts(PartitionStarts.find(core, stream));
    }

    /**
     * Returns a position before every event that was stored at or after this time. It may lie a few seconds earlier.
     */
    public Position positionAt(StreamName stream, Instant time) {
        long millis = time.isAfter(FAR_FUTURE)
                ? FAR_FUTURE.toEpochMilli()
                : time.getEpochSecond() < 1 ? 1 : time.toEpochMilli();
        Positions positions = new Positions(core);
        int history = positions.histories(stream).current();
        Position found = core.loop.await(() -> core.calls.positionAt(stream, millis));
        return positions.completeStored(found.in(history), Map.of()).withStarts(PartitionStarts.find(core, stream));
    }

    /** Returns a position behind every event that was acknowledged before this call. */
    public Position tail(StreamName stream) {
        Positions positions = new Positions(core);
        int history = positions.histories(stream).current();
        Map<SegmentId, Long> offsets = new HashMap<>();
        // During a scale, writers use the successors of a sealed segment before the controller lists them as current.
        // So the first such list misses events, but any later epoch has them.
        Set<SegmentId> replaced = new HashSet<>();
        boolean found = core.loop.poll(core.options.connectTimeout, () -> {
            List<SegmentId> ids = newestSegments(stream);
            if (ids.stream().anyMatch(replaced::contains)) return false;
            List<Optional<Wire.Info>> infos = core.loop.awaitEach(ids, id -> positions.info(stream, id));
            if (infos.contains(Optional.<Wire.Info>empty())) return false;
            Optional<SegmentId> sealed = IntStream.range(0, ids.size())
                    .filter(i -> infos.get(i).get().sealed())
                    .mapToObj(ids::get)
                    .findFirst();
            if (replaced.isEmpty()
                    && sealed.isPresent()
                    && !segments.successors(stream, sealed.get()).isEmpty()) {
                replaced.add(sealed.get());
                return false;
            }
            for (int i = 0; i < ids.size(); ++i) {
                offsets.put(ids.get(i), infos.get(i).get().length());
            }
            return true;
        });
        if (found) return new Position(stream, offsets, history);
        throw new MillraceException(
                Code.UNAVAILABLE,
                "cannot find the tail of stream " + stream + ": a scale or a deletion has not finished");
    }

    private List<SegmentId> newestSegments(StreamName stream) {
        List<SegmentId> current =
                segments.current(stream).stream().map(Segment::id).toList();
        if (!current.isEmpty()) return current;
        // A sealed stream lists no segments. A future time leads to its last ones, or close to them.
        Position late = core.loop.await(() -> core.calls.positionAt(stream, FAR_FUTURE.toEpochMilli()));
        List<SegmentId> level = List.copyOf(late.offsets().keySet());
        Set<SegmentId> seen = new HashSet<>(level);
        List<SegmentId> last = new ArrayList<>();
        while (!level.isEmpty()) {
            List<List<Successor>> next =
                    core.loop.awaitEach(level, id -> core.calls.successors(stream, id, controllers.normally));
            for (int i = 0; i < level.size(); ++i) {
                if (next.get(i).isEmpty()) last.add(level.get(i));
            }
            level = next.stream()
                    .flatMap(List::stream)
                    .map(successor -> successor.segment().id())
                    .filter(seen::add)
                    .toList();
        }
        return last;
    }

    private static List<String> withoutInternal(List<String> names) {
        return names.stream().filter(name -> !name.startsWith("_")).toList();
    }

    private static List<String> list(Function<Pb.ContinuationToken, Page> pageAt) {
        List<String> names = new ArrayList<>();
        for (Page page = pageAt.apply(Pb.ContinuationToken.getDefaultInstance());
                !page.names.isEmpty();
                page = pageAt.apply(page.next)) {
            names.addAll(page.names);
            if (names.size() > NAMES_MAX) {
                throw new MillraceException(Code.PROTOCOL, "the controller's list does not end");
            }
        }
        return names.stream().sorted().toList();
    }

    private <R, T> T ask(String method, MessageLite request, Parser<R> parser, Function<R, T> judge) {
        return core.loop.await(() -> controllers.call(method, request, parser, controllers.normally, judge));
    }

    private <R, T> T change(String method, MessageLite request, Parser<R> parser, Function<R, T> judge) {
        return core.loop.await(() -> controllers.call(method, request, parser, controllers.forWorkflow, judge));
    }
}
