// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/share_session.h"

#include <algorithm>

#include "common/runtime/crossing.h"
#include "server/kafka/port_state.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::port {

void SharePace::note_settled(std::int64_t records, MonotonicTime now) {
    settled_ += records;
    settled_at_ = now;
}

std::size_t SharePace::next(std::size_t asked, std::chrono::milliseconds lock) {
    using std::chrono::nanoseconds;
    if (const std::int64_t settled = std::exchange(settled_, 0); settled > 0) {
        const nanoseconds took = std::max<nanoseconds>(settled_at_ - served_at_, std::chrono::microseconds{1});
        single_ = settled == 1 ? took : std::min(single_, took);
        // A member gets what it finishes in a second. But a bulk insert takes as long for one record as for hundreds,
        // so a slow member gets a multiple of its time for one, and shows whether its time grows with the number.
        const std::chrono::duration<double> period = std::max(std::min<nanoseconds>(std::chrono::seconds{1}, lock / 4),
                                                              std::min<nanoseconds>(4 * single_, lock / 2));
        const double paced = static_cast<double>(settled) * (period / took);
        records_max_ =
            static_cast<std::size_t>(std::clamp(paced, 1.0, static_cast<double>(std::min(2 * records_max_, asked))));
    }
    return records_max_;
}

Task<void> end_share_session(PortState& port, std::shared_ptr<ShareSession> session) {
    session->has_ended = true;
    port.share_sessions.remove(session);
    std::map<Loop*, std::vector<groups::PartitionKey>> by_loop;
    {
        const MutexLock lock{session->mutex};
        for (const auto& [key, wanted] : session->state.partitions) {
            if (!wanted.topic) continue;
            const ContainerId place = wanted.topic->partitions[static_cast<std::size_t>(key.second)].container;
            by_loop[&port.shared.loops.front()->home_of(place)].push_back({wanted.topic->id, key.second});
        }
    }
    const ShareSession::Key& key = session->key;
    for (Loop* const home : port.shared.loops) {
        if (!by_loop.contains(home)) continue;
        (void)co_await on(home->runtime.executor, [&]() -> Task<bool> {
            for (const groups::PartitionKey partition : by_loop.at(home)) {
                if (const auto queue = port.queues.queues_on(*home).find({key.scope, key.group, false, partition}))
                    queue->leave(queue_service::holder_of(key.member), session->number);
            }
            co_return true;
        });
    }
}

}  // namespace millrace::kafka::port
