// SPDX-License-Identifier: Apache-2.0
import static java.nio.charset.StandardCharsets.UTF_8;

import io.millrace.ClientOptions;
import io.millrace.EventWriter;
import io.millrace.KeyRange;
import io.millrace.MillraceClient;
import io.millrace.Segment;
import io.millrace.StreamName;
import io.millrace.flink.MillraceOptions;
import io.millrace.flink.MillraceSink;
import io.millrace.flink.MillraceSource;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.stream.IntStream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Fills streams and topics, and runs the copy jobs of flink_bench.py. It talks like the system tests' Driver. */
public final class FlinkBench {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final int PARTITIONS = 16;
    private static final int EVENT_BYTES = 100;
    private static final int KEY_BYTES = 4;
    /** Kafka's defaults make batches of 16 KiB, which are slower. */
    private static final Map<String, Object> BATCHING = Map.of("batch.size", "262144", "linger.ms", "10");

    private FlinkBench() {}

    private static final class Raw extends AbstractDeserializationSchema<byte[]> {
        private static final long serialVersionUID = 1;

        @Override
        public byte[] deserialize(byte[] event) {
            return event;
        }
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = JSON.readTree(line);
            String address = request.path("address").asText();
            String from = request.path("from").asText();
            String to = request.path("to").asText();
            int count = request.path("count").asInt();
            Object result = switch (request.path("do").asText()) {
                case "history" -> writeHistory(address, StreamName.parse(to), count);
                case "fill Millrace" -> fillStream(address, StreamName.parse(to), count);
                case "fill Kafka" -> fillTopic(address, to, count);
                case "copy Millrace" -> copyStream(address, from, to);
                default -> copyTopic(address, from, to, count);
            };
            System.out.println(JSON.writeValueAsString(Map.of("result", result)));
        }
    }

    /** Splits and merges random segments, and writes a line for each key in each epoch. Returns the lines' number. */
    private static int writeHistory(String controller, StreamName stream, int epochs) {
        Random random = new Random(1);
        int lines = 0;
        try (MillraceClient client = MillraceClient.create(ClientOptions.of(controller));
                EventWriter writer = client.writer(stream)) {
            for (int epoch = 0; epoch < epochs; ++epoch) {
                for (int key = 0; key < 64; ++key) {
                    writer.write("key" + key, ("key" + key + " " + lines++).getBytes(UTF_8));
                }
                writer.flush().join();
                List<Segment> current = client.segments().current(stream);
                int index = random.nextInt(current.size() - 1);
                Segment left = current.get(index);
                Segment right = current.get(index + 1);
                double low = left.keys().low();
                if (epoch % 2 == 1) {
                    KeyRange both = new KeyRange(low, right.keys().high());
                    client.streams().scale(stream, List.of(left.id(), right.id()), List.of(both));
                    continue;
                }
                Segment widest = Collections.max(
                        current,
                        Comparator.comparingDouble(
                                one -> one.keys().high() - one.keys().low()));
                KeyRange keys = widest.keys();
                double middle = (keys.low() + keys.high()) / 2;
                List<KeyRange> halves = List.of(new KeyRange(keys.low(), middle), new KeyRange(middle, keys.high()));
                client.streams().scale(stream, List.of(widest.id()), halves);
            }
        }
        return lines;
    }

    private static byte[] event(Random random) {
        byte[] event = new byte[EVENT_BYTES];
        random.nextBytes(event);
        for (int i = 0; i < KEY_BYTES; ++i) event[i] = (byte) ('0' + random.nextInt(10));
        return event;
    }

    private static String keyOf(byte[] event) {
        return new String(event, 0, KEY_BYTES, UTF_8);
    }

    private static int fillStream(String controller, StreamName stream, int events) {
        Random random = new Random(1);
        try (MillraceClient client = MillraceClient.create(ClientOptions.of(controller));
                EventWriter writer = client.writer(stream)) {
            for (int i = 0; i < events; ++i) {
                byte[] event = event(random);
                writer.write(keyOf(event), event);
            }
        }
        return events;
    }

    private static Admin admin(String broker) {
        return Admin.create(Map.of("bootstrap.servers", broker));
    }

    private static void createTopic(String broker, String topic) throws Exception {
        try (Admin admin = admin(broker)) {
            admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) 1)))
                    .all()
                    .get();
        }
    }

    private static int fillTopic(String broker, String topic, int events) throws Exception {
        createTopic(broker, topic);
        Map<String, Object> settings = new HashMap<>(BATCHING);
        settings.put("bootstrap.servers", broker);
        Random random = new Random(1);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int i = 0; i < events; ++i) {
                byte[] event = event(random);
                producer.send(new ProducerRecord<>(topic, Arrays.copyOf(event, KEY_BYTES), event));
            }
        }
        return events;
    }

    private static double copyStream(String controller, String from, String to) throws Exception {
        return copy(
                MillraceSource.builder(from, new Raw())
                        .set(MillraceOptions.CONTROLLER, controller)
                        .set(MillraceOptions.END, "latest")
                        .build(),
                MillraceSink.<byte[]>builder(to, event -> event)
                        .set(MillraceOptions.CONTROLLER, controller)
                        .routingKey(FlinkBench::keyOf)
                        .exactlyOnce()
                        .build());
    }

    private static double copyTopic(String broker, String from, String to, int events) throws Exception {
        createTopic(broker, to);
        Properties producer = new Properties();
        producer.putAll(BATCHING);
        producer.put("transaction.timeout.ms", "600000");
        double seconds = copy(
                KafkaSource.<byte[]>builder()
                        .setBootstrapServers(broker)
                        .setTopics(from)
                        .setBounded(OffsetsInitializer.latest())
                        .setValueOnlyDeserializer(new Raw())
                        .build(),
                KafkaSink.<byte[]>builder()
                        .setBootstrapServers(broker)
                        .setKafkaProducerConfig(producer)
                        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                        .setTransactionalIdPrefix(to)
                        .setRecordSerializer((KafkaRecordSerializationSchema<byte[]>) (event, context, time) ->
                                new ProducerRecord<>(to, Arrays.copyOf(event, KEY_BYTES), event))
                        .build());
        Map<String, Object> settings = Map.of("bootstrap.servers", broker, "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                Admin admin = admin(broker)) {
            consumer.assign(IntStream.range(0, PARTITIONS)
                    .mapToObj(i -> new TopicPartition(to, i))
                    .toList());
            consumer.seekToBeginning(List.of());
            for (int read = 0; read < events; ) {
                int more = consumer.poll(Duration.ofSeconds(30)).count();
                if (more == 0) throw new IllegalStateException("Kafka's copy has only " + read + " events");
                read += more;
            }
            admin.deleteTopics(List.of(to)).all().get();
        }
        return seconds;
    }

    /** Returns the job's seconds, without those that its cluster needs to start. */
    private static double copy(Source<byte[], ?, ?> source, Sink<byte[]> sink) throws Exception {
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(2);
        flink.enableCheckpointing(1000);
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "in").sinkTo(sink);
        return flink.execute().getNetRuntime() / 1000.0;
    }
}
