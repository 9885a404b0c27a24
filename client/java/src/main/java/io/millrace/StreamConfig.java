// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.time.Duration;

/**
 * A stream's policies.
 *
 * @param minSegments the initial number of segments, and the least that scaling keeps: 1 to 10,000
 * @param scaling when the server splits and merges segments
 * @param retention how much of the stream the server keeps
 */
public record StreamConfig(int minSegments, Scaling scaling, Retention retention) {
    /** Checks the number of segments. */
    public StreamConfig {
        if (minSegments < 1 || minSegments > 10_000) {
            throw MillraceException.invalid("a stream has 1 to 10,000 segments, not " + minSegments);
        }
    }

    /** Returns a configuration that scales only on request, and keeps all events. */
    public static StreamConfig of(int segments) {
        return new StreamConfig(segments, Scaling.MANUAL, Retention.EVERYTHING);
    }

    /** Returns a copy with another scaling policy. */
    public StreamConfig with(Scaling policy) {
        return new StreamConfig(minSegments, policy, retention);
    }

    /** Returns a copy with another retention policy. */
    public StreamConfig with(Retention policy) {
        return new StreamConfig(minSegments, scaling, policy);
    }

    /**
     * The server splits a segment whose load exceeds the target, and merges neighbours that stay well below it.
     *
     * @param by the unit of the target
     * @param targetRate the load of one segment in a second
     * @param splitMax the most parts of one split, on a server that runs with {@code --scaling slow}
     */
    public record Scaling(By by, int targetRate, int splitMax) {
        /** Only {@link Streams#scale} changes the segments. */
        public static final Scaling MANUAL = new Scaling(By.HAND, 0, 0);

        /** The unit of a target rate. */
        public enum By {
            HAND,
            KIBIBYTES,
            EVENTS
        }

        /** Checks the numbers. */
        public Scaling {
            if (by != By.HAND && (targetRate < 1 || splitMax < 1)) {
                throw MillraceException.invalid("a scaling policy's targetRate and splitMax must be at least 1");
            }
        }

        /** Aims at this many events a second in each segment. */
        public static Scaling byEvents(int perSecond) {
            return new Scaling(By.EVENTS, perSecond, 2);
        }

        /** Aims at this many KiB a second in each segment. */
        public static Scaling byKibibytes(int perSecond) {
            return new Scaling(By.KIBIBYTES, perSecond, 2);
        }
    }

    /**
     * The server deletes the oldest events periodically.
     *
     * @param by the unit of both bounds
     * @param least the server keeps at least this much; 0 for no bound
     * @param most the server keeps at most this much, even for a subscribed reader group; 0 for no bound
     */
    public record Retention(By by, long least, long most) {
        /** The server deletes nothing. */
        public static final Retention EVERYTHING = new Retention(By.NOTHING, 0, 0);

        /** The unit of a retention bound. */
        public enum By {
            NOTHING,
            MILLISECONDS,
            BYTES
        }

        /** Checks the bounds. */
        public Retention {
            if (least < 0 || most != 0 && most < least) {
                throw MillraceException.invalid("retention cannot keep at least " + least + " and at most " + most);
            }
        }

        /** Keeps events for at least this long. */
        public static Retention byAge(Duration least) {
            return new Retention(By.MILLISECONDS, least.toMillis(), 0);
        }

        /** Keeps at least this many bytes. */
        public static Retention bySize(long least) {
            return new Retention(By.BYTES, least, 0);
        }
    }
}
