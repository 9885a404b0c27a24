// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.regex.Pattern;

/** A stream's full name. Both parts have 1 to 255 characters from {@code A-Z a-z 0-9 . -}. */
public record StreamName(String scope, String stream) {
    private static final Pattern NAME = Pattern.compile("_?[A-Za-z0-9.-]+");

    /** Checks both names. A leading underscore marks a name that the server or a client library keeps for itself. */
    public StreamName {
        check("scope", scope);
        check("stream", stream);
    }

    /** Parses {@code scope/stream}. For a topic's name with underscores, use {@link Streams#resolve}. */
    public static StreamName parse(String text) {
        int slash = text.indexOf('/');
        if (slash < 0) throw MillraceException.invalid("'" + MillraceException.shown(text) + "' is not SCOPE/STREAM");
        return new StreamName(text.substring(0, slash), text.substring(slash + 1));
    }

    static void check(String kind, String name) {
        if (name.length() <= 255 && NAME.matcher(name).matches()) return;
        throw MillraceException.invalid("'" + MillraceException.shown(name) + "' is not a " + kind
                + " name; use 1 to 255 letters, digits, dots and hyphens");
    }

    static void checkForUser(String kind, String name) {
        check(kind, name);
        if (name.length() <= 250 && !name.startsWith("_")) return;
        throw MillraceException.invalid("a new " + kind + "'s name has at most 250 characters, and no underscore");
    }

    String nameOf(SegmentId segment) {
        return this + "/" + segment.number() + ".#epoch." + segment.epoch();
    }

    @Override
    public String toString() {
        return scope + "/" + stream;
    }
}
