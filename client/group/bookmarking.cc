// SPDX-License-Identifier: Apache-2.0
#include "client/group/bookmarking.h"

#include "client/group/worker_marks.h"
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

struct Marker {
    std::string key;
    std::string prefix;
    std::int64_t number = 0;
    bool has_ended = false;
};

std::vector<Marker> markers_of(const State& state) {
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
        all.push_back({key, prefix, *number, !in_force.contains(prefix)});
        latest[key.substr(0, infix)] = std::max(latest[key.substr(0, infix)], *number);
    }
    for (Marker& one : all) one.has_ended |= one.number < latest.at(one.key.substr(0, one.key.find(kMarkerInfix)));
    return all;
}

Membership membership_in(const State& state, std::int64_t number, std::string reader) {
    return {std::string{as_text(state.config.id)}, state.config.generation, number, std::move(reader)};
}

Task<Result<std::vector<Position>>> ask_for_offsets(ClientCore& client, const Replica& replica, std::string reader,
                                                    std::vector<std::int64_t> ended) {
    std::vector<std::int64_t> marked;
    for (const Marker& one : markers_of(replica.state())) marked.push_back(one.number);
    return recover_bookmarks(client, {replica.group().scope, replica.group().group},
                             membership_in(replica.state(), replica.revision(), std::move(reader)), std::move(marked),
                             std::move(ended));
}

// The state has no update that sets an offset, so `reader` acquires and releases each segment.
void raise_offsets(const State& state, const std::string& reader, const std::vector<Position>& positions,
                   Updates& updates) {
    for (const Position& position : positions) {
        for (const auto& [id, offset] : position.offsets) {
            const auto stored = state.unassigned.find({id, position.stream});
            if (stored == state.unassigned.end() || stored->second < 0 || stored->second >= offset) continue;
            if (MR_MUTANT("bookmarks.recover_no_offsets")) continue;
            updates.emplace_back(Acquire{reader, stored->first});
            updates.emplace_back(Release{reader, stored->first, offset});
        }
    }
}

}  // namespace

// A reader of an older version leaves only its marker.
bool is_marked(const State& state) { return state.distances.contains(kGroupMark) || !markers_of(state).empty(); }

void keep_mark(const State& before, Updates& updates) {
    if (is_marked(before)) updates.emplace_back(SetDistance{kGroupMark, kDistanceMin});
    keep_state_mark(before, updates);
}

Task<Result<void>> recover_ended_stays(ClientCore& client, Replica& replica, bool unmarks, SettleStays settle) {
    // No real reader can have this name.
    const std::string helper = "#recovery";
    for (;;) {
        std::vector<Marker> all = markers_of(replica.state());
        if (const auto live = std::ranges::find(all, false, &Marker::has_ended); live != all.end()) {
            const std::string group = replica.group().to_string();
            const std::string reader = live->key.substr(0, live->key.find(kMarkerInfix));
            co_return Error{
                ErrorCode::kFailedPrecondition,
                "reader " + reader + " of group " + group + " has a bookmark, which may be ahead of the " +
                    "group's position. Stop that reader, or if it is dead, run `millrace group remove-reader " + group +
                    " " + reader + "`"};
        }
        if (!all.empty() && has_state_mark(replica.state()) && !settle) {
            co_return Error{ErrorCode::kFailedPrecondition, "a worker of group " + replica.group().to_string() +
                                                                " has died, and only another worker " +
                                                                "can complete its last commit. Run one, and close it"};
        }
        Updates updates;
        if (!all.empty()) {
            all.resize(std::min(all.size(), kRecoveredAtOnceMax));
            std::vector<std::int64_t> ended;
            for (const Marker& one : all) ended.push_back(one.number);
            MR_CO_TRY(const auto positions, co_await ask_for_offsets(client, replica, "", ended));
            if (settle) MR_CO_TRY_VOID(co_await settle(std::move(ended), positions));
            updates.emplace_back(AddReader{helper});
            raise_offsets(replica.state(), helper, positions, updates);
            updates.emplace_back(RemoveReader{helper});
            for (const Marker& one : all) updates.emplace_back(RemoveReader{one.key});
            keep_mark(replica.state(), updates);
        } else if (unmarks && is_marked(replica.state())) {
            // No reader may come that would delete the bookmarks.
            MR_CO_TRY_VOID(co_await remove_old_bookmarks(client, replica));
            updates.emplace_back(RemoveReader{kGroupMark});
            remove_worker_marks(replica.state(), updates);
        } else {
            co_return ok();
        }
        MR_CO_TRY(const bool written, co_await replica.try_write(std::move(updates)));
        if (!written) MR_CO_TRY_VOID(co_await replica.refresh());
    }
}

Task<Result<void>> remove_old_bookmarks(ClientCore& client, const Replica& replica) {
    MR_CO_TRY_VOID(co_await ask_for_offsets(client, replica, "", {}));
    co_return ok();
}

void Bookmarking::add_join(Updates& updates) {
    updates.emplace_back(SetDistance{kGroupMark, kDistanceMin});
    updates.emplace_back(SetDistance{marker_prefix(lease_) + std::to_string(replica_.revision()), kDistanceMin});
}

bool Bookmarking::follow_state() {
    const std::vector<Marker> all = markers_of(replica_.state());
    const auto own = std::ranges::find_if(
        all, [this](const Marker& one) { return one.prefix == marker_prefix(lease_) && !one.has_ended; });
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
    raise_offsets(replica_.state(), lease_.reader, recovery_->positions, updates);
    for (const std::string& key : recovery_->keys) updates.emplace_back(RemoveReader{key});
}

void Bookmarking::add_departure(Updates& updates) const {
    if (number_ && (!bookmark_ || bookmark_->is_settled()))
        updates.emplace_back(RemoveReader{marker_prefix(lease_) + std::to_string(*number_)});
}

Task<Result<void>> Bookmarking::recover() {
    Recovery recovery;
    std::vector<std::int64_t> ended;
    for (const Marker& one : markers_of(replica_.state())) {
        if (!one.has_ended || ended.size() == kRecoveredAtOnceMax) continue;
        recovery.keys.push_back(one.key);
        ended.push_back(one.number);
    }
    if (ended.empty() || recovery_) co_return ok();
    MR_CO_TRY(recovery.positions, co_await ask_for_offsets(client_, replica_, lease_.reader, std::move(ended)));
    recovery_ = std::move(recovery);
    co_return ok();
}

Task<Result<void>> Bookmarking::open() {
    if (bookmark_ || !number_ || number_ == ended_number_) co_return ok();
    const std::int64_t number = *number_;
    Membership stay = membership_in(replica_.state(), number, lease_.reader);
    MR_CO_TRY(auto bookmark,
              co_await BookmarkCore::open(client_, {replica_.group().scope, replica_.group().group}, std::move(stay)));
    if (number_ == number && ended_number_ != number) bookmark_ = std::move(bookmark);
    co_return ok();
}

Task<void> Bookmarking::tidy() { (void)co_await ask_for_offsets(client_, replica_, lease_.reader, {}); }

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
