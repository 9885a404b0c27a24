// SPDX-License-Identifier: Apache-2.0
//
// Remembers the ports at which another process answered than the node that registered them, for the node's report.
// Thread rule: one executor.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <utility>

#include "common/cluster/state.h"
#include "common/runtime/clock.h"
#include "common/telemetry/log.h"

namespace millrace::cluster {

class Strangers {
public:
    // Longer than any pause between two attempts to reach a port that is still needed.
    static constexpr std::chrono::seconds kRemembered{40};

    enum class Port : std::uint8_t { kBookie, kStore, kController };

    // Both arguments outlive this object.
    Strangers(Clock& clock, const ClusterState& state) : clock_{clock}, state_{state} {}

    // `finding` says who answered where; an empty one says that the node itself did.
    void note(NodeId node, Port port, std::string finding) {
        std::erase_if(found_, [this](const auto& one) { return !is_current(one.first.first, one.second); });
        const bool was_known = found_.erase({node, port}) > 0;
        const Member* const member = state_.member(node);
        if (member == nullptr || finding.empty()) return;
        if (!was_known) MR_LOG_WARN("another process answers at a node's address", {"finding", finding});
        found_[{node, port}] = {std::move(finding), member->stat.created, clock_.now()};
    }

    // Empty if there is none. A finding ends when its node registers again, or is gone.
    std::string trouble() const {
        for (const auto& [key, one] : found_) {
            if (is_current(key.first, one))
                return one.finding + ". Check the name service, and what the nodes advertise";
        }
        return "";
    }

private:
    struct Found {
        std::string finding;
        metadata::ChangeId registration;
        MonotonicTime at;
    };

    bool is_current(NodeId node, const Found& one) const {
        const Member* const member = state_.member(node);
        return member != nullptr && member->stat.created == one.registration && clock_.now() - one.at < kRemembered;
    }

    Clock& clock_;
    const ClusterState& state_;
    std::map<std::pair<NodeId, Port>, Found> found_;
};

}  // namespace millrace::cluster
