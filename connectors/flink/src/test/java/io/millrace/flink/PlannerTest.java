// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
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
        int handOvers = 0;
        for (long seed = FIRST; seed < FIRST + SEEDS; ++seed) {
            PlannerSimulation simulation = new PlannerSimulation(seed, PlannerSimulation.Mistake.NONE);
            try {
                simulation.run();
            } catch (AssertionError | IOException | RuntimeException failure) {
                throw new AssertionError("seed " + seed + ": " + failure, failure);
            }
            handOvers += simulation.handOvers;
        }
        assertTrue(handOvers + " hand-overs", SEEDS < 100 || handOvers > SEEDS / 4);
    }

    @Test
    public void aSuccessorThatIsRestoredBeforeItsPredecessorStaysFinished() {
        Split first = split(0, 0, 0, 1, Split.Kind.SMALL);
        Split second = split(1, 1, 0, 1, Split.Kind.SMALL);
        Split third = split(2, 2, 0, 1, Split.Kind.SMALL);
        Planner planner = new Planner(new Planner.State("s/t", List.of(), List.of(first), List.of()), 2, true, true);
        planner.report(0, new Messages.Hello(List.of(second.finish(List.of(third)))));
        planner.report(1, new Messages.Hello(List.of(first.finish(List.of(second)))));
        assertEquals(List.of(third), planner.state().waiting());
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
        final Set<String> released = new HashSet<>();
        final Map<Integer, Set<Long>> quiet = new TreeMap<>();
        final Map<Integer, Set<Long>> surplus = new TreeMap<>();
        final Map<Long, Split> assigned = new TreeMap<>();
        final Set<Integer> ended = new HashSet<>();
        final Planner planner;

        Placement(int parallelism, Split... first) {
            this(parallelism, true, true, first);
        }

        Placement(int parallelism, boolean hasCheckpoints, boolean keepsOrder, Split... first) {
            Planner.State state = new Planner.State("s/t", List.of(first), List.of(), List.of());
            planner = new Planner(state, parallelism, hasCheckpoints, keepsOrder);
            for (int subtask = 0; subtask < parallelism; ++subtask) report(subtask, new Messages.Hello(List.of()));
        }

        void report(int subtask, SourceEvent event) {
            planner.report(subtask, event);
            planner.plan(this);
        }

        void checkpoint(long id) {
            planner.snapshot(id);
            new TreeMap<>(surplus)
                    .forEach((subtask, ids) -> report(
                            subtask,
                            new Messages.HandedOver(
                                    id, ids.stream().sorted().map(assigned::get).toList())));
            report(0, new Messages.Completed(id));
        }

        void finish(Split split, Split... successors) {
            report(owners.remove(split.splitId()), new Messages.Finished(List.of(split.finish(List.of(successors)))));
        }

        @Override
        public void assign(int subtask, List<Split> splits) {
            splits.forEach(split -> owners.put(split.splitId(), subtask));
            splits.forEach(split -> assigned.put(split.id(), split));
        }

        @Override
        public void order(int subtask, Messages.Orders orders) {
            orders.release().forEach(id -> released.add(new SegmentId(id) + " on " + subtask));
            quiet.put(subtask, orders.quiet());
            surplus.put(subtask, orders.handOver());
        }

        @Override
        public void end(int subtask) {
            ended.add(subtask);
        }
    }

    private static Split split(int epoch, int number, double low, double high, Split.Kind kind) {
        return Split.of(new Segment(SegmentId.of(epoch, number), new KeyRange(low, high)), 0, kind, 0);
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
            assertEquals(Set.of("0.0 on 0", "1.2 on 1"), job.released);
            assertFalse(job.planner.needsCheckpoint());
            job.report(1, event);
            assertEquals(event == caughtUp, job.planner.needsCheckpoint());
            job.checkpoint(3);
            assertEquals(Set.of("0.0 on 0", "1.2 on 1", "1.2 on 0"), job.released);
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
        assertEquals(Set.of(moved.id()), job.quiet.get(0));
        job.finish(moved, heir);
        job.checkpoint(3);
        assertEquals(Set.of(), job.quiet.get(0));
        assertEquals(Set.of("0.0 on 0", "1.2 on 1"), job.released);
        job.report(1, new Messages.Progress(Map.of(heir.id(), Messages.Milestone.CAUGHT_UP), 0));
        job.checkpoint(4);
        assertEquals(Set.of("0.0 on 0", "1.2 on 1", "1.2 on 0"), job.released);
    }

    private static void splitInThree(Placement job, Split whole) {
        Split.Kind kind = whole.kind();
        job.finish(whole, split(1, 1, 0, 0.3, kind), split(1, 2, 0.3, 0.6, kind), split(1, 3, 0.6, 1, kind));
    }

    @Test
    public void theTailAndLargeSegmentsStartAtOnceAndSpreadAtABarrier() {
        for (Split.Kind kind : List.of(Split.Kind.TAIL, Split.Kind.LARGE)) {
            Split whole = split(0, 0, 0, 1, kind);
            Placement job = new Placement(3, whole);
            splitInThree(job, whole);
            assertEquals(Map.of("1.1", 0, "1.2", 0, "1.3", 0), job.owners);
            assertFalse(job.planner.needsCheckpoint());
            job.checkpoint(1);
            assertEquals(Map.of("1.1", 0, "1.2", 1, "1.3", 2), job.owners);
            assertTrue(job.surplus.values().stream().allMatch(Set::isEmpty));
        }
    }

    @Test
    public void withoutOrderNothingWaitsForACheckpoint() {
        for (boolean hasCheckpoints : List.of(true, false)) {
            Split whole = split(0, 0, 0, 1, Split.Kind.TAIL);
            Placement job = new Placement(3, hasCheckpoints, false, whole);
            splitInThree(job, whole);
            assertEquals(Map.of("1.1", 0, "1.2", 1, "1.3", 2), job.owners);
            for (Split part : List.copyOf(job.assigned.values()).subList(1, 4)) {
                job.finish(part, split(2, 4, 0, 1, Split.Kind.TAIL));
            }
            assertEquals(Set.of("2.4"), job.owners.keySet());
        }
    }

    @Test
    public void withoutOrderASegmentThatEndsTwiceStartsItsSuccessorsOnce() {
        Split whole = split(0, 0, 0, 1, Split.Kind.TAIL);
        Split left = split(1, 1, 0, 0.5, Split.Kind.TAIL);
        Split right = split(1, 2, 0.5, 1, Split.Kind.TAIL);
        Placement job = new Placement(2, true, false, whole);
        job.finish(whole.at(10), left, right);
        job.finish(right);
        job.planner.reset(0, List.of(whole, left));
        job.report(0, new Messages.Hello(List.of()));
        job.checkpoint(1);
        Planner restored = new Planner(job.planner.state(), 1, true, false);
        restored.report(0, new Messages.Hello(List.of(whole.at(10).finish(List.of(left, right)))));
        assertEquals(List.of(left), restored.state().waiting());
        job.finish(whole.at(10), left, right);
        assertEquals(Set.of("1.1"), job.owners.keySet());
    }

    @Test
    public void aMergeAcrossSubtasksAsksForACheckpoint() {
        Split left = split(0, 0, 0, 0.5, Split.Kind.TAIL);
        Split right = split(0, 1, 0.5, 1, Split.Kind.TAIL);
        Placement job = new Placement(2, left, right);
        job.finish(left, split(1, 2, 0, 1, Split.Kind.TAIL));
        assertFalse(job.planner.needsCheckpoint());
        job.finish(right, split(1, 2, 0, 1, Split.Kind.TAIL));
        assertEquals(1, job.planner.delayedSplits());
        assertTrue(job.planner.needsCheckpoint());
        job.checkpoint(1);
        assertFalse(job.planner.needsCheckpoint());
    }

    @Test
    public void theJobEndsWithoutACheckpointAndAFailedSubtaskRepeatsItsWorkAlone() {
        Split left = split(0, 0, 0, 0.5, Split.Kind.SMALL);
        Split right = split(0, 1, 0.5, 1, Split.Kind.SMALL);
        Placement job = new Placement(2, left, right);
        job.finish(left);
        assertEquals(Set.of(), job.ended);
        job.finish(right);
        assertEquals(Set.of(0, 1), job.ended);
        job.planner.reset(1, List.of(right));
        job.report(1, new Messages.Hello(List.of()));
        assertEquals(Map.of("0.1", 1), job.owners);
    }

    @Test
    public void aReaderResumesWhenACheckpointTakesUnusuallyLong() {
        List<Split> splits = List.of(split(0, 0, 0, 1, Split.Kind.TAIL));
        long slow = 10 * HandOver.PATIENCE_NANOS;
        HandOver reader = new HandOver();
        reader.obey(new Messages.Orders(false, List.of(), Set.of(), List.of(), Set.of(0L), List.of()));
        assertEquals(splits, reader.barrier(1, splits, 0));
        assertEquals(splits, reader.resuming(HandOver.PATIENCE_NANOS + 1));
        reader.complete(1, slow);
        assertEquals(List.of(), reader.leaving().splits());
        reader.barrier(2, splits, 2 * slow);
        assertEquals(List.of(), reader.resuming(3 * slow));
        reader.complete(2, 3 * slow);
        assertEquals(splits, reader.leaving().splits());
    }
}
