// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.admin.KeyValueTableManager;
import io.pravega.client.stream.Stream;
import java.util.List;
import java.util.UUID;

/** deleteScopeRecursive removes streams, open transactions, reader groups and tables for good. */
final class RecursiveDeletion implements Case {
    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        try (KeyValueTableManager tables = KeyValueTableManager.create(cluster.config)) {
            Stream stream = populate(cluster, tables);
            try (Lines lines = new Lines(cluster, stream)) {
                lines.write();
            }
            UUID open = cluster.controller().createTransaction(stream, 300_000).join().getTxnId();
            Check.that(cluster.streams.deleteScopeRecursive(cluster.scope), "the scope is deleted");
            Crash.now();
            Check.that(!cluster.streams.checkScopeExists(cluster.scope), "the scope is gone");

            Check.that(cluster.streams.createScope(cluster.scope), "the name is free");
            populate(cluster, tables);
            Check.fails(Exception.class, "a commit from the deleted stream",
                    () -> cluster.controller().commitTransaction(stream, "writer", null, open).join());
            Check.equal(List.of(), new Cpp(cluster).millrace("read", Cluster.nameOf(stream)), "events of the deleted stream");
        }
    }

    private static Stream populate(Cluster cluster, KeyValueTableManager tables) {
        Stream stream = cluster.create("stream", 2);
        Check.that(cluster.groups.createReaderGroup("group", Group.quick(stream).build()), "the group is new");
        Check.that(tables.createKeyValueTable(cluster.scope, "table", Tables.shape(0)), "the table is new");
        return stream;
    }
}
