// SPDX-License-Identifier: Apache-2.0
//
// Applies one stream's retention policy. The keeper records a cut at the tail when the stream has advanced enough, and
// starts the ordinary truncation workflow (controller/workflow) at a recorded cut. It keeps events that subscribers
// have not read, up to the policy's upper limit. A crash between steps is harmless: the next call finds obsolete cuts
// by comparing them with the head.
// Thread rule: one executor. Lifetime: store, segments, engine and clock outlive it and its calls.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/runtime.h"
#include "controller/retention/age_clock.h"
#include "controller/retention/retention_metrics.h"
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

    // The reader group, if any, that holds truncation back.
    using KeptFor = std::optional<stream::ReaderGroupName>;

    // Skips a stream that was deleted, has lost its policy, or changes during the call.
    Task<Result<KeptFor>> keep(StreamName name);

private:
    using Cuts = std::vector<records::RetentionCutRecord>;
    using SharedSubscribers = std::shared_ptr<const store::Subscribers>;

    // The number of cuts that all subscribers have passed, and the slowest subscriber.
    struct Read {
        std::size_t cuts = 0;
        KeptFor slowest;
    };

    Task<Result<KeptFor>> keep_listed(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                      SharedSubscribers subscribers);
    // Counts the cuts that satisfy `is_true`. These cuts must form a prefix of the list.
    Task<Result<std::size_t>> count(StreamName name, store::SharedStream stream, std::shared_ptr<const Cuts> cuts,
                                    std::function<bool(const stream::Cut&)> is_true);
    Task<Result<std::size_t>> before_head(StreamName name, store::SharedStream stream,
                                          std::shared_ptr<const Cuts> cuts);
    Task<Result<Read>> read_by_all(StreamName name, store::SharedStream stream, std::shared_ptr<const Cuts> cuts,
                                   std::vector<records::SubscriberCutRecord> readers, SharedSubscribers subscribers);
    // Starts the truncation, unless the policy or the subscribers have changed.
    Task<Result<void>> begin_truncation(StreamName name, std::uint64_t nonce, stream::RetentionPolicy policy,
                                        records::StreamCutRecord cut, metadata::Version subscribers);

    Runtime runtime_;
    store::StreamStore& store_;
    segments::Segments& segments_;
    workflow::Engine& engine_;
    const AgeClock& age_clock_;
    RetentionMetrics metrics_;
};

}  // namespace millrace::controller::retention
