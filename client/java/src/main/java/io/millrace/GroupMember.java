// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The thread of a group reader. Its loop follows the group's log, compares the state with the application's progress,
 * and appends the difference. It derives every record from the current state, so a lost race and a lost reply need no
 * special handling. Times are milliseconds. Other threads call only the methods that are not private.
 */
final class GroupMember implements Core.Drain {
    private static final Logger LOG = LoggerFactory.getLogger(GroupMember.class);
    private static final long BATCHING_PER_READER = 10;
    private static final long RETRY_PAUSE = 200;

    final Lease lease;
    final GroupInbox inbox;
    final @Nullable GroupBookmark bookmark;
    private final Core core;
    private final GroupReplica replica;
    private final GroupDuties duties;
    private final long storeInterval;
    private final FailureDetector detector = new FailureDetector();
    private final Balancer balancer = new Balancer();
    private final Set<Long> namesakeHeartbeats = new HashSet<>();
    private final CompletableFuture<Void> joined = new CompletableFuture<>();
    private final CompletableFuture<MillraceException> ended = new CompletableFuture<>();
    private final Thread thread;

    /** The log may have records that the replica lacks. */
    private boolean stale = true;

    /** The log has named these readers. */
    private boolean inside;

    private boolean farewellSent;
    private int conflicts;
    private long heartbeatAt;
    private long settleAt = now();
    /** The delay until the next round, if the last plan was empty. */
    private long idleFor;
    /** The commit that the next successful record covers. */
    private CompletableFuture<Void> storing = CompletableFuture.completedFuture(null);

    private volatile boolean leaving;
    private volatile boolean left;
    /** This object's lock guards these two. */
    private boolean woken;

    private @Nullable CompletableFuture<Void> requestedCommit;

    private GroupMember(GroupCalls calls, GroupName group, Lease lease, long storeInterval, boolean withBookmark) {
        core = calls.core;
        this.lease = lease;
        this.storeInterval = storeInterval;
        replica = new GroupReplica(calls, group);
        inbox = new GroupInbox(core, this::wake);
        duties = new GroupDuties(calls, group, this::wake);
        bookmark = withBookmark ? new GroupBookmark(core, group, lease, inbox, this::wake) : null;
        thread = newThread("millrace-group-" + lease.reader(), this::run);
    }

    static GroupMember join(GroupCalls calls, GroupName group, Lease lease, long storeInterval, boolean withBookmark) {
        GroupMember member = new GroupMember(calls, group, lease, storeInterval, withBookmark);
        calls.core.addDrain(member);
        member.thread.start();
        try {
            calls.core.loop.join(member.joined);
            if (member.bookmark != null) {
                member.bookmark.awaitOpen();
                MillraceException failure = member.inbox.failure();
                if (failure != null) {
                    Loop.outwait(member.begin(), calls.core.options.connectTimeout);
                    throw failure.withEffect(false);
                }
            }
        } catch (MillraceException failure) {
            // An interrupted caller leaves a member behind that may have joined.
            member.begin();
            throw failure;
        }
        return member;
    }

    static long now() {
        return Math.floorDiv(System.nanoTime(), 1_000_000);
    }

    private static Thread newThread(String name, Runnable task) {
        Thread created = new Thread(task, name);
        created.setDaemon(true);
        return created;
    }

    static Thread startThread(String name, Runnable task) {
        Thread started = newThread(name, task);
        started.start();
        return started;
    }

    /** Stores the position of the finished events, and waits up to the connect timeout. */
    void commit() {
        CompletableFuture<Void> stored = new CompletableFuture<>();
        synchronized (this) {
            requestedCommit = stored;
            wake();
        }
        if (ended.isDone()) throw ended.join().withEffect(false);
        boolean inTime = Loop.outwait(stored, core.options.connectTimeout);
        if (inbox.hasUnreportedLoss()) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "reader " + lease.reader()
                            + " could not store its position: its group was reset, or took it for dead");
        }
        if (!inTime) throw notStored(core.options.connectTimeout);
        core.loop.join(stored);
    }

    /** Stores the position of the finished events, leaves the group, and ends the thread. */
    void leave(Duration timeout) {
        boolean hadFailed = inbox.failure() != null;
        boolean inTime = Loop.outwait(begin(), timeout);
        abandon();
        if (left || hadFailed) return;
        throw inTime ? ended.join().withEffect(true) : notStored(timeout);
    }

    @Override
    public CompletableFuture<?> begin() {
        // No event may follow the farewell.
        inbox.fail(GroupReader.closedError());
        leaving = true;
        wake();
        return ended;
    }

    @Override
    public void abandon() {
        thread.interrupt();
    }

    private MillraceException notStored(Duration timeout) {
        return new MillraceException(
                        Code.UNAVAILABLE,
                        "reader " + lease.reader() + " could not store its position within " + timeout.toMillis()
                                + " ms")
                .withEffect(true);
    }

    private synchronized void wake() {
        woken = true;
        notifyAll();
    }

    private synchronized void notifyOfNews() {
        notifyAll();
    }

    /** Returns early when the condition holds. */
    private synchronized void sleep(long millis, BooleanSupplier early) {
        long end = now() + millis;
        try {
            for (long rest = millis; rest > 0 && !early.getAsBoolean(); rest = end - now()) wait(rest);
        } catch (InterruptedException stopped) {
            throw Loop.interrupted();
        }
    }

    private void run() {
        MillraceException reason = GroupReader.closedError();
        try {
            while (!left) roundWithRetries();
            if (bookmark != null) bookmark.tidyUp(replica.state(), replica.revision());
            // If this fails, the checkpoint stays unpublished, and the next reader retries.
            duties.publish(replica.state());
        } catch (RuntimeException | Error failure) {
            if (!left) reason = MillraceException.of(failure);
        }
        inbox.fail(reason);
        inbox.close();
        duties.stop();
        if (bookmark != null) bookmark.stop();
        replica.close();
        core.removeDrain(this);
        joined.completeExceptionally(reason);
        ended.complete(reason);
        takeCommit();
        storing.completeExceptionally(reason.withEffect(true));
    }

    private void roundWithRetries() {
        long since = now();
        long limit = core.options.retryTimeout.toMillis();
        while (true) {
            try {
                round();
                return;
            } catch (MillraceException failure) {
                if (!failure.isTransient() || !joined.isDone() || limit > 0 && now() - since >= limit) throw failure;
                stale = true;
                sleep(RETRY_PAUSE, () -> false);
            }
        }
    }

    private synchronized void takeCommit() {
        woken = false;
        // Only one thread commits at a time, so the caller of an earlier commit has given up.
        if (requestedCommit != null) storing = requestedCommit;
        requestedCommit = null;
    }

    private void round() {
        if (stale) replica.refresh();
        stale = false;
        if (!joined.isDone() && conflicts == 0) new GroupHistory(core, replica).check();
        long startedNanos = System.nanoTime();
        long startedUnixMillis = System.currentTimeMillis();
        long started = now();
        takeCommit();
        GroupState state = replica.state();
        detector.observe(state, started);
        List<GroupUpdate> updates = lease.holds(state) ? planInside(state, started) : planOutside(state);
        if (left) return;
        if (updates.isEmpty()) {
            idle();
        } else if (replica.tryWrite(updates)) {
            conflicts = 0;
            heartbeatAt = started;
            left = farewellSent;
            // A record that finishes a reset stores no position, and ends the lease.
            if (lease.holds(replica.state())) {
                inbox.extendLease(startedNanos + lease.validFor() * 1_000_000, startedUnixMillis + lease.validFor());
                storing.complete(null);
            }
            detector.logWorks(now());
            joined.complete(null);
        } else {
            stale = true;
            farewellSent = false;
            // All readers react to the same record at once; random pauses spread their attempts.
            long rivals = Math.min(4L * ++conflicts, state.assigned.size() + 1);
            long spread = Math.min((now() - started + 1) * rivals, lease.heartbeatInterval() / 2);
            sleep(ThreadLocalRandom.current().nextLong(spread + 1), () -> false);
        }
    }

    private void idle() {
        CompletableFuture<Void> news = replica.news(this::notifyOfNews);
        long begin = now();
        sleep(idleFor, () -> woken || news.isDone());
        // If each reader fetched each heartbeat separately, the load would grow with the square of the group's size.
        long batch = Math.min(idleFor, replica.state().assigned.size() * BATCHING_PER_READER);
        sleep(begin + batch - now(), () -> woken);
        stale = news.isDone() || !inside;
    }

    private List<GroupUpdate> planOutside(GroupState state) {
        if (bookmark != null) bookmark.forget();
        if (inside && !farewellSent) {
            LOG.warn(
                    "reader {} has lost its segments: group {} was reset, or took it for dead{}",
                    lease.reader(),
                    replica.group,
                    bookmark == null ? "" : ", or a commit failed");
            inbox.reportLoss();
        }
        inside = false;
        List<GroupUpdate> updates = new ArrayList<>();
        left = leaving;
        if (left) return updates;
        if (state.distances.containsKey(Marker.STATE_MARK)) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "reader group " + replica.group + " is marked for C++ workers with state, whose states would lack"
                            + " the events that this reader takes. Use another group");
        }
        if (bookmark == null && Marker.isGroupMarked(state)) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "reader group " + replica.group + " is marked for readers with a bookmark, whose output would lack"
                            + " the events that this reader takes. Use another group, or end that with"
                            + " `millrace group unmark " + replica.group + "`");
        }
        if (state.assigned.containsKey(lease.reader())) {
            idleFor = detector.interval();
            if (!isNamesakeDead(state)) return updates;
            Lease.addRemoval(state, lease.reader(), updates);
        }
        updates.add(new GroupUpdate.AddReader(lease.reader()));
        lease.addHeartbeat(state, Map.of(), updates);
        if (bookmark != null) bookmark.addMarker(replica.revision(), updates);
        return updates;
    }

    /** Throws if the other reader with this name is alive. */
    private boolean isNamesakeDead(GroupState state) {
        String name = lease.reader();
        namesakeHeartbeats.add(state.distances.get(name));
        // One new heartbeat proves nothing: it may have been in flight when its sender died.
        if (!Lease.holders(state).contains(name) || namesakeHeartbeats.size() > 2) {
            throw new MillraceException(
                    Code.FAILED_PRECONDITION,
                    "reader group " + replica.group + " already has a reader " + name
                            + ". Choose another name, or remove that reader if it is dead");
        }
        // A reader cannot write before it joins, so this round's read must serve as proof that the log works.
        detector.logWorks(now());
        return detector.deadReaders().contains(name);
    }

    private List<GroupUpdate> planInside(GroupState state, long now) {
        String name = lease.reader();
        inside = true;
        if (inbox.failure() != null) leaving = true;
        // This comes before the progress is read, because a closing reader settles first.
        boolean leaves = leaving;
        // So does this. A reader that leaves begins no commit, so the progress then covers its bookmark.
        boolean keepsMarker = inbox.mayBeBehindBookmark();
        boolean mayAcquire = !leaves && (bookmark == null || bookmark.advance(state, replica.revision()));
        namesakeHeartbeats.clear();
        // The checkpoint comes last, because its offsets must cover a segment that the previous record acquired.
        inbox.assign(state.assigned.get(name), state);
        inbox.announce(state.waitingFor(name).stream().findFirst().orElse(null));
        if (now >= settleAt) {
            inbox.requestSettle();
            settleAt = now + storeInterval;
        }
        int target = balancer.target(state, name, now);
        inbox.shrinkTo(target);
        GroupPlan plan = GroupPlan.of(state, lease, inbox.progress(), mayAcquire ? target : 0);
        List<GroupUpdate> updates = plan.updates();
        boolean freed = duties.freeMerges(state, updates);
        inbox.failWhenSettled(duties.replacedStream(state));
        inbox.setAtEnd(duties.isAtEnd(state));
        if (leaves) {
            duties.addFarewell(state, updates);
            Lease.addRemoval(state, name, updates);
            if (bookmark != null && !keepsMarker) bookmark.addRemoval(updates);
            farewellSent = true;
            return updates;
        }
        if (inbox.isSpoiled()) {
            // The marker stays, so the next holder of the segments learns whether the failed commit was decided.
            Lease.addRemoval(state, name, updates);
            return updates;
        }
        int own = updates.size();
        if (bookmark != null) bookmark.addRecovery(state, updates);
        addEvictions(state, updates);
        long untilCheckpoint = duties.addDue(state, name, now, updates);
        long untilHeartbeat = heartbeatAt + detector.interval() - now;
        idleFor = Math.min(Math.min(untilHeartbeat, untilCheckpoint), settleAt - now);
        boolean due = plan.news() || freed || updates.size() > own || untilHeartbeat <= 0 || !storing.isDone();
        return due ? updates : List.of();
    }

    private void addEvictions(GroupState state, List<GroupUpdate> updates) {
        for (String reader : detector.deadReaders()) {
            if (!reader.equals(lease.reader())) Lease.addRemoval(state, reader, updates);
        }
        // Pravega's readerOffline() leaves the lease behind.
        for (Lease other : Lease.all(state)) {
            if (!other.holds(state)) updates.add(new GroupUpdate.RemoveReader(other.key(), Map.of()));
        }
    }
}
