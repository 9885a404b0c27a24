// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Batches;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/**
 * Begins and commits a stream's transactions. Those that are due together share a call, and a call names the stream's
 * segments only if they have changed. A server without these calls gets those of Pravega's protocol. Only the client's
 * thread uses it.
 */
final class TransactionBatches {
    /** The server's limit. */
    private static final int PER_CALL = 64;

    record Key(StreamName stream, Duration lease, long tag) {}

    record Begun(UUID id, List<Segment> parents) {}

    private record Commit(UUID id, long size) {}

    private final Controllers controllers;
    private final Key key;
    private final TransactionCalls calls;
    private final Batcher<Key, Begun> begins;
    private final Batcher<Commit, Optional<MillraceException>> commits;
    private Begun last = new Begun(new UUID(0, 0), List.of());
    /** Pravega lacks the calls. */
    private boolean isOffered = true;

    private TransactionBatches(Core core, Key key) {
        this.key = key;
        controllers = core.controllers;
        calls = new TransactionCalls(core, key.stream());
        begins = new Batcher<>(core.loop, PER_CALL, items -> beginAll(items.size()));
        commits = new Batcher<>(core.loop, PER_CALL, this::commitAll);
    }

    static TransactionBatches of(Core core, StreamName stream, Duration lease, long tag) {
        return core.transactions.computeIfAbsent(new Key(stream, lease, tag), key -> new TransactionBatches(core, key));
    }

    CompletableFuture<Begun> begin() {
        if (!isOffered) return beginAlone();
        return begins.add(key).exceptionallyCompose(failure -> {
            MillraceException error = MillraceException.of(failure);
            // The protocol's call finds out whether a refusal means a sealed stream.
            if (notesAbsence(error) || error.code() == Code.FAILED_PRECONDITION) return beginAlone();
            throw error;
        });
    }

    CompletableFuture<Boolean> commit(UUID id, long size) {
        if (!isOffered) return calls.decide("commitTransaction", id);
        CompletableFuture<Boolean> accepted = commits.add(new Commit(id, size)).thenApply(refusal -> {
            if (refusal.isPresent()) throw refusal.get();
            return true;
        });
        return accepted.exceptionallyCompose(failure -> {
            MillraceException first = MillraceException.of(failure);
            if (!notesAbsence(first)) throw first;
            return calls.decide("commitTransaction", id).exceptionally(second -> {
                MillraceException error = MillraceException.of(second);
                throw error.withEffect(error.mayHaveTakenEffect() || first.mayHaveTakenEffect());
            });
        });
    }

    private CompletableFuture<Begun> beginAlone() {
        return calls.create(key.lease())
                .thenApply(created -> new Begun(
                        new UUID(
                                created.getTxnId().getHighBits(),
                                created.getTxnId().getLowBits()),
                        Messages.epoch(created.getActiveSegmentsList())));
    }

    private CompletableFuture<List<Begun>> beginAll(int count) {
        Begun known = last;
        Batches.BeginTransactionsRequest.Builder request = Batches.BeginTransactionsRequest.newBuilder()
                .setScope(key.stream().scope())
                .setStream(key.stream().stream())
                .setLeaseMs(key.lease().toMillis())
                .setTag(key.tag())
                .setCount(count);
        if (!known.parents().isEmpty()) request.setKnown(known.id().getMostSignificantBits());
        return controllers.call(
                "/millrace.Cluster/beginTransactions",
                request.build(),
                Batches.BeginTransactionsReply.parser(),
                controllers.normally,
                reply -> {
                    boolean isKnown = request.hasKnown() && request.getKnown() == reply.getHigh();
                    List<Segment> parents = isKnown ? known.parents() : parents(reply);
                    last = new Begun(new UUID(reply.getHigh(), 0), parents);
                    return reply.getLowList().stream()
                            .map(low -> new Begun(new UUID(reply.getHigh(), low), parents))
                            .toList();
                });
    }

    private static List<Segment> parents(Batches.BeginTransactionsReply reply) {
        return Messages.tiling(reply.getParentsList().stream()
                .map(one -> new Segment(new SegmentId(one.getSegment()), new KeyRange(one.getLow(), one.getHigh())))
                .toList());
    }

    /** Returns each transaction's refusal, if any. */
    private CompletableFuture<List<Optional<MillraceException>>> commitAll(List<Commit> due) {
        List<UUID> ids = due.stream().map(Commit::id).toList();
        MessageLite request = Batches.CommitTransactionsRequest.newBuilder()
                .setScope(key.stream().scope())
                .setStream(key.stream().stream())
                .addAllHigh(ids.stream().map(UUID::getMostSignificantBits).toList())
                .addAllLow(ids.stream().map(UUID::getLeastSignificantBits).toList())
                .addAllSizes(due.stream().map(Commit::size).toList())
                .build();
        List<Boolean> verdicts = new ArrayList<>();
        // The call adds to an error whether an unanswered attempt may have taken effect.
        CompletableFuture<Boolean> all = controllers.call(
                "/millrace.Cluster/commitTransactions",
                request,
                Batches.Verdicts.parser(),
                controllers.forDecision,
                reply -> {
                    verdicts.addAll(reply.getAcceptedList());
                    if (!verdicts.contains(false)) return true;
                    throw new MillraceException(Code.FAILED_PRECONDITION, "the controller refused the commit");
                });
        return all.handle((accepted, failure) -> {
            Optional<MillraceException> error = Optional.ofNullable(failure).map(MillraceException::of);
            if (error.isPresent() && verdicts.isEmpty()) throw error.get();
            return verdicts.stream()
                    .map(verdict -> error.filter(refusal -> !verdict))
                    .toList();
        });
    }

    private boolean notesAbsence(MillraceException error) {
        if (error.code() != Code.UNSUPPORTED) return false;
        isOffered = false;
        return true;
    }
}
