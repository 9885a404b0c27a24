// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.grpc.netty.GrpcSslContexts;
import io.millrace.MillraceException.Code;
import io.netty.buffer.ByteBufAllocator;
import io.netty.handler.ssl.NotSslRecordException;
import io.netty.handler.ssl.SslContext;
import io.netty.handler.ssl.SslContextBuilder;
import io.netty.handler.ssl.SslHandler;
import java.nio.file.Path;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The TLS contexts for both ports. It reloads them when a file has changed. */
final class Tls {
    private static final Logger LOG = LoggerFactory.getLogger(Tls.class);

    private final ClientOptions options;
    private List<Long> loadedVersions = List.of();
    private @Nullable SslContext data;
    private @Nullable SslContext grpc;

    Tls(ClientOptions options) {
        this.options = options;
        if (options.tls) load();
    }

    /** Returns the reason if a handshake failed in a way that a retry cannot mend. */
    static @Nullable MillraceException refusal(@Nullable Throwable failure, Endpoint server) {
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            String text = String.valueOf(cause.getMessage());
            if (cause instanceof NotSslRecordException) {
                return new MillraceException(Code.UNAUTHENTICATED, "the server at " + server + " does not speak TLS");
            }
            if (cause instanceof CertificateException
                    || cause instanceof SSLException && text.matches(".*fatal alert: .*(certificate|unknown_ca).*")) {
                return new MillraceException(
                        Code.UNAUTHENTICATED, "TLS with " + server + " failed: " + text + ". " + remedy(cause));
            }
        }
        return null;
    }

    private static String remedy(Throwable failure) {
        for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof CertificateExpiredException
                    || String.valueOf(cause.getMessage()).contains("certificate_expired")) {
                return "A certificate has expired; renew it (docs/operate/certificates.md)";
            }
        }
        return "Check the certificates and the trusted authority";
    }

    SslContext forGrpc() {
        reload();
        return Objects.requireNonNull(grpc);
    }

    SslHandler forStore(ByteBufAllocator allocator, Endpoint store) {
        reload();
        String name = options.serverName == null ? store.host() : options.serverName;
        SslHandler handler = Objects.requireNonNull(data).newHandler(allocator, name, store.port());
        SSLParameters parameters = handler.engine().getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        handler.engine().setSSLParameters(parameters);
        return handler;
    }

    private void reload() {
        try {
            load();
        } catch (MillraceException unreadable) {
            // A file may be incomplete while it is replaced.
            LOG.warn("the client keeps its earlier certificates: {}", unreadable.getMessage());
        }
    }

    private void load() {
        List<Path> files = Stream.of(options.authorities, options.certificate, options.key)
                .filter(Objects::nonNull)
                .toList();
        List<Long> versions =
                files.stream().map(file -> file.toFile().lastModified()).toList();
        if (data != null && versions.equals(loadedVersions)) return;
        loadedVersions = versions;
        try {
            SslContextBuilder builder = SslContextBuilder.forClient();
            if (options.authorities != null) builder.trustManager(options.authorities.toFile());
            if (options.certificate != null && options.key != null) {
                builder.keyManager(options.certificate.toFile(), options.key.toFile());
            }
            data = builder.build();
            grpc = GrpcSslContexts.configure(builder).build();
        } catch (SSLException | IllegalArgumentException bad) {
            throw MillraceException.invalid("cannot load the TLS files " + files + ": " + bad.getMessage());
        }
    }
}
