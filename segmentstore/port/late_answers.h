// SPDX-License-Identifier: Apache-2.0
//
// Delays refusals by a second, because clients would otherwise retry in a tight loop. Simultaneous answers are
// staggered, so that their clients do not all retry together.
// Thread rule: the shard's executor. Lifetime: the gate must have closed before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <list>

#include "common/base/unique_function.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/port/session_shared.h"

namespace millrace::segmentstore {

class LateAnswers {
public:
    static constexpr std::chrono::seconds kLate{1};
    static constexpr std::chrono::milliseconds kLateEach{1};
    static constexpr std::chrono::seconds kLateMax{10};
    static constexpr std::size_t kAnswersMax = 1000;  // per connection

    // The object's coroutine runs in `gate`.
    LateAnswers(SessionShared& shared, Gate& gate) : shared_{shared}, gate_{gate} {}

    // Set `turns_away` if the answer ends a writer's set-up.
    void add(UniqueFunction<void()> answer, bool turns_away = false);
    // Stops sending answers.
    void stop();

    bool empty() const { return answers_.empty(); }
    bool any_turns_away() const;
    // Notified after each answer, and by stop().
    Signal& changed() { return changed_; }

private:
    struct Late {
        MonotonicTime when;
        UniqueFunction<void()> answer;
        bool turns_away = false;
    };
    Task<void> answer_all();

    SessionShared& shared_;
    Gate& gate_;
    std::list<Late> answers_;  // in order
    bool answering_ = false;
    bool stopped_ = false;
    Signal changed_;
};

}  // namespace millrace::segmentstore
