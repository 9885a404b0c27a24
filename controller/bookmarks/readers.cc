// SPDX-License-Identifier: Apache-2.0
//
// The part of Bookmarks that looks after the bookmarks of a group's readers.
#include <set>

#include "controller/bookmarks/bookmarks.h"

namespace millrace::controller::bookmarks {

using store::BookmarkKey;
using store::StoredBookmark;

namespace {

// More offsets would not fit into a reply of 4 MiB.
constexpr std::size_t kRecoveredOffsetsMax = 200'000;

}  // namespace

// The state's generation may be ahead, if a group that was created again has adopted the state of an earlier one.
Task<Result<std::optional<std::string>>> Bookmarks::group_of(Request request) {
    MR_CO_TRY(const store::StoredReaderGroup group, co_await streams_.reader_group({request.scope(), request.name()}));
    if (group.record.generation() > request.reader().generation()) co_return std::nullopt;
    co_return std::optional{group.record.id()};
}

// Writes the group's record unchanged, so that a reset with an earlier ticket fails. A reset that comes first fences
// the reader instead.
Task<Result<void>> Bookmarks::announce(stream::ReaderGroupName name) {
    MR_CO_TRY(const store::StoredReaderGroup group, co_await streams_.reader_group(name));
    if (MR_MUTANT("bookmarks.open_unannounced")) co_return ok();
    const Result<void> written = co_await streams_.update_reader_group(name, group, group.record);
    if (written || !written.error().is(ErrorCode::kVersionMismatch)) co_return written;
    // Another write to the record serves as well, but the conflict may have been about its bucket.
    MR_CO_TRY(const store::StoredReaderGroup now, co_await streams_.reader_group(name));
    if (now.changed != group.changed) co_return ok();
    co_return Error{ErrorCode::kUnavailable, "the groups of scope " + name.scope + " are changing; try again"};
}

Task<Result<records::BookmarkReply>> Bookmarks::recover(Request request) {
    MR_CO_TRY_VOID(check_request(request));
    if (!request.has_reader()) co_return Error{ErrorCode::kInvalidArgument, "recoverBookmarks needs a reader"};
    const auto key_of = [&request](std::int64_t number) {
        records::BookmarkReader reader = request.reader();
        reader.set_number(number);
        return BookmarkKey::of_reader(request.scope(), request.name(), reader);
    };
    std::map<StreamName, std::map<std::int64_t, std::int64_t>> highest;
    std::size_t count = 0;
    for (const std::int64_t number : request.ended()) {
        MR_CO_TRY(const std::optional<StoredBookmark> bookmark, co_await end(key_of(number)));
        if (!bookmark) {
            MR_CO_TRY_VOID(co_await store_.confirm(key_of(number), std::nullopt));
            continue;
        }
        for (const records::BookmarkPosition& position : bookmark->record.positions()) {
            if ((count += static_cast<std::size_t>(position.segments_size())) > kRecoveredOffsetsMax)
                co_return Error{ErrorCode::kInvalidArgument, "these bookmarks have too many offsets for one call"};
            auto& offsets = highest[{position.scope(), position.stream()}];
            for (int i = 0; i < std::min(position.segments_size(), position.offsets_size()); ++i)
                offsets[position.segments(i)] = std::max(offsets[position.segments(i)], position.offsets(i));
        }
    }
    Reply reply;
    // This comes after the reads, because a reset may have deleted a bookmark that they did not find.
    MR_CO_TRY(const std::optional<std::string> group, co_await group_of(request));
    reply.set_outcome(group ? Reply::OK : Reply::FENCED);
    if (!group) co_return reply;
    for (const auto& [stream, offsets] : highest) {
        records::BookmarkPosition& position = *reply.add_positions();
        position.set_scope(stream.scope);
        position.set_stream(stream.stream);
        for (const auto& [segment, offset] : offsets) {
            position.add_segments(segment);
            position.add_offsets(offset);
        }
    }

    // A marker enters the state before its bookmark exists, and leaves it together with the bookmark's offsets.
    std::set<std::string> marked;
    for (const std::int64_t number : request.marked()) marked.insert(key_of(number).name);
    MR_CO_TRY(const std::vector<BookmarkKey> keys, co_await store_.keys(request.scope()));
    for (const BookmarkKey& key : keys) {
        if (!key.name.starts_with(request.name() + store::kReaderMark) || marked.contains(key.name)) continue;
        MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
        if (!bookmark || bookmark->record.reader().group_id() != request.reader().group_id()) continue;
        if (bookmark->record.reader().number() < request.reader().number() ||
            MR_MUTANT("bookmarks.sweep_later_readers"))
            MR_CO_TRY_VOID(co_await finish_and_remove(std::move(*bookmark)));
    }
    co_return reply;
}

Task<Result<void>> Bookmarks::sweep(std::string scope, std::string group) {
    MR_CO_TRY(const std::vector<BookmarkKey> keys, co_await store_.keys(scope));
    for (const BookmarkKey& key : keys) {
        if (key.plain_name() == key.name || (!group.empty() && key.plain_name() != group)) continue;
        MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
        while (bookmark) {
            // This session has seen the bookmark, so it also sees the group for which it was opened.
            const auto now = co_await streams_.reader_group({scope, key.plain_name()});
            if (!now && !now.error().is(ErrorCode::kNotFound)) co_return now.error();
            if (now && now->record.id() == bookmark->record.group() &&
                now->record.generation() <= bookmark->record.reader().generation())
                break;
            const Result<void> removed = co_await finish_and_remove(std::move(*bookmark));
            if (!removed && !removed.error().is(ErrorCode::kVersionMismatch)) co_return removed;
            // The reader may have committed once more.
            MR_CO_TRY(bookmark, co_await store_.load(key));
        }
    }
    co_return ok();
}

}  // namespace millrace::controller::bookmarks
