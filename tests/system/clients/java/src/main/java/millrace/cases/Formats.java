// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import com.google.common.collect.ImmutableList;
import io.pravega.client.BatchClientFactory;
import io.pravega.client.ByteStreamClientFactory;
import io.pravega.client.SynchronizerClientFactory;
import io.pravega.client.state.StateSynchronizer;
import io.pravega.client.state.SynchronizerConfig;
import io.pravega.client.stream.Serializer;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.StreamCut;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.function.LongFunction;
import java.util.function.ToLongFunction;
import millrace.cases.Revisions.Add;
import millrace.cases.Revisions.Counts;
import millrace.cases.Revisions.Start;

/** Java and C++ share a byte stream, a synchronized state, stream cuts and batch ranges. */
final class Formats implements Case {
    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Cpp cpp = new Cpp(cluster);
        Check.together(
                () -> byteStream(cluster, cpp),
                () -> counter(cluster, cpp, "java-first", true),
                () -> counter(cluster, cpp, "cpp-first", false),
                () -> cuts(cluster, cpp));
    }

    private static void byteStream(Cluster cluster, Cpp cpp) throws Exception {
        String name = Cluster.nameOf(cluster.create("bytes", 1));
        byte[] bytes = new byte[3_000_000];
        new Random(1).nextBytes(bytes);
        int half = bytes.length / 2;
        try (var factory = ByteStreamClientFactory.withScope(cluster.scope, cluster.config)) {
            try (var writer = factory.createByteStreamWriter("bytes")) {
                writer.write(bytes, 0, half);
                writer.flush();
                writer.truncateDataBefore(11);
            }
            Check.that(Arrays.equals(Arrays.copyOfRange(bytes, 11, half), cpp.peer(new byte[0], "bytes-read", name)), "C++ reads them");
            cpp.peer("bytes-truncate", name, "1001");
            cpp.peer(Arrays.copyOfRange(bytes, half, bytes.length), "bytes-write", name, "seal");
            try (var reader = factory.createByteStreamReader("bytes")) {
                reader.seekToOffset(reader.fetchHeadOffset());
                var read = new ByteArrayOutputStream();
                reader.transferTo(read);
                Check.that(Arrays.equals(Arrays.copyOfRange(bytes, 1001, bytes.length), read.toByteArray()), "Java reads up to the seal");
            }
        }
    }

    private record AsLong<T>(ToLongFunction<T> encode, LongFunction<T> decode) implements Serializer<T> {
        @Override
        public ByteBuffer serialize(T value) {
            return ByteBuffer.allocate(Long.BYTES).putLong(0, encode.applyAsLong(value));
        }

        @Override
        public T deserialize(ByteBuffer bytes) {
            return decode.apply(bytes.getLong());
        }
    }

    private static void counter(Cluster cluster, Cpp cpp, String stream, boolean javaFirst) throws Exception {
        String name = Cluster.nameOf(cluster.create(stream, 1));
        if (!javaFirst) cpp.peer("counter", name, "0");
        try (var factory = SynchronizerClientFactory.withScope(cluster.scope, cluster.config);
             StateSynchronizer<Counts> state = factory.createStateSynchronizer(stream, new AsLong<>(Add::amount, Add::new),
                     new AsLong<>(Start::sum, Start::new), SynchronizerConfig.builder().build())) {
            state.initialize(new Start(0));
            Check.together(() -> cpp.peer("counter", name, "100", "compact"), () -> {
                for (int i = 0; i < 50; ++i) {
                    state.updateState((before, updates) -> {
                        updates.addAll(List.of(new Add(3), new Add(-1)));
                    });
                }
            });
            // The second compaction truncates the log, so the other side must start at a foreign snapshot.
            for (int i = 0; i < 2; ++i) state.compact(before -> new Start(before.sum()));
            Check.equal(List.of("201"), cpp.peer("counter", name, "1", "compact"), "the sum in C++");
            cpp.peer("counter", name, "1", "compact");
            state.fetchUpdates();
            Check.equal(202L, state.getState().sum(), "the sum in Java");
        }
    }

    private static void cuts(Cluster cluster, Cpp cpp) throws Exception {
        Stream stream = cluster.create("cut", 2);
        String name = Cluster.nameOf(stream);
        try (Lines lines = new Lines(cluster, stream); var batch = BatchClientFactory.withScope(cluster.scope, cluster.config)) {
            List<String> before = lines.write();
            StreamCut cut = cluster.tail(stream);
            List<String> after = lines.write();
            cluster.rescale(stream, 3);
            after.addAll(lines.write());
            Lines.checkSame(before, cpp.millrace("read", name, "--until", Cpp.position(cut)), "events before Java's cut");
            Lines.checkSame(after, cpp.millrace("read", name, "--from", Cpp.position(cut)), "events after Java's cut");

            Map<String, List<String>> ofJava = new HashMap<>();
            batch.getSegments(stream, null, null).getIterator().forEachRemaining(range -> {
                try (var iterator = batch.readSegment(range, new UTF8StringSerializer())) {
                    ofJava.put(range.getSegmentId() + " " + range.getStartOffset() + " " + range.getEndOffset(), ImmutableList.copyOf(iterator));
                }
            });
            Map<String, List<String>> ofCpp = new HashMap<>();
            for (String line : cpp.peer("batch-ranges", name)) {
                int space = line.lastIndexOf(' ');
                ofCpp.put(line.substring(0, space), cpp.peer("batch-read", line.substring(space + 1)));
            }
            Check.equal(5, ofJava.size(), "ranges");
            Check.equal(ofJava, ofCpp, "ranges and their events");
        }
    }
}
