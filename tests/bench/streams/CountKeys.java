// SPDX-License-Identifier: Apache-2.0

import java.io.FileReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Locale;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * CountKeys SETTINGS EVENTS END: does with Kafka Streams what `millrace_state_bench count` does. The topic has the name
 * of the application, and END records. The clock starts when the first store begins its restoration, so it leaves out
 * Java's start and the rebalance. With the setting `count.by.field`, it counts by the start of each value.
 * An application named `join` or `sessions` does those jobs instead.
 */
public final class CountKeys implements StateRestoreListener {
    private static final int STATE_BYTES = 16;
    private static final int KEY_BYTES = 9;
    private static final int TIME_DIGITS = 13;
    private static final Duration WINDOW = Duration.ofSeconds(30);

    private final long wanted;
    private final CountDownLatch handled = new CountDownLatch(1);
    private volatile long began;
    private long half;
    private long ended;
    private long events;
    private long sum;

    private CountKeys(long wanted) {
        this.wanted = wanted;
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.ByteArraySerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.ByteArraySerde.class);
        String name = settings.getProperty(StreamsConfig.APPLICATION_ID_CONFIG);
        CountKeys counter = new CountKeys(Long.parseLong(arguments[1]));
        StreamsBuilder builder = new StreamsBuilder();
        var text = Produced.with(Serdes.String(), Serdes.String());
        switch (name) {
            case "join" -> counter.timed(builder, name)
                    .join(
                            counter.timed(builder, name + "-right"),
                            (key, left, right) -> key + " " + timeOf(left) + " " + timeOf(right),
                            JoinWindows.ofTimeDifferenceAndGrace(WINDOW, WINDOW),
                            StreamJoined.with(Serdes.String(), Serdes.String(), Serdes.String()))
                    .to(name + "-out", text);
            case "sessions" -> counter.timed(builder, name)
                    .groupByKey()
                    .windowedBy(SessionWindows.ofInactivityGapWithNoGrace(WINDOW))
                    .count()
                    .toStream()
                    .map((session, count) -> KeyValue.pair(
                            session.key(),
                            session.key() + " " + session.window().end() + " " + (count == null ? "-" : count)))
                    .to(name + "-out", text);
            default -> {
                var input = builder.<byte[], byte[]>stream(name);
                var groups = settings.containsKey("count.by.field")
                        ? input.groupBy((key, value) -> Arrays.copyOf(value, KEY_BYTES))
                        : input.groupByKey();
                groups.aggregate(() -> new byte[STATE_BYTES], counter::count);
            }
        }

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(counter);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
        counter.handled.await();
        try (Admin admin = Admin.create(settings)) {
            while (committed(admin, name) < Long.parseLong(arguments[2])) {
                Thread.sleep(100);
            }
        }
        counter.print();
    }

    private static long timeOf(String value) {
        return Long.parseLong(value, value.length() - TIME_DIGITS, value.length(), 10);
    }

    private KStream<String, String> timed(StreamsBuilder builder, String topic) {
        var consumed = Consumed.with(Serdes.String(), Serdes.String())
                .withTimestampExtractor((record, previous) -> timeOf((String) record.value()));
        return builder.stream(topic, consumed).peek((key, value) -> note(0));
    }

    private static long committed(Admin admin, String group) throws Exception {
        return admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().values().stream()
                .mapToLong(OffsetAndMetadata::offset)
                .sum();
    }

    private byte[] count(byte[] key, byte[] value, byte[] state) {
        long count = ByteBuffer.wrap(state).getLong() + 1;
        note(count);
        return ByteBuffer.allocate(STATE_BYTES).putLong(count).array();
    }

    private synchronized void note(long count) {
        sum += count;
        if (++events == wanted / 2) {
            half = System.nanoTime();
        } else if (events == wanted) {
            ended = System.nanoTime();
            handled.countDown();
        }
    }

    private synchronized void print() {
        double seconds = began == 0 ? 0 : (ended - began) / 1e9;
        double rate = (wanted - wanted / 2) * 1e9 / (ended - half);
        System.out.printf(Locale.ROOT, "{\"seconds\": %f, \"rate\": %f, \"sum\": %d}%n", seconds, rate, sum);
    }

    @Override
    public void onRestoreStart(TopicPartition partition, String store, long from, long to) {
        if (began == 0) {
            began = System.nanoTime();
        }
    }

    @Override
    public void onBatchRestored(TopicPartition partition, String store, long offset, long records) {}

    @Override
    public void onRestoreEnd(TopicPartition partition, String store, long records) {}
}
