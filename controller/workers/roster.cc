// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/roster.h"

#include <set>

namespace millrace::controller::workers {

namespace {

// After an outage, a live worker may still be backing off.
constexpr std::chrono::nanoseconds kWorkerGrace = std::chrono::seconds{2};
// A late request of a worker that has left must not bring it back.
constexpr std::chrono::minutes kWorkerRemembered{1};

}  // namespace

void Roster::hear(const records::WorkerSync& request, MonotonicTime now) {
    const std::chrono::nanoseconds gap = now - std::exchange(heard_at_, now);
    for (auto& [id, member] : members_) {
        const auto longest = std::max(member.silence, member.evict_after() - kWorkerGrace);
        member.silence += gap;
        if (gap > member.takeover() / 2) member.silence = std::min(member.silence, longest);
    }
    Member& member = members_[request.worker()];
    if (request.sequence() > member.last.sequence()) member = {request};
}

void Roster::follow(const records::WorkersRecord& record) {
    std::set<std::uint64_t> named;
    for (const records::RangeRecord& range : record.ranges()) {
        if (range.worker() == 0) continue;
        named.insert(range.worker());
        const auto [member, is_new] = members_.try_emplace(range.worker());
        if (is_new) member->second.last.set_takeover_ms(range.takeover_ms());
    }
    std::erase_if(members_, [&](const auto& one) {
        return !named.contains(one.first) && one.second.silence > kWorkerRemembered;
    });
}

void Roster::evict(std::uint64_t worker) {
    if (const auto found = members_.find(worker); found != members_.end())
        found->second.silence = std::max(found->second.silence, found->second.evict_after());
}

std::vector<const records::WorkerSync*> Roster::present() const {
    std::vector<const records::WorkerSync*> all;
    for (const auto& [id, member] : members_) {
        if (is_present(id)) all.push_back(&member.last);
    }
    return all;
}

bool Roster::is_present(std::uint64_t worker) const {
    if (is_gone(worker)) return false;
    const Member& member = members_.at(worker);
    return member.last.sequence() > 0 && member.silence < std::min(member.evict_after() / 2, kWorkerGrace);
}

bool Roster::is_gone(std::uint64_t worker) const {
    const auto found = members_.find(worker);
    return found == members_.end() || found->second.last.leaves() ||
           found->second.silence >= found->second.evict_after();
}

bool Roster::is_overtaken(const records::WorkerSync& request) const {
    const auto found = members_.find(request.worker());
    return found != members_.end() && found->second.last.sequence() > request.sequence();
}

const records::RangeReport* Roster::report_of(const records::RangeRecord& range) const {
    const auto member = members_.find(range.worker());
    if (member == members_.end()) return nullptr;
    const auto& reports = member->second.last.ranges();
    const auto found = std::ranges::find(reports, range.id(), &records::RangeReport::id);
    return found == reports.end() ? nullptr : &*found;
}

bool Roster::has_settled(const records::EndedRange& range) const {
    return std::ranges::any_of(
        members_, [&](const auto& one) { return std::ranges::count(one.second.last.settled(), range.id()) > 0; });
}

}  // namespace millrace::controller::workers
