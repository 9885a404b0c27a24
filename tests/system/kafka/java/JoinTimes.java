// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Prints how long the second member of a consumer group waits for its partitions, in each of eight groups. The
 * arguments are the servers and a topic. It runs until it is killed.
 */
public final class JoinTimes {
    private static final Duration POLL = Duration.ofMillis(20);

    private JoinTimes() {}

    public static void main(String[] arguments) {
        for (int number = 0; number < 8; number++) {
            String group = "joins-" + number;
            // The joins spread evenly over heartbeats of one second and of five.
            var later = CompletableFuture.delayedExecutor(
                    5060 + 625 * number, TimeUnit.MILLISECONDS, task -> new Thread(task).start());
            Runnable second = () -> consume(arguments, group, null);
            new Thread(() -> consume(arguments, group, () -> later.execute(second))).start();
        }
    }

    private static void consume(String[] arguments, String group, Runnable invite) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", arguments[0], "group.id", group, "group.protocol", "consumer");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            long began = System.nanoTime();
            consumer.subscribe(List.of(arguments[1]));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(POLL);
            }
            if (invite != null) {
                invite.run();
            } else {
                System.out.println("{\"seconds\": " + (System.nanoTime() - began) / 1e9 + "}");
            }
            while (true) {
                consumer.poll(POLL);
            }
        }
    }
}
