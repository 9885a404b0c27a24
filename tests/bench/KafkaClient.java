// SPDX-License-Identifier: Apache-2.0
import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java client of kafka_bench.py. It lives as long as the benchmark, so its code stays compiled. It reads one
 * command per line, and answers each with one line of JSON. Any failure ends it.
 *
 * <pre>
 * create TOPIC PARTITIONS BYTES SETTING=VALUE...  creates a topic with a replica on each broker, and opens a producer
 * flood TOPIC SECONDS [RECORDS]                   writes as fast as possible for this time, or this many records
 * paced TOPIC RECORDS RATE                        writes at a steady rate
 * group TOPIC RECORDS                             reads from the start with a new group
 * leader TOPIC                                    names the first partition's leader, once all copies are current
 * delete TOPIC
 * </pre>
 */
public final class KafkaClient {
    private static final int KEYS = 1_000_000;
    /** The store compresses pieces of 1 MiB, in which few values must repeat. */
    private static final int POOL_BYTES_MAX = 16_000_000;
    /** A flood reads the clock once for this many records. */
    private static final int RUN = 256;

    private static final int TRIES_MAX = 300;
    private static final long RETRY_MS = 200;
    private static final Callback CHECK = (position, failure) -> exitIfFailed(failure);

    private final String topic;
    private final Map<String, Object> brokers;
    private final KafkaProducer<String, byte[]> producer;
    private final SplittableRandom random = new SplittableRandom(1);
    private final byte[][] bodies;
    private int next = 0;

    /** Answers commands until the input ends. */
    public static void main(String[] arguments) {
        Map<String, KafkaClient> topics = new HashMap<>();
        try {
            for (String line = IO.readln(); line != null; line = IO.readln()) {
                String[] words = line.split(" ");
                KafkaClient client = topics.get(words[1]);
                IO.println(
                        switch (words[0]) {
                            case "create" -> {
                                topics.put(words[1], new KafkaClient(words));
                                yield "{}";
                            }
                            case "flood" ->
                                client.flood(
                                        Double.parseDouble(words[2]),
                                        words.length > 3 ? Long.parseLong(words[3]) : Long.MAX_VALUE);
                            case "paced" -> client.paced(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
                            case "group" -> client.group(Long.parseLong(words[2]));
                            case "leader" -> client.leader();
                            case "delete" -> topics.remove(words[1]).delete();
                            default -> throw new IllegalArgumentException("no command '" + words[0] + "'");
                        });
            }
        } catch (Throwable failure) {
            exitIfFailed(failure);
        }
        System.exit(0); // the client's threads would delay the exit
    }

    private KafkaClient(String[] words) throws ExecutionException, InterruptedException {
        topic = words[1];
        int partitions = Integer.parseInt(words[2]);
        int bytes = Integer.parseInt(words[3]);
        Map<String, Object> settings = new HashMap<>();
        for (String setting : Arrays.copyOfRange(words, 4, words.length)) {
            String[] parts = setting.split("=", 2);
            settings.put(parts[0], parts[1]);
        }
        String servers = settings.get("bootstrap.servers").toString();
        brokers = Map.of("bootstrap.servers", servers);
        try (Admin admin = Admin.create(brokers)) {
            NewTopic wanted = new NewTopic(topic, partitions, (short) servers.split(",").length);
            admin.createTopics(List.of(wanted)).all().get();
            awaitPartitions(admin, partitions);
        }
        producer = new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer());
        bodies = new byte[Integer.highestOneBit(POOL_BYTES_MAX / bytes)][];
        Arrays.setAll(bodies, _ -> json(bytes));
    }

    /** Kafka creates the partitions after its reply. A producer that writes meanwhile can stall until it times out. */
    private void awaitPartitions(Admin admin, int partitions) throws ExecutionException, InterruptedException {
        Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
        for (int i = 0; i < partitions; ++i) ends.put(new TopicPartition(topic, i), OffsetSpec.latest());
        for (int tries = 1; ; ++tries) {
            try {
                admin.listOffsets(ends).all().get();
                return;
            } catch (ExecutionException failure) {
                if (!(failure.getCause() instanceof RetriableException) || tries == TRIES_MAX) throw failure;
                Thread.sleep(RETRY_MS);
            }
        }
    }

    private byte[] json(int bytes) {
        StringBuilder text = new StringBuilder();
        while (text.length() < bytes) {
            text.append(String.format(
                    Locale.ROOT,
                    "{\"order\":\"%x\",\"customer\":%d,\"cents\":%d,\"status\":\"%s\"}",
                    random.nextLong(),
                    random.nextInt(KEYS),
                    random.nextInt(100_000),
                    random.nextBoolean() ? "paid" : "open"));
        }
        return text.substring(0, bytes).getBytes(StandardCharsets.US_ASCII);
    }

    private void send(Callback done) {
        String key = Integer.toString(random.nextInt(KEYS));
        producer.send(new ProducerRecord<>(topic, key, bodies[next++ & (bodies.length - 1)]), done);
    }

    /** The clock stops at the last acknowledgement. */
    private String flood(double seconds, long recordsMax) {
        Start start = new Start();
        long records = 0;
        for (; records < recordsMax && System.nanoTime() - start.nanos < seconds * 1e9; records += RUN) {
            for (int i = 0; i < RUN; ++i) send(CHECK);
        }
        producer.flush();
        return start.report(records, 0);
    }

    /** A record's wait counts from the time at which it was due, so it includes any stall of the producer. */
    private String paced(int records, int rate) {
        Start start = new Start();
        AtomicLong longest = new AtomicLong();
        for (int i = 0; i < records; ++i) {
            long due = start.nanos + i * 1_000_000_000L / rate;
            while (due - System.nanoTime() > 0) LockSupport.parkNanos(due - System.nanoTime());
            send((position, failure) -> {
                exitIfFailed(failure);
                longest.accumulateAndGet(System.nanoTime() - due, Math::max);
            });
        }
        producer.flush();
        return start.report(records, longest.get());
    }

    /** The clock starts once the group has formed, as in Kafka's ConsumerPerformance. */
    private String group(long records) {
        Map<String, Object> all = new HashMap<>(brokers);
        all.putAll(Map.of("group.id", UUID.randomUUID().toString(), "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            long seen = 0;
            while (consumer.assignment().isEmpty()) {
                seen += consumer.poll(Duration.ofMillis(1)).count();
            }
            Start start = new Start();
            while (seen < records) seen += consumer.poll(Duration.ofSeconds(1)).count();
            return start.report(records, 0);
        }
    }

    private String leader() throws ExecutionException, InterruptedException {
        try (Admin admin = Admin.create(brokers)) {
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get();
            var partitions = described.get(topic).partitions();
            boolean isWhole = partitions.stream()
                    .allMatch(one -> one.isr().size() == one.replicas().size());
            return "{\"leader\": " + (isWhole ? partitions.getFirst().leader().idString() : null) + "}";
        }
    }

    private String delete() throws ExecutionException, InterruptedException {
        producer.close();
        try (Admin admin = Admin.create(brokers)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
        return "{}";
    }

    private static void exitIfFailed(Throwable failure) {
        if (failure == null) return;
        failure.printStackTrace();
        System.exit(1);
    }

    private record Start(long nanos, long cpuNanos) {
        Start() {
            this(System.nanoTime(), cpu());
        }

        static long cpu() {
            return ((OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean()).getProcessCpuTime();
        }

        String report(long records, long longestNanos) {
            return String.format(
                    Locale.ROOT,
                    "{\"events\": %d, \"seconds\": %.6f, \"client_cpu_seconds\": %.3f, \"longest_seconds\": %.3f}",
                    records,
                    (System.nanoTime() - nanos) / 1e9,
                    (cpu() - cpuNanos) / 1e9,
                    longestNanos / 1e9);
        }
    }
}
