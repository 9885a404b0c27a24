// SPDX-License-Identifier: Apache-2.0
package millrace.driver;

import static millrace.driver.Cases.bytes;
import static millrace.driver.Cases.check;
import static millrace.driver.Cases.equal;
import static millrace.driver.Cases.refused;

import io.millrace.Bookmark;
import io.millrace.BookmarkName;
import io.millrace.ClientOptions;
import io.millrace.DeadReader;
import io.millrace.Event;
import io.millrace.EventReader;
import io.millrace.EventWriter;
import io.millrace.GroupConfig;
import io.millrace.GroupName;
import io.millrace.GroupReader;
import io.millrace.KeyRange;
import io.millrace.MillraceClient;
import io.millrace.MillraceException.Code;
import io.millrace.Position;
import io.millrace.Segment;
import io.millrace.SegmentId;
import io.millrace.Segments;
import io.millrace.StreamConfig;
import io.millrace.StreamName;
import io.millrace.Transaction;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.stream.IntStream;

/** Cases of bookmarks. Each has a scope of its own, whose stream {@code in} has the events 0 to 9. */
final class BookmarkCases {
    private static final Duration LEASE = Duration.ofMinutes(5);
    private static final List<String> ALL =
            IntStream.range(0, 10).mapToObj(Integer::toString).toList();

    private final ClientOptions options;
    private final MillraceClient client;
    private final BookmarkName name;
    private final GroupName group;
    private final StreamName in;
    private final StreamName out;

    /** A reader with a bookmark, which copies {@code in} to {@code out}, and commits only on request. */
    private final class Copier implements AutoCloseable {
        final List<Transaction> open = new ArrayList<>();
        final GroupReader reader;
        int rejoins;

        Copier(String reader) {
            GroupReader.Options settings = new GroupReader.Options()
                    .name(reader)
                    .storeInterval(Duration.ofHours(1))
                    .onRejoin(() -> ++rejoins)
                    .bookmark(() -> {
                        List<Transaction> due = List.copyOf(open);
                        open.clear();
                        return due;
                    });
            this.reader = client.groups().join(group, settings);
        }

        void copy(int from, int to) {
            for (String wanted : ALL.subList(from, to)) {
                Event event = Objects.requireNonNull(reader.next(Driver.PATIENCE), "an event is missing");
                equal(wanted, new String(event.payload()));
                if (open.isEmpty()) open.add(client.beginTransaction(out, LEASE));
                open.get(0).events().write(event.payload());
            }
        }

        @Override
        public void close() {
            reader.close();
        }
    }

    BookmarkCases(ClientOptions options, MillraceClient client, String scope) {
        this.options = options;
        this.client = client;
        name = new BookmarkName(scope, "mark");
        group = new GroupName(scope, "group");
        in = new StreamName(scope, "in");
        out = new StreamName(scope, "out");
        client.streams().createScope(scope);
        for (StreamName stream : List.of(in, out)) client.streams().create(stream, StreamConfig.of(1));
        client.groups().create(group, GroupConfig.of(in));
        try (EventWriter writer = client.writer(in)) {
            ALL.forEach(text -> writer.write(bytes(text)));
        }
    }

    private Transaction holding(StreamName stream, String text) {
        Transaction transaction = client.beginTransaction(stream, LEASE);
        transaction.events().write(bytes(text));
        return transaction;
    }

    /** The seal completes the decided commits, and aborts the others. */
    private List<String> output() {
        client.streams().seal(out);
        try (EventReader reader = client.reader(out)) {
            return Cases.take(reader, Integer.MAX_VALUE);
        }
    }

    void alone() {
        refused(Code.NOT_FOUND, () -> client.bookmarks().positions(name));
        Bookmark first = client.bookmarks().open(name);
        equal(List.of(), first.positions());
        Position head = client.streams().head(in);
        Position tail = client.streams().tail(in);
        Transaction other = holding(in, "other");
        first.commit(List.of(holding(out, "first"), other), List.of(tail));
        check(other.awaitVisible(Driver.PATIENCE), "the commit ends");
        refused(Code.FAILED_PRECONDITION, () -> other.events().write(bytes("late")));
        equal(Optional.of(tail), first.position(in));
        equal(List.of(tail), client.bookmarks().positions(name));
        equal(List.of("mark"), client.bookmarks().list(name.scope()));

        Bookmark second = client.bookmarks().open(name);
        equal(List.of(tail), second.positions());
        List<Transaction> fenced = List.of(holding(out, "fenced"));
        check(
                !refused(Code.FAILED_PRECONDITION, () -> first.commit(fenced, List.of(head)))
                        .mayHaveTakenEffect(),
                "fate");
        check(!first.isOpen() && second.isOpen(), "only the first instance is fenced");
        refused(Code.FAILED_PRECONDITION, () -> first.commit(List.of(), List.of(head)));

        Transaction aborted = holding(in, "aborted");
        aborted.events().flush().join();
        aborted.abort();
        refused(Code.FAILED_PRECONDITION, () -> second.commit(List.of(holding(out, "torn"), aborted), List.of(head)));
        Bookmark third = client.bookmarks().open(name);
        equal(List.of(tail), third.positions());
        client.bookmarks().delete(name);
        refused(Code.FAILED_PRECONDITION, () -> third.commit(List.of(), List.of(head)));
        equal(List.of(), client.bookmarks().list(name.scope()));
        equal(List.of("first"), output());
    }

    /** A position names the finished predecessor of a merge, even if the other one lies two scales ahead. */
    void positionsOfAConnector() {
        Segments segments = client.segments();
        client.streams().scale(in, List.of(new SegmentId(0)), List.of(new KeyRange(0, 0.5), new KeyRange(0.5, 1)));
        List<Segment> halves = segments.current(in);
        SegmentId slow = halves.get(1).id();
        client.streams().scale(in, List.of(slow), List.of(new KeyRange(0.5, 0.75), new KeyRange(0.75, 1)));
        List<SegmentId> merging =
                List.of(halves.get(0).id(), segments.current(in).get(1).id());
        client.streams().scale(in, merging, List.of(new KeyRange(0, 0.75)));
        Position position = segments.positionOf(in, Map.of(slow, 0L), null);
        equal(new Position(in, Map.of(halves.get(0).id(), 0L, slow, 0L)), position);
        equal(Map.of(halves.get(0), 0L, halves.get(1), 0L), segments.at(position));

        client.streams().seal(in);
        equal(position, segments.positionOf(in, Map.of(slow, 0L), null));
        equal(client.streams().tail(in), segments.positionOf(in, Map.of(), null));
    }

    /** A reader would find a finished segment again through its finished predecessor, if only that were named. */
    void positionsFarApart() {
        Segments segments = client.segments();
        for (double[] bounds : new double[][] {{0, 0.25, 0.5, 1}, {0, 0.375, 1}, {0, 0.25, 1}}) {
            List<KeyRange> ranges = IntStream.range(1, bounds.length)
                    .mapToObj(i -> new KeyRange(bounds[i - 1], bounds[i]))
                    .toList();
            List<SegmentId> all = segments.current(in).stream().map(Segment::id).toList();
            client.streams().scale(in, all, ranges);
        }
        Map<SegmentId, Long> unread = Map.of(SegmentId.of(1, 3), 0L, SegmentId.of(3, 6), 0L);
        Position position = segments.positionOf(in, unread, null);
        equal(
                Set.of(SegmentId.of(1, 2), SegmentId.of(1, 3), SegmentId.of(2, 4), SegmentId.of(3, 6)),
                position.offsets().keySet());
        equal(
                List.of(SegmentId.of(1, 3), SegmentId.of(2, 5), SegmentId.of(3, 6), SegmentId.of(3, 7)),
                segments.at(position).keySet().stream()
                        .map(Segment::id)
                        .sorted()
                        .toList());
        client.streams().truncate(position);
        equal(unread, client.streams().head(in).offsets());
    }

    void lostReply() throws IOException {
        try (MillraceClient hasty = MillraceClient.create(options.clone().connectTimeout(Duration.ofSeconds(5)))) {
            Bookmark bookmark = hasty.bookmarks().open(name);
            List<Transaction> transactions = List.of(holding(out, "once"));
            transactions.get(0).events().flush().join();
            List<Position> tail = List.of(client.streams().tail(in));
            Driver.fault("freeze");
            check(
                    refused(Code.UNAVAILABLE, () -> bookmark.commit(transactions, tail))
                            .mayHaveTakenEffect(),
                    "fate");
            Driver.fault("thaw");
            refused(
                    Code.FAILED_PRECONDITION,
                    () -> bookmark.commit(List.of(), List.of(client.streams().head(in))));
            bookmark.commit(transactions, tail);
            equal(tail, client.bookmarks().positions(name));
        }
        equal(List.of("once"), output());
    }

    void groupLeavesAndFails() {
        try (Copier first = new Copier("first")) {
            first.copy(0, 3);
            first.reader.commit();
            first.copy(3, 5);
        }
        try (Copier second = new Copier("second")) {
            second.copy(3, 6);
            second.open.get(0).events().flush().join();
            second.open.get(0).abort();
            refused(Code.FAILED_PRECONDITION, second.reader::commit);
            second.copy(3, 7);
            equal(1, second.rejoins);
            second.reader.commit();
            second.copy(7, 10);
            Transaction lost = second.open.get(0);
            client.groups().removeReader(group, "second");
            second.copy(7, 10);
            equal(2, second.rejoins);
            check(lost.status() != Transaction.Status.OPEN, "the reader aborts its output");
            second.reader.commit();
        }
        equal(ALL, output());
    }

    void mixedGroup() {
        GroupReader plain = client.groups().join(group, new GroupReader.Options().name("plain"));
        new Copier("copier").close();
        plain.close();
        refused(Code.FAILED_PRECONDITION, () -> client.groups().join(group, new GroupReader.Options()));
        client.groups().reset(group, client.groups().config(group));
        refused(Code.FAILED_PRECONDITION, () -> client.groups().join(group, new GroupReader.Options()));
    }

    void marks() {
        client.bookmarks()
                .open(name, "job")
                .commit(List.of(), List.of(client.streams().tail(in)));
        refused(Code.FAILED_PRECONDITION, () -> client.bookmarks().open(name));
        refused(Code.FAILED_PRECONDITION, () -> client.bookmarks().open(name, "another job"));
        client.bookmarks().open(name, "job").unmark();
        equal(List.of(client.streams().tail(in)), client.bookmarks().open(name).positions());

        Transaction kept = client.beginTransaction(out, LEASE, 7);
        Transaction later = client.beginTransaction(out, LEASE, 7);
        Transaction foreign = client.beginTransaction(out, LEASE, 8);
        equal(1, client.abortTransactions(out, 7, kept.id()));
        equal(
                List.of(true, false, true),
                List.of(kept, later, foreign).stream()
                        .map(one -> one.status() == Transaction.Status.OPEN)
                        .toList());
    }

    /** A reader dies between its commit and the record that stores its offsets, so only its bookmark has them. */
    void groupRecovers() {
        try (DeadReader dead = new DeadReader(options, group, "dead");
                EventReader plain = client.reader(in)) {
            Transaction decided = client.beginTransaction(out, LEASE);
            Cases.take(plain, 4).forEach(text -> decided.events().write(bytes(text)));
            check(dead.commit(decided, plain.position()), "the first commit works");
            try (Copier heir = new Copier("heir")) {
                client.groups().removeReader(group, "dead");
                heir.copy(4, 10);
                check(!dead.commit(holding(out, "late"), plain.position()), "the heir has fenced the dead reader");
                heir.reader.commit();
            }
            equal(0, dead.bookmarks());
        }
        equal(ALL, output());
    }
}
