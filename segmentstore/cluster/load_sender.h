// SPDX-License-Identifier: Apache-2.0
//
// Sends each controller of a cluster its part of a load report. It never retries: the next report follows in a second.
// It also carries the reports on the bytes that scopes store.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; rpc and view outlive it.
#pragma once

#include <chrono>
#include <map>
#include <memory>

#include "common/cluster/view.h"
#include "common/load/load_report.h"
#include "common/rpc/rpc.h"

namespace millrace::segmentstore {

class LoadSender {
public:
    static constexpr std::chrono::seconds kCallTime{3};
    // A dead controller leaves the view before this many reports in a row have failed.
    static constexpr std::uint64_t kFailuresToWarn = 60;

    LoadSender(Runtime runtime, rpc::Rpc& rpc, const cluster::View& view) : runtime_{runtime}, rpc_{rpc}, view_{view} {}

    void send(cluster::LoadReport report);
    // See limits::StoredBytes::Exchange. Errors: kUnavailable, kClosed, and those of the call.
    Task<Result<std::string>> share_usage(std::string request);
    Task<void> close();

private:
    struct Link {
        metadata::ChangeId registration;
        std::unique_ptr<rpc::Channel> channel;
        std::uint64_t failures = 0;
        cluster::ReportThinner thinner{};
    };

    void drop_old_links();
    std::shared_ptr<Link> link_to(const cluster::Member& controller);
    Task<void> call(std::shared_ptr<Link> link, std::string body);

    const Runtime runtime_;
    rpc::Rpc& rpc_;
    const cluster::View& view_;
    std::map<cluster::NodeId, std::shared_ptr<Link>> links_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
