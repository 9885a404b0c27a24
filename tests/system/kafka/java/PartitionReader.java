// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** A reader of tests/lib/partition_readers.py with Kafka's Java client. */
public final class PartitionReader {
    private static final Duration PATIENCE = Duration.ofSeconds(20);

    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var consumers = new HashMap<String, KafkaConsumer<byte[], byte[]>>();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            var consumer = consumers.computeIfAbsent(words[0] + words[4], unused -> open(words[0], words[4]));
            var partition = new TopicPartition(words[1], Integer.parseInt(words[2]));
            System.out.println(json.writeValueAsString(read(consumer, partition, Long.parseLong(words[3]))));
        }
    }

    private static KafkaConsumer<byte[], byte[]> open(String broker, String isolation) {
        Map<String, Object> settings = Map.of("bootstrap.servers", broker, "isolation.level", "read_" + isolation,
                "auto.offset.reset", "none", "fetch.max.wait.ms", 10, "retry.backoff.ms", 10);
        return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    private static Map<String, Object> read(KafkaConsumer<byte[], byte[]> consumer, TopicPartition partition, long from) {
        var records = new ArrayList<Map<String, Object>>();
        try {
            consumer.assign(List.of(partition));
            consumer.seek(partition, from);
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            long began = System.nanoTime();
            while (consumer.position(partition) < end && System.nanoTime() - began < PATIENCE.toNanos()) {
                consumer.poll(Duration.ofMillis(20)).forEach(record -> records.add(fieldsOf(record)));
            }
            return Map.of("records", records, "end", end, "position", consumer.position(partition));
        } catch (KafkaException error) {
            return Map.of("records", records, "error", error.getClass().getSimpleName());
        } finally {
            consumer.unsubscribe();
        }
    }

    private static Map<String, Object> fieldsOf(ConsumerRecord<byte[], byte[]> record) {
        var fields = new HashMap<String, Object>();
        fields.put("offset", record.offset());
        fields.put("timestamp", record.timestamp());
        fields.put("timestamp_type", record.timestampType().name);
        fields.put("key", record.key());
        fields.put("value", record.value());
        fields.put("headers",
                Arrays.stream(record.headers().toArray()).map(one -> Arrays.asList(one.key(), one.value())).toList());
        return fields;
    }
}
