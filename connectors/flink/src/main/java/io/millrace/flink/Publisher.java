// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.Bookmark;
import io.millrace.BookmarkName;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.Position;
import io.millrace.SegmentId;
import io.millrace.StreamName;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Stores the position of each completed checkpoint in a bookmark. The enumerator's thread collects the parts of a
 * checkpoint, and a thread of its own talks to the server, so that an outage delays no checkpoint.
 */
final class Publisher {
    private static final Logger LOG = LoggerFactory.getLogger(Publisher.class);
    /** Flink reports neither the completion of a savepoint, nor every failure of a checkpoint. */
    private static final int PENDING_MAX = 16;
    /** Flink gives an enumerator a minute to close. */
    private static final long CLOSE_SECONDS = 40;

    private record Parts(Planner.State planner, Map<Integer, List<Split>> readers, boolean isLast) {}

    private record Due(long checkpoint, Unread unread, List<Split> ends, List<Long> partitionStarts, boolean isLast) {}

    private final MillraceClient client;
    private final StreamName stream;
    private final BookmarkName name;
    private final Bookmark bookmark;
    private final int parallelism;
    private final TreeMap<Long, Parts> pending = new TreeMap<>();
    private final AtomicReference<@Nullable Due> newest = new AtomicReference<>();
    private final ExecutorService background = Executors.newSingleThreadExecutor(work -> {
        Thread thread = new Thread(work, "millrace-bookmark");
        thread.setDaemon(true);
        return thread;
    });

    private final String mark;
    /** No state has this mark yet, so no restore can have output to commit. */
    private boolean isMarkNew;

    private long completed;
    private volatile long taken;
    private volatile long published;
    /** A commit that has failed, which the bookmark needs again before any other. Only the background uses it. */
    private @Nullable List<Position> failed;

    /** Opens and marks the bookmark. That fails if it has the mark of another job. */
    Publisher(
            MillraceClient client,
            StreamName stream,
            BookmarkName name,
            int parallelism,
            String mark,
            boolean isMarkNew) {
        this.mark = mark;
        this.isMarkNew = isMarkNew;
        this.client = client;
        this.stream = stream;
        this.name = name;
        this.parallelism = parallelism;
        bookmark = Outages.atStart(() -> client.bookmarks().open(name, mark));
    }

    /** Returns the newest checkpoint whose position the bookmark has, or 0. Any thread. */
    long published() {
        return published;
    }

    /** Returns the state with the mark. */
    Planner.State snapshot(long checkpoint, Planner.State planner, boolean stopsJob) {
        pending.put(checkpoint, new Parts(planner, new HashMap<>(), stopsJob || planner.isFinished()));
        if (pending.size() > PENDING_MAX) pending.pollFirstEntry();
        isMarkNew = false;
        return planner.withMark(mark);
    }

    void report(int subtask, Messages.Snapshot snapshot) {
        Parts parts = pending.get(snapshot.checkpoint());
        if (parts == null) return;
        parts.readers.put(subtask, snapshot.splits());
        if (snapshot.checkpoint() == completed) complete(completed);
    }

    void complete(long checkpoint) {
        completed = Math.max(completed, checkpoint);
        pending.headMap(completed).clear();
        Parts parts = pending.get(completed);
        Unread unread = parts == null ? null : Unread.of(parts.planner, parts.readers, parallelism);
        if (unread == null) return;
        pending.remove(completed);
        taken = completed;
        if (newest.getAndSet(
                        new Due(completed, unread, parts.planner.ends(), parts.planner.partitionStarts(), parts.isLast))
                == null) {
            background.execute(() -> publish(newest.getAndSet(null)));
        }
    }

    /** Waits for the last position, because a job that stops with a savepoint closes right after it. */
    void close() {
        if (isMarkNew) background.execute(this::withdraw);
        background.shutdown();
        try {
            background.awaitTermination(CLOSE_SECONDS, TimeUnit.SECONDS);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
        }
        background.shutdownNow();
        if (published < taken) {
            LOG.error("Bookmark {} lacks checkpoint {}, so a job that starts there repeats events", name, taken);
        }
    }

    private void publish(Due due) {
        if (!bookmark.isOpen()) return;
        try {
            if (failed != null) commit(failed);
            List<Position> positions = new ArrayList<>(bookmark.positions());
            positions.removeIf(position -> position.stream().equals(stream));
            positions.add(Outages.outlast(() -> positionOf(due)));
            if (!Set.copyOf(positions).equals(Set.copyOf(bookmark.positions()))) commit(positions);
            published = due.checkpoint;
            if (due.isLast) unmark();
        } catch (MillraceException failure) {
            // A failure of the job would open the bookmark again, and two jobs would take it from each other for ever.
            LOG.error(
                    "Cannot publish checkpoint {} in bookmark {}. {}",
                    due.checkpoint,
                    name,
                    bookmark.isOpen()
                            ? "The next checkpoint tries again"
                            : "It was unmarked, deleted, or opened by a clone of this job, so this job goes on without"
                                    + " it",
                    failure);
        } catch (InterruptedException closed) {
            Thread.currentThread().interrupt();
        }
    }

    private void unmark() throws InterruptedException {
        failed = bookmark.positions();
        Outages.outlast(() -> {
            bookmark.unmark();
            return name;
        });
        failed = null;
    }

    /** A job that fails at its start must not keep the corrected one from starting. */
    private void withdraw() {
        try {
            bookmark.unmark();
        } catch (MillraceException failure) {
            LOG.info("Bookmark {} keeps the mark of this job: {}", name, failure.getMessage());
        }
    }

    private void commit(List<Position> positions) throws InterruptedException {
        failed = positions;
        Outages.outlast(() -> {
            bookmark.commit(List.of(), positions);
            return positions;
        });
        failed = null;
    }

    /** The planner forgets a split that has ended, so the server must name it. */
    private Position positionOf(Due due) {
        Map<SegmentId, Long> unread = offsetsOf(due.unread.oldest());
        int history = historyOf(due.unread.oldest());
        if (!due.unread.omitsKeys()) return new Position(stream, unread, history, due.partitionStarts);
        Position until = due.ends.isEmpty() ? null : new Position(stream, offsetsOf(Unread.oldestOf(due.ends)));
        return new Position(
                stream, client.segments().positionOf(stream, unread, until).offsets(), history, due.partitionStarts);
    }

    /** The splits of a job that has outlived a restore differ until each has had an event. */
    private int historyOf(List<Split> splits) {
        Map<Integer, List<Split>> byHistory =
                splits.stream().filter(split -> split.history() != 0).collect(Collectors.groupingBy(Split::history));
        if (byHistory.size() == 1) return byHistory.keySet().iterator().next();
        int current = client.streams().head(stream).history();
        byHistory.forEach((id, some) -> client.segments().check(new Position(stream, offsetsOf(some), id)));
        return current;
    }

    private static Map<SegmentId, Long> offsetsOf(List<Split> splits) {
        return splits.stream().collect(Collectors.toMap(Split::segment, Split::offset));
    }
}
