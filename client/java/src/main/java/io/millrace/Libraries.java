// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.grpc.Metadata;
import io.grpc.NameResolver;
import io.grpc.StatusOr;
import io.grpc.netty.NettyChannelBuilder;
import io.millrace.proto.Pb;
import java.util.List;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Checks the libraries that the application's class path has given to the client. Any thread. */
final class Libraries {
    /** The name follows a shaded gRPC. The field keeps the level, because Java forgets a logger without references. */
    private static final Logger TCP_METRICS =
            Logger.getLogger(NettyChannelBuilder.class.getPackageName() + ".TcpMetrics");

    private Libraries() {}

    /** Throws a LinkageError for a library that is too old. gRPC would swallow it, and let calls time out. */
    static void prepare() {
        // gRPC would tell every process on its standard error whether it has found epoll.
        if (TCP_METRICS.getLevel() == null) TCP_METRICS.setLevel(Level.WARNING);
        NameResolver.ResolutionResult.newBuilder().setAddressesOrError(StatusOr.fromValue(List.of()));
        Metadata.Key.of("millrace", Metadata.ASCII_STRING_MARSHALLER);
        Pb.StreamInfo.newBuilder().setScope("scope").build().toByteArray();
    }

    static void prepareCompression() {
        try {
            new CompressedBlocks().close();
        } catch (LinkageError missing) {
            throw new MillraceException(
                    MillraceException.Code.UNSUPPORTED,
                    "the option compress needs the library com.github.luben:zstd-jni, which does not load: " + missing
                            + ". Add version 1.5 or later to your dependencies, or turn the option off");
        }
    }

    static String explain(Throwable misfit) {
        return "a library on the class path does not fit the Millrace client: " + misfit
                + ". The client needs gRPC 1.69 or later, with its Guava and Netty, and Protocol Buffers 3.25 or later."
                + " Upgrade them, or depend on io.millrace:millrace-client-shaded";
    }
}
