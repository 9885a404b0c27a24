// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/transaction_load.h"

#include "common/base/crc32c.h"
#include "common/model/routing_hash.h"
#include "controller/transactions/id.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::testing {

Task<Result<std::map<TransactionId, bool>>> completed_transactions(client::ClientCore& client, StreamName stream) {
    namespace pb = io::pravega::controller::stream::api::grpc::v1;
    pb::ListCompletedTxnRequest request;
    request.mutable_streaminfo()->set_scope(stream.scope);
    request.mutable_streaminfo()->set_stream(stream.stream);
    MR_CO_TRY(const auto answer,
              co_await client.controller.controllers().call(proto::controller_method("listCompletedTransactions"),
                                                            request.SerializeAsString(), client.controller.normally()));
    pb::ListCompletedTxnResponse reply;
    MR_CHECK(reply.ParseFromString(answer.body));
    std::map<TransactionId, bool> completed;
    for (const pb::TxnResponse& one : reply.response())
        completed[{one.txnid().highbits(), one.txnid().lowbits()}] = one.status() == pb::TxnResponse::COMMITTED;
    co_return completed;
}

Task<Result<std::vector<std::string>>> transaction_segments(client::ClientCore& client, StreamName stream,
                                                            TransactionId id) {
    client::TransactionCalls calls{client.controller, stream};
    MR_CO_TRY(const std::vector<client::SegmentRange> parents, co_await calls.parents(id));
    const controller::transactions::Id bits{static_cast<std::uint64_t>(id.high), static_cast<std::uint64_t>(id.low)};
    std::vector<std::string> names;
    for (const client::SegmentRange& parent : parents) names.push_back(segment_of(stream, parent.id, bits));
    co_return names;
}

Task<Result<void>> TransactionLoad::write(std::string writer, std::chrono::milliseconds pause_max, const bool& stop) {
    constexpr int kTransactionsMax = 25;
    const auto core = std::make_shared<client::TransactionalWriterCore>(
        client_, stream_, TransactionOptions{.lease = std::chrono::seconds{10}, .writer_name = writer});
    const std::size_t open_max = random_.between(1, 5);
    std::vector<Open> open;
    Result<void> result = ok();
    for (int i = 0; i < kTransactionsMax && result && !stop; ++i) {
        const Result<Open> begun = co_await core->begin();
        if (!begun) {
            if (!begun.error().is(ErrorCode::kUnavailable)) result = begun.error();
            continue;
        }
        open.push_back(*begun);
        // Expect the transaction to abort, unless end() commits it.
        ends_[open.back()->id()] = {stream_.to_string(), open.back()->id().to_string(), history::Outcome::kFailed};
        if (open.size() < open_max) continue;
        std::swap(open[random_.between(0, open.size())], open.back());
        fill(*open.back(), writer);
        if (random_.one_in(2))
            co_await sleep_for(client_.runtime.clock,
                               std::chrono::floor<std::chrono::milliseconds>(pause_max * random_.unit()));
        result = co_await end(open.back());
        co_await open.back()->close();
        open.pop_back();
    }
    for (const Open& transaction : open) co_await transaction->close();
    co_return result;
}

void TransactionLoad::fill(client::TransactionCore& transaction, const std::string& writer) {
    for (std::uint64_t left = random_.between(0, 12); left > 0; --left) {
        history::Write write;
        write.stream = stream_.to_string();
        write.writer = writer;
        write.key = "k" + std::to_string(random_.between(0, 8));
        write.sequence = ++sequence_;
        write.transaction = transaction.id().to_string();
        const std::string payload = writer + " " + write.key + " " + std::to_string(write.sequence) + " " +
                                    std::string(random_.between(0, random_.one_in(20) ? 50'000 : 200), 't');
        write.length = static_cast<std::uint32_t>(payload.size());
        write.hash = crc32c(as_bytes(payload));
        write.begin = time();
        // Count the write as acknowledged, because a commit covers every event that the transaction accepted.
        write.outcome = history::Outcome::kAcked;
        if (transaction.events()->write(routing_position(write.key), payload, {})) history_.add(write);
    }
}

Task<Result<void>> TransactionLoad::end(Open transaction) {
    if (random_.one_in(4)) {
        if (random_.one_in(2)) (void)co_await transaction->flush();
        if (random_.one_in(2)) (void)co_await transaction->abort();
        co_return ok();
    }
    history::Transaction& record = ends_.at(transaction->id());
    record.commit_begin = time();
    const std::optional<std::int64_t> event_time = random_.one_in(3) ? std::optional{time()} : std::nullopt;
    Result<void> committed;
    do {
        committed = co_await transaction->commit(event_time);
    } while (!committed && committed.error().is(ErrorCode::kUnavailable) && committed.error().fate() == Fate::kUnknown);
    if (committed) record.outcome = history::Outcome::kAcked;
    // Faults can outlast a lease.
    if (!committed && committed.error().fate() == Fate::kUnknown) co_return committed;
    co_return ok();
}

Task<Result<std::vector<std::string>>> TransactionLoad::audit() {
    client::TransactionCalls calls{client_.controller, stream_};
    for (auto [id, record] : ends_) {
        history_.add(record);
        MR_CO_TRY(const TransactionStatus status, co_await calls.status(id));
        if (status != TransactionStatus::kCommitted && status != TransactionStatus::kAborted)
            co_return Error{ErrorCode::kInternal, "transaction " + id.to_string() + " has outlived the seal"};
        record.outcome = status == TransactionStatus::kCommitted ? history::Outcome::kAcked : history::Outcome::kFailed;
        history_.add(record);
    }
    // This list also includes transactions whose creation was never reported to a writer.
    MR_CO_TRY(const auto completed, co_await completed_transactions(client_, stream_));
    std::vector<std::string> names;
    for (const auto& [id, committed] : completed) {
        MR_CO_TRY(const std::vector<std::string> some, co_await transaction_segments(client_, stream_, id));
        names.insert(names.end(), some.begin(), some.end());
    }
    co_return names;
}

}  // namespace millrace::testing
