// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import static millrace.bench.Paced.exitIfFailed;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;

/**
 * The client of peers_bench.py. It lives as long as the benchmark, so its code stays compiled and its writers stay
 * connected. It reads one command per line, and answers each with one line of JSON. Any failure ends it.
 *
 * <pre>
 * stream NAME CONTROLLER SCOPE STREAM POOLING       opens a writer to an existing stream
 * topic NAME PARTITIONS SYNCED SETTING=VALUE...     creates a topic, and opens a producer with these settings
 * nats NAME SUBJECTS SERVER,SERVER...                creates a stream of NATS JetStream
 * write NAME EVENTS KEYS                            writes as fast as possible, with random keys unless KEYS is 0
 * latency NAME EVENTS                               writes one event at a time
 * paced NAME EVENTS RATE                            writes at a steady rate
 * follow NAME EVENTS RATE                           the same, and reports the latencies of a reader at the tail
 * first NAME EVENTS                                 reads the first events
 * leader NAME                                       names a server that takes writes, once all copies are current
 * delete NAME                                       deletes a topic
 * loads NAME PARTITIONS BYTES SETTING=VALUE...      creates a topic that also takes the following commands
 * flood NAME SECONDS [RECORDS]                      writes as fast as possible for this time, or this many records
 * group NAME RECORDS                                reads from the start with a new group
 * transact NAME PRODUCERS RECORDS SECONDS           commits transactions of this many records
 * close NAME                                        ends the producers
 * </pre>
 */
public final class PeerClient {
    /** The same share as in `millrace bench write`. Reading the clock for every event would slow the client. */
    private static final int TIMED_ONE_IN = 64;

    private final Map<String, Destination> destinations = new HashMap<>();
    private final SplittableRandom random = new SplittableRandom(1);

    private PeerClient() {}

    public static void main(String[] arguments) {
        Clicks.next();
        PeerClient client = new PeerClient();
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                System.out.println(client.run(line.split(" ")));
            }
        } catch (Throwable failure) {
            exitIfFailed(failure);
        }
        System.exit(0);  // the clients' threads would delay the exit
    }

    private String run(String[] words) throws Exception {
        String name = words[1];
        switch (words[0]) {
            case "stream":
                destinations.put(name, new PravegaStream(words[2], words[3], words[4], Boolean.parseBoolean(words[5])));
                return "{}";
            case "topic":
                destinations.put(name, new KafkaTopic(name, Integer.parseInt(words[2]), Boolean.parseBoolean(words[3]), settings(words)));
                return "{}";
            case "loads":
                destinations.put(name, new KafkaLoads(name, Integer.parseInt(words[2]), Integer.parseInt(words[3]), settings(words)));
                return "{}";
            case "flood", "group", "transact", "close":
                return ((KafkaLoads) destinations.get(name)).run(words);
            case "delete":
                ((KafkaTopic) destinations.remove(name)).delete();
                return "{}";
            case "nats":
                destinations.put(name, new NatsStream(name, Integer.parseInt(words[2]), words[3].split(",")));
                return "{}";
            case "leader":
                return "{\"leader\": " + destinations.get(name).leader() + "}";
            case "paced", "follow", "first":
                return Paced.run(destinations.get(name), words);
            case "write":
                return write(destinations.get(name), Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "latency":
                return latency(destinations.get(name), Integer.parseInt(words[2]));
            default:
                throw new IllegalArgumentException("no command '" + words[0] + "'");
        }
    }

    private static Map<String, Object> settings(String[] words) {
        Map<String, Object> settings = new HashMap<>();
        for (String setting : Arrays.copyOfRange(words, 4, words.length)) {
            String[] parts = setting.split("=", 2);
            settings.put(parts[0], parts[1]);
        }
        return settings;
    }

    private String write(Destination destination, int events, int keys) throws InterruptedException {
        Latencies latencies = new Latencies(events / TIMED_ONE_IN + 1);
        CountDownLatch open = new CountDownLatch(events);
        Consumer<Throwable> count = failure -> {
            exitIfFailed(failure);
            open.countDown();
        };
        double cpu = Main.cpuSeconds();
        long begin = System.nanoTime();
        for (int i = 0; i < events; ++i) {
            String key = keys == 0 ? null : Integer.toString(random.nextInt(keys));
            destination.write(key, Clicks.next(), i % TIMED_ONE_IN == 0 ? timer(latencies).andThen(count) : count);
        }
        destination.flush();
        open.await();
        return report(events, begin, cpu, latencies);
    }

    private static Consumer<Throwable> timer(Latencies latencies) {
        long begin = System.nanoTime();
        return failure -> {
            synchronized (latencies) {
                latencies.add(System.nanoTime() - begin);
            }
        };
    }

    private static String latency(Destination destination, int events) {
        Latencies latencies = new Latencies(events);
        double cpu = Main.cpuSeconds();
        long begin = System.nanoTime();
        for (int i = 0; i < events; ++i) {
            CompletableFuture<Throwable> done = new CompletableFuture<>();
            long sent = System.nanoTime();
            destination.write(null, Clicks.next(), done::complete);
            exitIfFailed(done.join());
            latencies.add(System.nanoTime() - sent);
        }
        return report(events, begin, cpu, latencies);
    }

    /** The fields have the names that `millrace bench` gives them. */
    private static String report(int events, long begin, double cpuBefore, Latencies latencies) {
        double seconds = (System.nanoTime() - begin) / 1e9;
        double cpu = Main.cpuSeconds() - cpuBefore;
        return String.format(Locale.ROOT, "{\"events\": %d, \"seconds\": %.6f, \"client_cpu_seconds\": %.3f, \"latency_us\": %s}",
                events, seconds, cpu, latencies);
    }
}
