// SPDX-License-Identifier: Apache-2.0
//
// The histories in a stream's record (docs/formats/positions.md). A history ends whenever the stream may lose events,
// so that a position behind those events never fits again. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "proto/records/controller.pb.h"
#include "proto/records/histories.pb.h"

namespace millrace::controller::store {

// The lengths of a stream's newest segments.
using HistoryEnd = std::map<SegmentId, std::int64_t>;

// A stream forgets its oldest histories beyond this size, or earlier if its record has no room.
inline constexpr std::size_t kHistoriesBytesMax = 64 * 1024;

// Whether a mirror gives the stream the bytes of a source at the same positions.
inline bool follows_source(const records::StreamRecord& record) { return record.has_copy() && !record.has_topic(); }

// A copy has no history until it has inherited those of its source.
records::Histories histories_of(const records::StreamRecord& record);

// Ends the current history, and begins one whose id comes from `random`.
void end_history(records::StreamRecord& record, const HistoryEnd& end, std::uint64_t random,
                 bool is_one_moment = false);

// Lets a copy take the positions of its source. Returns false if it knows the source's current history already.
// kInvalidArgument: `source` is not a Histories.
Result<bool> inherit_histories(records::StreamRecord& record, const std::string& source);

// Ends the histories that a copy has followed. Its own goes on, so that its running readers stay valid.
void leave_source(records::StreamRecord& record, const HistoryEnd& end);

}  // namespace millrace::controller::store
