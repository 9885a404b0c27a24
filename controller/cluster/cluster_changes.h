// SPDX-License-Identifier: Apache-2.0
//
// Collects the changes of the metadata from all controllers of a cluster (controller/store/change_log.h).
// Thread rule: the view's executor. Lifetime: the arguments outlive it; close() before destruction.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/view.h"
#include "common/rpc/rpc.h"
#include "controller/store/change_log.h"

namespace millrace::controller {

Task<Result<std::string>> answer_changes(const store::ChangeLog& log, std::string request);

// Anything may have changed if a controller does not answer, if a node has joined or left, or if streams have another
// holder.
class ClusterChanges final : public store::ChangeFeed {
public:
    // With kAllowed, only one poll in ClusterState::pace() asks the controllers. The others leave their changes to it.
    enum class Lag : std::uint8_t { kNone, kAllowed };

    ClusterChanges(Clock& clock, rpc::Rpc& rpc, const cluster::View& view, Lag lag = Lag::kNone)
        : clock_{clock}, rpc_{rpc}, view_{view}, lag_{lag} {}

    Task<store::ChangedPaths> poll() override;
    Task<void> close() override;

private:
    struct Source {
        std::shared_ptr<rpc::Channel> channel;
        records::MetadataChanges seen;
    };

    // Each returns false if a change may have been missed.
    Task<bool> ask_controllers(std::vector<std::string>& paths);
    Task<bool> has_same_members();

    Clock& clock_;
    rpc::Rpc& rpc_;
    const cluster::View& view_;
    const Lag lag_;
    std::uint64_t polls_ = 0;
    std::map<std::string, Source> sources_;  // by address
    metadata::ChangeId members_;             // the last change that added or removed a registration
    std::vector<cluster::NodeId> holders_;   // by group of names
    MonotonicTime trusted_until_;
    bool closed_ = false;
};

}  // namespace millrace::controller
