// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.Stream;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** Writes events "KEY NUMBER", which `millrace read` prints as lines. One thread. */
final class Lines implements AutoCloseable {
    final EventStreamWriter<String> writer;
    private int number = 0;

    Lines(Cluster cluster, Stream stream) {
        writer = cluster.writer(stream.getStreamName(), new UTF8StringSerializer(), EventWriterConfig.builder().build());
    }

    /** Writes to enough keys to reach every segment, and returns the events. */
    List<String> write() {
        List<String> lines = new ArrayList<>();
        for (int i = 0; i < 200; ++i) {
            String key = "key-" + i % 100;
            lines.add(key + " " + number++);
            writer.writeEvent(key, lines.get(i));
        }
        writer.flush();
        return lines;
    }

    /** Both lists have the same events in the same order for each key. */
    static void checkSame(List<String> expected, List<String> found, String what) {
        Check.equal(expected.size(), found.size(), what);
        Map<String, List<String>> foundByKey = byKey(found);
        byKey(expected).forEach((key, lines) -> Check.equal(lines, foundByKey.get(key), what));
    }

    private static Map<String, List<String>> byKey(List<String> lines) {
        return lines.stream().collect(Collectors.groupingBy(line -> line.split(" ")[0]));
    }

    @Override
    public void close() {
        writer.close();
    }
}
