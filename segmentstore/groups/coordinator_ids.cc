// SPDX-License-Identifier: Apache-2.0
//
// The part of the coordinator that runs transactional ids.
#include <algorithm>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/coordinator.h"

namespace millrace::kafka::groups {

container::Dependency Coordinator::run_id(const GroupKey& key, bool proven, const IdStep& step) {
    const container::Lsn before = last_lsn_;
    const container::Dependency on = step_id(key, false, step);
    const bool needs_proof = !proven && last_lsn_ == before && !MR_MUTANT("transactions.answer_without_proof");
    return needs_proof ? container_->fact(on.lsn) : on;
}

container::Dependency Coordinator::step_id(const GroupKey& key, bool is_news, const IdStep& step) {
    MR_CHECK(is_loaded_ && !is_stopped() && key.is_transactional);
    const auto [place, is_new] = place_in(entries_, key);
    Entry& entry = place->second;
    auto& id = std::get<TransactionalId>(entry.state);
    // The id's deletion may be uncommitted.
    if (is_new) entry.members_lsn = last_lsn_;
    const Budget::Room room = budget_.room_for(key.scope, entry.weight);
    step(id, context(room.for_ids, room.reserve));

    if (Change change = id.take_change(); !change.is_empty()) {
        if (change.deletes()) erase_at_ = std::min(erase_at_, now() + kUpkeepEvery);
        entry.members_lsn = append(key, std::move(change));
        wake_at(now() + std::chrono::seconds{1});  // to look at the log's size
        is_news = true;
    }
    if (const std::optional<Decision> decision = id.take_decision(); decision && marker_channel_ != nullptr)
        marker_channel_->note(key, *decision);
    for (TransactionMarker& marker :
         marker_channel_ != nullptr ? id.take_markers() : std::vector<TransactionMarker>{}) {
        marker.scope = key.scope;
        const container::Lsn after = marker.is_prepared ? container::Lsn{} : entry.members_lsn;
        const auto report = [self = shared_from_this(), key](const TransactionMarker& sent, std::vector<Code> codes) {
            if (self->is_stopped()) return;
            (void)self->step_id(
                key, true, [&](TransactionalId& one, const Context& context) { one.report(sent, codes, context.now); });
        };
        marker_channel_->deliver(container_, after, std::move(marker), report);
    }
    if (is_news) {
        ++entry.news->count;
        entry.news->changed.notify_all();
    }
    const container::Lsn lsn = entry.members_lsn;
    account(place);
    return lsn;
}

container::Dependency Coordinator::visit_ids(
    const std::string& scope, const std::function<void(const GroupKey&, const TransactionalId&)>& visitor) const {
    for (auto one = entries_.lower_bound({scope, ""}); one != entries_.end(); ++one) {
        if (!scope.empty() && one->first.scope != scope) break;
        if (const auto* const id = std::get_if<TransactionalId>(&one->second.state)) visitor(one->first, *id);
    }
    return container_->fact(last_lsn_);
}

// Flink's sink takes a new id for each checkpoint, and must not run out of room within the ids' retention.
void Coordinator::make_room(const GroupKey& key, const std::string& user) {
    if (entries_.contains(key)) return;
    // An unused id is due at the end of its retention, so the timers list the oldest first. Groups are due sooner.
    auto next = due_.lower_bound({now() + kExpiryCheckEvery, {}});
    const Time last = now() + kIdRetention - kSpareIdAge;
    while (budget_.room_for(key.scope, {}).for_ids < kIdWeight && next != due_.end() && next->first <= last) {
        const GroupKey& other = (next++)->second;
        if (!other.is_transactional || other.scope != key.scope) continue;
        const IdHead& head = std::get<TransactionalId>(entries_.at(other).state).head();
        if (head.stage == Stage::kIdle && head.user == user)
            (void)step_id(GroupKey{other}, true, [](TransactionalId& id, const Context&) { id.forget(); });
    }
}

std::uint64_t Coordinator::news_of(const GroupKey& key) const {
    const auto found = entries_.find(key);
    return found == entries_.end() ? 0 : found->second.news->count;
}

Task<void> Coordinator::wait_for_news(GroupKey key, std::uint64_t seen, MonotonicTime until) {
    const auto found = entries_.find(key);
    if (found == entries_.end() || found->second.news->count != seen) co_return;
    const std::shared_ptr<News> news = found->second.news;
    (void)co_await news->changed.wait_until(runtime_.clock, until);
}

}  // namespace millrace::kafka::groups
