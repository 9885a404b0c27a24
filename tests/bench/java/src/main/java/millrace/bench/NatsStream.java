// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.nats.client.Connection;
import io.nats.client.ConsumeOptions;
import io.nats.client.ErrorListener;
import io.nats.client.IterableConsumer;
import io.nats.client.JetStream;
import io.nats.client.JetStreamApiException;
import io.nats.client.Message;
import io.nats.client.Nats;
import io.nats.client.Options;
import io.nats.client.api.AckPolicy;
import io.nats.client.api.ConsumerConfiguration;
import io.nats.client.api.DeliverPolicy;
import io.nats.client.api.StreamConfiguration;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** A new stream of NATS JetStream, with a copy on each server, and a subject in the place of each segment. */
final class NatsStream implements Destination {
    /** The default limit of NATS's client for Go. The client for Java has none. */
    private static final int IN_FLIGHT_MAX = 4000;
    private static final long ANSWER_S = 2;
    private static final int TRIES_MAX = 300;
    private static final long RETRY_MS = 200;
    private static final Executor LATER = CompletableFuture.delayedExecutor(RETRY_MS, TimeUnit.MILLISECONDS);

    private final String name;
    private final String[] subjects;
    private final Connection connection;
    private final JetStream jetStream;
    private final Semaphore room = new Semaphore(IN_FLIGHT_MAX);

    NatsStream(String name, int segments, String[] servers) throws Exception {
        this.name = name;
        subjects = new String[segments];
        for (int i = 0; i < segments; ++i) subjects[i] = name + "." + i;
        connection = Nats.connect(Options.builder().servers(servers).maxReconnects(-1)
                .reconnectWait(Duration.ofMillis(RETRY_MS)).errorListener(new ErrorListener() {}).build());
        jetStream = connection.jetStream();
        StreamConfiguration stream =
                StreamConfiguration.builder().name(name).subjects(name + ".*").replicas(servers.length).build();
        // The servers accept connections before they have elected a leader.
        for (int tries = 1; ; ++tries) {
            try {
                connection.jetStreamManagement().addStream(stream);
                return;
            } catch (IOException | JetStreamApiException failure) {
                if (tries == TRIES_MAX) throw failure;
                Thread.sleep(RETRY_MS);
            }
        }
    }

    @Override
    public void write(String key, byte[] event, Consumer<Throwable> done) {
        room.acquireUninterruptibly();
        publish(subjects[key == null ? 0 : Math.floorMod(key.hashCode(), subjects.length)], event, done, 1);
    }

    /** The client leaves retries to its user. These can store an event twice, which the other systems prevent. */
    private void publish(String subject, byte[] event, Consumer<Throwable> done, int tries) {
        jetStream.publishAsync(subject, event).orTimeout(ANSWER_S, TimeUnit.SECONDS).whenComplete((ack, failure) -> {
            if (failure != null && tries < TRIES_MAX) {
                LATER.execute(() -> publish(subject, event, done, tries + 1));
                return;
            }
            room.release();
            done.accept(failure);
        });
    }

    @Override
    public void flush() {
        // The client holds nothing back.
    }

    @Override
    public Feed feed(boolean fromStart) throws Exception {
        ConsumerConfiguration settings = ConsumerConfiguration.builder().ackPolicy(AckPolicy.None).memStorage(true)
                .numReplicas(1).deliverPolicy(fromStart ? DeliverPolicy.All : DeliverPolicy.New).build();
        IterableConsumer messages = connection.getStreamContext(name).createOrUpdateConsumer(settings)
                .iterate(ConsumeOptions.builder().batchSize(IN_FLIGHT_MAX).build());
        return new Feed() {
            @Override
            public void poll(Consumer<byte[]> each) throws Exception {
                Message message = messages.nextMessage(RETRY_MS);
                if (message != null) each.accept(message.getData());
            }

            @Override
            public void close() throws Exception {
                messages.close();
            }
        };
    }

    @Override
    public String leader() {
        try {
            var cluster = connection.jetStreamManagement().getStreamInfo(name).getClusterInfo();
            return cluster.getReplicas().stream().allMatch(copy -> copy.isCurrent()) ? cluster.getLeader() : null;
        } catch (IOException | JetStreamApiException unavailable) {
            return null;
        }
    }
}
