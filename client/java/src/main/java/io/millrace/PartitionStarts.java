// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * A topic's deleted records can lie behind its head. A reader tells those that it has missed from those that were gone
 * before it began by {@link Position#partitionStarts} (docs/internals/decisions/topic-cuts.md).
 */
final class PartitionStarts {
    private static final Pattern DELETION = Pattern.compile("deleted (\\d{1,9}) (\\d{1,18})");
    private static final Pattern NUMBER = Pattern.compile("\\.(\\d{1,18})");
    /** A group's note is a name among its distances, like a lease. */
    private static final String NOTE = "#starts.";

    private static final int NOTE_LENGTH_MAX = 65_535;

    private PartitionStarts() {}

    /**
     * Blocks. A partition that does not answer counts as 0, so a reader reports all its deletions. A controller that
     * does not answer is an error, because the caller can retry, while a reader without starts would fail for good.
     */
    static List<Long> find(Core core, StreamName stream) {
        List<Long> starts = new ArrayList<>();
        try {
            TopicKeys kind = core.loop.await(() -> core.calls.topic(stream, core.controllers.normally));
            if (!kind.isTopic()) return starts;
            core.loop
                    .await(() -> core.calls.describeTopic(stream, true))
                    .getPartitionsList()
                    .forEach(partition -> starts.add(Math.max(0, partition.getStartOffset())));
        } catch (MillraceException failure) {
            if (failure.code() == Code.INTERRUPTED || failure.code() == Code.UNAVAILABLE) throw failure;
        }
        while (!starts.isEmpty() && starts.get(starts.size() - 1) == 0) starts.remove(starts.size() - 1);
        return starts;
    }

    /** Returns whether the records of the store's refusal lie below their partition's start. */
    static boolean cover(List<Long> starts, String refusal) {
        Matcher deletion = DELETION.matcher(refusal);
        if (!deletion.matches()) return false;
        int partition = Integer.parseInt(deletion.group(1));
        return partition < starts.size() && Long.parseLong(deletion.group(2)) <= starts.get(partition);
    }

    /** Each number follows a dot, as in ".120.0.77". */
    static String spell(List<Long> starts) {
        return starts.stream().map(start -> "." + start).collect(Collectors.joining());
    }

    static List<Long> parse(String text) {
        return NUMBER.matcher(text)
                .results()
                .map(one -> Long.parseLong(one.group(1)))
                .toList();
    }

    /** Returns the updates that follow a group's first state. */
    static List<GroupUpdate> note(Map<StreamName, List<Long>> starts) {
        List<GroupUpdate> updates = new ArrayList<>();
        starts.forEach((stream, some) -> {
            String note = NOTE + stream + "/" + spell(some);
            if (some.isEmpty() || note.length() > NOTE_LENGTH_MAX) return;
            updates.add(new GroupUpdate.SetDistance(note, GroupState.DISTANCE_MIN, Map.of(), Map.of()));
        });
        return updates;
    }

    static NavigableSet<String> notesOf(GroupState state) {
        return new TreeSet<>(
                state.distances.subMap(NOTE, NOTE + Character.MAX_VALUE).keySet());
    }

    static List<Long> noted(NavigableSet<String> notes, StreamName stream) {
        String prefix = NOTE + stream + "/";
        String note = notes.ceiling(prefix);
        return note == null || !note.startsWith(prefix) ? List.of() : parse(note.substring(prefix.length()));
    }
}
