// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.stream.EventStreamWriter;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.impl.ByteArraySerializer;
import java.net.URI;
import java.util.function.Consumer;

/** An existing stream of Pravega or Millrace. */
final class PravegaStream implements Destination {
    private final EventStreamWriter<byte[]> writer;

    PravegaStream(String controller, String scope, String stream, boolean pooling) {
        ClientConfig config = ClientConfig.builder().controllerURI(URI.create("tcp://" + controller)).build();
        writer = EventStreamClientFactory.withScope(scope, config).createEventWriter(
                stream, new ByteArraySerializer(), EventWriterConfig.builder().enableConnectionPooling(pooling).build());
    }

    @Override
    public void write(String key, byte[] event, Consumer<Throwable> done) {
        (key == null ? writer.writeEvent(event) : writer.writeEvent(key, event))
                .whenComplete((nothing, failure) -> done.accept(failure));
    }

    @Override
    public void flush() {
        writer.flush();
    }
}
