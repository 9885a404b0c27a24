// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.MessageLite;
import com.google.protobuf.Parser;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Marks;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** The controller's calls for bookmarks (docs/formats/bookmarks.md). All are safe to repeat, and block. Any thread. */
final class BookmarkCalls {
    private final Core core;

    BookmarkCalls(Core core) {
        this.core = core;
    }

    static Marks.BookmarkRequest.Builder request(String scope, String name) {
        return Marks.BookmarkRequest.newBuilder().setScope(scope).setName(name);
    }

    static boolean isOk(Marks.BookmarkReply reply) {
        return reply.getOutcome() == Marks.BookmarkReply.Outcome.OK;
    }

    static List<Position> positions(List<Marks.BookmarkPosition> messages) {
        return messages.stream().map(BookmarkCalls::position).toList();
    }

    /** A client that does not know the field "history" may omit finished segments. */
    List<Position> completePositions(List<Marks.BookmarkPosition> messages) {
        List<Position> all = new ArrayList<>();
        for (Marks.BookmarkPosition one : messages) {
            all.add(one.hasHistory() ? position(one) : new Positions(core).completeStored(position(one), Map.of()));
        }
        return List.copyOf(all);
    }

    /** Flushes the transactions, which take no more events, and returns the request that commits them. */
    static Marks.BookmarkRequest prepare(
            Marks.BookmarkRequest.Builder request, List<Transaction> transactions, Collection<Position> positions) {
        for (Position position : positions) {
            request.addPositions(Marks.BookmarkPosition.newBuilder()
                    .setScope(position.stream().scope())
                    .setStream(position.stream().stream())
                    .setHistory(position.history())
                    .addAllPartitionStarts(position.partitionStarts())
                    .addAllSegments(position.offsets().keySet().stream()
                            .map(SegmentId::value)
                            .toList())
                    .addAllOffsets(position.offsets().values()));
        }
        for (Transaction transaction : transactions) {
            try {
                transaction.finishWriting();
            } catch (MillraceException failure) {
                throw failure.during("cannot flush transaction " + transaction.id())
                        .withEffect(false);
            }
            request.addTransactions(Marks.BookmarkTransaction.newBuilder()
                    .setScope(transaction.stream().scope())
                    .setStream(transaction.stream().stream())
                    .setSize(transaction.size())
                    .setHigh(transaction.id().getMostSignificantBits())
                    .setLow(transaction.id().getLeastSignificantBits()));
        }
        return request.build();
    }

    /** Ends the transactions' objects as the reply to their commit says. Throws for a refusal. */
    static void conclude(Marks.BookmarkReply reply, List<Transaction> transactions, String what) {
        for (Transaction transaction : transactions) {
            if (isOk(reply)) transaction.noteCommitted();
            transaction.close();
        }
        if (!isOk(reply)) throw refusal(reply, what);
    }

    static MillraceException refusal(Marks.BookmarkReply reply, String what) {
        return new MillraceException(Code.FAILED_PRECONDITION, what + ": " + MillraceException.shown(reply.getReason()))
                .withEffect(reply.getMaybeDecided());
    }

    Marks.BookmarkReply open(Marks.BookmarkRequest.Builder request) {
        return decide(
                "openBookmark",
                request.setRequest(UUID.randomUUID().getLeastSignificantBits()).build());
    }

    Marks.BookmarkReply decide(String method, Marks.BookmarkRequest request) {
        return call(method, request, Marks.BookmarkReply.parser(), core.controllers.forDecision);
    }

    <R> R call(String method, MessageLite request, Parser<R> parser, Controllers.Patience patience) {
        try {
            return core.loop.await(() ->
                    core.controllers.call("/millrace.Cluster/" + method, request, parser, patience, reply -> reply));
        } catch (MillraceException failure) {
            if (failure.code() != Code.UNSUPPORTED) throw failure;
            throw failure.during("bookmarks need a newer server");
        }
    }

    private static Position position(Marks.BookmarkPosition message) {
        if (message.getSegmentsCount() != message.getOffsetsCount()) throw Wire.malformed("a malformed position");
        Map<SegmentId, Long> offsets = new HashMap<>();
        for (int i = 0; i < message.getSegmentsCount(); ++i) {
            offsets.put(new SegmentId(message.getSegments(i)), message.getOffsets(i));
        }
        return new Position(
                new StreamName(message.getScope(), message.getStream()),
                offsets,
                message.getHistory(),
                message.getPartitionStartsList());
    }
}
