// SPDX-License-Identifier: Apache-2.0
#include "client/queue/queue_calls.h"

#include <algorithm>
#include <utility>

#include "client/reader/run_cutter.h"
#include "common/wire/records.h"
#include "proto/controller/queue_calls.h"

namespace millrace::client {
namespace {

using records::QueueReply;
using records::QueueRequest;

// A node may ask several others in turn.
constexpr std::chrono::seconds kQueueReplyLimit{15};
constexpr std::chrono::milliseconds kSettlePause{50};
// Longer times would overflow the clock.
constexpr std::chrono::milliseconds kQueueTimeMax = std::chrono::days{365};

Error malformed_queue_reply() {
    return {ErrorCode::kBadRequest, "the controller's reply about a queue is malformed", Fate::kUnknown};
}

Task<Result<QueueReply>> call_queue(ClientCore& client, GroupName group, QueueRequest request,
                                    std::optional<CallTimeouts> timeouts = std::nullopt) {
    MR_CO_TRY_VOID(check_user_name("scope", group.scope));
    request.set_scope(group.scope);
    request.set_group(group.group);
    const auto answer = co_await client.controller.controllers().call(
        std::string{proto::kKafkaQueuesMethod}, request.SerializeAsString(),
        timeouts.value_or(CallTimeouts{client.timeouts.connect, kQueueReplyLimit}));
    if (!answer && answer.error().is(ErrorCode::kUnsupported))
        co_return Error{ErrorCode::kNotFound,
                        "the server runs no share groups; upgrade it, and start it with 'millrace node'"};
    if (!answer) co_return answer.error();
    QueueReply reply;
    if (!reply.ParseFromString(answer->body)) co_return malformed_queue_reply();
    co_return reply;
}

Task<Result<void>> complete_frame(ClientCore& client, const GroupName& group, QueueReply::Record& record) {
    while (record.frame().size() < record.size()) {
        QueueRequest request;
        request.set_action(QueueRequest::REST);
        request.add_items()->set_receipt(record.receipt());
        request.set_from(record.frame().size());
        MR_CO_TRY(const QueueReply piece, co_await call_queue(client, group, std::move(request)));
        if (piece.records_size() != 1 || piece.records(0).frame().empty()) {
            co_return Error{ErrorCode::kUnavailable,
                            "a large record did not arrive whole, and comes again when its lock expires"};
        }
        record.mutable_frame()->append(piece.records(0).frame());
    }
    const auto head = wire::parse_record_head(as_bytes(record.frame()));
    if (!head || head->size + head->value_bytes.value_or(0) != record.frame().size()) co_return malformed_queue_reply();
    co_return ok();
}

class QueueFace final : public Queue {
public:
    QueueFace(ClientCore& client, GroupName group) : client_{client}, group_{std::move(group)} {}

    Result<std::vector<QueueRecord>> take(int limit, std::chrono::milliseconds wait) override {
        const auto ask = [&] { return take_from_group(client_, group_, limit, std::clamp(wait, {}, kQueueTimeMax)); };
        MR_TRY(const QueueReply reply, block_on<QueueReply>(client_.home, ask));
        std::vector<QueueRecord> taken;
        for (const QueueReply::Record& one : reply.records()) {
            Event event;
            const ByteView frame = as_bytes(one.frame());
            event.payload = Bytes::copy_of(frame.subspan(fill_from_head(frame, event)));
            taken.push_back({std::move(event), one.topic(), one.partition(), one.offset(), one.deliveries(),
                             std::chrono::milliseconds{reply.lock_ms()}, one.receipt()});
        }
        return taken;
    }

    Result<std::vector<Outcome>> settle(const std::vector<Settlement>& settlements,
                                        std::chrono::milliseconds timeout) override {
        return block_on<std::vector<Outcome>>(client_.home, [&] {
            return settle_in_group(client_, group_, settlements, std::clamp(timeout, {}, kQueueTimeMax));
        });
    }

private:
    ClientCore& client_;
    const GroupName group_;
};

}  // namespace

// The wait is a call of its own, so that a worker which dies meanwhile locks nothing.
Task<Result<QueueReply>> take_from_group(ClientCore& client, GroupName group, int limit, std::chrono::nanoseconds wait,
                                         BeforeQueueCall before) {
    Clock& clock = client.runtime.clock;
    const MonotonicTime until = clock.now() + wait;
    QueueReply taken;
    for (bool takes = true; takes || clock.now() < until;) {
        if (before) MR_CO_TRY_VOID(co_await before(takes));
        QueueRequest request;
        if (std::exchange(takes, false)) {
            request.set_action(QueueRequest::TAKE);
            request.set_limit(static_cast<std::uint32_t>(limit));
            MR_CO_TRY(taken, co_await call_queue(client, group, std::move(request)));
            for (auto& one : *taken.mutable_records()) MR_CO_TRY_VOID(co_await complete_frame(client, group, one));
            if (!taken.records().empty()) co_return taken;
            continue;
        }
        const auto slice =
            std::clamp(std::chrono::ceil<std::chrono::milliseconds>(until - clock.now()), {}, proto::kQueueWaitMax);
        request.set_wait_ms(static_cast<std::uint32_t>(slice.count()));
        MR_CO_TRY(const QueueReply waited, co_await call_queue(client, group, std::move(request)));
        // The server has no room for another waiting call, so this one polls.
        if (!waited.trouble().empty()) co_await sleep_for(clock, slice);
        takes = waited.ready() > 0 || !waited.trouble().empty() || !taken.trouble().empty();
    }
    if (!taken.trouble().empty()) co_return Error{ErrorCode::kUnavailable, taken.trouble()};
    co_return taken;
}

Task<Result<std::vector<Queue::Outcome>>> settle_in_group(ClientCore& client, GroupName group,
                                                          std::vector<Queue::Settlement> settlements,
                                                          std::chrono::nanoseconds timeout) {
    using Outcome = Queue::Outcome;
    Clock& clock = client.runtime.clock;
    const MonotonicTime until = clock.now() + timeout;
    std::vector<Outcome> outcomes(settlements.size(), Outcome::kUnknown);
    for (bool is_first = true;; is_first = false) {
        QueueRequest request;
        request.set_action(QueueRequest::SETTLE);
        for (std::size_t i = 0; i < settlements.size(); ++i) {
            if (outcomes[i] != Outcome::kUnknown) continue;
            QueueRequest::Item& item = *request.add_items();
            item.set_receipt(settlements[i].receipt);
            item.set_verdict(static_cast<std::int32_t>(settlements[i].verdict));
        }
        const auto reply = co_await call_queue(client, group, request, CallTimeouts{until - clock.now(), {}});
        // An error would hide the outcomes that are known.
        if (!reply && !is_first) break;
        if (!reply) co_return reply.error();
        if (reply->outcomes_size() != request.items_size()) co_return malformed_queue_reply();
        for (int next = 0; Outcome & outcome : outcomes) {
            if (outcome == Outcome::kUnknown) outcome = static_cast<Outcome>(reply->outcomes(next++));
            if (outcome > Outcome::kLost) co_return malformed_queue_reply();
        }
        if (std::ranges::count(outcomes, Outcome::kUnknown) == 0 || clock.now() + 2 * kSettlePause >= until) break;
        co_await sleep_for(clock, kSettlePause);
    }
    co_return outcomes;
}

Result<std::unique_ptr<Queue>> open_queue(ClientCore& client, const GroupName& group) {
    MR_TRY_VOID(block_on<QueueReply>(client.home, [&] { return call_queue(client, group, {}); }));
    return std::unique_ptr<Queue>{std::make_unique<QueueFace>(client, group)};
}

}  // namespace millrace::client
