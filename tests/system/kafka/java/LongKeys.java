// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes each line "KEY VALUE" of its input to a topic, with the key as a long. The arguments are the servers and the
 * topic. It has Kafka's defaults, so it learns of new partitions only after minutes.
 */
public final class LongKeys {
    private LongKeys() {}

    public static void main(String[] arguments) throws IOException {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        try (var producer = new KafkaProducer<>(settings, new LongSerializer(), new StringSerializer());
                var input = new BufferedReader(new InputStreamReader(System.in))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                producer.send(new ProducerRecord<>(arguments[1], Long.parseLong(words[0]), words[1]), (_, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                });
            }
        }
    }
}
