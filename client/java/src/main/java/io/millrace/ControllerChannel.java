// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ClientStreamTracer;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.netty.NettyChannelBuilder;
import io.millrace.MillraceException.Code;
import io.netty.channel.socket.nio.NioSocketChannel;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/** The gRPC connection to one controller. Each call is one attempt, and its error says whether it may have run. */
final class ControllerChannel {
    private static final String SERVICE = "io.pravega.controller.stream.api.grpc.v1.ControllerService/";
    private static final Metadata.Key<String> AUTHORIZATION =
            Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
    private static final Metadata.Key<String> REFUSED =
            Metadata.Key.of("millrace-refused", Metadata.ASCII_STRING_MARSHALLER);
    private static final Metadata.Key<String> REASON =
            Metadata.Key.of("millrace-reason", Metadata.ASCII_STRING_MARSHALLER);
    static final MethodDescriptor.Marshaller<byte[]> BYTES = new MethodDescriptor.Marshaller<>() {
        @Override
        public InputStream stream(byte[] message) {
            return new ByteArrayInputStream(message);
        }

        @Override
        public byte[] parse(InputStream message) {
            try {
                return message.readAllBytes();
            } catch (IOException failure) {
                throw new UncheckedIOException(failure);
            }
        }
    };

    final Endpoint address;
    private final Core core;
    private final Login login;
    private @Nullable ManagedChannel channel;
    private boolean closed;

    ControllerChannel(Core core, Login login, Endpoint address) {
        this.core = core;
        this.login = login;
        this.address = address;
    }

    /** The caller may complete the result itself, which cancels the call. */
    CompletableFuture<byte[]> call(String method, byte[] request, long nanos) {
        CompletableFuture<byte[]> result = new CompletableFuture<>();
        // gRPC's own deadline would not cover the wait for a token.
        Future<?> timer = core.loop.thread.schedule(
                () -> result.completeExceptionally(
                        unavailable("did not answer in time").withEffect(true)),
                nanos,
                TimeUnit.NANOSECONDS);
        result.whenComplete((reply, failure) -> timer.cancel(false));
        login.header(false)
                .thenCompose(header -> send(method, request, header, result).exceptionallyCompose(failure -> {
                    if (MillraceException.of(failure).code() != Code.UNAUTHENTICATED) {
                        return CompletableFuture.failedFuture(failure);
                    }
                    // The token may have been replaced since the client read it.
                    return login.header(true)
                            .thenCompose(newer -> newer.equals(header)
                                    ? CompletableFuture.failedFuture(failure)
                                    : send(method, request, newer, result));
                }))
                .whenComplete((reply, failure) -> {
                    if (failure == null) {
                        result.complete(reply);
                    } else {
                        result.completeExceptionally(failure);
                    }
                });
        return result;
    }

    /** Makes the next call connect at once, with a fresh address and certificates. Running calls continue. */
    void reconnect() {
        if (channel != null) channel.shutdown();
        channel = null;
    }

    void close() {
        closed = true;
        if (channel != null) channel.shutdownNow();
    }

    MillraceException unavailable(String fact) {
        return new MillraceException(Code.UNAVAILABLE, "controller " + address + " " + fact);
    }

    // The replacement for nameResolverFactory() is a registry that the whole process shares.
    @SuppressWarnings("deprecation")
    private ManagedChannel connect() {
        if (channel != null) return channel;
        NettyChannelBuilder builder = NettyChannelBuilder.forTarget(GrpcNames.TARGET)
                .nameResolverFactory(new GrpcNames(core, address))
                .eventLoopGroup(core.loop.thread)
                .channelType(NioSocketChannel.class)
                .executor(core.loop)
                // After a failover, a controller delays the transactions of clients that give no name of their own.
                .userAgent("millrace")
                // The data port cannot use a proxy either.
                .proxyDetector(target -> null)
                .disableServiceConfigLookUp()
                .disableRetry();
        if (core.options.tls) {
            builder.sslContext(core.tls.forGrpc());
        } else {
            builder.usePlaintext();
        }
        if (core.options.serverName != null) builder.overrideAuthority(core.options.serverName);
        channel = builder.build();
        return channel;
    }

    private CompletableFuture<byte[]> send(String method, byte[] request, String header, CompletableFuture<?> wanted) {
        if (closed || wanted.isDone()) throw Loop.closedError();
        if (!header.isEmpty() && !core.options.maySendSecrets(address)) {
            throw unavailable("gets no credentials without TLS");
        }
        Attempt attempt = new Attempt(connect());
        ClientCall<byte[], byte[]> call = attempt.used.newCall(
                MethodDescriptor.newBuilder(BYTES, BYTES)
                        .setType(MethodDescriptor.MethodType.UNARY)
                        .setFullMethodName(method.startsWith("/") ? method.substring(1) : SERVICE + method)
                        .build(),
                CallOptions.DEFAULT.withStreamTracerFactory(attempt.tracer));
        Metadata headers = new Metadata();
        if (!header.isEmpty()) headers.put(AUTHORIZATION, header);
        call.start(attempt, headers);
        call.request(1);
        call.sendMessage(request);
        call.halfClose();
        wanted.whenComplete((reply, failure) -> {
            if (!attempt.result.isDone()) call.cancel("the client gave up", null);
        });
        return attempt.result;
    }

    private final class Attempt extends ClientCall.Listener<byte[]> {
        final CompletableFuture<byte[]> result = new CompletableFuture<>();
        final ManagedChannel used;
        private volatile boolean sent;
        private byte @Nullable [] reply;

        final ClientStreamTracer.Factory tracer = new ClientStreamTracer.Factory() {
            @Override
            public ClientStreamTracer newClientStreamTracer(ClientStreamTracer.StreamInfo info, Metadata headers) {
                return new ClientStreamTracer() {
                    @Override
                    public void outboundMessage(int number) {
                        sent = true;
                    }
                };
            }
        };

        Attempt(ManagedChannel used) {
            this.used = used;
        }

        @Override
        public void onMessage(byte[] message) {
            reply = message;
        }

        @Override
        public void onClose(Status status, Metadata trailers) {
            if (status.isOk() && reply != null) {
                result.complete(reply);
                return;
            }
            // gRPC would wait for up to two minutes before it connects again.
            if (!sent && used == channel && status.getCode() != Status.Code.CANCELLED) reconnect();
            MillraceException refusal = Tls.refusal(status.getCause(), address);
            result.completeExceptionally(refusal == null ? errorOf(status, trailers) : refusal);
        }

        private MillraceException errorOf(Status status, Metadata trailers) {
            for (Throwable cause = status.getCause(); cause != null; cause = cause.getCause()) {
                if (cause instanceof LinkageError) return MillraceException.of(cause);
            }
            String text = MillraceException.shown(Objects.requireNonNullElse(
                    status.getDescription(), status.getCode().name()));
            if (status.getCause() != null) {
                text += ": " + status.getCause().getMessage();
            } else if (!sent && !core.options.tls) {
                text += "; a server with security on needs tls://";
            }
            Code code = switch (status.getCode()) {
                case INVALID_ARGUMENT, OUT_OF_RANGE -> Code.INVALID_ARGUMENT;
                case NOT_FOUND -> Code.NOT_FOUND;
                case FAILED_PRECONDITION, ALREADY_EXISTS -> Code.FAILED_PRECONDITION;
                case UNAUTHENTICATED -> Code.UNAUTHENTICATED;
                case PERMISSION_DENIED -> Code.PERMISSION_DENIED;
                case UNIMPLEMENTED -> Code.UNSUPPORTED;
                default -> text.contains(Wire.LIMIT_EXCEEDED) ? Code.LIMIT_EXCEEDED : Code.UNAVAILABLE;
            };
            return new MillraceException(code, "controller " + address + ": " + text)
                    .withEffect(code == Code.UNAVAILABLE && sent && !trailers.containsKey(REFUSED))
                    .because(reasonOf(status, trailers));
        }

        /** A server of 0.7 refuses a ticket without a reason, and only the doubtful one is safe to assume. */
        private static int reasonOf(Status status, Metadata trailers) {
            String sent = trailers.get(REASON);
            if (sent != null && sent.matches("[0-9]{1,3}")) return Integer.parseInt(sent);
            return status.getCode() == Status.Code.OUT_OF_RANGE ? Controllers.TICKET_IN_DOUBT : 0;
        }
    }
}
