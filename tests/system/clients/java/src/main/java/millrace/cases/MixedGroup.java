// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.Checkpoint;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroup;
import io.pravega.client.stream.ReinitializationRequiredException;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;

/**
 * A stream, and a group of the same name with a Java reader and a `millrace read` process.
 * Both append their events to one file, which therefore shows the order of delivery.
 */
final class MixedGroup implements AutoCloseable {
    enum Side { JAVA, CPP }

    /** A slow machine must not make a living reader look dead. */
    static final int PATIENT_S = 120;

    final Stream stream;
    final String name;
    final ReaderGroup group;
    final Lines lines;
    /** The events that the file must show in the end. */
    final List<String> expected = new ArrayList<>();
    volatile Long lowerTimeBound;

    private final Cluster cluster;
    private final Cpp cpp;
    private final Path output = Files.createTempFile("delivered", null);
    private final FutureTask<Void> javaReader = new FutureTask<>(this::readInJava);
    private Process cppReader;
    private volatile boolean stop = false;

    MixedGroup(Cluster cluster, String purpose, Side creator, boolean automaticCheckpoints) throws Exception {
        this.cluster = cluster;
        cpp = new Cpp(cluster);
        stream = cluster.create(purpose + "-" + creator, 1);
        // The group starts at four segments, and the policy still allows a merge into one.
        cluster.rescale(stream, 4);
        cluster.streams.truncateStream(cluster.scope, stream.getStreamName(), cluster.tail(stream));
        name = Cluster.nameOf(stream);
        if (creator == Side.CPP) {
            cpp.millrace("group", "create", name, name, "--checkpoint-interval", automaticCheckpoints ? "30" : "0");
        } else {
            var config = automaticCheckpoints ? Group.quick(stream) : Group.quick(stream).disableAutomaticCheckpoints();
            cluster.groups.createReaderGroup(stream.getStreamName(), config.build());
        }
        group = cluster.groups.getReaderGroup(stream.getStreamName());
        lines = new Lines(cluster, stream);
    }

    /** Returns when the reader owns a segment, as startCpp does. */
    void startJava() throws Exception {
        new Thread(javaReader).start();
        awaitShare("java");
    }

    void startCpp(String reader, int takeoverSeconds) throws Exception {
        cppReader = cpp.command("read", name, "--group", stream.getStreamName(), "--reader", reader, "--follow",
                "--takeover-timeout", String.valueOf(takeoverSeconds)).redirectOutput(ProcessBuilder.Redirect.appendTo(output.toFile())).start();
        awaitShare(reader);
    }

    void killCpp() throws InterruptedException {
        cppReader.destroyForcibly().waitFor();
        cppReader = null;
    }

    void awaitShare(String reader) throws Exception {
        await(reader + " owns a segment", () -> group.getReaderSegmentDistribution().getReaderSegmentDistribution().getOrDefault(reader, 0) > 0);
    }

    /** Without an executor, the call would block one of the few threads that the client needs to complete it. */
    Checkpoint checkpoint() throws Exception {
        var taken = group.initiateCheckpoint("java-" + System.nanoTime(), cluster.executor);
        await("the checkpoint completes", taken::isDone);
        return taken.join();
    }

    List<String> write() {
        List<String> written = lines.write();
        expected.addAll(written);
        return written;
    }

    List<String> delivered() throws IOException {
        String text = Files.readString(output);
        return text.substring(0, text.lastIndexOf('\n') + 1).lines().toList();
    }

    /** Forgets all deliveries so far. */
    void expectAgain(List<String> events) throws IOException {
        Files.writeString(output, "");
        expected.retainAll(events);
    }

    boolean hasEachEvent() throws IOException {
        return Set.copyOf(delivered()).containsAll(expected);
    }

    void awaitExactDelivery() throws Exception {
        await("all events arrive", () -> delivered().size() >= expected.size());
        Lines.checkSame(expected, delivered(), "events of " + name);
    }

    /** Seals the stream. Both readers must notice the end. */
    void finish() throws Exception {
        cluster.streams.sealStream(cluster.scope, stream.getStreamName());
        await("both readers end", () -> javaReader.isDone() && !cppReader.isAlive());
    }

    /** Fails as soon as a reader fails, and describes the group. */
    void await(String what, Callable<Boolean> condition) throws Exception {
        try {
            Check.eventually(what, () -> {
                boolean holds = condition.call();
                if (javaReader.isDone()) javaReader.get();
                Check.that(cppReader == null || cppReader.isAlive() || cppReader.exitValue() == 0, "the C++ reader works");
                return holds;
            });
        } catch (IllegalStateException failed) {
            throw new IllegalStateException(String.join("\n", cpp.millrace("group", "describe", name)), failed);
        }
    }

    private Void readInJava() throws IOException {
        while (!stop) {
            try (var reader = cluster.factory.createReader("java", stream.getStreamName(), new UTF8StringSerializer(), ReaderConfig.builder().build())) {
                while (!stop) {
                    var next = reader.readNextEvent(100);
                    if (next.isReadCompleted()) return null;
                    if (next.getEvent() != null) Files.writeString(output, next.getEvent() + "\n", StandardOpenOption.APPEND);
                    lowerTimeBound = reader.getCurrentTimeWindow(stream).getLowerTimeBound();
                }
            } catch (ReinitializationRequiredException reset) {
                // A reset removes all readers, and the application joins again.
            }
        }
        return null;
    }

    @Override
    public void close() throws Exception {
        stop = true;
        javaReader.run();  // completes the task if startJava was never called
        javaReader.get();
        if (cppReader != null) killCpp();
        lines.close();
        group.close();
    }
}
