// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HexFormat;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Drives Kafka's Java client 3 or 4, as tests/lib/kafka_clients.py describes. */
public final class Driver {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    private Driver() {}

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        JSON.readTree(arguments[2])
                .fields()
                .forEachRemaining(
                        one -> settings.put(one.getKey(), one.getValue().asText()));
        if (arguments[0].equals("produce")) {
            produce(arguments[1], settings);
        } else {
            consume(arguments[1], settings);
        }
    }

    private static void produce(String topic, Properties settings) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (String line; (line = INPUT.readLine()) != null; ) {
                JsonNode given = JSON.readTree(line);
                long time = given.get("timestamp").asLong();
                var record =
                        new ProducerRecord<>(topic, null, time, bytes(given.get("key")), bytes(given.get("value")));
                for (JsonNode header : given.get("headers")) {
                    record.headers().add(header.get(0).asText(), bytes(header.get(1)));
                }
                producer.send(
                        record,
                        (place, error) -> System.out.println(
                                error != null
                                        ? event("failed").put("timestamp", time).put("error", error.toString())
                                        : event("acked")
                                                .put("timestamp", time)
                                                .put("partition", place.partition())
                                                .put("offset", place.offset())));
            }
        }
    }

    private static void consume(String topic, Properties settings) {
        CompletableFuture<Long> inputEnds =
                CompletableFuture.supplyAsync(() -> INPUT.lines().count());
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
                @Override
                public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
                    report("revoked", revoked);
                }

                @Override
                public void onPartitionsAssigned(Collection<TopicPartition> added) {
                    report("added", added);
                    ObjectNode event = event("assigned");
                    ArrayNode partitions = event.putArray("partitions");
                    consumer.assignment().forEach(one -> partitions.add(one.partition()));
                    System.out.println(event);
                }
            });
            while (!inputEnds.isDone()) {
                consumer.poll(Duration.ofMillis(200)).forEach(Driver::print);
            }
        }
    }

    private static void report(String name, Collection<TopicPartition> changed) {
        ObjectNode event = event(name).put("at", System.currentTimeMillis());
        ArrayNode partitions = event.putArray("partitions");
        changed.forEach(one -> partitions.add(one.partition()));
        System.out.println(event);
    }

    private static void print(ConsumerRecord<byte[], byte[]> record) {
        ObjectNode event = event("record").put("partition", record.partition()).put("offset", record.offset());
        event.put("timestamp", record.timestamp()).put("key", hex(record.key())).put("value", hex(record.value()));
        ArrayNode headers = event.putArray("headers");
        for (Header header : record.headers()) {
            headers.addArray().add(header.key()).add(hex(header.value()));
        }
        System.out.println(event);
    }

    private static ObjectNode event(String name) {
        return JSON.createObjectNode().put("name", name);
    }

    private static byte[] bytes(JsonNode hex) {
        return hex.isNull() ? null : HexFormat.of().parseHex(hex.asText());
    }

    private static String hex(byte[] bytes) {
        return bytes == null ? null : HexFormat.of().formatHex(bytes);
    }
}
