// SPDX-License-Identifier: Apache-2.0
//
// The calls for bookmarks (docs/formats/bookmarks.md). Any controller can serve each of them, and none keeps state
// between calls. A program gets a version only after the listed transactions have left the open ones. So the commit
// that names this version may replace the list.
// Thread rule: one executor. Lifetime: the arguments outlive it, and it outlives its calls.
#pragma once

#include "controller/store/bookmark_store.h"
#include "controller/transactions/transactions.h"
#include "proto/records/overview.pb.h"
#include "proto/records/transaction_calls.pb.h"

namespace millrace::controller::bookmarks {

using Handlers = std::map<std::string, rpc::Handler>;

class Bookmarks {
public:
    Bookmarks(Runtime runtime, store::StreamStore& streams, transactions::Transactions& transactions)
        : runtime_{runtime}, streams_{streams}, transactions_{transactions} {}

    // Adds the calls, and extends those that reset and delete reader groups or delete a scope.
    void serve(Handlers& handlers);
    // Removes the bookmarks of a scope that is marked for deletion. `confirm_mark` runs between each read and its
    // write.
    Task<Result<void>> remove_all(std::string scope, std::function<Task<Result<void>>()> confirm_mark);
    // Fences a bookmark that nobody will open again, and finishes its commit. Returns nothing if it is missing.
    Task<Result<std::optional<store::StoredBookmark>>> end(store::BookmarkKey key);

private:
    using Request = records::BookmarkRequest;
    using Reply = records::BookmarkReply;
    using Step = records::BindTransactionsRequest::Step;
    using Listed = google::protobuf::RepeatedPtrField<records::BookmarkTransaction>;

    // Each of these makes one attempt, and fails with kVersionMismatch if it loses a race.
    Task<Result<Reply>> open(Request request);
    Task<Result<Reply>> commit(Request request);
    Task<Result<records::Bookmark>> describe(Request request);
    Task<Result<Reply>> remove(Request request);
    Task<Result<records::Bookmarks>> list(records::BookmarksRequest request);
    Task<Result<Reply>> recover(Request request);

    Task<Result<records::NoFields>> resume(records::ChangeFields request);
    // Returns the bookmark as it is after the fence, with its commit finished.
    Task<Result<store::StoredBookmark>> fence(store::StoredBookmark bookmark, std::uint64_t request);
    Task<Result<Reply>> refuse(Request request, Reply::Outcome outcome, std::string reason, bool may_be_overwritten);
    Task<Result<void>> finish(store::StoredBookmark bookmark);
    Task<Result<void>> finish_and_remove(store::StoredBookmark bookmark);
    // Returns the transactions that have not taken the step.
    Task<Result<Listed>> take_step(Listed listed, Step step, records::BindingRecord binding);
    Task<Result<records::Verdicts>> step_at_holder(records::BindTransactionsRequest request);
    Task<Result<records::Verdicts>> step_here(records::BindTransactionsRequest request);

    // Returns the group's id, or nothing if the group has been reset since the reader's state.
    Task<Result<std::optional<std::string>>> group_of(Request request);
    Task<Result<void>> announce(stream::ReaderGroupName name);
    // Removes the bookmarks of readers whose group is reset or deleted. An empty `group` stands for all.
    Task<Result<void>> sweep(std::string scope, std::string group);
    template <class Message>
    Task<Result<std::string>> sweep_around(rpc::Handler handler, rpc::Request request);

    Runtime runtime_;
    store::StreamStore& streams_;
    transactions::Transactions& transactions_;
    store::BookmarkStore store_{streams_};
};

// Checks names and limits, and sorts the positions. Only a commit may name a key range, because an open would undo its
// fence. Errors: kInvalidArgument.
Result<store::BookmarkKey> check_request(records::BookmarkRequest& request, bool is_commit = false);

}  // namespace millrace::controller::bookmarks
