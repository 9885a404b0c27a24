// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.io.IOException;
import java.io.Serializable;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.SupportsWriterState;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.SupportsPreWriteTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.transformations.WithBoundedness;
import org.jspecify.annotations.Nullable;
import org.slf4j.LoggerFactory;

/**
 * Writes to an existing stream, at least once or exactly once. To keep the order of a routing key, use {@code keyBy}
 * with the same key before the sink.
 */
public final class MillraceSink<T> extends SinkBase<T>
        implements SupportsCommitter<TransactionCommitter.Prepared>,
                SupportsPreWriteTopology<T>,
                SupportsWriterState<T, Attempt> {
    private static final long serialVersionUID = 1;

    /** Chooses a record's routing key. */
    @FunctionalInterface
    public interface RoutingKey<T> extends Serializable {
        /** Returns the key, or null for any segment. */
        @Nullable
        String of(T record);
    }

    private final Settings settings;
    /** A sink has either a schema and a key, or a serializer of records. */
    private final @Nullable SerializationSchema<T> schema;

    private final @Nullable RoutingKey<T> key;
    private final @Nullable RecordSerializer<T> records;
    private boolean mayNeverCommit;

    MillraceSink(Settings settings, SerializationSchema<T> schema, RoutingKey<T> key) {
        this.settings = settings;
        this.schema = schema;
        this.key = key;
        records = null;
    }

    MillraceSink(Settings settings, RecordSerializer<T> records) {
        this.settings = settings;
        this.records = records;
        schema = null;
        key = null;
    }

    /** Begins a sink into {@code SCOPE/STREAM}. */
    public static <T> Builder<T> builder(String stream, SerializationSchema<T> schema) {
        return new Builder<>(Objects.requireNonNull(schema), null).set(MillraceOptions.STREAM, stream);
    }

    /** Begins a sink of whole records. Only a topic takes headers, timestamps and null values. */
    public static <T> Builder<T> ofRecords(String stream, RecordSerializer<T> serializer) {
        return new Builder<>(null, Objects.requireNonNull(serializer)).set(MillraceOptions.STREAM, stream);
    }

    /** Collects the options of a sink. */
    public static final class Builder<T> {
        private final @Nullable SerializationSchema<T> schema;
        private final @Nullable RecordSerializer<T> records;
        private final Configuration options = new Configuration();
        private RoutingKey<T> key = record -> null;

        private Builder(@Nullable SerializationSchema<T> schema, @Nullable RecordSerializer<T> records) {
            this.schema = schema;
            this.records = records;
        }

        /** Sets one of the {@link MillraceOptions}. */
        public <V> Builder<T> set(ConfigOption<V> option, V value) {
            options.set(option, value);
            return this;
        }

        /** Sets the routing key. Without one, events go to random segments. */
        public Builder<T> routingKey(RoutingKey<T> routingKey) {
            if (records != null) throw new IllegalStateException("a record's own key routes it; set that instead");
            key = Objects.requireNonNull(routingKey);
            return this;
        }

        /** Writes through transactions, which each checkpoint commits. */
        public Builder<T> exactlyOnce() {
            return set(MillraceOptions.DELIVERY, MillraceOptions.Delivery.EXACTLY_ONCE);
        }

        /** Throws an IllegalArgumentException that names an invalid option. */
        public MillraceSink<T> build() {
            if (options.contains(MillraceOptions.ROUTING_KEY)) {
                throw Settings.invalid(MillraceOptions.ROUTING_KEY, "only tables have columns; call routingKey()");
            }
            Settings settings = Settings.ofStream(options);
            return records == null ? new MillraceSink<>(settings, schema, key) : new MillraceSink<>(settings, records);
        }
    }

    /** Adds nothing to the job. A sink can see the job's settings only here. */
    @Override
    public DataStream<T> addPreWriteTopology(DataStream<T> input) {
        mayNeverCommit = settings.get(MillraceOptions.DELIVERY) == MillraceOptions.Delivery.EXACTLY_ONCE
                && !input.getExecutionEnvironment().getCheckpointConfig().isCheckpointingEnabled()
                && input.getTransformation().getTransitivePredecessors().stream()
                        .anyMatch(step -> step instanceof WithBoundedness source
                                && source.getBoundedness() == Boundedness.CONTINUOUS_UNBOUNDED);
        warnOfMissingCheckpoints();
        return input;
    }

    /** This is no refusal, because a seal ends even an endless input, and the sink then commits. */
    private void warnOfMissingCheckpoints() {
        if (!mayNeverCommit) return;
        LoggerFactory.getLogger(MillraceSink.class)
                .error(
                        "The exactly-once sink writes nothing visible to {} while its input lasts, because the job"
                                + " takes no checkpoints. Set execution.checkpointing.interval",
                        settings.stream());
    }

    @Override
    public SinkWriter<T> createWriter(WriterInitContext context) throws IOException {
        return restoreWriter(context, List.of());
    }

    @Override
    public StatefulSinkWriter<T, Attempt> restoreWriter(WriterInitContext context, Collection<Attempt> restored)
            throws IOException {
        warnOfMissingCheckpoints();
        try {
            if (records == null) {
                schema.open(context.asSerializationSchemaInitializationContext());
            } else {
                records.open(context.asSerializationSchemaInitializationContext());
            }
        } catch (Exception failure) {
            throw new IOException("cannot open the serializer of stream " + settings.stream(), failure);
        }
        return new StreamWriter<>(settings, schema, key, records, context, restored);
    }

    @Override
    public SimpleVersionedSerializer<Attempt> getWriterStateSerializer() {
        return Formats.WRITER;
    }

    @Override
    public Committer<TransactionCommitter.Prepared> createCommitter(CommitterInitContext context) {
        return new TransactionCommitter(settings);
    }

    @Override
    public SimpleVersionedSerializer<TransactionCommitter.Prepared> getCommittableSerializer() {
        return Formats.TRANSACTION;
    }
}
