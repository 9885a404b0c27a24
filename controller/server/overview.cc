// SPDX-License-Identifier: Apache-2.0
#include "controller/server/overview.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/runtime/gate.h"
#include "proto/controller/methods.h"

namespace millrace::controller {

namespace {

// This many fill less than half of a message.
constexpr std::size_t kHistorySegmentsMax = 40'000;
constexpr std::chrono::seconds kOtherRatesTime{1};
constexpr std::chrono::milliseconds kOtherRatesAgeMax{500};

// Looks up when the epochs of one stream began.
struct EpochTimes {
    // A dropped epoch counts as the first kept one.
    Task<Result<std::int64_t>> of(std::int32_t epoch) {
        epoch = std::max(epoch, stored->first_epoch());
        if (const auto found = known.find(epoch); found != known.end()) co_return found->second;
        MR_CO_TRY(const auto record, co_await streams.epoch_record(name, stored, epoch));
        co_return known[epoch] = record->created_ms();
    }

    // Returns the last epoch that began up to `time_ms`, or the one before the first kept epoch.
    Task<Result<std::int32_t>> last_until(std::int64_t time_ms) {
        std::int32_t found = static_cast<std::int32_t>(stored->record.current().epoch());
        if (stored->record.current().created_ms() <= time_ms) co_return found;
        std::int32_t too_late = std::exchange(found, stored->first_epoch() - 1);
        while (found + 1 < too_late) {
            const std::int32_t middle = found + (too_late - found) / 2;
            MR_CO_TRY(const std::int64_t began, co_await of(middle));
            (began <= time_ms ? found : too_late) = middle;
        }
        co_return found;
    }

    store::StreamStore& streams;
    const StreamName name;
    const std::shared_ptr<const store::StoredStream> stored;
    std::map<std::int32_t, std::int64_t> known{};
};

Task<Result<cluster::Rates>> rates_of_other(Clock& clock, rpc::Rpc& rpc, Endpoint other) {
    const std::unique_ptr<rpc::Channel> channel = rpc.channel(std::move(other));
    const Result<std::string> reply =
        co_await channel->call(std::string{proto::kRatesMethod}, encode(cluster::RatesRequest{.forwarded = true}),
                               Deadline::after(clock, kOtherRatesTime));
    co_await channel->close();
    if (!reply) co_return reply.error();
    co_return cluster::decode_rates(*reply);
}

}  // namespace

Task<Result<records::History>> stream_history(store::StreamStore& store, records::HistoryRequest request) {
    const StreamName name{request.scope(), request.stream()};
    MR_CO_TRY_VOID(check_internal_name("scope", name.scope));
    MR_CO_TRY_VOID(check_internal_name("stream", name.stream));
    MR_CO_TRY(store::StoredStream loaded, co_await store.load(name));
    EpochTimes times{store, name, std::make_shared<const store::StoredStream>(std::move(loaded))};

    records::History history;
    history.set_sealed(times.stored->record.state() == records::StreamRecord::SEALED);
    std::size_t segments = 0;
    MR_CO_TRY(std::int32_t number, co_await times.last_until(request.until_ms()));
    for (; number >= times.stored->first_epoch(); --number) {
        if (segments > kHistorySegmentsMax ||
            static_cast<std::uint32_t>(history.epochs_size()) >= request.epochs_max()) {
            history.set_partial(true);
            break;
        }
        MR_CO_TRY(const stream::Epoch epoch, co_await store.epoch(name, times.stored, number));
        records::History::Epoch& shown = *history.add_epochs();
        shown.set_created_ms(epoch.created_ms);
        for (const stream::Segment& segment : epoch.segments) {
            MR_CO_TRY(const std::int64_t created_ms, co_await times.of(segment.id.epoch().number()));
            records::History::Segment& row = *shown.add_segments();
            row.set_id(segment.id.value);
            row.set_low(segment.range.low);
            row.set_high(segment.range.high);
            row.set_created_ms(created_ms);
        }
        segments += epoch.segments.size();
        if (epoch.created_ms < request.from_ms()) break;
        // Cached epochs come without a wait, so other calls need a turn.
        co_await yield();
    }
    std::reverse(history.mutable_epochs()->pointer_begin(), history.mutable_epochs()->pointer_end());
    co_return history;
}

Task<void> RatesGatherer::refresh(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others) {
    if (fresh_until_ && runtime.clock.now() < *fresh_until_) co_return;
    if (std::exchange(asking_, true)) {
        co_await answered_.wait();
        co_return;
    }
    cluster::Rates all;
    Gate calls;
    for (const Endpoint& other : others) {
        calls.spawn(runtime.executor, [&, other]() -> Task<void> {
            const Result<cluster::Rates> theirs = co_await rates_of_other(runtime.clock, rpc, other);
            if (!theirs || !theirs->complete) all.complete = false;
            if (theirs) all.streams.insert(all.streams.end(), theirs->streams.begin(), theirs->streams.end());
        });
    }
    co_await calls.close();
    theirs_ = std::move(all);
    fresh_until_ = runtime.clock.now() + kOtherRatesAgeMax;
    asking_ = false;
    answered_.notify_all();
}

Task<Result<std::string>> RatesGatherer::gather(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others,
                                                cluster::Rates rates, std::string body) {
    MR_CO_TRY(const cluster::RatesRequest request, cluster::decode_rates_request(body));
    if (request.forwarded) others.clear();
    if (!others.empty()) {
        co_await refresh(runtime, rpc, others);
        if (!theirs_.complete) rates.complete = false;
        rates.streams.insert(rates.streams.end(), theirs_.streams.begin(), theirs_.streams.end());
    }
    if (!request.stream.empty())
        std::erase_if(rates.streams, [&](const auto& one) { return one.stream.to_string() != request.stream; });
    cluster::sort_by_rate(rates.streams);
    if (!others.empty()) {
        // For a moment after a stream has moved, two controllers report it.
        std::set<StreamName> seen;
        std::erase_if(rates.streams, [&](const auto& one) { return !seen.insert(one.stream).second; });
    }
    co_return encode(rates);
}

}  // namespace millrace::controller
