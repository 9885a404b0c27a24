// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Base64;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;

/** The authorization header of controller calls. */
final class Login {
    private static final long BEARER_KEPT_NANOS = 1_000_000_000;

    private final Core core;
    private CompletableFuture<String> header;
    private long readAt = System.nanoTime() - BEARER_KEPT_NANOS;

    Login(Core core) {
        this.core = core;
        String secret = core.options.userAndPassword;
        header = CompletableFuture.completedFuture(
                secret == null
                        ? ""
                        : "Basic " + Base64.getEncoder().encodeToString(secret.getBytes(StandardCharsets.UTF_8)));
    }

    static boolean hasSecret(ClientOptions options) {
        return options.userAndPassword != null || options.token != null;
    }

    static MillraceException exposed(Endpoint server) {
        return new MillraceException(
                Code.UNAUTHENTICATED,
                "the client sends no credentials without TLS to " + server
                        + "; put tls:// before the address, or call allowPlaintextCredentials()");
    }

    /** A file may be missing or empty for a moment while it is replaced, so its last token stays in use. */
    static Callable<String> fromFile(Path file) {
        AtomicReference<String> last = new AtomicReference<>("");
        return () -> {
            try {
                String text = Profile.readSmall(file);
                if (!text.isBlank()) last.set(text);
            } catch (MillraceException unreadable) {
                if (last.get().isEmpty()) throw unreadable;
            }
            return last.get();
        };
    }

    /** Returns an empty header without credentials. With {@code fresh}, it does not reuse a bearer token. */
    CompletableFuture<String> header(boolean fresh) {
        Callable<String> source = core.options.token;
        if (source != null && header.isDone() && (fresh || System.nanoTime() - readAt >= BEARER_KEPT_NANOS)) {
            header =
                    core.loop.offload(() -> bearer(source)).whenComplete((text, failure) -> readAt = System.nanoTime());
        }
        return header;
    }

    /** Accepts a token as people save it. Errors never quote it. */
    private static String bearer(Callable<String> source) {
        String token;
        try {
            token = source.call().strip().replaceFirst("^Bearer ", "");
        } catch (Exception failure) {
            Code code = failure instanceof IOException ? Code.UNAVAILABLE : Code.UNAUTHENTICATED;
            throw new MillraceException(code, "cannot get a bearer token: " + failure);
        }
        if (token.matches("[!-~]{1,6000}")) return "Bearer " + token;
        throw new MillraceException(Code.UNAUTHENTICATED, "a bearer token is one word of up to 6,000 ASCII characters");
    }
}
