// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.EventRecord;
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
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.groups.SinkWriterMetricGroup;
import org.jspecify.annotations.Nullable;

/** Writes the records of one subtask. For exactly once, it uses one transaction for each checkpoint with events. */
final class StreamWriter<T>
        implements CommittingSinkWriter<T, TransactionCommitter.Prepared>, StatefulSinkWriter<T, Attempt> {
    private final Settings settings;
    private final @Nullable SerializationSchema<T> schema;
    private final MillraceSink.@Nullable RoutingKey<T> key;
    private final @Nullable RecordSerializer<T> records;
    private final StreamName stream;
    private final MillraceClient client;
    private final Counter recordsOut;
    private final Counter bytesOut;
    /** The next write or flush throws the failure. */
    private final EventWriter.Callback countFailure;

    private Attempt attempt;
    private List<Attempt> unrestored = List.of();
    private @Nullable Transaction transaction;
    private @Nullable EventWriter events;
    private long written;

    StreamWriter(
            Settings settings,
            @Nullable SerializationSchema<T> schema,
            MillraceSink.@Nullable RoutingKey<T> key,
            @Nullable RecordSerializer<T> records,
            WriterInitContext context,
            Collection<Attempt> restored) {
        SinkWriterMetricGroup metrics = context.metricGroup();
        this.settings = settings;
        this.schema = schema;
        this.key = key;
        this.records = records;
        stream = settings.stream();
        recordsOut = metrics.getIOMetricGroup().getNumRecordsOutCounter();
        bytesOut = metrics.getIOMetricGroup().getNumBytesOutCounter();
        countFailure = failure -> {
            if (failure != null) metrics.getNumRecordsOutErrorsCounter().inc();
        };
        attempt = Attempt.begin(stream, context);
        client = settings.connect();
        try {
            // A wrong name or login then fails the job at its start, and not at its first event.
            Outages.atStart(() -> client.segments().current(stream));
            if (isExactlyOnce()) abortLeftovers(context, restored);
        } catch (RuntimeException failure) {
            client.close();
            throw failure;
        }
    }

    @Override
    public void write(T element, Context context) throws IOException, InterruptedException {
        if (records == null) {
            writeValue(key.of(element), schema.serialize(element));
            return;
        }
        MillraceRecord record = records.serialize(element, context.timestamp());
        if (record == null) return;
        if (events == null) open();
        events.write(record.inner(), countFailure);
        count(record.value());
    }

    private void writeValue(@Nullable String routingKey, byte @Nullable [] payload)
            throws IOException, InterruptedException {
        if (events == null) open();
        if (payload != null) {
            events.write(routingKey, payload, countFailure);
        } else if (events.isTopic()) {
            events.write(EventRecord.of(routingKey, null), countFailure);
        } else {
            throw new IOException("cannot write to stream " + stream + ": the serializer has made no bytes of a record,"
                    + " as the format raw does for NULL. Filter such records out before the sink");
        }
        count(payload);
    }

    private void count(byte @Nullable [] value) {
        ++written;
        recordsOut.inc();
        if (value != null) bytesOut.inc(value.length);
    }

    private void abortLeftovers(WriterInitContext context, Collection<Attempt> restored) {
        // A copy of a job can write to another stream, while the original still runs.
        for (Attempt earlier : restored) {
            if (earlier.stream().equals(attempt.stream())) earlier.abortLaterTransactions(client);
        }
        if (context.getRestoredCheckpointId().isPresent()) attempt.abortLaterTransactions(client);
        unrestored = Attempt.unrestoredBefore(stream, context);
    }

    private boolean isExactlyOnce() {
        return settings.get(MillraceOptions.DELIVERY) == MillraceOptions.Delivery.EXACTLY_ONCE;
    }

    private void open() throws InterruptedException {
        if (!isExactlyOnce()) {
            events = Outages.outlast(() -> client.writer(stream));
            return;
        }
        transaction =
                Outages.outlast(() -> settings.leased(lease -> client.beginTransaction(stream, lease, attempt.tag())));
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
        long size = transaction.size();
        attempt = attempt.after(id);
        transaction = null;
        events = null;
        return List.of(new TransactionCommitter.Prepared(stream.toString(), id, written, size));
    }

    @Override
    public List<Attempt> snapshotState(long checkpoint) {
        // A subtask without state cannot tell that its job was restored. By now, the committers have done their part.
        unrestored.forEach(earlier -> earlier.abortLaterTransactions(client));
        unrestored = List.of();
        return isExactlyOnce() ? List.of(attempt) : List.of();
    }

    /** A prepared transaction stays open, because a checkpoint may contain it. If none does, a restore aborts it. */
    @Override
    public void close() {
        if (transaction != null) Outages.tidyUp(transaction::abort);
        // Flink has flushed all that a checkpoint or the job's end covers.
        if (events != null) events.abandon();
        client.close();
    }
}
