// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventWriter;
import io.millrace.GroupName;
import io.millrace.GroupReader;
import io.millrace.MillraceClient;
import io.millrace.SegmentId;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.admin.ReaderGroupManager;
import io.pravega.client.stream.EventStreamReader;
import io.pravega.client.stream.ReaderConfig;
import io.pravega.client.stream.ReaderGroupConfig;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;

/** A reader of each Java client shares a group that Pravega's has created, through splits and merges. */
public final class Together {
    private static final int KEYS = 40;
    private static final int SCALES = 5;

    private Together() {}

    public static void main(String[] arguments) {
        StreamName stream = StreamName.parse("both/t");
        ClientConfig config = ClientConfig.builder()
                .controllerURI(URI.create("tcp://" + arguments[0]))
                .build();
        try (MillraceClient client = MillraceClient.create(ClientOptions.of(arguments[0]));
                ReaderGroupManager groups = ReaderGroupManager.withScope("both", config);
                EventStreamClientFactory factory = EventStreamClientFactory.withScope("both", config)) {
            client.streams().createScope("both");
            client.streams().create(stream, StreamConfig.of(1));
            client.streams().scale(stream, List.of(SegmentId.of(0, 0)), Cases.split(0, 1, 4));
            groups.createReaderGroup(
                    "g",
                    ReaderGroupConfig.builder().stream("both/t")
                            .groupRefreshTimeMillis(100)
                            .build());
            try (EventStreamReader<String> theirs = factory.createReader(
                            "theirs",
                            "g",
                            new UTF8StringSerializer(),
                            ReaderConfig.builder().build());
                    GroupReader ours = client.groups().join(GroupName.parse("both/g"));
                    EventWriter writer = client.writer(stream)) {
                Map<String, Integer> counts = new HashMap<>();
                Set<String> readers = new HashSet<>();
                Random random = new Random(Long.getLong("seed", 1));
                for (int round = 0; round < SCALES || readers.size() < 2; ++round) {
                    for (int key = 0; key < KEYS; ++key) writer.write("k" + key, Cases.bytes("k" + key + " " + round));
                    writer.flush().join();
                    Cases.scaleAtRandom(client, stream, random);
                    for (int left = KEYS; left > 0; ) {
                        Event event = ours.next(Duration.ZERO);
                        String text = event != null
                                ? GroupCases.text(event)
                                : theirs.readNextEvent(20).getEvent();
                        if (text == null) continue;
                        readers.add(event != null ? "ours" : "theirs");
                        Cases.equal(round + 1, counts.merge(text.split(" ")[0], 1, Integer::sum));
                        Cases.check(text.endsWith(" " + round), text);
                        --left;
                    }
                }
            }
        }
    }
}
