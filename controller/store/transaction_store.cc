// SPDX-License-Identifier: Apache-2.0
#include "controller/store/transaction_store.h"

#include <algorithm>

#include "controller/store/paths.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

std::string aborted_page_path(const StreamName& name, std::uint64_t page) {
    return transactions_path(name).node + "/" + std::to_string(page);
}

std::vector<metadata::Operation> operations_for(const StreamName& name, const StoredTransactions& state) {
    const std::string path = transactions_path(name).node;
    if (!state.changed && state.version) return {metadata::Check{path, *state.version}};
    if (!state.changed) return {metadata::Create{path, ""}, metadata::Remove{path}};

    std::vector<metadata::Operation> operations;
    if (state.version) {
        operations.emplace_back(metadata::Set{path, state.record.SerializeAsString(), *state.version});
    } else {
        operations.emplace_back(metadata::Create{path, state.record.SerializeAsString()});
    }
    for (const auto& [number, page] : state.new_pages)
        operations.emplace_back(metadata::Create{aborted_page_path(name, number), stored(page)});
    for (const std::uint64_t number : state.dropped_pages)
        operations.emplace_back(metadata::Remove{aborted_page_path(name, number)});
    const bool unfinished = unfinished_count(state.record) > 0;
    if (unfinished && !state.listed) operations.emplace_back(metadata::Create{transacting_path(name).node, ""});
    if (!unfinished && state.listed) operations.emplace_back(metadata::Remove{transacting_path(name).node});
    return operations;
}

}  // namespace

Result<records::TransactionsRecord> parse_transactions(const std::string& path, const std::string& value) {
    MR_TRY(records::TransactionsRecord record, parsed<records::TransactionsRecord>(path, value));
    if (std::cmp_greater(record.admitted(), record.committing_size()) ||
        record.recent_size() != record.recent_epochs_size() ||
        !std::is_sorted(record.open().begin(), record.open().end(),
                        [](const auto& a, const auto& b) { return a.number() < b.number(); })) {
        return Error{ErrorCode::kCorrupt, "the lists in the record at " + path + " contradict each other"};
    }
    return record;
}

Task<Result<std::optional<records::TransactionsRecord>>> TransactionStore::peek(StreamName name) {
    const std::string path = transactions_path(name).node;
    const Result<metadata::Node> node = co_await streams_.metadata_.get(path);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return std::nullopt;
    if (!node) co_return node.error();
    MR_CO_TRY(records::TransactionsRecord record, parse_transactions(path, node->value));
    co_return std::optional{std::move(record)};
}

Task<Result<StoredTransactions>> TransactionStore::load(StreamName name) {
    MR_CO_TRY(StoredStream stream, co_await streams_.load(name));
    const std::string stream_node = stream_path(name).node;
    StoredTransactions state;
    MR_CO_TRY(state.same_stream, co_await streams_.same_node(name, stream_node, stream.created));
    const std::string path = transactions_path(name).node;
    const Result<metadata::Node> node = co_await streams_.metadata_.get(path);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    MR_CO_TRY(const std::optional<metadata::Stat> now, co_await streams_.metadata_.stat(stream_node));
    if (!now || now->created != stream.created || now->version != stream.version)
        co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' is changing"};

    if (node) {
        MR_CO_TRY(state.record, parse_transactions(path, node->value));
        state.version = node->stat.version;
        state.listed = unfinished_count(state.record) > 0;
    }
    if (node && state.record.stream() != stream.record.nonce()) {
        // The record is left over: an older version without transaction support deleted its stream.
        MR_CO_TRY_VOID(co_await remove(name, std::move(state)));
        co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' was recreated"};
    }
    state.record.set_version(kRecordVersion);
    state.record.set_stream(stream.record.nonce());
    state.stream = std::make_shared<const StoredStream>(std::move(stream));
    co_return state;
}

Task<Result<void>> TransactionStore::save(StreamName name, StoredTransactions& state, Purpose purpose) {
    std::vector<metadata::Operation> operations = operations_for(name, state);
    operations.emplace_back(state.same_stream);
    operations.emplace_back(metadata::Check{stream_path(name).node, state.stream->version});
    const Result<void> saved = co_await streams_.change(std::move(operations), purpose);
    if (!saved) {
        const Error& error = saved.error();
        if (error.fate() == Fate::kUnknown) co_return Error{ErrorCode::kUnavailable, error.detail(), Fate::kUnknown};
        if (error.is(ErrorCode::kNotFound)) {
            std::vector<std::string> buckets{std::string{kTransactions}, transactions_path(name).bucket,
                                             std::string{kTransacting}, transacting_path(name).bucket};
            MR_CO_TRY_VOID(co_await streams_.ensure(std::move(buckets), purpose));
        } else if (!error.is(ErrorCode::kAlreadyExists)) {
            co_return error;
        }
        co_return Error{ErrorCode::kVersionMismatch, error.detail()};
    }
    if (std::exchange(state.changed, false))
        state.version = metadata::Version{state.version ? state.version->number() + 1 : 0};
    state.listed = unfinished_count(state.record) > 0;
    state.new_pages.clear();
    state.dropped_pages.clear();
    co_return ok();
}

Task<Result<void>> TransactionStore::save_with_intent(StreamName name, StoredTransactions state,
                                                      records::StreamRecord stream) {
    const bool had_intent = state.stream->record.intent_case() != records::StreamRecord::INTENT_NOT_SET;
    co_return co_await streams_.update_with(name, *state.stream, std::move(stream),
                                            had_intent ? StreamStore::Intent::kAsItIs : StreamStore::Intent::kBegins,
                                            operations_for(name, state));
}

Task<Result<void>> TransactionStore::remove(StreamName name, StoredTransactions state) {
    if (!state.version) co_return ok();
    const std::string path = transactions_path(name).node;
    MR_CO_TRY(const std::vector<std::string> pages, co_await streams_.metadata_.children(path));
    std::vector<metadata::Operation> operations{state.same_stream};
    for (const std::string& page : pages) operations.emplace_back(metadata::Remove{path + "/" + page});
    operations.emplace_back(metadata::Remove{path, *state.version});
    if (state.listed) operations.emplace_back(metadata::Remove{transacting_path(name).node});
    co_return co_await streams_.change(std::move(operations), Purpose::kMakesRoom);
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
