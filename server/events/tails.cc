// SPDX-License-Identifier: Apache-2.0
#include "server/events/tails.h"

#include "client/streams/segment_questions.h"

namespace millrace::server::events {
namespace {

// If thousands of followers woke at once, every other request on this loop would wait for all of them.
constexpr std::size_t kWokenInATurn = 16;

}  // namespace

std::shared_ptr<Tails::Watchers> Tails::watch(const StreamName& stream, SegmentId segment, std::int64_t end,
                                              Watcher& watcher) {
    const auto [entry, is_new] = watched_.try_emplace({stream, segment, end});
    if (is_new) {
        entry->second = std::make_shared<Watchers>();
        gate_.spawn(client_.runtime.executor, [this, entry, segment]() -> Task<void> {
            const auto info = co_await next_change(entry->first, *entry->second);
            const std::shared_ptr<Watchers> watchers = std::move(entry->second);
            watched_.erase(entry);
            for (std::size_t woken = 1; !watchers->empty(); ++woken) {
                watchers->extract(watchers->begin()).value()->on_change(segment, info);
                if (woken % kWokenInATurn == 0) co_await yield();
            }
        });
    }
    entry->second->insert(&watcher);
    return entry->second;
}

Task<Result<wire::StreamSegmentInfo>> Tails::next_change(Place place, const Watchers& watchers) {
    const auto& [stream, segment, end] = place;
    const std::string name = segment_name(stream, segment);
    const auto make = [&](wire::RequestId id) -> wire::Message { return wire::ReadSegment{name, end, 1, "", id}; };
    for (Backoff backoff{std::chrono::milliseconds{1}, std::chrono::milliseconds{500}};;) {
        client::Retry retry = client_.segment_retry(true);
        retry.trying();
        // Any reply and any failure is only a reason to look.
        (void)co_await client_.pool.call(stream, segment, make, retry, std::nullopt);
        client::SegmentQuestions questions{client_};
        auto info = co_await questions.info(stream, segment);
        if (!info || info->write_offset != end || info->is_sealed || watchers.empty()) co_return info;
        co_await sleep_for(client_.runtime.clock, backoff.next());
    }
}

}  // namespace millrace::server::events
