// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.FileReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigInteger;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.KeyValueStore;

/**
 * Groups the orders by their last digit, and sets one bit for each. A repeated order changes nothing, and a lost one
 * leaves a hole. The argument is a file of settings.
 */
public final class SeenOrders {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        var text = Serdes.String();
        var store = Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("bits")
                .withKeySerde(text)
                .withValueSerde(text)
                .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1000"));
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(text, text))
                .groupBy((account, order) -> String.valueOf(id(order) % 10), Grouped.with("digits", text, text))
                .aggregate(() -> "0", (digit, order, bits) -> withBit(bits, id(order) / 10), store)
                .toStream()
                .to("seen", Produced.with(text, text));

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new Restores());
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.PENDING_ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
    }

    private static String withBit(String bits, int index) {
        return new BigInteger(bits, 16).setBit(index).toString(16);
    }

    private static int id(String order) {
        try {
            return JSON.readTree(order).get("id").asInt();
        } catch (JsonProcessingException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static final class Restores implements StateRestoreListener {
        @Override
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

        @Override
        public void onBatchRestored(TopicPartition partition, String store, long end, long count) {}

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long count) {
            System.out.println("{\"restored\": " + count + "}");
        }
    }
}
