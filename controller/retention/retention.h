// SPDX-License-Identifier: Apache-2.0
//
// Applies all retention policies once per period, to many streams concurrently. A failed stream is counted and retried
// in the next period without affecting the others. Warnings are rate-limited. age_clock.h explains how events age.
// A round visits only the streams that have grown, whose metadata has changed, or whose events have come of age.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "common/telemetry/rate_limit.h"
#include "controller/retention/coverage.h"
#include "controller/retention/keeper.h"
#include "controller/store/change_log.h"
#include "controller/workflow/share.h"

namespace millrace::controller::retention {

class Retention {
public:
    // Without `changes` and the reports of all `containers`, each round visits every stream.
    Retention(Runtime runtime, store::StreamStore& store, segments::Segments& segments, workflow::Engine& engine,
              workflow::Share& share = workflow::Share::everything(),
              store::ChangeFeed& changes = store::ChangeFeed::none(), std::uint32_t containers = 0)
        : runtime_{runtime},
          share_{share},
          store_{store},
          changes_{changes},
          coverage_{containers},
          age_clock_{runtime, store},
          keeper_{runtime, store, segments, engine, age_clock_} {}

    void ask_through(TopicFacts& facts) { keeper_.ask_through(facts); }
    void report(const cluster::LoadReport& report);

    // Starts a round now and one every `period`. A slow round delays the next.
    void start(std::chrono::nanoseconds period);
    // While held, only the age clock runs. The release begins a round.
    void set_held(bool is_held) {
        is_held_ = is_held;
        spares_failovers_ = false;
        stopping_.notify_all();
    }
    // Whether the last round has met the hold of a failover.
    bool spares_failovers() const { return spares_failovers_; }
    // Visits the streams of this controller's share that need it.
    Task<void> round();
    const AgeClock& age_clock() const { return age_clock_; }
    AgeClock& age_clock() { return age_clock_; }

    // Ends the round after the streams in progress. Does not wait.
    void stop();
    Task<void> close();

private:
    // The results of a round.
    struct Tally {
        bool has_spared = false;
        std::size_t failed = 0;
        std::optional<std::string> first_failed;
        std::optional<Error> error;
    };

    // A stream of this controller's share that has a policy.
    struct Watched {
        std::int64_t due_ms = Keeper::kNow;
        std::optional<std::uint32_t> group;  // of names; empty if the stores never report the stream
        std::uint64_t transactions = 0;      // see store::active_node_of()
        int rounds_awake = 0;                // the number of further rounds that visit it because it has grown
        bool kept_for_readers = false;
    };

    Task<Result<void>> set_clock();
    // Rebuilds `watched_` from the metadata store.
    Task<Result<void>> list_streams();
    void watch(const StreamName& name);
    void wake(const StreamName& name);
    void follow_paths(const std::vector<std::string>& paths);
    void follow_subscribers(std::shared_ptr<const store::Subscribers> now);
    Task<Result<void>> keep_all(std::shared_ptr<Tally> tally);
    Task<void> keep_some(std::vector<StreamName> streams, std::shared_ptr<Tally> tally);
    void tell(const Tally& tally, const Result<void>& listed);
    // Logs that a reader group delays truncation. Logs once per stream, for as long as the stream has subscribers.
    void warn_kept(const StreamName& stream, const stream::ReaderGroupName& group);

    Runtime runtime_;
    workflow::Share& share_;
    store::StreamStore& store_;
    store::ChangeFeed& changes_;
    Coverage coverage_;
    std::map<StreamName, Watched> watched_;
    bool is_listed_ = false;  // whether `watched_` has every stream, as of the last poll of `changes_`
    std::shared_ptr<const store::Subscribers> subscribers_ = std::make_shared<store::Subscribers>();
    AgeClock age_clock_;
    Keeper keeper_;
    RetentionMetrics metrics_;
    RateLimit warnings_{std::chrono::minutes{1}};
    RateLimit obstacles_{std::chrono::minutes{1}};
    std::set<StreamName> warned_kept_;
    bool is_held_ = false;
    bool spares_failovers_ = false;
    bool stopped_ = false;
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::controller::retention
