// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.Position;
import io.millrace.StreamName;
import io.millrace.Streams;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.catalog.CatalogBaseTable;
import org.apache.flink.table.catalog.CatalogDatabase;
import org.apache.flink.table.catalog.CatalogDatabaseImpl;
import org.apache.flink.table.catalog.CatalogTable;
import org.apache.flink.table.catalog.ObjectPath;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.catalog.exceptions.CatalogException;
import org.apache.flink.table.catalog.exceptions.DatabaseAlreadyExistException;
import org.apache.flink.table.catalog.exceptions.DatabaseNotEmptyException;
import org.apache.flink.table.catalog.exceptions.DatabaseNotExistException;
import org.apache.flink.table.catalog.exceptions.TableAlreadyExistException;
import org.apache.flink.table.catalog.exceptions.TableNotExistException;
import org.apache.flink.table.factories.FactoryUtil;
import org.jspecify.annotations.Nullable;

/** Shows each scope as a database, and each stream with a schema as a table. It stores nothing of its own. */
final class MillraceCatalog extends TablesOnlyCatalog {
    private final Settings settings;
    private final Registry registry;
    private final AvroTables avro;
    private @Nullable MillraceClient client;

    MillraceCatalog(Settings settings, ClassLoader loader) {
        this.settings = settings;
        registry = new Registry(settings);
        avro = new AvroTables(loader);
    }

    @Override
    public synchronized void open() {
        if (client == null) client = settings.connect();
    }

    @Override
    public synchronized void close() {
        if (client != null) client.close();
        client = null;
    }

    private synchronized Streams streams() {
        open();
        return client.streams();
    }

    @Override
    public @Nullable String getDefaultDatabase() {
        return settings.get(MillraceCatalogFactory.DEFAULT_DATABASE);
    }

    @Override
    public List<String> listDatabases() {
        return streams().listScopes();
    }

    @Override
    public boolean databaseExists(String scope) {
        return listDatabases().contains(scope);
    }

    @Override
    public CatalogDatabase getDatabase(String scope) throws DatabaseNotExistException {
        require(scope);
        return new CatalogDatabaseImpl(Map.of(), null);
    }

    @Override
    public void createDatabase(String scope, CatalogDatabase database, boolean ifNotExists)
            throws DatabaseAlreadyExistException {
        if (!streams().createScope(scope) && !ifNotExists) throw new DatabaseAlreadyExistException(NAME, scope);
    }

    /** CASCADE would also delete streams that the catalog does not show, so it changes nothing. */
    @Override
    public void dropDatabase(String scope, boolean ifExists, boolean cascade)
            throws DatabaseNotExistException, DatabaseNotEmptyException {
        if (ifExists && !databaseExists(scope)) return;
        require(scope);
        if (!streams().list(scope).isEmpty()) throw new DatabaseNotEmptyException(NAME, scope);
        streams().deleteScope(scope);
    }

    @Override
    public List<String> listTables(String scope) throws DatabaseNotExistException {
        require(scope);
        return streams().list(scope).stream()
                .filter(registry.streams(scope)::contains)
                .toList();
    }

    @Override
    public boolean tableExists(ObjectPath path) {
        return latestSchema(path).isPresent();
    }

    @Override
    public CatalogBaseTable getTable(ObjectPath path) throws TableNotExistException {
        JsonNode version = latestSchema(path).orElseThrow(() -> new TableNotExistException(NAME, path));
        StreamName stream = streamOf(path);
        Schema columns;
        try {
            columns = avro.columnsOf(version);
        } catch (CatalogException refusal) {
            throw new CatalogException("stream " + stream + " is not a table: " + refusal.getMessage(), refusal);
        }
        String schema = version.path("schema").asText();
        Map<String, String> options = new TreeMap<>(AvroTables.optionsOf(schema));
        options.putAll(registry.formatOptions(stream, schema));
        options.put(FactoryUtil.CONNECTOR.key(), MillraceTableFactory.IDENTIFIER);
        options.put(MillraceOptions.STREAM.key(), stream.toString());
        for (ConfigOption<?> option : MillraceCatalogFactory.CONNECTION) {
            if (settings.has(option)) options.put(option.key(), settings.text(option));
        }
        return CatalogTable.newBuilder().schema(columns).options(options).build();
    }

    /** Creates the stream first. A schema would make a table of another's stream, and DROP TABLE would delete that. */
    @Override
    public void createTable(ObjectPath path, CatalogBaseTable table, boolean ifNotExists)
            throws TableAlreadyExistException, DatabaseNotExistException {
        if (!(table instanceof ResolvedCatalogTable resolved)) throw unsupported("views");
        require(path.getDatabaseName());
        if (tableExists(path)) {
            if (ifNotExists) return;
            throw new TableAlreadyExistException(NAME, path);
        }
        StreamName stream = streamOf(path);
        String schema = avro.schemaOf(resolved);
        Configuration options = Configuration.fromMap(AvroTables.optionsOf(schema));
        Settings.ofStream(options.set(MillraceOptions.STREAM, stream.toString()));
        int segments =
                resolved.getDistribution().flatMap(by -> by.getBucketCount()).orElse(1);
        if (!streams().create(stream, StreamPolicies.of(segments, table.getOptions()))) {
            if (ifNotExists) return;
            throw new CatalogException("stream " + stream + " exists, but has no schema, so it is not a table. Choose"
                    + " another name, or give the stream a schema with 'millrace schema register'");
        }
        try {
            registry.register(stream, schema);
        } catch (RuntimeException refusal) {
            try {
                deleteIfEmpty(stream);
            } catch (MillraceException failure) {
                refusal.addSuppressed(failure);
            }
            throw refusal;
        }
    }

    /** A writer may have found the new stream. The second look follows the seal, which stops all writers. */
    private void deleteIfEmpty(StreamName stream) {
        Position empty = streams().head(stream);
        if (!empty.equals(streams().tail(stream))) return;
        streams().seal(stream);
        if (client.segments().states(stream, List.copyOf(empty.offsets().keySet())).stream()
                .allMatch(state -> state.stored().end() == 0)) {
            streams().delete(stream);
        }
    }

    @Override
    public void dropTable(ObjectPath path, boolean ifExists) throws TableNotExistException {
        if (!tableExists(path)) {
            if (ifExists) return;
            throw new TableNotExistException(NAME, path);
        }
        StreamName stream = streamOf(path);
        streams().seal(stream);
        streams().delete(stream);
        registry.delete(stream);
    }

    private void require(String scope) throws DatabaseNotExistException {
        if (!databaseExists(scope)) throw new DatabaseNotExistException(NAME, scope);
    }

    private StreamName streamOf(ObjectPath path) {
        return streams().resolve(path.getDatabaseName() + "/" + path.getObjectName());
    }

    /** Flink also asks for names that belong to temporary tables, or that no stream can have. */
    private Optional<JsonNode> latestSchema(ObjectPath path) {
        try {
            streams().config(streamOf(path));
        } catch (MillraceException failure) {
            MillraceException.Code code = failure.code();
            if (code != MillraceException.Code.NOT_FOUND && code != MillraceException.Code.INVALID_ARGUMENT) {
                throw failure;
            }
            return Optional.empty();
        }
        return registry.latest(streamOf(path));
    }
}
