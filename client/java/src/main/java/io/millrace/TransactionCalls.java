// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Batches;
import io.millrace.proto.Pb;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/** The controller's calls for the transactions of one stream. */
final class TransactionCalls {
    private final Core core;
    private final Controllers controllers;
    private final StreamName stream;

    TransactionCalls(Core core, StreamName stream) {
        this.core = core;
        this.stream = stream;
        controllers = core.controllers;
    }

    CompletableFuture<Pb.CreateTxnResponse> create(Duration lease) {
        MessageLite request = Pb.CreateTxnRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setLease(lease.toMillis())
                .build();
        return controllers
                .call("createTransaction", request, Pb.CreateTxnResponse.parser(), controllers.normally, reply -> reply)
                .exceptionallyCompose(failure -> {
                    MillraceException error = MillraceException.of(failure);
                    if (error.code() != Code.FAILED_PRECONDITION) throw error;
                    // The protocol has no status for a sealed stream.
                    return core.calls.current(stream, controllers.normally).thenApply(segments -> {
                        throw segments.isEmpty() ? WriterCore.sealedError(stream) : error;
                    });
                });
    }

    /** Commits or aborts. The smallest time tells the controller that the commit notes none. */
    CompletableFuture<Boolean> decide(String method, UUID id) {
        MessageLite request = request(id).setTimestamp(Long.MIN_VALUE).build();
        return controllers.call(
                method,
                request,
                Pb.TxnStatus.parser(),
                controllers.forDecision,
                reply -> Messages.succeeded(reply.getStatus(), "end transaction " + id, ""));
    }

    CompletableFuture<Transaction.Status> ping(UUID id, Duration lease) {
        MessageLite request = Pb.PingTxnRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setTxnId(request(id).getTxnId())
                .setLease(lease.toMillis())
                .build();
        return controllers.call(
                "pingTransaction",
                request,
                Pb.PingTxnStatus.parser(),
                controllers.briefly,
                reply -> switch (reply.getStatus()) {
                    case OK, MAX_EXECUTION_TIME_EXCEEDED -> Transaction.Status.OPEN;
                    case COMMITTED -> Transaction.Status.COMMITTING;
                    case ABORTED -> Transaction.Status.ABORTING;
                    case UNKNOWN -> throw unknown(id);
                    case LEASE_TOO_LARGE ->
                        throw MillraceException.invalid(
                                "a lease of " + lease + " exceeds the server's transaction-lease-max-seconds");
                    default -> throw new MillraceException(Code.UNAVAILABLE, "the controller cannot renew leases now");
                });
    }

    CompletableFuture<Transaction.Status> status(UUID id) {
        return controllers.call(
                "checkTransactionState",
                request(id).build(),
                Pb.TxnState.parser(),
                controllers.normally,
                reply -> switch (reply.getState()) {
                    case UNKNOWN, UNRECOGNIZED -> throw unknown(id);
                    default -> Transaction.Status.valueOf(reply.getState().name());
                });
    }

    CompletableFuture<List<UUID>> list(long tag, @Nullable UUID after) {
        Batches.ListTransactionsRequest.Builder request = Batches.ListTransactionsRequest.newBuilder()
                .setScope(stream.scope())
                .setStream(stream.stream())
                .setTag(tag);
        if (after != null) {
            request.setAfterHigh(after.getMostSignificantBits()).setAfterLow(after.getLeastSignificantBits());
        }
        return controllers.call(
                "/millrace.Cluster/listTransactions",
                request.build(),
                Batches.ListTransactionsReply.parser(),
                controllers.normally,
                reply -> IntStream.range(0, Math.min(reply.getHighCount(), reply.getLowCount()))
                        .mapToObj(i -> new UUID(reply.getHigh(i), reply.getLow(i)))
                        .toList());
    }

    private Pb.TxnRequest.Builder request(UUID id) {
        return Pb.TxnRequest.newBuilder()
                .setStreamInfo(Messages.stream(stream))
                .setTxnId(Pb.TxnId.newBuilder()
                        .setHighBits(id.getMostSignificantBits())
                        .setLowBits(id.getLeastSignificantBits()));
    }

    private MillraceException unknown(UUID id) {
        return new MillraceException(
                Code.NOT_FOUND,
                "stream " + stream + " has no transaction " + id
                        + ": it belongs to another or a deleted stream, or it ended over a day ago");
    }
}
