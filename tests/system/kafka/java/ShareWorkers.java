// SPDX-License-Identifier: Apache-2.0
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Share consumers of Kafka's Java client, as tests/lib/queues.py describes them. For the benchmark, a seventh argument
 * "ordinary" makes them ordinary consumers, and "count" prints only the running total, every 20 ms.
 */
public final class ShareWorkers {
    private static final AtomicLong TOTAL = new AtomicLong();
    private static volatile boolean ends;

    private static long now() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }

    private static void pause(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private static void poll(List<String> words, int worker, Function<Duration, ConsumerRecords<String, String>> next) {
        while (!ends) {
            var records = next.apply(Duration.ofSeconds(1));
            TOTAL.addAndGet(records.count());
            if (words.contains("count")) {
                continue;
            }
            for (var one : records) {
                long began = now();
                pause(Long.parseLong(words.get(one.offset() % 100 == 99 ? 5 : 4)));
                System.out.println("{\"worker\":" + worker + ",\"key\":\"" + one.key() + "\",\"partition\":"
                        + one.partition() + ",\"offset\":" + one.offset() + ",\"began\":" + began + ",\"ended\":"
                        + now() + "}");
            }
        }
    }

    private static void work(List<String> words, int worker) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", words.get(0), "group.id", words.get(1)));
        var text = new StringDeserializer();
        if (words.contains("ordinary")) {
            settings.put("auto.offset.reset", "earliest");
            try (var consumer = new KafkaConsumer<>(settings, text, text)) {
                consumer.subscribe(List.of(words.get(2)));
                poll(words, worker, consumer::poll);
            }
            return;
        }
        try (var consumer = new KafkaShareConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(words.get(2)));
            poll(words, worker, consumer::poll);
            consumer.commitSync();
        }
    }

    private static void count() {
        while (!ends) {
            System.out.println("{\"at\":" + now() + ",\"total\":" + TOTAL + "}");
            pause(20);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var words = List.of(arguments);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        if (words.contains("count")) {
            try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", words.get(0)))) {
                var group = new ConfigResource(ConfigResource.Type.GROUP, words.get(1));
                var start = new ConfigEntry("share.auto.offset.reset", "earliest");
                var change = new AlterConfigOp(start, AlterConfigOp.OpType.SET);
                admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().get();
            }
            new Thread(ShareWorkers::count).start();
        }
        for (int i = 0; i < Integer.parseInt(words.get(3)); i++) {
            int worker = i;
            new Thread(() -> work(words, worker)).start();
        }
        System.in.readAllBytes();
        ends = true;
    }
}
