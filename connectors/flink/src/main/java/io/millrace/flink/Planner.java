// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.SegmentId;
import io.millrace.SegmentSpan;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.IntStream;
import org.apache.flink.api.connector.source.SourceEvent;
import org.jspecify.annotations.Nullable;

/**
 * Decides which subtask reads which segment, and when. A pure state machine; docs/internals/decisions/flink.md has the
 * reasoning.
 *
 * <p>The planner knows the oldest unread segment of every key. A segment may start when all older segments with some of
 * its keys are finished. Such an end is <i>tentative</i> until a completed checkpoint contains it, and until then only
 * the same subtask may build on it. So no event overtakes another in the network, and the failure of a subtask undoes
 * only that subtask's work. Successors therefore start on their predecessor's subtask, which hands some of them over at
 * a later barrier.
 */
final class Planner {
    private static final int NOBODY = -1;
    private static final long NEVER = Long.MAX_VALUE;

    /** Receives the planner's decisions. */
    interface Readers {
        void assign(int subtask, List<Split> splits);

        void order(int subtask, Messages.Orders orders);

        void end(int subtask);
    }

    /**
     * The planner's part of a checkpoint.
     *
     * @param assigned splits whose offsets are in the readers' state
     * @param ends the position at which a bounded source stops
     * @param mark the job's mark on its bookmark, or an empty text; the enumerator adds it
     * @param partitionStarts those of the position at which the job began; the enumerator adds them
     */
    record State(
            String stream,
            List<Split> waiting,
            List<Split> assigned,
            List<Split> ends,
            String mark,
            List<Long> partitionStarts) {
        State(String stream, List<Split> waiting, List<Split> assigned, List<Split> ends) {
            this(stream, waiting, assigned, ends, "", List.of());
        }

        State withMark(String text) {
            return new State(stream, waiting, assigned, ends, text, partitionStarts);
        }

        State withStarts(List<Long> starts) {
            return new State(stream, waiting, assigned, ends, mark, starts);
        }

        boolean isFinished() {
            return waiting.isEmpty() && assigned.isEmpty();
        }
    }

    private enum Stage {
        WAITING,
        READING,
        FINISHED,
        /** A restarted reader has the offset, and has not reported it yet. */
        RESTORING
    }

    private static final class Entry {
        Split split;
        Stage stage;
        int owner = NOBODY;
        /** The final offset, once the successors are known. They may be read and gone when the split ends again. */
        long length = SegmentSpan.OPEN;
        /** The first checkpoint that contains the end. */
        long finishedIn = NEVER;
        /** Other subtasks hold the watermark back until the split has come this far. */
        Messages.Milestone awaited = Messages.Milestone.NONE;

        boolean isQuiet;
        boolean reached;
        long reachedIn = NEVER;

        Entry(Split split, Stage stage) {
            this.split = split;
            this.stage = stage;
        }

        void await(Messages.Milestone milestone) {
            if (milestone.compareTo(awaited) > 0) awaited = milestone;
        }

        void restart(Stage next) {
            stage = next;
            finishedIn = reachedIn = NEVER;
            awaited = Messages.Milestone.NONE;
            isQuiet = reached = false;
        }
    }

    /** A split that its subtask has finished or handed over, and that still holds that subtask's watermark back. */
    private record Hold(Split split, int owner) {
        List<Split> next() {
            return split.successors() == null ? List.of(split) : split.successors();
        }

        boolean covers(Split other) {
            return split.precedes(other) || split.successors() == null && split.id() == other.id();
        }
    }

    /** The number of splits of each subtask, and the subtasks whose watermark must stay behind a large split. */
    private record Load(int[] splits, BitSet starting) {
        void add(Split split, int home, int target) {
            ++splits[target];
            if (target != home && split.kind() == Split.Kind.LARGE) starting.set(target);
        }
    }

    private static final class Subtask {
        boolean present;
        boolean welcomed;
        boolean ended;
        /** Its watermark is older than this epoch, unless it is reading. */
        int readUntilEpoch = -1;

        Set<Long> quiet = Set.of();
        Set<Long> handOver = Set.of();
        final List<Long> forget = new ArrayList<>();
        final List<Long> taken = new ArrayList<>();
    }

    private final String stream;
    private final List<Split> ends;
    private final boolean hasCheckpoints;
    private final boolean keepsOrder;
    private final Subtask[] subtasks;
    private final TreeMap<Long, Entry> entries = new TreeMap<>();
    private final List<Hold> holds = new ArrayList<>();
    /** The finished splits that readers have restored since the last plan. They arrive in any order. */
    private final Map<Long, Split> restoredEnds = new HashMap<>();

    /** The splits that wait only for a checkpoint. */
    private final Set<Long> delayed = new HashSet<>();

    private boolean alignsWatermarks;

    /** Without checkpoints, nothing can move between subtasks in order, so the first subtask then reads everything. */
    Planner(State state, int parallelism, boolean hasCheckpoints, boolean keepsOrder) {
        stream = state.stream;
        ends = state.ends;
        this.hasCheckpoints = hasCheckpoints;
        this.keepsOrder = keepsOrder;
        subtasks = new Subtask[parallelism];
        Arrays.setAll(subtasks, index -> new Subtask());
        state.waiting.forEach(split -> load(split, Stage.WAITING));
        state.assigned.forEach(split -> load(split, Stage.RESTORING));
    }

    private void load(Split split, Stage stage) {
        Entry entry = discover(split.until(SegmentSpan.OPEN));
        if (entry == null) return;
        entry.stage = stage;
        entry.length = split.end();
    }

    void report(int subtask, SourceEvent event) {
        if (event instanceof Messages.Hello hello) {
            subtasks[subtask].present = true;
            hello.restored().forEach(split -> adopt(subtask, split));
        } else if (event instanceof Messages.Finished finished) {
            finished.splits().forEach(split -> finish(subtask, split));
        } else if (event instanceof Messages.HandedOver handed) {
            settle(handed.checkpoint());
            handed.splits().forEach(split -> takeOver(subtask, split));
        } else if (event instanceof Messages.Completed completed) {
            settle(completed.checkpoint());
        } else if (event instanceof Messages.Progress progress) {
            progress.reached().forEach((id, milestone) -> {
                Entry entry = entries.get(id);
                if (entry == null) return;
                entry.isQuiet = milestone == Messages.Milestone.QUIET;
                if (!entry.isQuiet && milestone.compareTo(entry.awaited) >= 0) entry.reached = true;
                // No checkpoint will ever flush the network.
                if (entry.reached && !hasCheckpoints) entry.awaited = Messages.Milestone.NONE;
            });
        } else if (event instanceof Messages.Paused) {
            // A paused reader reaches no milestone while a hold keeps it paused.
            alignsWatermarks = true;
            for (Entry entry : entries.values()) {
                if (entry.owner == subtask || entry.stage == Stage.WAITING) entry.awaited = Messages.Milestone.NONE;
            }
        }
    }

    /** The subtask has gone back to the last completed checkpoint. It got {@code returned} after that checkpoint. */
    void reset(int subtask, List<Split> returned) {
        subtasks[subtask] = new Subtask();
        holds.removeIf(hold -> hold.owner == subtask);
        for (Entry entry : entries.values()) {
            if (entry.owner == subtask) entry.restart(Stage.RESTORING);
        }
        for (Split split : returned) {
            Entry entry = entries.get(split.id());
            if (entry != null && entry.owner == subtask) takeBack(entry, split);
        }
    }

    /** The readers take their snapshots later than the planner, so theirs contain every end that it knows. */
    State snapshot(long checkpoint) {
        for (Entry entry : entries.values()) {
            if (entry.stage == Stage.FINISHED) entry.finishedIn = Math.min(entry.finishedIn, checkpoint);
            if (entry.reached) entry.reachedIn = Math.min(entry.reachedIn, checkpoint);
        }
        return state();
    }

    State state() {
        List<Split> waiting = new ArrayList<>();
        List<Split> assigned = new ArrayList<>();
        for (Entry entry : entries.values()) {
            if (entry.stage == Stage.FINISHED) continue;
            (entry.stage == Stage.WAITING ? waiting : assigned)
                    .add(entry.split.until(Math.min(entry.split.end(), entry.length)));
        }
        return new State(stream, waiting, assigned, ends);
    }

    int delayedSplits() {
        return delayed.size();
    }

    /** Returns whether a split or the watermark waits only for a checkpoint. */
    boolean needsCheckpoint() {
        return !delayed.isEmpty()
                || entries.values().stream()
                        .anyMatch(entry -> entry.awaited != Messages.Milestone.NONE
                                && (entry.reached || entry.stage == Stage.FINISHED));
    }

    /** Acts on all reports so far. Does nothing while a reader is missing, because it may have a newer offset. */
    void plan(Readers readers) {
        if (!Arrays.stream(subtasks).allMatch(subtask -> subtask.present)) return;
        restoredEnds.clear();
        delayed.clear();
        Load load = new Load(new int[subtasks.length], new BitSet());
        place(load).forEach(readers::assign);
        Map<Integer, Set<Long>> surplus = surplus(load);
        Map<Integer, Set<Long>> quiet = new HashMap<>();
        Map<Integer, List<Long>> released = release(quiet);
        // The ends may be tentative. A subtask that fails now can repeat its work without the others.
        boolean atEnd = entries.values().stream().allMatch(entry -> entry.stage == Stage.FINISHED);
        if (atEnd) holds.clear();
        for (int index = 0; index < subtasks.length; ++index) {
            Subtask subtask = subtasks[index];
            if (subtask.ended) continue;
            Messages.Orders orders = new Messages.Orders(
                    !subtask.welcomed,
                    released.getOrDefault(index, List.of()),
                    quiet.getOrDefault(index, Set.of()),
                    List.copyOf(subtask.forget),
                    surplus.getOrDefault(index, Set.of()),
                    List.copyOf(subtask.taken));
            if (!orders.equals(
                    new Messages.Orders(false, List.of(), subtask.quiet, List.of(), subtask.handOver, List.of()))) {
                readers.order(index, orders);
            }
            subtask.quiet = orders.quiet();
            subtask.handOver = orders.handOver();
            subtask.welcomed = true;
            subtask.forget.clear();
            subtask.taken.clear();
            subtask.ended = atEnd;
            if (atEnd) readers.end(index);
        }
    }

    private @Nullable Entry discover(Split split) {
        Split wanted = split.before(ends);
        return wanted == null ? null : entries.computeIfAbsent(split.id(), id -> new Entry(wanted, Stage.WAITING));
    }

    /** A restored split comes from a completed checkpoint, so its end is not tentative, and any subtask may read on. */
    private void adopt(int subtask, Split split) {
        if (split.successors() != null) restoredEnds.put(split.id(), split);
        Entry entry = entries.get(split.id());
        if (entry == null) return;
        if (split.successors() != null) {
            entries.remove(split.id());
            for (Split successor : split.successors()) {
                if (entry.length == SegmentSpan.OPEN) discover(successor);
                Split finished = restoredEnds.get(successor.id());
                if (finished != null) adopt(subtask, finished);
            }
        } else if (entry.owner == NOBODY || entry.owner == subtask) {
            takeBack(entry, split);
        }
    }

    /** A checkpoint between a restart and its welcome can hold a second, older copy of a split. */
    private static void takeBack(Entry entry, Split split) {
        if (split.offset() >= entry.split.offset()) entry.split = entry.split.at(split.offset(), split.history());
        entry.restart(Stage.WAITING);
        entry.owner = NOBODY;
    }

    /** The offset is in a completed checkpoint, and so are all earlier events of the split's keys. */
    private void takeOver(int subtask, Split split) {
        subtasks[subtask].taken.add(split.id());
        Entry entry = entries.get(split.id());
        if (entry == null || entry.stage != Stage.READING || entry.owner != subtask) return;
        takeBack(entry, split);
        holds.add(new Hold(split, subtask));
        subtasks[subtask].readUntilEpoch = Integer.MAX_VALUE;
    }

    private void finish(int subtask, Split split) {
        Entry entry = entries.get(split.id());
        if (entry == null || entry.stage != Stage.READING || entry.owner != subtask) return;
        entry.stage = Stage.FINISHED;
        holds.add(new Hold(split, subtask));
        Subtask reader = subtasks[subtask];
        // Without successors, the split's events may be as new as any.
        int sealedIn = split.successors().stream().mapToInt(Split::epoch).max().orElse(Integer.MAX_VALUE);
        reader.readUntilEpoch = Math.max(reader.readUntilEpoch, sealedIn);
        for (Split successor : split.successors()) {
            Entry next = entry.length == SegmentSpan.OPEN ? discover(successor) : entries.get(successor.id());
            if (next != null && !entry.reached) next.await(entry.awaited);
        }
        entry.length = split.offset();
        if (!hasCheckpoints) entry.awaited = Messages.Milestone.NONE;
    }

    /** The checkpoint is complete. */
    void settle(long checkpoint) {
        for (Iterator<Entry> all = entries.values().iterator(); all.hasNext(); ) {
            Entry entry = all.next();
            if (entry.reachedIn <= checkpoint) entry.awaited = Messages.Milestone.NONE;
            if (entry.finishedIn > checkpoint) continue;
            subtasks[entry.owner].forget.add(entry.split.id());
            all.remove();
        }
    }

    /** Returns the splits that start now. */
    private Map<Integer, List<Split>> place(Load load) {
        Map<Entry, Set<Integer>> ready = new LinkedHashMap<>();
        for (Entry entry : entries.values()) {
            if (entry.stage == Stage.RESTORING) {
                throw new IllegalStateException("the restored state has no offset for segment " + entry.split.splitId()
                        + " of stream " + stream + ". Restore a complete checkpoint or savepoint");
            }
            if (entry.stage == Stage.READING) ++load.splits[entry.owner];
            if (entry.stage == Stage.READING && entry.awaited == Messages.Milestone.FLOWING) {
                load.starting.set(entry.owner);
            }
            Set<Integer> tentative = entry.stage == Stage.WAITING ? tentativeOwners(entry.split) : null;
            if (tentative != null) ready.put(entry, tentative);
        }
        Map<Long, Integer> homes = new HashMap<>();
        for (Hold hold : holds) hold.next().forEach(next -> homes.merge(next.id(), hold.owner, Math::min));
        Map<Entry, Integer> targets = new LinkedHashMap<>();
        List<Entry> homeless = ready.keySet().stream()
                .filter(entry -> !homes.containsKey(entry.split.id()))
                .sorted(Comparator.comparingDouble(entry -> entry.split.low()))
                .toList();
        int[] takers = takers();
        // Neighbours share a subtask, so that most merges need no checkpoint.
        for (int i = 0; i < homeless.size(); ++i) {
            int target = takers[(int) ((long) i * takers.length / homeless.size())];
            targets.put(homeless.get(i), target);
            ++load.splits[target];
        }
        for (Entry entry : ready.keySet()) {
            if (targets.containsKey(entry)) continue;
            int home = homes.get(entry.split.id());
            Set<Integer> tentative = ready.get(entry);
            int target = tentative.size() == 1 && entry.split.kind() != Split.Kind.SMALL
                    ? tentative.iterator().next()
                    : choose(entry.split, home, load);
            targets.put(entry, target);
            load.add(entry.split, home, target);
        }
        Map<Integer, List<Split>> assignments = new TreeMap<>();
        targets.forEach((entry, target) -> {
            if (!Set.of(target).containsAll(ready.get(entry))) {
                delayed.add(entry.split.id());
                return;
            }
            if (!target.equals(homes.getOrDefault(entry.split.id(), target))) {
                boolean large = entry.split.kind() == Split.Kind.LARGE;
                entry.await(large ? Messages.Milestone.FLOWING : Messages.Milestone.CAUGHT_UP);
            }
            entry.stage = Stage.READING;
            entry.owner = target;
            // A split that comes back takes the place of its hold.
            holds.removeIf(hold -> hold.owner == target && hold.split.id() == entry.split.id());
            assignments.computeIfAbsent(target, none -> new ArrayList<>()).add(entry.split);
        });
        return assignments;
    }

    /** Returns the splits that each subtask should hand over, so that the load becomes even. */
    private Map<Integer, Set<Long>> surplus(Load load) {
        Map<Integer, Set<Long>> surplus = new HashMap<>();
        // Without an order, each split has started where it belongs.
        if (!keepsOrder) return surplus;
        for (Entry entry : entries.descendingMap().values()) {
            if (entry.stage != Stage.READING || entry.awaited != Messages.Milestone.NONE) continue;
            --load.splits[entry.owner];
            int target = choose(entry.split, entry.owner, load);
            load.add(entry.split, entry.owner, target);
            if (target != entry.owner) {
                surplus.computeIfAbsent(entry.owner, none -> new HashSet<>()).add(entry.split.id());
            }
        }
        return surplus;
    }

    /** Returns the subtasks whose tentative ends precede the split, or null if an unfinished segment precedes it. */
    private @Nullable Set<Integer> tentativeOwners(Split split) {
        Set<Integer> owners = new HashSet<>();
        long firstOfEpoch = SegmentId.of(split.epoch(), 0).value();
        for (Entry older : entries.headMap(firstOfEpoch, false).descendingMap().values()) {
            if (!older.split.precedes(split)) continue;
            if (older.stage != Stage.FINISHED) return null;
            if (keepsOrder) owners.add(older.owner);
        }
        return owners;
    }

    /** Returns the subtasks for splits without a predecessor's subtask: preferably those that have no watermark yet. */
    private int[] takers() {
        if (readsAlone()) return new int[] {0};
        int[] fresh = IntStream.range(0, subtasks.length)
                .filter(index -> !subtasks[index].welcomed)
                .toArray();
        return fresh.length > 0
                ? fresh
                : IntStream.range(0, subtasks.length)
                        .filter(index -> !subtasks[index].ended)
                        .toArray();
    }

    private boolean readsAlone() {
        return keepsOrder && !hasCheckpoints;
    }

    /**
     * A subtask cannot take back a watermark. So a split may go to one that is ahead of it only if it will soon catch
     * up, because its home holds the job's watermark back until then.
     */
    private int choose(Split split, int home, Load load) {
        if (readsAlone() || split.kind() == Split.Kind.SMALL) return home;
        int best = home;
        for (int other = 0; other < subtasks.length; ++other) {
            if (subtasks[other].ended) continue;
            boolean isBehind = load.splits[other] == 0
                    && subtasks[other].readUntilEpoch <= (alignsWatermarks ? -1 : split.epoch());
            boolean catchesUp = split.kind() == Split.Kind.TAIL && !alignsWatermarks && !load.starting.get(other);
            if ((isBehind || catchesUp) && load.splits[other] < load.splits[best]) best = other;
        }
        return best;
    }

    /**
     * In history, a merge goes to the lowest of its predecessors' subtasks, so that subtask must still hold its
     * watermark. Its share of the keys then only grows, and the merges that cost a checkpoint soon cease.
     */
    private boolean needsHome(Split next) {
        Entry entry = entries.get(next.id());
        return !alignsWatermarks && next.kind() == Split.Kind.SMALL && entry != null && entry.stage == Stage.WAITING;
    }

    /**
     * Returns the holds that end now, and adds to {@code quiet} those that wait only for quiet successors. Any other
     * successor that waits for an unfinished segment needs no hold: that segment has older events.
     */
    private Map<Integer, List<Long>> release(Map<Integer, Set<Long>> quiet) {
        List<Entry> moved = entries.values().stream()
                .filter(entry -> entry.awaited != Messages.Milestone.NONE)
                .toList();
        Map<Integer, List<Long>> released = new HashMap<>();
        for (Iterator<Hold> all = holds.iterator(); all.hasNext(); ) {
            Hold hold = all.next();
            if (hold.next().stream().anyMatch(next -> delayed.contains(next.id()) || needsHome(next))) {
                continue;
            }
            List<Entry> awaited = moved.stream()
                    .filter(next -> next.owner != hold.owner && hold.covers(next.split))
                    .toList();
            if (awaited.isEmpty()) {
                released.computeIfAbsent(hold.owner, none -> new ArrayList<>()).add(hold.split.id());
                all.remove();
            } else if (awaited.stream().allMatch(next -> next.isQuiet)) {
                quiet.computeIfAbsent(hold.owner, none -> new HashSet<>()).add(hold.split.id());
            }
        }
        return released;
    }
}
