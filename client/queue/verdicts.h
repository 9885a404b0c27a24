// SPDX-License-Identifier: Apache-2.0
//
// Joins the settlements of neighbouring records into runs, and keeps an outcome for each record
// (docs/formats/kafka-queues.md, "Runs"). Pure; one thread at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "millrace/queue.h"
#include "proto/records/queue_calls.pb.h"

namespace millrace::client {

// Turns a receipt into that of the next offset in the same take. Accepts any text.
void advance_receipt(std::string& receipt);

class Verdicts {
public:
    // `settlements` outlives this object.
    explicit Verdicts(std::span<const Queue::Settlement> settlements);

    // Adds the settlements whose outcomes are unknown.
    void add_to(records::QueueRequest& request);
    // Notes the reply to that request. Returns false, and changes nothing, unless it has an outcome for each item.
    bool note(const records::QueueReply& reply);

    // The last reply has left out the rest of a run, so those settlements need a request of their own.
    bool has_untried() const { return has_untried_; }
    bool has_unknown() const { return std::ranges::count(outcomes_, Queue::Outcome::kUnknown) > 0; }
    const std::vector<Queue::Outcome>& outcomes() const { return outcomes_; }

private:
    const std::span<const Queue::Settlement> settlements_;
    std::vector<Queue::Outcome> outcomes_;
    std::vector<std::span<Queue::Outcome>> runs_;  // of the last request
    bool joins_ = true;
    bool has_untried_ = false;
};

}  // namespace millrace::client
