// SPDX-License-Identifier: Apache-2.0
//
// Validates a request to replace some segments of a stream, and computes the resulting epoch
// (docs/protocol/controller.md, "Scale"). Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "controller/stream/epoch.h"

namespace millrace::controller::stream {

struct ScaleRequest {
    std::vector<SegmentId> sealed;  // in any order; duplicates count once
    std::vector<KeyRange> ranges;   // the key ranges of the new segments, in any order
};

enum class ScaleRefusal : std::uint8_t {
    kPrecondition,  // a segment is not current, or too few would remain
    kFailure,       // the ranges do not fit
};

struct ScaleRefused {
    ScaleRefusal refusal;
    std::string why;
};

struct ScalePlan {
    std::vector<SegmentId> sealed;  // ascending
    std::vector<Segment> created;   // in the order of the request
    Epoch next;                     // the epoch that results
};

// `next_number` exceeds every segment number ever used under the stream's name. If `requested_ms` is not later than the
// time of `current`, the plan uses a later time. The stream may not go beyond `last_epoch`.
std::variant<ScalePlan, ScaleRefused> plan_scale(const Epoch& current, const ScaleRequest& request,
                                                 std::size_t min_segments, std::uint32_t next_number,
                                                 std::int64_t requested_ms, std::int32_t last_epoch = kMaxEpoch);

// Whether `request` matches the running scale that `sealed` and `created` describe.
bool same_scale(const ScaleRequest& request, const std::vector<SegmentId>& sealed, const std::vector<Segment>& created);

// The epoch that results from replacing `sealed` by `created`.
Epoch epoch_after(const Epoch& current, const std::vector<SegmentId>& sealed, const std::vector<Segment>& created,
                  std::int64_t created_ms);

}  // namespace millrace::controller::stream
