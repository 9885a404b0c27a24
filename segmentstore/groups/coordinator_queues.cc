// SPDX-License-Identifier: Apache-2.0
//
// The part of the coordinator that stores the queues of its container's partitions.
#include <algorithm>

#include "segmentstore/groups/coordinator.h"

namespace millrace::kafka::groups {
namespace {

// The limit on a group's weight makes it fit into one change, and a queue stores less than a sixth of its weight.
// Its parked records take changes of their own.
Budget::Room room_of(const Budget& budget, const GroupKey& key, const Queue& queue) {
    return budget.room_for(key.scope, {(queue.weight() - queue.parked().size() * kParkedWeight) / 6});
}

}  // namespace

Queue* Coordinator::find_queue(const GroupKey& key) {
    const auto found = entries_.find(key);
    return found == entries_.end() ? nullptr : &std::get<Queue>(found->second.state);
}

Queue* Coordinator::add_queue(const GroupKey& key) {
    if (budget_.room_for(key.scope, {}).offset_room < kQueueWeight) return nullptr;
    return &std::get<Queue>(place_in(entries_, key).first->second.state);
}

container::Dependency Coordinator::store_queue(const GroupKey& key, bool is_answer) {
    MR_CHECK(is_loaded_ && !is_stopped() && !container_->refusal());
    const auto place = entries_.find(key);
    Entry& entry = place->second;
    Change change = std::get<Queue>(entry.state).take_change();
    if (change.is_empty()) return is_answer ? container_->fact(entry.members_lsn) : entry.members_lsn;
    if (change.replaces || change.queue.drops_keys()) erase_at_ = std::min(erase_at_, now() + kUpkeepEvery);
    entry.members_lsn = append(key, std::move(change));
    wake_at(now() + std::chrono::seconds{1});  // to look at the log's size
    account(place);
    return last_lsn_;
}

std::size_t Coordinator::room_for_locks(const GroupKey& key, const Queue& queue) const {
    // A lock may cut a run in three.
    return room_of(budget_, key, queue).reserve / (2 * kRunWeight);
}

bool Coordinator::has_spare_room(const GroupKey& key, const Queue& queue) const {
    // New transactional ids are refused first, so a quarter of their room stays free.
    const Budget::Room room = room_of(budget_, key, queue);
    return room.for_ids > (room.room - room.for_ids) / 2;
}

bool Coordinator::is_log_full() const {
    return log_.end() - log_.begin() - 2 * static_cast<std::int64_t>(weight_) > kFullLogBytes;
}

std::vector<GroupKey> Coordinator::queue_keys(const std::string& scope, const std::string& group) const {
    std::vector<GroupKey> keys;
    for (auto one = entries_.lower_bound({scope, group}); one != entries_.end(); ++one) {
        const GroupKey& key = one->first;
        if ((!scope.empty() && key.scope != scope) || (!group.empty() && key.id != group)) break;
        if (key.queue) keys.push_back(key);
    }
    return keys;
}

}  // namespace millrace::kafka::groups
