// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.CRC32C;
import org.jspecify.annotations.Nullable;

/**
 * Where a group's member, the client's thread and the application meet. It fetches the reader's segments; events travel
 * to the application, and its progress travels back. An event is "returned" when poll() hands it out, and "finished"
 * after settle(). Any thread.
 */
final class GroupInbox {
    /** The application's progress, as far as the group may rely on it. */
    record Progress(
            Map<GroupSegment, Long> finished,
            List<GroupSegment> released,
            Map<GroupSegment, List<Successor>> drained,
            @Nullable Map<GroupSegment, Long> atCheckpoint) {}

    /** The position after the returned events, for a bookmark. {@code hasNews}: some of them are not finished. */
    record Commit(Map<GroupSegment, Long> offsets, boolean hasNews) {}

    /** What the application's thread must do before it gets another event. */
    sealed interface Chore {}

    record Settle() implements Chore {}

    record Move(Lane lane, boolean leaves) implements Chore {}

    record Rejoin(long losses) implements Chore {}

    /** Two checkpoints may have the same name, so the inbox compares these by identity. */
    record Reach(String checkpoint) implements Chore {}

    private enum Phase {
        READING,
        RELEASING,
        DRAINED,
        DROPPED
    }

    /** One segment, from its acquisition until the reader gives it up. */
    private static final class Lane {
        final GroupSegment segment;
        final GroupUpdate.Range range;
        final SegmentFetcher fetcher;
        Phase phase = Phase.READING;
        /** The application has heard that it has the segment, and not yet that it leaves. */
        boolean announced;

        long returned;
        long finished;
        List<Successor> successors = List.of();
        /** The checksums of the events that the group skips, by offset. */
        Map<Long, Long> skipped = Map.of();

        Lane(GroupSegment segment, GroupUpdate.Range range, SegmentFetcher fetcher, long offset) {
            this.range = range;
            this.segment = segment;
            this.fetcher = fetcher;
            returned = offset;
            finished = offset;
        }
    }

    /** It has an item or a failure. */
    private record Arrival(
            Lane lane,
            SegmentReader.@Nullable Item item,
            @Nullable MillraceException failure) {}

    private static final Pattern SKIP = Pattern.compile("(\\d{1,18})~(\\d{1,10})");

    private final Core core;
    private final Runnable progressed;
    /** Not shared, because only the end of its connection cancels a waiting read. */
    private final StoreCalls stores;
    /** The reader has reached a store when it joined the group. */
    private final AtomicBoolean connected = new AtomicBoolean(true);

    private final Map<GroupSegment, Lane> lanes = new TreeMap<>();
    /** At most one for each lane, because a fetcher continues only when poll() has begun with its item. */
    private final Deque<Arrival> arrivals = new ArrayDeque<>();

    private final Set<Lane> unsettled = new HashSet<>();
    /** The lanes whose arrival the application has yet to hear of. */
    private final Set<Lane> arriving = new LinkedHashSet<>();
    /** The announced lanes that return no more events. */
    private final Set<Lane> leaving = new LinkedHashSet<>();

    private boolean announcesMoves;
    private boolean mayHaveMoves;
    private @Nullable Move move;
    /** The client's thread reads this without the lock. */
    private volatile NavigableSet<String> startNotes = new TreeSet<>();
    /** The arrival whose events poll() is returning. */
    private @Nullable Arrival current;
    /** The lane of the event that the application may still be working on, and that event's offset. */
    private @Nullable Lane inHand;

    private long inHandOffset;
    private boolean mustSettle;
    private @Nullable Reach checkpoint;
    private @Nullable Map<GroupSegment, Long> atCheckpoint;
    private long leaseEndNanos = System.nanoTime();
    private long leaseEndUnixMillis;
    private boolean atEnd;
    private long losses;
    private long lossesReported;
    private int abandonedReads;
    private boolean committing;
    /** A bookmark's commit has failed, so nothing may go on until the reader has left and joined again. */
    private boolean spoiled;

    private @Nullable MillraceException failing;
    private @Nullable MillraceException failed;

    /** {@code progressed} runs under this inbox's lock when progress() has changed. */
    GroupInbox(Core core, Runnable progressed) {
        this.core = core;
        this.progressed = progressed;
        stores = new StoreCalls(core);
    }

    /** Starts and stops fetching so that the lanes match {@code held}. */
    synchronized void assign(Map<GroupSegment, Long> held, GroupState state) {
        keepOnly(held.keySet());
        startNotes = PartitionStarts.notesOf(state);
        List<Lane> added = new ArrayList<>();
        held.forEach((segment, offset) -> {
            if (lanes.containsKey(segment)) return;
            long begin = Math.max(0, offset);
            SegmentSpan span = new SegmentSpan(
                    segment.id(), begin, Math.max(begin, state.ends.getOrDefault(segment, SegmentSpan.OPEN)));
            SegmentFetcher fetcher = new SegmentFetcher(
                    core,
                    stores,
                    connected,
                    segment.stream(),
                    span,
                    () -> PartitionStarts.noted(startNotes, segment.stream()));
            // Pravega's reader stores -1 for a segment that it has read to the end.
            if (offset < 0) fetcher.skipToEnd();
            added.add(new Lane(segment, state.rangeOf(segment), fetcher, offset));
        });
        added.forEach(lane -> lanes.put(lane.segment, lane));
        lanes.forEach((segment, lane) -> lane.skipped = skippedIn(state, segment));
        added.forEach(this::fetch);
        if (!announcesMoves || added.isEmpty()) return;
        arriving.addAll(added);
        noteMoves();
    }

    /** Drops all other lanes. */
    synchronized void keepOnly(Set<GroupSegment> held) {
        List<Lane> dropped = lanes.values().stream()
                .filter(lane -> !held.contains(lane.segment))
                .toList();
        halt(dropped, Phase.DROPPED);
        lanes.keySet().retainAll(held);
    }

    /** Makes poll() return a {@link Move} for each segment that arrives or leaves. */
    synchronized void announceMoves() {
        announcesMoves = true;
        lanes.values().stream().filter(lane -> lane.phase == Phase.READING).forEach(arriving::add);
        noteMoves();
    }

    /** Returns the same move until it is done. Segments leave before others arrive. */
    synchronized @Nullable Move nextMove() {
        if (move != null || !mayHaveMoves) return move;
        for (Lane lane : leaving) {
            if (lane.phase == Phase.DROPPED || !unsettled.contains(lane)) return move = new Move(lane, true);
        }
        if (arriving.isEmpty()) {
            mayHaveMoves = false;
            return null;
        }
        Lane lane = arriving.iterator().next();
        arriving.remove(lane);
        lane.announced = true;
        return move = new Move(lane, false);
    }

    synchronized void done(Move chore) {
        move = null;
        if (!chore.leaves) return;
        leaving.remove(chore.lane);
        chore.lane.announced = false;
        progressed.run();
    }

    synchronized SegmentKeys keysOf(Move chore) {
        Lane lane = chore.lane;
        KeyRange range =
                lane.range.equals(GroupUpdate.Range.UNKNOWN) ? null : new KeyRange(lane.range.low(), lane.range.high());
        return new SegmentKeys(
                lane.segment.stream(), lane.segment.id(), range, chore.leaves && lane.phase == Phase.DROPPED);
    }

    /** Stops returning the events of all but {@code count} segments. */
    synchronized void shrinkTo(int count) {
        // A segment without unfinished events can move without waiting for the application.
        List<Lane> surplus = lanes.values().stream()
                .filter(lane -> lane.phase == Phase.READING)
                .sorted(Comparator.comparing(lane -> !unsettled.contains(lane)))
                .skip(count)
                .toList();
        halt(surplus, Phase.RELEASING);
        if (surplus.stream().anyMatch(unsettled::contains)) requestSettle();
    }

    synchronized void announce(@Nullable String name) {
        if (Objects.equals(name, checkpoint == null ? null : checkpoint.checkpoint)) return;
        checkpoint = name == null ? null : new Reach(name);
        atCheckpoint = null;
        notifyAll();
    }

    synchronized void setAtEnd(boolean ended) {
        atEnd = ended;
        if (ended) notifyAll();
    }

    synchronized void requestSettle() {
        mustSettle |= !unsettled.isEmpty();
        if (mustSettle) notifyAll();
    }

    synchronized Progress progress() {
        Progress progress = new Progress(finished(), new ArrayList<>(), new TreeMap<>(), atCheckpoint);
        for (Lane lane : lanes.values()) {
            if (unsettled.contains(lane) || lane.announced) continue;
            if (lane.phase == Phase.RELEASING) progress.released.add(lane.segment);
            if (lane.phase == Phase.DRAINED) progress.drained.put(lane.segment, lane.successors);
        }
        return progress;
    }

    /** poll() returns events only until either clock reaches its end. The first one stops while the machine sleeps. */
    synchronized void extendLease(long endNanos, long endUnixMillis) {
        leaseEndNanos = endNanos;
        leaseEndUnixMillis = endUnixMillis;
        notifyAll();
    }

    synchronized void reportLoss() {
        announce(null);
        keepOnly(Set.of());
        atEnd = false;
        failing = null;
        spoiled = false;
        ++losses;
        notifyAll();
    }

    synchronized boolean hasUnreportedLoss() {
        return lossesReported != losses;
    }

    synchronized void fail(MillraceException why) {
        if (failed == null) failed = why;
        notifyAll();
    }

    /** Fails once the returned events are finished, so that the group does not repeat them. Null withdraws that. */
    synchronized void failWhenSettled(@Nullable MillraceException why) {
        failing = why;
        if (why != null) notifyAll();
    }

    synchronized @Nullable MillraceException failure() {
        return failed;
    }

    synchronized void close() {
        keepOnly(Set.of());
        core.loop.execute(stores.links::close);
    }

    synchronized boolean isAtEnd() {
        return atEnd && failed == null && failing == null && !spoiled && !hasUnreportedLoss();
    }

    /** Returns an Event, a Chore, or null after the timeout, at the end, or when {@code closing} is set. */
    synchronized @Nullable Object poll(long begin, long timeoutNanos, AtomicBoolean closing) {
        inHand = null;
        while (!closing.get()) {
            long now = System.nanoTime();
            Object next = take(now);
            long left = timeoutNanos - (now - begin);
            if (next != null || atEnd && !spoiled || left <= 0) return next;
            core.loop.checkMayBlock();
            try {
                TimeUnit.NANOSECONDS.timedWait(this, left);
            } catch (InterruptedException interrupt) {
                throw Loop.interrupted();
            }
        }
        return null;
    }

    synchronized void wakeUp() {
        notifyAll();
    }

    /** Counts the returned events as finished. */
    synchronized void settle() {
        unsettled.forEach(lane -> lane.finished = lane.returned);
        unsettled.clear();
        inHand = null;
        mustSettle = false;
        mayHaveMoves |= !leaving.isEmpty();
        progressed.run();
    }

    synchronized boolean refusesCommits() {
        return failed != null || spoiled || hasUnreportedLoss();
    }

    /** Returns null if the inbox refuses commits. */
    synchronized @Nullable Commit beginCommit() {
        if (refusesCommits()) return null;
        committing = true;
        Map<GroupSegment, Long> offsets = new TreeMap<>();
        lanes.forEach((segment, lane) -> offsets.put(segment, lane.returned));
        return new Commit(offsets, !unsettled.isEmpty());
    }

    /** Follows each attempt to commit, also one that did not begin. */
    synchronized void endCommit(boolean succeeded) {
        committing = false;
        if (succeeded) {
            settle();
        } else if (!hasUnreportedLoss()) {
            spoiled = true;
            progressed.run();
        }
    }

    synchronized boolean isSpoiled() {
        return spoiled;
    }

    /** Returns whether the reader's bookmark may have later offsets than progress(), or may yet get them. */
    synchronized boolean mayBeBehindBookmark() {
        return committing || spoiled;
    }

    /** Takes back the event that the application may have failed on. No poll() may follow. */
    synchronized void takeBackLast() {
        if (inHand != null) inHand.returned = inHandOffset;
    }

    synchronized void done(Rejoin chore) {
        lossesReported = chore.losses;
    }

    synchronized void done(Reach chore) {
        if (chore != checkpoint) return;
        atCheckpoint = finished();
        progressed.run();
    }

    private @Nullable Object take(long now) {
        if (nextMove() != null) return move;
        if (failed != null) throw failed.withEffect(false);
        if (hasUnreportedLoss()) return new Rejoin(losses);
        if (spoiled) return null;
        if (mustSettle) return new Settle();
        if (failing != null) return takeFailure(failing);
        if (now - leaseEndNanos >= 0 || System.currentTimeMillis() >= leaseEndUnixMillis) return null;
        if (checkpoint != null && atCheckpoint == null) return unsettled.isEmpty() ? checkpoint : new Settle();
        if (current != null && current.item instanceof SegmentReader.Events run && run.hasNext()) {
            return takeEvent(current.lane, run);
        }
        current = null;
        Arrival next = arrivals.peek();
        if (next == null) return null;
        if (next.failure != null) return takeFailure(next.failure);
        arrivals.remove();
        Lane lane = next.lane;
        if (next.item instanceof SegmentReader.End end) {
            // The successors wait until the application has finished this segment's events.
            lane.phase = Phase.DRAINED;
            lane.successors = end.successors();
            if (lane.announced) leaving.add(lane);
            mustSettle = true;
            return new Settle();
        }
        fetch(lane);
        if (next.item instanceof SegmentReader.Gap gap) {
            // A segment that is gone has no offset behind the gap. Without the mark for a segment's end, each new
            // reader would meet the same gap.
            lane.returned = gap.offset() > lane.returned ? Math.min(gap.offset(), lane.fetcher.span.end()) : -1;
            unsettled.add(lane);
            throw new MillraceException(
                    Code.TRUNCATED, "a truncation deleted unread events of segment " + lane.segment);
        }
        current = next;
        return takeEvent(lane, (SegmentReader.Events) Objects.requireNonNull(next.item));
    }

    private @Nullable Object takeEvent(Lane lane, SegmentReader.Events run) {
        Event event = run.next();
        if (lane.returned == lane.finished) unsettled.add(lane);
        // After a loss of events, another one may have the offset.
        Long checksum = lane.skipped.isEmpty() ? null : lane.skipped.get(event.offset());
        if (checksum != null && checksum == checksumOf(event)) {
            lane.returned = run.offset();
            return take(System.nanoTime());
        }
        inHand = lane;
        inHandOffset = lane.returned;
        lane.returned = run.offset();
        return event;
    }

    /** docs/formats/reader-group.md, "Skipped events", describes these entries. */
    private static Map<Long, Long> skippedIn(GroupState state, GroupSegment segment) {
        String prefix = "#skip." + segment.stream() + "/" + segment.id().value() + "@";
        Map<Long, Long> skipped = new TreeMap<>();
        for (String note :
                state.distances.subMap(prefix, prefix + Character.MAX_VALUE).keySet()) {
            Matcher parts = SKIP.matcher(note.substring(prefix.length()));
            if (parts.matches()) skipped.put(Long.valueOf(parts.group(1)), Long.valueOf(parts.group(2)));
        }
        return skipped;
    }

    private static long checksumOf(Event event) {
        CRC32C checksum = new CRC32C();
        checksum.update(event.payload());
        return checksum.getValue();
    }

    /** The member then stores the position and leaves, so that a failed reader does not block its group. */
    private Chore takeFailure(MillraceException why) {
        if (!unsettled.isEmpty()) return new Settle();
        failed = why;
        progressed.run();
        throw why.withEffect(false);
    }

    private Map<GroupSegment, Long> finished() {
        Map<GroupSegment, Long> offsets = new TreeMap<>();
        lanes.forEach((segment, lane) -> offsets.put(segment, lane.finished));
        return offsets;
    }

    private void halt(List<Lane> some, Phase phase) {
        if (some.isEmpty()) return;
        for (Lane lane : some) {
            if (lane.phase == Phase.READING) ++abandonedReads;
            lane.phase = phase;
            lane.fetcher.stopped = true;
            arriving.remove(lane);
            if (lane.announced) leaving.add(lane);
        }
        if (!leaving.isEmpty()) noteMoves();
        arrivals.removeIf(arrival -> arrival.lane.phase != Phase.READING);
        if (current != null && current.lane.phase != Phase.READING) current = null;
        if (abandonedReads < SegmentReader.ABANDONED_READS_MAX) return;
        abandonedReads = 0;
        core.loop.execute(() -> stores.links.shutAll(link -> link.error("lost a connection that the client retired")));
    }

    private void noteMoves() {
        mayHaveMoves = true;
        notifyAll();
    }

    private void fetch(Lane lane) {
        int bytes = SegmentReader.readBytes(core, lanes.size());
        core.loop.execute(() -> lane.fetcher.fetch(
                bytes,
                item -> arrive(new Arrival(lane, item, null)),
                failure -> arrive(new Arrival(lane, null, MillraceException.of(failure)))));
    }

    private synchronized void arrive(Arrival arrival) {
        if (arrival.lane.phase != Phase.READING) return;
        arrivals.add(arrival);
        notifyAll();
    }
}
