// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The place at which a job would go on after a restore of one checkpoint. A pure value.
 *
 * @param oldest the oldest unread split of each key, without those that wait for another
 * @param omitsKeys these splits do not cover all keys
 */
record Unread(List<Split> oldest, boolean omitsKeys) {
    /** Combines the parts of a checkpoint by the planner's own rules. Returns null while a part is missing. */
    static @Nullable Unread of(Planner.State state, Map<Integer, List<Split>> readers, int parallelism) {
        // Once all splits are finished, subtasks end, and later checkpoints lack them.
        if (!state.isFinished() && readers.size() < parallelism) return null;
        Planner restored = new Planner(state, parallelism, true, true);
        readers.forEach((subtask, splits) -> restored.report(subtask, new Messages.Hello(splits)));
        Planner.State merged = restored.state();
        List<Split> oldest = oldestOf(merged.waiting());
        return merged.assigned().isEmpty() ? new Unread(oldest, hasGap(oldest)) : null;
    }

    /** A position counts a segment as finished if it also names a later one with some of its keys. */
    static List<Split> oldestOf(List<Split> splits) {
        List<Split> sorted = new ArrayList<>(splits);
        sorted.sort(Comparator.comparingLong(Split::id));
        return sorted.stream()
                .filter(split -> sorted.stream()
                        .takeWhile(older -> older.epoch() < split.epoch())
                        .noneMatch(older -> older.precedes(split)))
                .toList();
    }

    private static boolean hasGap(List<Split> splits) {
        double covered = 0;
        for (Split split :
                splits.stream().sorted(Comparator.comparingDouble(Split::low)).toList()) {
            if (split.low() > covered) return true;
            covered = Math.max(covered, split.high());
        }
        return covered < 1;
    }
}
