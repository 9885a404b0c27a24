// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.ByteString;
import com.google.protobuf.MessageLite;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Past;
import io.millrace.proto.Pb;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.TreeMap;

/**
 * A stream's histories (docs/formats/positions.md). Ask for them before you find the offsets of a new position, because
 * a newer id would vouch for offsets that it never had.
 *
 * @param current the id for new positions; 0 if the server knows no histories
 */
record Histories(int current, List<Past.EndedHistory> ended) {
    static final Histories NONE = new Histories(0, List.of());

    /** The request of getStreamConfiguration. Pravega skips the added field. */
    static MessageLite request(StreamName stream) {
        return Messages.stream(stream).toBuilder()
                .setHistories(ByteString.EMPTY)
                .build();
    }

    static Histories of(Pb.StreamConfig reply) {
        if (!reply.hasHistories()) return NONE;
        try {
            Past.Histories all = Past.Histories.parseFrom(reply.getHistories());
            return new Histories(all.getCurrent(), all.getEndedList());
        } catch (IOException malformed) {
            throw Wire.malformed("a malformed list of histories");
        }
    }

    /** Returns the id of the last history that has ended without one moment, or else the current one. */
    int lastEnded() {
        return lastRecovered().map(Past.EndedHistory::getId).orElse(current);
    }

    /** Returns whether that history of a stream with one segment has ended at this offset. */
    boolean lastEndedAt(long offset) {
        return lastRecovered()
                .filter(history -> history.getOffsetsList().equals(List.of(offset)))
                .isPresent();
    }

    private Optional<Past.EndedHistory> lastRecovered() {
        return ended.stream().filter(history -> !history.getOneMoment()).reduce((earlier, later) -> later);
    }

    /** Throws FAILED_PRECONDITION if the history is unknown, or has ended before the offsets. */
    void check(String what, StreamName stream, Map<SegmentId, Long> offsets, int history) {
        if (history == 0 || current == 0 || history == current) return;
        int index = ended.stream().map(Past.EndedHistory::getId).toList().indexOf(history);
        if (index < 0) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    what + " belongs to a history that stream " + stream + " does not know. It comes from another"
                            + " server, or from a time that a restore or a recovery has undone, or a recovery has"
                            + " rebuilt the stream. If you know that the stream has the same events up to there,"
                            + " remove the ~ and all that follows from the position's text");
        }
        // A copy still follows a history that has no end.
        if (ended.get(index).getStepsCount() == 0) return;
        // A later recovery may have gone back further.
        for (Past.EndedHistory later : ended.subList(index, ended.size())) {
            NavigableMap<SegmentId, Long> end = endOf(later);
            if (end.isEmpty() || offsets.entrySet().stream().noneMatch(place -> passes(place, end))) continue;
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    what + " lies beyond the end of the stream's earlier history: it follows events that were lost"
                            + " when the server was restored, recovered or failed over. The newer events begin at "
                            + new Position(stream, end, current));
        }
    }

    /** Returns the position in the current history. Throws like {@link #check}. */
    Position follow(Position position) {
        check("the position", position.stream(), position.offsets(), position.history());
        return position.in(current);
    }

    /** A segment that the end does not name was sealed before it, or created after it. */
    private static boolean passes(Map.Entry<SegmentId, Long> place, NavigableMap<SegmentId, Long> end) {
        Long last = end.get(place.getKey());
        return last != null
                ? place.getValue() > last
                : place.getKey().epoch() > end.lastKey().epoch();
    }

    private static NavigableMap<SegmentId, Long> endOf(Past.EndedHistory history) {
        NavigableMap<SegmentId, Long> end = new TreeMap<>();
        long id = 0;
        for (int i = 0; i < Math.min(history.getStepsCount(), history.getOffsetsCount()); ++i) {
            id += history.getSteps(i);
            end.put(new SegmentId(id), history.getOffsets(i));
        }
        return end;
    }
}
