// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.io.Serializable;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ArrayNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.BigIntType;
import org.apache.flink.table.types.logical.LocalZonedTimestampType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.TimestampType;
import org.jspecify.annotations.Nullable;

/**
 * The columns with timestamps that Flink's format avro-confluent cannot store by itself: it knows no TIMESTAMP_LTZ, and
 * no microseconds.
 *
 * @param stored the row as the format sees it, with numbers for microseconds
 * @param micros the indexes of the columns in microseconds
 */
record TimeColumns(RowType stored, List<Integer> micros, List<RowData.FieldGetter> getters) implements Serializable {
    /** Marks a field whose type follows Avro's meaning. Tables without it keep the types that the format gives them. */
    private static final String MARK = "flinkTimestamp";

    /** Returns the logical type of Avro for a column that needs one from this class, or null. */
    static @Nullable String avroTypeOf(LogicalType type) {
        if (type instanceof LocalZonedTimestampType instant && instant.getPrecision() <= 6) {
            return instant.getPrecision() <= 3 ? "timestamp-millis" : "timestamp-micros";
        }
        boolean isFine = type instanceof TimestampType local && local.getPrecision() > 3 && local.getPrecision() <= 6;
        return isFine ? "local-timestamp-micros" : null;
    }

    /** Gives the logical type to a field that is a long. */
    static void mark(ObjectNode field, String avroType) {
        ObjectNode type = field.objectNode().put("type", "long").put("logicalType", avroType);
        if (field.get("type") instanceof ArrayNode nullable) {
            nullable.set(1, type);
        } else {
            field.set("type", type);
        }
        field.put(MARK, true);
    }

    static DataType columnOf(JsonNode field, DataType stored) {
        if (!field.path(MARK).asBoolean()) return stored;
        DataType type = switch (logicalTypeOf(field)) {
            case "timestamp-millis" -> DataTypes.TIMESTAMP_LTZ(3);
            case "timestamp-micros" -> DataTypes.TIMESTAMP_LTZ(6);
            case "local-timestamp-micros" -> DataTypes.TIMESTAMP(6);
            default -> stored;
        };
        return stored.getLogicalType().isNullable() ? type : type.notNull();
    }

    private static String logicalTypeOf(JsonNode field) {
        JsonNode type = field.path("type");
        if (type.isArray() && type.size() <= 2) {
            type = type.path(type.path(0).asText().equals("null") ? 1 : 0);
        }
        return type.path("logicalType").asText();
    }

    static TimeColumns between(DataType table, DataType stored, String schema) {
        RowType row = (RowType) table.getLogicalType();
        List<DataType> columns = DataType.getFieldDataTypes(stored);
        JsonNode fields = AvroTables.fieldsOf(schema);
        boolean matches = row.getFieldNames().equals(DataType.getFieldNames(stored))
                && IntStream.range(0, columns.size())
                        .allMatch(i -> columnOf(fields.path(i), columns.get(i))
                                .getLogicalType()
                                .equals(row.getTypeAt(i)));
        if (!matches) {
            throw new ValidationException("the table's columns " + row + " are not those of its schema " + schema);
        }
        List<Integer> micros = new ArrayList<>();
        List<RowData.FieldGetter> getters = new ArrayList<>();
        List<RowType.RowField> plain = new ArrayList<>();
        for (int i = 0; i < columns.size(); ++i) {
            getters.add(RowData.createFieldGetter(row.getTypeAt(i), i));
            LogicalType type = columns.get(i).getLogicalType();
            boolean isTime = !row.getTypeAt(i).is(LogicalTypeRoot.BIGINT);
            if (isTime && logicalTypeOf(fields.path(i)).endsWith("timestamp-micros")) {
                micros.add(i);
                type = new BigIntType(type.isNullable());
            }
            plain.add(new RowType.RowField(row.getFieldNames().get(i), type));
        }
        return new TimeColumns(new RowType(false, plain), micros, getters);
    }

    /** Changes the format's row in place. */
    RowData read(RowData decoded) {
        for (int index : micros) {
            GenericRowData row = (GenericRowData) decoded;
            if (!(row.getField(index) instanceof Long number)) continue;
            row.setField(
                    index,
                    TimestampData.fromEpochMillis(Math.floorDiv(number, 1000), Math.floorMod(number, 1000) * 1000));
        }
        return decoded;
    }

    RowData write(RowData row) {
        if (micros.isEmpty()) return row;
        GenericRowData copy = new GenericRowData(getters.size());
        for (int i = 0; i < getters.size(); ++i) copy.setField(i, getters.get(i).getFieldOrNull(row));
        for (int index : micros) {
            if (!(copy.getField(index) instanceof TimestampData time)) continue;
            copy.setField(index, time.getMillisecond() * 1000 + time.getNanoOfMillisecond() / 1000);
        }
        return copy;
    }
}
