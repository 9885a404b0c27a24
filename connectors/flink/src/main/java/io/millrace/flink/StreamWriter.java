// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.EventWriter;
import io.millrace.MillraceClient;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.groups.SinkWriterMetricGroup;
import org.jspecify.annotations.Nullable;

/** Writes the records of one subtask. For exactly once, it uses one transaction for each checkpoint with events. */
final class StreamWriter<T> implements CommittingSinkWriter<T, TransactionCommitter.Prepared> {
    private final Settings settings;
    private final SerializationSchema<T> schema;
    private final MillraceSink.RoutingKey<T> key;
    private final StreamName stream;
    private final MillraceClient client;
    private final Counter recordsOut;
    private final Counter bytesOut;
    /** The next write or flush throws the failure. */
    private final EventWriter.Callback countFailure;

    private @Nullable Transaction transaction;
    private @Nullable EventWriter events;
    private long written;

    StreamWriter(
            Settings settings,
            SerializationSchema<T> schema,
            MillraceSink.RoutingKey<T> key,
            SinkWriterMetricGroup metrics) {
        this.settings = settings;
        this.schema = schema;
        this.key = key;
        stream = settings.stream();
        recordsOut = metrics.getIOMetricGroup().getNumRecordsOutCounter();
        bytesOut = metrics.getIOMetricGroup().getNumBytesOutCounter();
        countFailure = failure -> {
            if (failure != null) metrics.getNumRecordsOutErrorsCounter().inc();
        };
        client = settings.connect();
        try {
            // A wrong name or login then fails the job at its start, and not at its first event.
            Outages.atStart(() -> client.segments().current(stream));
        } catch (RuntimeException failure) {
            client.close();
            throw failure;
        }
    }

    @Override
    public void write(T record, Context context) throws IOException, InterruptedException {
        byte[] payload = schema.serialize(record);
        if (payload == null) {
            throw new IOException("cannot write to stream " + stream + ": the serializer has made no bytes of a record,"
                    + " as the format raw does for NULL. Filter such records out before the sink");
        }
        String routingKey = key.of(record);
        if (events == null) open();
        if (routingKey == null) {
            events.write(payload, countFailure);
        } else {
            events.write(routingKey, payload, countFailure);
        }
        ++written;
        recordsOut.inc();
        bytesOut.inc(payload.length);
    }

    private void open() throws InterruptedException {
        if (settings.get(MillraceOptions.DELIVERY) == MillraceOptions.Delivery.AT_LEAST_ONCE) {
            events = Outages.outlast(() -> client.writer(stream));
            return;
        }
        transaction = Outages.outlast(() -> client.beginTransaction(stream, settings.get(MillraceOptions.LEASE)));
        events = transaction.events();
        written = 0;
    }

    @Override
    public void flush(boolean endOfInput) throws IOException, InterruptedException {
        try {
            if (events != null) events.flush().get();
        } catch (ExecutionException failure) {
            Throwable cause = failure.getCause();
            throw new IOException("cannot write to stream " + stream + ": " + cause.getMessage(), cause);
        }
    }

    /** The client goes on renewing the lease, until it finds the transaction committed or until it is closed. */
    @Override
    public Collection<TransactionCommitter.Prepared> prepareCommit() {
        if (transaction == null) return List.of();
        events.close();
        UUID id = transaction.id();
        transaction = null;
        events = null;
        return List.of(new TransactionCommitter.Prepared(stream.toString(), id, written));
    }

    /** A prepared transaction stays open, because a checkpoint may contain it. If none does, its lease ends it. */
    @Override
    public void close() {
        if (transaction != null) Outages.tidyUp(transaction::abort);
        // Flink has flushed all that a checkpoint or the job's end covers.
        if (events != null) events.abandon();
        client.close();
    }
}
