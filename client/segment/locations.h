// SPDX-License-Identifier: Apache-2.0
//
// Which segment store has a segment, as last heard from a controller. During a failover the controller holds the
// question until a successor serves. So questions run in the background: callers share them, and may leave early.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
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
    // Questions under way about the segments of one store, and about segments without a known store. The bound is for
    // each store, so that held questions about a dead one do not delay the others.
    static constexpr std::size_t kAskingMax = 64;

    Locations(Runtime runtime, ControllerClient& controller) : runtime_{runtime}, controller_{controller} {}

    // `refresh`: what is known proved wrong, so the controller is asked; when it cannot be reached
    // the old answer is as good as any (a store that restarts comes back where it was).
    // `retry` outlives the call, and bounds the wait for a held question. kClosed once `stopping` says so.
    // `may_guess`: while all answers have named one store, that store stands in for an unknown location. That saves a
    // call for each segment. The caller must refresh if the guess fails.
    Task<Result<Endpoint>> find(StreamName stream, SegmentId segment, bool refresh, Retry& retry,
                                std::function<bool()> stopping, bool may_guess = false);
    // Makes every waiting find() look at its `stopping`.
    void interrupt();

    // Whether a controller has named another store than `silent`. If not, asks in the background for the next call.
    bool moved(const StreamName& stream, SegmentId segment, const Endpoint& silent);
    // In a cluster, a store that leaves a request unanswered is opening the container, or is about to lose it.
    bool in_cluster() const { return controller_.controllers().several(); }

    // REQUIRES: the controller client is closed, which ends the questions.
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
        bool may_guess = true;         // for all callers
        const Queue* queue = nullptr;  // while it waits there
    };

    // The question under way, or a new one.
    std::shared_ptr<Question> question_about(const StreamName& stream, SegmentId segment, bool may_guess);
    Task<Result<Endpoint>> ask(StreamName stream, SegmentId segment, Question& question);
    bool can_guess() const { return first_store_ && !several_stores_ && !in_cluster(); }

    Runtime runtime_;
    ControllerClient& controller_;
    std::map<std::string, Known> known_;                          // by segment name; bounded, see the .cc
    std::map<std::string, std::shared_ptr<Question>> questions_;  // by segment name
    std::map<std::string, Queue> queues_;                         // by the last known store
    std::optional<Endpoint> first_store_;
    bool several_stores_ = false;
    Gate gate_;
};

}  // namespace millrace::client
