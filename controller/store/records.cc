// SPDX-License-Identifier: Apache-2.0
#include "controller/store/records.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "controller/store/paths.h"
#include "controller/store/topics.h"
#include "controller/stream/scale_rules.h"

namespace millrace::controller::store {

stream::State to_state(records::StreamRecord::State state) {
    switch (state) {
        case records::StreamRecord::CREATING:
            return stream::State::kCreating;
        case records::StreamRecord::ACTIVE:
            return stream::State::kActive;
        case records::StreamRecord::SCALING:
            return stream::State::kScaling;
        case records::StreamRecord::SEALING:
            return stream::State::kSealing;
        case records::StreamRecord::SEALED:
            return stream::State::kSealed;
        case records::StreamRecord::TRUNCATING:
            return stream::State::kTruncating;
        case records::StreamRecord::UPDATING:
            return stream::State::kUpdating;
        default:
            return stream::State::kUnknown;
    }
}

records::SegmentRecord to_record(const stream::Segment& segment) {
    records::SegmentRecord record;
    record.set_number(static_cast<std::uint32_t>(segment.id.number()));
    record.set_created_epoch(static_cast<std::uint32_t>(segment.id.epoch().number()));
    record.set_low(segment.range.low);
    record.set_high(segment.range.high);
    return record;
}

stream::Segment to_segment(const records::SegmentRecord& record) {
    return {SegmentId::of(static_cast<std::int32_t>(record.number()),
                          StreamEpoch{static_cast<std::int32_t>(record.created_epoch())}),
            KeyRange{record.low(), record.high()}};
}

std::vector<stream::Segment> to_segments(const google::protobuf::RepeatedPtrField<records::SegmentRecord>& records) {
    std::vector<stream::Segment> segments;
    segments.reserve(static_cast<std::size_t>(records.size()));
    for (const auto& record : records) segments.push_back(to_segment(record));
    return segments;
}

std::vector<SegmentId> to_ids(const google::protobuf::RepeatedField<std::int64_t>& ids) {
    std::vector<SegmentId> result;
    for (const std::int64_t id : ids) result.push_back(SegmentId{id});
    return result;
}

Result<void> check_sound(const records::StreamRecord& record) {
    const records::EpochRecord& current = record.current();
    if (!current.full()) return Error{ErrorCode::kCorrupt, "it has no epoch"};
    if (current.epoch() > static_cast<std::uint32_t>(stream::kMaxEpoch)) {
        return Error{ErrorCode::kCorrupt, "it is in epoch " + std::to_string(current.epoch())};
    }
    if (record.first_epoch() > current.epoch() || record.first_epoch() % kEpochsPerChunk != 0) {
        return Error{ErrorCode::kCorrupt, "its history begins at epoch " + std::to_string(record.first_epoch())};
    }
    MR_TRY_VOID(stream::check_tiles(to_segments(current.segments())));
    using records::StreamRecord;
    const auto fits = [&record](bool intended, StreamRecord::State state) {
        return !intended || record.state() == state;
    };
    const bool is_sealed_conversion = record.has_partitioning() && record.state() == StreamRecord::SEALED;
    if (!fits(record.has_scale(), StreamRecord::SCALING) || !fits(record.has_seal(), StreamRecord::SEALING) ||
        !fits(record.has_truncate(), StreamRecord::TRUNCATING) ||
        !fits(record.has_update() && !is_sealed_conversion, StreamRecord::UPDATING)) {
        return Error{ErrorCode::kCorrupt, "its state does not match the change in progress"};
    }
    const std::int64_t least = record.config().min_segments();
    if (record.has_update() && (least < 1 || least > static_cast<std::int64_t>(stream::kMaxSegments))) {
        return Error{ErrorCode::kCorrupt, "it is to have " + std::to_string(least) + " segments"};
    }
    for (const records::StreamCutRecord* cut : {&record.head(), &record.truncate().from()}) {
        if (cut->segments_size() != cut->offsets_size()) return Error{ErrorCode::kCorrupt, "its head lacks an offset"};
    }
    const records::CopyRecord& copy = record.copy();
    if (copy.head().segments_size() != copy.head().offsets_size() ||
        copy.head().segments_size() != copy.head_segments_size()) {
        return Error{ErrorCode::kCorrupt, "the head of its source lacks a segment or an offset"};
    }
    return record.has_topic() || record.has_partitioning() ? check_sound_topic(record) : ok();
}

Result<void> check_sound(const records::RetentionSetRecord& record) {
    // Far above any real stream size, and far below overflow.
    constexpr std::int64_t kBytesMax = std::int64_t{1} << 62;
    std::int64_t bytes = 0;
    for (const records::RetentionCutRecord& cut : record.cuts()) {
        const auto& offsets = cut.cut().offsets();
        if (offsets.empty() || cut.cut().segments_size() != offsets.size()) {
            return Error{ErrorCode::kCorrupt, "one of its cuts lacks a segment or an offset"};
        }
        if (cut.time_ms() < 0 || std::any_of(offsets.begin(), offsets.end(), [](std::int64_t at) { return at < 0; })) {
            return Error{ErrorCode::kCorrupt, "one of its cuts has a negative offset"};
        }
        if (cut.bytes() < bytes || cut.bytes() > kBytesMax) {
            return Error{ErrorCode::kCorrupt, "its cuts are not in order"};
        }
        bytes = cut.bytes();
    }
    for (const records::SubscriberCutRecord& reader : record.readers()) {
        if (reader.cut().segments_size() != reader.cut().offsets_size()) {
            return Error{ErrorCode::kCorrupt, "the cut of one of its readers lacks an offset"};
        }
    }
    return ok();
}

records::EpochRecord to_record(const stream::Epoch& epoch, const std::vector<SegmentId>& sealed) {
    records::EpochRecord record;
    record.set_epoch(static_cast<std::uint32_t>(epoch.epoch.number()));
    record.set_reference_epoch(static_cast<std::uint32_t>(epoch.reference.number()));
    record.set_created_ms(epoch.created_ms);
    record.set_full(true);
    for (const stream::Segment& segment : epoch.segments) *record.add_segments() = to_record(segment);
    for (const SegmentId id : sealed) record.add_sealed(id.value);
    return record;
}

stream::Epoch to_epoch(const records::EpochRecord& record) {
    MR_CHECK(record.full());
    stream::Epoch epoch;
    epoch.epoch = StreamEpoch{static_cast<std::int32_t>(record.epoch())};
    epoch.reference = StreamEpoch{static_cast<std::int32_t>(record.reference_epoch())};
    epoch.created_ms = record.created_ms();
    epoch.segments = to_segments(record.segments());
    return epoch;
}

records::EpochRecord to_history(const records::EpochRecord& full) {
    MR_CHECK(full.full());
    if (full.epoch() % kEpochsPerChunk == 0) return full;
    records::EpochRecord difference = full;
    difference.set_full(false);
    difference.clear_segments();
    for (const auto& segment : full.segments()) {
        if (segment.created_epoch() == full.epoch()) *difference.add_segments() = segment;
    }
    return difference;
}

Result<stream::Epoch> follow(const stream::Epoch& before, const records::EpochRecord& record) {
    if (record.full()) return to_epoch(record);
    stream::Epoch epoch =
        stream::epoch_after(before, to_ids(record.sealed()), to_segments(record.segments()), record.created_ms());
    epoch.reference = StreamEpoch{static_cast<std::int32_t>(record.reference_epoch())};
    if (epoch.epoch != StreamEpoch{static_cast<std::int32_t>(record.epoch())}) {
        return Error{ErrorCode::kCorrupt,
                     "the history has epoch " + std::to_string(record.epoch()) + " after " + to_string(before.epoch)};
    }
    MR_TRY_VOID(stream::check_tiles(epoch.segments));
    return epoch;
}

Result<void> mark_as_copy(records::StreamRecord& record, const std::string& source) {
    if (source.empty() || source.size() > kMaxSegmentNameBytes)
        return Error{ErrorCode::kInvalidArgument, "the name of a mirror stream's source is empty or too long"};
    record.mutable_copy();
    record.set_copied_from(source);
    return ok();
}

bool may_begin_removal(const records::StreamRecord& record) {
    return record.intent_case() == records::StreamRecord::INTENT_NOT_SET;
}

void begin_removal(records::StreamRecord& record) {
    MR_CHECK(may_begin_removal(record));
    if (record.state() != records::StreamRecord::CREATING) record.set_state(records::StreamRecord::SEALED);
    record.mutable_remove();
}

std::optional<stream::RetentionPolicy> retention_policy(const records::ConfigRecord& config) {
    stream::RetentionPolicy policy;
    switch (config.retention_type()) {  // the protocol's enum values
        case 1:
            policy.by = stream::RetentionPolicy::By::kTime;
            break;
        case 2:
            policy.by = stream::RetentionPolicy::By::kSize;
            break;
        default:
            return std::nullopt;
    }
    policy.least = config.retention_param();
    // Java clients send the maximum value for "no bound".
    policy.most = config.retention_max() == std::numeric_limits<std::int64_t>::max() ? 0 : config.retention_max();
    if (policy.least <= 0 && policy.most <= 0) return std::nullopt;
    return policy;
}

bool has_retention(const records::StreamRecord& record) {
    if (record.has_copy() && !record.copy().finishing()) return false;
    return retention_policy(record.config()) && record.state() != records::StreamRecord::SEALED && !record.has_remove();
}

records::RetentionSetRecord no_cuts(const records::StreamRecord& stream) {
    records::RetentionSetRecord set;
    set.set_stream(stream.nonce());
    return set;
}

bool is_subscriber(const records::ReaderGroupRecord& group) { return group.config().retention_type() != 0; }

void begin_truncation(records::StreamRecord& record, records::StreamCutRecord cut) {
    MR_CHECK(record.intent_case() == records::StreamRecord::INTENT_NOT_SET);
    record.set_state(records::StreamRecord::TRUNCATING);
    *record.mutable_truncate()->mutable_from() = record.head();
    // Move the head first, so that new readers start after the data that is about to be deleted.
    *record.mutable_head() = std::move(cut);
}

bool same_scaling(const records::ConfigRecord& a, const records::ConfigRecord& b) {
    // A fixed number of segments ignores the rate and the factor, and clients differ in what they send for them.
    return a.scale_type() == b.scale_type() && a.min_segments() == b.min_segments() &&
           (a.scale_type() == 0 || (a.target_rate() == b.target_rate() && a.scale_factor() == b.scale_factor()));
}

bool fits_config(const records::StreamRecord& record) {
    const std::int64_t count = record.current().segments_size();
    // The protocol's scale type 0 means a fixed number of segments.
    if (record.config().scale_type() == 0) return count == record.config().min_segments();
    return count >= record.config().min_segments();
}

void begin_scale(records::StreamRecord& record, const stream::ScalePlan& plan) {
    MR_CHECK(record.state() == records::StreamRecord::ACTIVE &&
             record.intent_case() == records::StreamRecord::INTENT_NOT_SET);
    record.set_state(records::StreamRecord::SCALING);
    records::ScaleIntent& intent = *record.mutable_scale();
    for (const SegmentId id : plan.sealed) intent.add_sealed(id.value);
    std::uint32_t next_number = record.next_number();
    for (const stream::Segment& segment : plan.created) {
        *intent.add_created() = to_record(segment);
        next_number = std::max(next_number, static_cast<std::uint32_t>(segment.id.number()) + 1);
    }
    intent.set_created_ms(plan.next.created_ms);
    record.set_next_number(next_number);
}

stream::Epoch epoch_of_scale(const records::StreamRecord& record) { return to_epoch(epochs_of_scale(record).back()); }

std::vector<records::EpochRecord> epochs_of_scale(const records::StreamRecord& record) {
    MR_CHECK(record.has_scale());
    const records::ScaleIntent& scale = record.scale();
    std::vector<records::EpochRecord> epochs;
    stream::Epoch epoch = to_epoch(record.current());
    std::vector<SegmentId> sealed = to_ids(scale.sealed());
    const auto add = [&](const std::vector<stream::Segment>& created) {
        epoch = stream::epoch_after(epoch, sealed, created, scale.created_ms() + std::ssize(epochs));
        epochs.push_back(to_record(epoch, sealed));
    };
    if (scale.has_barrier()) {
        add({to_segment(scale.barrier())});
        sealed = {to_segment(scale.barrier()).id};
    }
    add(to_segments(scale.created()));
    return epochs;
}

}  // namespace millrace::controller::store
