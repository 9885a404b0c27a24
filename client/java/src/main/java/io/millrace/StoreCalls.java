// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;

/** Requests with one reply each, sent to whichever store serves the segment. */
final class StoreCalls {
    /** A store that has just started answers only after it has recovered the segment's container. */
    static final int REPLY_SECONDS_MAX = 40;

    /** How long a request may wait for its reply while the store is alive. */
    enum Wait {
        /** The store answers at once. */
        BRIEFLY,
        /** The store may throttle the request. */
        FOR_ROOM,
        /** The store holds a read at the tail, which shows that it works. */
        FOR_EVENTS
    }

    final Links links;
    private final Core core;

    StoreCalls(Core core) {
        this.core = core;
        links = new Links(core);
    }

    /** Returns the reply if it has the expected type, and otherwise throws its error. */
    static <R extends Wire.Reply> R expect(Class<R> type, Wire.Reply reply, Endpoint store) {
        if (type.isInstance(reply)) return type.cast(reply);
        if (reply instanceof Wire.Refusal refusal) throw refusal.toError(store);
        throw Wire.malformed("a reply of the wrong type").during("segment store " + store);
    }

    /** Makes one attempt to learn a segment's bounds. */
    CompletableFuture<Wire.Info> info(Locations.Key key, Retry retry) {
        return call(key, Wire.info(key.stream().nameOf(key.segment())), retry, Wait.BRIEFLY, (reply, store) -> {
            Wire.Info info = expect(Wire.Info.class, reply, store);
            if (info.start() < 0 || info.length() < info.start()) {
                throw Wire.malformed("impossible bounds of a segment");
            }
            return info;
        });
    }

    /** Makes one attempt at a request that only reads. {@code judge} converts the reply, or throws. */
    <T> CompletableFuture<T> call(
            Locations.Key key,
            Wire.Request request,
            Retry retry,
            Wait wait,
            BiFunction<Wire.Reply, Endpoint, T> judge) {
        Tokens.Need need = new Tokens.Need(key.stream(), false);
        return core.locations
                .find(key)
                .thenCompose(store -> core.tokens
                        .get(need, store)
                        .thenCompose(token -> new Exchange(core, links.to(store, any -> true), key, retry, wait)
                                .send(request, need, token))
                        .thenApply(reply -> judge.apply(reply, store))
                        .whenComplete((value, failure) -> {
                            if (failure != null) core.locations.suspect(key, store);
                        }));
    }

    /** One request and its reply, on a given connection. */
    static final class Exchange implements Link.Flow {
        private final CompletableFuture<Wire.Reply> result = new CompletableFuture<>();
        private final Core core;
        private final Link link;
        private final Locations.Key key;
        private final Retry retry;
        private final Wait wait;
        private long id;
        private long seconds;

        Exchange(Core core, Link link, Locations.Key key, Retry retry, Wait wait) {
            this.core = core;
            this.link = link;
            this.key = key;
            this.retry = retry;
            this.wait = wait;
        }

        CompletableFuture<Wire.Reply> send(Wire.Request request, Tokens.Need need, Tokens.Token token) {
            id = link.attach(this);
            link.send(request, id, token.text());
            return result.thenApply(reply -> {
                if (reply instanceof Wire.Refusal refusal && refusal.why() == Wire.Why.TOKEN) {
                    throw core.tokens.refused(need, token, refusal, link.store);
                }
                return reply;
            });
        }

        @Override
        public void onReply(Wire.Reply reply) {
            link.detach(id);
            result.complete(reply);
        }

        @Override
        public void onSecond() {
            ++seconds;
            int silent = link.silentSeconds();
            if (wait == Wait.FOR_EVENTS && link.isGreeted()) {
                retry.connected();
                if (seconds > 1 && silent < Link.SILENT_SECONDS) retry.worked();
            }
            if (silent >= Link.SILENT_SECONDS && hasMoved()) {
                link.shut(link.movedError());
            } else if (wait == Wait.BRIEFLY && (seconds > REPLY_SECONDS_MAX || seconds > 1 && retry.isOverIn(0))) {
                onEnd(link.error("did not answer in time"));
            }
        }

        @Override
        public boolean hasMoved() {
            return core.locations.hasMoved(key, link.store);
        }

        @Override
        public void onEnd(MillraceException reason) {
            link.detach(id);
            result.completeExceptionally(reason);
        }
    }
}
