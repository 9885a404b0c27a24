// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import static millrace.bench.Paced.exitIfFailed;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The loads of kafka_bench.py on one new topic. They use only Kafka's client, so both servers get the same requests.
 * Records have random keys, and values of JSON that lz4 shrinks to about half.
 */
final class KafkaLoads extends KafkaTopic {
    /** The store compresses pieces of 1 MiB, in which few values must repeat. */
    private static final int POOL_BYTES_MAX = 16_000_000;
    /** The load reads the clock once for this many records. */
    private static final int RUN = 256;
    private static final Callback CHECK = (position, failure) -> exitIfFailed(failure);

    private final SplittableRandom random = new SplittableRandom(1);
    private final byte[][] bodies;
    private final List<KafkaProducer<String, byte[]>> transactional = new ArrayList<>();
    private int next = 0;

    KafkaLoads(String topic, int partitions, int bytes, Map<String, Object> settings)
            throws ExecutionException, InterruptedException {
        super(topic, partitions, false, settings);
        bodies = new byte[Integer.highestOneBit(POOL_BYTES_MAX / bytes)][];
        Arrays.setAll(bodies, unused -> json(bytes));
    }

    private byte[] json(int bytes) {
        StringBuilder text = new StringBuilder();
        while (text.length() < bytes) {
            text.append(String.format(Locale.ROOT, "{\"order\":\"%x\",\"customer\":%d,\"cents\":%d,\"status\":\"%s\"}",
                    random.nextLong(), random.nextInt(Paced.KEYS), random.nextInt(100_000), random.nextBoolean() ? "paid" : "open"));
        }
        return text.substring(0, bytes).getBytes(StandardCharsets.US_ASCII);
    }

    @Override
    public byte[] body() {
        return bodies[next++ & (bodies.length - 1)];
    }

    /** Writes as fast as it can until the time is up or all records are sent. The clock stops at the last acknowledgement. */
    String flood(double seconds, long recordsMax) {
        double cpu = Main.cpuSeconds();
        long begin = System.nanoTime();
        long records = 0;
        for (; records < recordsMax && System.nanoTime() - begin < seconds * 1e9; records += RUN) {
            for (int i = 0; i < RUN; ++i) {
                producer.send(new ProducerRecord<>(topic, Integer.toString(random.nextInt(Paced.KEYS)), body()), CHECK);
            }
        }
        flush();
        return report(records, begin, cpu);
    }

    /** A new group reads from the start. The clock starts once the group has formed, as in Kafka's ConsumerPerformance. */
    String group(long records) {
        Map<String, Object> all = new HashMap<>(brokers);
        all.putAll(Map.of("group.id", UUID.randomUUID().toString(), "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            long seen = 0;
            while (consumer.assignment().isEmpty()) seen += consumer.poll(Duration.ofMillis(1)).count();
            double cpu = Main.cpuSeconds();
            long begin = System.nanoTime();
            while (seen < records) seen += consumer.poll(Duration.ofSeconds(1)).count();
            return report(records, begin, cpu);
        }
    }

    /** Each producer commits one transaction after the other. The report counts commits. */
    String transact(int producers, int records, double seconds) {
        while (transactional.size() < producers) {
            Map<String, Object> all = new HashMap<>(brokers);
            // With the default pause of 100 ms, a producer would mostly wait for its previous transaction's markers.
            all.putAll(Map.of("transactional.id", UUID.randomUUID().toString(), "retry.backoff.ms", 2));
            transactional.add(new KafkaProducer<>(all, new StringSerializer(), new ByteArraySerializer()));
            transactional.get(transactional.size() - 1).initTransactions();
        }
        double cpu = Main.cpuSeconds();
        long begin = System.nanoTime();
        var loops = transactional.stream()
                .limit(producers)
                .map(one -> Paced.inThread(() -> commitUntil(one, records, begin + (long) (seconds * 1e9))))
                .toList();
        long commits = 0;
        try {
            for (var loop : loops) commits += loop.get();
        } catch (ExecutionException | InterruptedException failure) {
            exitIfFailed(failure);
        }
        return report(commits, begin, cpu);
    }

    private long commitUntil(KafkaProducer<String, byte[]> one, int records, long end) {
        SplittableRandom keys = new SplittableRandom();
        long commits = 0;
        for (; System.nanoTime() - end < 0; ++commits) {
            one.beginTransaction();
            for (int i = 0; i < records; ++i) {
                one.send(new ProducerRecord<>(topic, Integer.toString(keys.nextInt(Paced.KEYS)), bodies[i]));
            }
            one.commitTransaction();
        }
        return commits;
    }

    /** Ends the producers, so that they cost the servers nothing. */
    @Override
    void close() {
        super.close();
        transactional.forEach(KafkaProducer::close);
    }

    private static String report(long events, long begin, double cpuBefore) {
        return String.format(Locale.ROOT, "{\"events\": %d, \"seconds\": %.6f, \"client_cpu_seconds\": %.3f}", events,
                (System.nanoTime() - begin) / 1e9, Main.cpuSeconds() - cpuBefore);
    }

    /** Runs one of the commands that PeerClient lists for such a topic. */
    String run(String[] words) throws ExecutionException, InterruptedException {
        switch (words[0]) {
            case "flood":
                return flood(Double.parseDouble(words[2]), words.length > 3 ? Long.parseLong(words[3]) : Long.MAX_VALUE);
            case "group":
                return group(Long.parseLong(words[2]));
            case "transact":
                return transact(Integer.parseInt(words[2]), Integer.parseInt(words[3]), Double.parseDouble(words[4]));
            default:
                close();
                return "{}";
        }
    }
}
