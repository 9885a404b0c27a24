// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.KeyValueTableFactory;
import io.pravega.client.admin.KeyValueTableManager;
import io.pravega.client.tables.BadKeyVersionException;
import io.pravega.client.tables.ConditionalTableUpdateException;
import io.pravega.client.tables.Insert;
import io.pravega.client.tables.KeyValueTable;
import io.pravega.client.tables.KeyValueTableClientConfiguration;
import io.pravega.client.tables.KeyValueTableConfiguration;
import io.pravega.client.tables.KeyValueTableIterator;
import io.pravega.client.tables.Put;
import io.pravega.client.tables.Remove;
import io.pravega.client.tables.TableEntry;
import io.pravega.client.tables.TableKey;
import io.pravega.client.tables.TableModification;
import io.pravega.client.tables.Version;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletionException;

/** Key-value tables: conditions, batches and iterators, with a crash of the server in between. */
final class Tables implements Case {
    private static final int KEY_BYTES = 4;

    private Cluster cluster;
    private KeyValueTableManager manager;
    private KeyValueTableFactory factory;

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        this.cluster = cluster;
        try (var manager = KeyValueTableManager.create(cluster.config);
             var factory = KeyValueTableFactory.withScope(cluster.scope, cluster.config)) {
            this.manager = manager;
            this.factory = factory;
            // Each part prepares its table, and returns the checks for the time after the crash.
            List<Check.Action> checks = List.of(conditions(), iterators(), sharedWithCpp());
            countThroughCrash();
            for (Check.Action check : checks) check.run();

            Set<String> listed = new HashSet<>();
            manager.listKeyValueTables(cluster.scope).forEachRemaining(info -> listed.add(info.getKeyValueTableName()));
            Check.equal(Set.of("conditions", "iterators", "shared", "counter"), listed, "tables");
            Check.that(!manager.createKeyValueTable(cluster.scope, "iterators", shape(0)), "a table is created once");
            Check.that(manager.deleteKeyValueTable(cluster.scope, "iterators"), "a table with entries is deleted");
            Check.that(!manager.deleteKeyValueTable(cluster.scope, "iterators"), "a table is deleted once");
            Check.equal(List.of(), values(pages(create("iterators", 0)).all()), "a new table under the old name");
        }
    }

    private Check.Action conditions() {
        KeyValueTable table = create("conditions", KEY_BYTES);
        TableKey changed = key("user", "name"), removed = key("user", "gone"), large = key("user", "blob"), empty = key("user", "none");
        String longest = "x".repeat(KeyValueTable.MAXIMUM_VALUE_LENGTH);
        Version stale = table.update(new Insert(changed, bytes("first"))).join();
        Version current = table.update(new Put(changed, bytes("second"), stale)).join();
        table.update(List.of(new Put(large, bytes(longest)), new Put(empty, bytes("")))).join();
        table.update(new Remove(removed, table.update(new Insert(removed, bytes("brief"))).join())).join();
        return () -> {
            refused(table, "an insert of an existing key", new Insert(changed, bytes("no")));
            refused(table, "a put with a stale version", new Put(changed, bytes("no"), stale));
            refused(table, "a removal with a stale version", new Remove(changed, stale));
            refused(table, "a conditional put of a missing key", new Put(removed, bytes("no"), current));
            refused(table, "a batch with one stale version", new Insert(removed, bytes("no")), new Put(changed, bytes("no"), stale));
            List<TableEntry> found = table.getAll(List.of(changed, removed, large, empty)).join();
            Check.equal(current, found.get(0).getVersion(), "the version");
            Check.equal("second", text(found.get(0).getValue()), "the value");
            Check.equal(null, found.get(1), "the removed key");
            Check.equal(bytes(longest), found.get(2).getValue(), "the longest value");
            Check.equal("", text(found.get(3).getValue()), "the empty value");
            Check.that(table.exists(changed).join() && !table.exists(removed).join(), "exists() agrees with get()");
            table.update(new Put(changed, bytes("third"), current)).join();
        };
    }

    private Check.Action iterators() {
        KeyValueTable table = create("iterators", KEY_BYTES);
        List<String> all = new ArrayList<>();
        for (int row = 1000; row < 1030; ++row) {
            List<TableModification> batch = new ArrayList<>();
            for (int column = 2000; column < 2010; ++column) {
                all.add(row + " " + column);
                batch.add(0, new Insert(key("" + row, "" + column), bytes(row + " " + column)));
            }
            table.update(batch).join();
        }
        return () -> {
            Check.equal(all, values(pages(table).all()), "all entries");
            Check.equal(all.subList(100, 200), values(pages(table).forPrefix(bytes("101"))), "a prefix");
            Check.equal(all.subList(30, 60), values(pages(table).forRange(bytes("1003"), bytes("1005"))), "a range");
            Check.equal(all.subList(72, 75), values(pages(table).forPrimaryKey(bytes("1007"), bytes("2002"), bytes("2004"))), "secondary keys");
            List<String> keys = new ArrayList<>();
            pages(table).all().keys().asIterator().forEachRemaining(
                    page -> page.getItems().forEach(key -> keys.add(text(key.getPrimaryKey()) + " " + text(key.getSecondaryKey()))));
            Check.equal(all, keys, "all keys");
        };
    }

    /** Both clients must choose the same partition for a key. */
    private Check.Action sharedWithCpp() throws Exception {
        KeyValueTable table = create("shared", 0);
        Cpp cpp = new Cpp(cluster);
        String name = cluster.scope + "/shared";
        for (int i = 0; i < 8; ++i) {
            table.update(new Insert(new TableKey(bytes("jav" + i)), bytes("from Java " + i))).join();
            cpp.millrace("table", "put", name, "cpp" + i, "from C++ " + i);
        }
        return () -> {
            for (int i = 0; i < 8; ++i) {
                Check.equal(List.of("from Java " + i), cpp.millrace("table", "get", name, "jav" + i), "C++ reads Java's value");
                Check.equal("from C++ " + i, text(table.get(new TableKey(bytes("cpp" + i))).join().getValue()), "Java reads C++'s value");
            }
            cpp.millrace("table", "remove", name, "jav0");
            Check.equal(null, table.get(new TableKey(bytes("jav0"))).join(), "a key that C++ has removed");
        };
    }

    /** Two threads increment counters by compare-and-set. A lost or unchecked update lets them win one number twice. */
    private void countThroughCrash() throws Exception {
        KeyValueTable table = create("counter", 0);
        List<TableKey> counters = new ArrayList<>();
        for (int i = 0; i < 10; ++i) counters.add(new TableKey(bytes("sum" + i)));
        for (TableKey counter : counters) table.update(new Insert(counter, bytes("0"))).join();
        Set<List<?>> won = new HashSet<>();
        Check.Action increment = () -> {
            for (TableKey counter : counters) {
                int number = increment(table, counter);
                synchronized (won) {
                    Check.that(won.add(List.of(counter, number)), "only one update sets a counter to %d", number);
                }
            }
        };
        Crash.during(increment, increment);
    }

    private static int increment(KeyValueTable table, TableKey counter) {
        while (true) {
            TableEntry entry = table.get(counter).join();
            int next = Integer.parseInt(text(entry.getValue())) + 1;
            try {
                table.update(new Put(counter, bytes("" + next), entry.getVersion())).join();
                return next;
            } catch (CompletionException failed) {
                if (!(failed.getCause() instanceof BadKeyVersionException)) throw failed;
            }
        }
    }

    static KeyValueTableConfiguration shape(int secondaryKeyBytes) {
        return KeyValueTableConfiguration.builder().partitionCount(5).primaryKeyLength(KEY_BYTES).secondaryKeyLength(secondaryKeyBytes).build();
    }

    private KeyValueTable create(String name, int secondaryKeyBytes) {
        Check.that(manager.createKeyValueTable(cluster.scope, name, shape(secondaryKeyBytes)), "table %s is new", name);
        return factory.forKeyValueTable(name, KeyValueTableClientConfiguration.builder().maxBackoffMillis(500).retryAttempts(500).build());
    }

    private static void refused(KeyValueTable table, String what, TableModification... batch) {
        Check.fails(ConditionalTableUpdateException.class, what, () -> table.update(List.of(batch)).join());
    }

    private static KeyValueTableIterator.Builder pages(KeyValueTable table) {
        return table.iterator().maxIterationSize(7);
    }

    private static List<String> values(KeyValueTableIterator iterator) {
        List<String> values = new ArrayList<>();
        iterator.entries().asIterator().forEachRemaining(page -> page.getItems().forEach(entry -> values.add(text(entry.getValue()))));
        return values;
    }

    private static TableKey key(String primary, String secondary) {
        return new TableKey(bytes(primary), bytes(secondary));
    }

    private static ByteBuffer bytes(String text) {
        return ByteBuffer.wrap(text.getBytes(StandardCharsets.UTF_8));
    }

    private static String text(ByteBuffer bytes) {
        return StandardCharsets.UTF_8.decode(bytes.duplicate()).toString();
    }
}
