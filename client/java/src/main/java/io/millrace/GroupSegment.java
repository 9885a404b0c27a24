// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.Comparator;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** A segment of one of a group's streams. It sorts as in C++, so that both clients encode a state alike. */
record GroupSegment(StreamName stream, SegmentId id) implements Comparable<GroupSegment> {
    static final Comparator<StreamName> STREAMS =
            Comparator.comparing(StreamName::scope).thenComparing(StreamName::stream);

    private static final Pattern NAME = Pattern.compile("([^/]+)/([^/]+)/(\\d{1,10})\\.#epoch\\.(\\d{1,10})");

    /** Returns null if the text is not a segment's name. */
    static @Nullable GroupSegment parse(String text) {
        Matcher parts = NAME.matcher(text);
        if (!parts.matches()) return null;
        try {
            return new GroupSegment(
                    new StreamName(parts.group(1), parts.group(2)),
                    SegmentId.of(Integer.parseInt(parts.group(4)), Integer.parseInt(parts.group(3))));
        } catch (NumberFormatException | MillraceException invalid) {
            return null;
        }
    }

    /** Returns the offsets of one stream. */
    static Map<SegmentId, Long> cutOf(Map<GroupSegment, Long> offsets, StreamName stream) {
        Map<SegmentId, Long> cut = new TreeMap<>();
        offsets.forEach((segment, offset) -> {
            if (segment.stream.equals(stream)) cut.put(segment.id, offset);
        });
        return cut;
    }

    @Override
    public int compareTo(GroupSegment other) {
        int order = id.compareTo(other.id);
        return order != 0 ? order : STREAMS.compare(stream, other.stream);
    }

    @Override
    public String toString() {
        return stream.nameOf(id);
    }
}
