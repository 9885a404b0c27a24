// SPDX-License-Identifier: Apache-2.0
//
// Applies one stream's retention policy. The keeper records a cut at the tail when the stream has advanced enough, and
// starts the ordinary truncation workflow (controller/workflow) at the cut that choice.h picks, or topic_visit.h
// for a topic.
// A crash between steps is harmless: the next call finds obsolete cuts
// by comparing them with the head.
// Thread rule: one executor. Lifetime: store, segments, engine and clock outlive it and its calls.
#pragma once

#include <cstddef>
#include <limits>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/runtime.h"
#include "controller/retention/age_clock.h"
#include "controller/retention/choice.h"
#include "controller/retention/retention_metrics.h"
#include "controller/retention/topic_visit.h"
#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "controller/stream/retention_rules.h"
#include "controller/workflow/engine.h"

namespace millrace::controller::retention {

// Limits that keep a stream's record small enough: the number of cuts, and of segments in all cuts together.
inline constexpr std::size_t kCutsMax = 128;
inline constexpr std::size_t kCutSegmentsMax = 30'000;

class Keeper {
public:
    Keeper(Runtime runtime, store::StreamStore& store, segments::Segments& segments, workflow::Engine& engine,
           const AgeClock& age_clock)
        : runtime_{runtime}, store_{store}, segments_{segments}, engine_{engine}, age_clock_{age_clock} {}

    // Replaces the direct questions to the stores. `facts` outlives the calls.
    void ask_through(TopicFacts& facts) { facts_ = &facts; }

    // Unless the stream grows or its metadata changes, no visit is needed before `due_ms` on the age clock.
    static constexpr std::int64_t kNow = std::numeric_limits<std::int64_t>::min();
    static constexpr std::int64_t kNever = std::numeric_limits<std::int64_t>::max();
    struct Visit {
        bool has_policy = true;
        std::int64_t due_ms = kNow;
        std::uint64_t nonce = 0;                            // the stream's
        std::optional<stream::ReaderGroupName> kept_for{};  // this group holds truncation back
        std::optional<Error> obstacle{};                    // the stream keeps more because of this error
        bool is_spared = false;                             // by the hold of a failover
    };

    // Skips a stream that was deleted, has lost its policy, or changes during the call.
    Task<Result<Visit>> keep(StreamName name);

private:
    using Cuts = std::vector<records::RetentionCutRecord>;
    using SharedSubscribers = std::shared_ptr<const store::Subscribers>;

    // `set` has only the cuts of this stream, and the positions of its present subscribers.
    Task<Result<Visit>> keep_stream(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                    SharedSubscribers subscribers);
    Task<Result<Visit>> keep_topic(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                   SharedSubscribers subscribers);
    // Records the partitions' ends if a cut is due, and drops the cuts that are obsolete. Returns whether any changed.
    Task<Result<bool>> record_ends(const StreamName& name, store::SharedStream stream, const TopicVisit& topic,
                                   stream::RetentionPolicy ages, Cuts& cuts);
    // Returns false if the set has changed meanwhile.
    Task<Result<bool>> store_cuts(StreamName name, store::StoredRetention set, Cuts cuts);
    Task<Result<Visit>> start_over(StreamName name, store::StoredRetention set);
    // Stores the intent that `now` has, unless the stream or the subscribers have changed.
    Task<Result<void>> store_truncation(StreamName name, store::StoredStream was, records::StreamRecord now,
                                        metadata::Version subscribers);
    // Starts the truncation, unless the bounds or the subscribers have changed since `seen` was read.
    Task<Result<void>> begin_truncation(StreamName name, store::SharedStream seen, records::StreamCutRecord cut,
                                        metadata::Version subscribers);

    Runtime runtime_;
    store::StreamStore& store_;
    segments::Segments& segments_;
    workflow::Engine& engine_;
    const AgeClock& age_clock_;
    TopicFacts direct_facts_{segments_, runtime_.clock};
    TopicFacts* facts_ = &direct_facts_;
    OldBytes old_bytes_{4 * 1024 * 1024};  // weighed by the bytes of the keys
    RetentionMetrics metrics_;
};

}  // namespace millrace::controller::retention
