// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/routing_history.h"

#include <algorithm>

#include "client/streams/topic_calls.h"
#include "client/writer/topic_check.h"

namespace millrace::client::keyed {

Task<Result<TopicKeys>> RoutingHistory::routing_of(SegmentId segment) {
    const StreamEpoch epoch = segment.epoch();
    const auto [oldest, newest] = seen_.value_or(std::pair{epoch, epoch});
    // Only an answer that is younger than the segment can know its partitions.
    if (!seen_ || epoch > newest) {
        TopicCheck check;
        MR_CO_TRY(newest_, co_await check.keys(client_, stream_, segment));
    }
    seen_.emplace(std::min(oldest, epoch), std::max(newest, epoch));
    if (!newest_ || seen_->first >= newest_->epoch) co_return newest_;
    if (newest_->has_kafka_hash()) MR_CO_TRY_VOID(co_await learn_growths());
    co_return routing_in(epoch);
}

Task<Result<void>> RoutingHistory::learn_growths() {
    if (first_epochs_.size() < newest_->partitions.size()) {
        MR_CO_TRY(const TopicDescription topic, co_await describe_topic(client_, stream_));
        first_epochs_.clear();
        for (const auto& partition : topic.partitions) first_epochs_.push_back(partition.first_segment.epoch());
    }
    for (const StreamEpoch first : first_epochs_) {
        if (first > seen_->first && !checked_.contains(first)) MR_CO_TRY_VOID(co_await check_barrier(first));
    }
    co_return ok();
}

// New partitions move keys. Below feature level 6 no barrier precedes them, so two workers could have the same key.
Task<Result<void>> RoutingHistory::check_barrier(StreamEpoch first) {
    const auto before = co_await client_.controller.epoch_segments(stream_, StreamEpoch{first.number() - 1});
    // The controller forgets an epoch once its events are gone.
    if (!before && !before.error().is(ErrorCode::kNotFound)) co_return before.error();
    if (before && before->size() > 1) {
        co_return Error{ErrorCode::kUnsupported,
                        "topic " + stream_.to_string() +
                            " got more partitions below feature level 6, so a key's events " +
                            "have no order across that change. Reset the group to a later position"};
    }
    checked_.insert(first);
    co_return ok();
}

TopicKeys RoutingHistory::routing_in(StreamEpoch epoch) const {
    if (epoch >= newest_->epoch) return newest_;
    if (!newest_->has_kafka_hash()) return nullptr;
    // A partition keeps its lower bound, and reached up to the next one that existed then.
    KeyRouting routing{epoch};
    std::set<double> bounds{1.0};
    for (std::size_t i = 0; i < std::min(first_epochs_.size(), newest_->partitions.size()); ++i) {
        if (i > 0 && first_epochs_[i] > epoch) break;
        routing.partitions.push_back(newest_->partitions[i]);
        bounds.insert(routing.partitions.back().low);
    }
    for (KeyRange& keys : routing.partitions) keys.high = *bounds.upper_bound(keys.low);
    return std::make_shared<const KeyRouting>(std::move(routing));
}

}  // namespace millrace::client::keyed
