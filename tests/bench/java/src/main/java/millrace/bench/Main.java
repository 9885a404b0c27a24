// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import com.sun.management.OperatingSystemMXBean;
import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.impl.ByteArraySerializer;
import java.lang.management.ManagementFactory;
import java.net.URI;

/**
 * Main CONTROLLER_URI pause|transaction-pause SCOPE STREAM: measures how long a writer of Pravega's client waits. The stream exists.
 * Events have 100 bytes. Prints one line of JSON.
 */
public final class Main {
    static final int EVENT_BYTES = 100;

    private Main() {}

    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 4) {
            System.err.println("Main CONTROLLER_URI pause|transaction-pause SCOPE STREAM");
            System.exit(2);
        }
        ClientConfig config = ClientConfig.builder().controllerURI(URI.create(arguments[0])).build();
        String scope = arguments[2];
        String stream = arguments[3];
        String report;
        try (EventStreamClientFactory factory = EventStreamClientFactory.withScope(scope, config);
             EventStreamWriter<byte[]> writer = factory.createEventWriter(
                     stream, new ByteArraySerializer(), EventWriterConfig.builder().build())) {
            switch (arguments[1]) {
                case "pause":
                    report = Pause.measure(writer);
                    break;
                case "transaction-pause":
                    report = Pause.measure(factory.createTransactionalEventWriter(
                            "pause", stream, new ByteArraySerializer(), EventWriterConfig.builder().build()));
                    break;
                default:
                    throw new IllegalArgumentException("no measurement '" + arguments[1] + "'");
            }
        }
        System.out.println(report);
        System.exit(0);  // the client's threads would delay the exit
    }

    /** User and system time of this process. */
    static double cpuSeconds() {
        return ((OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean()).getProcessCpuTime() / 1e9;
    }
}
