// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.UUID;
import org.apache.flink.api.connector.sink2.Committer;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Commits the transactions of completed checkpoints. It never defers one, because a later transaction would then
 * overtake it.
 */
final class TransactionCommitter implements Committer<TransactionCommitter.Prepared> {
    private static final Logger LOG = LoggerFactory.getLogger(TransactionCommitter.class);
    private static final Duration VISIBLE_WITHIN = Duration.ofSeconds(20);

    /** A transaction whose events are all durable. */
    record Prepared(String stream, UUID id, long events, long size) {}

    private final Settings settings;
    private @Nullable MillraceClient client;
    private @Nullable Transaction last;

    TransactionCommitter(Settings settings) {
        this.settings = settings;
    }

    @Override
    public void commit(Collection<CommitRequest<Prepared>> requests) throws IOException, InterruptedException {
        for (CommitRequest<Prepared> request : requests) {
            if (client == null) client = settings.connect();
            try {
                last = Outages.outlast(() -> commit(request.getCommittable()));
            } catch (MillraceException failure) {
                request.signalFailedWithKnownReason(excuse(request.getCommittable(), failure));
            }
        }
    }

    private Transaction commit(Prepared prepared) {
        StreamName stream = StreamName.parse(prepared.stream);
        try (Transaction resumed = settings.leased(lease -> client.resumeTransaction(stream, prepared.id, lease))) {
            resumed.commit(prepared.size);
            return resumed;
        }
    }

    /** Throws, unless the user has chosen to go on after this failure. */
    private IOException excuse(Prepared prepared, MillraceException failure) throws IOException {
        boolean unknown = failure.code() == MillraceException.Code.NOT_FOUND;
        if (!unknown && failure.code() != MillraceException.Code.FAILED_PRECONDITION) throw failure;
        String lease = "The lease is " + settings.lease().toSeconds() + " s ('" + MillraceOptions.LEASE.key() + "'). ";
        String advice = unknown
                ? "If they were committed, as after a stop with a savepoint, set 'sink.lost-transaction' to"
                        + " 'skip-unknown'"
                : "To go on without them, set 'sink.lost-transaction' to 'skip'";
        IOException loss = new IOException(
                "cannot commit " + prepared.events + " events of a checkpoint to stream " + prepared.stream + ": "
                        + failure.getMessage() + ". " + lease + advice,
                failure);
        MillraceOptions.LostTransaction choice = settings.get(MillraceOptions.LOST_TRANSACTION);
        if (choice == MillraceOptions.LostTransaction.FAIL) throw loss;
        if (choice == MillraceOptions.LostTransaction.SKIP_UNKNOWN && !unknown) throw loss;
        LOG.error("Going on without a transaction", loss);
        return loss;
    }

    /** A query that follows a finished job must see its events. */
    @Override
    public void close() {
        if (last != null) Outages.tidyUp(() -> last.awaitVisible(VISIBLE_WITHIN));
        if (client != null) client.close();
    }
}
