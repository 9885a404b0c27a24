// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/view.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/text.h"
#include "common/metadata/tree_rules.h"
#include "common/runtime/at_once.h"
#include "common/runtime/beat.h"
#include "common/telemetry/log.h"

namespace millrace::cluster {

using metadata::SessionState;

View::View(Runtime runtime, metadata::Sessions& sessions, std::uint32_t containers, std::string cluster)
    : runtime_{runtime},
      sessions_{sessions},
      containers_{containers},
      cluster_{std::move(cluster)},
      session_{sessions.current()} {
    state_.map = empty_map();
    gate_.spawn(runtime_.executor, [this] { return follow(); });
}

ContainerMap View::empty_map() const { return {.assigned = std::vector<NodeId>(containers_, kNoNode), .known = {}}; }

bool View::is_current() const { return current_since_ && session_->state() == SessionState::kConnected; }

std::chrono::nanoseconds View::current_for() const {
    return is_current() ? runtime_.clock.now() - *current_since_ : std::chrono::nanoseconds{0};
}

std::string View::trouble() const {
    if (is_current()) return {};
    const std::string away = sessions_.trouble();
    return away.empty() ? error_ : away;
}

bool View::is_registered_here(NodeId node) const {
    const Member* const member = state_.member(node);
    return is_current() && member != nullptr && member->stat.ephemeral_owner == session_->session();
}

Task<Result<void>> View::refresh(Deadline deadline) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const std::uint64_t needed = syncs_begun_ + 1;
    watches_->sync = true;
    watches_->work.notify_all();
    while (syncs_done_ < needed) {
        if (gate_.closed() || deadline.passed(runtime_.clock)) {
            co_return Error{ErrorCode::kUnavailable, is_current() ? "ZooKeeper does not answer in time" : trouble()};
        }
        co_await changed_.wait_until(runtime_.clock, deadline.when());
    }
    co_return ok();
}

Task<void> View::wait() { co_await changed_.wait_until(runtime_.clock, next_beat(runtime_.clock, kTick)); }

Task<void> View::close() {
    gate_.shut();
    watches_->work.notify_all();
    changed_.notify_all();
    co_await gate_.close();
}

Task<void> View::follow() {
    while (!gate_.closed()) {
        if (session_ != sessions_.current()) {
            session_ = sessions_.current();
            watches_ = std::make_shared<Watches>();
            current_since_.reset();
        }
        bool failed = session_->state() != SessionState::kConnected;
        if (!failed && (watches_->read_again || watches_->sync)) {
            const Result<void> read = co_await read_changes();
            if (read) continue;
            failed = true;
            error_ = read.error().detail();
        }
        if (failed) {
            current_since_.reset();
            watches_->sync = true;
        }
        if (gate_.closed()) break;
        const MonotonicTime next = next_beat(runtime_.clock, kTick);
        // A failover may wait for this node's reconnect, so read again as soon as the session is back.
        if (session_->state() == SessionState::kSuspended) {
            co_await session_->state_changed(SessionState::kSuspended, Deadline{next});
        } else {
            co_await watches_->work.wait_until(runtime_.clock, next);
        }
    }
}

Task<Result<void>> View::read_changes() {
    if (std::exchange(watches_->sync, false)) {
        ++syncs_begun_;
        // Watchers of all earlier changes run before this call completes.
        MR_CO_TRY_VOID(co_await session_->stat(std::string{kMapPath}, {.freshness = metadata::Freshness::kLatest}));
    }
    watches_->read_again = false;
    // The settings come first, so that the rest of the state is at least as new as a roll call.
    MR_CO_TRY_VOID(co_await read_settings());
    MR_CO_TRY_VOID(co_await read_names());
    MR_CO_TRY_VOID(co_await read_members());
    MR_CO_TRY_VOID(co_await read_map());
    publish();
    syncs_done_ = syncs_begun_;
    if (!current_since_) current_since_ = runtime_.clock.now();
    wake();
    co_return ok();
}

// Every node sees every change, so a change must not cost a copy of all registrations.
void View::publish() {
    std::erase_if(state_.members, [this](const auto& one) { return !reading_.members.contains(one.first); });
    for (const auto& [id, member] : reading_.members) {
        const auto [shown, is_new] = state_.members.try_emplace(id, member);
        if (!is_new && shown->second.stat != member.stat) shown->second = member;
    }
    if (state_.map != reading_.map) state_.map = reading_.map;
    state_.map_version = reading_.map_version;
    state_.settings = reading_.settings;
}

metadata::ReadOptions View::watch(const std::string& path) {
    watches_->unchanged.insert(path);
    return {.watcher = [watches = watches_, path](const metadata::WatchEvent&) {
        watches->unchanged.erase(path);
        watches->read_again = true;
        watches->work.notify_all();
    }};
}

Task<Result<void>> View::ensure(std::string path, std::string value) {
    const Result<metadata::ChangeId> made = co_await session_->create(std::move(path), std::move(value));
    if (!made && !made.error().is(ErrorCode::kAlreadyExists)) co_return made.error();
    co_return ok();
}

Task<Result<void>> View::read_names() {
    const std::string path{kNodesPath};
    if (watches_->unchanged.contains(path)) co_return ok();
    const Result<std::vector<std::string>> names = co_await session_->children(path, watch(path));
    if (!names) {
        watches_->unchanged.erase(path);
        if (!names.error().is(ErrorCode::kNotFound)) co_return names.error();
        MR_CO_TRY_VOID(co_await ensure(path, ""));
        co_return co_await read_names();
    }
    listed_.clear();
    for (const std::string& name : *names) listed_.insert(path + "/" + name);
    std::erase_if(reading_.members,
                  [this](const auto& one) { return !listed_.contains(registration_path(one.first)); });
    co_return ok();
}

Task<Result<void>> View::read_members() {
    std::vector<std::string> changed;
    std::ranges::set_difference(listed_, watches_->unchanged, std::back_inserter(changed));
    if (changed.empty()) co_return ok();
    co_return co_await for_each_at_once(std::move(changed),
                                        [this](const std::string& path) { return read_member(path); });
}

Task<Result<void>> View::read_member(std::string path) {
    const Result<metadata::Node> node = co_await session_->get(path, watch(path));
    const NodeId id = parse_number<NodeId>(metadata::name_of(path)).value_or(kNoNode);
    if (registration_path(id) == path) reading_.members.erase(id);
    if (!node) {
        watches_->unchanged.erase(path);
        if (node.error().is(ErrorCode::kNotFound)) co_return ok();
        co_return node.error();
    }
    const Result<Registration> registration = decode_registration(node->value);
    if (registration && registration_path(registration->id) == path) {
        reading_.members[registration->id] = {*registration, node->stat};
    } else {
        MR_LOG_WARN("ignoring a registration", {"path", path},
                    {"reason", registration ? "it names another node" : registration.error().detail()});
    }
    co_return ok();
}

Task<Result<void>> View::read_map() {
    const std::string path{kMapPath};
    if (watches_->unchanged.contains(path)) co_return ok();
    const Result<metadata::Node> node = co_await session_->get(path, watch(path));
    if (!node) {
        watches_->unchanged.erase(path);
        if (!node.error().is(ErrorCode::kNotFound)) co_return node.error();
        MR_CO_TRY_VOID(co_await ensure(path, encode(empty_map())));
        co_return co_await read_map();
    }
    const Result<ContainerMap> map = decode_map(node->value, containers_);
    // An unreadable map loses nothing: the leader rebuilds it from the registrations.
    if (!map) MR_LOG_WARN("ignoring the map of containers", {"reason", map.error().detail()});
    reading_.map = map ? *map : empty_map();
    reading_.map_version = node->stat.version;
    co_return ok();
}

Task<Result<void>> View::read_settings() {
    const std::string path{kSettingsPath};
    if (watches_->unchanged.contains(path)) co_return ok();
    const Result<metadata::Node> node = co_await session_->get(path, watch(path));
    if (!node) {
        watches_->unchanged.erase(path);
        co_return node.error();
    }
    if (const Result<Settings> settings = decode_settings(node->value)) {
        reading_.settings = *settings;
    } else {
        MR_LOG_WARN("ignoring the settings of the cluster", {"reason", settings.error().detail()});
    }
    co_return ok();
}

}  // namespace millrace::cluster
