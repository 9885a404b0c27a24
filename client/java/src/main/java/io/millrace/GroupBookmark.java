// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.ByteString;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Marks;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The bookmarks of a group reader (docs/formats/bookmarks.md). Each membership has its own bookmark, and a marker in
 * the group's state. Before a reader takes the segments of one that has left, it fences that reader's bookmark, and
 * copies its offsets into the state.
 *
 * <p>The application's thread calls awaitOpen() and commit(), and the member's thread all other methods. The latter
 * make their calls on a thread of their own, so they never delay a heartbeat.
 */
final class GroupBookmark {
    private static final Logger LOG = LoggerFactory.getLogger(GroupBookmark.class);
    private static final long RETRY_PAUSE_NANOS = 200_000_000;

    private static final class Membership {
        final Marker marker;
        final Marks.BookmarkRequest name;
        /** Null until the bookmark is open. */
        volatile Marks.@Nullable BookmarkVersion version;

        Membership(Marker marker, Marks.BookmarkRequest name) {
            this.marker = marker;
            this.name = name;
        }
    }

    /** The offsets of the markers' bookmarks, which are fenced. */
    private record Recovery(long generation, List<Marker> markers, List<Position> positions) {}

    private final Core core;
    private final BookmarkCalls calls;
    private final GroupName group;
    private final Lease lease;
    private final GroupInbox inbox;
    private final Runnable wake;
    private volatile @Nullable Membership current;
    private volatile @Nullable Recovery recovery;
    private volatile boolean calling;
    private @Nullable Thread caller;
    /** This reader may have removed a marker, whose bookmark the controller can now delete. */
    private boolean sweepIsDue;

    GroupBookmark(Core core, GroupName group, Lease lease, GroupInbox inbox, Runnable wake) {
        this.core = core;
        this.group = group;
        this.lease = lease;
        this.inbox = inbox;
        this.wake = wake;
        calls = new BookmarkCalls(core);
    }

    /** Waits up to the connect timeout until the bookmark is open, or until no commit can work. */
    void awaitOpen() {
        core.loop.poll(core.options.connectTimeout, () -> isOpen(current) || inbox.refusesCommits());
    }

    /** Commits the transactions with the position after the returned events. After a failure, the reader rejoins. */
    void commit(List<Transaction> transactions) {
        String what = "reader " + lease.reader() + " of group " + group + " cannot commit";
        boolean done = false;
        try {
            if (!transactions.isEmpty()) awaitOpen();
            // This comes first. If the inbox then knows of no loss, the returned events belong to this membership.
            Membership mine = current;
            GroupInbox.Commit commit = inbox.beginCommit();
            if (commit == null) {
                throw new MillraceException(Code.FAILED_PRECONDITION, what + ": it has lost its segments, or left");
            }
            if (commit.hasNews() || !transactions.isEmpty()) {
                if (!isOpen(mine)) throw new MillraceException(Code.UNAVAILABLE, what + ": its bookmark is not open");
                Marks.BookmarkReply reply = calls.decide(
                        "commitBookmark",
                        BookmarkCalls.prepare(
                                mine.name.toBuilder().setVersion(mine.version),
                                transactions,
                                positionsOf(commit.offsets())));
                BookmarkCalls.conclude(reply, transactions, what);
                mine.version = reply.getVersion();
            }
            done = true;
        } finally {
            inbox.endCommit(done);
        }
    }

    /** The membership has ended. This must precede the inbox's report of the loss. */
    void forget() {
        current = null;
    }

    /** Adds the marker and the group's mark to the record that joins the group at this offset of its log. */
    void addMarker(long revision, List<GroupUpdate> updates) {
        updates.add(Marker.groupMark());
        updates.add(new Marker(lease.reader(), lease.session(), revision).addition());
    }

    /** Starts the call that is due, and returns whether the reader may acquire segments. Its lease must hold. */
    boolean advance(GroupState state, long revision) {
        List<Marker> all = Marker.all(state);
        List<Marker> ended = Marker.ended(state, all);
        if (current == null) {
            Marker own = all.stream()
                    .filter(one -> one.belongsTo(lease))
                    .max(Comparator.comparingLong(Marker::number))
                    .orElseThrow(() -> new MillraceException(
                            Code.CORRUPT, "the state of group " + group + " has lost the marker of " + lease.reader()));
            current = new Membership(
                    own, request(group, lease.reader(), state, own.number()).build());
        }
        Membership mine = current;
        if (!calling && mine.version == null) {
            call(() -> open(mine));
        } else if (!calling && !ended.isEmpty() && recoveryOf(state, all) == null) {
            Marks.BookmarkRequest request = recoveryRequest(state, revision, all, ended);
            call(() -> recover(request, ended));
        } else if (!calling && ended.isEmpty() && sweepIsDue) {
            sweepIsDue = false;
            Marks.BookmarkRequest request = recoveryRequest(state, revision, all, List.of());
            call(() -> sweep(request));
        }
        return mine.version != null && ended.isEmpty();
    }

    /** Adds the updates that move the unassigned segments to their recovered offsets, and remove those markers. */
    void addRecovery(GroupState state, List<GroupUpdate> updates) {
        Recovery found = recoveryOf(state, Marker.all(state));
        if (found == null) return;
        for (Position position : found.positions) {
            position.offsets().forEach((id, offset) -> {
                GroupSegment segment = new GroupSegment(position.stream(), id);
                // Pravega's reader stores -1 for a segment that it has read to the end.
                long stored = state.unassigned.getOrDefault(segment, -1L);
                if (stored < 0 || stored >= offset) return;
                updates.add(new GroupUpdate.Acquire(lease.reader(), segment));
                updates.add(new GroupUpdate.Release(lease.reader(), segment, offset));
            });
        }
        found.markers.forEach(marker -> updates.add(marker.removal()));
        sweepIsDue = true;
    }

    /** For a farewell that stores all committed offsets. */
    void addRemoval(List<GroupUpdate> updates) {
        Membership mine = current;
        if (mine == null) return;
        updates.add(mine.marker.removal());
        sweepIsDue = true;
    }

    /** Blocks. The reader has left, and deletes its bookmark unless the state still has its marker. */
    void tidyUp(GroupState state, long revision) {
        try {
            // An open that is still under way would create the bookmark after the sweep.
            if (caller != null) caller.join();
        } catch (InterruptedException abandoned) {
            throw Loop.interrupted();
        }
        if (sweepIsDue) sweep(recoveryRequest(state, revision, Marker.all(state), List.of()));
    }

    void stop() {
        if (caller != null) caller.interrupt();
    }

    private static boolean isOpen(@Nullable Membership membership) {
        return membership != null && membership.version != null;
    }

    private static List<Position> positionsOf(Map<GroupSegment, Long> offsets) {
        Map<StreamName, Map<SegmentId, Long>> cuts = GroupSettings.byStream();
        offsets.forEach((segment, offset) -> {
            // A negative offset marks a segment that is gone or finished, so no event of it can repeat.
            if (offset < 0) return;
            cuts.computeIfAbsent(segment.stream(), none -> new HashMap<>()).put(segment.id(), offset);
        });
        List<Position> positions = new ArrayList<>();
        cuts.forEach((stream, cut) -> positions.add(new Position(stream, cut)));
        return positions;
    }

    /** Another reader may have used the same offsets, and then moved the segments on. */
    private @Nullable Recovery recoveryOf(GroupState state, List<Marker> all) {
        Recovery found = recovery;
        return found != null && found.generation == state.settings.generation() && all.containsAll(found.markers)
                ? found
                : null;
    }

    static Marks.BookmarkRequest.Builder request(GroupName group, String reader, GroupState state, long number) {
        ByteBuffer id = ByteBuffer.allocate(16)
                .putLong(state.settings.id().getMostSignificantBits())
                .putLong(state.settings.id().getLeastSignificantBits());
        return BookmarkCalls.request(group.scope(), group.group())
                .setReader(Marks.BookmarkReader.newBuilder()
                        .setGroupId(ByteString.copyFrom(id.array()))
                        .setGeneration(state.settings.generation())
                        .setNumber(number)
                        .setName(reader));
    }

    private Marks.BookmarkRequest recoveryRequest(
            GroupState state, long revision, List<Marker> all, List<Marker> ended) {
        return request(group, lease.reader(), state, revision)
                .addAllMarked(all.stream().map(Marker::number).toList())
                .addAllEnded(ended.stream().map(Marker::number).toList())
                .build();
    }

    private boolean open(Membership mine) {
        Marks.BookmarkReply reply = calls.open(mine.name.toBuilder());
        if (BookmarkCalls.isOk(reply)) mine.version = reply.getVersion();
        return BookmarkCalls.isOk(reply);
    }

    private boolean recover(Marks.BookmarkRequest request, List<Marker> ended) {
        Marks.BookmarkReply reply = calls.decide("recoverBookmarks", request);
        if (!BookmarkCalls.isOk(reply)) return false;
        recovery = new Recovery(
                request.getReader().getGeneration(), ended, BookmarkCalls.positions(reply.getPositionsList()));
        return true;
    }

    private boolean sweep(Marks.BookmarkRequest request) {
        try {
            calls.decide("recoverBookmarks", request);
        } catch (MillraceException failure) {
            LOG.debug("the next recovery of reader group {} will delete its old bookmarks", group, failure);
        }
        return true;
    }

    /** Unfinished work stays visible in the state, so a later round retries it, after a pause. */
    private void call(BooleanSupplier work) {
        calling = true;
        caller = GroupMember.startThread("millrace-group-bookmark", () -> {
            try {
                if (!attempt(work)) core.loop.await(() -> core.loop.pause(RETRY_PAUSE_NANOS));
            } catch (RuntimeException | Error failure) {
                inbox.fail(MillraceException.of(failure));
            } finally {
                calling = false;
                wake.run();
            }
        });
    }

    private boolean attempt(BooleanSupplier work) {
        try {
            return work.getAsBoolean();
        } catch (MillraceException failure) {
            if (!failure.isTransient()) throw failure;
            LOG.warn("reader group {} will ask for its bookmarks again: {}", group, failure.getMessage());
            return false;
        }
    }
}
