// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Stores one event that is too large for an append. The event goes in pieces into a transient segment, which the store
 * merges into the target. The merge also advances a counter of the target, conditionally. So a repeated merge fails,
 * and the counter shows whether a merge without a reply took effect.
 */
final class LargeEvent {
    private static final int PIECE_BYTES = 4 << 20;

    enum Outcome {
        STORED,
        /** The target is sealed or deleted, and does not have the event. */
        REFUSED,
        GONE_IN_DOUBT
    }

    private final Core core;
    private final Locations.Key key;
    private final Tokens.Need need;
    private final Retry retry;
    private final Block block;
    private final String target;
    private final UUID counter;
    private final long number;
    private @Nullable Link link;
    private boolean inDoubt;
    private boolean cancelled;

    /** {@code number} counts the large events of this writer in the target, from 1. */
    LargeEvent(Core core, Locations.Key key, Retry retry, Block block, String target, UUID writer, long number) {
        this.core = core;
        this.key = key;
        this.retry = retry;
        this.block = block;
        this.target = target;
        this.number = number;
        need = new Tokens.Need(key.stream(), true);
        // The attribute with the writer's own id holds its last event number.
        counter = new UUID(writer.getMostSignificantBits(), writer.getLeastSignificantBits() ^ 1);
    }

    /** Each attempt has its own connection, whose end makes the store delete the transient segment. */
    CompletableFuture<Outcome> attempt(Endpoint store) {
        if (cancelled) throw Loop.closedError();
        Link own = new Link(core, store);
        link = own;
        return isStored(own)
                .thenCompose(
                        stored -> stored ? CompletableFuture.completedFuture(Outcome.STORED) : new Upload(own).run())
                .exceptionally(failure -> {
                    if (MillraceException.of(failure).code() != Code.NOT_FOUND) throw MillraceException.of(failure);
                    return inDoubt ? Outcome.GONE_IN_DOUBT : Outcome.REFUSED;
                })
                .whenComplete((outcome, failure) -> own.shut(Loop.closedError()));
    }

    boolean hasBegun() {
        return link != null;
    }

    Block cancel() {
        cancelled = true;
        // The attempt's failure must not reach the segment's writer in the middle of this call.
        Link last = link;
        if (last != null) core.loop.execute(() -> last.shut(Loop.closedError()));
        return block;
    }

    private CompletableFuture<Boolean> isStored(Link on) {
        return core.tokens
                .get(need, on.store)
                .thenCompose(token -> call(on, Wire.attribute(target, counter), token, Wire.Attribute.class))
                .thenApply(reply -> {
                    if (Math.max(reply.value(), 0) >= number - 1) return reply.value() >= number;
                    throw new MillraceException(
                            Code.TRUNCATED,
                            "the segment has lost acknowledged events: the server was restored from an older copy");
                });
    }

    private <R extends Wire.Reply> CompletableFuture<R> call(
            Link on, Wire.Request request, Tokens.Token token, Class<R> type) {
        if (cancelled) throw Loop.closedError();
        StoreCalls.Wait wait = type == Wire.Attribute.class ? StoreCalls.Wait.BRIEFLY : StoreCalls.Wait.FOR_ROOM;
        return new StoreCalls.Exchange(core, on, key, retry, wait)
                .send(request, need, token)
                .thenApply(reply -> StoreCalls.expect(type, reply, on.store));
    }

    private final class Upload {
        private final UUID uploader = UUID.randomUUID();
        private final Link on;
        private Tokens.@Nullable Token setUpWith;

        Upload(Link on) {
            this.on = on;
        }

        CompletableFuture<Outcome> run() {
            return core.tokens
                    .get(need, on.store)
                    .thenCompose(token -> call(on, Wire.createTransient(uploader, target), token, Wire.Created.class))
                    .thenCompose(created -> sendFrom(created.segment(), 0))
                    .thenApply(merged -> Outcome.STORED)
                    .exceptionallyCompose(failure -> {
                        Code code = MillraceException.of(failure).code();
                        // The reply does not say which segment is missing. The next attempt checks the target.
                        if (code == Code.NOT_FOUND) throw on.error("lost a segment during the upload of a large event");
                        if (code != Code.SEALED) throw MillraceException.of(failure);
                        // An earlier merge may have arrived just before the seal. The counter is final now.
                        return isStored(on).thenApply(stored -> stored ? Outcome.STORED : Outcome.REFUSED);
                    });
        }

        /** Each step takes the current token, because an upload may last longer than one. */
        private CompletableFuture<Wire.Merged> sendFrom(String source, int offset) {
            return core.tokens.get(need, on.store).thenCompose(token -> {
                if (offset == block.bytes) return merge(source, token);
                int length = Math.min(PIECE_BYTES, block.bytes - offset);
                CompletableFuture<?> ready = token == setUpWith
                        ? CompletableFuture.completedFuture(null)
                        : call(on, Wire.setUp(uploader, source), token, Wire.SetUp.class);
                setUpWith = token;
                Wire.Request piece = Wire.appendAt(uploader, offset / PIECE_BYTES, block.data, offset, length);
                return ready.thenCompose(set -> call(on, piece, token, Wire.Appended.class))
                        .thenCompose(appended -> {
                            retry.restartClock();
                            return sendFrom(source, offset + length);
                        });
            });
        }

        private CompletableFuture<Wire.Merged> merge(String source, Tokens.Token token) {
            long expected = number == 1 ? Long.MIN_VALUE : number - 1;
            return call(on, Wire.merge(target, source, counter, expected, number), token, Wire.Merged.class)
                    .whenComplete((merged, failure) -> {
                        Code code = failure == null
                                ? null
                                : MillraceException.of(failure).code();
                        inDoubt |= code != Code.SEALED && code != Code.NOT_FOUND;
                    });
        }
    }
}
