// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.StreamName;
import java.util.List;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.stream.IntStream;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The state of a sink's subtask, with which a restored job finds the transactions that no checkpoint holds.
 *
 * @param tag that of the subtask's transactions
 * @param prepared the last of them that belongs to this checkpoint or an earlier one
 */
record Attempt(String stream, long tag, @Nullable UUID prepared) {
    private static final Logger LOG = LoggerFactory.getLogger(Attempt.class);
    /** An attempt that fails before its first barrier leaves its predecessors to the next one. */
    private static final int UNRESTORED_MAX = 8;

    /**
     * The attempts of a subtask that restore the same checkpoint share a tag, because they may fail before a checkpoint
     * records it. The restored checkpoint itself cannot hold a transaction with that tag.
     */
    static Attempt begin(StreamName stream, WriterInitContext context) {
        OptionalLong restored = context.getRestoredCheckpointId();
        return of(
                stream,
                context,
                restored.isPresent()
                        ? "checkpoint " + restored.getAsLong()
                        : "attempt " + context.getTaskInfo().getAttemptNumber());
    }

    /** Returns the last attempts before this one that had no checkpoint to restore either. */
    static List<Attempt> unrestoredBefore(StreamName stream, WriterInitContext context) {
        int number = context.getRestoredCheckpointId().isPresent()
                ? 0
                : context.getTaskInfo().getAttemptNumber();
        return IntStream.range(Math.max(0, number - UNRESTORED_MAX), number)
                .mapToObj(earlier -> of(stream, context, "attempt " + earlier))
                .toList();
    }

    private static Attempt of(StreamName stream, WriterInitContext context, String start) {
        String name = Operators.nameOf(context.metricGroup()) + "/"
                + context.getTaskInfo().getIndexOfThisSubtask() + "/" + start;
        // The low half of a UUID is never 0.
        long tag = UUID.nameUUIDFromBytes(name.getBytes(UTF_8)).getLeastSignificantBits();
        return new Attempt(stream.toString(), tag, null);
    }

    Attempt after(UUID transaction) {
        return new Attempt(stream, tag, transaction);
    }

    /** A failure loses nothing, because the leases end these transactions too. */
    void abortLaterTransactions(MillraceClient client) {
        try {
            int count = client.abortTransactions(StreamName.parse(stream), tag, prepared);
            if (count > 0) LOG.info("Aborted {} transactions that the job had left open on {}", count, stream);
        } catch (MillraceException failure) {
            LOG.info("Any transactions that the job has left on {} stay open: {}", stream, failure.getMessage());
        }
    }
}
