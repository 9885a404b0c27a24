// SPDX-License-Identifier: Apache-2.0
#include "controller/store/bookmark_store.h"

#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/runtime/mutant.h"
#include "controller/store/buckets.h"
#include "controller/store/values.h"
#include "proto/controller/bookmark_calls.h"

namespace millrace::controller::store {

namespace {

constexpr int kJudgeAttempts = 16;
// Follows the group's name in the key of a range's bookmark.
constexpr std::string_view kRangeMark = "#keys.";

std::string bookmarks_path(const std::string& scope) { return scope_path(scope).node + "/bookmarks"; }

metadata::Check same_bookmark(const StoredBookmark& bookmark) {
    return {bookmark_nonce_path(bookmark.key, bookmark.record.current().nonce())};
}

}  // namespace

BookmarkKey BookmarkKey::of_reader(std::string scope, const std::string& group, const records::BookmarkReader& reader) {
    return {std::move(scope), group + kReaderMark + hex_digits(murmur3_x64_128(as_bytes(reader.group_id()), 0), 16) +
                                  "." + std::to_string(reader.number())};
}

BookmarkKey BookmarkKey::of_range(const stream::ReaderGroupName& group, std::string_view id) {
    return {group.scope, group.group + std::string{kRangeMark} + to_hex(as_bytes(id))};
}

std::string workers_path(const stream::ReaderGroupName& group) { return reader_group_path(group).node + "/keys"; }

std::optional<std::string> range_id_in(std::string_view child) {
    const std::string hex = listed_name(child).value_or("");
    if (hex.size() != 2 * proto::kRangeIdBytes || hex.find_first_not_of("0123456789abcdef") != std::string::npos)
        return std::nullopt;
    return std::string{as_text(from_hex(hex).view())};
}

std::string bookmark_path(const BookmarkKey& key) {
    const std::size_t mark = key.name.find(kRangeMark);
    if (mark == std::string::npos) return bookmarks_path(key.scope) + "/+" + key.name;
    return workers_path({key.scope, key.name.substr(0, mark)}) + "/+" + key.name.substr(mark + kRangeMark.size());
}

std::string bookmark_nonce_path(const BookmarkKey& key, std::uint64_t nonce) {
    return bookmark_path(key) + "/" + hex_digits(nonce, 16);
}

std::optional<BookmarkKey> bookmark_at(std::string_view path) {
    if (!path.starts_with(kScopes)) return std::nullopt;
    const std::vector<std::string_view> parts = split(path.substr(kScopes.size()), "/");
    if (parts.size() != 4) return std::nullopt;
    BookmarkKey key{listed_name(parts[1]).value_or(""), listed_name(parts[3]).value_or("")};
    return bookmark_path(key) == path ? std::optional{std::move(key)} : std::nullopt;
}

void StoredBookmark::fence() {
    record.mutable_current()->set_number(number_after(record.current().number()));
    record.clear_opened_by();
}

records::BindingRecord StoredBookmark::binding(std::uint64_t number) const {
    records::BindingRecord binding;
    binding.set_scope(key.scope);
    binding.set_bookmark(key.name);
    binding.set_nonce(record.current().nonce());
    binding.set_number(number);
    return binding;
}

Task<Result<std::optional<StoredBookmark>>> BookmarkStore::load(BookmarkKey key) {
    const std::string path = bookmark_path(key);
    const Result<metadata::Node> node = co_await nodes_.get(path, metadata::Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return std::nullopt;
    if (!node) co_return node.error();
    MR_CO_TRY(records::BookmarkRecord record, parsed<records::BookmarkRecord>(path, node->value));
    proto::drop_foreign_tickets(*record.mutable_tickets(), node->stat.changed.number());
    co_return std::optional{StoredBookmark{std::move(key), std::move(record), node->stat.version, node->stat.created}};
}

Task<Result<std::vector<BookmarkKey>>> BookmarkStore::keys(std::string scope) {
    std::vector<BookmarkKey> keys;
    const auto nodes = co_await nodes_.children(bookmarks_path(scope), metadata::Freshness::kLatest);
    if (!nodes && nodes.error().is(ErrorCode::kNotFound)) co_return keys;
    if (!nodes) co_return nodes.error();
    for (const std::string& node : *nodes) {
        if (auto name = listed_name(node)) keys.push_back({scope, std::move(*name)});
    }
    co_return keys;
}

Task<Result<void>> BookmarkStore::create(BookmarkKey key, records::BookmarkRecord record) {
    const Error no_scope{ErrorCode::kNotFound, "no scope '" + key.scope + "'"};
    const proto::Ticket ticket = record.tickets().empty() ? 0 : record.tickets(0);
    MR_CO_TRY(Operations operations,
              co_await creation_checks(nodes_, {key.scope, key.name}, bookmark_path(key), ticket));
    operations.emplace_back(metadata::Check{scope_path(key.scope).node, kLiveScope});
    operations.emplace_back(metadata::Create{bookmark_path(key), stored(record)});
    operations.emplace_back(metadata::Create{bookmark_nonce_path(key, record.current().nonce()), ""});
    Result<metadata::ChangeId> made = co_await nodes_.multi(operations);
    if (!made && made.error().is(ErrorCode::kNotFound)) {
        const Result<void> parent = co_await make_buckets(nodes_, {bookmarks_path(key.scope)}, Purpose::kOrdinary);
        if (!parent) co_return parent.error().is(ErrorCode::kNotFound) ? no_scope : parent.error();
        made = co_await nodes_.multi(operations);
    }
    if (made) co_return ok();
    const Error& error = made.error();
    if (error.is(ErrorCode::kNotFound)) co_return no_scope;
    if (error.is(ErrorCode::kVersionMismatch)) {
        MR_CO_TRY(const auto scope, co_await nodes_.stat(scope_path(key.scope).node, metadata::Freshness::kLatest));
        co_return scope && scope->version == kLiveScope ? error : no_scope;
    }
    if (error.is(ErrorCode::kAlreadyExists)) co_return Error{ErrorCode::kVersionMismatch, error.detail()};
    if (!error.is(ErrorCode::kTooLarge)) co_return error;
    co_return Error{ErrorCode::kFailedPrecondition,
                    "scope '" + key.scope + "' has " + std::to_string(metadata::kMaxChildren) +
                        " bookmarks, which is the limit. Delete some with 'millrace bookmark delete', or use another "
                        "scope"};
}

// A full disk must not keep transactions from ending.
Task<Result<void>> BookmarkStore::write(std::vector<metadata::Operation> operations) {
    const Result<metadata::ChangeId> written = co_await nodes_.multi(std::move(operations), Purpose::kMakesRoom);
    if (written) co_return ok();
    const Error& error = written.error();
    if (error.fate() == Fate::kUnknown) co_return Error{ErrorCode::kUnavailable, error.detail(), Fate::kUnknown};
    co_return error.is(ErrorCode::kNotFound) ? Error{ErrorCode::kVersionMismatch, error.detail()} : error;
}

Task<Result<void>> BookmarkStore::save(StoredBookmark bookmark) {
    std::vector<metadata::Operation> operations;
    if (!MR_MUTANT("bookmarks.write_to_a_namesake")) operations.emplace_back(same_bookmark(bookmark));
    operations.emplace_back(
        metadata::Set{bookmark_path(bookmark.key), stored(bookmark.record),
                      MR_MUTANT("bookmarks.write_any_version") ? metadata::kAnyVersion : bookmark.version});
    return write(std::move(operations));
}

Task<Result<void>> BookmarkStore::remove(StoredBookmark bookmark) {
    Operations operations{metadata::Remove{same_bookmark(bookmark).path},
                          metadata::Remove{bookmark_path(bookmark.key), bookmark.version}};
    // No reader uses the name of an earlier one.
    if (!bookmark.record.has_reader()) {
        MR_CO_TRY(metadata::Set removal, co_await note_removal(nodes_, {bookmark.key.scope, bookmark.key.name}));
        operations.emplace_back(std::move(removal));
    }
    co_return co_await write(std::move(operations));
}

Task<Result<void>> BookmarkStore::confirm(BookmarkKey key, std::optional<StoredBookmark> loaded) {
    if (loaded)
        co_return co_await write({same_bookmark(*loaded), metadata::Check{bookmark_path(key), loaded->version}});
    const Result<void> exists = co_await write({metadata::Check{bookmark_path(key)}});
    if (exists) co_return Error{ErrorCode::kVersionMismatch, "bookmark '" + key.to_string() + "' is changing"};
    co_return exists.error().is(ErrorCode::kVersionMismatch) ? ok() : exists;
}

Task<Result<void>> BookmarkStore::check_no_doubt() {
    // The node exists before any controller runs, so only its removal can be missed.
    MR_CO_TRY(auto doubt, co_await nodes_.stat(std::string{kBookmarksInDoubt}));
    if (doubt) {
        MR_CO_TRY(doubt, co_await nodes_.stat(std::string{kBookmarksInDoubt}, metadata::Freshness::kLatest));
    }
    if (doubt) co_return Error{ErrorCode::kFailedPrecondition, std::string{"bookmarks wait: "} + kDoubtReason};
    co_return ok();
}

Task<Result<void>> BookmarkStore::end_doubt() {
    const Result<void> removed = co_await write({metadata::Remove{std::string{kBookmarksInDoubt}}});
    co_return removed || removed.error().is(ErrorCode::kVersionMismatch) ? ok() : removed;
}

// A version never returns, so a record that has passed the binding's version needs no confirmation. If it lists a later
// commit, the transactions of this one have left the open ones already.
Task<Result<std::optional<BookmarkStore::Listed>>> BookmarkStore::judge(records::BindingRecord binding, bool insists) {
    const BookmarkKey key{binding.scope(), binding.bookmark()};
    Result<void> done = ok();
    for (int attempt = 0; attempt < kJudgeAttempts; ++attempt) {
        MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await load(key));
        if (!bookmark || bookmark->record.current().nonce() != binding.nonce()) {
            done = co_await confirm(key, bookmark);
        } else if (const records::BookmarkRecord& record = bookmark->record; record.decided() == binding.number()) {
            co_return std::optional{Listed{record.transactions().begin(), record.transactions().end()}};
        } else if (record.current().number() != binding.number()) {
            if (record.current().number() > binding.number())
                done = ok();
            else
                done = co_await confirm(key, bookmark);
        } else if (!insists) {
            co_return std::nullopt;
        } else if (!MR_MUTANT("bookmarks.abort_without_fence")) {
            bookmark->fence();
            done = co_await save(std::move(*bookmark));
        }
        if (done) co_return std::optional{Listed{}};
        if (!done.error().is(ErrorCode::kVersionMismatch)) break;
    }
    co_return done.error();
}

}  // namespace millrace::controller::store
