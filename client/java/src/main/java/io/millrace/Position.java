// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A place in a stream: the next byte to read in each listed segment. Earlier segments count as read, and later ones as
 * unread. A position stays valid through scaling and truncation. Its text is the same in C++ and on the command line.
 */
public record Position(StreamName stream, Map<SegmentId, Long> offsets) {
    private static final Pattern ENTRY = Pattern.compile("(\\d+)\\.(\\d+)@(\\d+)");

    /** Copies the offsets. There must be at least one, and none may be negative. */
    public Position {
        offsets = Collections.unmodifiableMap(new TreeMap<>(offsets));
        if (offsets.isEmpty() || Collections.min(offsets.values()) < 0) {
            throw MillraceException.invalid("a position needs at least one segment, and has no negative offset");
        }
    }

    /** Parses the text that {@link #toString} returns. */
    public static Position parse(String text) {
        int colon = text.indexOf(':');
        if (colon < 0) throw malformed(text, "there is no ':' after the stream's name");
        Map<SegmentId, Long> offsets = new HashMap<>();
        for (String entry : text.substring(colon + 1).split(",", -1)) {
            Matcher parts = ENTRY.matcher(entry);
            if (!parts.matches()) throw malformed(text, "write segments as EPOCH.NUMBER@OFFSET, with commas");
            try {
                SegmentId segment = SegmentId.of(Integer.parseInt(parts.group(1)), Integer.parseInt(parts.group(2)));
                if (offsets.put(segment, Long.parseLong(parts.group(3))) != null) {
                    throw malformed(text, "segment " + segment + " is named twice");
                }
            } catch (NumberFormatException tooLarge) {
                throw malformed(text, "a number is too large");
            }
        }
        return new Position(StreamName.parse(text.substring(0, colon)), offsets);
    }

    private static MillraceException malformed(String text, String why) {
        return MillraceException.invalid("'" + MillraceException.shown(text) + "' is not a position: " + why
                + "; it looks like scope/stream:0.0@1234,0.1@5678");
    }

    /** Returns one line: {@code scope/stream:EPOCH.NUMBER@OFFSET,...}. */
    @Override
    public String toString() {
        StringJoiner text = new StringJoiner(",", stream + ":", "");
        offsets.forEach((segment, offset) -> text.add(segment + "@" + offset));
        return text.toString();
    }
}
