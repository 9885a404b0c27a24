// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** One share consumer of Kafka's Java client that obeys commands, as tests/lib/share_pollers.py describes them. */
public final class SharePoller {
    private static final Map<Character, AcknowledgeType> VERDICTS =
            Map.of('a', AcknowledgeType.ACCEPT, 'r', AcknowledgeType.RELEASE, 'j', AcknowledgeType.REJECT);

    private final List<ConsumerRecord<String, String>> held = new ArrayList<>();
    private KafkaShareConsumer<String, String> consumer;

    private void open(String brokers, String[] words) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", brokers,
                "group.id", words[1],
                "max.poll.records", words[3],
                "share.acquire.mode", words[4],
                "share.acknowledgement.mode", "explicit");
        consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(words[2]));
    }

    private String poll(long milliseconds) {
        held.clear();
        consumer.poll(Duration.ofMillis(milliseconds)).forEach(held::add);
        return "\"records\":"
                + held.stream()
                        .map(one -> List.of(one.offset(), one.deliveryCount().orElseThrow()))
                        .toList();
    }

    private String settle(String verdicts) {
        for (int index = 0; index < held.size(); index++) {
            consumer.acknowledge(held.get(index), VERDICTS.get(verdicts.charAt(index)));
        }
        String error = consumer.commitSync().values().stream()
                .flatMap(Optional::stream)
                .map(one -> one.getClass().getSimpleName())
                .findFirst()
                .orElse("");
        return "\"error\":\"" + error + "\"";
    }

    public static void main(String[] arguments) throws IOException {
        SharePoller poller = new SharePoller();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] words = line.split(" ");
            String answer = "";
            switch (words[0]) {
                case "open" -> poller.open(arguments[0], words);
                case "poll" -> answer = poller.poll(Long.parseLong(words[1]));
                case "settle" -> answer = poller.settle(words[1]);
                default -> poller.consumer.close();
            }
            System.out.println("{" + answer + "}");
        }
    }
}
