// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * The delegation tokens that the client shows to segment stores. A use in the second half of a token's life fetches the
 * next one in the background, so a busy client never waits for a token.
 */
final class Tokens {
    private static final long SECOND = 1_000_000_000;
    private static final long YEAR_SECONDS = 365 * 86_400;

    record Need(StreamName stream, boolean write) {}

    /** {@code lastTry}: a store refused the token before this one. The text is empty on a server without security. */
    record Token(String text, long receivedAt, long usableNanos, boolean lastTry) {
        long age() {
            return System.nanoTime() - receivedAt;
        }

        @Override
        public String toString() {
            return "a delegation token";
        }
    }

    private static final class Entry {
        @Nullable
        Token token;

        @Nullable
        CompletableFuture<Token> fetching;

        long askedAt;
        boolean refused;
    }

    private static final Token NONE = new Token("", 0, Long.MAX_VALUE, false);

    private final Core core;
    private final Map<Need, Entry> entries = Core.cache(65_536);
    /** Without credentials, the client asks for tokens only after a store has demanded one. */
    private boolean expected;

    Tokens(Core core) {
        this.core = core;
        expected = Login.hasSecret(core.options) || core.options.certificate != null;
    }

    /** Returns "exp" minus "iat" of a JWT, so that this machine's clock does not matter. A year if it lacks them. */
    static long lifeSeconds(String token) {
        String[] parts = token.split("\\.");
        try {
            String claims =
                    new String(Base64.getUrlDecoder().decode(parts.length < 2 ? "" : parts[1]), StandardCharsets.UTF_8);
            Matcher issued = Pattern.compile("\"iat\" *: *(\\d{1,18})").matcher(claims);
            Matcher expires = Pattern.compile("\"exp\" *: *(\\d{1,18})").matcher(claims);
            if (!issued.find() || !expires.find()) return YEAR_SECONDS;
            return Math.max(
                    0, Math.min(Long.parseLong(expires.group(1)) - Long.parseLong(issued.group(1)), YEAR_SECONDS));
        } catch (IllegalArgumentException notBase64) {
            return YEAR_SECONDS;
        }
    }

    /** Returns a usable token without waiting, or null. */
    @Nullable
    Token atHand(Need need, Endpoint store) {
        if (!expected) return NONE;
        Entry entry = entries.get(need);
        Token token = entry == null ? null : entry.token;
        if (token == null || token.age() >= token.usableNanos || !mayShow(token, store)) return null;
        if (token.age() >= token.usableNanos / 2 && System.nanoTime() - entry.askedAt >= SECOND / 5) fetch(need);
        return token;
    }

    CompletableFuture<Token> get(Need need, Endpoint store) {
        Token ready = atHand(need, store);
        if (ready != null) return CompletableFuture.completedFuture(ready);
        return fetch(need).thenApply(token -> {
            if (mayShow(token, store)) return token;
            throw Login.exposed(store);
        });
    }

    /** Forgets a token that a store has refused. The error is transient if a new token may help. */
    MillraceException refused(Need need, Token token, Wire.Refusal refusal, Endpoint store) {
        expected = true;
        boolean expired = refusal.number() == Wire.TOKEN_EXPIRED;
        Entry entry = entries.computeIfAbsent(need, same -> new Entry());
        if (entry.token == null || entry.token == token) {
            entry.token = null;
            entry.refused = !expired;
        }
        // The store may have a new key, so only the refusal of a new token is final.
        boolean isFinal = !expired && token.lastTry && token.age() < 30 * SECOND;
        return new MillraceException(
                isFinal ? Code.UNAUTHENTICATED : Code.UNAVAILABLE,
                "segment store " + store + " refused the token for " + need.stream + ": " + refusal.text()
                        + (isFinal ? "; check that all servers have the same security settings and token key" : ""));
    }

    private boolean mayShow(Token token, Endpoint store) {
        return token.text.isEmpty() || core.options.maySendSecrets(store);
    }

    private CompletableFuture<Token> fetch(Need need) {
        Entry entry = entries.computeIfAbsent(need, same -> new Entry());
        if (entry.fetching != null && !entry.fetching.isDone()) return entry.fetching;
        entry.askedAt = System.nanoTime();
        entry.fetching = core.calls.token(need.stream, need.write).handle((text, failure) -> {
            if (failure != null) {
                // The old token serves while the controller is away, but not after the controller has refused its user.
                if (!MillraceException.of(failure).isTransient()) entry.token = null;
                throw MillraceException.of(failure);
            }
            if (text.length() > Wire.TEXT_MAX) {
                throw new MillraceException(Code.PROTOCOL, "the controller's token is too long");
            }
            // "iat" is rounded down, so up to a second of the life has passed already.
            long usable = Math.max((lifeSeconds(text) - 1) * SECOND, 2 * SECOND / 5);
            entry.token = new Token(text, System.nanoTime(), usable, entry.refused);
            entry.refused = false;
            return entry.token;
        });
        return entry.fetching;
    }
}
