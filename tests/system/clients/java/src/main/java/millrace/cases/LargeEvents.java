// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.impl.ByteBufferSerializer;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;

/** Events above 8 MiB between small ones: whole and in order, across a scale and a crash. */
final class LargeEvents implements Case {
    private static final int MIB = 1 << 20;

    /** The index is the event's number. */
    private final List<Integer> sizes = new ArrayList<>();

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        Stream stream = cluster.create("large", 1);
        int atRisk;
        try (EventStreamWriter<ByteBuffer> writer = cluster.writer(
                "large", new ByteBufferSerializer(), Crash.quickRetries().enableLargeEvents(true).build())) {
            write(writer, 100, 8 * MIB, 8 * MIB + 1, 100);
            cluster.rescale(stream, 2);
            write(writer, 20 * MIB, 100);
            atRisk = sizes.size();
            Check.together(() -> write(writer, 17 * MIB, 100), Crash::now);
            write(writer, 9 * MIB, 100);
        }
        List<ByteBuffer> read = Drain.sealAndRead(cluster, stream, new ByteBufferSerializer());
        // The client sends a large event again if the crash takes the reply to its merge.
        if (read.size() > sizes.size()) Check.equal(event(atRisk), read.remove(atRisk), "the repeated event");
        Check.equal(sizes.size(), read.size(), "events");
        for (int number = 0; number < sizes.size(); ++number) Check.equal(event(number), read.get(number), "event " + number);

        ByteBuffer framed = ByteBuffer.wrap(new Cpp(cluster).output("read", Cluster.nameOf(stream), "--framing", "length"));
        for (int number = 0; number <= atRisk; ++number) {
            byte[] payload = new byte[framed.getInt()];
            framed.get(payload);
            Check.equal(event(number), ByteBuffer.wrap(payload), "in C++, event " + number);
        }
    }

    private void write(EventStreamWriter<ByteBuffer> writer, int... lengths) {
        List<CompletableFuture<Void>> writes = new ArrayList<>();
        for (int length : lengths) {
            sizes.add(length);
            writes.add(writer.writeEvent("key", event(sizes.size() - 1)));
        }
        writes.forEach(CompletableFuture::join);
    }

    private ByteBuffer event(int number) {
        byte[] bytes = new byte[sizes.get(number)];
        new Random(number).nextBytes(bytes);
        return ByteBuffer.wrap(bytes);
    }
}
