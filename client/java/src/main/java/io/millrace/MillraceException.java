// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import org.jspecify.annotations.Nullable;

/** A failure of the client or a refusal by the server. */
public final class MillraceException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The kinds of failure that a caller can react to. */
    public enum Code {
        /** An argument or an option is invalid. */
        INVALID_ARGUMENT,
        /** The scope, stream, segment or transaction does not exist. */
        NOT_FOUND,
        /** The stream accepts no more events. */
        SEALED,
        /** The events were deleted before the client reached them. */
        TRUNCATED,
        /** The state of the stream or transaction does not allow the call. */
        FAILED_PRECONDITION,
        /** The scope has reached one of its limits. */
        LIMIT_EXCEEDED,
        /** A server refused the credentials, or the client refused the server's certificate. */
        UNAUTHENTICATED,
        /** The user lacks a permission. */
        PERMISSION_DENIED,
        /** The servers did not serve the request in time. A later call may work. */
        UNAVAILABLE,
        /** The server does not offer the request, or a library on the class path is too old. */
        UNSUPPORTED,
        /** A server's replies violate the protocol. */
        PROTOCOL,
        /** The segment holds bytes that are not events. */
        CORRUPT,
        /** The client, writer or reader is closed. */
        CLOSED,
        /** The calling thread was interrupted. Its interrupt flag is still set. */
        INTERRUPTED,
        /** An unforeseen failure, such as a lack of memory. */
        INTERNAL
    }

    private final Code code;
    private final boolean mayHaveTakenEffect;
    private final boolean moving;
    /** A number of common/base/error_reasons.h, or 0. */
    private int reason;

    MillraceException(Code code, String message) {
        this(code, message, false, false, null);
    }

    private MillraceException(Code code, String message, boolean unknown, boolean moving, @Nullable Throwable cause) {
        super(message, cause);
        this.code = code;
        this.mayHaveTakenEffect = unknown;
        this.moving = moving;
    }

    /** Returns the kind of failure. */
    public Code code() {
        return code;
    }

    /** Returns false if the change certainly did not happen, and true if the client cannot know. */
    public boolean mayHaveTakenEffect() {
        return mayHaveTakenEffect;
    }

    static MillraceException invalid(String message) {
        return new MillraceException(Code.INVALID_ARGUMENT, message);
    }

    /** A transient error that shows that a segment is moving between stores. */
    static MillraceException moving(String message) {
        return new MillraceException(Code.UNAVAILABLE, message, false, true, null);
    }

    static MillraceException of(Throwable failure) {
        if (failure instanceof MillraceException ours) return ours;
        boolean wraps = failure instanceof CompletionException || failure instanceof ExecutionException;
        if (wraps && failure.getCause() != null) return of(failure.getCause());
        if (failure instanceof LinkageError) {
            return new MillraceException(Code.UNSUPPORTED, Libraries.explain(failure), false, false, failure);
        }
        return new MillraceException(Code.INTERNAL, failure.toString(), false, false, failure);
    }

    /** Makes text from a file or a server safe for a terminal. */
    static String shown(String text) {
        return text.substring(0, Math.min(text.length(), 500)).replaceAll("\\p{Cc}", "?");
    }

    boolean isTransient() {
        return code == Code.UNAVAILABLE || code == Code.PROTOCOL;
    }

    boolean isMoving() {
        return moving;
    }

    int reason() {
        return reason;
    }

    MillraceException because(int number) {
        reason = number;
        return this;
    }

    MillraceException withEffect(boolean possible) {
        return new MillraceException(code, getMessage(), possible, moving, getCause()).because(reason);
    }

    MillraceException during(String what) {
        return new MillraceException(code, what + ": " + getMessage(), mayHaveTakenEffect, moving, getCause());
    }
}
