// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/calls.h"

#include <limits>

#include "common/base/transient.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/transaction_calls.pb.h"

namespace millrace::controller::transactions {

namespace {

namespace pb = service::pb;

Id from_message(const pb::TxnId& id) {
    return {static_cast<std::uint64_t>(id.highbits()), static_cast<std::uint64_t>(id.lowbits())};
}

pb::TxnId to_message(Id id) {
    pb::TxnId message;
    message.set_highbits(static_cast<std::int64_t>(id.high));
    message.set_lowbits(static_cast<std::int64_t>(id.low));
    return message;
}

bool commits(State state) { return state == State::kCommitting || state == State::kCommitted; }
bool aborts(State state) { return state == State::kAborting || state == State::kAborted; }

pb::TxnStatus accepted_if(bool accepted) {
    pb::TxnStatus reply;
    reply.set_status(accepted ? pb::TxnStatus::SUCCESS : pb::TxnStatus::FAILURE);
    return reply;
}

constexpr std::size_t kBatchedTransactionsMax = 64;
constexpr int kAskedSegmentsMax = 1024;

Error bad_count(std::string_view what, std::size_t count) {
    return {ErrorCode::kInvalidArgument, "one call can " + std::string{what} + " 1 to " +
                                             std::to_string(kBatchedTransactionsMax) + " transactions, not " +
                                             std::to_string(count)};
}

// A CreateTxnResponse whose parents were serialized for an earlier call. Protobuf merges the two parts.
struct CreateReply {
    std::string SerializeAsString() const {  // NOLINT(readability-identifier-naming)
        return head.SerializeAsString() + parents->encoded;
    }

    pb::CreateTxnResponse head;
    SharedParents parents;
};

template <class Request>
Result<StreamName> stream_of(const Request& request) {
    if constexpr (requires { request.streaminfo(); })
        return service::to_name(request.streaminfo());
    else
        return service::to_name(service::to_info({request.scope(), request.stream()}));
}

// One call, on the controller that handles it.
struct Call {
    StreamName name;
    std::shared_ptr<Coordinator> coordinator;
    std::chrono::milliseconds lease_max;

    Error bad_lease(std::int64_t lease, std::int64_t least) const {
        return {ErrorCode::kInvalidArgument,
                "a transaction's lease must be from " + std::to_string(least) + " to " +
                    std::to_string(lease_max.count()) + " ms, not " + std::to_string(lease) +
                    ". The server's setting transaction-lease-max-seconds sets the upper limit"};
    }

    Task<Result<Created>> begin(std::int64_t lease_ms, std::size_t count, std::uint64_t tag = 0) const {
        const std::chrono::milliseconds lease{lease_ms};
        if (lease < kLeaseMin || lease > lease_max) co_return bad_lease(lease.count(), kLeaseMin.count());
        Result<Created> created = co_await coordinator->create(lease, count, tag);
        if (created) co_return created;
        co_return std::move(created).error().while_doing("beginning a transaction on '" + name.to_string() + "'");
    }

    Task<Result<CreateReply>> create(pb::CreateTxnRequest request) const {
        MR_CO_TRY(const Created created, co_await begin(request.lease(), 1));
        if (created.parents->encoded.empty()) {
            pb::CreateTxnResponse part;
            for (const stream::Segment& parent : created.parents->segments)
                *part.add_activesegments() = service::to_range(name, parent);
            created.parents->encoded = part.SerializeAsString();
        }
        CreateReply reply{{}, created.parents};
        *reply.head.mutable_txnid() = to_message(created.ids.front());
        co_return reply;
    }

    Task<Result<records::BeginTransactionsReply>> begin_all(records::BeginTransactionsRequest request) const {
        if (request.count() < 1 || request.count() > kBatchedTransactionsMax)
            co_return bad_count("begin", request.count());
        MR_CO_TRY(const Created created, co_await begin(request.lease_ms(), request.count(), request.tag()));
        records::BeginTransactionsReply reply;
        reply.set_high(created.ids.front().high);
        for (const Id id : created.ids) reply.add_low(id.low);
        if (request.has_known() && request.known() == reply.high()) co_return reply;
        for (const stream::Segment& segment : created.parents->segments) {
            records::BeginTransactionsReply::Parent& parent = *reply.add_parents();
            parent.set_segment(segment.id.value);
            parent.set_low(segment.range.low);
            parent.set_high(segment.range.high);
        }
        co_return reply;
    }

    Task<Result<records::Verdicts>> commit_all(records::CommitTransactionsRequest request) const {
        if (request.high_size() != request.low_size())
            co_return Error{ErrorCode::kInvalidArgument, "each transaction's id needs a high and a low half"};
        std::vector<Id> ids;
        for (int i = 0; i < request.high_size(); ++i) ids.push_back({request.high(i), request.low(i)});
        if (ids.empty() || ids.size() > kBatchedTransactionsMax) co_return bad_count("commit", ids.size());
        MR_CO_TRY_VOID(co_await coordinator->find_whole(ids, {request.sizes().begin(), request.sizes().end()}));
        MR_CO_TRY(const std::vector<State> states, co_await coordinator->commit(std::move(ids)));
        records::Verdicts reply;
        for (const State state : states) reply.add_accepted(commits(state));
        co_return reply;
    }

    Task<Result<records::ListTransactionsReply>> list_tagged(records::ListTransactionsRequest request) const {
        if (request.tag() == 0) co_return Error{ErrorCode::kInvalidArgument, "listTransactions needs a tag"};
        std::optional<Id> after;
        if (request.has_after_high()) after = Id{request.after_high(), request.after_low()};
        std::vector<Id> ids;
        const Coordinator::Change read = [&](Book& book) { ids = book.tagged(request.tag(), after); };
        MR_CO_TRY_VOID(co_await coordinator->apply(read));
        records::ListTransactionsReply reply;
        for (const Id id : ids) {
            reply.add_high(id.high);
            reply.add_low(id.low);
        }
        co_return reply;
    }

    Task<Result<records::Verdicts>> allow(records::AllowSegmentsRequest request) const {
        if (request.segments_size() > kAskedSegmentsMax) {
            co_return Error{ErrorCode::kInvalidArgument,
                            "one call can name " + std::to_string(kAskedSegmentsMax) + " segments at most"};
        }
        std::vector<std::string> names{request.segments().begin(), request.segments().end()};
        MR_CO_TRY(const std::vector<bool> allowed, co_await coordinator->allow_segments(std::move(names)));
        records::Verdicts reply;
        for (const bool one : allowed) reply.add_accepted(one);
        co_return reply;
    }

    Task<Result<pb::PingTxnStatus>> ping(pb::PingTxnRequest request) const {
        const std::chrono::milliseconds lease{request.lease()};
        if (lease.count() < 1) co_return bad_lease(lease.count(), 1);
        pb::PingTxnStatus reply;
        reply.set_status(pb::PingTxnStatus::LEASE_TOO_LARGE);
        if (lease > lease_max) co_return reply;
        const Id id = from_message(request.txnid());
        const Coordinator::Change change = [&](Book& book) { book.ping(id, lease); };
        MR_CO_TRY(const State state, co_await coordinator->state_after(id, change));
        reply.set_status(state == State::kOpen ? pb::PingTxnStatus::OK : pb::PingTxnStatus::UNKNOWN);
        if (commits(state)) reply.set_status(pb::PingTxnStatus::COMMITTED);
        if (aborts(state)) reply.set_status(pb::PingTxnStatus::ABORTED);
        co_return reply;
    }

    Task<Result<pb::TxnStatus>> commit(pb::TxnRequest request) const {
        if (request.timestamp() == std::numeric_limits<std::int64_t>::min()) request.clear_writerid();
        if (request.writerid().size() > kWriterIdBytesMax) {
            co_return Error{ErrorCode::kInvalidArgument, "the writer's id has " +
                                                             std::to_string(request.writerid().size()) +
                                                             " bytes; at most " + std::to_string(kWriterIdBytesMax)};
        }
        const Id id = from_message(request.txnid());
        if (request.has_size()) MR_CO_TRY_VOID(co_await coordinator->find_whole({id}, {request.size()}));
        const Coordinator::Change change = [&](Book& book) {
            book.commit(id, request.writerid(), request.timestamp());
        };
        MR_CO_TRY(const State state, co_await coordinator->state_after(id, change));
        if (state == State::kOpen)
            co_return Error{ErrorCode::kUnavailable,
                            "too many commits of '" + name.to_string() + "' are waiting. Try again"};
        co_return accepted_if(commits(state));
    }

    Task<Result<pb::TxnStatus>> abort(pb::TxnRequest request) const {
        const Id id = from_message(request.txnid());
        const Coordinator::Change change = [id](Book& book) { book.abort(id); };
        MR_CO_TRY(const State state, co_await coordinator->state_after(id, change));
        co_return accepted_if(aborts(state));
    }

    Task<Result<pb::TxnState>> check(pb::TxnRequest request) const {
        MR_CO_TRY(const State state, co_await coordinator->state_after(from_message(request.txnid()), {}));
        pb::TxnState reply;
        reply.set_state(static_cast<pb::TxnState::State>(state));
        co_return reply;
    }

    Task<Result<pb::ListCompletedTxnResponse>> list(pb::ListCompletedTxnRequest) const {
        pb::ListCompletedTxnResponse reply;
        const Coordinator::Change read = [&reply](Book& book) {
            const records::TransactionsRecord& record = book.state().record;
            reply.Clear();
            for (int i = record.recent_size() - 1; i >= 0; --i) {
                pb::TxnResponse& one = *reply.add_response();
                *one.mutable_txnid() =
                    to_message(Id::of(record.stream(), record.recent_epochs(i), record.recent(i) / 2));
                one.set_status(record.recent(i) % 2 == 0 ? pb::TxnResponse::COMMITTED : pb::TxnResponse::ABORTED);
            }
        };
        MR_CO_TRY_VOID(co_await coordinator->apply(read));
        co_return reply;
    }
};

template <class Request, class Declared, class Reply>
Task<Result<std::string>> handle(Transactions& transactions, std::chrono::milliseconds lease_max,
                                 const proto::Call<Request, Declared>& row,
                                 Task<Result<Reply>> (Call::*method)(Request) const, rpc::Request request) {
    static_assert(
        std::is_same_v<Reply,
                       std::conditional_t<std::is_same_v<Declared, pb::CreateTxnResponse>, CreateReply, Declared>>);
    MR_CO_TRY(Request message, proto::parse_request(row, request));
    MR_CO_TRY(const StreamName name, stream_of(message));
    if (auto forwarded = co_await transactions.router().forward(name, std::move(request)))
        co_return std::move(*forwarded);
    const Call call{name, transactions.of(name), lease_max};
    const Result<Reply> reply = co_await (call.*method)(std::move(message));
    if (reply) co_return reply->SerializeAsString();
    // Clients retry a call that lost too many races.
    const Error& error = reply.error();
    if (error.is(ErrorCode::kVersionMismatch)) co_return Error{ErrorCode::kUnavailable, error.detail()};
    co_return proto::for_caller(error);
}

}  // namespace

std::map<std::string, rpc::Handler> handlers(Transactions& transactions, std::chrono::milliseconds lease_max) {
    std::map<std::string, rpc::Handler> all;
    const auto add = [&](const auto& row, auto method) {
        all.emplace(row.path(), [&transactions, lease_max, &row, method](rpc::Request request) {
            return handle(transactions, lease_max, row, method, std::move(request));
        });
    };
    add(proto::kCreateTransactionMethod, &Call::create);
    add(proto::kPingTransactionMethod, &Call::ping);
    add(proto::kCommitTransactionMethod, &Call::commit);
    add(proto::kAbortTransactionMethod, &Call::abort);
    add(proto::kCheckTransactionStateMethod, &Call::check);
    add(proto::kListCompletedTransactionsMethod, &Call::list);
    add(proto::kBeginTransactionsMethod, &Call::begin_all);
    add(proto::kCommitTransactionsMethod, &Call::commit_all);
    add(proto::kListTransactionsMethod, &Call::list_tagged);
    add(proto::kAllowSegmentsMethod, &Call::allow);
    // The request is "scope/stream".
    all.emplace(proto::kRefreshTransactionsMethod.path(),
                [&transactions](rpc::Request request) -> Task<Result<std::string>> {
                    MR_CO_TRY(const StreamName name, StreamName::parse(request.body));
                    transactions.of(name)->refresh();
                    co_return std::string{};
                });
    return all;
}

Task<std::optional<Result<std::vector<bool>>>> ask_holder(Router& router, StreamName name,
                                                          std::vector<std::string> segments) {
    records::AllowSegmentsRequest request;
    request.set_scope(name.scope);
    request.set_stream(name.stream);
    for (std::string& segment : segments) request.add_segments(std::move(segment));
    const auto reply =
        co_await router.forward(name, {std::string{proto::kAllowSegmentsMethod}, request.SerializeAsString(), {}, {}});
    if (!reply) co_return std::nullopt;
    using Allowed = Result<std::vector<bool>>;
    if (!*reply) co_return Allowed{reply->error()};
    records::Verdicts verdicts;
    if (!verdicts.ParseFromString(**reply) || verdicts.accepted_size() != request.segments_size())
        co_return Allowed{Error{ErrorCode::kBadRequest, "the reply to allowSegments is malformed"}};
    co_return Allowed{std::vector<bool>{verdicts.accepted().begin(), verdicts.accepted().end()}};
}

NoteTime note_time_with(service::Service& service) {
    return [&service](StreamName name, std::string writer, std::int64_t time, Position position) -> Task<Result<void>> {
        pb::TimestampFromWriter note;
        note.set_writer(std::move(writer));
        note.set_timestamp(time);
        *note.mutable_position()->mutable_streaminfo() = service::to_info(name);
        for (const auto& [segment, offset] : position)
            (*note.mutable_position()->mutable_cut())[segment.value] = offset;
        const Result<pb::TimestampResponse> noted = co_await service.note_timestamp(std::move(note));
        // A refused time must not hold up the stream's commits. Only transient errors are worth a retry.
        if (!noted && is_transient(noted.error())) co_return noted.error();
        co_return ok();
    };
}

}  // namespace millrace::controller::transactions
