// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.CRC32C;
import org.jspecify.annotations.Nullable;

/**
 * A place in a stream: the next byte to read in each listed segment. Earlier segments count as read, and later ones as
 * unread. A position stays valid through scaling and truncation. Its text is the same in C++ and on the command line.
 *
 * <p>Calls refuse a position with INVALID_ARGUMENT if it omits some keys. They refuse it with FAILED_PRECONDITION if it
 * comes from another server, or lies behind events that a restore, a recovery or a failover has lost.
 *
 * @param history the stream's history when the position was taken, or 0; {@link #equals} ignores it
 * @param partitionStarts only in a topic: each partition's first offset when the reader began at the head or at a time.
 *     The reader passes the records below without TRUNCATED. {@link #equals} ignores them
 */
public record Position(StreamName stream, Map<SegmentId, Long> offsets, int history, List<Long> partitionStarts) {
    private static final Pattern SUFFIX = Pattern.compile("~([0-9a-f]{8})([.0-9]*\\.)?[0-9a-f]{4}");
    private static final Pattern ENTRY = Pattern.compile("(\\d+)\\.(\\d+)@(\\d+)");

    /** Copies the offsets. There must be at least one, and none may be negative. */
    public Position {
        offsets = Collections.unmodifiableMap(new TreeMap<>(offsets));
        partitionStarts = List.copyOf(partitionStarts);
        if (partitionStarts.stream().anyMatch(start -> start < 0)
                || offsets.isEmpty()
                || Collections.min(offsets.values()) < 0) {
            throw MillraceException.invalid("a position needs at least one segment, and has no negative offset");
        }
    }

    /** Makes a position whose reader reports all deleted records that it passes. */
    public Position(StreamName stream, Map<SegmentId, Long> offsets, int history) {
        this(stream, offsets, history, List.of());
    }

    /** Makes a position without a history. */
    public Position(StreamName stream, Map<SegmentId, Long> offsets) {
        this(stream, offsets, 0);
    }

    /** Parses the text that {@link #toString} returns. */
    public static Position parse(String text) {
        int colon = text.indexOf(':');
        if (colon < 0) throw malformed(text, "there is no ':' after the stream's name");
        Map<SegmentId, Long> offsets = new HashMap<>();
        int tilde = text.indexOf('~', colon);
        int end = tilde < 0 ? text.length() : tilde;
        for (String entry : text.substring(colon + 1, end).split(",", -1)) {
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
        Matcher suffix = SUFFIX.matcher(text.substring(end));
        int history = suffix.matches() ? HexFormat.fromHexDigits(suffix.group(1)) : 0;
        List<Long> starts =
                history == 0 || suffix.group(2) == null ? List.of() : PartitionStarts.parse(suffix.group(2));
        Position position = new Position(StreamName.parse(text.substring(0, colon)), offsets, history, starts);
        if (position.toString().endsWith(text.substring(end))) return position;
        throw MillraceException.invalid("'" + MillraceException.shown(text) + "' is not a position: it was changed or"
                + " cut short. If you have edited it on purpose, remove the '~' and all that follows");
    }

    private static MillraceException malformed(String text, String why) {
        return MillraceException.invalid("'" + MillraceException.shown(text) + "' is not a position: " + why
                + "; it looks like scope/stream:0.0@1234,0.1@5678");
    }

    Position in(int otherHistory) {
        return new Position(stream, offsets, otherHistory, partitionStarts);
    }

    Position withStarts(List<Long> starts) {
        return new Position(stream, offsets, history, starts);
    }

    @Override
    public final boolean equals(@Nullable Object other) {
        return other instanceof Position that && stream.equals(that.stream) && offsets.equals(that.offsets);
    }

    @Override
    public final int hashCode() {
        return Objects.hash(stream, offsets);
    }

    /** Returns one line: {@code scope/stream:EPOCH.NUMBER@OFFSET,...~HISTORY}. */
    @Override
    public String toString() {
        StringJoiner places = new StringJoiner(",");
        offsets.forEach((segment, offset) -> places.add(segment + "@" + offset));
        if (history == 0) return stream + ":" + places;
        String checked = places + "~" + HexFormat.of().toHexDigits(history);
        if (!partitionStarts.isEmpty()) checked += PartitionStarts.spell(partitionStarts) + ".";
        CRC32C check = new CRC32C();
        check.update(checked.getBytes(StandardCharsets.US_ASCII));
        return stream + ":" + checked + HexFormat.of().toHexDigits((short) check.getValue());
    }
}
