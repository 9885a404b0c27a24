// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.millrace.ClientOptions;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.StreamName;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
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
 * close NAME                 ends the writer
 * paced, follow, first       as in PeerClient
 * </pre>
 */
public final class OurClient implements Destination {
    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    private final SplittableRandom random = new SplittableRandom(1);
    private final StreamName stream;
    private final MillraceClient client;
    private final EventWriter writer;

    private OurClient(String name, String controller) {
        stream = StreamName.parse(name);
        client = MillraceClient.create(ClientOptions.of(controller));
        writer = client.writer(stream);
    }

    public static void main(String[] arguments) throws Exception {
        Clicks.next();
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
        long events = switch (words[0]) {
            case "write" -> write(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "futures" -> futures(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            default -> throw new IllegalArgumentException("no command '" + words[0] + "'");
        };
        double seconds = (System.nanoTime() - begin) / 1e9;
        return String.format(
                Locale.ROOT,
                "{\"events\": %d, \"seconds\": %.6f, \"client_cpu_seconds\": %.3f}",
                events,
                seconds,
                cpuSeconds() - cpu);
    }

    /** Each event has a callback, as it has with the other clients. */
    private long write(int events, int keys) throws InterruptedException {
        CountDownLatch open = new CountDownLatch(events);
        EventWriter.Callback count = failure -> open.countDown();
        for (int i = 0; i < events; ++i) {
            if (keys == 0) {
                writer.write(Clicks.next(), count);
            } else {
                writer.write(Integer.toString(random.nextInt(keys)), Clicks.next(), count);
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
            (keys == 0
                            ? writer.write(Clicks.next())
                            : writer.write(Integer.toString(random.nextInt(keys)), Clicks.next()))
                    .whenComplete(count);
        }
        writer.flush().join();
        open.await();
        return events;
    }
}
