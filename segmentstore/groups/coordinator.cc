// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/coordinator.h"

#include <algorithm>

#include "common/base/transient.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::kafka::groups {
namespace {

// These bound the work of one turn of the event loop.
constexpr int kTicksAtOnce = 256;
constexpr std::int64_t kRewrittenAtOnce = 256 * 1024;
constexpr Time kRewritePause{10};
constexpr Time kLogCheckPause{1000};
// The next owner reads the whole log, so beyond this size the coordinator does not wait for the next window.
constexpr std::int64_t kUrgentLogBytes = 16 * 1024 * 1024;

}  // namespace

Coordinator::Coordinator(const Runtime& runtime, std::shared_ptr<container::Container> container,
                         container::AdmissionCredits& credits, Budget& budget, Rules rules,
                         MarkerChannel* marker_channel)
    : runtime_{runtime},
      container_{std::move(container)},
      credits_{credits},
      budget_{budget},
      rules_{rules},
      marker_channel_{marker_channel},
      is_loaded_{!log_.exists()},
      loaded_at_{runtime.clock.now()} {}

std::shared_ptr<Coordinator> Coordinator::start(const Runtime& runtime, std::shared_ptr<container::Container> container,
                                                container::AdmissionCredits& credits, Budget& budget, Rules rules,
                                                MarkerChannel* marker_channel) {
    auto self = std::make_shared<Coordinator>(runtime, std::move(container), credits, budget, rules, marker_channel);
    self->container_->scrubber().set_rewriter(kGroupSegment, [weak = std::weak_ptr{self}] {
        const std::shared_ptr<Coordinator> coordinator = weak.lock();
        return coordinator && !coordinator->is_stopped() && coordinator->on_damage();
    });
    // The task needs no gate: it owns all that it uses after stop(), and the container's end ends its reads.
    if (!self->is_loaded_) spawn(runtime.executor, [self] { return self->load(); });
    return self;
}

void Coordinator::stop() {
    if (std::exchange(is_stopped_, true)) return;
    if (timer_) runtime_.clock.cancel(*timer_);
    for (const auto& [key, entry] : std::exchange(entries_, {})) {
        budget_.change(key.scope, entry.weight, {});
        if (entry.news) entry.news->changed.notify_all();
    }
    due_.clear();
    for (auto& [ticket, listener] : std::exchange(listeners_, {})) listener(std::nullopt, {});
    changed_.notify_all();
}

Time Coordinator::now() const { return time_at_load_ + std::chrono::floor<Time>(runtime_.clock.now() - loaded_at_); }

Context Coordinator::context(std::size_t room, std::size_t reserve) const {
    const Time wall = std::chrono::floor<Time>(runtime_.clock.wall_now().time_since_epoch());
    // Each recovery raises the upper half of the owners' epochs.
    auto recoveries = static_cast<std::uint32_t>(container_->epoch().number() >> 32);
    // A restored snapshot keeps its epochs, but gets a sealed note with a new key.
    if (const auto note = container_->find(container::kDoubtNote); note && note->admitted.sealed)
        recoveries += static_cast<std::uint32_t>((note->key.number() + 1) << 8);
    return {rules_, runtime_.random, now(), room, reserve, wall.count(), recoveries};
}

std::pair<Coordinator::Entries::iterator, bool> Coordinator::place_in(Entries& entries, const GroupKey& key) {
    const auto found = entries.try_emplace(key);
    if (found.second && key.is_transactional) {
        found.first->second.state.emplace<TransactionalId>();
        found.first->second.news = std::make_shared<News>();
    }
    if (found.second && key.queue) found.first->second.state.emplace<Queue>();
    return found;
}

Task<void> Coordinator::wait_until_loaded(MonotonicTime until) {
    while (!is_loaded_ && !trouble_ && !is_stopped() && runtime_.clock.now() < until)
        co_await changed_.wait_until(runtime_.clock, until);
}

Task<void> Coordinator::load() {
    Entries loaded;
    bool has_deletions = false;
    const auto replay = [&](Change change) {
        time_at_load_ = std::max(time_at_load_, change.time);
        has_deletions =
            has_deletions || change.deletes() || !change.removed_offsets.empty() || change.queue.drops_keys();
        // The partitions may know later transactions than a head does, so each id begins anew, as after a recovery.
        if (change.id_head && log_.has_losses()) change.id_head->recoveries = UINT32_MAX;
        if (change.deletes()) loaded.erase(change.key);
        if (change.deletes() || change.is_empty()) return;
        std::visit([&](auto& one) { one.apply(std::move(change)); }, place_in(loaded, change.key).first->second.state);
    };
    for (Backoff backoff{std::chrono::milliseconds{200}, std::chrono::seconds{30}}; !is_stopped(); loaded.clear()) {
        Result<void> read = co_await read_changes(*container_, replay);
        // A new owner may have removed the objects that this one looks for.
        if (!read && !is_stopped()) (void)co_await container_->wait_settled(container_->fact({}));
        if (read || is_stopped()) break;
        const bool is_news = !trouble_ || trouble_->code() != read.error().code();
        trouble_ = std::move(read).error();
        changed_.notify_all();
        if (is_news && is_transient(*trouble_)) {
            MR_LOG_WARN("Kafka's groups wait for their stored state", {"container", container_->id().number()},
                        {"reason", *trouble_});
        } else if (is_news) {
            MR_LOG_ERROR(
                "Kafka's groups do not load; restore long-term storage from a backup, or run 'millrace storage "
                "accept-loss' and create any missing share group again before its consumers start",
                {"container", container_->id().number()}, {"error", *trouble_});
        }
        co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + backoff.next());
    }
    if (is_stopped()) co_return;
    entries_ = std::move(loaded);
    loaded_at_ = runtime_.clock.now();
    last_append_ = now();
    // The earlier owners may each have run for less than the usual wait.
    if (has_deletions || log_.has_losses()) erase_at_ = now();
    for (auto next = entries_.begin(); next != entries_.end();) {
        std::vector<Expulsion> expulsions;
        Context resumed = context(0, 0);
        resumed.expulsions = &expulsions;
        std::visit([&](auto& one) { one.resume(resumed, connection_number(loaded_at_)); }, next->second.state);
        log_expulsions(next->first, expulsions);
        account(next++);
    }
    wake_at(now());
    is_loaded_ = true;
    trouble_.reset();
    changed_.notify_all();
}

container::Dependency Coordinator::run(const GroupKey& key, bool sees_offsets, const Step& step) {
    MR_CHECK(is_loaded_ && !is_stopped());
    const auto [place, is_new] = entries_.try_emplace(key);
    Entry& entry = place->second;
    Group& group = std::get<Group>(entry.state);
    // The group's deletion may be uncommitted.
    if (is_new) entry.members_lsn = last_lsn_;
    const Budget::Room room = budget_.room_for(key.scope, entry.weight);
    Context allowed = context(room.room, room.reserve);
    allowed.offset_room = room.offset_room;
    allowed.offset_reserve = room.offset_reserve;
    // A consumer that stays away for longer loses its place in any other kind of group too.
    if (const auto doubt = container_->find(container::kDoubtNote)) {
        allowed.may_lack_groups = !doubt->committed.exists ||
                                  Time{allowed.wall_ms - doubt->committed.last_modified_ms} < rules_.offset_retention;
    }
    std::vector<Expulsion> expulsions;
    allowed.expulsions = &expulsions;
    step(group, allowed);
    log_expulsions(key, expulsions);

    container::Dependency depends_on;
    if (Change change = container_->refusal() ? Change{} : group.take_change(); !change.is_empty()) {
        const bool touches_members = change.touches_members();
        if (change.deletes() || !change.removed_offsets.empty()) erase_at_ = std::min(erase_at_, now() + kUpkeepEvery);
        depends_on = append(key, std::move(change));
        if (touches_members) entry.members_lsn = depends_on.lsn;
        wake_at(now() + kLogCheckPause);  // to look at the log's size
    } else if (!MR_MUTANT("groups.answer_without_proof")) {
        depends_on = container_->fact(sees_offsets ? last_lsn_ : entry.members_lsn);
    }
    for (Reply& reply : group.members().take_replies()) {
        if (auto waiting = listeners_.extract(reply.ticket)) waiting.mapped()(std::move(reply), depends_on);
    }
    account(place);
    return depends_on;
}

void Coordinator::log_expulsions(const GroupKey& key, const std::vector<Expulsion>& expulsions) {
    for (const auto& [member, reason] : expulsions) {
        const std::optional<std::uint64_t> dropped = expulsion_lines_.line(runtime_.clock.now());
        if (!dropped) continue;
        MR_LOG_INFO("a Kafka group has fenced or removed a member", {"group", key.scope + "/" + key.id},
                    {"member", member.id}, {"client", member.client_id}, {"host", member.host}, {"reason", reason},
                    {"lines_dropped", *dropped});
    }
}

container::Dependency Coordinator::visit(const std::string& scope,
                                         const std::function<void(const GroupKey&, const Group&)>& visitor) const {
    for (auto one = entries_.lower_bound({scope, ""}); one != entries_.end(); ++one) {
        if (!scope.empty() && one->first.scope != scope) break;
        if (const auto* const group = std::get_if<Group>(&one->second.state)) visitor(one->first, *group);
    }
    return container_->fact(last_lsn_);
}

std::uint64_t Coordinator::issue_change_ticket(GroupKey key, bool whole_scope) {
    const std::uint64_t ticket = runtime_.random.next() | 1;
    change_tickets_.issue(ticket, std::move(key), whole_scope);
    return ticket;
}

Ticket Coordinator::expect(Listener listener) {
    listeners_.emplace(++last_ticket_, std::move(listener));
    return last_ticket_;
}

container::Lsn Coordinator::append(const GroupKey& key, Change change) {
    change.key = key;
    change.time = last_append_ = now();
    change_tickets_.note(change);
    return last_lsn_ = log_.append(change);
}

void Coordinator::account(Entries::iterator place) {
    auto& [key, entry] = *place;
    const Group* const group = std::get_if<Group>(&entry.state);
    const bool exists = std::visit([](const auto& one) { return one.exists(); }, entry.state);
    const std::size_t weight = std::visit([](const auto& one) { return one.weight(); }, entry.state) +
                               (exists && group == nullptr ? (key.queue ? 4 : 2) * key.id.size() : 0);
    // A queue outlasts its workers as offsets do, so it must leave room for members.
    const std::size_t lasting = key.queue && exists ? kQueueWeight + std::get<Queue>(entry.state).parked_weight() : 0;
    const Budget::Weight parts{weight, group == nullptr ? lasting : group->lasting_weight()};
    budget_.change(key.scope, entry.weight, parts);
    weight_ += weight - std::exchange(entry.weight, parts).all;
    const Time due = exists ? std::visit([](const auto& one) { return one.due(); }, entry.state) : Time::max();
    if (due != entry.due) {
        due_.erase({entry.due, key});
        if (due != Time::max()) due_.emplace(due, key);
        wake_at(entry.due = due);
    }
    if (!exists) entries_.erase(place);
}

void Coordinator::wake_at(Time when) {
    if (when >= timer_at_) return;
    if (timer_) runtime_.clock.cancel(*timer_);
    timer_at_ = when;
    const Time wait = std::clamp(when - now(), Time{0}, kUpkeepEvery);
    timer_ = runtime_.clock.schedule(runtime_.clock.now() + wait, runtime_.executor, [this] { on_timer(); });
}

void Coordinator::tick(const GroupKey& key) {
    if (!key.is_transactional)
        return (void)run(key, false, [](Group& group, const Context& context) { group.tick(context); });
    bool is_open = false;
    (void)step_id(key, true, [&](TransactionalId& id, const Context& context) {
        id.tick(context);
        is_open = id.head().stage == Stage::kOpen;
    });
    // Otherwise owners that each run for less than the timeout would keep the transaction open for ever.
    if (is_open && now() >= last_append_ + kOpenTickEvery / 2 && !MR_MUTANT("transactions.time_not_stored"))
        append({}, {});
}

void Coordinator::on_timer() {
    timer_.reset();
    timer_at_ = Time::max();
    if (is_stopped()) return;
    // Nothing expires while the disk is full, because the members could not join again.
    if (container_->refusal()) return wake_at(now() + kLogCheckPause);
    for (int left = kTicksAtOnce; left > 0 && !due_.empty() && due_.begin()->first <= now(); --left)
        tick(GroupKey{due_.begin()->second});
    wake_at(std::min(maintain_log(), due_.empty() ? Time::max() : due_.begin()->first));
}

bool Coordinator::on_damage() {
    if (!is_loaded_) {
        changed_.notify_all();  // the load tries again at once
        return false;
    }
    if (!rewrite_)
        erase_at_ = now();
    else if (rewrite_->end > log_.tiered_end())
        container_->tier_now();
    wake_at(now());
    return true;
}

Time Coordinator::maintain_log() {
    if (!log_.exists()) return Time::max();
    if (entries_.empty()) {
        if (now() < erase_at_ && erase_at_ != Time::max()) return erase_at_;
        log_.remove();
        rewrite_.reset();
        return erase_at_ = Time::max();
    }
    if (now() >= last_append_ + kUpkeepEvery) append({}, {});
    const std::int64_t excess = log_.end() - log_.begin() - 2 * static_cast<std::int64_t>(weight_);
    if (!rewrite_) {
        if (excess <= kRewriteBytes && now() < erase_at_) return std::min(erase_at_, last_append_ + kUpkeepEvery);
        rewrite_ = {log_.end()};
        erase_at_ = Time::max();
    }
    if (!rewrite_->end) {
        if (credits_.log_short()) return now() + kLogCheckPause;
        if (!container_->committed(rewrite_->lsn)) return now() + kRewritePause;
        auto next = entries_.lower_bound(rewrite_->next);
        if (next == entries_.end() || next->first != rewrite_->next) rewrite_->parked.reset();
        for (const std::int64_t limit = log_.end() + kRewrittenAtOnce; next != entries_.end() && log_.end() < limit;) {
            const auto& [key, entry] = *next;
            Change part = rewrite_->parked ? std::get<Queue>(entry.state).next_parked_part(*rewrite_->parked)
                                           : std::visit([](const auto& one) { return one.whole(); }, entry.state);
            if (!key.queue || part.is_empty()) {
                rewrite_->parked.reset();
                ++next;
            } else if (!rewrite_->parked) {
                rewrite_->parked = ParkedRecord{};
            }
            if (!part.is_empty()) rewrite_->lsn = append(key, std::move(part));
        }
        if (next != entries_.end()) {
            rewrite_->next = next->first;
            return now() + kRewritePause;
        }
        rewrite_->end = log_.end();
    }
    // Otherwise a backup could hold the truncation, and neither copy of a group.
    if (log_.tiered_end() < *rewrite_->end && !MR_MUTANT("groups.truncate_before_tiering")) {
        if (excess > kUrgentLogBytes) container_->tier_now();
        return now() + kLogCheckPause;
    }
    log_.truncate(rewrite_->begin);
    rewrite_.reset();
    return now() + kLogCheckPause;
}

}  // namespace millrace::kafka::groups
