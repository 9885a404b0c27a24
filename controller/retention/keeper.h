// SPDX-License-Identifier: Apache-2.0
//
// Retention of one stream: records a cut at its end when the stream has got on enough, and begins a truncation at a
// recorded cut when the policy says so. What subscribers have not read stays, up to the policy's upper limit. The
// truncation itself is the workflow that every truncation is (controller/workflow). A crash between any two steps
// leaves what the next call goes on from: cuts that the head has passed are found by that. Thread rule: one executor.
// Lifetime: store, segments, engine and clock outlive it and its calls.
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
#include "controller/stream/retention.h"
#include "controller/workflow/engine.h"

namespace millrace::controller::retention {

// Cuts of one stream, and segments named in all of them: what a record has room for.
inline constexpr std::size_t kCutsMax = 128;
inline constexpr std::size_t kCutSegmentsMax = 30'000;

class Keeper {
public:
    Keeper(Runtime runtime, store::StreamStore& store, segments::Segments& segments, workflow::Engine& engine,
           const AgeClock& age_clock)
        : runtime_{runtime}, store_{store}, segments_{segments}, engine_{engine}, age_clock_{age_clock} {}

    // A reader group for which events stay that would go otherwise.
    using KeptFor = std::optional<stream::ReaderGroupName>;

    // A stream that is gone, has no policy any more, or was changed meanwhile is none of its business until the next
    // time.
    Task<Result<KeptFor>> keep(StreamName name);

private:
    using Cuts = std::vector<records::RetentionCutRecord>;
    using SharedSubscribers = std::shared_ptr<const store::Subscribers>;

    // Cuts before which all subscribers have read everything, and the one that has read least.
    struct Read {
        std::size_t cuts = 0;
        KeptFor slowest;
    };

    Task<Result<KeptFor>> keep_listed(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                      SharedSubscribers subscribers);
    // How many of the cuts it is true for: the first ones.
    Task<Result<std::size_t>> count(StreamName name, store::SharedStream stream, std::shared_ptr<const Cuts> cuts,
                                    std::function<bool(const stream::Cut&)> is_true);
    Task<Result<std::size_t>> before_head(StreamName name, store::SharedStream stream,
                                          std::shared_ptr<const Cuts> cuts);
    Task<Result<Read>> read_by_all(StreamName name, store::SharedStream stream, std::shared_ptr<const Cuts> cuts,
                                   std::vector<records::SubscriberCutRecord> readers, SharedSubscribers subscribers);
    // Unless the policy or the subscribers changed.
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
