// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.SynchronizerClientFactory;
import io.pravega.client.admin.impl.ReaderGroupManagerImpl.ReaderGroupStateInitSerializer;
import io.pravega.client.admin.impl.ReaderGroupManagerImpl.ReaderGroupStateUpdatesSerializer;
import io.pravega.client.segment.impl.Segment;
import io.pravega.client.state.SynchronizerConfig;
import io.pravega.client.state.Update;
import io.pravega.client.stream.Checkpoint;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.impl.CheckpointImpl;
import io.pravega.client.stream.impl.ReaderGroupState;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import millrace.cases.MixedGroup.Side;

/** A Java reader and a C++ reader share a group. The scenarios mostly wait for Java's timers, so they run side by side. */
final class MixedGroups implements Case {
    /** C++ compacts a group's log after 256 KiB, and Java after 512 KiB. */
    private static final int COMPACTED_BY_CPP = 300_000;
    private static final int COMPACTED_BY_JAVA = 600_000;
    private static final int FILLER_BYTES = 30_000;

    private Cluster cluster;
    private Cpp cpp;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        this.cluster = cluster;
        cpp = new Cpp(cluster);
        Check.together(
                () -> scales(Side.JAVA), () -> scales(Side.CPP),
                () -> resetToCheckpoint(Side.JAVA), () -> resetToCheckpoint(Side.CPP),
                this::cutsAndWindows, this::compactionsAndKill, () -> incompleteCheckpoint(history));
    }

    private void scales(Side creator) throws Exception {
        try (MixedGroup mixed = new MixedGroup(cluster, "scales", creator, true)) {
            mixed.startJava();
            mixed.write();
            mixed.startCpp("cpp", MixedGroup.PATIENT_S);
            for (int count : new int[] {7, 2}) {
                mixed.write();
                cluster.rescale(mixed.stream, count);
            }
            mixed.write();
            mixed.finish();
            mixed.awaitExactDelivery();
        }
    }

    /** One side creates the group and takes a checkpoint in the middle of a merge. The other side resets the group to it. */
    private void resetToCheckpoint(Side taker) throws Exception {
        try (MixedGroup mixed = new MixedGroup(cluster, "resets", taker, false)) {
            mixed.startCpp("cpp", MixedGroup.PATIENT_S);
            mixed.startJava();
            mixed.write();
            mixed.awaitExactDelivery();
            cluster.rescale(mixed.stream, 1);
            Path saved = Files.createTempFile("checkpoint", null);
            if (taker == Side.JAVA) {
                Files.write(saved, Event.bytesOf(mixed.checkpoint().toBytes()));
            } else {
                cpp.millrace("group", "checkpoint", mixed.name, "--save", saved.toString());
            }
            List<String> later = mixed.write();
            deliverWithCheckpoints(mixed);
            mixed.awaitExactDelivery();

            // Events may repeat from here on: Java applies its reset again if a reader has completed it first.
            mixed.expectAgain(later);
            if (taker == Side.JAVA) {
                cpp.millrace("group", "reset", mixed.name, "--checkpoint", saved.toString());
            } else {
                Checkpoint checkpoint = Checkpoint.fromBytes(ByteBuffer.wrap(Files.readAllBytes(saved)));
                mixed.group.resetReaderGroup(Group.quick(mixed.stream).disableAutomaticCheckpoints().startFromCheckpoint(checkpoint).build());
            }
            mixed.await("both readers rejoin", () -> mixed.group.getOnlineReaders().equals(Set.of("java", "cpp")));
            deliverWithCheckpoints(mixed);
        }
    }

    /** Java's checkpoint omits a finished predecessor of a merge. Java's own reset would wait for that segment forever. */
    private void incompleteCheckpoint(History history) throws Exception {
        Stream stream = cluster.create("incomplete", 1);
        cluster.rescale(stream, 2);
        try (Writer writer = new Writer(cluster, history, stream, "writer");
             Group group = new Group(cluster, history, "incomplete", Group.quick(stream).build())) {
            writer.writeRound(50);
            Map<Segment, Long> half = Map.ofEntries(cluster.tail(stream).asImpl().getPositions().entrySet().iterator().next());
            cluster.rescale(stream, 1);
            writer.writeRound(1);
            var constructor = CheckpointImpl.class.getDeclaredConstructor(String.class, Map.class);
            constructor.setAccessible(true);
            Path saved = Files.write(Files.createTempFile("checkpoint", null), Event.bytesOf(constructor.newInstance("half", half).toBytes()));
            cpp.millrace("group", "reset", Cluster.nameOf(stream), "--checkpoint", saved.toString());
            try (Group.Reader reader = group.new Reader("java")) {
                Check.eventually("Java reads the merged segment", () -> reader.next().getEvent() != null);
                Check.equal(2L, reader.event.seq(), "the first event after the reset");
            }
        }
    }

    /** The Java reader gives up a finished segment only at a checkpoint. */
    private static void deliverWithCheckpoints(MixedGroup mixed) throws Exception {
        mixed.await("all events arrive", () -> {
            if (mixed.hasEachEvent()) return true;
            mixed.checkpoint();
            return false;
        });
        awaitEachEvent(mixed);
    }

    /** Java's views of the group include the progress of the C++ reader. */
    private void cutsAndWindows() throws Exception {
        try (MixedGroup mixed = new MixedGroup(cluster, "cuts", Side.JAVA, false)) {
            mixed.startCpp("cpp", MixedGroup.PATIENT_S);
            mixed.startJava();
            mixed.write();
            mixed.lines.writer.noteTime(17);
            mixed.awaitExactDelivery();
            mixed.await("Java's time window advances", () -> Objects.equals(17L, mixed.lowerTimeBound));
            Check.equal(Map.of(mixed.stream, cluster.tail(mixed.stream)), mixed.group.generateStreamCuts(cluster.executor).join(), "cuts");
            mixed.checkpoint();
            Check.equal(0L, mixed.group.getMetrics().unreadBytes(), "unread bytes");
        }
    }

    /** Each side loads a snapshot of the other. The dead reader's lease must survive Java's snapshot, or no reader evicts it. */
    private void compactionsAndKill() throws Exception {
        try (MixedGroup mixed = new MixedGroup(cluster, "kill", Side.JAVA, true)) {
            mixed.startCpp("victim", 5);
            provokeCompaction(mixed, COMPACTED_BY_CPP);
            provokeCompaction(mixed, COMPACTED_BY_CPP);  // truncates the log before the first snapshot
            mixed.startJava();
            mixed.write();
            // A process that dies while it prints could leave half a line.
            awaitEachEvent(mixed);
            mixed.killCpp();
            mixed.write();
            provokeCompaction(mixed, COMPACTED_BY_JAVA);
            mixed.startCpp("heir", MixedGroup.PATIENT_S);
            mixed.await("the victim is evicted", () -> mixed.group.getOnlineReaders().equals(Set.of("java", "heir")));
            mixed.write();
            awaitEachEvent(mixed);
        }
    }

    private static void awaitEachEvent(MixedGroup mixed) throws Exception {
        mixed.await("each event arrives", mixed::hasEachEvent);
        Lines.checkSame(mixed.expected, mixed.delivered().stream().distinct().toList(), "first deliveries");
    }

    /** Fills the group's log with updates that change nothing, and waits until a reader has compacted it. */
    @SuppressWarnings("unchecked")
    private void provokeCompaction(MixedGroup mixed, int bytes) throws Exception {
        var constructor = Class.forName(ReaderGroupState.class.getName() + "$ClearCheckpointsBefore").getDeclaredConstructor(String.class);
        constructor.setAccessible(true);
        var filler = (Update<ReaderGroupState>) constructor.newInstance("x".repeat(FILLER_BYTES));
        try (var factory = SynchronizerClientFactory.withScope(cluster.scope, cluster.config);
             var state = factory.createStateSynchronizer("_RG" + mixed.stream.getStreamName(), new ReaderGroupStateUpdatesSerializer(),
                     new ReaderGroupStateInitSerializer(), SynchronizerConfig.builder().build())) {
            state.updateStateUnconditionally(Collections.nCopies(bytes / FILLER_BYTES, filler));
            mixed.await("a reader compacts the log", () -> {
                state.fetchUpdates();
                return state.bytesWrittenSinceCompaction() < bytes;
            });
        }
    }
}
