// SPDX-License-Identifier: Apache-2.0
#include "client/queue/queue_calls.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "client/bridge/home_object.h"
#include "client/control/call_into.h"
#include "client/queue/verdicts.h"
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
constexpr std::chrono::seconds kReturnLimit{2};
constexpr std::chrono::milliseconds kAnnouncedWaitMax = std::chrono::minutes{1};
constexpr std::chrono::milliseconds kFirstShortWait{16};
// Longer times would overflow the clock.
constexpr std::chrono::milliseconds kQueueTimeMax = std::chrono::days{365};

Error malformed_queue_reply() {
    return {ErrorCode::kBadRequest, "the controller's reply about a queue is malformed", Fate::kUnknown};
}

// Sets `is_repeated` if an earlier attempt may have taken effect.
Task<Result<QueueReply>> call_queue(ClientCore& client, const GroupName& group, QueueRequest request,
                                    std::optional<CallTimeouts> timeouts = std::nullopt, bool* is_repeated = nullptr) {
    MR_CO_TRY_VOID(check_user_name("scope", group.scope));
    request.set_scope(group.scope);
    request.set_group(group.group);
    QueueReply reply;
    const Result<Fate> answer =
        co_await call_into(client.controller, proto::kKafkaQueuesMethod,
                           timeouts.value_or(CallTimeouts{client.timeouts.connect, kQueueReplyLimit}), request, reply);
    if (is_repeated != nullptr) *is_repeated = (answer ? *answer : answer.error().fate()) == Fate::kUnknown;
    if (!answer && answer.error().is(ErrorCode::kUnsupported))
        co_return Error{ErrorCode::kNotFound,
                        "the server runs no share groups; upgrade it, and start it with 'millrace node'"};
    if (!answer) co_return answer.error();
    co_return reply;
}

Task<Result<void>> settle_verdicts(ClientCore& client, const GroupName& group, Verdicts& verdicts,
                                   std::chrono::nanoseconds timeout) {
    Clock& clock = client.runtime.clock;
    const MonotonicTime until = clock.now() + timeout;
    for (bool is_first = true;; is_first = false) {
        QueueRequest request;
        request.set_action(QueueRequest::SETTLE);
        verdicts.add_to(request);
        const auto reply =
            co_await call_queue(client, group, std::move(request), CallTimeouts{until - clock.now(), {}});
        // An error would hide the outcomes that are known.
        if (!reply) co_return is_first ? reply.error() : ok();
        if (!verdicts.note(*reply)) co_return malformed_queue_reply();
        if (verdicts.has_untried()) continue;
        if (!verdicts.has_unknown() || clock.now() + 2 * kSettlePause >= until) co_return ok();
        co_await sleep_for(clock, kSettlePause);
    }
}

Task<Result<void>> complete_frame(ClientCore& client, const GroupName& group, QueueReply::Record& record) {
    while (record.frame().size() < record.size()) {
        QueueRequest request;
        request.set_action(QueueRequest::REST);
        request.add_items()->set_receipt(record.receipt());
        request.set_from(record.frame().size());
        MR_CO_TRY(const QueueReply piece, co_await call_queue(client, group, std::move(request)));
        if (piece.records_size() != 1 || piece.records(0).frame().empty()) {
            co_return Error{ErrorCode::kUnavailable, "a large record did not arrive whole, and stays in the queue"};
        }
        record.mutable_frame()->append(piece.records(0).frame());
    }
    co_return ok();
}

bool has_whole_frames(const QueueReply::Record& run) {
    ByteView rest = as_bytes(run.frame());
    for (std::uint64_t count = 0; count <= run.following(); ++count) {
        const auto head = wire::parse_record_head(rest);
        if (!head || head->size + head->value_bytes.value_or(0) > rest.size()) return false;
        rest = rest.subspan(head->size + head->value_bytes.value_or(0));
    }
    return rest.empty();
}

// One attempt, which does not wait. `request` names the worker.
Task<Result<QueueReply>> lock_records(ClientCore& client, const GroupName& group, const QueueTake& take,
                                      QueueRequest request) {
    request.set_action(QueueRequest::TAKE);
    request.set_limit(static_cast<std::uint32_t>(take.limit));
    request.set_takes_runs(take.takes_runs);
    const std::uint64_t holder = client.runtime.random.between(1, UINT64_MAX);
    request.set_holder(holder);
    Verdicts verdicts{take.settlements};
    verdicts.add_to(request);
    bool is_repeated = false;
    Result<QueueReply> taken = co_await call_queue(client, group, std::move(request), std::nullopt, &is_repeated);
    if (is_repeated) {
        // A lost reply may have had records, and only their holder is known.
        QueueRequest abandon;
        abandon.set_action(QueueRequest::ABANDON);
        abandon.set_holder(holder);
        (void)co_await call_queue(client, group, std::move(abandon), CallTimeouts{kReturnLimit, {}});
        if (taken && !taken->records().empty()) taken->set_ready(1);
        if (taken) taken->clear_records();
    }
    if (!taken) co_return taken;
    for (QueueReply::Record& one : *taken->mutable_records()) {
        Result<void> whole = ok();
        if (one.frame().size() < one.size()) whole = co_await complete_frame(client, group, one);
        if (whole && has_whole_frames(one)) continue;
        co_await return_to_group(client, group, *taken);
        co_return whole ? malformed_queue_reply() : whole.error();
    }
    // The reply lacks outcomes if the owner did not answer. The new locks run while those verdicts are sent again.
    (void)verdicts.note(*taken);
    if (verdicts.has_unknown()) {
        const std::chrono::milliseconds time{taken->lock_ms() / 4};
        (void)co_await settle_verdicts(client, group, verdicts, taken->records().empty() ? kQueueReplyLimit : time);
    }
    taken->mutable_outcomes()->Resize(static_cast<int>(take.settlements.size()), 0);
    std::ranges::transform(verdicts.outcomes(), taken->mutable_outcomes()->begin(),
                           [](Queue::Outcome outcome) { return static_cast<int>(outcome); });
    co_return taken;
}

// The payloads share the reply.
Queue::Round to_round(QueueReply whole) {
    const auto reply = std::make_shared<QueueReply>(std::move(whole));
    Queue::Round round;
    round.outcomes.resize(static_cast<std::size_t>(reply->outcomes_size()));
    std::ranges::transform(reply->outcomes(), round.outcomes.begin(),
                           [](int outcome) { return static_cast<Queue::Outcome>(outcome); });
    std::size_t count = 0;
    for (const QueueReply::Record& run : reply->records()) count += run.following() + 1;
    round.records.reserve(count);
    for (QueueReply::Record& run : *reply->mutable_records()) {
        const Bytes frames{reply, as_bytes(run.frame())};
        std::int64_t offset = run.offset();
        for (std::size_t at = 0; at < frames.size(); advance_receipt(*run.mutable_receipt())) {
            QueueRecord& record = round.records.emplace_back();
            at += take_frame(frames, at, record.event);
            record.topic = run.topic();
            record.partition = run.partition();
            record.offset = offset++;
            record.deliveries = run.deliveries();
            record.lock = std::chrono::milliseconds{reply->lock_ms()};
            record.receipt = run.receipt();
            record.delivery_limit = reply->delivery_limit();
        }
    }
    return round;
}

class QueueFace final : public Queue, public KeptAfterFork<QueueFace> {
public:
    QueueFace(ClientCore& client, GroupName group, std::uint64_t worker)
        : client_{client}, group_{std::move(group)}, worker_{worker} {}
    ~QueueFace() override { end_awaits(); }

    Result<std::vector<QueueRecord>> take(int limit, std::chrono::milliseconds wait) override {
        MR_TRY(Round round, settle_and_take({}, limit, wait));
        return std::move(round.records);
    }

    Result<std::vector<Outcome>> settle(const std::vector<Settlement>& settlements,
                                        std::chrono::milliseconds timeout) override {
        return block_on<std::vector<Outcome>>(client_.home, [&] {
            return settle_in_group(client_, group_, settlements, std::clamp(timeout, {}, kQueueTimeMax));
        });
    }

    Result<Round> settle_and_take(const std::vector<Settlement>& settlements, int limit,
                                  std::chrono::milliseconds wait) override {
        const auto ask = [&] { return take_from_group(client_, group_, plan(limit, wait, settlements)); };
        MR_TRY(QueueReply reply, block_on<QueueReply>(client_.home, ask));
        return to_round(std::move(reply));
    }

    void take_while(int limit, std::chrono::milliseconds wait, std::function<bool(bool locks)> goes_on,
                    Completion<std::vector<QueueRecord>> done) override {
        auto ask = [&client = client_, group = group_,
                    take = plan(limit, wait, {}, std::move(goes_on))]() -> Task<Result<std::vector<QueueRecord>>> {
            MR_CO_TRY(QueueReply reply, co_await take_from_group(client, group, take));
            co_return to_round(std::move(reply)).records;
        };
        start_at_home<std::vector<QueueRecord>>(client_, std::move(ask), std::move(done));
    }

    void settle_async(std::vector<Settlement> settlements, std::chrono::milliseconds timeout,
                      Completion<std::vector<Outcome>> done) override {
        auto ask = [&client = client_, group = group_, settlements = std::move(settlements), timeout] {
            return settle_in_group(client, group, settlements, std::clamp(timeout, {}, kQueueTimeMax));
        };
        start_at_home<std::vector<Outcome>>(client_, std::move(ask), std::move(done));
    }

    void interrupt() override { ++interrupts_->sent; }

private:
    struct Interrupts {
        std::atomic<std::uint64_t> sent = 0;
        std::atomic<std::uint64_t> noticed = 0;
    };

    QueueTake plan(int limit, std::chrono::milliseconds wait, std::span<const Settlement> settlements,
                   std::function<bool(bool locks)> is_wanted = {}) const {
        const bool may_leave = is_wanted != nullptr;
        const auto goes_on = [&gate = client_.gate, interrupts = interrupts_, is_wanted = std::move(is_wanted),
                              before = interrupts_->noticed.load()](bool takes) -> Task<Result<bool>> {
            if (is_wanted && !is_wanted(takes)) co_return false;
            if (takes) co_return true;
            const std::uint64_t count = interrupts->sent;
            if (count != before) interrupts->noticed = count;
            co_return count == before && !gate.closed();
        };
        return {limit, std::clamp(wait, {}, kQueueTimeMax), settlements, goes_on, true, worker_, may_leave};
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const GroupName group_;
    const std::uint64_t worker_;
    const std::shared_ptr<Interrupts> interrupts_ = std::make_shared<Interrupts>();
};

}  // namespace

// The wait is a call of its own, so that a worker which dies meanwhile locks nothing.
Task<Result<QueueReply>> take_from_group(ClientCore& client, GroupName group, QueueTake take) {
    Clock& clock = client.runtime.clock;
    const MonotonicTime until = clock.now() + take.wait;
    std::chrono::milliseconds longest = take.may_leave ? kFirstShortWait : kAnnouncedWaitMax;
    QueueReply taken;
    for (bool takes = true; takes || clock.now() < until;) {
        if (take.before) {
            MR_CO_TRY(const bool goes_on, co_await take.before(takes));
            if (!goes_on) co_return taken;
        }
        const auto left = std::clamp(std::chrono::ceil<std::chrono::milliseconds>(until - clock.now()), {}, longest);
        QueueRequest request;
        request.set_worker(take.worker);
        request.set_wait_ms(static_cast<std::uint32_t>(left.count()));
        if (takes) {
            MR_CO_TRY(QueueReply next, co_await lock_records(client, group, take, std::move(request)));
            take.settlements = {};
            if (!taken.outcomes().empty()) next.mutable_outcomes()->Swap(taken.mutable_outcomes());
            taken = std::move(next);
            if (!taken.records().empty()) co_return taken;
            takes = taken.ready() > 0;
            continue;
        }
        MR_CO_TRY(const QueueReply waited, co_await call_queue(client, group, std::move(request)));
        longest = std::min(4 * longest, kAnnouncedWaitMax);
        // The server has no room for another waiting call, so this one polls.
        if (!waited.trouble().empty()) co_await sleep_for(clock, std::min(left, proto::kQueueWaitMax));
        takes = waited.ready() > 0 || !waited.trouble().empty() || !taken.trouble().empty();
    }
    // An error would hide the outcomes.
    if (!taken.trouble().empty() && taken.outcomes().empty()) co_return Error{ErrorCode::kUnavailable, taken.trouble()};
    co_return taken;
}

Task<void> return_to_group(ClientCore& client, GroupName group, const QueueReply& taken) {
    std::vector<Queue::Settlement> returns;
    for (const QueueReply::Record& run : taken.records()) {
        std::string receipt = run.receipt();
        for (std::uint32_t step = 0; step <= std::min<std::uint32_t>(run.following(), proto::kQueueRecordsMax);
             ++step) {
            returns.push_back({receipt, Queue::Verdict::kReturn});
            advance_receipt(receipt);
        }
    }
    (void)co_await settle_in_group(client, std::move(group), returns, kReturnLimit);
}

Task<Result<std::vector<Queue::Outcome>>> settle_in_group(ClientCore& client, GroupName group,
                                                          std::span<const Queue::Settlement> settlements,
                                                          std::chrono::nanoseconds timeout) {
    Verdicts verdicts{settlements};
    MR_CO_TRY_VOID(co_await settle_verdicts(client, group, verdicts, timeout));
    co_return verdicts.outcomes();
}

std::unique_ptr<Queue> make_queue(ClientCore& client, GroupName group, std::uint64_t worker) {
    return std::make_unique<QueueFace>(client, std::move(group), worker);
}

Result<std::unique_ptr<Queue>> open_queue(ClientCore& client, const GroupName& group) {
    const auto begin = [&]() -> Task<Result<std::uint64_t>> {
        MR_CO_TRY_VOID(co_await call_queue(client, group, {}));
        co_return client.runtime.random.between(1, UINT64_MAX);
    };
    MR_TRY(const std::uint64_t worker, block_on<std::uint64_t>(client.home, begin));
    return make_queue(client, group, worker);
}

}  // namespace millrace::client
