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
#include "controller/users/suspension.h"

namespace millrace::controller::backup {

namespace {

// New numbers of transactions follow the wall clock, so that they also pass those that an earlier restore of the same
// backup has given out. This leaves 16 million for each second, and lasts until the year 4100.
constexpr int kTransactionsPerSecondBits = 24;
// For a clock that is behind.
constexpr std::uint64_t kLostTransactionsMin = std::uint64_t{1} << 32;

// `next` is the number that the backup would give to the next transaction.
void skip_transactions(records::StreamRecord& record, std::uint64_t next, std::int64_t now_ms) {
    auto& lost = *record.mutable_lost_transactions();
    if (lost.empty() || next > *lost.rbegin()) {
        lost.Add(next);
        lost.Add(next);
    }
    const auto by_clock = static_cast<std::uint64_t>(std::max<std::int64_t>(now_ms, 0) / 1000);
    *lost.rbegin() = std::max(*lost.rbegin() + kLostTransactionsMin, by_clock << kTransactionsPerSecondBits);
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

}  // namespace

Task<Result<void>> note_restore(Runtime runtime, metadata::MetadataStore& metadata, LengthOf length_of) {
    metadata::SettledStore nodes{metadata, runtime.clock};
    MR_CO_TRY_VOID(co_await users::suspend(nodes));
    store::StreamStore streams{metadata, runtime.clock};
    store::TransactionStore transactions{streams};
    Tree tree;
    MR_CO_TRY_VOID(co_await read_tree(nodes, std::string{store::kScopes}, tree));
    std::vector<std::string> paths;
    for (const auto& [path, node] : tree) {
        if (classify(path).kind == Listed::Kind::kStream) paths.push_back(path);
    }
    const auto note = [&](std::string path) -> Task<Result<void>> {
        const StreamName name = classify(path).name;
        Result<records::StreamRecord> record = store::parsed<records::StreamRecord>(path, tree.at(path).value);
        // The controller refuses a damaged record, and must serve the other streams.
        if (!record) co_return ok();
        const store::HistoryEnd end = co_await restored_tail(name, *record, length_of);
        store::end_history(*record, end, runtime.random.next());
        const auto book = co_await transactions.peek(name);
        if (!book && !book.error().is(ErrorCode::kCorrupt)) co_return book.error();
        skip_transactions(*record, book && *book ? (*book)->next_number() : 0,
                          runtime.clock.wall_now().time_since_epoch().count());
        std::vector<metadata::Operation> change;
        change.emplace_back(metadata::Set{path, store::stored(std::move(*record))});
        // The server must start on a full disk too.
        const Result<metadata::ChangeId> changed = co_await nodes.multi(std::move(change), Purpose::kMakesRoom);
        if (!changed) co_return Error{changed.error()}.while_doing("stream " + name.to_string());
        co_return ok();
    };
    co_return co_await for_each_at_once(std::move(paths), note);
}

}  // namespace millrace::controller::backup
