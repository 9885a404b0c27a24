// SPDX-License-Identifier: Apache-2.0
//
// The watermarks of a stream: the events in the only segment of "_MARK<stream>". Appends are conditional, so the marks
// rise even if two controllers write them. Thread rule: one executor. Lifetime: `store` outlives it.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "controller/time/watermark.h"

namespace millrace::controller::time {

class MarkLog {
public:
    MarkLog(segments::Segments& store, std::string segment) : store_{store}, segment_{std::move(segment)} {}

    Task<Result<std::optional<Watermark>>> read_last(Deadline deadline);
    // Returns false if another controller has appended since read_last().
    Task<Result<bool>> append(Watermark watermark, Deadline deadline);
    // Deletes the watermarks before the last one that lies before `head`, the head of their stream.
    Task<Result<void>> follow_head(stream::Cut head, Clock& clock);

private:
    segments::Segments& store_;
    const std::string segment_;
    std::int64_t length_ = 0;
    std::int64_t pointer_ = 0;  // the offset of a recent watermark
};

// Calls follow_head() on the watermarks of the stream that `created` identifies, if it has any.
Task<Result<void>> truncate_marks(store::StreamStore& store, segments::Segments& segments, Clock& clock,
                                  StreamName name, metadata::ChangeId created, stream::Cut head);

}  // namespace millrace::controller::time
