// SPDX-License-Identifier: Apache-2.0
//
// The classes of millrace/bookmark.h as coroutines, on any runtime (docs/formats/bookmarks.md).
// Thread rule: executor-confined. Lifetime: the client core outlives every call, and so does a BookmarkCore its own.
#pragma once

#include "client/client_core.h"
#include "millrace/bookmark.h"

namespace millrace::records {
class BookmarkRequest;
}

namespace millrace::client {

class TransactionCore;
using TransactionCores = std::vector<std::shared_ptr<TransactionCore>>;

// One stay of a reader in its group.
struct Membership {
    std::string group_id;
    std::int64_t generation = 0;
    std::int64_t number = 0;  // the offset in the group's log at which it began
    std::string reader{};
};

class BookmarkCore {
public:
    // With a membership, `name` is that of the group, and kFenced means that the group is being reset.
    static Task<Result<std::shared_ptr<BookmarkCore>>> open(ClientCore& client, BookmarkName name,
                                                            std::optional<Membership> membership = {});
    BookmarkCore(ClientCore& client, BookmarkName name, std::optional<Membership> membership)
        : client_{client}, name_{std::move(name)}, membership_{std::move(membership)} {}
    // The new bookmark of a key range of the group `name`, which nobody opens.
    BookmarkCore(ClientCore& client, BookmarkName name, std::uint64_t nonce)
        : client_{client}, name_{std::move(name)}, nonce_{nonce}, number_{1} {}

    const std::vector<Position>& positions() const { return positions_; }
    Task<Result<void>> commit(TransactionCores transactions, std::vector<Position> positions);
    // The same for a request that lacks only the version and the transactions.
    Task<Result<void>> submit(TransactionCores transactions, records::BookmarkRequest request);
    // Of the version that the next commit names.
    std::uint64_t number() const { return number_; }
    // Whether every commit so far has succeeded.
    bool is_settled() const { return unfinished_.empty(); }

private:
    ClientCore& client_;
    const BookmarkName name_;
    const std::optional<Membership> membership_;
    std::uint64_t nonce_ = 0;
    std::uint64_t number_ = 0;
    std::vector<Position> positions_;
    // The request of a commit that is running or has failed. Any other commit would skip that one's output.
    std::string unfinished_;
    Fate fate_ = Fate::kNotApplied;  // of all its attempts
};

// Fences the bookmarks of the `ended` memberships of a group, and returns their highest offsets. Deletes those that
// began before `state.number` and are not `marked`. kFenced: the group is being reset.
Task<Result<std::vector<Position>>> recover_bookmarks(ClientCore& client, BookmarkName group, Membership state,
                                                      std::vector<std::int64_t> marked,
                                                      std::vector<std::int64_t> ended);

// These two leave the unread bytes empty.
Task<Result<BookmarkDescription>> describe_bookmark(ClientCore& client, BookmarkName name);
Task<Result<std::vector<BookmarkDescription>>> list_bookmarks(ClientCore& client, std::string scope);
// Like list_bookmarks(), but holds only one page in memory.
Task<Result<void>> visit_bookmarks(ClientCore& client, std::string scope,
                                   std::function<void(BookmarkDescription)> visit);
// Fills in the unread bytes.
Task<Result<BookmarkDescription>> with_lag(ClientCore& client, BookmarkDescription bookmark);
Task<Result<void>> unmark_bookmark(ClientCore& client, BookmarkName name);
Task<Result<void>> delete_bookmark(ClientCore& client, BookmarkName name);

std::unique_ptr<BookmarkManager> make_bookmark_manager(ClientCore& client);

}  // namespace millrace::client
