// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.proto.Marks;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** Opens and manages {@link Bookmark}s. Each call waits for its answer, and throws NOT_FOUND without the scope. */
public final class Bookmarks {
    private final Controllers controllers;
    private final BookmarkCalls calls;

    Bookmarks(Core core) {
        controllers = core.controllers;
        calls = new BookmarkCalls(core);
    }

    static Optional<Position> find(List<Position> positions, StreamName stream) {
        return positions.stream().filter(one -> one.stream().equals(stream)).findAny();
    }

    /**
     * Opens a bookmark, and creates it if necessary. This completes its last commit, and fences every earlier instance
     * of the program, which can commit nothing more. Throws FAILED_PRECONDITION if the bookmark is marked.
     */
    public Bookmark open(BookmarkName name) {
        return open(name, "");
    }

    /**
     * Like {@link #open(BookmarkName)}, for a program whose output commits after its bookmark, as that of a Flink job.
     * Until {@link Bookmark#unmark}, the bookmark opens only with the same mark.
     */
    public Bookmark open(BookmarkName name, String mark) {
        return new Bookmark(calls, name, mark);
    }

    /** Returns a bookmark's positions, and fences nobody. Throws NOT_FOUND if it does not exist. */
    public List<Position> positions(BookmarkName name) {
        return calls.completePositions(describe(name).getPositionsList());
    }

    /** Returns whether the bookmark has a mark of {@link #open(BookmarkName, String)}. Throws NOT_FOUND as above. */
    public boolean isMarked(BookmarkName name) {
        return describe(name).getMarkStamp() != 0;
    }

    private Marks.Bookmark describe(BookmarkName name) {
        return calls.call(
                "describeBookmark",
                BookmarkCalls.request(name.scope(), name.bookmark()).build(),
                Marks.Bookmark.parser(),
                controllers.normally);
    }

    /** Like {@link #positions} for one stream, in which the bookmark may have no position. */
    public Optional<Position> position(BookmarkName name, StreamName stream) {
        return find(positions(name), stream);
    }

    /** Returns the sorted names of the scope's bookmarks that the user may read, without those of group readers. */
    public List<String> list(String scope) {
        StreamName.check("scope", scope);
        Marks.BookmarksRequest.Builder request =
                Marks.BookmarksRequest.newBuilder().setScope(scope);
        List<String> names = new ArrayList<>();
        do {
            Marks.Bookmarks page =
                    calls.call("listBookmarks", request.build(), Marks.Bookmarks.parser(), controllers.normally);
            page.getBookmarksList().stream().filter(one -> !one.hasReader()).forEach(one -> names.add(one.getName()));
            if (!page.getToken().isEmpty() && page.getToken().equals(request.getToken())) {
                throw Wire.malformed("a list of bookmarks that does not end");
            }
            request.setToken(page.getToken());
        } while (!request.getToken().isEmpty());
        return names.stream().sorted().toList();
    }

    /** Deletes a bookmark, which fences its program. Throws NOT_FOUND if it does not exist. */
    public void delete(BookmarkName name) {
        calls.decide(
                "deleteBookmark",
                BookmarkCalls.request(name.scope(), name.bookmark()).build());
    }
}
