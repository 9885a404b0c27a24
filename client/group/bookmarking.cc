// SPDX-License-Identifier: Apache-2.0
#include "client/group/bookmarking.h"

#include "common/base/text.h"
#include "common/runtime/mutant.h"

namespace millrace::client::group {

namespace {

constexpr std::string_view kMarkerInfix = "#bookmark.";
constexpr std::size_t kRecoveredAtOnceMax = 100;
constexpr Millis kBookmarkRetryPause{200};

// "<reader>#bookmark.<session>."
std::string marker_prefix(const Lease& lease) {
    return lease.reader + std::string{kMarkerInfix} + lease.key.substr(lease.key.rfind('.') + 1) + ".";
}

}  // namespace

std::vector<std::string> readers_without_bookmark(const State& state) {
    std::set<std::string> prefixes;
    for (const auto& [key, value] : state.distances) {
        if (key.find(kMarkerInfix) != std::string::npos) prefixes.insert(key.substr(0, key.rfind('.') + 1));
    }
    if (prefixes.empty()) return {};
    std::set<std::string> marked;
    for (const Lease& lease : all_leases(state)) {
        if (lease.holds(state) && prefixes.contains(marker_prefix(lease))) marked.insert(lease.reader);
    }
    std::vector<std::string> readers;
    for (const auto& [reader, offsets] : state.assigned) {
        if (!marked.contains(reader)) readers.push_back(reader);
    }
    return readers;
}

std::vector<Bookmarking::Marker> Bookmarking::markers() const {
    const State& state = replica_.state();
    std::set<std::string> in_force;
    for (const Lease& lease : all_leases(state)) {
        if (lease.holds(state)) in_force.insert(marker_prefix(lease));
    }
    std::vector<Marker> all;
    std::map<std::string, std::int64_t> latest;  // by reader
    for (const auto& [key, value] : state.distances) {
        const std::size_t infix = key.find(kMarkerInfix);
        if (infix == std::string::npos) continue;
        const std::string prefix = key.substr(0, key.rfind('.') + 1);
        const auto number = parse_number<std::int64_t>(std::string_view{key}.substr(prefix.size()));
        if (!number || *number < 0) continue;
        all.push_back({key, *number, prefix == marker_prefix(lease_), !in_force.contains(prefix)});
        latest[key.substr(0, infix)] = std::max(latest[key.substr(0, infix)], *number);
    }
    for (Marker& one : all) one.has_ended |= one.number < latest.at(one.key.substr(0, one.key.find(kMarkerInfix)));
    return all;
}

void Bookmarking::add_join(Updates& updates) {
    updates.emplace_back(SetDistance{marker_prefix(lease_) + std::to_string(replica_.revision()), kDistanceMin});
}

bool Bookmarking::follow_state() {
    const std::vector<Marker> all = markers();
    const auto own = std::ranges::find_if(all, [](const Marker& one) { return one.is_own && !one.has_ended; });
    const std::optional<std::int64_t> number = own == all.end() ? std::nullopt : std::optional{own->number};
    if (std::exchange(number_, number) != number) bookmark_.reset();
    has_ended_markers_ = std::ranges::any_of(all, &Marker::has_ended);
    // Once a marker has gone, its bookmark may have gone too, and the reply may lack its offsets.
    const auto is_there = [this](const std::string& key) { return replica_.state().distances.contains(key); };
    if (recovery_ && !std::ranges::all_of(recovery_->keys, is_there)) {
        recovery_.reset();
        must_tidy_ = true;
    }
    if (!number_ || number_ == ended_number_) return false;
    const bool has_work = (has_ended_markers_ && !recovery_) || !bookmark_ || must_tidy_;
    if (has_work && !failure_ && !std::exchange(is_calling_, true))
        gate_.spawn(client_.runtime.executor, [this] { return call_controller(); });
    return true;
}

void Bookmarking::end_stay() {
    ended_number_ = number_;
    bookmark_.reset();
}

bool Bookmarking::may_acquire() const {
    return bookmark_ && (!has_ended_markers_ || MR_MUTANT("bookmarks.acquire_before_recovery"));
}

void Bookmarking::add_recovery(Updates& updates) {
    if (!recovery_) return;
    const Offsets& unassigned = replica_.state().unassigned;
    for (const Position& position : recovery_->positions) {
        for (const auto& [id, offset] : position.offsets) {
            const auto stored = unassigned.find({id, position.stream});
            if (stored == unassigned.end() || stored->second < 0 || stored->second >= offset) continue;
            if (MR_MUTANT("bookmarks.recover_no_offsets")) continue;
            updates.emplace_back(Acquire{lease_.reader, stored->first});
            updates.emplace_back(Release{lease_.reader, stored->first, offset});
        }
    }
    for (const std::string& key : recovery_->keys) updates.emplace_back(RemoveReader{key});
}

void Bookmarking::add_departure(Updates& updates) const {
    if (number_ && (!bookmark_ || bookmark_->is_settled()))
        updates.emplace_back(RemoveReader{marker_prefix(lease_) + std::to_string(*number_)});
}

Membership Bookmarking::membership(std::int64_t number) const {
    const Config& config = replica_.state().config;
    return {std::string{as_text(config.id)}, config.generation, number, lease_.reader};
}

Task<Result<std::vector<Position>>> Bookmarking::ask_for(std::vector<std::int64_t> ended) {
    std::vector<std::int64_t> marked;
    for (const Marker& one : markers()) marked.push_back(one.number);
    return recover_bookmarks(client_, {replica_.group().scope, replica_.group().group}, membership(replica_.revision()),
                             std::move(marked), std::move(ended));
}

Task<Result<void>> Bookmarking::recover() {
    Recovery recovery;
    std::vector<std::int64_t> ended;
    for (const Marker& one : markers()) {
        if (!one.has_ended || ended.size() == kRecoveredAtOnceMax) continue;
        recovery.keys.push_back(one.key);
        ended.push_back(one.number);
    }
    if (ended.empty() || recovery_) co_return ok();
    MR_CO_TRY(recovery.positions, co_await ask_for(std::move(ended)));
    recovery_ = std::move(recovery);
    co_return ok();
}

Task<Result<void>> Bookmarking::open() {
    if (bookmark_ || !number_ || number_ == ended_number_) co_return ok();
    const std::int64_t number = *number_;
    MR_CO_TRY(auto bookmark, co_await BookmarkCore::open(client_, {replica_.group().scope, replica_.group().group},
                                                         membership(number)));
    if (number_ == number && ended_number_ != number) bookmark_ = std::move(bookmark);
    co_return ok();
}

Task<void> Bookmarking::tidy() { (void)co_await ask_for({}); }

Task<void> Bookmarking::call_controller() {
    Result<void> done = co_await recover();
    if (done && !gate_.closed()) done = co_await open();
    if (done && !gate_.closed() && std::exchange(must_tidy_, false)) co_await tidy();
    if (!done && (!is_worth_retry(done.error()) || done.error().is(ErrorCode::kFailedPrecondition)))
        failure_ = done.error();
    if (!done && !failure_ && !gate_.closed()) co_await sleep_for(client_.runtime.clock, kBookmarkRetryPause);
    is_calling_ = false;
    changed_();
}

}  // namespace millrace::client::group
