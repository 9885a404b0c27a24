// SPDX-License-Identifier: Apache-2.0
//
// Defines a watermark, its encoding for Java readers, and the rule that computes the next one (docs/use/time.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "controller/stream/cut.h"

namespace millrace::controller::time {

// A reader that has passed the cut has seen all events up to the time `lower`.
struct Watermark {
    std::int64_t lower = 0;  // the time of the slowest writer
    std::int64_t upper = 0;  // the time of the fastest writer
    std::vector<stream::CutEntry> cut;
    bool operator==(const Watermark&) const = default;
};

ByteBuffer encode(const Watermark& watermark);
// Errors: kCorrupt.
Result<Watermark> decode_watermark(ByteView bytes);

// Computes the next watermark from the writers' reports.
class WatermarkBuilder {
public:
    explicit WatermarkBuilder(const std::optional<Watermark>& last);

    // Whether a writer at this time has advanced beyond the last watermark.
    bool is_ahead(std::int64_t time) const { return !last_lower_ || time > *last_lower_; }
    // A finished writer writes nothing more, so it does not hold the watermark back. REQUIRES: is_ahead(time).
    void add_time(std::int64_t time, bool finished = false);
    void add_position(SegmentId segment, std::int64_t offset);

    bool empty() const { return !upper_; }
    // The newest epoch that a writer, or the last watermark, has reached.
    std::int32_t epoch() const { return offsets_.empty() ? 0 : offsets_.rbegin()->first.epoch().number(); }
    // REQUIRES: not empty(); `epoch` is epoch().
    Watermark build(const stream::Epoch& epoch) const;

private:
    std::optional<std::int64_t> last_lower_;
    std::optional<std::int64_t> lower_;
    std::optional<std::int64_t> upper_;
    std::map<SegmentId, std::int64_t> offsets_;
};

}  // namespace millrace::controller::time
