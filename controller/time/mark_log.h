// SPDX-License-Identifier: Apache-2.0
//
// The watermarks of a stream: the events in the only segment of "_MARK<stream>". Appends are conditional, so the marks
// rise even if two controllers write them. Thread rule: one executor. Lifetime: `store` outlives it.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "controller/segments/segments.h"
#include "controller/time/watermark.h"

namespace millrace::controller::time {

class MarkLog {
public:
    MarkLog(segments::Segments& store, std::string segment) : store_{store}, segment_{std::move(segment)} {}

    Task<Result<std::optional<Watermark>>> read_last(Deadline deadline);
    // Returns false if another controller has appended since read_last().
    Task<Result<bool>> append(Watermark watermark, Deadline deadline);

private:
    segments::Segments& store_;
    const std::string segment_;
    std::int64_t length_ = 0;
    std::int64_t pointer_ = 0;  // the offset of a recent watermark
};

}  // namespace millrace::controller::time
