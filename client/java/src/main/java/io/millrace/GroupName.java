// SPDX-License-Identifier: Apache-2.0
package io.millrace;

/** A reader group's full name. The group has 1 to 250 characters from {@code A-Z a-z 0-9 . -}. */
public record GroupName(String scope, String group) {
    static final String STREAM_PREFIX = "_RG";

    /** Checks both names. */
    public GroupName {
        StreamName.check("scope", scope);
        StreamName.checkForUser("reader group", group);
    }

    /** Parses {@code scope/group}. */
    public static GroupName parse(String text) {
        int slash = text.indexOf('/');
        if (slash < 0) throw MillraceException.invalid("'" + MillraceException.shown(text) + "' is not SCOPE/GROUP");
        return new GroupName(text.substring(0, slash), text.substring(slash + 1));
    }

    /** Returns the stream that holds the group's state. */
    StreamName stream() {
        return new StreamName(scope, STREAM_PREFIX + group);
    }

    @Override
    public String toString() {
        return scope + "/" + group;
    }
}
