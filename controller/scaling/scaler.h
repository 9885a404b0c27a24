// SPDX-License-Identifier: Apache-2.0
//
// Automatic scaling: consumes the stores' load reports and starts the scales that the planners request. The stores
// choose which controller gets a stream's reports. If two controllers get them, the compare-and-set on the stream's
// record lets only one scale begin.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "common/load/rates.h"
#include "common/telemetry/rate_limit.h"
#include "controller/scaling/scaling_metrics.h"
#include "controller/scaling/stream_load.h"
#include "controller/workflow/engine.h"

namespace millrace::controller::scaling {

class Scaler {
public:
    static constexpr std::size_t kStreamsMax = 100'000;

    Scaler(Runtime runtime, store::StreamStore& store, workflow::Engine& engine, Options options,
           std::uint32_t containers, std::function<bool(const StreamName&)> pauses_merges = {});

    void report(const cluster::LoadReport& report);
    // Whether no stream needs measurements. That is certain only after every store has named its idle streams.
    bool is_idle() const { return idle_rounds_ >= kIdleRounds; }
    // Errors: kNotFound.
    Task<Result<cluster::Heatmap>> heatmap(StreamName name);
    // The rates of the streams whose reports come to this controller, in the order of their names.
    cluster::Rates rates() const;

    // Starts no more scales. Does not wait.
    void stop();
    Task<void> close();

private:
    // Stores name their idle streams in each tenth report.
    static constexpr std::uint32_t kIdleRounds = 15;

    struct Watched {
        StreamLoad load;
        std::uint32_t group = 0;
        MonotonicTime reported_at;
        MonotonicTime covered_at;  // when a report last covered its group
        MonotonicTime read_at;     // when the stream's record was last read
        MonotonicTime retry_at;
        std::optional<Plan> plan;
        std::unique_ptr<StreamMetrics> metrics;
    };
    // The reports since the last round that cover the same groups. They differ only while controllers come or go.
    struct Measured {
        cluster::NameGroups groups;
        std::vector<double> seconds;  // for each container
    };
    using Step = Task<Result<void>> (Scaler::*)(StreamName);

    Task<void> run();
    bool all_have_reported() const;
    std::vector<double> measured_for(std::uint32_t group) const;
    void forget_old();
    std::vector<std::string> stale_streams() const;
    // Returns the streams that have a plan.
    Task<std::vector<std::string>> end_round();
    void update_metrics();
    Task<void> for_streams(std::vector<std::string> names, Step step);
    Task<Result<void>> read_record(StreamName name);
    Task<Result<void>> start_scale(StreamName name);
    Task<Result<void>> store_scale(StreamName name, store::StoredStream was, records::StreamRecord now, Plan plan);
    std::int64_t now_ms() const;

    const Runtime runtime_;
    store::StreamStore& store_;
    workflow::Engine& engine_;
    const Options options_;
    const std::uint32_t containers_;
    const std::function<bool(const StreamName&)> pauses_merges_;
    ScalingMetrics metrics_;
    std::map<StreamName, Watched> streams_;  // only run() removes entries
    std::set<StreamName> holding_;           // the topics whose scale waits for a moment without transactions
    std::vector<Measured> measured_;
    std::uint32_t idle_rounds_ = 0;  // in a row, with `groups_` unchanged
    cluster::NameGroups groups_;     // of the last report
    std::uint32_t pace_ = 1;         // of the last report
    // Set while end_round() runs. The reports that arrive meanwhile belong to the next round.
    std::optional<std::vector<cluster::LoadReport>> held_reports_;
    RateLimit warnings_{std::chrono::minutes{1}};
    Signal reported_;
    Gate gate_;
};

}  // namespace millrace::controller::scaling
