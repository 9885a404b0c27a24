// SPDX-License-Identifier: Apache-2.0
//
// Decides whether the truncations that a reader passes make `millrace read` fail. Thread rule: one thread.
#pragma once

#include "cli/command.h"
#include "common/wire/deletion_note.h"

namespace millrace::cli {

class SkippedEvents {
public:
    // `is_from_oldest`: the read asks for the oldest remaining events, or those since a time, and not for a position.
    SkippedEvents(const CommandLine& line, bool is_from_oldest) : line_{line}, has_start_{!is_from_oldest} {}

    // Before its first event, a truncation only moves the start of such a read. Call this at each event, and when a
    // follower has waited for one.
    void fix_start() { has_start_ = true; }

    void note(const Error& truncation) {
        is_loss_ = truncation.detail().contains(wire::kLossNote);
        remark(line_,
               truncation.detail() + (is_loss_ ? "; continuing there" : "; continuing at the oldest remaining event"));
        has_skipped_ = has_start_;
    }

    Result<void> outcome() const {
        if (!has_skipped_) return ok();
        if (is_loss_) return Error{ErrorCode::kTruncated, "the output lacks lost events, and no read can return them"};
        return Error{ErrorCode::kTruncated,
                     "the output may lack events that were deleted before this command read them. Read more often, or "
                     "keep events longer"};
    }

private:
    const CommandLine& line_;
    bool has_start_;
    bool has_skipped_ = false;
    bool is_loss_ = false;  // of the last gap
};

}  // namespace millrace::cli
