// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/restore.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/runtime/at_once.h"
#include "controller/backup/tree.h"
#include "controller/store/histories.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/transaction_store.h"
#include "controller/store/values.h"
#include "controller/store/workers_store.h"
#include "controller/users/suspension.h"
#include "proto/controller/moments.h"

namespace millrace::controller::backup {

namespace {

// New numbers follow the wall clock, so that they also pass those that an earlier restore of the same backup has given
// out. This leaves 16 million for each second, and lasts until the year 4100.
std::uint64_t past_lost_numbers(std::uint64_t number, const Clock& clock) {
    constexpr int kNumbersPerSecondBits = 24;
    // For a clock that is behind.
    constexpr std::uint64_t kLostNumbersMin = std::uint64_t{1} << 32;
    const std::int64_t now_ms = std::max<std::int64_t>(clock.wall_now().time_since_epoch().count(), 0);
    return std::max(number + kLostNumbersMin, static_cast<std::uint64_t>(now_ms / 1000) << kNumbersPerSecondBits);
}

// `next` is the number that the backup would give to the next transaction.
void skip_transactions(records::StreamRecord& record, std::uint64_t next, const Clock& clock) {
    auto& lost = *record.mutable_lost_transactions();
    if (lost.empty() || next > *lost.rbegin()) {
        lost.Add(next);
        lost.Add(next);
    }
    *lost.rbegin() = past_lost_numbers(*lost.rbegin(), clock);
}

// Writers use the successors of a published scale before those are current.
Task<store::HistoryEnd> restored_tail(const StreamName& name, const records::StreamRecord& record,
                                      const LengthOf& length_of) {
    std::vector<stream::Segment> segments = store::to_segments(record.current().segments());
    if (record.scale().published()) {
        for (const stream::Segment& one : store::to_segments(record.scale().created())) segments.push_back(one);
    }
    store::HistoryEnd end;
    for (const stream::Segment& one : segments) {
        const std::optional<std::int64_t> length = co_await length_of(segment_name(name, one.id));
        end[one.id] = length.value_or(0);
    }
    co_return end;
}

// The controller refuses a damaged record, and must serve the others. So these methods leave such a one alone.
struct Restoration {
    Task<Result<void>> note_stream(std::string path) {
        const StreamName name = classify(path).name;
        Result<records::StreamRecord> record = store::parsed<records::StreamRecord>(path, tree.at(path).value);
        if (!record) co_return ok();
        const store::HistoryEnd end = co_await restored_tail(name, *record, length_of);
        if (hooks.on_end) hooks.on_end(name, end);
        store::end_history(*record, end, runtime.random.next(), true);
        histories[name] = store::histories_of(*record);
        const auto book = co_await transactions.peek(name);
        if (!book && !book.error().is(ErrorCode::kCorrupt)) co_return book.error();
        skip_transactions(*record, book && *book ? (*book)->next_number() : 0, runtime.clock);
        co_return co_await set(std::move(path), store::stored(std::move(*record)));
    }

    // The nonce and the list stay, because the bindings of decided commits name them. A program that holds the current
    // version goes on, unless `fences`.
    Task<Result<void>> note_bookmark(std::string path, bool fences) {
        Result<records::BookmarkRecord> record = store::parsed<records::BookmarkRecord>(path, value_at(path));
        if (!record) co_return ok();
        const std::uint64_t number = record->current().number();
        const std::uint64_t later = past_lost_numbers(std::max(number, record->skip_to()), runtime.clock);
        record->set_skip_from(number);
        record->set_skip_to(later);
        if (fences) record->mutable_current()->set_number(later);
        co_return co_await set(std::move(path), store::stored(std::move(*record)));
    }

    // A running worker may have staged its next commit in the lost time, so its range must end.
    Task<Result<void>> note_workers(stream::ReaderGroupName group) {
        std::string path = store::workers_path(group);
        Result<records::WorkersRecord> record = store::parsed<records::WorkersRecord>(path, value_at(path));
        if (!record) co_return ok();
        for (const records::RangeRecord& range : record->ranges())
            MR_CO_TRY_VOID(
                co_await note_bookmark(bookmark_path(store::BookmarkKey::of_range(group, range.id())), true));
        record->set_revision(past_lost_numbers(record->revision(), runtime.clock));
        const records::Histories& log = histories[stream::state_of(group)];
        if (proto::has_only_moments_since(log, record->history())) record->set_history(log.current());
        co_return co_await set(std::move(path), store::stored(std::move(*record)));
    }

    std::string value_at(const std::string& path) const { return tree.contains(path) ? tree.at(path).value : ""; }

    Task<Result<void>> set(std::string path, std::string value) {
        if (!tree.contains(path)) co_return ok();
        std::vector<metadata::Operation> change;
        if (hooks.guard) change.emplace_back(*hooks.guard);
        change.emplace_back(metadata::Set{path, std::move(value)});
        // The server must start on a full disk too.
        const Result<metadata::ChangeId> changed = co_await nodes.multi(std::move(change), Purpose::kMakesRoom);
        co_return changed ? ok() : Error{changed.error()}.while_doing(path);
    }

    Runtime runtime;
    metadata::MetadataStore& session;
    LengthOf length_of;
    RestoreHooks hooks;
    metadata::SettledStore nodes{session, runtime.clock};
    store::StreamStore streams{session, runtime.clock};
    store::TransactionStore transactions{streams};
    Tree tree{};
    std::map<StreamName, records::Histories> histories{};
};

}  // namespace

Task<Result<void>> note_restore(Runtime runtime, metadata::MetadataStore& metadata, LengthOf length_of,
                                RestoreHooks hooks) {
    Restoration restoration{runtime, metadata, std::move(length_of), std::move(hooks)};
    MR_CO_TRY_VOID(co_await users::suspend(restoration.nodes));
    MR_CO_TRY_VOID(co_await read_tree(restoration.nodes, std::string{store::kScopes}, restoration.tree));
    std::vector<std::string> streams;
    std::vector<std::string> bookmarks;
    std::vector<stream::ReaderGroupName> groups;
    for (const auto& [path, node] : restoration.tree) {
        const Listed listed = classify(path);
        if (listed.kind == Listed::Kind::kStream) streams.push_back(path);
        if (listed.kind == Listed::Kind::kReaderGroup) groups.push_back({listed.name.scope, listed.name.stream});
        if (store::bookmark_at(path)) bookmarks.push_back(path);
    }
    const auto note_stream = [&](std::string path) { return restoration.note_stream(std::move(path)); };
    const auto note_bookmark = [&](std::string path) { return restoration.note_bookmark(std::move(path), false); };
    const auto note_workers = [&](stream::ReaderGroupName group) { return restoration.note_workers(std::move(group)); };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(streams), note_stream));
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(bookmarks), note_bookmark));
    co_return co_await for_each_at_once(std::move(groups), note_workers);
}

}  // namespace millrace::controller::backup
