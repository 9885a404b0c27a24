// SPDX-License-Identifier: Apache-2.0
#include "client/table/batcher.h"

#include "common/runtime/at_once.h"

namespace millrace::client::table {

namespace {

// The second request travels while the store syncs the first. More would only make each one smaller.
constexpr int kSendersMax = 2;
// A request takes no further call beyond these.
constexpr std::size_t kJoinedBytes = 1024 * 1024;
constexpr std::size_t kJoinedKeys = 4096;
// This many values of any size fit into one reply.
constexpr std::size_t kLargeGetsMax = 8;
// The store may have forgotten an idle writer. With an old ticket, a lost reply would then leave the fate unknown.
constexpr std::chrono::seconds kTicketLife{10};

}  // namespace

void Batcher::start(Kind kind, Batch batch, Done done) {
    Queue& queue = queues_[{batch.partition, kind}];
    queue.kind = kind;
    queue.partition = batch.partition;
    queue.waiting.push_back({std::move(batch), std::move(done), now()});
    add_sender(queue);
}

Task<Result<Batcher::Outcome>> Batcher::run(Kind kind, Batch batch) {
    OneShot<Result<Outcome>> outcome;
    start(kind, std::move(batch), [&outcome](Result<Outcome> result) { outcome.set(std::move(result)); });
    co_return co_await outcome.wait();
}

void Batcher::add_sender(Queue& queue) {
    if (queue.waiting.empty() || queue.has_idle_sender || queue.senders == kSendersMax) return;
    ++queue.senders;
    queue.has_idle_sender = true;
    // The sender runs even if the client is closing, because each call needs its answer.
    spawn(core_->home().executor,
          [self = shared_from_this(), &queue, pass = core_->client().gate.enter()] { return self->send_all(queue); });
}

Task<void> Batcher::send_all(Queue& queue) {
    queue.has_idle_sender = false;
    while (!queue.waiting.empty()) {
        Calls calls = take(queue);
        add_sender(queue);
        auto request = queue.kind == Kind::kGet ? read(queue, calls) : update(queue, calls);
        if (const Result<void> sent = co_await std::move(request); !sent) fail(queue, calls, sent.error());
    }
    --queue.senders;
}

Batcher::Calls Batcher::take(Queue& queue) const {
    const std::size_t most = queue.kind == Kind::kGet ? gets_max_ : wire::ChangeTable::kUpdatesMax;
    Calls calls;
    calls.reserve(std::min(most, queue.waiting.size()));
    for (std::size_t bytes = 0, keys = 0; !queue.waiting.empty() && calls.size() < most; queue.waiting.pop_front()) {
        bytes += queue.waiting.front().batch.bytes;
        keys += queue.waiting.front().batch.entries.size();
        if (!calls.empty() && (bytes > kJoinedBytes || keys > kJoinedKeys)) break;
        calls.push_back(std::move(queue.waiting.front()));
    }
    return calls;
}

void Batcher::fail(Queue& queue, Calls& calls, const Error& error) const {
    for (Call& call : calls) call.done(error);
    // In an outage, each further request would take the whole timeout again.
    while (error.is(ErrorCode::kUnavailable) && !queue.waiting.empty() &&
           now() - queue.waiting.front().since >= core_->options().timeout) {
        Call late = std::move(queue.waiting.front());
        queue.waiting.pop_front();
        late.done(Error{ErrorCode::kUnavailable, core_->subject() + ": the request was not sent within " +
                                                     spell_duration(core_->options().timeout) +
                                                     ", because the store has not answered earlier ones"});
    }
}

Task<Result<void>> Batcher::read(Queue& queue, Calls& calls) {
    std::vector<wire::TableKey> keys;
    keys.reserve(calls.size());
    for (const Call& call : calls) keys.push_back(call.batch.entries.front().key);
    auto found = co_await core_->get_all(queue.partition, std::move(keys));
    if (!found && found.error().is(ErrorCode::kInvalidArgument) && calls.size() > kLargeGetsMax) {
        gets_max_ = kLargeGetsMax;
        for (; !calls.empty(); calls.pop_back()) queue.waiting.push_front(std::move(calls.back()));
        co_return ok();
    }
    if (!found) co_return std::move(found).error();
    for (std::size_t i = 0; i < calls.size(); ++i) calls[i].done(Outcome{.entry = std::move((*found)[i])});
    co_return ok();
}

Task<Result<void>> Batcher::update(Queue& queue, Calls& calls) {
    Retry retry{core_->client().runtime.clock, core_->options().timeout, core_->options().timeout};
    for (;;) {
        retry.trying();
        // A store without tickets gets this question each time. The answer also shows that it still has the partition.
        if (!queue.ticket || now() > queue.ticket_at + kTicketLife) {
            auto ticket = co_await core_->ticket(queue.partition);
            if (!ticket) co_return std::move(ticket).error().not_applied();
            queue.ticket = *ticket;
            queue.ticket_at = now();
        }
        if (!queue.ticket) co_return co_await update_singly(queue.kind, calls);
        const Result<wire::TableChanged> reply = co_await change(queue, calls, *queue.ticket);
        // A store may learn of a new feature level later than the partition's previous owner.
        if (!reply && (!reply.error().is(ErrorCode::kUnsupported) || reply.error().fate() == Fate::kUnknown))
            co_return reply.error();
        queue.ticket = reply ? std::optional{reply->ticket} : std::nullopt;
        queue.ticket_at = now();
        if (reply && !reply->is_outdated) {
            answer(queue.kind, calls, *reply);
            co_return ok();
        }
        MR_CO_TRY(const auto pause, retry.failed({ErrorCode::kUnavailable, "the store refuses its own fencing tokens"},
                                                 core_->subject()));
        co_await sleep_for(core_->client().runtime.clock, pause);
    }
}

Task<Result<wire::TableChanged>> Batcher::change(Queue& queue, const Calls& calls, std::int64_t ticket) {
    if (queue.idle_writers.empty())
        queue.idle_writers.push_back({static_cast<std::int64_t>(core_->client().runtime.random.next())});
    Writer writer = queue.idle_writers.back();
    queue.idle_writers.pop_back();
    wire::ChangeTable request;
    request.writer = writer.id;
    request.sequence = ++writer.sequence;
    request.ticket = ticket;
    request.removes = queue.kind == Kind::kRemove;
    request.entries.reserve(calls.size());
    std::size_t bytes = 0;
    for (const Call& call : calls) {
        request.entries.insert(request.entries.end(), call.batch.entries.begin(), call.batch.entries.end());
        request.update_sizes.push_back(static_cast<std::int32_t>(call.batch.entries.size()));
        bytes += call.batch.bytes;
    }
    Result<wire::TableChanged> reply = co_await core_->change(queue.partition, std::move(request), bytes);
    queue.idle_writers.push_back(writer);
    co_return reply;
}

void Batcher::answer(Kind kind, Calls& calls, const wire::TableChanged& reply) const {
    using wire::TableVerdict;
    const ByteView verdicts = reply.verdicts.view();
    auto version = static_cast<std::uint64_t>(reply.first_version);
    for (std::size_t i = 0; i < calls.size(); ++i) {
        const auto verdict = i < verdicts.size() ? static_cast<TableVerdict>(verdicts[i]) : TableVerdict::kApplied;
        if (verdict != TableVerdict::kApplied) {
            calls[i].done(core_->mismatch(verdict == TableVerdict::kNoSuchKey));
            continue;
        }
        const Batch& batch = calls[i].batch;
        Outcome outcome;
        while (kind == Kind::kPut && outcome.versions.size() < batch.entries.size())
            outcome.versions.push_back({batch.partition.value, static_cast<std::int64_t>(version++)});
        calls[i].done(std::move(outcome));
    }
}

Task<Result<void>> Batcher::update_singly(Kind kind, Calls& calls) {
    const auto send = [&](Batch batch) -> Task<Result<Outcome>> {
        Outcome outcome;
        if (kind == Kind::kPut) {
            MR_CO_TRY(outcome.versions, co_await core_->put(std::move(batch)));
        } else {
            MR_CO_TRY_VOID(co_await core_->remove(std::move(batch)));
        }
        co_return outcome;
    };
    const auto finish = [&](std::size_t index) -> Task<Result<void>> {
        calls[index].done(co_await send(std::move(calls[index].batch)));
        co_return ok();
    };
    co_return co_await for_each_at_once(core_->home().executor, calls.size(), finish, calls.size());
}

}  // namespace millrace::client::table
