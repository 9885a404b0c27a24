// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/membership.h"

#include <algorithm>
#include <utility>

#include "common/base/transient.h"
#include "common/cluster/eviction.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::cluster {

Membership::Membership(Runtime runtime, View& view, Registration mine)
    : runtime_{runtime}, view_{view}, mine_{std::move(mine)} {
    mine_.report.limit_size();
    gate_.spawn(runtime_.executor, [this] { return keep(); });
}

void Membership::update(Registration mine) {
    mine.report.limit_size();
    mine.wrong_evictions = mine_.wrong_evictions;
    if (mine == mine_) return;
    mine_ = std::move(mine);
    view_.wake();
}

void Membership::withdraw() {
    withdrawn_ = true;
    view_.wake();
}

bool Membership::is_published() const {
    return view_.is_registered_here(mine_.id) &&
           mine_ == static_cast<const Registration&>(*view_.state().member(mine_.id));
}

std::string Membership::conflict() const {
    const Member* const other = view_.state().member(mine_.id);
    if (other == nullptr || other->place == mine_.place) return {};
    return "another process is registered as node " + std::to_string(mine_.id) + ", at " +
           other->address().to_string() +
           ". This one waits until it is gone. Give each node its own --node-id and its own data directory";
}

Task<void> Membership::close() {
    gate_.shut();
    view_.wake();
    co_await gate_.close();
}

std::vector<metadata::Operation> Membership::next_change() const {
    const std::string path = registration_path(mine_.id);
    if (withdrawn_ && view_.is_registered_here(mine_.id)) return {metadata::Remove{path}};
    if (withdrawn_ || !view_.is_current() || is_published()) return {};
    const metadata::Create create{path, encode(mine_), metadata::Lifetime::kEphemeral};
    const Member* const found = view_.state().member(mine_.id);
    if (found == nullptr) return {create};
    if (view_.is_registered_here(mine_.id)) return {metadata::Set{path, create.value, found->stat.version}};
    // The previous process in this place is dead, because this one holds its directory and ports. One transaction
    // replaces its registration, so the leader never misses the node and moves no container.
    if (found->place == mine_.place && !was_registered_) return {metadata::Remove{path, found->stat.version}, create};
    return {};
}

// Only an eviction ends a registration before its session.
void Membership::count_evictions() {
    const MonotonicTime now = runtime_.clock.now();
    if (mine_.wrong_evictions > 0 && now >= forgive_at_) {
        --mine_.wrong_evictions;
        forgive_at_ = now + kForgiveAfter;
    }
    if (!view_.is_current() || withdrawn_) return;
    const metadata::SessionId session = view_.session()->session();
    const bool is_registered = view_.is_registered_here(mine_.id);
    const bool was_registered =
        std::exchange(registered_in_, is_registered ? session : metadata::SessionId{}) == session;
    if (is_registered || !was_registered) return;
    MR_PROBE("cluster.eviction_was_wrong");
    MR_LOG_WARN("other nodes have evicted this one, because it did not answer them", {"node", mine_.id});
    ++evictions_;
    mine_.wrong_evictions = std::min(mine_.wrong_evictions + 1, kWrongEvictionsMax);
    forgive_at_ = now + kForgiveAfter;
}

Task<void> Membership::keep() {
    std::string logged_conflict;
    while (!gate_.closed()) {
        was_registered_ = was_registered_ || view_.is_registered_here(mine_.id);
        count_evictions();
        if (const std::string now = conflict(); std::exchange(logged_conflict, now) != now && !now.empty()) {
            MR_LOG_WARN("this node cannot register", {"reason", now});
        }
        std::vector<metadata::Operation> change = next_change();
        if (change.empty()) {
            co_await view_.wait();
            continue;
        }
        const std::shared_ptr<metadata::MetadataStore> session = view_.session();
        const Result<metadata::ChangeId> written = co_await session->multi(std::move(change));
        // The refresh also shows whether a write of unknown fate took effect.
        (void)co_await view_.refresh(Deadline::after(runtime_.clock, View::kTick));
        // A suspicion must not wait long after a reconnect.
        if (!written && !gate_.closed())
            co_await sleep_for(runtime_.clock, View::kTick / (is_transient(written.error()) ? 5 : 1));
    }
}

}  // namespace millrace::cluster
