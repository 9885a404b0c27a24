// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** A position of a whole reader group. It fits any group that reads the same streams. */
public final class Checkpoint {
    final Map<StreamName, Map<SegmentId, Long>> cuts;
    /** It lacks the streams whose positions have no history. */
    final Map<StreamName, Integer> histories;

    private final String name;

    Checkpoint(String name, Map<StreamName, Map<SegmentId, Long>> cuts, Map<StreamName, Integer> histories) {
        this.name = name;
        this.cuts = cuts;
        this.histories = histories;
    }

    /** Reads the bytes of {@link #toBytes}, of {@code millrace group checkpoint --save}, or of Pravega's client. */
    public static Checkpoint fromBytes(byte[] bytes) {
        try {
            GroupDecoder all = new GroupDecoder(bytes);
            GroupDecoder in = all.object().get(0);
            Map<StreamName, Integer> histories = GroupSettings.byStream();
            if (!all.isAtEnd()) {
                GroupDecoder added = all.object().get(0);
                added.map(histories, added::stream, stream -> added.i32());
            }
            return new Checkpoint(in.text(), in.map(GroupSettings.byStream(), in::stream, in::cut), histories);
        } catch (MillraceException damaged) {
            throw MillraceException.invalid("the bytes are not a checkpoint of a reader group");
        }
    }

    /** Returns the saved form, which all clients share. */
    public byte[] toBytes() {
        GroupEncoder out = new GroupEncoder();
        out.object(() ->
                out.text(name).map(cuts, (stream, cut) -> out.text(stream).cut(stream, cut)));
        // Pravega's client reads no further than its own object.
        if (!histories.isEmpty()) {
            out.object(() -> out.map(histories, (stream, id) -> out.text(stream).i32(id)));
        }
        return out.toBytes();
    }

    /** Returns the name that the readers saw. It is empty if the group has forgotten it. */
    public String name() {
        return name;
    }

    /**
     * Returns a position for each stream that was not deleted. Throws INVALID_ARGUMENT if Pravega's client saved the
     * checkpoint with a finished segment, which has no offset there; a reset accepts such a checkpoint.
     */
    public List<Position> positions() {
        return cuts.entrySet().stream()
                .map(cut -> new Position(cut.getKey(), cut.getValue(), histories.getOrDefault(cut.getKey(), 0)))
                .toList();
    }

    @Override
    public boolean equals(@Nullable Object other) {
        return other instanceof Checkpoint that && name.equals(that.name) && cuts.equals(that.cuts);
    }

    @Override
    public int hashCode() {
        return Objects.hash(name, cuts);
    }

    @Override
    public String toString() {
        return name + " " + cuts;
    }
}
