// SPDX-License-Identifier: Apache-2.0

import static java.nio.charset.StandardCharsets.UTF_8;

import io.millrace.ClientOptions;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.MillraceClient;
import io.millrace.StreamName;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;

/** Our Java client uses kafka/orders, for streams_test.py. The arguments are the controller and the events to read. */
public final class MillraceOnTopic {
    private MillraceOnTopic() {}

    public static void main(String[] arguments) {
        StreamName orders = StreamName.parse("kafka/orders");
        try (var client = MillraceClient.create(ClientOptions.of(arguments[0]));
                var writer = client.writer(orders);
                var aborted = client.beginTransaction(orders, Duration.ofMinutes(5));
                var committed = client.beginTransaction(orders, Duration.ofMinutes(5))) {
            aborted.events().write("aborted".getBytes(UTF_8)).join();
            committed.events().write("committed".getBytes(UTF_8));
            aborted.abort();
            committed.commit();
            new BufferedReader(new InputStreamReader(System.in))
                    .lines()
                    .forEach(line -> writer.write(line.split(" ")[0], line.getBytes(UTF_8)));
            writer.flush().join();

            GroupName group = GroupName.parse("kafka/java");
            client.groups().create(group, GroupConfig.of(orders));
            try (var reader = client.groups().join(group)) {
                for (int left = Integer.parseInt(arguments[1]); left > 0; ) {
                    var event = reader.next(Duration.ofSeconds(1));
                    if (event == null) continue;
                    System.out.println(new String(event.payload(), UTF_8));
                    left--;
                }
            }
        }
    }
}
