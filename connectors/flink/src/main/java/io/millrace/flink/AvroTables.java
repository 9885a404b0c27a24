// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.catalog.exceptions.CatalogException;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.BigIntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/**
 * Converts between tables and Avro schemas, with the format's own converter. The format's jar renames Avro's classes,
 * so only reflection can call that converter.
 */
record AvroTables(ClassLoader loader) {
    /** The attribute of a schema that keeps the options of CREATE TABLE. */
    private static final String OPTIONS = "flinkOptions";

    private static final Set<String> KEPT =
            MillraceOptions.SCAN_AND_SINK.stream().map(ConfigOption::key).collect(Collectors.toSet());

    String schemaOf(ResolvedCatalogTable table) {
        ResolvedSchema columns = table.getResolvedSchema();
        if (!columns.getColumns().stream().allMatch(Column::isPhysical)
                || !columns.getWatermarkSpecs().isEmpty()
                || columns.getPrimaryKey().isPresent()
                || table.isPartitioned()) {
            throw new CatalogException("a stream's schema has only plain columns. Add computed columns, metadata and"
                    + " watermarks with CREATE TEMPORARY TABLE ... LIKE");
        }
        Map<String, String> options = new TreeMap<>(table.getOptions());
        options.remove(FactoryUtil.CONNECTOR.key(), MillraceTableFactory.IDENTIFIER);
        options.keySet().removeAll(StreamPolicies.KEYS);
        for (String key : options.keySet()) {
            if (KEPT.contains(key)) continue;
            throw new CatalogException("a table of this catalog cannot have the option '" + key + "'; it can have "
                    + new TreeSet<>(KEPT) + " and " + new TreeSet<>(StreamPolicies.KEYS)
                    + ". For other tables, use CREATE TEMPORARY TABLE");
        }
        table.getDistribution()
                .filter(by -> !by.getBucketKeys().isEmpty())
                .ifPresent(by -> options.put(MillraceOptions.ROUTING_KEY.key(), String.join(";", by.getBucketKeys())));
        RowType row = (RowType) columns.toPhysicalRowDataType().getLogicalType();
        SinkTable.keyOf(new Settings(Configuration.fromMap(options)), row, List.of());
        List<RowType.RowField> fields = row.getFields().stream()
                .map(field -> TimeColumns.avroTypeOf(field.getType()) == null
                        ? field
                        : new RowType.RowField(
                                field.getName(), new BigIntType(field.getType().isNullable())))
                .toList();
        ObjectNode schema = (ObjectNode) parse(schemaOf(new RowType(false, fields)));
        for (int i = 0; i < fields.size(); ++i) {
            String time = TimeColumns.avroTypeOf(row.getTypeAt(i));
            if (time != null) TimeColumns.mark((ObjectNode) schema.get("fields").get(i), time);
        }
        if (!options.isEmpty()) schema.set(OPTIONS, Registry.JSON.valueToTree(options));
        return schema.toString();
    }

    String schemaOf(RowType row) {
        return convert("convertToSchema", LogicalType.class, row).toString();
    }

    /** Takes the registry's description of a version. */
    Schema columnsOf(JsonNode version) {
        String type = version.path("schemaType").asText("AVRO");
        if (!type.equals("AVRO")) throw new CatalogException("its schema is " + type + ", and tables need AVRO");
        if (!version.path("references").isEmpty()) {
            throw new CatalogException("its schema refers to other schemas, which Flink's format cannot resolve");
        }
        String schema = version.path("schema").asText();
        DataType row = storedRowOf(schema);
        JsonNode fields = fieldsOf(schema);
        List<String> names = DataType.getFieldNames(row);
        List<DataType> types = DataType.getFieldDataTypes(row);
        Schema.Builder columns = Schema.newBuilder();
        for (int i = 0; i < names.size(); ++i) {
            columns.column(names.get(i), TimeColumns.columnOf(fields.path(i), types.get(i)));
        }
        return columns.build();
    }

    /** Returns the row as the format sees it. */
    DataType storedRowOf(String schema) {
        DataType row = (DataType) convert("convertToDataType", String.class, schema);
        if (!(row.getLogicalType() instanceof RowType)) throw new CatalogException("its schema is not a record");
        return row;
    }

    /** The record may be a member of a union with null. */
    static JsonNode fieldsOf(String schema) {
        JsonNode record = parse(schema);
        return record.isArray() ? record.findPath("fields") : record.path("fields");
    }

    /** A stranger may have written the schema, so it must not be able to set an address or a file. */
    static Map<String, String> optionsOf(String schema) {
        JsonNode stored = parse(schema).path(OPTIONS);
        return KEPT.stream()
                .filter(stored::has)
                .collect(Collectors.toMap(key -> key, key -> stored.get(key).asText()));
    }

    private static JsonNode parse(String schema) {
        try {
            return Registry.JSON.readTree(schema);
        } catch (IOException failure) {
            throw new CatalogException("the schema is not JSON", failure);
        }
    }

    private <T> Object convert(String method, Class<T> type, T argument) {
        try {
            return Class.forName("org.apache.flink.formats.avro.typeutils.AvroSchemaConverter", true, loader)
                    .getMethod(method, type)
                    .invoke(null, argument);
        } catch (InvocationTargetException refusal) {
            Throwable cause = refusal.getCause();
            if (cause instanceof StackOverflowError) throw new CatalogException("its schema is recursive");
            throw new CatalogException("Avro and SQL disagree about the columns: " + cause.getMessage(), cause);
        } catch (ReflectiveOperationException missing) {
            throw new CatalogException("the catalog needs the jar flink-sql-avro-confluent-registry", missing);
        }
    }
}
