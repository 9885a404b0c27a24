// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Method;
import java.util.stream.IntStream;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.jspecify.annotations.Nullable;

/**
 * Puts the format avro-confluent together from its public classes, because its factory refuses every schema with
 * microseconds. The format's jar renames Avro's classes, and may come with the job, so only reflection can call them.
 */
record AvroClasses(ClassLoader loader, Configuration options, RowType row) {
    private static final String PACKAGE = "org.apache.flink.formats.avro.";

    @SuppressWarnings("unchecked")
    DeserializationSchema<RowData> reader(TypeInformation<RowData> type) throws ReflectiveOperationException {
        Object records = call(
                "registry.confluent.ConfluentRegistryAvroDeserializationSchema",
                "forGeneric",
                schema(),
                option("url"),
                properties());
        Object converter = call("AvroToRowDataConverters", "createRowConverter", row);
        return (DeserializationSchema<RowData>) make("AvroRowDataDeserializationSchema", records, converter, type);
    }

    @SuppressWarnings("unchecked")
    SerializationSchema<RowData> writer() throws ReflectiveOperationException {
        Object records = call(
                "registry.confluent.ConfluentRegistryAvroSerializationSchema",
                "forGeneric",
                option("subject"),
                schema(),
                option("url"),
                properties());
        Object converter = call("RowDataToAvroConverters", "createConverter", row);
        return (SerializationSchema<RowData>) make("AvroRowDataSerializationSchema", row, records, converter);
    }

    private String option(String key) {
        return options.getString(key, "");
    }

    private @Nullable Object properties() throws ReflectiveOperationException {
        return call("registry.confluent.RegistryAvroFormatFactory", "buildOptionalPropertiesMap", options);
    }

    private Object schema() throws ReflectiveOperationException {
        Class<?> schema =
                named("AvroSerializationSchema").getMethod("getSchema").getReturnType();
        Object parser = Class.forName(schema.getName() + "$Parser", true, loader)
                .getConstructor()
                .newInstance();
        return parser.getClass().getMethod("parse", String.class).invoke(parser, option("schema"));
    }

    private Class<?> named(String name) throws ClassNotFoundException {
        return Class.forName(PACKAGE + name, true, loader);
    }

    private Object call(String owner, String name, Object... arguments) throws ReflectiveOperationException {
        for (Method method : named(owner).getDeclaredMethods()) {
            if (method.getName().equals(name) && takes(method, arguments)) return method.invoke(null, arguments);
        }
        throw new NoSuchMethodException(owner + "." + name);
    }

    private Object make(String owner, Object... arguments) throws ReflectiveOperationException {
        for (Constructor<?> constructor : named(owner).getConstructors()) {
            if (takes(constructor, arguments)) return constructor.newInstance(arguments);
        }
        throw new NoSuchMethodException(owner);
    }

    private static boolean takes(Executable code, Object[] arguments) {
        Class<?>[] types = code.getParameterTypes();
        return types.length == arguments.length
                && IntStream.range(0, types.length)
                        .allMatch(i ->
                                arguments[i] == null ? !types[i].isPrimitive() : types[i].isInstance(arguments[i]));
    }
}
