// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes the records of bookmarks (docs/formats/bookmarks.md). Every write is a compare-and-set that fails
// with kVersionMismatch if the bookmark has changed, gone or been replaced since it was read.
// Thread rule: one executor. Lifetime: the stream store outlives it.
#pragma once

#include "controller/store/stream_store.h"
#include "controller/store/tickets.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/transactions.pb.h"

namespace millrace::controller::store {

// In the key of a reader's bookmark, this follows the group's name. No user's name contains it.
inline constexpr char kReaderMark = '#';
// A recovery creates this node, because it cannot make bookmarks fit their programs' output. An operator removes it.
inline constexpr std::string_view kBookmarksInDoubt = "/controller/doubt";
inline constexpr const char* kDoubtReason =
    "a recovery may have left them before or behind their programs' output, or have lost them, so none can be opened. "
    "Check them, and run 'millrace cluster resume-bookmarks'";

struct BookmarkKey {
    std::string scope;
    std::string name;

    static BookmarkKey of_reader(std::string scope, const std::string& group, const records::BookmarkReader& reader);
    static BookmarkKey of_range(const stream::ReaderGroupName& group, std::string_view id);
    // The name of the bookmark, or of its group.
    std::string plain_name() const { return name.substr(0, name.find(kReaderMark)); }
    std::string to_string() const { return scope + "/" + plain_name(); }
};

// The record of a group's workers, below which the bookmarks of their ranges lie.
std::string workers_path(const stream::ReaderGroupName& group);
// Returns the id of the range whose bookmark is this child of that record.
std::optional<std::string> range_id_in(std::string_view child);

std::string bookmark_path(const BookmarkKey& key);
// An empty child of the bookmark's node. A node that is created again restarts its version, so writes check this one.
std::string bookmark_nonce_path(const BookmarkKey& key, std::uint64_t nonce);
// The inverse of bookmark_path(), except for the bookmarks of ranges.
std::optional<BookmarkKey> bookmark_at(std::string_view path);

struct StoredBookmark {
    BookmarkKey key;
    records::BookmarkRecord record;
    metadata::Version version;
    metadata::ChangeId created{};

    // Outdates the version that a program holds.
    void fence();
    // Skips the numbers that programs may have got in a time that a restore has undone.
    std::uint64_t number_after(std::uint64_t number) const {
        return number == record.skip_from() ? record.skip_to() : number + 1;
    }
    // The binding of the transactions of a commit that names version `number`.
    records::BindingRecord binding(std::uint64_t number) const;
};

class BookmarkStore {
public:
    using Listed = std::vector<records::BookmarkTransaction>;

    explicit BookmarkStore(StreamStore& streams) : nodes_{streams.metadata_} {}

    // The answer may lag for a moment after ZooKeeper has changed its leader; a write or a confirmation shows that.
    Task<Result<std::optional<StoredBookmark>>> load(BookmarkKey key);
    // Sorted. A missing scope has none.
    Task<Result<std::vector<BookmarkKey>>> keys(std::string scope);
    // Errors: kNotFound (no such scope), kFailedPrecondition (it has too many bookmarks); those of creation_checks(),
    // for the ticket in `record`.
    Task<Result<void>> create(BookmarkKey key, records::BookmarkRecord record);
    Task<Result<void>> save(StoredBookmark bookmark);
    // REQUIRES: the transactions that it lists are no longer open.
    Task<Result<void>> remove(StoredBookmark bookmark);
    // Succeeds if the result of load() is current.
    Task<Result<void>> confirm(BookmarkKey key, std::optional<StoredBookmark> loaded);

    // kFailedPrecondition while kBookmarksInDoubt exists.
    Task<Result<void>> check_no_doubt();
    Task<Result<void>> end_doubt();

    // Returns the transactions with this binding that must commit; all others that are still open must abort. Returns
    // nothing if a commit may yet be decided, unless `insists`: the call then makes that impossible.
    Task<Result<std::optional<Listed>>> judge(records::BindingRecord binding, bool insists);

private:
    Task<Result<void>> write(std::vector<metadata::Operation> operations);

    metadata::SettledStore& nodes_;
};

}  // namespace millrace::controller::store
