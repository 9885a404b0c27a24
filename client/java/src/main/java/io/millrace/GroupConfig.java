// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * What a reader group reads.
 *
 * @param sources the streams, which may belong to other scopes than the group
 * @param checkpointInterval the time between automatic checkpoints; zero disables them
 * @param subscription whether the streams' retention waits for the group
 */
public record GroupConfig(List<Source> sources, Duration checkpointInterval, Subscription subscription) {
    /**
     * One stream of a group.
     *
     * @param stream the stream
     * @param from where the group starts; null for the head
     * @param until where the group stops; null for the end of the sealed stream
     */
    public record Source(
            StreamName stream,
            @Nullable Position from,
            @Nullable Position until) {
        /** Checks that the positions belong to the stream. */
        public Source {
            if (from != null && !from.stream().equals(stream)
                    || until != null && !until.stream().equals(stream)) {
                throw MillraceException.invalid("a position does not belong to stream " + stream);
            }
        }
    }

    /** A retention policy keeps the events that a subscriber has not released, up to its upper bound. */
    public enum Subscription {
        /** Retention ignores the group. */
        NONE,
        /** The application calls {@link Groups#release}. */
        MANUAL_RELEASE,
        /** Each checkpoint releases the events before it. */
        RELEASE_AT_CHECKPOINT
    }

    /** Copies the list, which must name at least one stream, and none twice. */
    public GroupConfig {
        sources = List.copyOf(sources);
        if (sources.isEmpty() || sources.stream().map(Source::stream).distinct().count() < sources.size()) {
            throw MillraceException.invalid("a reader group needs at least one stream, and names none twice");
        }
        if (checkpointInterval.isNegative()) throw MillraceException.invalid("checkpointInterval is negative");
    }

    /** Returns a configuration that starts at the heads, takes a checkpoint every 30 s, and does not subscribe. */
    public static GroupConfig of(StreamName... streams) {
        return new GroupConfig(
                Stream.of(streams).map(stream -> new Source(stream, null, null)).toList(),
                Duration.ofSeconds(30),
                Subscription.NONE);
    }

    /** Returns a copy that starts the position's stream there. */
    public GroupConfig from(Position start) {
        return change(start.stream(), old -> new Source(old.stream, start, old.until));
    }

    /** Returns a copy that stops the position's stream there. */
    public GroupConfig until(Position end) {
        return change(end.stream(), old -> new Source(old.stream, old.from, end));
    }

    /** Returns a copy with another time between automatic checkpoints. */
    public GroupConfig checkpointEvery(Duration interval) {
        return new GroupConfig(sources, interval, subscription);
    }

    /** Returns a copy with another subscription. */
    public GroupConfig with(Subscription kind) {
        return new GroupConfig(sources, checkpointInterval, kind);
    }

    private GroupConfig change(StreamName stream, UnaryOperator<Source> how) {
        if (sources.stream().noneMatch(one -> one.stream.equals(stream))) {
            throw MillraceException.invalid("the group does not read stream " + stream);
        }
        return new GroupConfig(
                sources.stream()
                        .map(one -> one.stream.equals(stream) ? how.apply(one) : one)
                        .toList(),
                checkpointInterval,
                subscription);
    }
}
