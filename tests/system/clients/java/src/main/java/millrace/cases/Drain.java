// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventRead;
import io.pravega.client.stream.EventStreamReader;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroup;
import io.pravega.client.stream.Serializer;
import io.pravega.client.stream.Stream;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/** Reads a whole stream with a new reader group. */
final class Drain {
    private Drain() {}

    /** Seals the stream first, so that a surplus event cannot go unnoticed. */
    static <T> List<T> sealAndRead(Cluster cluster, Stream stream, Serializer<T> serializer) {
        String name = stream.getStreamName();
        Check.that(cluster.streams.sealStream(cluster.scope, name), "%s is sealed", stream);
        cluster.groups.createReaderGroup(name, Group.quick(stream).disableAutomaticCheckpoints().build());
        List<T> events = new ArrayList<>();
        try (ReaderGroup group = cluster.groups.getReaderGroup(name);
             EventStreamReader<T> reader = cluster.factory.createReader("drain", name, serializer, ReaderConfig.builder().build())) {
            CompletableFuture<?> checkpoint = CompletableFuture.completedFuture(null);
            for (EventRead<T> next; !(next = reader.readNextEvent(100)).isReadCompleted();) {
                if (next.getEvent() != null) {
                    events.add(next.getEvent());
                } else if (checkpoint.isDone()) {
                    // A reader moves on to successors only at a checkpoint.
                    checkpoint = group.initiateCheckpoint(UUID.randomUUID().toString(), cluster.executor);
                }
            }
        }
        return events;
    }
}
