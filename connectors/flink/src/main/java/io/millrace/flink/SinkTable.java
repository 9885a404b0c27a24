// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.HexFormat;
import java.util.Objects;
import java.util.StringJoiner;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.sink.SinkV2Provider;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;

/** A stream as the output of a query. */
record SinkTable(
        Settings settings,
        EncodingFormat<SerializationSchema<RowData>> format,
        DataType row,
        MillraceSink.RoutingKey<RowData> key)
        implements DynamicTableSink {

    /** A text column alone gives the same key as that text does in any other writer. */
    static MillraceSink.RoutingKey<RowData> keyOf(Settings settings, RowType row) {
        if (!settings.has(MillraceOptions.ROUTING_KEY)) return any -> null;
        RowData.FieldGetter[] columns = settings.get(MillraceOptions.ROUTING_KEY).stream()
                .map(name -> getter(row, name))
                .toArray(RowData.FieldGetter[]::new);
        return record -> {
            StringJoiner key = new StringJoiner(";");
            for (RowData.FieldGetter column : columns) {
                Object value = column.getFieldOrNull(record);
                key.add(value instanceof byte[] bytes ? HexFormat.of().formatHex(bytes) : Objects.toString(value, ""));
            }
            return key.toString();
        };
    }

    private static RowData.FieldGetter getter(RowType row, String name) {
        int index = row.getFieldIndex(name);
        if (index < 0) {
            throw Settings.invalid(
                    MillraceOptions.ROUTING_KEY,
                    "the table has no column '" + name + "'; its columns are " + row.getFieldNames());
        }
        LogicalType type = row.getTypeAt(index);
        if (!type.is(LogicalTypeFamily.PREDEFINED)) {
            throw Settings.invalid(MillraceOptions.ROUTING_KEY, "column '" + name + "' has the nested type " + type);
        }
        return RowData.createFieldGetter(type, index);
    }

    @Override
    public ChangelogMode getChangelogMode(ChangelogMode requested) {
        return format.getChangelogMode();
    }

    @Override
    public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
        MillraceSink<RowData> sink = new MillraceSink<>(settings, format.createRuntimeEncoder(context, row), key);
        return SinkV2Provider.of(sink, settings.get(FactoryUtil.SINK_PARALLELISM));
    }

    @Override
    public DynamicTableSink copy() {
        return this;
    }

    @Override
    public String asSummaryString() {
        return "Millrace " + settings.stream();
    }
}
