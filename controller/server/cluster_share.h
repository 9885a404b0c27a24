// SPDX-License-Identifier: Apache-2.0
//
// A controller's share of a cluster's streams: the streams whose load reports it receives and whose transactions it
// coordinates (docs/internals/decisions/controllers.md).
// Thread rule: one executor. Lifetime: the arguments outlive it, and it outlives its calls.
#pragma once

#include <string>
#include <string_view>

#include "common/cluster/view.h"
#include "common/rpc/rpc.h"
#include "controller/retention/age_clock.h"
#include "controller/workflow/share.h"

namespace millrace::controller {

// Returns the clock's value as a reply. Errors: kUnavailable if this controller does not keep the clock.
Task<Result<std::string>> answer_with(retention::AgeClock& clock, std::string request);
// Also shows the leader this node's wall clock.
Task<Result<records::AgeClockRecord>> ask_age_clock(Clock& clock, rpc::Rpc& rpc, const cluster::View& view);
// Any controller serves this, and fails if one of the `others` does not answer.
Task<Result<records::SafeTime>> answer_safe_time(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others,
                                                 const retention::AgeClock& clock, records::SafeTime safe);

class ClusterShare final : public workflow::Share {
public:
    ClusterShare(Clock& clock, rpc::Rpc& rpc, const cluster::View& view, const metadata::MetadataStore& session,
                 cluster::NodeId node)
        : clock_{clock}, rpc_{rpc}, view_{view}, session_{session}, node_{node} {}

    bool holds(const StreamName& stream) const override;
    bool is_empty() const override;
    bool leads() const override;
    Task<Result<records::AgeClockRecord>> leaders_age_clock() override { return ask_age_clock(clock_, rpc_, view_); }

private:
    bool is_registered() const;

    Clock& clock_;
    rpc::Rpc& rpc_;
    const cluster::View& view_;
    const metadata::MetadataStore& session_;
    const cluster::NodeId node_;
};

}  // namespace millrace::controller
