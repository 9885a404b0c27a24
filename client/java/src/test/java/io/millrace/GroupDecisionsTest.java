// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertTrue;

import io.millrace.GroupUpdate.Acquire;
import io.millrace.GroupUpdate.AddReader;
import io.millrace.GroupUpdate.BeginCheckpoint;
import io.millrace.GroupUpdate.RemoveReader;
import io.millrace.GroupUpdate.SetDistance;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import org.junit.Test;

/** The decisions of a group's member that need a certain order of events, or a reader of Pravega's. */
public class GroupDecisionsTest {
    private static final StreamName A = StreamName.parse("s/a");
    private static final StreamName B = StreamName.parse("s/b");

    private final Lease mine = Lease.create("me", 10_000);
    private GroupState state = new GroupState();

    private static GroupSegment segment(StreamName stream, int epoch, int number) {
        return new GroupSegment(stream, SegmentId.of(epoch, number));
    }

    private void apply(GroupUpdate... updates) {
        state = state.after(List.of(updates));
    }

    private void beat(Lease lease) {
        List<GroupUpdate> updates = new ArrayList<>();
        if (!state.assigned.containsKey(lease.reader())) updates.add(new AddReader(lease.reader()));
        lease.addHeartbeat(state, Map.of(), updates);
        state = state.after(updates);
    }

    private void plan(Map<GroupSegment, List<Successor>> drained, int target) {
        GroupInbox.Progress progress = new GroupInbox.Progress(state.assigned.get("me"), List.of(), drained, null);
        state = state.after(GroupPlan.of(state, mine, progress, target).updates());
    }

    @Test
    public void aCompletionReleasesNoMergeOfAnotherStream() {
        state.unassigned.putAll(Map.of(segment(A, 0, 0), 0L, segment(B, 0, 0), 0L));
        state.future.put(segment(B, 1, 2), Set.of(SegmentId.of(0, 0)));
        beat(mine);
        plan(Map.of(), 2);
        plan(Map.of(segment(A, 0, 0), List.of()), 2);
        assertEquals(Set.of(segment(B, 0, 0)), state.active().keySet());
        plan(Map.of(segment(B, 0, 0), List.of()), 2);
        assertEquals(Set.of(segment(B, 1, 2)), state.active().keySet());
    }

    @Test
    public void theMarkerOfAnOlderReaderMarksTheGroupBeyondAReset() {
        beat(mine);
        assertFalse(Marker.isGroupMarked(state));
        Marker marker = new Marker("older", "1", 0);
        apply(marker.addition());
        state = state.after(Marker.restart(state, marker.removal()));
        assertEquals(List.of(), Marker.all(state));
        assertTrue(Marker.isGroupMarked(state));
    }

    @Test
    public void noSegmentMovesWhileACheckpointWaitsForTheReader() {
        state.unassigned.putAll(Map.of(segment(A, 0, 0), 0L, segment(A, 0, 1), 0L));
        beat(mine);
        plan(Map.of(), 1);
        apply(new BeginCheckpoint("c"));
        plan(Map.of(segment(A, 0, 0), List.of()), 2);
        assertEquals(Set.of(segment(A, 0, 0)), state.assigned.get("me").keySet());
    }

    @Test
    public void silenceCountsOnlyWhileTheLogWorks() {
        beat(Lease.create("other", 10_000));
        FailureDetector detector = new FailureDetector();
        long now = 0;
        // After each outage, the other reader gets its 8 s and the time to reconnect.
        for (int quietSeconds : new int[] {7, 9, 10}) {
            for (int second = 0; second <= quietSeconds; ++second) {
                assertEquals(List.of(), detector.deadReaders());
                beat(mine);
                detector.observe(state, now);
                detector.logWorks(now);
                now += 1000;
            }
            now += 3_600_000;
        }
        assertEquals(List.of("other"), detector.deadReaders());
    }

    @Test
    public void theApplicationGetsNothingOnceEitherClockHasEndedTheLease() {
        Core core = new Core(ClientOptions.of("127.0.0.1:1"));
        GroupInbox inbox = new GroupInbox(core, () -> {});
        inbox.announce("c");
        Supplier<Object> poll = () -> inbox.poll(System.nanoTime(), 0, new AtomicBoolean());
        long later = System.nanoTime() + TimeUnit.DAYS.toNanos(1);
        inbox.extendLease(System.nanoTime(), Long.MAX_VALUE);
        assertNull(poll.get());
        inbox.extendLease(later, System.currentTimeMillis());
        assertNull(poll.get());
        inbox.extendLease(later, Long.MAX_VALUE);
        assertEquals(new GroupInbox.Reach("c"), poll.get());
        core.close();
    }

    @Test
    public void aReaderOfPravegaInheritsNoLease() {
        beat(mine);
        apply(new RemoveReader("me", Map.of()), new AddReader("me"), new SetDistance("me", 0, Map.of(), Map.of()));
        assertFalse(mine.holds(state));
    }

    @Test
    public void theOthersTakeTheShareThatAReaderOfPravegaDoesNotClaim() {
        for (int number = 0; number < 5; ++number) state.unassigned.put(segment(A, 0, number), 0L);
        beat(mine);
        apply(new AddReader("pravega"));
        Balancer balancer = new Balancer();
        assertEquals(3, balancer.target(state, "me", 0));
        assertEquals(3, balancer.target(state, "me", 14_999));
        assertEquals(5, balancer.target(state, "me", 15_000));
        for (int number = 0; number < 4; ++number) {
            assertFalse(Balancer.needsCheckpoint(state));
            apply(new Acquire("pravega", segment(A, 0, number)));
        }
        assertTrue(Balancer.needsCheckpoint(state));
    }
}
