// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import io.pravega.client.ClientConfig;
import io.pravega.client.EventStreamClientFactory;
import io.pravega.client.stream.EventWriterConfig;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.TransactionalEventStreamWriter;
import io.pravega.client.stream.impl.ByteArraySerializer;
import io.pravega.common.ObjectClosedException;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * TransactionLoops with the clients of the peers.
 *
 * <pre>
 * PeerTransactions IN_FLIGHT stream CONTROLLER SCOPE STREAM    Pravega's client, on an existing stream
 * PeerTransactions IN_FLIGHT topic BROKER PARTITIONS           Kafka's producers, on a new topic
 * </pre>
 */
public final class PeerTransactions {
    private static final String TOPIC = "transactions";

    private PeerTransactions() {}

    public static void main(String[] arguments) throws Exception {
        int inFlight = Integer.parseInt(arguments[0]);
        if (arguments[1].equals("topic")) {
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[2]))) {
                admin.createTopics(List.of(new NewTopic(TOPIC, Integer.parseInt(arguments[3]), (short) 1))).all().get();
            }
            TransactionLoops.serve(inFlight, () -> new Kafka(arguments[2]));
        } else {
            ClientConfig config = ClientConfig.builder().controllerURI(URI.create("tcp://" + arguments[2])).build();
            // Without pooling, each transaction would open a connection for each segment that it uses.
            TransactionalEventStreamWriter<byte[]> writer = EventStreamClientFactory.withScope(arguments[3], config)
                    .createTransactionalEventWriter(arguments[4], new ByteArraySerializer(),
                            EventWriterConfig.builder().enableConnectionPooling(true).build());
            TransactionLoops.serve(inFlight, () -> new Pravega(writer));
        }
    }

    /** A producer has one transaction at a time. */
    private static final class Kafka implements TransactionLoops.Session {
        private final KafkaProducer<String, byte[]> producer;

        Kafka(String broker) {
            // With the default pause of 100 ms, a producer would mostly wait for its previous transaction's markers.
            Map<String, Object> settings = Map.of("bootstrap.servers", broker, "transactional.id", UUID.randomUUID().toString(),
                    "retry.backoff.ms", 2, "max.block.ms", 300_000);
            producer = new KafkaProducer<>(
                    settings, new StringSerializer(), new org.apache.kafka.common.serialization.ByteArraySerializer());
            producer.initTransactions();
        }

        @Override
        public void transact(String[] keys) {
            producer.beginTransaction();
            for (String key : keys) producer.send(new ProducerRecord<>(TOPIC, key, TransactionLoops.EVENT));
            producer.commitTransaction();
        }

        /** A producer cannot ask. Its next transaction waits for the markers, so only the last one is not counted. */
        @Override
        public void awaitVisible() {}
    }

    private static final class Pravega implements TransactionLoops.Session {
        private static final int ATTEMPTS = 3;

        private final TransactionalEventStreamWriter<byte[]> writer;
        private Transaction<byte[]> last;

        Pravega(TransactionalEventStreamWriter<byte[]> writer) {
            this.writer = writer;
        }

        @Override
        public void transact(String[] keys) throws Exception {
            for (int attempt = 1; ; ++attempt) {
                try {
                    last = writer.beginTxn();
                    for (String key : keys) last.writeEvent(key, TransactionLoops.EVENT);
                    last.commit();
                    return;
                } catch (ObjectClosedException closed) {
                    // The client closes a pooled connection after 2,000 set-ups, even while another thread sends on it.
                    if (attempt == ATTEMPTS) throw closed;
                }
            }
        }

        @Override
        public void awaitVisible() throws InterruptedException {
            while (last.checkStatus() == Transaction.Status.COMMITTING) Thread.sleep(20);
        }
    }
}
