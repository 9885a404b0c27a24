// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import com.google.protobuf.ByteString;
import io.millrace.MillraceException.Code;
import io.millrace.proto.Marks;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A named position that commits together with transactions on several streams. A program that reads from its bookmark,
 * and writes only into transactions that it commits here, processes each event exactly once. Any thread may use it.
 */
public final class Bookmark {
    private final BookmarkCalls calls;
    private final BookmarkName name;
    private volatile List<Position> positions;
    /** Null after a refusal. */
    private volatile Marks.@Nullable BookmarkVersion version;
    /** The commit that has failed. A later one would skip its output, or be taken for its repetition. */
    private @Nullable Commit failed;

    private boolean inDoubt;
    private ByteString mark;

    private record Commit(List<Transaction> transactions, List<Position> positions) {}

    Bookmark(BookmarkCalls calls, BookmarkName name, String mark) {
        this.calls = calls;
        this.name = name;
        this.mark = ByteString.copyFromUtf8(mark);
        Marks.BookmarkReply reply = calls.open(request());
        if (!BookmarkCalls.isOk(reply)) throw BookmarkCalls.refusal(reply, "cannot open bookmark " + name);
        version = reply.getVersion();
        positions = calls.completePositions(reply.getPositionsList());
    }

    /** Returns the positions of the last commit, one for each stream. A new bookmark has none. */
    public List<Position> positions() {
        return positions;
    }

    /** Returns the last commit's position in this stream, if it has one. */
    public Optional<Position> position(StreamName stream) {
        return Bookmarks.find(positions, stream);
    }

    /** Returns false once the server has refused a commit. Only a bookmark that is opened again can then commit. */
    public boolean isOpen() {
        return version != null;
    }

    /**
     * Flushes up to 64 transactions, and commits them together with these positions, which replace all stored ones.
     * Success is final: the events become visible shortly afterwards, even if this process dies.
     *
     * @throws MillraceException with the code FAILED_PRECONDITION if another instance has opened the bookmark, or a
     *     transaction has ended. After any error, it is safe to open the bookmark again, and to read from its
     *     positions. While the bookmark {@link #isOpen is open}, it also takes the very same call again, but no other
     */
    public synchronized void commit(List<Transaction> transactions, Collection<Position> newPositions) {
        if (version == null) throw refusal("has refused an earlier commit");
        Commit commit = new Commit(List.copyOf(transactions), List.copyOf(newPositions));
        if (failed != null && !failed.equals(commit)) throw refusal("can only repeat its failed commit");
        failed = commit;
        Marks.BookmarkRequest.Builder request = request();
        Marks.BookmarkReply reply;
        try {
            reply = calls.decide(
                    "commitBookmark",
                    BookmarkCalls.prepare(request.setVersion(version), commit.transactions, commit.positions));
        } catch (MillraceException failure) {
            inDoubt |= failure.mayHaveTakenEffect();
            throw failure.during("cannot commit bookmark " + name).withEffect(inDoubt);
        }
        version = BookmarkCalls.isOk(reply) ? reply.getVersion() : null;
        BookmarkCalls.conclude(reply, commit.transactions, "cannot commit bookmark " + name);
        failed = null;
        inDoubt = false;
        positions = commit.positions;
    }

    /** Clears the mark with a commit of the same positions, so that any program may open the bookmark. */
    public synchronized void unmark() {
        mark = ByteString.EMPTY;
        commit(List.of(), positions);
    }

    private Marks.BookmarkRequest.Builder request() {
        return BookmarkCalls.request(name.scope(), name.bookmark()).setMark(mark);
    }

    private MillraceException refusal(String fact) {
        return new MillraceException(
                Code.FAILED_PRECONDITION,
                "bookmark " + name + " " + fact + ". Open it again, and read from its positions");
    }
}
