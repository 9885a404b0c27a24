// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;

/**
 * Tells a writer whether its stream is a topic, because any other stream would store a record's frame unread. The
 * question must follow the lookup of the writer's segments: "yes" then holds for these and all their successors.
 */
final class TopicWatch {
    private static final long PAUSE_NANOS = 100_000_000;

    private final Core core;
    private final StreamName stream;
    private final Staging staging;
    /** A stream cannot become a topic while it has an open transaction. */
    private final boolean isFinal;

    private volatile boolean isTopic;
    /** Completes when the writer knows the routing of the segments up to routedUntil. */
    private CompletableFuture<Void> routed = CompletableFuture.completedFuture(null);

    private int routedUntil;

    /** Any thread. */
    TopicWatch(Core core, StreamName stream, Staging staging, TopicKeys keys, boolean isFinal) {
        this.core = core;
        this.stream = stream;
        this.staging = staging;
        this.isFinal = isFinal;
        follow(keys);
    }

    /** Asks for a new writer. */
    static CompletableFuture<TopicKeys> ask(Core core, StreamName stream) {
        long begin = System.nanoTime();
        return settled(
                core,
                stream,
                core.controllers.normally,
                TopicKeys::changing,
                () -> System.nanoTime() - begin > core.controllers.normally.tries());
    }

    private static CompletableFuture<TopicKeys> settled(
            Core core,
            StreamName stream,
            Controllers.Patience patience,
            Predicate<TopicKeys> waits,
            BooleanSupplier givesUp) {
        return core.calls.topic(stream, patience).thenCompose(keys -> {
            if (!waits.test(keys)) return CompletableFuture.completedFuture(keys);
            if (givesUp.getAsBoolean()) {
                throw new MillraceException(
                        MillraceException.Code.UNAVAILABLE,
                        "stream " + stream + " is getting its partitions. Try again");
            }
            return core.loop.pause(PAUSE_NANOS).thenCompose(over -> settled(core, stream, patience, waits, givesUp));
        });
    }

    /** Learns whether these segments take records, and which keys. One answer serves all segments of a scale. */
    CompletableFuture<Void> learnRouting(List<Segment> successors, BooleanSupplier stopped) {
        int epoch = successors.stream().mapToInt(one -> one.id().epoch()).max().orElse(0);
        if (epoch > routedUntil && staging.mayChangeRouting()) {
            routedUntil = epoch;
            Predicate<TopicKeys> waits = keys -> keys.changing() || keys.converts();
            routed = core.segmentRetry(new AtomicBoolean(true))
                    .run(
                            "asking for the partitions of " + stream,
                            stopped,
                            () -> settled(core, stream, core.controllers.briefly, waits, stopped))
                    .thenAccept(this::follow);
        }
        return routed;
    }

    private void follow(TopicKeys keys) {
        if (!keys.isTopic()) return;
        staging.followTopic(keys);
        isTopic = true;
    }

    /** Transactions share the answer for as long as they share a parent, because a new topic has only new segments. */
    static CompletableFuture<TopicKeys> ofTransaction(Core core, StreamName stream, List<Segment> parents) {
        Map<Locations.Key, CompletableFuture<TopicKeys>> known = core.topicParents;
        Locations.Key key = new Locations.Key(stream, parents.get(0).id());
        CompletableFuture<TopicKeys> answer = known.get(key);
        if (answer == null || answer.isCompletedExceptionally()) {
            answer = ask(core, stream);
            known.put(key, answer);
        }
        // The client's close may fail the future that a caller waits for.
        return answer.copy();
    }

    /** Any thread. */
    boolean isTopic() {
        return isTopic;
    }

    /** Any thread. Asks once more before it says no, unless it runs on the client's thread. */
    boolean isTopicNow() {
        if (isTopic || isFinal || core.loop.thread.inEventLoop()) return isTopic;
        try {
            follow(core.loop.await(() -> ask(core, stream)));
        } catch (MillraceException failure) {
            throw failure.withEffect(false);
        }
        return isTopic;
    }
}
