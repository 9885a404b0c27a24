// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.KeyRange;
import io.millrace.MillraceClient;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.StreamName;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.CountDownLatch;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * Millrace's client for java_client_bench.py. Like PeerClient, it reads one command per line, answers each with one
 * line of JSON, and runs the same loads. Any failure ends it.
 *
 * <pre>
 * stream NAME CONTROLLER     opens a writer to the existing stream NAME
 * write NAME EVENTS KEYS     writes as fast as possible, with random keys unless KEYS is 0
 * futures NAME EVENTS KEYS   the same, with a future for each event
 * latency NAME EVENTS        writes one event at a time
 * read NAME                  reads the whole stream
 * replay NAME                the same with a new client, which knows no segment yet
 * scale NAME EPOCHS          splits and merges the stream, with events in each epoch
 * steady NAME                writes steadily until the next line, and reports the longest wait
 * close NAME                 ends the writer
 * paced, follow, first       as in PeerClient
 * </pre>
 */
public final class OurClient implements Destination {
    private static final byte[] EVENT = new byte[100];
    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    private final SplittableRandom random = new SplittableRandom(1);
    private final StreamName stream;
    private final ClientOptions options;
    private final MillraceClient client;
    private final EventWriter writer;
    private long[] latencies = {0};

    private OurClient(String name, String controller) {
        stream = StreamName.parse(name);
        options = ClientOptions.of(controller);
        client = MillraceClient.create(options);
        writer = client.writer(stream);
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, OurClient> clients = new HashMap<>();
        for (String line = INPUT.readLine(); line != null; line = INPUT.readLine()) {
            String[] words = line.split(" ");
            if (words[0].equals("stream")) clients.put(words[1], new OurClient(words[1], words[2]));
            System.out.println(
                    words[0].equals("stream") ? "{}" : clients.get(words[1]).measure(words));
        }
    }

    private static double cpuSeconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos() / 1e9;
    }

    @Override
    public void write(String key, byte[] event, Consumer<Throwable> done) {
        writer.write(key, event, done::accept);
    }

    @Override
    public void flush() {
        writer.flush().join();
    }

    @Override
    public Feed feed(boolean fromStart) {
        EventReader reader = fromStart
                ? client.reader(stream)
                : client.reader(client.streams().tail(stream));
        Duration patience = Duration.ofSeconds(1);
        return new Feed() {
            @Override
            public void poll(Consumer<byte[]> each) {
                Event event = reader.next(patience);
                if (event != null) each.accept(event.payload());
            }

            @Override
            public void close() {
                reader.close();
            }
        };
    }

    private String measure(String[] words) throws Exception {
        if (List.of("paced", "follow", "first").contains(words[0])) return Paced.run(this, words);
        if (words[0].equals("close")) {
            client.close();
            return "{}";
        }
        double cpu = cpuSeconds();
        long begin = System.nanoTime();
        long events =
                switch (words[0]) {
                    case "write" -> write(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
                    case "futures" -> futures(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
                    case "latency" -> latency(Integer.parseInt(words[2]));
                    case "read" -> read(client);
                    case "replay" -> replay();
                    case "scale" -> scale(Integer.parseInt(words[2]));
                    case "steady" -> steady();
                    default -> throw new IllegalArgumentException("no command '" + words[0] + "'");
                };
        double seconds = (System.nanoTime() - begin) / 1e9;
        Arrays.sort(latencies);
        return String.format(
                Locale.ROOT,
                "{\"events\": %d, \"seconds\": %.6f, \"client_cpu_seconds\": %.3f, \"latency_us\": {\"p50\": %.1f,"
                        + " \"max\": %.1f}}",
                events,
                seconds,
                cpuSeconds() - cpu,
                latencies[latencies.length / 2] / 1e3,
                latencies[latencies.length - 1] / 1e3);
    }

    /** Each event has a callback, as it has with the other clients. */
    private long write(int events, int keys) throws InterruptedException {
        CountDownLatch open = new CountDownLatch(events);
        EventWriter.Callback count = failure -> open.countDown();
        for (int i = 0; i < events; ++i) {
            if (keys == 0) {
                writer.write(EVENT, count);
            } else {
                writer.write(Integer.toString(random.nextInt(keys)), EVENT, count);
            }
        }
        writer.flush().join();
        open.await();
        return events;
    }

    private long futures(int events, int keys) throws InterruptedException {
        CountDownLatch open = new CountDownLatch(events);
        BiConsumer<Void, Throwable> count = (nothing, failure) -> open.countDown();
        for (int i = 0; i < events; ++i) {
            (keys == 0 ? writer.write(EVENT) : writer.write(Integer.toString(random.nextInt(keys)), EVENT))
                    .whenComplete(count);
        }
        writer.flush().join();
        open.await();
        return events;
    }

    private long latency(int events) {
        latencies = new long[events];
        for (int i = 0; i < events; ++i) {
            long sent = System.nanoTime();
            writer.write(EVENT).join();
            latencies[i] = System.nanoTime() - sent;
        }
        return events;
    }

    private long replay() {
        try (MillraceClient fresh = MillraceClient.create(options)) {
            return read(fresh);
        }
    }

    private long read(MillraceClient with) {
        long bytes = 0;
        try (EventReader reader =
                with.reader(with.streams().head(stream), with.streams().tail(stream))) {
            Duration patience = Duration.ofSeconds(1);
            while (!reader.isAtEnd()) {
                Event event = reader.next(patience);
                if (event != null) bytes += event.payload().length;
            }
        }
        return bytes / EVENT.length;
    }

    private long scale(int epochs) throws InterruptedException {
        long events = 0;
        for (int epoch = 0; epoch < epochs; ++epoch) {
            events += write(10, 1000);
            List<SegmentId> all =
                    client.segments().current(stream).stream().map(Segment::id).toList();
            List<KeyRange> halves = List.of(new KeyRange(0, 0.5), new KeyRange(0.5, 1));
            client.streams().scale(stream, all, all.size() == 1 ? halves : List.of(new KeyRange(0, 1)));
        }
        return events;
    }

    private long steady() throws IOException, InterruptedException {
        long events = write(1000, 64);
        System.out.println("{}");
        latencies = new long[1];
        while (!INPUT.ready()) {
            Thread.sleep(20); // sets the rate
            long sent = System.nanoTime();
            events += write(8, 64);
            latencies[0] = Math.max(latencies[0], System.nanoTime() - sent);
        }
        INPUT.readLine();
        return events;
    }
}
