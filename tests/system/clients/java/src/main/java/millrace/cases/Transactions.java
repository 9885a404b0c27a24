// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

import io.pravega.client.stream.Stream;
import io.pravega.client.stream.Transaction;
import io.pravega.client.stream.TransactionalEventStreamWriter;
import io.pravega.client.stream.TxnFailedException;
import io.pravega.client.stream.impl.UTF8StringSerializer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** Transactions that commit, abort, expire and meet scales, with a crash of the server in between. */
final class Transactions implements Case {
    private static final long SHORTEST_LEASE_MS = 10_000;
    private static final long LONG_LEASE_MS = 590_000;
    private static final int KEYS = 20;

    private Cluster cluster;

    /** A new stream, a writer, and the events that the stream must hold in the end. One thread. */
    private final class Target {
        final Stream stream;
        final TransactionalEventStreamWriter<String> writer;
        private final List<String> expected = new ArrayList<>();

        Target(String name, int segments) {
            stream = cluster.create(name, segments);
            writer = writer(stream, LONG_LEASE_MS);
        }

        void commit(Transaction<String> transaction) throws Exception {
            transaction.commit();
            expected.addAll(eventsOf(transaction));
        }

        void checkVisible() throws Exception {
            Lines.checkSame(expected, new Cpp(cluster).millrace("read", Cluster.nameOf(stream)), "C++ reads " + stream);
        }

        void finish() throws Exception {
            writer.close();
            Lines.checkSame(expected, Drain.sealAndRead(cluster, stream, new UTF8StringSerializer()), "Java reads " + stream);
            checkVisible();
        }
    }

    @Override
    public void run(Cluster cluster, History history, int events) throws Exception {
        this.cluster = cluster;
        // Each part prepares its stream, and returns the checks for the time after the crash.
        Check.Action expiry = expiry();
        Check.Action outcomes = outcomes();
        Check.Action scales = scales();
        Target busy = new Target("busy", 6);
        Crash.during(() -> {
            Transaction<String> aborted = begin(busy.writer);
            busy.commit(begin(busy.writer));
            aborted.abort();
        });
        Check.together(expiry, outcomes, scales, busy::finish);
    }

    private Check.Action expiry() throws Exception {
        Target target = new Target("expiry", 2);
        UUID renewed = cluster.controller().createTransaction(target.stream, SHORTEST_LEASE_MS).join().getTxnId();
        Check.equal(Transaction.PingStatus.OPEN, cluster.controller().pingTransaction(target.stream, renewed, LONG_LEASE_MS).join(), "a ping");
        Transaction<String> abandoned;
        // Closing the writer ends its pings.
        try (var writer = writer(target.stream, SHORTEST_LEASE_MS)) {
            abandoned = begin(writer);
        }
        return () -> {
            await(abandoned, Transaction.Status.ABORTED);
            Check.fails(TxnFailedException.class, "a commit after the expiry", () -> commitById(target, abandoned));
            target.commit(fill(target.writer.getTxn(renewed)));
            target.finish();
        };
    }

    private Check.Action outcomes() throws Exception {
        Target target = new Target("outcomes", 3);
        Transaction<String> open = begin(target.writer);
        Transaction<String> committed = begin(target.writer);
        Transaction<String> aborted = begin(target.writer);
        target.checkVisible();
        target.commit(committed);
        aborted.abort();
        return () -> {
            await(committed, Transaction.Status.COMMITTED);
            await(aborted, Transaction.Status.ABORTED);
            Check.equal(Transaction.Status.OPEN, open.checkStatus(), "the undecided transaction");
            Map<UUID, Transaction.Status> listed = new HashMap<>();
            cluster.streams.listCompletedTransactions(target.stream).forEach(info -> listed.put(info.getTransactionId(), info.getTransactionStatus()));
            Check.equal(Map.of(committed.getTxnId(), Transaction.Status.COMMITTED, aborted.getTxnId(), Transaction.Status.ABORTED), listed, "the list");

            // A decision may be repeated, but not reversed.
            commitById(target, committed);
            abortById(target, aborted);
            Check.fails(TxnFailedException.class, "a commit after an abort", () -> commitById(target, aborted));
            Check.fails(RuntimeException.class, "an abort after a commit", () -> abortById(target, committed));
            target.checkVisible();

            // Flink commits this way after a restore.
            target.commit(target.writer.getTxn(open.getTxnId()));
            target.writer.beginTxn().commit();
            Transaction<String> openAtSeal = begin(target.writer);
            target.finish();
            await(openAtSeal, Transaction.Status.ABORTED);
        };
    }

    private Check.Action scales() throws Exception {
        Target target = new Target("scales", 1);
        Transaction<String> beforeSplit = begin(target.writer);
        cluster.rescale(target.stream, 4);
        Transaction<String> afterSplit = begin(target.writer);
        target.commit(afterSplit);
        return () -> {
            await(afterSplit, Transaction.Status.COMMITTED);
            target.commit(target.writer.getTxn(beforeSplit.getTxnId()));
            await(beforeSplit, Transaction.Status.COMMITTED);
            Check.eventually("the roll restores four segments", () -> cluster.segments(target.stream).size() == 4);

            List<Transaction<String>> racing = List.of(begin(target.writer), begin(target.writer), begin(target.writer));
            Check.together(() -> cluster.rescale(target.stream, 2), () -> {
                for (Transaction<String> transaction : racing) target.commit(transaction);
            });
            target.commit(begin(target.writer));
            target.finish();
        };
    }

    private TransactionalEventStreamWriter<String> writer(Stream stream, long leaseMs) {
        return cluster.factory.createTransactionalEventWriter(
                stream.getStreamName(), new UTF8StringSerializer(), Crash.quickRetries().transactionTimeoutTime(leaseMs).build());
    }

    /** Transaction.commit() would answer a second call itself. */
    private void commitById(Target target, Transaction<String> transaction) {
        cluster.controller().commitTransaction(target.stream, "writer", null, transaction.getTxnId()).join();
    }

    private void abortById(Target target, Transaction<String> transaction) {
        cluster.controller().abortTransaction(target.stream, transaction.getTxnId()).join();
    }

    private static Transaction<String> begin(TransactionalEventStreamWriter<String> writer) throws Exception {
        return fill(writer.beginTxn());
    }

    private static Transaction<String> fill(Transaction<String> transaction) throws Exception {
        for (String event : eventsOf(transaction)) transaction.writeEvent(event.split(" ")[0], event);
        transaction.flush();
        return transaction;
    }

    private static List<String> eventsOf(Transaction<String> transaction) {
        List<String> events = new ArrayList<>();
        for (int i = 0; i < 2 * KEYS; ++i) events.add("key-" + i % KEYS + " " + transaction.getTxnId() + " " + i);
        return events;
    }

    private static void await(Transaction<String> transaction, Transaction.Status status) throws Exception {
        Check.eventually(transaction.getTxnId() + " is " + status, () -> transaction.checkStatus() == status);
    }
}
