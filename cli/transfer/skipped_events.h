// SPDX-License-Identifier: Apache-2.0
//
// Decides whether the truncations that a reader passes make `millrace read` fail. Thread rule: one thread.
#pragma once

#include "cli/command.h"
#include "common/base/error_reasons.h"

namespace millrace::cli {

class SkippedEvents {
public:
    // `is_from_oldest`: the read asks for the oldest remaining events, or those since a time, and not for a position.
    SkippedEvents(const CommandLine& line, bool is_from_oldest) : line_{line}, has_start_{!is_from_oldest} {}

    // Before its first event, a deletion only moves the start of such a read, but a loss counts all the same. Call this
    // at each event, and when a follower has waited for one.
    void fix_start() { has_start_ = true; }

    void note(const Error& truncation) {
        const bool is_loss = truncation.is(ErrorReason::kAcceptedLoss);
        remark(line_,
               truncation.detail() + (is_loss ? "; continuing there" : "; continuing at the oldest remaining event"));
        has_lost_ |= is_loss;
        has_skipped_ = has_start_;
    }

    Result<void> outcome() const {
        if (has_lost_) return Error{ErrorCode::kTruncated, "the output lacks lost events, and no read can return them"};
        if (!has_skipped_) return ok();
        return Error{ErrorCode::kTruncated,
                     "the output may lack events that were deleted before this command read them. Read more often, or "
                     "keep events longer"};
    }

private:
    const CommandLine& line_;
    bool has_start_;
    bool has_skipped_ = false;
    bool has_lost_ = false;
};

}  // namespace millrace::cli
