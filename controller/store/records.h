// SPDX-License-Identifier: Apache-2.0
//
// Converts between stored records and the values of controller/stream. Pure; any thread.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "controller/stream/epoch.h"
#include "controller/stream/retention_rules.h"
#include "controller/stream/scale_rules.h"
#include "controller/stream/state.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

stream::State to_state(records::StreamRecord::State state);

records::SegmentRecord to_record(const stream::Segment& segment);
stream::Segment to_segment(const records::SegmentRecord& record);
std::vector<stream::Segment> to_segments(const google::protobuf::RepeatedPtrField<records::SegmentRecord>& records);
std::vector<SegmentId> to_ids(const google::protobuf::RepeatedField<std::int64_t>& ids);

// Checks the invariants of a loaded record, on which all later steps rely. kCorrupt names the violation.
Result<void> check_sound(const records::StreamRecord& record);

Result<void> check_sound(const records::RetentionSetRecord& record);

// Builds the epoch's full record. `sealed` lists the segments that the epoch replaced.
records::EpochRecord to_record(const stream::Epoch& epoch, const std::vector<SegmentId>& sealed);
// REQUIRES: the record is full.
stream::Epoch to_epoch(const records::EpochRecord& record);

// Converts a past epoch to its history form: a full record at the start of a chunk, otherwise only the segments that it
// created and sealed.
records::EpochRecord to_history(const records::EpochRecord& full);
// Builds the epoch after `before` from a full or a difference record. Errors: kCorrupt if the record does not fit.
Result<stream::Epoch> follow(const stream::Epoch& before, const records::EpochRecord& record);

// Makes a new stream a copy. kInvalidArgument: the source's name is empty or too long.
Result<void> mark_as_copy(records::StreamRecord& record, const std::string& source);

// Whether a deletion can begin: no workflow is running, except perhaps the stream's creation.
bool may_begin_removal(const records::StreamRecord& record);
// Records the intent to delete. A fully created stream counts as sealed from now on. REQUIRES: may_begin_removal().
void begin_removal(records::StreamRecord& record);

// The initial, empty retention set of a stream.
records::RetentionSetRecord no_cuts(const records::StreamRecord& stream);

// Empty if the stream has no policy, or one without bounds.
std::optional<stream::RetentionPolicy> retention_policy(const records::ConfigRecord& config);
// Whether the stream belongs in the retention list. A sealed stream keeps its data, and a copy follows its source.
bool has_retention(const records::StreamRecord& record);

// Whether the group belongs in the subscriber list, so that retention keeps its unread events.
bool is_subscriber(const records::ReaderGroupRecord& group);

inline bool same_cut(const records::StreamCutRecord& a, const records::StreamCutRecord& b) {
    return std::ranges::equal(a.segments(), b.segments()) && std::ranges::equal(a.offsets(), b.offsets());
}

// Records the intent to move the head to `cut`. REQUIRES: the record has no intent.
void begin_truncation(records::StreamRecord& record, records::StreamCutRecord cut);

// Whether two configurations have the same scaling policy.
bool same_scaling(const records::ConfigRecord& a, const records::ConfigRecord& b);
// Whether the current epoch has as many segments as the configuration asks for.
bool fits_config(const records::StreamRecord& record);

// Records the intent to scale. REQUIRES: the stream is ACTIVE and has no intent.
void begin_scale(records::StreamRecord& record, const stream::ScalePlan& plan);
// The epoch that a stream's running scale leads to. REQUIRES: record.has_scale().
stream::Epoch epoch_of_scale(const records::StreamRecord& record);
// The epochs that it adds, in full: that of its barrier if it has one, and the one that it leads to.
// REQUIRES: record.has_scale().
std::vector<records::EpochRecord> epochs_of_scale(const records::StreamRecord& record);

}  // namespace millrace::controller::store
