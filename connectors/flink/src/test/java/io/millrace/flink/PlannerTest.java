// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import io.millrace.KeyRange;
import io.millrace.Segment;
import io.millrace.SegmentId;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.IntStream;
import org.apache.flink.api.connector.source.SourceEvent;
import org.junit.Test;

/** -Dseeds=N runs more seeds, and -Dseed=N begins with another. */
public class PlannerTest {
    private static final long FIRST = Long.getLong("seed", 0);
    private static final long SEEDS = Long.getLong("seeds", 300);

    @Test
    public void everyEventArrivesOnceInOrderAndInTime() {
        for (long seed = FIRST; seed < FIRST + SEEDS; ++seed) {
            Throwable failure = failureOf(seed, PlannerSimulation.Mistake.NONE);
            if (failure != null) throw new AssertionError("seed " + seed + ": " + failure, failure);
        }
    }

    @Test
    public void aSuccessorThatIsRestoredBeforeItsPredecessorStaysFinished() throws IOException {
        new PlannerSimulation(1800, PlannerSimulation.Mistake.NONE).run();
    }

    @Test
    public void theSimulationNoticesEachPlantedMistake() {
        for (PlannerSimulation.Mistake mistake : PlannerSimulation.Mistake.values()) {
            if (mistake == PlannerSimulation.Mistake.NONE) continue;
            assertTrue(mistake.name(), IntStream.range(0, 1500).anyMatch(seed -> failureOf(seed, mistake) != null));
        }
    }

    private static Throwable failureOf(long seed, PlannerSimulation.Mistake mistake) {
        try {
            new PlannerSimulation(seed, mistake).run();
            return null;
        } catch (AssertionError | IOException | IllegalStateException failure) {
            return failure;
        }
    }

    /** Records where each segment starts. */
    private static final class Placement implements Planner.Readers {
        final Map<String, Integer> owners = new TreeMap<>();
        final Set<Long> released = new HashSet<>();
        final Map<Integer, Set<Long>> quiet = new TreeMap<>();
        final Planner planner;

        Placement(int parallelism, Split... first) {
            planner = new Planner(new Planner.State("s/t", List.of(first), List.of(), List.of()), parallelism, true);
            for (int subtask = 0; subtask < parallelism; ++subtask) report(subtask, new Messages.Hello(List.of()));
        }

        void report(int subtask, SourceEvent event) {
            planner.report(subtask, event);
            planner.plan(this);
        }

        void checkpoint(long id) {
            planner.snapshot(id);
            report(0, new Messages.Completed(id));
        }

        void finish(Split split, Split... successors) {
            report(owners.remove(split.splitId()), new Messages.Finished(List.of(split.finish(List.of(successors)))));
        }

        @Override
        public void assign(int subtask, List<Split> splits) {
            splits.forEach(split -> owners.put(split.splitId(), subtask));
        }

        @Override
        public void order(int subtask, Messages.Orders orders) {
            released.addAll(orders.release());
            quiet.put(subtask, orders.quiet());
        }

        @Override
        public void end(int subtask) {}
    }

    private static Split split(int epoch, int number, double low, double high, Split.Kind kind) {
        return Split.of(new Segment(SegmentId.of(epoch, number), new KeyRange(low, high)), 0, kind);
    }

    @Test
    public void historyNeedsNoCheckpoint() {
        Split whole = split(0, 0, 0, 1, Split.Kind.SMALL);
        Placement job = new Placement(4, whole);
        for (int epoch = 1; epoch < 1000; epoch += 2) {
            Split left = split(epoch, 0, 0, 0.5, Split.Kind.SMALL);
            Split right = split(epoch, 1, 0.5, 1, Split.Kind.SMALL);
            job.finish(whole, left, right);
            whole = split(epoch + 1, 0, 0, 1, Split.Kind.SMALL);
            job.finish(left, whole);
            job.finish(right, whole);
        }
        assertEquals(Map.of("1000.0", 0), job.owners);
    }

    @Test
    public void aMergeInHistoryGoesToTheLowestSubtask() {
        Split left = split(0, 0, 0, 0.5, Split.Kind.SMALL);
        Split right = split(0, 1, 0.5, 1, Split.Kind.SMALL);
        Split whole = split(1, 2, 0, 1, Split.Kind.SMALL);
        Placement job = new Placement(2, left, right);
        job.finish(left, whole);
        job.finish(right, whole);
        assertEquals(Map.of(), job.owners);
        job.checkpoint(1);
        assertEquals(Map.of("1.2", 0), job.owners);
    }

    @Test
    public void aHoldLastsUntilTheMovedKeysHaveCaughtUpOrArePaused() {
        Split whole = split(0, 0, 0, 1, Split.Kind.TAIL);
        Split moved = split(1, 2, 0.5, 1, Split.Kind.TAIL);
        Split heir = split(2, 3, 0.5, 1, Split.Kind.TAIL);
        SourceEvent caughtUp = new Messages.Progress(Map.of(heir.id(), Messages.Milestone.CAUGHT_UP), 0);
        for (SourceEvent event : List.of(caughtUp, new Messages.Paused())) {
            Placement job = new Placement(2, whole);
            job.finish(whole, split(1, 1, 0, 0.5, Split.Kind.TAIL), moved);
            job.checkpoint(1);
            job.finish(moved, heir);
            job.checkpoint(2);
            assertEquals(Set.of(moved.id()), job.released);
            job.report(1, event);
            job.checkpoint(3);
            assertEquals(Set.of(moved.id(), whole.id()), job.released);
        }
    }

    @Test
    public void aHoldStandsInForAQuietSuccessorAndItsHeir() {
        Split whole = split(0, 0, 0, 1, Split.Kind.TAIL);
        Split moved = split(1, 2, 0.5, 1, Split.Kind.TAIL);
        Split heir = split(2, 3, 0.5, 1, Split.Kind.TAIL);
        Placement job = new Placement(2, whole);
        job.finish(whole, split(1, 1, 0, 0.5, Split.Kind.TAIL), moved);
        job.checkpoint(1);
        job.report(1, new Messages.Progress(Map.of(moved.id(), Messages.Milestone.QUIET), 0));
        job.checkpoint(2);
        assertEquals(Set.of(whole.id()), job.quiet.get(0));
        job.finish(moved, heir);
        job.checkpoint(3);
        assertEquals(Set.of(), job.quiet.get(0));
        assertEquals(Set.of(moved.id()), job.released);
        job.report(1, new Messages.Progress(Map.of(heir.id(), Messages.Milestone.CAUGHT_UP), 0));
        job.checkpoint(4);
        assertEquals(Set.of(moved.id(), whole.id()), job.released);
    }

    @Test
    public void theTailAndLargeSegmentsSpreadAfterACheckpoint() {
        for (Split.Kind kind : List.of(Split.Kind.TAIL, Split.Kind.LARGE)) {
            Split whole = split(0, 0, 0, 1, kind);
            Placement job = new Placement(3, whole);
            job.planner.snapshot(1);
            job.finish(whole, split(1, 1, 0, 0.3, kind), split(1, 2, 0.3, 0.6, kind), split(1, 3, 0.6, 1, kind));
            job.planner.snapshot(2);
            job.report(0, new Messages.Completed(1));
            assertEquals(Map.of("1.1", 0), job.owners);
            job.report(0, new Messages.Completed(2));
            assertEquals(Map.of("1.1", 0, "1.2", 1, "1.3", 2), job.owners);
        }
    }
}
