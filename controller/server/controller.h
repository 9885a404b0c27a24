// SPDX-License-Identifier: Apache-2.0
//
// A controller: metadata, workflows and the gRPC service, wired together.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/base/tunable.h"
#include "common/cluster/chore_runner.h"
#include "common/cluster/view.h"
#include "common/load/load_report.h"
#include "common/metadata/metadata_store.h"
#include "common/model/container_count.h"
#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"
#include "controller/cluster/node_timers.h"
#include "controller/scaling/options.h"
#include "controller/users/options.h"

namespace millrace::controller {

struct ClusterRole {
    cluster::View* view = nullptr;  // outlives the controller
    cluster::NodeId node = cluster::kNoNode;
    FailoverTimes times;
};

struct ControllerOptions {
    static constexpr TunableTime kRetentionPeriod{
        .initial = std::chrono::minutes{1}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{24}};
    static constexpr TunableTime kWatermarkPeriod{
        .initial = std::chrono::seconds{10}, .min = std::chrono::seconds{1}, .max = std::chrono::hours{1}};
    static constexpr TunableTime kTransactionLeaseMax{
        .initial = std::chrono::days{1}, .min = std::chrono::seconds{10}, .max = std::chrono::days{7}};
    // A reader finds its way to a stream's head from this many epochs before it.
    static constexpr TunableNumber kEpochsBeforeHead{.initial = 1024, .min = 1, .max = 500'000};
    // How long a server lets close() wait for running calls.
    static constexpr TunableTime kStopGrace{.initial = std::chrono::seconds{5}, .max = std::chrono::hours{1}};

    Endpoint listen;       // the gRPC address; port 0 picks a free port
    Endpoint advertise{};  // this controller's address for clients; port 0: the real listening port
    // Without a cluster, one segment store serves all containers.
    Endpoint segment_store{};           // the store's address for clients
    Endpoint segment_store_internal{};  // its address for this process; no host: use segment_store
    std::uint32_t containers = kContainerCount.initial;
    std::chrono::nanoseconds retention_period = kRetentionPeriod.initial;
    std::chrono::nanoseconds watermark_period = kWatermarkPeriod.initial;
    std::chrono::nanoseconds transaction_lease_max = kTransactionLeaseMax.initial;
    scaling::Options scaling{};
    std::uint64_t epochs_before_head = kEpochsBeforeHead.initial;
    std::optional<ClusterRole> cluster{};
    // Runs the chores of a standalone server's store, and outlives the controller.
    cluster::ChoreRunner* chores = nullptr;
    // Returns the token for one request to a segment store. Empty without security.
    std::function<std::string()> node_token{};
    users::Options users{};
    // Answers proto::kShareUsageMethod. Empty if the server has no limits.
    std::function<Result<std::string>(const std::string&)> share_usage{};
    // Removes the groups of a scope that is marked for deletion from the stores. Empty if this process runs no groups.
    std::function<Task<Result<void>>(std::string scope)> drop_groups{};
    // Returns the serialized answer to the action SUBSCRIBERS of kafkaGroups. Empty if this process runs no queues.
    std::function<Task<Result<std::string>>(std::string request)> find_subscribers{};
    // While this returns true for a stream, it has no automatic merges. May be empty.
    std::function<bool(const StreamName&)> pauses_merges{};
};

class Controller {
public:
    // Starts serving and resumes unfinished workflows; in a cluster only the leader resumes them. kInUse: the port is
    // taken.
    static Task<Result<std::unique_ptr<Controller>>> start(Runtime runtime, rpc::Rpc& rpc,
                                                           metadata::MetadataStore& metadata,
                                                           ControllerOptions options);

    virtual ~Controller() = default;

    virtual Endpoint local() const = 0;
    // Explains why retention waits for an operator; empty if it does not.
    virtual std::string retention_trouble() const = 0;
    // A segment store in the same process reports its load here. Remote stores call proto::kReportLoadMethod.
    virtual void report_load(const cluster::LoadReport& report) = 0;
    // Stores create the segments of a transaction at their first use, and must ask here first.
    // Answers SegmentStoreOptions::ask_coordinator for a store in the same process. close() waits for these calls.
    virtual Task<Result<std::vector<bool>>> allow_segments(StreamName stream, std::vector<std::string> segments) = 0;
    virtual Task<void> close(Deadline deadline) = 0;
};

// Returns a SegmentStoreOptions::ask_coordinator for a standalone server, whose store starts before its controller.
// `controller` outlives the store's calls.
inline auto ask_through(const std::unique_ptr<Controller>& controller) {
    using Allowed = Result<std::vector<bool>>;
    return [&controller](StreamName stream, std::vector<std::string> segments) -> Task<Allowed> {
        if (!controller) co_return Error{ErrorCode::kUnavailable, "the controller has not started yet"};
        co_return co_await controller->allow_segments(std::move(stream), std::move(segments));
    };
}

}  // namespace millrace::controller
