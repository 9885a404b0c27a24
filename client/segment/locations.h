// SPDX-License-Identifier: Apache-2.0
//
// Caches which segment store serves each segment. During a failover the controller delays its reply to a lookup (a
// "question") until a new store serves the segment. Lookups therefore run in the background: callers share them and may
// stop waiting early. Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "client/control/controller_client.h"
#include "client/segment/retry.h"

namespace millrace::client {

class Locations {
public:
    // The limit on concurrent lookups for each last known store, and for segments without one. It applies per store, so
    // that delayed lookups for a dead store do not delay the others.
    static constexpr std::size_t kAskingMax = 64;

    Locations(Runtime runtime, ControllerClient& controller) : runtime_{runtime}, controller_{controller} {}

    // Returns the segment's store, or kClosed once `stopping` returns true.
    // - `refresh` bypasses the cache. If the controller is unreachable, the cached answer is still the best guess,
    //   because a store restarts at the same address.
    // - `retry` outlives the call, and limits the wait for a held lookup.
    // - `may_guess` skips the lookup of an unknown segment while all answers have named the same store. The caller must
    //   refresh if the guess fails.
    Task<Result<Endpoint>> find(StreamName stream, SegmentId segment, bool refresh, Retry& retry,
                                std::function<bool()> stopping, bool may_guess = false);
    std::optional<Endpoint> known(const StreamName& stream, SegmentId segment) const;
    void learn(std::string segment, Endpoint store);
    // Makes every waiting find() recheck its `stopping`.
    void interrupt();
    // Makes each later find() fail with kClosed. Every request to a store begins with one, so none is sent any more.
    void shut() { gate_.shut(); }
    bool is_shut() const { return gate_.closed(); }

    // Whether a controller has named a store other than `silent`. If not, starts a background lookup, whose result the
    // next call can use. If so, the cache no longer answers for the silent store's other segments either.
    bool moved(const StreamName& stream, SegmentId segment, const Endpoint& silent);
    // In a cluster, a store that leaves a request unanswered is opening the container, or is about to lose it.
    bool in_cluster() const { return controller_.controllers().several(); }

    // The time limit for connecting to a store. In a cluster the first attempt is short, because a silent store
    // probably has a successor already.
    std::chrono::nanoseconds connect_time(const Retry& retry, std::chrono::nanoseconds longest) const {
        return in_cluster() && !retry.failing() ? std::chrono::milliseconds{1500} : longest;
    }

    // REQUIRES: the controller client is closed, which ends all lookups.
    Task<void> close() { return gate_.close(); }

private:
    struct Known {
        Endpoint store;
        MonotonicTime heard_at;
    };
    struct Queue {
        std::size_t asking = 0;
        MonotonicTime answered_at{};
        Signal room;
    };
    struct Question {
        std::optional<Result<Endpoint>> answer;
        Signal changed;
        bool may_guess = true;         // true only if all callers allow a guess
        const Queue* queue = nullptr;  // the queue that this lookup is waiting in, if any
    };

    // Returns the lookup in progress for this segment, or starts a new one.
    std::shared_ptr<Question> question_about(const StreamName& stream, SegmentId segment, bool may_guess);
    Task<Result<Endpoint>> ask(StreamName stream, SegmentId segment, Question& question);
    bool is_outdated(const Known& known) const;
    bool can_guess() const { return first_store_ && !several_stores_ && !in_cluster(); }

    Runtime runtime_;
    ControllerClient& controller_;
    std::map<std::string, Known> known_;                          // by segment name; bounded, see the .cc
    std::map<std::string, std::shared_ptr<Question>> questions_;  // by segment name
    std::map<std::string, Queue> queues_;                         // by the last known store
    std::map<std::string, MonotonicTime> left_at_;  // when a segment last moved away from each silent store
    std::optional<Endpoint> first_store_;
    bool several_stores_ = false;
    Gate gate_;
};

}  // namespace millrace::client
