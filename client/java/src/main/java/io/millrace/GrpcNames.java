// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.Status;
import io.grpc.StatusOr;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.List;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * Lets gRPC find a controller through {@link Names}. Its own resolver refuses a name with an underscore, which
 * containers often have. Any thread.
 */
final class GrpcNames extends NameResolver.Factory {
    static final String TARGET = "millrace:///controller";

    private final Core core;
    private final Endpoint controller;

    GrpcNames(Core core, Endpoint controller) {
        this.core = core;
        this.controller = controller;
    }

    @Override
    public String getDefaultScheme() {
        return "millrace";
    }

    @Override
    public NameResolver newNameResolver(URI target, NameResolver.Args arguments) {
        return new Resolver();
    }

    private final class Resolver extends NameResolver {
        private @Nullable Listener2 listener;

        /** TLS checks the certificate against this name. */
        @Override
        public String getServiceAuthority() {
            return controller.toString();
        }

        @Override
        public void start(Listener2 started) {
            listener = started;
            refresh();
        }

        @Override
        public void refresh() {
            Listener2 to = Objects.requireNonNull(listener);
            core.loop.execute(() -> core.names.all(controller.host()).whenComplete((addresses, failure) -> {
                if (failure != null) {
                    // gRPC would log a warning, although the client is only closing.
                    if (MillraceException.of(failure).code() == MillraceException.Code.CLOSED) return;
                    to.onError(Status.UNAVAILABLE
                            .withDescription("cannot be found")
                            .withCause(MillraceException.of(failure)));
                    return;
                }
                List<EquivalentAddressGroup> groups = addresses.stream()
                        .map(address -> new EquivalentAddressGroup(new InetSocketAddress(address, controller.port())))
                        .toList();
                to.onResult(ResolutionResult.newBuilder()
                        .setAddressesOrError(StatusOr.fromValue(groups))
                        .build());
            }));
        }

        @Override
        public void shutdown() {}
    }
}
