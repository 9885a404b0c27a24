// SPDX-License-Identifier: Apache-2.0
#include "controller/store/transaction_store.h"

#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/runtime/mutant.h"
#include "controller/store/paths.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using records::TransactionsRecord;

// Three writes for each transaction repeat these outcomes, at a byte each. The main node has 0.5 to 3 KB. This number
// keeps the sum of both costs near its minimum.
constexpr int kActiveOutcomesMax = 32;

std::string aborted_page_path(const StreamName& name, std::uint64_t page) {
    return transactions_path(name).node + "/" + std::to_string(page);
}

BucketedPath active_path(const StreamName& name, std::uint64_t nonce) {
    const std::string digits = hex_digits(active_node_of(name, nonce), 16);
    const std::string bucket = std::string{kActiveTransactions} + "/" + digits.substr(0, 2);
    return {bucket, bucket + "/" + digits.substr(2)};
}

// The path of the node whose version guards the whole record.
std::string guarding_path(const StreamName& name, const StoredTransactions& state) {
    return state.split ? active_path(name, state.record.stream()).node : transactions_path(name).node;
}

// Stores the last `count` outcomes of `record` in `node`.
void pack_outcomes(const TransactionsRecord& record, int count, TransactionsRecord& node) {
    std::uint64_t before = 2 * node.next_number();
    std::uint32_t epoch = 0;
    for (int i = record.recent_size() - count; i < record.recent_size(); ++i) {
        const bool other_epoch = std::exchange(epoch, record.recent_epochs(i)) != record.recent_epochs(i);
        const std::uint64_t step = record.recent(i) - std::exchange(before, record.recent(i));
        node.add_outcomes(static_cast<std::int64_t>(2 * step + (other_epoch ? 1 : 0)));
        if (other_epoch) node.add_outcomes(epoch);
    }
}

std::vector<std::pair<std::uint64_t, std::uint32_t>> unpack_outcomes(const TransactionsRecord& node) {
    std::vector<std::pair<std::uint64_t, std::uint32_t>> outcomes;
    std::uint64_t outcome = 2 * node.next_number();
    std::uint32_t epoch = 0;
    for (int i = 0; i < node.outcomes_size(); ++i) {
        outcome += static_cast<std::uint64_t>(node.outcomes(i) >> 1);
        if ((node.outcomes(i) & 1) != 0 && ++i < node.outcomes_size())
            epoch = static_cast<std::uint32_t>(node.outcomes(i));
        outcomes.emplace_back(outcome, epoch);
    }
    return outcomes;
}

void copy_unfinished(const TransactionsRecord& from, TransactionsRecord& to) {
    to.set_next_number(from.next_number());
    *to.mutable_open() = from.open();
    *to.mutable_committing() = from.committing();
    to.set_admitted(from.admitted());
    *to.mutable_aborting() = from.aborting();
}

std::string main_value(const TransactionsRecord& record) {
    TransactionsRecord node = record;
    copy_unfinished({}, node);
    node.clear_recent();
    node.clear_recent_epochs();
    node.set_split(true);
    pack_outcomes(record, record.recent_size(), node);
    return stored(std::move(node));
}

// The shape of the record after a write.
struct Layout {
    bool writes_main = true;
    bool listed = false;
};

Layout layout_of(const StoredTransactions& state) {
    return {.writes_main = !state.split || state.newer_outcomes > kActiveOutcomesMax || !state.new_pages.empty(),
            .listed = unfinished_count(state.record) > 0 || (state.listed && !state.unlist)};
}

std::vector<metadata::Operation> operations_for(const StreamName& name, const StoredTransactions& state,
                                                const Layout& layout) {
    const std::string path = transactions_path(name).node;
    if (!state.changed && state.version) return {metadata::Check{guarding_path(name, state), *state.version}};
    if (!state.changed) return {metadata::Create{path, ""}, metadata::Remove{path}};

    std::vector<metadata::Operation> operations;
    TransactionsRecord node;
    copy_unfinished(state.record, node);
    node.set_unlisted(!layout.listed);
    if (!layout.writes_main) pack_outcomes(state.record, state.newer_outcomes, node);
    std::string active = active_path(name, state.record.stream()).node;
    if (state.split) {
        operations.emplace_back(metadata::Set{std::move(active), stored(std::move(node)), *state.version});
    } else {
        operations.emplace_back(metadata::Create{std::move(active), stored(std::move(node))});
    }
    if (layout.writes_main) {
        std::string value = main_value(state.record);
        if (state.version) {
            operations.emplace_back(
                metadata::Set{path, std::move(value), state.split ? metadata::kAnyVersion : *state.version});
        } else {
            operations.emplace_back(metadata::Create{path, std::move(value)});
        }
    }
    for (const auto& [number, page] : state.new_pages)
        operations.emplace_back(metadata::Create{aborted_page_path(name, number), stored(page)});
    for (const std::uint64_t number : state.dropped_pages)
        operations.emplace_back(metadata::Remove{aborted_page_path(name, number)});
    if (layout.listed && !state.listed) operations.emplace_back(metadata::Create{transacting_path(name).node, ""});
    if (!layout.listed && state.listed) operations.emplace_back(metadata::Remove{transacting_path(name).node});
    return operations;
}

void add_recent(TransactionsRecord& record, std::uint64_t outcome, std::uint32_t epoch) {
    if (record.recent_size() >= kRecentMax) {
        record.mutable_recent()->erase(record.recent().begin());
        record.mutable_recent_epochs()->erase(record.recent_epochs().begin());
    }
    record.add_recent(outcome);
    record.add_recent_epochs(epoch);
}

}  // namespace

std::uint64_t active_node_of(const StreamName& name, std::uint64_t nonce) {
    return murmur3_x64_128(as_bytes(name.to_string()), 0) ^ nonce;
}

void add_outcome(StoredTransactions& state, std::uint64_t outcome, std::uint32_t epoch) {
    add_recent(state.record, outcome, epoch);
    ++state.newer_outcomes;
    if (outcome % 2 == 0) return;
    std::uint64_t last = 0;
    for (const std::int64_t step : state.record.aborted_steps()) last += static_cast<std::uint64_t>(step);
    state.record.add_aborted_steps(static_cast<std::int64_t>(outcome / 2 - last));
}

Result<records::TransactionsRecord> parse_transactions(const std::string& path, const std::string& value) {
    MR_TRY(records::TransactionsRecord record, parsed<records::TransactionsRecord>(path, value));
    if (std::cmp_greater(record.admitted(), record.committing_size()) ||
        record.recent_size() != record.recent_epochs_size() ||
        !std::is_sorted(record.open().begin(), record.open().end(),
                        [](const auto& a, const auto& b) { return a.number() < b.number(); })) {
        return Error{ErrorCode::kCorrupt, std::string{"the lists in "} + kRecordAt + path + " contradict each other"};
    }
    return record;
}

Task<Result<void>> TransactionStore::read(StreamName name, StoredTransactions& into) {
    const std::string path = transactions_path(name).node;
    Result<metadata::Node> main = co_await streams_.metadata_.get(path);
    if (!main) co_return main.error().is(ErrorCode::kNotFound) ? ok() : Result<void>{main.error()};
    MR_CO_TRY(TransactionsRecord record, parse_transactions(path, main->value));
    if (!record.split()) {
        into.version = main->stat.version;
        into.listed = unfinished_count(record) > 0;
        into.record = std::move(record);
        co_return ok();
    }
    const std::string active_at = active_path(name, record.stream()).node;
    const Result<metadata::Node> node = co_await streams_.metadata_.get(active_at);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    // The main node must not be older than the active one. If it is newer, the next compare-and-set fails.
    const metadata::ChangeId created = main->stat.created;
    main = co_await streams_.metadata_.get(path);
    if (!main) co_return main.error().is(ErrorCode::kNotFound) ? ok() : Result<void>{main.error()};
    if (main->stat.created != created) co_return ok();  // the stream was deleted meanwhile
    if (!node) co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " lacks its active node " + active_at};
    MR_CO_TRY(const TransactionsRecord active, parse_transactions(active_at, node->value));
    MR_CO_TRY(into.record, parse_transactions(path, main->value));
    for (const auto& [outcome, epoch] : unpack_outcomes(into.record)) add_recent(into.record, outcome, epoch);
    into.record.clear_outcomes();
    if (!MR_MUTANT("transactions.forget_active_outcomes")) {
        for (const auto& [outcome, epoch] : unpack_outcomes(active)) add_outcome(into, outcome, epoch);
    }
    copy_unfinished(active, into.record);
    into.version = node->stat.version;
    into.listed = !active.unlisted();
    into.split = true;
    co_return ok();
}

Task<Result<std::optional<records::TransactionsRecord>>> TransactionStore::peek(StreamName name) {
    StoredTransactions state;
    MR_CO_TRY_VOID(co_await read(name, state));
    if (!state.version) co_return std::nullopt;
    co_return std::optional{std::move(state.record)};
}

Task<Result<std::set<std::uint64_t>>> TransactionStore::pending_commits(StreamName name) {
    // Later reads of the session are at least as fresh as this one.
    MR_CO_TRY_VOID(co_await streams_.metadata_.stat(std::string{kRoot}, metadata::Freshness::kLatest));
    StoredTransactions state;
    MR_CO_TRY_VOID(co_await read(std::move(name), state));
    std::set<std::uint64_t> numbers;
    for (const records::TransactionRecord& one : state.record.committing()) numbers.insert(one.number());
    for (const records::TransactionRecord& one : state.record.open()) {
        if (one.has_binding()) numbers.insert(one.number());
    }
    co_return numbers;
}

Task<Result<StoredTransactions>> TransactionStore::load(StreamName name) {
    MR_CO_TRY(StoredStream stream, co_await streams_.load(name));
    const std::string stream_node = stream_path(name).node;
    StoredTransactions state;
    MR_CO_TRY(state.same_stream, co_await streams_.same_node(name, stream_node, stream.created));
    MR_CO_TRY_VOID(co_await read(name, state));
    MR_CO_TRY(const std::optional<metadata::Stat> now, co_await streams_.metadata_.stat(stream_node));
    if (!now || now->created != stream.created || now->version != stream.version)
        co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' is changing"};

    if (state.version && state.record.stream() != stream.record.nonce()) {
        // The record is left over: an older version without transaction support deleted its stream.
        MR_CO_TRY_VOID(co_await remove(name, std::move(state)));
        co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' was recreated"};
    }
    state.changed = state.version && !state.split;
    state.record.set_version(kRecordVersion);
    state.record.set_stream(stream.record.nonce());
    state.stream = std::make_shared<const StoredStream>(std::move(stream));
    co_return state;
}

Task<Result<bool>> TransactionStore::is_current(StreamName name, SharedStream stream) {
    MR_CO_TRY(const std::optional<metadata::Stat> now,
              co_await streams_.metadata_.stat(stream_path(name).node, metadata::Freshness::kLatest));
    const bool is_same = now && now->created == stream->created && now->version == stream->version;
    co_return is_same;
}

Task<Result<void>> TransactionStore::save(StreamName name, StoredTransactions& state, Purpose purpose, Basis basis) {
    // ZooKeeper logs even a write that only checks versions.
    if (state.split && !state.changed && basis == Basis::kRecentRecord) {
        MR_CO_TRY(const std::optional<metadata::Stat> now,
                  co_await streams_.metadata_.stat(guarding_path(name, state), metadata::Freshness::kLatest));
        if (now && now->version == *state.version) co_return ok();
        co_return Error{ErrorCode::kVersionMismatch, "the transactions of '" + name.to_string() + "' have changed"};
    }
    const Layout layout = layout_of(state);
    std::vector<metadata::Operation> operations = operations_for(name, state, layout);
    // A later stream of this name has another active node, so that node's version also proves the stream's identity.
    if (!state.split) operations.emplace_back(state.same_stream);
    if (!state.split || basis == Basis::kRecordAndStream)
        operations.emplace_back(metadata::Check{stream_path(name).node, state.stream->version});
    const Result<void> saved = co_await streams_.change(std::move(operations), purpose);
    if (!saved) {
        const Error& error = saved.error();
        if (error.fate() == Fate::kUnknown) co_return Error{ErrorCode::kUnavailable, error.detail(), Fate::kUnknown};
        if (error.is(ErrorCode::kNotFound)) {
            std::vector<std::string> buckets{
                std::string{kTransactions},       transactions_path(name).bucket,
                std::string{kTransacting},        transacting_path(name).bucket,
                std::string{kActiveTransactions}, active_path(name, state.record.stream()).bucket};
            MR_CO_TRY_VOID(co_await streams_.ensure(std::move(buckets), purpose));
        } else if (!error.is(ErrorCode::kAlreadyExists)) {
            co_return error;
        }
        co_return Error{ErrorCode::kVersionMismatch, error.detail()};
    }
    if (!std::exchange(state.changed, false)) co_return ok();
    state.version = metadata::Version{state.split ? state.version->number() + 1 : 0};
    state.split = true;
    state.listed = layout.listed;
    state.unlist = false;
    if (layout.writes_main) state.newer_outcomes = 0;
    state.new_pages.clear();
    state.dropped_pages.clear();
    co_return ok();
}

Task<Result<void>> TransactionStore::save_with_intent(StreamName name, StoredTransactions state,
                                                      records::StreamRecord stream) {
    const bool had_intent = state.stream->record.intent_case() != records::StreamRecord::INTENT_NOT_SET;
    MR_CHECK(state.split);
    Layout layout = layout_of(state);
    layout.writes_main = true;  // it has the roll
    co_return co_await streams_.update_with(name, *state.stream, std::move(stream),
                                            had_intent ? StreamStore::Intent::kAsItIs : StreamStore::Intent::kBegins,
                                            operations_for(name, state, layout));
}

Task<Result<void>> TransactionStore::remove(StreamName name, StoredTransactions state) {
    if (!state.version) co_return ok();
    const std::string path = transactions_path(name).node;
    MR_CO_TRY(const std::vector<std::string> pages, co_await streams_.metadata_.children(path));
    std::vector<metadata::Operation> operations{state.same_stream};
    for (const std::string& page : pages) operations.emplace_back(metadata::Remove{path + "/" + page});
    operations.emplace_back(metadata::Remove{guarding_path(name, state), *state.version});
    if (state.split) operations.emplace_back(metadata::Remove{path});
    if (state.listed) operations.emplace_back(metadata::Remove{transacting_path(name).node});
    std::vector<std::string> buckets{transactions_path(name).bucket, transacting_path(name).bucket,
                                     active_path(name, state.record.stream()).bucket};
    co_return co_await streams_.change_and_prune(std::move(operations), std::move(buckets));
}

Task<Result<records::AbortedPageRecord>> TransactionStore::page(StreamName name, std::uint64_t page) {
    const std::string path = aborted_page_path(name, page);
    MR_CO_TRY(const metadata::Node node, co_await streams_.metadata_.get(path));
    co_return parsed<records::AbortedPageRecord>(path, node.value);
}

Task<Result<std::vector<StreamName>>> TransactionStore::streams_with_unfinished() {
    Result<std::vector<StreamName>> names = co_await streams_.listed_streams(std::string{kTransacting});
    // The list does not exist until the first transaction creates it.
    if (!names && names.error().is(ErrorCode::kNotFound)) co_return std::vector<StreamName>{};
    co_return names;
}

}  // namespace millrace::controller::store
