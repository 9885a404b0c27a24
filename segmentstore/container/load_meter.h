// SPDX-License-Identifier: Apache-2.0
//
// Counts the events and bytes that each segment of a container receives, for automatic scaling. It counts only after
// the first take(), so a store without a controller keeps nothing. Thread rule: the container's executor.
#pragma once

#include <memory>
#include <unordered_set>
#include <vector>

#include "segmentstore/state/segment_load.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

class LoadMeter {
public:
    explicit LoadMeter(const SegmentTable& table) : table_{table} {}

    // Call this after the table has applied the change.
    void note(const TableChange& change, std::int32_t events);
    void note_read(std::string_view segment, std::size_t bytes) {
        if (read_segment_.empty()) read_segment_ = segment;
        if (counting_) read_bytes_ += bytes;
    }
    // Visits the segments that have changed since the last call. With `roll_call`, also visits the idle ones that can
    // scale. Returns false if this is the first call, so the meter has measured nothing yet.
    bool take(bool roll_call, const LoadVisitor& visit);
    void clear();

private:
    void follow_policy(const std::shared_ptr<const Segment>& segment);

    const SegmentTable& table_;
    bool counting_ = false;
    std::string read_segment_;
    std::uint64_t read_bytes_ = 0;
    std::vector<std::shared_ptr<Segment>> changed_;
    std::unordered_set<std::shared_ptr<const Segment>> scalable_;  // unsealed segments that have a scaling policy
};

}  // namespace millrace::container
