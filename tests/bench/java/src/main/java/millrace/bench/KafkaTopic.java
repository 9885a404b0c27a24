// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A new topic of Kafka, with a replica on each broker. */
class KafkaTopic implements Destination {
    private static final int TRIES_MAX = 300;
    private static final long RETRY_MS = 200;

    final String topic;
    final Map<String, Object> brokers;
    final KafkaProducer<String, byte[]> producer;

    KafkaTopic(String topic, int partitions, boolean synced, Map<String, Object> producerSettings)
            throws ExecutionException, InterruptedException {
        this.topic = topic;
        brokers = Map.of("bootstrap.servers", producerSettings.get("bootstrap.servers"));
        short replicas = (short) brokers.get("bootstrap.servers").toString().split(",").length;
        try (Admin admin = Admin.create(brokers)) {
            Map<String, String> settings = synced ? Map.of("flush.messages", "1") : Map.of();
            admin.createTopics(List.of(new NewTopic(topic, partitions, replicas).configs(settings))).all().get();
            awaitPartitions(admin, partitions);
        }
        producer = new KafkaProducer<>(producerSettings, new StringSerializer(), new ByteArraySerializer());
    }

    /** The broker creates the partitions after its reply. A producer that writes meanwhile can stall until it times out. */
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

    @Override
    public void write(String key, byte[] event, Consumer<Throwable> done) {
        producer.send(new ProducerRecord<>(topic, key, event), (position, failure) -> done.accept(failure));
    }

    @Override
    public void flush() {
        producer.flush();
    }

    @Override
    public Feed feed(boolean fromStart) {
        var consumer = new KafkaConsumer<>(brokers, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        List<TopicPartition> all =
                consumer.partitionsFor(topic).stream().map(one -> new TopicPartition(topic, one.partition())).toList();
        consumer.assign(all);
        (fromStart ? consumer.beginningOffsets(all) : consumer.endOffsets(all)).forEach(consumer::seek);
        return new Feed() {
            @Override
            public void poll(Consumer<byte[]> each) {
                consumer.poll(Duration.ofMillis(RETRY_MS)).forEach(record -> each.accept(record.value()));
            }

            @Override
            public void close() {
                consumer.close();
            }
        };
    }

    @Override
    public String leader() throws ExecutionException, InterruptedException {
        try (Admin admin = Admin.create(brokers)) {
            var partitions = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
            boolean isWhole = partitions.stream().allMatch(one -> one.isr().size() == one.replicas().size());
            return isWhole ? partitions.get(0).leader().idString() : null;
        }
    }

    void close() {
        producer.close();
    }

    void delete() throws ExecutionException, InterruptedException {
        close();
        try (Admin admin = Admin.create(brokers)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
    }
}
