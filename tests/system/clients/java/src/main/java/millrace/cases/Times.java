// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.BatchClientFactory;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.impl.ByteBufferSerializer;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** Silent and removed writers, automatic times on a wide stream, and seeking by wall-clock time. */
final class Times implements Case {
    private static final long TIMEOUT_MS = 5000;
    /** From 128 segments on, the count in a watermark takes two bytes. */
    private static final int WIDE = 130;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Check.together(() -> silentWriters(cluster), () -> automaticTimes(cluster, history), () -> seek(cluster, history));
    }

    private static void silentWriters(Cluster cluster) throws Exception {
        Stream patient = Marks.createStream(cluster, "patient", Marks.NEVER_MS);
        Stream limited = Marks.createStream(cluster, "limited", TIMEOUT_MS);
        try (Marks ofPatient = new Marks(cluster, patient); Marks ofLimited = new Marks(cluster, limited)) {
            long begin = System.nanoTime();
            for (Stream stream : List.of(patient, limited)) {
                Marks.note(cluster, stream, "silent", 10);
                Marks.note(cluster, stream, "busy", 20);
            }
            ofLimited.await(20);
            // A slow machine only makes this longer.
            long waited = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begin);
            Check.that(waited >= TIMEOUT_MS, "%d ms cover the timeout", waited);
            Check.equal(List.of(10L), ofPatient.lowerBounds(), "watermarks before the timeout");
            cluster.controller().removeWriter("silent", patient).join();
            ofPatient.await(20);
        }
    }

    private static void automaticTimes(Cluster cluster, History history) throws Exception {
        Stream stream = cluster.create("wide", WIDE);
        long begin = System.currentTimeMillis();
        try (var writer = cluster.writer(
                     "wide", new ByteBufferSerializer(), EventWriterConfig.builder().automaticallyNoteTime(true).build());
             Group group = new Group(cluster, history, "wide", Group.quick(stream).build());
             Group.Reader reader = group.new Reader("wide");
             Marks marks = new Marks(cluster, stream)) {
            // The writer notes the offset -1 for all other segments.
            Event event = Event.of("automatic", "key", 1, 100);
            writer.writeEvent(event.key(), event.buffer()).join();
            history.write(Cluster.nameOf(stream), event, "acked");
            Check.eventually("the window opens", () -> {
                reader.next();
                return reader.window(stream).getLowerTimeBound() != null;
            });
            long bound = reader.window(stream).getLowerTimeBound();
            Check.that(begin < bound && bound <= System.currentTimeMillis(), "%d is the writer's wall-clock time", bound);
            Check.equal(WIDE, marks.all().get(0).getStreamCut().size(), "segments in the watermark");
            reader.readUntil(1);
            history.readToEnd("group", group.name, Cluster.nameOf(stream));
        }
    }

    private static void seek(Cluster cluster, History history) throws Exception {
        Stream stream = cluster.create("sought", 2);
        try (Writer writer = new Writer(cluster, history, stream, "sought");
             var batch = BatchClientFactory.withScope(cluster.scope, cluster.config)) {
            writer.writeRound(50);
            cluster.rescale(stream, 3);
            writer.writeRound(50);
            StreamCut middle = cluster.tail(stream);
            AtomicLong time = new AtomicLong();
            Check.eventually("the index separates the present from the events", () -> {
                time.set(System.currentTimeMillis());
                return cluster.cutAt(stream, time.get()).equals(middle);
            });
            writer.writeRound(30);
            cluster.rescale(stream, 2);
            writer.writeRound(30);
            StreamCut found = cluster.cutAt(stream, time.get());
            Check.equal(middle, found, "the cut after more events and a scale");
            Check.equal(60L, Batches.readAll(batch, history, stream, "since", found, StreamCut.UNBOUNDED), "events since the time");
            Batches.readAll(batch, history, stream, "since-1970", cluster.cutAt(stream, 1), StreamCut.UNBOUNDED);
            history.readToEnd("reader", "since-1970", Cluster.nameOf(stream));
            Check.equal(cluster.tail(stream), cluster.cutAt(stream, Long.MAX_VALUE), "the cut in the future");
        }
    }
}
