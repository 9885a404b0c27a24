// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.Stream;
import io.pravega.shared.watermarks.Watermark;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * A reader's time window follows the slower of two writers through a split, a server crash and a merge.
 */
final class TimeWindows implements Case {
    private static final int KEYS = 20;
    /** An event's time is its sequence number, plus this lead for the fast writer. */
    private static final long LEAD = 1_000_000;

    private final Map<Place, Long> times = new HashMap<>();
    private volatile long lowerBound = 0;
    private volatile long total = Long.MAX_VALUE;
    private long round = 0;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream stream = Marks.createStream(cluster, "timed", Marks.NEVER_MS);
        // A watermark waits only for writers that the controller knows.
        Marks.note(cluster, stream, "slow", 0);
        Marks.note(cluster, stream, "fast", LEAD);
        try (Group group = new Group(cluster, history, "timed", Group.quick(stream).build());
             Group.Reader reader = group.new Reader("reader")) {
            Check.together(() -> write(cluster, history, stream), () -> read(reader, stream));
            history.readToEnd("group", group.name, Cluster.nameOf(stream));
        }
        try (Marks marks = new Marks(cluster, stream)) {
            List<Long> bounds = marks.lowerBounds();
            Check.equal(List.copyOf(new TreeSet<>(bounds)), bounds, "rising watermarks");
            marks.all().forEach(this::checkMark);
        }
    }

    private void write(Cluster cluster, History history, Stream stream) throws Exception {
        try (Writer slow = new Writer(cluster, history, stream, "slow"); Writer fast = new Writer(cluster, history, stream, "fast")) {
            advance(slow, fast);
            cluster.rescale(stream, 5);
            advance(slow, fast);
            Crash.now();
            // The restarted controller must remember the slow writer. If it did not, the fast one would now move the watermark.
            fast.noteTime(LEAD + round);
            awaitPeriods(cluster);
            cluster.rescale(stream, 2);
            advance(slow, fast);
            total = slow.written() + fast.written();
        }
    }

    private static void awaitPeriods(Cluster cluster) throws Exception {
        Stream clock = cluster.create("clock", 1);
        try (Marks marks = new Marks(cluster, clock)) {
            for (long time = 1; time <= 2; ++time) {
                Marks.note(cluster, clock, "clock", time);
                marks.await(time);
            }
        }
    }

    private void advance(Writer slow, Writer fast) throws Exception {
        long before = round;
        Check.eventually("the window passes " + before, () -> {
            ++round;
            slow.writeRound(KEYS);
            slow.noteTime(round);
            fast.writeRound(KEYS);
            fast.noteTime(LEAD + round);
            return lowerBound > before;
        });
    }

    private void read(Group.Reader reader, Stream stream) {
        while (reader.own() < total) {
            var next = reader.next();
            if (next.getEvent() != null) {
                long time = reader.event.seq() + (reader.event.writer().equals("fast") ? LEAD : 0);
                Check.that(time > lowerBound, "the event's time %d is above the bound %d", time, lowerBound);
                times.put(Place.of(next.getEventPointer()), time);
            }
            long bound = Objects.requireNonNullElse(reader.window(stream).getLowerTimeBound(), 0L);
            Check.that(bound >= lowerBound, "the bound rises from %d to %d", lowerBound, bound);
            lowerBound = bound;
        }
    }

    /** A reader at the tail would not notice a cut that lies too early, so this compares the cut with every event. */
    private void checkMark(Watermark mark) {
        Check.that(mark.getLowerTimeBound() == 0 || mark.getUpperTimeBound() >= LEAD, "%s includes the fast writer", mark);
        TreeMap<Long, Long> cut = new TreeMap<>();
        mark.getStreamCut().forEach((segment, offset) -> cut.put(segment.getSegmentId(), offset));
        times.forEach((place, time) -> {
            long segment = place.segment().getSegmentId();
            boolean before = segment < cut.firstKey() || place.offset() < cut.getOrDefault(segment, 0L);
            Check.that(before || time > mark.getLowerTimeBound(), "%s with the time %d lies before %s", place, time, mark);
        });
    }
}
