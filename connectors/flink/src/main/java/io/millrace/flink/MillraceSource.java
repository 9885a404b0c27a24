// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceException;
import io.millrace.SegmentSpan;
import java.util.List;
import java.util.Objects;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.DynamicParallelismInference;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.api.java.typeutils.ResultTypeQueryable;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.util.UserCodeClassLoader;

/**
 * Reads a stream through its splits and merges. In a streaming job, the events of each routing key stay in order, also
 * after {@code keyBy}. The source ends at {@code scan.end}, or at the end of a sealed stream. On a topic, each
 * element has the timestamp of its record as its event time.
 *
 * <pre>{@code
 * env.fromSource(MillraceSource.builder("shop/orders", new SimpleStringSchema()).build(), watermarks, "orders")
 * }</pre>
 */
public final class MillraceSource<T>
        implements Source<T, Split, Planner.State>, ResultTypeQueryable<T>, DynamicParallelismInference {
    private static final long serialVersionUID = 1;

    private final Settings settings;
    private final Decoder<T> decoder;

    MillraceSource(Settings settings, Decoder<T> decoder) {
        this.settings = settings;
        this.decoder = decoder;
    }

    /** Begins a source of {@code SCOPE/STREAM}. */
    public static <T> Builder<T> builder(String stream, DeserializationSchema<T> schema) {
        return new Builder<>(new Decoder.Payload<>(Objects.requireNonNull(schema))).set(MillraceOptions.STREAM, stream);
    }

    /** Begins a source whose deserializer sees whole records, and makes elements of this type. */
    public static <T> Builder<T> ofRecords(String stream, TypeInformation<T> type, RecordDeserializer<T> deserializer) {
        Decoder<T> decoder = new Decoder.Whole<>(Objects.requireNonNull(deserializer), Objects.requireNonNull(type));
        return new Builder<>(decoder).set(MillraceOptions.STREAM, stream);
    }

    /** Collects the options of a source. */
    public static final class Builder<T> {
        private final Decoder<T> decoder;
        private final Configuration options = new Configuration();

        private Builder(Decoder<T> decoder) {
            this.decoder = decoder;
        }

        /** Sets one of the {@link MillraceOptions}. */
        public <V> Builder<T> set(ConfigOption<V> option, V value) {
            options.set(option, value);
            return this;
        }

        /** Throws an IllegalArgumentException that names an invalid option. */
        public MillraceSource<T> build() {
            return new MillraceSource<>(Settings.ofStream(options), decoder);
        }
    }

    @Override
    public Boundedness getBoundedness() {
        return settings.isBounded() ? Boundedness.BOUNDED : Boundedness.CONTINUOUS_UNBOUNDED;
    }

    @Override
    public SourceReader<T, Split> createReader(SourceReaderContext context) throws Exception {
        decoder.open(new DeserializationSchema.InitializationContext() {
            @Override
            public MetricGroup getMetricGroup() {
                return context.metricGroup().addGroup("deserializer");
            }

            @Override
            public UserCodeClassLoader getUserCodeClassLoader() {
                return context.getUserCodeClassLoader();
            }
        });
        return new SplitReader<>(context, settings, decoder);
    }

    @Override
    public SplitEnumerator<Split, Planner.State> createEnumerator(SplitEnumeratorContext<Split> context) {
        Checkpointing checkpointing = Checkpointing.of(context, settings);
        return checkpointing.mode() == MillraceOptions.Checkpoints.BATCH
                ? new BatchEnumerator(context, settings)
                : new StreamEnumerator(context, settings, checkpointing, null);
    }

    @Override
    public SplitEnumerator<Split, Planner.State> restoreEnumerator(
            SplitEnumeratorContext<Split> context, Planner.State state) {
        return new StreamEnumerator(context, settings, Checkpointing.of(context, settings), state);
    }

    @Override
    public int inferParallelism(Context context) {
        List<SegmentSpan> spans;
        try {
            spans = BatchEnumerator.plan(settings).spans();
        } catch (MillraceException failure) {
            if (failure.code() != MillraceException.Code.UNAVAILABLE) throw failure;
            // The number is only advice, and the enumerator asks the server again.
            return context.getParallelismInferenceUpperBound();
        }
        long bytes = spans.stream().mapToLong(span -> span.end() - span.begin()).sum();
        long wanted = Math.min(spans.size(), bytes / Math.max(1, context.getDataVolumePerTask()) + 1);
        return (int) Math.max(1, Math.min(wanted, context.getParallelismInferenceUpperBound()));
    }

    @Override
    public SimpleVersionedSerializer<Split> getSplitSerializer() {
        return Formats.SPLIT;
    }

    @Override
    public SimpleVersionedSerializer<Planner.State> getEnumeratorCheckpointSerializer() {
        return Formats.ENUMERATOR;
    }

    @Override
    public TypeInformation<T> getProducedType() {
        return decoder.type();
    }
}
