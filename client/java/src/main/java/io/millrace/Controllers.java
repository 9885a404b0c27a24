// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.MessageLite;
import com.google.protobuf.Parser;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Pb;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * Calls that fail over between the controllers of a cluster.
 *
 * <p>Calls go to one controller until it fails. A slow reply proves nothing, because a healthy controller waits for
 * workflows and holds lookups during a failover. So the client probes a slow controller with calls that return at once,
 * and leaves it only for a healthier one. A probe also discovers the other controllers.
 */
final class Controllers {
    private static final long SECOND = 1_000_000_000;
    private static final String LIST = "getControllerServerList";
    private static final byte[] EMPTY = {};

    // These follow common/base/error_reasons.h and proto/controller/calls.inc.
    static final int TICKET_UNUSED = 32;
    static final int TICKET_IN_DOUBT = 33;
    private static final String TICKET = "/millrace.Cluster/getTicket";
    private static final Set<String> CALLS_WITH_TICKET = Set.of(
            "createScope",
            "deleteScope",
            "createStream",
            "updateStream",
            "scale",
            "truncateStream",
            "sealStream",
            "deleteStream",
            "createReaderGroup",
            "deleteReaderGroup",
            "deleteScopeRecursive",
            "createKeyValueTable",
            "deleteKeyValueTable",
            "removeWriter",
            "openBookmark",
            "deleteBookmark",
            "changeSchemas",
            "changeUsers",
            "createCopy",
            "changeCopy",
            "createTopic",
            "changeTopic",
            "partitionTopic",
            "truncateTopic",
            "deleteTopic",
            "resumeRetention",
            "change");
    /** A ticket is outdated only by a change that has succeeded, so only a flood of those uses so many. */
    private static final int TICKETS_MAX = 100;

    /**
     * How a call waits, in nanoseconds.
     *
     * @param tries how long the call retries
     * @param reply how much longer an attempt may wait
     * @param held how long an attempt may wait while its controller answers probes
     * @param changes whether errors must say that the call may have taken effect
     */
    record Patience(long tries, long reply, long held, boolean changes) {}

    /** From worst to best. */
    private enum Health {
        SILENT,
        WITHOUT_METADATA,
        SERVING
    }

    private static final class Member {
        final ControllerChannel channel;
        final Set<CompletableFuture<byte[]>> waiting = new HashSet<>();
        long heardAt = System.nanoTime() - 3600 * SECOND;
        long checkedAt = heardAt;
        long listedAt = heardAt;
        boolean checking;

        Member(ControllerChannel channel) {
            this.channel = channel;
        }
    }

    /** For callers that retry by themselves. */
    final Patience briefly;
    /** A controller holds the lookup of a segment for up to 20 s while the segment has no store. */
    final Patience forLookup;

    final Patience normally;
    final Patience forDecision;
    final Patience forWorkflow;

    private final Core core;
    private final Login login;
    private final long slowAfter;
    private final List<Member> members = new ArrayList<>();
    private Member current;
    private boolean discovering;

    Controllers(Core core) {
        this.core = core;
        login = new Login(core);
        long connect = core.options.connectTimeout.toNanos();
        // Leaving a silent controller takes three times this long, which must fit even into a short timeout.
        slowAfter = Math.max(SECOND / 20, Math.min(connect / 5, SECOND));
        briefly = new Patience(Math.min(connect, SECOND / 5), Math.min(connect, 5 * SECOND), 0, false);
        forLookup = new Patience(briefly.tries, briefly.reply, 25 * SECOND, false);
        normally = new Patience(connect, 0, 0, false);
        forDecision = new Patience(connect, 0, 0, true);
        forWorkflow = new Patience(connect, 120 * SECOND, 0, true);
        core.options.controllers.forEach(this::add);
        current = members.get(0);
    }

    /** {@code judge} converts the reply, or throws. Its errors say whether an earlier attempt may have taken effect. */
    <R, T> CompletableFuture<T> call(
            String method, MessageLite request, Parser<R> parser, Patience patience, Function<R, T> judge) {
        boolean needsTicket = CALLS_WITH_TICKET.contains(method.substring(method.lastIndexOf('/') + 1));
        byte[] bytes = request.toByteArray();
        CompletableFuture<Call> ended =
                needsTicket ? callOnce(method, bytes, patience, TICKETS_MAX) : new Call(method, bytes, patience).run();
        return ended.thenCompose(call -> call.result
                .thenApply(reply -> judge.apply(parse(parser, reply)))
                .exceptionally(failure -> {
                    MillraceException error = MillraceException.of(failure);
                    throw error.withEffect(patience.changes && (call.inDoubt || error.mayHaveTakenEffect()));
                }));
    }

    /** Appends a ticket to the request, so that a delayed or repeated one has no effect. */
    private CompletableFuture<Call> callOnce(String method, byte[] request, Patience patience, int ticketsLeft) {
        if (ticketsLeft == 0) {
            throw new MillraceException(Code.UNAVAILABLE, "other changes keep overtaking " + method + "; try again");
        }
        return new Call(TICKET, EMPTY, patience)
                .run()
                .thenCompose(ticket -> ticket.result)
                .exceptionally(failure -> {
                    MillraceException error = MillraceException.of(failure);
                    // Pravega and older servers know no tickets, and change objects by their names.
                    if (error.code() == Code.UNSUPPORTED) return EMPTY;
                    throw error.during("cannot begin " + method).withEffect(false);
                })
                .thenCompose(ticket -> {
                    byte[] body = Arrays.copyOf(request, request.length + ticket.length);
                    System.arraycopy(ticket, 0, body, request.length, ticket.length);
                    return new Call(method, body, patience).run();
                })
                .thenCompose(call -> {
                    if (call.failedWith(TICKET_IN_DOUBT) && call.inDoubt) {
                        String text = "the reply to " + method + " was lost, and the server cannot tell whether it has"
                                + " taken effect. Look at the object before you repeat the change";
                        throw new MillraceException(Code.UNAVAILABLE, text).withEffect(true);
                    }
                    return call.failedWith(TICKET_IN_DOUBT) || call.failedWith(TICKET_UNUSED)
                            ? callOnce(method, request, patience, ticketsLeft - 1)
                            : CompletableFuture.completedFuture(call);
                });
    }

    boolean isCluster() {
        return members.size() > 1;
    }

    /** A call is slow sooner if another controller could take over. */
    private long slowAfter() {
        return isCluster() ? Math.min(slowAfter, SECOND / 2) : slowAfter;
    }

    /** In a cluster whose controllers answer, a store that fails will get a successor. */
    boolean isLiveCluster() {
        return members.size() > 1 && System.nanoTime() - current.heardAt < 5 * SECOND;
    }

    /** Probes the current controller. One that has lost its metadata store still answers lookups, from memory. */
    void doubt() {
        if (members.size() > 1) check(current);
    }

    void close() {
        for (Member member : List.copyOf(members)) {
            member.channel.close();
            abandon(member, Loop.closedError());
        }
    }

    private static <R> R parse(Parser<R> parser, byte[] reply) {
        try {
            return parser.parseFrom(reply);
        } catch (InvalidProtocolBufferException malformed) {
            throw new MillraceException(Code.PROTOCOL, "the controller sent a malformed reply").withEffect(true);
        }
    }

    private static boolean isAnswer(@Nullable Throwable failure) {
        return failure == null || !MillraceException.of(failure).isTransient();
    }

    private static void abandon(Member member, MillraceException why) {
        List.copyOf(member.waiting).forEach(reply -> reply.completeExceptionally(why.withEffect(true)));
    }

    private Member add(Endpoint address) {
        Member member = new Member(new ControllerChannel(core, login, address));
        members.add(member);
        return member;
    }

    private boolean isGiven(Member member) {
        return core.options.controllers.contains(member.channel.address);
    }

    private @Nullable Member firstExcept(Collection<Member> tried) {
        for (int i = 0; i < members.size(); ++i) {
            Member member = members.get((members.indexOf(current) + i) % members.size());
            if (!tried.contains(member)) return member;
        }
        return null;
    }

    private CompletableFuture<byte[]> send(Member member, String method, byte[] request, long nanos) {
        CompletableFuture<byte[]> reply = member.channel.call(method, request, nanos);
        reply.whenComplete((bytes, failure) -> {
            if (isAnswer(failure)) member.heardAt = System.nanoTime();
        });
        return reply;
    }

    /** One call, through all its attempts. */
    private final class Call {
        final CompletableFuture<byte[]> result = new CompletableFuture<>();
        boolean inDoubt;
        private final String method;
        private final byte[] request;
        private final Patience patience;
        private final long end;
        private final List<Member> tried = new ArrayList<>();
        private final Map<Endpoint, String> reasons = new LinkedHashMap<>();
        private @Nullable MillraceException refusal;
        private int reason;
        private int rounds;

        Call(String method, byte[] request, Patience patience) {
            this.method = method;
            this.request = request;
            this.patience = patience;
            end = System.nanoTime() + patience.tries;
        }

        /** Completes normally once {@code result} is complete. */
        CompletableFuture<Call> run() {
            next();
            return result.handle((reply, failure) -> {
                if (failure != null) reason = MillraceException.of(failure).reason();
                return this;
            });
        }

        boolean failedWith(int number) {
            return reason == number;
        }

        private void next() {
            Member member = Objects.requireNonNullElse(firstExcept(tried), current);
            CompletableFuture.completedFuture(member)
                    .thenCompose(chosen -> attempt(chosen, method, request))
                    .whenComplete((reply, failure) -> {
                        if (failure != null) {
                            failed(member, MillraceException.of(failure));
                            return;
                        }
                        discover();
                        result.complete(reply);
                    });
        }

        private CompletableFuture<byte[]> attempt(Member member, String name, byte[] body) {
            long replyBy = end + patience.reply;
            CompletableFuture<byte[]> reply =
                    send(member, name, body, Math.max(replyBy - System.nanoTime(), patience.held));
            member.waiting.add(reply);
            Future<?> watch = core.loop.every(slowAfter(), () -> {
                check(member);
                long now = System.nanoTime();
                if (now - replyBy > 0 && now - member.heardAt > patience.reply) {
                    reply.completeExceptionally(
                            member.channel.unavailable("does not answer").withEffect(true));
                }
            });
            return reply.whenComplete((bytes, failure) -> {
                watch.cancel(false);
                member.waiting.remove(reply);
            });
        }

        private void failed(Member member, MillraceException error) {
            inDoubt |= error.mayHaveTakenEffect();
            // A discovered controller's certificate may lack the listed name, so its refusal is not final.
            if (error.code() == Code.UNAUTHENTICATED && !isGiven(member)) {
                refusal = error;
            } else if (!error.isTransient()) {
                result.completeExceptionally(error);
                return;
            }
            reasons.put(member.channel.address, error.getMessage());
            tried.add(member);
            if (current == member) current = Objects.requireNonNullElse(firstExcept(List.of(member)), member);
            // A controller that cannot serve may still name others that can.
            check(member);
            long pause = Retry.backoffNanos(rounds);
            long left = end - System.nanoTime();
            if (left + patience.reply > 0 && firstExcept(tried) != null) {
                next();
            } else if (refusal != null) {
                result.completeExceptionally(refusal);
            } else if (left <= pause) {
                result.completeExceptionally(new MillraceException(
                        Code.UNAVAILABLE,
                        "no controller served " + method + " within " + patience.tries / 1_000_000 + " ms: "
                                + String.join("; ", reasons.values())));
            } else {
                ++rounds;
                tried.clear();
                core.loop.pause(pause).thenRun(this::next);
            }
        }
    }

    /** A timer drives discovery, because a writer may make no call for days and must still know the controllers. */
    private void discover() {
        if (discovering) return;
        discovering = true;
        check(current);
        core.loop.every(30 * SECOND, () -> check(current));
    }

    /** Moves the member's calls to another member if that one is healthier. */
    private void check(Member member) {
        if (member.checking || System.nanoTime() - member.checkedAt < slowAfter()) return;
        member.checking = true;
        member.checkedAt = System.nanoTime();
        probe(member)
                .thenCompose(health -> {
                    if (health == Health.SERVING || current != member && member.waiting.isEmpty()) {
                        return CompletableFuture.completedFuture(null);
                    }
                    // Several silent controllers take no longer than one.
                    return CompletableFuture.allOf(List.copyOf(members).stream()
                            .filter(other -> other != member)
                            .map(other -> probe(other).thenAccept(better -> {
                                if (better.compareTo(health) > 0) leave(member, health, other);
                            }))
                            .toArray(CompletableFuture<?>[]::new));
                })
                .whenComplete((nothing, failure) -> member.checking = false);
    }

    private void leave(Member member, Health health, Member better) {
        if (current == member && members.contains(better)) current = better;
        abandon(
                member,
                member.channel.unavailable(health == Health.SILENT ? "does not answer" : "cannot read its metadata"));
    }

    private CompletableFuture<Health> probe(Member member) {
        return send(member, LIST, EMPTY, 2 * slowAfter())
                .thenAccept(list -> learn(parse(Pb.ServerResponse.parser(), list)))
                .handle((nothing, failure) -> isAnswer(failure))
                .thenCompose(answers -> {
                    // TCP would take minutes to notice that the machine has vanished.
                    if (!answers) member.channel.reconnect();
                    if (answers && members.size() > 1) return probeMetadata(member);
                    return CompletableFuture.completedFuture(answers ? Health.SERVING : Health.SILENT);
                });
    }

    /** This call needs the metadata store, and every user may make it. */
    private CompletableFuture<Health> probeMetadata(Member member) {
        return send(member, "listScopes", EMPTY, 2 * slowAfter())
                .handle((reply, failure) -> isAnswer(failure) ? Health.SERVING : Health.WITHOUT_METADATA);
    }

    private void learn(Pb.ServerResponse list) {
        // A single server lists only itself. Behind a port mapping, that address may reach an unrelated host.
        if (list.getNodeURICount() < 2) return;
        long now = System.nanoTime();
        list.getNodeURIList().stream()
                .limit(Endpoint.LIST_MAX)
                .flatMap(node -> Messages.endpoint(node).stream())
                .forEach(address -> {
                    Optional<Member> known = members.stream()
                            .filter(member -> member.channel.address.equals(address))
                            .findAny();
                    if (known.isPresent()) {
                        known.get().listedAt = now;
                    } else if (members.size() < 3 * Endpoint.LIST_MAX) {
                        add(address).listedAt = now;
                    }
                });
        // A controller that is missing from the list may only be restarting.
        members.removeIf(member -> {
            boolean gone = member != current
                    && !isGiven(member)
                    && member.waiting.isEmpty()
                    && now - member.listedAt > 600 * SECOND;
            if (gone) member.channel.reconnect();
            return gone;
        });
    }
}
