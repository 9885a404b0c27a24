// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * An entry among a group's distances which says that a reader's bookmark may be ahead of the stored offsets
 * (docs/formats/bookmarks.md). Any thread.
 *
 * @param session that of the reader's lease
 * @param number the offset in the group's log at which the reader joined
 */
record Marker(String reader, String session, long number) {
    private static final Pattern KEY = Pattern.compile("([^#]*)#bookmark\\.(0|[1-9]\\d{0,19})\\.(0|[1-9]\\d{0,17})");
    private static final String GROUP_MARK = "#marked";
    static final String STATE_MARK = "#state";

    static List<Marker> all(GroupState state) {
        List<Marker> markers = new ArrayList<>();
        for (String key : state.distances.keySet()) {
            Matcher parts = KEY.matcher(key);
            if (parts.matches()) {
                markers.add(new Marker(parts.group(1), parts.group(2), Long.parseLong(parts.group(3))));
            }
        }
        return markers;
    }

    /** Returns those of the state's markers whose readers have left, or have joined again. */
    static List<Marker> ended(GroupState state, List<Marker> all) {
        List<Lease> leases =
                Lease.all(state).stream().filter(lease -> lease.holds(state)).toList();
        return all.stream()
                .filter(one -> leases.stream().noneMatch(one::belongsTo)
                        || all.stream().anyMatch(other -> other.reader.equals(one.reader) && other.number > one.number))
                .toList();
    }

    /** Returns whether the group admits only readers with a bookmark. An older one leaves only its marker. */
    static boolean isGroupMarked(GroupState state) {
        return state.distances.containsKey(GROUP_MARK) || !all(state).isEmpty();
    }

    static GroupUpdate groupMark() {
        return entry(GROUP_MARK);
    }

    /** Returns the updates that restart a group, and keep its marks. */
    static List<GroupUpdate> restart(GroupState before, GroupUpdate first) {
        List<GroupUpdate> updates = new ArrayList<>(List.of(first));
        if (isGroupMarked(before)) updates.add(groupMark());
        if (before.distances.containsKey(STATE_MARK)) updates.add(entry(STATE_MARK));
        return updates;
    }

    private static GroupUpdate entry(String name) {
        return new GroupUpdate.SetDistance(name, GroupState.DISTANCE_MIN, Map.of(), Map.of());
    }

    boolean belongsTo(Lease lease) {
        return reader.equals(lease.reader()) && session.equals(lease.session());
    }

    GroupUpdate addition() {
        return entry(key());
    }

    GroupUpdate removal() {
        return new GroupUpdate.RemoveReader(key(), Map.of());
    }

    private String key() {
        return reader + "#bookmark." + session + "." + number;
    }
}
